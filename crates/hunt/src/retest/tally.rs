//! What the runs of a find have shown, and whether that decides it. Pure.

use crate::trigger::Round;
use crate::violation_rate::trials_for_fix;
use raftq_scenario::Find;
use serde::Serialize;
use std::collections::BTreeSet;

/// The rounds of one run are not independent, so a fix also needs trials in so many runs.
const RUNS_MIN: u64 = 5;

/// A fix needs so many runs with trials for each run that could not be judged.
const PASSED_PER_UNJUDGED: u64 = 4;

/// After so many runs in a row without a trial, a find is given up.
const IDLE_MAX: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    StillThere,
    Fixed,
    NotReached,
}

impl Verdict {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::StillThere => "still there",
            Self::Fixed => "fixed",
            Self::NotReached => "trigger not reached",
        }
    }
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Tally {
    pub(super) runs: u64,
    /// The runs that have shown the bug, and those that had a trial and have not.
    failed: u64,
    passed: u64,
    trials: u64,
    /// The runs that could not have shown it. The bug itself may be the reason.
    unjudged: u64,
    /// How many trials show a fix, if the rate of the bug is known.
    needed: Option<u64>,
    /// What else was violated.
    pub(crate) others: BTreeSet<String>,
    /// The first violation that shows the bug.
    pub(super) evidence: String,
    #[serde(skip)]
    idle: u64,
    /// Why the last run without a trial had none.
    #[serde(skip)]
    obstacle: String,
}

impl Tally {
    pub(super) fn new(find: &Find) -> Self {
        Self { needed: find.failed.map(trials_for_fix), ..Self::default() }
    }

    pub(super) fn fail(&mut self, evidence: &str) {
        (self.runs, self.failed) = (self.runs + 1, self.failed + 1);
        if self.failed == 1 {
            evidence.clone_into(&mut self.evidence);
        }
    }

    /// Counts a run that shows nothing.
    pub(super) fn miss(&mut self, why: String) {
        self.unjudged += 1;
        self.idle(why);
    }

    fn runs_needed(&self) -> u64 {
        RUNS_MIN.max(PASSED_PER_UNJUDGED * self.unjudged)
    }

    fn idle(&mut self, why: String) {
        (self.runs, self.idle, self.obstacle) = (self.runs + 1, self.idle + 1, why);
    }

    /// Counts a run in which the check of the find holds.
    pub(super) fn pass(&mut self, trigger: &[String], rounds: &[Round]) {
        let missing = |round: &Round| trigger.iter().find(|it| !round.contains(*it));
        let trials = rounds.iter().filter(|it| missing(it).is_none()).count() as u64;
        if trials == 0 {
            let first = rounds.iter().find_map(missing);
            return self.idle(first.map_or("another violation ended the run".into(), |it| {
                format!("a round went without `{it}`")
            }));
        }
        self.trials += if trigger.is_empty() { 1 } else { trials };
        (self.runs, self.passed, self.idle) = (self.runs + 1, self.passed + 1, 0);
    }

    pub(crate) fn verdict(&self) -> Verdict {
        let is_enough =
            self.needed.is_some_and(|it| self.trials >= it) && self.passed >= self.runs_needed();
        match (self.failed, is_enough) {
            (0, true) => Verdict::Fixed,
            (0, false) => Verdict::NotReached,
            _ => Verdict::StillThere,
        }
    }

    /// How many further runs are likely to be needed.
    pub(super) fn runs_left(&self) -> u64 {
        let is_hopeless = self.unjudged >= RUNS_MIN && self.passed < self.runs_needed();
        if self.verdict() != Verdict::NotReached || self.idle >= IDLE_MAX || is_hopeless {
            return 0;
        }
        let trials = self.needed.unwrap_or(0).saturating_sub(self.trials);
        let for_trials = (trials * self.passed).div_ceil(self.trials.max(1));
        for_trials.max(self.runs_needed().saturating_sub(self.passed))
    }

    /// The reason for the verdict.
    pub(crate) fn reason(&self) -> String {
        let Self { runs, failed, passed, trials, obstacle, .. } = self;
        let reached = format!("{trials} trials in {passed} runs have passed");
        match (self.verdict(), self.needed) {
            (Verdict::StillThere, _) => {
                format!("it failed in {failed} of {} runs with a trial", failed + passed)
            }
            (Verdict::Fixed, Some(needed)) => format!("{reached}; its rate asks for {needed}"),
            _ if *passed == 0 && *runs > 0 => format!("no trial in {runs} runs: {obstacle}"),
            (_, Some(needed)) => {
                let least = self.runs_needed();
                let next = if self.runs_left() == 0 {
                    obstacle
                } else {
                    "it needs more runs, or a longer --for"
                };
                format!("{reached}, but it takes {needed} in at least {least} runs; {next}")
            }
            (_, None) => format!(
                "{reached}, but its rate is not known; `raftq shrink` measures that before the fix"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs of three rounds, of which so many have the trigger, until no more are asked for.
    fn after(failed: Option<(u64, u64)>, reached: usize) -> (Verdict, u64) {
        let trigger = ["cut acted".to_owned()];
        let mut tally = Tally::new(&Find { failed, ..Find::default() });
        let mut rounds = vec![Round::from(trigger.clone()); reached];
        rounds.resize(3, Round::new());
        while tally.runs_left() > 0 {
            tally.pass(&trigger, &rounds);
        }
        (tally.verdict(), tally.runs)
    }

    #[test]
    fn runs_that_hang_in_place_of_failing_prove_no_fix() {
        let mut tally = Tally::new(&Find { failed: Some((5, 5)), ..Find::default() });
        while tally.runs_left() > 0 {
            tally.pass(&[], &[Round::new()]);
            tally.miss("it hung".into());
        }
        assert!(tally.verdict() == Verdict::NotReached && tally.reason().ends_with("it hung"));
    }

    #[test]
    fn a_fix_needs_a_rate_and_enough_rounds_with_the_trigger() {
        assert_eq!(after(Some((5, 5)), 3), (Verdict::Fixed, 5));
        assert_eq!(after(Some((5, 15)), 3), (Verdict::Fixed, 9));
        assert_eq!(after(Some((5, 15)), 1), (Verdict::Fixed, 25));
        assert_eq!(after(Some((5, 5)), 0), (Verdict::NotReached, 10));
        assert_eq!(after(None, 3), (Verdict::NotReached, 5));
    }
}
