//! What a node of the simulated cluster does with a message.

use super::parts::{Bug, Look, Packet, Role};
use super::world::World;
use raftq_core::wire::{Invariant, Kind, Message, Position};

impl World {
    pub(super) fn receive(&mut self, from: usize, to: usize, packet: &Packet) {
        let message = &packet.message;
        let term = message.term.unwrap_or(0);
        let before = self.nodes[to].term;
        let asks = message.kind == Kind::PreVoteRequest
            || message.kind == Kind::PreVoteResponse && message.granted == Some(true);
        if term > before && !asks {
            if self.has(Bug::AppendWhenDeposed) && self.nodes[to].role == Role::Leader {
                self.append_in_term(to, term);
            }
            let me = &mut self.nodes[to];
            (me.term, me.vote, me.role) = (term, None, Role::Follower);
        }
        match message.kind {
            Kind::VoteRequest | Kind::PreVoteRequest => self.vote(from, to, packet, before),
            Kind::VoteResponse | Kind::PreVoteResponse => {
                let me = &mut self.nodes[to];
                let is_pre = message.kind == Kind::PreVoteResponse;
                let role = if is_pre { Role::PreCandidate } else { Role::Candidate };
                let own = me.term + u64::from(is_pre);
                if message.granted == Some(true) && me.role == role && own == term {
                    me.votes.insert(from);
                    self.count(to);
                }
            }
            Kind::AppendResponse if self.looks(Look::Fetching) => {
                self.serve_fetch(from, to, message);
            }
            Kind::AppendResponse | Kind::HeartbeatResponse => {
                self.receive_answer(from, to, message);
            }
            Kind::TimeoutNow if term == self.nodes[to].term => self.stand(to),
            Kind::TimeoutNow => {}
            _ if self.looks(Look::Fetching) => self.fetch(from, to, packet),
            _ if self.looks(Look::Unanswered) && self.dice.below(200) == 0 => {}
            _ => self.follow(from, to, packet, before),
        }
    }

    fn vote(&mut self, from: usize, to: usize, packet: &Packet, before: u64) {
        let is_pre = packet.message.kind == Kind::PreVoteRequest;
        let asked = packet.message.term.unwrap_or(0);
        let last = packet.message.previous.expect("requests have it");
        let behind = self.has(Bug::VoteForBehind);
        let me = &mut self.nodes[to];
        let own = me.last();
        let is_current = (last.term, last.index) >= (own.term, own.index);
        let granted = (is_current || behind)
            && if is_pre {
                asked > me.term
            } else {
                asked == me.term && me.vote.is_none_or(|vote| vote == from)
            };
        let mut illegal = None;
        if granted && !is_pre {
            me.vote = Some(from);
            if !is_current {
                self.truth.broken.insert((to, Invariant::VotesUpToDate));
                illegal = Some(Invariant::VotesUpToDate);
            }
            self.truth.votes.entry((to, me.life, me.term)).or_default().insert(from);
        }
        let kind = if is_pre { Kind::PreVoteResponse } else { Kind::VoteResponse };
        let mut message = Message::new(kind);
        message.term = Some(if granted { asked } else { me.term });
        message.granted = Some(granted);
        let mut shown = message;
        if self.looks(Look::OldVoteTerm) && !is_pre {
            shown.term = Some(before);
        }
        self.put(to, from, Packet { call: packet.call, illegal, ..Packet::of(message, shown) });
    }

    fn receive_answer(&mut self, from: usize, to: usize, message: &Message) {
        let ignores_refusals = self.has(Bug::IgnoreRefusals);
        let me = &mut self.nodes[to];
        if me.role != Role::Leader || message.term != Some(me.term) {
            return;
        }
        let (index, last) = (message.index.unwrap_or(0), me.last().index);
        if message.kind == Kind::AppendResponse {
            if message.granted == Some(true) {
                me.matched[from] = me.matched[from].max(index.min(last));
                me.next[from] = me.next[from].max(index.min(last) + 1);
            } else if ignores_refusals {
                me.next[from] = last + 1;
                self.truth.broken.insert((to, Invariant::LeaderReacts));
                return self.append(to, from);
            } else {
                // Many leaders follow a refusal even behind what was acknowledged.
                let floor = if self.quirks.is_some() { 0 } else { me.matched[from] };
                me.next[from] = (index + 1).min(last).max(floor + 1);
            }
            self.advance(to);
        }
        let me = &self.nodes[to];
        if me.next[from] <= me.last().index || self.dice.percent(20) {
            self.append(to, from);
        }
    }

    pub(super) fn advance(&mut self, node: usize) {
        let (me, counts_old) = (&self.nodes[node], self.has(Bug::CountOldTerms));
        let of = |member: usize| if member == node { me.last().index } else { me.matched[member] };
        let size = self.quirks.and_then(|quirks| Some(quirks.quorums?.commit));
        let [index, held] = [self.bug, None].map(|bug| self.agreed(node, bug, size, of));
        let me = &mut self.nodes[node];
        let at = me.at(index);
        if index > me.commit && (at.term == me.term || counts_old) {
            me.commit = index;
            if held < index {
                self.truth.broken.insert((node, Invariant::MajorityCommits));
            }
            if at.term < me.term {
                self.truth.counted_old.insert(me.term);
            }
        }
    }

    fn follow(&mut self, from: usize, to: usize, packet: &Packet, before: u64) {
        let Packet { message, entries, state, .. } = packet;
        let healthy = self.bug.is_none();
        let (skips_match, truncates) = (self.has(Bug::SkipMatch), self.has(Bug::AlwaysTruncate));
        let leaders = self.nodes[from].at(self.nodes[to].commit);
        let has_index = !self.looks(Look::Calls)
            && self.quirks.is_none_or(|quirks| quirks.guarantees.index_is_match);
        let accepts_old = self.has(Bug::AcceptOldLeader) && message.kind == Kind::Append;
        let me = &mut self.nodes[to];
        let (last_before, broken) = (me.last().index, &mut self.truth.broken);
        let is_append = message.kind != Kind::Heartbeat;
        let kind = if is_append { Kind::AppendResponse } else { Kind::HeartbeatResponse };
        let mut answer = Message { granted: Some(false), ..Message::new(kind) };
        if message.term == Some(me.term) || (accepts_old && me.role != Role::Leader) {
            broken.extend((message.term < Some(me.term)).then_some((to, Invariant::AcceptsLeader)));
            assert!(!healthy || me.role != Role::Leader, "two leaders in term {}", me.term);
            me.role = Role::Follower;
            let previous = message.previous.unwrap_or(Position { index: 0, term: 0 });
            let last = me.last().index;
            answer.granted = Some(true);
            answer.index = Some(previous.index);
            if message.kind == Kind::Heartbeat {
                me.commit = me.commit.max(message.commit.unwrap_or(0).min(last));
            } else if previous.index < me.commit && (has_index || message.kind == Kind::Snapshot) {
                answer.index = Some(me.commit);
                broken
                    .extend((me.at(me.commit) != leaders).then_some((to, Invariant::KeepsEntries)));
            } else if message.kind == Kind::Snapshot {
                if me.at(previous.index) != previous {
                    me.log.clone_from(state);
                }
                (me.base, me.commit) = (previous.index, previous.index);
            } else if previous.index > last || (me.at(previous.index) != previous && !skips_match) {
                answer.granted = Some(false);
                answer.index = Some(last.min(previous.index - 1));
            } else {
                broken.extend(
                    (me.at(previous.index) != previous).then_some((to, Invariant::AcceptsMatch)),
                );
                for entry in entries {
                    if me.at(entry.at.index) != entry.at {
                        assert!(!healthy || entry.at.index > me.commit, "a committed entry goes");
                        me.log.truncate(entry.at.index as usize - 1);
                        me.log.push(*entry);
                    }
                }
                let end = previous.index + entries.len() as u64;
                if truncates && end < me.last().index && end >= me.commit {
                    me.log.truncate(end as usize);
                    broken.insert((to, Invariant::KeepsEntries));
                }
                answer.index = Some(end);
                me.commit = me.commit.max(message.commit.unwrap_or(0).min(end));
            }
        }
        let me = &self.nodes[to];
        answer.term = Some(me.term);
        let mut shown = answer;
        if self.looks(Look::LogTerm) && is_append {
            // The decoder returns the term only if it is the sender's own.
            let said = if message.term == Some(me.term) { me.last().term } else { me.term };
            shown.term = Some(said).filter(|said| Some(*said) >= message.term);
        }
        shown.index = match (self.looks(Look::Calls), self.looks(Look::Described)) {
            (true, true) => None,
            (true, false) => Some(last_before),
            _ if answer.granted == Some(false) => message.previous.map(|it| it.index),
            _ => answer.index,
        };
        let is_accepted = answer.granted == Some(true);
        // To a node that also leads the present term, such a response looks like any other.
        let leads_again = self
            .truth
            .leaders
            .iter()
            .any(|(led, all)| Some(*led) > message.term && all.contains(&from));
        let illegal = (is_accepted && message.term < answer.term && !leads_again)
            .then_some(Invariant::AcceptsLeader);
        let acknowledged = entries
            .last()
            .map(|entry| entry.at)
            .filter(|at| is_accepted && at.term == before && answer.index == Some(at.index));
        let shown = self.shown_response(to, message, answer, before, last_before).unwrap_or(shown);
        self.put(
            to,
            from,
            Packet { call: packet.call, illegal, acknowledged, ..Packet::of(answer, shown) },
        );
    }
}
