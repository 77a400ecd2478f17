//! Which processes are a node's, also those that end before their events are read.

use raftq_common::process::lineage;
use raftq_kernel::process::perf_records::{Record, Records};
use rustix::process::{Pid, test_kill_process};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

#[derive(Default)]
pub(super) struct Processes {
    records: Vec<Records>,
    pids: BTreeSet<u32>,
}

impl Processes {
    /// These are about to run the node's program.
    pub(super) fn new(pids: &[u32], with_mappings: bool) -> io::Result<Self> {
        let records = pids.iter().map(|pid| Records::of(*pid, with_mappings));
        let records = records.collect::<io::Result<_>>();
        let records = records.map_err(|e| io::Error::other(format!("perf_event_open: {e}")))?;
        Ok(Self { records, pids: pids.iter().copied().collect() })
    }

    /// Learns of new processes. Returns the files that were mapped since the last call.
    pub(super) fn update(&mut self) -> io::Result<Vec<PathBuf>> {
        let (mut mapped, mut is_complete) = (Vec::new(), true);
        for record in self.records.iter().flat_map(Records::take) {
            match record {
                Record::Fork(pid) => drop(self.pids.insert(pid)),
                Record::Mapping(path) => mapped.push(path),
                Record::Overflow => is_complete = false,
            }
        }
        let why = "it made threads or mappings too fast";
        if is_complete { Ok(mapped) } else { Err(io::Error::other(why)) }
    }

    /// The kernel reports no forks of a set-user-ID program.
    pub(super) fn contains(&self, pid: u32) -> bool {
        lineage(pid).any(|pid| self.pids.contains(&pid))
    }

    pub(super) fn living(&self) -> Vec<u32> {
        self.pids.iter().copied().filter(|pid| exists(*pid)).collect()
    }

    pub(super) fn ended(&self) -> BTreeSet<u32> {
        self.pids.iter().copied().filter(|pid| !exists(*pid)).collect()
    }

    /// Their events have been read, and other processes may get their numbers.
    pub(super) fn forget(&mut self, ended: &BTreeSet<u32>) {
        self.pids.retain(|pid| !ended.contains(pid));
    }
}

fn exists(pid: u32) -> bool {
    Pid::from_raw(pid.cast_signed()).is_some_and(|pid| test_kill_process(pid).is_ok())
}
