//! Chooses the revisions that clients watch from, read at and compact.

use crate::history::shape::Range;
use fastrand::Rng;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The most revisions that the final watch asks for.
const FINAL_MAX: u64 = 10_000;

/// Shared by the clients of a load.
#[derive(Debug, Default)]
pub(super) struct Revisions {
    /// The highest that was acknowledged.
    latest: AtomicU64,
    /// The highest that a client has tried to compact.
    compacted: AtomicU64,
}

impl Revisions {
    pub(super) fn saw(&self, revision: u64) {
        self.latest.fetch_max(revision, Relaxed);
    }

    /// The lowest that still exists.
    fn oldest(&self) -> u64 {
        self.compacted.load(Relaxed).max(1)
    }

    /// One of the last revisions.
    pub(super) fn recent(&self, rng: &mut Rng) -> u64 {
        self.latest.load(Relaxed).saturating_sub(rng.u64(0..50)).max(self.oldest())
    }

    pub(super) fn compact(&self, rng: &mut Rng) -> u64 {
        let revision = self.recent(rng);
        self.compacted.fetch_max(revision, Relaxed);
        revision
    }

    /// Most watches go on at `next`. Others start in the past, at a compaction, or in the future.
    pub(super) fn watch(&self, next: u64, rng: &mut Rng) -> Range {
        let from = match rng.u8(0..8) {
            0 => self.recent(rng),
            1 if self.oldest() > 1 => self.oldest(),
            2 => self.latest.load(Relaxed).saturating_add(1 << rng.u8(0..14)),
            _ => next.max(self.oldest()),
        };
        Range { from, until: None }
    }

    /// The watch that has to show the last acknowledged change.
    pub(super) fn last_watch(&self) -> Option<Range> {
        let latest = self.latest.load(Relaxed);
        let from =
            self.compacted.load(Relaxed).max(latest.saturating_sub(FINAL_MAX)).saturating_add(1);
        (from <= latest).then_some(Range { from, until: Some(latest) })
    }
}
