//! Reads `wire.jsonl`: the messages for the page, and the roles, elections and violated invariants
//! that they show.

use super::clocks::{Clocks, signed};
use super::downsample::Downsampled;
use super::events::SortedTimes;
use super::story::Micros;
use raftq_common::time::Nanos;
use raftq_core::observe::file::Header;
use raftq_core::observe::{ClusterState, NodeState};
use raftq_core::observe::{Event, Observer, Seen};
use raftq_core::packet::NodeId;
use raftq_core::wire::Kind;
use raftq_results::stored_run::{End, StoredRun};
use raftq_results::watcher_results::WatcherResults;
use raftq_results::wire_outcome::WireOutcome;
use std::collections::BTreeMap;

/// The most messages of a page.
pub(super) const MESSAGES_MAX: usize = 1_000_000;

/// The most changes of role that are kept for each node; a storm of elections makes thousands.
const ROLES_MAX: usize = 5_000;

/// The most terms whose candidates are kept.
const TERMS_MAX: usize = 20_000;

/// One message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    /// When, in nanoseconds of the rules' clock.
    pub(super) ns: i64,
    /// Its sender and receiver, as indices in the list of nodes.
    pub(super) ends: [Option<NodeId>; 2],
    /// Its kind.
    pub(super) kind: Kind,
    /// Its term.
    pub(super) term: Option<u64>,
}

/// A violated invariant.
#[derive(Debug)]
pub(super) struct Alarm {
    /// When, in nanoseconds of the rules' clock.
    pub(super) ns: i64,
    /// The invariant's name.
    pub(super) invariant: &'static str,
    /// In words.
    pub(super) said: String,
    /// The messages that prove it.
    pub(super) evidence: Vec<String>,
    /// The senders of these messages.
    pub(super) nodes: Vec<NodeId>,
}

/// The contents of the file.
#[derive(Debug)]
pub(super) struct Wire {
    /// The nodes' names.
    pub(super) nodes: Vec<String>,
    /// Messages, in order.
    pub(super) messages: Vec<Message>,
    /// How many messages were left out.
    pub(super) left_out: u64,
    /// How many messages were not observed.
    pub(super) missed: u64,
    /// Whether those include messages that were left out for the file's size limit.
    pub(super) has_limit: bool,
    /// The roles of each node, according to its own messages.
    pub(super) roles: Vec<Vec<(Micros, NodeState)>>,
    /// When each node sent its first message after each of its starts.
    pub(super) alive: Vec<Vec<Micros>>,
    /// When the first and the last message were recorded.
    pub(super) span: Option<(Micros, Micros)>,
    /// The group to which the roles belong, if there are several.
    pub(super) group: Option<String>,
    /// The candidates, by group and term.
    pub(super) candidates: BTreeMap<(String, u64), Vec<NodeId>>,
    /// Violated invariants.
    pub(super) alarms: Vec<Alarm>,
    /// Elections, groups, and how much of the traffic could be decoded.
    pub(super) outcome: WireOutcome,
    /// Why the rest of the file was not read.
    pub(super) broken: Option<String>,
}

impl Wire {
    /// Reads the file. Fails, with one sentence, only if the first line cannot be read.
    pub(super) fn read(
        run: StoredRun<'_>,
        clocks: Clocks,
        near: &SortedTimes,
    ) -> Result<Self, String> {
        let file = run.messages()?;
        let header = file.header().clone();
        let mut reading = Reading {
            clocks,
            lead: Nanos(header.lead_ns),
            near,
            observer: header.observer()?,
            thin: Downsampled::new(MESSAGES_MAX),
            cluster: header.cluster(),
            roles: vec![Vec::new(); header.nodes.len()],
            waits: vec![false; header.nodes.len()],
            alive: vec![Vec::new(); header.nodes.len()],
            span: None,
            missed: 0,
            candidates: BTreeMap::new(),
        };
        reading.observer.set_rules_start(reading.lead);
        let broken = match file.read(|event| reading.see(event)) {
            End::Complete | End::Truncated(_) => None,
            End::Invalid(why) => Some(why),
            End::Unreadable(_, e) => Some(e.to_string()),
        };
        Ok(reading.finish(header, broken))
    }
}

struct Reading<'a> {
    clocks: Clocks,
    /// How long before the rules' clock the times of events begin.
    lead: Nanos,
    near: &'a SortedTimes,
    observer: Observer,
    thin: Downsampled<Message>,
    cluster: ClusterState,
    roles: Vec<Vec<(Micros, NodeState)>>,
    /// Nodes that were started, and have sent no message since.
    waits: Vec<bool>,
    alive: Vec<Vec<Micros>>,
    span: Option<(Micros, Micros)>,
    missed: u64,
    candidates: BTreeMap<(String, u64), Vec<NodeId>>,
}

/// The time of an event on the rules' clock.
fn on_rules(at: Nanos, lead: Nanos) -> i64 {
    signed(at.0) - signed(lead.0)
}

impl Reading<'_> {
    fn micros(&self, at: Nanos) -> Micros {
        self.clocks.of_rules_signed(on_rules(at, self.lead))
    }

    fn see(&mut self, event: &Event) {
        let group = self.cluster.group();
        if let Some(&Seen { at, from: Some(node), .. }) = self.cluster.see(event) {
            if self.cluster.group() != group {
                self.roles.iter_mut().for_each(Vec::clear);
            }
            self.set_role(node, at, self.cluster.nodes[usize::from(node.0)]);
        }
        match *event {
            Event::Seen(ref seen) => self.message(seen),
            Event::Started { at, node } | Event::Wiped { at, node } => {
                self.set_role(node, at, NodeState::default());
                self.waits[usize::from(node.0)] = true;
            }
            Event::Ended { at, node } | Event::Replaced { at, node } => {
                self.set_role(node, at, NodeState::default());
            }
            Event::Missed { messages, .. } => self.missed += messages,
            _ => {}
        }
        self.observer.see(event);
    }

    fn set_role(&mut self, node: NodeId, at: Nanos, now: NodeState) {
        let (at, changes) = (self.micros(at), &mut self.roles[usize::from(node.0)]);
        let before = changes.last().map_or_default(|(_, state)| *state);
        if (before.role, before.term) != (now.role, now.term) && changes.len() < ROLES_MAX {
            changes.push((at, now));
        }
    }

    fn message(&mut self, seen: &Seen) {
        let Seen { at, from, to, message, .. } = seen;
        let micros = self.micros(*at);
        self.span = Some((self.span.map_or(micros, |(first, _)| first), micros));
        if let Some(from) = from {
            let i = usize::from(from.0);
            if std::mem::take(&mut self.waits[i]) {
                self.alive[i].push(micros);
            }
            if message.kind == Kind::VoteRequest
                && let Some(term) = message.term
                && self.candidates.len() < TERMS_MAX
            {
                let all = self.candidates.entry((message.group.name(), term)).or_default();
                if !all.contains(from) {
                    all.push(*from);
                }
            }
        }
        let matters = !is_common(message.kind) || self.near.has(micros);
        let (ends, kind, term) = ([*from, *to], message.kind, message.term);
        self.thin.push(matters, Message { ns: on_rules(*at, self.lead), ends, kind, term });
    }

    fn finish(self, header: Header, broken: Option<String>) -> Wire {
        let Header { nodes, protocol, bytes_max, .. } = header;
        let Self { observer, thin, cluster, roles, lead, .. } = self;
        let (mut messages, left_out) = thin.finish();
        messages.sort_by_key(|message| message.ns);
        let outcome = WatcherResults::of(&observer, &protocol, None).outcome(&nodes);
        let alarms = observer.alarms().iter().map(|alarm| {
            let mut nodes: Vec<NodeId> =
                alarm.evidence.iter().filter_map(|seen| seen.from).collect();
            nodes.sort_unstable();
            nodes.dedup();
            Alarm {
                ns: on_rules(alarm.at, lead),
                invariant: alarm.invariant.word(),
                said: alarm.said.text(lead),
                evidence: observer.evidence(alarm),
                nodes,
            }
        });
        let alarms = alarms.collect();
        let group =
            cluster.group().filter(|_| observer.finish().groups.len() > 1).map(|it| it.name());
        Wire {
            nodes,
            messages,
            left_out,
            missed: self.missed,
            has_limit: bytes_max.is_some(),
            roles,
            alive: self.alive,
            span: self.span,
            group,
            candidates: self.candidates,
            alarms,
            outcome,
            broken,
        }
    }
}

/// Whether messages of this kind are frequent and rarely interesting.
fn is_common(kind: Kind) -> bool {
    use Kind::{Append, AppendResponse, Heartbeat, HeartbeatResponse, Other};
    matches!(kind, Append | AppendResponse | Heartbeat | HeartbeatResponse | Other)
}
