//! What steps wait for, and what follows if it does not come.

use super::Sequence;
use crate::activation::End;
use crate::{Controller, Effect, WAITING_MAX};
use raftq_common::time::Nanos;
use raftq_core::engine::{Edge, Reached};
use raftq_core::rules::Table;
use raftq_core::rules::table::Event::DiskHeld;
use raftq_core::rules::table::affected::Links;
use raftq_core::rules::table::steps::{Act, Step, Wait};
use raftq_core::rules::table::{NodeBits, ProcessAction};
use raftq_results::event::Happened;
use raftq_results::facts::Fact;

/// How often conditions are checked that send no event.
pub(super) const POLL: Nanos = Nanos::from_millis(4);

/// The same for a commit, which the probe notices only every 50 ms.
const COMMIT_POLL: Nanos = Nanos::from_millis(12);

/// The same for a node that exits.
pub(super) const EXIT_POLL: Nanos = Nanos::from_millis(100);

/// If the time of a hunt is over after a wait that took longer, the remaining steps are left out.
const LONG_WAIT: Nanos = Nanos::from_secs(5);

/// A step that waits.
pub(super) struct Waiting {
    /// Its index; `None` for the healing after the last one.
    step: Option<usize>,
    wait: Wait,
    since: Nanos,
    until: Nanos,
    /// The nodes from which a packet is awaited.
    senders: NodeBits,
    /// When a packet has ended it, with its sender and its receiver.
    reached: Option<(Nanos, [NodeBits; 2])>,
    /// Since when its rules are known to apply. An earlier write may have passed before them.
    in_force_at: Option<Nanos>,
    healed: Option<Result<(), String>>,
}

impl Waiting {
    fn new(t: Nanos, step: Option<usize>, wait: Wait, limit: Nanos) -> Self {
        let (reached, in_force_at, healed) = (None, None, None);
        Self { step, wait, since: t, until: t + limit, senders: 0, reached, in_force_at, healed }
    }

    pub(super) fn for_healing(t: Nanos) -> Self {
        Self::new(t, None, Wait::Healed, Nanos::MAX)
    }

    /// When to look again. Packets and events are inputs of their own.
    pub(super) fn poll_at(&self, t: Nanos) -> Nanos {
        match (&self.wait, self.in_force_at) {
            (Wait::Packet(..) | Wait::Event(..), _) | (Wait::Time, Some(_)) => self.until,
            (Wait::Commit { .. }, Some(_)) => self.until.min(t + COMMIT_POLL),
            _ => t + POLL,
        }
    }

    /// Lets its time count from `t`, when its rules are in force.
    fn count_from(&mut self, t: Nanos) {
        self.until = t + self.until.saturating_sub(self.since);
        (self.since, self.in_force_at) = (t, Some(t));
    }

    fn word(&self) -> &'static str {
        match self.wait {
            Wait::Time => "time",
            Wait::Packet(..) => "message",
            Wait::Event(_, event) => event.word(),
            Wait::Commit { .. } => "commit",
            Wait::Done => "done",
            Wait::Compared => "comparison",
            Wait::Healed => "heal",
        }
    }
}

impl Sequence {
    /// A packet has reached a breakpoint.
    pub(crate) fn reached(&mut self, reached: Reached) {
        let (from, to) = reached.link.ends(self.file.nodes.len());
        if let Some(waiting) = &mut self.waiting
            && matches!(waiting.wait, Wait::Packet(rule, _) if rule == usize::from(reached.rule))
        {
            waiting.reached = Some((reached.at, [1 << from.0, 1 << to.0]));
        }
    }

    /// An event may have activated a breakpoint. That counts even if no packet reaches it.
    pub(crate) fn activated(&mut self, edge: Edge) {
        if let Some(waiting) = self.waiting.as_mut().filter(|_| edge.active)
            && let Wait::Event(rule, event) = waiting.wait
            && rule == usize::from(edge.rule)
        {
            let sender = match event {
                DiskHeld => self.held_node,
                _ => self.event_node.filter(|_| !event.is_of_harness()),
            };
            waiting.reached = Some((edge.at, [sender.map_or(0, |node| 1 << node.0), 0]));
        }
    }

    pub(crate) fn healed(&mut self, result: Result<(), String>) {
        if let Some(waiting) = &mut self.waiting {
            waiting.healed = Some(result);
        }
    }
}

impl Controller {
    /// If a step waits for a commit: the time from which a write has to have been sent.
    #[must_use]
    pub fn awaits_commit(&self) -> Option<Nanos> {
        self.steps.waiting.as_ref().filter(|it| matches!(it.wait, Wait::Commit { .. }))?.in_force_at
    }

    pub(super) fn begin_waiting(&mut self, index: usize, step: &Step) {
        let Some(wait) = step.wait.clone() else { return };
        let (mut limit, mut senders) = (step.within.unwrap_or(WAITING_MAX), 0);
        match &wait {
            Wait::Packet(rule, sides) => {
                let links = sides.links(&self.steps.bindings(step, u64::MAX));
                limit = if links.is_empty() { Nanos::ZERO } else { limit };
                let ends = links.iter().map(|link| link.ends(self.file.nodes.len()));
                senders = ends.fold(0, |all, (from, _)| all | 1 << from.0);
                self.begin_rule(*rule, links, None);
            }
            &Wait::Event(rule, event) => {
                self.begin_rule(
                    rule,
                    Links::all(self.file.nodes.len()).iter().collect(),
                    Some(event),
                );
            }
            // They have limits of their own.
            Wait::Healed | Wait::Compared => limit = Nanos::MAX,
            Wait::Time | Wait::Done | Wait::Commit { .. } => {}
        }
        self.steps.last_wait = Some(index);
        self.steps.waiting =
            Some(Waiting { senders, ..Waiting::new(self.t, Some(index), wait, limit) });
    }

    /// Whether no step waits any more. Ends the one that has waited long enough.
    pub(super) fn has_waited(&mut self, file: &Table) -> bool {
        let Some(mut waiting) = self.steps.waiting.take() else { return true };
        let Some(came) = self.has_come(&mut waiting, file) else {
            self.steps.waiting = Some(waiting);
            return false;
        };
        let (t, ends) = waiting.reached.unwrap_or((self.t, [0; 2]));
        if let Wait::Packet(rule, _) | Wait::Event(rule, _) = waiting.wait {
            self.end_where(self.steps.rules[rule], End::Completed, |_| true);
            self.steps.named[..2].copy_from_slice(&ends);
        }
        let Some(index) = waiting.step else { return true };
        self.end_step(index, file);
        let t = t.max(waiting.since);
        let (step, took) = (&file.steps.all[index], t.saturating_sub(waiting.since));
        let [from, to] = ends.map(|it| file.names(it).concat());
        let (word, seconds) = (waiting.word(), took.as_secs_f64());
        let what = match (&waiting.wait, came) {
            (Wait::Time, _) => format!("over after {seconds:.3} s"),
            (Wait::Healed, true) => format!("healed after {seconds:.3} s"),
            (Wait::Healed, false) => format!("not yet healed after {seconds:.3} s"),
            (Wait::Compared, _) => format!("compared for {seconds:.3} s"),
            (Wait::Done, true) => format!("done after {seconds:.3} s"),
            (Wait::Done, false) => format!("not yet done after {seconds:.3} s"),
            (Wait::Packet(..), true) => format!("a packet {from}>{to} came after {seconds:.3} s"),
            (_, true) => format!("{word} came after {seconds:.3} s"),
            (_, false) => format!("no {word} within {seconds:.3} s"),
        };
        let is_expected = waiting.wait == Wait::Commit { is_expected: true };
        let expected = is_expected && !self.steps.is_stopped;
        let fact = Fact::Waited { what: word.into(), took_ns: took.0, came, expected };
        let nodes = [from, to].into_iter().filter(|name| !name.is_empty()).collect();
        let happened = Happened::rule(t, &step.name, &what).with(Some(fact));
        self.effects.push(Effect::Event(Happened { nodes, ..happened }));
        // A hunt's series of crashes at file points has many short waits.
        let is_in_series = step.act.is_some() && matches!(waiting.wait, Wait::Event(_, DiskHeld));
        if self.observed.is_out_of_time
            && (waiting.wait == Wait::Healed || took > LONG_WAIT || is_in_series)
        {
            self.steps.next = file.steps.all.len();
        }
        if !came && (is_expected || step.within.is_none()) {
            self.stop_steps(&what);
        }
        true
    }

    /// Whether what a step waits for has come; `None` while it may still come.
    fn has_come(&mut self, waiting: &mut Waiting, file: &Table) -> Option<bool> {
        let is_starting = waiting.in_force_at.is_none() && !self.steps.is_stopped;
        let came = match waiting.wait {
            Wait::Healed => return self.is_judged(waiting, Effect::Heal),
            Wait::Compared => return self.is_judged(waiting, Effect::Compare),
            Wait::Time => {
                if is_starting {
                    let step = &file.steps.all[waiting.step?];
                    (self.is_in_force() && !self.is_injecting(step))
                        .then(|| waiting.count_from(self.t))?;
                }
                self.t >= waiting.until
            }
            Wait::Packet(..) | Wait::Event(..) => waiting.reached.is_some(),
            Wait::Done => self.is_in_force() && !self.has_jobs(),
            Wait::Commit { is_expected } => {
                if is_starting && is_expected {
                    self.begin_expecting(waiting)?;
                } else if is_starting && self.is_in_force() {
                    waiting.in_force_at = Some(self.t);
                }
                waiting.in_force_at.is_some()
                    && self.observed.committed_since >= waiting.in_force_at
            }
        };
        let is_over = self.t >= waiting.until || self.is_in_vain(&waiting.wait, waiting.senders);
        (came || is_over || self.steps.is_stopped).then_some(came)
    }

    /// Whether the lasting fault of a step, or its compaction, is not done on all its nodes.
    fn is_injecting(&self, step: &Step) -> bool {
        let Some(Act::Fault { fault, via: None, .. }) = step.act else { return false };
        self.jobs_of(self.steps.faults[fault]).any(|job| {
            !job.undo && (job.action.undone_by().is_some() || job.action == ProcessAction::Compact)
        })
    }

    /// Starts the time for an expected commit when all faults are done: an earlier write says
    /// nothing about them. `None` until then.
    fn begin_expecting(&mut self, waiting: &mut Waiting) -> Option<()> {
        if self.is_in_force() && !self.has_jobs() {
            waiting.count_from(self.t);
            return Some(());
        }
        (self.t >= waiting.since + WAITING_MAX)
            .then(|| self.stop_steps("its faults took too long, so its `expect` was not judged"))
    }

    fn is_judged(&mut self, waiting: &mut Waiting, by: Effect) -> Option<bool> {
        if waiting.in_force_at.is_none() && self.is_in_force() && !self.has_jobs() {
            waiting.in_force_at = Some(self.t);
            self.effects.push(by);
        }
        Some(waiting.healed.take()?.inspect_err(|why| self.stop_steps(why)).is_ok())
    }
}
