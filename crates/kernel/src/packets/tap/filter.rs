//! What a tap takes: the cluster's peer traffic of one address family. Also that as a program for
//! the classic packet filter, which needs no privilege.

use crate::net::topology::Family;
use libc::sock_filter;
use raftq_core::packet::Endpoint;
use std::collections::BTreeSet;

/// The most ports that are compared, because a program has at most 4,096 instructions. With more
/// ports all packets of both transports pass.
pub(super) const PORTS_MAX: usize = 500;

// `linux/bpf_common.h` and `linux/filter.h`.
const LOAD: u16 = 0x20;
const LOAD_HALF: u16 = 0x28;
const LOAD_BYTE: u16 = 0x30;
const LOAD_HALF_BEHIND: u16 = 0x48;
const LOAD_HEADER_LEN: u16 = 0xb1;
const JUMP_IF_EQUAL: u16 = 0x15;
const JUMP_IF_ANY: u16 = 0x45;
const RETURN: u16 = 0x06;
const EXTRA: i32 = libc::SKF_AD_OFF;

/// How many bytes are copied of a packet that cannot be read: its headers, and the beginning of its
/// data.
pub(super) const SHORT: u32 = 1_024;

/// Enough bytes for the headers of any packet.
pub(super) const HEADERS: u32 = 128;

/// Bytes of the largest packet.
pub(super) const WHOLE: u32 = 1 << 16;

/// The most connections of which only the first bytes may be copied. Each has up to 21
/// instructions.
pub const SHORT_MAX: usize = 32;

/// What passes: packets of TCP and UDP from or to one of these ports. Fragments after the first
/// have no ports, and do not pass.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    pub(super) family: Family,
    pub(super) ports: BTreeSet<u16>,
    /// How many bytes of each packet are copied.
    pub(super) copy: u32,
    /// A device whose packets are left out.
    pub(super) except: Option<u32>,
    /// Whether packets that leave by a device are taken, too.
    pub(super) leaving: bool,
    /// Whether addresses identify the nodes. Then all connections to a port are counted as one
    /// flow, whose entry stays in the cache.
    pub(super) by_address: bool,
}

impl Filter {
    /// Whether the data of packets is read. Otherwise they are only counted.
    pub(super) fn is_whole(&self) -> bool {
        self.copy == WHOLE
    }

    /// The program. Of packets between each of `short`, a sender and a receiver, fewer bytes are
    /// copied.
    pub(super) fn program(&self, short: &[(Endpoint, Endpoint)]) -> Vec<sock_filter> {
        let (kind, protocol, port) = match self.family {
            Family::V4 => (libc::ETH_P_IP, 9, 0),
            Family::V6 => (libc::ETH_P_IPV6, 6, 40),
        };
        let mut program = Program(Vec::new());
        program.push(LOAD, (EXTRA + libc::SKF_AD_PROTOCOL).cast_unsigned());
        program.refuse_unless_equal(kind.cast_unsigned());
        if let Some(device) = self.except {
            program.push(LOAD, (EXTRA + libc::SKF_AD_IFINDEX).cast_unsigned());
            program.refuse_if(JUMP_IF_EQUAL, device);
        }
        program.push(LOAD_BYTE, protocol);
        // TCP passes over the comparison with UDP and its refusal.
        program.jump(JUMP_IF_EQUAL, 6, 2, 0);
        program.refuse_unless_equal(17);
        if self.family == Family::V4 {
            program.push(LOAD_HALF, 6);
            program.refuse_if(JUMP_IF_ANY, 0x1fff);
            program.push(LOAD_HEADER_LEN, 0);
        } else {
            program.push(0x01, 0);
        }
        let of_family = |end: &Endpoint| Family::of(end.socket_addr().ip()) == self.family;
        for (from, to) in short.iter().filter(|(from, _)| of_family(from)) {
            program.shorten(self.family, port, *from, *to);
        }
        if self.ports.len() > PORTS_MAX {
            program.push(RETURN, self.copy);
            return program.0;
        }
        for at in [port, port + 2] {
            program.push(LOAD_HALF_BEHIND, at);
            for port in &self.ports {
                program.jump(JUMP_IF_EQUAL, u32::from(*port), 0, 1);
                program.push(RETURN, self.copy);
            }
        }
        program.push(RETURN, 0);
        program.0
    }
}

struct Program(Vec<sock_filter>);

impl Program {
    fn push(&mut self, code: u16, k: u32) {
        self.0.push(sock_filter { code, jt: 0, jf: 0, k });
    }

    fn jump(&mut self, code: u16, k: u32, if_true: u8, if_false: u8) {
        self.0.push(sock_filter { code, jt: if_true, jf: if_false, k });
    }

    /// Copies only the first bytes of packets between these ends. `port` is the offset of the
    /// sender's port behind the header.
    fn shorten(&mut self, family: Family, port: u32, from: Endpoint, to: Endpoint) {
        // IPv6 addresses have four words, of which the last is an IPv4 address in its mapped form.
        let (words, addresses) = if family == Family::V4 { (1, 12) } else { (4, 8) };
        let of = |end: Endpoint| (0..words).rev().map(move |i| (end.addr >> (32 * i)) as u32);
        let offsets = (addresses..).step_by(4);
        let words = offsets.zip(of(from).chain(of(to))).map(|(at, word)| (LOAD, at, word));
        let ports = [(port, from.port), (port + 2, to.port)];
        let ports = ports.map(|(at, port)| (LOAD_HALF_BEHIND, at, u32::from(port)));
        let all: Vec<_> = words.chain(ports).collect();
        for (i, (load, at, value)) in all.iter().enumerate() {
            self.push(*load, *at);
            // If it differs, the rest is passed over.
            self.jump(JUMP_IF_EQUAL, *value, 0, (2 * (all.len() - i) - 1) as u8);
        }
        self.push(RETURN, SHORT);
    }

    fn refuse_if(&mut self, code: u16, k: u32) {
        self.jump(code, k, 0, 1);
        self.push(RETURN, 0);
    }

    fn refuse_unless_equal(&mut self, k: u32) {
        self.jump(JUMP_IF_EQUAL, k, 1, 0);
        self.push(RETURN, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Runs a program as the kernel does; `extra` has the protocol and the device.
    fn run(program: &[sock_filter], packet: &[u8], extra: (u32, u32)) -> u32 {
        let (mut a, mut x, mut at) = (0_u32, 0_usize, 0);
        let half = |at: usize| {
            Some(u32::from(u16::from_be_bytes([*packet.get(at)?, *packet.get(at + 1)?])))
        };
        loop {
            let sock_filter { code, jt, jf, k } = program[at];
            at += 1;
            let place = k as usize;
            let loaded = match code {
                LOAD if k == (EXTRA + libc::SKF_AD_PROTOCOL).cast_unsigned() => Some(extra.0),
                LOAD if k == (EXTRA + libc::SKF_AD_IFINDEX).cast_unsigned() => Some(extra.1),
                LOAD => half(place).and_then(|high| Some(high << 16 | half(place + 2)?)),
                LOAD_BYTE => packet.get(place).map(|byte| u32::from(*byte)),
                LOAD_HALF => half(place),
                LOAD_HALF_BEHIND => half(x + place),
                LOAD_HEADER_LEN | 0x01 => {
                    x = if code == 0x01 { place } else { usize::from(packet[place] & 15) * 4 };
                    continue;
                }
                JUMP_IF_EQUAL | JUMP_IF_ANY => {
                    let jumps = if code == JUMP_IF_EQUAL { a == k } else { a & k != 0 };
                    at += usize::from(if jumps { jt } else { jf });
                    continue;
                }
                RETURN => return k,
                code => panic!("unknown code {code:#x}"),
            };
            // The kernel refuses a packet that ends before the bytes to load.
            let Some(loaded) = loaded else { return 0 };
            a = loaded;
        }
    }

    fn packet(family: Family, protocol: u8, ports: (u16, u16)) -> Vec<u8> {
        let mut bytes = match family {
            Family::V4 => vec![0; 24],
            Family::V6 => vec![0; 40],
        };
        if family == Family::V4 {
            // Six words of header.
            (bytes[0], bytes[9]) = (0x46, protocol);
        } else {
            (bytes[0], bytes[6]) = (0x60, protocol);
        }
        bytes.extend(ports.0.to_be_bytes());
        bytes.extend(ports.1.to_be_bytes());
        bytes
    }

    fn filter(family: Family, ports: &BTreeSet<u16>, except: Option<u32>) -> Filter {
        Filter { family, ports: ports.clone(), copy: 99, except, leaving: false, by_address: false }
    }

    const IP: u32 = 0x0800;
    const IP6: u32 = 0x86dd;

    proptest! {
        #[test]
        fn exactly_packets_with_one_of_the_ports_pass(
            ports in prop::collection::btree_set(1_u16..40, 0..12),
            ends in (1_u16..40, 1_u16..40),
            protocol in prop::sample::select(vec![1_u8, 6, 17]),
            is_v4: bool,
        ) {
            let family = if is_v4 { Family::V4 } else { Family::V6 };
            let program = filter(family, &ports, Some(7)).program(&[]);
            let packet = packet(family, protocol, ends);
            let kind = if is_v4 { IP } else { IP6 };
            let is_peer = protocol != 1 && (ports.contains(&ends.0) || ports.contains(&ends.1));
            prop_assert_eq!(run(&program, &packet, (kind, 3)), u32::from(is_peer) * 99);
            prop_assert_eq!(run(&program, &packet, (kind, 7)), 0, "a device that is left out");
            prop_assert_eq!(run(&program, &packet, (IP + IP6 - kind, 3)), 0, "the other family");
        }
    }

    #[test]
    fn later_fragments_do_not_pass_and_programs_stay_short_enough() {
        let ports: BTreeSet<u16> = (1..=500).collect();
        let program_of_all = filter(Family::V4, &ports, None).program(&[]);
        assert!(program_of_all.len() <= 4_096);
        let mut one = packet(Family::V4, 6, (500, 900));
        assert_eq!(run(&program_of_all, &one, (IP, 1)), 99);
        one[7] = 1;
        assert_eq!(run(&program_of_all, &one, (IP, 1)), 0);
        let many: BTreeSet<u16> = (1..=600).collect();
        let program_of_many = filter(Family::V4, &many, None).program(&[]);
        assert_eq!(run(&program_of_many, &packet(Family::V4, 17, (9_000, 9_001)), (IP, 1)), 99);
    }

    #[test]
    fn only_the_first_bytes_of_some_connections_are_copied() {
        for (family, kind, from, to) in [
            (Family::V4, IP, "10.0.0.1:5", "10.0.0.2:7"),
            (Family::V6, IP6, "[fd00::1]:5", "[fd00::2]:7"),
        ] {
            let [from, to] = [from, to].map(|end| Endpoint::new(end.parse().expect("an endpoint")));
            let program = filter(family, &BTreeSet::from([7]), None).program(&[(from, to)]);
            let between = |from: Endpoint, to: Endpoint| {
                let mut bytes = packet(family, 6, (from.port, to.port));
                let (at, len) = if family == Family::V4 { (12, 4) } else { (8, 16) };
                for (at, end) in [(at, from), (at + len, to)] {
                    bytes[at..at + len].copy_from_slice(&end.addr.to_be_bytes()[16 - len..]);
                }
                run(&program, &bytes, (kind, 1))
            };
            assert_eq!(between(from, to), SHORT, "{family:?}");
            assert_eq!(between(to, from), 99, "the other direction");
            assert_eq!(between(Endpoint { port: 6, ..from }, to), 99, "another connection");
            assert_eq!(between(Endpoint { addr: from.addr + 8, ..from }, to), 99, "another host");
        }
    }
}
