//! The main thread of an attached raftq. No packet waits for any of it.
//!
//! `main_loop.rs` drives these parts, each of which owns its state:
//!
//! ```text
//! ActiveRules     the controller, which decides about all rules, and what carries out its effects
//! Requests        the clients of the API; `views/` has the documents that they read
//! PeriodicChecks  whether packets bypass the rules
//! StopCondition   whether a user's cluster still commits
//! Absences        whether nodes have left their addresses
//! Context         the attached cluster, and the events, warnings and gaps that all parts report
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

mod active_rules;
pub mod after_rules;
pub mod api;
mod asked_roles;
mod context;
pub mod environment;
mod event_log;
mod evidence;
pub mod failover;
mod failover_waits;
mod main_loop;
mod node_restarts;
mod periodic_checks;
pub mod remote;
mod requests;
mod selecting;
pub mod session;
pub mod signal_requests;
pub mod status;
mod stop;
mod suspend;
mod views;

use active_rules::ActiveRules;
use after_rules::RulesEnded;
use context::Context;
use environment::{Environment, Process};
use failover::FailoverWatch;
use main_loop::Control;
use raftq_attach::Options;
use raftq_attach::attached::Attached;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_controller::{Mode, Reach, Setup, end_of};
use raftq_core::rules::{Compiled, RandomGroups, Report as RuleReport, Source, Table};
use raftq_kernel::control_socket::listener::{ControlListener, Listen};
use raftq_kernel::terminal::color::Line;
use raftq_nemesis::{Happened, Hosted, Nemesis};
use raftq_results::outcome::Outcome;
use raftq_results::recorder::Recorder;
use remote::Controller;
use requests::Requests;
use selecting::how_queued;
use signal_requests::Embedding;
use std::sync::Arc;

/// How often the main thread checks that the firewall still has raftq's rules.
const CHECK_EVERY: Nanos = Nanos::from_secs(1);

/// The options of a run.
pub struct Run<'a> {
    /// How to attach.
    pub options: Options<'a>,
    /// How long the run lasts. `None`: until the last rule has ended, or Ctrl-C.
    pub lasts: Option<Nanos>,
    /// Whether only warnings are printed.
    pub quiet: bool,
    /// Reads the rules again. The argument is for [`Inputs::earlier_groups`].
    ///
    /// [`Inputs::earlier_groups`]: raftq_core::rules::Inputs::earlier_groups
    pub reload: Box<dyn Fn(RandomGroups) -> Result<Compiled, RuleReport> + 'a>,
    /// Compiles other rules for the same cluster.
    pub load: Box<dyn Fn(Source, RandomGroups) -> Result<Compiled, RuleReport> + 'a>,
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

impl Run<'_> {
    fn mode(&self) -> Mode {
        match (self.beside, &self.behind) {
            (Some(_), _) => Mode::Experiment,
            (None, Some(_)) => Mode::Embedded,
            (None, None) => Mode::Attached,
        }
    }

    fn setup(&self, nemesis: &Nemesis<'_>) -> Setup {
        Setup {
            mode: self.mode(),
            reach: self.host.as_ref().map_or(Reach::Nothing, |hosted| hosted.reach),
            lasts: self.lasts,
            can_ask: nemesis.can_ask(),
            spares_majority: nemesis.spares_majority(),
        }
    }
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
    apply_in(&Process, table, run, finish)
}

/// As [`apply`], in any environment.
pub fn apply_in<T>(
    environment: &dyn Environment,
    table: Table,
    run: &Run<'_>,
    finish: impl FnOnce(RulesEnded) -> T,
) -> Result<T, Error> {
    let signal_requests = environment.signals(run)?;
    let mut status = environment.status(run);
    // A controller binds roles, applies faults, takes steps and ends the run.
    let (rules, faults, steps) = Default::default();
    let idle = run.controller.map(|_| Table { rules, faults, steps, ..table.clone() });
    let scheduled = idle.as_ref().unwrap_or(&table);
    let nemesis = Nemesis::new(scheduled, run.host.as_ref())?;
    let rules = raftq_controller::Controller::new(scheduled, run.setup(&nemesis));
    // Opened before any rule starts, because the user may rely on it.
    let loopback = run.listen.map(ControlListener::loopback).transpose()?;
    let whole = end_of(scheduled, None);
    let table = if idle.is_some() { Arc::new(table) } else { Arc::clone(rules.table_in_force()) };
    let mut attached = match run.attach {
        Some(attach) => attach(table, &run.options)?,
        None => raftq_attach::attach(table, &run.options)?,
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
    let (requests, early) = match run.controller {
        // Only the controller switches rules.
        Some(controller) => {
            let early = remote::start_with(
                controller,
                &mut attached,
                &signal_requests,
                run.options.observes,
            )?;
            let ended = || Error::new("the run was ended before its rules' clock started");
            (Requests::default(), early.ok_or_else(ended)?)
        }
        None => {
            (Requests::new(environment.serve(&mut attached, loopback, &mut status)?), Vec::new())
        }
    };
    // Threads that were started before have given up their privileges themselves.
    environment.limit_privileges(run);
    if let Some(behind) = &run.behind {
        (behind.ready)(attached.run_id());
    }
    let mut cx = Context::new(run, environment, attached, status);
    cx.print_warnings();
    if let Some((lasts, whole)) = run.lasts.zip(whole).filter(|(lasts, whole)| lasts < whole) {
        let [lasts, whole] = [lasts, whole].map(Nanos::as_secs_f64);
        cx.warn(format!("--for ends the rules after {lasts:.1} s of their {whole:.1} s"));
    }
    let control = Control {
        rules: ActiveRules::new(&cx, rules, nemesis),
        signals: signal_requests,
        requests,
        recovery: failover_waits::Recovery::default(),
        checks: periodic_checks::PeriodicChecks::new(&cx),
        absences: node_restarts::Absences::default(),
        asked_roles: asked_roles::AskedRoles::default(),
        cut: failover_waits::CutExtension::default(),
        stop: stop::StopCondition::new(&cx),
        phases_until: None,
        cx,
    };
    Ok(control.run(early, finish))
}
