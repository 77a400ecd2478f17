//! Whether the field that a description calls `last_index` is the end of a log.
//!
//! With another index there, such as the match index, a correct node sends the same bytes as one
//! that truncates its log. So the field has to show what it is, before it accuses a node.

/// So many different values have to be a place at which the leader continues.
const RISES_MIN: u8 = 4;

/// What the acknowledgements of one kind have shown about that field.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
pub(super) struct LastIndexes {
    /// A value was before the end of its append, or beyond all that the leader has sent.
    pub(super) differs_from_match: bool,
    /// One has reached the end of what was sent, so they do not count from another origin.
    reaches_end: bool,
    /// One was an entry that no leader had committed, so they are no commit indexes.
    precedes_commit: bool,
    /// One was before the entry that its append follows.
    lags: bool,
    rises: u8,
    highest: u64,
}

/// Where the requests are that an acknowledgement may answer.
#[derive(Clone, Copy)]
pub(super) struct Sending {
    /// The previous index of the leader's latest append, and the end of all that it has sent.
    pub(super) previous: u64,
    pub(super) end: u64,
    /// The highest commit index of any leader.
    pub(super) commit: u64,
    /// If the requests are known: their lowest previous index, and their lowest end if all have
    /// entries.
    pub(super) least_previous: Option<u64>,
    pub(super) least_end: Option<u64>,
}

impl LastIndexes {
    pub(super) fn read(&mut self, index: u64, sending: Sending) {
        let Sending { previous, end, commit, least_previous, least_end } = sending;
        // Some send the next index, or their commit index if an append is behind that.
        let is_beyond = index > end.saturating_add(1).max(commit);
        self.differs_from_match |= is_beyond || (index > 0 && Some(index) < least_end);
        self.reaches_end |= (1..=index).contains(&end);
        self.precedes_commit |= index > commit && index <= end;
        self.lags |= Some(index) < least_previous;
        if index > self.highest && [previous, end].contains(&index) {
            (self.rises, self.highest) = (self.rises.saturating_add(1), index);
        }
    }

    pub(super) const fn is_believed(self) -> bool {
        let follows_log = self.reaches_end && !self.lags && self.rises >= RISES_MIN;
        follows_log && self.differs_from_match && self.precedes_commit
    }
}
