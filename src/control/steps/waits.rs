//! What steps wait for, and what follows if it does not come.

use super::Sequence;
use crate::control::WAITING_MAX;
use crate::control::active_rules::ActiveRules;
use crate::control::context::Context;
use crate::engine::{Edge, Reached};
use crate::nemesis::activation::Start;
use crate::nemesis::healer::Healer;
use crate::nemesis::{Happened, Hosted, Nemesis};
use crate::results::facts::Fact;
use crate::rules::Table;
use crate::rules::table::NodeBits;
use crate::rules::table::steps::{Act, Step, Wait};
use crate::time::Nanos;
use raftq_common::Error;

/// How often conditions are checked that send no event.
pub(super) const POLL: Nanos = Nanos::from_millis(4);

/// The same for a commit, which the probe notices only every 50 ms.
const COMMIT_POLL: Nanos = Nanos::from_millis(12);

/// If the time of a hunt is over after a wait that took longer, the remaining steps are left out.
const LONG_WAIT: Nanos = Nanos::from_secs(5);

/// A step that waits.
pub(super) struct Waiting {
    /// Its index; `None` for the healing after the last one.
    step: Option<usize>,
    wait: Wait,
    since: Nanos,
    until: Nanos,
    /// The sender and the receiver of the packet that has ended it.
    reached: Option<[NodeBits; 2]>,
    /// When that came.
    reached_at: Option<Nanos>,
    /// Since when its rules are known to apply. An earlier write may have passed before them.
    in_force_at: Option<Nanos>,
    healer: Option<Box<dyn Healer>>,
}

/// Refuses steps that need the clients of an experiment, if there are none.
pub(super) fn check(table: &Table, hosted: Option<&Hosted>) -> Result<(), Error> {
    let needs_clients =
        |step: &&Step| step.pauses_load() || step.wait.as_ref().is_some_and(Wait::needs_clients);
    let step = table.steps.all.iter().find(needs_clients);
    match step.filter(|_| hosted.and_then(|it| it.host.judge()).is_none()) {
        Some(step) => Err(Error::with_hint(
            format!("`{}` needs clients, and raftq knows only its own", step.name),
            "write a scenario, and let `raftq run` drive the clients",
        )),
        None => Ok(()),
    }
}

impl Waiting {
    fn new(t: Nanos, step: Option<usize>, wait: Wait, limit: Nanos) -> Self {
        Self {
            step,
            wait,
            since: t,
            until: t + limit,
            reached: None,
            reached_at: None,
            in_force_at: None,
            healer: None,
        }
    }

    pub(super) fn for_healing(t: Nanos) -> Self {
        Self::new(t, None, Wait::Healed, Nanos::MAX)
    }

    /// When to look again. Packets and events wake the thread themselves.
    pub(super) fn poll_at(&self, t: Nanos) -> Nanos {
        match (&self.wait, self.in_force_at) {
            (Wait::Packet(..) | Wait::Event(..), _) | (Wait::Time, Some(_)) => self.until,
            (Wait::Commit { .. }, Some(_)) => self.until.min(t + COMMIT_POLL),
            _ => t + POLL,
        }
    }

    fn breakpoint(&self) -> Option<usize> {
        match self.wait {
            Wait::Packet(rule, _) | Wait::Event(rule, _) => Some(rule),
            Wait::Time | Wait::Commit { .. } | Wait::Healed => None,
        }
    }

    fn word(&self) -> &'static str {
        match self.wait {
            Wait::Time => "time",
            Wait::Packet(..) => "message",
            Wait::Event(_, event) => event.word(),
            Wait::Commit { .. } => "commit",
            Wait::Healed => "heal",
        }
    }
}

impl Sequence {
    pub(super) fn begin_waiting(
        &mut self,
        nemesis: &mut Nemesis<'_>,
        t: Nanos,
        index: usize,
        file: &Table,
    ) {
        let step = &file.steps.all[index];
        let Some(wait) = step.wait.clone() else { return };
        let mut limit = step.within.unwrap_or(WAITING_MAX);
        match &wait {
            Wait::Packet(rule, sides) => {
                let links = sides.links(&self.bindings(step, u64::MAX, file));
                limit = if links.is_empty() { Nanos::ZERO } else { limit };
                nemesis.begin_rule(t, *rule, Start::StepOnLinks(links));
            }
            &Wait::Event(rule, event) => nemesis.begin_rule(t, rule, Start::StepOnEvent(event)),
            // It has a limit of its own.
            Wait::Healed => limit = Nanos::MAX,
            Wait::Time | Wait::Commit { .. } => {}
        }
        self.waiting = Some(Waiting::new(t, Some(index), wait, limit));
    }

    /// A packet has reached a breakpoint.
    pub(in crate::control) fn reached(&mut self, table: &Table, reached: Reached) {
        let (from, to) = reached.link.ends(table.nodes.len());
        if let Some(waiting) = &mut self.waiting
            && matches!(waiting.wait, Wait::Packet(rule, _) if rule == usize::from(reached.rule))
        {
            (waiting.reached, waiting.reached_at) =
                (Some([1 << from.0, 1 << to.0]), Some(reached.at));
        }
    }

    /// An event has activated a breakpoint. No packet may reach it, so the event itself counts.
    pub(in crate::control) fn activated(&mut self, edge: Edge) {
        if let Some(waiting) = self.waiting.as_mut().filter(|_| edge.active)
            && let Wait::Event(rule, event) = waiting.wait
            && rule == usize::from(edge.rule)
        {
            let sender = self.event_node.filter(|_| !event.is_of_client());
            waiting.reached = Some([sender.map_or(0, |node| 1 << node.0), 0]);
            waiting.reached_at = Some(edge.at);
        }
    }

    /// Whether no step waits any more. Ends the one that has waited long enough.
    pub(super) fn has_waited(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        t: Nanos,
        file: &Table,
    ) -> bool {
        let Some(mut waiting) = self.waiting.take() else { return true };
        let Some(came) = self.has_come(cx, rules, t, &mut waiting) else {
            self.waiting = Some(waiting);
            return false;
        };
        if let Some(rule) = waiting.breakpoint() {
            rules.nemesis.end_rule(rule);
            self.named[..2].copy_from_slice(&waiting.reached.unwrap_or_default());
        }
        let Some(index) = waiting.step else { return true };
        self.end_step(cx, &mut rules.nemesis, t, index, file);
        let t = waiting.reached_at.unwrap_or(t).max(waiting.since);
        let (step, took) = (&file.steps.all[index], t.saturating_sub(waiting.since));
        let [from, to] = waiting.reached.unwrap_or_default().map(|it| file.names(it).concat());
        let (word, seconds) = (waiting.word(), took.as_secs_f64());
        let what = match (&waiting.wait, came) {
            (Wait::Time, _) => format!("over after {seconds:.3} s"),
            (Wait::Healed, true) => format!("healed after {seconds:.3} s"),
            (Wait::Healed, false) => format!("not yet healed after {seconds:.3} s"),
            (Wait::Packet(..), true) => format!("a packet {from}>{to} came after {seconds:.3} s"),
            (_, true) => format!("{word} came after {seconds:.3} s"),
            (_, false) => format!("no {word} within {seconds:.3} s"),
        };
        let expected = waiting.wait == Wait::Commit { is_expected: true };
        let is_judged = !self.is_stopped;
        let fact = Fact::Waited {
            what: word.into(),
            took_ns: took.0,
            came,
            expected: expected && is_judged,
        };
        let nodes = [from, to].into_iter().filter(|name| !name.is_empty()).collect();
        cx.report(&Happened { nodes, ..Happened::rule(t, &step.name, &what).with(Some(fact)) });
        let judge = cx.judge();
        let may_end = waiting.wait == Wait::Healed || took > LONG_WAIT;
        if may_end && judge.is_some_and(|judge| judge.is_over()) {
            self.next = file.steps.all.len();
        }
        if !came && (expected || step.within.is_none()) {
            self.stop(cx, &what);
        }
        true
    }

    /// Whether what a step waits for has come; `None` while it may still come.
    fn has_come(
        &mut self,
        cx: &mut Context<'_>,
        rules: &ActiveRules<'_>,
        t: Nanos,
        waiting: &mut Waiting,
    ) -> Option<bool> {
        let judge = cx.judge();
        let came = match waiting.wait {
            Wait::Healed => {
                let healed = self.has_healed(rules, waiting, cx.run.host.as_ref())?;
                return Some(healed.inspect_err(|why| self.stop(cx, why)).is_ok());
            }
            Wait::Time => {
                self.begin_counting(rules, t, waiting)?;
                t >= waiting.until
            }
            Wait::Packet(..) | Wait::Event(..) => waiting.reached.is_some(),
            Wait::Commit { is_expected } => {
                if is_expected && waiting.in_force_at.is_none() {
                    self.begin_expecting(cx, rules, t, waiting)?;
                }
                let now = rules.is_in_force().then(|| cx.t());
                waiting.in_force_at = waiting.in_force_at.or(now);
                let since = waiting.in_force_at.map(|at| cx.attached.start + at);
                judge.zip(since).is_some_and(|(judge, since)| judge.has_committed(since))
            }
        };
        (came || t >= waiting.until || self.is_stopped).then_some(came)
    }

    /// Starts the time of `for` when the rules so far and the step's own fault are in force. `None`
    /// until then.
    fn begin_counting(
        &self,
        rules: &ActiveRules<'_>,
        t: Nanos,
        waiting: &mut Waiting,
    ) -> Option<()> {
        if waiting.in_force_at.is_some() || self.is_stopped {
            return Some(());
        }
        let act = waiting.step.and_then(|step| rules.nemesis.file().steps.all[step].act.as_ref());
        let is_open = |it| rules.nemesis.is_being_done(it) || rules.nemesis.is_compacting(it);
        let is_pending = matches!(act, Some(Act::Fault { fault, .. }) if is_open(*fault));
        (rules.is_in_force() && !is_pending).then(|| {
            waiting.until = t + waiting.until.saturating_sub(waiting.since);
            (waiting.since, waiting.in_force_at) = (t, Some(t));
        })
    }

    /// Starts the time for an expected commit when all faults are done: an earlier write says
    /// nothing about them. `None` until then.
    fn begin_expecting(
        &mut self,
        cx: &mut Context<'_>,
        rules: &ActiveRules<'_>,
        t: Nanos,
        waiting: &mut Waiting,
    ) -> Option<()> {
        if rules.is_in_force() && rules.nemesis.is_idle() {
            (waiting.since, waiting.until) = (t, t + waiting.until.saturating_sub(waiting.since));
            return Some(());
        }
        if t >= waiting.since + WAITING_MAX {
            self.stop(cx, "its faults took too long, so its `expect` was not judged");
        }
        self.is_stopped.then_some(())
    }

    fn has_healed(
        &self,
        rules: &ActiveRules<'_>,
        waiting: &mut Waiting,
        hosted: Option<&Hosted>,
    ) -> Option<Result<(), String>> {
        if !rules.is_in_force() || !self.ending.is_empty() || !rules.nemesis.is_idle() {
            return None;
        }
        if waiting.healer.is_none() {
            match hosted.and_then(|it| it.host.heal(self.is_stopped)) {
                Some(healer) => waiting.healer = Some(healer),
                None => return Some(Ok(())),
            }
        }
        waiting.healer.as_mut()?.result(self.is_stopped)
    }

    /// The run ends, whether or not all steps were taken.
    pub(in crate::control) fn abandon(&mut self, cx: &mut Context<'_>, is_interrupted: bool) {
        if !is_interrupted {
            self.stop(cx, "the time of the run is over");
        }
        if let Some(hosted) = &cx.run.host
            && self.waiting.as_ref().is_some_and(|it| it.healer.is_some())
        {
            hosted.host.give_up();
        }
        (self.waiting, self.load_pause) = (None, None);
    }
}
