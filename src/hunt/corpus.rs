//! What a hunt has learnt, and the plan that it tries next.
//!
//! The first plans are always the same (`first_plans.rs`). Then each other fault is tried once.
//!
//! A plan is kept if its run showed a behaviour for the first time. New plans are variations of
//! kept ones, most often of those with rare behaviours, or are put together from faults that were
//! seldom tried or have led to much.

use super::first_plans;
use super::plan::{Plan, Space, Step};
use fastrand::Rng;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const STEPS_MAX: usize = 5;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Corpus {
    /// In how many runs each behaviour was seen.
    pub(super) behaviours: BTreeMap<String, u32>,
    /// Each with the behaviours that it was the first to show.
    pub(super) plans: Vec<(Plan, Vec<String>)>,
    /// How often each fault was tried, and how often that led to something new.
    faults: BTreeMap<String, (u32, u32)>,
    /// How many of the first plans were started.
    #[serde(default)]
    opened: usize,
}

impl Corpus {
    /// Returns the number of new behaviours. A plan that violates a check is not kept, since its
    /// variations would find the same again.
    pub(super) fn learn(&mut self, plan: Plan, seen: BTreeSet<String>, is_violated: bool) -> usize {
        let new: Vec<String> =
            seen.iter().filter(|one| !self.behaviours.contains_key(*one)).cloned().collect();
        for one in seen {
            *self.behaviours.entry(one).or_default() += 1;
        }
        let count = new.len();
        if count > 0 && !is_violated {
            for (fault, _) in plan.faults() {
                self.faults.entry(fault.clone()).or_default().1 += 1;
            }
            self.plans.push((plan, new));
        }
        count
    }

    /// Begins with the first plans again if more of them were started than the `known` ones, which
    /// have a result or are noted as unfinished. Earlier releases did not note them.
    pub(super) fn reopen(&mut self, known: u64) {
        if self.opened as u64 > known {
            self.opened = 0;
        }
    }

    /// The next plan.
    pub(super) fn choose(&mut self, space: &Space, rng: &mut Rng) -> Plan {
        let Some(plan) = first_plans::all(space).nth(self.opened) else {
            return self.invent(space, rng);
        };
        self.opened += 1;
        for (fault, _) in plan.faults() {
            self.faults.entry(fault.clone()).or_default().0 += 1;
        }
        plan
    }

    /// A variation of a kept plan, or a new one.
    fn invent(&mut self, space: &Space, rng: &mut Rng) -> Plan {
        let is_early = self.is_early(space);
        let rarity = |(_, first): &(Plan, Vec<String>)| {
            first
                .iter()
                .filter_map(|one| self.behaviours.get(one))
                .map(|runs| f64::from(*runs).powi(-2))
                .sum()
        };
        let parent = weighted(&self.plans, rarity, rng).filter(|_| !is_early && rng.u8(0..3) > 0);
        let Some((mut plan, _)) = parent.cloned() else {
            let setup = rng.usize(0..space.setups.len());
            let steps = if is_early { 3 } else { 2 };
            return Plan { steps: (0..steps).map(|_| self.step(space, rng)).collect(), setup };
        };
        for _ in 0..rng.u8(1..=3) {
            let at = rng.usize(0..=plan.steps.len());
            let other =
                rng.choice(&self.plans).and_then(|(other, _)| rng.choice(&other.steps)).cloned();
            match (rng.u8(0..6), plan.steps.get_mut(at), other) {
                (0, ..) => plan.setup = rng.usize(0..space.setups.len()),
                (1, Some(step), _) => step.network = self.fault(space, true, rng),
                (2, Some(step), _) => step.node = self.fault(space, false, rng),
                (3, Some(step), _) => *step = timed(step.network.take(), step.node.take(), rng),
                (4, _, Some(other)) => plan.steps.insert(at, other),
                _ => plan.steps.insert(at, self.step(space, rng)),
            }
        }
        while plan.steps.len() > STEPS_MAX {
            plan.steps.remove(rng.usize(0..plan.steps.len()));
        }
        plan
    }

    /// Whether some fault has not been tried yet.
    fn is_early(&self, space: &Space) -> bool {
        space.faults.iter().any(|fault| !self.faults.contains_key(fault.name))
    }

    fn step(&mut self, space: &Space, rng: &mut Rng) -> Step {
        let is_early = self.is_early(space);
        let (network, node) = (self.fault(space, true, rng), self.fault(space, false, rng));
        if is_early { brief(network, node) } else { timed(network, node, rng) }
    }

    fn fault(
        &mut self,
        space: &Space,
        is_of_network: bool,
        rng: &mut Rng,
    ) -> Option<(String, String)> {
        let all: Vec<_> =
            space.faults.iter().filter(|it| it.is_of_network == is_of_network).collect();
        let gain = |(tried, new): (u32, u32)| f64::from(new + 1) / f64::from(tried + 1);
        let (fault, target) = match all.iter().find(|fault| !self.faults.contains_key(fault.name)) {
            Some(untried) => (untried, untried.targets[0]),
            None if rng.u8(0..5) == 0 => return None,
            None => {
                let fault = weighted(&all, |fault| gain(self.faults[fault.name]).powi(2), rng)?;
                (fault, *rng.choice(fault.targets)?)
            }
        };
        self.faults.entry(fault.name.into()).or_default().0 += 1;
        Some((fault.name.into(), target.into()))
    }

    /// A plan for which all faults are equally likely.
    pub(super) fn random(space: &Space, rng: &mut Rng) -> Plan {
        let faults = space.faults.iter().map(|fault| (fault.name.into(), (1000, 0))).collect();
        Self { faults, ..Self::default() }.invent(space, rng)
    }
}

/// A step that is just long enough for an election.
fn brief(network: Option<(String, String)>, node: Option<(String, String)>) -> Step {
    // A fault of the network does nothing to nodes that are down.
    let stops_all = node.as_ref().is_some_and(|(fault, target)| {
        target == "any" && !["clock", "slow_disk"].contains(&fault.as_str())
    });
    Step { network, node, is_after: stops_all, length_ms: 1800, rest_ms: 1100 }
}

/// A step with random times.
fn timed(network: Option<(String, String)>, node: Option<(String, String)>, rng: &mut Rng) -> Step {
    let step = brief(network, node);
    let length_ms = 100 * if rng.u8(0..8) == 0 { rng.u32(4..60) } else { rng.u32(15..30) };
    Step {
        is_after: step.is_after || rng.u8(0..3) == 0,
        length_ms,
        rest_ms: 100 * rng.u32(5..20),
        ..step
    }
}

fn weighted<'a, T>(all: &'a [T], weight: impl Fn(&T) -> f64, rng: &mut Rng) -> Option<&'a T> {
    let mut left = rng.f64() * all.iter().map(&weight).sum::<f64>();
    all.iter().find(|one| {
        left -= weight(one);
        left <= 0.0
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_is_tried_and_every_plan_is_a_valid_scenario() {
        let mut space = Space::of_adapter("etcd", &[]).expect("a shipped adapter");
        space.faults = crate::hunt::faults::ALL.iter().collect();
        let (mut corpus, mut rng) = (Corpus::default(), Rng::with_seed(1));
        for i in 0..300 {
            let plan = corpus.choose(&space, &mut rng);
            space.scenario(&plan, i).unwrap_or_else(|stop| panic!("{}", stop.message));
            corpus.learn(plan, [(i / 3).to_string()].into(), false);
            assert!(i < 7 || corpus.faults.len() == space.faults.len());
        }
        assert_eq!(corpus.plans.len(), 100);
    }

    #[test]
    fn faults_that_lead_to_new_behaviour_are_preferred() {
        let space = Space::of_adapter("embedded", &[]).expect("a shipped adapter");
        let (mut corpus, mut rng) = (Corpus::default(), Rng::with_seed(1));
        let pauses = |plan: &Plan| plan.faults().any(|(fault, _)| fault == "pause");
        let (mut guided, mut random) = (0, 0);
        for _ in 0..300 {
            let plan = corpus.choose(&space, &mut rng);
            guided += u32::from(pauses(&plan));
            random += u32::from(pauses(&Corpus::random(&space, &mut rng)));
            corpus.learn(plan, [guided.to_string()].into(), false);
        }
        assert!(guided > 2 * random, "{guided} against {random}");
    }
}
