//! Whether moves reach the situations that they wait for. One that does not gets more time, and is
//! given up if that does not help.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The situation of all moves that need a snapshot to be sent.
pub(super) const SNAPSHOT: &str = "a snapshot";

/// The most by which the times of a move are multiplied.
const STRETCH_MAX: u8 = 4;

/// After so many misses in a row a move is changed.
const MISSES_MAX: u8 = 2;

/// By how much the times are multiplied that lead to a situation, if by more than 1. 0 stands for
/// one that cannot be reached.
pub(super) type Stretches = BTreeMap<String, u8>;

/// The attempts at one situation.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Attempts {
    /// How often its times were doubled.
    doubled: u8,
    misses: u8,
    was_reached: bool,
}

/// The attempts at each situation, for each variant of the adapter.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Reachability(BTreeMap<String, BTreeMap<String, Attempts>>);

impl Attempts {
    fn stretch(self) -> u8 {
        Some(2_u8.saturating_pow(self.doubled.into())).filter(|it| *it <= STRETCH_MAX).unwrap_or(0)
    }
}

impl Reachability {
    /// What the next run with this variant is planned with.
    pub(super) fn stretches(&self, variant: &str) -> Stretches {
        let all = self.0.get(variant).into_iter().flatten();
        let all = all.map(|(situation, attempts)| (situation.clone(), attempts.stretch()));
        all.filter(|(_, stretch)| *stretch != 1).collect()
    }

    /// Takes in an attempt that was planned with this stretch.
    pub(super) fn learn(&mut self, variant: &str, situation: &str, stretch: u8, came: bool) {
        let attempts = self.0.entry(variant.into()).or_default().entry(situation.into());
        let attempts = attempts.or_default();
        if came && !attempts.was_reached {
            let doubled = u8::try_from(stretch.max(1).ilog2()).unwrap_or_default();
            *attempts = Attempts { doubled, misses: 0, was_reached: true };
        } else if !attempts.was_reached && stretch == attempts.stretch() {
            attempts.misses += 1;
            if attempts.misses == MISSES_MAX {
                (attempts.doubled, attempts.misses) = (attempts.doubled.saturating_add(1), 0);
            }
        }
    }

    /// Whether a miss is worth another attempt at once.
    pub(super) fn is_open(&self, variant: &str, situation: &str) -> bool {
        let attempts = self.0.get(variant).and_then(|all| all.get(situation));
        attempts.is_some_and(|it| !it.was_reached && it.stretch() > 0)
    }

    /// The situations that were given up, and reached with no variant, with what they would need.
    pub(super) fn unreachable(&self) -> Vec<String> {
        let all = || self.0.values().flatten();
        let is_reached = |name: &String| all().any(|(own, it)| own == name && it.was_reached);
        let mut names: Vec<&String> = all()
            .filter(|(name, it)| it.stretch() == 0 && !is_reached(name))
            .map(|it| it.0)
            .collect();
        names.sort();
        names.dedup();
        let text = |name: &String| match name.as_str() {
            SNAPSHOT => format!(
                "{SNAPSHOT}: the adapter needs a variant `small-log` that compacts every few \
                 hundred writes, or a `compact` that keeps few entries"
            ),
            _ => format!("{name}: what it waits for never came; this system may not send it"),
        };
        names.into_iter().map(text).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_situation_gets_more_time_until_it_comes_or_is_given_up() {
        let mut reach = Reachability::default();
        let mut attempt = |variant, needs| {
            let stretch = reach.stretches(variant).get(SNAPSHOT).copied().unwrap_or(1);
            reach.learn(variant, SNAPSHOT, stretch, stretch >= needs);
            (stretch, reach.unreachable().len())
        };
        let never = [(); 7].map(|()| attempt("a", 9));
        assert_eq!(never, [(1, 0), (1, 0), (2, 0), (2, 0), (4, 0), (4, 1), (0, 1)]);
        assert_eq!([(); 4].map(|()| attempt("b", 2)), [(1, 1), (1, 1), (2, 0), (2, 0)]);
    }

    #[test]
    fn runs_that_were_planned_before_a_change_do_not_count_against_it() {
        let mut reach = Reachability::default();
        (0..20).for_each(|_| reach.learn("a", SNAPSHOT, 1, false));
        assert_eq!(reach.stretches("a")[SNAPSHOT], 2);
    }
}
