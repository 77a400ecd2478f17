//! A protocol as a value: its name, its decoder, and how it differs from the Raft paper.

use super::decoder::{Connection, Decoder};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The protocol between a cluster's nodes. Protocols with the same name are equal.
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
    };
}

impl PartialEq for Protocol {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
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
