//! Whether the fields that a description reads as indexes stay within the logs.
//!
//! Even a wrong node commits and acknowledges only entries that exist. So a field that is mostly
//! beyond them is something else, such as a counter of messages.

use crate::wire::{Kind, Message};

/// A node may be ahead of the entries that raftq has seen, but not in so many more messages.
const BEYOND_MIN: i64 = 20;

#[derive(Debug, Default)]
pub(super) struct IndexRange {
    /// The highest index that a leader has shown to be in its log.
    log_end: u64,
    /// Whether an append had entries. A description may leave them out.
    has_entries: bool,
    /// By how many the values beyond `log_end` outnumber the others.
    commits_beyond: i64,
    acknowledgements_beyond: i64,
}

impl IndexRange {
    pub(super) fn read(&mut self, message: &Message) {
        if message.kind.is_leaders() {
            let end = message.previous.map(|at| at.index.saturating_add(message.entries.into()));
            self.log_end = self.log_end.max(end.unwrap_or(0));
            self.has_entries |= end.is_some() && message.entries > 0;
            self.commits_beyond += self.weight(message.commit);
        } else if message.kind == Kind::AppendResponse && message.granted != Some(false) {
            self.acknowledgements_beyond += self.weight(message.index);
        }
    }

    fn weight(&self, index: Option<u64>) -> i64 {
        // Some send the next index, or the length of a log that begins at 0.
        let highest = self.log_end.saturating_add(1);
        index.filter(|_| self.has_entries).map_or(0, |index| if index > highest { 1 } else { -1 })
    }

    /// Why a field is probably no index.
    pub(super) const fn doubt(&self) -> Option<&'static str> {
        if self.commits_beyond >= BEYOND_MIN {
            Some("most values of `commit` are beyond the last entry of any log: check its path")
        } else if self.acknowledgements_beyond >= BEYOND_MIN {
            Some("most indexes of `append_answer` are beyond the end of any log: check their path")
        } else {
            None
        }
    }
}
