//! One node: its processes, data, log and state.

use super::exits::{Change, ChangedTo, Death, Deaths, Start};
use super::expected_exits::{Covers, Excuse, Excuses};
use super::machine::{Machine, NodeAction};
use super::panics::null_pointer::NullPointer;
use super::panics::{EXCUSED, EXITED, NOTE};
use crate::adapter::{Adapter, CleanLog, Joining, Program};
use crate::clock::{Deadline, now, since};
use crate::error::Context;
use crate::process::end_of;
use crate::text::{on_terminal, without_colors};
use crate::{Error, Result};
use raftq_common::disk_report::DiskReport;
use raftq_common::host_fault::Script;
use raftq_core::rules::host_faults::{Activation, HostFault, Observed};
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The state of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeState {
    /// The node runs.
    Running,
    /// The node was paused and can be resumed.
    Paused,
    /// The node was ended and can be started again.
    Down,
    /// The node ended unexpectedly. The text contains its exit status.
    Died(String),
}

/// What a node had stored when it lost its power.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskUse {
    /// So many changes of its disk.
    Changes(u64),
    /// Data elsewhere. The text continues "the power failure".
    Bypassed(String),
}

/// One node of a cluster.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
pub(super) struct Node {
    index: usize,
    name: String,
    log: PathBuf,
    machine: Box<dyn Machine>,
    state: NodeState,
    starts: u32,
    is_adopted: bool,
    /// When it was created, and the time of its last start.
    made: Duration,
    started: Duration,
    /// Whether its data was removed since its last start.
    wiped: bool,
    excuses: Excuses,
    /// The last rule that has changed its clocks.
    clock_rule: Option<String>,
    deaths: Arc<Deaths>,
    adapter: Adapter,
    /// Copies its output to the log, if there are secrets to remove.
    output: Option<CleanLog>,
    /// Whether the node was added to a running cluster.
    pub(super) joined: bool,
    /// When it may be added again.
    pub(super) next_addition: Deadline,
    /// Whether it is started with the release to which the cluster is upgraded.
    pub(super) upgraded: bool,
    /// Whether the node is being removed. In some systems it then ends by itself.
    pub(super) leaving: bool,
    /// Whether that request has succeeded, while the node still runs.
    pub(super) was_removed: bool,
    /// Unless it is a voter.
    pub(super) state_as_member: Option<super::MemberState>,
}

impl Node {
    /// Its processes, if it runs on this host.
    pub(super) fn pids(&self) -> Vec<u32> {
        self.machine.pids()
    }

    pub(super) fn new(
        index: usize,
        name: &str,
        log: PathBuf,
        machine: Box<dyn Machine>,
        deaths: Arc<Deaths>,
        adapter: Adapter,
    ) -> Self {
        Self {
            index,
            name: name.to_owned(),
            log,
            machine,
            state: NodeState::Down,
            starts: 0,
            is_adopted: false,
            made: now(),
            started: Duration::ZERO,
            wiped: false,
            excuses: Excuses::default(),
            clock_rule: None,
            deaths,
            adapter,
            output: None,
            joined: false,
            next_addition: Deadline::after(Duration::ZERO),
            upgraded: false,
            leaving: false,
            was_removed: false,
            state_as_member: None,
        }
    }

    pub(super) fn program(&self) -> Result<Program> {
        let (program, pids) = (self.machine.program()?, self.machine.pids());
        // Of an image or another host, this host does not have the files.
        let is_here = !pids.is_empty() && Path::new(&program.path).is_absolute();
        Ok(if is_here { program.seen_in(&pids, since(self.made)) } else { program })
    }

    /// Takes over a node that runs already.
    pub(super) fn adopt(&mut self) -> Result<()> {
        (self.starts, self.state, self.is_adopted) = (1, NodeState::Running, true);
        self.note("it runs already; its output goes where it went before")
    }

    pub(super) fn start(&mut self, joining: &Joining) -> Result<()> {
        let program = self.machine.path(joining).context(|| self.name.clone())?;
        match self.state() {
            NodeState::Down | NodeState::Died(_) => {}
            other => return Err(self.cannot("be started", &other)),
        }
        self.starts += 1;
        self.excuses.forget_ended();
        self.note(&format!("start {} of {}", self.starts, program.display()))?;
        self.started = now();
        let wiped = std::mem::take(&mut self.wiped);
        self.deaths.starting(&Start { node: self.index, at: self.started, wiped });
        let how = match (self.starts, wiped) {
            (1, _) => "started",
            (_, false) => "started again",
            (_, true) => "started again without its data",
        };
        self.changed(ChangedTo::Started, self.started, how);
        if self.output.is_none() {
            let output = CleanLog::new(&self.log, self.adapter.secrets());
            self.output = output.context(|| format!("{}: its log", self.name))?;
        }
        let output = self.output.as_ref().map_or_else(|| self.log.clone(), CleanLog::path);
        self.machine.log_to(output);
        let _alone = self.deaths.start_alone();
        self.machine.act(&NodeAction::Start(joining.clone()))?;
        self.adapter.node_started(self.index, self.starts == 1 || wiped, joining.joined);
        for pid in self.machine.pids() {
            self.deaths.spawned(pid, &program);
        }
        self.state = NodeState::Running;
        self.machine.pidfd().map_or(Ok(()), |pidfd| self.deaths.watch(self.index, pidfd))
    }

    pub(super) fn kill(&mut self) -> Result<()> {
        match self.state() {
            NodeState::Running | NodeState::Paused => {}
            // It stays down, like a node that has outlived the fault of its host until now.
            NodeState::Died(_) if self.excuses.at(now()).is_some() => {
                self.state = NodeState::Down;
                return Ok(());
            }
            other => return Err(self.cannot("be killed", &other)),
        }
        self.machine.act(&NodeAction::Kill)?;
        // On another host it may have exited by itself just before.
        self.state();
        self.state = NodeState::Down;
        self.changed(ChangedTo::Down, now(), "killed");
        self.note("killed")
    }

    /// Sends SIGTERM, and SIGKILL if the node does not end in time. Returns a message if SIGKILL
    /// was necessary.
    pub(super) fn stop(&mut self) -> Result<Option<String>> {
        match self.state() {
            NodeState::Running | NodeState::Paused => {}
            other => return Err(self.cannot("be stopped", &other)),
        }
        let killed = self.machine.act(&NodeAction::Stop)?.remark();
        self.state();
        self.state = NodeState::Down;
        let how = killed.as_deref().unwrap_or("stopped");
        self.changed(ChangedTo::Down, now(), how);
        self.note(how)?;
        Ok(killed)
    }

    pub(super) fn pause(&mut self) -> Result<()> {
        match self.state() {
            NodeState::Running => self.machine.act(&NodeAction::Pause)?,
            other => return Err(self.cannot("be paused", &other)),
        };
        self.state = NodeState::Paused;
        self.changed(ChangedTo::Paused, now(), "paused");
        self.note("paused")
    }

    pub(super) fn check_pause(&mut self) -> Result<Observed> {
        self.machine.act(&NodeAction::CheckPause)
    }

    pub(super) fn resume(&mut self) -> Result<Observed> {
        let observed = match self.state() {
            NodeState::Paused => self.machine.act(&NodeAction::Resume)?,
            other => return Err(self.cannot("be resumed", &other)),
        };
        self.state = NodeState::Running;
        self.changed(ChangedTo::Resumed, now(), "resumed");
        self.note("resumed").map(|()| observed)
    }

    pub(super) fn wipe(&mut self) -> Result<()> {
        match self.state() {
            NodeState::Down => {}
            other => return Err(self.cannot("be wiped", &other)),
        }
        self.machine.act(&NodeAction::Wipe)?;
        self.wiped = true;
        self.note("its data was removed")
    }

    /// Syncs its disk after its first start, if that is wanted.
    pub(super) fn sync_after_start(&mut self) -> Result<()> {
        if self.adapter.disk().is_some_and(|plan| plan.sync_after_start) {
            self.machine.act(&NodeAction::Sync)?;
        }
        Ok(())
    }

    /// What it has written outside its disk so far is no data of the load.
    pub(super) fn begin_load(&mut self) -> Result<()> {
        self.ask_about_files(&NodeAction::BeginLoad).map(drop)
    }

    /// Only a node that raftq starts has a data directory.
    pub(super) fn ask_about_files(&mut self, action: &NodeAction) -> Result<Observed> {
        if self.is_adopted { Ok(Observed::DONE) } else { self.machine.act(action) }
    }

    /// How it has used its disk from the last call until a power failure, if one came.
    pub(super) fn disk_use(&mut self) -> Result<Option<DiskUse>> {
        if self.adapter.disk().is_none() {
            return Ok(None);
        }
        Ok(match self.machine.act(&NodeAction::ReportDiskUse)? {
            Observed::Disk(DiskReport::Affected(count)) => Some(DiskUse::Changes(count)),
            Observed::Missed(what) => Some(DiskUse::Bypassed(what)),
            _ => None,
        })
    }

    /// Begins a fault of its host.
    pub(super) fn inject(&mut self, activation: &Activation) -> Result<Option<String>> {
        let Activation { rule, fault, .. } = activation;
        let runs = self.runs();
        if let HostFault::PowerFailure(_) = fault {
            if runs {
                self.kill()?;
            }
            self.state = NodeState::Down;
        }
        if fault.get().properties().may_be_fatal {
            let is_error = matches!(fault, HostFault::Disk(_));
            self.excuses
                .begin(rule, if is_error { Covers::IntendedExits } else { Covers::AnyExit });
        }
        if let HostFault::Clock(_) = fault {
            self.clock_rule = Some(rule.clone());
        }
        let done = self.machine.act(&NodeAction::Inject(activation.clone()));
        if let HostFault::Command(Script { undo: None, .. }) = fault {
            self.excuses.command_done(rule, now());
        }
        self.note_fault(rule, "begins", done).map(Observed::remark)
    }

    /// Ends the fault of this rule. A node that has exited because of it is started again.
    pub(super) fn end(&mut self, rule: &str, joining: &Joining) -> Result<Observed> {
        self.state();
        let done = self.machine.act(&NodeAction::End(rule.to_owned()));
        let done = self.note_fault(rule, "ends", done);
        let has_died = matches!(self.state(), NodeState::Died(_));
        if self.excuses.end(rule, now()) && has_died {
            // Later exits are not excused.
            self.start(joining)?;
        }
        done
    }

    /// Fails if a wait could not be corrected after the last clock fault. The monotonic clock keeps
    /// its offset, so that can happen at any time.
    pub(super) fn check_clocks(&mut self) -> Result<()> {
        let Some(rule) = self.clock_rule.clone() else { return Ok(()) };
        self.machine.act(&NodeAction::End(rule)).map(drop)
    }

    fn note_fault(&self, rule: &str, step: &str, done: Result<Observed>) -> Result<Observed> {
        let hide = |text: &str| self.adapter.secrets().hide(text);
        let done = done
            .map(|observed| match observed {
                Observed::Done(remark) => Observed::Done(remark.as_deref().map(hide)),
                Observed::Missed(why) => Observed::Missed(hide(&why)),
                Observed::Disk(DiskReport::Held { at, last, ended }) => {
                    Observed::Disk(DiskReport::Held { at, last: hide(&last), ended })
                }
                Observed::Disk(_) | Observed::Files(_) | Observed::NotBack => observed,
            })
            .map_err(|e| Error::new(hide(&e.to_string())));
        let remark = done.clone().map_or_else(|e| Some(e.to_string()), Observed::remark);
        let remark = remark.map_or(String::new(), |remark| format!(": {remark}"));
        self.note(&format!("\"{rule}\" {step}{remark}")).and(done)
    }

    /// Marks the node as removed from the cluster, and stops it if it still runs. In some systems a
    /// removed node ends by itself.
    pub(super) fn leave(&mut self) -> Result<Option<String>> {
        self.note("removed from the cluster")?;
        let stopped = if self.runs() { self.stop()? } else { None };
        (self.state, self.leaving, self.was_removed) = (NodeState::Down, false, false);
        self.changed(ChangedTo::Removed, now(), "removed from the cluster");
        Ok(stopped)
    }

    /// Returns the current state. An unexpected death is detected and reported here, once.
    pub(super) fn state(&mut self) -> NodeState {
        if matches!(self.state, NodeState::Running | NodeState::Paused)
            && let Some(status) = self.machine.ended()
        {
            let (excuse, how) = self.excuse(status);
            let excused = if excuse.is_some() || self.leaving { EXCUSED } else { "" };
            // Errors are ignored: the events below contain this too.
            let _ = self.note(&format!("{EXITED}: {how}{excused}"));
            self.changed(ChangedTo::Down, now(), &format!("exited by itself: {how}"));
            if self.leaving {
                self.state = NodeState::Down;
            } else {
                let how_and_log = format!("{how}; its log ends:\n{}", self.log_tail());
                let (node, name) = (self.index, self.name.clone());
                let (at, status) = (now(), how.clone());
                self.deaths.add(Death { node, name, at, status, how: how_and_log, excuse });
                self.state = NodeState::Died(how);
            }
        }
        self.state.clone()
    }

    /// The fault that excuses an exit with this status, and how to describe the exit.
    fn excuse(&self, status: String) -> (Option<Excuse>, String) {
        let (excuse, covers_any) = (self.excuses.at(now()), self.excuses.cover_any_exit(now()));
        let Some(fault) = excuse.clone().filter(|_| !covers_any) else { return (excuse, status) };
        match NullPointer::of(&self.tail(), &status) {
            NullPointer::None => (excuse, status),
            NullPointer::Nearby => {
                let how = format!("{status}, soon after it had logged a null pointer");
                (Some(Excuse { is_certain: false, ..fault }), how)
            }
            NullPointer::Fatal => (
                None,
                format!("{status}, at a null pointer, which `{}` does not excuse", fault.rule),
            ),
        }
    }

    /// Whether the node has a process, paused or not.
    pub(super) fn runs(&mut self) -> bool {
        matches!(self.state(), NodeState::Running | NodeState::Paused)
    }

    /// The time of the last start.
    pub(super) fn started(&self) -> Duration {
        self.started
    }

    fn changed(&self, to: ChangedTo, at: Duration, how: &str) {
        self.deaths.changed(&Change { node: self.index, at, to, how: how.to_owned() });
    }

    /// Writes a line from raftq into the node's log, to mark starts, kills and other changes.
    pub(super) fn note(&self, what: &str) -> Result<()> {
        self.output.iter().for_each(CleanLog::flush);
        let mut log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.log)
            .context(|| format!("the log {}", self.log.display()))?;
        writeln!(log, "{NOTE} {what}").context(|| format!("the log {}", self.log.display()))
    }

    pub(super) fn log(&self) -> &Path {
        &self.log
    }

    /// The end of its log, with any secrets.
    fn tail(&self) -> String {
        self.output.iter().for_each(CleanLog::flush);
        String::from_utf8_lossy(&end_of(&self.log).unwrap_or_default()).into_owned()
    }

    /// The last lines of its log, indented.
    pub(super) fn log_tail(&self) -> String {
        let text = without_colors(&self.tail());
        let lines: Vec<&str> = text.lines().collect();
        let last = &lines[lines.len().saturating_sub(12)..];
        on_terminal(&self.adapter.secrets().hide(&format!("    {}", last.join("\n    "))), false)
            .into_owned()
    }

    fn cannot(&self, what: &str, state: &NodeState) -> Error {
        let is = match state {
            NodeState::Running => "it runs".to_owned(),
            NodeState::Paused => "it is paused".to_owned(),
            NodeState::Down => "it is down".to_owned(),
            NodeState::Died(how) => format!("it exited by itself ({how})"),
        };
        Error::new(format!("{} cannot {what}: {is}", self.name))
    }
}
