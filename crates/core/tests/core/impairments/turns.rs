//! Bottlenecks and slots: GSO packets, and the spacing of slots. `twins.rs` has the rest.

use super::measure::{critical, distance};
use super::ms;
use super::shapes::{normal_below, uniform_below};
use raftq_common::time::Nanos;
use raftq_core::packet::Proto;
use raftq_testkit_core::engine::lab::{Fate, Lab, Packet, node, udp};
use raftq_testkit_core::engine::packet::{Build, flags};

/// A GSO packet takes the time of all its wire segments, each with its own headers and overhead.
#[test]
fn a_packet_of_four_segments_takes_the_time_of_four() {
    let bits = flags("data").expect("a kind");
    let ends = (node(1, 40_000), node(2, 2380));
    let build = Build { seq: 1, ..Build::new(ends.0, ends.1, Proto::Tcp, bits, 4 * 1_460) };
    for (more, late) in [("", 6_000), (", overhead: 24", 6_096)] {
        let mut lab = Lab::of(&format!("{{ from: n1, do: {{ rate: {{ bits: 8mbit{more} }} }} }}"));
        lab.send(Nanos::ZERO, &Packet::gso(&build, 1_500));
        lab.run_until(ms(10));
        assert_eq!(lab.fates[0].late(), Nanos::from_micros(late), "{more}");
    }
}

/// Sends a packet each half millisecond, on two connections: all leave in the slots of their link.
fn slotted(slot: &str) -> Vec<Fate> {
    let mut lab = Lab::of(&format!("{{ from: n1, do: {{ slot: {{ {slot} }} }} }}"));
    for i in 0..100_000 {
        lab.send(Nanos(500_000 * i), &udp((1, 40_000 + (i % 2) as u16), 2, 100));
    }
    lab.run_until(lab.now + Nanos::from_secs(1));
    assert!(lab.fates.iter().all(Fate::arrived));
    assert!(lab.arrivals.is_sorted(), "in order");
    lab.fates
}

/// The delay of the first packet of each slot is the time drawn for the slot.
#[test]
fn slots_are_spaced_as_the_rule_says() {
    let times = |slot: &str| -> Vec<u64> {
        let fates = slotted(slot);
        let slots = fates.chunk_by(|a, b| a.at == b.at);
        slots.map(|slot| slot[0].late().0).collect()
    };
    assert!(times("every: 10ms").iter().all(|time| *time == 10_000_000));
    let uniform = times("every: 10ms..30ms");
    let normal = times("every: 20ms, jitter: 5ms, distribution: normal");
    let n = [uniform.len() as f64, normal.len() as f64];
    assert!(n.iter().all(|n| *n > 2_000.0), "{n:?} slots");
    let uniform = distance(uniform, uniform_below(20e6, 10e6));
    assert!(uniform < critical(n[0]), "{uniform}");
    let normal = distance(normal, normal_below(20e6, 5e6));
    assert!(normal < critical(n[1]), "{normal}");
}
