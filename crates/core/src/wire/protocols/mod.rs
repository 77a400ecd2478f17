//! The protocols that raftq can read. No code outside this directory names one.
//!
//! To add one, define its `PROTOCOL` in a new module, and list it in [`ALL`]. `protobuf.rs`,
//! `raftpb.rs` and `msgpack.rs` have what several of them share.
//!
//! # Tests of a new protocol
//!
//! Capture a start with its election, some idle seconds, some writes, and a leader that is killed
//! and replaced. Put the files in `tests/data/pcaps/`, each below 100 KB, and describe in
//! `tests/data/pcaps/README.md` how you made them. Add their prefix to `SYSTEMS` in
//! `crates/testkit-core/src/captures/mod.rs`. These tests then include the protocol:
//!
//! - `wire_golden` checks that the capture decodes to a stored text. Write it with
//!   `UPDATE_GOLDEN=1`, and compare it with the bytes.
//! - `wire_cuts` checks that the same bytes in other segments give the same messages.
//! - `wire_fuzz` checks that changed bytes and lost segments cause no panic, and memory stays
//!   limited.
//!
//! Also write messages by hand, in the forms of all releases: with optional, nil and oversized
//! fields, from the wrong side, and after a gap. `crates/core/src/wire/test_driver.rs` feeds them
//! to a decoder and checks the requirements in `decoder.rs`. Count the messages of one capture
//! independently, for example with `grep`.
//!
//! Add a fuzz target: a function in `fuzz/src/wire.rs`, a file in `fuzz/targets/`, and
//! an entry in `fuzz/Cargo.toml`.

mod conf_change;
pub mod embedded;
pub mod etcd;
pub mod hashicorp;
pub mod kraft;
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
    &[etcd::PROTOCOL, embedded::PROTOCOL, hashicorp::PROTOCOL, nats::PROTOCOL, kraft::PROTOCOL];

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
        (self.name == hashicorp::PROTOCOL.name && !self.quirks.is_described)
            .then_some(hashicorp::member_at)
    }
}

impl Serialize for Protocol {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name)
    }
}
