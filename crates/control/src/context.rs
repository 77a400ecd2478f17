//! What every part of the main thread needs: the attached cluster, the rules' clock, and a place to
//! report events, warnings and gaps.

use super::environment::Environment;
use super::event_log::{EventLog, of_raftq};
use super::status::Status;
use super::{CHECK_EVERY, Run};
use raftq_attach::attached::Attached;
use raftq_attach::outcome::Circumstances;
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_datapath::monitor::counts::Tally;
use raftq_nemesis::Happened;
use raftq_nemesis::host::Judge;
use raftq_results::gap::{Gap, Missing};
use std::sync::Arc;

/// The most gaps that regular checks record. One is enough for the verdict.
const GAPS_MAX: usize = 200;

pub(super) struct Context<'a> {
    pub(super) run: &'a Run<'a>,
    pub(super) environment: &'a dyn Environment,
    pub(super) attached: Attached,
    pub(super) status: Status,
    pub(super) events: EventLog,
    /// How many of the warnings of `attached` were printed.
    printed: usize,
    /// Warnings that appear only in the result.
    unprinted: Vec<String>,
    gaps: Vec<Gap>,
}

impl<'a> Context<'a> {
    pub(super) fn new(
        run: &'a Run<'a>,
        environment: &'a dyn Environment,
        attached: Attached,
        status: Status,
    ) -> Self {
        let (events, unprinted, gaps) = Default::default();
        Self { run, environment, attached, status, events, printed: 0, unprinted, gaps }
    }

    /// The time on the rules' clock.
    pub(super) fn t(&self) -> Nanos {
        clock::now_ns().saturating_sub(self.attached.start)
    }

    /// Whether that clock runs.
    pub(super) fn has_started(&self) -> bool {
        self.t() > Nanos::ZERO && self.attached.start > Nanos::ZERO
    }

    pub(super) fn name(&self, node: NodeId) -> &str {
        &self.attached.table.nodes[usize::from(node.0)].name
    }

    /// The clients of an experiment, if there are any.
    pub(super) fn judge(&self) -> Option<Arc<dyn Judge>> {
        self.run.host.as_ref()?.host.judge()
    }

    /// Whether the wire is watched for messages, and none was read so far.
    pub(super) fn has_no_messages(&self) -> bool {
        let is_empty = |tally: &Tally| tally.missed() == 0 && tally.kinds().all(|(_, n)| n == 0);
        self.attached.tally().is_some_and(is_empty)
    }

    /// Prints a line with its time, and records nothing.
    pub(super) fn say(&mut self, t: Nanos, what: &str) {
        self.status.step(&format!("{:8.3}s  {what}", t.as_secs_f64()));
    }

    /// Passes an event to the record and to all observers, and prints nothing.
    pub(super) fn record(&mut self, happened: &Happened) {
        self.events.note(happened);
        self.run.failovers.inspect(|watch| watch.see(happened));
        if let Some(record) = self.run.record {
            if let Some(live) = &self.attached.elsewhere {
                record.set_clock_error(live.lock().clock_error);
            }
            record.note(happened);
            self.attached.note_event();
        }
        if let Some(on_event) = self.run.on_event {
            on_event(happened);
        }
    }

    /// Prints and records an event of a rule.
    pub(super) fn report(&mut self, happened: &Happened) {
        self.say(happened.t, &happened.to_string());
        self.record(happened);
    }

    /// Prints and records an event of raftq itself.
    pub(super) fn note(&mut self, what: &str) {
        let t = self.t();
        self.say(t, what);
        self.record(&of_raftq(t, what));
    }

    /// Prints a warning at once, and adds it to the result.
    pub(super) fn warn(&mut self, warning: String) {
        self.attached.warnings.push(warning);
        self.print_warnings();
    }

    /// Prints the warnings that were not printed yet.
    pub(super) fn print_warnings(&mut self) {
        let t = self.t();
        for warning in &self.attached.warnings[self.printed..] {
            self.status.warn(warning);
            if let Some(controller) = self.run.controller {
                controller.warn(warning);
            }
            self.events.warn(t, warning);
        }
        self.printed = self.attached.warnings.len();
    }

    /// Warns that packets may have bypassed the rules, and records the gap.
    pub(super) fn passed_unseen(&mut self, what: String) {
        self.warn_of_gap(Missing::Packets, what);
    }

    /// Warns of a gap that began since the last regular check, and records it.
    pub(super) fn warn_of_gap(&mut self, missing: Missing, cause: String) {
        self.warn_of_gap_since(self.t().saturating_sub(CHECK_EVERY), missing, cause);
    }

    /// The same for one that began at this time.
    pub(super) fn warn_of_gap_since(&mut self, from: Nanos, missing: Missing, cause: String) {
        let span = (from.as_secs_f64(), self.t().as_secs_f64());
        if self.gaps.len() < GAPS_MAX || self.gaps.iter().all(|gap| gap.missing != missing) {
            self.gaps.push(Gap::new(missing, &cause, span));
        }
        self.warn(cause);
    }

    /// Records gaps, each with a warning that appears only in the result.
    pub(super) fn add_gaps(&mut self, gaps: impl IntoIterator<Item = Gap>) {
        for gap in gaps {
            // These were printed as events.
            let is_new = !matches!(gap.missing, Missing::Steps | Missing::Commits);
            self.unprinted.extend(is_new.then(|| gap.cause.clone()));
            self.gaps.push(gap);
        }
    }

    pub(super) fn gaps(&self) -> &[Gap] {
        &self.gaps
    }

    /// Moves the warnings and gaps into the result.
    pub(super) fn add_to(&mut self, result: &mut Circumstances) {
        result.printed = self.printed;
        result.warnings.append(&mut self.unprinted);
        result.gaps.append(&mut self.gaps);
    }
}
