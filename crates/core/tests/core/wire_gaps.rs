//! If reading starts in the middle, or segments are lost, the messages that are still read are
//! correct: in each direction they are a part, in order, of those of the whole capture. Only what a
//! message takes from others may be unknown: terms, members and positions that etcd's appends
//! inherit, and the subject of a response of hashicorp/raft or NATS if its request was lost.

use proptest::prelude::*;
use raftq_core::packet::Endpoint;
use raftq_core::wire::{Group, Kind, Message};
use raftq_testkit_core::captures::recut::Dice;
use raftq_testkit_core::captures::{Capture, Captured, Decoded, all_names, capture, read};
use std::collections::HashMap;

/// Whether a message that was read with less information matches this one.
fn is_part_of(decoded: &Decoded, whole: &Decoded) -> bool {
    let (less, full) = (&decoded.message, &whole.message);
    let asked = less.kind != Kind::Other && less.group != Group::UNKNOWN;
    let unknown = |less: &Message| Message {
        kind: if asked { full.kind } else { less.kind },
        group: if asked { full.group } else { less.group },
        term: less.term.and(full.term),
        from: less.from.and(full.from),
        to: less.to.and(full.to),
        previous: less.previous.and(full.previous),
        index: if asked { full.index } else { less.index.and(full.index) },
        // The requests of HTTP are numbered as they are read.
        exchange: full.exchange.and(less.exchange),
        ..*full
    };
    *less == unknown(less) && decoded.entries == whole.entries
}

/// Checks the part of a capture that was kept. Returns how many messages were read, and how many
/// the whole capture has.
fn check(capture: &Capture, kept: &[Captured]) -> Result<[usize; 2], TestCaseError> {
    let (all, _) = read(capture, &capture.segments);
    let (decoded, coverage) = read(capture, kept);
    let mut whole: HashMap<(Endpoint, Endpoint), std::slice::Iter<'_, &Decoded>> = HashMap::new();
    let mut by_ends: HashMap<_, Vec<&Decoded>> = HashMap::new();
    for decoded in &all {
        by_ends.entry((decoded.origin.src, decoded.origin.dst)).or_default().push(decoded);
    }
    for (ends, decoded) in &by_ends {
        whole.insert(*ends, decoded.iter());
    }
    for one in &decoded {
        let rest = whole.get_mut(&(one.origin.src, one.origin.dst));
        let found = rest.is_some_and(|rest| rest.any(|whole| is_part_of(one, whole)));
        prop_assert!(found, "{}: reported, but not sent: {one:?}", capture.name);
    }
    prop_assert_eq!(coverage.all_messages() as usize, decoded.len());
    Ok([decoded.len(), all.len()])
}

/// A capture from a random start, with one in `one_in` segments lost or cut short.
fn thinned(capture: &Capture, dice: &mut Dice, one_in: u64) -> Vec<Captured> {
    let start = dice.roll(capture.segments.len() as u64 / 2) as usize;
    let mut kept = Vec::new();
    for segment in &capture.segments[start..] {
        match dice.roll(one_in * 2) {
            0 | 1 if !segment.payload.is_empty() => {
                let len = segment.payload.len() as u64;
                let mut cut = segment.clone();
                cut.payload.truncate(dice.roll(len) as usize);
                cut.whole = false;
                // Half of them are lost completely.
                kept.extend((dice.roll(2) == 0).then_some(cut));
            }
            _ => kept.push(segment.clone()),
        }
    }
    kept
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn reported_messages_are_correct(which: prop::sample::Index, seed: u64, one_in in 2..100_u64) {
        let names = all_names();
        let capture = capture(&names[which.index(names.len())]);
        check(&capture, &thinned(&capture, &mut Dice(seed), one_in))?;
    }
}

#[test]
fn little_is_lost_where_little_is_missing() {
    for name in all_names() {
        let capture = capture(&name);
        let kept = thinned(&capture, &mut Dice(3), 40);
        let share = kept.len() as f64 / capture.segments.len() as f64;
        let [decoded, all] = check(&capture, &kept).unwrap_or_else(|e| panic!("{name}: {e}"));
        // Captures that include the start of their connections can hardly be read from the middle.
        let least = if name.contains("startup") { 0.0 } else { share * 0.6 };
        assert!(
            decoded as f64 >= all as f64 * least,
            "{name}: {decoded} of {all}, {share:.2} kept"
        );
    }
}
