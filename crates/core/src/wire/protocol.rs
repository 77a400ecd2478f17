//! A protocol as a value: its name, its decoder, and how it differs from the Raft paper.

use super::decoder::{Connection, Decoder};
use super::invariants::Invariants;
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
    /// Its description as JSON, unless it is built in.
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
    /// There are many Raft groups, which have names.
    pub named_groups: bool,
    /// The response to an append has the term of its sender's last entry, which may be below the
    /// sender's own term.
    pub append_response_has_entry_term: bool,
    /// The responses of a new member may have the term 0.
    pub response_may_have_term_0: bool,
    /// `timeout_now` has no term.
    pub timeout_now_has_no_term: bool,
    /// It comes from a description. A member that a message does not name is the one that last sent
    /// from that node.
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
    /// In a description, the index in the response to an append is the end of its sender's log.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_last_index: bool,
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
    /// Some voters get entries without their content, and never stand for election.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_witnesses: bool,
    /// A follower may send a snapshot for its leader.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_follower_snapshots: bool,
    /// A node may ask for votes, and respond to heartbeats, before it has stored its term.
    #[serde(skip_serializing_if = "is_zero")]
    pub has_async_storage: bool,
    /// A candidate may ask for votes before it has stored its own, which it counts only after that.
    #[serde(skip_serializing_if = "is_zero")]
    pub stores_own_vote_late: bool,
    /// The description says that a pre-vote asks about the term after its sender's.
    #[serde(skip_serializing_if = "is_zero")]
    pub pre_votes_ask_ahead: bool,
    /// Followers fetch entries, as in KRaft. A fetch is a response to an append, with the last
    /// entry of its sender as `previous`. A heartbeat that refuses it orders a truncation.
    #[serde(skip_serializing_if = "is_zero")]
    pub followers_pull: bool,
    /// The sizes of quorums, if they are not majorities.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorums: Option<Quorums>,
    /// The invariants that are not checked.
    #[serde(skip_serializing_if = "is_zero")]
    pub unchecked: Invariants,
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
    /// As in the paper.
    pub const NONE: Self = Self {
        named_groups: false,
        append_response_has_entry_term: false,
        response_may_have_term_0: false,
        timeout_now_has_no_term: false,
        is_described: false,
        members_are_nodes: false,
        needs_first_bytes: false,
        has_other_connections: false,
        has_last_index: false,
        hashes_show_order: false,
        hashes_show_unlisted: false,
        has_datagrams: false,
        has_program: false,
        shows_member_changes: false,
        configurations: None,
        has_memory_groups: false,
        has_witnesses: false,
        has_follower_snapshots: false,
        has_async_storage: false,
        stores_own_vote_late: false,
        pre_votes_ask_ahead: false,
        followers_pull: false,
        quorums: None,
        unchecked: Invariants::NONE,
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

    /// Whether a granted vote may have the term that the voter had before. That is so in NATS,
    /// which records identify by the terms of its responses to appends.
    #[must_use]
    pub const fn vote_may_have_old_term(self) -> bool {
        self.append_response_has_entry_term
    }

    /// Whether a node may stand in a term whose leader it has followed. In KRaft a pre-vote has the
    /// present term, and a node that has voted for itself is a candidate again after a restart.
    #[must_use]
    pub const fn stands_in_present_term(self) -> bool {
        self.followers_pull
    }

    /// Whether a pre-vote is known to have the term after its sender's, and not that term itself.
    #[must_use]
    pub const fn pre_vote_has_next_term(self) -> bool {
        self.pre_votes_ask_ahead || !(self.is_described || self.stands_in_present_term())
    }

    /// Whether followers get missing entries by messages that are not appends, as in NATS.
    #[must_use]
    pub const fn hides_catch_up(self) -> bool {
        self.append_response_has_entry_term
    }

    /// Whether each request gets one response on its connection, in order. That is so in
    /// hashicorp/raft, which records identify by its `timeout_now`.
    #[must_use]
    pub const fn responds_in_order(self) -> bool {
        self.timeout_now_has_no_term && !self.is_described
    }

    /// Whether the index in the response to an append is the end of its sender's log, before or
    /// after that append. Otherwise an accepted append has the last index that matches.
    #[must_use]
    pub const fn index_is_last(self) -> bool {
        self.has_last_index || self.responds_in_order()
    }

    /// Whether an append is refused only if it does not match, and with its own previous index.
    /// That is so in the libraries of etcd and tikv.
    #[must_use]
    pub const fn refusal_names_previous(self) -> bool {
        !self.is_described && !self.responds_in_order() && !self.hides_catch_up()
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
