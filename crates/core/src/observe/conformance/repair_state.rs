//! The requests and refusals by which the log of a restarted follower is repaired.

use crate::observe::Seen;
use std::collections::VecDeque;
use std::sync::Arc;

/// Limit of the requests that are kept for a node. The oldest is forgotten first.
const REQUESTS_MAX: usize = 256;

/// What has happened since the last acknowledgement of a node.
#[derive(Debug, Default)]
pub(super) struct Repair {
    /// The requests of leaders that were delivered to it.
    pub(super) requests: VecDeque<Arc<Seen>>,
    pub(super) forgotten: usize,
    /// Its last refusal after a restart, and their number.
    pub(super) refusal: Option<Arc<Seen>>,
    pub(super) refusals: usize,
    /// Whether a leader has gone back in its log after such a refusal.
    pub(super) has_gone_back: bool,
}

impl Repair {
    pub(super) fn deliver(&mut self, request: &Arc<Seen>) {
        if self.requests.len() == REQUESTS_MAX {
            self.requests.pop_front();
            self.forgotten += 1;
        }
        self.requests.push_back(Arc::clone(request));
    }
}
