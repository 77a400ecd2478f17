//! Writes that may still take effect after their clients have given up.

use raftq_common::clock::Deadline;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// A node may keep a request while it knows no leader: Nomad for 5 s, and Consul for 7 s.
const KEPT_MAX: Duration = Duration::from_secs(8);

/// Until when the writes of one run that have no known result are awaited.
#[derive(Clone, Debug, Default)]
pub(super) struct LateWrites(Arc<Mutex<Option<Deadline>>>);

impl LateWrites {
    /// A write has just ended without a known result.
    pub(super) fn expect_one(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Deadline::after(KEPT_MAX));
    }

    pub(super) fn may_come(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|it| !it.passed())
    }
}
