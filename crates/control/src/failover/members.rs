//! Follows the leader and the members, by their messages and by what they report. Pure.

use raftq_common::time::Nanos;
use raftq_harness::system::NodeStatus;

/// What is known of a node at one moment. Times are on the rules' clock.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    /// Whether it was removed from the cluster.
    pub(super) is_removed: bool,
    /// Its status and the time of the request, if the last request succeeded.
    pub(super) status: Option<(Nanos, NodeStatus)>,
    /// The number of its messages.
    pub(super) messages: u64,
    /// The last term in them.
    pub(super) term: Option<u64>,
    /// Whether they show it as the leader.
    pub(super) leads: bool,
}

/// A step of a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// A node has lost its leader, or stands for election.
    Noticed,
    /// This node was elected.
    Elected(usize),
}

#[derive(Debug, Default)]
struct Member {
    now: Sample,
    /// Its last status, however old.
    reported: Option<NodeStatus>,
    /// When its last message was seen.
    heard: Option<Nanos>,
    is_optional: bool,
    /// Whether it has ever reported a leader.
    had_leader: bool,
}

/// The state of all members.
#[derive(Debug, Default)]
pub(super) struct Members {
    all: Vec<Member>,
    /// The last leader that was seen.
    pub(super) leader: Option<usize>,
    /// The last leader on the wire, its term, and whether its election was seen.
    on_wire: Option<(usize, u64, bool)>,
    /// Whether a node has ever reported that it leads.
    is_asked: bool,
    /// Whether followers report their leader.
    name_leader: bool,
}

impl Members {
    /// For nodes of which these may be down or idle.
    pub(super) fn new(optional: impl Iterator<Item = bool>) -> Self {
        let all = optional.map(|is_optional| Member { is_optional, ..Member::default() });
        Self { all: all.collect(), ..Self::default() }
    }

    /// A message has shown a leader, which `is_elected` or was there before.
    pub(super) fn leads(&mut self, node: usize, term: u64, is_elected: bool) -> Option<Change> {
        if self.on_wire.is_some_and(|it| (it.0, it.1) == (node, term) && (it.2 || !is_elected)) {
            return None;
        }
        (self.on_wire, self.leader) = (Some((node, term, is_elected)), Some(node));
        is_elected.then_some(Change::Elected(node))
    }

    /// Takes in a sample of each node.
    pub(super) fn observe(&mut self, t: Nanos, samples: Vec<Sample>) -> Vec<Change> {
        let mut changes = Vec::new();
        for (node, sample) in samples.into_iter().enumerate() {
            // Before and after the rules, only the samples show the messages.
            let is_later = |term: &u64| self.on_wire.is_none_or(|known| *term > known.1);
            if let Some(term) = sample.term.filter(is_later).filter(|_| sample.leads) {
                changes.extend(self.leads(node, term, self.on_wire.is_some()));
            }
            if let Some((_, status)) = &sample.status {
                changes.extend(self.reports(node, status));
            }
            let member = &mut self.all[node];
            member.heard = (sample.messages > member.now.messages).then_some(t).or(member.heard);
            member.now = sample;
        }
        changes
    }

    fn reports(&mut self, node: usize, now: &NodeStatus) -> Option<Change> {
        self.is_asked |= now.leads;
        self.name_leader |= !now.leads && now.leader.is_some();
        self.leader = self.leader.or(now.leads.then_some(node));
        self.all[node].had_leader |= now.leads || now.leader.is_some();
        let before = self.all[node].reported.replace(now.clone())?;
        if now.leads && (!before.leads || now.term > before.term) {
            let is_same = |(leader, term, is_elected)| {
                leader == node && now.term.map_or(is_elected, |own| own == term)
            };
            self.leader = Some(node);
            return (!self.on_wire.is_some_and(is_same)).then_some(Change::Elected(node));
        }
        let is_led = |it: &NodeStatus| it.leads || it.leader.is_some();
        (is_led(&before) && !is_led(now)).then_some(Change::Noticed)
    }

    /// The members that were not seen to follow the leader since a time.
    pub(super) fn missing(&self, since: Nanos) -> Vec<usize> {
        let status = |node: usize| {
            self.all[node].now.status.as_ref().filter(|it| it.0 >= since).map(|it| &it.1)
        };
        let claims = (0..self.all.len()).filter_map(|node| Some((node, status(node)?)));
        let leader = claims
            .filter(|(_, it)| it.leads)
            .max_by_key(|(node, it)| (it.term, Some(*node) == self.leader));
        let is_back = |node: usize| {
            let Member { now, reported, heard, is_optional, had_leader } = &self.all[node];
            // Such as a server of NATS without JetStream.
            let is_outside = self.name_leader && reported.is_some() && !*had_leader;
            let is_idle = *is_optional && reported.is_none() && heard.is_none();
            if now.is_removed || is_outside || is_idle {
                return true;
            }
            if self.is_asked && reported.is_some() {
                let follows =
                    |(own, (leader, of_leader))| node == leader || self.follows(own, of_leader);
                return status(node).zip(leader).is_some_and(follows);
            }
            let is_in = |(_, term, _)| now.term.is_none_or(|own| own == term);
            *heard > Some(since) && self.on_wire.is_some_and(is_in)
        };
        (0..self.all.len()).filter(|node| !is_back(*node)).collect()
    }

    fn follows(&self, own: &NodeStatus, leader: &NodeStatus) -> bool {
        // Some leaders do not name themselves.
        let names = [&leader.leader, &leader.member];
        let is_named = own.leader.is_some()
            && (names.contains(&&own.leader) || names.iter().all(|name| name.is_none()));
        let is_in_term = own.term.zip(leader.term).is_none_or(|(own, led)| own == led);
        !own.leads && is_in_term && (is_named || !self.name_leader)
    }
}
