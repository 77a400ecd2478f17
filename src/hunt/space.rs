//! What a hunt varies from run to run, and the scenario that results.

use super::move_choice::{Choice, Chosen, Deck};
use super::moves::{FAULTS, Needs, openings};
use super::script::Stage;
use super::yaml::{self, millis};
use crate::experiment::loads::missing;
use crate::rules::table::steps::STEPS_MAX;
use crate::scenario::Scenario;
use crate::wire::Kind;
use fastrand::Rng;
use raftq_common::Error;
use raftq_harness::adapter::{Adapter, in_full};
use raftq_harness::history::Function;
use raftq_harness::workloads::register::Register;
use raftq_harness::workloads::set::Set;
use raftq_harness::workloads::{self, Workload};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The variant with frequent snapshots.
const SMALL_LOG: &str = "small-log";

/// The most steps of a run. Each of them puts a table with the rules of all in force.
const STEPS: usize = STEPS_MAX / 4;

/// How many episodes a run has that begins with fixed ones.
const OPENED: usize = 5;

/// The number of the run with the most writes, from 0.
const BUSY: usize = 1;

/// The most operations per second of the load that changes from run to run.
const SIDE_RATE: u64 = 20;

/// What runs are made of.
pub(super) struct Space {
    pub(super) faults: BTreeSet<&'static str>,
    /// Scenarios to which steps are added, in turn.
    pub(super) setups: Vec<Value>,
    /// Whether the setups are the user's, whose first runs as it is.
    is_given: bool,
    has_protocol: bool,
    recovery_ms: u64,
}

/// What is known of the system when a run is planned.
pub(super) struct Known<'k> {
    /// The number of runs that were planned before.
    pub(super) planned: u64,
    pub(super) election_ms: Option<u64>,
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
        Ok(Self { is_given: true, recovery_ms, ..space })
    }

    /// Small clusters with all workloads that an adapter supports.
    pub(super) fn of_adapter(name: &str, args: &[String]) -> Result<Self, Error> {
        let adapter = load(name)?;
        let has = |workload: &&'static dyn Workload| missing(&adapter, *workload, &[]).is_empty();
        let hunted = workloads::ALL.iter().copied().filter(|it| it.description().is_hunted);
        // A register shows a wrong read at once, and in a set no write hides one that was lost.
        let is_basic = |it: &&dyn Workload| {
            [Register.description().name, Set.description().name].contains(&it.description().name)
        };
        let (basic, others): (Vec<_>, Vec<_>) = hunted.filter(has).partition(is_basic);
        if basic.is_empty() && others.is_empty() {
            return Err(Error::input(format!(
                "the adapter {name} has the operations of no workload that a hunt chooses: add \
                 `read` and `write`, or `write` and `list`; or hunt in a scenario file"
            )));
        }
        let others = others.into_iter().map(|it| clients(&adapter, it, false));
        let others: Vec<Value> = removals(&adapter).into_iter().chain(others).collect();
        let args = (!args.is_empty()).then_some(args);
        // Frequent snapshots have bugs of their own, but they also repair what others have done.
        let sizes =
            [(3, true), (3, false), (5, false), (3, false), (3, true), (5, true), (3, false)];
        let setup = |number: usize| {
            let (nodes, snapshots) = sizes[number % sizes.len()];
            let snapshots = snapshots && adapter.variants().any(|variant| variant == SMALL_LOG);
            let name =
                in_full(name) + &if snapshots { format!(":{SMALL_LOG}") } else { String::new() };
            let is_busy = number % sizes.len() == BUSY;
            let loads = basic.iter().map(|it| clients(&adapter, *it, is_busy));
            let loads: Value =
                loads.chain(others.get(number % others.len().max(1)).cloned()).collect();
            json!({
                "cluster": { "adapter": name, "nodes": nodes, "args": args },
                "load": loads,
                "warm_up": "100ms",
                "settle": "100ms",
            })
        };
        let setups = (0..sizes.len() * others.len().max(1)).map(setup).collect();
        Ok(Self::new(&adapter, setups, false))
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
            is_given: false,
            has_protocol: adapter.protocol().is_some(),
            recovery_ms: adapter.recovers_within().as_secs().max(10) * 1000,
        }
    }

    /// The next run.
    pub(super) fn plan(
        &self,
        known: Known<'_>,
        choice: &Choice,
        rng: &mut Rng,
    ) -> Result<Plan, Error> {
        let turn = usize::try_from(known.planned % self.setups.len() as u64).unwrap_or_default();
        let mut plan = Plan { scenario: self.setups[turn].clone(), moves: Vec::new() };
        if self.is_given && known.planned == 0 {
            return Ok(plan);
        }
        let run = known.planned - u64::from(self.is_given);
        // Disks of their own make nodes slower, so only some runs have faults of hosts.
        let has_hosts = [0, 3].contains(&(run % 5));
        let mut faults = self.faults.clone();
        let is_of_host =
            |name: &&str| FAULTS.iter().any(|it| it.0 == *name && matches!(it.1, Needs::Root));
        if !has_hosts && !faults.iter().all(is_of_host) {
            faults.retain(|name| !is_of_host(name));
        }
        let stage = Stage {
            nodes: plan.scenario["cluster"]["nodes"].as_u64().unwrap_or(3),
            // Until it is measured. Steps end with their effects, so too long a time costs little.
            election_ms: known.election_ms.unwrap_or(self.recovery_ms / 20),
            recovery_ms: self.recovery_ms,
            kinds: self.has_protocol.then_some(known.kinds),
            faults,
        };
        let (deck, mut steps) = (Deck::new(&stage, choice), Vec::new());
        for one in openings::of_run(run).iter().filter(|_| choice.has_openings()) {
            if let Some(episode) = deck.fixed(one, steps.len(), rng) {
                steps.extend(episode.steps);
                plan.moves.push(episode.moves);
            }
        }
        let episodes = if plan.moves.is_empty() { known.episodes } else { OPENED };
        while plan.moves.len() < episodes && steps.len() < STEPS {
            let Some(episode) = deck.episode(known.chosen, steps.len(), rng) else { break };
            steps.extend(episode.steps);
            plan.moves.push(episode.moves);
        }
        let scenario = &mut plan.scenario;
        if !steps.is_empty() {
            (scenario["steps"], scenario["rounds"], scenario["lasts"]) =
                (steps.into(), Value::Null, Value::Null);
        }
        scenario["seed"] = rng.u32(..).into();
        for load in scenario["load"].as_array_mut().into_iter().flatten().filter(|_| !self.is_given)
        {
            // A leader that is cut off gets several rounds of calls before it is replaced.
            load["timeout"] = millis((stage.election_ms / 30 * 10).clamp(150, 2000));
            // Runs of a slow system last longer, and each of their keys is read at the end.
            if load["rate"] == SIDE_RATE {
                load["rate"] = (SIDE_RATE * 500 / stage.election_ms).clamp(4, SIDE_RATE).into();
            }
        }
        yaml::load(scenario)?;
        Ok(plan)
    }
}

/// The load of one workload.
fn clients(adapter: &Adapter, workload: &'static dyn Workload, is_busy: bool) -> Value {
    // With many writes, a node is often in the middle of one.
    if is_busy && workload.description().name == Set.description().name {
        return json!({
            "workload": workload.name(), "clients": 16, "rate": 400, "keys": 4, "per_key": 1500,
            "sticky": "half", "mix": { "add": 60, "read": 1 },
        });
    }
    // Calls on one register overlap, and a wrong value is read before it is overwritten.
    let (clients, rate, keys) = match workload.description().name {
        name if name == Register.description().name => (8, 160, 1),
        name if name == Set.description().name => (6, 100, 1),
        _ => (2, SIDE_RATE, 2),
    };
    let mix = workload.description().hunt_mix;
    let is_possible = !mix.is_empty() && missing(adapter, workload, mix).is_empty();
    let mix: Value = mix.iter().map(|(f, weight)| (f.word(), *weight)).collect();
    json!({
        "workload": workload.name(), "clients": clients, "rate": rate, "keys": keys,
        "sticky": "half", "mix": is_possible.then_some(mix),
    })
}

/// A load whose keys are written or removed twice, and then left alone. No later write repairs a
/// replica that has missed a removal.
fn removals(adapter: &Adapter) -> Option<Value> {
    let mix = [(Function::Write, 1), (Function::Remove, 1)];
    missing(adapter, &Register, &mix).is_empty().then(|| {
        json!({
            "workload": Register.description().name, "clients": 2, "rate": SIDE_RATE, "keys": 8,
            "per_key": 2, "mix": { "write": 1, "remove": 1 },
        })
    })
}

fn load(adapter: &str) -> Result<Adapter, Error> {
    Adapter::load(adapter).map_err(|e| Error::input(e.to_string()))
}
