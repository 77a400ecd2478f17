//! Ctrl-Z: releases the cluster before raftq stops, and reports which rules missed their time.

use super::Control;
use super::selecting::Selecting;
use crate::results::gap::{Gap, Missing};
use crate::rules::table::{Rule, Window};
use crate::time::Nanos;
use raftq_common::{Error, clock};

impl Control<'_> {
    /// Releases the cluster, stops raftq, and puts the rules in again when it is continued.
    pub(super) fn stop(&mut self) -> Result<(), Error> {
        if self.attached.is_elsewhere() {
            self.status
                .warn("rules on other hosts cannot be paused with Ctrl-Z: end them by Ctrl-C");
            return Ok(());
        }
        let from = clock::now_ns().saturating_sub(self.attached.start);
        if !self.attached.step_aside()? {
            // The guardian has removed the rules, so the regular check ends the run.
            return Ok(());
        }
        self.status.warn("stopped: the cluster runs undisturbed until raftq is continued");
        self.signal_requests.stop_here().map_err(|e| Error::new(format!("cannot stop ({e})")))?;
        self.attached.come_back()?;
        self.selecting = Selecting::after(self.t());
        self.status.warn("continued: the rules are active again");
        self.note_pause(from, clock::now_ns().saturating_sub(self.attached.start));
        Ok(())
    }

    /// No message was read during the pause. If a rule was to be active, packets have passed it.
    fn note_pause(&mut self, from: Nanos, to: Nanos) {
        // The clock kept running, so a pending table has come into force.
        self.read_reports();
        let table = &self.attached.table;
        let missed = |window: &Window| window.activation(from).is_some_and(|(at, _)| at <= to);
        let active: Vec<&str> = self.status.active(table).collect();
        // Whether an event would have started a rule meanwhile is unknown: only active ones count.
        let missed = |rule: &&Rule| match rule.on {
            None => missed(&rule.window),
            Some(_) => active.contains(&rule.name.as_str()),
        };
        let missed: Vec<String> =
            table.rules.iter().filter(missed).map(|rule| format!("`{}`", rule.name)).collect();
        let what = if missed.is_empty() {
            "no rule was due then".to_owned()
        } else {
            format!("the result is undecided, since these rules were due: {}", missed.join(", "))
        };
        self.report_warnings();
        let (from, to) = (from.as_secs_f64(), to.as_secs_f64());
        let cause = format!(
            "raftq was stopped from {from:.3} s to {to:.3} s after the start, and the cluster ran \
             undisturbed: {what}"
        );
        let missing = if missed.is_empty() { Missing::Messages } else { Missing::Packets };
        self.end.gaps.push(Gap::new(missing, &cause, (from, to)));
        self.end.warnings.push(cause);
    }
}
