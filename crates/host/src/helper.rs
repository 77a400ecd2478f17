//! The active faults of a node. Dropping this undoes them.

use crate::clock::Clocks;
use crate::command::Commands;
use crate::disk::{self, Disk};
use crate::pressure::Pressure;
use raftq_common::error::{Context, Error, Result};
use raftq_common::host_fault::{Damage, IoFault, Script, Skew};
use raftq_core::rules::host_faults::{Activation, HostFault, Limit, NodeHost, Remark, Request};
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) struct Helper {
    processes: Vec<u32>,
    active: BTreeMap<String, Activation>,
    /// By the name of their rule.
    limits: BTreeMap<String, Limit>,
    commands: Commands,
    pressure: Pressure,
    clocks: Clocks,
    disk: Option<Disk>,
}

impl Helper {
    pub(crate) fn new(net: &Path) -> Self {
        Self {
            processes: Vec::new(),
            active: BTreeMap::new(),
            limits: BTreeMap::new(),
            commands: Commands::new(net),
            pressure: Pressure::default(),
            clocks: Clocks::default(),
            disk: None,
        }
    }

    pub(crate) fn serve(&mut self, request: Request) -> Result<Option<String>> {
        match request {
            Request::Format(directory, plan) => match &mut self.disk {
                Some(disk) => disk.format()?,
                None => self.disk = Some(Disk::new(directory, plan)?),
            },
            Request::Write(files) => self.disk()?.prepare(&files).context(|| "its files".into())?,
            Request::Adopt(processes) if processes == self.processes => {}
            Request::Adopt(processes) => {
                self.processes = processes;
                self.commands.follow(&self.processes);
                self.pressure.apply(self.limits.values(), &self.processes)?;
                self.clocks.adopt(&self.processes)?;
            }
            Request::Release => {
                self.processes.clear();
                self.disk.iter().for_each(|disk| disk.faults.set_released(true));
                return Ok(self.pressure.oom_kills());
            }
            Request::Inject(activation) => {
                self.active.insert(activation.rule.clone(), activation.clone());
                let injected = activation.fault.get().inject(self, activation.context());
                // A command may have done a part of its work, which `undo` is still for.
                if injected.is_err() && !matches!(activation.fault, HostFault::Command(_)) {
                    let _ = self.end(&activation.rule);
                }
                return injected;
            }
            Request::End(rule) => return self.end(&rule),
            Request::Sync => self.disk()?.sync().context(|| "syncing its disk".into())?,
        }
        Ok(None)
    }

    fn end(&mut self, rule: &str) -> Result<Remark> {
        match self.active.remove(rule) {
            Some(activation) => activation.fault.get().heal(self, activation.context()),
            None => self.clocks.check().map(|()| None),
        }
    }

    /// Applies the limits again, after one of this kind was added or removed.
    fn apply(&mut self, changed: Limit) -> Result<()> {
        if changed == Limit::DiskFull {
            let is_full = self.limits.values().any(|limit| *limit == Limit::DiskFull);
            return self.disk()?.set_full(is_full);
        }
        self.pressure.apply(self.limits.values(), &self.processes)
    }

    fn disk(&mut self) -> Result<&mut Disk> {
        let missing = "it has no disk of its own; write `disk: own` in the scenario's `cluster`";
        self.disk.as_mut().ok_or_else(|| Error::new(missing))
    }
}

impl NodeHost for Helper {
    fn lose_power(&mut self, torn: Option<u64>) -> Result<Remark> {
        self.disk()?.lose_power(torn)
    }

    fn why_no_layer(&mut self) -> Result<Option<&'static str>> {
        Ok(self.disk()?.why_no_layer())
    }

    fn damage(&mut self, damage: &Damage, seed: u64) -> Result<Remark> {
        disk::damage(&self.disk()?.root()?, damage, seed).context(|| "damaging files".into())
    }

    fn disturb_io(&mut self, rule: &str, fault: &IoFault, seed: u64) -> Result<()> {
        self.disk()?.disturb(rule, fault, seed)
    }

    fn heal_io(&mut self, rule: &str) -> Result<Remark> {
        Ok(self.disk()?.faults.end(rule))
    }

    fn skew_clocks(&mut self, rule: &str, skew: Skew) -> Result<()> {
        self.clocks.begin(rule, skew, &self.processes)
    }

    fn heal_clocks(&mut self, rule: &str) -> Result<Remark> {
        self.clocks.end(rule)
    }

    fn run(&mut self, rule: &str, script: &Script) -> Result<Remark> {
        self.commands.begin(rule, script, &self.processes)
    }

    fn undo(&mut self, rule: &str) -> Result<Remark> {
        self.commands.end(rule, &self.processes)
    }

    fn limit(&mut self, rule: &str, limit: Limit) -> Result<()> {
        self.limits.insert(rule.into(), limit);
        self.apply(limit)
    }

    fn lift(&mut self, rule: &str) -> Result<Remark> {
        let Some(limit) = self.limits.remove(rule) else { return Ok(None) };
        self.apply(limit)?;
        if limit == Limit::DiskFull {
            return Ok(None);
        }
        self.pressure.check().map(|()| self.pressure.oom_kills())
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        self.disk.iter().for_each(|disk| disk.faults.set_released(true));
        while let Some(mut first) = self.active.first_entry() {
            first.get_mut().optional = true;
            let rule = first.key().clone();
            if let Err(e) = self.end(&rule) {
                log::warn!("`{rule}` was not undone: {e}");
            }
        }
    }
}
