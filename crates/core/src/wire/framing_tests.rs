//! A framing with a scripted decoder: the bytes that it gets, and when it is informed of a loss.

use super::decoder::{Decoder, Emit, KEPT_MAX, Shared, Step, Way};
use super::framing::{Framing, Reading};
use super::stream::Piece;
use super::*;
use crate::time::Nanos;
use std::collections::VecDeque;

/// Returns the given steps; then takes everything.
#[derive(Debug, Default)]
struct ScriptedDecoder {
    steps: VecDeque<Step>,
    regains: VecDeque<Option<usize>>,
    seen: Vec<String>,
}

impl Decoder for ScriptedDecoder {
    fn step(&mut self, _: Way, bytes: &[u8], _: &mut Shared, _: Emit<'_>) -> Step {
        self.seen.push(String::from_utf8_lossy(bytes).into_owned());
        self.steps.pop_front().unwrap_or(Step::Took(bytes.len()))
    }

    fn lose(&mut self, _: Way) {
        self.seen.push("lose".to_owned());
    }

    fn regain(&mut self, _: Way, bytes: &[u8]) -> Option<usize> {
        self.seen.push(format!("regain {}", String::from_utf8_lossy(bytes)));
        self.regains.pop_front().flatten()
    }
}

/// The bytes that the decoder got, and the counts.
fn run(
    first: bool,
    steps: &[Step],
    regains: &[Option<usize>],
    pieces: &[Piece<'_>],
) -> (Vec<String>, Coverage) {
    let mut puppet = ScriptedDecoder { seen: Vec::new(), ..ScriptedDecoder::default() };
    puppet.steps.extend(steps);
    puppet.regains.extend(regains);
    let mut coverage = Coverage::default();
    let mut framing = Framing::default();
    let mut reading = Reading {
        at: Nanos::ZERO,
        way: Way::There,
        decoder: &mut puppet,
        known: &mut Shared::default(),
        coverage: &mut coverage,
        emit: &mut |_, _| (),
    };
    framing.begin((!first).then_some(Cause::Older), &mut reading);
    for piece in pieces {
        framing.take(*piece, &mut reading);
    }
    framing.count_lost(&mut coverage);
    (puppet.seen, coverage)
}

const fn bytes(text: &str) -> Piece<'_> {
    Piece::Bytes { bytes: text.as_bytes(), starts: true }
}

#[test]
fn what_is_not_enough_is_kept_and_shown_again_with_more() {
    let steps = [Step::Took(2), Step::Need(4), Step::Took(4)];
    let pieces = [bytes("aabb"), bytes("b"), bytes("bcc")];
    let (seen, coverage) = run(true, &steps, &[], &pieces);
    // As much as is kept is added at a time, even if less is missing.
    assert_eq!(seen, ["aabb", "bb", "bbbbcc", "cc"]);
    assert_eq!((coverage.read, coverage.unread, coverage.lost), (8, 0, 0));
}

#[test]
fn a_gap_loses_the_thread_once_and_segments_begin_again() {
    let rest = Piece::Bytes { bytes: b"cc", starts: false };
    let pieces =
        [bytes("aa"), Piece::Gap(3), Piece::Gap(1), rest, bytes("dd"), bytes("xee"), bytes("ff")];
    let (seen, coverage) = run(true, &[Step::Need(9)], &[None, Some(1)], &pieces);
    assert_eq!(seen, ["aa", "lose", "regain dd", "regain xee", "ee", "ff"]);
    // Not read: kept bytes, missing bytes, and bytes without a point to continue at.
    assert_eq!((coverage.read, coverage.unread), (4, 2 + 4 + 2 + 2 + 1));
    assert_eq!((coverage.lost, coverage.regained, coverage.lost_now), (1, 1, 0));
}

#[test]
fn a_decoder_that_joins_in_the_middle_knows_it() {
    let (seen, coverage) = run(false, &[], &[None], &[bytes("aa")]);
    assert_eq!(seen, ["lose", "regain aa"]);
    assert_eq!((coverage.lost, coverage.lost_now), (0, 1));
}

#[test]
fn a_gap_within_what_is_passed_over_loses_nothing_but_a_longer_one_does() {
    let (seen, coverage) =
        run(true, &[Step::Skip(9)], &[], &[bytes("aaa"), Piece::Gap(5), bytes("abb")]);
    assert_eq!(seen, ["aaa", "bb"]);
    assert_eq!((coverage.skipped, coverage.read, coverage.lost), (9, 2, 0));
    let (seen, coverage) = run(true, &[Step::Skip(9)], &[], &[bytes("aaa"), Piece::Gap(7)]);
    assert_eq!(seen, ["aaa", "lose"]);
    assert_eq!((coverage.skipped, coverage.unread), (3, 7));
}

#[test]
fn bytes_that_make_no_sense_and_broken_promises_lose_the_thread() {
    let broken = "its decoder does not keep its promise";
    for (step, why) in [
        (Step::Lost("nonsense"), "nonsense"),
        (Step::Took(0), broken),
        (Step::Took(4), broken),
        (Step::Need(3), broken),
        (Step::Need(KEPT_MAX + 1), broken),
        (Step::Skip(0), broken),
    ] {
        let (seen, coverage) = run(true, &[step], &[], &[bytes("aaa")]);
        assert_eq!(seen, ["aaa", "lose"], "{step:?}");
        assert_eq!(
            (coverage.last_lost, coverage.unread),
            (Some(Cause::Unreadable(why)), 3),
            "{step:?}"
        );
    }
}

#[test]
fn only_a_mismatch_of_plain_bytes_shows_another_protocol() {
    for (step, text, other_flows) in [
        (Step::Mismatch("TLS is only its first word"), "aaa", 1),
        (Step::Mismatch("nonsense"), "\x16\x03\x01", 0),
        (Step::Lost("a new cause"), "aaa", 0),
        (Step::Took(0), "aaa", 0),
    ] {
        let (mut all, (_, one)) = (Coverage::default(), run(true, &[step], &[], &[bytes(text)]));
        all.add_connection(&Coverage { whole_flows: 1, ..one });
        assert_eq!((all.other_flows, all.lost), (other_flows, 1 - other_flows), "{step:?}");
    }
}
