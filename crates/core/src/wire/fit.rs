//! Whether a description fits the messages: which of its paths and values were found.
//!
//! Each path and each value to compare with is a [`Claim`]. Encoders leave out what is 0, false or
//! empty, so a right path may never be found. But the field that a wrong path was meant for is in
//! the messages, and nothing reads it (`described/unread.rs`). That distinguishes the two.
//!
//! ```text
//! granted: { not: rejcet }   {"term":2}                 Missing: `reject` would read the same
//!                            {"term":2,"reject":true}   Wrong, unless a later message has `rejcet`
//! ```

use super::invariants::Invariants;
use super::message::Kind;
use raftq_common::number::to_usize;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::{Cursor, Write};

/// Limit of the paths and values of a description.
pub(super) const CLAIMS_MAX: usize = 2_048;

/// Limits: the different mismatches that are reported, the notes that wait, and the bytes of text
/// from the wire in one.
const MISMATCHES_MAX: usize = 32;
const WAITING_MAX: usize = 512;
const EXCERPT_MAX: usize = 120;

/// What is known about a claim. It only moves down this list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It was not found, and neither was anything that it could be meant for.
    Missing,
    /// Only other values were found. That matters if Raft must have sent such a message.
    Unmatched,
    /// It may be wrong in a way that invents a violation, but hides none.
    Unsure,
    /// It may be wrong in a way that hides a violation.
    Wrong,
    /// It was found.
    Found,
}

/// A path or a value that a description expects in messages.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Claim {
    /// Its number. Claims with the same subject have the same one.
    pub(super) id: usize,
    /// The sentence that says that it was not found.
    pub(super) subject: &'static str,
    pub(super) kind: Option<Kind>,
    pub(super) affects: Invariants,
}

/// The new state of a claim, or a message that does not fit the description.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fit {
    /// What is wrong, unless it is found. It identifies the claim.
    pub subject: String,
    /// Its state.
    pub state: State,
    /// The word of the kind of messages that it is about. Without one it is about all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The invariants that such messages seem to violate if it is wrong.
    pub affects: Invariants,
    /// The field or value that a message had instead.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub instead: String,
    /// The call or the kind of a message, if the description does not list it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub unlisted: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum About {
    Claim,
    Message,
    Call,
    Kind,
}

/// A key or a value from the wire, to be shown.
#[derive(Clone, Copy, Debug)]
pub(super) enum Excerpt<'a> {
    Nothing,
    Text(&'a [u8]),
    Number(i64),
}

/// A [`Fit`] that needs no allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note {
    about: About,
    subject: &'static str,
    state: State,
    kind: Option<Kind>,
    affects: Invariants,
    excerpt: ([u8; EXCERPT_MAX], usize),
}

impl Note {
    /// A message that does not fit. The value stands for `{}` in the reason.
    pub(super) fn mismatch(why: &'static str, value: Excerpt<'_>) -> Self {
        let mut text = Cursor::new([0; EXCERPT_MAX]);
        // What does not fit is left out.
        let _ = match value {
            Excerpt::Nothing => Ok(()),
            Excerpt::Text(bytes) => text.write_all(bytes),
            Excerpt::Number(number) => write!(text, "{number}"),
        };
        let (excerpt, affects) = ((*text.get_ref(), to_usize(text.position())), Invariants::NONE);
        Self {
            about: About::Message,
            subject: why,
            state: State::Wrong,
            kind: None,
            affects,
            excerpt,
        }
    }

    /// The same, if other messages of this kind may be read wrongly, too.
    pub(super) const fn affecting(self, kind: Kind, affects: Invariants) -> Self {
        Self { kind: Some(kind), affects, ..self }
    }

    /// The same, if it may only invent a violation.
    pub(super) const fn hiding_nothing(self) -> Self {
        Self { state: State::Unsure, ..self }
    }

    /// A field that the description lists under `guessed`.
    pub(super) fn guess(field: &str, affects: Invariants) -> Self {
        let why = "`{}` is a guess: compare it with the source, and remove it from `guessed`";
        Self { affects, ..Self::mismatch(why, Excerpt::Text(field.as_bytes())) }.hiding_nothing()
    }

    /// A path of HTTP or gRPC that the description does not list.
    pub(super) fn unlisted(path: &[u8]) -> Self {
        let why = "`calls` does not have `{}`: add it, as `other` if it is not Raft";
        Self { about: About::Call, ..Self::mismatch(why, Excerpt::Text(path)) }
    }

    /// A value of `kind` that the description does not list.
    pub(super) fn unnamed(value: Excerpt<'_>) -> Self {
        let why = "the description has no kind for `{}`: add it to `kind`, or `otherwise: other`";
        Self { about: About::Kind, ..Self::mismatch(why, value) }
    }

    /// With texts of its own.
    #[must_use]
    pub fn to_fit(&self) -> Fit {
        let excerpt = self.excerpt.0[..self.excerpt.1].escape_ascii().to_string();
        let is_unlisted = matches!(self.about, About::Call | About::Kind);
        let unlisted = if is_unlisted { excerpt.clone() } else { String::new() };
        let (subject, instead) = match self.about {
            About::Claim => (self.subject.to_owned(), excerpt),
            _ => (self.subject.replace("{}", &excerpt), String::new()),
        };
        let kind = self.kind.map(|kind| kind.word().to_owned());
        Fit { subject, state: self.state, kind, affects: self.affects, instead, unlisted }
    }
}

/// The states of all claims of one reader. The default has no room, and notes nothing.
#[derive(Debug, Default)]
pub struct Tracker {
    states: Vec<Cell<Option<State>>>,
    /// For a value: the hash of the first other one.
    others: Vec<Cell<Option<u64>>>,
    waiting: RefCell<VecDeque<Note>>,
    reported: Vec<Note>,
    has_overflowed: Cell<bool>,
}

impl Tracker {
    /// Reserves all memory.
    pub(super) fn reserved() -> Self {
        Self {
            states: vec![Cell::new(None); CLAIMS_MAX],
            others: vec![Cell::new(None); CLAIMS_MAX],
            waiting: RefCell::new(VecDeque::with_capacity(WAITING_MAX)),
            reported: Vec::with_capacity(MISMATCHES_MAX),
            has_overflowed: Cell::new(false),
        }
    }

    /// Whether a claim has not reached this state yet.
    #[inline]
    pub(super) fn is_below(&self, claim: &Claim, state: State) -> bool {
        self.states.get(claim.id).is_some_and(|own| own.get() < Some(state))
    }

    pub(super) fn raise(&self, claim: &Claim, state: State, instead: Excerpt<'_>) {
        if self.is_below(claim, state) {
            self.states[claim.id].set(Some(state));
            let Claim { subject, kind, affects, .. } = *claim;
            let note = Note::mismatch(subject, instead);
            self.note(&Note { about: About::Claim, state, kind, affects, ..note });
        }
    }

    /// Whether the hash of a value differs from the first one that was passed for this claim.
    pub(super) fn varies(&self, claim: &Claim, hash: u64) -> bool {
        let (Some(first), hash) = (self.others.get(claim.id), Some(hash)) else {
            return false;
        };
        first.set(first.get().or(hash));
        first.get() != hash
    }

    pub(super) fn note(&self, note: &Note) {
        let mut waiting = self.waiting.borrow_mut();
        if waiting.len() == waiting.capacity() {
            self.has_overflowed.set(true);
        } else if waiting.back() != Some(note) && !self.reported.contains(note) {
            waiting.push_back(*note);
        }
    }

    /// Whether something waits to be reported.
    #[inline]
    pub fn has_notes(&self) -> bool {
        !self.waiting.borrow().is_empty() || self.has_overflowed.get()
    }

    /// The next thing to report after a packet. Clients may call what they like, so unlisted calls
    /// count only between nodes.
    #[inline]
    pub fn next_note(&mut self, is_between_nodes: bool) -> Option<Note> {
        while let Some(note) = self.waiting.get_mut().pop_front() {
            match note.about {
                About::Claim => return Some(note),
                About::Call if !is_between_nodes => {}
                _ if self.reported.contains(&note) => {}
                _ if self.reported.len() < MISMATCHES_MAX => {
                    self.reported.push(note);
                    return Some(note);
                }
                // The result is undecided already, so only what refutes a violation matters.
                _ if note.affects != Invariants::NONE => return Some(note),
                _ => {}
            }
        }
        self.has_overflowed.take().then(|| Note {
            affects: Invariants::of(|_| true),
            ..Note::mismatch("too many mismatches at once", Excerpt::Nothing)
        })
    }
}
