//! What is possible in the runs of a hunt: its clusters, clients and faults.

use super::calls::{self, Calls};
use super::fault::{self, Fault, Needs};
use super::loads::{self, Loads, Place};
use super::moves::REMOVE_RUNNING;
use super::plan::Plan;
use super::settings::{self, SettingValues, label};
use super::setup::{ALONE, CLUSTERS, Clients, OTHER, Setup, WITH_OTHER};
use super::survivable::drop_checks_of_calm;
use raftq_common::Error;
use raftq_common::host_fault::FileSystem;
use raftq_core::wire::Protocol;
use raftq_experiment::running::{Running, Wanted};
use raftq_harness::adapter::{Adapter, SMALL_LOG, in_full, shipped, variants_of};
use raftq_harness::cluster::MemberState;
use raftq_scenario::Scenario;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// The variant with short timeouts.
const QUICK: &str = "quick";

/// What runs are made of.
pub(super) struct Space {
    pub(super) faults: BTreeSet<Fault>,
    /// Scenarios to which steps are added, in turn.
    pub(super) setups: Vec<Value>,
    /// Their clients. `None` if the setups are the user's, whose first runs as it is.
    pub(super) loads: Option<Loads>,
    /// Whether steps can wait for single messages.
    pub(super) has_protocol: bool,
    /// The adapter, if a protocol is to be found for it.
    pub(super) unread: Option<Adapter>,
    pub(super) recovery_ms: u64,
    /// Whether only a minority of the nodes may be down at a time.
    pub(super) spares_majority: bool,
    /// Whether the runs use the variant with short timeouts.
    pub(super) is_quick: bool,
    /// The file system of the nodes, if their adapter has chosen one.
    pub(super) own_disk: Option<FileSystem>,
    /// Moves and pairs that only show a known bug again, or that the adapter cannot make.
    pub(super) spent: BTreeSet<String>,
    /// Faults that only show a known bug again.
    pub(super) spent_faults: BTreeSet<Fault>,
    /// `None` if the settings are the user's.
    pub(super) settings: Option<SettingValues>,
    /// The states for which the adapter has the requests.
    member_states: Vec<MemberState>,
    pub(super) calls: Calls,
    /// Where the nodes run.
    pub(super) place: Place,
    /// The protocol of the adapter.
    pub(super) protocol: Option<Protocol>,
    /// Invariants that would end most runs with a known bug.
    unchecked: BTreeSet<String>,
    /// The sizes of the clusters that have started.
    started: BTreeSet<u64>,
}

impl Space {
    /// The cluster, clients and checks of a scenario, with and without its rules.
    pub(super) fn of_scenario(scenario: &Scenario) -> Result<Self, Error> {
        let adapter = scenario.load_adapter().map_err(|e| Error::input(e.to_string()))?;
        let mut tree = scenario.tree();
        (tree["about"], tree["cluster"]["adapter"]) =
            (Value::Null, in_full(&scenario.adapter).into());
        let mut bare = tree.clone();
        for key in ["rules", "phases", "lasts"] {
            bare[key].take();
        }
        let mut space = Self::new(&adapter, vec![tree, bare], scenario.upgrade_to.is_some());
        for (_, state) in scenario.member_states() {
            crate::setup::restrict(&mut space.faults, state);
        }
        let changes_load = |fault: &Fault| matches!(fault, Fault::Idle | Fault::Burst);
        space.faults.retain(|fault| !changes_load(fault) || !scenario.limits_outages());
        let recovery_ms = space.recovery_ms.max(scenario.recovers_within.0 / 1_000_000);
        Ok(Self { recovery_ms, ..space })
    }

    #[cfg(test)]
    pub(super) fn of_adapter(name: &str, args: &[String]) -> Result<Self, Error> {
        Self::of_program(name, None, args)
    }

    /// Small clusters with all workloads that an adapter supports. `program` replaces its binary.
    pub(super) fn of_program(
        name: &str,
        program: Option<&str>,
        args: &[String],
    ) -> Result<Self, Error> {
        let adapter = load(name)?.with_program(program)?;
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
            let nodes = adapter.size_near(nodes.into());
            let mut cluster = json!({ "adapter": name, "nodes": nodes, "args": args });
            if let Some(program) = program {
                cluster["program"] = program.into();
            }
            json!({ "cluster": cluster, "warm_up": "100ms", "settle": "100ms" })
        };
        let space = Self::new(&adapter, clusters().map(setup).collect(), false);
        let has_quick = adapter.variants().any(|variant| variant == QUICK);
        let is_shipped = shipped().any(|own| name.split(':').next() == Some(own));
        // Any other variant may set timeouts of its own.
        let is_quick = has_quick && variants_of(name).iter().all(|it| adapter.chooses_binary(it));
        let unread = (adapter.protocol().is_none() && !is_shipped).then_some(adapter);
        let settings = Some(SettingValues::default());
        Ok(Self { loads: Some(loads), unread, is_quick, settings, ..space })
    }

    /// How long a run may go on after the end of its hunt: for a cluster that does not recover, it
    /// waits once in its episode, and once or twice at its end.
    pub(super) fn time_to_finish(&self) -> std::time::Duration {
        std::time::Duration::from_millis(self.recovery_ms.saturating_mul(4))
    }

    /// All runs read the wire with this protocol.
    pub(super) fn read_with(&mut self, protocol: Protocol) {
        self.has_protocol = !protocol.quirks.has_program;
        self.setups.iter_mut().for_each(|it| it["cluster"]["protocol"] = protocol.json());
    }

    /// No later run checks this invariant. Returns whether that is new.
    pub(super) fn leave_out_invariant(&mut self, invariant: &str) -> bool {
        self.unchecked.insert(invariant.into())
    }

    /// No later run restarts a node. Returns whether that changes anything.
    pub(super) fn leave_out_restarts(&mut self) -> bool {
        Fault::all().filter(|fault| fault.needs_storage() && self.faults.remove(fault)).count() > 0
    }

    /// No later run has these faults. Returns those that earlier ones had.
    pub(super) fn leave_out_faults(&mut self, faults: &[Fault]) -> Vec<String> {
        self.spent_faults.extend(faults);
        faults.iter().filter(|fault| self.faults.contains(fault)).map(ToString::to_string).collect()
    }

    /// Notes that the cluster of a run has started.
    pub(super) fn has_started(&mut self, plan: &Plan) {
        self.started.extend(plan.nodes());
        self.settings.iter_mut().for_each(|values| values.has_started(&plan.scenario));
    }

    /// Whether a cluster of this size has started.
    pub(super) fn has_run(&self, nodes: u64) -> bool {
        self.started.contains(&nodes)
    }

    /// Whether the adapter allows the size of this cluster, and that is not left out.
    pub(super) fn has_cluster(&self, cluster: (u8, bool)) -> bool {
        self.setups.get(index_of(cluster)).is_some_and(|it| it["cluster"]["nodes"] == cluster.0)
    }

    /// The cluster of a run has not started. Returns what later runs avoid for that, if anything.
    pub(super) fn has_not_started(&mut self, plan: &Plan) -> Option<String> {
        let values = self.settings.as_mut().map(|values| values.has_failed(&plan.scenario));
        if let Some(values) = values.filter(|values| !values.is_empty()) {
            return Some(format!(
                "a cluster with the settings {} did not start",
                values.join(", ")
            ));
        }
        let nodes = &plan.scenario["cluster"]["nodes"];
        self.leave_out_size(plan)
            .then(|| format!("no cluster of {nodes} nodes starts (see `node.sizes`)"))
    }

    /// No later run has the size of this one, unless that is the first size or has started before.
    fn leave_out_size(&mut self, plan: &Plan) -> bool {
        if plan.nodes().is_some_and(|it| self.has_run(it)) {
            return false;
        }
        let (size, first) =
            (&plan.scenario["cluster"]["nodes"], self.setups[0]["cluster"]["nodes"].clone());
        let sizes = self.setups.iter_mut().map(|setup| &mut setup["cluster"]["nodes"]);
        sizes.filter(|own| **own == *size).for_each(|own| own.clone_from(&first));
        *size != first
    }

    /// Keeps what is possible in a running cluster. Returns what the user has to know before.
    pub(super) fn fit_to(&mut self, wanted: &Wanted) -> Result<(Running, String), Error> {
        if self.loads.is_some() {
            self.setups = vec![self.setups.swap_remove(index_of((3, false)))];
        }
        let adapter = load(adapter_of(&self.setups[0]))?;
        let running = Running::inspect(wanted, &adapter)?;
        running.user.refuse_degraded("a hunt")?;
        for setup in &mut self.setups {
            setup["require_steady_state"] = true.into();
            setup["cluster"]["nodes"] = running.found.node_names().len().into();
        }
        self.loads = self.loads.as_ref().and(Loads::of(&running.adapter));
        let place = if wanted.target.is_remote { Place::Remote } else { Place::Running };
        self.loads.iter_mut().for_each(|loads| loads.place = place);
        self.has_protocol = running.found.protocol().is_some_and(|it| !it.quirks.has_program);
        (self.unread, self.settings, self.is_quick, self.place) = (None, None, false, place);
        let allows_faults = wanted.allows.permission().is_some();
        self.spares_majority = allows_faults && !wanted.allows.is_disposable();
        let loss = || running.first_loss().map(|(node, loss)| format!("at {node}, {loss}"));
        let stays_down = self.spares_majority.then(|| loss().or_else(|| running.harm_of_restart()));
        let stays_down = stays_down.flatten();
        let expires = (!adapter.survives_clocks()).then(|| "data may expire".to_owned());
        let mut harmful = String::new();
        for (fault, harm) in [(Fault::Clock, expires), (Fault::Pause, running.watchdog())] {
            if let Some(why) = harm.filter(|_| self.spares_majority && self.faults.remove(&fault)) {
                let _ = write!(harmful, ". `{}` needs --disposable: {why}", fault::list([fault]));
            }
        }
        let is_possible = |fault: &Fault| match fault {
            _ if fault.ends_process() && stays_down.is_some() => false,
            // A cluster may expel a member that is away for long, its space is limited, and its
            // own clients may need more than a slow link or a burst leaves them.
            Fault::LongCut | Fault::LargeValues | Fault::Bandwidth | Fault::Burst => false,
            Fault::Pause | Fault::Clock | Fault::Cpu => allows_faults,
            _ if fault.ends_process() => allows_faults && running.can_restart(),
            _ => fault.needs() == Needs::Nothing,
        };
        let (possible, others): (_, BTreeSet<_>) =
            self.faults.iter().copied().partition(is_possible);
        self.faults = possible;
        let why = if allows_faults { "" } else { ", or without --allow-process-faults" };
        let others = fault::list(others);
        let down = stays_down.map(|why| format!(". No node is ended without --disposable: {why}"));
        let down = down.unwrap_or_default();
        Ok((running, format!("left out, as impossible there{why}: {others}{down}{harmful}")))
    }

    /// How the generated runs differ from what the user may expect.
    pub(super) fn remarks(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            (self.spares_majority, "without --disposable, only a minority is ended at a time"),
            (
                self.is_quick,
                "the nodes get short timeouts (the variant `quick`), unless --default-timeouts",
            ),
            (
                drop_checks_of_calm(&mut self.setups[0].clone()),
                "only the first run checks `available` and `elections`: the hunt's own faults \
                 violate them",
            ),
        ];
        all.into_iter().filter_map(|(applies, remark)| applies.then_some(remark))
    }

    fn new(adapter: &Adapter, setups: Vec<Value>, can_upgrade: bool) -> Self {
        let is_root = nix::unistd::geteuid().is_root();
        let args: Option<Vec<String>> =
            serde_json::from_value(setups[0]["cluster"]["args"].clone()).ok();
        let can_judge_wipes =
            is_root || adapter.clone().with_extra(&args.unwrap_or_default()).keeps_data_inside();
        let is_possible = |fault: &Fault| match fault.needs() {
            _ if fault.wipes() && !can_judge_wipes => false,
            Needs::Nothing => *fault != Fault::KillAfterWrite || adapter.has_write(),
            Needs::Root => is_root,
            Needs::Calls(calls) => calls.iter().all(|call| adapter.offers(*call)),
            Needs::OwnCalls => adapter.calls().next().is_some(),
            Needs::SecondRelease => can_upgrade,
        };
        let is_offered = |state: &MemberState| state.obstacle(adapter).is_none();
        let impossible = REMOVE_RUNNING.into_iter().filter(|_| adapter.stops_before_removal());
        Self {
            faults: Fault::all().filter(is_possible).collect(),
            setups,
            loads: None,
            spares_majority: false,
            is_quick: false,
            own_disk: adapter.clone().with_disk(None, &[]).disk().map(|it| it.kind),
            spent: impossible.map(String::from).collect(),
            spent_faults: BTreeSet::new(),
            settings: None,
            member_states: MemberState::ALL.into_iter().filter(is_offered).collect(),
            calls: calls::of(adapter),
            place: Place::Own,
            protocol: adapter.protocol(),
            unchecked: BTreeSet::new(),
            started: BTreeSet::new(),
            has_protocol: adapter.protocol().is_some_and(|it| !it.quirks.has_program),
            unread: None,
            recovery_ms: adapter.recovers_within().as_secs().max(10) * 1000,
        }
    }

    /// The user's scenario, which runs once as it is.
    pub(super) fn given_scenario(&self) -> Option<&Value> {
        self.loads.is_none().then(|| &self.setups[0])
    }

    /// The scenario to which the episodes of a run are added. A user's own has its rules in every
    /// second `turn`, and never beside pairs.
    pub(super) fn scenario_for(&self, setup: Setup, turn: usize) -> Value {
        let index = match (&self.loads, setup.clients) {
            (None, Clients::PerNode) => 1,
            (None, Clients::Shared(_)) => (turn + 1) % 2,
            _ => index_of((setup.nodes, setup.has_snapshots)),
        };
        let mut scenario = self.setups.get(index).unwrap_or(&self.setups[0]).clone();
        scenario["cluster"]["adapter"] = self.variant_of(&scenario).into();
        if !self.unchecked.is_empty() {
            let own = scenario["cluster"]["protocol"].take();
            let protocol = self.protocol.filter(|_| own.is_null()).map_or(own, |it| it.json());
            scenario["cluster"]["protocol"] = without_invariants(protocol, &self.unchecked);
        }
        scenario
    }

    /// The values that runs may draw. Each variant may have its own.
    pub(super) fn setting_labels(&self) -> BTreeSet<String> {
        let states = self.open_states().map(|state| label(OTHER, &state.word().into()));
        let has_slow_watchers = self.drawing_adapters().any(|it| self.allows_slow_watchers(&it));
        let others = states.chain(has_slow_watchers.then(loads::slow_watchers_label));
        self.drawing_adapters()
            .flat_map(|adapter| settings::listed(&adapter))
            .chain(others)
            .collect()
    }

    /// Whether runs may draw any setting of the adapter.
    pub(super) fn lists_settings(&self) -> bool {
        self.drawing_adapters().any(|adapter| adapter.settings().next().is_some())
    }

    /// Each variant of the adapter, unless the settings are the user's.
    fn drawing_adapters(&self) -> impl Iterator<Item = Adapter> {
        let drawing = self.setups.iter().filter(|_| self.settings.is_some());
        let variants: BTreeSet<_> = drawing.map(|setup| self.variant_of(setup)).collect();
        variants.into_iter().flat_map(|variant| load(&variant))
    }

    pub(super) fn allows_slow_watchers(&self, adapter: &Adapter) -> bool {
        self.settings.as_ref().is_some_and(|it| !it.is_left_out(&loads::slow_watchers_label()))
            && self.faults.contains(&Fault::LargeValues)
            && adapter.streams_watches()
    }

    /// The states that runs may draw for their last node.
    pub(super) fn open_states(&self) -> impl Iterator<Item = MemberState> {
        self.member_states.iter().copied().filter(|state| {
            self.settings.is_some()
                && self.has_cluster(WITH_OTHER)
                && self.faults.contains(&Fault::Members)
                && (*state == MemberState::Removed || self.faults.contains(&Fault::Learner))
        })
    }

    fn variant_of(&self, setup: &Value) -> String {
        let name = adapter_of(setup);
        if self.is_quick { format!("{name}:{QUICK}") } else { name.into() }
    }

    /// Whether other runs have more snapshots than one with this variant of the adapter.
    pub(super) fn leaves_snapshots_to_others(&self, variant: &str) -> bool {
        !variant.contains(SMALL_LOG)
            && self.setups.iter().any(|setup| adapter_of(setup).contains(SMALL_LOG))
    }

    /// Whether neither the adapter nor the scenario has chosen the file system.
    pub(super) fn chooses_disk(&self) -> bool {
        self.own_disk.is_none() && self.setups[0]["cluster"]["disk"].is_null()
    }
}

fn clusters() -> impl Iterator<Item = (u8, bool)> {
    CLUSTERS.into_iter().chain([ALONE])
}

fn index_of(cluster: (u8, bool)) -> usize {
    clusters().position(|one| one == cluster).unwrap_or_default()
}

fn without_invariants(mut protocol: Value, invariants: &BTreeSet<String>) -> Value {
    if protocol.is_string() {
        protocol = json!({ "extends": protocol });
    }
    if let Some(keys) = protocol.as_object_mut() {
        let own =
            keys.remove("unchecked").map(|it| it.as_array().cloned().unwrap_or_else(|| vec![it]));
        let all = own.into_iter().flatten().chain(invariants.iter().map(|it| it.as_str().into()));
        keys.insert("unchecked".into(), all.collect());
    }
    protocol
}

fn adapter_of(scenario: &Value) -> &str {
    scenario["cluster"]["adapter"].as_str().unwrap_or_default()
}

fn load(adapter: &str) -> Result<Adapter, Error> {
    Adapter::load(adapter).map_err(|e| Error::input(e.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_named_release_keeps_the_short_timeouts() {
        let names = ["etcd", "etcd:v3.5.16", "etcd:3.6.15", "etcd:tls", "etcd:quick", "nats"];
        let is_quick = |name| Space::of_adapter(name, &[]).expect(name).is_quick;
        assert_eq!(names.map(is_quick), [true, true, true, false, false, false]);
    }
}
