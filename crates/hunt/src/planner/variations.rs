//! Draws how a run differs from the usual one: its settings, its clients and its watchers.

use super::Planner;
use crate::loads;
use crate::picker::Candidate;
use crate::plan::Plan;
use fastrand::Rng;
use raftq_common::Error;
use raftq_harness::adapter::Adapter;

/// So many runs with pairs have usual watchers for one that has slow ones.
const USUAL_WATCHERS_WEIGHT: f64 = 5.0;

/// So many runs keep the usual settings for one that draws some. Extreme values often make a
/// cluster much slower.
const USUAL_SETTINGS_WEIGHT: f64 = 2.0;

impl Planner<'_> {
    /// Whether the next run changes settings.
    pub(super) fn has_settings(&mut self, rng: &mut Rng) -> bool {
        self.space.lists_settings() && self.is_due("settings", USUAL_SETTINGS_WEIGHT, rng)
    }

    /// Draws the settings if the run has some, and for half of the runs with moves the clients.
    pub(super) fn vary(
        &mut self,
        plan: &mut Plan,
        has_settings: bool,
        rng: &mut Rng,
    ) -> Result<(), Error> {
        let Some(values) = &self.space.settings else { return Ok(()) };
        // Each variant may have its own.
        let adapter = Adapter::load(plan.variant())?;
        if plan.pairs.is_empty() && rng.bool() {
            loads::draw_clients(&mut plan.scenario["load"], rng);
        }
        // Not every system runs on one node, and no value should be blamed for that.
        if !has_settings || (plan.nodes() == Some(1) && !self.space.has_run(1)) {
            return Ok(());
        }
        let drawn = values.draw(&adapter, self.history.efforts, rng);
        if !drawn.is_empty() {
            plan.scenario["cluster"]["settings"] = serde_json::json!(drawn);
        }
        Ok(())
    }

    /// Not with `--moves`, which may select nothing but calls.
    pub(super) fn draw_slow_watchers(&mut self, variant: &str, rng: &mut Rng) -> bool {
        let is_possible = self.selection.only.is_empty()
            && Adapter::load(variant).is_ok_and(|it| self.space.allows_slow_watchers(&it));
        is_possible && self.is_due("watchers", USUAL_WATCHERS_WEIGHT, rng)
    }

    /// Whether a run differs from the usual in this respect. So many do not for one that does.
    fn is_due(&mut self, respect: &str, usual_weight: f64, rng: &mut Rng) -> bool {
        let kind =
            |(goal, word, weight)| Candidate { goal, key: format!("{word} {respect}"), weight };
        let kinds = [(true, "drawn", 1.0), (false, "usual", usual_weight)].map(kind);
        self.history.efforts.take_turn(kinds.into(), rng) == Some(true)
    }
}
