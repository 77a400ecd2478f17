//! The controller: decides when each rule starts and ends, and whether it did what its file says.
//! It is a state machine that reads no clock and does no I/O. All times are on the rules' clock.
//!
//! ```text
//!  time, reports, results of jobs,  +------------+   tables, silences, jobs,
//!  requests, signals -------------> | Controller | -------------------------> replies, events
//!                      `Input`      +------------+          `Effect`
//! ```
//!
//! All state of a rule is in its [`Record`]: what the file says (`spec.rs`), its switch, and its
//! activations (`activation.rs`). `docs/life-cycle.md` describes the behaviour, and
//! `tests/simulation/` compares it with that page.
//!
//! | changes the records | |
//! | --- | --- |
//! | `schedule.rs` | starts and ends what is due; `binding.rs` finds the nodes |
//! | `packets.rs` | follows what the engine reports of rules on packets |
//! | `faults.rs`, `jobs.rs` | isolates nodes, injects faults, and undoes them |
//! | `overlap.rs` | keeps a node down or paused until its last fault ends |
//! | `requests.rs` | switches, adds and removes rules; `replies.rs` confirms that |
//! | `load.rs` | applies the difference to another file, which `matching.rs` finds |
//! | `steps/` | takes the steps |
//! | `winding_down.rs` | undoes all faults for the end of the run, or for Ctrl-Z |
//!
//! | reads the records | |
//! | --- | --- |
//! | `table.rs` | the table for the engine |
//! | `deadline.rs` | when the rules are over |
//! | `gaps.rs` | what was planned and not done |
//! | `view.rs` | the state of each rule, for people |

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod activation;
pub mod binding;
mod deadline;
mod facts;
mod faults;
mod gaps;
pub mod job;
mod jobs;
mod load;
mod matching;
mod messages;
mod overlap;
mod packets;
pub mod phases;
pub mod quorum;
mod record;
mod replies;
mod requests;
mod schedule;
mod spec;
mod steps;
mod table;
mod view;
mod winding_down;

pub use deadline::{EVIDENCE_MAX, end_of};
pub use messages::{
    Confirmation, Effect, Ending, Input, Leader, Mode, Observed, Reach, Refusal, Request, Setup,
};
pub use record::Record;
pub use view::{Healing, RuleState};

use job::Job;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::rules::table::binding::Draws;
use raftq_results::event::Happened;
use raftq_results::facts::Fact;
use raftq_results::gap::Gap;
use record::{Records, RuleId};
use std::sync::Arc;
use winding_down::Phase;

/// How long a run waits for an event, a packet or a leader.
const WAITING_MAX: Nanos = Nanos::from_secs(30);

/// An activation may always come into force this late, however short it is.
const LATE_MAX: Nanos = Nanos::from_secs(2);

/// The rules of one run.
pub struct Controller {
    setup: Setup,
    /// The last file without its rules and faults.
    file: Arc<Table>,
    records: Records,
    tables: table::Tables,
    steps: steps::Sequence,
    phase: Phase,
    observed: Observed,
    /// The random groups whose nodes were picked.
    draws: Draws,
    /// The jobs that are under way.
    jobs: Vec<Job>,
    /// The requests that wait for their reply.
    pending: Vec<replies::Pending>,
    /// The calls that remove a rule, until that has had time to act.
    removing: Vec<(u64, RuleId)>,
    /// The gaps that belong to no single rule.
    run_gaps: Vec<Gap>,
    /// Whether an undo has failed, so that no further fault may begin.
    is_halted: bool,
    /// The time of the current input.
    t: Nanos,
    effects: Vec<Effect>,
}

impl Controller {
    /// No rule has started yet. The engine has to start with [`Controller::table_in_force`].
    #[must_use]
    pub fn new(table: &Table, setup: Setup) -> Self {
        let mut records = Records::default();
        records.listed = spec::all_of(table).into_iter().map(|it| records.create(it)).collect();
        let file = Arc::new(table::without_rules(table));
        Self {
            setup,
            tables: table::Tables::new(&file, &records),
            steps: steps::Sequence::new(&file, &records),
            file,
            records,
            phase: Phase::Running,
            observed: Observed::default(),
            draws: Draws::default(),
            jobs: Vec::new(),
            pending: Vec::new(),
            removing: Vec::new(),
            run_gaps: Vec::new(),
            is_halted: false,
            t: Nanos::ZERO,
            effects: Vec::new(),
        }
    }

    /// Takes one input at `t`, and returns what has to be done, in this order. [`Input::Timer`] has
    /// to follow each batch of other inputs.
    #[must_use]
    pub fn handle(&mut self, t: Nanos, input: Input<'_>) -> Vec<Effect> {
        self.t = t;
        match input {
            Input::Timer => self.advance(),
            Input::Observed(observed, counters) => {
                self.observed = observed;
                self.read_counts(counters);
            }
            Input::Edge(edge) => self.edge(edge),
            Input::Adopted { at, active, former } => self.adopted(at, active, former),
            Input::Silenced(silenced) => self.silenced(&silenced),
            Input::SilenceOver(fault, node, at) => self.silence_over(fault, node, at),
            Input::Reached(reached) => match reached.needs {
                Some(groups) => self.pick_groups(groups),
                None => self.steps.reached(reached),
            },
            Input::HeldAt(node) => self.steps.held_node = Some(node),
            Input::EventAt(node) => self.steps.event_at(node),
            Input::Violated => self.stop_steps("an invariant is violated"),
            Input::JobDone { job, result, loss } => self.job_done(&job, result, loss),
            Input::Healed(result) => self.steps.healed(result),
            Input::Request(call, request) => self.request(call, request),
            Input::Extend(rule, until) => self.extend(rule, until),
            Input::Suspend => self.suspend(),
            Input::Resume => self.resume(),
            Input::End(ending) => self.end_run(ending),
            Input::Close => self.close_run(),
        }
        std::mem::take(&mut self.effects)
    }

    /// When [`Input::Timer`] is needed at the latest, unless other inputs come.
    #[must_use]
    pub fn poll_at(&self) -> Option<Nanos> {
        let steps = self.steps.poll_at(self.t).filter(|_| self.is_running());
        let end = self.planned_end().filter(|end| *end > self.t);
        [self.next_due(), steps, end].into_iter().flatten().min()
    }

    /// Whether rules may start, and requests are taken.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.phase == Phase::Running && !self.is_halted
    }

    fn advance(&mut self) {
        self.remove_proven();
        if self.is_running() {
            self.follow_schedule();
            self.take_steps();
        }
        self.send_table();
        self.send_replies();
    }

    /// Reports an event of a rule.
    fn note(&mut self, t: Nanos, id: RuleId, what: &str, nodes: Vec<String>, fact: Option<Fact>) {
        let happened = Happened::rule(t, self.records[id].name(), what).with(fact);
        self.effects.push(Effect::Event(Happened { nodes, ..happened }));
    }

    /// Reports an event of a rule that is only for people.
    fn remark(&mut self, id: RuleId, what: &str) {
        self.note(self.t, id, what, Vec::new(), None);
    }
}

/// The table with which the engine starts, for a caller that attaches before the rules begin.
#[must_use]
pub fn first_table(table: &Table) -> Arc<Table> {
    Arc::clone(Controller::new(table, Setup::RECORDING).table_in_force())
}
