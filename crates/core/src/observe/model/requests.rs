//! Which request a response answers.
//!
//! The decoder knows the [`Exchange`] of a message, if the protocol has calls, streams or ids. So a
//! call that fails without a response affects no other call. Within a stream, and on a connection
//! without exchanges, a response may answer any request since all were last answered.

use super::adopted_term;
use crate::observe::{Event, Seen};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Exchange, Group, Kind, Message, Quirks, Way};
use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use std::sync::Arc;

/// Limits of the connections, exchanges or links with open requests, and of the requests on each.
const FLOWS_MAX: usize = 4_096;
const OPEN_MAX: usize = 256;

/// So many acknowledgements in a row of which the request is unknown are more than a backlog.
const UNPAIRED_MAX: usize = 32;

/// A request.
#[derive(Clone, Debug)]
pub(in crate::observe) struct Request {
    /// Without its entries.
    pub seen: Arc<Seen>,
    /// The last index that it covers.
    pub end: Option<u64>,
    /// Its number among the messages of its [`Pairing`], from 1.
    pub id: u64,
}

/// The requests of one direction or exchange since all were last answered.
#[derive(Debug, Default)]
struct Open {
    requests: VecDeque<Request>,
    unanswered: usize,
    /// The acknowledgements since then that show neither their request nor an index.
    unpaired: usize,
    /// Whether there were too many to keep.
    is_full: bool,
    /// Whether it has the only request of its exchange.
    is_call: bool,
}

/// The requests of leaders whose responses come back on the same connection.
#[derive(Debug, Default)]
pub(in crate::observe) struct OpenRequests {
    by_exchange: Counted,
    by_connection: Counted,
}

/// Open requests by their connection, direction and exchange.
#[derive(Debug, Default)]
struct Counted {
    open: FxHashMap<(u64, Way, Option<u64>), Open>,
    /// Requests may be missing for connections that were opened before this time.
    since: Nanos,
    /// Whether a response has come without a request, so that counting proves nothing.
    has_unasked: bool,
    /// The directions that have reached [`UNPAIRED_MAX`], and were not answered whole after that.
    out_of_step: usize,
}

/// The last index that a leader's message covers.
pub(in crate::observe) fn end_of(seen: &Seen, quirks: Quirks) -> Option<u64> {
    let message = &seen.message;
    let previous = message.previous?.index;
    let last = seen.entries.last().filter(|_| seen.entries.len() == message.entries as usize);
    // In a log that begins at 0, the previous index 0 may stand for none.
    let is_unsure = !quirks.guarantees.log_begins_at_1 && previous == 0 && message.entries > 0;
    match (message.kind, last) {
        (Kind::Snapshot, _) => Some(previous),
        (_, Some(last)) => Some(last.at.index),
        _ => (!is_unsure).then(|| previous.saturating_add(message.entries.into())),
    }
}

impl OpenRequests {
    pub(in crate::observe) fn begin_again(&mut self, at: Nanos) {
        for counted in [&mut self.by_exchange, &mut self.by_connection] {
            counted.open.clear();
            counted.since = at;
        }
    }

    pub(in crate::observe) fn ask(&mut self, request: Request, quirks: Quirks) {
        if let exchange @ Some(_) = request.seen.message.exchange {
            self.by_exchange.ask(request.clone(), exchange, quirks);
        }
        self.by_connection.ask(request, None, quirks);
    }

    /// The requests of which a response answers one, the oldest first. Empty if they are unknown.
    pub(in crate::observe) fn answer(&mut self, seen: &Seen, quirks: Quirks) -> Vec<Request> {
        let Message { exchange, granted, index, .. } = seen.message;
        let needs_request =
            granted == Some(true) && (index.is_none() || !quirks.guarantees.index_is_match);
        let own = exchange.map(|it| self.by_exchange.answer(seen, Some(it), quirks, needs_request));
        // Responses may have a stream of their own.
        let own = own.filter(|own| !own.is_empty() || is_call(exchange));
        let other = self.by_connection.answer(seen, None, quirks, needs_request && own.is_none());
        own.unwrap_or(other)
    }

    /// Whether a request without a response has hidden what later responses acknowledge.
    pub(in crate::observe) const fn is_out_of_step(&self) -> bool {
        self.by_exchange.out_of_step + self.by_connection.out_of_step > 0
    }
}

fn is_call(exchange: Option<Exchange>) -> bool {
    exchange.is_some_and(|it| !it.is_shared)
}

impl Counted {
    /// Whether all open requests are known. A call needs no earlier message for that.
    fn follows(&self, seen: &Seen, exchange: Option<Exchange>, quirks: Quirks) -> bool {
        let counts = quirks.guarantees.responds_in_order
            || (quirks.guarantees.responds_on_connection && !self.has_unasked);
        is_call(exchange) || (counts && seen.opened.is_some_and(|opened| opened >= self.since))
    }

    /// Keeps only the later half of the calls. The earlier ones have probably failed.
    fn make_room(&mut self, at: Nanos) {
        let mut calls: Vec<_> = self.open.drain().filter(|(_, open)| open.is_call).collect();
        calls.sort_by_key(|(key, open)| (open.requests.front().map(|it| it.seen.at), key.2));
        self.open.extend(calls.into_iter().rev().take(FLOWS_MAX / 2));
        self.since = at;
    }

    fn ask(&mut self, request: Request, exchange: Option<Exchange>, quirks: Quirks) {
        let seen = &request.seen;
        if self.open.len() == FLOWS_MAX {
            self.make_room(seen.at);
        }
        if seen.message.kind.response().is_none() || !self.follows(seen, exchange, quirks) {
            return;
        }
        let key = (seen.flow, seen.way, exchange.map(|it| it.number));
        let open = self.open.entry(key).or_default();
        if is_call(exchange) {
            // An id may be used again long after its call has failed.
            *open = Open::default();
        }
        open.is_call = is_call(exchange);
        open.is_full |= open.requests.len() == OPEN_MAX;
        if open.is_full {
            open.requests = VecDeque::new();
        } else {
            open.requests.push_back(request);
        }
        open.unanswered += 1;
    }

    fn answer(
        &mut self,
        seen: &Seen,
        exchange: Option<Exchange>,
        quirks: Quirks,
        needs_request: bool,
    ) -> Vec<Request> {
        if !self.follows(seen, exchange, quirks) {
            return Vec::new();
        }
        let key = (seen.flow, seen.way.other(), exchange.map(|it| it.number));
        let Some(open) = self.open.get_mut(&key) else {
            self.has_unasked |= self.follows(seen, None, quirks);
            return Vec::new();
        };
        let requests: Vec<_> = if quirks.guarantees.responds_in_order {
            open.requests.pop_front().into_iter().collect()
        } else {
            open.requests.iter().cloned().collect()
        };
        open.unanswered -= 1;
        if open.unanswered == 0 {
            self.out_of_step -= usize::from(open.unpaired >= UNPAIRED_MAX);
            self.open.remove(&key);
        } else if needs_request && requests.len() != 1 {
            open.unpaired += 1;
            self.out_of_step += usize::from(open.unpaired == UNPAIRED_MAX);
        }
        requests
    }
}

/// Numbers all messages, and finds the request of a response: as the checks do, or else by its term
/// and index. Of requests that are alike it then takes the oldest, so no check relies on that.
#[derive(Debug, Default)]
pub(in crate::observe) struct Pairing {
    pub(super) quirks: Quirks,
    count: u64,
    by_connection: OpenRequests,
    by_link: FxHashMap<(Group, NodeId, NodeId, Kind), VecDeque<Request>>,
}

impl Pairing {
    pub(in crate::observe) fn new(quirks: Quirks) -> Self {
        Self { quirks, ..Self::default() }
    }

    /// The number of the last message.
    pub(in crate::observe) const fn count(&self) -> u64 {
        self.count
    }

    /// Takes in an event. Returns the request that it answers.
    pub(in crate::observe) fn see(&mut self, event: &Event) -> Option<Request> {
        self.count += u64::from(matches!(event, Event::Seen(_)));
        match event {
            Event::Seen(seen) if seen.message.kind.is_response() => return self.answer(seen),
            Event::Seen(seen) => self.ask(seen),
            Event::Missed { at, .. } => {
                self.by_connection.begin_again(*at);
                self.by_link.clear();
            }
            _ => {}
        }
        None
    }

    fn ask(&mut self, seen: &Seen) {
        let message = &seen.message;
        let Some(response) = message.kind.response() else { return };
        let (end, id) = (end_of(seen, self.quirks), self.count);
        let request = Request { seen: Arc::new(seen.without_entries()), end, id };
        if message.kind.is_leaders() {
            self.by_connection.ask(request.clone(), self.quirks);
        }
        // Heartbeats are all alike.
        if let Some((from, to)) = seen.from.zip(seen.to).filter(|_| message.previous.is_some()) {
            if self.by_link.len() == FLOWS_MAX {
                self.by_link.clear();
            }
            let open = self.by_link.entry((message.group, to, from, response)).or_default();
            open.drain(..open.len().saturating_sub(OPEN_MAX - 1));
            open.push_back(request);
        }
    }

    fn answer(&mut self, seen: &Seen) -> Option<Request> {
        let (message, quirks) = (&seen.message, self.quirks);
        let is_vote = matches!(message.kind, Kind::VoteResponse | Kind::PreVoteResponse);
        if !is_vote && let Ok([only]) = <[_; 1]>::try_from(self.by_connection.answer(seen, quirks))
        {
            return Some(only);
        }
        let open = self.by_link.get_mut(&(message.group, seen.from?, seen.to?, message.kind))?;
        let fits = |Request { seen: request, end, .. }: &Request| match message.granted {
            _ if is_vote => request.message.term == message.term,
            _ if !quirks.guarantees.index_is_match || message.index.is_none() => false,
            _ if adopted_term(&request.message) != adopted_term(message) => false,
            Some(false) => {
                let previous = request.message.previous.map(|it| it.index);
                quirks.guarantees.refusal_names_previous && previous == message.index
            }
            _ => *end == message.index,
        };
        let place = open.iter().position(fits)?;
        open.drain(..=place).next_back()
    }
}
