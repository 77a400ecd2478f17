//! What a hunt varies, and the scenario that results.

use super::faults::{self, Fault};
use super::yaml::{self, millis};
use crate::control::end_of;
use crate::experiment::loads::missing;
use crate::scenario::Scenario;
use raftq_common::Error;
use raftq_harness::adapter::{Adapter, in_full};
use raftq_harness::workloads::register::Register;
use raftq_harness::workloads::set::Set;
use raftq_harness::workloads::{self, Workload};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The variant with frequent snapshots.
const SMALL_LOG: &str = "small-log";

/// The faults of one run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// Chooses among the setups of the hunt.
    pub(super) setup: usize,
}

/// A fault of the network, one of nodes, or both; each with its target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Step {
    pub(super) network: Option<(String, String)>,
    pub(super) node: Option<(String, String)>,
    /// Whether nodes are hit briefly as the network heals, instead of at the same time.
    pub(super) is_after: bool,
    pub(super) length_ms: u32,
    /// The time until the next step.
    pub(super) rest_ms: u32,
}

/// What plans are made of.
pub(super) struct Space {
    pub(super) faults: Vec<&'static Fault>,
    /// Scenarios to which faults are added, each with the end of its own rules in milliseconds.
    pub(super) setups: Vec<(Value, u64)>,
    /// The setup with the most writes.
    pub(super) busy: usize,
    /// A factor for all times, for systems that elect slowly.
    pace: u64,
}

impl Plan {
    pub(super) fn faults(&self) -> impl Iterator<Item = &(String, String)> {
        self.steps.iter().flat_map(|step| [&step.network, &step.node]).flatten()
    }
}

impl Space {
    /// The cluster, clients and checks of a scenario, with and without its rules.
    pub(super) fn of_scenario(scenario: &Scenario) -> Result<Self, Error> {
        let adapter = load(&scenario.adapter)?;
        let table = scenario.rehearse(adapter.protocol())?.table;
        let end = end_of(&table, scenario.lasts).map_or(10_000, |end| end.0.div_ceil(1_000_000));
        let mut tree = scenario.tree();
        (tree["about"], tree["cluster"]["adapter"]) =
            (Value::Null, in_full(&scenario.adapter).into());
        let mut bare = tree.clone();
        (bare["rules"], bare["phases"]) = (json!([]), Value::Null);
        let mut space = Self::new(&adapter, vec![(tree, end), (bare, 0)]);
        space.faults.retain(|fault| {
            scenario.nodes > 2 || !(fault.is_of_network || fault.name == faults::LAST)
        });
        Ok(space)
    }

    /// Small clusters with all workloads that an adapter supports.
    pub(super) fn of_adapter(name: &str, args: &[String]) -> Result<Self, Error> {
        let adapter = load(name)?;
        let has = |workload: &&'static dyn Workload| missing(&adapter, *workload, &[]).is_empty();
        let is_register =
            |workload: &dyn Workload| workload.description().name == Register.description().name;
        let load = |workload: &'static dyn Workload| {
            // Calls on one register overlap, and a wrong value is read before it is overwritten.
            let (clients, rate, keys) =
                if is_register(workload) { (6, 200, 1) } else { (3, 40, 2) };
            let mix = workload.description().hunt_mix;
            let is_possible = !mix.is_empty() && missing(&adapter, workload, mix).is_empty();
            let mix: Value = mix.iter().map(|(f, weight)| (f.word(), *weight)).collect();
            json!({
                "workload": workload.name(), "clients": clients, "rate": rate, "keys": keys,
                "sticky": is_register(workload), "timeout": "500ms",
                "mix": is_possible.then_some(mix),
            })
        };
        let hunted =
            workloads::ALL.iter().copied().filter(|it| it.description().is_hunted).filter(has);
        let register = hunted.clone().find(|it| is_register(*it));
        let mut others: Vec<_> = hunted.filter(|it| !is_register(*it)).map(Some).collect();
        if register.is_none() && others.is_empty() {
            return Err(Error::input(format!(
                "the adapter {name} has the operations of no workload that a hunt chooses: add \
                 `read` and `write`, or `write` and `list`; or hunt in a scenario file"
            )));
        }
        others.resize(others.len().max(1), None);
        let args = (!args.is_empty()).then_some(args);
        let setup = |adapter: String, nodes: u32, load: Vec<Value>| {
            let setup = json!({
                "cluster": { "adapter": adapter, "nodes": nodes, "args": args }, "load": load,
                "rules": [], "warm_up": "300ms", "settle": "500ms", "recovers_within": "30s",
            });
            (setup, 0)
        };
        let mut setups = Vec::new();
        for (nodes, snapshots) in [(3, true), (3, false), (5, true)] {
            let snapshots = snapshots && adapter.variants().any(|variant| variant == SMALL_LOG);
            let name =
                if snapshots { format!("{}:{SMALL_LOG}", in_full(name)) } else { in_full(name) };
            for other in &others {
                let loads = register.into_iter().chain(*other).map(load).collect();
                setups.push(setup(name.clone(), nodes, loads));
            }
        }
        let mut busy = 0;
        // In a set, the next write does not hide one that was lost.
        if has(&(&Set as &dyn Workload)) {
            busy = setups.len();
            let writers = json!({
                "workload": Set.description().name, "clients": 16, "rate": 400, "keys": 4,
                "per_key": 1500,
                "sticky": true, "timeout": "500ms", "mix": { "add": 60, "read": 1 },
            });
            setups.push(setup(in_full(name), 3, vec![writers]));
        }
        Ok(Self { busy, ..Self::new(&adapter, setups) })
    }

    fn new(adapter: &Adapter, setups: Vec<(Value, u64)>) -> Self {
        let is_root = nix::unistd::geteuid().is_root();
        let faults =
            faults::ALL.iter().filter(|fault| fault.is_possible(adapter, is_root)).collect();
        Self { faults, setups, busy: 0, pace: (adapter.recovers_within().as_secs() / 10).max(1) }
    }

    /// The scenario of a plan. Faults that are not in this space are left out.
    pub(super) fn scenario(&self, plan: &Plan, seed: u32) -> Result<Value, Error> {
        let (mut scenario, mut end) = self.setups[plan.setup % self.setups.len()].clone();
        let (mut at, mut is_over) = (300, false);
        for step in &plan.steps {
            let length = u64::from(step.length_ms) * self.pace;
            let hit = match (step.is_after, &step.network) {
                (false, _) => (at, length),
                (true, Some(_)) => (at + length, 400),
                (true, None) => (at, 400),
            };
            for (part, (start, length)) in [(&step.network, (at, length)), (&step.node, hit)] {
                if let Some((name, target)) = part.as_ref().filter(|_| !is_over)
                    && let Some(fault) = self.faults.iter().find(|fault| fault.name == name)
                {
                    fault.add(&mut scenario, target, start, length);
                    (at, is_over) = (start + length, name == faults::LAST);
                    // Messages are recorded until `end`, which has to cover the next election.
                    end = end.max(at + 1000 * self.pace);
                }
            }
            at += u64::from(step.rest_ms) * self.pace;
        }
        // Without `lasts`, a run waits for a change of members.
        scenario["lasts"] = if is_over { Value::Null } else { millis(end.max(1000)) };
        scenario["seed"] = seed.into();
        yaml::load(&scenario)?;
        Ok(scenario)
    }
}

fn load(adapter: &str) -> Result<Adapter, Error> {
    Adapter::load(adapter).map_err(|e| Error::input(e.to_string()))
}
