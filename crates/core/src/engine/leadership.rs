//! The effects of the cluster's messages on rules: which node leads, and the events that activate
//! rules with the very packet that showed them.

use super::identity::Ends;
use super::{Edge, Engine};
use crate::observe::{Leaders, Transition};
use crate::packet::{LinkId, NodeId, PacketView};
use crate::rules::table::{Event, ResolvedSides};
use crate::time::Nanos;
use crate::wire::{Entry, Group, Message};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Limit of transitions that are not reported yet; further ones are never reported.
const UNREPORTED_MAX: usize = 256;

/// A change that a message has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenTransition {
    /// When, since the start of the rules' clock.
    pub at: Nanos,
    /// What changed.
    #[serde(rename = "turn")]
    pub transition: Transition,
    /// Whether raftq observed the change itself. If a term began before the first message of its
    /// group was read, its leader is found, not elected; such a transition activates no rule.
    pub watched: bool,
    /// The group.
    pub group: Group,
}

impl SeenTransition {
    /// The time of a change that no verdict loop has seen: rules count from when one hears of it,
    /// and that one triggers their faults.
    pub const WHEN_HEARD: Nanos = Nanos::MAX;
}

/// The payload of a packet, and what was decoded from it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Content<'a> {
    /// The bytes after its headers, as far as they were copied.
    pub payload: &'a [u8],
    /// The messages that it completes, in order.
    pub messages: &'a [Message],
    /// The entries of these messages whose terms are known, one message after the other.
    pub entries: &'a [Entry],
}

/// What the messages so far have shown.
#[derive(Debug)]
pub(super) struct Leadership {
    pub(super) leaders: Leaders,
    /// The leader to which rules that follow it were last bound.
    pub(super) bound: Option<NodeId>,
    /// The highest term in which each event has activated rules, in the order of [`Event::ALL`].
    acted: [u64; Event::ALL.len()],
    unreported: Vec<SeenTransition>,
}

impl Leadership {
    pub(super) fn new(group: Option<&str>) -> Self {
        let unreported = Vec::with_capacity(UNREPORTED_MAX);
        Self { leaders: Leaders::of(group), bound: None, acted: Default::default(), unreported }
    }

    fn note(&mut self, seen: SeenTransition) {
        if self.unreported.len() < UNREPORTED_MAX {
            self.unreported.push(seen);
        }
    }
}

impl Engine {
    /// Processes the messages that a packet completes, before the packet is judged. `link` is known
    /// if both of its ends are.
    #[inline(never)]
    pub(super) fn receive(
        &mut self,
        now: Nanos,
        from: Option<NodeId>,
        link: Option<LinkId>,
        messages: &[Message],
        entries: &[Entry],
    ) {
        // While the receiver is being looked up, the sender's link to itself is used.
        let nodes = self.plan.table.nodes.len();
        let by = link.or(from.map(|node| LinkId::new(node, node, nodes)));
        for message in messages {
            let transitions = self.leadership.leaders.receive(from, message, entries);
            if self.plan.follows() {
                self.follow_leader();
            }
            if transitions.is_new_start {
                self.leadership.acted.fill(0);
            }
            if transitions.is_empty() {
                continue;
            }
            let at = now.saturating_sub(self.start.unwrap_or(now));
            for transition in transitions.iter() {
                // Without rules only the leader matters, and no other host may act on it later.
                let is_idle = self.observes && self.start.is_none();
                if is_idle && !matches!(transition, Transition::LeaderElected { .. }) {
                    continue;
                }
                let watched = !is_idle && self.leadership.leaders.is_watched(transition.term());
                let group = message.group;
                self.leadership.note(SeenTransition { at, transition, watched, group });
                if let (true, Some(by), true) = (watched, by, self.start.is_some()) {
                    self.on_transition(at, at, transition, by);
                }
            }
        }
    }

    /// Takes over a change that was observed on another host. Rules that follow it become active,
    /// unless it was observed here, too. Their time counts from the change itself.
    pub fn hear(&mut self, now: Nanos, heard: &SeenTransition) {
        let (node, message) = heard.transition.as_message(heard.group);
        self.leadership.leaders.receive(Some(node), &message, &[]);
        if self.plan.follows() {
            self.follow_leader();
        }
        if let (true, Some(start)) = (heard.watched, self.start) {
            let t = now.saturating_sub(start);
            let by = LinkId::new(node, node, self.plan.table.nodes.len());
            self.on_transition(t, heard.at.min(t), heard.transition, by);
        }
    }

    /// Processes the messages of a packet that is not judged, since the clock of the rules has not
    /// started.
    #[inline(never)]
    pub(super) fn receive_unjudged(
        &mut self,
        now: Nanos,
        view: &PacketView,
        &Content { messages, entries, .. }: &Content<'_>,
    ) {
        if messages.is_empty() {
            return;
        }
        match self.plan.identity.ends(view) {
            Ends::Known(from, _) | Ends::FromNode(from) => {
                self.receive(now, Some(from), None, messages, entries);
            }
            Ends::ToNode(_) => self.receive(now, None, None, messages, entries),
            Ends::Foreign => {}
        }
    }

    /// Notes that all nodes have lost their data, so that terms may begin again.
    pub fn all_wiped(&mut self) {
        self.leadership.leaders.all_wiped();
    }

    /// Takes over what was learnt about leaders elsewhere.
    pub fn know_leaders(&mut self, leaders: Leaders) {
        self.leadership.leaders = leaders;
        self.follow_again();
    }

    /// Binds the rules of another table to the present leader.
    pub(super) fn follow_again(&mut self) {
        self.leadership.bound = self.leadership.leaders.leader().map(|(node, _)| node);
        self.plan.follow(self.leadership.bound);
    }

    /// Binds rules that follow the leader to a new one.
    fn follow_leader(&mut self) {
        let current = self.leadership.leaders.leader().map(|(node, _)| node);
        if current != self.leadership.bound {
            self.leadership.bound = current;
            self.plan.follow(current);
        }
    }

    /// Activates or schedules the rules that follow an event, which happened at `since`.
    fn on_transition(&mut self, t: Nanos, since: Nanos, transition: Transition, by: LinkId) {
        let current = self.leadership.leaders.leader().map(|(node, _)| node);
        let (event, leader, candidate) = match transition {
            Transition::LeaderElected { node, .. } => (Event::LeaderElected, Some(node), None),
            Transition::FirstEntry { node, .. } => (Event::FirstEntry, Some(node), None),
            Transition::ElectionStarted { node, .. } => {
                (Event::ElectionStarted, current, Some(node))
            }
            Transition::TermChange { .. } => (Event::TermChange, current, None),
        };
        let acted = &mut self.leadership.acted[event as usize];
        if *acted >= transition.term() {
            return;
        }
        *acted = transition.term();
        self.end_holds_by(event);
        let meant = ResolvedSides { candidate, current, ..self.plan.table.roles(leader, 0) };
        self.activate(t, since, event, meant, by);
    }

    /// Activates the rules that follow the call of a client to this node, or its answer.
    pub fn called(&mut self, now: Nanos, event: Event, node: NodeId) {
        let Some(t) = self.start.map(|start| now.saturating_sub(start)) else { return };
        let leader = self.leader().map(|(node, _)| node);
        let by = LinkId::new(node, node, self.plan.table.nodes.len());
        self.activate(
            t,
            t,
            event,
            ResolvedSides { current: leader, ..self.plan.table.roles(leader, 0) },
            by,
        );
    }

    fn activate(&mut self, t: Nanos, since: Nanos, event: Event, meant: ResolvedSides, by: LinkId) {
        for i in 0..self.plan.eventful.len() {
            let rule = self.plan.eventful[i];
            let (table, layout) = (&self.plan.table, &mut self.plan.layout);
            let name = table.rules[usize::from(rule)].name.as_bytes();
            let seed = table.seed;
            let choice = |n: u32| xxh3_64_with_seed(name, seed ^ u64::from(n));
            let edges = layout.event(rule, event, since, meant, &choice, by);
            if edges[1].is_some()
                && let Some(special) = &mut layout.steps[usize::from(rule)].special
            {
                special.began_after = Some(self.seq);
            }
            for edge in edges.into_iter().flatten() {
                self.plan.note_edge(Edge { at: t, ..edge });
                if edge.active && since == t {
                    self.fire_on_start(rule, t);
                } else if edge.active && self.plan.layout.fires(rule).is_some() {
                    // The host that has observed the change triggers its fault.
                    self.plan.layout.trigger(rule);
                }
            }
        }
        self.ask_for_groups(self.start.unwrap_or_default() + t, t);
    }

    /// Triggers the fault of a rule that waits for no packet.
    pub(super) fn fire_on_start(&mut self, rule: u16, t: Nanos) {
        let Some((trigger, by)) = self.plan.layout.fires(rule) else { return };
        let counts = &self.plan.counters.rules[usize::from(rule)];
        counts.note_match(t, 1);
        if self.silence.trigger(t, &trigger, by, &self.plan.table) {
            counts.acted.add(1);
            self.plan.layout.trigger(rule);
        }
    }

    /// The leader of the group that counts, as far as its messages show, and its term.
    #[must_use]
    pub fn leader(&self) -> Option<(NodeId, u64)> {
        self.leadership.leaders.leader()
    }

    /// Whether there are transitions that are not reported yet.
    #[inline]
    #[must_use]
    pub fn has_unreported_transitions(&self) -> bool {
        !self.leadership.unreported.is_empty()
    }

    /// Passes each transition to `report`, once. If `report` returns false, it is reported again.
    pub fn report_transitions(&mut self, mut report: impl FnMut(SeenTransition) -> bool) {
        self.leadership.unreported.retain(|seen| !report(*seen));
    }
}
