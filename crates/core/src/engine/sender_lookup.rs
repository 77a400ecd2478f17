//! Packets that wait for their sender to be looked up: bounded in number and time.

use super::Facts;
use super::Token;
use super::flows::FlowId;
use crate::packet::{Endpoint, NodeId, Proto};
use crate::time::Nanos;

/// The limit of packets that wait at once.
pub const WAITING_MAX: usize = 4_096;

/// The longest time that a packet waits. A lookup takes microseconds to milliseconds, but on a busy
/// host its thread may get no CPU for much longer. By then TCP has sent the packet again: its
/// first timeout for a SYN is a second (RFC 6298, section 2).
pub const TIMEOUT: Nanos = Nanos::from_secs(1);

/// Asks which process owns a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Question {
    /// The flow it is about; returned with the answer.
    pub flow: FlowId,
    /// The flow's generation; a response to an older one is ignored.
    pub generation: u32,
    /// Transport.
    pub proto: Proto,
    /// Local end of the socket.
    pub local: Endpoint,
    /// Its remote end: a peer endpoint.
    pub remote: Endpoint,
    /// The queue, and with it the network stack, where the packet was seen.
    pub queue: u16,
}

/// The owner of the socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketOwner {
    /// A node.
    Node(NodeId),
    /// A process that is no node.
    Stranger,
    /// Not found.
    Unknown,
    /// No process any more: the socket is closed, or gone.
    Closed,
    /// A process with several nodes, whose requests name their sender.
    Unnamed,
}

/// One packet that waits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiting {
    pub(super) token: Token,
    pub(super) flow: FlowId,
    pub(super) generation: u32,
    pub(super) since: Nanos,
    /// The end that is known.
    pub(super) peer: NodeId,
    /// Whether the known end is the receiver.
    pub(super) to_peer: bool,
    /// Its link is filled in when the other end is known.
    pub(super) facts: Facts,
    /// The mark that it has.
    pub(super) mark: u32,
}
