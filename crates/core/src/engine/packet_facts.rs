//! The properties of a packet that rules match on: read once from its headers, and kept while the
//! packet is held or waits.

use super::flows::FlowId;
use super::mangle;
use crate::packet::{LinkId, PacketView, Proto};
use crate::rules::table::Dialled;

/// The properties of a packet that rules match on, small enough to keep for each held packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "facts about one packet, each asked alone")]
pub struct Facts {
    /// The ordered pair of nodes.
    pub link: LinkId,
    /// Transport.
    pub proto: Proto,
    /// Whether it is more than a bare acknowledgement.
    pub data: bool,
    /// Whether its acknowledgement can be kept when its data is dropped.
    pub trimmable: bool,
    /// Whether it can be replaced by a RST.
    pub resettable: bool,
    /// Sequence number of its first byte; 0 for UDP.
    pub seq: u32,
    /// The sequence number after its last byte; SYN and FIN count.
    pub behind: u32,
    /// Sender's port.
    pub src_port: u16,
    /// Receiver's port.
    pub dst_port: u16,
    /// Wire segments.
    pub segments: u16,
    /// Bytes of the whole packet.
    pub len: u32,
    /// Bytes of its headers.
    pub header_len: u16,
    /// TCP flags.
    pub flags: u8,
    /// Traffic class.
    pub tos: u8,
    /// Whether its payload can be changed and the packet copied.
    pub changeable: bool,
    /// Which end opened the connection, if known; set only if rules need it.
    pub dialled: Option<Dialled>,
    /// Position of its first byte in the stream of its direction; [`Facts::NOWHERE`] if no rule
    /// needs it.
    pub offset: u64,
    /// Bit set of the table's patterns that its payload contains.
    pub patterns: u32,
    /// Its flow, if the table needs flows.
    pub flow: Option<FlowId>,
    /// Generation of that flow.
    pub generation: u32,
    /// Direction in its flow.
    pub direction: u8,
}

/// The flow that a packet belongs to, and its place in it.
#[derive(Clone, Copy)]
pub(super) struct Found {
    pub(super) flow: FlowId,
    pub(super) generation: u32,
    pub(super) direction: u8,
    pub(super) offset: u64,
}

impl Facts {
    /// The stream position is not tracked.
    pub const NOWHERE: u64 = u64::MAX;

    /// Bytes after its headers.
    #[must_use]
    pub const fn payload_len(&self) -> u32 {
        self.len - self.header_len as u32
    }

    /// Bytes on the wire, where each of its segments has its own headers.
    pub(super) fn wire_len(&self) -> u64 {
        let more = u64::from(self.segments.saturating_sub(1)) * u64::from(self.header_len);
        u64::from(self.len) + more
    }

    pub(super) fn of(view: &PacketView, link: LinkId) -> Self {
        Self {
            link,
            proto: view.proto,
            data: view.carries_data(),
            trimmable: mangle::can_trim(view),
            resettable: mangle::can_reset(view),
            seq: view.seq,
            behind: view.seq.wrapping_add(view.sequence_len()),
            src_port: view.src.port,
            dst_port: view.dst.port,
            segments: view.segments,
            len: view.len,
            header_len: view.header_len,
            flags: view.flags,
            tos: view.tos,
            changeable: !view.intricate,
            dialled: None,
            offset: Self::NOWHERE,
            patterns: 0,
            flow: None,
            generation: 0,
            direction: 0,
        }
    }
}

impl Facts {
    pub(super) fn is_of(&mut self, found: Found) {
        let Found { flow, generation, direction, offset } = found;
        (self.flow, self.generation, self.direction) = (Some(flow), generation, direction);
        self.offset = offset;
    }
}
