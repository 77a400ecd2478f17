//! What the runs with longer durations have shown, and which of them is needed next. Pure.
//!
//! The rate of the bug does not apply to them, so the number of their trials is fixed.

use crate::stretch;
use raftq_common::ledger::{Ledger, Outcome};
use raftq_common::text::counted;
use serde::Serialize;

/// A bug that shows in half of the trials passes so many in 1 of 256 cases.
const TRIALS: u64 = 8;

/// After so many runs that could not be judged, a find is given up. The bug may be their cause.
const UNJUDGED_MAX: u64 = 4;

/// The same after so many runs in a row without a trial.
const IDLE_MAX: u64 = 10;

#[derive(Debug, Default, Serialize)]
pub(super) struct Stretched {
    /// The trials that a fix needs, and those that have passed.
    needed: u64,
    trials: u64,
    /// The runs.
    failed: u64,
    passed: u64,
    unjudged: u64,
    /// The runs since the last one with a trial.
    #[serde(skip)]
    idle: u64,
    #[serde(skip)]
    stretches: Vec<Stretch>,
}

/// The runs of one stretch.
#[derive(Debug)]
struct Stretch {
    /// The rounds of each run.
    rounds: u64,
    has_passed: bool,
    /// The runs since the last one with a trial.
    idle: u64,
}

impl Stretched {
    /// Takes the rounds of a run for each stretch.
    pub(super) fn new(rounds: impl IntoIterator<Item = u64>) -> Self {
        let new = |rounds| Stretch { rounds, has_passed: false, idle: 0 };
        let stretches: Vec<_> = rounds.into_iter().map(new).collect();
        Self { needed: if stretches.is_empty() { 0 } else { TRIALS }, stretches, ..Self::default() }
    }

    pub(super) fn forget_runs(&mut self) {
        *self = Self::new(self.stretches.iter().map(|stretch| stretch.rounds));
    }

    pub(super) const fn fail(&mut self) {
        self.failed += 1;
    }

    pub(super) fn miss(&mut self, stretch: usize) {
        self.unjudged += 1;
        self.count_trials(stretch, 0);
    }

    pub(super) fn pass(&mut self, stretch: usize, trials: u64) {
        (self.passed, self.stretches[stretch].has_passed) = (self.passed + 1, true);
        self.count_trials(stretch, trials);
    }

    fn count_trials(&mut self, stretch: usize, trials: u64) {
        self.trials += trials;
        for idle in [&mut self.idle, &mut self.stretches[stretch].idle] {
            *idle = if trials == 0 { *idle + 1 } else { 0 };
        }
    }

    /// A fix needs the trials, and a run of each stretch. One stretch may always miss the trigger.
    pub(super) fn ledger(&self) -> Ledger {
        let passed = |passed| Ledger { passed, ..Ledger::default() };
        let mut ledger = passed(self.trials).requiring(self.needed);
        ledger += passed(self.stretches_passed()).requiring(self.stretches.len() as u64);
        ledger.record_many(Outcome::Violated, self.failed);
        ledger
    }

    fn stretches_passed(&self) -> u64 {
        self.stretches.iter().filter(|stretch| stretch.has_passed).count() as u64
    }

    /// The stretch of the next run, if one is wanted beside the runs of these stretches.
    pub(super) fn next(&self, running: &[usize]) -> Option<usize> {
        if self.unjudged >= UNJUDGED_MAX || self.idle >= IDLE_MAX {
            return None;
        }
        let all = || self.stretches.iter().enumerate();
        let untried = all().find(|(index, it)| !it.has_passed && !running.contains(index));
        let expected: u64 = running.iter().map(|index| self.stretches[*index].rounds).sum();
        let likeliest = all().min_by_key(|(_, stretch)| stretch.idle);
        let next = untried.or_else(|| likeliest.filter(|_| self.trials + expected < self.needed));
        next.map(|(index, _)| index)
    }

    /// What has passed, for a fix.
    pub(super) fn evidence(&self) -> String {
        let runs = format!("nor in {} with longer faults", counted(self.trials, "trial"));
        match self.stretches.len() {
            0 => "it has no fault that could last longer".into(),
            stretch::COUNT => runs,
            some => format!(
                "{runs}, but only {some} of {} stretches fit the limits of a scenario",
                stretch::COUNT
            ),
        }
    }

    /// What is still missing for a fix.
    pub(super) fn shortfall(&self) -> String {
        if self.trials < self.needed {
            format!("only {} of {} with longer faults", self.trials, self.needed)
        } else {
            format!("only {} of {} stretches", self.stretches_passed(), self.stretches.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fastrand::Rng;
    use raftq_common::ledger::CheckVerdict;

    /// Runs end in any order. Each stretch has its own chances to be judged, and for a trial.
    #[test]
    fn a_fix_needs_eight_trials_and_a_run_of_each_stretch() {
        for seed in 0..5_000 {
            let mut rng = Rng::with_seed(seed);
            let (most, jobs) = (rng.u64(1..7), rng.usize(1..6));
            let rounds = [5, 2, 1].map(|rounds| most.min(rounds));
            let chances = [[0; 2]; 3].map(|it| it.map(|_| [0.0, 0.3, 1.0, 1.0][rng.usize(..4)]));
            let (mut all, mut running) = (Stretched::new(rounds), Vec::new());
            let (mut trials, mut judged, mut runs) = (0, [false; 3], 0);
            loop {
                while let Some(next) = all.next(&running).filter(|_| running.len() < jobs) {
                    running.push(next);
                }
                let Some(ended) = rng.choice(0..running.len()) else { break };
                let stretch = running.swap_remove(ended);
                let [of_result, of_trial] = chances[stretch];
                if rng.f64() < of_result {
                    let reached = (0..rounds[stretch]).filter(|_| rng.f64() < of_trial).count();
                    all.pass(stretch, reached as u64);
                    (trials, judged[stretch]) = (trials + reached, true);
                } else {
                    all.miss(stretch);
                }
                runs += 1;
                assert!(runs < 100, "seed {seed} does not end");
            }
            let holds = all.ledger().verdict() == CheckVerdict::Holds;
            assert_eq!(holds, trials >= 8 && judged == [true; 3], "seed {seed}");
            let is_judged = chances.iter().all(|[of_result, _]| *of_result > 0.9);
            let is_reached = chances.iter().any(|[_, of_trial]| *of_trial > 0.9);
            assert!(holds || !is_judged || !is_reached || jobs > 1, "seed {seed} gives up");
        }
    }
}
