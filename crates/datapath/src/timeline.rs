//! Changes that take effect at their place among the copies of packets, which are read later.

use raftq_common::time::Nanos;
use std::collections::VecDeque;

/// The changes that wait for earlier copies, in the order of their times.
pub(super) struct Timeline<T>(VecDeque<(Nanos, T)>);

impl<T> Timeline<T> {
    pub(super) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(super) fn push(&mut self, at: Nanos, change: T) {
        self.0.push_back((at, change));
    }

    /// How far towards `until` copies may be read before the next change.
    pub(super) fn limit(&self, until: Nanos) -> Nanos {
        self.0.front().map_or(until, |(at, _)| until.min(*at))
    }

    /// The next change, if it is due when all copies up to this time are read.
    pub(super) fn pop(&mut self, read_until: Nanos) -> Option<T> {
        self.0.front().filter(|(at, _)| *at <= read_until)?;
        self.0.pop_front().map(|(_, change)| change)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_comes_after_all_earlier_copies_and_before_all_later_ones() {
        let mut changes = Timeline::new();
        changes.push(Nanos(20), "leaves");
        changes.push(Nanos(50), "returns");
        assert_eq!([10, 90].map(|until| changes.limit(Nanos(until))), [Nanos(10), Nanos(20)]);
        assert_eq!([19, 20, 20].map(|read| changes.pop(Nanos(read))), [None, Some("leaves"), None]);
        assert_eq!(changes.limit(Nanos(90)), Nanos(50));
        assert_eq!(changes.pop(Nanos(50)), Some("returns"));
        assert_eq!(changes.limit(Nanos(90)), Nanos(90));
    }
}
