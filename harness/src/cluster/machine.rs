//! The machine that a node runs on: its processes and its data.

use super::log_files;
use super::outside::OutsideData;
use crate::Result;
use crate::adapter::{Adapter, Joining, NodePlace, Program, raftq};
use crate::error::Context;
use crate::helper::{Helper, Holds};
use crate::netns::Namespace;
use crate::process::Launch;
use crate::process_tree::ProcessTree;
use crate::removal::remove_directory;
use nix::sys::signal::Signal;
use raftq_common::process::Stat;
use raftq_core::rules::host_faults::{Activation, HostFault, Observed, Request};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::fs;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

/// How long a node may take to end after SIGTERM.
const STOP_MAX: Duration = Duration::from_secs(10);

/// All that can be done to a node, on any host, whether or not raftq has started it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum NodeAction {
    /// Starts it with the data that it has.
    Start(Joining),
    /// Sends SIGKILL to all its processes.
    Kill,
    /// Sends SIGTERM, and SIGKILL if it does not end in time.
    Stop,
    /// Sends SIGSTOP.
    Pause,
    /// Reports whether its pause has lasted so far.
    CheckPause,
    /// Sends SIGCONT.
    Resume,
    /// Removes its data.
    Wipe,
    /// Begins a fault of its host.
    Inject(Activation),
    /// Ends the fault of this rule.
    End(String),
    /// Syncs its disk, if it has one of its own.
    Sync,
    /// What it has written outside its data directory so far belongs to its start.
    BeginLoad,
    /// Sends [`Request::ReportDiskUse`], if it has a disk of its own.
    ReportDiskUse,
    /// A miss if it may have had data outside its data directory at a wipe. The remark says why
    /// files there may explain a violation. Either text continues the node's name.
    ReportOtherFiles,
    /// The response has the files outside its data directory that it has used.
    ListOtherFiles,
}

/// Runs the processes of one node.
pub trait Machine: Debug + Send {
    /// The path of the node's program.
    fn path(&self, joining: &Joining) -> Result<PathBuf>;
    /// The node's program, with its version.
    fn program(&self) -> Result<Program>;
    /// Sets the file of this host that gets the node's output from its next start on.
    fn log_to(&mut self, _output: PathBuf) {}
    /// Acts on the node. Returns when that has taken effect.
    fn act(&mut self, action: &NodeAction) -> Result<Observed>;
    /// The exit status, if the node has ended by itself since its last start. That is also known
    /// after a `kill` or `stop` that came too late.
    fn ended(&mut self) -> Option<String>;
    /// Its processes, if it runs on this host.
    fn pids(&self) -> Vec<u32> {
        Vec::new()
    }
    /// Becomes readable when the node ends, if it runs on this host.
    fn pidfd(&self) -> Option<&OwnedFd> {
        None
    }
}

/// A node on this host.
#[derive(Debug)]
pub struct LocalNode {
    adapter: Adapter,
    places: Vec<NodePlace>,
    node: usize,
    output: PathBuf,
    family: Option<ProcessTree>,
    /// How it has exited by itself.
    exit: Option<String>,
    /// Started for its disk, or for the first fault of its host.
    helper: Option<Helper>,
    is_formatted: bool,
    outside: OutsideData,
    pub(super) holds: Holds,
}

impl LocalNode {
    /// One of these nodes, which does not run yet.
    #[must_use]
    pub fn new(adapter: &Adapter, places: &[NodePlace], node: usize) -> Self {
        Self {
            adapter: adapter.clone(),
            places: places.to_vec(),
            node,
            output: "/dev/null".into(),
            family: None,
            exit: None,
            helper: None,
            is_formatted: false,
            outside: OutsideData::new(adapter, &places[node].data),
            holds: Holds::default(),
        }
    }

    fn ask(&mut self, request: &Request) -> Result<Observed> {
        if let Some(helper) = &mut self.helper {
            return helper.ask(request);
        }
        let NodePlace { name, data, netns, .. } = &self.places[self.node];
        let net = netns.clone().unwrap_or_else(|| Namespace::own().path());
        self.helper.insert(Helper::start(name, data, &net, self.holds.clone())?).ask(request)
    }

    /// Lets the node's processes end. Returns a remark on the OOM killer.
    fn release(&mut self) -> Option<String> {
        // If the helper is gone, nothing waits for it.
        self.helper.as_mut()?.ask(&Request::Release).ok()?.remark()
    }

    /// Sends SIGKILL to all processes. Returns the status of the first, unless `ended` has it.
    fn end_processes(&mut self) -> Result<Option<ExitStatus>> {
        let Some(mut family) = self.family.take().filter(|_| self.exit.is_none()) else {
            return Ok(None);
        };
        if self.helper.is_some() {
            // If the helper is gone, the node has to end all the same.
            let _ = self.outside.set_stopped(true, self.helper.as_mut());
            family.signal(Signal::SIGKILL)?;
            self.release();
        }
        let status = family.kill();
        self.outside.release();
        status.map(Some)
    }

    fn write(&mut self, files: Vec<(PathBuf, String)>) -> Result<()> {
        let data = self.places[self.node].data.clone();
        fs::create_dir_all(&data).context(|| "its data directory".into())?;
        let Some(plan) = self.adapter.disk() else {
            return files.iter().try_for_each(|(path, text)| {
                let made = fs::create_dir_all(path.parent().unwrap_or(&data));
                made.and_then(|()| fs::write(path, text)).context(|| path.display().to_string())
            });
        };
        if !self.is_formatted {
            self.ask(&Request::Format(data, plan))?;
            self.is_formatted = true;
        }
        self.ask(&Request::Write(files)).map(drop)
    }

    fn start(&mut self, joining: &Joining) -> Result<()> {
        let NodePlace { name, netns, .. } = self.places[self.node].clone();
        let launch = self.adapter.launch(&self.places, self.node, joining)?;
        self.write(launch.files).and_then(|()| self.watch()).context(|| name.clone())?;
        let (mut program, mut args) = (launch.program, launch.args);
        let (is_watched, fresh) = (self.outside.is_watched(), self.adapter.fresh_places());
        // The launcher's mounts have to be seen before the node writes to them.
        let launcher_stops = (is_watched || !fresh.is_empty()) && !launch.launcher.is_empty();
        let stop: &[&str] =
            if self.outside.is_traced() { &["--stop", "--trace"] } else { &["--stop"] };
        let (of_launcher, of_gate) = if launcher_stops { (stop, &[][..]) } else { (&[][..], stop) };
        if !launch.launcher.is_empty() {
            let own = ["host", "node"].iter().chain(of_launcher).copied();
            let own = own.chain(launch.launcher.iter().map(String::as_str));
            let wrapped = std::mem::replace(&mut program, raftq().into());
            args.splice(..0, own.chain(["--"]).map(Into::into).chain([wrapped.into()]));
        }
        let launch = Launch {
            name,
            program,
            args,
            env: launch.env,
            netns,
            stdout: self.output.clone(),
            stderr: self.output.clone(),
            ended_by: Signal::SIGKILL,
        };
        self.exit = None;
        let shares_mounts = self.is_formatted || is_watched;
        let host = self.helper.as_ref().filter(|_| shares_mounts).map(Helper::pid);
        self.outside.start(host.unwrap_or(std::process::id()));
        let family = ProcessTree::spawn(match &self.helper {
            Some(helper) => helper.gate(launch, shares_mounts, of_gate),
            None => launch,
        })?;
        if self.helper.is_none() && !launcher_stops {
            self.family = Some(family);
            return Ok(());
        }
        family.await_stop()?;
        let pids = family.pids();
        if let Some(pid) = pids.first() {
            self.outside.adopt(*pid);
        }
        if let Some(helper) = &mut self.helper {
            helper.ask(&Request::Adopt(pids))?;
        }
        self.family.insert(family).resume().map(drop)
    }

    /// Lets the helper look for data outside the data directory.
    fn watch(&mut self) -> Result<()> {
        let Some(watch) = self.outside.watch() else { return Ok(()) };
        let watched = self.ask(&Request::WatchOutside(watch.clone()))?;
        let is_needed = self.outside.needs_tracing(&watched);
        let traced = is_needed.then(|| self.ask(&Request::TraceFiles(watch))).transpose()?;
        self.outside.set_watch(&watched, traced);
        Ok(())
    }

    /// A miss instead, if a power failure has not reached the node's own mounts.
    fn report_disk_use(&mut self) -> Result<Observed> {
        let observed = self.ask(&Request::ReportDiskUse)?;
        Ok(self.outside.missed_by_power_failure().map_or(observed, Observed::Missed))
    }

    fn kill(&mut self) -> Result<()> {
        self.ended();
        self.outside.search_mounts(&self.pids());
        // A process that was exiting at that moment keeps its own status.
        let own = self.end_processes()?.filter(|it| it.signal() != Some(Signal::SIGKILL as i32));
        self.note_own_exit(own);
        Ok(())
    }

    fn stop(&mut self) -> Result<Option<String>> {
        self.ended();
        self.outside.search_mounts(&self.pids());
        let family = self.family.as_ref().filter(|_| self.exit.is_none());
        let first = family.and_then(|family| Stat::of(*family.pids().first()?));
        let was_exiting = first.is_some_and(Stat::is_ending);
        let in_time = family.map_or(Ok(true), |family| family.ask_to_end(STOP_MAX))?;
        // Only its first thread may have been exiting.
        let is_asked =
            |it: &ExitStatus| it.success() || it.signal() == Some(Signal::SIGTERM as i32);
        let own = self.end_processes()?.filter(|it| was_exiting && in_time && !is_asked(it));
        self.note_own_exit(own);
        Ok((!in_time)
            .then(|| format!("it was still running {STOP_MAX:?} after SIGTERM, and was killed")))
    }

    /// Takes the status of a node that was ending by itself when raftq ended it.
    fn note_own_exit(&mut self, own: Option<ExitStatus>) {
        if let Some(status) = own {
            self.outside.note_exit(status);
            self.exit.get_or_insert_with(|| status.to_string());
        }
    }

    /// Call it before the data is removed.
    fn keep_log_files(&self) {
        let place = &self.places[self.node];
        let data = match &self.helper {
            _ if self.adapter.disk().is_none() => place.data.clone(),
            Some(helper) if self.is_formatted => helper.path_of(&place.data),
            _ => return,
        };
        if let Some(to) = self.adapter.kept_files_of(place) {
            log_files::keep(data, to);
        }
    }

    fn wipe(&mut self) -> Result<()> {
        self.keep_log_files();
        self.outside.wipe(self.helper.as_mut())?;
        let NodePlace { name, data, .. } = &self.places[self.node];
        // A disk of its own is formatted at the next start.
        if self.adapter.disk().is_some() {
            self.is_formatted = false;
            return Ok(());
        }
        match remove_directory(data) {
            Err(e) if e.kind() != ErrorKind::NotFound => {
                Err(e).context(|| format!("{name}: removing its data"))
            }
            _ => Ok(()),
        }
    }
}

impl Drop for LocalNode {
    fn drop(&mut self) {
        let _ = self.kill();
        self.keep_log_files();
    }
}

impl Machine for LocalNode {
    fn path(&self, joining: &Joining) -> Result<PathBuf> {
        Ok(self.adapter.launch(&self.places, self.node, joining)?.program)
    }

    fn program(&self) -> Result<Program> {
        self.adapter.program(&self.places)
    }

    fn log_to(&mut self, output: PathBuf) {
        self.output = output;
    }

    fn act(&mut self, action: &NodeAction) -> Result<Observed> {
        match action {
            NodeAction::Start(joining) => self.start(joining)?,
            NodeAction::Kill => self.kill()?,
            NodeAction::Stop => return self.stop().map(Observed::Done),
            NodeAction::Pause => {
                self.outside.set_stopped(true, self.helper.as_mut())?;
                self.family.iter_mut().try_for_each(ProcessTree::pause)?;
            }
            NodeAction::CheckPause => {
                return Ok(self.family.as_ref().map_or(Observed::DONE, ProcessTree::check_pause));
            }
            NodeAction::Resume => {
                self.outside.set_stopped(false, self.helper.as_mut())?;
                return self.family.as_mut().map_or(Ok(Observed::DONE), ProcessTree::resume);
            }
            NodeAction::Wipe => self.wipe()?,
            NodeAction::Inject(fault) => {
                if matches!(fault.fault, HostFault::PowerFailure(_)) {
                    self.outside.lose_power();
                }
                self.ask(&Request::Adopt(self.pids()))?;
                return self.ask(&Request::Inject(fault.clone()));
            }
            NodeAction::End(rule) => return self.ask(&Request::End(rule.clone())),
            NodeAction::Sync if self.is_formatted => return self.ask(&Request::Sync),
            NodeAction::BeginLoad => self.outside.begin_load(&self.pids(), self.helper.as_mut())?,
            NodeAction::ListOtherFiles => {
                let files = self.outside.written_files(&self.pids(), self.helper.as_mut());
                return files.map(Observed::Files);
            }
            NodeAction::ReportOtherFiles => {
                return self.outside.report(&self.pids(), self.helper.as_mut());
            }
            NodeAction::ReportDiskUse if self.helper.is_some() && self.adapter.disk().is_some() => {
                return self.report_disk_use();
            }
            NodeAction::Sync | NodeAction::ReportDiskUse => {}
        }
        Ok(Observed::DONE)
    }

    fn ended(&mut self) -> Option<String> {
        if self.exit.is_none() {
            let status = self.family.as_mut()?.ended()?;
            self.outside.note_exit(status);
            self.outside.release();
            self.exit =
                Some(self.release().map_or(status.to_string(), |it| format!("{status}, {it}")));
        }
        self.exit.clone()
    }

    fn pids(&self) -> Vec<u32> {
        self.family.as_ref().map_or_default(ProcessTree::pids)
    }

    fn pidfd(&self) -> Option<&OwnedFd> {
        self.family.as_ref().map(ProcessTree::pidfd)
    }
}
