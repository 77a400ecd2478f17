//! The limit of open files. Each process has its own, and a child inherits that of its parent. So
//! the children that are forked during the fault have to be set back, too.

use crate::repeated::Repeated;
use crate::{SEARCHES_MAX, lock};
use raftq_common::error::{Context, Result};
use raftq_common::process::lineage;
use raftq_kernel::family::Family;
use raftq_kernel::recovery::undo::{Change, ProcessId, Recorded};
use rustix::io::Errno;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::collections::BTreeSet;
use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often the limit is set again. Go programs raise it when they start.
const AGAIN: Duration = Duration::from_millis(50);

/// Dropping it puts the limits back.
#[derive(Default)]
pub(crate) struct OpenFiles {
    repeating: Option<Repeated>,
    limited: Arc<Mutex<Limited>>,
}

#[derive(Default)]
struct Limited {
    family: Family,
    /// All limits that were set. A new process that has one of them has inherited it.
    applied: BTreeSet<u64>,
    former: Vec<Former>,
}

/// The soft limit that a process would have without the fault.
struct Former {
    process: ProcessId,
    soft: u64,
    _record: Recorded,
}

impl OpenFiles {
    /// Sets the limit of a node, or changes it.
    pub(crate) fn limit(&mut self, soft: u64, node: &Family) -> Result<()> {
        self.repeating = None;
        let mut limited = lock(&self.limited);
        limited.family = node.clone();
        let known: Vec<u32> = limited.former.iter().filter_map(|old| old.process.pid()).collect();
        limited.family.add(&known);
        limited.apply(soft)?;
        let shared = Arc::clone(&self.limited);
        self.repeating = Some(Repeated::start(AGAIN, move || {
            if let Err(e) = lock(&shared).apply(soft) {
                log::debug!("a limit was not set again: {e}");
            }
            Some(AGAIN)
        })?);
        Ok(())
    }
}

impl Limited {
    fn apply(&mut self, soft: u64) -> Result<()> {
        self.record_new()?;
        self.applied.insert(soft);
        self.former.iter().try_for_each(|former| set(former.process, soft))
    }

    /// Records the processes that are new. Returns whether one has inherited the fault.
    fn record_new(&mut self) -> Result<bool> {
        let mut has_heir = false;
        for &process in self.family.search() {
            if self.former.iter().any(|former| former.process == process) {
                continue;
            }
            let Some((pid, [mut soft, _])) = process.pid().zip(limits(process)) else { continue };
            if self.applied.contains(&soft) {
                let of = |pid| self.former.iter().find(|former| former.process.pid == pid);
                let ancestor = lineage(pid).find_map(of).or(self.former.first());
                soft = ancestor.map_or(soft, |ancestor| ancestor.soft);
                has_heir = true;
            }
            let record = crate::record(&Change::Files(process, soft))?;
            self.former.push(Former { process, soft, _record: record });
        }
        self.former.retain(|former| former.process.pid().is_some());
        Ok(has_heir)
    }
}

impl Drop for Limited {
    fn drop(&mut self) {
        for _ in 0..SEARCHES_MAX {
            for former in &self.former {
                if let Err(e) = set(former.process, former.soft) {
                    log::warn!("a limit was not set back: {e}");
                }
            }
            if self.record_new() == Ok(false) {
                return;
            }
        }
    }
}

/// Sets back the limit that a killed helper has left, also in the descendants that have inherited
/// it. Returns the pid, unless the process has ended.
pub(crate) fn restore(process: ProcessId, soft: u64) -> Result<Option<u32>> {
    let Some([left, _]) = limits(process) else { return Ok(None) };
    let mut family = Family::of([process]);
    for _ in 0..SEARCHES_MAX {
        let mut heirs = family.search().to_vec();
        heirs.retain(|member| limits(*member).is_some_and(|[own, _]| own == left && own != soft));
        if heirs.is_empty() {
            break;
        }
        heirs.into_iter().try_for_each(|heir| set(heir, soft))?;
    }
    Ok(process.pid())
}

/// Sets only the soft limit: raising the hard one again would need another capability.
fn set(process: ProcessId, soft: u64) -> Result<()> {
    let Some([_, hard]) = limits(process) else { return Ok(()) };
    let limit = Rlimit { current: Some(soft.min(hard)), maximum: Some(hard) };
    match prlimit(Pid::from_raw(process.pid.cast_signed()), Resource::Nofile, limit) {
        Ok(_) | Err(Errno::SRCH) => Ok(()),
        Err(e) => Err(e).context(|| format!("the limit of files of process {}", process.pid)),
    }
}

/// The soft limit and the hard one; `None` if the process has ended.
fn limits(process: ProcessId) -> Option<[u64; 2]> {
    let limits = fs::read_to_string(format!("/proc/{}/limits", process.pid()?)).ok()?;
    let mut both = limits.split_once("Max open files")?.1.split_whitespace().map(str::parse);
    Some([both.next()?.ok()?, both.next()?.ok()?])
}
