//! Sends packets of raftq's own, which reach a node as if they came from the network.
//!
//! If a node's packets are queued in its own stack, a raw socket in that stack sends them. They
//! come back over loopback and keep the route that they left by, so that no filter of foreign
//! sources checks them. They have [`MARK`], by which our chain lets them pass unqueued. Behind a
//! bridge they leave through the port that leads to the node, and pass no hook of the bridge. Port
//! and address of the node's device are learnt from packets that it has sent
//! ([`Injectors::learn`]).
//!
//! It never waits and never allocates for a packet; packets that could not be sent are counted. The
//! caller makes the packets: whole ones, with correct lengths and checksums, no longer than the
//! device on their way takes. A raw socket cannot reach a socket that is bound to a device.

use crate::net::topology::{Family, Hook, Plan, Site};
use crate::queue::Neighbour;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, SockaddrIn6, sendto,
    setsockopt, socket, sockopt,
};
use raftq_common::Error;
use raftq_core::packet::{NodeId, mapped};
use raftq_core::rules::table::Node;
use rustc_hash::FxBuildHasher;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;

/// The mark of packets that must not be queued. All 32 bits are compared, and none of those set is
/// a flag of other programs that mark packets on many hosts.
pub const MARK: u32 = 0x2071;

/// Counts of raftq's own packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Injected {
    /// Packets that were sent.
    pub sent: u64,
    /// Packets that could not be sent.
    pub failed: u64,
}

/// Ways to all nodes of a cluster.
#[derive(Debug, Default)]
pub struct Injectors {
    ways: Vec<Way>,
    homes: HashMap<u128, Destination, FxBuildHasher>,
    /// The way to other addresses, such as those that nodes of a shared stack dial from.
    elsewhere: Option<usize>,
    counts: Injected,
}

/// How packets get to the nodes of a site.
#[derive(Debug)]
enum Way {
    /// Through raw sockets in their stack.
    Inside(Exits),
    /// Through the port of a bridge.
    Port(OwnedFd),
}

/// Raw sockets in the stack of a node. They may be moved to another one while they are in use.
#[derive(Clone, Debug, Default)]
pub struct Exits {
    v4: Option<Arc<OwnedFd>>,
    v6: Option<Arc<OwnedFd>>,
}

impl Exits {
    /// Moves the sockets to the stack of this site.
    #[expect(unsafe_code, reason = "both threads go on with the same numbers")]
    pub fn move_to(&self, site: &Site) -> io::Result<()> {
        let Way::Inside(new) = open(site)? else { return Ok(()) };
        for (own, new) in [(&self.v4, new.v4), (&self.v6, new.v6)] {
            let Some((own, new)) = own.as_ref().zip(new) else { continue };
            // SAFETY: both descriptors are open, and `own` stays so: its number refers to the other
            // socket in one step, for the thread that sends through it as well.
            let result = unsafe { libc::dup3(new.as_raw_fd(), own.as_raw_fd(), libc::O_CLOEXEC) };
            nix::errno::Errno::result(result)?;
        }
        Ok(())
    }
}

/// The way to an address of a node.
#[derive(Clone, Copy, Debug)]
struct Destination {
    way: usize,
    /// The device behind a bridge, once a packet from it was seen.
    behind: Option<Neighbour>,
}

impl Injectors {
    /// Has no ways at all: every packet fails.
    #[must_use]
    pub fn none() -> Self {
        Self::default()
    }

    /// Opens the ways to all nodes. Fails if the privilege for raw sockets is missing, or if a
    /// namespace forbids them.
    pub fn open(nodes: &[Node], plan: &Plan) -> Result<Self, Error> {
        let mut all = Self::none();
        for (way, site) in plan.sites.iter().enumerate() {
            all.ways.push(open(site).map_err(|e| forbidden(site, &e))?);
            let local = |NodeId(id): &NodeId| crate::net::topology::ips(&nodes[usize::from(*id)]);
            let addresses = site.local.iter().flat_map(local);
            all.homes.extend(addresses.map(|ip| (mapped(ip), Destination { way, behind: None })));
        }
        let mut inside = plan.sites.iter().enumerate().filter(|(_, s)| s.hook == Hook::Input);
        let shared = plan.sites.iter().position(|site| site.shared);
        all.elsewhere = match (inside.next(), inside.next()) {
            (Some((only, _)), None) => Some(only),
            _ => shared,
        };
        Ok(all)
    }

    /// The only node of a site has these addresses from now on.
    pub fn relocate(&mut self, site: usize, addresses: impl Iterator<Item = u128>) {
        if site < self.ways.len() {
            self.homes.retain(|_, home| home.way != site);
            self.homes.extend(addresses.map(|at| (at, Destination { way: site, behind: None })));
        }
    }

    /// Sends a whole IP packet to the node whose address is its destination. An error is counted as
    /// well; [`io::ErrorKind::NotFound`]: no packet of that node behind a bridge was seen yet.
    pub fn send(&mut self, packet: &[u8]) -> io::Result<()> {
        let result = self.try_send(packet);
        match result {
            Ok(()) => self.counts.sent += 1,
            Err(_) => self.counts.failed += 1,
        }
        result
    }

    /// The same for a receiver that may be out of reach: an error is not counted.
    pub fn send_optional(&mut self, packet: &[u8]) -> io::Result<()> {
        self.try_send(packet).inspect(|()| self.counts.sent += 1)
    }

    /// Records the device that a packet from this address came from. Ignores addresses of no node.
    #[inline]
    pub fn learn(&mut self, addr: u128, from: Neighbour) {
        if let Some(home) = self.homes.get_mut(&addr) {
            home.behind = Some(from);
        }
    }

    /// Whether [`Self::learn`] is needed, because nodes are behind a bridge.
    #[must_use]
    pub fn learns(&self) -> bool {
        self.ways.iter().any(|way| matches!(way, Way::Port(_)))
    }

    /// The sockets in the stack of a site, by the site's index.
    #[must_use]
    pub fn exits(&self, site: usize) -> Exits {
        match self.ways.get(site) {
            Some(Way::Inside(exits)) => exits.clone(),
            _ => Exits::default(),
        }
    }

    /// How many packets were sent so far, and how many failed.
    #[must_use]
    pub fn counts(&self) -> Injected {
        self.counts
    }

    fn try_send(&self, packet: &[u8]) -> io::Result<()> {
        let to = destination(packet).ok_or(io::ErrorKind::InvalidInput)?;
        let home = self.homes.get(&mapped(to)).copied();
        let elsewhere = || self.elsewhere.map(|way| Destination { way, behind: None });
        let home = home.or_else(elsewhere).ok_or(io::ErrorKind::AddrNotAvailable)?;
        let flags = MsgFlags::MSG_DONTWAIT;
        let sent = match (&self.ways[home.way], to) {
            (Way::Port(fd), to) => {
                let behind = home.behind.ok_or(io::ErrorKind::NotFound)?;
                send_out_of(fd, behind, to, packet)?
            }
            (Way::Inside(Exits { v4: Some(fd), .. }), IpAddr::V4(to)) => {
                let to = SockaddrIn::from(SocketAddrV4::new(to, 0));
                sendto(fd.as_raw_fd(), packet, &to, flags)?
            }
            (Way::Inside(Exits { v6: Some(fd), .. }), IpAddr::V6(to)) => {
                let to = SockaddrIn6::from(SocketAddrV6::new(to, 0, 0, 0));
                sendto(fd.as_raw_fd(), packet, &to, flags)?
            }
            (Way::Inside(_), _) => return Err(io::ErrorKind::AddrNotAvailable.into()),
        };
        if sent == packet.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
    }
}

/// Opens the sockets of a site.
fn open(site: &Site) -> io::Result<Way> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let raw = |family: Family, domain| -> io::Result<Option<Arc<OwnedFd>>> {
        if !site.families.contains(&family) {
            return Ok(None);
        }
        // With this protocol the sender writes the IP header, too.
        let fd = socket(domain, SockType::Raw, flags, SockProtocol::Raw)?;
        setsockopt(&fd, sockopt::Mark, &MARK)?;
        Ok(Some(Arc::new(fd)))
    };
    site.ns.enter(|| match site.hook {
        Hook::Input => Ok(Way::Inside(Exits {
            v4: raw(Family::V4, AddressFamily::Inet)?,
            v6: raw(Family::V6, AddressFamily::Inet6)?,
        })),
        // Without a protocol it receives nothing; the kernel writes the link-layer header.
        Hook::Bridge => {
            Ok(Way::Port(socket(AddressFamily::Packet, SockType::Datagram, flags, None)?))
        }
    })?
}

fn destination(packet: &[u8]) -> Option<IpAddr> {
    match packet.first()? >> 4 {
        4 => {
            let bytes: [u8; 4] = packet.get(16..20)?.try_into().ok()?;
            Some(Ipv4Addr::from(bytes).into())
        }
        6 => {
            let bytes: [u8; 16] = packet.get(24..40)?.try_into().ok()?;
            Some(Ipv6Addr::from(bytes).into())
        }
        _ => None,
    }
}

/// Sends a packet out of a device, to the node behind it.
#[expect(unsafe_code, reason = "nix makes no addresses of devices")]
fn send_out_of(fd: &OwnedFd, to: Neighbour, ip: IpAddr, packet: &[u8]) -> io::Result<usize> {
    // SAFETY: all zeroes is a valid sockaddr_ll.
    let mut addr: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
    // The two numbers of the kernel's ETH_P_IP and ETH_P_IPV6.
    let protocol: u16 = if ip.is_ipv4() { 0x0800 } else { 0x86dd };
    addr.sll_family = libc::AF_PACKET as u16;
    addr.sll_protocol = protocol.to_be();
    addr.sll_ifindex = to.device.cast_signed();
    addr.sll_halen = to.mac.len() as u8;
    addr.sll_addr[..to.mac.len()].copy_from_slice(&to.mac);
    // SAFETY: the packet and the address are read for this call only, by their own lengths.
    let sent = unsafe {
        libc::sendto(
            fd.as_raw_fd(),
            packet.as_ptr().cast(),
            packet.len(),
            libc::MSG_DONTWAIT,
            (&raw const addr).cast(),
            std::mem::size_of::<libc::sockaddr_ll>() as u32,
        )
    };
    usize::try_from(sent).map_err(|_| io::Error::last_os_error())
}

fn forbidden(site: &Site, e: &io::Error) -> Error {
    Error::with_hint(
        format!("raftq cannot send packets in {} ({e})", site.ns),
        "run as root; in a container CAP_NET_RAW is needed as well as CAP_NET_ADMIN",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_packet_or_has_no_way_fails_and_is_counted() {
        let mut injectors = Injectors::none();
        let kind = |result: io::Result<()>| result.map_err(|e| e.kind());
        for cut in [&[][..], &[0x45; 19], &[0x60; 39], &[0x10; 60]] {
            assert_eq!(kind(injectors.send(cut)), Err(io::ErrorKind::InvalidInput));
        }
        assert_eq!(kind(injectors.send(&[0x45; 40])), Err(io::ErrorKind::AddrNotAvailable));
        injectors.learn(7, Neighbour { device: 1, mac: [0; 6] });
        assert!(!injectors.learns());
        assert_eq!(injectors.counts(), Injected { sent: 0, failed: 5 });
    }
}
