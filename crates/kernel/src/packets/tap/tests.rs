//! Bursts of real packets, through both kinds of tap.

use super::*;
use raftq_common::clock;
use std::convert::identity;
use std::net::UdpSocket;
use std::process::Command;

const RING: usize = 8 << 20;
const DATAGRAM: usize = 32 << 10;
/// Three times what the ring holds.
const BURST: u16 = 768;

/// Sends numbered datagrams to a tap whose reader takes only one for every four, and the others
/// afterwards. Returns the numbers that it has read, and how many packets were lost.
fn burst(uses_bpf: bool, limit: usize) -> (Vec<u16>, u64) {
    let up = Command::new("ip").args(["link", "set", "lo", "up"]).status();
    assert!(up.expect("ip runs").success());
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let address = socket.local_addr().expect("it is bound");
    let (family, ports) = (Family::V4, BTreeSet::from([address.port()]));
    let filter =
        Filter { family, ports, copy: WHOLE, except: None, leaving: false, by_address: false };
    let method = if uses_bpf {
        Ring::open(&filter, (None, false), RING).map(Method::Ring)
    } else {
        BlockRing::open(filter, None, RING).map(Method::Blocks)
    };
    let mut tap = Tap { method: method.expect("a tap"), backlog: Backlog::default() };

    let mut numbers = Vec::new();
    for number in 0..BURST {
        socket.send_to(&datagram(number), address).expect("it is sent");
        socket.recv(&mut [0]).expect("it arrives");
        tap.make_room(limit - tap.backlog_bytes(), identity);
        assert!(tap.backlog_bytes() <= limit);
        assert!(!tap.is_empty());
        if number % 4 == 0 {
            numbers.extend(read(&mut tap));
        }
    }
    let lost = tap.lost().expect("a counter");
    let deadline = clock::now_ns() + Nanos::from_secs(30);
    while numbers.len() as u64 + lost < BURST.into() {
        assert!(clock::now_ns() < deadline, "{} were read, {lost} lost", numbers.len());
        numbers.extend(read(&mut tap));
    }
    assert_eq!(tap.backlog_bytes(), 0);
    (numbers, lost)
}

fn datagram(number: u16) -> Vec<u8> {
    number.to_be_bytes().repeat(DATAGRAM / 2)
}

/// The number of the next datagram, which has to be intact.
fn read(tap: &mut Tap) -> Option<u16> {
    let copied = tap.peek(identity)?;
    let data = &copied.bytes[copied.len as usize - DATAGRAM..];
    let number = u16::from_be_bytes([data[0], data[1]]);
    assert!(data == datagram(number), "datagram {number} is damaged");
    tap.advance();
    Some(number)
}

fn bursts(limit: usize) -> [(Vec<u16>, u64); 2] {
    let ns = NetNs::fresh().expect("a namespace");
    [true, false].map(|uses_bpf| ns.enter(|| burst(uses_bpf, limit)).expect("it can be entered"))
}

#[test]
#[ignore = "needs root; make test runs it"]
fn live_a_burst_larger_than_the_ring_is_read_whole_and_in_order() {
    for result in bursts(4 * RING) {
        assert_eq!(result, ((0..BURST).collect(), 0));
    }
}

#[test]
#[ignore = "needs root; make test runs it"]
fn live_packets_beyond_the_backlog_count_as_lost() {
    for (numbers, lost) in bursts(RING / 2) {
        assert!(lost > 0);
        assert!(numbers.is_sorted_by(|a, b| a < b), "{numbers:?}");
    }
}
