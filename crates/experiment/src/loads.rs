//! The clients of an experiment: starts them, measures their rate, and collects their histories.

use crate::Experiment;
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::time::Nanos;
use raftq_core::rules::table::steps::{Steps, without_round};
use raftq_harness::adapter::{Adapter, EarlierData, Preflight};
use raftq_harness::clients::{
    self, Barrier, Counts, Gate, HistoryWriter, Load, Plan, Sessions, SlowWatches, Sticky,
};
use raftq_harness::cluster::Cluster;
use raftq_harness::history::{Function, Header, VERSION};
use raftq_harness::system::{Extra, Operation, Promise};
use raftq_harness::workloads::register::WrittenOnce;
use raftq_harness::workloads::watch::WATCH_PAUSE;
use raftq_harness::workloads::{Keys, Workload};
use raftq_results::directory::{HISTORY, HISTORY_ONCE, numbered_history};
use raftq_scenario::Load as Spec;
use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

/// Interval over which the operation rate is measured.
const SPAN: Nanos = Nanos::from_secs(1);

/// Time limit for the final reads if the system has not answered a single call.
const MUTE: Duration = Duration::from_secs(2);

/// The shortest time for which a request is tried before the run.
const PREFLIGHT_MIN: Duration = Duration::from_secs(5);

/// The writes per second to each node, of the keys that are written once.
const ONCE_RATE: u32 = 10;

/// All running loads. Dropping it stops them.
pub(crate) struct Loads {
    running: Vec<Running>,
    /// How long a replica may be behind.
    lasting: Duration,
    /// When calls were last counted, and how many had been answered by then.
    counted: Cell<(Nanos, u64)>,
    rate: Cell<u64>,
}

/// A running load and its history file.
struct Running {
    workload: &'static dyn Workload,
    load: Load,
    slow_watches: SlowWatches,
    value_size: usize,
    timeout: Duration,
    writer: HistoryWriter,
    path: PathBuf,
}

/// The result of a load.
pub(crate) struct LoadResults {
    pub(crate) workload: &'static dyn Workload,
    pub(crate) counts: Counts,
    pub(crate) history: PathBuf,
    pub(crate) keys: Arc<Keys>,
    /// Why the final reads are incomplete, if they are.
    pub(crate) unread: Option<String>,
    slow_watches: SlowWatches,
    /// Set if its final reads may have been stale.
    barrier: Option<BarrierPlan>,
}

/// How the final reads of a load are repeated behind a barrier.
#[derive(Clone, Copy)]
struct BarrierPlan {
    process: u64,
    value_size: usize,
    timeout: Duration,
    limit: Duration,
    lasting: Duration,
}

impl LoadResults {
    /// Says so if watches were to be slow, and no such watch has been answered.
    pub(crate) fn missing_slow_watch(&self) -> Option<String> {
        let why = "`watch_pause` had no effect: no slow watch was completed; shorten it and \
                   `watch_for`, or let the run last longer";
        self.slow_watches.are_missing().then(|| why.into())
    }

    /// Adds final reads that are current, if the others may have been stale. If the
    /// run `is_decided`, that is not tried for long.
    pub(crate) fn read_behind_barrier(
        &self,
        cluster: &Cluster,
        sessions: &Sessions,
        epoch: Duration,
        is_decided: bool,
    ) -> Result<(), Error> {
        let Some(BarrierPlan { process, value_size, timeout, limit, lasting }) = self.barrier
        else {
            return Ok(());
        };
        let names: Vec<String> = cluster.places().iter().map(|p| p.name.clone()).collect();
        let netns = cluster.clients().path();
        let barrier = Barrier {
            workload: self.workload,
            calls: self.workload.final_calls(&self.keys),
            sessions: &clients::padded(sessions, value_size),
            from: clients::From { netns: Some(&netns), nodes: &names, epoch, timeout },
            process,
            limit: if is_decided { MUTE } else { limit },
            lasting,
        };
        barrier.read_into(&self.history)
    }
}

/// Path of the history of load `i`.
pub(crate) fn path(run: &Experiment, i: usize) -> PathBuf {
    run.directory.join(match run.scenario.loads.len() {
        loads if i == loads => HISTORY_ONCE.to_owned(),
        1 => HISTORY.to_owned(),
        _ => numbered_history(i + 1),
    })
}

/// Returns the function that opens client sessions with a cluster's nodes.
pub(crate) fn sessions(cluster: &Arc<Cluster>) -> Sessions {
    let (adapter, places) = (cluster.adapter().clone(), cluster.places().to_vec());
    Arc::new(move |node| adapter.session(&places, node))
}

impl Loads {
    /// Tries the adapter, and starts all loads of the scenario.
    pub(crate) fn start(
        run: &Experiment,
        cluster: &Cluster,
        sessions: &Sessions,
        gate: &Gate,
        least_timeout: Nanos,
        epoch: Duration,
    ) -> Result<Self, Error> {
        let lasting = run.adapter.recovers_within().max(run.scenario.recovers_within.into());
        let run_id: String = match preflight(run, cluster, lasting.max(PREFLIGHT_MIN))? {
            EarlierData::Absent => String::new(),
            EarlierData::Unknown => std::iter::repeat_with(fastrand::lowercase).take(5).collect(),
        };
        let (mut running, once) = (Vec::new(), written_once(run, cluster));
        let serving = Arc::default();
        for (i, spec) in run.scenario.loads.iter().chain(&once).enumerate() {
            let path = path(run, i);
            let header = Header {
                raftq_history: VERSION,
                doubts: [].into(),
                workload: spec.workload.name(),
                promises: run.adapter.promises(),
                isolation: run
                    .adapter
                    .isolation()
                    .filter(|_| spec.workload.description().has_transactions),
                seed: run.scenario.seed,
            };
            let writer = HistoryWriter::create(&path, &header)?;
            let seed = run.scenario.seed.wrapping_add(i as u64);
            let earlier = run.scenario.loads[..i]
                .iter()
                .filter(|it| it.workload.name() == spec.workload.name());
            let plan = plan(spec, earlier.count(), cluster, gate, &serving, seed, epoch);
            let timeout = spec.timeout.max(least_timeout).into();
            let plan =
                Plan { timeout, backs_off: run.running.is_some(), run_id: run_id.clone(), ..plan };
            let workload = plan.workload;
            if plan.earlier > 0 && workload.description().is_exclusive {
                let name = workload.name();
                return Err(Error::input(format!("this adapter allows only one load of `{name}`")));
            }
            let value_size = spec.value_size as usize;
            let pause =
                Duration::from_nanos(spec.settings.get(WATCH_PAUSE.key).map_or(0, |it| *it));
            if !pause.is_zero() && !cluster.adapter().streams_watches() {
                return Err(Error::input("`watch_pause` needs an adapter that watches by HTTP"));
            }
            let slow_watches = SlowWatches::new(pause);
            let own = slow_watches.sessions(clients::padded(sessions, value_size));
            let load = Load::start(plan, own, writer.recorder())?;
            running.push(Running {
                workload,
                load,
                slow_watches,
                value_size,
                timeout,
                writer,
                path,
            });
        }
        Ok(Self { running, lasting, counted: Cell::new((Nanos::ZERO, 0)), rate: Cell::new(0) })
    }

    /// Whether each load has had an answer.
    pub(crate) fn are_answered(&self) -> bool {
        self.running.iter().all(|one| one.load.answered() > 0)
    }

    /// Calls answered per second in the last measured interval.
    pub(crate) fn rate(&self, now: Nanos) -> u64 {
        let answered = self.running.iter().map(|one| one.load.answered()).sum::<u64>();
        let (then, before) = self.counted.get();
        let span = now.saturating_sub(then);
        if span >= SPAN {
            // The first span began at the boot of the machine, so it gives no rate.
            if then > Nanos::ZERO {
                let calls = answered.saturating_sub(before);
                self.rate.set(calls.saturating_mul(1_000_000_000) / span.0);
            }
            self.counted.set((now, answered));
        }
        self.rate.get()
    }

    /// The error, if a history can no longer be written.
    pub(crate) fn failure(&self) -> Option<Error> {
        let failed = self.running.iter().find_map(|one| one.writer.failure())?;
        let help = "free space on that disk, or choose a directory on another one with --out";
        Some(Error::new(format!("{failed}; nothing was judged: {help}")))
    }

    /// Stops the clients, reads all their keys a last time, and closes the histories. A run that
    /// `is_violated` already does not wait until stale reads are current.
    pub(crate) fn end(
        self,
        cluster: &Cluster,
        sessions: &Sessions,
        epoch: Duration,
        limit: Duration,
        is_violated: bool,
    ) -> Result<Vec<LoadResults>, Error> {
        let names: Vec<String> = cluster.places().iter().map(|p| p.name.clone()).collect();
        let netns = cluster.clients().path();
        let mut ended = Vec::new();
        // All stop first. One that went on while the others are read would add ever more keys.
        let stop = |Running { workload, load, slow_watches, value_size, timeout, writer, path }| {
            (workload, load.stop(), slow_watches, value_size, timeout, writer, path)
        };
        let all: Vec<_> = self.running.into_iter().map(stop).collect();
        for (workload, stopped, slow_watches, value_size, timeout, writer, path) in all {
            let from = clients::From { netns: Some(&netns), nodes: &names, epoch, timeout };
            let sessions = &clients::padded(sessions, value_size);
            let recorder = writer.recorder();
            let (keys, process) = (&stopped.keys, stopped.process);
            // A system that never answered is asked again, but not for long.
            let mute = stopped.counts.totals()[0] == 0;
            let limit = if mute { limit.min(MUTE) } else { limit };
            // Unless the run is in a hurry, each node gets the time for one read.
            let each = timeout.saturating_mul(u32::try_from(names.len()).unwrap_or(u32::MAX));
            let limit = if limit > MUTE { limit.max(each) } else { limit };
            let read = if path.ends_with(HISTORY_ONCE) {
                // Its many keys are read only behind the barrier.
                Ok(true)
            } else {
                clients::read_back(workload, keys, sessions, &recorder, from, process, limit)
            };
            drop(recorder);
            writer.finish()?;
            let is_marked = matches!(read, Ok(true));
            let has_time = limit > MUTE && !is_violated;
            let is_stale = read.is_ok() && needs_barrier(cluster.adapter(), workload, is_marked);
            let plan = BarrierPlan { process, value_size, timeout, limit, lasting: self.lasting };
            let unread = read.err().map(|e| e.to_string());
            ended.push(LoadResults {
                workload,
                counts: stopped.counts,
                keys: stopped.keys,
                history: path,
                unread,
                slow_watches,
                barrier: (has_time && is_stale).then_some(plan),
            });
        }
        Ok(ended)
    }
}

/// Shows that the requests of the loads have their effect.
fn preflight(run: &Experiment, cluster: &Cluster, limit: Duration) -> Result<EarlierData, Error> {
    let (adapter, loads) = (cluster.adapter(), &run.scenario.loads);
    let operations = |spec: &Spec| {
        spec.workload.for_extras(|it| adapter.has(it)).operations(&mix(spec, adapter))
    };
    let preflight = Preflight {
        adapter,
        nodes: cluster.places(),
        leader: cluster.roles().leader().map_or(0, |(node, _)| node),
        used: loads.iter().flat_map(operations).collect(),
        compares_replicas: run.wants(CheckName::Replicas),
        is_new: run.running.is_none() && !loads.is_empty(),
        limit: loads.iter().map(|spec| spec.timeout.into()).fold(limit, Duration::max),
    };
    cluster.clients().inside(|| preflight.run())?
}

/// Whether the final reads of a workload may be stale, by the adapter or because a response
/// `is_marked` so, and a later write shows that a node has caught up.
fn needs_barrier(adapter: &Adapter, workload: &dyn Workload, is_marked: bool) -> bool {
    let promises = adapter.promises();
    let is_stale = |it| is_marked || promises.get(&it) == Some(&Promise::Stale);
    Promise::orders_changes(&promises) && workload.operations(&[]).into_iter().any(is_stale)
}

/// One more load, if a lost write could be overwritten before a current read sees that. It has a
/// client at each node, so that a leader that is cut off gets writes, too.
fn written_once(run: &Experiment, cluster: &Cluster) -> Option<Spec> {
    let (adapter, loads) = (cluster.adapter(), &run.scenario.loads);
    let overwrites = |spec: &&Spec| {
        let operations = spec.workload.operations(&[]);
        [Operation::Read, Operation::Write].iter().all(|it| operations.contains(it))
    };
    let (first, clients) = (loads.iter().find(overwrites)?, u32::try_from(cluster.size()).ok()?);
    let is_stale = needs_barrier(adapter, &WrittenOnce, adapter.may_be_stale(Operation::Read));
    (is_stale && run.wants(CheckName::Durable)).then(|| Spec {
        workload: &WrittenOnce,
        clients,
        rate: Some(first.rate.unwrap_or(u32::MAX).clamp(clients, clients * ONCE_RATE)),
        mix: Vec::new(),
        think: Nanos::ZERO,
        sticky: Sticky::All,
        value_size: 0,
        ..first.clone()
    })
}

/// The weights of a load. If the scenario sets none, calls that the system does not have are left
/// out.
fn mix(spec: &Spec, adapter: &Adapter) -> Vec<(Function, u32)> {
    if !spec.mix.is_empty() {
        return spec.mix.clone();
    }
    let own = spec.workload.for_extras(|it| adapter.has(it)).description().mix.iter().copied();
    own.filter(|&one| missing(adapter, spec.workload, &[one]).is_empty()).collect()
}

/// The names of the functions that the clients of these loads call.
#[must_use]
pub fn functions(loads: &[Spec], adapter: &Adapter) -> Vec<String> {
    let called = loads.iter().flat_map(|spec| mix(spec, adapter)).filter(|(_, weight)| *weight > 0);
    let mut names: Vec<String> = called.map(|(function, _)| function.word().into()).collect();
    names.sort();
    names.dedup();
    names
}

/// Says of each step that has to change the load, and has not, why that is.
pub(crate) fn steps_without_effect(steps: &Steps, gate: &Gate) -> Vec<String> {
    let followed = gate.followed_steps();
    let why = |index: &usize| {
        let name = &steps.all[*index].name;
        let rounds = followed.iter().filter(|(at, _)| without_round(&steps.all[**at].name) == name);
        let why = match rounds.map(|(_, is_followed)| *is_followed).max() {
            _ if !steps.changes_load(*index) => "no step has waited while its load applied",
            Some(false) => "no client has made such a call meanwhile; check `mix` and `rate`",
            // Steps that were ended early have their gap.
            Some(true) | None => return None,
        };
        Some(format!("the step `{name}` had no effect: {why}"))
    };
    steps.required_loads.iter().filter_map(why).collect()
}

/// Says what a load needs, if the adapter does not have it.
pub fn check_offered(adapter: &Adapter, load: &Spec) -> Result<(), String> {
    let missing = missing(adapter, load.workload, &load.mix).join(", ");
    if missing.is_empty() {
        return Ok(());
    }
    let (workload, name) = (load.workload, adapter.name());
    let why = format!(
        "the workload {workload:?} needs {missing}, which the adapter {name} does not offer"
    );
    Err(why.to_lowercase())
}

/// The operations that a workload needs, and the adapter does not have.
pub fn missing(
    adapter: &Adapter,
    workload: &'static dyn Workload,
    mix: &[(Function, u32)],
) -> Vec<&'static str> {
    let (offers, workload) = (adapter.promises(), workload.for_extras(|it| adapter.has(it)));
    let operations = workload.operations(mix).into_iter().filter(|one| !offers.contains_key(one));
    let extras = workload.extras(mix).into_iter().filter(|one| !adapter.has(*one));
    operations.map(Operation::word).chain(extras.map(Extra::word)).collect()
}

/// The operations and extras that a workload needs for these weights.
pub fn needed(workload: &dyn Workload, mix: &[(Function, u32)]) -> Vec<&'static str> {
    let operations = workload.operations(mix).into_iter().map(Operation::word);
    operations.chain(workload.extras(mix).into_iter().map(Extra::word)).collect()
}

fn plan(
    spec: &Spec,
    earlier: usize,
    cluster: &Cluster,
    gate: &Gate,
    serving: &Arc<AtomicUsize>,
    seed: u64,
    epoch: Duration,
) -> Plan {
    Plan {
        workload: spec.workload.for_extras(|it| cluster.adapter().has(it)),
        earlier,
        run_id: String::new(),
        clients: spec.clients as usize,
        rate: spec.rate,
        keys: spec.keys as usize,
        skew: spec.skew,
        mix: mix(spec, cluster.adapter()),
        think: spec.think.into(),
        timeout: spec.timeout.into(),
        backs_off: false,
        settings: spec.settings.clone(),
        sticky: spec.sticky,
        per_key: u64::from(spec.per_key),
        seed,
        epoch,
        gate: gate.clone(),
        serving: Arc::clone(serving),
        netns: Some(cluster.loads_apart().map_or(cluster.clients(), |apart| apart.0).path()),
        nodes: cluster.places().iter().map(|place| place.name.clone()).collect(),
    }
}
