//! Looks up one socket or lists all of them, through a `sock_diag` netlink socket.
//!
//! The kernel returns addresses, state, inode and cgroup, and on request what TCP has measured.
//! `owners/procfs.rs` finds the process that holds an inode. `/proc/net/tcp` is not read here,
//! because that takes milliseconds. IPv4 addresses are returned mapped to IPv6, so that callers see
//! one kind of address.

use libc::NETLINK_SOCK_DIAG;
use netlink_packet_core::{
    NLM_F_DUMP, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload, Nla as _,
};
use netlink_packet_sock_diag::SockDiagMessage;
use netlink_packet_sock_diag::constants::{AF_INET, AF_INET6};
use netlink_packet_sock_diag::inet::nlas::Nla;
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, InetResponse, SocketId};
use netlink_sys::{Socket, SocketAddr as KernelAddr};
use nix::sys::socket::{setsockopt, sockopt};
use nix::sys::time::{TimeVal, TimeValLike};
use raftq_core::packet::{Endpoint, Proto};
use std::io;
use std::net::{IpAddr, SocketAddr};

pub(crate) use netlink_packet_sock_diag::inet::StateFlags;

/// The longest wait for one reply. The kernel does the work while we send, so replies take far
/// less. The limit keeps the calling thread from hanging.
const ANSWER_MS: i64 = 20;
/// The kernel fills at most this much at once (`netlink_recvmsg`).
const BUFFER_LEN: usize = 32 * 1024;
/// `INET_DIAG_CGROUP_ID` of `linux/inet_diag.h`; the crate does not parse it.
const CGROUP_ID: u16 = 21;

/// One socket as the kernel describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sock {
    pub(crate) local: Endpoint,
    pub(crate) remote: Endpoint,
    /// The kernel's `TCP_*` state, for UDP as well: established if connected, else close.
    pub(crate) state: u8,
    /// 0 if no process holds the socket: not accepted yet, or closed by its process.
    pub(crate) inode: u32,
    /// The bytes that a TCP connection has received, and its process has not read. A FIN counts.
    pub(crate) unread: u32,
    /// The cgroup v2 its process was in when it made the socket.
    pub(crate) cgroup: Option<u64>,
    v6_only: bool,
    /// Only for TCP, and only if requested.
    pub(crate) measured: Option<Measured>,
}

/// What the kernel has measured of a TCP connection (`struct tcp_info` of `linux/tcp.h`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Measured {
    /// The smoothed round trip, us; 0 before the first measurement.
    pub(crate) rtt_us: u32,
    /// How much the round trip varies, us.
    pub(crate) varies_us: u32,
    /// The minimum round trip of the last minutes, us; `None` if nothing was measured.
    pub(crate) least_us: Option<u32>,
    /// Time since data was last sent, ms.
    pub(crate) idle_ms: u32,
    /// Segments that were retransmitted.
    pub(crate) resent: u32,
}

impl Measured {
    /// Reads fixed offsets: the kernel appends fields and never moves existing ones.
    fn read(info: &[u8]) -> Option<Self> {
        let word = |at: usize| {
            let bytes: [u8; 4] = info.get(at..at + 4)?.try_into().ok()?;
            Some(u32::from_ne_bytes(bytes))
        };
        Some(Self {
            rtt_us: word(68)?,
            varies_us: word(72)?,
            least_us: word(148).filter(|least| *least != u32::MAX),
            idle_ms: word(44)?,
            resent: word(100)?,
        })
    }
}

/// An open `sock_diag` socket; it stays in the network namespace it was opened in.
pub(crate) struct Diag {
    socket: Socket,
    sequence: u32,
    buffer: Vec<u8>,
}

impl Diag {
    pub(crate) fn open() -> io::Result<Self> {
        let socket = Socket::new(NETLINK_SOCK_DIAG)?;
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::milliseconds(ANSWER_MS))?;
        socket.connect(&KernelAddr::new(0, 0))?;
        Ok(Self { socket, sequence: 0, buffer: vec![0; BUFFER_LEN] })
    }

    /// The TCP socket with exactly these two endpoints, in any state except LISTEN.
    pub(crate) fn connection(
        &mut self,
        local: Endpoint,
        remote: Endpoint,
    ) -> io::Result<Option<Sock>> {
        let exact = |sock: &Sock| sock.local == local && sock.remote == remote;
        let request = request(Proto::Tcp, StateFlags::all(), local, remote);
        let mut found = None;
        // The lookup for IPv4 also finds sockets of `AF_INET6` with mapped addresses. If no
        // connection matches, the kernel returns a listener at the local end, which `exact`
        // discards.
        self.ask(request, false, |sock| found = Some(sock).filter(exact))?;
        if found.is_none() {
            // A socket bound to a device is hidden from a lookup that does not name the
            // device. A dump compares only ports and shows it.
            let all = StateFlags::all() - StateFlags::LISTEN;
            self.dump(Proto::Tcp, &all, local, remote, &ExtensionFlags::empty(), |sock| {
                found = found.or(Some(sock).filter(exact));
            })?;
        }
        Ok(found)
    }

    /// The UDP sockets that may have sent a datagram between these endpoints.
    ///
    /// This is not the exact lookup: of several sockets that share a port, that returns only the
    /// one that would receive a datagram, and any of them could have sent it.
    pub(crate) fn senders(&mut self, local: Endpoint, remote: Endpoint) -> io::Result<Vec<Sock>> {
        let mut found = Vec::new();
        let any = Endpoint { addr: remote.addr, port: 0 };
        self.dump(Proto::Udp, &StateFlags::all(), local, any, &ExtensionFlags::empty(), |sock| {
            let free = sock.remote.port == 0;
            if sock.covers(local).is_some() && (free || sock.remote == remote) {
                found.push(sock);
            }
        })?;
        Ok(found)
    }

    /// Calls `each` for every socket of both families that is in one of `states`.
    pub(crate) fn all(
        &mut self,
        proto: Proto,
        states: &StateFlags,
        each: impl FnMut(Sock),
    ) -> io::Result<()> {
        let any = Endpoint { addr: 0, port: 0 };
        self.dump(proto, states, any, any, &ExtensionFlags::empty(), each)
    }

    /// Calls `each` for every established TCP connection of both families, with its measurements.
    pub(crate) fn measured(&mut self, each: impl FnMut(Sock)) -> io::Result<()> {
        let any = Endpoint { addr: 0, port: 0 };
        let states = StateFlags::ESTABLISHED;
        self.dump(Proto::Tcp, &states, any, any, &ExtensionFlags::INFO, each)
    }

    /// Dumps the sockets of both families; port 0 means any port. The caller has to compare
    /// addresses, because the kernel ignores them in a dump.
    fn dump(
        &mut self,
        proto: Proto,
        states: &StateFlags,
        local: Endpoint,
        remote: Endpoint,
        extensions: &ExtensionFlags,
        mut each: impl FnMut(Sock),
    ) -> io::Result<()> {
        for family in [AF_INET, AF_INET6] {
            let mut request = request(proto, states.clone(), local, remote);
            request.family = family;
            request.extensions = extensions.clone();
            self.ask(request, true, &mut each).map_err(|err| unsupported(proto, err))?;
        }
        Ok(())
    }

    /// Sends one request and calls `each` for every socket in the reply.
    fn ask(
        &mut self,
        request: InetRequest,
        dump: bool,
        mut each: impl FnMut(Sock),
    ) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let mut header = NetlinkHeader::default();
        header.flags = if dump { NLM_F_REQUEST | NLM_F_DUMP } else { NLM_F_REQUEST };
        header.sequence_number = self.sequence;
        let payload = SockDiagMessage::InetRequest(request).into();
        let mut message = NetlinkMessage::new(header, payload);
        message.finalize();
        let mut bytes = vec![0; message.buffer_len()];
        message.serialize(&mut bytes);
        self.socket.send(&bytes, 0)?;
        loop {
            let len = self.receive()?;
            let mut rest = &self.buffer[..len];
            while !rest.is_empty() {
                let message = NetlinkMessage::<SockDiagMessage>::deserialize(rest)
                    .map_err(|err| io::Error::new(io::ErrorKind::InvalidData, err))?;
                let step = message.header.length.next_multiple_of(4).max(16) as usize;
                rest = rest.get(step..).unwrap_or_default();
                if message.header.sequence_number != self.sequence {
                    // A late reply to an earlier request that timed out.
                    continue;
                }
                match message.payload {
                    NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(response)) => {
                        each(Sock::read(&response));
                        if !dump {
                            return Ok(());
                        }
                    }
                    NetlinkPayload::Done(done) if done.code < 0 => {
                        return Err(io::Error::from_raw_os_error(-done.code));
                    }
                    NetlinkPayload::Done(_) => return Ok(()),
                    NetlinkPayload::Error(error) => {
                        let error = error.to_io();
                        let no_such_socket = !dump && error.raw_os_error() == Some(libc::ENOENT);
                        return if no_such_socket { Ok(()) } else { Err(error) };
                    }
                    _ => {}
                }
            }
        }
    }

    fn receive(&mut self) -> io::Result<usize> {
        loop {
            match self.socket.recv(&mut self.buffer, libc::MSG_TRUNC) {
                Ok(len) if len > BUFFER_LEN => {
                    let text = format!("the kernel's list of sockets had {len} bytes at once");
                    return Err(io::Error::new(io::ErrorKind::InvalidData, text));
                }
                Err(err) if err.kind() == io::ErrorKind::Interrupted => {}
                Err(err) if err.kind() == io::ErrorKind::WouldBlock => {
                    let text = format!("the kernel did not list its sockets within {ANSWER_MS} ms");
                    return Err(io::Error::new(io::ErrorKind::TimedOut, text));
                }
                other => return other,
            }
        }
    }
}

impl Sock {
    fn read(response: &InetResponse) -> Self {
        let header = &response.header;
        let id = &header.socket_id;
        let end = |addr: IpAddr, port: u16| Endpoint::new(SocketAddr::new(addr, port));
        let mut sock = Self {
            local: end(id.source_address, id.source_port),
            remote: end(id.destination_address, id.destination_port),
            state: header.state,
            inode: header.inode,
            unread: header.recv_queue,
            cgroup: None,
            v6_only: false,
            measured: None,
        };
        for nla in &response.nlas {
            match nla {
                Nla::SkV6Only(only) => sock.v6_only = *only,
                Nla::TcpInfo(info) => sock.measured = Measured::read(info),
                Nla::Other(other) if other.kind() == CGROUP_ID && other.value_len() == 8 => {
                    let mut id = [0; 8];
                    other.emit_value(&mut id);
                    sock.cgroup = Some(u64::from_ne_bytes(id));
                }
                _ => {}
            }
        }
        sock
    }

    /// Where a listener is reached. For a wildcard that is `localhost`, and the addresses of `own`.
    pub(crate) fn reached_at(&self, own: &[Endpoint]) -> Vec<Endpoint> {
        if self.local.is_known() {
            return vec![self.local];
        }
        let localhost =
            [std::net::Ipv4Addr::LOCALHOST.into(), std::net::Ipv6Addr::LOCALHOST.into()];
        let mut all = Endpoint::all(&localhost, [self.local.port]);
        all.extend(own.iter().map(|end| Endpoint { port: self.local.port, ..*end }));
        all.retain(|end| self.covers(*end).is_some());
        all
    }

    /// How closely the socket's local address matches `end`; `None` if it does not. The kernel
    /// prefers 2 (this address) to 1 (any of its family) to 0 (any of both families).
    pub(crate) fn covers(&self, end: Endpoint) -> Option<u8> {
        const V4_ANY: u128 = 0xffff_0000_0000;
        const V6_ANY: u128 = 0;
        let is_v4 = end.addr >> 32 == V4_ANY >> 32;
        match self.local.addr {
            _ if self.local.port != end.port => None,
            addr if addr == end.addr => Some(2),
            V4_ANY if is_v4 => Some(1),
            V6_ANY if !is_v4 => Some(1),
            V6_ANY if !self.v6_only => Some(0),
            _ => None,
        }
    }
}

fn request(proto: Proto, states: StateFlags, local: Endpoint, remote: Endpoint) -> InetRequest {
    let (source, destination) = (local.socket_addr(), remote.socket_addr());
    let both_v4 = source.is_ipv4() && destination.is_ipv4();
    InetRequest {
        family: if both_v4 { AF_INET } else { AF_INET6 },
        protocol: proto.number(),
        extensions: ExtensionFlags::empty(),
        states,
        socket_id: SocketId {
            source_port: source.port(),
            destination_port: destination.port(),
            source_address: source.ip(),
            destination_address: destination.ip(),
            interface_id: 0,
            cookie: [0xff; 8],
        },
    }
}

/// Explains "no such file", which a dump returns if the kernel has no module for the protocol.
fn unsupported(proto: Proto, err: io::Error) -> io::Error {
    if err.raw_os_error() != Some(libc::ENOENT) {
        return err;
    }
    let module = if proto == Proto::Tcp { "tcp_diag" } else { "udp_diag" };
    let text = format!("this kernel cannot list its sockets: `modprobe {module}`");
    io::Error::new(io::ErrorKind::Unsupported, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener(local: &str, v6_only: bool) -> Sock {
        let local = Endpoint::new(local.parse().unwrap());
        let remote = Endpoint { addr: 0, port: 0 };
        Sock {
            local,
            remote,
            state: 10,
            inode: 1,
            unread: 0,
            cgroup: None,
            v6_only,
            measured: None,
        }
    }

    #[test]
    fn a_closer_listener_ranks_higher() {
        let v4 = Endpoint::new("127.0.0.1:2380".parse().unwrap());
        let v6 = Endpoint::new("[::1]:2380".parse().unwrap());
        for (local, v6_only, of_v4, of_v6) in [
            ("127.0.0.1:2380", false, Some(2), None),
            ("[::ffff:127.0.0.1]:2380", false, Some(2), None),
            ("0.0.0.0:2380", false, Some(1), None),
            ("[::1]:2380", false, None, Some(2)),
            ("[::]:2380", false, Some(0), Some(1)),
            ("[::]:2380", true, None, Some(1)),
            ("127.0.0.2:2380", false, None, None),
            ("[::]:2381", false, None, None),
        ] {
            let sock = listener(local, v6_only);
            assert_eq!((sock.covers(v4), sock.covers(v6)), (of_v4, of_v6), "{local} {v6_only}");
        }
    }
}
