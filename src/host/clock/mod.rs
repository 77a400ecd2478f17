//! Wrong clocks for unmodified programs.
//!
//! Programs read the time in the vDSO, also static ones. While a clock is wrong, the node's
//! processes are traced, and their copies of the vDSO lead to other code (`kernel/vdso/`).
//!
//! ```text
//! shift.rs    what the active faults add to each clock
//! patch.rs    the vDSO of one process
//! calls.rs    system calls that read a clock, or wait for a time of it
//! tracer.rs   the thread that follows the processes
//! ```

mod calls;
mod patch;
mod shift;
mod tracer;

use raftq_common::error::Result;
use raftq_common::host_fault::Skew;
use shift::{Skews, real};
use tracer::Tracing;

#[derive(Default)]
pub(crate) struct Clocks {
    skews: Skews,
    tracing: Option<Tracing>,
}

impl Clocks {
    pub(crate) fn begin(&mut self, rule: &str, skew: Skew, processes: &[u32]) -> Result<()> {
        self.skews.begin(rule, skew, real());
        if self.tracing.is_none() {
            self.tracing = Some(Tracing::start()?);
        }
        self.adopt(processes)
    }

    pub(crate) fn adopt(&self, processes: &[u32]) -> Result<()> {
        self.tracing.as_ref().map_or(Ok(()), |it| it.apply(&self.skews, processes).map(drop))
    }

    /// Returns a remark on programs that do not only use the vDSO.
    pub(crate) fn end(&mut self, rule: &str) -> Result<Option<String>> {
        self.skews.end(rule, real());
        let remark = self.tracing.as_ref().map_or(Ok(None), |it| it.apply(&self.skews, &[]));
        self.tracing.take_if(|_| self.skews.is_right());
        remark
    }
}
