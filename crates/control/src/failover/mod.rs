//! Measures how long each fault is felt. The main thread reports faults and elections, one thread
//! samples the members, and another one calls the user's application.
//!
//! ```text
//! tracker   which fault a step of a failover belongs to
//! members   the leader, and the members that follow it
//! probe     the outages of the application; request: one call of it
//! ```

mod members;
mod probe;
mod request;
mod tracker;

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use members::{Change, Sample};
use probe::Prober;
use raftq_attach::attached::Attached;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_controller::quorum::disturbs;
use raftq_core::engine::SeenTransition;
use raftq_core::observe::{Role, Transition};
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Rule;
use raftq_core::rules::{Probe, Table};
use raftq_datapath::monitor::counts::Tally;
use raftq_harness::process::leave_signals_to_others;
use raftq_kernel::process::capabilities::{NONE, limit_thread};
use raftq_nemesis::host::{Host, Views};
use raftq_results::event::Happened;
use raftq_results::failover::Failovers;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;
use tracker::Tracker;

pub use tracker::Writes;

/// How often the members are sampled.
const EVERY: Duration = Duration::from_millis(25);

/// The longest wait for a new leader, and for the members and the application after the faults.
pub const WAIT_MAX: Nanos = Nanos::from_secs(60);

/// What `raftq cut` does beyond its rule. It always waits until the members are back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// It lasts as long as its rule.
    Exact,
    /// It lasts this long, or else until a leader that it cuts off is replaced and the
    /// application answers.
    AtLeast(Nanos),
}

/// The state of the application during a cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probed {
    /// It answers, its limit has passed, or there is no probe.
    Decided,
    Down,
    /// Its last answer is from before the election.
    Outdated,
}

/// Watches the cluster and the application. Dropping it ends its threads.
#[derive(Debug)]
pub struct FailoverWatch {
    pub(super) cut: Option<Cut>,
    prober: Option<Prober>,
    tracker: Arc<Mutex<Tracker>>,
    /// The start of the rules' clock.
    start: OnceLock<Nanos>,
    sampling: OnceLock<Sampling>,
}

/// The thread that samples the members. Dropping it ends the thread, after a last sample.
#[derive(Debug)]
struct Sampling(Option<(Sender<()>, JoinHandle<()>)>);

impl FailoverWatch {
    /// Starts the probe in a network namespace. Fails unless it succeeds now, before any fault.
    pub fn start(
        probe: Option<&Probe>,
        netns: Option<&Path>,
        cut: Option<Cut>,
    ) -> Result<Self, Error> {
        let prober = probe.map(|probe| Prober::start(probe, netns)).transpose()?;
        let (tracker, start, sampling) = Default::default();
        Ok(Self { cut, prober, tracker, start, sampling })
    }

    /// The rules' clock has started.
    pub(super) fn begin(&self, attached: &Attached, host: Option<&Host>) -> Result<(), Error> {
        let (table, start) = (&attached.table, *self.start.get_or_init(|| attached.start));
        let nodes = table.members().iter().enumerate();
        let nodes = nodes.map(|(i, it)| (it.name.clone(), table.optional_nodes >> i & 1 == 1));
        *lock(&self.tracker) = Tracker::new(nodes.collect());
        self.prober.iter().for_each(Prober::reset);
        let tally = attached.watcher.as_ref().map(|it| Arc::clone(it.tally()));
        let (views, nodes) = (host.and_then(Host::views), table.members().len());
        if tally.is_none() && views.is_none() {
            return Ok(());
        }
        let tracker = Arc::clone(&self.tracker);
        let look = move || {
            let t = clock::now_ns().saturating_sub(start);
            let all = (0..nodes).map(|node| sample(node, tally.as_deref(), views.as_ref(), start));
            let samples = all.collect();
            lock(&tracker).observe(t, samples);
        };
        // The first fault may begin at once.
        look();
        let (alive, over) = bounded::<()>(0);
        let thread = Builder::new().name("raftq-failover".into()).spawn(move || {
            leave_signals_to_others();
            limit_thread(NONE, None);
            while over.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                look();
            }
            look();
        });
        let thread = thread.map_err(|e| Error::new(format!("cannot start a thread ({e})")))?;
        self.sampling.get_or_init(|| Sampling(Some((alive, thread))));
        Ok(())
    }

    /// A rule has become active.
    pub(super) fn activated(&self, t: Nanos, rule: &Rule, table: &Table) {
        if !disturbs(rule) {
            return;
        }
        let ends = rule.links.iter().map(|link| <[NodeId; 2]>::from(link.ends(table.nodes.len())));
        let in_all = |node: &NodeId| ends.clone().all(|ends| ends.contains(node));
        let common = ends.clone().take(1).flatten().filter(in_all);
        let nodes = common.map(|node| table.nodes[usize::from(node.0)].name.clone()).collect();
        lock(&self.tracker).begin(t, &rule.name, nodes, true);
    }

    /// Another action has ended the fault of a rule on one node.
    pub(super) fn ended_early(&self, t: Nanos, rule: &str, node: String) {
        lock(&self.tracker).ended_early(t, rule, node);
    }

    /// Takes in an event of the run.
    pub(super) fn see(&self, happened: &Happened) {
        lock(&self.tracker).see(happened);
    }

    /// A message has shown an election, or a leader.
    pub(super) fn on_transition(
        &self,
        &SeenTransition { at, transition, watched, .. }: &SeenTransition,
    ) {
        match transition {
            Transition::LeaderElected { node, term } => {
                lock(&self.tracker).leads(at, usize::from(node.0), term, watched);
            }
            Transition::ElectionStarted { .. } => lock(&self.tracker).note(at, [Change::Noticed]),
            Transition::TermChange { .. } | Transition::FirstEntry { .. } => {}
        }
    }

    /// All faults that were left have ended at this time of the rules' clock.
    pub fn healed(&self, t: Nanos) {
        lock(&self.tracker).heal(t);
    }

    /// The name and the start of the first fault, while it lasts.
    pub(super) fn first_fault(&self) -> Option<(String, Nanos)> {
        let tracker = lock(&self.tracker);
        tracker.faults.first().filter(|it| it.end.is_none()).map(|it| (it.name.clone(), it.start))
    }

    /// The leader that the first fault has hit, as long as no other was elected.
    pub(super) fn unreplaced_leader(&self) -> Option<String> {
        lock(&self.tracker).unreplaced_leader().map(str::to_owned)
    }

    /// The limit of the application's downtime.
    pub(super) fn max_downtime(&self) -> Option<Nanos> {
        self.prober.as_ref()?.limit()
    }

    /// That limit, if it has passed.
    pub(super) fn passed_max_downtime(&self) -> Option<Nanos> {
        self.prober.as_ref().filter(|it| it.has_passed_limit())?.limit()
    }

    /// What the probe has seen of the first fault so far.
    pub(super) fn application(&self) -> Probed {
        let Some(prober) = self.prober.as_ref().filter(|it| !it.has_passed_limit()) else {
            return Probed::Decided;
        };
        let elected = lock(&self.tracker).first_election().zip(self.start.get());
        if prober.is_down() {
            Probed::Down
        } else if elected.is_some_and(|(t, start)| !prober.has_succeeded_since(*start + t)) {
            Probed::Outdated
        } else {
            Probed::Decided
        }
    }

    /// The members that are not back, if they are waited for.
    pub(super) fn missing(&self) -> Vec<String> {
        let waits = self.cut.is_some() || self.prober.is_some();
        if waits { lock(&self.tracker).missing() } else { Vec::new() }
    }

    /// Whether a member is not yet seen to be back.
    #[must_use]
    pub fn awaits_members(&self) -> bool {
        !self.missing().is_empty()
    }

    /// Whether the application has not answered since this time of the host's clock, and is still
    /// waited for. That is long enough to exceed the limit of its downtime.
    #[must_use]
    pub fn awaits_application(&self, since: Nanos) -> bool {
        self.prober.as_ref().is_some_and(|prober| {
            let limit = prober.limit().unwrap_or_default() + WAIT_MAX;
            !prober.has_succeeded_since(since) && clock::now_ns() < since + limit
        })
    }

    /// Ends the measurements, and returns them.
    #[must_use]
    pub fn finish(mut self, writes: Option<&Writes>) -> Failovers {
        drop(self.sampling.take());
        let Some(&start) = self.start.get() else { return Failovers::default() };
        let application = self.prober.take().map(|prober| prober.finish(start));
        let tracker = lock(&self.tracker);
        if !tracker.knows_leader() && writes.is_none() && application.is_none() {
            return Failovers::default();
        }
        let outages = application.as_ref().map(|it| &it.outages[..]);
        let faults = tracker.rows(clock::now_ns().saturating_sub(start), writes, outages);
        let mut all = Failovers { faults, left_out: tracker.left_out, application };
        tracker.mark_unrecovered(&mut all);
        all
    }
}

impl Drop for Sampling {
    fn drop(&mut self) {
        if let Some((alive, thread)) = self.0.take() {
            drop(alive);
            let _ = thread.join();
        }
    }
}

fn sample(node: usize, tally: Option<&Tally>, views: Option<&Views>, start: Nanos) -> Sample {
    let (role, term, messages) = tally.map_or_default(|it| it.node(NodeId::at(node)));
    let view = views.map(|views| views(node));
    let is_removed = matches!(view, Some(None));
    let status =
        view.flatten().and_then(|it| Some((Nanos::from(it.at).saturating_sub(start), it.status?)));
    Sample { is_removed, status, messages, term, leads: role == Role::Leader }
}

fn lock(tracker: &Mutex<Tracker>) -> MutexGuard<'_, Tracker> {
    tracker.lock().unwrap_or_else(PoisonError::into_inner)
}
