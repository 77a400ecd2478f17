//! Runs one scenario many times, to see how often it fails.
//!
//! Each run has its own seed, derived from the first, and its own directory, so that it can be
//! repeated alone. The runner is a trait, so that counting the results is pure.
//!
//! ```text
//! stored.rs   repeat.json
//! text.rs     the same for people
//! ```

mod text;

use super::verdict::Summary;
use raftq_common::time::Nanos;
use raftq_results::junit::{self, JUNIT};
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT, HOLDS};
use raftq_results::run_record::RUN;
use raftq_results::statistics::Rate;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdicts::{CheckVerdict, RunVerdict};
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub use raftq_results::repeat_stored::{Counts, One, REPEAT, Repeat, VERSION, schema};
pub use text::{line, text};

/// Largest number of runs in a repetition.
pub const TIMES_MAX: u32 = 1_000;

/// After this many consecutive failures of the host, the repetition stops.
const FAILURES_MAX: usize = 3;

/// What is to be repeated.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The scenario's name. The directories of runs have this name, with a number.
    pub scenario: String,
    /// The adapter's name, with variants.
    pub adapter: String,
    /// How many nodes.
    pub nodes: u32,
    /// Arguments that every node gets in addition to the adapter's.
    pub args: Vec<String>,
    /// The seed of the first run, from which the others are derived.
    pub seed: u64,
    /// Number of runs, at most [`TIMES_MAX`].
    pub times: u32,
    /// The directory of all runs, which exists.
    pub directory: PathBuf,
}

/// Makes runs.
pub trait Runner {
    /// Why no further run can be made, if that is so.
    fn refusal(&self) -> Option<String> {
        None
    }

    /// Makes a run with this seed, in this directory, which does not exist yet.
    fn run(&mut self, seed: u64, directory: &Path) -> Attempt;
    /// Called after each run, when it is part of the repetition.
    fn ended(&mut self, so_far: &Repeat);
}

/// The result of making a run.
#[derive(Debug)]
pub struct Attempt {
    /// Its summary, or the exit code and the reason, for people, why there is none.
    pub result: Result<Box<Summary>, (u8, String)>,
    /// How long it took.
    pub took: Nanos,
    /// Whether the user ended it before its time.
    pub interrupted: bool,
}

/// The seeds of this many runs. They are hashed and not counted up: otherwise repetitions from 1
/// and from 2 would be nearly the same runs, and their sum would claim more tests than were made.
/// Derived seeds have at most ten digits, so that they can be typed.
#[must_use]
pub fn seeds(first: u64, times: u32) -> Vec<u64> {
    let mut seeds = vec![first];
    let mut taken = HashSet::from([first]);
    for draw in 1_u64.. {
        if seeds.len() >= times as usize {
            break;
        }
        let seed = xxh3_64_with_seed(&draw.to_le_bytes(), first) >> 32;
        if taken.insert(seed) {
            seeds.push(seed);
        }
    }
    seeds.truncate(times as usize);
    seeds
}

/// Makes the runs, one after the other, and updates `repeat.json` after each. Fails only if a file
/// cannot be written.
pub fn repeat(plan: &Plan, runner: &mut impl Runner) -> Result<Repeat, String> {
    let mut repeat = without_runs(plan);
    let mut failures = 0;
    for (i, seed) in seeds(plan.seed, plan.times).into_iter().enumerate() {
        let directory = format!("{}-{}", plan.scenario, i + 1);
        let attempt = runner.run(seed, &plan.directory.join(&directory));
        repeat.interrupted = attempt.interrupted;
        let one = result_of(directory, seed, attempt);
        failures = if one.exit_code == ENVIRONMENT { failures + 1 } else { 0 };
        repeat.add(one);
        repeat.stopped = why_stop(&repeat, failures)
            .or_else(|| runner.refusal().filter(|_| i + 1 < plan.times as usize));
        repeat.write(&plan.directory)?;
        runner.ended(&repeat);
        if repeat.stopped.is_some() {
            break;
        }
    }
    write_junit(plan, &repeat)?;
    Ok(repeat)
}

fn why_stop(repeat: &Repeat, failures: usize) -> Option<String> {
    let last = repeat.runs.last()?;
    let left = repeat.asked as usize > repeat.runs.len();
    if repeat.interrupted {
        return Some("it was interrupted".to_owned());
    }
    if last.exit_code == BAD_INPUT {
        return Some("the input is invalid".to_owned());
    }
    (failures >= FAILURES_MAX && left)
        .then(|| format!("the host did not do its part {failures} times in a row"))
}

/// Writes one document with a suite for each run, from the runs' own documents. A run without one
/// has failed.
fn write_junit(plan: &Plan, repeat: &Repeat) -> Result<(), String> {
    let mut suites = Vec::new();
    for one in &repeat.runs {
        let missing = || vec![junit::missing(&one.directory, &one.describe())];
        let stored = StoredRun::at(&plan.directory.join(&one.directory)).test_suites();
        for mut suite in stored.unwrap_or_else(missing) {
            suite.name = one.directory.as_str().into();
            // Jenkins and GitLab distinguish tests only by this and their names.
            for case in &mut suite.test_cases {
                case.set_classname(one.directory.as_str());
            }
            suites.push(suite);
        }
    }
    let path = plan.directory.join(JUNIT);
    std::fs::write(&path, junit::document(suites)).map_err(|e| format!("{}: {e}", path.display()))
}

fn result_of(directory: String, seed: u64, attempt: Attempt) -> One {
    let Attempt { result, took, interrupted } = attempt;
    let seconds = (took.as_secs_f64() * 1e3).round() / 1e3;
    let none = Vec::new;
    let base = One {
        directory,
        seed,
        judged: false,
        verdict: None,
        exit_code: ENVIRONMENT,
        violated: none(),
        undecided: none(),
        why: None,
        interrupted,
        seconds,
    };
    match result {
        Err((exit_code, why)) => One { exit_code, why: Some(why), ..base },
        Ok(summary) => {
            let with = |verdict: CheckVerdict| {
                let mut names = Vec::new();
                for one in summary.findings.iter().filter(|one| one.verdict == verdict) {
                    if one.check != RUN && !names.contains(&one.check) {
                        names.push(one.check.clone());
                    }
                }
                names
            };
            let of_run = summary.findings.iter().find(|one| one.check == RUN);
            let why = of_run.map(|one| &one.detail).or(summary.network.why.as_ref());
            One {
                judged: true,
                verdict: Some(summary.verdict),
                exit_code: summary.exit_code,
                violated: with(CheckVerdict::Violated),
                undecided: with(CheckVerdict::Undecided),
                why: why.filter(|_| summary.verdict == RunVerdict::Undecided).cloned(),
                ..base
            }
        }
    }
}

fn without_runs(plan: &Plan) -> Repeat {
    Repeat {
        version: VERSION,
        raftq: env!("CARGO_PKG_VERSION").into(),
        scenario: plan.scenario.clone(),
        adapter: plan.adapter.clone(),
        nodes: plan.nodes,
        args: plan.args.clone(),
        seed: plan.seed,
        asked: plan.times,
        runs: Vec::new(),
        counts: Counts::default(),
        violated: Rate::new(0, 0),
        undecided: Rate::new(0, 0),
        interrupted: false,
        stopped: None,
        exit_code: HOLDS,
    }
}

#[cfg(test)]
mod tests;
