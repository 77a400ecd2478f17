//! What a hunt varies from run to run, and the scenario that results.

use super::loads::{Loads, Place};
use super::move_choice::{Chosen, Deck, MoveSelection};
use super::moves::{FAULTS, Needs, openings};
use super::script::Stage;
use super::yaml;
use crate::experiment::running::{Running, Wanted};
use crate::rules::table::steps::STEPS_MAX;
use crate::scenario::Scenario;
use crate::wire::Kind;
use fastrand::Rng;
use raftq_common::Error;
use raftq_harness::adapter::{Adapter, in_full};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The variant with frequent snapshots.
const SMALL_LOG: &str = "small-log";

/// The most steps of a run. Each of them puts a table with the rules of all in force.
const STEPS: usize = STEPS_MAX / 4;

/// How many episodes a run has that begins with fixed ones.
const OPENED: usize = 5;

/// The sizes of clusters in turn, and whether they have frequent snapshots. These have bugs of
/// their own, but they also repair what others have done.
const CLUSTERS: [(u8, bool); 7] =
    [(3, true), (3, false), (5, false), (3, false), (3, true), (5, true), (3, false)];

/// The index in `CLUSTERS` of the cluster that gets the most writes.
const BUSY: usize = 1;

/// What runs are made of.
pub(super) struct Space {
    pub(super) faults: BTreeSet<&'static str>,
    /// Scenarios to which steps are added, in turn.
    pub(super) setups: Vec<Value>,
    /// Their clients. `None` if the setups are the user's, whose first runs as it is.
    loads: Option<Loads>,
    has_protocol: bool,
    recovery_ms: u64,
}

/// What is known of the system when a run is planned.
pub(super) struct Measured<'k> {
    /// The number of runs that were planned before.
    pub(super) planned: u64,
    pub(super) election_ms: Option<u64>,
    pub(super) response_ms: Option<u64>,
    pub(super) kinds: BTreeSet<Kind>,
    /// How many episodes the run should have.
    pub(super) episodes: usize,
    pub(super) chosen: &'k mut Chosen,
}

/// A run that has not begun.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub(super) struct Plan {
    pub(super) scenario: Value,
    /// The moves of each episode.
    pub(super) moves: Vec<Vec<String>>,
}

impl Space {
    /// The cluster, clients and checks of a scenario, with and without its rules.
    pub(super) fn of_scenario(scenario: &Scenario) -> Result<Self, Error> {
        let adapter = load(&scenario.adapter)?;
        let mut tree = scenario.tree();
        (tree["about"], tree["cluster"]["adapter"]) =
            (Value::Null, in_full(&scenario.adapter).into());
        let mut bare = tree.clone();
        for key in ["rules", "phases", "lasts"] {
            bare[key].take();
        }
        let mut space = Self::new(&adapter, vec![tree, bare], scenario.upgrade_to.is_some());
        space.faults.retain(|fault| *fault != "idle" || !scenario.limits_outages());
        let recovery_ms = space.recovery_ms.max(scenario.recovers_within.0 / 1_000_000);
        Ok(Self { recovery_ms, ..space })
    }

    /// Small clusters with all workloads that an adapter supports.
    pub(super) fn of_adapter(name: &str, args: &[String]) -> Result<Self, Error> {
        let adapter = load(name)?;
        let loads = Loads::of(&adapter).ok_or_else(|| {
            Error::input(format!(
                "the adapter {name} has the operations of no workload that a hunt chooses: add \
                 `read` and `write`, or `write` and `list`; or hunt in a scenario file"
            ))
        })?;
        let args = (!args.is_empty()).then_some(args);
        let setup = |(nodes, snapshots): (u8, bool)| {
            let snapshots = snapshots && adapter.variants().any(|variant| variant == SMALL_LOG);
            let name =
                in_full(name) + &if snapshots { format!(":{SMALL_LOG}") } else { String::new() };
            json!({
                "cluster": { "adapter": name, "nodes": nodes, "args": args },
                "warm_up": "100ms",
                "settle": "100ms",
            })
        };
        Ok(Self { loads: Some(loads), ..Self::new(&adapter, CLUSTERS.map(setup).into(), false) })
    }

    /// Keeps what is possible in a running cluster. Returns what the user has to know before.
    pub(super) fn fit_to(&mut self, wanted: &Wanted) -> Result<[String; 2], Error> {
        if self.loads.is_some() {
            self.setups = vec![self.setups.swap_remove(BUSY)];
        }
        let adapter = load(self.setups[0]["cluster"]["adapter"].as_str().unwrap_or_default())?;
        let running = Running::find(wanted, &adapter)?;
        for setup in &mut self.setups {
            setup["cluster"]["nodes"] = running.found.node_names().len().into();
        }
        self.loads = self.loads.as_ref().and(Loads::of(&running.adapter));
        let place = if wanted.target.is_remote { Place::Remote } else { Place::Running };
        self.loads.iter_mut().for_each(|loads| loads.place = place);
        self.has_protocol = running.found.protocol().is_some();
        let is_possible = |name: &&str| {
            let needs_nothing =
                FAULTS.iter().any(|it| it.0 == *name && matches!(it.1, Needs::Nothing));
            match *name {
                "pause" | "clock" | "cpu" => wanted.allows_faults,
                "crash" | "stop" | "kill" | "kill_after_write" | "kill_often" => {
                    wanted.allows_faults && running.can_restart()
                }
                _ => needs_nothing,
            }
        };
        let (possible, others): (_, BTreeSet<_>) =
            self.faults.iter().copied().partition(is_possible);
        self.faults = possible;
        let why = if wanted.allows_faults { "" } else { ", or without --allow-process-faults" };
        let others = Vec::from_iter(others).join(", ");
        Ok([running.announcement(), format!("left out, as impossible there{why}: {others}")])
    }

    fn new(adapter: &Adapter, setups: Vec<Value>, can_upgrade: bool) -> Self {
        let is_possible = |needs: &Needs| match needs {
            Needs::Nothing => true,
            Needs::Root => nix::unistd::geteuid().is_root(),
            Needs::Calls(calls) => calls.iter().all(|call| adapter.offers(*call)),
            Needs::SecondRelease => can_upgrade,
        };
        let possible = FAULTS.iter().filter(|(_, needs)| is_possible(needs));
        Self {
            faults: possible.map(|(name, _)| *name).collect(),
            setups,
            loads: None,
            has_protocol: adapter.protocol().is_some(),
            recovery_ms: adapter.recovers_within().as_secs().max(10) * 1000,
        }
    }

    /// The next run.
    pub(super) fn plan(
        &self,
        measured: Measured<'_>,
        choice: &MoveSelection,
        rng: &mut Rng,
    ) -> Result<Plan, Error> {
        let number = usize::try_from(measured.planned).unwrap_or_default();
        let (turn, is_given) = (number % self.setups.len(), self.loads.is_none());
        let mut plan = Plan { scenario: self.setups[turn].clone(), moves: Vec::new() };
        if is_given && measured.planned == 0 {
            return Ok(plan);
        }
        let run = measured.planned - u64::from(is_given);
        // Disks of their own make nodes slower, so only some runs have faults of hosts.
        let has_hosts = [0, 3].contains(&(run % 5));
        let mut faults = self.faults.clone();
        let is_of_host =
            |name: &&str| FAULTS.iter().any(|it| it.0 == *name && matches!(it.1, Needs::Root));
        if !has_hosts && !faults.iter().all(is_of_host) {
            faults.retain(|name| !is_of_host(name));
        }
        let longest_ms = self.recovery_ms / 4;
        let stage = Stage {
            nodes: plan.scenario["cluster"]["nodes"].as_u64().unwrap_or(3),
            // Until it is measured. Steps end with their effects, so too long a time costs little.
            // A system that recovers in time has had several chances to elect a leader.
            election_ms: measured.election_ms.unwrap_or(self.recovery_ms / 20).min(longest_ms),
            recovery_ms: self.recovery_ms,
            kinds: self.has_protocol.then_some(measured.kinds),
            faults,
        };
        let (deck, mut steps) = (Deck::new(&stage, choice), Vec::new());
        for one in openings::of_run(run).iter().filter(|_| choice.has_openings()) {
            if let Some(episode) = deck.fixed(one, steps.len(), rng) {
                steps.extend(episode.steps);
                plan.moves.push(episode.moves);
            }
        }
        let episodes = if plan.moves.is_empty() { measured.episodes } else { OPENED };
        while plan.moves.len() < episodes && steps.len() < STEPS {
            let Some(episode) = deck.episode(measured.chosen, steps.len(), rng) else { break };
            steps.extend(episode.steps);
            plan.moves.push(episode.moves);
        }
        let scenario = &mut plan.scenario;
        if !steps.is_empty() {
            (scenario["steps"], scenario["rounds"], scenario["lasts"]) =
                (steps.into(), Value::Null, Value::Null);
        }
        scenario["seed"] = rng.u32(..).into();
        if let Some(loads) = &self.loads {
            scenario["load"] =
                loads.of_run(number, turn == BUSY, stage.election_ms, measured.response_ms);
        }
        yaml::load(scenario)?;
        Ok(plan)
    }
}

fn load(adapter: &str) -> Result<Adapter, Error> {
    Adapter::load(adapter).map_err(|e| Error::input(e.to_string()))
}
