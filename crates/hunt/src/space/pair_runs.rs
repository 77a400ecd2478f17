//! The runs that consist of pairs of a situation and a fault, and their place among the others.

use super::{Measured, Plan, STEPS, Space};
use crate::attempts::Reachability;
use crate::fault::Fault;
use crate::move_choice::{Chosen, MoveSelection};
use crate::moves::openings::LAST_RUN;
use crate::pairs::attempt::Attempt;
use crate::pairs::choice::PairPicker;
use crate::pairs::matrix::Matrix;
use crate::pairs::situation::send_snapshot;
use crate::script::Script;
use crate::step::{Action, Nodes, Step};
use crate::survivable::drop_checks_of_calm;
use crate::{step, yaml};
use fastrand::Rng;
use raftq_common::Error;
use raftq_core::wire::Kind;
use serde_json::Value;

/// Their clusters in turn, as indices in `CLUSTERS`: three and four nodes, with frequent snapshots.
const TURNS: [usize; 2] = [0, 4];

/// So many of them come before each run with moves.
const PER_OTHER_RUN: u64 = 2;

/// The most episodes of one. What it shows helps only the runs that begin after it.
const EPISODES_MAX: usize = 4;

impl Space {
    /// The next run of either kind. `pending` are the pairs of the runs that are under way.
    pub(crate) fn next_run(
        &self,
        (mut measured, matrix, pending): (Measured<'_>, &mut Matrix, Vec<Attempt>),
        choice: &MoveSelection,
        rng: &mut Rng,
    ) -> Result<Option<Plan>, Error> {
        // The openings are the quickest way to a first find. After that they take their turns.
        let before = if choice.has_openings() && !measured.has_find { LAST_RUN } else { 0 };
        let is_due = matrix.runs < measured.planned.saturating_sub(before) * PER_OTHER_RUN;
        if !is_due && let Some(plan) = self.plan(&mut measured, choice, rng)? {
            return Ok(Some(plan));
        }
        let Some(plan) = self.plan_pairs((&measured, matrix, pending), choice, rng) else {
            return self.plan(&mut measured, choice, rng);
        };
        matrix.runs += 1;
        yaml::load(&plan.scenario)?;
        Ok(Some(plan))
    }

    /// A run that only brings about a snapshot.
    pub(crate) fn snapshot_run(&self) -> Option<Value> {
        let (planned, has_find, election_ms, response_ms, episodes) = Default::default();
        let (chosen, reach) = (&mut Chosen::new(), &Reachability::default());
        let kinds = self.has_protocol.then_some(Kind::Snapshot).into_iter().collect();
        let measured = Measured {
            planned,
            has_find,
            election_ms,
            response_ms,
            kinds,
            episodes,
            chosen,
            reach,
        };
        let (Plan { mut scenario, .. }, profile) = self.profile(TURNS[0], true, &measured);
        let mut script = Script::new(&profile, 0, 0);
        script.stretch = 2;
        if script.allows(Fault::FilePoint) {
            script.step(Step::on(Nodes::Any, Action::TraceDisk));
        }
        send_snapshot(&mut script);
        scenario["steps"] = step::episode(&script.finish()?).collect();
        scenario["load"] = self.loads.as_ref()?.of_pairs((0, false), &profile, None);
        Some(scenario)
    }

    fn plan_pairs(
        &self,
        (measured, matrix, pending): (&Measured<'_>, &mut Matrix, Vec<Attempt>),
        choice: &MoveSelection,
        rng: &mut Rng,
    ) -> Option<Plan> {
        let number = usize::try_from(matrix.runs).unwrap_or_default();
        // The last setup of a user's scenario has none of its rules.
        let turn = self.loads.as_ref().map_or(usize::MAX, |_| TURNS[number % TURNS.len()]);
        let (mut plan, mut profile) = self.profile(turn.min(self.setups.len() - 1), true, measured);
        // A situation may have taken one node already.
        profile.faults.remove(&Fault::Progress);
        let (mut picker, mut steps) =
            (PairPicker::new(&profile, choice, matrix, pending), Vec::new());
        while steps.len() < STEPS / 2 && plan.moves.len() < measured.episodes.min(EPISODES_MAX) {
            let place = (plan.moves.len(), steps.len());
            let Some((episode, attempts)) = picker.episode(place, rng) else { break };
            steps.extend(step::episode(&episode.steps));
            plan.moves.push(episode.moves);
            plan.faults.push(episode.faults);
            plan.pairs.extend(attempts);
        }
        self.choose_disk(&mut plan, rng.bool());
        let scenario = &mut plan.scenario;
        drop_checks_of_calm(scenario);
        (scenario["steps"], scenario["rounds"], scenario["lasts"]) =
            (steps.into(), Value::Null, Value::Null);
        scenario["seed"] = rng.u32(..).into();
        if let Some(loads) = &self.loads {
            scenario["warm_up"] = "400ms".into();
            let needs_locks = plan.pairs.iter().any(Attempt::needs_locks);
            scenario["load"] =
                loads.of_pairs((number, needs_locks), &profile, measured.response_ms);
        }
        (!plan.pairs.is_empty()).then_some(plan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// So many runs, none of which has ended.
    fn runs(only: &[&str], faults: BTreeSet<Fault>, count: usize) -> Vec<Plan> {
        runs_after((1_000, false), only, faults, count)
    }

    /// The same after so many runs with moves, with or without a find.
    fn runs_after(
        (planned, has_find): (u64, bool),
        only: &[&str],
        faults: BTreeSet<Fault>,
        count: usize,
    ) -> Vec<Plan> {
        let space = Space { faults, ..Space::of_adapter("embedded", &[]).expect("a space") };
        let only = only.iter().map(ToString::to_string).collect();
        let (choice, mut rng) = (MoveSelection { only, is_random: false }, Rng::with_seed(1));
        let (mut matrix, mut all) = (Matrix::default(), Vec::<Plan>::new());
        for _ in 0..count {
            let measured = Measured {
                planned,
                has_find,
                election_ms: Some(400),
                response_ms: None,
                kinds: Kind::ALL.into(),
                episodes: 4,
                chosen: &mut Chosen::new(),
                reach: &Reachability::default(),
            };
            let pending = all.iter().flat_map(|it| it.pairs.clone()).collect();
            let plan = space.next_run((measured, &mut matrix, pending), &choice, &mut rng);
            all.push(plan.expect("it is valid").expect("a plan"));
        }
        all
    }

    #[test]
    fn no_pair_is_repeated_while_its_situation_has_open_ones() {
        let all = runs(&["at a restart"], Fault::all().collect(), 5);
        let names: Vec<_> = all.iter().flat_map(|it| it.moves.concat()).collect();
        assert_eq!((names.len(), BTreeSet::from_iter(&names).len()), (20, 20), "{names:?}");
    }

    #[test]
    fn pairs_wait_for_the_openings_only_until_there_is_a_find() {
        for has_find in [false, true] {
            let run = &runs_after((3, has_find), &[], Fault::all().collect(), 1)[0];
            assert_eq!(!run.pairs.is_empty(), has_find);
        }
    }

    #[test]
    fn procedures_are_slowed_down_only_with_the_faults_that_are_allowed() {
        let slows_with = |left_out: Fault| {
            let faults = Fault::all().filter(|it| *it != left_out).collect();
            let all = runs(&["at a node that catches up"], faults, 20);
            let steps = all.iter().flat_map(|it| it.scenario["steps"].as_array().expect("steps"));
            let has = |key| steps.clone().any(|it| it["do"].pointer(key).is_some());
            (has("/rate"), has("/disk/slow"))
        };
        assert_eq!(slows_with(Fault::Bandwidth), (false, true));
        assert_eq!(slows_with(Fault::SlowDisk), (true, false));
    }

    #[test]
    fn the_names_of_released_moves_select_pairs() {
        let messages = crate::target_messages::MessageTarget::all();
        let names = "lose packets,cut one direction,add a learner,tidy a store,sync or rename";
        let names = names.split(',').map(String::from);
        for name in names.chain(messages.map(|it| format!("lose {}", it.word()))) {
            assert!(!runs(&[&name], Fault::all().collect(), 1)[0].pairs.is_empty(), "{name}");
        }
    }

    #[test]
    fn faults_that_are_left_out_are_in_no_pair() {
        for fault in [Fault::Cut, Fault::Kill, Fault::Pause, Fault::Reset, Fault::PowerFailure] {
            let all = runs(&[], [fault].into(), 3);
            let steps = all.iter().flat_map(|it| it.scenario["steps"].as_array().expect("steps"));
            let actions: BTreeSet<_> =
                steps.filter_map(|it| it.get("do")).map(yaml::flow).collect();
            assert_eq!(actions, [fault.to_string()].into());
        }
    }
}
