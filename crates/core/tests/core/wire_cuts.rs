//! The messages of a capture do not depend on how its bytes are split into segments, repeated and
//! reordered.

use proptest::prelude::*;
use raftq_core::wire::{Entry, Message};
use raftq_testkit_core::captures::recut::{Dice, recut};
use raftq_testkit_core::captures::{Decoded, all_names, capture, read};
use std::collections::BTreeMap;

type Direction = Vec<(Message, Vec<Entry>)>;

/// The messages of each direction of each connection, in order.
fn by_direction(decoded: Vec<Decoded>) -> BTreeMap<(u64, usize), Direction> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for Decoded { origin, message, entries, .. } in decoded {
        all.entry((origin.flow, origin.way.index())).or_default().push((message, entries));
    }
    all
}

fn check(name: &str, seed: u64) -> Result<(), TestCaseError> {
    let capture = capture(name);
    let (decoded, coverage) = read(&capture, &capture.segments);
    let segments = recut(&capture, &mut Dice(seed));
    let (again, coverage_again) = read(&capture, &segments);
    let (decoded, again) = (by_direction(decoded), by_direction(again));
    prop_assert_eq!(
        decoded.keys().collect::<Vec<_>>(),
        again.keys().collect::<Vec<_>>(),
        "{}",
        name
    );
    for (direction, messages) in &decoded {
        prop_assert_eq!(messages, &again[direction], "{} {:?}", name, direction);
    }
    prop_assert_eq!(coverage.messages, coverage_again.messages);
    prop_assert_eq!((coverage_again.lost, coverage.read), (0, coverage_again.read));
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn other_segments_give_the_same_messages(which: prop::sample::Index, seed: u64) {
        let names = all_names();
        check(&names[which.index(names.len())], seed)?;
    }
}

#[test]
fn every_capture_is_cut_otherwise_at_least_once() {
    for name in all_names() {
        check(&name, 7).unwrap_or_else(|e| panic!("{name}: {e}"));
        let capture = capture(&name);
        let segments = recut(&capture, &mut Dice(7));
        let same = capture.segments.iter().zip(&segments).filter(|(a, b)| a.payload == b.payload);
        let (same, all) = (same.count(), segments.len().max(capture.segments.len()));
        assert!(all > same + 10, "{name}: {same} of {all} segments are as they were");
    }
}
