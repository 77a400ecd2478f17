//! The moves and pairs that the user has asked for.

use crate::calls::Calls;
use crate::moves::{self, openings};
use crate::pairs;
use raftq_common::Error;
use raftq_common::text::shown;

/// How moves and pairs are chosen.
#[derive(Debug, Default)]
pub struct MoveSelection {
    /// Only those whose names contain one of these are made; all if there is none.
    pub only: Vec<String>,
    /// Whether earlier choices are ignored.
    pub is_random: bool,
}

impl MoveSelection {
    /// An empty word, as after a last comma, selects nothing.
    #[must_use]
    pub fn new(mut only: Vec<String>, is_random: bool) -> Self {
        only.retain(|word| !word.trim().is_empty());
        Self { only, is_random }
    }

    pub(crate) fn includes(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|part| is_named(name, part))
    }

    /// Whether a hunt begins with its fixed episodes.
    pub(crate) fn has_openings(&self) -> bool {
        !self.is_random && self.only.is_empty()
    }

    /// Refuses words that are in the name of no move or pair.
    pub(crate) fn check(&self, calls: &Calls) -> Result<(), Error> {
        let moves = moves::all().into_iter().chain([openings::at_start()]);
        let (moves, pairs): (Vec<_>, _) =
            (moves.map(|one| one.name).collect(), pairs::names::all(calls));
        let is_known = |part| moves.iter().chain(&pairs).any(|name| is_named(name, part));
        self.only.iter().find(|part| !is_known(part)).map_or(Ok(()), |part| {
            let (part, names) = (shown(part), moves.join(", "));
            Err(Error::input(format!(
                "no move has `{part}` in its name; the moves are: {names}, and pairs such as \
                 `kill at a restart` (see docs/hunt-reference.md)"
            )))
        })
    }
}

pub(crate) fn is_named(name: &str, part: &str) -> bool {
    name.contains(&part.trim().to_lowercase())
}
