//! Wald's sequential test of whether a smaller scenario still shows a violation. Pure.
//!
//! A trial is one round of the steps, or a whole run without steps. The test compares two
//! hypotheses: a trial is violated as often as before, or a quarter as often. Each trial adds to
//! the evidence for one of them, until there is enough.

/// The rate of the second hypothesis, as a share of the first.
const FALLEN: f64 = 0.25;

/// The logarithms of the odds at which a scenario is kept, about 9 to 1, and rejected, 1 to 5.
const KEEP: f64 = 2.1;
const REJECT: f64 = -1.6;

/// The chance with which a bug that is still there may count as fixed.
const OVERLOOKED: f64 = 0.005;

/// More trials than anybody waits for.
const TRIALS_MAX: u64 = 1_000_000;

/// The trials of one scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Trials {
    pub(super) runs: u64,
    /// The runs that were violated. Each ends with its first violated trial.
    pub(super) violated: u64,
    pub(super) rounds: u64,
}

impl Trials {
    pub(super) fn add(&mut self, rounds: u64, is_violated: bool) {
        self.runs += 1;
        self.violated += u64::from(is_violated);
        self.rounds += rounds.max(1);
    }

    /// The estimated chance of a violation in one trial. It is never 0 or 1.
    pub(super) fn rate(&self) -> f64 {
        ((self.violated as f64 + 0.5) / (self.rounds as f64 + 1.0)).min(0.8)
    }

    /// The logarithm of the odds that their chance is `rate`, and not much less.
    fn evidence(&self, rate: f64) -> f64 {
        let clean = (self.rounds - self.violated) as f64;
        clean * ((1.0 - rate) / (1.0 - rate * FALLEN)).ln() - self.violated as f64 * FALLEN.ln()
    }

    /// Whether their chance is still `rate`; `None` if more trials are needed.
    pub(super) fn decide(&self, rate: f64) -> Option<bool> {
        let evidence = self.evidence(rate);
        (evidence >= KEEP || evidence <= REJECT).then_some(evidence > 0.0)
    }

    /// Whether the scenario is kept when no more runs are made. If the test has not decided, a
    /// lower rate will do as long as four runs in five show the violation.
    pub(super) fn is_kept(&self, rate: f64) -> bool {
        let is_likely = self.evidence(rate) > 0.0 || 5 * self.violated >= 4 * self.runs;
        self.violated > 0 && self.decide(rate).unwrap_or(is_likely)
    }

    /// Whether at least three runs in five were violated.
    pub(super) fn is_reliable(&self) -> bool {
        self.runs > 0 && 5 * self.violated >= 3 * self.runs
    }
}

/// The number of rounds after which about nine runs in ten are violated.
pub(super) fn rounds_for(rate: f64) -> u64 {
    (1..40_u8).find(|rounds| (1.0 - rate).powi((*rounds).into()) < 0.08).unwrap_or(40).into()
}

/// How many trials have to pass before a bug counts as fixed that has `failed` in some `of` them.
///
/// Its true rate is unknown, and is taken to have the distribution Beta(failed, of - failed + 1),
/// on which the lower bound of Clopper and Pearson rests.
pub(super) fn trials_for_fix((failed, of): (u64, u64)) -> u64 {
    let mut all_pass = 1.0;
    let is_enough = |trials: &u64| {
        all_pass *= (of - failed + trials) as f64 / (of + trials) as f64;
        all_pass <= OVERLOOKED
    };
    (1..TRIALS_MAX).find(is_enough).unwrap_or(TRIALS_MAX)
}

/// What a rate counts as on another host, where a race may be lost far less often.
pub(super) const fn elsewhere((failed, of): (u64, u64)) -> (u64, u64) {
    (failed, 4 * of)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of 2,000 tests that keep a scenario whose chance is `real`, instead of `rate`.
    fn kept(rate: f64, real: f64) -> f64 {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut one = || {
            let mut trials = Trials::default();
            loop {
                let first = (1..=rounds_for(rate)).find(|_| rng.f64() < real);
                trials.add(first.unwrap_or(rounds_for(rate)), first.is_some());
                if let Some(is_kept) = trials.decide(rate) {
                    return is_kept;
                }
            }
        };
        (0..2000).filter(|_| one()).count() as f64 / 2000.0
    }

    #[test]
    fn a_bug_seldom_passes_for_fixed_however_lucky_its_measurement_was() {
        let mut rng = fastrand::Rng::with_seed(1);
        for rate in [0.02, 0.1, 0.3, 0.6, 0.9] {
            let mut passes = || {
                let of = (1..9_999).filter(|_| rng.f64() < rate).nth(4).expect("five failures");
                (0..trials_for_fix((5, of))).all(|_| rng.f64() >= rate)
            };
            assert!((0..4_000).filter(|_| passes()).count() <= 32, "{rate}");
        }
        assert_eq!([(5, 5), (5, 15)].map(trials_for_fix), [5, 25]);
    }

    #[test]
    fn a_bug_seldom_passes_for_fixed_on_a_host_with_a_quarter_of_its_rate() {
        let mut rng = fastrand::Rng::with_seed(1);
        for rate in [0.1, 0.3, 0.6, 1.0] {
            let mut passes = || {
                let of = (1..9_999).filter(|_| rng.f64() < rate).nth(4).expect("five failures");
                (0..trials_for_fix(elsewhere((5, of)))).all(|_| rng.f64() >= rate / 4.0)
            };
            assert!((0..4_000).filter(|_| passes()).count() <= 32, "{rate}");
        }
        assert_eq!([(5, 5), (5, 15)].map(elsewhere).map(trials_for_fix), [34, 110]);
    }

    #[test]
    fn an_undecided_test_keeps_what_four_runs_in_five_show() {
        assert!(Trials { runs: 5, violated: 4, rounds: 20 }.is_kept(0.4));
        assert!(!Trials { runs: 5, violated: 3, rounds: 15 }.is_kept(0.4));
        assert!(!Trials { runs: 5, violated: 4, rounds: 40 }.is_kept(0.4));
    }

    #[test]
    fn luck_seldom_keeps_a_scenario_whose_rate_has_fallen() {
        for rate in [0.1, 0.3, 0.8] {
            assert!(kept(rate, rate) > 0.8, "{rate}");
            assert!(kept(rate, rate * FALLEN) < 0.15, "{rate}");
            assert!(kept(rate, 0.0) < 1e-9, "{rate}");
        }
    }
}
