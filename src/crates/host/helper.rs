//! The active faults of a node. Dropping this undoes them.

use crate::clock::Clocks;
use crate::command::Commands;
use crate::disk::{self, Disk};
use crate::pressure::Pressure;
use raftq_common::error::{Context, Error, Result};
use raftq_common::host_fault::{Activation, HostFault, Request};
use std::collections::BTreeMap;
use std::path::Path;

pub(crate) struct Helper {
    processes: Vec<u32>,
    active: BTreeMap<String, Activation>,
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
            commands: Commands::new(net),
            pressure: Pressure::default(),
            clocks: Clocks::default(),
            disk: None,
        }
    }

    pub(crate) fn serve(&mut self, request: Request) -> Result<Option<String>> {
        match request {
            Request::Format(folder, plan) => match &mut self.disk {
                Some(disk) => disk.format()?,
                None => self.disk = Some(Disk::new(folder, plan)?),
            },
            Request::Write(files) => self.disk()?.prepare(&files).context(|| "its files".into())?,
            Request::Adopt(processes) if processes == self.processes => {}
            Request::Adopt(processes) => {
                self.processes = processes;
                self.commands.follow(&self.processes);
                self.press()?;
                self.clocks.adopt(&self.processes)?;
            }
            Request::Release => {
                self.processes.clear();
                self.disk.iter().for_each(|disk| disk.faults.set_released(true));
                return Ok(self.pressure.oom_kills());
            }
            Request::Begin(activation) => {
                let begun = self.begin(&activation);
                // A command may have done a part of its work, which `undo` is still for.
                if begun.is_err() && !matches!(activation.fault, HostFault::Command(_)) {
                    let _ = self.end(&activation.rule);
                }
                return begun;
            }
            Request::End(rule) => return self.end(&rule),
        }
        Ok(None)
    }

    fn begin(&mut self, activation: &Activation) -> Result<Option<String>> {
        let Activation { rule, fault, seed, optional } = activation;
        self.active.insert(rule.clone(), activation.clone());
        match fault {
            HostFault::PowerFailure { torn } => {
                let remark = self.disk()?.lose_power(torn.then_some(*seed))?;
                let Some(why) = self.disk()?.why_no_layer() else { return Ok(remark) };
                let partly = "only the page cache was lost, no name or direct write";
                return acted(None, *optional, &format!("{partly}: {why}"));
            }
            HostFault::Damage(damage) => {
                let done = disk::damage(&self.disk()?.root()?, damage, *seed)
                    .context(|| "damaging files".into())?;
                return acted(done, *optional, "no file with data matches");
            }
            HostFault::Full => self.disk()?.set_full(true)?,
            HostFault::Io(fault) => self.disk()?.disturb(rule, fault, *seed)?,
            HostFault::Clock(skew) => self.clocks.begin(rule, *skew, &self.processes)?,
            HostFault::Command(script) => {
                return self.commands.begin(rule, script, &self.processes);
            }
            HostFault::CpuShare(_)
            | HostFault::CpuPauses { .. }
            | HostFault::Memory(_)
            | HostFault::Files(_) => self.press()?,
        }
        Ok(None)
    }

    fn end(&mut self, rule: &str) -> Result<Option<String>> {
        let Some(Activation { fault, optional, .. }) = self.active.remove(rule) else {
            return self.clocks.check().map(|()| None);
        };
        match fault {
            HostFault::PowerFailure { .. } | HostFault::Damage(_) => Ok(None),
            HostFault::Full => {
                let is_full = self.active.values().any(|other| other.fault == HostFault::Full);
                self.disk()?.set_full(is_full).map(|()| None)
            }
            HostFault::Io(_) => {
                let hits = self.disk()?.faults.end(rule);
                let done = (hits > 0).then(|| format!("operations affected: {hits}"));
                acted(done, optional, "no operation of the disk matched")
            }
            HostFault::Clock(_) => self.clocks.end(rule),
            HostFault::Command(_) => self.commands.end(rule, &self.processes),
            HostFault::CpuShare(_)
            | HostFault::CpuPauses { .. }
            | HostFault::Memory(_)
            | HostFault::Files(_) => {
                self.press()?;
                self.pressure.check().map(|()| self.pressure.oom_kills())
            }
        }
    }

    fn press(&mut self) -> Result<()> {
        let faults: Vec<_> = self.active.values().map(|one| &one.fault).collect();
        self.pressure.apply(&faults, &self.processes)
    }

    fn disk(&mut self) -> Result<&mut Disk> {
        let missing = "it has no disk of its own; write `disk: own` in the scenario's `cluster`";
        self.disk.as_mut().ok_or_else(|| Error::new(missing))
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

/// A fault that has affected nothing has tested nothing.
fn acted(done: Option<String>, optional: bool, nothing: &str) -> Result<Option<String>> {
    match done {
        None if !optional => Err(Error::new(format!("{nothing}; `optional: true` allows that"))),
        done => Ok(done.or_else(|| Some(nothing.to_owned()))),
    }
}
