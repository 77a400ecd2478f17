//! `raftq shrink`: makes the scenario of a run smaller, as long as its violation still occurs.

use super::runs::{Runs, first_line, violated, write};
use super::{diagram, reductions, yaml};
use crate::control::status::{self, Status};
use crate::results::outcome::{HOLDS, UNDECIDED};
use crate::results::recipe::Recipe;
use crate::results::statistics::Rate;
use crate::results::verdict_stored::Summary;
use crate::scenario::Scenario;
use raftq_common::Error;
use raftq_harness::clock::{Deadline, interrupted};
use serde_json::Value;
use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;

/// What to shrink, and how.
#[derive(Debug)]
pub struct Shrink {
    /// The directory of a run with a violation.
    pub run: PathBuf,
    /// The check that has to stay violated; by default the first.
    pub check: Option<String>,
    /// The number of runs by which a scenario is judged.
    pub runs: u64,
    /// The number of runs at a time.
    pub jobs: usize,
    /// How long smaller scenarios are tried.
    pub lasts: Duration,
    /// How long one run may take; by default this follows from its scenario.
    pub run_timeout: Option<Duration>,
    /// The directory of the result.
    pub out: PathBuf,
}

struct Trials<'s> {
    shrink: &'s Shrink,
    runs: Runs<()>,
    check: String,
    /// Why the last run without a result had none.
    failure: Option<Error>,
}

impl Shrink {
    /// Shrinks, and prints the result. Returns the exit code.
    pub fn run(&self, status: &mut Status) -> Result<u8, Error> {
        let (mut best, check) = self.read()?;
        let runs = Runs::new(&self.out, self.run_timeout)?;
        let mut trials = Trials { shrink: self, runs, check, failure: None };
        status.say(&format!(
            "measuring in {} runs how often `{}` is violated",
            self.runs, trials.check
        ));
        let before = trials.measure(&best, None, status)?;
        if before.0 == 0 {
            let why = format!(
                "the violation did not occur again in {} runs; try more with --runs",
                before.1
            );
            return Err(trials
                .failure
                .take()
                .unwrap_or(Error { code: UNDECIDED, ..Error::new(why) }));
        }
        // Require 2/3 of the first rate, to allow for noise.
        let needed = (before.0 * 2).div_ceil(3);
        status.say(&format!(
            "{} of {}; a smaller scenario needs {needed}. Ctrl-C keeps the smallest so far",
            before.0, before.1
        ));
        let (deadline, mut tried, mut after) =
            (Deadline::after(self.lasts), HashSet::new(), before);
        let file = self.out.join("scenario.yaml");
        let mut is_smallest = false;
        loop {
            write(&file, &yaml::text(&best))?;
            if deadline.passed() || interrupted() {
                break;
            }
            let Some((what, next)) = reductions::all(&best, &trials.check)
                .into_iter()
                .find(|(what, _)| tried.insert(what.clone()))
            else {
                is_smallest = true;
                break;
            };
            let rate = trials.measure(&next, Some(needed), status)?;
            let word = if rate.0 >= needed { "kept" } else { "undone" };
            status.say(&format!("{word:6}  {} of {}  {what}", rate.0, rate.1));
            if rate.0 >= needed {
                (best, after) = (next, rate);
            }
        }
        // Measure again, to avoid selection bias.
        after =
            Some(trials.measure(&best, None, status)?).filter(|_| !interrupted()).unwrap_or(after);
        let [was, is] = [before, after].map(|(times, of)| Rate::new(times, of).text());
        let text = format!(
            "# Violates `{}`.\n# before: {was}\n# after:  {is}\n{}",
            trials.check,
            yaml::text(&best)
        );
        write(&file, &text)?;
        let diagram = diagram::draw(&self.out.join("run"), &trials.check).map_err(Error::input)?;
        write(&self.out.join("diagram.txt"), &diagram)?;
        let out = self.out.display();
        let more = if is_smallest {
            String::new()
        } else {
            format!("  go on     raftq shrink {out}/run\n")
        };
        status::print(&format!("\n{text}\n{diagram}\n  again     raftq run {out}/scenario.yaml\n"));
        status::print(&format!("  report    {out}/run/report.html\n{more}"));
        Ok(if after.0 > 0 { HOLDS } else { UNDECIDED })
    }

    /// The scenario of the run, and the check.
    fn read(&self) -> Result<(Value, String), Error> {
        let replace = Recipe::read(&self.run).and_then(|recipe| recipe.replacements(&self.run));
        let (scenario, _) =
            Scenario::load(&Recipe::scenario_file(&self.run), &replace.map_err(Error::input)?)?;
        let summary = Summary::read(&self.run).map_err(Error::input)?;
        let checks: Vec<&str> = violated(&summary).map(|finding| finding.check.as_str()).collect();
        let is_meant =
            |check: &&&str| self.check.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(check));
        let Some(check) = checks.iter().find(is_meant) else {
            let what = if checks.is_empty() {
                "nothing".into()
            } else {
                format!("only {}", checks.join(", "))
            };
            return Err(Error::input(format!("{} has violated {what}", self.run.display())));
        };
        if self.out.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            return Err(Error::input(format!(
                "{} has files; choose another directory with --out",
                self.out.display()
            )));
        }
        let mut tree = scenario.tree();
        tree["about"].take();
        Ok((tree, (*check).to_owned()))
    }
}

impl Trials<'_> {
    /// Returns how many runs were violated, and of how many. With `needed` it stops once it is
    /// clear whether that many are. Keeps the directory of one violated run, if there were enough.
    fn measure(
        &mut self,
        scenario: &Value,
        needed: Option<u64>,
        status: &mut Status,
    ) -> Result<(u64, u64), Error> {
        let Shrink { runs, jobs, out, .. } = self.shrink;
        let (mut started, mut ended, mut times, mut example) = (0, 0, 0, None);
        while needed.is_none_or(|needed| times < needed && times + runs - ended >= needed)
            && !interrupted()
        {
            while started < *runs && self.runs.count() < *jobs {
                self.runs.start((), scenario)?;
                started += 1;
            }
            let Some(((), run)) = self.runs.wait() else { break };
            ended += 1;
            match &run.result {
                Err(error) => {
                    status.say(&format!("a run has no result: {}", first_line(&error.to_string())));
                    self.failure = Some(error.clone());
                }
                Ok(summary) if violated(summary).any(|finding| finding.check == self.check) => {
                    (times, example) = (times + 1, Some(run));
                }
                Ok(_) => {}
            }
        }
        self.runs.cancel();
        if let Some(run) = example.filter(|_| Some(times) >= needed) {
            run.keep(&out.join("run"))?;
        }
        Ok((times, ended))
    }
}
