//! What a hunt varies from run to run, and the scenario that results.

mod pair_runs;

use super::attempts::{Reachability, SNAPSHOT, Stretches};
use super::fault::{self, Fault, Needs};
use super::loads::{Loads, Place, Traffic};
use super::move_choice::{Chosen, MovePicker, MoveSelection};
use super::moves::{Move, REMOVE_RUNNING, openings};
use super::pairs::attempt::Attempt;
use super::script::ClusterProfile;
use super::step::{self, Effect, Nodes, Step};
use super::survivable::{Harm, drop_checks_of_calm};
use super::yaml;
use fastrand::Rng;
use raftq_common::Error;
use raftq_common::host_fault::FileSystem;
use raftq_core::rules::table::steps::STEPS_MAX;
use raftq_core::wire::{Kind, Protocol};
use raftq_experiment::running::{Running, Wanted};
use raftq_harness::adapter::{Adapter, SMALL_LOG, in_full, shipped};
use raftq_scenario::Scenario;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// The variant with short timeouts.
const QUICK: &str = "quick";

/// The most steps of a run. Each of them puts a table with the rules of all in force.
const STEPS: usize = STEPS_MAX / 4;

/// One run in so many begins with a power failure, and has not synced its first start.
const FIRST_START_EVERY: u64 = 50;

/// The sizes of clusters in turn, and whether they have frequent snapshots. These have bugs of
/// their own, but they also repair what others have done.
const CLUSTERS: [(u8, bool); 12] = [
    (3, true),
    (3, false),
    (5, false),
    (3, false),
    (4, true),
    (3, true),
    (3, true),
    (3, false),
    (5, true),
    (5, false),
    (2, false),
    (3, true),
];

/// The index in `CLUSTERS` of the cluster that gets the most writes.
const BUSY: usize = 1;

/// What runs are made of.
pub(super) struct Space {
    pub(super) faults: BTreeSet<Fault>,
    /// Scenarios to which steps are added, in turn.
    pub(super) setups: Vec<Value>,
    /// Their clients. `None` if the setups are the user's, whose first runs as it is.
    loads: Option<Loads>,
    /// Whether steps can wait for single messages.
    has_protocol: bool,
    /// The adapter, if a protocol is to be found for it.
    pub(super) unread: Option<Adapter>,
    recovery_ms: u64,
    /// Whether only a minority of the nodes may be down at a time.
    pub(super) spares_majority: bool,
    /// Whether the runs use the variant with short timeouts.
    pub(super) is_quick: bool,
    /// The file system of the nodes, if their adapter has chosen one.
    own_disk: Option<FileSystem>,
    /// Moves that only show a known bug again, or that the adapter cannot make.
    pub(super) spent: BTreeSet<String>,
    /// Faults that only show a known bug again.
    pub(super) spent_faults: BTreeSet<Fault>,
    /// The sizes of the clusters that have started.
    started: BTreeSet<u64>,
}

/// What is known of the system when a run is planned.
pub(super) struct Measured<'k> {
    /// The number of runs with moves that were planned before.
    pub(super) planned: u64,
    pub(super) has_find: bool,
    pub(super) election_ms: Option<u64>,
    pub(super) response_ms: Option<u64>,
    pub(super) kinds: BTreeSet<Kind>,
    /// How many episodes the run should have.
    pub(super) episodes: usize,
    pub(super) chosen: &'k mut Chosen,
    pub(super) reach: &'k Reachability,
}

/// A run that has not begun.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub(super) struct Plan {
    pub(super) scenario: Value,
    /// The moves of each episode.
    pub(super) moves: Vec<Vec<String>>,
    /// The faults of each episode.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) faults: Vec<BTreeSet<Fault>>,
    #[serde(default, skip_serializing_if = "Stretches::is_empty")]
    pub(super) stretches: Stretches,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) pairs: Vec<Attempt>,
    /// The name of the violating run that it repeats on a default ext4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) repeats: Option<String>,
}

impl Plan {
    /// Whether its power failures meet raftq's strict disk.
    pub(super) fn has_strict_disk(&self) -> bool {
        let disk = &self.scenario["cluster"]["disk"];
        disk.is_null() || *disk == json!(FileSystem::Own)
    }

    pub(super) fn has_default_disk(&self) -> bool {
        self.scenario["cluster"]["disk"] == json!(FileSystem::Ext4Defaults)
    }

    /// Its adapter, with the variants.
    pub(super) fn variant(&self) -> &str {
        self.scenario["cluster"]["adapter"].as_str().unwrap_or_default()
    }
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
        space.faults.retain(|fault| *fault != Fault::Idle || !scenario.limits_outages());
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
            let nodes = adapter.size_near(nodes.into());
            json!({
                "cluster": { "adapter": name, "nodes": nodes, "args": args },
                "warm_up": "100ms",
                "settle": "100ms",
            })
        };
        let space = Self::new(&adapter, CLUSTERS.map(setup).into(), false);
        let has_quick = adapter.variants().any(|variant| variant == QUICK);
        let is_shipped = shipped().any(|own| name.split(':').next() == Some(own));
        let unread = (adapter.protocol().is_none() && !is_shipped).then_some(adapter);
        let is_quick = has_quick && !name.rsplit('/').next().is_some_and(|it| it.contains(':'));
        Ok(Self { loads: Some(loads), unread, is_quick, ..space })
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
        self.started.extend(plan.scenario["cluster"]["nodes"].as_u64());
    }

    /// No later run has the size of this one, unless that is the first size or has started before.
    pub(super) fn leave_out_size(&mut self, plan: &Plan) -> bool {
        if plan.scenario["cluster"]["nodes"].as_u64().is_some_and(|it| self.started.contains(&it)) {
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
            self.setups = vec![self.setups.swap_remove(BUSY)];
        }
        let adapter = load(self.setups[0]["cluster"]["adapter"].as_str().unwrap_or_default())?;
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
        (self.unread, self.is_quick) = (None, false);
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
            // own clients may need more than a slow link carries.
            Fault::LongCut | Fault::LargeValues | Fault::Bandwidth => false,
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
            (self.is_quick, "the runs use the variant `quick`; --default-timeouts does without"),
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
            Needs::SecondRelease => can_upgrade,
        };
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
            started: BTreeSet::new(),
            has_protocol: adapter.protocol().is_some_and(|it| !it.quirks.has_program),
            unread: None,
            recovery_ms: adapter.recovers_within().as_secs().max(10) * 1000,
        }
    }

    /// The next run with moves. `None` if no move is possible.
    fn plan(
        &self,
        measured: &mut Measured<'_>,
        choice: &MoveSelection,
        rng: &mut Rng,
    ) -> Result<Option<Plan>, Error> {
        let number = usize::try_from(measured.planned).unwrap_or_default();
        let is_given = self.loads.is_none();
        if is_given && measured.planned == 0 {
            return Ok(Some(Plan { scenario: self.setups[0].clone(), ..Plan::default() }));
        }
        let run = measured.planned - u64::from(is_given);
        // Disks of their own make nodes slower, so only some runs have faults of hosts.
        let has_hosts = [0, 3].contains(&(run % 5));
        let turns = (0..self.setups.len()).map(|later| (number + later) % self.setups.len());
        let options = turns.flat_map(|turn| [(turn, has_hosts), (turn, true)]);
        let mut profiles = options.map(|(turn, hosts)| (turn, self.profile(turn, hosts, measured)));
        let at_start = openings::at_start();
        let wants_start = |it: &ClusterProfile| {
            choice.includes(&at_start) && it.faults.contains(&Fault::FirstStart)
        };
        let is_usable = |it: &ClusterProfile| !MovePicker::new(it, choice, &self.spent).is_empty();
        let found = profiles.find(|(_, (_, profile))| is_usable(profile) || wants_start(profile));
        let Some((turn, (mut plan, profile))) = found else { return Ok(None) };
        let (picker, mut steps) = (MovePicker::new(&profile, choice, &self.spent), Vec::new());
        let is_strict = run.is_multiple_of(5);
        let is_due = run.is_multiple_of(FIRST_START_EVERY) || picker.is_empty();
        let mut fixed = if choice.has_openings() { openings::of_run(run) } else { Vec::new() };
        fixed.splice(..0, (wants_start(&profile) && is_due).then_some(at_start));
        // A run with openings has nothing else, so that the openings of later runs begin soon.
        let episodes = if fixed.is_empty() { measured.episodes } else { 1 };
        // An opening that has missed its situation is repeated in a run without openings.
        let is_open = |it: &Move| measured.reach.is_open(plan.variant(), it.situation());
        if fixed.is_empty() && choice.has_openings() {
            fixed.extend(openings::never_drawn().filter(is_open));
        }
        let mut fixed =
            fixed.iter().filter(|it| picker.is_empty() || !self.spent.contains(&it.name));
        while steps.len() < STEPS {
            let has_changed = plan.faults.last().is_some_and(|it| it.contains(&Fault::Replace));
            let audit = (has_changed && choice.has_openings()).then(openings::after_members);
            let opening = audit.and_then(|one| picker.fixed(&one, steps.len(), rng));
            let opening =
                opening.or_else(|| fixed.find_map(|it| picker.fixed(it, steps.len(), rng)));
            let has_room = plan.moves.len() < episodes;
            let drawn = || has_room.then(|| picker.episode(measured.chosen, steps.len(), rng))?;
            let Some(mut episode) = opening.or_else(drawn) else { break };
            if self.spares_majority {
                episode.steps.iter_mut().for_each(spare_majority);
            }
            steps.extend(step::episode(&episode.steps));
            plan.moves.push(episode.moves);
            plan.faults.push(episode.faults);
        }
        self.choose_disk(&mut plan, is_strict);
        let scenario = &mut plan.scenario;
        drop_checks_of_calm(scenario);
        if !steps.is_empty() {
            (scenario["steps"], scenario["rounds"], scenario["lasts"]) =
                (steps.into(), Value::Null, Value::Null);
        }
        scenario["seed"] = rng.u32(..).into();
        if let Some(loads) = &self.loads {
            let traffic = match () {
                () if turn == BUSY => Traffic::Busy,
                () if self.has_protocol && !number.is_multiple_of(3) => Traffic::Light,
                () => Traffic::Usual,
            };
            // In a short run, a load with few calls may otherwise never meet a leader.
            if traffic == Traffic::Light {
                scenario["warm_up"] = "400ms".into();
            }
            let has_snapshots = profile.stretch(SNAPSHOT) > 0;
            scenario["load"] = loads.of_run(
                (number, traffic, has_snapshots),
                profile.election_ms,
                measured.response_ms,
            );
        }
        yaml::load(scenario)?;
        Ok(Some(plan))
    }

    /// A run of a setup that has no steps yet, and what its episodes have to know.
    fn profile(
        &self,
        turn: usize,
        has_hosts: bool,
        measured: &Measured<'_>,
    ) -> (Plan, ClusterProfile) {
        let mut plan = Plan { scenario: self.setups[turn].clone(), ..Plan::default() };
        if self.is_quick {
            plan.scenario["cluster"]["adapter"] = format!("{}:{QUICK}", plan.variant()).into();
        }
        let mut faults = &self.faults - &self.spent_faults;
        faults.retain(|fault| has_hosts || fault.needs() != Needs::Root);
        if !faults.contains(&Fault::PowerFailure) {
            faults.remove(&Fault::FirstStart);
        }
        plan.stretches = measured.reach.stretches(plan.variant());
        // Snapshots are left to the runs that have many.
        let has_small_log = |setup: &Value| {
            setup["cluster"]["adapter"].as_str().is_some_and(|it| it.contains(SMALL_LOG))
        };
        if self.setups.iter().any(has_small_log) && !has_small_log(&self.setups[turn]) {
            plan.stretches.insert(SNAPSHOT.into(), 0);
        }
        // A system that recovers in time has had several chances to elect a leader.
        let election_ms = measured.election_ms.unwrap_or(self.recovery_ms / 20);
        let profile = ClusterProfile {
            nodes: plan.scenario["cluster"]["nodes"].as_u64().unwrap_or(3),
            election_ms: election_ms.min(self.recovery_ms / 4),
            is_measured: measured.election_ms.is_some(),
            stretches: plan.stretches.clone(),
            recovery_ms: self.recovery_ms,
            kinds: self.has_protocol.then(|| measured.kinds.clone()),
            background: Harm::of_rules(&plan.scenario),
            workloads: self.loads.iter().flat_map(Loads::further_workloads).collect(),
            faults,
        };
        (plan, profile)
    }

    /// Where the power fails, some runs have raftq's strict disk, and the others a default ext4.
    fn choose_disk(&self, plan: &mut Plan, is_strict: bool) {
        let has = |fault| plan.faults.iter().any(|all| all.contains(&fault));
        let cluster = &mut plan.scenario["cluster"];
        if has(Fault::PowerFailure) && !has(Fault::FirstStart) {
            cluster["sync_after_start"] = true.into();
        }
        let is_strict =
            is_strict && (&self.faults - &self.spent_faults).contains(&Fault::StrictDisk);
        if has(Fault::PowerFailure) && cluster["disk"].is_null() {
            cluster["disk"] =
                json!(self.own_disk.or((!is_strict).then_some(FileSystem::Ext4Defaults)));
        }
    }

    /// Whether neither the adapter nor the scenario has chosen the file system.
    pub(super) fn chooses_disk(&self) -> bool {
        self.own_disk.is_none() && self.setups[0]["cluster"]["disk"].is_null()
    }
}

/// Lets a step end a minority instead of all nodes. The run itself limits nodes that have names.
fn spare_majority(step: &mut Step) {
    if let Some(Effect::OnNodes(nodes @ Nodes::Any, action)) = &mut step.effect
        && Fault::from(*action).ends_process()
    {
        *nodes = Nodes::Minority;
    }
}

fn load(adapter: &str) -> Result<Adapter, Error> {
    Adapter::load(adapter).map_err(|e| Error::input(e.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first runs of a hunt in a scenario with a lasting cut.
    fn runs(spares_majority: bool) -> Vec<Value> {
        let scenario = json!({
            "cluster": { "adapter": "embedded" },
            "load": { "workload": "set" },
            "rules": [{ "between": ["n1", "rest"], "do": "drop" }],
            "checks": ["default", "available", { "elections": { "at_most": 1 } }],
            "available_within": "1s",
        });
        let space =
            Space::of_scenario(&yaml::load(&scenario).expect("it is valid")).expect("a space");
        let (space, mut rng) = (Space { spares_majority, ..space }, Rng::with_seed(1));
        let run = |planned| {
            let (election_ms, response_ms, kinds) = Default::default();
            let (chosen, reach) = (&mut Chosen::new(), &Reachability::default());
            let mut measured = Measured {
                planned,
                has_find: false,
                election_ms,
                response_ms,
                kinds,
                episodes: 20,
                chosen,
                reach,
            };
            space
                .plan(&mut measured, &MoveSelection::default(), &mut rng)
                .expect("a plan")
                .expect("a move")
                .scenario
        };
        (0..8).map(run).collect()
    }

    fn embedded() -> Space {
        let space = Space::of_adapter("embedded", &[]).expect("a space");
        Space { faults: Fault::all().filter(|it| *it != Fault::Upgrade).collect(), ..space }
    }

    fn nth(space: &Space, planned: u64, only: &[&str], reach: &Reachability) -> Option<Plan> {
        let (election_ms, response_ms, kinds) = Default::default();
        let chosen = &mut Chosen::new();
        let mut measured = Measured {
            planned,
            has_find: false,
            election_ms,
            response_ms,
            kinds,
            episodes: 3,
            chosen,
            reach,
        };
        let only = only.iter().map(ToString::to_string).collect();
        let choice = MoveSelection { only, is_random: false };
        space.plan(&mut measured, &choice, &mut Rng::with_seed(1)).expect("it is valid")
    }

    #[test]
    fn shrink_reads_the_faults_from_an_episode_that_the_hunt_has_planned() {
        use crate::{blame, editable_scenario::EditableScenario};
        let (space, reach) = (embedded(), &Reachability::default());
        for plan in (0..20).filter_map(|run| nth(&space, run, &[], reach)) {
            let mut scenario = EditableScenario::read(&plan.scenario).expect("a scenario");
            for (i, planned) in plan.faults.iter().enumerate() {
                let read = blame::of_scenario(&scenario.only(i..i + 1));
                assert_eq!(blame::family(&read), blame::family(planned), "{:?}", plan.moves[i]);
                scenario.cluster.sync_after_start = Some(true);
            }
        }
    }

    #[test]
    fn the_first_start_meets_the_strict_disk_until_it_is_left_out() {
        let (mut space, reach) = (embedded(), &Reachability::default());
        let first_start = |space: &Space, run| {
            let plan = nth(space, run, &[], reach).expect("a plan");
            plan.faults[0].contains(&Fault::FirstStart).then(|| plan.has_strict_disk())
        };
        assert_eq!([0, 13].map(|run| first_start(&space, run)), [Some(true), None]);
        space.leave_out_faults(&[Fault::FirstStart]);
        assert_eq!(nth(&space, 14, &["first start"], reach), None);
    }

    #[test]
    fn the_disk_of_an_adapter_counts_for_a_find() {
        for (disk, is_strict) in [(FileSystem::Own, true), (FileSystem::Ext4Defaults, false)] {
            let space = Space { own_disk: Some(disk), ..embedded() };
            for run in [0, 3] {
                let plan =
                    nth(&space, run, &["first start"], &Reachability::default()).expect("a plan");
                assert_eq!(plan.has_strict_disk(), is_strict);
            }
        }
    }

    #[test]
    fn an_opening_that_has_missed_its_situation_is_made_again() {
        let (space, mut reach, name) = (embedded(), Reachability::default(), "depose the leader");
        let variant = nth(&space, 14, &[], &reach).expect("a plan").variant().to_owned();
        for came in [false, true] {
            reach.learn(&variant, name, 1, came);
            let moves = nth(&space, 14, &[], &reach).expect("a plan").moves;
            assert_eq!(moves[0] == [name], !came, "{moves:?}");
        }
    }

    fn has_step(run: &Value, is_it: fn(&Value) -> bool) -> bool {
        run["steps"].as_array().into_iter().flatten().any(is_it)
    }

    #[test]
    fn generated_runs_ask_for_nothing_that_their_own_faults_prevent() {
        let (all, expects) =
            (runs(false), |run: &Value| has_step(run, |it| it.get("expect").is_some()));
        assert_eq!(all[0]["checks"][1], "available");
        assert!(all.iter().any(expects));
        for run in &all[1..] {
            assert!(run["checks"] == json!(["default"]) && run["available_within"].is_null());
            assert!(run["rules"].is_null() || !expects(run), "{run}");
        }
    }

    #[test]
    fn only_a_disposable_cluster_has_all_its_nodes_killed() {
        let kills_all = |run: &Value| has_step(run, |it| it["do"] == "kill" && it["node"] == "any");
        assert_eq!([false, true].map(|spares| runs(spares).iter().any(kills_all)), [true, false]);
    }
}
