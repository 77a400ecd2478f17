//! What the core is asked, and what it returns.

use crate::command::Op;
use crate::machine::Machine;
use crossbeam_channel::{Receiver, Sender, bounded};
use raft::SnapshotStatus;
use raft::eraftpb::Message;
use serde_json::Value;
use std::net::SocketAddr;
use tiny_http::Request;

/// The inputs of the core.
#[derive(Debug)]
pub(crate) enum Input {
    /// A message from a peer.
    Peer(Message),
    /// A request from a client.
    Client(Task, Reply),
    /// A peer that connected, and its address.
    Met(u64, SocketAddr),
    /// A joining node with this name asks for its id, for the directory with this number.
    Join(String, u64, Reply),
    /// The id of this node, received while it joins.
    Joined(u64),
    /// A peer whose connection ended.
    Unreachable(u64),
    /// Whether sending a snapshot succeeded.
    Snapshot(u64, SnapshotStatus),
}

/// A request to the core.
#[derive(Debug)]
pub(crate) enum Task {
    /// A change of the map.
    Change(Op),
    /// A read: from this node's own map if `true`, else linearizable.
    Read(Query, bool),
    /// The state of this node.
    Status,
    /// A request of the cluster's operator.
    Admin(Admin),
}

/// Requests of the cluster's operator.
#[derive(Debug, PartialEq)]
pub(crate) enum Admin {
    /// Adds a member: name and address.
    Add(String, SocketAddr),
    /// Removes the member with this name.
    Remove(String),
    /// Transfers leadership to the node with this name, or to the one with the longest log.
    Transfer(Option<String>),
    /// Takes a snapshot now.
    Compact,
}

/// A response from the core.
#[derive(Debug, PartialEq)]
pub(crate) enum Outcome {
    /// Whether the condition of a change held.
    Changed(bool),
    /// The value of a key.
    Value(Option<String>),
    /// Keys with their values.
    Listing(Vec<(String, String)>),
    /// Any JSON.
    Json(Value),
    /// The id for a joining node.
    Joined(u64),
    /// Nothing was done, and nothing will be.
    NotDone(String),
    /// Nothing was done, since only the leader does it; its name, if known.
    NotLeader(Option<String>),
    /// The cluster did not decide in time.
    TimedOut,
}

/// The destination of the response to one request. If it is dropped, the response is that the node
/// ends.
pub(crate) struct Reply(pub(crate) To);

pub(crate) enum To {
    Client(Request, Sender<(Request, Outcome)>),
    Joining(Sender<Outcome>),
}

impl std::fmt::Debug for Reply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Reply")
    }
}

impl Reply {
    /// A reply to a joining node, with the receiver of the response.
    pub(crate) fn to_joining() -> (Self, Receiver<Outcome>) {
        let (sender, answer) = bounded(1);
        (Self(To::Joining(sender)), answer)
    }

    /// Sends the response. The core does not wait until the client has read it.
    pub(crate) fn send(self, answer: Outcome) {
        // An error means that the receiver is gone and needs no response.
        let _ = match self.0 {
            To::Client(request, writers) => writers.send((request, answer)).is_ok(),
            To::Joining(sender) => sender.send(answer).is_ok(),
        };
    }
}

/// What a client wants to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Query {
    /// One key.
    Get(String),
    /// All keys with a prefix.
    List(String),
}

impl Query {
    /// Answers the query from a map.
    pub(crate) fn answer(&self, machine: &Machine) -> Outcome {
        match self {
            Self::Get(key) => Outcome::Value(machine.get(key).cloned()),
            Self::List(prefix) => Outcome::Listing(
                machine.list(prefix).map(|(k, v)| (k.clone(), v.clone())).collect(),
            ),
        }
    }
}
