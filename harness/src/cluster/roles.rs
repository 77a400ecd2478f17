//! Finds the leader. A thread per node queries the node's status continuously, so that callers
//! never wait for a node that does not answer.
//!
//! If no status says whether a node leads, its messages do, and without these a write to it does.

use crate::adapter::{Adapter, LeaderSource, NodePlace, Watch};
use crate::clock::{now, pause, since, wait_for};
use crate::error::Context;
use crate::netns::enter;
use crate::process::leave_signals_to_others;
use crate::system::{Failure, NodeStatus};
use crate::{Error, Result};
use crossbeam_channel::bounded;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// The pause between two queries of a node.
const EVERY: Duration = Duration::from_millis(50);

/// The pause after a write, which costs a slow system more than a query.
const WRITE_EVERY: Duration = Duration::from_millis(150);

/// What the messages of a node have shown.
#[derive(Debug, Clone, Copy)]
pub struct OnWire {
    /// Whether it is the leader.
    pub leads: bool,
    /// The last term in its messages.
    pub term: Option<u64>,
    /// The number of its messages.
    pub messages: u64,
}

/// Returns that for each node, once the wire is read.
#[derive(Clone, Default)]
struct Wire(Arc<OnceLock<Box<OfNode>>>);

type OfNode = dyn Fn(usize) -> OnWire + Send + Sync;

impl std::fmt::Debug for Wire {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Wire")
    }
}

/// The last result of querying one node.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// The status, if the last query succeeded.
    pub status: Option<NodeStatus>,
    /// The time of the query.
    pub at: Duration,
    /// The reason why there is no status.
    pub why: String,
    /// Whether the query could not be sent, as when the port is closed.
    pub is_unreachable: bool,
    /// The node's member id in the last status that contained one, which may be old.
    pub member: Option<String>,
}

/// The last known status of every node.
#[derive(Debug)]
pub struct Roles {
    views: Arc<Vec<Mutex<View>>>,
    /// An older status is ignored, because the node may have ended, or be isolated or paused.
    pub(super) valid_for: Duration,
    source: Option<LeaderSource>,
    /// Whether nodes report which leader they follow.
    has_followed: bool,
    wire: Wire,
    stop: Arc<AtomicBool>,
    /// The least pause between two queries that was asked for, in ns.
    slowed: Arc<AtomicU64>,
    threads: Vec<JoinHandle<()>>,
}

impl Roles {
    /// Starts to query these nodes, from within a network namespace.
    pub fn start(adapter: &Adapter, places: &[NodePlace], netns: &Path) -> Result<Self> {
        let views: Vec<Mutex<View>> = places.iter().map(|_| Mutex::default()).collect();
        let (views, timeout) = (Arc::new(views), adapter.status_timeout());
        let valid_for = timeout.saturating_mul(2);
        let mut roles = Self {
            views,
            valid_for,
            source: adapter.leader_source(),
            has_followed: adapter.reports_followed(),
            wire: Wire::default(),
            stop: Arc::default(),
            slowed: Arc::default(),
            threads: Vec::new(),
        };
        for i in 0..places.len() {
            let query = Query {
                watch: adapter.watch(places, i)?,
                adapter: adapter.clone(),
                wire: roles.wire.clone(),
                node: i,
                heard: (0, Duration::ZERO),
            };
            let (views, stop) = (Arc::clone(&roles.views), Arc::clone(&roles.stop));
            let (netns, slowed) = (netns.to_owned(), Arc::clone(&roles.slowed));
            let (ready, started) = bounded(1);
            let work = move || {
                leave_signals_to_others();
                let entered = enter(&netns);
                let usable = entered.is_ok();
                let _ = ready.send(entered);
                if usable {
                    ask(query, &views[i], &stop, &slowed);
                }
            };
            let thread = std::thread::Builder::new().name(format!("roles {i}"));
            let thread = thread.spawn(work).context(|| "a thread for a node's status".into())?;
            roles.threads.push(thread);
            started.recv().unwrap_or_else(|_| Err(Error::new("a status thread ended at once")))?;
        }
        Ok(roles)
    }

    /// Asks each node at most this often, as far as its status stays valid in between.
    pub fn slow_down(&self, every: Duration) {
        let every = every.min(self.valid_for / 4).as_nanos();
        self.slowed.store(u64::try_from(every).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Sets where the messages of a node are looked up.
    pub fn follow_wire(&self, of_node: impl Fn(usize) -> OnWire + Send + Sync + 'static) {
        self.wire.0.get_or_init(|| Box::new(of_node));
    }

    /// How the leader is found, if it can be.
    #[must_use]
    pub fn source(&self) -> Option<LeaderSource> {
        self.source
    }

    /// Whether several nodes take writes, and nothing else shows which of them leads.
    #[must_use]
    pub fn is_ambiguous(&self) -> bool {
        let taking = (0..self.views.len()).filter(|i| self.fresh(*i).is_some_and(|it| it.leads));
        self.source == Some(LeaderSource::Writes) && taking.count() > 1
    }

    /// Whether several nodes go on reporting that they lead, in one term or without terms.
    #[must_use]
    pub fn has_several_leaders(&self) -> bool {
        let is_settled = || {
            let top = self.leader().map(|(_, term)| term);
            let all = (0..self.views.len()).filter_map(|i| self.fresh(i));
            let claims = all.filter(|it| it.leads && Some(it.term.unwrap_or(0)) == top);
            (claims.count() < 2).then_some(())
        };
        self.source == Some(LeaderSource::Status)
            && wait_for("one leader", self.valid_for, EVERY, is_settled).is_err()
    }

    /// Whether node `i` follows the `leader`, as far as it shows that.
    #[must_use]
    pub fn follows(&self, i: usize, leader: usize) -> bool {
        let Some((own, of_leader)) = self.fresh(i).zip(self.fresh(leader)) else { return false };
        // Some leaders do not name themselves.
        let is_named =
            own.leader.is_some() && [&of_leader.leader, &of_leader.member].contains(&&own.leader);
        match self.source {
            _ if self.has_followed => is_named || (i == leader && own.member.is_some()),
            Some(LeaderSource::Status) => i == leader || !own.leads,
            _ => true,
        }
    }

    /// Whether a majority has followed this node as its leader since a time.
    #[must_use]
    pub fn is_confirmed(&self, node: usize, since: Duration) -> bool {
        let term = |i| self.fresh(i).and_then(|it| it.term);
        let confirms = |i: &usize| {
            let is_in_term = term(*i).is_none_or(|own| Some(own) == term(node));
            self.view(*i).at >= since && self.follows(*i, node) && is_in_term
        };
        let all = 0..self.views.len();
        confirms(&node) && all.filter(confirms).count() * 2 > self.views.len()
    }

    /// The last result of querying node `i`.
    #[must_use]
    pub fn view(&self, i: usize) -> View {
        self.views[i].lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The node that reports itself as leader with the highest term, and that term. During a
    /// network partition, an old leader may still report itself as leader.
    #[must_use]
    pub fn leader(&self) -> Option<(usize, u64)> {
        let leads = |i: usize| {
            let status = self.fresh(i)?;
            // The write to a former leader may still wait for its timeout.
            let at = (self.source != Some(LeaderSource::Status)).then(|| self.view(i).at);
            status.leads.then_some((status.term.unwrap_or(0), at, i))
        };
        (0..self.views.len()).filter_map(leads).max().map(|(term, _, i)| (i, term))
    }

    /// The member id that node `i` reported last.
    #[must_use]
    pub fn member(&self, i: usize) -> Option<String> {
        self.view(i).member
    }

    /// The leader that all of the nodes `among` follow.
    #[must_use]
    pub fn agreed(&self, among: &[usize]) -> Option<usize> {
        let (leader, _) = self.leader()?;
        let follows = |&i: &usize| self.follows(i, leader);
        (!among.is_empty() && among.contains(&leader) && among.iter().all(follows))
            .then_some(leader)
    }

    /// The last status of node `i` as text for the user.
    #[must_use]
    pub fn last_word(&self, i: usize) -> String {
        let view = self.view(i);
        match view.status {
            Some(status) if self.source != Some(LeaderSource::Status) => status.response,
            Some(status) => format!(
                "leads: {}, follows {}, term {}, by {}",
                status.leads,
                status.leader.as_deref().unwrap_or("no node"),
                status.term.map_or_else(|| "unknown".to_owned(), |term| term.to_string()),
                status.response
            ),
            None if view.why.is_empty() => "nothing yet".to_owned(),
            None => view.why,
        }
    }

    /// The status of node `i`, unless it is too old.
    #[must_use]
    pub fn fresh(&self, i: usize) -> Option<NodeStatus> {
        let view = self.view(i);
        view.status.filter(|_| since(view.at) < self.valid_for)
    }
}

impl Drop for Roles {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// Finds the state of one node.
struct Query {
    watch: Box<dyn Watch>,
    adapter: Adapter,
    wire: Wire,
    node: usize,
    /// The number of its messages, and when that has last grown.
    heard: (u64, Duration),
}

impl Query {
    /// `at` is changed if the state is older than the query, and `pause` if the query was costly.
    fn status(&mut self, at: &mut Duration, pause: &mut Duration) -> Result<NodeStatus, Failure> {
        let timeout = self.adapter.status_timeout();
        let reported = self.watch.status(timeout)?;
        if matches!(self.adapter.leader_source(), None | Some(LeaderSource::Status)) {
            return Ok(reported);
        }
        if let Some(OnWire { leads, term, messages }) = self.wire.0.get().map(|it| it(self.node)) {
            if messages > self.heard.0 {
                self.heard = (messages, *at);
            }
            if messages > 0 && (since(self.heard.1) < timeout || !self.adapter.has_write()) {
                *at = self.heard.1;
                let response = format!("{messages} messages, leads: {leads}");
                return Ok(NodeStatus { leads, term, response, ..reported });
            }
        }
        if !self.adapter.has_write() {
            return Err(Failure::Unknown("none of its messages was read".into()));
        }
        *pause = WRITE_EVERY;
        let (leads, response) = self.watch.takes_write(timeout)?;
        Ok(NodeStatus { leads, response, ..reported })
    }
}

fn ask(mut query: Query, view: &Mutex<View>, stop: &AtomicBool, slowed: &AtomicU64) {
    while !stop.load(Ordering::Relaxed) {
        let (mut at, mut interval) = (now(), EVERY);
        let answer = query.status(&mut at, &mut interval);
        let is_unreachable = matches!(answer, Err(Failure::NotDone(_)));
        let (status, why) = match answer {
            Ok(status) => (Some(status), String::new()),
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => (None, why),
        };
        let mut view = view.lock().unwrap_or_else(PoisonError::into_inner);
        let reported = status.as_ref().and_then(|status| status.member.clone());
        let member = reported.or_else(|| view.member.take());
        *view = View { status, at, why, is_unreachable, member };
        drop(view);
        pause(interval.max(Duration::from_nanos(slowed.load(Ordering::Relaxed))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes that have each reported whom they follow, and their term. Node `i` has the id `i`.
    fn roles(nodes: &[(usize, u64)]) -> Roles {
        let view = |(i, &(leader, term)): (usize, &(usize, u64))| {
            let status = NodeStatus {
                leads: i == leader,
                leader: Some(leader.to_string()),
                term: Some(term),
                ..NodeStatus::default()
            };
            // In the future, so that it is fresh however slow the test is.
            Mutex::new(View { status: Some(status), at: Duration::MAX, ..View::default() })
        };
        let views = Arc::new(nodes.iter().enumerate().map(view).collect());
        Roles {
            views,
            valid_for: Duration::from_secs(1),
            source: Some(LeaderSource::Status),
            has_followed: true,
            wire: Wire::default(),
            stop: Arc::default(),
            slowed: Arc::default(),
            threads: Vec::new(),
        }
    }

    #[test]
    fn of_two_leaders_the_one_of_the_higher_term_counts() {
        let split = roles(&[(0, 2), (2, 3), (2, 3)]);
        assert_eq!(split.leader(), Some((2, 3)));
        assert_eq!(
            [&[0, 1, 2][..], &[1, 2], &[1], &[]].map(|among| split.agreed(among)),
            [None, Some(2), None, None]
        );
    }

    #[test]
    fn an_old_status_does_not_count() {
        let all = roles(&[(0, 2), (0, 2)]);
        all.views[0].lock().expect("no panic").at = now().saturating_sub(all.valid_for);
        assert_eq!((all.leader(), all.agreed(&[0, 1])), (None, None));
    }
}
