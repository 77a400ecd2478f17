//! A small faithful Raft, and what an observer sees of it.
//!
//! Three to five nodes that keep term, vote and log over crashes; elections with and without
//! pre-vote; members that change one at a time; logs that are repaired, compacted and sent as
//! snapshots. Each ordered pair of nodes has two connections, which are reset at any time; messages
//! keep their order on each, but not between them. The observer's events may lack messages, and are
//! reordered across connections; events of nodes come late. How messages look differs as between
//! real systems ([`Look`]).

use super::parts::{Bug, Dice, Flow, Look, MEMBERS, Node, Packet, Role, Truth};
use raftq_core::membership::TakesEffect;
use raftq_core::observe::Event;
use raftq_core::packet::NodeId;
use raftq_core::time::Nanos;
use raftq_core::wire::{Entry, Invariant, Kind, Message, Position, Quirks};
use std::collections::HashSet;

/// The time of a tick.
pub(super) const fn time(tick: u64) -> Nanos {
    Nanos::from_millis(10 * tick)
}

/// A simulated run.
pub struct World {
    pub(super) dice: Dice,
    pub(super) now: u64,
    pub(super) nodes: Vec<Node>,
    pub(super) flows: Vec<Flow>,
    pub(super) flow_count: u64,
    pub(super) bug: Option<Bug>,
    pub looks: Vec<Look>,
    prevote: bool,
    /// How many of 1,000 messages the observer does not receive, and when that last happened.
    pub(super) omitted: u64,
    pub(super) gap: u64,
    pub(super) changes_members: bool,
    /// Those of a generated protocol.
    pub(super) quirks: Option<Quirks>,
    /// When a change takes effect, if the observer sees its content. Only then there are learners,
    /// joint configurations, and leaders that remove themselves.
    pub effect: Option<TakesEffect>,
    /// The longest delay of an event, which puts events out of order.
    pub(super) jitter: u64,
    /// The node that is cut off, if any.
    pub(super) cut: Option<usize>,
    data: u64,
    pub(super) events: Vec<(u64, Event)>,
    pub truth: Truth,
}

impl World {
    /// Runs this many steps.
    pub fn run(seed: u64, bug: Option<Bug>, steps: u32) -> (Self, Vec<Event>) {
        Self::run_with(seed, bug, steps, None)
    }

    /// The same, with changes of members whose content is seen.
    pub fn run_with(
        seed: u64,
        bug: Option<Bug>,
        steps: u32,
        effect: Option<TakesEffect>,
    ) -> (Self, Vec<Event>) {
        Self::new(seed, bug, effect).play(steps)
    }

    pub fn new(seed: u64, bug: Option<Bug>, effect: Option<TakesEffect>) -> Self {
        let mut dice = Dice(seed);
        let nodes = [3, 3, 4, 5][dice.below(4) as usize];
        let node = Node {
            up: true,
            life: 0,
            term: 1,
            vote: None,
            stored: (1, None),
            log: Vec::new(),
            base: 0,
            commit: 0,
            applied: (effect == Some(TakesEffect::Applied)).then_some(0),
            founders: (1 << if effect.is_some() && dice.percent(50) { 3 } else { nodes }) - 1,
            role: Role::Follower,
            votes: HashSet::new(),
            next: vec![1; nodes],
            matched: vec![0; nodes],
        };
        let omitted = [0, 0, 0, 3, 50, 400][dice.below(6) as usize];
        let jitter = [0, 0, 0, 0, 20, 200][dice.below(6) as usize];
        // Wrong quorums show only to an observer that gets all messages in order.
        let (omitted, jitter) = if effect.and(bug).is_some() { (0, 0) } else { (omitted, jitter) };
        let rare = [(Look::BareBeats, 30), (Look::CutCommit, 30), (Look::LogTerm, 20)];
        let others = [(Look::Nameless, 20), (Look::OldVoteTerm, 20)];
        let mut looks = Vec::new();
        for (look, chance) in rare.into_iter().chain(others) {
            let fits = look != Look::OldVoteTerm || omitted + jitter == 0;
            if dice.percent(chance) && fits {
                looks.push(look);
            }
        }
        if !looks.contains(&Look::OldVoteTerm) {
            looks.extend([Look::Calls, Look::Described].into_iter().filter(|_| dice.percent(40)));
        }
        if let Some(effect) = effect {
            looks.retain(|look| matches!(look, Look::BareBeats | Look::Nameless));
            looks.extend((effect == TakesEffect::Appended).then_some(Look::Calls));
            looks.extend(dice.percent(50).then_some(Look::Announced));
        }
        Self {
            now: 1_000,
            nodes: vec![node; nodes],
            flows: Vec::new(),
            flow_count: 0,
            bug,
            looks,
            prevote: dice.percent(50),
            omitted,
            gap: 0,
            changes_members: dice.percent(30)
                || bug == Some(Bug::OverlapChanges)
                || effect.is_some(),
            effect,
            jitter,
            cut: None,
            quirks: None,
            data: 0,
            events: Vec::new(),
            truth: Truth::default(),
            dice,
        }
    }

    pub fn play(mut self, steps: u32) -> (Self, Vec<Event>) {
        self.events.push((0, Event::Members { at: Nanos::ZERO, are_changing: false }));
        for step in 1..=steps {
            self.now += 1 + self.dice.below(3);
            self.step();
            // A reader confirms only what it has passed on in order.
            if step % 20 == 0 && self.jitter == 0 {
                let (since, at) = (time(self.gap), time(self.now));
                self.events.push((self.now, Event::ReadAll { since, at }));
            }
        }
        self.events.sort_by_key(|(at, _)| *at);
        let events = std::mem::take(&mut self.events).into_iter().map(|(_, event)| event);
        let events = events.collect();
        (self, events)
    }

    pub(super) fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    pub(super) fn looks(&self, look: Look) -> bool {
        self.looks.contains(&look)
    }

    fn step(&mut self) {
        let node = self.dice.below(self.nodes.len() as u64) as usize;
        // Repetitions add up only while a leader stays.
        let is_calm = self.has(Bug::IgnoreRefusals) && self.now > 2_000;
        let turn = self.dice.below(1_000);
        match if is_calm && !(20..30).contains(&turn) { 305 } else { turn } {
            // Changes follow each other only in periods without faults.
            0..20 | 220..226 | 250..265 | 285..290
                if self.effect.is_some() && (self.now / 500) % 3 < 2 =>
            {
                self.deliver();
            }
            0..20 | 220..226 | 250..265 | 285..290
                if self.quirks.is_some() && (self.now / 400) % 2 == 1 =>
            {
                self.deliver();
            }
            0..20 => {
                self.campaign(node);
                if self.dice.percent(50) {
                    self.campaign((node + 1) % self.nodes.len());
                }
            }
            20..120 => self.beat(node),
            180..220 if self.changes_members => self.change_members(node),
            120..220 => self.propose(node),
            220..226 => self.crash(node),
            226..250 => self.restart(node),
            250..265 => self.reset(),
            265..275 => self.cut = self.dice.percent(50).then_some(node),
            275..285 | 290..300 if self.looks(Look::Fetching) => self.deliver(),
            275..285 => self.nodes[node].base = self.nodes[node].commit,
            290..300 if self.looks(Look::FollowerSnapshots) => self.delegate_snapshot(node),
            380..440 if self.looks(Look::RepeatedVoters) => self.repeat_voters(node),
            285..290 => self.hand_over(node),
            310..380 if self.effect == Some(TakesEffect::Applied) => {
                self.nodes[node].apply();
                if self.nodes[node].role == Role::Leader {
                    self.advance(node);
                }
            }
            _ => self.deliver(),
        }
    }

    fn campaign(&mut self, node: usize) {
        let me = &mut self.nodes[node];
        me.apply();
        if !me.up || me.role == Role::Leader || !me.has_voter(node) {
            return;
        }
        me.votes = HashSet::from([node]);
        if self.prevote && me.role != Role::PreCandidate {
            me.role = Role::PreCandidate;
            self.ask(node, Kind::PreVoteRequest);
        } else {
            self.stand(node);
        }
    }

    pub(super) fn stand(&mut self, node: usize) {
        if self.is_witness(node) {
            return;
        }
        let me = &mut self.nodes[node];
        me.apply();
        if self.effect.is_some() && !me.has_voter(node) {
            return;
        }
        me.term += 1;
        (me.vote, me.role, me.votes) = (Some(node), Role::Candidate, HashSet::from([node]));
        self.truth.votes.entry((node, me.life, me.term)).or_default().insert(node);
        self.ask(node, Kind::VoteRequest);
        self.count(node);
    }

    pub(super) fn ask(&mut self, node: usize, kind: Kind) {
        let me = &self.nodes[node];
        let mut message = Message::new(kind);
        message.term = Some(me.term + u64::from(kind == Kind::PreVoteRequest));
        message.previous = Some(me.last());
        let shown = Message {
            term: if self.looks(Look::PresentPreVote) { Some(me.term) } else { message.term },
            ..message
        };
        let is_lost = |entry: &&Position| {
            me.last().index < entry.index && self.truth.leaders.keys().all(|led| *led <= entry.term)
        };
        let illegal =
            self.truth.acknowledged.get(&node).filter(is_lost).map(|_| Invariant::KeepsEntries);
        for other in self.others(node) {
            if self.nodes[node].has_voter(other) {
                self.put(node, other, Packet { illegal, ..Packet::of(message, shown) });
            }
        }
    }

    fn others(&self, node: usize) -> Vec<usize> {
        let all = self.nodes[node].sets().into_iter().fold(0, |all, set| all | set);
        (0..self.nodes.len()).filter(|&other| other != node && all >> other & 1 == 1).collect()
    }

    /// Promotes a candidate that has enough votes.
    pub(super) fn count(&mut self, node: usize) {
        let vote = |other| u64::from(self.nodes[node].votes.contains(&other));
        let size = self.quirks.and_then(|quirks| Some(quirks.quorums?.elect));
        let [has_won, is_right] =
            [self.bug, None].map(|bug| self.agreed(node, bug, size, vote) == 1);
        let me = &mut self.nodes[node];
        if !has_won {
            return;
        }
        if me.role == Role::PreCandidate {
            self.stand(node);
        } else if me.role == Role::Candidate {
            me.role = Role::Leader;
            if !is_right {
                self.truth.broken.insert((node, Invariant::MajorityElects));
            }
            let last = me.last().index;
            me.next.fill(last + 1);
            me.matched.fill(0);
            self.truth.leaders.entry(me.term).or_default().insert(node);
            me.stored = (me.term, me.vote);
            self.truth.elected.entry(me.term).or_default().push(me.log.clone());
            self.propose(node);
            for other in self.others(node) {
                self.append(node, other);
            }
        }
    }

    fn propose(&mut self, node: usize) {
        let me = &mut self.nodes[node];
        if !me.up || me.role != Role::Leader {
            return;
        }
        self.data += 1;
        self.write(node, self.data);
    }

    pub(super) fn write(&mut self, node: usize, hash: u64) {
        let me = &mut self.nodes[node];
        let at = Position { index: me.last().index + 1, term: me.term };
        me.log.push(Entry { at, hash });
        self.advance(node);
        for other in self.others(node) {
            if self.dice.percent(70) {
                self.append(node, other);
            }
        }
    }

    pub(super) fn append(&mut self, node: usize, to: usize) {
        if !self.looks(Look::Fetching) {
            self.send_entries(node, to);
        }
    }

    pub(super) fn send_entries(&mut self, node: usize, to: usize) {
        let count = self.dice.below(4);
        // A bug may have cut its log.
        let me = &mut self.nodes[node];
        (me.commit, me.base) = (me.commit.min(me.last().index), me.base.min(me.last().index));
        let me = &self.nodes[node];
        let (next, last) = (me.next[to], me.last().index);
        let mut message = Message::new(Kind::Append);
        message.term = Some(me.term);
        if next <= me.base {
            message.kind = Kind::Snapshot;
            message.previous = Some(me.at(me.base));
            let state = me.log[..me.base as usize].to_vec();
            let base = me.base;
            self.nodes[node].next[to] = base + 1;
            let shown =
                if self.looks(Look::HiddenSnapshots) { Message::new(Kind::Other) } else { message };
            self.put(node, to, Packet { state, ..Packet::of(message, shown) });
            return;
        }
        let end = (next + count).min(last + 1);
        let mut entries = me.log[next as usize - 1..end as usize - 1].to_vec();
        message.previous = Some(me.at(next - 1));
        message.entries = entries.len() as u32;
        message.commit = Some(me.commit);
        let term = me.term;
        self.truth.committed.entry(term).or_default().push(me.log[..me.commit as usize].to_vec());
        for at in message.previous.into_iter().chain(entries.iter().map(|entry| entry.at)) {
            self.truth.own.entry((node, term, at.index)).or_default().insert(at.term);
        }
        self.nodes[node].next[to] = end;
        if self.has(Bug::AlterEntries) && self.dice.percent(3) {
            for entry in &mut entries {
                entry.hash += 1 << 40;
            }
        }
        for entry in &entries {
            self.truth.sent.entry(entry.at).or_default().insert(entry.hash);
        }
        let mut shown = message;
        if self.looks(Look::CutCommit) {
            shown.commit = message.commit.map(|commit| commit.min(end - 1));
        }
        let changes = entries.iter().filter(|entry| entry.hash & MEMBERS != 0);
        for entry in changes.filter(|_| !self.looks(Look::Described)) {
            shown.member_changes.push(entry.at.index, self.content(node, entry));
        }
        self.put(node, to, Packet { entries, ..Packet::of(message, shown) });
    }

    /// Sends an entry of another term than the leader's own.
    pub(super) fn append_in_term(&mut self, node: usize, term: u64) {
        self.data += 1;
        let me = &self.nodes[node];
        let entry = Entry { at: Position { index: me.last().index + 1, term }, hash: self.data };
        let mut message = Message::new(Kind::Append);
        (message.term, message.previous) = (Some(me.term), Some(me.last()));
        (message.entries, message.commit) = (1, Some(me.commit));
        self.truth.sent.entry(entry.at).or_default().insert(entry.hash);
        for to in self.others(node) {
            self.put(node, to, Packet { entries: vec![entry], ..Packet::of(message, message) });
        }
    }

    fn beat(&mut self, node: usize) {
        let me = &self.nodes[node];
        if !me.up || me.role != Role::Leader {
            return;
        }
        for to in self.others(node) {
            let me = &self.nodes[node];
            let mut message = Message::new(Kind::Heartbeat);
            message.term = Some(me.term);
            message.commit = Some(me.commit.min(me.matched[to]));
            let mut shown = message;
            if self.looks(Look::BareBeats) {
                shown.commit = None;
            }
            self.put(node, to, Packet::of(message, shown));
        }
    }

    fn hand_over(&mut self, node: usize) {
        let me = &self.nodes[node];
        let last = me.last().index;
        let ready = self.others(node).into_iter().find(|&to| me.matched[to] == last);
        if let (true, Role::Leader, Some(to)) = (me.up, me.role, ready) {
            let message = Message { term: Some(me.term), ..Message::new(Kind::TimeoutNow) };
            self.send(node, to, message);
        }
    }

    pub(super) fn crash(&mut self, node: usize) {
        if !self.nodes[node].up {
            return;
        }
        self.nodes[node].up = false;
        for flow in self.flows.iter_mut().filter(|f| f.ends.0 == node || f.ends.1 == node) {
            flow.is_open = false;
        }
        self.report_late(Event::Ended { at: time(self.now), node: NodeId::at(node) });
    }

    pub(super) fn restart(&mut self, node: usize) {
        if self.nodes[node].up {
            return;
        }
        let at = time(self.now);
        let wipes = self.has(Bug::Wipe) && self.dice.percent(40);
        let me = &mut self.nodes[node];
        let term = me.term;
        // A node that uses only applied configurations has to store its commit index.
        let commit = if me.applied.is_some() { me.commit } else { me.base };
        (me.up, me.role, me.commit) = (true, Role::Follower, commit);
        match self.bug {
            Some(Bug::ForgetVote) => me.vote = None,
            Some(Bug::ForgetTerm) => (me.term, me.vote) = (me.last().term.max(1), None),
            Some(Bug::LoseTail) => {
                me.log.truncate(me.log.len().saturating_sub(4));
                me.base = me.base.min(me.log.len() as u64);
                me.commit = me.base;
                self.truth.broken.insert((node, Invariant::KeepsEntries));
            }
            Some(Bug::Wipe) if wipes => {
                (me.term, me.vote, me.life) = (1, None, me.life + 1);
                (me.base, me.commit) = (0, 0);
                me.log.clear();
            }
            _ => {}
        }
        if me.term < term && !wipes {
            self.truth.came_back_lower.insert(node);
        }
        self.recover(node);
        let node = NodeId::at(node);
        if wipes {
            self.report_late(Event::Wiped { at, node });
        }
        self.report_late(Event::Started { at, node });
    }
}
