//! The connections of the verdict loop to other threads and to the network.

use super::capture::Tracer;
use super::mailbox::{Inbox, Order, Post, Report};
use super::monitor::MessageReader;
use raftq_core::engine::Question;
use raftq_kernel::net::translations::Translations;
use raftq_kernel::packets::inject::Injectors;
use raftq_kernel::process::heartbeat::Heartbeat;
use std::sync::Arc;

/// The loop's connections to other threads and to the network.
#[derive(Debug)]
pub struct Wiring {
    /// Orders to the loop.
    pub orders: Inbox<Order>,
    /// Reports from the loop.
    pub reports: Post<Report>,
    /// Questions about which node holds a socket.
    pub questions: Post<Question>,
    /// Records packets, if requested.
    pub tracer: Option<Tracer>,
    /// Reads the messages between nodes, if the cluster names a protocol.
    pub message_reader: Option<MessageReader>,
    /// Sends raftq's own packets.
    pub injectors: Injectors,
    /// The addresses that stand for nodes.
    pub translations: Translations,
    /// The heartbeat, which the guardian watches.
    pub heartbeat: Arc<Heartbeat>,
}
