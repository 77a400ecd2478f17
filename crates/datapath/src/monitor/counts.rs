//! Counts of what was read on the wire so far, for status displays: messages by kind, and the role
//! of each node.
//!
//! The thread that watches the wire writes them, and the main thread reads them. Each number is a
//! separate atomic, so two that are read together may differ by a message.

use super::commits::{Commits, GroupCommits};
use raftq_common::clock;
use raftq_common::number::to_usize;
use raftq_common::time::Nanos;
use raftq_core::engine::counters::Count;
use raftq_core::observe::{Event, Leaders, Role, Seen, adopted_term};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::wire::Kind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// How often the commits of the groups are passed on.
const COMMITS_EVERY: Nanos = Nanos::from_millis(100);

/// What was read so far.
#[derive(Debug)]
pub struct Tally {
    kinds: [Count; Kind::ALL.len()],
    nodes: Box<[NodeTally]>,
    missed: Count,
    term: Count,
    is_wiped: AtomicBool,
    lagging: Lagging,
    /// It is locked only to replace or to clone the pointer.
    commits: Mutex<Arc<[GroupCommits]>>,
}

/// The nodes whose last append ended before the commit index in it, in the selected group. Each has
/// the index that follows the previous entry of that append; other nodes have 0.
#[derive(Clone, Debug, Default)]
pub struct Lagging(Arc<[Count]>);

impl Lagging {
    /// Where the leader appends to a node's log, if the node is behind.
    #[must_use]
    pub fn position(&self, node: usize) -> Option<u64> {
        self.0.get(node).map(Count::get).filter(|index| *index > 0)
    }

    fn see(&self, Seen { to, message, .. }: &Seen) {
        if let Some(node) = to.and_then(|to| self.0.get(usize::from(to.0)))
            && let (Some(previous), Some(commit @ 1..)) = (message.previous, message.commit)
        {
            let is_behind = previous.index.saturating_add(message.entries.into()) < commit;
            node.set(if is_behind { previous.index + 1 } else { 0 });
        }
    }
}

/// What was read from a node.
#[derive(Debug, Default)]
struct NodeTally {
    role: Count,
    term: Count,
    messages: Count,
    /// Those that only a leader sends.
    leading: Count,
}

impl Tally {
    /// The nodes that are behind, now and later.
    #[must_use]
    pub fn lagging(&self) -> Lagging {
        self.lagging.clone()
    }

    /// When each group has last committed, on the host's clock.
    #[must_use]
    pub fn commits(&self) -> Arc<[GroupCommits]> {
        Arc::clone(&self.commits.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Messages of each kind that were read.
    pub fn kinds(&self) -> impl Iterator<Item = (Kind, u64)> + '_ {
        Kind::ALL.into_iter().zip(self.kinds.iter().map(Count::get))
    }

    /// Messages that were read but lost because a ring was full. No kind counts them.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.missed.get()
    }

    /// Whether all nodes have lost their data since the last call.
    pub fn take_wiped(&self) -> bool {
        self.is_wiped.swap(false, Ordering::Relaxed)
    }

    /// The highest term of the selected group. `None` if none was read.
    #[must_use]
    pub fn term(&self) -> Option<u64> {
        Some(self.term.get()).filter(|term| *term > 0)
    }

    /// How many messages a node has sent as a leader.
    #[must_use]
    pub fn leading(&self, node: NodeId) -> u64 {
        self.nodes[usize::from(node.0)].leading.get()
    }

    /// A node's role in the selected group, the last term in which it sent a message there, and the
    /// number of its messages.
    #[must_use]
    pub fn node(&self, node: NodeId) -> (Role, Option<u64>, u64) {
        let NodeTally { role, term, messages, .. } = &self.nodes[usize::from(node.0)];
        let role = Role::ALL.get(to_usize(role.get())).copied().unwrap_or_default();
        (role, Some(term.get()).filter(|term| *term > 0), messages.get())
    }
}

/// The writing end of a tally.
#[derive(Debug)]
pub struct TallyWriter {
    tally: Arc<Tally>,
    leaders: Leaders,
    led: Option<(NodeId, u64)>,
    commits: Commits,
    /// When they are passed on next.
    commits_due: Nanos,
}

impl TallyWriter {
    /// Creates an empty tally for the nodes of a table.
    #[must_use]
    pub fn new(table: &Table) -> Self {
        let tally = Tally {
            kinds: Default::default(),
            nodes: table.nodes.iter().map(|_| NodeTally::default()).collect(),
            missed: Count::default(),
            term: Count::default(),
            is_wiped: AtomicBool::new(false),
            lagging: Lagging(table.nodes.iter().map(|_| Count::default()).collect()),
            commits: Mutex::default(),
        };
        let leaders = Leaders::of(table.group.as_deref());
        Self {
            tally: Arc::new(tally),
            leaders,
            led: None,
            commits: Commits::new(table),
            commits_due: Nanos::ZERO,
        }
    }

    /// The tally, for the thread that reads it.
    #[must_use]
    pub fn tally(&self) -> Arc<Tally> {
        Arc::clone(&self.tally)
    }

    /// Notes that all nodes have lost their data.
    pub fn all_wiped(&mut self) {
        self.leaders.all_wiped();
        self.tally.is_wiped.store(true, Ordering::Relaxed);
    }

    /// Counts an event. Has to get the same events as the observer.
    pub fn see(&mut self, event: &Event) {
        match event {
            Event::Seen(seen) => {
                self.receive(seen);
                self.follow_commits(clock::now_ns(), seen);
            }
            Event::Missed { messages, .. } => self.tally.missed.add(*messages),
            _ => {}
        }
    }

    fn follow_commits(&mut self, now: Nanos, seen: &Seen) {
        self.commits.see(now, seen);
        if now >= self.commits_due {
            self.commits_due = now + COMMITS_EVERY;
            let groups = self.commits.groups(now).into();
            *self.tally.commits.lock().unwrap_or_else(PoisonError::into_inner) = groups;
        }
    }

    fn receive(&mut self, seen: &Seen) {
        let Self { tally, leaders, .. } = self;
        let message = &seen.message;
        tally.kinds[message.kind as usize].add(1);
        let turns = leaders.receive(seen.from, message, &seen.entries);
        tally.term.set(leaders.term());
        if leaders.group() == Some(message.group) {
            tally.lagging.see(seen);
        }
        if let Some(from) = seen.from.filter(|from| usize::from(from.0) < tally.nodes.len()) {
            let node_tally = &tally.nodes[usize::from(from.0)];
            node_tally.messages.add(1);
            node_tally.leading.add(message.kind.is_leaders().into());
            let counts = leaders.group() == Some(message.group);
            if let Some(term) = adopted_term(message).filter(|_| counts) {
                node_tally.term.set(term);
            }
        }
        let led = self.leaders.leader();
        // A message from one node may change the roles of others.
        let changes_others = !turns.is_empty() || led != self.led;
        self.led = led;
        if let Some(from) = seen.from.filter(|from| usize::from(from.0) < self.tally.nodes.len()) {
            self.name_role(from);
        }
        if changes_others {
            (0..self.tally.nodes.len()).for_each(|node| self.name_role(NodeId::at(node)));
        }
    }

    fn name_role(&self, node: NodeId) {
        let spoke = self.tally.nodes[usize::from(node.0)].term.get();
        let role = match self.leaders.role(node) {
            // It has left the term in which it led. The leader of the next one is not known yet.
            Role::Leader if self.led.is_some_and(|(_, led)| spoke > led) => Role::Follower,
            role => role,
        };
        self.tally.nodes[usize::from(node.0)].role.set(role as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::rules::{Inputs, Source};
    use raftq_core::wire::{Message, Way};

    fn said(from: u16, kind: Kind, term: u64) -> Event {
        let message = Message { term: Some(term), ..Message::new(kind) };
        Event::Seen(Seen {
            is_withheld: false,
            at: Nanos(1),
            flow: 1,
            way: Way::There,
            opened: None,
            from: Some(NodeId(from)),
            to: None,
            message,
            entries: Vec::new(),
        })
    }

    #[test]
    fn nodes_are_what_they_last_said_and_what_others_say_ends_it() {
        let nodes = "{ a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 }";
        let text = format!("cluster: {{ protocol: etcd, nodes: {nodes} }}\nrules: []\n");
        let inputs = Inputs {
            rules: Source::new("rules", text),
            cluster: None,
            sets: Vec::new(),
            knows_leader: false,
            seed: None,
            earlier_groups: [].into(),
            locator: None,
        };
        let mut writer = TallyWriter::new(&inputs.compile().expect("a cluster").table);
        let tally = writer.tally();
        let roles = || [0, 1, 2].map(|i| tally.node(NodeId(i)).0);
        assert_eq!((roles(), tally.term()), ([Role::Unknown; 3], None));
        writer.see(&said(0, Kind::Append, 2));
        writer.see(&said(1, Kind::AppendResponse, 2));
        assert_eq!(roles(), [Role::Leader, Role::Follower, Role::Unknown]);
        // Two nodes are candidates for the next term. No turn reports the second one.
        writer.see(&said(1, Kind::VoteRequest, 3));
        writer.see(&said(2, Kind::VoteRequest, 3));
        assert_eq!(roles()[1..], [Role::Candidate, Role::Candidate]);
        // A message from one of them changes the roles of the two others.
        writer.see(&said(2, Kind::Append, 3));
        assert_eq!(roles(), [Role::Follower, Role::Follower, Role::Leader]);
        assert_eq!(tally.term(), Some(3));
        assert_eq!(tally.node(NodeId(0)), (Role::Follower, Some(2), 1));
        // The leader votes in a later term: it no longer leads, and there is no new leader so far.
        writer.see(&said(2, Kind::VoteResponse, 4));
        assert_eq!((tally.node(NodeId(2)).0, tally.term()), (Role::Follower, Some(4)));
        writer.see(&Event::Missed { at: Nanos(2), messages: 7 });
        let count = |kind| tally.kinds().find(|(of, _)| *of == kind).map(|(_, count)| count);
        assert_eq!((count(Kind::Append), count(Kind::VoteRequest)), (Some(2), Some(2)));
        assert_eq!(tally.missed(), 7);
    }
}
