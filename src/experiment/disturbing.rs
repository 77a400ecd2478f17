//! The fault phase: an attached raftq, whose rules may also act on the nodes.

use super::loads::Loads;
use super::partitions::{Partition, Reachability};
use super::progress::Standing;
use super::{Course, Failure, PCAP, WIRE};
use crate::attach::{Options, QueueKind};
use crate::control::{self, Progress, Run};
use crate::datapath::monitor;
use crate::fleet::controller::Fleet;
use crate::kernel::clock;
use crate::nemesis::cluster_host::{ClusterHost, check_offered, leave_out};
use crate::nemesis::reach::Reach;
use crate::nemesis::{Happened, Hosted};
use crate::results::outcome::Outcome;
use crate::rules::{Diagnostic, Report, Table};
use crate::time::Nanos;
use raftq_harness::cluster::Cluster;
use std::cell::RefCell;
use std::sync::Arc;

/// The most actions on nodes that the summary lists; `events.jsonl` has them all.
pub const HAPPENED_MAX: usize = 200;

/// How long the fault phase continues after the last start of a rule, if rules have no end.
const LASTS: Nanos = Nanos::from_secs(10);

/// The result of the fault phase, and what was done to nodes in it.
pub(super) struct Disturbed {
    pub(super) outcome: Outcome,
    pub(super) partitions: Vec<Partition>,
    pub(super) done: Vec<Happened>,
}

impl Course<'_> {
    /// Runs the fault phase.
    pub(super) fn disturb(
        &self,
        cluster: &Cluster,
        host: &Arc<ClusterHost>,
        loads: &Loads,
        fleet: Option<&Fleet>,
    ) -> Result<Disturbed, Failure> {
        let recorder = self.recorder.get().expect("everything that happens is recorded");
        let yaml = cluster.cluster_yaml();
        let mut compiled = self.run.scenario.compile(&yaml).map_err(Failure::Input)?;
        for left_out in leave_out(&mut compiled.table, &self.run.adapter) {
            self.say(&left_out);
        }
        let lasts = self.run.scenario.lasts.or_else(|| {
            control::end_of(&compiled.table, None)
                .is_none_or(|end| end == Nanos::ZERO)
                .then(|| last_start(&compiled.table) + LASTS)
        });
        let done = RefCell::new(Vec::new());
        let reach = RefCell::new(Reachability::default());
        if self.run.scenario.progress_within.is_some() {
            reach.replace(Reachability::new(&compiled.table));
        }
        let on_event = |happened: &Happened| {
            reach.borrow_mut().see(happened);
            if happened.was_done() && done.borrow().len() < HAPPENED_MAX {
                done.borrow_mut().push(happened.clone());
            }
        };
        let beside = |progress: &Progress| {
            let writable = !recorder.has_failed() && loads.failure().is_none();
            writable.then(|| {
                Standing {
                    phase: "faults",
                    left: progress.left,
                    share: progress.share,
                    leader: progress.leader.clone(),
                    rate: loads.rate(clock::now()),
                    active: &progress.active,
                }
                .line()
            })
        };
        self.status.borrow_mut().clear();
        let attach = |table: Arc<Table>, options: &Options<'_>| match fleet {
            Some(fleet) => fleet.attach(table, options),
            None => crate::attach::attach(table, options),
        };
        let trace = self.run.trace.then(|| self.run.folder.join("trace.jsonl"));
        let trace = trace.as_deref();
        let pcap = self.run.folder.join(PCAP);
        let pcap = self.run.capture_to(&pcap);
        let wire = self.run.folder.join(WIRE);
        let wire = Some(monitor::Copy::File(&wire));
        let run = Run {
            options: Options {
                queue: QueueKind::Raw,
                urgent: true,
                flavour: self.flavour,
                trace,
                pcap,
                wire,
                inline: Some("raftq run records what happens to each packet"),
                local: None,
            },
            lasts,
            quiet: self.run.quiet,
            reload: Box::new(|| {
                let mut compiled = self.run.scenario.compile(&yaml)?;
                leave_out(&mut compiled.table, &self.run.adapter);
                Ok(compiled)
            }),
            load: Box::new(|rules| {
                let mut compiled = self.run.scenario.compile_other(rules, &yaml)?;
                check_offered(&compiled.table, &self.run.adapter).map_err(|why| {
                    let help = "leave the rule out, or mark it `optional: true`";
                    Report::without_place(vec![Diagnostic::error(why).help(help)])
                })?;
                leave_out(&mut compiled.table, &self.run.adapter);
                Ok(compiled)
            }),
            listen: self.run.listen,
            host: Some(Hosted { host: Arc::<ClusterHost>::clone(host), reach: Reach::Everything }),
            record: Some(recorder),
            on_event: Some(&on_event),
            beside: Some(&beside),
            behind: None,
            attach: fleet.map(|_| &attach as &_),
            controller: None,
        };
        let outcome = control::run(compiled.table, &run)?;
        if recorder.has_failed() {
            let path = recorder.path().display();
            return Err(Failure::Environment(format!("{path} could not be written")));
        }
        if let Some(why) = loads.failure() {
            return Err(why);
        }
        let start = recorder.timeline().rules_start_ns.unwrap_or_default();
        Ok(Disturbed { outcome, done: done.take(), partitions: reach.take().partitions(start) })
    }
}

fn last_start(table: &Table) -> Nanos {
    let rules = table.rules.iter().map(|rule| &rule.window);
    let windows = rules.chain(table.faults.iter().map(|fault| &fault.window));
    let timed = windows.filter(|window| !window.by_switch());
    timed.map(|window| window.at).max().unwrap_or(Nanos::ZERO)
}
