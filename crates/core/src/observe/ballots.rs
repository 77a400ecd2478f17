//! Notices whether a described Raft grants votes with the term that the voter had before.
//!
//! Many set the term of a response before they adopt the candidate's. That is safe, but looks like
//! a second vote in the old term.

use super::Seen;
use crate::packet::NodeId;
use crate::wire::Kind;
use std::collections::VecDeque;

/// Limit of the requests that are remembered in a group.
const OPEN_MAX: usize = 256;

#[derive(Debug)]
struct Request {
    ends: [Option<NodeId>; 2],
    flow: u64,
    term: u64,
}

/// The vote requests of a group that have no response yet.
#[derive(Debug, Default)]
pub(super) struct Ballots {
    open: VecDeque<Request>,
    /// Whether a vote was granted in a lower term than each request that it can belong to.
    pub(super) has_old_terms: bool,
}

impl Ballots {
    pub(super) fn see(&mut self, seen: &Seen, term: u64) {
        match seen.message.kind {
            Kind::VoteRequest => {
                self.open.truncate(OPEN_MAX - 1);
                self.open.push_front(Request { ends: [seen.from, seen.to], flow: seen.flow, term });
            }
            Kind::VoteResponse => {
                let all =
                    self.open.iter().enumerate().filter(|it| it.1.ends == [seen.to, seen.from]);
                let likeliest = all.min_by_key(|(_, it)| (it.flow != seen.flow, it.term != term));
                let request = likeliest.map(|it| it.0).and_then(|i| self.open.remove(i));
                self.has_old_terms |=
                    seen.message.granted == Some(true) && request.is_some_and(|it| it.term > term);
            }
            _ => {}
        }
    }
}
