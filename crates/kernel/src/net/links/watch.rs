//! Follows the addresses of a network namespace by the kernel's notifications (`rtnetlink(7)`), so
//! that an address that was missing only for a moment is noticed, too.

use crate::net::netlink::{self, DUMP, Message, Reply};
use crate::net::netns::NetNs;
use netlink_sys::{Socket, SocketAddr};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

const NETLINK_ROUTE: i32 = 0;
const RTM_NEWADDR: u16 = 20;
const RTM_GETADDR: u16 = 22;
/// `RTMGRP_IPV4_IFADDR` and `RTMGRP_IPV6_IFADDR`.
const GROUPS: u32 = 0x10 | 0x100;
const IFA_ADDRESS: u16 = 1;
/// The own end of a point-to-point link, where `IFA_ADDRESS` is the other one.
const IFA_LOCAL: u16 = 2;
/// `struct ifaddrmsg`.
const IFADDR: usize = 8;

/// An address, the index of its interface, and the length of its prefix.
type Assigned = (IpAddr, u32, u8);

/// The addresses of a namespace. It keeps the namespace alive.
#[derive(Debug)]
pub struct AddressWatch {
    ns: NetNs,
    socket: Socket,
    assigned: BTreeSet<Assigned>,
}

impl AddressWatch {
    /// Starts to follow the addresses.
    pub fn open(ns: &NetNs) -> io::Result<Self> {
        let socket = ns.enter(|| Socket::new(NETLINK_ROUTE))??;
        socket.bind(&SocketAddr::new(0, GROUPS))?;
        socket.set_nonblocking(true)?;
        Ok(Self { assigned: dump(ns)?, ns: ns.clone(), socket })
    }

    /// The addresses as of the last [`AddressWatch::update`].
    #[must_use]
    pub fn addresses(&self) -> Vec<IpAddr> {
        self.assigned.iter().map(|(ip, ..)| *ip).collect()
    }

    /// Calls `each` with the addresses after each change since the last call. After an error some
    /// changes are missing, and the addresses were read again.
    pub fn update(&mut self, mut each: impl FnMut(&[IpAddr])) -> io::Result<()> {
        let mut result = Ok(());
        loop {
            match self.socket.recv_from_full() {
                Ok((datagram, sender)) if sender.port_number() == 0 => {
                    let mut changes = Vec::new();
                    netlink::collect(&datagram, &mut changes)?;
                    for change in changes {
                        let Some(one) = assigned(&change) else { continue };
                        if change.kind == RTM_NEWADDR {
                            self.assigned.insert(one);
                        } else {
                            self.assigned.remove(&one);
                        }
                        each(&self.addresses());
                    }
                }
                Ok(_) => {}
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => break,
                // The kernel reports an overflow once, before the notifications that it has kept.
                Err(e) if result.is_ok() => result = Err(e),
                Err(_) => break,
            }
        }
        if result.is_err() {
            self.assigned = dump(&self.ns)?;
        }
        result
    }
}

fn dump(ns: &NetNs) -> io::Result<BTreeSet<Assigned>> {
    let ask = Message::new(RTM_GETADDR, DUMP, &[0; IFADDR]);
    let all = ns.enter(|| netlink::exchange(NETLINK_ROUTE, vec![ask]))??;
    Ok(all.iter().filter_map(assigned).collect())
}

fn assigned(reply: &Reply) -> Option<Assigned> {
    let (header, attrs) = reply.body.split_at_checked(IFADDR)?;
    let bytes = netlink::attr(attrs, IFA_LOCAL).or_else(|| netlink::attr(attrs, IFA_ADDRESS))?;
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let ip = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?;
    Some((ip, u32::from_ne_bytes(netlink::word(&header[4..])?), header[1]))
}
