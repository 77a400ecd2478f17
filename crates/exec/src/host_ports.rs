//! `raftq exec --host-ports`: relays the TCP ports on the host's loopback into the test's network.
//!
//! A process that stays in the host's network listens in the other one wherever a program of the
//! host listens, and copies the bytes of each connection. It connects only to the host's loopback.

use nix::sched::{CloneFlags, setns};
use raftq_common::Error;
use raftq_common::error::Context as _;
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Node;
use raftq_kernel::net::listeners::Sockets;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::owners::Owners;
use raftq_kernel::poll::Poller;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd as _;
use std::os::unix::process::{CommandExt as _, parent_id};
use std::process::{Child, Command, Stdio};
use std::thread;

/// How often the ports of the host are listed.
const LOOK: Nanos = Nanos::from_millis(50);

/// The process that relays. It ends when its stdin closes.
pub(super) struct Relay(Child);

impl Relay {
    /// Call this while raftq is still in the network of the host.
    pub(super) fn spawn() -> Result<Self, Error> {
        let mut command = Command::new("/proc/self/exe");
        // Ctrl-C does not end it: the tests may need the host while they clean up.
        command.arg("exec-relay").stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        command.spawn().map(Self).context(|| "cannot start the relay of the host's ports".into())
    }

    /// Returns when the ports are open in the network in which raftq is now.
    pub(super) fn begin(&mut self) -> Result<(), Error> {
        let Child { stdin: Some(input), stdout: Some(output), .. } = &mut self.0 else {
            unreachable!("both are pipes");
        };
        let ready = input.write_all(b"\n").and_then(|()| output.read_exact(&mut [0]));
        ready.context(|| "the relay of the host's ports has ended".into())
    }

    /// Fails if a program of the host has the address of a node.
    pub(super) fn refuse_nodes_of_host(&self, nodes: &[Node]) -> Result<(), Error> {
        let ends = nodes.iter().enumerate().map(|(i, it)| (NodeId::at(i), it.endpoints.clone()));
        let found = Owners::open(ends.collect()).and_then(|mut owners| owners.refresh());
        let found = found.context(|| "cannot list the sockets of the nodes".into())?;
        let relayed = found.nodes.iter().find(|(_, pids)| pids.contains(&self.0.id()));
        relayed.map_or(Ok(()), |(id, _)| {
            let Node { name, endpoints, .. } = &nodes[usize::from(id.0)];
            let at = endpoints[0].socket_addr();
            Err(Error::with_hint(
                format!("a program outside the tests listens at {at}, the address of {name}"),
                "start the nodes from a test or a fixture, at ports that are free; under plain \
                 `raftq exec` all are. A cluster that runs already is tested with --attach",
            ))
        })
    }
}

/// The work of the relay, for the network of its parent. No other thread may run yet.
pub fn relay() -> Result<(), Error> {
    // Without this byte the parent has failed, and reports why.
    if io::stdin().read_exact(&mut [0]).is_err() {
        return Ok(());
    }
    let inside = NetNs::of_pid(parent_id())?;
    serve(&inside).context(|| "cannot relay the ports of the host".into())
}

fn serve(inside: &NetNs) -> io::Result<()> {
    let mut host = Sockets::open(&NetNs::current()?)?;
    // Only the owner of the other network may enter it. This process keeps its own network.
    let users = format!("/proc/{}/ns/user", parent_id());
    if fs::read_link(&users)? != fs::read_link("/proc/self/ns/user")? {
        setns(File::open(users)?, CloneFlags::CLONE_NEWUSER)?;
    }
    let mut ports = BTreeMap::new();
    follow(&mut ports, &mut host, inside)?;
    writeln!(io::stdout())?;
    loop {
        let mut poller = Poller::new()?;
        let parent = poller.add(io::stdin().as_fd())?;
        for listener in ports.values().flatten() {
            poller.add(listener.as_fd())?;
        }
        poller.wait(LOOK)?;
        if poller.is_ready(parent) {
            return Ok(());
        }
        for (&at, listener) in &ports {
            while let Some(Ok((client, _))) = listener.as_ref().map(TcpListener::accept) {
                // After an error the client sees its connection closed.
                let _ = thread::Builder::new().spawn(move || carry(&client, at));
            }
        }
        // On a busy host a listing may time out. The next one follows soon.
        let _ = follow(&mut ports, &mut host, inside);
    }
}

/// Listens at the addresses that the host has now. One that a test has already stays the test's.
fn follow(
    ports: &mut BTreeMap<SocketAddr, Option<TcpListener>>,
    host: &mut Sockets,
    inside: &NetNs,
) -> io::Result<()> {
    let open = host.on_loopback()?;
    ports.retain(|at, _| open.contains(at));
    for at in open {
        let listen = || TcpListener::bind(at).and_then(|it| it.set_nonblocking(true).map(|()| it));
        ports.entry(at).or_insert_with(|| inside.enter(listen).and_then(|it| it).ok());
    }
    Ok(())
}

/// Copies the bytes of one connection until both ends have closed it.
fn carry(client: &TcpStream, to: SocketAddr) -> io::Result<()> {
    let server = TcpStream::connect(to)?;
    client.set_nodelay(true).and_then(|()| server.set_nodelay(true))?;
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        let how = io::copy(&mut from, &mut to).map_or(Shutdown::Both, |_| Shutdown::Write);
        let _ = to.shutdown(how);
    };
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, || copy(&server, client))?;
        copy(client, &server);
        Ok(())
    })
}
