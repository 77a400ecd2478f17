//! Chooses among goals. The share of each follows its weight and its measured cost.

use fastrand::Rng;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most by which cost changes a share. Bugs do not prefer cheap goals.
const COST_FACTOR_MAX: f64 = 2.0;

/// Until it is measured, an episode counts as at most so many moves or pairs. Those that have more
/// are crashes at file points, which are quick.
const ATTEMPTS_MAX: usize = 7;

/// A goal that is possible now.
pub(crate) struct Candidate<Goal> {
    pub(crate) goal: Goal,
    /// Its name among the [`Efforts`].
    pub(crate) key: String,
    /// Its share, if it costs as much as the others.
    pub(crate) weight: f64,
}

/// What a hunt has spent on each goal.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Efforts(BTreeMap<String, Effort>);

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Effort {
    /// How much was planned for it.
    pub(crate) turns: f64,
    /// The episodes that have ended, the moves or pairs in them, and their time.
    episodes: u32,
    attempts: u32,
    pub(crate) seconds: f64,
}

impl Effort {
    pub(crate) fn has_had_turn(self) -> bool {
        self.turns > 0.0
    }

    /// The seconds of one move or pair.
    pub(crate) fn cost(self) -> Option<f64> {
        (self.attempts > 0 && self.seconds > 0.0).then(|| self.seconds / f64::from(self.attempts))
    }
}

impl Efforts {
    pub(crate) fn of(&self, key: &str) -> Effort {
        self.0.get(key).copied().unwrap_or_default()
    }

    /// The candidate that is furthest behind its share. If the choice `is_random`, earlier turns
    /// and costs are ignored.
    pub(crate) fn pick<Goal>(
        &self,
        candidates: Vec<Candidate<Goal>>,
        is_random: bool,
        rng: &mut Rng,
    ) -> Option<Candidate<Goal>> {
        let mut costs: Vec<f64> =
            candidates.iter().filter_map(|one| self.of(&one.key).cost()).collect();
        costs.sort_by(f64::total_cmp);
        let median = costs.get(costs.len() / 2);
        let with_due = |one: Candidate<Goal>| {
            let effort = self.of(&one.key);
            let factor = effort.cost().zip(median).map_or(1.0, |(cost, median)| {
                (cost / median).sqrt().clamp(1.0 / COST_FACTOR_MAX, COST_FACTOR_MAX)
            });
            let turn = if is_random {
                -(1.0 - rng.f64()).ln()
            } else {
                (effort.turns + rng.f64()) * factor
            };
            (turn / one.weight, one)
        };
        candidates.into_iter().map(with_due).min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, one)| one)
    }

    /// Picks a goal, and charges it one turn.
    pub(crate) fn take_turn<Goal>(
        &mut self,
        candidates: Vec<Candidate<Goal>>,
        rng: &mut Rng,
    ) -> Option<Goal> {
        let picked = self.pick(candidates, false, rng)?;
        self.charge(&picked.key, 1.0);
        Some(picked.goal)
    }

    /// Adds turns, or gives some back.
    pub(crate) fn charge(&mut self, key: &str, turns: f64) {
        let effort = self.0.entry(key.into()).or_default();
        effort.turns = (effort.turns + turns).max(0.0);
    }

    /// Takes in an episode that has ended.
    pub(crate) fn learn(&mut self, key: &str, attempts: usize, seconds: f64) {
        let effort = self.0.entry(key.into()).or_default();
        effort.episodes = effort.episodes.saturating_add(1);
        effort.attempts = effort.attempts.saturating_add(attempts.try_into().unwrap_or(u32::MAX));
        effort.seconds += seconds;
    }

    /// How long an episode with these goals and so many moves or pairs will take, in seconds.
    pub(crate) fn expected(&self, goals: &[String], attempts: usize) -> f64 {
        let own = goals.first().map(|key| self.of(key)).filter(|effort| effort.episodes > 0);
        if let Some(Effort { seconds, episodes, .. }) = own {
            return seconds / f64::from(episodes);
        }
        let add = |sum: Effort, one: &Effort| Effort {
            attempts: sum.attempts.saturating_add(one.attempts),
            seconds: sum.seconds + one.seconds,
            ..sum
        };
        let each = self.0.values().fold(Effort::default(), add).cost().unwrap_or(1.0);
        each * attempts.clamp(1, ATTEMPTS_MAX) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of 700 turns each goal gets. They have these weights and costs.
    fn turns(goals: [(f64, f64); 3]) -> [u32; 3] {
        let (mut efforts, mut rng, mut turns) = (Efforts::default(), Rng::with_seed(1), [0; 3]);
        for _ in 0..700 {
            let candidate =
                |goal: usize| Candidate { goal, key: goal.to_string(), weight: goals[goal].0 };
            let picked = efforts.pick((0..3).map(candidate).collect(), false, &mut rng);
            let Candidate { goal, key, .. } = picked.expect("a goal");
            efforts.charge(&key, 1.0);
            efforts.learn(&key, 1, goals[goal].1);
            turns[goal] += 1;
        }
        turns.map(|count| (count + 5) / 10 * 10)
    }

    #[test]
    fn long_episodes_of_other_goals_do_not_make_a_new_one_seem_long() {
        let mut efforts = Efforts::default();
        efforts.learn("many pairs", 10, 30.0);
        let expected =
            |goal: &str, attempts| efforts.expected(&[goal.into()], attempts).to_string();
        let all = [expected("many pairs", 10), expected("a move", 1), expected("a sweep", 40)];
        assert_eq!(all, ["30", "3", "21"]);
    }

    #[test]
    fn shares_follow_the_weights() {
        assert_eq!(turns([(1.0, 3.0), (2.0, 3.0), (4.0, 3.0)]), [100, 200, 400]);
    }

    #[test]
    fn a_goal_that_takes_long_gets_fewer_turns_but_is_not_starved() {
        assert_eq!(turns([(1.0, 1.0), (1.0, 4.0), (1.0, 1000.0)]), [400, 200, 100]);
    }
}
