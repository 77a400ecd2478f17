//! A correct Raft with drawn habits, slow followers and outages, and the messages that it sends.

use fastrand::Rng;
use raftq_core::wire::Kind;
use std::collections::BTreeMap;

/// The term and the command of an entry.
pub(crate) type Entry = (u64, String);

#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub(crate) kind: Kind,
    pub(crate) from: usize,
    pub(crate) to: usize,
    /// The number that a request shares with its response.
    pub(crate) call: u64,
    pub(crate) term: u64,
    /// The index and the term of the previous or the last entry.
    pub(crate) previous: (u64, u64),
    pub(crate) entries: Vec<Entry>,
    pub(crate) commit: u64,
    pub(crate) granted: bool,
    /// In a response: the last index of its request.
    pub(crate) index: u64,
}

/// What Raft leaves to an implementation, and its load.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are drawn independently")]
pub(crate) struct Habits {
    nodes: usize,
    pipelines: bool,
    adds_no_op: bool,
    repeats_commands: bool,
    pads_commands: bool,
    batch: usize,
    /// The ticks that a message takes to or from a slow node, and the number of those.
    slow: u64,
    slow_nodes: usize,
    /// A bug: the leader commits what one follower has.
    commits_early: bool,
}

impl Habits {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        Self {
            nodes: if rng.u8(..4) == 0 { 5 } else { 3 },
            pipelines: rng.bool(),
            adds_no_op: rng.bool(),
            repeats_commands: rng.u8(..4) == 0,
            pads_commands: rng.bool(),
            batch: rng.usize(1..5),
            slow: [1, 1, 4, 9][rng.usize(..4)],
            // With two of three, most elections time out.
            slow_nodes: if rng.u8(..10) == 0 { 2 } else { 1 },
            commits_early: false,
        }
    }

    /// With a bug that needs five nodes, most of them slow.
    pub(crate) const fn with_bug(self) -> Self {
        Self { nodes: 5, slow: 4, slow_nodes: 3, commits_early: true, ..self }
    }
}

#[derive(Clone, Default)]
struct Node {
    term: u64,
    voted: Option<usize>,
    votes: usize,
    leads: bool,
    log: Vec<Entry>,
    commit: u64,
    /// For each peer: the next previous index, the matching index, and when it was last called.
    peers: Vec<(u64, u64, u64)>,
}

impl Node {
    fn position(&self, index: u64) -> (u64, u64) {
        (index, index.checked_sub(1).map_or(0, |at| self.log[at as usize].0))
    }

    fn last(&self) -> (u64, u64) {
        self.position(self.log.len() as u64)
    }
}

pub(crate) struct Cluster {
    habits: Habits,
    rng: Rng,
    nodes: Vec<Node>,
    now: u64,
    down: Option<usize>,
    /// Messages by the time of their arrival, and by their number.
    on_way: BTreeMap<(u64, usize), Sent>,
    sent: Vec<Sent>,
}

impl Cluster {
    /// The messages of so many periods, after each of which a node is down for a while.
    pub(crate) fn run(habits: Habits, seed: u64, periods: usize) -> Vec<Sent> {
        let (rng, nodes) = (Rng::with_seed(seed), vec![Node::default(); habits.nodes]);
        let (on_way, sent) = Default::default();
        let mut cluster = Self { habits, rng, nodes, now: 0, down: None, on_way, sent };
        for _ in 0..periods {
            cluster.down = None;
            (0..50).for_each(|_| cluster.tick());
            let leader = cluster.nodes.iter().position(|node| node.leads);
            cluster.down = leader.filter(|_| cluster.rng.u8(..4) > 0).or(Some(0));
            (0..45).for_each(|_| cluster.tick());
        }
        cluster.sent
    }

    fn send(&mut self, message: Sent) {
        let ends = [message.from, message.to];
        if message.kind.is_response() || self.down.is_none_or(|down| !ends.contains(&down)) {
            let is_slow = ends.iter().any(|node| node + self.habits.slow_nodes >= self.nodes.len());
            let delay = if is_slow { self.habits.slow } else { 1 };
            self.on_way.insert((self.now + delay, self.sent.len()), message.clone());
            self.sent.push(message);
        }
    }

    fn request(&self, kind: Kind, from: usize, to: usize) -> Sent {
        let Node { term, commit, .. } = self.nodes[from];
        let (call, previous, entries) = (self.sent.len() as u64 + 1, (0, 0), Vec::new());
        Sent { kind, from, to, call, term, previous, entries, commit, granted: false, index: 0 }
    }

    fn tick(&mut self) {
        self.now += 1;
        while let Some(due) = self.on_way.first_entry().filter(|it| it.key().0 <= self.now) {
            let message = due.remove();
            self.receive(&message);
        }
        let up = Vec::from_iter((0..self.nodes.len()).filter(|node| Some(*node) != self.down));
        if up.iter().all(|node| !self.nodes[*node].leads) && self.now % 12 == 1 {
            let candidates = self.rng.usize(1..=6).div_ceil(5);
            for node in self.rng.choose_multiple(up.iter().copied(), candidates) {
                self.stand(node);
            }
        }
        for leader in up {
            if self.nodes[leader].leads {
                self.lead(leader);
            }
        }
    }

    fn stand(&mut self, own: usize) {
        let node = &mut self.nodes[own];
        (node.term, node.voted, node.votes) = (node.term + 1, Some(own), 1);
        let previous = node.last();
        for peer in (0..self.nodes.len()).filter(|peer| *peer != own) {
            self.send(Sent { previous, ..self.request(Kind::VoteRequest, own, peer) });
        }
    }

    fn lead(&mut self, own: usize) {
        let Habits { pipelines, repeats_commands, pads_commands, batch, .. } = self.habits;
        if self.rng.u8(..4) == 0 {
            let number = if repeats_commands { self.rng.u64(..5) } else { self.now };
            let padding = ".".repeat(if pads_commands { self.rng.usize(..90) } else { 0 });
            let node = &mut self.nodes[own];
            node.log.push((node.term, format!("set key to {number:04}{padding}")));
        }
        for peer in (0..self.nodes.len()).filter(|peer| *peer != own) {
            let node = &mut self.nodes[own];
            let (next, matched, called) = node.peers[peer];
            let entries = Vec::from_iter(node.log[next as usize..].iter().take(batch).cloned());
            let is_free = pipelines || called == 0 || (next == matched && called + 2 <= self.now);
            if (is_free && !entries.is_empty()) || called == 0 || called + 4 <= self.now {
                let sent = if pipelines { next + entries.len() as u64 } else { next };
                node.peers[peer] = (sent, matched, self.now);
                let previous = node.position(next);
                self.send(Sent { previous, entries, ..self.request(Kind::Append, own, peer) });
            }
        }
    }

    fn receive(&mut self, message: &Sent) {
        let &Sent { kind, from, to, term, previous, granted, index, .. } = message;
        let (count, Habits { adds_no_op, commits_early, .. }) = (self.nodes.len(), self.habits);
        let node = &mut self.nodes[to];
        if term > node.term {
            (node.term, node.voted, node.leads, node.votes) = (term, None, false, 0);
        }
        let is_current = term == node.term;
        let is_granted = match kind {
            Kind::VoteRequest => {
                let last = node.last();
                let is_ahead = (previous.1, previous.0) >= (last.1, last.0);
                is_current && is_ahead && *node.voted.get_or_insert(from) == from
            }
            Kind::Append => is_current && Self::append(node, message),
            Kind::VoteResponse => {
                // `index` has the term of the request.
                node.votes += usize::from(granted && index == node.term && node.votes > 0);
                if node.votes * 2 > count && !node.leads {
                    (node.leads, node.peers) = (true, vec![(node.log.len() as u64, 0, 0); count]);
                    node.log.extend(adds_no_op.then(|| (node.term, "no-op".to_owned())));
                }
                return;
            }
            _ if node.leads && previous.1 == node.term => {
                let (next, matched, _) = &mut node.peers[from];
                if granted {
                    (*next, *matched) = (index.max(*next), index.max(*matched));
                } else {
                    *next = previous.0.saturating_sub(3).max(*matched).min(*next);
                }
                let copies = node.peers.iter().filter(|peer| peer.1 >= index).count() + 1;
                let is_safe = copies * 2 > count || commits_early;
                if granted && is_safe && node.position(index).1 == node.term {
                    node.commit = node.commit.max(index);
                }
                return;
            }
            _ => return,
        };
        let is_vote = kind == Kind::VoteRequest;
        let response = Sent {
            kind: kind.response().expect("it is a request"),
            call: message.call,
            // The caller remembers these; they are not on the wire.
            previous: (previous.0, term),
            index: if is_vote { term } else { previous.0 + message.entries.len() as u64 },
            granted: is_granted,
            ..self.request(kind, to, from)
        };
        self.send(response);
    }

    fn append(node: &mut Node, Sent { previous, entries, commit, .. }: &Sent) -> bool {
        node.votes = 0;
        if previous.0 > node.log.len() as u64 || node.position(previous.0) != *previous {
            return false;
        }
        for (at, entry) in (previous.0 as usize..).zip(entries) {
            if node.log.get(at).is_none_or(|own| own.0 != entry.0) {
                node.log.truncate(at);
                node.log.push(entry.clone());
            }
        }
        node.commit = node.commit.max((*commit).min(previous.0 + entries.len() as u64));
        true
    }
}
