//! When each Raft group has last shown that it commits, by its messages. Pure.
//!
//! A busy group raises its commit index. An idle one could commit if its leader gets responses from
//! a quorum of members that have all of its entries.

use raftq_common::time::Nanos;
use raftq_core::membership::{Membership, NodeBits};
use raftq_core::observe::Seen;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::wire::{Group, Kind, Message};
use std::collections::BTreeMap;

/// Usual systems send a heartbeat at least once a second, so what is silent for this long is gone.
const SILENCE: Nanos = Nanos::from_secs(3);

/// The most groups that are followed.
const GROUPS_MAX: usize = 4_096;

/// A group of unknown size is taken to have at least so many voters.
const VOTERS_MIN: u32 = 3;

/// What the messages of one group have shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupCommits {
    /// The group.
    pub group: Group,
    /// When its first message was seen.
    pub first_seen: Nanos,
    /// When its commit index last rose.
    pub advanced: Option<Nanos>,
    /// When its leader last heard from a quorum that had all entries.
    pub confirmed: Option<Nanos>,
    /// Whether its leader hears from a quorum, of which some are behind or take no entries.
    pub is_blocked: bool,
    /// Whether a member has stood for election.
    pub had_candidate: bool,
}

/// Follows all groups.
#[derive(Debug)]
pub(super) struct Commits {
    /// The voters of a cluster that is one group.
    voters: Membership,
    learners: NodeBits,
    optional: NodeBits,
    groups: BTreeMap<Group, State>,
}

#[derive(Debug)]
struct State {
    shown: GroupCommits,
    last_seen: Nanos,
    senders: NodeBits,
    commit: Option<u64>,
    /// By leader and follower.
    links: BTreeMap<(NodeId, NodeId), Link>,
}

/// A leader and one of its followers.
#[derive(Debug, Default)]
struct Link {
    led: Nanos,
    /// The term in which it leads, if a message has had it.
    term: Option<u64>,
    acknowledged: Nanos,
    is_behind: bool,
    /// The last index of an append that has had no response.
    awaited: Option<u64>,
}

impl Commits {
    pub(super) fn new(table: &Table) -> Self {
        let (learners, optional) = (table.learners, table.optional_nodes);
        Self { voters: table.membership(), learners, optional, groups: BTreeMap::new() }
    }

    pub(super) fn see(&mut self, now: Nanos, Seen { from, to, message, is_withheld, .. }: &Seen) {
        let Some((from, to)) = from.zip(*to) else { return };
        let (group, kind) = (message.group, message.kind);
        let is_full = self.groups.len() == GROUPS_MAX && !self.groups.contains_key(&group);
        if group == Group::UNKNOWN || kind == Kind::Other || is_full {
            return;
        }
        let state = self.groups.entry(group).or_insert_with(|| State::new(group, now));
        state.last_seen = now;
        state.senders |= 1 << from.0;
        match kind {
            Kind::VoteRequest | Kind::PreVoteRequest => state.shown.had_candidate = true,
            Kind::Append | Kind::Heartbeat | Kind::Snapshot => state.lead(now, (from, to), message),
            Kind::AppendResponse | Kind::HeartbeatResponse
                if message.granted != Some(false) && !is_withheld =>
            {
                let link = state.links.entry((to, from)).or_default();
                // etcd gives a deposed leader the new term in a response that rejects nothing.
                if link.term.zip(message.term).is_none_or(|(led, own)| led == own) {
                    link.acknowledged = now;
                    link.awaited.take_if(|_| kind == Kind::AppendResponse);
                }
            }
            _ => {}
        }
    }

    /// The groups at this time. A group has been deleted, or sleeps, if it is silent while a quorum
    /// of its members talks in other groups.
    pub(super) fn groups(&mut self, now: Nanos) -> Vec<GroupCommits> {
        let links = self.groups.values().flat_map(|it| &it.links);
        let working = links.filter(|(_, link)| now < link.heard() + SILENCE);
        let talking = working.fold(0, |all: NodeBits, ((a, b), _)| all | 1 << a.0 | 1 << b.0);
        let Self { voters, learners, optional, groups } = self;
        groups.retain(|group, state| {
            let voters = if *group == Group::ONLY {
                Membership { voters: voters.voters & (state.senders | !*optional), ..*voters }
            } else {
                let seen = state.senders & !*learners;
                let absent = VOTERS_MIN.saturating_sub(seen.count_ones());
                Membership { absent, ..Membership::of(seen) }
            };
            state.update(now, &voters);
            now < state.last_seen + SILENCE || !voters.commits(talking)
        });
        groups.values().map(|it| it.shown).collect()
    }
}

impl State {
    fn new(group: Group, now: Nanos) -> Self {
        let (advanced, confirmed, is_blocked, had_candidate) = Default::default();
        Self {
            shown: GroupCommits {
                group,
                first_seen: now,
                advanced,
                confirmed,
                is_blocked,
                had_candidate,
            },
            last_seen: now,
            senders: 0,
            commit: None,
            links: BTreeMap::new(),
        }
    }

    /// Takes in a message of a leader.
    fn lead(&mut self, now: Nanos, ends: (NodeId, NodeId), message: &Message) {
        let link = self.links.entry(ends).or_default();
        if message.term.is_some() && message.term < link.term {
            return;
        }
        if now > link.led + SILENCE || message.term > link.term {
            *link = Link { term: message.term.or(link.term), ..Link::default() };
        }
        link.led = now;
        link.is_behind |= message.kind == Kind::Snapshot;
        let end = message.previous.map(|it| it.index.saturating_add(message.entries.into()));
        if let Some((end, commit)) =
            end.zip(message.commit).filter(|_| message.kind != Kind::Snapshot)
        {
            link.is_behind = end < commit;
            link.awaited = link.awaited.or((message.entries > 0).then_some(end));
        }
        // That of a heartbeat may only show how far its receiver has caught up.
        if message.kind == Kind::Append && self.commit.is_some() && message.commit > self.commit {
            self.shown.advanced = Some(now);
        }
        self.commit = self.commit.max(message.commit);
    }

    fn update(&mut self, now: Nanos, voters: &Membership) {
        let is_in_step = |link: &Link| !link.is_behind && link.awaited <= self.commit;
        let confirmed = self.last_quorum(voters, is_in_step);
        let is_recent = |at: Option<Nanos>| at.is_some_and(|at| now < at + SILENCE);
        self.shown.is_blocked =
            is_recent(self.last_quorum(voters, |_| true)) && !is_recent(confirmed);
        self.shown.confirmed = self.shown.confirmed.max(confirmed);
    }

    /// The latest time since which one leader has heard from a quorum, by links that count.
    fn last_quorum(&self, voters: &Membership, counts: impl Fn(&Link) -> bool) -> Option<Nanos> {
        let links = self.links.iter().filter(|(_, it)| it.heard() > Nanos::ZERO && counts(it));
        let mut links: Vec<_> = links.map(|(ends, link)| (link.heard(), *ends)).collect();
        links.sort_unstable();
        let mut heard = BTreeMap::<NodeId, NodeBits>::new();
        links.into_iter().rev().find_map(|(at, (leader, follower))| {
            let nodes = heard.entry(leader).or_insert(1 << leader.0);
            *nodes |= 1 << follower.0;
            voters.commits(*nodes).then_some(at)
        })
    }
}

impl Link {
    /// Since when both directions have worked.
    fn heard(&self) -> Nanos {
        self.led.min(self.acknowledged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::wire::{Position, Way};

    /// Five nodes, whose time is in seconds.
    struct Wire(Commits);

    impl Wire {
        fn new() -> Self {
            let nodes: Vec<_> = (0..5).map(|n| format!("n{n}: 10.0.0.{}:1", n + 1)).collect();
            let text = format!("cluster: {{ nodes: {{ {} }} }}\nrules: []", nodes.join(", "));
            let compiled = raftq_core::rules::compile("rules", &text, &[]).expect("a table");
            Self(Commits::new(&compiled.table))
        }

        fn send(&mut self, t: u64, (from, to): (u16, u16), group: &str, message: Message) {
            let seen = Seen {
                at: Nanos::ZERO,
                flow: 1,
                way: Way::There,
                opened: None,
                from: Some(NodeId(from)),
                to: Some(NodeId(to)),
                message: Message { group: Group::named(group.as_bytes()), ..message },
                entries: Vec::new(),
                is_withheld: false,
            };
            self.0.see(Nanos::from_secs(t), &seen);
        }

        /// Node 0 sends a heartbeat to these nodes, and they respond.
        fn beat(&mut self, t: u64, group: &str, followers: &[u16]) {
            for &node in followers {
                self.send(t, (0, node), group, Message::new(Kind::Heartbeat));
                self.send(t, (node, 0), group, Message::new(Kind::HeartbeatResponse));
            }
        }

        /// Node 0 sends an entry.
        fn append(&mut self, t: u64, to: u16, index: u64, commit: u64) {
            let previous = Some(Position { index: index - 1, term: 1 });
            let append = Message::new(Kind::Append);
            self.send(
                t,
                (0, to),
                "",
                Message { previous, entries: 1, commit: Some(commit), ..append },
            );
        }

        /// For each group, its last sign of a commit, and whether it is blocked.
        fn shown(&mut self, t: u64) -> Vec<(Option<u64>, bool)> {
            let last = |it: &GroupCommits| Some(it.advanced.max(it.confirmed)?.0 / 1_000_000_000);
            self.0.groups(Nanos::from_secs(t)).iter().map(|it| (last(it), it.is_blocked)).collect()
        }
    }

    #[test]
    fn an_idle_group_needs_the_responses_of_a_quorum() {
        let mut wire = Wire::new();
        wire.beat(1, "", &[1]);
        assert_eq!(wire.shown(1), [(None, false)]);
        wire.beat(2, "", &[1, 2]);
        wire.beat(9, "", &[1]);
        assert_eq!(wire.shown(9), [(Some(2), false)]);
    }

    #[test]
    fn a_follower_that_is_behind_or_takes_no_entry_does_not_count() {
        for (index, commit) in [(5, 100), (101, 100)] {
            let mut wire = Wire::new();
            wire.append(1, 2, index, commit);
            wire.beat(2, "", &[1, 2]);
            assert_eq!(wire.shown(2), [(None, true)], "{index}");
            wire.append(3, 2, 101, 100);
            wire.send(3, (2, 0), "", Message::new(Kind::AppendResponse));
            assert_eq!(wire.shown(3), [(Some(2), false)], "{index}");
            wire.append(4, 1, 102, 101);
            assert_eq!(wire.shown(4)[0].0, Some(4));
        }
    }

    #[test]
    fn a_response_in_another_term_confirms_nothing() {
        let mut wire = Wire::new();
        let in_term = |kind, term| Message { term: Some(term), ..Message::new(kind) };
        for (t, response, confirmed) in [(1, 3, None), (2, 2, Some(2))] {
            for node in [1, 2] {
                wire.send(t, (0, node), "", in_term(Kind::Heartbeat, 2));
                wire.send(t, (node, 0), "", in_term(Kind::AppendResponse, response));
            }
            assert_eq!(wire.shown(t), [(confirmed, false)]);
        }
    }

    #[test]
    fn a_silent_group_is_forgotten_only_if_its_members_talk_in_others() {
        let mut wire = Wire::new();
        wire.beat(1, "deleted", &[1, 2]);
        wire.beat(2, "stalled", &[4]);
        wire.beat(9, "works", &[1, 2, 3]);
        assert_eq!(wire.shown(9), [(Some(9), false), (Some(2), false)]);
    }
}
