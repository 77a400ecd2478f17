//! Several runs at a time, each a `raftq run` of its own.

use super::{behaviour, yaml};
use crate::control::end_of;
use crate::experiment::signal_watch::Listening;
use crate::kernel::process::signals::Signals;
use crate::results::facts::Fact;
use crate::results::outcome::BAD_INPUT;
use crate::results::verdict_stored::{Finding, Summary};
use crate::results::verdicts::CheckVerdict;
use crate::rules::table::ProcessAction;
use crate::scenario::Load;
use nix::sys::signal::Signal;
use raftq_common::Error;
use raftq_harness::adapter::Adapter;
use raftq_harness::clock::{interrupted, now, pause, since};
use raftq_harness::error::Context;
use raftq_harness::process::{Launch, Process};
use raftq_harness::text::shown;
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long a run may take to clean up.
const CLEANING: Duration = Duration::from_secs(30);

/// Time for the final reads of one load, and for judging its history.
const JUDGING: Duration = Duration::from_secs(60);

/// The length of the faults of a scenario whose rules have no end, after the last of them began.
const ENDLESS: Duration = Duration::from_secs(10);

/// The scenario file of a run, and the copy of one that `raftq run` has refused.
const SCENARIO: &str = "scenario.yaml";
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
    started: u64,
    _lock: File,
    _listening: Listening,
}

/// A run that is under way.
struct Run {
    process: Process,
    directory: PathBuf,
    began: Duration,
    timeout: Duration,
    /// The phase that it was in when it exceeded its time limit.
    overdue_in: Option<String>,
}

/// A run that has ended. Dropping this removes its files.
pub(super) struct Ended {
    directory: PathBuf,
    /// Its result, or why it has none.
    pub(super) result: Result<Summary, Error>,
}

impl<T> Runs<T> {
    /// Takes the directory `out` for this process alone.
    pub(super) fn new(out: &Path, timeout: Option<Duration>) -> Result<Self, Error> {
        let lock = fs::create_dir_all(out).and_then(|()| File::open(out));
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
        let listening = Listening::start(&Arc::new(signals));
        let listening =
            listening.map_err(|_| raftq_harness::Error::new("cannot start a thread"))?;
        Ok(Self {
            directory,
            running: Vec::new(),
            timeout,
            started: 0,
            _lock: lock,
            _listening: listening,
        })
    }

    pub(super) fn count(&self) -> usize {
        self.running.len()
    }

    pub(super) fn start(&mut self, tag: T, scenario: &Value) -> Result<(), Error> {
        self.started += 1;
        let directory = self.directory.join(self.started.to_string());
        fs::create_dir_all(&directory)
            .context(|| format!("cannot write {}", directory.display()))?;
        let file = directory.join(SCENARIO);
        write(&file, &yaml::text(scenario))?;
        let timeout = self.timeout.map_or_else(|| time_limit(scenario), Ok)?;
        let words = ["run", "--quiet", "--capture=none", "--out"].map(Into::into);
        let process = Process::spawn(Launch {
            name: "raftq run".into(),
            program: std::env::current_exe().context(|| "cannot find raftq itself".into())?,
            args: words.into_iter().chain([directory.join("run").into(), file.into()]).collect(),
            env: Vec::new(),
            netns: None,
            stdout: "/dev/null".into(),
            stderr: directory.join("errors"),
            ended_by: Signal::SIGTERM,
        })?;
        self.running
            .push((tag, Run { process, directory, began: now(), timeout, overdue_in: None }));
        Ok(())
    }

    /// Waits for the next run to end, at the latest by its time limit. `None` if there is none, or
    /// after Ctrl-C.
    pub(super) fn wait(&mut self) -> Option<(T, Ended)> {
        while !interrupted() && !self.running.is_empty() {
            if let Some(i) = self.running.iter_mut().position(|(_, run)| run.is_over()) {
                let (tag, mut run) = self.running.swap_remove(i);
                let result = run.result(&self.directory.with_file_name(REFUSED));
                return Some((tag, Ended { directory: run.directory, result }));
            }
            pause(Duration::from_millis(50));
        }
        None
    }

    /// Ends all runs.
    pub(super) fn cancel(&mut self) {
        for (_, run) in &self.running {
            run.ask_to_end();
        }
        for (_, mut run) in self.running.drain(..) {
            if run.process.wait(CLEANING).is_err() {
                run.kill();
            }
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
            let phases =
                behaviour::happenings(&self.directory.join("run")).filter_map(|it| match it.fact {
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
        let summary = Summary::read(&self.directory.join("run")).ok();
        if let Some(phase) = &self.overdue_in {
            // What it has found until then counts.
            return summary.filter(|it| violated(it).next().is_some()).ok_or_else(|| {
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

/// Twice the time that a run of the scenario takes if every step reaches its own limit.
fn time_limit(scenario: &Value) -> Result<Duration, Error> {
    use ProcessAction::{Add, AddLearner, Downgrade, Promote, Remove, Replace, Roll, Upgrade};
    let scenario = yaml::load(scenario)?;
    let adapter = Adapter::load(&scenario.adapter).map_err(|e| Error::input(e.to_string()))?;
    let table = scenario.rehearse(adapter.protocol())?.table;
    let windows =
        table.rules.iter().map(|it| it.window).chain(table.faults.iter().map(|it| it.window));
    let last = windows.filter(|it| !it.by_switch()).map(|it| it.at).max().map(Duration::from);
    let faults = end_of(&table, scenario.lasts).map(Duration::from).unwrap_or_default();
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
    let steps = [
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
    /// The directory of the run.
    pub(super) fn run(&self) -> PathBuf {
        self.directory.join("run")
    }

    /// Moves that directory to where it stays.
    pub(super) fn keep(&self, to: &Path) -> Result<(), Error> {
        let _ = fs::remove_dir_all(to);
        fs::rename(self.run(), to).context(|| format!("cannot write {}", to.display()))
    }
}

impl Drop for Ended {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

pub(super) fn violated(summary: &Summary) -> impl Iterator<Item = &Finding> {
    summary.findings.iter().filter(|finding| finding.verdict == CheckVerdict::Violated)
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
