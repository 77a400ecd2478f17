//! The network of the simulated cluster, and what the observer sees on it.

use super::member;
use super::parts::{Bug, Flow, Look, Packet};
use super::world::{World, time};
use raftq_core::observe::{Event, Seen};
use raftq_core::packet::NodeId;
use raftq_core::wire::{Entry, Exchange, Kind, Message, Way};
use std::collections::VecDeque;

impl World {
    pub(super) fn reset(&mut self) {
        if self.flows.is_empty() {
            return;
        }
        let flow = self.dice.below(self.flows.len() as u64) as usize;
        let id = self.flows[flow].id;
        self.flows.retain(|flow| flow.id != id);
    }

    pub(super) fn send(&mut self, from: usize, to: usize, message: Message) {
        self.put(from, to, Packet::of(message, message));
    }

    pub(super) fn put(&mut self, from: usize, to: usize, mut packet: Packet) {
        let lane = self.dice.below(2);
        let is_request = !matches!(
            packet.message.kind,
            Kind::VoteResponse
                | Kind::AppendResponse
                | Kind::HeartbeatResponse
                | Kind::PreVoteResponse
        );
        if !matches!(packet.message.kind, Kind::VoteRequest | Kind::HeartbeatResponse) {
            self.nodes[from].stored = (self.nodes[from].term, self.nodes[from].vote);
        }
        let overtakes = self.looks(if is_request {
            Look::OvertakingRequests
        } else {
            Look::OvertakingResponses
        }) && self.dice.percent(30);
        packet.shown.from = (is_request || !self.looks(Look::Nameless)).then(|| member(from));
        packet.shown.to = Some(member(to));
        let flow = |id, opened, lane| {
            let (ends, queue, held) = ((from, to), VecDeque::new(), Vec::new());
            Flow { id, opened, ends, lane, is_open: true, queue, held, delivered: 0 }
        };
        if let Some(id) = packet.call {
            let Some(there) = self.flows.iter().find(|flow| flow.id == id) else { return };
            if !self.flows.iter().any(|flow| (flow.id, flow.ends) == (id, (from, to))) {
                self.flows.push(Flow { is_open: there.is_open, ..flow(id, there.opened, 2) });
            }
            let back = self.flows.iter_mut().find(|flow| (flow.id, flow.ends) == (id, (from, to)));
            let queue = &mut back.expect("it is there").queue;
            return queue.insert(if overtakes { 0 } else { queue.len() }, packet);
        }
        let known = self
            .flows
            .iter()
            .position(|flow| flow.is_open && flow.ends == (from, to) && flow.lane == lane);
        let place = known.unwrap_or_else(|| {
            // The SYN may have been delayed, or the beginning of the connection not seen.
            let opened = match self.dice.below(20) {
                0 => None,
                1..4 => Some(time(self.now - self.dice.below(300))),
                _ => Some(time(self.now)),
            };
            self.flow_count += 1;
            self.flows.push(flow(self.flow_count, opened, lane));
            self.flows.len() - 1
        });
        let mut behind = if overtakes { 0 } else { self.flows[place].queue.len() };
        if self.looks(Look::Pooled) && lane == 1 {
            behind = self.dice.below(behind as u64 + 1) as usize;
            let is_posted = !self.looks(Look::Calls);
            let number = is_request.into();
            packet.shown.exchange = is_posted.then_some(Exchange { number, is_shared: false });
        }
        self.flows[place].queue.insert(behind, packet);
    }

    /// The observer sees one message, which arrives if its receiver still has that connection.
    pub(super) fn deliver(&mut self) {
        self.flows.retain(|flow| flow.is_open || flow.queue.len() + flow.held.len() > 0);
        if self.flows.is_empty() {
            return;
        }
        let place = self.dice.below(self.flows.len() as u64) as usize;
        let has_content = !self.is_witness(self.flows[place].ends.1);
        let flow = &mut self.flows[place];
        let (from, to) = flow.ends;
        if self.cut.is_some_and(|cut| cut == from || cut == to) {
            return;
        }
        let way = if from < to { Way::There } else { Way::Back };
        if !flow.held.is_empty() && self.dice.percent(30) {
            let (at, id, is_open) = (time(self.now), flow.id, flow.is_open);
            self.events.push((self.now, Event::Delivered { at, flow: id, way }));
            for packet in std::mem::take(&mut flow.held) {
                self.arrive((from, to), (id, is_open), packet);
            }
            return;
        }
        let Some(packet) = flow.queue.pop_front() else { return };
        let is_withheld = !flow.held.is_empty() || self.dice.percent(4);
        flow.delivered = flow.delivered.max(self.now + self.dice.below(self.jitter + 1));
        if self.dice.below(1_000) < self.omitted {
            self.gap = self.now;
        } else {
            self.truth.illegal.extend(packet.illegal.map(|rule| (time(self.now), rule)));
            self.truth.acknowledged.extend(packet.acknowledged.map(|entry| (from, entry)));
            let shown =
                |entry: &Entry| if has_content { *entry } else { Entry { hash: 0, ..*entry } };
            let seen = Seen {
                at: time(self.now),
                flow: flow.id,
                way,
                opened: flow.opened,
                from: Some(NodeId::at(from)),
                to: Some(NodeId::at(to)),
                message: packet.shown,
                entries: packet.entries.iter().map(shown).collect(),
                is_withheld,
            };
            self.events.push((flow.delivered, Event::Seen(seen)));
        }
        if is_withheld {
            return flow.held.push(packet);
        }
        let flow = (flow.id, flow.is_open);
        self.arrive((from, to), flow, packet);
    }

    fn arrive(&mut self, (from, to): (usize, usize), (id, is_open): (u64, bool), packet: Packet) {
        let packet = Packet { call: self.looks(Look::Calls).then_some(id), ..packet };
        // Messages of a dead process still arrive; nothing arrives at a dead process.
        let sender_left = !is_open && self.nodes[to].up && !self.nodes[from].up;
        if self.nodes[to].up && (is_open || sender_left) && self.flows.iter().any(|it| it.id == id)
        {
            self.receive(from, to, &packet);
            // A restart right after a vote request, where forgetting matters.
            let chance = if self.has(Bug::ForgetVote) { 60 } else { 10 };
            if packet.message.kind == Kind::VoteRequest && self.dice.percent(chance) {
                self.crash(to);
                self.now += 1;
                self.restart(to);
            }
        } else if self.looks(Look::Calls) {
            // No later request is answered either.
            self.flows.retain(|flow| flow.id != id);
        }
    }

    pub(super) fn report_late(&mut self, event: Event) {
        // Events of a node stay in order, and may come late. But a loss of data has to be reported
        // in time.
        let late = if self.has(Bug::Wipe) { 0 } else { [0, 0, 50][self.dice.below(3) as usize] };
        let node = |event: &Event| match event {
            Event::Started { node, .. } | Event::Ended { node, .. } | Event::Wiped { node, .. } => {
                Some(*node)
            }
            _ => None,
        };
        let own = node(&event);
        let before = self.events.iter().rev().find(|(_, other)| node(other) == own);
        let at = (self.now + late).max(before.map_or(0, |(at, _)| *at));
        self.events.push((at, event));
    }
}
