//! Ordinary sockets on nodes, and the kernel's counters, which prove the faults.
//!
//! Nothing here looks at packets. A fault is proved by what a program observes (bytes, errno) and
//! by the counters in `/proc/net/snmp` and `/proc/net/netstat` of the namespace.

use crate::network::{Family, LIMIT, Net, STEP};
use crate::probe::{Event, Probe, What};
use nix::libc;
use raftq_common::clock::wait_for;
use raftq_harness::netns::Namespace;
use std::io::{self, Read as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};

/// The errors of `connect`, `read` or `write`.
pub const RESET: i32 = libc::ECONNRESET;
pub const REFUSED: i32 = libc::ECONNREFUSED;

/// A connection between two nodes, in two namespaces.
pub struct Pair {
    /// The end that opened the connection.
    pub client: TcpStream,
    pub server: TcpStream,
}

/// Connects a node to the peer address of another one.
pub fn pair(net: &Net, (from, to): (usize, usize), family: Family) -> Pair {
    let at = net.peer(to, family);
    let listener = net.node(to).inside(|| TcpListener::bind(at)).expect("inside");
    let listener = listener.expect("the port is free");
    pair_at(net, from, &listener)
}

/// The same, with an existing listener.
pub fn pair_at(net: &Net, from: usize, listener: &TcpListener) -> Pair {
    let at = listener.local_addr().expect("bound");
    let client = net.node(from).inside(|| TcpStream::connect(at)).expect("inside");
    let client = client.expect("it listens");
    let (server, _) = listener.accept().expect("dialled");
    for end in [&client, &server] {
        end.set_nodelay(true).expect("it may");
        end.set_read_timeout(Some(LIMIT)).expect("it may");
        end.set_write_timeout(Some(LIMIT)).expect("it may");
    }
    Pair { client, server }
}

/// Opens a socket on a node, at its peer address or another one.
pub fn udp(net: &Net, node: usize, at: SocketAddr) -> UdpSocket {
    let socket = net.node(node).inside(|| UdpSocket::bind(at)).expect("inside");
    let socket = socket.expect("the port is free");
    socket.set_read_timeout(Some(LIMIT)).expect("it may");
    socket
}

/// The address of a node, with any free port.
pub fn any_port(net: &Net, node: usize, family: Family) -> SocketAddr {
    SocketAddr::new(net.peer(node, family).ip(), 0)
}

/// Reads until the end. Returns the bytes, and the error that ended the stream, if any.
pub fn read_all(stream: &mut TcpStream) -> (Vec<u8>, Option<i32>) {
    let mut bytes = Vec::new();
    let end = stream.read_to_end(&mut bytes);
    (bytes, errno(&end))
}

/// The error number of a call that failed.
pub fn errno<T>(result: &io::Result<T>) -> Option<i32> {
    result.as_ref().err().and_then(io::Error::raw_os_error)
}

/// Whether nothing can be read yet.
pub fn is_silent(stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("it may");
    let peeked = stream.peek(&mut [0; 1]).map_err(|e| e.kind());
    stream.set_nonblocking(false).expect("it may");
    peeked == Err(io::ErrorKind::WouldBlock)
}

/// A kernel counter such as `TcpEstabResets`, counted since the namespace was created.
pub fn counter(space: &Namespace, name: &str) -> u64 {
    let output = space.run("nstat", &["-asz", name]).expect("nstat counts");
    let text = String::from_utf8(output.stdout).expect("text");
    let line = text.lines().find(|line| line.starts_with(name));
    let number = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    number.unwrap_or_else(|| panic!("no {name} in {text}"))
}

/// The sum of the counter over the stacks of all nodes; a shared stack counts once.
pub fn counters(net: &Net, nodes: usize, name: &str) -> u64 {
    let stacks = if net.shape.is_shared() { 1 } else { nodes };
    (0..stacks).map(|i| counter(net.node(i), name)).sum()
}

/// Waits until a probe received this error.
pub fn await_errno(probe: &mut Probe, errno: i32) -> Vec<Event> {
    let words = format!("(os error {errno})");
    let is_listed = |event: &Event| {
        event.what == What::Failed && event.why.as_ref().is_some_and(|why| why.contains(&words))
    };
    // A probe that ended with the error has printed it.
    let events = wait_for(&words, LIMIT, STEP, || {
        let events = probe.events();
        events.iter().any(is_listed).then_some(events)
    });
    events.unwrap_or_else(|e| panic!("{e}: {:#?}", probe.events()))
}
