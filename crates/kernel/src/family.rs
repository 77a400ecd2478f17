//! The processes of a node: some known ones, and all their descendants.
//!
//! A descendant is found by its parent in `/proc`, and stays a member if that parent ends. The
//! search leaves out this process, the spared ones and their ancestors, with all that is below
//! them: a node may have started raftq, or the supervisor of another node.

use crate::recovery::undo::ProcessId;
use raftq_common::process::{self, Stat, lineage};
use std::collections::BTreeSet;

/// Processes that belong together.
#[derive(Clone, Debug, Default)]
pub struct Family {
    /// A descendant comes after its parent.
    members: Vec<ProcessId>,
    spared: Vec<ProcessId>,
}

impl Family {
    /// These processes, as yet without their descendants.
    pub fn of(members: impl IntoIterator<Item = ProcessId>) -> Self {
        Self { members: members.into_iter().collect(), spared: Vec::new() }
    }

    /// Makes these processes members.
    pub fn add(&mut self, pids: &[u32]) {
        for process in pids.iter().filter_map(|pid| ProcessId::of(*pid)) {
            if !self.members.contains(&process) {
                self.members.push(process);
            }
        }
    }

    /// Sets the processes that belong to other nodes.
    pub fn spare(&mut self, pids: &[u32]) {
        self.spared = pids.iter().filter_map(|pid| ProcessId::of(*pid)).collect();
    }

    /// Searches for descendants. Returns all members that live.
    pub fn search(&mut self) -> &[ProcessId] {
        let spared = self.spared.iter().filter_map(ProcessId::pid).chain([std::process::id()]);
        let spared: BTreeSet<u32> = spared.flat_map(lineage).collect();
        let all = process::all().filter_map(|pid| Some((pid, Stat::of(pid)?)));
        let all: Vec<_> = all
            .filter(|(_, stat)| stat.lives())
            .map(|(pid, stat)| (ProcessId { pid, start_time: stat.start_time }, stat.parent))
            .collect();
        self.add_descendants(&all, &spared);
        &self.members
    }

    /// Searches for descendants. Returns the pids of all members that live.
    pub fn pids(&mut self) -> Vec<u32> {
        self.search().iter().map(|process| process.pid).collect()
    }

    /// `all` has each process of the host, with the pid of its parent.
    fn add_descendants(&mut self, all: &[(ProcessId, u32)], spared: &BTreeSet<u32>) {
        self.members.retain(|member| all.iter().any(|(process, _)| process == member));
        let mut next = 0;
        while let Some(&member) = self.members.get(next) {
            for (child, _) in all.iter().filter(|(_, parent)| *parent == member.pid) {
                if !spared.contains(&child.pid) && !self.members.contains(child) {
                    self.members.push(*child);
                }
            }
            next += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(pid: u32) -> ProcessId {
        ProcessId { pid, start_time: 1 }
    }

    #[test]
    fn an_orphan_stays_a_member_and_a_reused_pid_does_not() {
        let mut family = Family::of([process(10)]);
        let parents = [(2, 1), (5, 11), (10, 2), (11, 10), (12, 10), (13, 12), (20, 2)];
        family.add_descendants(&parents.map(|(pid, parent)| (process(pid), parent)), &[12].into());
        assert_eq!(family.members, [10, 11, 5].map(process));

        let reused = ProcessId { pid: 11, start_time: 2 };
        let later = [(process(5), 1), (process(6), 5), (reused, 1), (process(30), 11)];
        family.add_descendants(&later, &BTreeSet::new());
        assert_eq!(family.members, [5, 6].map(process));
    }
}
