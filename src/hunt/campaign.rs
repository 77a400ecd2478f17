//! `raftq hunt`: runs one plan after the other, and keeps the violations.

use super::corpus::Corpus;
use super::plan::{Plan, Space};
use super::runs::{Ended, Runs, first_line, violated, write};
use super::{behaviour, yaml};
use crate::control::status::{self, Status};
use crate::results::facts::Fact;
use crate::results::outcome::{BAD_INPUT, HOLDS, UNDECIDED, VIOLATED};
use crate::results::verdict_stored::Summary;
use crate::results::verdicts::CheckVerdict;
use crate::rules::Source;
use crate::scenario::{Replacements, Scenario, is_scenario};
use fastrand::Rng;
use raftq_common::Error;
use raftq_harness::adapter::of_scenario;
use raftq_harness::clock::{now, since};
use raftq_harness::{input, text};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The file with the state of a hunt, its version, and its largest size.
const STATE: &str = "hunt.json";
const VERSION: u32 = 1;
const STATE_MAX: u64 = 64 << 20;

/// Of violations of the same checks, this many keep the directory of their run.
const DIRECTORIES_MAX: usize = 5;

/// A hunt ends after this many runs in a row without a result, or its first two.
const FAILURES_MAX: u32 = 10;

/// The result of a run in which a fault acted and all checks hold.
const HELD: &str = "held";

/// What to hunt in, and how.
#[derive(Debug)]
pub struct Hunt {
    /// A scenario file, or an adapter.
    pub target: String,
    /// Further arguments of every node.
    pub args: Vec<String>,
    /// Faults that are left out.
    pub without: Vec<String>,
    /// How long new runs are started.
    pub lasts: Duration,
    /// The number of runs at a time.
    pub jobs: usize,
    /// How long one run may take; by default this follows from its scenario.
    pub run_timeout: Option<Duration>,
    /// The seed of all choices.
    pub seed: u64,
    /// Whether it ends with the first violation.
    pub wants_one: bool,
    /// Whether the faults of every run are chosen at random.
    pub is_random: bool,
    /// Its directory.
    pub out: PathBuf,
}

#[derive(Default, Serialize, Deserialize)]
struct State {
    raftq_hunt: u32,
    /// The cluster, as written in the scenarios.
    cluster: Value,
    seconds: f64,
    /// The number of runs with each result.
    runs: BTreeMap<String, u64>,
    found: Vec<Found>,
    corpus: Corpus,
    /// Plans that were chosen and have no result yet. A hunt that goes on runs them first.
    #[serde(default)]
    unfinished: Vec<Plan>,
}

#[derive(Serialize, Deserialize)]
struct Found {
    /// The name of its directory, and of its scenario without `.yaml`.
    name: String,
    checks: String,
    detail: String,
    /// How long the hunt had lasted.
    seconds: f64,
}

impl Hunt {
    /// Hunts, and prints the result. Returns the exit code.
    pub fn run(&self, status: &mut Status) -> Result<u8, Error> {
        let (space, first) = self.space()?;
        let mut state = self.resume(&space)?;
        let mut runs = Runs::new(&self.out, self.run_timeout)?;
        let (began, seconds, known) = (now(), state.seconds, state.found.len());
        let mut rng = Rng::with_seed(self.seed ^ state.count().rotate_left(32));
        let faults: Vec<&str> = space.faults.iter().map(|fault| fault.name).collect();
        status.say(&format!(
            "hunting, {} at a time; Ctrl-C ends it. Faults: {}",
            self.jobs,
            faults.join(", ")
        ));
        if state.count() > 0 {
            status.say(&format!("going on after run {} in {}", state.count(), self.out.display()));
        } else if state.unfinished.is_empty() {
            state.unfinished.extend(first);
        }
        state.corpus.reopen(state.count() + state.unfinished.len() as u64);
        let mut waiting = VecDeque::from(state.unfinished.clone());
        self.save(&state)?;
        let mut failures = FAILURES_MAX - 2;
        while !(self.wants_one && state.found.len() > known) {
            while runs.count() < self.jobs && since(began) < self.lasts {
                let plan = waiting.pop_front().unwrap_or_else(|| {
                    let plan = if self.is_random {
                        Corpus::random(&space, &mut rng)
                    } else {
                        state.corpus.choose(&space, &mut rng)
                    };
                    state.unfinished.push(plan.clone());
                    plan
                });
                let scenario = space.scenario(&plan, rng.u32(..))?;
                runs.start((plan, yaml::text(&scenario)), &scenario)?;
            }
            let Some(((plan, scenario), ended)) = runs.wait() else { break };
            state.seconds = seconds + since(began).as_secs_f64();
            failures = if ended.result.is_ok() { 0 } else { failures + 1 };
            if let Err(error) = &ended.result
                && (failures >= FAILURES_MAX || error.code == BAD_INPUT)
            {
                return Err(error.clone());
            }
            status.say(&self.record(&mut state, plan, &scenario, &ended)?);
            self.save(&state)?;
        }
        drop(runs);
        status::print(&state.text(&self.out));
        Ok(state.exit_code())
    }

    /// Also returns the first plan for a scenario, which is to run it as it is.
    fn space(&self) -> Result<(Space, Option<Plan>), Error> {
        let path = Path::new(&self.target);
        // A file with rules is no adapter, so it gets the errors of a scenario.
        let has_rules = |file: &Source| file.text().lines().any(|line| line.starts_with("rules:"));
        let (mut space, first) = match Source::read(path) {
            Ok(source) if is_scenario(&source) || has_rules(&source) => {
                let replace = Replacements { args: self.args.clone(), ..Replacements::default() };
                let (mut scenario, _) = Scenario::from_source(source, path, &replace)?;
                scenario.adapter = of_scenario(&scenario.adapter, path);
                (Space::of_scenario(&scenario)?, Some(Plan::default()))
            }
            _ => (Space::of_adapter(&self.target, &self.args)?, None),
        };
        space
            .faults
            .retain(|fault| self.without.iter().all(|name| !name.eq_ignore_ascii_case(fault.name)));
        Ok((space, first))
    }

    fn resume(&self, space: &Space) -> Result<State, Error> {
        let (path, cluster) = (self.out.join(STATE), space.setups[0].0["cluster"].clone());
        let refuse = |why: String| {
            Error::input(format!(
                "{}: {why}; choose another directory with --out",
                self.out.display()
            ))
        };
        if !self.out.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            return Ok(State { raftq_hunt: VERSION, cluster, ..State::default() });
        }
        let read = || -> Result<State, Box<dyn std::error::Error>> {
            Ok(serde_json::from_str(&text::decode(input::read(&path, STATE_MAX)?)?)?)
        };
        match read().map_err(|e| refuse(format!("it has files, but no usable {STATE} ({e})")))? {
            state if state.raftq_hunt != VERSION => {
                Err(refuse("a newer raftq has hunted there".into()))
            }
            state if state.cluster != cluster => {
                Err(refuse("it has the hunt of another cluster".into()))
            }
            state => Ok(state),
        }
    }

    fn save(&self, state: &State) -> Result<(), Error> {
        write(&self.out.join(STATE), &serde_json::to_string_pretty(state).unwrap_or_default())
    }

    /// Takes in the result of a run, and describes it in a line.
    fn record(
        &self,
        state: &mut State,
        plan: Plan,
        scenario: &str,
        ended: &Ended,
    ) -> Result<String, Error> {
        let (number, seconds) = (state.count() + 1, state.seconds);
        if let Some(i) = state.unfinished.iter().position(|it| *it == plan) {
            state.unfinished.remove(i);
        }
        let broken: Vec<_> = ended.result.iter().flat_map(violated).collect();
        let (word, why) = match (&ended.result, broken.first()) {
            (Err(stop), _) => ("failed", Some(stop.to_string())),
            (Ok(summary), None) => {
                doubt(summary, &ended.run()).map_or((HELD, None), |why| ("undecided", Some(why)))
            }
            (Ok(_), Some(first)) => {
                let checks: BTreeSet<&str> =
                    broken.iter().map(|finding| finding.check.as_str()).collect();
                let checks = Vec::from_iter(checks).join(", ");
                let name = format!("{number}-{}", first.check.replace(' ', "-"));
                write(&self.out.join(format!("{name}.yaml")), scenario)?;
                state.found.push(Found {
                    name,
                    checks: checks.clone(),
                    detail: first.detail.clone(),
                    seconds,
                });
                ("violated", Some(checks))
            }
        };
        *state.runs.entry(word.into()).or_default() += 1;
        let faults = plan.faults().map(|(fault, _)| fault.as_str()).collect::<Vec<_>>().join(", ");
        let new = state.corpus.learn(plan, behaviour::of(&ended.run()), !broken.is_empty());
        if let Some(last) = state.found.last().filter(|_| !broken.is_empty())
            && state.found.iter().filter(|found| found.checks == last.checks).count()
                <= DIRECTORIES_MAX
        {
            ended.keep(&self.out.join(&last.name))?;
        }
        if let Err(stop) = &ended.result
            && state.runs[word] <= DIRECTORIES_MAX as u64
        {
            let text = format!("{stop}\n\n{scenario}");
            write(&self.out.join(format!("{number}-failed.txt")), &text)?;
        }
        let why = why.map(|why| format!(": {}", first_line(&why))).unwrap_or_default();
        Ok(format!("{seconds:5.0} s  run {number} ({faults}), {new} new behaviours, {word}{why}"))
    }
}

/// Why a run without a violation proves little.
fn doubt(summary: &Summary, run: &Path) -> Option<String> {
    let open = summary.findings.iter().find(|finding| finding.verdict == CheckVerdict::Undecided);
    let warning = || summary.network.warnings.first().cloned().unwrap_or_default();
    let is_done = |fact| matches!(fact, Fact::Done { undo: false, failed: false, .. });
    let has_acted = summary.network.rules.iter().any(|rule| rule.acted > 0)
        || behaviour::happenings(run).any(|it| is_done(it.fact));
    open.map(|finding| finding.detail.clone())
        .or((summary.exit_code != HOLDS).then(warning))
        .or((!has_acted).then(|| "no fault acted".to_owned()))
}

impl State {
    fn held(&self) -> u64 {
        self.runs.get(HELD).copied().unwrap_or(0)
    }

    /// A hunt without a violation holds only if most of its runs did.
    fn exit_code(&self) -> u8 {
        match (self.found.is_empty(), 2 * self.held() > self.count()) {
            (false, _) => VIOLATED,
            (true, true) => HOLDS,
            (true, false) => UNDECIDED,
        }
    }

    fn count(&self) -> u64 {
        self.runs.values().sum()
    }

    fn text(&self, out: &Path) -> String {
        let mut lines = vec![format!(
            "\nRuns: {} in {:.0} s, with {} behaviours",
            self.count(),
            self.seconds,
            self.corpus.behaviours.len()
        )];
        lines.extend(self.runs.iter().map(|(word, runs)| format!("  {word:9} {runs}")));
        if self.exit_code() == UNDECIDED {
            let (held, count) = (self.held(), self.count());
            lines.push(format!("\nundecided: {held} of {count} runs held; more than half have to"));
        }
        let mut kinds: BTreeMap<&str, Vec<&Found>> = BTreeMap::new();
        for found in &self.found {
            kinds.entry(&found.checks).or_default().push(found);
        }
        for (checks, all) in kinds {
            let (first, times) = (all[0], all.len());
            let at = out.join(&first.name).display().to_string();
            lines.push(format!(
                "\nviolated: {checks} ({times}x, first after {:.0} s)",
                first.seconds
            ));
            lines.push(format!("  {}\n  report    {at}/report.html", first_line(&first.detail)));
            lines.push(format!("  again     raftq run {at}.yaml\n  reduce    raftq shrink {at}"));
        }
        lines.push(format!(
            "\nThe same command goes on with this hunt, which is in {}\n",
            out.display()
        ));
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hunt_holds_only_if_most_of_its_runs_held() {
        for (held, undecided, failed, code) in [
            (0, 0, 0, UNDECIDED),
            (1, 0, 0, HOLDS),
            (1, 1, 0, UNDECIDED),
            (1, 30, 0, UNDECIDED),
            (3, 2, 2, UNDECIDED),
            (30, 4, 1, HOLDS),
        ] {
            let runs = [(HELD, held), ("undecided", undecided), ("failed", failed)];
            let runs = runs.map(|(word, runs)| (word.to_owned(), runs)).into();
            let state = State { runs, ..State::default() };
            assert_eq!(state.exit_code(), code, "{:?}", state.runs);
            assert_eq!(state.text(Path::new("h")).contains("undecided: "), code == UNDECIDED);
        }
    }
}
