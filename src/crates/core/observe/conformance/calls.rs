//! Which requests of a leader a response can answer, where it comes back on their connection.

use super::Sent;
use crate::observe::Seen;
use crate::time::Nanos;
use crate::wire::{Kind, Quirks};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;

/// Limits of the connections with open requests, and of the requests on each.
const FLOWS_MAX: usize = 4_096;
const OPEN_MAX: usize = 256;

/// A request of a leader.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) sent: Sent,
    /// The last index that it covers.
    pub(super) end: Option<u64>,
}

/// The requests of one direction since all were last answered.
#[derive(Debug, Default)]
struct Open {
    requests: VecDeque<Request>,
    unanswered: usize,
    /// Whether there were too many. The direction stays unknown.
    is_full: bool,
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    open: FxHashMap<(u64, usize), Open>,
    /// Requests may be missing for connections that were opened before this time.
    since: Nanos,
    /// Whether a response has come without a request, so that counting proves nothing.
    has_unasked: bool,
}

/// The last index that a leader's message covers.
pub(super) fn end_of(seen: &Seen, quirks: Quirks) -> Option<u64> {
    let message = &seen.message;
    let previous = message.previous?.index;
    let last = seen.entries.last().filter(|_| seen.entries.len() == message.entries as usize);
    // In a log that begins at 0, the previous index 0 may stand for none.
    let is_unsure = quirks.is_described && previous == 0 && message.entries > 0;
    match (message.kind, last) {
        (Kind::Snapshot, _) => Some(previous),
        (_, Some(last)) => Some(last.at.index),
        _ => (!is_unsure).then(|| previous.saturating_add(message.entries.into())),
    }
}

impl Calls {
    pub(super) fn begin_again(&mut self, at: Nanos) {
        self.open.clear();
        self.since = at;
    }

    fn follows(&self, sent: &Sent, quirks: Quirks) -> bool {
        (quirks.responds_in_order() || (quirks.is_described && !self.has_unasked))
            && sent.seen.opened.is_some_and(|opened| opened >= self.since)
    }

    pub(super) fn ask(&mut self, sent: &Sent, end: Option<u64>, quirks: Quirks) {
        if self.open.len() == FLOWS_MAX {
            self.begin_again(sent.seen.at);
        }
        if sent.seen.message.kind.response().is_none() || !self.follows(sent, quirks) {
            return;
        }
        let open = self.open.entry((sent.seen.flow, sent.seen.way.index())).or_default();
        open.is_full |= open.requests.len() == OPEN_MAX;
        if open.is_full {
            open.requests = VecDeque::new();
        } else {
            open.requests.push_back(Request { sent: sent.clone(), end });
            open.unanswered += 1;
        }
    }

    /// The requests of which a response answers one, the oldest first. Empty if they are unknown.
    pub(super) fn answer(&mut self, sent: &Sent, quirks: Quirks) -> Vec<Request> {
        if !self.follows(sent, quirks) {
            return Vec::new();
        }
        let key = (sent.seen.flow, sent.seen.way.other().index());
        let Some(open) = self.open.get_mut(&key) else {
            self.has_unasked = true;
            return Vec::new();
        };
        if open.is_full {
            return Vec::new();
        }
        let requests = if quirks.responds_in_order() {
            open.requests.pop_front().into_iter().collect()
        } else {
            open.requests.iter().cloned().collect()
        };
        open.unanswered -= 1;
        if open.unanswered == 0 {
            self.open.remove(&key);
        }
        requests
    }
}
