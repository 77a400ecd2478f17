//! Decodes the Raft messages of real systems from bytes. No I/O, no clock.
//!
//! The bytes of a connection pass through these layers, in this order:
//!
//! ```text
//! stream.rs     byte stream: the segments of one direction in order, each byte once
//! tls/          decryption, if raftq has the secrets of the sessions
//! framing.rs    framing: bytes kept for an incomplete message or skipped, framing lost or found
//! decoder.rs    messages: the trait that protocols/ and described/ implement
//! ```
//!
//! ```text
//! reader.rs     all connections of a cluster; flow.rs: one of them, with these layers
//! listener.rs   the messages that each packet completes
//! coverage.rs   how much of the traffic was read
//! balance.rs    the bytes that are not accounted for
//! fit.rs        which paths and values of a description were found
//! protocol.rs   a decoder with its name and its quirks; invariants.rs: sets of invariants
//! guarantees.rs what the checks may rely on; released.rs: in files that do not say
//! message.rs    the common message type of all protocols
//! recent.rs     the content of the latest entries, as evidence; format.rs: its format
//! change.rs     the content of an entry that changes the members
//! ```
//!
//! Nothing here guesses. A decoder that loses the framing reports it, and continues only at a point
//! where the framing is certain. Until then nothing is concluded from that direction.

mod balance;
pub mod change;
mod coverage;
pub mod decoder;
pub mod described;
pub mod fit;
mod flow;
mod format;
mod framing;
#[cfg(test)]
mod framing_tests;
mod guarantees;
mod invariants;
pub mod listener;
pub mod message;
pub mod protocol;
pub mod protocols;
pub mod reader;
#[cfg(test)]
mod reader_tests;
pub mod recent;
pub(crate) mod released;
pub mod stream;
#[cfg(test)]
mod stream_tests;
#[cfg(test)]
mod test_driver;
pub mod tls;

pub use balance::{Balance, Cause, TLS, Unread};
pub use coverage::Coverage;
pub use decoder::{Connection, Decoder, Emit, Shared, Step, Way};
pub use guarantees::Guarantees;
pub use invariants::{Invariant, Invariants};
pub use listener::Listener;
pub use message::{Entry, Exchange, Group, Groups, Kind, Member, MemberChanges, Message, Position};
pub use protocol::{Protocol, Quirks};
pub use reader::{Origin, Reader, Segment};
