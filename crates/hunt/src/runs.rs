//! Several runs at a time, each a `raftq run` of its own.

use super::symptom::violated;
use super::{doubts, yaml};
use nix::sys::signal::Signal;
use raftq_common::Error;
use raftq_common::clock::{interrupted, now, pause, since};
use raftq_common::error::Context;
use raftq_common::text::shown;
use raftq_control::status;
use raftq_controller::end_of;
use raftq_core::rules::table::ProcessAction;
use raftq_core::rules::table::steps::{Step, Wait};
use raftq_discover::pinned;
use raftq_experiment::running::keys;
use raftq_experiment::signal_watch::Listening;
use raftq_fleet::Pace;
use raftq_fleet::agent::hunting::launch;
use raftq_fleet::controller::Settings;
use raftq_fleet::controller::hunting::{Hunters, Returned};
use raftq_harness::process::Process;
use raftq_kernel::process::signals::{SignalPhase, Signals};
use raftq_results::commands;
use raftq_results::directory::{RECIPE, RunDirectory, SCENARIO, SUMMARY};
use raftq_results::facts::Fact;
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT};
use raftq_results::recipe::Recipe;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::Summary;
use raftq_scenario::Load;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long a run may take to clean up.
const CLEANING: Duration = Duration::from_secs(30);

/// How often the episodes of a run are counted for the progress line.
const COUNT_EVERY: Duration = Duration::from_secs(2);

/// Time for the final reads of one load, and for judging its history.
const JUDGING: Duration = Duration::from_secs(60);

/// The length of the faults of a scenario whose rules have no end, after the last of them began.
const ENDLESS: Duration = Duration::from_secs(10);

/// The copy of a scenario that `raftq run` has refused.
const REFUSED: &str = "refused.yaml";

/// Writes a file whole, or not at all.
pub(super) fn write(path: &Path, text: &str) -> Result<(), Error> {
    let part = path.with_extension("part");
    let written = fs::write(&part, text).and_then(|()| fs::rename(&part, path));
    written.context(|| format!("cannot write {}", path.display()))
}

/// The runs that are under way, each with a `T`. Dropping this ends them.
pub(super) struct Runs<T> {
    directory: PathBuf,
    running: Vec<(T, Run)>,
    /// The time limit of every run; by default each has its own.
    timeout: Option<Duration>,
    /// Further options of every `raftq run` on this host.
    pub(super) options: Vec<String>,
    /// The times of the next run, on any host.
    pub(super) pace: Option<Pace>,
    started: u64,
    /// The hosts that make the runs, if not this one, and the runs that they have not returned.
    hunters: Option<Hunters>,
    ordered: BTreeMap<u64, T>,
    _lock: File,
    _listening: Listening,
}

/// A run that is under way.
struct Run {
    number: u64,
    process: Process,
    directory: PathBuf,
    began: Duration,
    timeout: Duration,
    /// The phase that it was in when it exceeded its time limit.
    overdue_in: Option<String>,
    /// When its episodes were last counted, and their number.
    counted: (Duration, u64),
}

/// A run that has ended. Dropping this removes its files.
pub(super) struct Ended {
    /// Its place in the order of the starts.
    pub(super) number: u64,
    directory: PathBuf,
    /// The host that has made it, if not this one.
    pub(super) host: Option<String>,
    /// How long it has run on this host.
    pub(super) lasted: Duration,
    /// Its result, or why it has none.
    pub(super) result: Result<Summary, Error>,
}

impl<T> Runs<T> {
    /// Takes the directory `out` for this process alone.
    pub(super) fn new(out: &Path, timeout: Option<Duration>) -> Result<Self, Error> {
        let lock = RunDirectory::make(out).and_then(|_| File::open(out));
        let lock = lock.context(|| format!("cannot write {}", out.display()))?;
        if lock.try_lock().is_err() {
            return Err(Error::input(format!(
                "another raftq works in {}; choose a directory with --out",
                out.display()
            )));
        }
        let directory = out.join("running");
        // A killed raftq has left it.
        let _ = fs::remove_dir_all(&directory);
        let signals = Signals::block().context(|| "cannot set up signal handling".into())?;
        let listening = Listening::start(&Arc::new(signals), SignalPhase::Hunt);
        let listening = listening.map_err(|_| raftq_common::Error::new("cannot start a thread"))?;
        Ok(Self {
            directory,
            running: Vec::new(),
            timeout,
            options: Vec::new(),
            pace: None,
            started: 0,
            hunters: None,
            ordered: BTreeMap::new(),
            _lock: lock,
            _listening: listening,
        })
    }

    pub(super) fn count(&self) -> usize {
        self.running.len() + self.ordered.len()
    }

    /// The number of the run that was started last.
    pub(super) const fn last_number(&self) -> u64 {
        self.started
    }

    /// From now on the agents of a fleet make the runs, so many at a time each.
    pub(super) fn use_fleet(&mut self, fleet: Settings, jobs: Option<u8>) -> Result<(), Error> {
        let unreached = |error| Error { code: ENVIRONMENT, ..error };
        self.hunters = Some(Hunters::connect(fleet, jobs).map_err(unreached)?);
        Ok(())
    }

    /// How many runs the hosts of a fleet make at a time.
    pub(super) fn capacity(&self) -> Option<usize> {
        self.hunters.as_ref().map(Hunters::capacity)
    }

    pub(super) fn start(&mut self, tag: T, scenario: &Value) -> Result<(), Error> {
        self.started += 1;
        let directory = self.directory.join(self.started.to_string());
        fs::create_dir_all(&directory)
            .context(|| format!("cannot write {}", directory.display()))?;
        let file = directory.join(SCENARIO);
        write(&file, &yaml::text(scenario))?;
        let timeout = self.timeout.map_or_else(|| time_limit(scenario), Ok)?;
        if let Some(hunters) = &self.hunters {
            self.ordered.insert(self.started, tag);
            return hunters.order(self.started, yaml::text(scenario), timeout, self.pace);
        }
        let mut launch = launch(&file, &directory, self.pace)?;
        launch.args.extend(self.options.iter().map(Into::into));
        launch.env.push(pinned::variable());
        let process = Process::spawn(launch)?;
        let (began, overdue_in) = (now(), None);
        let run = Run {
            number: self.started,
            process,
            directory,
            began,
            timeout,
            overdue_in,
            counted: (began, 0),
        };
        self.running.push((tag, run));
        Ok(())
    }

    /// Whether a run may still end: not after Ctrl-C, or if all hosts are lost.
    pub(super) fn is_active(&self) -> bool {
        !interrupted() && self.count() > 0 && self.capacity() != Some(0)
    }

    /// Waits for the next run to end, at the latest by its time limit. `None` if none will.
    pub(super) fn wait(&mut self) -> Option<(T, Ended)> {
        while self.is_active() {
            if let Some(ended) = self.poll() {
                return Some(ended);
            }
        }
        None
    }

    /// A run that has ended. If there is none, it pauses briefly.
    pub(super) fn poll(&mut self) -> Option<(T, Ended)> {
        if let Some(returned) = self.hunters.as_mut().and_then(|it| it.fetch(&self.directory))
            && let Some(tag) = self.ordered.remove(&returned.number)
        {
            return Some((tag, self.returned(returned)));
        }
        let Some(i) = self.running.iter_mut().position(|(_, run)| run.is_over()) else {
            pause(Duration::from_millis(50));
            return None;
        };
        let (tag, mut run) = self.running.swap_remove(i);
        let result = run.result(&self.directory.with_file_name(REFUSED));
        Some((
            tag,
            Ended {
                number: run.number,
                directory: run.directory,
                host: None,
                lasted: since(run.began),
                result,
            },
        ))
    }

    /// The episodes that the runs on this host have ended so far.
    pub(super) fn episodes(&mut self) -> u64 {
        self.running.iter_mut().map(|(_, run)| run.episodes()).sum()
    }

    fn returned(&self, Returned { number, host, code, errors }: Returned) -> Ended {
        let directory = self.directory.join(number.to_string());
        let summary = StoredRun::at(&directory.join("run")).summary().ok();
        let why = if code.is_some() {
            errors.trim_start_matches("raftq: ")
        } else {
            "it was ended after its time limit"
        };
        let result = summary.filter(|summary| code.is_some() || is_alarming(&directory, summary));
        let result = result.ok_or_else(|| Error::new(format!("{host}: {}", shown(why.trim_end()))));
        Ended { number, directory, host: Some(host), lasted: Duration::ZERO, result }
    }

    /// Has the runs on this host judge what they have so far.
    pub(super) fn interrupt(&self) {
        self.running.iter().for_each(|(_, run)| run.ask_to_end());
    }

    /// Ends all runs on this host, without their results.
    pub(super) fn cancel(&mut self) {
        self.interrupt();
        for (_, mut run) in self.running.drain(..) {
            if run.process.wait(CLEANING).is_err() {
                run.kill();
            }
            let said = run.process.stderr();
            said.lines()
                .filter(|it| it.contains(keys::ARE_LEFT))
                .for_each(|it| status::put(&format!("{it}\n")));
            let _ = fs::remove_dir_all(run.directory);
        }
    }
}

impl Run {
    /// Whether it has ended. After its time limit it is asked to end, and a little later killed.
    fn is_over(&mut self) -> bool {
        if self.process.ended().is_some() {
            return true;
        }
        let Some(late) = since(self.began).checked_sub(self.timeout) else { return false };
        if self.overdue_in.is_none() {
            let facts = StoredRun::at(&self.directory.join("run")).facts();
            let phases = facts.filter_map(|it| match it.fact {
                Fact::Phase { phase } => Some(phase),
                _ => None,
            });
            self.overdue_in = Some(phases.last().unwrap_or_else(|| "starting".into()));
            self.ask_to_end();
            return false;
        }
        let is_stuck = late > CLEANING.min(self.timeout);
        if is_stuck {
            self.kill();
        }
        is_stuck
    }

    fn episodes(&mut self) -> u64 {
        if since(self.counted.0) >= COUNT_EVERY {
            let is_heal = |fact: Fact| matches!(fact, Fact::Waited { what, .. } if what == "heal");
            let facts = StoredRun::at(&self.directory.join("run")).facts();
            let heals = facts.map(|it| is_heal(it.fact));
            self.counted = (now(), heals.map(u64::from).sum());
        }
        self.counted.1
    }

    fn ask_to_end(&self) {
        // If these fail, it is killed later.
        let _ = self.process.signal(Signal::SIGTERM);
        let _ = self.process.resume();
    }

    /// Kills it, and removes its nodes and namespaces. What cannot be removed is left to `raftq
    /// clean`.
    fn kill(&mut self) {
        let _ = self.process.kill();
        let _ = raftq_harness::clean();
    }

    /// Its result. A scenario that it has refused is copied to `refused`, where errors point to.
    fn result(&mut self, refused: &Path) -> Result<Summary, Error> {
        let summary = StoredRun::at(&self.directory.join("run")).summary().ok();
        if let Some(phase) = &self.overdue_in {
            // What it has found until then counts.
            return summary.filter(|summary| is_alarming(&self.directory, summary)).ok_or_else(|| {
                let limit = self.timeout.as_secs_f64();
                Error::with_hint(
                    format!(
                        "it was ended after its time limit of {limit:.0} s, in the phase `{phase}`"
                    ),
                    "--run-timeout sets another",
                )
            });
        }
        summary.ok_or_else(|| {
            let why = self.process.stderr().trim_start_matches("raftq: ").to_owned();
            if self.process.ended().and_then(|it| it.code()) != Some(BAD_INPUT.into()) {
                return Error::new(why);
            }
            let file = self.directory.join(SCENARIO);
            Error::input(match fs::copy(&file, refused) {
                Ok(_) => why.replace(&*file.to_string_lossy(), &refused.to_string_lossy()),
                Err(_) => why,
            })
        })
    }
}

/// Whether a run has a violation or a doubt, which count even after its time limit.
fn is_alarming(directory: &Path, summary: &Summary) -> bool {
    violated(summary).next().is_some() || !doubts::all(&directory.join("run"), summary).is_empty()
}

/// Twice the time that a run of the scenario takes if every step reaches its own limit.
fn time_limit(scenario: &Value) -> Result<Duration, Error> {
    use ProcessAction::{Add, AddLearner, Downgrade, Promote, Remove, Replace, Roll, Upgrade};
    let scenario = yaml::load(scenario)?;
    let adapter = scenario.load_adapter().map_err(|e| Error::input(e.to_string()))?;
    let table = scenario.rehearse(adapter.protocol())?.table;
    let windows =
        table.rules.iter().map(|it| it.window).chain(table.faults.iter().map(|it| it.window));
    let last = windows.filter(|it| !it.by_switch()).map(|it| it.at).max().map(Duration::from);
    let faults = end_of(&table, scenario.lasts).map_or_default(Duration::from);
    // These wait until the cluster has come up again, for each of their nodes.
    let starts = table.faults.iter().filter(|it| {
        matches!(
            it.action,
            Roll | Upgrade | Downgrade | Replace | Add | AddLearner | Promote | Remove
        )
    });
    let starts: f64 =
        starts.map(|it| it.nodes.len() as f64 * f64::from(it.window.times.unwrap_or(1))).sum();
    let recovery = Duration::from(scenario.recovers_within).max(adapter.recovers_within());
    let reads = |load: &Load| JUDGING + Duration::from(load.timeout).saturating_mul(scenario.nodes);
    let of_step = |step: &Step| match step.wait {
        Some(Wait::Healed | Wait::Compared) => recovery,
        Some(_) => step.within.map_or(ENDLESS * 3, Duration::from),
        None => Duration::ZERO,
    };
    let steps = [
        table.steps.all.iter().map(|step| of_step(step).as_secs_f64()).sum(),
        adapter.start_within().as_secs_f64() * (1.0 + starts),
        Duration::from(scenario.warm_up).as_secs_f64(),
        faults.max(last.unwrap_or_default() + ENDLESS).as_secs_f64(),
        // Twice on a starved host, and once more for the comparison of replicas.
        recovery.as_secs_f64() * 3.0,
        Duration::from(scenario.settle).as_secs_f64(),
        scenario.loads.iter().map(|load| reads(load).as_secs_f64()).sum(),
    ];
    Ok(Duration::try_from_secs_f64(2.0 * steps.iter().sum::<f64>()).unwrap_or(Duration::MAX))
}

impl<T> Drop for Runs<T> {
    fn drop(&mut self) {
        self.cancel();
        let _ = fs::remove_dir_all(&self.directory);
    }
}

impl Ended {
    #[cfg(test)]
    pub(super) fn without_files(result: Result<Summary, Error>) -> Self {
        Self {
            number: 0,
            directory: "/dev/null/no-run".into(),
            host: None,
            lasted: Duration::ZERO,
            result,
        }
    }

    /// The directory of the run.
    pub(super) fn run(&self) -> PathBuf {
        self.directory.join("run")
    }

    /// As [`Self::keep`], with the name of its find in its summary and its report.
    pub(super) fn keep_find(&self, to: &Path, name: &str) -> Result<(), Error> {
        if self.result.is_err() {
            return self.keep(to);
        }
        name_find(&self.run(), name)?;
        self.keep(to)
    }

    /// Moves that directory to where it stays.
    pub(super) fn keep(&self, to: &Path) -> Result<(), Error> {
        let _ = fs::remove_dir_all(to);
        fs::rename(self.run(), to).context(|| format!("cannot write {}", to.display()))?;
        // Another host must not decide what `raftq shrink` runs here, or what a browser does.
        if self.host.is_some() {
            let recipe = StoredRun::at(to).recipe().map_err(Error::new)?;
            let (args, sets, without_sudo) = (Vec::new(), Vec::new(), !commands::is_under_sudo());
            let (adapter, program, running) = (None, None, None);
            let recipe = Recipe { adapter, program, running, args, sets, without_sudo, ..recipe };
            write(&to.join(RECIPE), &recipe.text())?;
            fs::copy(self.directory.join(SCENARIO), to.join(SCENARIO))
                .context(|| format!("cannot write {}", to.display()))?;
        }
        write_report(to)
    }
}

/// Writes the name of its find into the summary of a run.
fn name_find(run: &Path, name: &str) -> Result<(), Error> {
    let note = |name: &str| format!("this run shows the find: {name}");
    let mut summary = StoredRun::at(run).summary().map_err(Error::new)?;
    let earlier = summary.find.replace(name.into()).map(|earlier| note(&earlier));
    summary.notes.retain(|own| Some(own) != earlier.as_ref());
    summary.notes.insert(0, note(name));
    write(&run.join(SUMMARY), &summary.json())
}

/// Gives another name to the find of a run that was kept.
pub(super) fn rename_find(run: &Path, name: &str) -> Result<(), Error> {
    name_find(run, name).and_then(|()| write_report(run))
}

/// Writes the report of a run, with the paths of where it is now, and the cause of its violation.
fn write_report(run: &Path) -> Result<(), Error> {
    let story = raftq_report::read_story(run).map_err(|e| Error::new(e.to_string()))?;
    raftq_report::write(&story, run, None).map_err(|e| Error::new(e.to_string()))?;
    let cause = &story.verdict.cause;
    if cause.is_empty() { Ok(()) } else { write(&run.join("cause.txt"), cause) }
}

impl Drop for Ended {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

pub(super) fn first_line(detail: &str) -> String {
    shown(detail.lines().next().unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_time_limit_of_a_run_grows_with_its_scenario() {
        let limit = |rules: Value| {
            let load = json!([{ "workload": "set", "timeout": "1s" }]);
            let scenario =
                json!({ "cluster": { "adapter": "embedded" }, "load": load, "rules": rules });
            time_limit(&scenario).unwrap_or_else(|stop| panic!("{}", stop.message)).as_secs()
        };
        let plain = limit(json!([]));
        assert!((60..600).contains(&plain), "{plain}");
        assert!(limit(json!([{ "node": "n1", "do": "kill", "at": "1s", "for": "1h" }])) > 7200);
        assert!(limit(json!([{ "do": { "delay": "1ms" }, "at": "1h" }])) > 7200);
        assert!(
            limit(json!([{ "node": "any", "do": "rolling restart", "at": "1s" }])) >= plain + 60
        );
    }
}
