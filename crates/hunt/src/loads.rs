//! The clients of a hunt that has only an adapter.
//!
//! Half of the clients stay with a deposed leader.

use super::fault::Fault;
use super::script::ClusterProfile;
use super::settings::label;
use super::yaml::millis;
use fastrand::Rng;
use raftq_experiment::loads::missing;
use raftq_harness::adapter::Adapter;
use raftq_harness::history::Function;
use raftq_harness::workloads::register::Register;
use raftq_harness::workloads::set::Set;
use raftq_harness::workloads::watch::WATCH_PAUSE;
use raftq_harness::workloads::{self, Workload};
use serde_json::{Value, json};

/// Rates are meant for a system that elects a leader in this time. A slower one gets as many
/// operations per election, down to one part in `SLOWDOWN_MAX`.
pub(super) const ELECTION_MS: u64 = 500;
const SLOWDOWN_MAX: u64 = 5;

/// A light run has between one part in so many of these rates. A slow system spends most of its
/// time waiting for elections, and its clients then decide how many clusters fit on a host.
const SLOWDOWN_LIGHT: (u64, u64) = (3, 12);

/// A system whose median response is slower than this is overloaded: the shortest timeout is near.
/// It counts as one whose elections take as long as `RESPONSES` responses.
const OVERLOADED_MS: u64 = 100;
const RESPONSES: u64 = 20;

/// The sizes of values in runs with pairs, in turn. Snapshots grow with them.
const VALUE_SIZES: [Option<&str>; 5] = [None, None, Some("1KiB"), None, Some("16KiB")];

/// The most clients of a drawn load, and by how much they raise its rate.
const CLIENTS_MAX: u64 = 64;
const SPEEDUP_MAX: u64 = 3;

/// For how long a slow watcher does not read.
const SLOW_WATCH_PAUSE: &str = "5s";

/// A patient client waits for so many elections.
const PATIENCE: u64 = 6;

/// The loads that an adapter supports.
pub(super) struct Loads {
    /// A register shows a wrong read at once, and in a set no write hides one that was lost.
    register: Option<Value>,
    set: Option<Value>,
    /// It shows a snapshot that is merged into a state, instead of replacing it.
    removals: Option<Value>,
    /// Each run has one of these.
    others: Vec<Value>,
    pub(super) place: Place,
}

/// How much the clients of a run do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    /// Most of a cluster's CPU time is for its clients. Where messages are checked, fewer
    /// operations in more clusters show more.
    Light,
    Usual,
    /// A node is often in the middle of a write.
    Busy,
}

/// Where the nodes run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// raftq starts them.
    Own,
    /// They run already, on disks and CPUs of which nothing is known. They count as slow until
    /// their responses are measured.
    Running,
    /// Requests cross a real network, or even the API server of Kubernetes. Each timeout then costs
    /// a new connection, so they always count as slow.
    Remote,
}

impl Loads {
    /// `None` if it has several operations, and they make up no workload.
    pub(super) fn of(adapter: &Adapter) -> Option<Self> {
        let (removals, others) = (removals(adapter), Vec::new());
        let mut loads = Self { register: None, set: None, removals, others, place: Place::Own };
        let supported = workloads::ALL.iter().copied().filter(|workload| {
            workload.description().is_hunted && missing(adapter, *workload, &[]).is_empty()
        });
        for workload in supported {
            let load = |clients, rate, keys| load(adapter, workload, clients, rate, keys);
            match workload.description().name {
                // Calls on one register overlap, and a wrong value is read before the next write.
                name if name == Register.description().name => {
                    loads.register = Some(load(8, 160, 1));
                }
                name if name == Set.description().name => loads.set = Some(load(6, 100, 1)),
                _ => loads.others.push(load(2, 20, 2)),
            }
        }
        let has_any = loads.register.is_some()
            || loads.set.is_some()
            || loads.removals.is_some()
            || !loads.others.is_empty();
        (has_any || adapter.promises().len() < 2).then_some(loads)
    }

    /// The workloads beside registers and sets.
    pub(super) fn further_workloads(&self) -> impl Iterator<Item = String> {
        self.others.iter().filter_map(|it| it["workload"].as_str().map(Into::into))
    }

    /// The loads of the n-th run with pairs. Each node has readers, a patient client, and a
    /// watcher if the system has watches: any node may be the one in the situation.
    pub(super) fn of_pairs(
        &self,
        (number, needs_locks): (usize, bool),
        profile: &ClusterProfile,
        response_ms: Option<u64>,
    ) -> Value {
        let locks = self.others.iter().position(|it| needs_locks && it["workload"] == "lock");
        let usual = self.of_run(
            (locks.unwrap_or(number), Traffic::Light, true),
            profile.election_ms,
            response_ms,
        );
        let is_watch = |load: &&Value| load["workload"] == "watch";
        let usual = usual.as_array().into_iter().flatten().filter(|it| !is_watch(it));
        let mut watch = self.others.iter().find(is_watch).cloned();
        if let Some(load) = &mut watch {
            (load["watchers"], load["watch_for"]) = (profile.nodes.into(), "3s".into());
        }
        let mut register = self.register.clone();
        if let Some(load) = &mut register {
            let size = VALUE_SIZES[number % VALUE_SIZES.len()];
            load["value_size"] =
                size.filter(|_| profile.faults.contains(&Fault::LargeValues)).into();
            load["per_key"] = 20.into();
        }
        let patient = [register, watch].into_iter().flatten().map(|mut load| {
            (load["clients"], load["sticky"]) = (profile.nodes.into(), true.into());
            load["rate"] = (12 * ELECTION_MS / profile.election_ms.max(ELECTION_MS)).max(4).into();
            load["timeout"] = millis((PATIENCE * profile.election_ms).clamp(2000, 6000));
            load
        });
        let adjusted = |load: &Value| {
            let mut load = load.clone();
            if load["workload"] == Register.description().name && load["keys"] == 1 {
                (load["clients"], load["sticky"]) = ((2 * profile.nodes).into(), true.into());
                load["mix"] = json!({ "read": 2, "write": 1 });
            }
            load["rate"] = load["rate"].as_u64().map(|rate| (rate / 2).max(4)).into();
            load
        };
        usual.map(adjusted).chain(patient).collect()
    }

    /// The loads of the n-th run with moves.
    pub(super) fn of_run(
        &self,
        (number, traffic, has_snapshots): (usize, Traffic, bool),
        election_ms: u64,
        response_ms: Option<u64>,
    ) -> Value {
        let least_ms = match (self.place, response_ms) {
            (Place::Remote, _) | (Place::Running, None) => SLOWDOWN_MAX * ELECTION_MS,
            _ => 0,
        };
        let slow_ms = response_ms.filter(|ms| *ms > OVERLOADED_MS);
        let as_election = slow_ms.unwrap_or_default().saturating_mul(RESPONSES);
        let election_ms = election_ms.max(least_ms).max(as_election);
        let is_light = traffic == Traffic::Light;
        let slowed_to = |load: Option<&Value>, (least, most): (u64, u64)| {
            let mut load = load?.clone();
            let election_ms = election_ms.clamp(least * ELECTION_MS, most * ELECTION_MS);
            load["rate"] = (load["rate"].as_u64()? * ELECTION_MS / election_ms).into();
            Some(load)
        };
        let slowed =
            |load| slowed_to(load, if is_light { SLOWDOWN_LIGHT } else { (1, SLOWDOWN_MAX) });
        let is_busy = traffic == Traffic::Busy;
        let set = slowed(self.set.as_ref()).map(|set| if is_busy { busy_set() } else { set });
        let other = self.others.get(number % self.others.len().max(1));
        let removals = self.removals.as_ref().filter(|_| has_snapshots || other.is_none());
        // Only a removal in the short time in which a node is away shows anything.
        let removals = slowed_to(removals, (1, SLOWDOWN_MAX));
        let all = [slowed(self.register.as_ref()), set, slowed(other), removals];
        let all = all.into_iter().flatten();
        all.map(|mut load| {
            load["sticky"] = "half".into();
            // A leader that is cut off gets several rounds of calls before it is replaced.
            load["timeout"] = millis((election_ms / 30 * 10).clamp(150, 2000));
            load
        })
        .collect()
    }
}

fn load(
    adapter: &Adapter,
    workload: &'static dyn Workload,
    clients: u64,
    rate: u64,
    keys: u64,
) -> Value {
    let mix = workload.description().hunt_mix;
    let is_possible = !mix.is_empty() && missing(adapter, workload, mix).is_empty();
    let mix: Value = mix.iter().map(|(f, weight)| (f.word(), *weight)).collect();
    json!({
        "workload": workload.name(), "clients": clients, "rate": rate, "keys": keys,
        "mix": is_possible.then_some(mix),
    })
}

/// Gives a run few clients, or many. Only a set gets many: the time to check a register grows
/// steeply with the calls that overlap.
pub(super) fn draw_clients(loads: &mut Value, rng: &mut Rng) {
    let clients: u64 = 1 << rng.u32(..=CLIENTS_MAX.ilog2());
    for load in loads.as_array_mut().into_iter().flatten() {
        let Some((usual, rate)) = load["clients"].as_u64().zip(load["rate"].as_u64()) else {
            continue;
        };
        if load["workload"] == Set.description().name {
            let faster = (clients / usual).clamp(1, SPEEDUP_MAX);
            (load["clients"], load["rate"]) = (clients.into(), (rate * faster).into());
        } else if load["workload"] == Register.description().name {
            load["clients"] = usual.min(clients).into();
        }
    }
}

/// What the results call the runs of [`slow_down_watchers`].
pub(super) fn slow_watchers_label() -> String {
    label(WATCH_PAUSE.key, &SLOW_WATCH_PAUSE.into())
}

/// Lets half of the watchers stop reading. Their node notices that only when the socket is full, so
/// it gets about 4.5 MB of values meanwhile, more than the largest send buffer of Linux.
pub(super) fn slow_down_watchers(scenario: &mut Value) {
    // However short the episodes are, the first slow watch is completed.
    scenario["settle"] = SLOW_WATCH_PAUSE.into();
    let loads = scenario["load"].as_array_mut().into_iter().flatten();
    for load in loads.filter(|it| it["workload"] == "watch") {
        load[WATCH_PAUSE.key] = SLOW_WATCH_PAUSE.into();
        (load["value_size"], load["rate"]) = ("16KiB".into(), 100.into());
    }
}

fn busy_set() -> Value {
    json!({
        "workload": Set.description().name, "clients": 16, "rate": 400, "keys": 4, "per_key": 1500,
        "mix": { "add": 60, "read": 1 },
    })
}

/// A load whose keys are written or removed twice, and then left alone. No later write repairs a
/// replica that has missed a removal.
fn removals(adapter: &Adapter) -> Option<Value> {
    let mix = [(Function::Write, 1), (Function::Remove, 1)];
    missing(adapter, &Register, &mix).is_empty().then(|| {
        json!({
            "workload": Register.description().name, "clients": 2, "rate": 20, "keys": 8,
            "per_key": 2, "mix": { "write": 1, "remove": 1 },
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_system_gets_fewer_operations_except_for_the_writes_of_a_busy_run() {
        let loads = Loads::of(&Adapter::load("etcd").expect("built in")).expect("loads");
        let rates = |traffic, election_ms| -> Vec<Value> {
            let all = loads.of_run((0, traffic, false), election_ms, None);
            all.as_array().expect("a list").iter().map(|load| load["rate"].clone()).collect()
        };
        assert_eq!(rates(Traffic::Usual, 100), [160, 100, 20]);
        assert_eq!(rates(Traffic::Light, 100), [53, 33, 6]);
        assert_eq!(rates(Traffic::Usual, 1000), [80, 50, 10]);
        assert_eq!(rates(Traffic::Usual, 60_000), [32, 20, 4]);
        assert_eq!(rates(Traffic::Light, 60_000), [13, 8, 1]);
        assert_eq!(rates(Traffic::Busy, 1000), [80, 400, 10]);
    }

    #[test]
    fn a_set_gets_one_to_64_clients_and_a_register_no_more_than_usual() {
        let loads = Loads::of(&Adapter::load("etcd").expect("built in")).expect("loads");
        let draw = |seed| {
            let mut all = loads.of_run((0, Traffic::Usual, false), 100, None);
            draw_clients(&mut all, &mut Rng::with_seed(seed));
            [1, 0].map(|load| all[load]["clients"].as_u64().expect("a number"))
        };
        let drawn: std::collections::BTreeSet<_> = (0..100).map(draw).collect();
        assert_eq!(drawn, [[1, 1], [2, 2], [4, 4], [8, 8], [16, 8], [32, 8], [64, 8]].into());
    }

    #[test]
    fn rates_and_timeouts_follow_the_time_of_responses() {
        for (place, response_ms, rate, timeout) in [
            (Place::Own, None, 160, "150ms"),
            (Place::Own, Some(100), 160, "150ms"),
            (Place::Own, Some(120), 33, "800ms"),
            (Place::Own, Some(u64::MAX), 32, "2s"),
            (Place::Running, None, 32, "830ms"),
            (Place::Running, Some(5), 160, "150ms"),
            (Place::Remote, Some(5), 32, "830ms"),
        ] {
            let loads = Loads::of(&Adapter::load("etcd").expect("built in")).expect("loads");
            let first =
                &Loads { place, ..loads }.of_run((0, Traffic::Usual, false), 100, response_ms)[0];
            assert_eq!((&first["rate"], &first["timeout"]), (&rate.into(), &timeout.into()));
        }
    }
}
