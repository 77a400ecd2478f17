//! The loop of the main thread: waits for signals, reports and requests, and passes each to the
//! part that owns its state.

use super::active_rules::ActiveRules;
use super::after_rules::RulesEnded;
use super::asked_roles::AskedRoles;
use super::context::Context;
use super::failover_waits::{CutExtension, Recovery};
use super::node_restarts::{self, Absences};
use super::periodic_checks::PeriodicChecks;
use super::remote::{self, Command};
use super::requests::Requests;
use super::signal_requests::SignalRequests;
use super::stop::StopCondition;
use super::views::View;
use super::{Progress, suspend};
use raftq_attach::attached::address_changes::{LOOK_EVERY, RESTART};
use raftq_attach::outcome::Circumstances;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_controller::{Ending, Input, Mode, phases};
use raftq_core::engine::{Edge, Prepared, SeenTransition, Silenced};
use raftq_core::observe::Transition;
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Event::DiskHeld;
use raftq_datapath::mailbox::{Order, Report};
use raftq_kernel::poll::{self, Poller};
use raftq_kernel::process::heartbeat::priority::RaisedPriority;
use raftq_kernel::process::signals::SignalRequest;
use raftq_nemesis::calls::Calls;
use raftq_nemesis::{Happened, ON_WIRE};
use raftq_results::facts::Fact;
use raftq_results::gap::Missing;
use std::io;
use std::os::fd::AsFd;

/// How often everything is checked that sends no event.
const TICK: Nanos = Nanos::from_millis(100);

/// How often it looks for a held file operation, while a rule waits for one.
const DISK_POLL: Nanos = Nanos::from_millis(5);

/// The shortest wait, and how often results of jobs are looked for.
const STEP: Nanos = Nanos::from_millis(1);

/// The longest that the end of a run waits for a table that is not in force yet.
const SETTLING: Nanos = Nanos::from_secs(1);

/// The parts of the main thread.
pub(super) struct Control<'a> {
    pub(super) cx: Context<'a>,
    pub(super) rules: ActiveRules<'a>,
    pub(super) signals: SignalRequests<'a>,
    pub(super) requests: Requests,
    pub(super) recovery: Recovery,
    pub(super) checks: PeriodicChecks,
    pub(super) absences: Absences,
    pub(super) asked_roles: AskedRoles,
    pub(super) cut: CutExtension,
    pub(super) stop: StopCondition,
    /// The time up to which phases were reported.
    pub(super) phases_until: Option<Nanos>,
}

impl<'a> Control<'a> {
    /// Runs until the rules are over. `early` are commands of the controller that came before the
    /// rules' clock started.
    pub(super) fn run<T>(mut self, early: Vec<Command>, then: impl FnOnce(RulesEnded) -> T) -> T {
        let ending = self.run_loop(early).unwrap_or_else(|error| {
            // The rules have acted until then, so the run has a result all the same.
            self.cx.attached.warnings.push(error.to_string());
            Ending::Broken
        });
        self.finish(ending, then)
    }

    fn run_loop(&mut self, mut early: Vec<Command>) -> Result<Ending, Error> {
        let unable = |e: io::Error| Error::new(format!("cannot wait ({e})"));
        let mut poller = self.poller().map_err(unable)?;
        let mut wants_reload = false;
        let mut wait = STEP;
        loop {
            poller.wait(wait).map_err(unable)?;
            while let Some(request) = self.signals.next() {
                match request {
                    SignalRequest::End => return Ok(Ending::Interrupted),
                    SignalRequest::Reload => wants_reload = true,
                    SignalRequest::Stop => suspend::begin(&mut self.cx, &mut self.rules),
                }
            }
            self.read_events()?;
            self.report_phases();
            let (cx, rules) = (&mut self.cx, &mut self.rules);
            remote::execute_commands(cx, rules, std::mem::take(&mut early))?;
            rules.select_links(cx);
            self.absences.follow(cx, rules, false)?;
            if self.stop.is_met(cx, rules, clock::now_ns()) {
                return Ok(Ending::Stopped);
            }
            self.cut.follow(cx, rules, self.stop.can_tell());
            rules.is_unwatched = self.stop.is_unwatched(cx);
            rules.advance(cx);
            self.requests.execute(cx, rules, &mut wants_reload);
            rules.failure.take().map_or(Ok(()), Err)?;
            if rules.controller.is_suspended() {
                suspend::stop(cx, rules, &self.signals)?;
                self.stop.begin_again();
            }
            self.forward_client_events()?;
            if let Some(ending) = self.check(clock::now_ns())? {
                return Ok(ending);
            }
            let tick = if self.cx.attached.is_expecting() { LOOK_EVERY } else { TICK };
            let tick = if self.awaits_disk() { tick.min(DISK_POLL) } else { tick };
            let due = self.next_due().map_or(tick, |at| at.saturating_sub(clock::now_ns()));
            wait = due.min(tick).max(STEP);
        }
    }

    /// Whether the rules are over, and the cluster and the application need not be waited for.
    fn is_over(&mut self, now: Nanos) -> bool {
        let (controller, run) = (&self.rules.controller, self.cx.run);
        if controller.has_to_stop() {
            return true;
        }
        if !self.cx.has_started() || !controller.is_over() {
            self.recovery.over_since = None;
            return false;
        }
        // An experiment has its own phases for this, and `--for` is the time until raftq detaches.
        let waits = run.mode() != Mode::Experiment && run.lasts.is_none();
        if waits && self.stop.awaits_commit() {
            return false;
        }
        run.failovers
            .filter(|_| waits)
            .is_none_or(|it| self.recovery.is_over(&mut self.cx, it, now))
    }

    fn poller(&self) -> io::Result<Poller> {
        let mut poller = Poller::new()?;
        let always = [self.signals.as_fd(), self.cx.attached.reports.bell.as_fd()];
        let controller = self.cx.run.controller.map(|controller| controller.bell());
        let optional = [self.requests.bell(), controller, self.calls().map(Calls::bell)];
        for source in always.into_iter().chain(optional.into_iter().flatten()) {
            poller.add(source)?;
        }
        Ok(poller)
    }

    /// What the clients of an experiment do.
    fn calls(&self) -> Option<&'a Calls> {
        self.cx.run.host.as_ref()?.host.calls()
    }

    /// When a fault or a step needs the main thread next, on the host's clock.
    fn next_due(&self) -> Option<Nanos> {
        let controller = &self.rules.controller;
        let is_soon = controller.has_jobs() || !self.cx.has_started();
        let due = if is_soon { Some(Nanos::ZERO) } else { controller.poll_at() };
        due.map(|at| self.cx.attached.start + at)
    }

    /// Passes the events of clients that rules wait for to the verdict loop.
    fn forward_client_events(&self) -> Result<(), Error> {
        let events = self.calls().map(|it| it.take(self.rules.controller.awaited_events()));
        let mut orders = events.into_iter().flatten().map(|(event, at)| Order::Called(event, at));
        orders.try_for_each(|order| self.cx.attached.order(order))
    }

    fn awaits_disk(&self) -> bool {
        self.rules.controller.awaited_events().any(|event| event == DiskHeld)
    }

    /// The event repeats while the operation is held, so a step that begins later cannot miss it.
    fn forward_held_node(&mut self) -> Result<(), Error> {
        let is_due = self.awaits_disk() && !self.rules.controller.is_changing_hosts();
        let host = self.cx.run.host.as_ref().filter(|_| is_due);
        let held = host.and_then(|it| it.host.held_nodes()?.first().copied());
        let Some(node) = held.map(NodeId::at) else { return Ok(()) };
        self.rules.handle(&mut self.cx, Input::HeldAt(node));
        self.cx.attached.order(Order::Called(DiskHeld, node))
    }

    /// Takes in what the clients, the verdict loop, the nodes and the observer have seen.
    fn read_events(&mut self) -> Result<(), Error> {
        self.forward_client_events()?;
        self.read_reports();
        self.forward_held_node()?;
        if let Some(node) = self.asked_roles.follow(&mut self.cx)? {
            self.rules.handle(&mut self.cx, Input::EventAt(node));
        }
        // The result has the evidence of a violation.
        while let Some((invariant, said)) = self.cx.attached.alarm() {
            let cx = &mut self.cx;
            cx.events.violation_counts[invariant as usize] += 1;
            cx.status.violated(&said);
            let fact = Fact::Violated { invariant: invariant.word().into() };
            cx.record(&Happened::rule(cx.t(), "invariants", &said).with(Some(fact)));
            self.rules.handle(cx, Input::Violated);
        }
        self.cx.attached.follow_wipes()
    }

    fn read_reports(&mut self) {
        for report in std::mem::take(&mut self.cx.attached.early) {
            self.read(report);
        }
        self.cx.attached.reports.open();
        while let Some(report) = self.cx.attached.reports.take() {
            self.read(report);
        }
    }

    fn read(&mut self, report: Report) {
        let (cx, rules) = (&mut self.cx, &mut self.rules);
        if let Some(controller) = cx.run.controller {
            controller.report(&report, &cx.attached);
        }
        match report {
            // The controller applies the faults, and sends the next table.
            Report::Silenced(_) | Report::SilenceOver(..) | Report::Reached(_)
                if cx.run.controller.is_some() => {}
            Report::Reached(reached) => rules.handle(cx, Input::Reached(reached)),
            Report::Edge(edge) => self.edge(edge),
            Report::Adopted(at, active, former) => self.adopted(at, &active, &former),
            // The node has ended by itself, not by a fault.
            Report::Silenced(Silenced { fault: RESTART, .. })
            | Report::SilenceOver(RESTART, ..)
            | Report::Started(_)
            | Report::Drained(_) => {}
            Report::Silenced(silenced) => rules.handle(cx, Input::Silenced(silenced)),
            Report::SilenceOver(fault, node, at) => {
                rules.handle(cx, Input::SilenceOver(fault, node, at));
            }
            Report::Transition(seen) => self.on_transition(seen),
            Report::Moved(node, addresses) => {
                if let Err(error) = node_restarts::moved_elsewhere(cx, rules, node, &addresses) {
                    cx.passed_unseen(error.to_string());
                }
            }
            Report::Warned(what) => cx.warn(what),
            Report::Unseen(what) => cx.warn_of_gap(Missing::Host, what),
            Report::Lost(heard, what) => cx.warn_of_gap_since(heard, Missing::Host, what),
            Report::Noted(at, rule, what) => {
                if let Some(rule) = cx.attached.table.rules.get(usize::from(rule)) {
                    cx.report(&Happened::rule(at, &rule.name, &what));
                }
            }
        }
    }

    fn edge(&mut self, edge: Edge) {
        let attached = &self.cx.attached;
        let Some(rule) = attached.table.rules.get(usize::from(edge.rule)) else { return };
        if !rule.is_breakpoint() {
            self.absences.active(rule, attached.table.nodes.len(), attached.start + edge.at);
        }
        self.rules.edge(&mut self.cx, edge);
    }

    fn adopted(&mut self, at: Nanos, active: &[u16], former: &Prepared) {
        for rule in self.rules.active(former.table()) {
            self.absences.active(rule, former.table().nodes.len(), at);
        }
        self.rules.adopted(&mut self.cx, at, active, former);
    }

    /// A message showed that something changed, such as the leader.
    fn on_transition(&mut self, seen: SeenTransition) {
        let cx = &mut self.cx;
        cx.run.failovers.inspect(|watch| watch.on_transition(&seen));
        self.rules.handle(cx, Input::EventAt(seen.transition.as_message(seen.group).0));
        let event = match seen.transition {
            Transition::LeaderElected { node, term } => {
                self.rules.nemesis.leader_seen(node, term);
                Some((node, format!("leads in term {term}"), Fact::LeaderElected { term }))
            }
            Transition::ElectionStarted { node, term } => {
                let what = format!("stands for election in term {term}");
                Some((node, what, Fact::ElectionStarted { term }))
            }
            // These come with one of the others, or mean little to people.
            Transition::TermChange { .. } | Transition::FirstEntry { .. } => None,
        };
        if let Some((node, what, fact)) = event {
            let (nodes, what) = (vec![cx.name(node).into()], format!("{} {what}", cx.name(node)));
            cx.say(seen.at, &what);
            let happened = Happened::rule(seen.at, ON_WIRE, &what).with(Some(fact));
            cx.record(&Happened { nodes, ..happened });
        }
        if cx.attached.table.has_decoder_program() && cx.attached.copies.is_some() {
            // It fails only if the loop has ended, which is reported.
            let _ = cx
                .attached
                .order(Order::Hear(SeenTransition { at: SeenTransition::WHEN_HEARD, ..seen }));
        }
    }

    /// Reports phases when they begin and end. A phase itself does nothing, its rules do.
    fn report_phases(&mut self) {
        let t = self.cx.t();
        for happened in phases::between(&self.cx.attached.table, self.phases_until.replace(t), t) {
            self.cx.report(&happened);
        }
    }

    /// Updates the status line and does the regular checks. Returns why the run has to end.
    fn check(&mut self, now: Nanos) -> Result<Option<Ending>, Error> {
        if self.cx.attached.is_broken() {
            if self.cx.attached.was_taken_away() {
                self.cx.warn(
                    "the verdict loop stalled, and the guardian removed the rules: nothing was \
                     disturbed from then on"
                        .into(),
                );
            }
            return Ok(Some(Ending::Broken));
        }
        if self.is_over(now) || !self.update_status(now) {
            return Ok(Some(Ending::Over));
        }
        // While a fault is being done, something is always due. The check still gets some time.
        let due = self.next_due().map(|at| at.max(now + TICK));
        self.checks.run_if_due(&mut self.cx, &self.rules, now, due).map(|()| None)
    }

    /// Returns whether the run continues.
    fn update_status(&mut self, now: Nanos) -> bool {
        let (t, cx) = (now.saturating_sub(self.cx.attached.start), &mut self.cx);
        let controller = &self.rules.controller;
        let Some(beside) = cx.run.beside else {
            cx.status.renew(now, t, &cx.attached, controller.active());
            return true;
        };
        let end = controller.planned_end();
        let left = end.map(|end| end.saturating_sub(t));
        let share = end.map(|end| if t < end { t.as_secs_f64() / end.as_secs_f64() } else { 1.0 });
        let (left, share) =
            controller.share_of_steps().map_or((left, share), |it| (None, Some(it)));
        let active = controller.active().map(str::to_owned).collect();
        let leader = View::new(cx, &self.rules).leader().map(|(name, term)| (name.into(), term));
        let progress = Progress { left, share, active, leader };
        let Some(line) = beside(&progress) else { return false };
        if cx.status.is_due(now) {
            cx.status.put_line(&line);
        }
        true
    }

    /// Lets the controller undo the faults. The counts to be read belong to the last table, so that
    /// is waited for, too.
    fn wind_down(&mut self, ending: Ending) {
        let limit = clock::now_ns() + SETTLING;
        self.rules.handle(&mut self.cx, Input::End(ending));
        self.rules.nemesis.wind_down(ending == Ending::Interrupted);
        loop {
            self.read_reports();
            self.rules.advance(&mut self.cx);
            self.requests.send_replies(&mut self.cx, &mut self.rules);
            let is_adopted = self.rules.is_adopted() || self.cx.attached.is_broken();
            if self.rules.controller.has_ended() && (is_adopted || clock::now_ns() >= limit) {
                return;
            }
            poll::pause(STEP);
        }
    }

    /// Signals stay blocked, and the threads of the nemesis stay, until `then` has returned.
    fn finish<T>(mut self, ending: Ending, then: impl FnOnce(RulesEnded) -> T) -> T {
        // High priority until `detach`, which asks for it itself.
        let hurry = RaisedPriority::begin();
        let is_interrupted = ending == Ending::Interrupted;
        self.wind_down(ending);
        let Self { mut cx, mut rules, requests, mut checks, mut absences, .. } = self;
        if let Err(error) = absences.follow(&mut cx, &mut rules, true) {
            cx.passed_unseen(format!("at the end raftq could not find its nodes: {error}"));
        }
        requests.finish(&mut cx, &rules);
        checks.run_last(&mut cx, &rules, is_interrupted);
        rules.advance(&mut cx);
        rules.handle(&mut cx, Input::Close);
        cx.add_gaps(rules.controller.gaps());
        cx.status.clear();
        let t = cx.t();
        let mut circumstances = Circumstances::of(&cx.attached, t.as_secs_f64());
        checks.add_to(&mut circumstances);
        cx.add_to(&mut circumstances);
        circumstances.untriggered = rules.controller.untriggered();
        circumstances.interrupted = is_interrupted;
        circumstances.broken = ending == Ending::Broken;
        let healing = rules.controller.healing();
        drop(hurry);
        then(RulesEnded { attached: cx.attached, circumstances, healing })
    }
}
