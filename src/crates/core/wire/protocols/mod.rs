//! The protocols that raftq can read. No code outside this directory names one.
//!
//! To add one, define its `PROTOCOL` in a new module, and list it in [`ALL`]. `protobuf.rs`,
//! `raftpb.rs` and `msgpack.rs` have what several of them share.

pub mod embedded;
pub mod etcd;
pub mod hashicorp;
pub(super) mod msgpack;
pub mod nats;
pub(super) mod protobuf;
pub(super) mod raftpb;

use super::message::Member;
use super::protocol::Protocol;
use crate::packet::Endpoint;
use serde::{Serialize, Serializer};

/// All protocols. Hints use the first as their example.
pub const ALL: &[Protocol] =
    &[etcd::PROTOCOL, embedded::PROTOCOL, hashicorp::PROTOCOL, nats::PROTOCOL];

/// A protocol with which rules may use every condition, for rules whose adapter is not known yet.
pub const MOST_GENERAL: Protocol = nats::PROTOCOL;

/// The protocol with this name. The error is for the user.
pub fn named(name: &str) -> Result<Protocol, String> {
    let found = ALL.iter().find(|protocol| protocol.name == name).copied();
    found.ok_or_else(|| format!("unknown protocol {name:?}; known are {}", names(|_| true)))
}

/// The names of the chosen protocols, separated by commas.
pub fn names(chosen: impl Fn(&Protocol) -> bool) -> String {
    let names: Vec<&str> = ALL.iter().filter(|it| chosen(it)).map(|it| it.name).collect();
    names.join(", ")
}

impl Protocol {
    /// If each request names its sender by the endpoint at which that listens: the member at an
    /// endpoint.
    #[must_use]
    pub fn member_at(&self) -> Option<fn(Endpoint) -> Member> {
        (*self == hashicorp::PROTOCOL).then_some(hashicorp::member_at)
    }
}

impl Serialize for Protocol {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name)
    }
}
