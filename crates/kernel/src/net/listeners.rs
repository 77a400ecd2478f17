//! Finds the ports at which programs of this host listen, and their connections, without
//! connecting to any.

use super::links;
use super::netns::NetNs;
use super::sock_diag::{Diag, StateFlags};
use raftq_common::number::to_u8;
use raftq_core::packet::{Endpoint, Proto};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::{fs, io};

/// An address at which a program listens on this TCP port, if there is one.
#[must_use]
pub fn at_port(port: u16) -> Option<SocketAddr> {
    let mut found = None;
    let note = |sock: super::sock_diag::Sock| {
        found = found.or(Some(sock.local.socket_addr()).filter(|at| at.port() == port));
    };
    Diag::open().and_then(|mut diag| diag.all(Proto::Tcp, &StateFlags::LISTEN, note)).ok()?;
    let at: SocketAddr = found?;
    let any = at.ip().is_unspecified();
    Some(SocketAddr::new(if any { IpAddr::V4(Ipv4Addr::LOCALHOST) } else { at.ip() }, port))
}

/// The processes that listen at an address. `None` if no namespace of this host has that address,
/// or if the processes are not visible.
#[must_use]
pub fn processes_at(at: SocketAddr) -> Option<BTreeSet<u32>> {
    let has_address = |ns: &NetNs| links::reachable(ns).contains(&at.ip());
    let own = NetNs::current().ok().filter(|ns| at.ip().is_loopback() || has_address(ns));
    let others = || NetNs::all_of_processes().into_iter().chain(NetNs::all_named());
    let ns = own.or_else(|| others().find(has_address))?;
    let inodes = Sockets::open(&ns).ok()?.listening_at(&[Endpoint::new(at)]).ok()?;
    let pids = holders(&inodes, raftq_common::process::all());
    (pids.is_empty() == inodes.is_empty()).then_some(pids)
}

/// Those of the processes that have one of these sockets open.
pub(super) fn holders(inodes: &BTreeSet<u32>, pids: impl Iterator<Item = u32>) -> BTreeSet<u32> {
    let names: Vec<PathBuf> = inodes.iter().map(|it| format!("socket:[{it}]").into()).collect();
    let holds = |pid: &u32| {
        let mut fds = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        fds.any(|fd| fs::read_link(fd.path()).is_ok_and(|to| names.contains(&to)))
    };
    pids.filter(holds).collect()
}

/// The clients that have closed their connections to this address, and left unread bytes.
pub fn abandoned_at(at: SocketAddr) -> io::Result<BTreeSet<SocketAddr>> {
    let mut clients = BTreeSet::new();
    Diag::open()?.all(Proto::Tcp, &StateFlags::CLOSE_WAIT, |sock| {
        if sock.local == Endpoint::new(at) && sock.unread > 0 {
            clients.insert(sock.remote.socket_addr());
        }
    })?;
    Ok(clients)
}

/// Connections of one namespace, each as the end that sends and the end that receives.
#[derive(Debug, Default)]
pub struct Closing {
    /// Those whose process here has closed them. They may still retransmit.
    pub orphans: Vec<[Endpoint; 2]>,
    /// Those whose data a process here can read.
    pub read: BTreeSet<[Endpoint; 2]>,
}

/// Lists the TCP sockets of one network namespace, and keeps it alive.
pub struct Sockets(Diag);

impl Sockets {
    /// For the sockets of this namespace.
    pub fn open(ns: &NetNs) -> io::Result<Self> {
        ns.enter(Diag::open)?.map(Self)
    }

    /// The inodes of the sockets that listen at one of these endpoints.
    pub fn listening_at(&mut self, ends: &[Endpoint]) -> io::Result<BTreeSet<u32>> {
        let mut inodes = BTreeSet::new();
        self.0.all(Proto::Tcp, &StateFlags::LISTEN, |sock| {
            if ends.iter().any(|end| sock.covers(*end).is_some()) {
                inodes.insert(sock.inode);
            }
        })?;
        Ok(inodes)
    }

    /// The ports at which a socket listens for other hosts.
    pub fn public_ports(&mut self) -> io::Result<BTreeSet<u16>> {
        let mut ports = BTreeSet::new();
        self.0.all(Proto::Tcp, &StateFlags::LISTEN, |sock| {
            ports.extend((!sock.local.socket_addr().ip().is_loopback()).then_some(sock.local.port));
        })?;
        Ok(ports)
    }

    /// The loopback addresses at which a TCP socket accepts connections.
    pub fn on_loopback(&mut self) -> io::Result<BTreeSet<SocketAddr>> {
        let mut all = BTreeSet::new();
        self.0.all(Proto::Tcp, &StateFlags::LISTEN, |sock| {
            all.extend(sock.reached_at(&[]).into_iter().map(Endpoint::socket_addr));
        })?;
        all.retain(|at| at.ip().is_loopback());
        Ok(all)
    }

    /// Whether a socket of TCP or UDP waits at one of these endpoints.
    pub fn is_bound(&mut self, ends: &[Endpoint]) -> io::Result<bool> {
        let mut is_bound = !self.listening_at(ends)?.is_empty();
        if !is_bound {
            self.0.all(Proto::Udp, &StateFlags::all(), |sock| {
                is_bound |= ends.iter().any(|end| sock.covers(*end).is_some());
            })?;
        }
        Ok(is_bound)
    }

    /// The connections that are being closed, and those that are read.
    pub fn closing(&mut self) -> io::Result<Closing> {
        let sending = StateFlags::FIN_WAIT1 | StateFlags::CLOSING | StateFlags::LAST_ACK;
        let (mut orphans, mut read) = (Vec::new(), BTreeSet::new());
        self.0.all(Proto::Tcp, &(sending | StateFlags::FIN_WAIT2), |sock| {
            if sock.inode == 0 {
                orphans.push([sock.local, sock.remote]);
            } else {
                read.insert([sock.remote, sock.local]);
            }
        })?;
        // These have no inode either while they wait to be accepted.
        let open = StateFlags::SYN_RECV | StateFlags::ESTABLISHED | StateFlags::CLOSE_WAIT;
        self.0.all(Proto::Tcp, &open, |sock| _ = read.insert([sock.remote, sock.local]))?;
        Ok(Closing { orphans, read })
    }

    /// The own and the other end of each established connection that was accepted here.
    pub fn accepted(&mut self) -> io::Result<Vec<(SocketAddr, SocketAddr)>> {
        let mut ports = BTreeSet::new();
        self.0.all(Proto::Tcp, &StateFlags::LISTEN, |sock| ports.extend([sock.local.port]))?;
        let mut all = self.connected(&ports)?;
        all.retain(|(own, _)| ports.contains(&own.port()));
        Ok(all)
    }

    /// The own and the other end of each established connection that uses one of these ports.
    pub fn connected(
        &mut self,
        ports: &BTreeSet<u16>,
    ) -> io::Result<Vec<(SocketAddr, SocketAddr)>> {
        let mut all = Vec::new();
        self.0.all(Proto::Tcp, &StateFlags::ESTABLISHED, |sock| {
            if ports.contains(&sock.local.port) || ports.contains(&sock.remote.port) {
                all.push((sock.local.socket_addr(), sock.remote.socket_addr()));
            }
        })?;
        Ok(all)
    }
}

/// Resets the established TCP connection between these ends, of which the first is in `ns`.
pub fn reset(ns: &NetNs, local: SocketAddr, remote: SocketAddr) -> io::Result<()> {
    const SOCK_DIAG: i32 = 4;
    const SOCK_DESTROY: u16 = 21;
    let address = |end: SocketAddr| match end.ip() {
        IpAddr::V4(v4) => [&v4.octets()[..], &[0; 12]].concat(),
        IpAddr::V6(v6) => v6.octets().to_vec(),
    };
    let family = if local.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    // `struct inet_diag_req_v2`: TCP in any state, both ends, any interface, and no cookie.
    let head = [to_u8(family), to_u8(libc::IPPROTO_TCP), 0, 0, 0xff, 0xff, 0xff, 0xff];
    let ports = [local, remote].map(|end| end.port().to_be_bytes()).concat();
    let request =
        [&head[..], &ports, &address(local), &address(remote), &[0; 4], &[0xff; 8]].concat();
    let message = super::netlink::Message::new(SOCK_DESTROY, super::netlink::ACK, &request);
    ns.enter(|| super::netlink::exchange(SOCK_DIAG, vec![message]).map(drop))?
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::clock::wait_for;
    use std::net::TcpListener;
    use std::time::Duration;

    #[test]
    fn a_listener_is_found_at_an_address_to_connect_to() {
        for address in ["127.0.0.1:0", "0.0.0.0:0"] {
            let listener = TcpListener::bind(address).expect("a port");
            let port = listener.local_addr().expect("bound").port();
            let expected = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
            assert_eq!(at_port(port), Some(expected));
            drop(listener);
            // A child of another test has a copy of the socket until its `exec`.
            let is_closed = || at_port(port).is_none().then_some(());
            wait_for("the close", Duration::from_secs(10), Duration::from_millis(5), is_closed)
                .expect("it is no longer found");
        }
    }
}
