//! One client: when it calls, what it records, and how it continues after failures.
//!
//! The first client starts at the first node, the second client at the second node, and so on.

use super::counts::Tally;
use super::plan::{Shared, Sticky, nanos};
use crate::clock::now;
use crate::history::{Event, Kind};
use crate::number::to_u32;
use crate::system::Session;
use crate::workloads::{Call, Choices, Generator, Outcome};
use raftq_core::rules::table::steps::LoadChange;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::thread::park_timeout;
use std::time::Duration;

/// The pause before a client without a rate tries the next node. A refused call takes no time, so
/// without a pause the client would loop over nodes that are down.
const REST: Duration = Duration::from_millis(10);

/// The longest pause of a client that backs off.
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// How often a client looks whether a pause is over.
const PAUSED: Duration = Duration::from_millis(5);

/// The calls of each client in a burst, and how long it waits for each.
const BURST_CALLS: u32 = 32;
const BURST_TIMEOUT: Duration = Duration::from_millis(20);

/// After this many successes a client of [`Sticky::Half`] tries the next node.
const SPREAD: u64 = 50;

/// One client.
pub(super) struct Client<'s> {
    shared: &'s Shared,
    generator: Box<dyn Generator>,
    choices: Choices<'s>,
    number: u64,
    process: u64,
    node: usize,
    successes: u64,
    /// Whether it has tried the node of another client since its last success.
    was_sent: bool,
    /// The number of the latest burst that it has seen, and its calls that are left of it.
    burst: (u64, u32),
    session: Option<Box<dyn Session>>,
    tally: Tally,
}

impl<'s> Client<'s> {
    pub(super) fn new(shared: &'s Shared, i: usize) -> Self {
        let plan = &shared.plan;
        let mix = if plan.mix.is_empty() { plan.workload.description().mix } else { &plan.mix };
        let mut choices = Choices::new(mix, &shared.keys, &plan.settings, plan.seed, i as u64);
        choices.observes = i >= plan.clients;
        Self {
            shared,
            generator: plan.workload.generator(),
            choices,
            number: i as u64,
            process: i as u64,
            node: i % plan.nodes.len().max(1),
            successes: 0,
            was_sent: false,
            burst: (0, 0),
            session: None,
            tally: Tally::new(),
        }
    }

    /// Makes calls until the load stops.
    pub(super) fn run(mut self) {
        let plan = &self.shared.plan;
        let period = plan.rate.map(|rate| Duration::from_secs(1) * to_u32(plan.clients) / rate);
        // The first operations of the clients are spread over one period.
        let share = to_u32(self.process).min(to_u32(plan.clients));
        let mut due = now() + period.map_or(Duration::ZERO, |p| p * share / to_u32(plan.clients));
        let mut backoff = Duration::ZERO;
        while self.wait_until(due) {
            let call = self.generator.call(&mut self.choices);
            let answered = self.one(&call);
            if self.burst.1 > 0 {
                self.burst.1 -= 1;
                due = now();
                continue;
            }
            backoff = if plan.backs_off && !answered {
                (2 * backoff).clamp(REST, BACKOFF_MAX)
            } else {
                Duration::ZERO
            };
            // The operation of an observer may have ended at once, even if it is answered.
            let answered = answered && !self.choices.observes;
            let rested = now() + plan.think.max(backoff);
            due = match period {
                // A client that is late continues from now, and does not catch up on missed calls.
                Some(period) => (due + period).max(now().saturating_sub(period)).max(rested),
                None if answered => rested,
                None => rested.max(now() + REST),
            };
        }
        let mut sum = self.shared.tally.lock().unwrap_or_else(PoisonError::into_inner);
        sum.add(self.tally);
    }

    /// Sleeps until `due` and during a pause, and returns false if the load stops. Stopping wakes
    /// the client: a thousand clients that check periodically would slow down other threads.
    fn wait_until(&mut self, due: Duration) -> bool {
        loop {
            if self.shared.stop.load(Ordering::Relaxed) {
                return false;
            }
            let left = due.saturating_sub(now());
            if !left.is_zero() {
                park_timeout(left);
            } else if !self.follow_gate() {
                park_timeout(PAUSED);
            } else {
                return true;
            }
        }
    }

    /// Adapts to the change of the load. Returns whether it may make a call.
    fn follow_gate(&mut self) -> bool {
        let (change, bursts) = self.shared.plan.gate.current();
        let observes = self.choices.observes;
        if change != Some(LoadChange::Burst) || observes {
            self.burst.1 = 0;
        } else if self.burst.0 != bursts {
            self.burst = (bursts, BURST_CALLS);
        }
        let may_call = match change {
            Some(LoadChange::Pause) => false,
            _ if observes => true,
            Some(LoadChange::Reads) => self.choices.restrict(Some(true)),
            Some(LoadChange::Writes) => self.choices.restrict(Some(false)),
            Some(LoadChange::Burst) | None => self.choices.restrict(None),
        };
        if let Some(change) = change.filter(|_| may_call && !observes) {
            self.shared.plan.gate.follow(change);
        }
        may_call
    }

    /// Makes one operation and records it. Returns whether it was answered.
    fn one(&mut self, call: &Call) -> bool {
        let shared = self.shared;
        let plan = &shared.plan;
        if self.session.is_none() {
            match (shared.sessions)(self.node) {
                Ok(session) => self.session = Some(session),
                Err(why) => self.tally.error(&why.to_string(), 1),
            }
        }
        let Some(mut session) = self.session.take() else {
            self.move_on(false);
            return false;
        };
        let begin = now();
        let line = Event {
            t: nanos(begin.saturating_sub(plan.epoch)),
            process: self.process,
            client: (self.process != self.number).then_some(self.number),
            kind: Kind::Invoke,
            f: call.f,
            key: Some(call.key.clone()),
            value: call.value.clone(),
            done: true,
            is_final: false,
            node: plan.nodes.get(self.node).cloned(),
            error: None,
            promise: None,
        };
        self.record(line.clone());
        let observes = self.choices.observes;
        let usual = if self.burst.1 > 0 { plan.timeout.min(BURST_TIMEOUT) } else { plan.timeout };
        let limit = if observes { plan.observers().1 } else { usual };
        let outcome = plan.workload.perform(&mut *session, call, limit);
        let end = now();
        self.session = Some(session);
        if self.tally.call(call.f, &outcome, (!observes).then(|| end.saturating_sub(begin))) {
            shared.answered.fetch_add(1, Ordering::Relaxed);
        }
        let Outcome { kind, value, done, error, promise } = outcome;
        if kind == Kind::Ok {
            self.generator.answered(&shared.keys, call, &value, done);
        } else if kind == Kind::Fail {
            shared.keys.give_back(&call.key);
        }
        let t = nanos(end.saturating_sub(plan.epoch));
        self.record(Event { t, kind, value, done, error, promise, ..line });
        if kind == Kind::Info {
            // The operation may still take effect, so the client continues under a new process
            // number.
            self.process = shared.processes.fetch_add(1, Ordering::Relaxed);
        }
        if kind != Kind::Ok || observes {
            self.move_on(!observes && end.saturating_sub(begin) >= limit * 9 / 10);
        } else if plan.sticky == Sticky::Half {
            plan.serving.store(self.node, Ordering::Relaxed);
            (self.successes, self.was_sent) = (self.successes + 1, false);
            // Where every node takes calls, the clients would otherwise gather at one.
            if self.successes.is_multiple_of(SPREAD) {
                self.move_on(false);
            }
        }
        kind == Kind::Ok
    }

    fn record(&self, line: Event) {
        if !self.shared.recorder.put(line) {
            self.shared.unrecorded.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Closes the connection, and chooses the node of the next call.
    fn move_on(&mut self, has_timed_out: bool) {
        self.session = None;
        let plan = &self.shared.plan;
        let serving = plan.serving.load(Ordering::Relaxed);
        self.node = match plan.sticky {
            Sticky::All => self.node,
            _ if has_timed_out && self.burst.1 > 0 => self.node,
            Sticky::Half if has_timed_out && self.number.is_multiple_of(2) => self.node,
            Sticky::Half if serving != self.node && !self.choices.observes && !self.was_sent => {
                self.was_sent = true;
                self.node = serving;
                return;
            }
            Sticky::Half | Sticky::None => (self.node + 1) % plan.nodes.len().max(1),
        };
    }
}
