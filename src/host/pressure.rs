//! Limits of processor time, memory and open files. Of several limits the lowest counts.

use crate::cgroup::{Group, Hierarchy};
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_common::error::{Context, Result};
use raftq_common::host_fault::{HostFault, WHOLE};
use raftq_common::process::Stat;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

/// The period of a processor share, in microseconds: the kernel's default.
const PERIOD: u64 = 100_000;

/// How often the limit of files is set again. Go programs raise it when they start.
const AGAIN: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(crate) struct Pressure {
    repeated: Vec<Repeated>,
    groups: BTreeMap<Hierarchy, Group>,
    /// The count of OOM kills in these groups when it was last read.
    counted: u64,
    unreported: u64,
}

impl Pressure {
    /// Replaces all limits.
    pub(crate) fn apply(&mut self, faults: &[&HostFault], processes: &[u32]) -> Result<()> {
        self.count();
        self.repeated.clear();
        self.groups.clear();
        self.counted = 0;
        let [mut share, mut memory, mut files] = [u64::MAX; 3];
        for fault in faults {
            match **fault {
                HostFault::CpuShare(most) => share = share.min(most),
                HostFault::Memory(most) => memory = memory.min(most),
                HostFault::Files(most) => files = files.min(most),
                HostFault::CpuPauses { pause, every } => self.pause(pause, every, processes)?,
                _ => {}
            }
        }
        if share < u64::MAX
            && let Some(group) = self.group("cpu", processes)?
        {
            let quota = (share * PERIOD).div_ceil(WHOLE.cast_unsigned());
            if group.is_v2 {
                group.set("cpu.max", &format!("{quota} {PERIOD}"))?;
            } else {
                group.set("cpu.cfs_quota_us", &quota.to_string())?;
            }
        }
        if memory < u64::MAX
            && let Some(group) = self.group("memory", processes)?
        {
            limit_memory(group, memory, processes)?;
        }
        for pid in processes.iter().filter(|_| files < u64::MAX) {
            let Some(limit) = FileLimit::of(*pid) else { continue };
            limit.set(files).context(|| format!("the limit of files of process {pid}"))?;
            self.repeated.push(Repeated::start(move |_| limit.set(files).ok().map(|()| AGAIN))?);
        }
        Ok(())
    }

    /// A remark on OOM kills since the last call.
    pub(crate) fn oom_kills(&mut self) -> Option<String> {
        self.count();
        (std::mem::take(&mut self.unreported) > 0).then(|| "killed by the OOM killer".into())
    }

    fn count(&mut self) {
        let counted: u64 = self.groups.values().map(Group::oom_kills).sum();
        self.unreported += counted.saturating_sub(std::mem::replace(&mut self.counted, counted));
    }

    fn group(&mut self, controller: &'static str, processes: &[u32]) -> Result<Option<&mut Group>> {
        let hierarchy = Hierarchy::of(controller)?;
        if !self.groups.contains_key(&hierarchy)
            && let Some(group) = Group::new(&hierarchy, processes)?
        {
            self.counted += group.oom_kills();
            self.groups.insert(hierarchy.clone(), group);
        }
        Ok(self.groups.get_mut(&hierarchy))
    }

    /// By the freezer, since SIGCONT would also end a `pause`.
    fn pause(&mut self, pause: Duration, every: Duration, processes: &[u32]) -> Result<()> {
        let Some(group) = self.group("freezer", processes)? else { return Ok(()) };
        let (file, states) = if group.is_v2 {
            ("cgroup.freeze", ["1", "0"])
        } else {
            ("freezer.state", ["FROZEN", "THAWED"])
        };
        group.set(file, states[1])?;
        let (path, times) = (group.path.join(file), [pause, every.saturating_sub(pause)]);
        let step = move |n: usize| fs::write(&path, states[n % 2]).ok().map(|()| times[n % 2]);
        self.repeated.push(Repeated::start(step)?);
        Ok(())
    }
}

fn limit_memory(group: &mut Group, most: u64, processes: &[u32]) -> Result<()> {
    // What a process has before it is moved stays on the account of its former group.
    let moved = processes.iter().filter(|_| group.home.is_some());
    let before: u64 = moved.filter_map(|pid| crate::status(*pid, "RssAnon:")).sum();
    let mut left = most.saturating_sub(before << 10);
    let (limit, swap) = if group.is_v2 {
        ("memory.max", "memory.swap.max")
    } else {
        ("memory.limit_in_bytes", "memory.swappiness")
    };
    // A kernel without swap has no such file.
    let _ = group.set(swap, "0");
    // Version 1 refuses a limit below what was taken since the move.
    while !group.is_v2 && left < most.max(16 << 20) && group.set(limit, &left.to_string()).is_err()
    {
        left += 256 << 10;
    }
    group.set(limit, &left.to_string())
}

/// The limit of open files that a process had. Dropping this puts it back.
struct FileLimit {
    pid: u32,
    started: u64,
    soft: u64,
    hard: u64,
}

impl FileLimit {
    fn of(pid: u32) -> Option<Self> {
        let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
        let mut both = limits.split_once("Max open files")?.1.split_whitespace().map(str::parse);
        Some(Self {
            pid,
            started: Stat::of(pid)?.start_time,
            soft: both.next()?.ok()?,
            hard: both.next()?.ok()?,
        })
    }

    /// Only the soft limit: raising the hard one again would need another capability.
    fn set(&self, soft: u64) -> io::Result<()> {
        if Stat::of(self.pid).is_some_and(|stat| stat.start_time == self.started) {
            let limit = Rlimit { current: Some(soft.min(self.hard)), maximum: Some(self.hard) };
            prlimit(Pid::from_raw(self.pid.cast_signed()), Resource::Nofile, limit)?;
        }
        Ok(())
    }
}

impl Drop for FileLimit {
    fn drop(&mut self) {
        if let Err(e) = self.set(self.soft) {
            log::warn!("process {} keeps its limit of files ({e})", self.pid);
        }
    }
}

/// A thread that repeats a step until this is dropped.
struct Repeated(Option<(Sender<()>, JoinHandle<()>)>);

impl Repeated {
    /// `step` gets its number, and returns the time until the next one.
    fn start(step: impl Fn(usize) -> Option<Duration> + Send + 'static) -> Result<Self> {
        let (ending, ended) = bounded(0);
        let work = move || {
            (0..)
                .map_while(step)
                .all(|time| ended.recv_timeout(time) == Err(RecvTimeoutError::Timeout));
        };
        let thread = std::thread::Builder::new().name("pressure".into()).spawn(work);
        Ok(Self(Some((ending, thread.context(|| "a thread".into())?))))
    }
}

impl Drop for Repeated {
    fn drop(&mut self) {
        if let Some((ending, thread)) = self.0.take() {
            drop(ending);
            let _ = thread.join();
        }
    }
}
