//! Nodes that share a network stack: a packet's addresses identify only one of its ends.
//!
//! The flow table has the process that opened the connection, or another thread looks it up while
//! the packet and later ones of its flow wait. The sender is never guessed. If it is not known yet,
//! or its socket is closed, a cut that may apply to a TCP packet drops it, since TCP sends it
//! again. If a sender cannot be found at all, the user's choice applies, and each cut that such a
//! packet may have passed is marked as leaky. `identity.rs` describes when a lookup is needed.
//!
//! If one process has several nodes, the first request of a connection may name its sender. All
//! packets before the one that completes that request pass, since their receiver cannot act on
//! them. If it responds all the same, raftq has missed a request, and cuts count as leaky.

use super::flows::{Dialler, FlowId};
use super::matching::matches;
use super::sender_lookup::{Question, SocketOwner, TIMEOUT, WAITING_MAX, Waiting};
use super::{
    Changes, Content, Decision, Engine, Facts, HalfKnown, Keep, Outlet, Release, Token, Verdict,
};
use crate::packet::{LinkId, NodeId, PacketView, Proto};
use crate::rules::table::{Mark, Node, Unattributed};
use crate::time::Nanos;
use crate::wire::Message;

/// When to look up again a socket that no node seems to own: its process may have been starting.
const AGAIN: Nanos = Nanos::from_secs(1);

/// Too many packets wait for their sender to be looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooMany {
    /// Whether the packet is dropped.
    pub drop: bool,
}

/// Why the sender of a packet is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unknown {
    /// The lookup has not finished.
    NotYet,
    /// No process owns the socket any more.
    Closed,
    /// The lookup found nothing.
    NotFound,
}

impl Engine {
    /// Judges a packet on a network stack that several nodes share. Its dialler is in the flow
    /// table, or has to be looked up.
    pub(super) fn decide_shared(
        &mut self,
        now: Nanos,
        start: Nanos,
        view: &PacketView,
        peer: NodeId,
        to_peer: bool,
        content: &Content<'_>,
    ) -> Decision {
        let mut facts = Facts::of(view, LinkId(0));
        facts.is_of(self.find_flow(now, view));
        let Some(id) = facts.flow else { return Decision::foreign() };
        let dialler = self.dialler(id, to_peer, content.messages);
        if self.plan.layout.looks_closely {
            self.look_closely(&mut facts, view, content);
        }
        let Content { messages, entries, .. } = *content;
        if !messages.is_empty() {
            // Messages are processed now, even if their sender is not known yet.
            let (from, link) = match dialler {
                Dialler::Node(other) => {
                    let link = self.link(peer, other, to_peer);
                    (Some(if to_peer { other } else { peer }), Some(link))
                }
                _ => ((!to_peer).then_some(peer), None),
            };
            let kills = self.silence.kills;
            self.receive(now, from, link, messages, entries);
            if self.silence.kills > kills {
                let nodes = self.plan.table.nodes.len();
                self.lose_between(&facts, link.map_or((peer, peer), |link| link.ends(nodes)));
            }
        }
        match dialler {
            // Whatever the other end is: packets to or from this silent node are dropped.
            Dialler::Unasked
            | Dialler::Asked
            | Dialler::Unfound(_)
            | Dialler::Closed(_)
            | Dialler::Unnamed
                if self.silence.has(peer) =>
            {
                if !to_peer && self.silence.is_dying(peer) {
                    self.lose_between(&facts, (peer, peer));
                }
                self.plan.counters.totals.silenced.add(u64::from(facts.segments));
                Decision { verdict: Verdict::Drop, ..Decision::foreign() }
            }
            Dialler::Node(other) => {
                facts.link = self.link(peer, other, to_peer);
                self.apply_rules(now, start, facts, messages)
            }
            Dialler::Unnamed => {
                let drop = self.unnamed(peer, to_peer, &facts);
                let verdict = if drop { Verdict::Drop } else { Verdict::Accept };
                Decision { verdict, ..Decision::foreign() }
            }
            Dialler::Stranger(until) if now < until => {
                if let Some(clients) = self.plan.identity.local_clients() {
                    facts.link = self.link(peer, clients, to_peer);
                    return self.apply_rules(now, start, facts, &[]);
                }
                self.plan.counters.totals.foreign.add(1);
                Decision::foreign()
            }
            Dialler::Unfound(until) | Dialler::Closed(until) if now < until => {
                let is_closed = matches!(dialler, Dialler::Closed(_));
                let why = if is_closed { Unknown::Closed } else { Unknown::NotFound };
                let drop = self.unattributed(peer, to_peer, &facts, why);
                let verdict = if drop { Verdict::Drop } else { Verdict::Accept };
                Decision { verdict, ..Decision::foreign() }
            }
            Dialler::Unasked
            | Dialler::Asked
            | Dialler::Unfound(_)
            | Dialler::Closed(_)
            | Dialler::Stranger(_) => Decision::ask(peer, to_peer, facts),
        }
    }

    /// The dialler of a flow, after a packet that completes these messages.
    #[inline]
    pub(super) fn dialler(&mut self, id: FlowId, to_peer: bool, messages: &[Message]) -> Dialler {
        let (table, flow) = (&self.plan.table, self.flows.get_mut(id));
        if to_peer
            && !matches!(flow.dialler, Dialler::Node(_) | Dialler::Stranger(_))
            && let Some(sender) = messages.first().and_then(|message| message.from)
            && let Some(member_at) = table.protocol.and_then(|it| it.member_at())
        {
            let is_sender = |node: &Node| node.endpoints.iter().any(|it| member_at(*it) == sender);
            flow.named = table.members().iter().position(is_sender).map(NodeId::at);
        }
        if let (Dialler::Unnamed, Some(node)) = (flow.dialler, flow.named) {
            flow.dialler = Dialler::Node(node);
        }
        flow.dialler
    }

    /// Returns whether to drop a packet of a connection on which no request has named its sender.
    fn unnamed(&mut self, peer: NodeId, to_peer: bool, facts: &Facts) -> bool {
        let is_response = !to_peer && facts.payload_len() > 0;
        is_response && self.unattributed(peer, to_peer, facts, Unknown::NotFound)
    }

    /// Takes in a packet with this `mark` until its sender is known. Returns the question to send,
    /// unless it was already sent. Fails if too many packets wait.
    pub fn wait(
        &mut self,
        now: Nanos,
        token: Token,
        mark: u32,
        view: &PacketView,
        half: &HalfKnown,
    ) -> Result<Option<Question>, TooMany> {
        let HalfKnown { peer, to_peer, facts } = *half;
        let Some(id) = facts.flow else { return Err(TooMany { drop: false }) };
        if self.waiting.len() == WAITING_MAX {
            return Err(TooMany {
                drop: self.unattributed(peer, to_peer, &facts, Unknown::NotYet),
            });
        }
        let generation = facts.generation;
        self.waiting.push(Waiting {
            token,
            flow: id,
            generation,
            since: now,
            peer,
            to_peer,
            facts,
            mark,
        });
        let flow = self.flows.get_mut(id);
        flow.waiting += 1;
        if flow.dialler == Dialler::Asked {
            return Ok(None);
        }
        flow.dialler = Dialler::Asked;
        self.plan.counters.totals.asked.add(1);
        let (local, remote) = if to_peer { (view.src, view.dst) } else { (view.dst, view.src) };
        let queue = token.queue;
        Ok(Some(Question { flow: id, generation, proto: view.proto, local, remote, queue }))
    }

    /// Processes the answer of a lookup: judges the packets that waited for it, in order of
    /// arrival.
    pub fn answered(
        &mut self,
        now: Nanos,
        id: FlowId,
        generation: u32,
        answer: SocketOwner,
        out: &mut impl Outlet,
    ) {
        if self.flows.get(id).generation != generation {
            return;
        }
        let answer = match (answer, self.flows.get(id).named) {
            (SocketOwner::Unnamed, Some(node)) => SocketOwner::Node(node),
            _ => answer,
        };
        self.flows.get_mut(id).dialler = answer.dialler(now);
        let answer = match (answer, self.plan.identity.local_clients()) {
            (SocketOwner::Stranger, Some(clients)) => SocketOwner::Node(clients),
            _ => answer,
        };
        // Packets of other flows move up one by one; those after the last one of this flow move at
        // once.
        let (mut others, mut asked) = (0, 0);
        while self.flows.get(id).waiting > 0 && asked < self.waiting.len() {
            let waiting = self.waiting[asked];
            asked += 1;
            if waiting.flow == id && waiting.generation == generation {
                self.judge_waiting(now, waiting, Some(answer), out);
            } else {
                self.waiting[others] = waiting;
                others += 1;
            }
        }
        self.waiting.drain(others..asked);
    }

    /// Judges a packet that has waited; `answer` is `None` if it waited too long.
    fn judge_waiting(
        &mut self,
        now: Nanos,
        waiting: Waiting,
        answer: Option<SocketOwner>,
        out: &mut impl Outlet,
    ) {
        let Waiting { token, peer, to_peer, mut facts, .. } = waiting;
        let flow = self.flows.get_mut(waiting.flow);
        if flow.generation == waiting.generation {
            flow.waiting -= 1;
        } else {
            facts.flow = None;
        }
        let (Some(SocketOwner::Node(other)), Some(start)) = (answer, self.start) else {
            let drop = match answer {
                Some(SocketOwner::Stranger) => {
                    self.plan.counters.totals.foreign.add(1);
                    false
                }
                Some(SocketOwner::Unknown) => {
                    self.unattributed(peer, to_peer, &facts, Unknown::NotFound)
                }
                Some(SocketOwner::Closed) => {
                    self.unattributed(peer, to_peer, &facts, Unknown::Closed)
                }
                Some(SocketOwner::Unnamed) => self.unnamed(peer, to_peer, &facts),
                _ => self.unattributed(peer, to_peer, &facts, Unknown::NotYet),
            };
            out.leave(Release { drop, ..Release::pass(token) });
            return;
        };
        facts.link = self.link(peer, other, to_peer);
        if facts.flow.is_some() && self.diverts_waiting(&facts, waiting.flow) {
            // It is judged, and counted, when it comes again.
            self.plan.counters.totals.packets.take_back(1);
            let link = Some(facts.link);
            out.leave(Release { segment: true, link, ..Release::pass(token) });
            return;
        }
        // Its bytes are no longer available, so it passes unchanged or is dropped.
        facts.trimmable = false;
        facts.resettable = false;
        facts.changeable = false;
        let link = Some(facts.link);
        let decision = self.apply_rules(now, start, facts, &[]);
        let whole = |mark: Mark| Mark { value: mark.of(waiting.mark), mask: u32::MAX };
        let mark = decision.extras.mark.map(whole);
        let passed = Release { link, rule: decision.rule, ..Release::pass(token) };
        match decision.verdict {
            Verdict::Hold(keep) => {
                let keep = Keep { trim: false, ..keep };
                if self.hold(token, keep, Changes { slot: None, mark }).is_err() {
                    out.leave(Release { drop: true, ..passed });
                }
            }
            Verdict::Accept => out.leave(Release { mark, ..passed }),
            _ => out.leave(Release { drop: true, ..passed }),
        }
    }

    /// Ends the wait of packets that have waited too long. The next packet of their flow starts
    /// another lookup, since the question may have been lost.
    pub(super) fn give_up_waiting(&mut self, now: Nanos, out: &mut impl Outlet) {
        let over = self.waiting.partition_point(|waiting| waiting.since + TIMEOUT <= now);
        for i in 0..over {
            let waiting = self.waiting[i];
            let flow = self.flows.same(waiting.flow, waiting.generation);
            if let Some(flow) = flow.filter(|flow| flow.dialler == Dialler::Asked) {
                flow.dialler = Dialler::Unasked;
            }
            self.judge_waiting(now, waiting, None, out);
        }
        self.waiting.drain(..over);
    }

    pub(super) fn link(&self, peer: NodeId, other: NodeId, to_peer: bool) -> LinkId {
        let (from, to) = if to_peer { (other, peer) } else { (peer, other) };
        LinkId::new(from, to, self.plan.table.nodes.len())
    }

    /// Counts a packet whose sender is not known; returns whether to drop it. A cut that may apply
    /// to it drops it if TCP will send it again. Any other packet is treated as the user chose, and
    /// if it passes such a cut, that cut is counted as leaky.
    fn unattributed(&mut self, peer: NodeId, to_peer: bool, facts: &Facts, why: Unknown) -> bool {
        let Some(start) = self.start else { return false };
        // While a node is being killed, a socket without a process is taken for one of that node.
        let is_orphan = why == Unknown::Closed && self.silence.is_any_dying();
        let is_of_dying = if to_peer { is_orphan } else { self.silence.is_dying(peer) };
        if is_of_dying {
            self.lose_between(facts, (peer, peer));
        }
        let counters = &self.plan.counters;
        let segments = u64::from(facts.segments);
        counters.totals.unattributed.add(segments);
        if why == Unknown::Closed {
            counters.totals.closed.add(segments);
        }
        if self.silence.has(peer) {
            counters.totals.silenced.add(segments);
            return true;
        }
        if self.plan.table.unattributed == Unattributed::Drop || self.stalls.loses(facts) {
            return true;
        }
        let comes_again = why != Unknown::NotFound && facts.proto == Proto::Tcp;
        if self.silence.is_any() {
            if comes_again {
                return true;
            }
            counters.totals.silence_leaked.add(segments);
        }
        for i in 0..self.plan.layout.steps.len() as u16 {
            if self.may_cut(i, peer, to_peer, facts, start) {
                if comes_again {
                    return true;
                }
                counters.rules[usize::from(i)].leaked.add(segments);
            }
        }
        false
    }

    /// Whether a rule would drop the packet if its unknown end were one of the nodes.
    fn may_cut(&self, rule: u16, peer: NodeId, to_peer: bool, facts: &Facts, start: Nanos) -> bool {
        let layout = &self.plan.layout;
        let step = &layout.steps[usize::from(rule)];
        step.active
            && !step.is_about_messages()
            && layout.drops(rule, facts)
            && (0..self.plan.table.nodes.len() as u16).any(|other| {
                let link = self.link(peer, NodeId(other), to_peer);
                let facts = Facts { link, ..*facts };
                layout.covers(rule, link) && matches(step, &facts, &self.flows, start)
            })
    }
}

impl SocketOwner {
    /// What is remembered of this answer, given at `now`.
    #[must_use]
    pub fn dialler(self, now: Nanos) -> Dialler {
        match self {
            Self::Node(node) => Dialler::Node(node),
            Self::Stranger => Dialler::Stranger(now + AGAIN),
            Self::Unknown => Dialler::Unfound(now + AGAIN),
            Self::Closed => Dialler::Closed(now + AGAIN),
            Self::Unnamed => Dialler::Unnamed,
        }
    }
}

impl Decision {
    pub(super) fn ask(peer: NodeId, to_peer: bool, facts: Facts) -> Self {
        Self { verdict: Verdict::Ask(HalfKnown { peer, to_peer, facts }), ..Self::foreign() }
    }
}
