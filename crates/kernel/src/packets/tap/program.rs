//! The BPF program of a tap, which the kernel runs for each packet.
//!
//! ```text
//! flow = addresses, ports and transport; return unless it is peer traffic
//! if packets are only counted: add to flows[flow] and return, unless the table is full
//! otherwise: copy fewer bytes if flow is in flows
//! write the time, the length and the bytes into the ring, or count the loss
//! ```

use super::filter::{Filter, PORTS_MAX, SHORT};
use crate::bpf::code::Width::{U8, U16, U32, U64};
use crate::bpf::code::{
    ADD, ADD_REGISTER, AND, Address, Code, IF_ABOVE, IF_ANY, IF_BEYOND, IF_EQUAL, JUMP, Label, OR,
    SET, SHIFT_LEFT, STACK, UNLESS_ABOVE, UNLESS_EQUAL,
};
use crate::net::topology::Family;
use std::os::fd::OwnedFd;

/// A flow's key has both ports, and at these offsets the transport, whether the packet leaves, and
/// both addresses.
pub(super) const TRANSPORT: usize = 4;
pub(super) const LEAVES: usize = 5;
pub(super) const ADDRESSES: usize = 8;

/// A flow's first word has its bytes, and from this bit on its packets, so that one atomic addition
/// counts both. The second has the segments beyond one of each packet.
pub(super) const PACKETS_SHIFT: i32 = 40;

/// The bytes of a record before its packet: the time, the packet's length in 32 bits, and in the
/// next 32 the bytes that were copied, times 256, plus whether it leaves.
pub(super) const RECORD: usize = 16;

// Functions of the kernel.
const LOOKUP: i32 = 1;
const UPDATE: i32 = 2;
const MONOTONIC_TIME: i32 = 5;
const LOAD_BYTES: i32 = 26;
const RESERVE: i32 = 131;
const SUBMIT: i32 = 132;

// The registers that calls leave unchanged.
const PACKET: u8 = 6;
const LENGTH: u8 = 7;
const COPIED: u8 = 8;
const RESERVED: u8 = 9;
/// Before that: the address of the IP header without options, which the ports follow.
const HEADER: u8 = 9;

// Fields of `struct __sk_buff`.
const LEN: Address = (PACKET, 0);
const PACKET_TYPE: Address = (PACKET, 4);
const PROTOCOL: Address = (PACKET, 16);
const DEVICE: Address = (PACKET, 40);
const DATA: Address = (PACKET, 76);
const DATA_END: Address = (PACKET, 80);
const SEGMENTS: Address = (PACKET, 164);

/// A place in the key, on the stack.
fn key(offset: usize) -> Address {
    (STACK, (offset as u16).cast_signed() - 40)
}

/// A place in the IP header, on the stack.
const fn header(offset: i16) -> Address {
    (STACK, offset - 88)
}

/// A constant as it is loaded from a packet.
fn on_wire(value: u16) -> i32 {
    value.to_be().into()
}

/// What the program writes to.
#[derive(Clone, Copy)]
pub(super) struct Maps<'m> {
    /// Packets, segments and bytes of each flow.
    pub(super) flows: &'m OwnedFd,
    pub(super) ring: &'m OwnedFd,
    /// One counter of packets for which the ring had no room.
    pub(super) lost: &'m OwnedFd,
}

struct Writer<'a> {
    code: Code,
    end: Label,
    filter: &'a Filter,
    maps: Maps<'a>,
    /// The offset of the IP header.
    link: i32,
}

/// The program for a place where packets have `link` bytes before their IP header, and where
/// `result` changes nothing.
pub(super) fn assemble(filter: &Filter, maps: Maps<'_>, link: i32, result: i32) -> Vec<u64> {
    let mut writer = Writer { code: Code::default(), end: Label::default(), filter, maps, link };
    writer.read_flow();
    writer.compare_ports();
    writer.code.load(U32, LENGTH, LEN);
    writer.code.apply(ADD, LENGTH, -link);
    writer.code.copy(COPIED, LENGTH);
    if filter.is_whole() {
        writer.shorten();
    } else {
        writer.count();
    }
    writer.copy();
    writer.code.place(writer.end);
    writer.code.finish(result)
}

impl Writer<'_> {
    /// Copies bytes of the packet, from the offset in register 2.
    fn load_bytes(&mut self, to: Address, bytes: i32) {
        self.code.copy(1, PACKET);
        self.code.address(3, to);
        self.code.apply(SET, 4, bytes);
        self.code.call(LOAD_BYTES);
        self.code.jump(UNLESS_EQUAL, 0, 0, &mut self.end);
    }

    /// Sets `HEADER`. A classifier reads most packets in place.
    fn find_header(&mut self, bytes: i16) {
        let [mut copy, mut found] = <[Label; 2]>::default();
        let (code, is_v4) = (&mut self.code, self.filter.family == Family::V4);
        if self.link > 0 {
            code.load(U32, HEADER, DATA);
            code.apply(ADD, HEADER, self.link);
            code.address(2, (HEADER, bytes + 4));
            code.load(U32, 3, DATA_END);
            code.compare(IF_BEYOND, [2, 3], &mut copy);
            code.load(U8, 2, (HEADER, 0));
            // Version 4 without options, or version 6.
            let (condition, first_byte) = if is_v4 { (IF_EQUAL, 0x45) } else { (IF_ANY, 0x60) };
            code.jump(condition, 2, first_byte, &mut found);
        }
        code.place(copy);
        code.address(HEADER, header(0));
        code.apply(SET, 2, self.link);
        self.load_bytes(header(0), bytes.into());
        if is_v4 {
            self.code.load(U8, 2, header(0));
            self.code.apply(AND, 2, 15);
            self.code.apply(SHIFT_LEFT, 2, 2);
        } else {
            self.code.apply(SET, 2, bytes.into());
        }
        self.code.apply(ADD, 2, self.link);
        self.load_bytes(header(bytes), 4);
        self.code.place(found);
    }

    fn read_flow(&mut self) {
        let (kind, bytes, transport, addresses) = match self.filter.family {
            Family::V4 => (0x0800, 20, 9, 12..20),
            Family::V6 => (0x86dd, 40, 6, 8..40),
        };
        self.code.copy(PACKET, 1);
        self.code.load(U32, 2, PROTOCOL);
        self.code.jump(UNLESS_EQUAL, 2, on_wire(kind), &mut self.end);
        if let Some(device) = self.filter.except {
            self.code.load(U32, 2, DEVICE);
            self.code.jump(IF_EQUAL, 2, device.cast_signed(), &mut self.end);
        }
        self.find_header(bytes);
        let Self { code, end, .. } = self;
        code.load(U8, 2, (HEADER, transport));
        code.push(IF_EQUAL, [2, 0], 1, libc::IPPROTO_TCP);
        code.jump(UNLESS_EQUAL, 2, libc::IPPROTO_UDP, end);
        if self.filter.leaving {
            code.load(U32, 3, PACKET_TYPE);
            code.push(UNLESS_EQUAL, [3, 0], 1, libc::PACKET_OUTGOING.into());
            code.apply(OR, 2, 1 << 8);
        }
        code.store(U32, key(TRANSPORT), 2);
        if self.filter.family == Family::V4 {
            code.load(U16, 2, (HEADER, 6));
            code.jump(IF_ANY, 2, on_wire(0x1fff), end);
        }
        for (from, to) in addresses.step_by(4).zip((ADDRESSES..).step_by(4)).chain([(bytes, 0)]) {
            code.load(U32, 2, (HEADER, from));
            code.store(U32, key(to), 2);
        }
    }

    fn compare_ports(&mut self) {
        if self.filter.ports.len() > PORTS_MAX {
            return;
        }
        // Register 3 gets both ports as in the key, with 0 for one that is no peer port.
        self.code.apply(SET, 3, 0);
        for (offset, shift) in [(0, 0), (2, 16)] {
            let mut is_peer = Label::default();
            self.code.load(U16, 2, key(offset));
            for port in &self.filter.ports {
                self.code.jump(IF_EQUAL, 2, on_wire(*port), &mut is_peer);
            }
            self.code.apply(SET, 2, 0);
            self.code.place(is_peer);
            self.code.apply(SHIFT_LEFT, 2, shift);
            self.code.push(ADD_REGISTER, [3, 2], 0, 0);
        }
        self.code.jump(IF_EQUAL, 3, 0, &mut self.end);
        if self.filter.by_address {
            self.code.store(U32, key(0), 3);
        }
    }

    /// Calls a function with the table and the key.
    fn with_flow(&mut self, function: i32) {
        self.code.map(1, self.maps.flows);
        self.code.address(2, key(0));
        self.code.call(function);
    }

    fn shorten(&mut self) {
        let mut done = Label::default();
        self.code.jump(UNLESS_ABOVE, COPIED, SHORT.cast_signed(), &mut done);
        self.with_flow(LOOKUP);
        self.code.jump(IF_EQUAL, 0, 0, &mut done);
        self.code.apply(SET, COPIED, SHORT.cast_signed());
        self.code.place(done);
    }

    fn count(&mut self) {
        const UNLESS_PRESENT: i32 = 1;
        let [mut found, mut is_full] = <[Label; 2]>::default();
        self.with_flow(LOOKUP);
        self.code.jump(UNLESS_EQUAL, 0, 0, &mut found);
        self.code.clear(header(0), 2);
        self.code.address(3, header(0));
        self.code.apply(SET, 4, UNLESS_PRESENT);
        self.with_flow(UPDATE);
        self.with_flow(LOOKUP);
        let code = &mut self.code;
        code.jump(IF_EQUAL, 0, 0, &mut is_full);
        code.place(found);
        code.apply(SET, 1, 1);
        code.apply(SHIFT_LEFT, 1, PACKETS_SHIFT);
        code.push(ADD_REGISTER, [1, LENGTH], 0, 0);
        code.count((0, 0), 1);
        code.load(U32, 1, SEGMENTS);
        code.jump(UNLESS_ABOVE, 1, 1, &mut self.end);
        code.apply(ADD, 1, -1);
        code.count((0, 8), 1);
        code.jump(JUMP, 0, 0, &mut self.end);
        code.place(is_full);
    }

    fn copy(&mut self) {
        const NO_WAKEUP: i32 = 1;
        let Self { code, end, maps, .. } = self;
        let most = self.filter.copy.cast_signed();
        code.push(UNLESS_ABOVE, [COPIED, 0], 1, most);
        code.apply(SET, COPIED, most);
        code.jump(UNLESS_ABOVE, COPIED, 0, end);
        // Before the record is reserved: with a later time it would hold up the next one, whose
        // packet may already have caused another in another ring.
        code.call(MONOTONIC_TIME);
        code.copy(RESERVED, 0);
        // The size of a record has to be a constant.
        let [mut reserve, mut no_room] = <[Label; 2]>::default();
        for size in (0..16).flat_map(|shift| [64 << shift, 96 << shift]).filter(|it| *it < most) {
            code.push(IF_ABOVE, [COPIED, 0], 2, size);
            code.apply(SET, 2, size + i32::from(RECORD as u8));
            code.jump(JUMP, 0, 0, &mut reserve);
        }
        code.apply(SET, 2, most + i32::from(RECORD as u8));
        code.place(reserve);
        code.map(1, maps.ring);
        code.apply(SET, 3, 0);
        code.call(RESERVE);
        code.jump(IF_EQUAL, 0, 0, &mut no_room);
        code.store(U64, (0, 0), RESERVED);
        code.copy(RESERVED, 0);
        code.store(U32, (RESERVED, 8), LENGTH);
        code.copy(1, COPIED);
        code.apply(SHIFT_LEFT, 1, 8);
        code.store(U32, (RESERVED, 12), 1);
        code.load(U8, 1, key(LEAVES));
        code.store(U8, (RESERVED, 12), 1);
        code.copy(1, PACKET);
        code.apply(SET, 2, self.link);
        code.address(3, (RESERVED, (RECORD as u8).into()));
        code.copy(4, COPIED);
        code.call(LOAD_BYTES);
        code.copy(1, RESERVED);
        code.apply(SET, 2, NO_WAKEUP);
        code.call(SUBMIT);
        code.jump(JUMP, 0, 0, end);
        code.place(no_room);
        code.value_of(1, maps.lost);
        code.apply(SET, 2, 1);
        code.count((1, 0), 2);
    }
}
