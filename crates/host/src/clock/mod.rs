//! Wrong clocks for unmodified programs.
//!
//! Programs read the time in the vDSO, also static ones. While a clock is wrong, the node's
//! processes are traced, and their copies of the vDSO lead to other code (`kernel/process/vdso/`).
//!
//! ```text
//! shift.rs      what the active faults add to each clock
//! patch.rs      the vDSO of one process
//! calls.rs      system calls that read a clock, or wait for a time of it (timers.rs: their timers)
//! correct.rs    shifts the times of those calls
//! findings.rs   whether a fault has reached the program
//! tracer.rs     the thread that follows the processes (go.rs: less closely)
//! ```

mod calls;
mod correct;
mod findings;
mod go;
mod patch;
mod shift;
mod timers;
mod tracer;

use findings::Findings;
use patch::{Memory, Plan};
use raftq_common::error::{Context, Error, Result};
use raftq_common::host_fault::Skew;
use raftq_kernel::family::Family;
use raftq_kernel::recovery::undo::{Change, ProcessId, Recorded};
use shift::{Skews, real};
use std::collections::BTreeMap;
use tracer::Tracing;

#[derive(Default)]
pub(crate) struct Clocks {
    skews: Skews,
    /// The clocks of each active rule, and what was noticed since it began.
    rules: BTreeMap<String, ([bool; 2], Findings)>,
    /// What was noticed while no rule was active, and the monotonic clock was still wrong.
    between: Findings,
    traced: Option<Traced>,
}

/// The clocks are set right before the records are deleted.
struct Traced {
    tracing: Tracing,
    mark: u32,
    records: Vec<Recorded>,
}

impl Clocks {
    pub(crate) fn begin(&mut self, rule: &str, skew: Skew, node: &mut Family) -> Result<()> {
        self.skews.begin(rule, skew, real());
        self.rules.insert(rule.to_owned(), (skew.clocks, std::mem::take(&mut self.between)));
        if self.traced.is_none() {
            let mark = fastrand::u32(1..);
            self.traced = Some(Traced { tracing: Tracing::start(mark)?, mark, records: vec![] });
        }
        self.follow(node)
    }

    /// Applies the faults to all processes of a node. What a traced one forks is traced, too.
    pub(crate) fn follow(&mut self, node: &mut Family) -> Result<()> {
        if self.traced.is_none() {
            return Ok(());
        }
        let mut known = node.pids();
        self.adopt(&known)?;
        for _ in 0..crate::SEARCHES_MAX {
            let mut new = node.pids();
            new.retain(|pid| !known.contains(pid) && crate::status(*pid, "TracerPid:") == Some(0));
            if new.is_empty() {
                return Ok(());
            }
            self.adopt(&new)?;
            known.extend(new);
        }
        Err(Error::new("it forks faster than its processes can be traced"))
    }

    fn adopt(&mut self, processes: &[u32]) -> Result<()> {
        let Some(Traced { tracing, mark, records }) = &mut self.traced else { return Ok(()) };
        if !processes.is_empty() {
            let processes = processes.iter().filter_map(|pid| ProcessId::of(*pid)).collect();
            records.push(crate::record(&Change::Clocks { mark: *mark, processes })?);
        }
        let found = tracing.apply(&self.skews, processes)?;
        self.rules.values_mut().for_each(|(_, findings)| findings.merge(&found));
        if self.rules.is_empty() {
            self.between.merge(&found);
        }
        Ok(())
    }

    /// Returns a remark on how the program has used its clocks. Fails if it has met the right time.
    pub(crate) fn end(&mut self, rule: &str) -> Result<Option<String>> {
        self.skews.end(rule, real());
        let applied = self.adopt(&[]);
        self.traced.take_if(|_| self.skews.is_right());
        let (clocks, findings) = self.rules.remove(rule).unwrap_or_default();
        applied.and_then(|()| findings.remark(clocks))
    }

    /// Fails if the program has met the right time since the last fault has ended.
    pub(crate) fn check(&mut self) -> Result<()> {
        self.adopt(&[])?;
        std::mem::take(&mut self.between).check()
    }
}

/// Sets right the clocks that a killed helper has left wrong. Returns the number of processes.
pub(crate) fn reset(mark: u32, adopted: &[ProcessId]) -> Result<usize> {
    for pid in adopted.iter().filter_map(ProcessId::pid) {
        Memory::of(pid).context(|| format!("the memory of process {pid}"))?;
    }
    let plan = Plan::new(mark).context(|| "the vDSO".into())?;
    let is_marked = |pid: &u32| Memory::of(*pid).is_ok_and(|memory| memory.is_marked(&plan));
    let marked: Vec<u32> = raftq_common::process::all().filter(is_marked).collect();
    Tracing::start(0)?.apply(&Skews::default(), &marked)?;
    Ok(marked.len())
}
