//! The text of alarms: nodes by name, times in seconds of the rules' clock.

use super::Seen;
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Entry, Group, Kind, Member, Message, Position};
use std::fmt::{self, Write};

/// The node of each member, and the names of the nodes.
#[derive(Debug, Default)]
pub(super) struct Names {
    pub(super) nodes: Vec<String>,
    pub(super) members: Vec<(Member, NodeId)>,
    /// When the rules' clock started, on the clock of the events.
    pub(super) rules_start: Nanos,
}

/// Limit of members whose node is remembered.
const MEMBERS_MAX: usize = 1_024;

/// Stands for a time in the template of a [`Sentence`].
pub(super) const AT: char = '\u{fffc}';

/// A sentence whose times are written only when it is shown: the rules' clock may start later.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sentence {
    template: String,
    times: Vec<Nanos>,
}

impl Sentence {
    /// The template has one [`AT`] for each time.
    pub(super) fn new(template: String, times: &[Nanos]) -> Self {
        Self { template, times: times.to_vec() }
    }

    /// Adds text at its end.
    pub(super) fn push(&mut self, text: &str) {
        self.template += text;
    }

    /// The text with its times on the rules' clock, or in seconds since the start of the nodes
    /// while `rules_start` is [`Nanos::MAX`].
    #[must_use]
    pub fn text(&self, rules_start: Nanos) -> String {
        let mut times = self.times.iter().map(|at| time(*at, rules_start));
        self.template
            .split(AT)
            .flat_map(|part| [part.into(), times.next().unwrap_or_default()])
            .collect()
    }
}

/// With its times on the clock of the events.
impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(Nanos::ZERO))
    }
}

fn time(at: Nanos, rules_start: Nanos) -> String {
    match rules_start {
        Nanos::MAX => format!("{:.3} s after the start of the nodes", at.as_secs_f64()),
        start => format!("{:.3} s", at.seconds_since(start)),
    }
}

impl Names {
    /// Notes that a member sent from a node; the latest node counts.
    #[inline]
    pub(super) fn learn(&mut self, member: Option<Member>, node: Option<NodeId>) {
        let (Some(member), Some(node)) = (member, node) else { return };
        if let Some((_, known)) = self.members.iter_mut().find(|(other, _)| *other == member) {
            *known = node;
        } else if self.members.len() < MEMBERS_MAX {
            self.members.push((member, node));
        }
    }

    /// The member that has sent from a node, unless there were several.
    pub(super) fn only_member(&self, node: NodeId) -> Option<Member> {
        let mut all = self.members.iter().filter(|(_, at)| *at == node).map(|(member, _)| *member);
        all.next().filter(|_| all.next().is_none())
    }

    /// A node's name.
    pub(super) fn node(&self, node: NodeId) -> String {
        let name = self.nodes.get(usize::from(node.0));
        name.cloned().unwrap_or_else(|| format!("node {}", node.0))
    }

    /// The name of a member's node.
    pub(super) fn member(&self, member: Member) -> String {
        let known = self.members.iter().find(|(other, _)| *other == member);
        known
            .map_or_else(|| format!("member {}", member_text(member)), |(_, node)| self.node(*node))
    }

    /// A message as evidence: time, sender, receiver, contents.
    pub(super) fn evidence(&self, seen: &Seen) -> String {
        let Message { kind, term, previous, index, commit, granted, .. } = seen.message;
        let (sender, receiver) = (self.sender(seen), self.receiver(seen));
        let mut text = format!("{}  {sender} -> {receiver}: ", time(seen.at, self.rules_start));
        text += kind.word();
        let mut add = |what: &str, value: Option<String>| {
            if let Some(value) = value {
                let _ = write!(text, ", {what} {value}");
            }
        };
        let position = |at: Position| format!("{} of term {}", at.index, at.term);
        add("term", term.map(|term| term.to_string()));
        let last = if kind == Kind::Append { "behind index" } else { "last index" };
        add(last, previous.map(position));
        add("entries", (!seen.entries.is_empty()).then(|| entries(&seen.entries)));
        add("index", index.map(|index| index.to_string()));
        add("committed", commit.map(|commit| commit.to_string()));
        add("granted", granted.map(|granted| if granted { "yes" } else { "no" }.into()));
        text + &group(seen.message.group)
    }

    /// The sender of a message.
    pub(super) fn sender(&self, seen: &Seen) -> String {
        self.end(seen.from, seen.message.from)
    }

    /// The receiver of a message.
    pub(super) fn receiver(&self, seen: &Seen) -> String {
        self.end(seen.to, seen.message.to)
    }

    fn end(&self, node: Option<NodeId>, member: Option<Member>) -> String {
        match (node, member) {
            (Some(node), _) => self.node(node),
            (None, Some(member)) => self.member(member),
            (None, None) => "an unknown node".into(),
        }
    }
}

/// Entries by term: `7 of term 3, 8 to 20 of term 4`.
fn entries(entries: &[Entry]) -> String {
    let same = |one: &Entry, next: &Entry| {
        one.at.term == next.at.term && one.at.index.checked_add(1) == Some(next.at.index)
    };
    let runs = entries.chunk_by(same).map(|run| {
        let (first, last) = (run[0].at, run[run.len() - 1].at);
        match run.len() {
            1 => format!("{} of term {}", first.index, first.term),
            _ => format!("{} to {} of term {}", first.index, last.index, first.term),
        }
    });
    runs.collect::<Vec<_>>().join(", ")
}

/// A member as text: up to eight characters if its bytes are visible ASCII, a small number as it
/// is, anything else in hexadecimal, as etcd writes it.
#[must_use]
pub fn member_text(member: Member) -> String {
    let bytes = member.0.to_be_bytes();
    let bytes = &bytes[..8 - member.0.trailing_zeros() as usize / 8];
    if !bytes.is_empty() && bytes.iter().all(u8::is_ascii_graphic) {
        return bytes.iter().map(|&b| char::from(b)).collect();
    }
    if member.0 < 1_000_000 { member.0.to_string() } else { format!("{:x}", member.0) }
}

/// The name of a kind of message in a sentence.
pub(super) fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Append => "an append",
        Kind::Heartbeat => "a heartbeat",
        Kind::Snapshot => "a snapshot",
        Kind::TimeoutNow => "an order to start an election",
        Kind::VoteRequest => "a vote request",
        Kind::VoteResponse => "a response to a vote request",
        Kind::PreVoteRequest => "a pre-vote request",
        Kind::PreVoteResponse => "a response to a pre-vote request",
        Kind::AppendResponse => "a response to an append",
        Kind::HeartbeatResponse => "a response to a heartbeat",
        Kind::SnapshotResponse => "a response to a snapshot",
        Kind::Other => "a message",
    }
}

/// The group, to be appended to a sentence. Empty if the protocol has only one.
pub(super) fn group(group: Group) -> String {
    if group == Group::ONLY { String::new() } else { format!(" (group {})", group.name()) }
}
