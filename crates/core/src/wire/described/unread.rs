//! Looks for what a path or a value that is not found may have been meant for.

use super::step::Step;
use super::value::{Format, Value};
use crate::wire::fit::{Claim, Excerpt, State, Tracker};
use std::cmp::Reverse;
use std::sync::OnceLock;

/// What a path or a value is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    /// Without it no message is read.
    Required,
    Anything,
    List,
    Number,
    /// A number that may be 0 in a whole run, and hides no violation if it is taken for 0.
    RareNumber,
    /// A condition that may be false in a whole run, and hides no violation if it is taken so.
    RareFlag,
}

/// The claim of a path or a value.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Probe {
    pub(super) claim: Claim,
    pub(super) wanted: Wanted,
    /// Set when all fields of its kind of message are compiled.
    pub(super) neighbours: OnceLock<Neighbours>,
}

/// What else is read of the same message.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Neighbours {
    /// The paths with the same root.
    pub(super) paths: Vec<Vec<Step>>,
    /// Replaces the probe's claim if another key has the same path. It is never found.
    pub(super) duplicate: Option<Claim>,
}

impl Probe {
    /// Follows a path, and notes whether it is there.
    #[inline]
    pub(super) fn follow(&self, root: Value<'_>, steps: &[Step], tracker: &Tracker) {
        let duplicate = self.neighbours.get().and_then(|it| it.duplicate.as_ref());
        let claim = duplicate.unwrap_or(&self.claim);
        if tracker.is_below(claim, State::Found)
            && let Some((state, instead)) = self.state(root, steps, duplicate.is_some())
        {
            tracker.raise(claim, state, instead.excerpt());
        }
    }

    /// `None` if this message says nothing about the path.
    fn state<'a>(
        &self,
        mut value: Value<'a>,
        steps: &[Step],
        is_duplicate: bool,
    ) -> Option<(State, Value<'a>)> {
        let last_key = steps.iter().rposition(|step| matches!(step, Step::Key(_)));
        for (depth, step) in steps.iter().enumerate() {
            let next = step.take(value);
            let is_missing = matches!(next, Value::Absent | Value::Default)
                || (is_duplicate && Some(depth) == last_key);
            match (value, step) {
                (Value::Null, _) => return None,
                _ if !is_missing => value = next,
                (Value::Cut(..), _) => return None,
                _ if self.wanted == Wanted::Required => return Some((State::Wrong, Value::Absent)),
                (Value::Nested(format, bytes), Step::Key(own)) if format.body(bytes).is_some() => {
                    let is_deep = Some(depth) < last_key;
                    return Some(self.unread(value, &steps[..depth], &own.text, is_deep));
                }
                // A variant of an enum has either fields or none.
                _ if self.paths().any(|other| other == &steps[..depth]) => return None,
                _ => return Some((State::Wrong, Value::Absent)),
            }
        }
        Some((State::Found, Value::Absent))
    }

    fn paths(&self) -> impl Iterator<Item = &[Step]> {
        self.neighbours.get().into_iter().flat_map(|it| &it.paths).map(Vec::as_slice)
    }

    /// The most suspicious field in a map, which is at `place`, that no path reads. Of several, the
    /// one whose key is most like the `missing` one.
    fn unread<'a>(
        &self,
        map: Value<'a>,
        place: &[Step],
        missing: &[u8],
        is_deep: bool,
    ) -> (State, Value<'a>) {
        let is_protobuf = matches!(map, Value::Nested(Format::Protobuf, _));
        let judge = |(key, value): (Value<'a>, Value<'a>)| {
            let reads = |other: &&[Step]| {
                let step = other.get(place.len());
                matches!(step, Some(Step::Key(own)) if key.is(&own.text, own.number))
                    && other.starts_with(place)
            };
            let below = place.len() + 1;
            match self.paths().filter(reads).min_by_key(|other| other.len()) {
                None => (self.suspicion(value, is_protobuf, is_deep), key),
                Some(other) if matches!(other.get(below), Some(Step::Key(_))) => {
                    self.unread(value, &other[..below], missing, false)
                }
                Some(_) => (State::Missing, key),
            }
        };
        let unread = map.children().map(judge).filter(|(state, _)| *state > State::Missing);
        let worst = unread.max_by_key(|(state, key)| {
            (*state, Reverse(key.bytes().map(|key| differences(missing, key))))
        });
        worst.unwrap_or((State::Missing, Value::Absent))
    }

    /// What follows if this value is not read. `is_deep`: the path would have gone on below it.
    fn suspicion(&self, value: Value<'_>, is_protobuf: bool, is_deep: bool) -> State {
        let has_fields = || match value {
            Value::Nested(Format::Protobuf, bytes) => {
                bytes.iter().any(|byte| !(b' '..=b'~').contains(byte))
                    && Format::Protobuf.body(bytes).is_some()
            }
            _ => matches!(value, Value::Nested(..)),
        };
        let has_number = || {
            value.integer().is_some()
                || ((is_deep || !is_protobuf) && !value.is_list() && has_fields())
        };
        match (self.wanted, value) {
            (_, Value::Null) => State::Missing,
            (_, Value::Number(0) | Value::Nested(_, [])) if is_protobuf => State::Missing,
            (Wanted::Required | Wanted::Anything, _)
            | (Wanted::RareFlag, Value::Bool(_) | Value::Text(b"true" | b"false")) => State::Wrong,
            (Wanted::List, _) if has_fields() => State::Wrong,
            (Wanted::Number, _) if has_number() => State::Wrong,
            (Wanted::RareNumber, _) if has_number() => State::Unsure,
            (Wanted::RareFlag, _) => State::Unsure,
            (Wanted::List | Wanted::Number | Wanted::RareNumber, _) => State::Missing,
        }
    }

    pub(super) fn matched(&self, tracker: &Tracker) {
        tracker.raise(&self.claim, State::Found, Excerpt::Nothing);
    }

    /// Notes that a message had a value which is neither this one nor another of the description.
    pub(super) fn unmatched(&self, written: &[u8], value: Value<'_>, tracker: &Tracker) {
        if !tracker.is_below(&self.claim, State::Wrong) {
            return;
        }
        let state = match self.wanted {
            _ if value.bytes().is_some_and(|own| is_misspelt(written, own)) => State::Wrong,
            Wanted::Required => State::Wrong,
            Wanted::RareFlag if tracker.varies(&self.claim, value.hash(0, 0)) => State::Unsure,
            Wanted::RareFlag => State::Missing,
            _ => State::Unmatched,
        };
        tracker.raise(&self.claim, state, value.excerpt());
    }
}

/// How many characters of two words are not in the other one.
fn differences(one: &[u8], other: &[u8]) -> usize {
    let missing = |from: &[u8], to: &[u8]| {
        from.iter().filter(|own| !to.iter().any(|it| it.eq_ignore_ascii_case(own))).count()
    };
    missing(one, other) + missing(other, one)
}

/// Whether two words differ only in case, in one character, or in the order of two.
fn is_misspelt(written: &[u8], seen: &[u8]) -> bool {
    let is_same = |(a, b): &(&u8, &u8)| a.eq_ignore_ascii_case(b);
    let start = written.iter().zip(seen).take_while(is_same).count();
    let (one, other) = (&written[start..], &seen[start..]);
    let end = one.iter().rev().zip(other.iter().rev()).take_while(is_same).count();
    match (&one[..one.len() - end], &other[..other.len() - end]) {
        ([], []) => true,
        _ if start + end < 3 => false,
        ([a, b], [c, d]) => (a, b) == (d, c),
        (one, other) => one.len().max(other.len()) == 1,
    }
}
