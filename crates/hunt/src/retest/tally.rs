//! What the runs of a find have shown, and whether that decides it. Pure.

use super::stretched::Stretched;
use crate::needs::has_unknown_comparison;
use crate::state::whole_line;
use crate::symptom::Symptom;
use crate::trigger::{Round, absence_of};
use crate::violation_rate::{elsewhere, trials_for_fix};
use raftq_common::ledger::{CheckVerdict, Ledger, Outcome};
use raftq_common::text::counted;
use raftq_scenario::Find;
use serde::Serialize;
use std::collections::BTreeSet;

/// The rounds of one run are not independent, so a fix also needs trials in so many runs.
const RUNS_MIN: u64 = 5;

/// A fix needs so many runs with trials for each run that could not be judged.
const PASSED_PER_UNJUDGED: u64 = 4;

/// After so many runs in a row without a trial, a find is given up.
const IDLE_MAX: u64 = 10;

const UNKNOWN_COMPARISON: &str = "; the find has no `evidence`, so this assumes that the adapter \
                                  still has the `local_read`, `digest` or `members` that showed it";

const OTHER_HOST: &str = "; the rate was not measured on this host, so a quarter of it is assumed: \
                          check that `retest` says `still there` here without the fix";

/// The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verdict {
    StillThere,
    NotReached,
    Fixed,
}

impl Verdict {
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::StillThere => "still there",
            Self::Fixed => "fixed",
            Self::NotReached => "trigger not reached",
        }
    }

    /// The word for people. Too few runs give the same verdict as a trigger that never came.
    pub(crate) const fn heading(self) -> &'static str {
        if matches!(self, Self::NotReached) { "not proved" } else { self.word() }
    }
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Tally {
    /// The plain runs, which have the durations of the file. The next four count only these.
    pub(super) runs: u64,
    /// The runs that have shown the bug, and those that had a trial and have not.
    failed: u64,
    passed: u64,
    trials: u64,
    /// The runs that could not have shown it. The bug itself may be the reason.
    unjudged: u64,
    /// How many trials show a fix, if the rate of the bug is known.
    needed: Option<u64>,
    stretched: Stretched,
    /// What else was violated.
    pub(crate) others: BTreeSet<String>,
    /// What may have been violated.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    doubts: BTreeSet<String>,
    /// The first violation that shows the bug.
    pub(super) evidence: String,
    /// The binary that the runs have tested, with its version.
    #[serde(skip)]
    pub(super) program: Option<String>,
    #[serde(skip)]
    idle: u64,
    /// Why the last run without a trial had none.
    #[serde(skip)]
    obstacle: String,
    /// Why no number of passes shows a fix.
    #[serde(skip)]
    unprovable: Option<String>,
    /// Whether the find may rest on a comparison of replicas that the runs no longer make.
    #[serde(skip)]
    has_unknown_comparison: bool,
    /// Whether the rate is from another host, or from an unknown one.
    #[serde(skip)]
    is_from_elsewhere: bool,
}

impl Tally {
    /// `stretches` has the rounds of each stretched scenario. The runs are made on `host`.
    pub(super) fn new(
        find: &Find,
        host: &str,
        stretches: Vec<u64>,
        unprovable: Option<String>,
    ) -> Self {
        let is_from_elsewhere = find.host.as_deref() != Some(host);
        let rate = if is_from_elsewhere { find.failed.map(elsewhere) } else { find.failed };
        Self {
            needed: rate.map(trials_for_fix),
            is_from_elsewhere,
            stretched: Stretched::new(stretches),
            unprovable,
            has_unknown_comparison: has_unknown_comparison(find),
            ..Self::default()
        }
    }

    pub(super) fn fail(&mut self, is_stretched: bool, evidence: &str) {
        if self.verdict() != Verdict::StillThere {
            evidence.clone_into(&mut self.evidence);
        }
        if is_stretched {
            self.stretched.fail();
        } else {
            (self.runs, self.failed) = (self.runs + 1, self.failed + 1);
        }
    }

    /// Counts a run that shows nothing.
    pub(super) fn miss(&mut self, stretch: Option<usize>, why: String) {
        if let Some(stretch) = stretch {
            self.stretched.miss(stretch);
            self.obstacle = why;
        } else {
            self.unjudged += 1;
            self.idle(why);
        }
    }

    /// Records a doubt, which may be about the find's own violation. Returns whether it is new.
    pub(super) fn doubt(&mut self, doubt: &Symptom, is_own: bool) -> bool {
        if is_own {
            let why = || format!("a run may have shown the bug: {}", whole_line(&doubt.detail));
            self.unprovable.get_or_insert_with(why);
        }
        self.doubts.insert(doubt.name.clone())
    }

    /// Counts a run in which the check of the find holds.
    pub(super) fn pass(&mut self, stretch: Option<usize>, trigger: &[String], rounds: &[Round]) {
        let missing = |round: &Round| trigger.iter().find(|part| !round.contains(*part));
        let trials = rounds.iter().filter(|round| missing(round).is_none()).count() as u64;
        let ended = || "another violation ended the run".to_owned();
        if stretch.is_some() && rounds.is_empty() {
            self.miss(stretch, ended());
        } else if let Some(stretch) = stretch {
            self.stretched.pass(stretch, trials);
            if let Some(part) = rounds.iter().find_map(missing) {
                self.obstacle = absence_of(part);
            }
        } else if trials == 0 {
            self.idle(rounds.iter().find_map(missing).map_or_else(ended, |part| absence_of(part)));
        } else {
            self.trials += if trigger.is_empty() { 1 } else { trials };
            (self.runs, self.passed, self.idle) = (self.runs + 1, self.passed + 1, 0);
        }
    }

    /// Begins the proof of a fix again. Violations and doubts stay, and so does a measured rate.
    pub(super) fn forget_passes(&mut self) {
        if self.verdict() != Verdict::StillThere {
            (self.runs, self.passed, self.trials, self.unjudged, self.idle) = Default::default();
            self.stretched.forget_runs();
        }
    }

    fn idle(&mut self, why: String) {
        (self.runs, self.idle, self.obstacle) = (self.runs + 1, self.idle + 1, why);
    }

    fn runs_needed(&self) -> u64 {
        RUNS_MIN.max(PASSED_PER_UNJUDGED * self.unjudged)
    }

    /// The evidence of the plain runs. Without a rate, no number of trials is enough.
    fn plain(&self) -> Ledger {
        let mut ledger = ledger_of(self.passed, self.failed).requiring(self.runs_needed());
        ledger += ledger_of(self.trials, 0).requiring(self.needed.unwrap_or(u64::MAX));
        ledger
    }

    /// The evidence for a fix.
    fn ledger(&self) -> Ledger {
        let mut ledger = self.plain();
        ledger += self.stretched.ledger();
        ledger.record_many(Outcome::Missing, self.unprovable.is_some().into());
        ledger
    }

    pub(crate) fn verdict(&self) -> Verdict {
        match self.ledger().verdict() {
            CheckVerdict::Holds => Verdict::Fixed,
            CheckVerdict::Violated => Verdict::StillThere,
            CheckVerdict::Undecided | CheckVerdict::NotMade => Verdict::NotReached,
        }
    }

    /// The evidence for the exit code, which other violations and doubts count for.
    pub(crate) fn result(&self) -> Ledger {
        let mut ledger = self.ledger();
        ledger.record_many(Outcome::Violated, self.others.len() as u64);
        ledger.record_many(Outcome::Suspect, self.doubts.len() as u64);
        ledger
    }

    pub(super) fn has_enough_trials(&self) -> bool {
        self.plain().verdict() == CheckVerdict::Holds
    }

    /// Whether further plain runs are likely to bring enough trials.
    pub(super) fn is_promising(&self) -> bool {
        self.needed.is_some() && self.passed > 0 && self.runs_left() > 0
    }

    /// How many further plain runs are likely to be needed.
    pub(super) fn runs_left(&self) -> u64 {
        let is_hopeless = self.unjudged >= RUNS_MIN && self.passed < self.runs_needed();
        if self.verdict() == Verdict::StillThere || self.idle >= IDLE_MAX || is_hopeless {
            return 0;
        }
        let trials = self.needed.unwrap_or(0).saturating_sub(self.trials);
        let for_trials = (trials * self.passed).div_ceil(self.trials.max(1));
        for_trials.max(self.runs_needed().saturating_sub(self.passed))
    }

    /// The stretch of the next run, if one is wanted beside the runs of these stretches.
    pub(super) fn next_stretch(&self, running: &[usize]) -> Option<usize> {
        let is_open = self.verdict() != Verdict::StillThere && self.unprovable.is_none();
        self.stretched.next(running).filter(|_| is_open)
    }

    /// The reason for the verdict.
    pub(crate) fn reason(&self) -> String {
        let Self { runs, failed, passed, trials, obstacle, stretched, .. } = self;
        let reached = format!(
            "it did not occur in {} of {}",
            counted(trials, "trial"),
            counted(passed, "run")
        );
        let next = |goes_on| if goes_on { "allow more with --for or --runs" } else { obstacle };
        let host = if self.is_from_elsewhere { OTHER_HOST } else { "" };
        match (self.verdict(), self.needed, &self.unprovable) {
            (Verdict::StillThere, ..) if *failed == 0 => {
                format!("{reached}, but it did with longer faults and waits")
            }
            (Verdict::StillThere, ..) => {
                format!("it occurred in {failed} of {}", counted(failed + passed, "run"))
            }
            (Verdict::Fixed, Some(needed), _) => {
                let limit = if self.has_unknown_comparison { UNKNOWN_COMPARISON } else { "" };
                format!(
                    "{reached}, where {needed} rule out luck; {}{limit}{host}",
                    stretched.evidence()
                )
            }
            (.., Some(why)) => format!("{reached}, but {why}"),
            _ if *runs == 0 => "no run has ended".into(),
            _ if *passed == 0 => {
                format!("the bug had no chance to show in {}: {obstacle}", counted(runs, "run"))
            }
            _ if self.has_enough_trials() => {
                let next = next(self.next_stretch(&[]).is_some());
                format!("{reached}, but {}; {next}", stretched.shortfall())
            }
            (_, Some(needed), _) => format!(
                "{reached}, but ruling out luck takes {} in at least {} runs; {}{host}",
                counted(needed, "trial"),
                self.runs_needed(),
                next(self.runs_left() > 0)
            ),
            (_, None, _) => format!(
                "{reached}, but its rate is not known; `raftq shrink` measures that before the fix"
            ),
        }
    }
}

fn ledger_of(passed: u64, violated: u64) -> Ledger {
    Ledger { passed, violated, ..Ledger::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::ledger::Source;

    const HOST: &str = "here";

    fn measured_here(failed: Option<(u64, u64)>) -> Find {
        Find { failed, host: Some(HOST.into()), ..Find::default() }
    }

    /// Runs of three rounds, of which so many have the trigger, until no more are asked for.
    fn after(failed: Option<(u64, u64)>, reached: usize) -> (Verdict, u64) {
        let trigger = ["cut acted".to_owned()];
        let mut tally = Tally::new(&measured_here(failed), HOST, vec![], None);
        let mut rounds = vec![Round::from(trigger.clone()); reached];
        rounds.resize(3, Round::new());
        while tally.runs_left() > 0 {
            tally.pass(None, &trigger, &rounds);
        }
        (tally.verdict(), tally.runs)
    }

    #[test]
    fn a_fix_of_replicas_says_if_it_is_unknown_which_comparison_showed_the_bug() {
        let reason = |evidence: &[Source]| {
            let violates = vec!["replicas".into()];
            let find =
                Find { violates, evidence: evidence.to_vec(), ..measured_here(Some((5, 5))) };
            let mut tally = Tally::new(&find, HOST, vec![], None);
            (0..RUNS_MIN).for_each(|_| tally.pass(None, &[], &[Round::new()]));
            assert_eq!(tally.verdict(), Verdict::Fixed);
            tally.reason()
        };
        assert!(reason(&[]).ends_with(UNKNOWN_COMPARISON));
        assert!(!reason(&[Source::Members]).ends_with(UNKNOWN_COMPARISON));
    }

    #[test]
    fn a_rate_from_another_or_an_unknown_host_needs_more_trials() {
        for host in [None, Some("there".into())] {
            let find = Find { host, ..measured_here(Some((5, 5))) };
            let mut tally = Tally::new(&find, HOST, vec![], None);
            while tally.runs_left() > 0 {
                tally.pass(None, &[], &[Round::new()]);
                assert!(tally.reason().ends_with(OTHER_HOST));
            }
            assert_eq!((tally.verdict(), tally.runs), (Verdict::Fixed, 34));
        }
    }

    #[test]
    fn runs_that_hang_in_place_of_failing_prove_no_fix() {
        let mut tally = Tally::new(&measured_here(Some((5, 5))), HOST, vec![], None);
        while tally.runs_left() > 0 {
            tally.pass(None, &[], &[Round::new()]);
            tally.miss(None, "it hung".into());
        }
        assert!(tally.verdict() == Verdict::NotReached && tally.reason().ends_with("it hung"));
    }

    #[test]
    fn longer_faults_without_the_trigger_prove_no_fix() {
        let trigger = ["cut acted".to_owned()];
        let trial = [Round::from(trigger.clone())];
        let mut tally = Tally::new(&measured_here(Some((5, 5))), HOST, vec![1], None);
        (0..5).for_each(|_| tally.pass(None, &trigger, &trial));
        (0..7).for_each(|_| tally.pass(Some(0), &trigger, &trial));
        while let stretch @ Some(_) = tally.next_stretch(&[]) {
            tally.pass(stretch, &trigger, &[Round::new()]);
        }
        let reason = "only 7 of 8 with longer faults; the fault of `cut` did not act";
        assert!(tally.verdict() == Verdict::NotReached && tally.reason().ends_with(reason));
        tally.pass(Some(0), &trigger, &trial);
        assert_eq!(tally.verdict(), Verdict::Fixed);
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
