//! Decodes the Raft messages of real systems from bytes. No I/O, no clock.
//!
//! ```text
//! stream.rs     one direction of a TCP connection: its bytes in order, each once
//! thread.rs     the read state of a direction: bytes kept or skipped, framing lost or found
//! reader.rs     all connections of a cluster, and the messages read from them
//! listener.rs   the messages that each packet completes
//! coverage.rs   how much of the traffic was read
//! protocol.rs   the protocols by name
//! decoder.rs    the trait that a protocol implements
//! embedded.rs, etcd/, hashicorp/, nats/    the protocols
//! proto.rs, raftpb.rs    protobuf, and the messages that two of them share
//! message.rs    the common message type of all protocols
//! ```
//!
//! Nothing here guesses. A decoder that loses the framing reports it, and continues only at a point
//! where the framing is certain. Until then nothing is concluded from that direction.

mod coverage;
pub mod decoder;
#[cfg(test)]
mod driven;
pub mod embedded;
pub mod etcd;
pub mod hashicorp;
pub mod listener;
pub mod message;
pub mod nats;
mod proto;
pub mod protocol;
mod raftpb;
pub mod reader;
#[cfg(test)]
mod reader_tests;
pub mod stream;
#[cfg(test)]
mod stream_tests;
mod thread;
#[cfg(test)]
mod thread_tests;

pub use coverage::Coverage;
pub use decoder::{Connection, Decoder, Emit, Known, Step, Way};
pub use listener::Listener;
pub use message::{Entry, Group, Groups, Kind, Member, Message, Position};
pub use protocol::Protocol;
pub use reader::{Origin, Reader, Segment};
