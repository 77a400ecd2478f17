//! Changes packets: trims a TCP segment to its acknowledgement, replaces it with a RST, damages its
//! payload (`corrupt.rs`), or copies it. `compose.rs` creates new packets.
//!
//! After any change the checksum is written in full: the kernel does not complete it later for
//! changed packets.

mod compose;
mod corrupt;

pub use compose::{COMPOSED_MAX, answer, rejection, rst};
pub use corrupt::corrupt;

use crate::packet::{PacketView, Proto, tcp_flags};
use pnet_packet::ipv4::{self, MutableIpv4Packet};
use pnet_packet::ipv6::MutableIpv6Packet;
use pnet_packet::tcp::{self, MutableTcpPacket};
use pnet_packet::udp::{self, MutableUdpPacket};
use std::net::IpAddr;

/// Size limit of the headers of a packet that can be trimmed: the queue may copy no more.
pub const HEADERS_MAX: usize = 128;

/// Whether a segment has an acknowledgement worth keeping when its data is dropped.
///
/// A SYN-ACK without its SYN would acknowledge into a connection that does not exist yet, and a
/// shortened fragment would leave a hole in the whole packet.
#[must_use]
pub fn can_trim(view: &PacketView) -> bool {
    view.proto == Proto::Tcp
        && view.flags & tcp_flags::ACK != 0
        && view.flags & (tcp_flags::SYN | tcp_flags::RST) == 0
        && usize::from(view.header_len) <= HEADERS_MAX
        && !view.intricate
}

/// Whether a segment can be replaced by a RST: it has an acknowledgement, which its receiver knows,
/// and is a single segment. A SYN has none: there is no connection yet, so it can only be dropped.
#[must_use]
pub fn can_reset(view: &PacketView) -> bool {
    view.proto == Proto::Tcp
        && view.flags & tcp_flags::ACK != 0
        && view.flags & tcp_flags::RST == 0
        && usize::from(view.header_len) <= HEADERS_MAX
        && view.segments == 1
        && !view.intricate
}

/// Writes the bare acknowledgement of the segment `bytes` into `out`, and returns its length:
/// headers only, without FIN and PSH, with correct lengths and checksums.
///
/// `None` if the copy is shorter than the headers, or [`can_trim`] returns false.
pub fn trim(bytes: &[u8], view: &PacketView, out: &mut [u8]) -> Option<usize> {
    if !can_trim(view) {
        return None;
    }
    rewrite(bytes, view, out, |segment| {
        segment.set_flags(segment.get_flags() & !(tcp_flags::FIN | tcp_flags::PSH));
    })
}

/// Writes into `out` a RST for the receiver of the segment `bytes` and returns its length: headers
/// only, RST and ACK, `seq` as its sequence number.
///
/// `None` if the copy is shorter than the headers, or [`can_reset`] returns false.
pub fn reset(bytes: &[u8], view: &PacketView, seq: u32, out: &mut [u8]) -> Option<usize> {
    if !can_reset(view) {
        return None;
    }
    rewrite(bytes, view, out, |segment| {
        segment.set_flags(tcp_flags::RST | tcp_flags::ACK);
        segment.set_sequence(seq);
    })
}

/// Writes into `out` a copy of the packet `bytes`, as it would be on the wire; returns its length.
///
/// The kernel would complete the checksums of some queued packets when they leave, but not that of
/// a copy. `None` if `bytes` is not the whole packet, or the packet is intricate.
pub fn copy(bytes: &[u8], view: &PacketView, out: &mut [u8]) -> Option<usize> {
    let len = view.len as usize;
    if bytes.len() != len || view.intricate {
        return None;
    }
    let packet = out.get_mut(..len)?;
    packet.copy_from_slice(bytes);
    checksum(packet, view)?;
    Some(len)
}

/// Bytes of the IP header of a packet that is not [intricate](PacketView::intricate).
fn ip_len(packet: &[u8]) -> usize {
    match packet.first() {
        Some(first) if first >> 4 == 4 => usize::from(first & 0x0f) * 4,
        _ => 40,
    }
}

/// Writes the transport checksum for the present contents of `packet`.
fn checksum(packet: &mut [u8], view: &PacketView) -> Option<()> {
    let (src, dst) = (view.src.socket_addr().ip(), view.dst.socket_addr().ip());
    let ip_len = ip_len(packet);
    let body = packet.get_mut(ip_len..)?;
    match view.proto {
        Proto::Tcp => {
            let mut segment = MutableTcpPacket::new(body)?;
            let sum = match (src, dst) {
                (IpAddr::V4(src), IpAddr::V4(dst)) => {
                    tcp::ipv4_checksum(&segment.to_immutable(), &src, &dst)
                }
                (IpAddr::V6(src), IpAddr::V6(dst)) => {
                    tcp::ipv6_checksum(&segment.to_immutable(), &src, &dst)
                }
                _ => return None,
            };
            segment.set_checksum(sum);
        }
        Proto::Udp => {
            let mut datagram = MutableUdpPacket::new(body)?;
            let sum = match (src, dst) {
                (IpAddr::V4(src), IpAddr::V4(dst)) => {
                    udp::ipv4_checksum(&datagram.to_immutable(), &src, &dst)
                }
                (IpAddr::V6(src), IpAddr::V6(dst)) => {
                    udp::ipv6_checksum(&datagram.to_immutable(), &src, &dst)
                }
                _ => return None,
            };
            // 0 would mean that there is none (RFC 768).
            datagram.set_checksum(if sum == 0 { u16::MAX } else { sum });
        }
    }
    Some(())
}

/// Writes the headers of a segment, with a change to its transport header.
fn rewrite(
    bytes: &[u8],
    view: &PacketView,
    out: &mut [u8],
    change: impl FnOnce(&mut MutableTcpPacket<'_>),
) -> Option<usize> {
    let len = usize::from(view.header_len);
    let packet = out.get_mut(..len)?;
    packet.copy_from_slice(bytes.get(..len)?);
    let ip_len = ip_len(packet);
    change(&mut MutableTcpPacket::new(&mut packet[ip_len..])?);
    checksum(packet, view)?;
    if packet[0] >> 4 == 4 {
        let mut ip = MutableIpv4Packet::new(packet)?;
        ip.set_total_length(len as u16);
        let sum = ipv4::checksum(&ip.to_immutable());
        ip.set_checksum(sum);
    } else {
        MutableIpv6Packet::new(packet)?.set_payload_length((len - 40) as u16);
    }
    Some(len)
}
