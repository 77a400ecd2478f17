//! Reads messages while no rule applies: before the nodes of an experiment start, and from the end
//! of its rules until its final reads are over.

use super::Attached;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_datapath::copies::Copies;
use raftq_datapath::mailbox::{Order, Report};
use raftq_kernel::poll;

/// How long before the start of the rules' clock other hosts get the order.
const AHEAD: Nanos = Nanos::from_millis(150);

impl Attached {
    /// Lets all packets pass, and reads their messages, whose times count from `origin`. A later
    /// call corrects that time.
    pub fn observe_from(&mut self, origin: Nanos) -> Result<(), Error> {
        if let Some(watcher) = &self.watcher {
            watcher.origin().read_from(origin);
        }
        // Other hosts get their orders when they attach.
        if std::mem::replace(&mut self.start, origin) == Nanos::ZERO && !self.is_elsewhere() {
            self.release()?;
            self.copies.iter().for_each(Copies::observe);
        }
        Ok(())
    }

    /// Starts the rules' clock now, after [`Attached::observe_from`].
    pub fn start_rules(&mut self) -> Result<(), Error> {
        if !self.is_elsewhere() {
            return self.start_rules_after(None);
        }
        let start = clock::now_ns() + AHEAD;
        self.set_start(start);
        self.order(Order::StartAfter(self.lead))?;
        poll::pause(start.saturating_sub(clock::now_ns()));
        Ok(())
    }

    /// Starts the rules' clock on this host: now, or at a time after [`Attached::observe_from`]
    /// that has just passed.
    pub fn start_rules_after(&mut self, lead: Option<Nanos>) -> Result<(), Error> {
        self.start_clock_with(|attached| {
            attached.set_start(lead.map_or_else(clock::now_ns, |lead| attached.start + lead));
            Some(attached.start)
        })
    }

    fn set_start(&mut self, start: Nanos) {
        (self.lead, self.start) = (start.saturating_sub(self.start), start);
        if let Some(watcher) = &self.watcher {
            watcher.origin().set_lead(self.lead);
        }
    }

    /// Ends all rules and releases held packets, but goes on reading messages. Returns when that
    /// happened.
    pub fn lift_rules(&mut self) -> Result<Nanos, Error> {
        self.release().inspect(|at| self.stop_counting(*at))
    }

    /// Packets that arrive after the end of the rules do not count, also if they are not queued.
    pub fn stop_counting(&self, at: Nanos) {
        self.copies.iter().for_each(|copies| copies.lift_rules(at));
    }

    fn release(&mut self) -> Result<Nanos, Error> {
        self.order(Order::Observe)?;
        match self.await_report(|report| matches!(report, Report::Drained(_)))? {
            Report::Drained(at) => Ok(at),
            _ => unreachable!("only Drained was waited for"),
        }
    }
}
