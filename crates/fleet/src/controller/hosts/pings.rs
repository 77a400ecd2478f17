//! What the responses to pings show: the clock of each host, messages that it has missed, and
//! whether it is still there.

use super::Agents;
use crate::clock_offset::Exchange;
use crate::counters::Counted;
use crate::messages::{Pong, RequestBody};
use raftq_common::time::Nanos;
use raftq_datapath::mailbox::Report;

/// A clock that has drifted less than this is not corrected.
const DRIFT_MIN: Nanos = Nanos(200_000);

impl Agents {
    pub(super) fn pong(&mut self, i: usize, pong: Pong, came: Nanos) {
        let host = &mut self.hosts[i];
        if host.link.is_lost() {
            // Only its responses were lost, so it still has its rules.
            return host.link.send(RequestBody::Leave);
        }
        host.offsets.add(&Exchange { here: (pong.sent, came), there: pong.came });
        if pong.started == Nanos::ZERO || !host.is_attached() {
            return;
        }
        if pong.said > host.said {
            host.link.send(RequestBody::Repeat(host.said));
        } else {
            host.heard = came;
        }
        if pong.orders < self.sent.count() {
            self.missed = Some(self.missed.map_or(pong.orders, |first| first.min(pong.orders)));
        }
        if pong.started != host.started() {
            host.starts.insert(pong.came, pong.started);
        }
        if let Some(offset) = host.offsets.at(came) {
            let right = offset.there(self.wiring.origin);
            if Nanos(right.0.abs_diff(pong.started.0)) > DRIFT_MIN.max(Nanos(offset.error.0 / 4)) {
                host.link.send(RequestBody::Start(right));
            }
        }
    }

    /// Repeats missed orders, notices lost hosts, and renews the error of the clocks.
    pub(super) fn look(&mut self, now: Nanos) {
        match self.missed.take().map(|first| self.sent.since(first)) {
            None => {}
            Some(Some(orders)) => orders.iter().for_each(|order| self.send_all(order)),
            Some(None) => {
                (0..self.hosts.len()).for_each(|i| self.lose(i, "too many orders were lost"));
            }
        }
        let mut worst = Nanos::ZERO;
        for i in 0..self.hosts.len() {
            let host = &mut self.hosts[i];
            let Some(offset) = host.offsets.at(now).filter(|_| host.is_attached()) else {
                continue;
            };
            let drift = offset.there(self.wiring.origin).0.abs_diff(host.started().0);
            let error = offset.error + Nanos(drift);
            (worst, host.clock_error) = (worst.max(error), host.clock_error.max(error));
            let silent = now.saturating_sub(host.heard);
            if silent > self.wiring.timeout {
                let seconds = silent.as_secs_f64();
                self.lose(i, &format!("out of reach for {seconds:.1} s, and removes its rules"));
            }
        }
        self.wiring.live.lock().clock_error = worst;
        if let Some(messages) = &mut self.wiring.messages {
            // Two hosts may be wrong in opposite directions.
            messages.trust(worst + worst);
        }
    }

    /// Goes on without a host. The result is undecided from then on.
    pub(super) fn lose(&mut self, i: usize, why: &str) {
        let t = self.t().as_secs_f64();
        let host = &mut self.hosts[i];
        let what = format!("{t:.1} s after the start {} was lost: {why}", host.link.host);
        if host.link.lost.set(what.clone()).is_err() {
            return;
        }
        host.counted.values_mut().for_each(Counted::forget_held);
        if let Some(messages) = &mut self.wiring.messages {
            messages.lose(i);
        }
        let heard = self.hosts[i].heard.saturating_sub(self.wiring.start);
        self.report(Report::Lost(heard, what));
        let all = self.rules.lose(i);
        self.report_edges(all);
        self.report_finished();
    }
}
