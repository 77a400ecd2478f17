//! The steady state of a running cluster: raftq records it before the first fault, and waits for it
//! before further faults and at the end.
//!
//! ```text
//! health   the members at one moment, and which faults they can afford
//! voters   the cluster's own list of members
//! lag      the members that are behind
//! groups   which of many Raft groups have a leader
//! commits  whether the cluster commits
//! polling  one request at each node, again and again
//! ```

mod commits;
mod groups;
mod health;
mod lag;
mod polling;
mod voters;

use crate::discovered::Found;
use crate::permission::FaultFlags;
use groups::Groups;
use health::{BEHIND, Health, NodeHealth};
use lag::Lag;
use polling::Polling;
use raftq_common::Error;
use raftq_common::clock::{Deadline, now, pause, since};
use raftq_common::text::shown;
use raftq_core::membership::NodeBits;
use raftq_core::rules::Table;
use raftq_core::rules::table::Node;
use raftq_discover::listening;
use raftq_harness::adapter::{HealthReport, Inspector, LeaderSource};
use raftq_results::gap::{Gap, Missing};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use voters::{VoterWatch, Voters};

pub use commits::ReportedCommits;

/// The pause between two requests for what the cluster finds wrong.
const HEALTH_EVERY: Duration = Duration::from_secs(1);

/// How long a closed port or a missing node has to last before the first fault to count.
const LASTING: Duration = Duration::from_secs(3);

/// The same for other problems, and how long raftq waits at the end after Ctrl-C.
const ELECTION: Duration = Duration::from_secs(10);

/// The longest pause between two retransmissions of TCP (Linux, `TCP_RTO_MAX`).
const BACKOFF_MAX: Duration = Duration::from_secs(120);

/// How long raftq waits at the end without saying so, and after a signal.
const BRIEFLY: Duration = Duration::from_secs(2);

const CLOSED: &str = "does not listen for its peers";
const UNHEARD: &str = "does not reach the leader, or has another data directory";

const STEP: Duration = Duration::from_millis(20);

/// What raftq says if rules need the steady state, and the nodes cannot be asked.
const UNKNOWN: &str = "raftq cannot ask the nodes for their status, so it does not know \
                           whether all members are up, before the faults and after them; --adapter \
                           NAME --attach URL says how to ask them";

/// The same if an adapter has tried.
#[must_use]
pub fn unanswered(found: &Found) -> String {
    let why = found.view(0).why;
    let why = if why.is_empty() { "the adapter reads no role" } else { &why };
    format!(
        "raftq cannot ask the nodes for their status ({}), so it does not know whether all members \
         are up, before the faults and after them",
        shown(why)
    )
}

/// The state of a running cluster before the first fault.
#[derive(Debug)]
pub struct SteadyState {
    found: Arc<Found>,
    /// `None` if the list of members cannot be read. Then each node counts as a voter.
    watch: Option<VoterWatch>,
    /// What the user has to know about requests that were given up.
    unread: Vec<String>,
    /// What each node finds wrong with the cluster, if that can be read.
    problems: Option<Polling<HealthReport>>,
    /// How many nodes have reported that before the first fault.
    reporters: usize,
    quorum: OnceLock<Polling<()>>,
    lag: Mutex<Lag>,
    groups: Mutex<Groups>,
    /// The nodes that cannot be asked, and whose peer port was closed when raftq last looked.
    closed: Mutex<NodeBits>,
    recorded: Health,
}

impl SteadyState {
    /// Looks at the cluster. `None` if its nodes report no status.
    pub(crate) fn record(found: &Arc<Found>) -> Result<Option<Arc<Self>>, Error> {
        let adapter = found.adapter();
        if adapter.leader_source() != Some(LeaderSource::Status) || found.await_status().is_err() {
            return Ok(None);
        }
        let watch = adapter.lists_members().then(|| VoterWatch::start(found)).transpose()?;
        let problems = || Polling::start(found, HEALTH_EVERY, Inspector::health);
        let problems = adapter.asks_for_health().then(problems).transpose()?;
        let (found, began) = (Arc::clone(found), now());
        let (unread, reporters, quorum, lag, groups, closed, recorded) = Default::default();
        let mut state = Self {
            found,
            watch,
            unread,
            problems,
            reporters,
            quorum,
            lag,
            groups,
            closed,
            recorded,
        };
        loop {
            state.found.check_one_cluster()?;
            state.look_at_ports();
            let responses = state.problems.as_ref().map_or_default(Polling::responses);
            let mut health = state.health(Duration::ZERO);
            let is_gone = |node| state.found.view(node).is_unreachable;
            // On a busy host, single requests time out.
            for (node, before) in state.recorded.nodes.iter().enumerate() {
                health.nodes[node]
                    .problem
                    .take_if(|it| before.problem.is_none() && !is_gone(node) && *it != UNHEARD);
            }
            health.leader = health.leader.or(state.recorded.leader);
            let is_whole = health.nodes_where(|it| it.problem.is_some()) == 0
                && health.absent.is_empty()
                && health.problems.is_empty()
                && responses.iter().all(|it| it.last.is_some())
                && (state.watch.is_none() || health.is_listed);
            let may_be_slow = |(node, it): (usize, &NodeHealth)| {
                it.votes && it.problem.is_some() && !is_gone(node)
            };
            let is_clear = health.leader.is_some()
                && health.problems.is_empty()
                && !health.nodes.iter().enumerate().any(may_be_slow);
            let limit = if is_clear { LASTING } else { ELECTION };
            state.recorded = health;
            if is_whole || since(began) > limit {
                break;
            }
            pause(STEP);
        }
        state.give_up_unread();
        Ok(Some(Arc::new(state)))
    }

    /// Ends the requests that have never succeeded.
    fn give_up_unread(&mut self) {
        if let Some(list) = self.watch.take_if(|_| !self.recorded.is_listed).map(|it| it.latest()) {
            let why = list.error.unwrap_or_else(no_response);
            self.unread.push(format!(
                "raftq cannot read the list of members, and takes the nodes for the voters: {why}"
            ));
            // A cluster is not degraded because the user has given no credentials.
            self.recorded.unread = (!list.is_denied).then_some(why);
        }
        if !self.recorded.is_listed {
            self.recorded.absent = listening::idle_siblings(self.found.nodes().unwrap_or(&[]));
        }
        self.reporters = self.problems.as_ref().map_or(0, Polling::successes);
        if let Some(polling) = self.problems.take_if(|_| self.reporters == 0) {
            let why = polling.error().unwrap_or_else(no_response);
            self.unread.push(format!("raftq cannot ask the cluster about its health: {why}"));
        }
    }

    fn lag(&self) -> MutexGuard<'_, Lag> {
        self.lag.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn closed(&self) -> MutexGuard<'_, NodeBits> {
        self.closed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// This reads all of `/proc`, so it is done only at the start and at the end.
    fn look_at_ports(&self) {
        if !(0..self.found.node_names().len()).all(|node| self.found.is_asked(node)) {
            *self.closed() = self.found.closed();
        }
    }

    fn voters(&self) -> Option<Voters> {
        self.watch.as_ref()?.latest().voters
    }

    /// The cluster now. Responses to requests from before `since` do not count.
    fn health(&self, since: Duration) -> Health {
        let (leader, list) = (self.found.leader(), self.voters());
        let names = self.found.node_names();
        let indexes: Vec<_> = (0..names.len()).map(|i| self.found.view(i).status?.index).collect();
        let behind = self.lag().see(now(), &indexes);
        let node = |(i, name): (usize, String)| {
            let view = self.found.view(i);
            let problem = match view.status.filter(|_| view.at >= since) {
                _ if !self.found.is_asked(i) => {
                    (*self.closed() >> i & 1 == 1).then(|| CLOSED.into())
                }
                None if view.why.is_empty() => Some("does not respond".into()),
                None => Some(format!("does not respond ({})", view.why)),
                Some(it) if it.leads => (leader != Some(i)).then(|| "is one of two leaders".into()),
                Some(it) => (it.leader.is_none() && self.found.adapter().reports_followed())
                    .then(|| "follows no leader".into()),
            };
            let is_unheard = list.as_ref().is_some_and(|it| it.unhealthy >> i & 1 == 1);
            let problem = problem.or_else(|| is_unheard.then(|| UNHEARD.into()));
            let problem = problem.or_else(|| (behind >> i & 1 == 1).then(|| BEHIND.into()));
            let votes = list.as_ref().is_none_or(|it| it.nodes >> i & 1 == 1);
            NodeHealth { name, votes, problem }
        };
        let nodes = names.into_iter().enumerate().map(node).collect();
        let responses = self.problems.iter().flat_map(Polling::responses);
        Health {
            nodes,
            problems: responses
                .filter_map(|it| it.last?.ok())
                .flat_map(|it| it.problems.clone())
                .collect(),
            unread: None,
            is_listed: list.is_some(),
            absent: list.map_or_else(|| self.recorded.absent.clone(), |it| it.absent),
            leader,
        }
    }

    /// The nodes that did not work before the first fault, if the others were a quorum.
    #[must_use]
    pub fn down(&self) -> NodeBits {
        let has_quorum = self.recorded.membership().is_quorum(NodeBits::MAX);
        self.recorded.nodes_where(|it| has_quorum && it.problem.is_some())
    }

    /// Notes in a table who votes.
    pub fn describe(&self, table: &mut Table) {
        let membership = self.recorded.membership();
        if membership.voters != 0 {
            table.learners |= self.recorded.nodes_where(|_| true) & !membership.voters;
            table.absent_voters = membership.absent;
        }
    }

    /// What the user has to know before the first fault.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        // The list that was not read has a warning of its own.
        let degraded = warning(&Health { unread: None, ..self.recorded.clone() });
        let promotes =
            self.promotes_within().map(|_| "a new leader may give a learner a vote".into());
        let unread = self.unread.iter().map(|it| shown(it).into_owned());
        degraded.into_iter().chain(unread).chain(promotes)
    }

    /// A line for each member: its role, and what is wrong with it.
    pub fn members(&self) -> impl Iterator<Item = String> {
        let line = |(i, it): (usize, &NodeHealth)| {
            let role = match (it.votes, self.recorded.leader == Some(i)) {
                (_, true) => "leader",
                (true, _) => "voter",
                (false, _) => "learner",
            };
            let fine = if self.found.is_asked(i) { "healthy" } else { "cannot be asked" };
            format!("{}: {role}, {}", it.name, it.problem.as_deref().unwrap_or(fine))
        };
        let absent = self.recorded.absent.iter().map(|name| format!("{name}: voter, not found"));
        let all = self.recorded.nodes.iter().enumerate().map(line).chain(absent);
        all.map(|it| shown(&it).into_owned())
    }

    /// Refuses rules that require the steady state, and may take the majority from a degraded
    /// cluster.
    pub(crate) fn admit(&self, table: &Table, allows: FaultFlags) -> Result<(), Error> {
        admit(&self.recorded, table, allows)
    }

    /// The first rules of a table that may leave this cluster no quorum.
    pub(crate) fn first_without_quorum(&self, table: &Table) -> Option<String> {
        self.recorded.first_without_quorum(table)
    }

    /// Refuses to do `what` to a degraded cluster.
    pub(crate) fn refuse_degraded(&self, what: &str, allows: FaultFlags) -> Result<(), Error> {
        refuse(what, self.recorded.degradation(), allows)
    }

    /// Whether a node was a voter, and is none now.
    #[must_use]
    pub fn has_lost_vote(&self, node: usize) -> bool {
        self.recorded.nodes[node].votes && self.voters().is_some_and(|it| it.nodes >> node & 1 == 0)
    }

    /// What is worse than before the first fault, by the responses to requests from `since` on.
    #[must_use]
    pub fn losses(&self, since: Duration, optional: NodeBits) -> Option<String> {
        let latest = self.watch.as_ref().map(VoterWatch::latest);
        // Nodes that may be down can cause any problem.
        let problems = self.problems.as_ref().filter(|_| optional == 0);
        let is_health_known = problems.is_none_or(|it| it.refresh(since, self.reporters));
        let all = self.health(since).losses_since(&self.recorded, optional);
        if !all.is_empty() {
            return Some(shown(&all.join(", and ")).into_owned());
        }
        if let Some(unread) = latest.filter(|it| it.voters.as_ref().is_none_or(|it| it.at < since))
        {
            let why = unread.error.unwrap_or_else(no_response);
            return Some(format!("no node lists the members ({})", shown(&why)));
        }
        let why = problems.filter(|_| !is_health_known)?.error().unwrap_or_else(no_response);
        Some(format!("it does not report its health ({})", shown(&why)))
    }

    /// The learners that have got a vote, as from the autopilot of a new leader. No wait undoes it.
    fn promotions(&self, optional: NodeBits) -> Option<String> {
        let voters = self.voters()?.nodes & !optional;
        let all = self.recorded.nodes.iter().enumerate();
        let new = all.filter(|(i, it)| !it.votes && voters >> i & 1 == 1);
        let new: Vec<_> = new.map(|(_, it)| format!("{} has become a voter", it.name)).collect();
        (!new.is_empty()).then(|| shown(&new.join(", and ")).into_owned())
    }

    /// The time within which a learner may get a vote after a failover. `None` if none can.
    fn promotes_within(&self) -> Option<Duration> {
        let has_learner = self.recorded.nodes_where(|it| !it.votes) != 0;
        self.found.adapter().promotes_within().filter(|_| has_learner)
    }

    /// The same as `promotions`, after the time that one may take. If that wait is given up, the
    /// sentence says so.
    fn await_promotions(
        &self,
        optional: NodeBits,
        say: impl Fn(&str),
        mut gives_up: impl FnMut() -> bool,
    ) -> Option<String> {
        if let Some(limit) = self.promotes_within() {
            say(&format!("waiting up to {} s: a learner may get a vote", limit.as_secs()));
            let deadline = Deadline::after(limit);
            while self.promotions(optional).is_none() && !deadline.passed() {
                if gives_up() {
                    return Some("a learner may still get a vote; raftq did not wait".into());
                }
                pause(STEP);
            }
        }
        self.promotions(optional)
    }

    /// How long the members may take to come back after faults of this length.
    #[must_use]
    pub fn limit(&self, faults: Duration, is_in_hurry: bool) -> Duration {
        let adapter = self.found.adapter();
        let usual = adapter.start_within() + adapter.recovers_within() + faults.min(BACKOFF_MAX);
        if is_in_hurry { ELECTION } else { usual }
    }

    /// Waits for the recorded state, and returns a gap at `end_s` if it does not come.
    pub fn await_return(
        &self,
        (limit, end_s): (Duration, f64),
        optional: NodeBits,
        say: impl Fn(&str),
        mut gives_up: impl FnMut() -> bool,
    ) -> Option<Gap> {
        let (began, mut deadline, mut has_said) = (now(), Deadline::after(limit), false);
        let gap = |what: String| {
            let cause = format!("the cluster needs its operator: {what}");
            Gap::new(Missing::Members, cause, (end_s, end_s))
        };
        loop {
            self.look_at_ports();
            let Some(losses) = self.losses(began, optional) else {
                return self.await_promotions(optional, say, gives_up).map(gap);
            };
            if gives_up() {
                deadline = deadline.min(Deadline::after(BRIEFLY));
            }
            if deadline.passed() {
                let waited = since(began).as_secs();
                return Some(gap(format!("{losses}; raftq waited {waited} s")));
            }
            if since(began) > BRIEFLY && !std::mem::replace(&mut has_said, true) {
                let limit = limit.as_secs();
                say(&format!("waiting up to {limit} s for the members (Ctrl-C ends it): {losses}"));
            }
            pause(STEP);
        }
    }
}

/// What this host shows of a cluster whose nodes report no status.
#[derive(Debug)]
pub(crate) struct Unasked(Health);

impl Unasked {
    /// Looks at the peer ports of these nodes, and at the containers beside them.
    pub(crate) fn look(nodes: &[Node], learners: NodeBits) -> Self {
        let peers = |node: &Node| node.endpoints.iter().map(|at| at.socket_addr()).collect();
        let closed = listening::closed(nodes.iter().map(peers));
        let Self(health) = Self::of(nodes, learners, closed);
        Self(Health { absent: listening::idle_siblings(nodes), ..health })
    }

    /// Nodes of which some do not listen.
    pub(crate) fn of(nodes: &[Node], learners: NodeBits, closed: NodeBits) -> Self {
        let health = |(i, node): (usize, &Node)| NodeHealth {
            name: node.name.clone(),
            votes: learners >> i & 1 == 0,
            problem: (closed >> i & 1 == 1).then(|| CLOSED.into()),
        };
        Self(Health { nodes: nodes.iter().enumerate().map(health).collect(), ..Health::default() })
    }

    /// As [`SteadyState::admit`].
    pub(crate) fn admit(&self, table: &Table, allows: FaultFlags) -> Result<(), Error> {
        admit(&self.0, table, allows)
    }

    /// What the user has to know before the first fault of a table.
    pub(crate) fn warnings(&self, table: &Table, found: Option<&Found>) -> Vec<String> {
        // Attaching has a warning of its own for a closed port.
        let degraded = warning(&self.0).filter(|_| !self.0.absent.is_empty());
        let unknown = table.requires_steady_state.then(|| found.map_or(UNKNOWN.into(), unanswered));
        degraded.into_iter().chain(unknown).collect()
    }

    /// As [`SteadyState::refuse_degraded`].
    pub(crate) fn refuse_degraded(&self, what: &str, allows: FaultFlags) -> Result<(), Error> {
        refuse(what, self.0.degradation(), allows)
    }
}

fn no_response() -> String {
    "no response".into()
}

fn warning(health: &Health) -> Option<String> {
    let why = health.degradation()?;
    Some(format!("the cluster is degraded, so a fault may take its majority: {}", shown(&why)))
}

fn admit(health: &Health, table: &Table, allows: FaultFlags) -> Result<(), Error> {
    let why = health.degradation().filter(|_| table.requires_steady_state);
    let rule = why.as_ref().and_then(|_| health.first_without_quorum(table));
    rule.map_or(Ok(()), |rule| refuse(&rule, why, allows))
}

fn refuse(what: &str, degradation: Option<String>, allows: FaultFlags) -> Result<(), Error> {
    degradation.filter(|_| !allows.allows_degraded()).map_or(Ok(()), |why| {
        Err(Error::with_hint(
            shown(&format!("{what} may take the majority from this cluster: {why}")),
            "repair the cluster first, or pass --allow-degraded to accept an outage",
        ))
    })
}
