//! Reads `guessed`: the fields that a proposal could not identify with certainty.

use super::Parser;
use crate::wire::fit::Note;
use crate::wire::{Invariant, Invariants};
use Invariant::{ElectionSafety, LeaderAppendOnly, LogMatching, OneVote, TermsHold};

/// Each word, with the invariants that are the same whatever is read for it.
const FIELDS: [(&str, &[Invariant]); 6] = [
    ("kind", &[]),
    ("term", &[]),
    ("granted", &[ElectionSafety, LogMatching, LeaderAppendOnly]),
    ("previous", &[ElectionSafety, OneVote]),
    ("entries", &[ElectionSafety, OneVote]),
    ("commit", &[ElectionSafety, OneVote, TermsHold, LogMatching, LeaderAppendOnly]),
];

impl Parser<'_> {
    /// The notes that turn violations into suspicions, if they may rest on these fields.
    pub(super) fn guesses(&mut self) -> Vec<Note> {
        let listed = self.listed("guessed", &FIELDS.map(|(word, _)| word));
        let guessed = FIELDS.into_iter().filter(|(word, _)| listed.contains(word));
        let note = |(word, spared): (&str, &[Invariant])| {
            Note::guess(word, Invariants::of(|name| spared.iter().all(|it| it.word() != name)))
        };
        guessed.map(note).collect()
    }
}
