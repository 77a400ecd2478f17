//! A snapshot of a running raftq: the document of `GET /v1/watch`, read by `raftq watch`.
//!
//! Counts are totals: rates need two snapshots. Where there may be many nodes, they are given by
//! their index in [`Snapshot::nodes`].

use serde::{Deserialize, Serialize};

/// Largest number of rules in a snapshot.
pub const RULES_MAX: usize = 256;

/// Largest number of events in a snapshot, which has the last ones.
pub const EVENTS_MAX: usize = 64;

/// Largest number of warnings in a snapshot, which has the last ones.
pub const WARNINGS_MAX: usize = 16;

/// One snapshot. `R` is the type of a rule: that of the API's list for writing, [`RuleSeen`] for
/// reading.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Snapshot<R = RuleSeen> {
    /// The run's id.
    pub run: String,
    /// Version of raftq.
    pub version: String,
    /// Process id of raftq.
    pub pid: u32,
    /// Time of the snapshot on the rules' clock, s.
    pub t_s: f64,
    /// Time left, s. `None` if only a signal ends the run.
    pub ends_in_s: Option<f64>,
    /// The protocol of the nodes, if the cluster names one.
    pub protocol: Option<String>,
    /// The leader, if it is known.
    pub leader: Option<LeaderSeen>,
    /// The highest term that was read on the wire.
    pub term: Option<u64>,
    /// The nodes, in the order of the table.
    pub nodes: Vec<NodeSeen>,
    /// Messages between the nodes.
    pub messages: MessagesSeen,
    /// Links that had packets, or whose round trip was measured.
    pub links: Vec<LinkSeen>,
    /// Why round trips are missing, if they are.
    pub no_round_trips: Option<String>,
    /// Sums.
    pub totals: TotalsSeen,
    /// A part of the rules.
    pub rules: RulesSeen<R>,
    /// The last events, in their order.
    pub events: Vec<EventSeen>,
    /// The last warnings.
    pub warnings: Vec<String>,
    /// Number of earlier warnings.
    pub warnings_more: usize,
}

/// The leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderSeen {
    /// Its name.
    pub node: String,
    /// Its term. `None` if the nodes were asked for the leader.
    pub term: Option<u64>,
}

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSeen {
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: RoleSeen,
    /// The last term in which it sent a message.
    pub term: Option<u64>,
    /// Messages that it sent.
    pub messages: u64,
    /// The faults that are active on its process.
    pub faults: Vec<FaultSeen>,
    /// Whether active rules cut all its links to and from the other members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_off: bool,
}

/// A fault that is active on a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultSeen {
    /// Name of the rule.
    pub rule: String,
    /// Its action.
    pub action: String,
}

/// The role of a node, as far as its messages show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RoleSeen {
    /// It leads.
    Leader,
    /// It is a candidate.
    Candidate,
    /// It has sent messages, and is neither.
    Follower,
    /// It has sent no message, or the wire is not read.
    #[default]
    Unknown,
}

/// Messages by kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessagesSeen {
    /// The kinds that were seen.
    pub kinds: Vec<KindSeen>,
    /// Messages that are missing in all kinds, because raftq could not keep up.
    pub missed: u64,
}

/// One kind of message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KindSeen {
    /// Name of the kind.
    pub kind: String,
    /// Number of messages.
    pub count: u64,
}

/// One link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkSeen {
    /// Index of the sender.
    pub from: usize,
    /// Index of the receiver.
    pub to: usize,
    /// Segments that were sent on it.
    pub packets: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Segments dropped.
    pub dropped: u64,
    /// Segments trimmed to their acknowledgement.
    pub trimmed: u64,
    /// Segments held for a time.
    pub delayed: u64,
    /// Round trips measured by the sender's kernel, if there are any and the link is not cut.
    pub round_trip: Option<RoundTripSeen>,
}

/// Round trips measured by the sender's kernel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundTripSeen {
    /// Smoothed round-trip time of the connection that was used last, us.
    pub rtt_us: u32,
    /// Its variation, us.
    pub varies_us: u32,
    /// The lowest round-trip time of all connections, us.
    pub least_us: Option<u32>,
    /// Number of connections.
    pub connections: u32,
    /// Segments that were retransmitted on them.
    pub resent: u64,
}

/// Sums.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TotalsSeen {
    /// Packets read from the queues.
    pub packets: u64,
    /// Packets held now.
    pub held: u64,
    /// Packets whose sender stayed unknown.
    pub unattributed: u64,
    /// Packets lost by the kernel's queues.
    pub lost: u64,
    /// Packets dropped because the limit of held packets was reached.
    pub overflow: u64,
}

/// A part of the rules.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RulesSeen<R = RuleSeen> {
    /// Number of all rules, including faults.
    pub total: usize,
    /// Number of active ones.
    pub active: usize,
    /// Index of the first rule in `list`.
    pub from: usize,
    /// At most [`RULES_MAX`] rules.
    pub list: Vec<R>,
}

impl<R> Default for RulesSeen<R> {
    fn default() -> Self {
        Self { total: 0, active: 0, from: 0, list: Vec::new() }
    }
}

/// One rule or fault, with the fields that are displayed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RuleSeen {
    /// Its name.
    pub name: String,
    /// `packets` or `process`.
    pub kind: String,
    /// `active`, `waiting` or `ended`.
    pub state: String,
    /// `on`, `off` or `auto`.
    pub switched: String,
    /// When it ends, if it is active or was switched on for a limited time, s.
    pub until_s: Option<f64>,
    /// Times it became active.
    #[serde(default)]
    pub activations: Option<u64>,
    /// Segments or messages that it matched.
    #[serde(default)]
    pub matched: Option<u64>,
    /// How many of those it acted on.
    #[serde(default)]
    pub acted: Option<u64>,
    /// Segments of unknown senders that passed a cut.
    #[serde(default)]
    pub leaked: Option<u64>,
    /// What it does, in words.
    #[serde(rename = "do")]
    pub does: Vec<String>,
    /// Its links, as far as they are listed.
    #[serde(default)]
    pub links: Vec<String>,
    /// Number of further links.
    #[serde(default)]
    pub links_more: usize,
    /// The nodes that a fault acts on.
    #[serde(default)]
    pub nodes: Vec<String>,
}

/// Something that happened.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct EventSeen {
    /// Number of the event, from 1.
    pub n: u64,
    /// Time on the rules' clock, s.
    pub t_s: f64,
    /// Name of the rule, or `wire` for what nodes did by themselves.
    pub rule: String,
    /// What happened.
    pub what: String,
    /// The nodes concerned.
    pub nodes: Vec<String>,
    /// Whether it is a warning.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_warning: bool,
    /// Whether its node has become the leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new_leader: bool,
}
