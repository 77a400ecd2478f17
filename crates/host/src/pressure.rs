//! Limits of CPU time, memory and open files. Of several limits the lowest counts, and a limit
//! stays in force while another one begins or ends.

use crate::SEARCHES_MAX;
use crate::cgroup::{Group, Hierarchy};
use crate::freezer::{Freezer, Pauses};
use crate::open_files::OpenFiles;
use raftq_common::clock::now;
use raftq_common::error::{Error, Result};
use raftq_common::host_fault::WHOLE;
use raftq_core::rules::host_faults::Limit;
use raftq_kernel::family::Family;
use std::collections::BTreeMap;
use std::time::Duration;

/// The period of a CPU share, in microseconds: the kernel's default.
const PERIOD: u64 = 100_000;

#[derive(Default)]
pub(crate) struct Pressure {
    /// By the name of their rule, each with the time when it began.
    limits: BTreeMap<String, (Limit, Duration)>,
    /// Dropped before the groups, which it would freeze again.
    freezer: Option<Freezer>,
    /// Whether the node is frozen until that is ended.
    pub(crate) is_paused: bool,
    /// Whether it has run during that pause.
    has_escaped: bool,
    files: Option<OpenFiles>,
    groups: BTreeMap<Hierarchy, Vec<Group>>,
    /// How another program has undone a limit since that was last reported.
    undone: Option<Error>,
    /// The count of OOM kills in these groups when it was last read.
    counted: u64,
    unreported: u64,
}

impl Pressure {
    pub(crate) fn begin(&mut self, rule: &str, limit: Limit, node: &mut Family) -> Result<()> {
        self.limits.insert(rule.into(), (limit, now()));
        self.apply(node)
    }

    /// Fails if another program has undone a limit since the last call.
    pub(crate) fn end(&mut self, rule: &str, node: &mut Family) -> Result<()> {
        self.limits.remove(rule);
        self.apply(node)?;
        self.undone.take().map_or(Ok(()), Err)
    }

    /// Begins, continues or ends a pause. Returns whether it has lasted until now.
    pub(crate) fn pause(&mut self, is_paused: bool, node: &mut Family) -> Result<bool> {
        self.verify();
        let has_escaped = self.has_escaped;
        self.is_paused = is_paused;
        let applied = self.apply(node);
        self.has_escaped = has_escaped && is_paused;
        applied.map(|()| !has_escaped)
    }

    /// Applies the limits to a node that has started again. That ends its pause.
    pub(crate) fn restarted(&mut self, node: &mut Family) -> Result<()> {
        self.verify();
        self.has_escaped |= std::mem::take(&mut self.is_paused);
        self.keep_groups(&[]);
        self.apply(node)
    }

    /// A remark on OOM kills since the last call.
    pub(crate) fn oom_kills(&mut self) -> Option<String> {
        self.count();
        (std::mem::take(&mut self.unreported) > 0).then(|| "killed by the OOM killer".into())
    }

    /// Makes the processes of the node have the limits of the active rules, and no others.
    pub(crate) fn apply(&mut self, node: &mut Family) -> Result<()> {
        self.verify();
        let ([mut share, mut memory, mut files], mut pauses) = ([u64::MAX; 3], Vec::new());
        for &(limit, began) in self.limits.values() {
            match limit {
                Limit::CpuShare(most) => share = share.min(most),
                Limit::Memory(most) => memory = memory.min(most),
                Limit::Files(most) => files = files.min(most),
                Limit::Freeze(length, every) => {
                    pauses.push(Pauses::Regular { began, length, every });
                }
                Limit::DiskFull => {}
            }
        }
        pauses.extend(self.is_paused.then_some(Pauses::Always));
        self.lift_unneeded(&[
            ("cpu", share < u64::MAX),
            ("memory", memory < u64::MAX),
            ("freezer", !pauses.is_empty()),
        ])?;
        if files < u64::MAX {
            self.files.get_or_insert_default().limit(files, node)?;
        } else {
            self.files = None;
        }
        if !pauses.is_empty() {
            self.freezer = Some(Freezer::start(self.groups("freezer", node)?, pauses)?);
        }
        if share < u64::MAX {
            self.groups("cpu", node)?.iter_mut().try_for_each(|group| limit_cpu(group, share))?;
        }
        if memory < u64::MAX {
            for group in self.groups("memory", node)? {
                limit_memory(group, memory)?;
            }
        }
        Ok(())
    }

    /// Gives up the groups if another program has changed or removed one.
    fn verify(&mut self) {
        let undone = self.groups.values().flatten().find_map(|group| group.verify().err());
        let was_thawed = self.freezer.as_ref().is_some_and(Freezer::was_thawed);
        self.has_escaped |= self.is_paused && (undone.is_some() || was_thawed);
        if undone.is_some() || !self.groups.values().flatten().all(Group::exists) {
            self.undone = self.undone.take().or(undone);
            self.keep_groups(&[]);
        }
    }

    /// Takes each controller, and whether a rule needs it. Several may share a group.
    fn lift_unneeded(&mut self, controllers: &[(&'static str, bool)]) -> Result<()> {
        let needed = controllers.iter().filter(|(_, is_needed)| *is_needed);
        let needed = needed.map(|(controller, _)| Hierarchy::of(controller));
        self.keep_groups(&needed.collect::<Result<Vec<_>>>()?);
        for (controller, _) in controllers.iter().filter(|(_, is_needed)| !is_needed) {
            self.groups.values_mut().flatten().for_each(|group| group.lift(controller));
        }
        Ok(())
    }

    fn keep_groups(&mut self, kept: &[Hierarchy]) {
        self.freezer = None;
        self.count();
        let removed = self.groups.iter().filter(|(hierarchy, _)| !kept.contains(hierarchy));
        let kills = removed.flat_map(|(_, groups)| groups).map(Group::oom_kills).sum();
        self.counted = self.counted.saturating_sub(kills);
        self.groups.retain(|hierarchy, _| kept.contains(hierarchy));
    }

    fn count(&mut self) {
        let counted: u64 = self.groups.values().flatten().map(Group::oom_kills).sum();
        self.unreported += counted.saturating_sub(std::mem::replace(&mut self.counted, counted));
    }

    /// The groups that have all processes of the node, also those that it forks meanwhile.
    fn groups(&mut self, controller: &'static str, node: &mut Family) -> Result<&mut [Group]> {
        let hierarchy = Hierarchy::of(controller)?;
        let groups = self.groups.entry(hierarchy.clone()).or_default();
        for _ in 0..SEARCHES_MAX {
            let mut outside = node.pids();
            outside.retain(|pid| !groups.iter().any(|group| group.covers(*pid)));
            if outside.is_empty() {
                break;
            }
            outside.retain(|pid| !groups.iter().any(|group| group.admit(*pid)));
            groups.extend(Group::all(&hierarchy, &outside)?);
        }
        Ok(groups)
    }
}

fn limit_cpu(group: &mut Group, share: u64) -> Result<()> {
    let quota = (share * PERIOD).div_ceil(WHOLE.cast_unsigned());
    if group.is_v2 {
        group.limit("cpu.max", &format!("{quota} {PERIOD}"))
    } else {
        group.limit("cpu.cfs_quota_us", &quota.to_string())
    }
}

fn limit_memory(group: &mut Group, most: u64) -> Result<()> {
    let mut left = most.saturating_sub(group.uncharged_memory());
    let (limit, swap) = if group.is_v2 {
        ("memory.max", "memory.swap.max")
    } else {
        ("memory.limit_in_bytes", "memory.swappiness")
    };
    // A kernel without swap has no such file.
    let _ = group.limit(swap, "0");
    // Version 1 refuses a limit below what was taken since the move.
    while !group.is_v2 && group.limit(limit, &left.to_string()).is_err() {
        if left >= group.number("memory.usage_in_bytes").max(most).max(16 << 20) {
            break;
        }
        left += (left / 16).max(256 << 10);
    }
    group.limit(limit, &left.to_string())
}
