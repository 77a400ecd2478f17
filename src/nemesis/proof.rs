//! Each fault has to act, at about its time, and for about as long as its rule says.

use super::{Disturb, Scheduled, UnderWay};
use crate::results::obligations::Declared;
use crate::rules::Table;
use crate::time::Nanos;

/// The faults from the `first` on that have to be done. One of a packet or a step is declared when
/// it begins: until then its rule or its step is the obligation.
pub(super) fn declared(table: &Table, first: usize) -> impl Iterator<Item = Declared> {
    let faults = table.faults.iter().enumerate().skip(first).filter(|(i, _)| {
        let UnderWay { by_packet, of_step, is_waived, .. } = UnderWay::new(table, *i);
        !(by_packet || of_step || is_waived)
    });
    faults.map(|(_, fault)| Declared::Fault(fault.name.clone()))
}

impl Disturb<'_> {
    /// The table that [`Disturb::work`] has returned comes into force at `t`. The rules that were
    /// bound for it last from then.
    pub fn bound_at(&mut self, t: Nanos, table: &mut Table) {
        for i in std::mem::take(&mut self.bound) {
            let (rule, what) = (&mut table.rules[i], Scheduled::Rule(i));
            rule.window.at = t;
            if !rule.optional {
                self.obligations.declare(Declared::Fault(rule.name.clone()));
            }
            self.check_window(t, what);
            self.observe(what, Ok(()));
            self.schedule.in_force(what, t);
        }
    }

    /// The jobs of a fault are about to be ordered.
    pub(super) fn began(&mut self, t: Nanos, i: usize, has_no_nodes: bool) {
        if !self.under_way[i].is_waived {
            self.obligations.declare(Declared::Fault(self.faults[i].name.clone()));
        }
        if has_no_nodes {
            self.observe(Scheduled::Fault(i), Err("had no nodes".into()));
        }
        self.check_window(t, Scheduled::Fault(i));
    }

    /// Records it if `what` takes effect at `t`, when it should be over.
    pub(super) fn check_window(&mut self, t: Nanos, what: Scheduled) {
        if let Some(late) = self.schedule.missed_by(what, t) {
            let why = format!("missed its window: it began {:.1} s late", late.as_secs_f64());
            self.observe(what, Err(why));
        }
    }

    /// Records what began so late that the end of the run at `t` cuts it short.
    pub(super) fn note_cut_short(&mut self, t: Nanos) {
        for i in 0..self.faults.len() {
            if self.is_being_done(i) {
                self.schedule.in_force(Scheduled::Fault(i), t);
            }
        }
        for (what, had, length) in self.schedule.cut_short(t) {
            let [had, length] = [had, length].map(Nanos::as_secs_f64);
            let why =
                format!("was in force for {had:.1} s of its {length:.1} s when the run ended");
            self.observe(what, Err(why));
        }
    }

    /// Turns what is open at the end of the run into gaps.
    pub(super) fn close_obligations(&mut self, t: Nanos) {
        for i in 0..self.faults.len() {
            let (what, is_ordered) = (Scheduled::Fault(i), self.under_way[i].awaits_silence);
            if is_ordered {
                self.began(t, i, false);
            }
            if is_ordered || !self.schedule.has_started(what) {
                let is_waiting = self.waiting.contains(&what);
                let why = if is_waiting { "no leader was known" } else { "its time did not come" };
                self.observe(what, Err(format!("was never done: {why}")));
            }
        }
        self.failures
            .extend(std::mem::take(&mut self.obligations).into_gaps((0.0, t.as_secs_f64())));
    }

    /// An error is the rest of a sentence that begins with the name.
    pub(super) fn observe(&mut self, what: Scheduled, seen: Result<(), String>) {
        let name = match what {
            Scheduled::Rule(i) => &self.rules[i],
            Scheduled::Fault(i) => &self.faults[i].name,
        };
        let seen = seen.map_err(|why| format!("`{name}` {why}"));
        self.obligations.observe(&Declared::Fault(name.clone()), seen);
    }
}
