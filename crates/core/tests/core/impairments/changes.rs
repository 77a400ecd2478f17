//! Copies, damage, and reordering.

use super::measure::{critical, distance};
use super::{EACH, assert_chance, ms, play};
use raftq_common::time::Nanos;
use raftq_testkit_core::engine::lab::{Fate, Lab, checksum_is_right, tcp, udp};

fn hits(fates: &[Fate], hit: impl Fn(&Fate) -> bool) -> Vec<bool> {
    assert!(fates.iter().all(Fate::arrived), "nothing is lost");
    fates.iter().map(hit).collect()
}

#[test]
fn a_share_of_packets_is_copied() {
    for (p, rho) in [(0.1, 0.0), (0.4, 0.5)] {
        let (p100, rho100) = (p * 100.0, rho * 100.0);
        let rule = format!(
            "{{ from: n1, do: {{ duplicate: {{ chance: {p100}%, correlation: {rho100}%, \
             count: 3, delay: 2ms }} }} }}"
        );
        for fates in play(&rule, ms(1)) {
            assert_chance(&rule, &hits(&fates, |fate| !fate.copies.is_empty()), p, rho);
            for fate in fates.iter().filter(|fate| !fate.copies.is_empty()) {
                assert_eq!(fate.copies, [fate.at + ms(2); 3]);
            }
        }
    }
}

#[test]
fn copies_follow_a_packet_that_is_late_itself() {
    let rule = "{ from: n1, do: [{ delay: { by: 20ms, jitter: 5ms } }, { duplicate: 30% }] }";
    for fates in play(rule, ms(1)) {
        let copied = hits(&fates, |fate| !fate.copies.is_empty());
        assert_chance(rule, &copied, 0.3, 0.0);
        assert!(fates.iter().all(|fate| fate.copies.iter().all(|at| *at == fate.at)));
    }
}

/// Each bit of a payload is equally likely to be changed.
#[test]
fn a_share_of_packets_has_any_one_bit_changed() {
    let rule = "{ from: n1, do: { corrupt: { chance: 20%, correlation: 40% } } }";
    let clean = udp((1, 40_000), 2, 100);
    let head = usize::from(clean.view.header_len);
    let mut places = Vec::new();
    for fates in play(rule, ms(1)) {
        assert_chance(rule, &hits(&fates, |fate| fate.changed.is_some()), 0.2, 0.4);
        for bytes in fates.iter().filter_map(|fate| fate.changed.as_ref()) {
            let bits = bytes[head..].iter().zip(&clean.bytes[head..]).enumerate();
            let changed: Vec<(usize, u8)> =
                bits.map(|(i, (a, b))| (i, a ^ b)).filter(|(_, bits)| *bits != 0).collect();
            let [(byte, bits)] = changed[..] else { panic!("{changed:?}") };
            assert_eq!(bits.count_ones(), 1);
            places.push(byte as u64 * 8 + u64::from(bits.trailing_zeros()));
        }
    }
    let n = places.len() as f64;
    assert!(n > 15_000.0);
    assert!(distance(places, |bit| (bit / 800.0).clamp(0.0, 1.0)) < critical(n));
}

/// All given bytes are changed, and with a right checksum they reach the program.
#[test]
fn named_bytes_are_changed_and_checksums_fit_where_they_are_to() {
    for (checksum, right) in [("right", true), ("wrong", false)] {
        let rule = format!(
            "{{ from: n1, do: {{ corrupt: {{ chance: 50%, bytes: 10..14, \
             checksum: {checksum} }} }} }}"
        );
        let mut lab = Lab::of(&rule);
        let clean = tcp((1, 40_000), 2, "data", (1, 100));
        let head = usize::from(clean.view.header_len);
        lab.stream(EACH, ms(1), &clean);
        assert_chance(&rule, &hits(&lab.fates, |fate| fate.changed.is_some()), 0.5, 0.0);
        for bytes in lab.fates.iter().filter_map(|fate| fate.changed.as_ref()) {
            assert_eq!(checksum_is_right(bytes), right);
            let pairs = bytes[head..].iter().zip(&clean.bytes[head..]).enumerate();
            assert!(pairs.into_iter().all(|(i, (a, b))| (a != b) == (10..14).contains(&i)));
        }
    }
}

#[test]
fn a_share_of_packets_overtakes() {
    for (p, rho) in [(0.1, 0.0), (0.25, 0.5)] {
        let (p100, rho100) = (p * 100.0, rho * 100.0);
        let rule = format!(
            "{{ from: n1, do: [{{ delay: 10ms }}, {{ reorder: {{ chance: {p100}%, \
             correlation: {rho100}% }} }}] }}"
        );
        for fates in play(&rule, ms(1)) {
            assert_chance(&rule, &hits(&fates, |fate| fate.late() == Nanos::ZERO), p, rho);
            assert!(fates.iter().all(|fate| [Nanos::ZERO, ms(10)].contains(&fate.late())));
        }
    }
}

/// A connection that is opened again is a new one: the state of the old one is not used.
#[test]
fn a_reopened_connection_counts_from_zero() {
    let mut lab = Lab::of("{ from: n1, do: [{ delay: 10ms }, { reorder: { gap: 5 } }] }");
    let segment = |seq| tcp((1, 40_000), 2, "data", (seq, 1));
    for i in 0..4 {
        lab.send(ms(i), &segment(1 + i as u32));
    }
    lab.send(ms(50), &tcp((1, 40_000), 2, "syn", (70_000, 0)));
    for i in 0..9 {
        lab.send(ms(51 + i), &segment(70_001 + i as u32));
    }
    lab.run_until(ms(100));
    let first: Vec<usize> =
        (0..lab.fates.len()).filter(|i| lab.fates[*i].late() == Nanos::ZERO).collect();
    assert_eq!(first, [4 + 4, 4 + 9], "the fifth and the tenth of the new one");
}
