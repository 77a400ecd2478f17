//! The random draws for one connection, link, rule, part or seed are independent of those for
//! another.

use super::{SEED, SIGMAS, draws};
use raftq::engine::random::{Draw, rule_key};
use raftq::packet::LinkId;

const N: u32 = 50_000;

/// Checks that two sequences of bits are independent: neither their bits nor their values
/// correlate.
fn assert_independent(what: &str, pairs: impl Iterator<Item = (u64, u64)>) {
    let (mut differ, mut product) = (0_u64, 0.0);
    let unit = |bits: u64| bits as f64 / 18_446_744_073_709_551_616.0 - 0.5;
    for (a, b) in pairs {
        differ += u64::from((a ^ b).count_ones());
        product += unit(a) * unit(b);
    }
    let n = f64::from(N);
    // Of 64 bits 32 differ, with a standard deviation of 4 per pair.
    let differ = differ as f64 / n;
    assert!((differ - 32.0).abs() < SIGMAS * 4.0 / n.sqrt(), "{what}: {differ} bits differ");
    // The correlation of two values, each with a variance of 1/12.
    let correlation = product / n * 12.0;
    assert!(correlation.abs() < SIGMAS / n.sqrt(), "{what}: {correlation}");
}

#[test]
fn draws_that_differ_in_anything_are_independent() {
    type Other = fn(Draw) -> Draw;
    let others: [(&str, Other); 9] = [
        ("the next connection", |d| Draw { connection: d.connection + 1, ..d }),
        ("a far connection", |d| Draw { connection: d.connection + (1 << 20), ..d }),
        ("the next link", |d| Draw { link: LinkId(d.link.0 + 1), ..d }),
        ("a far link", |d| Draw { link: LinkId(d.link.0 ^ 0x2100), ..d }),
        ("another rule", |d| Draw { rule: rule_key("statistics2"), ..d }),
        ("the next segment", |d| Draw { segment: d.segment + 1, ..d }),
        ("the next segment of the next connection", |d| Draw {
            segment: d.segment + 1,
            connection: d.connection + 1,
            ..d
        }),
        ("the next action", |d| d.of_action(3)),
        ("the rule's chance", |d| d.of_action(0)),
    ];
    for (what, other) in others {
        let pairs = draws(N).map(|draw| (draw.bits(SEED), other(draw).bits(SEED)));
        assert_independent(what, pairs);
    }
    for seed in [0, 6, 8, SEED << 32, !SEED] {
        let pairs = draws(N).map(|draw| (draw.bits(SEED), draw.bits(seed)));
        assert_independent("another seed", pairs);
    }
}

#[test]
fn the_draws_of_an_action_are_independent() {
    for (a, b) in (0..8).flat_map(|a| (0..a).map(move |b| (a, b))) {
        let pairs = draws(N).map(|draw| (draw.and(a).bits(SEED), draw.and(b).bits(SEED)));
        assert_independent("two parts", pairs);
    }
}
