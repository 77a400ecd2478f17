//! Whether a node has run under a wrong clock or a limit. One that is down or paused has not.

use crate::lock;
use crate::repeated::Repeated;
use raftq_common::error::Result;
use raftq_common::pause::has_pending_stop;
use raftq_common::process::Stat;
use raftq_kernel::recovery::undo::ProcessId;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The time between two samples.
const STEP: Duration = Duration::from_millis(10);

/// In how many samples the node has to run. One is too few: a kill with the same times as the fault
/// begins a moment later, or ends a moment earlier.
const ENOUGH: u64 = 10;

/// Samples the state of a node during one fault, until it has run for long enough.
pub(crate) struct Exposure {
    samples: Arc<Mutex<Samples>>,
    _sampling: Repeated,
}

#[derive(Default)]
struct Samples {
    processes: Vec<ProcessId>,
    is_frozen: bool,
    needed: u64,
    running: u64,
    out: u64,
}

impl Exposure {
    /// Call it before the fault begins. One that `may_be_fatal` can end the node at once.
    pub(crate) fn start(pids: &[u32], may_be_fatal: bool, is_frozen: bool) -> Result<Self> {
        let needed = if may_be_fatal { 1 } else { ENOUGH };
        let mut samples =
            Samples { processes: identify(pids), is_frozen, needed, ..Samples::default() };
        samples.take();
        let samples = Arc::new(Mutex::new(samples));
        let shared = Arc::clone(&samples);
        let sampling = Repeated::start(STEP, move || {
            let mut samples = lock(&shared);
            samples.take();
            (samples.running < needed).then_some(STEP)
        })?;
        Ok(Self { samples, _sampling: sampling })
    }

    /// The node starts with these processes.
    pub(crate) fn restarted(&self, pids: &[u32]) {
        let mut samples = lock(&self.samples);
        samples.processes = identify(pids);
        samples.is_frozen = false;
        samples.running += 1;
    }

    /// A pause by the freezer begins or ends. The state of a process does not show it.
    pub(crate) fn set_frozen(&self, is_frozen: bool) {
        lock(&self.samples).is_frozen = is_frozen;
    }

    /// Whether the node has run for long enough, or for most of a short fault.
    pub(crate) fn has_run(self) -> bool {
        let mut samples = lock(&self.samples);
        samples.take();
        samples.running >= samples.needed || samples.running > samples.out || samples.out == 0
    }
}

impl Samples {
    fn take(&mut self) {
        let pids = self.processes.iter().filter_map(ProcessId::pid);
        let stats = pids.filter(|pid| !has_pending_stop(*pid)).filter_map(Stat::of);
        let awake: Vec<Stat> = stats.filter(|stat| !self.is_frozen && !stat.is_stopped()).collect();
        self.out += u64::from(awake.is_empty());
        // A process that waits for its tracer may be paused, or in a system call.
        self.running += u64::from(awake.iter().any(|stat| !stat.is_held_by_tracer()));
    }
}

fn identify(pids: &[u32]) -> Vec<ProcessId> {
    pids.iter().filter_map(|pid| ProcessId::of(*pid)).collect()
}
