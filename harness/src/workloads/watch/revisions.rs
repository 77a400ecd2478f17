//! Chooses the revisions that clients watch from, read at and compact.

use fastrand::Rng;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The most revisions that the final watch asks for.
const FINAL_MAX: u64 = 10_000;

/// One event of a watch: a revision, a key, and its new value, which is null if it was removed.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(super) struct Change(pub(super) u64, pub(super) String, pub(super) Value);

/// The revisions that a watch asks for.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Range {
    /// The first one.
    pub(super) from: u64,
    /// One that the watch waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<u64>,
}

/// Shared by the clients of a load.
#[derive(Debug, Default)]
pub(crate) struct Revisions {
    /// The highest that was acknowledged.
    latest: AtomicU64,
    /// The highest that a client has tried to compact.
    compacted: AtomicU64,
}

impl Revisions {
    pub(crate) fn saw(&self, revision: u64) {
        self.latest.fetch_max(revision, Relaxed);
    }

    /// The lowest that still exists.
    fn oldest(&self) -> u64 {
        self.compacted.load(Relaxed).max(1)
    }

    /// One of the last revisions.
    pub(crate) fn recent(&self, rng: &mut Rng) -> u64 {
        self.latest.load(Relaxed).saturating_sub(rng.u64(0..50)).max(self.oldest())
    }

    pub(crate) fn compact(&self, rng: &mut Rng) -> u64 {
        let revision = self.recent(rng);
        self.compacted.fetch_max(revision, Relaxed);
        revision
    }

    /// Most watches go on at `next`. Others start in the past, at a compaction, or in the future.
    pub(crate) fn watch(&self, next: u64, rng: &mut Rng) -> Range {
        let from = match rng.u8(0..8) {
            0 => self.recent(rng),
            1 if self.oldest() > 1 => self.oldest(),
            2 => self.latest.load(Relaxed).saturating_add(1 << rng.u8(0..14)),
            _ => next.max(self.oldest()),
        };
        Range { from, until: None }
    }

    /// The watch that has to show the last acknowledged change.
    pub(crate) fn last_watch(&self) -> Option<Range> {
        let latest = self.latest.load(Relaxed);
        let from =
            self.compacted.load(Relaxed).max(latest.saturating_sub(FINAL_MAX)).saturating_add(1);
        (from <= latest).then_some(Range { from, until: Some(latest) })
    }
}
