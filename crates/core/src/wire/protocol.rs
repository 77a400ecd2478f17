//! A protocol as a value: its name, its decoder, and how it differs from the Raft paper.

use super::decoder::{Connection, Decoder};
use super::guarantees::Guarantees;
use super::invariants::{Invariant, Invariants};
use super::message::Group;
use crate::membership::{Keeps, Quorums, TakesEffect};
use raftq_common::number::is_zero;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The protocol between a cluster's nodes. Protocols with the same name and description
/// are equal.
#[derive(Clone, Copy)]
pub struct Protocol {
    /// Its name in files and in output.
    pub name: &'static str,
    /// Creates the decoder of a connection.
    pub decoder: &'static (dyn Fn(&Connection) -> Box<dyn Decoder> + Sync),
    /// What rules and invariants have to know about it.
    pub quirks: Quirks,
    /// The ports at which its systems usually listen.
    pub usual_ports: Option<UsualPorts>,
    /// Its description as JSON, unless its name says everything.
    pub description: Option<&'static str>,
}

impl Protocol {
    /// A protocol without a name, for a decoder that collects what it reads. It is never freed.
    pub fn of(decoder: impl Fn(&Connection) -> Box<dyn Decoder> + Sync + 'static) -> Self {
        let decoder = Box::leak(Box::new(decoder));
        Self { name: "", decoder, quirks: Quirks::NONE, usual_ports: None, description: None }
    }

    /// As the value of `protocol` in JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(self.yaml()).unwrap_or_else(|_| self.name.into())
    }

    /// As the value of `protocol:` in YAML.
    #[must_use]
    pub fn yaml(&self) -> &'static str {
        self.description.unwrap_or(self.name)
    }
}

/// How a protocol differs from the Raft paper. `wire.jsonl` has them, so that it can be judged
/// without the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct Quirks {
    /// What the checks may rely on.
    pub guarantees: Guarantees,
    /// There are many Raft groups, which have names.
    pub named_groups: bool,
    /// The responses of a new member may have the term 0.
    pub response_may_have_term_0: bool,
    /// `timeout_now` has no term.
    pub timeout_now_has_no_term: bool,
    /// It comes from a description, which may be wrong or leave out names. So the observer compares
    /// it with the messages before it relies on it.
    #[serde(skip_serializing_if = "is_zero")]
    pub is_described: bool,
    /// Messages do not name their senders, so each node is a member.
    #[serde(skip_serializing_if = "is_zero")]
    pub members_are_nodes: bool,
    /// A connection can be read only from its first byte.
    #[serde(skip_serializing_if = "is_zero")]
    pub needs_first_bytes: bool,
    /// The description allows connections with other protocols at the port of Raft.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_other_connections: bool,
    /// The hashes of entries show whether they may differ only in the order of a map.
    #[serde(skip_serializing_if = "is_zero")]
    pub hashes_show_order: bool,
    /// They also show whether entries differ only in fields that a description does not list.
    #[serde(skip_serializing_if = "is_zero")]
    pub hashes_show_unlisted: bool,
    /// Its messages are datagrams of UDP.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_datagrams: bool,
    /// A program decodes its messages, after their packets have passed.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_program: bool,
    /// Its messages show which entries change the members.
    #[serde(skip_serializing_if = "is_zero")]
    pub shows_member_changes: bool,
    /// When such an entry takes effect, if the messages also show its content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configurations: Option<TakesEffect>,
    /// Groups with names such as `S-R3M-x` and `C-R3M-x` are in memory, as in NATS.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_memory_groups: bool,
    /// Followers fetch entries, as in KRaft. A fetch is a response to an append, with the last
    /// entry of its sender as `previous`. A heartbeat that refuses it orders a truncation.
    #[serde(skip_serializing_if = "is_zero")]
    pub followers_pull: bool,
    /// The sizes of quorums, if they are not majorities.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorums: Option<Quorums>,
    /// The invariants that do not apply. Neither do those that build on them.
    #[serde(skip_serializing_if = "is_zero")]
    pub unchecked: Invariants,
    /// The invariants that the user has switched off.
    #[serde(skip_serializing_if = "is_zero")]
    pub switched_off: Invariants,
}

/// The default ports of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsualPorts {
    /// Where it serves clients.
    pub clients: u16,
    /// Where the nodes reach each other.
    pub peers: u16,
}

impl Quirks {
    /// Without any quirk or guarantee.
    pub const NONE: Self = Self {
        guarantees: Guarantees::NONE,
        named_groups: false,
        response_may_have_term_0: false,
        timeout_now_has_no_term: false,
        is_described: false,
        members_are_nodes: false,
        needs_first_bytes: false,
        has_other_connections: false,
        hashes_show_order: false,
        hashes_show_unlisted: false,
        has_datagrams: false,
        has_program: false,
        shows_member_changes: false,
        configurations: None,
        has_memory_groups: false,
        followers_pull: false,
        quorums: None,
        unchecked: Invariants::NONE,
        switched_off: Invariants::NONE,
    };

    /// What the members of a group keep across a restart.
    #[must_use]
    pub fn keeps(self, group: &Group) -> Keeps {
        if self.has_memory_groups
            && let [b'S' | b'C', b'-', b'R', rest @ ..] = group.bytes()
            && let digits @ 1.. = rest.iter().take_while(|it| it.is_ascii_digit()).count()
            && rest[digits..].starts_with(b"M-")
        {
            Keeps::Nothing
        } else {
            Keeps::Everything
        }
    }

    /// Whether an invariant applies, and is not switched off.
    #[must_use]
    pub fn checks(self, invariant: Invariant) -> bool {
        !self.unchecked.covers(invariant) && !self.switched_off.has(invariant.word())
    }
}

impl PartialEq for Protocol {
    fn eq(&self, other: &Self) -> bool {
        (self.name, self.description) == (other.name, other.description)
    }
}

impl Eq for Protocol {}

impl fmt::Debug for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name)
    }
}
