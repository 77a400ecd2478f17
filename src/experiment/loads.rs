//! The clients of an experiment: starts them, measures their rate, and collects their histories.

use crate::experiment::Experiment;
use crate::scenario::Load as Spec;
use crate::time::Nanos;
use raftq_common::Error;
use raftq_harness::adapter::Adapter;
use raftq_harness::clients::{self, Counts, HistoryWriter, Load, Plan, Sessions};
use raftq_harness::cluster::Cluster;
use raftq_harness::history::{Function, Header, VERSION};
use raftq_harness::system::{Extra, Operation};
use raftq_harness::workloads::{Keys, Workload};
use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Interval over which the operation rate is measured.
const SPAN: Nanos = Nanos::from_secs(1);

/// Time limit for the final reads if the system has not answered a single call.
const MUTE: Duration = Duration::from_secs(2);

/// All running loads. Dropping it stops them.
pub(crate) struct Loads {
    running: Vec<Running>,
    /// When calls were last counted, and how many had been answered by then.
    counted: Cell<(Nanos, u64)>,
    rate: Cell<u64>,
}

/// A running load and its history file.
struct Running {
    workload: &'static dyn Workload,
    load: Load,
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
}

/// Path of the history of load `i`.
pub(crate) fn path(run: &Experiment, i: usize) -> PathBuf {
    run.directory.join(match run.scenario.loads.len() {
        1 => "history.jsonl".to_owned(),
        _ => format!("history-{}.jsonl", i + 1),
    })
}

/// Returns the function that opens client sessions with a cluster's nodes.
pub(crate) fn sessions(cluster: &Arc<Cluster>) -> Sessions {
    let (adapter, places) = (cluster.adapter().clone(), cluster.places().to_vec());
    Arc::new(move |node| adapter.session(&places, node))
}

impl Loads {
    /// Starts all loads of the scenario.
    pub(crate) fn start(
        run: &Experiment,
        cluster: &Cluster,
        sessions: &Sessions,
        epoch: Duration,
    ) -> Result<Self, Error> {
        let mut running = Vec::new();
        for (i, spec) in run.scenario.loads.iter().enumerate() {
            let path = path(run, i);
            let header = Header {
                raftq_history: VERSION,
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
            let plan = plan(spec, earlier.count(), cluster, seed, epoch);
            let workload = plan.workload;
            if plan.earlier > 0 && workload.description().is_exclusive {
                let name = workload.name();
                return Err(Error::input(format!("this adapter allows only one load of `{name}`")));
            }
            let value_size = spec.value_size as usize;
            let load = Load::start(plan, clients::padded(sessions, value_size), writer.recorder())?;
            let timeout = spec.timeout.into();
            running.push(Running { workload, load, value_size, timeout, writer, path });
        }
        Ok(Self { running, counted: Cell::new((Nanos::ZERO, 0)), rate: Cell::new(0) })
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

    /// Stops the clients, reads all their keys a last time, and closes the histories.
    pub(crate) fn end(
        self,
        cluster: &Cluster,
        sessions: &Sessions,
        epoch: Duration,
        limit: Duration,
    ) -> Result<Vec<LoadResults>, Error> {
        let names: Vec<String> = cluster.places().iter().map(|p| p.name.clone()).collect();
        let netns = cluster.clients().path();
        let mut ended = Vec::new();
        for Running { workload, load, value_size, timeout, writer, path } in self.running {
            let from = clients::From { netns: Some(&netns), nodes: &names, epoch, timeout };
            let sessions = &clients::padded(sessions, value_size);
            let stopped = load.stop();
            let recorder = writer.recorder();
            let (keys, process) = (&stopped.keys, stopped.process);
            // A system that never answered is asked again, but not for long.
            let mute = stopped.counts.totals()[0] == 0;
            let limit = if mute { limit.min(MUTE) } else { limit };
            // Unless the run is in a hurry, each node gets the time for one read.
            let each = timeout.saturating_mul(u32::try_from(names.len()).unwrap_or(u32::MAX));
            let limit = if limit > MUTE { limit.max(each) } else { limit };
            let read =
                clients::read_back(workload, keys, sessions, &recorder, from, process, limit);
            drop(recorder);
            writer.finish()?;
            let unread = read.err().map(|e| e.to_string());
            ended.push(LoadResults {
                workload,
                counts: stopped.counts,
                keys: stopped.keys,
                history: path,
                unread,
            });
        }
        Ok(ended)
    }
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

/// The operations that a workload needs, and the adapter does not have.
pub(crate) fn missing(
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
pub(crate) fn needed(workload: &dyn Workload, mix: &[(Function, u32)]) -> Vec<&'static str> {
    let operations = workload.operations(mix).into_iter().map(Operation::word);
    operations.chain(workload.extras(mix).into_iter().map(Extra::word)).collect()
}

fn plan(spec: &Spec, earlier: usize, cluster: &Cluster, seed: u64, epoch: Duration) -> Plan {
    Plan {
        workload: spec.workload.for_extras(|it| cluster.adapter().has(it)),
        earlier,
        clients: spec.clients as usize,
        rate: spec.rate,
        keys: spec.keys as usize,
        skew: spec.skew,
        mix: mix(spec, cluster.adapter()),
        think: spec.think.into(),
        timeout: spec.timeout.into(),
        settings: spec.settings.clone(),
        sticky: spec.sticky,
        per_key: u64::from(spec.per_key),
        seed,
        epoch,
        netns: Some(cluster.loads_apart().map_or(cluster.clients(), |apart| apart.0).path()),
        nodes: cluster.places().iter().map(|place| place.name.clone()).collect(),
    }
}
