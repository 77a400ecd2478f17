//! The active faults of a node. Dropping this undoes them.

use crate::clock::Clocks;
use crate::command::Commands;
use crate::disk::Disk;
use crate::exposure::Exposure;
use crate::outside::{DataOutside, Tracer, left_files};
use crate::pressure::Pressure;
use raftq_common::clock::{now_ns, since_1970};
use raftq_common::error::{Context, Error, Result};
use raftq_common::host_fault::{Damage, IoFault, Script, Skew};
use raftq_common::time::Nanos;
use raftq_core::rules::host_faults::{
    Activation, HostFault, Limit, Needs, NodeHost, Observed, Remark, Request, WrittenFiles,
};
use raftq_kernel::family::Family;
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) struct Helper {
    /// The processes that raftq has named.
    processes: Vec<u32>,
    /// Those, with their descendants.
    family: Family,
    active: BTreeMap<String, Activation>,
    /// By the name of their rule.
    exposures: BTreeMap<String, Exposure>,
    commands: Commands,
    pressure: Pressure,
    clocks: Clocks,
    disk: Option<Disk>,
    has_lost_power: bool,
    outside: Option<DataOutside>,
    tracer: Option<Tracer>,
    /// Since 1970.
    created: Nanos,
}

impl Helper {
    pub(crate) fn new(net: &Path) -> Self {
        Self {
            processes: Vec::new(),
            family: Family::default(),
            active: BTreeMap::new(),
            exposures: BTreeMap::new(),
            commands: Commands::new(net),
            pressure: Pressure::default(),
            clocks: Clocks::default(),
            disk: None,
            has_lost_power: false,
            outside: None,
            tracer: None,
            created: since_1970() + now_ns(),
        }
    }

    pub(crate) fn serve(&mut self, request: Request) -> Result<Observed> {
        match request {
            Request::Format(directory, plan) => match &mut self.disk {
                Some(disk) => disk.format()?,
                None => self.disk = Some(Disk::new(directory, plan)?),
            },
            Request::Write(files) => self.disk()?.prepare(&files).context(|| "its files".into())?,
            Request::Adopt(processes) if processes == self.processes => {}
            Request::Adopt(processes) => self.adopt(processes)?,
            Request::Spare(processes) => self.family.spare(&processes),
            Request::Release => {
                self.processes.clear();
                self.disk.iter().for_each(|disk| disk.faults.set_released(true));
                return Ok(Observed::Done(self.pressure.oom_kills()));
            }
            Request::Inject(activation) => return self.inject(&activation).map(Observed::Done),
            Request::End(rule) => return self.end(&rule),
            Request::Freeze => return self.pause(true).inspect_err(|_| drop(self.pause(false))),
            Request::CheckFrozen => return self.pause(self.pressure.is_paused),
            Request::Thaw => return self.pause(false),
            Request::Sync => self.disk()?.sync().context(|| "syncing its disk".into())?,
            Request::WatchOutside(watch) => {
                let outside = self.outside.insert(DataOutside::new(&watch, self.disk.is_some()));
                let done = Observed::Done(outside.unwatched_mount.clone());
                return Ok(outside.unwatched().map_or(done, Observed::Missed));
            }
            Request::TraceFiles(watch) => match Tracer::new(&watch) {
                Ok(tracer) => self.tracer = Some(tracer),
                Err(e) => {
                    return Ok(Observed::Missed(format!("neither fanotify nor seccomp: {e}")));
                }
            },
            Request::SetStopped(is) => self.tracer.iter().for_each(|it| it.set_stopped(is)),
            Request::BeginLoad => self.outside.iter().for_each(DataOutside::begin_load),
            Request::Wipe => self.outside.iter().for_each(DataOutside::wipe),
            Request::ReportWipes => {
                let unwatched = self.outside.as_ref().and_then(DataOutside::unwatched);
                return Ok(self.unless_outside(Observed::Done(unwatched)));
            }
            Request::ReportFiles => return Ok(Observed::Files(self.written_files())),
            Request::ReportDiskUse => {
                let used = self.disk()?.report_use();
                let has_lost_power = std::mem::take(&mut self.has_lost_power);
                if !has_lost_power {
                    return Ok(used);
                }
                let unwatched = self.outside.as_ref().and_then(DataOutside::unwatched);
                return Ok(self.unless_outside(unwatched.map_or(used, Observed::Missed)));
            }
        }
        Ok(Observed::DONE)
    }

    fn written_files(&self) -> WrittenFiles {
        let watched = || self.outside.as_ref().map(DataOutside::written_files);
        self.tracer.as_ref().map(Tracer::written_files).or_else(watched).unwrap_or_default()
    }

    fn adopt(&mut self, processes: Vec<u32>) -> Result<()> {
        let is_start =
            !processes.is_empty() && !processes.iter().any(|pid| self.processes.contains(pid));
        self.processes = processes;
        self.family.add(&self.processes);
        self.commands.follow(&self.processes);
        if is_start {
            if let Some(tracer) = &self.tracer {
                tracer.start(self.processes[0]).context(|| "tracing its files".into())?;
            }
            if let Some(outside) = &mut self.outside {
                let disk = self.disk.as_ref().map(Disk::devices).transpose();
                outside.start(
                    &self.processes,
                    disk.context(|| "its disk".into())?.unwrap_or_default(),
                );
            }
            self.exposures.values().for_each(|exposure| exposure.restarted(&self.processes));
            self.pressure.restarted(&mut self.family)?;
        } else {
            self.pressure.apply(&mut self.family)?;
        }
        self.clocks.follow(&mut self.family)
    }

    fn pause(&mut self, is_paused: bool) -> Result<Observed> {
        self.exposures.values().for_each(|exposure| exposure.set_frozen(is_paused));
        Ok(if self.pressure.pause(is_paused, &mut self.family)? {
            Observed::DONE
        } else {
            Observed::Missed("the pause ended early: the node was thawed or restarted".into())
        })
    }

    fn inject(&mut self, activation: &Activation) -> Result<Remark> {
        let Activation { rule, fault, .. } = activation;
        let properties = fault.get().properties();
        let is_command = matches!(fault, HostFault::Command(_));
        // A command shows its effect by its exit code, and a disk by its operations.
        if !is_command && properties.needs == Needs::Nothing {
            let is_frozen = self.pressure.is_paused;
            let exposure = Exposure::start(&self.processes, properties.may_be_fatal, is_frozen)?;
            self.exposures.insert(rule.clone(), exposure);
        }
        self.active.insert(rule.clone(), activation.clone());
        let injected = fault.get().inject(self, activation.context());
        // A command may have done a part of its work, which `undo` is still for.
        if injected.is_err() && !is_command {
            let _ = self.end(rule);
        }
        injected
    }

    fn end(&mut self, rule: &str) -> Result<Observed> {
        let Some(activation) = self.active.remove(rule) else {
            return self.clocks.check().map(|()| Observed::DONE);
        };
        let has_run = self.exposures.remove(rule).is_none_or(Exposure::has_run);
        let observed = activation.fault.get().heal(self, activation.context())?;
        Ok(if has_run {
            observed
        } else {
            Observed::Missed("it was down or paused during the fault".into())
        })
    }

    /// A miss instead, if the node may have data outside its data directory.
    fn unless_outside(&self, observed: Observed) -> Observed {
        self.outside.as_ref().and_then(DataOutside::doubt).map_or(observed, Observed::Missed)
    }

    fn disk(&mut self) -> Result<&mut Disk> {
        let missing = "it has no disk of its own; write `disk: own` in the scenario's `cluster`";
        self.disk.as_mut().ok_or_else(|| Error::new(missing))
    }
}

impl NodeHost for Helper {
    fn lose_power(&mut self, torn: Option<u64>, journal_commit: bool) -> Result<Remark> {
        self.has_lost_power = true;
        let remark = self.disk()?.lose_power(torn, journal_commit)?;
        self.outside.iter().for_each(DataOutside::lose_power);
        Ok(remark)
    }

    fn why_no_layer(&mut self) -> Result<Option<&'static str>> {
        Ok(self.disk()?.why_no_layer())
    }

    fn damage(&mut self, damage: &Damage, seed: u64) -> Result<Remark> {
        self.disk()?.damage(damage, seed)
    }

    fn disturb_io(&mut self, rule: &str, fault: &IoFault, seed: u64) -> Result<()> {
        self.disk()?.disturb(rule, fault, seed)
    }

    fn heal_io(&mut self, rule: &str) -> Result<Observed> {
        Ok(match self.disk()?.faults.end(rule) {
            None => Observed::Missed(
                "no operation of the disk matched, or was hit by `chance`; `disk: trace` lists them"
                    .into(),
            ),
            Some(report) => Observed::Disk(report),
        })
    }

    fn skew_clocks(&mut self, rule: &str, skew: Skew) -> Result<()> {
        self.clocks.begin(rule, skew, &mut self.family)
    }

    fn heal_clocks(&mut self, rule: &str) -> Result<Observed> {
        self.clocks.end(rule).map(Observed::Done)
    }

    fn run(&mut self, rule: &str, script: &Script) -> Result<Remark> {
        self.commands.begin(rule, script, &self.processes)
    }

    fn undo(&mut self, rule: &str) -> Result<Remark> {
        self.commands.end(rule, &self.processes)
    }

    fn limit(&mut self, rule: &str, limit: Limit) -> Result<()> {
        match limit {
            Limit::DiskFull => self.disk()?.fill(rule),
            _ => self.pressure.begin(rule, limit, &mut self.family),
        }
    }

    fn lift(&mut self, rule: &str) -> Result<Observed> {
        if let Some(freed) = self.disk.as_mut().and_then(|disk| disk.free(rule)) {
            return freed;
        }
        self.pressure.end(rule, &mut self.family)?;
        Ok(Observed::Done(self.pressure.oom_kills()))
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        self.disk.iter().for_each(|disk| disk.faults.set_released(true));
        // The clocks of a frozen process cannot always be set back.
        if self.pressure.is_paused {
            let _ = self.pause(false);
        }
        while let Some(rule) = self.active.keys().next().cloned() {
            if let Err(e) = self.end(&rule) {
                log::warn!("`{rule}` was not undone: {e}");
            }
        }
        self.written_files().data.iter().for_each(|path| left_files::mark(path, self.created));
    }
}
