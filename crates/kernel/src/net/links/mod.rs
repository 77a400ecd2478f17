//! The interfaces of a network namespace: their addresses, and which are bridges.
//!
//! Read through netlink, because `/sys/class/net` shows the namespace that mounted it and not the
//! one that a thread has entered.

mod watch;

pub use watch::AddressWatch;

use super::netlink::{self, DUMP, Message, Reply};
use super::netns::NetNs;
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd as _, AsRawFd as _};

const NETLINK_ROUTE: i32 = 0;
const RTM_GETLINK: u16 = 18;
const IFLA_IFNAME: u16 = 3;
const IFLA_MTU: u16 = 4;
const IFLA_MASTER: u16 = 10;
const IFLA_LINKINFO: u16 = 18;
const IFLA_LINK_NETNSID: u16 = 37;
const RTM_GETNSID: u16 = 90;
const NETNSA_NSID: u16 = 1;
const NETNSA_FD: u16 = 3;
const IFLA_INFO_KIND: u16 = 1;
/// `struct ifinfomsg`.
const IFINFO: usize = 16;

/// One address of one interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkAddr {
    /// The interface.
    pub link: String,
    /// Whether it is a bridge.
    pub bridge: bool,
    /// The address.
    pub addr: IpAddr,
    /// Length of its network's prefix.
    pub prefix: u32,
}

impl LinkAddr {
    /// Whether `other` is in this address' network.
    #[must_use]
    pub fn reaches(&self, other: IpAddr) -> bool {
        match (self.addr, other) {
            (IpAddr::V4(a), IpAddr::V4(b)) => {
                let differ = u32::from(a) ^ u32::from(b);
                differ.leading_zeros() >= self.prefix
            }
            (IpAddr::V6(a), IpAddr::V6(b)) => {
                let differ = u128::from(a) ^ u128::from(b);
                differ.leading_zeros() >= self.prefix
            }
            _ => false,
        }
    }

    /// Whether packets to `other` arrive here: it is this address, or both are IPv4
    /// loopback, where the whole network is local.
    #[must_use]
    pub fn is_local(&self, other: IpAddr) -> bool {
        let v4_loopback = matches!(self.addr, IpAddr::V4(a) if a.is_loopback());
        self.addr == other || (v4_loopback && self.reaches(other))
    }
}

/// All addresses of a namespace.
pub fn addresses(ns: &NetNs) -> io::Result<Vec<LinkAddr>> {
    ns.enter(|| {
        let bridges = bridges()?;
        let all = getifaddrs()?.filter_map(|i| {
            let addr = ip(i.address?)?;
            let prefix = prefix_len(ip(i.netmask?)?);
            let bridge = bridges.contains(&i.interface_name);
            Some(LinkAddr { link: i.interface_name, bridge, addr, prefix })
        });
        Ok(all.collect())
    })?
}

/// The addresses of a namespace at which others can reach it, IPv4 first.
#[must_use]
pub fn reachable(ns: &NetNs) -> Vec<IpAddr> {
    only_reachable(addresses(ns).unwrap_or_default().iter().map(|at| at.addr))
}

/// These addresses without loopback and link-local ones, in order.
#[must_use]
pub fn only_reachable(all: impl IntoIterator<Item = IpAddr>) -> Vec<IpAddr> {
    let is_link_local = |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    let all = all.into_iter().filter(|ip| !ip.is_loopback() && !is_link_local(ip));
    all.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Whether an interface of `ns` is the other end of a port of a bridge in `hub`.
pub fn behind_bridge(hub: &NetNs, ns: &NetNs) -> io::Result<bool> {
    let fd = ns.as_fd().as_raw_fd();
    hub.enter(|| {
        let ask = Message::new(RTM_GETNSID, 0, &[0; 4]).attr(NETNSA_FD, &fd.to_ne_bytes());
        let answers = netlink::exchange(NETLINK_ROUTE, vec![ask])?;
        let id = answers.first().and_then(|a| netlink::attr(a.body.get(4..)?, NETNSA_NSID));
        // Without an id for `ns`, no interface of the hub leads there.
        let Some(id) = id.filter(|id| *id != (-1i32).to_ne_bytes()) else { return Ok(false) };
        Ok(all_links()?.iter().any(|link| {
            let Some(attrs) = link.body.get(IFINFO..) else { return false };
            netlink::attr(attrs, IFLA_MASTER).is_some()
                && netlink::attr(attrs, IFLA_LINK_NETNSID) == Some(id)
        }))
    })?
}

/// The MTU of the interface that leads to one of these addresses, in bytes: the largest if there
/// are several, and Ethernet's 1500 if none is found.
pub fn mtu_towards(ns: &NetNs, addrs: &[IpAddr]) -> io::Result<u32> {
    let near = addresses(ns)?;
    let on_way =
        |name: &str| near.iter().any(|at| at.link == name && addrs.iter().any(|a| at.reaches(*a)));
    let links = ns.enter(all_links)??;
    let mtu = links.iter().filter_map(|link| {
        let attrs = link.body.get(IFINFO..)?;
        let name = netlink::attr(attrs, IFLA_IFNAME).map(netlink::text)?;
        let mtu = netlink::word(netlink::attr(attrs, IFLA_MTU)?).map(u32::from_ne_bytes)?;
        on_way(&name).then_some(mtu)
    });
    Ok(mtu.max().unwrap_or(1500))
}

/// The indexes of the devices of a namespace that are up.
pub fn devices(ns: &NetNs) -> io::Result<BTreeSet<u32>> {
    const IFF_UP: u32 = 1;
    let word = |body: &[u8], at| body.get(at..).and_then(netlink::word).map(u32::from_ne_bytes);
    let up = |link: &Reply| {
        let is_up = word(&link.body, 8)? & IFF_UP != 0;
        word(&link.body, 4).filter(|_| is_up)
    };
    Ok(ns.enter(all_links)??.iter().filter_map(up).collect())
}

/// The indexes of the devices of a namespace whose frames have the header of Ethernet.
pub fn ethernet_devices(ns: &NetNs) -> io::Result<BTreeSet<u32>> {
    let index = |link: &Reply| {
        let kind = u16::from_ne_bytes(*link.body.get(2..)?.first_chunk()?);
        let index = link.body.get(4..).and_then(netlink::word).map(u32::from_ne_bytes);
        index.filter(|_| [libc::ARPHRD_ETHER, libc::ARPHRD_LOOPBACK].contains(&kind))
    };
    Ok(ns.enter(all_links)??.iter().filter_map(index).collect())
}

/// Whether a TCP connection was ever accepted in a namespace, or is open now. Attempts do not
/// count.
pub fn was_connected(ns: &NetNs) -> io::Result<bool> {
    let text = ns.enter(|| std::fs::read_to_string("/proc/thread-self/net/snmp"))??;
    let connected = ["PassiveOpens", "CurrEstab"].map(|name| counter(&text, "Tcp:", name));
    Ok(connected.iter().any(|count| *count != Some(0)))
}

/// A counter of `/proc/net/snmp`, which has a line of names and one of values for each protocol.
fn counter(snmp: &str, protocol: &str, name: &str) -> Option<u64> {
    let mut lines = snmp.lines().filter(|line| line.starts_with(protocol));
    let (names, values) = (lines.next()?, lines.next()?);
    let mut columns = names.split_whitespace().zip(values.split_whitespace());
    columns.find(|(column, _)| *column == name)?.1.parse().ok()
}

/// Sets the loopback device of this thread's namespace up. Its MTU is a little lower than usual,
/// because a queue copies at most 65,531 bytes of a packet.
pub fn set_loopback_up() -> io::Result<()> {
    const RTM_NEWLINK: u16 = 16;
    // `struct ifinfomsg`: the index of that device is always 1, and so is the flag `IFF_UP`.
    let header = [0_u32, 1, 1, 1].map(u32::to_ne_bytes).concat();
    let up = Message::new(RTM_NEWLINK, netlink::ACK, &header);
    netlink::exchange(NETLINK_ROUTE, vec![up.attr(IFLA_MTU, &65_520_u32.to_ne_bytes())]).map(drop)
}

fn all_links() -> io::Result<Vec<Reply>> {
    let ask = Message::new(RTM_GETLINK, DUMP, &[0; IFINFO]);
    netlink::exchange(NETLINK_ROUTE, vec![ask])
}

fn bridges() -> io::Result<BTreeSet<String>> {
    let links = all_links()?;
    let names = links.iter().filter_map(|link| {
        let attrs = link.body.get(IFINFO..)?;
        let kind = netlink::attr(netlink::attr(attrs, IFLA_LINKINFO)?, IFLA_INFO_KIND)?;
        (netlink::text(kind) == "bridge").then_some(())?;
        netlink::attr(attrs, IFLA_IFNAME).map(netlink::text)
    });
    Ok(names.collect())
}

fn ip(addr: SockaddrStorage) -> Option<IpAddr> {
    let v4 = addr.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
    v4.or_else(|| addr.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
}

fn prefix_len(mask: IpAddr) -> u32 {
    match mask {
        IpAddr::V4(m) => u32::from(m).leading_ones(),
        IpAddr::V6(m) => u128::from(m).leading_ones(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(addr: &str, prefix: u32) -> LinkAddr {
        let addr = addr.parse().expect("an address");
        LinkAddr { link: "l".into(), bridge: false, addr, prefix }
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn networks_are_compared_by_prefix() {
        assert!(on("10.77.0.254", 24).reaches(ip("10.77.0.1")));
        assert!(!on("10.77.0.254", 24).reaches(ip("10.77.1.1")));
        assert!(on("fd00::fe", 64).reaches(ip("fd00::1")));
        assert!(!on("fd00::fe", 128).reaches(ip("fd00::1")));
        assert!(on("1.1.1.1", 0).reaches(ip("9.9.9.9")));
        assert!(!on("::", 0).reaches(ip("9.9.9.9")));
    }

    #[test]
    fn counters_are_found_by_their_names() {
        let snmp = "Ip: Forwarding InReceives\nIp: 1 9\n\
                    Tcp: MaxConn ActiveOpens PassiveOpens CurrEstab\nTcp: -1 4 0 2\n";
        assert_eq!(counter(snmp, "Tcp:", "PassiveOpens"), Some(0));
        assert_eq!(counter(snmp, "Tcp:", "CurrEstab"), Some(2));
        assert_eq!(counter(snmp, "Udp:", "InDatagrams"), None);
    }

    #[test]
    fn all_of_127_is_local_but_a_neighbour_is_not() {
        assert!(on("127.0.0.1", 8).is_local(ip("127.0.0.3")));
        assert!(on("10.0.0.1", 8).is_local(ip("10.0.0.1")));
        assert!(!on("10.0.0.1", 8).is_local(ip("10.0.0.2")));
    }
}
