//! Connections between nodes: one in each direction of each pair, opened by the sending node.
//!
//! On the wire, from the connecting node to the listening one; nothing is sent the other way:
//!
//! ```text
//! preamble  "raftq-node/1 <cluster> <id of the connecting node> <its peer address>\n"
//! frames    length u32 BE | a protobuf eraftpb.Message of that length
//! ```
//!
//! The address is for a listening node that does not know this member yet: a member may ask for the
//! vote of a node that missed its addition. A joining node sends another preamble, see `join.rs`.
//!
//! A node connects from its own peer address, with any port, so that the sender of a packet is
//! known. Nothing is sent twice: what cannot be sent is dropped and counted, as Raft allows.

use crate::dial::dial_from;
use crate::join::{self, PREAMBLE as JOIN};
use crate::requests::{Input, Reply};
use crossbeam_channel::{Receiver, Sender, TrySendError, bounded};
use protobuf::Message as _;
use raft::SnapshotStatus;
use raft::eraftpb::{Message, MessageType};
use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

/// The most messages queued for one peer; further ones are dropped.
const WAITING_MAX: usize = 4096;

/// The most connections to other nodes. Members are few. A stranger that connects repeatedly under
/// new ids gets no more threads than this.
const WAYS_MAX: usize = 64;

/// The largest frame length that is accepted.
const FRAME_MAX: usize = 1 << 30;

/// The most bytes in one write, unless a single message is larger.
const WRITE_MAX: usize = 1 << 20;

/// The shortest and the longest pause between two attempts to connect.
const BACK_OFF: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(320));

/// The first word on a member's connection.
const PREAMBLE: &str = "raftq-node/1";

/// What a node needs to communicate with its peers.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    /// The name of the cluster.
    pub(crate) cluster: String,
    /// The id of this node.
    pub(crate) id: u64,
    /// Its peer address.
    pub(crate) address: SocketAddr,
}

/// The connections to all peers.
#[derive(Debug)]
pub(crate) struct Peers {
    identity: Identity,
    core: Sender<Input>,
    ways: HashMap<u64, Sender<Message>>,
    /// The number of messages dropped because a queue was full.
    pub(crate) dropped: u64,
}

impl Peers {
    /// Starts without connections.
    pub(crate) fn new(identity: Identity, core: Sender<Input>) -> Self {
        Self { identity, core, ways: HashMap::new(), dropped: 0 }
    }

    /// Adds a peer, with its own queue and thread, unless it exists already.
    pub(crate) fn meet(&mut self, id: u64, address: SocketAddr) {
        if id == self.identity.id || self.ways.contains_key(&id) || self.ways.len() >= WAYS_MAX {
            return;
        }
        let (way, messages) = bounded(WAITING_MAX);
        let (identity, core) = (self.identity.clone(), self.core.clone());
        let run = move || speak(&identity, id, address, &messages, &core);
        match std::thread::Builder::new().name(format!("to {id}")).spawn(run) {
            Ok(_) => drop(self.ways.insert(id, way)),
            Err(e) => log::error!("cannot start the thread for node {id}: {e}"),
        }
    }

    /// Closes the connections to removed nodes, after their queued messages are sent.
    pub(crate) fn part(&mut self, gone: impl Fn(u64) -> bool) {
        self.ways.retain(|id, _| !gone(*id));
    }

    /// Queues a message for its peer, or drops it.
    pub(crate) fn send(&mut self, message: Message) {
        let Some(way) = self.ways.get(&message.to) else { return };
        if let Err(TrySendError::Full(_)) = way.try_send(message) {
            self.dropped += 1;
        }
    }
}

/// Accepts connections of peers until the process ends.
pub(crate) fn listen(
    identity: &Identity,
    listener: TcpListener,
    core: Sender<Input>,
) -> io::Result<()> {
    let cluster = identity.cluster.clone();
    let accept = move || {
        for stream in listener.incoming().flatten() {
            let (cluster, core) = (cluster.clone(), core.clone());
            let receive = move || match receive(&stream, &cluster, &core) {
                Ok(()) => {}
                Err(e) => log::info!("a peer's connection ended: {e}"),
            };
            if let Err(e) = std::thread::Builder::new().name("from".into()).spawn(receive) {
                log::error!("cannot start a thread for a peer's connection: {e}");
            }
        }
    };
    std::thread::Builder::new().name("peers".into()).spawn(accept).map(drop)
}

/// The connecting node, and its purpose.
#[derive(Debug, PartialEq)]
enum Caller {
    /// A member: its id and its address.
    Member(u64, SocketAddr),
    /// A joining node that asks for its id: its name and the number of its directory.
    Joining(String, u64),
}

fn caller(line: &str, cluster: &str) -> Option<Caller> {
    match line.split_whitespace().collect::<Vec<_>>().as_slice() {
        [PREAMBLE, theirs, id, address] if *theirs == cluster => {
            Some(Caller::Member(id.parse().ok()?, address.parse().ok()?))
        }
        [JOIN, theirs, name, directory] if *theirs == cluster => {
            Some(Caller::Joining((*name).to_owned(), directory.parse().ok()?))
        }
        _ => None,
    }
}

fn bad(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn receive(stream: &TcpStream, cluster: &str, core: &Sender<Input>) -> io::Result<()> {
    let mut reader = BufReader::with_capacity(1 << 16, stream);
    let mut line = String::new();
    reader.by_ref().take(256).read_line(&mut line)?;
    match caller(&line, cluster) {
        Some(Caller::Member(from, address)) => {
            log::info!("node {from} is connected");
            if core.send(Input::Met(from, address)).is_ok() {
                receive_from_member(reader, from, core)?;
            }
            log::info!("node {from} closed its connection");
            Ok(())
        }
        Some(Caller::Joining(name, directory)) => {
            let (reply, answer) = Reply::to_joining();
            let _ = core.send(Input::Join(name, directory, reply));
            join::answer(stream, &answer)
        }
        None => Err(bad(format!("{line:?} is not in the cluster {cluster}"))),
    }
}

fn receive_from_member(
    mut reader: BufReader<&TcpStream>,
    from: u64,
    core: &Sender<Input>,
) -> io::Result<()> {
    loop {
        let mut length = [0; 4];
        match reader.read_exact(&mut length) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            Err(e) => return Err(e),
        }
        let length = u32::from_be_bytes(length) as usize;
        if length > FRAME_MAX {
            return Err(bad(format!("a message of {length} bytes")));
        }
        let mut bytes = vec![0; length];
        reader.read_exact(&mut bytes)?;
        let message = Message::parse_from_bytes(&bytes).map_err(|e| bad(e.to_string()))?;
        if message.from != from && message.get_msg_type() != MessageType::MsgPropose {
            return Err(bad(format!("node {from} identifies itself as node {}", message.from)));
        }
        if core.send(Input::Peer(message)).is_err() {
            return Ok(());
        }
    }
}

fn speak(
    identity: &Identity,
    to: u64,
    address: SocketAddr,
    messages: &Receiver<Message>,
    core: &Sender<Input>,
) {
    let mut wait = BACK_OFF.0;
    let mut last_logged = String::new();
    loop {
        match dial(identity, address) {
            Ok(stream) => {
                wait = BACK_OFF.0;
                last_logged.clear();
                log::info!("connected to node {to}");
                let Err(e) = pass_on(&stream, to, messages, core) else { return };
                log::info!("the connection to node {to} ended: {e}");
            }
            Err(e) => {
                // Logged once, not for each of many attempts.
                if last_logged != e.to_string() {
                    log::info!("cannot reach node {to}: {e}");
                    last_logged = e.to_string();
                }
            }
        }
        // Messages queued meanwhile are stale; Raft resends what still matters.
        for message in messages.try_iter() {
            lost(&message, core);
        }
        if core.send(Input::Unreachable(to)).is_err() || !pause(messages, wait, core) {
            return;
        }
        wait = (wait * 2).min(BACK_OFF.1);
    }
}

/// Waits, and drops the messages queued meanwhile. Returns whether the connection is still wanted.
fn pause(messages: &Receiver<Message>, wait: Duration, core: &Sender<Input>) -> bool {
    let until = crate::clock::now() + wait;
    loop {
        match messages.recv_deadline(until) {
            Ok(message) => lost(&message, core),
            Err(e) => return e.is_timeout(),
        }
    }
}

fn lost(message: &Message, core: &Sender<Input>) {
    if message.get_msg_type() == MessageType::MsgSnapshot {
        let _ = core.send(Input::Snapshot(message.to, SnapshotStatus::Failure));
    }
}

/// Returns only after an error, or when the connection is no longer wanted.
fn pass_on(
    mut stream: &TcpStream,
    to: u64,
    messages: &Receiver<Message>,
    core: &Sender<Input>,
) -> io::Result<()> {
    let mut out = Vec::new();
    while let Ok(first) = messages.recv() {
        out.clear();
        let mut snapshots = 0;
        for message in std::iter::once(first).chain(messages.try_iter()) {
            snapshots += u32::from(message.get_msg_type() == MessageType::MsgSnapshot);
            let bytes = message.write_to_bytes()?;
            out.extend(u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes());
            out.extend(bytes);
            if out.len() > WRITE_MAX {
                break;
            }
        }
        let sent = stream.write_all(&out);
        let status = if sent.is_ok() { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        for _ in 0..snapshots {
            let _ = core.send(Input::Snapshot(to, status));
        }
        sent?;
    }
    Ok(())
}

fn dial(identity: &Identity, to: SocketAddr) -> io::Result<TcpStream> {
    let Identity { cluster, id, address } = identity;
    let mut stream = dial_from(*address, to)?;
    stream.write_all(format!("{PREAMBLE} {cluster} {id} {address}\n").as_bytes())?;
    Ok(stream)
}
