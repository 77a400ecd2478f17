//! Compares the ports at which a node listens with those of its adapter, and finds ports that other
//! programs have.

use super::Cluster;
use crate::adapter::NodePlace;
use crate::{Error, Result};
use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

/// The tables of sockets in `/proc`, and the state of one that waits for peers.
const TABLES: [(&str, &str); 4] = [("tcp", "0A"), ("tcp6", "0A"), ("udp", "07"), ("udp6", "07")];

/// How long a connection to an address of this host may take.
const CONNECT_MAX: Duration = Duration::from_millis(500);

impl NodePlace {
    /// Fails if a program in this process's network listens at one of the node's ports.
    pub fn check_unbound(&self) -> Result<()> {
        let open = listeners("self");
        self.refuse_port(|at| {
            let mut sockets = open.iter().filter(|socket| socket.port() == at.port());
            sockets.any(|socket| socket.ip().is_unspecified() || socket.ip() == at.ip())
        })
    }

    /// Fails if the firewall forwards one of the node's ports, as to a container. Only a connection
    /// shows that, so call it before raftq attaches. No data is sent.
    pub fn check_unforwarded(&self) -> Result<()> {
        self.refuse_port(|at| TcpStream::connect_timeout(&at, CONNECT_MAX).is_ok())
    }

    fn refuse_port(&self, is_taken: impl Fn(SocketAddr) -> bool) -> Result<()> {
        let at = |port: u16| SocketAddr::new(self.address, port);
        let taken = self.ports.iter().find(|(_, port)| is_taken(at(**port)));
        taken.map_or(Ok(()), |(kind, port)| {
            Err(Error::with_hint(
                format!("{}'s {kind} port {} is in use by another program", self.name, at(*port)),
                "to test a cluster that runs already, add --attach with the URL of a node; to \
                 start one beside it, change `node.ports` in the adapter",
            ))
        })
    }
}

impl Cluster {
    /// Says where node `i` listens, if one of its ports is closed.
    pub(super) fn port_mismatch(&self, i: usize) -> Option<String> {
        let place = Some(&self.places[i]).filter(|it| it.netns.is_some() && it.is_ours())?;
        let open = listeners(&self.node(i).pids().first()?.to_string());
        let is_reached = |it: &SocketAddr| it.ip().is_unspecified() || it.ip() == place.address;
        let (kind, port) = ["peer", "client"]
            .into_iter()
            .map(|kind| (kind, place.ports[kind]))
            .find(|(_, port)| !open.iter().any(|it| it.port() == *port && is_reached(it)))?;
        let is_of_other = |port: u16| {
            let mut others =
                self.places.iter().filter(|it| it.netns == place.netns && *it != place);
            others.any(|other| other.ports.values().any(|own| *own == port))
        };
        let own: Vec<_> = open.iter().filter(|it| !is_of_other(it.port())).take(8).collect();
        let expected = format!("its {kind} port {}", SocketAddr::new(place.address, port));
        if own.is_empty() {
            return Some(format!("{} listens neither at {expected} nor at another", place.name));
        }
        let is_local = own.iter().any(|it| it.ip().is_loopback()) && !place.address.is_loopback();
        let help = if is_local {
            "pass it `{{ node.address }}`, or set `localhost: true` in `node`"
        } else {
            "pass it that port, or change `node.ports`, which can list a port for each node"
        };
        let own = own.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        Some(format!("{} listens at {own}, but not at {expected} ({help})", place.name))
    }
}

/// The sockets that wait for peers in the network namespace of a process.
fn listeners(pid: &str) -> BTreeSet<SocketAddr> {
    let mut all = BTreeSet::new();
    for (name, state) in TABLES {
        let table = fs::read_to_string(format!("/proc/{pid}/net/{name}")).unwrap_or_default();
        all.extend(table.lines().filter_map(|line| {
            let mut words = line.split_whitespace();
            address(words.nth(1)?).filter(|_| words.nth(1) == Some(state))
        }));
    }
    all
}

/// The kernel prints an address as words of 32 bits in the byte order of the host.
fn address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let word = |at| Some(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let bytes = (0..ip.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let v4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
    let ip = v4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}
