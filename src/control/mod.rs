//! The main thread of an attached raftq: signals, reports, reloads, the status line, and a regular
//! check that the rules are still in place. No packet waits for any of it.

pub(crate) mod activations;
pub mod after_rules;
pub mod api;
mod asked_roles;
mod disturbing;
pub(crate) mod event_rules;
mod evidence;
pub mod failover;
mod failover_waits;
mod gaps;
pub mod healing;
mod live_snapshot;
mod metric_values;
mod natural_end;
mod no_messages;
mod node_restarts;
pub(crate) mod phases;
mod reloading;
pub mod remote;
mod reports;
mod rule_states;
mod selecting;
pub mod session;
pub mod signal_requests;
mod single_rules;
pub mod status;
mod steps;
mod suspend;
mod switching;
mod waits;

use crate::attach::attached::Attached;
use crate::attach::attached::address_changes::LOOK_EVERY;
use crate::attach::gaps::Growth;
use crate::attach::outcome::Circumstances;
use crate::attach::{self, Options};
use crate::control::activations::Activations;
use crate::control::api::serve::Server;
use crate::control::healing::Healing;
use crate::control::remote::{Command, Controller};
use crate::control::status::Status;
use crate::datapath::mailbox::Order;
use crate::kernel::control_socket::listener::{ControlListener, Listen};
use crate::kernel::poll::{self, Poller};
use crate::kernel::process::heartbeat::priority::RaisedPriority;
use crate::kernel::process::signals::SignalRequest;
use crate::kernel::terminal::color::Line;
use crate::nemesis::binding::parked;
use crate::nemesis::{Disturb, Happened, Hosted};
use crate::observe::Invariant;
use crate::packet::NodeId;
use crate::results::gap::Gap;
use crate::results::outcome::Outcome;
use crate::results::recorder::Recorder;
use crate::rules::table::Rule;
use crate::rules::{Compiled, Report as RuleReport, Source, Table};
use crate::time::Nanos;
use after_rules::RulesEnded;
use event_rules::Awaited;
use failover::FailoverWatch;
use live_snapshot::Recent;
pub(crate) use natural_end::end_of;
use raftq_common::{Error, clock};
use selecting::{Selecting, how_queued};
use signal_requests::{Embedding, SignalRequests};
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::sync::Arc;
use switching::Tables;

/// How often everything is checked that sends no event.
const TICK: Nanos = Nanos::from_millis(100);

/// How long a run continues past its time for rules that wait for a leader.
const WAITING_MAX: Nanos = Nanos::from_secs(30);

/// How often the main thread checks that the firewall still has raftq's rules.
const RULES_LOOK: Nanos = Nanos::from_secs(1);

/// The longest that the end of a run waits for a table that is not in force yet.
const SETTLING: Nanos = Nanos::from_secs(1);

/// The options of a run.
pub struct Run<'a> {
    /// How to attach.
    pub options: Options<'a>,
    /// How long the run lasts. `None`: until the last rule has ended, or Ctrl-C.
    pub lasts: Option<Nanos>,
    /// Whether only warnings are printed.
    pub quiet: bool,
    /// Reads the rules again.
    pub reload: Box<dyn Fn() -> Result<Compiled, RuleReport> + 'a>,
    /// Compiles other rules for the same cluster.
    pub load: Box<dyn Fn(Source) -> Result<Compiled, RuleReport> + 'a>,
    /// A loopback address at which the API is served, in addition to the control socket.
    pub listen: Option<Listen>,
    /// The cluster itself, if raftq may ask it for its leader and act on its processes.
    pub host: Option<Hosted>,
    /// Records everything that happens.
    pub record: Option<&'a Recorder>,
    /// Measures how long each fault is felt.
    pub failovers: Option<&'a FailoverWatch>,
    /// Called for everything that happens, in addition to the status lines.
    pub on_event: Option<&'a dyn Fn(&Happened)>,
    /// Called ten times a second for a status line that replaces the one about packets. If it
    /// returns `None`, the run ends.
    pub beside: Option<Beside<'a>>,
    /// The part of this process that has the terminal, if the main thread does not. Then the run
    /// continues until that part ends it, or its time is over.
    pub behind: Option<Embedding<'a>>,
    /// Attaches and starts the rules' clock, instead of attaching to the nodes of this host.
    pub attach: Option<Attach<'a>>,
    /// The raftq on another host that decides about the rules.
    pub controller: Option<&'a dyn Controller>,
}

/// Attaches to the cluster of a table.
pub type Attach<'a> = &'a dyn Fn(Arc<Table>, &Options<'_>) -> Result<Attached, Error>;

/// Turns the progress of the rules into a status line.
pub type Beside<'a> = &'a dyn Fn(&Progress) -> Option<Line>;

/// The progress of the rules.
#[derive(Debug)]
pub struct Progress {
    /// The time until they have ended; `None` if that is not known.
    pub left: Option<Nanos>,
    /// The share of their time that is over, from 0 to 1, if that is known.
    pub share: Option<f64>,
    /// The rules and faults that are active.
    pub active: Vec<String>,
    /// The leader and its term, as far as the wire or the nodes have shown them.
    pub leader: Option<(String, Option<u64>)>,
}

/// Attaches, runs and detaches.
pub fn run(table: Table, run: &Run<'_>) -> Result<Outcome, Error> {
    apply(table, run, |ended| ended.detach(run.controller))
}

/// Attaches and applies the rules. `finish` gets the attached raftq when they are over.
pub fn apply<T>(
    table: Table,
    run: &Run<'_>,
    finish: impl FnOnce(RulesEnded) -> T,
) -> Result<T, Error> {
    let signal_requests = SignalRequests::of(run.behind.as_ref())?;
    // Counted first, because a user may close the terminal as soon as something is printed.
    let terminals = terminals();
    let mut status = Status::new(run.quiet).mute(run.behind.is_some());
    // A controller binds roles, applies faults, takes steps and ends the run.
    let (rules, faults, steps) = Default::default();
    let idle = run.controller.map(|_| Table { rules, faults, steps, ..table.clone() });
    let scheduled = idle.as_ref().unwrap_or(&table);
    let disturb = Disturb::new(scheduled, run.host.as_ref())?;
    let sequence = steps::Sequence::new(scheduled, run.host.as_ref())?;
    // Opened before anything is disturbed, because the user may rely on it.
    let loopback = run.listen.map(ControlListener::loopback).transpose()?;
    let (written, whole) = (run.end_of(scheduled), end_of(scheduled, None));
    let table = Arc::new(parked(table));
    let mut attached = match run.attach {
        Some(attach) => attach(table, &run.options)?,
        None => attach::attach(table, &run.options)?,
    };
    if let Some(hosted) = &run.host {
        hosted.host.attached(&attached);
    }
    if let Some(watch) = run.failovers {
        watch.begin(&attached, run.host.as_ref().map(|hosted| &*hosted.host))?;
    }
    if let Some(record) = run.record {
        let nodes = attached.table.members().iter().map(|node| node.name.clone()).collect();
        record.rules_start(attached.start, nodes);
    }
    status.attached(&attached);
    // The summary of an experiment has the number of judged packets.
    if run.beside.is_none() {
        status.say(&how_queued(&attached));
    }
    let (server, commands) = match run.controller {
        // Only the controller switches rules.
        Some(controller) => {
            let early = remote::start_with(
                controller,
                &mut attached,
                &signal_requests,
                run.options.observes,
            )?;
            let ended = || Error::new("the run was ended before its rules' clock started");
            (None, early.ok_or_else(ended)?)
        }
        None => (switching::serve(&mut attached, loopback, &mut status)?, Vec::new()),
    };
    // Threads that were started before have given up their privileges themselves.
    node_restarts::limit_privileges(run);
    if let Some(behind) = &run.behind {
        (behind.ready)(attached.run_id());
    }
    let at = written.map(|end| attached.start + end);
    let growth = Growth::since(Nanos::ZERO.seconds_since(attached.lead));
    let mut control = Control {
        tables: Tables::new(Arc::clone(&attached.table)),
        end: End { at, written: at, ..End::default() },
        look: PeriodicChecks { growth, terminals, ..PeriodicChecks::default() },
        reported: Reported::default(),
        healing: Healing::default(),
        activations: Activations::default(),
        awaited: Awaited::default(),
        single: single_rules::SingleRules::default(),
        waits: waits::Waits::default(),
        failover: failover_waits::FailoverWaits::default(),
        selecting: Selecting::default(),
        sequence,
        attached,
        disturb,
        server,
        status,
        run,
        signal_requests,
        commands,
    };
    control.report_warnings();
    control.warn_of_cut_short(whole);
    if let Err(error) = control.go() {
        // The rules have acted until then, so the run has a result all the same.
        control.end.broken = true;
        control.attached.warnings.push(error.to_string());
    }
    Ok(control.finish(finish))
}

struct Control<'a> {
    run: &'a Run<'a>,
    attached: Attached,
    signal_requests: SignalRequests<'a>,
    /// Commands of the controller that came before the rules' clock started.
    commands: Vec<Command>,
    /// Receives requests from clients; `None` if it could not be started.
    server: Option<Server>,
    status: Status,
    tables: Tables<'a>,
    disturb: Disturb<'a>,
    healing: Healing,
    activations: Activations,
    awaited: Awaited,
    single: single_rules::SingleRules,
    waits: waits::Waits,
    failover: failover_waits::FailoverWaits,
    selecting: Selecting,
    sequence: steps::Sequence,
    look: PeriodicChecks,
    reported: Reported,
    end: End,
}

/// When the run ends, and how.
#[derive(Default)]
struct End {
    at: Option<Nanos>,
    /// The same, according to the rules alone.
    written: Option<Nanos>,
    interrupted: bool,
    broken: bool,
    gaps: Vec<Gap>,
    /// Warnings that appear only in the result.
    warnings: Vec<String>,
}

/// What was reported already.
#[derive(Default)]
struct Reported {
    /// The number of warnings.
    warnings: usize,
    /// The time up to which phases were reported.
    phases: Option<Nanos>,
    /// Whether the user was warned that no message is read.
    silence: bool,
    /// The number of violations of each invariant, in the order of `Invariant::ALL`.
    violations: [u64; Invariant::ALL.len()],
    /// The latest events, for live views.
    recent: Recent,
    roles: asked_roles::AskedRoles,
}

/// The state of the regular checks.
#[derive(Default)]
struct PeriodicChecks {
    next: Nanos,
    growth: Growth,
    sockets: attach::peer_sockets::PeerSockets,
    sockets_at: Nanos,
    unlisted: attach::unlisted_members::UnlistedMembers,
    nodes_moved: bool,
    absences: node_restarts::Absences,
    /// How many terminals there were at the start.
    terminals: usize,
}

impl Control<'_> {
    fn go(&mut self) -> Result<(), Error> {
        let unable = |e: io::Error| Error::new(format!("cannot wait ({e})"));
        let mut poller = Poller::new().map_err(unable)?;
        poller.add(self.signal_requests.as_fd()).map_err(unable)?;
        poller.add(self.attached.reports.bell.as_fd()).map_err(unable)?;
        if let Some(server) = &self.server {
            poller.add(server.calls.bell.as_fd()).map_err(unable)?;
        }
        if let Some(controller) = self.run.controller {
            poller.add(controller.bell()).map_err(unable)?;
        }
        let calls = self.run.host.as_ref().and_then(|hosted| hosted.host.calls());
        if let Some(calls) = calls {
            poller.add(calls.bell()).map_err(unable)?;
        }
        loop {
            let now = clock::now_ns();
            if self.may_end(now) {
                return Ok(());
            }
            let end = self.end.at.filter(|_| self.failover.over_since.is_none());
            let left = end.map_or(TICK, |until| until.saturating_sub(now));
            let due = self.next_due().map_or(TICK, |at| at.saturating_sub(now));
            let tick = if self.attached.is_expecting() { LOOK_EVERY } else { TICK };
            let wait = left.min(tick).min(due).max(Nanos::from_millis(1));
            poller.wait(wait).map_err(unable)?;
            while let Some(signal_request) = self.signal_requests.next() {
                match signal_request {
                    SignalRequest::End => {
                        self.end.interrupted = true;
                        return Ok(());
                    }
                    SignalRequest::Reload if self.has_lost_its_terminal() => {
                        self.end.interrupted = true;
                        return Ok(());
                    }
                    SignalRequest::Reload => self.reload(),
                    SignalRequest::Stop => self.stop()?,
                }
            }
            let awaited = self.awaited.events(&self.attached.table, self.t());
            for (event, node) in calls.map(|calls| calls.take(awaited)).unwrap_or_default() {
                self.attached.order(Order::Called(event, node))?;
            }
            self.read_reports();
            self.follow_asked_roles()?;
            self.report_alarms();
            self.attached.follow_wipes()?;
            self.answer_calls()?;
            self.obey()?;
            self.report_phases();
            self.select_links();
            self.follow(false)?;
            self.disturb()?;
            if self.disturb.is_halted() {
                return Ok(());
            }
            self.take_steps()?;
            self.await_new_leader()?;
            self.end_waits();
            if self.look_after(clock::now_ns())? {
                return Ok(());
            }
        }
    }

    /// When a fault or a step needs the main thread next, on the host's clock.
    fn next_due(&self) -> Option<Nanos> {
        let all = [self.disturb.poll_at(), self.sequence.poll_at(self.t())];
        all.into_iter().flatten().min().map(|at| self.attached.start + at)
    }

    /// Whether the run is over: its time has passed and, unless that was given, no delayed packet
    /// is held and no rule or fault is waited for.
    fn is_over(&self, now: Nanos) -> bool {
        let held = self.attached.counters.totals.held.get();
        let (given, is_elsewhere) = (self.run.lasts.is_some(), self.attached.is_elsewhere());
        if self.sequence.has_stopped() {
            return true;
        }
        if (self.run.behind.is_some() || !self.sequence.is_done()) && !given {
            return false;
        }
        let busy = held > 0 || self.disturb.is_busy();
        // Waiting for a leader has a limit.
        let patient = |until: Nanos| now < until + WAITING_MAX && !self.waits_in_vain();
        let table = &self.attached.table;
        let t = now.saturating_sub(self.attached.start);
        let busy = busy || self.awaited.is_busy(table, t);
        // The verdict loop and other hosts report a little later that their rules have ended.
        let is_recent = self.end.at.is_some_and(|until| now < until + SETTLING);
        let may_end = |rule: &Rule| rule.window.end() <= t || (is_elsewhere && !given);
        if is_recent && self.status.active_rules(table).any(may_end) {
            return false;
        }
        match self.end.at {
            Some(until) => now >= until && (given || !busy || !patient(until)),
            None => !busy && (self.awaited.is_over(table, t) || self.has_only_final_faults_left(t)),
        }
    }

    /// Reports phases when they begin and end. A phase itself does nothing, its rules do.
    fn report_phases(&mut self) {
        let t = clock::now_ns().saturating_sub(self.attached.start);
        for happened in phases::between(&self.attached.table, self.reported.phases, t) {
            self.status.say(&format!("{:8.3}s  {happened}", happened.t.as_secs_f64()));
            self.announce(&happened);
        }
        self.reported.phases = Some(t);
    }

    fn announce(&mut self, happened: &Happened) {
        self.reported.recent.note(happened);
        self.waits.note(happened);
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

    /// Prints a warning at once, and adds it to the result.
    fn warn(&mut self, warning: String) {
        self.attached.warnings.push(warning);
        self.report_warnings();
    }

    /// Prints the warnings that were not printed yet.
    fn report_warnings(&mut self) {
        let t = self.t();
        for warning in &self.attached.warnings[self.reported.warnings..] {
            self.status.warn(warning);
            if let Some(controller) = self.run.controller {
                controller.warn(warning);
            }
            self.reported.recent.warn(t, warning);
        }
        self.reported.warnings = self.attached.warnings.len();
    }

    /// Does the regular checks. Returns whether the run has to end.
    fn look_after(&mut self, now: Nanos) -> Result<bool, Error> {
        if self.attached.is_broken() {
            self.end.broken = true;
            if self.attached.was_taken_away() {
                self.warn(
                    "the verdict loop stalled, and the guardian removed the rules: nothing was \
                     disturbed from then on"
                        .into(),
                );
            }
            return Ok(true);
        }
        let t = now.saturating_sub(self.attached.start);
        if !self.renew(now, t) {
            return Ok(true);
        }
        if now < self.look.next {
            return Ok(false);
        }
        self.look.next = now + RULES_LOOK;
        if self.attached.keep_guarded()? {
            self.warn("the guardian process was gone, and was replaced".into());
        }
        // While a fault is being done, something is always due. The check still gets some time.
        self.look_for_gaps(self.next_due().map(|at| at.max(now + TICK)));
        self.warn_of_silence(false);
        Ok(false)
    }

    /// The leader, as far as it is known. `None` if the last leader has moved to a higher term
    /// since.
    fn leads(&self) -> Option<(NodeId, Option<u64>)> {
        let (node, term) = self.disturb.leads()?;
        let spoke = self.attached.tally().and_then(|tally| tally.node(node).1);
        let is_over = term.zip(spoke).is_some_and(|(led, spoke)| spoke > led);
        (!is_over).then_some((node, term))
    }

    /// Renews the status line. Returns whether the run continues.
    fn renew(&mut self, now: Nanos, t: Nanos) -> bool {
        let table = &self.attached.table;
        let Some(beside) = self.run.beside else {
            self.status.renew(now, t, &self.attached);
            return true;
        };
        let rules = self.status.active(table).map(str::to_owned);
        let active = rules.chain(self.disturb.active()).collect();
        let left = self.end.at.map(|until| until.saturating_sub(now));
        let share = self.end.at.map(|until| {
            let all = until.saturating_sub(self.attached.start).as_secs_f64();
            if all > 0.0 { t.as_secs_f64() / all } else { 1.0 }
        });
        let (left, share) = self.sequence.share(table).map_or((left, share), |it| (None, Some(it)));
        let name = |node: NodeId| table.nodes[usize::from(node.0)].name.clone();
        let leader = self.leads().map(|(node, term)| (name(node), term));
        let Some(line) = beside(&Progress { left, share, active, leader }) else { return false };
        if self.status.is_due(now) {
            self.status.put_line(&line);
        }
        true
    }

    /// Whether SIGHUP came because the terminal was closed. Then the user cannot end raftq there.
    fn has_lost_its_terminal(&self) -> bool {
        terminals() < self.look.terminals
    }

    /// Reads reports until no table is pending: the counts to be read belong to the last table.
    fn settle(&mut self) {
        let limit = clock::now_ns() + SETTLING;
        loop {
            self.read_reports();
            if self.tables.pending.is_empty()
                || self.attached.is_broken()
                || clock::now_ns() > limit
            {
                return;
            }
            poll::pause(Nanos::from_millis(1));
        }
    }

    fn finish<T>(mut self, finish: impl FnOnce(RulesEnded) -> T) -> T {
        // High priority until `detach`, which asks for it itself.
        let hurry = RaisedPriority::begin();
        self.abandon_steps();
        self.settle();
        self.look_at_last();
        // This closes the control socket, so no rule is switched from here on.
        self.server = None;
        self.warn_of_silence(!self.end.interrupted);
        self.status.clear();
        let now = clock::now_ns();
        let seconds = now.saturating_sub(self.attached.start).as_secs_f64();
        let mut circumstances = Circumstances::of(&self.attached, seconds);
        circumstances.growth = self.look.growth.clone();
        circumstances.sockets = self.look.sockets.clone();
        circumstances.printed = self.reported.warnings;
        circumstances.warnings.append(&mut self.end.warnings);
        circumstances.gaps.append(&mut self.end.gaps);
        circumstances.interrupted = self.end.interrupted;
        if let Some(hosted) = self.run.host.as_ref().filter(|_| self.end.interrupted) {
            hosted.host.give_up();
        }
        self.disturb.settle(now.saturating_sub(self.attached.start));
        let (table, counters) = (&self.attached.table, &self.attached.counters);
        let t = now.saturating_sub(self.attached.start);
        let active = self.activations.finish(t, table, counters);
        for happened in self.disturb.happened().into_iter().chain(active) {
            self.announce(&happened);
        }
        for failure in self.disturb.failures() {
            circumstances.warnings.push(failure.cause.clone());
            circumstances.gaps.push(failure.clone());
        }
        circumstances.broken = self.end.broken;
        if let Some(t) = self.disturb.undone() {
            self.healing.ended(self.attached.start + t);
        }
        drop(hurry);
        finish(RulesEnded { attached: self.attached, circumstances, healing: self.healing })
    }
}

/// How many of the standard streams are terminals. If there are fewer than before, the terminal is
/// gone. Any stream may be redirected to a file from the start, and `nohup` redirects all.
fn terminals() -> usize {
    let streams =
        [io::stdin().is_terminal(), io::stdout().is_terminal(), io::stderr().is_terminal()];
    streams.into_iter().filter(|terminal| *terminal).count()
}
