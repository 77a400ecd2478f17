//! Limits of CPU time, memory and open files. Of several limits the lowest counts.

use crate::cgroup::{Group, Hierarchy};
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_common::error::{Context, Error, Result};
use raftq_common::host_fault::WHOLE;
use raftq_core::rules::host_faults::Limit;
use raftq_kernel::recovery::undo::{Change, ProcessId, Recorded};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::collections::BTreeMap;
use std::fs;
use std::thread::JoinHandle;
use std::time::Duration;

/// The period of a CPU share, in microseconds: the kernel's default.
const PERIOD: u64 = 100_000;

/// How often the limit of files is set again. Go programs raise it when they start.
const AGAIN: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(crate) struct Pressure {
    repeated: Vec<Repeated>,
    groups: BTreeMap<Hierarchy, Vec<Group>>,
    /// How another program has undone a limit since that was last reported.
    undone: Option<Error>,
    /// The count of OOM kills in these groups when it was last read.
    counted: u64,
    unreported: u64,
}

impl Pressure {
    /// Replaces all limits.
    pub(crate) fn apply<'l>(
        &mut self,
        limits: impl Iterator<Item = &'l Limit>,
        processes: &[u32],
    ) -> Result<()> {
        self.count();
        let undone = self.groups.values().flatten().find_map(|group| group.verify().err());
        self.undone = self.undone.take().or(undone);
        self.repeated.clear();
        self.groups.clear();
        self.counted = 0;
        let [mut share, mut memory, mut files] = [u64::MAX; 3];
        for limit in limits {
            match *limit {
                Limit::CpuShare(most) => share = share.min(most),
                Limit::Memory(most) => memory = memory.min(most),
                Limit::Files(most) => files = files.min(most),
                Limit::Freeze(pause, every) => self.pause(pause, every, processes)?,
                Limit::DiskFull => {}
            }
        }
        if share < u64::MAX {
            let quota = (share * PERIOD).div_ceil(WHOLE.cast_unsigned());
            for group in self.groups("cpu", processes)? {
                if group.is_v2 {
                    group.limit("cpu.max", &format!("{quota} {PERIOD}"))?;
                } else {
                    group.limit("cpu.cfs_quota_us", &quota.to_string())?;
                }
            }
        }
        if memory < u64::MAX {
            for group in self.groups("memory", processes)? {
                limit_memory(group, memory)?;
            }
        }
        for pid in processes.iter().filter(|_| files < u64::MAX) {
            let Some(limit) = FileLimit::of(*pid)? else { continue };
            limit.set(files)?;
            self.repeated.push(Repeated::start(move |_| limit.set(files).ok().map(|_| AGAIN))?);
        }
        Ok(())
    }

    /// Fails if another program has undone a limit that was replaced since the last call.
    pub(crate) fn check(&mut self) -> Result<()> {
        self.undone.take().map_or(Ok(()), Err)
    }

    /// A remark on OOM kills since the last call.
    pub(crate) fn oom_kills(&mut self) -> Option<String> {
        self.count();
        (std::mem::take(&mut self.unreported) > 0).then(|| "killed by the OOM killer".into())
    }

    fn count(&mut self) {
        let counted: u64 = self.groups.values().flatten().map(Group::oom_kills).sum();
        self.unreported += counted.saturating_sub(std::mem::replace(&mut self.counted, counted));
    }

    fn groups(&mut self, controller: &'static str, processes: &[u32]) -> Result<&mut [Group]> {
        let hierarchy = Hierarchy::of(controller)?;
        if !self.groups.contains_key(&hierarchy) {
            let groups = Group::all(&hierarchy, processes)?;
            self.groups.insert(hierarchy.clone(), groups);
        }
        Ok(self.groups.entry(hierarchy).or_default())
    }

    /// By the freezer, since SIGCONT would also end a `pause`.
    fn pause(&mut self, pause: Duration, every: Duration, processes: &[u32]) -> Result<()> {
        let mut switches = Vec::new();
        for group in self.groups("freezer", processes)? {
            switches.push(if group.is_v2 {
                (group.borrow("cgroup.freeze")?, ["1", "0"])
            } else {
                (group.borrow("freezer.state")?, ["FROZEN", "THAWED"])
            });
        }
        for (path, states) in switches {
            fs::write(&path, states[1]).context(|| format!("cannot set {}", path.display()))?;
            let times = [pause, every.saturating_sub(pause)];
            let step = move |n: usize| fs::write(&path, states[n % 2]).ok().map(|()| times[n % 2]);
            self.repeated.push(Repeated::start(step)?);
        }
        Ok(())
    }
}

fn limit_memory(group: &mut Group, most: u64) -> Result<()> {
    // What a process has before it is moved stays on the account of its former group.
    let moved = group.processes.iter().filter(|_| group.is_new());
    let before: u64 = moved.filter_map(|it| crate::status(it.pid()?, "RssAnon:")).sum();
    let mut left = most.saturating_sub(before << 10);
    let (limit, swap) = if group.is_v2 {
        ("memory.max", "memory.swap.max")
    } else {
        ("memory.limit_in_bytes", "memory.swappiness")
    };
    // A kernel without swap has no such file.
    let _ = group.limit(swap, "0");
    // Version 1 refuses a limit below what was taken since the move.
    while !group.is_v2
        && left < most.max(16 << 20)
        && group.limit(limit, &left.to_string()).is_err()
    {
        left += 256 << 10;
    }
    group.limit(limit, &left.to_string())
}

/// The limit of open files that a process had. Dropping this puts it back.
struct FileLimit {
    process: ProcessId,
    soft: u64,
    _record: Recorded,
}

impl FileLimit {
    /// `None` if the process has ended.
    fn of(pid: u32) -> Result<Option<Self>> {
        let Some((process, [soft, _])) = ProcessId::of(pid).zip(file_limits(pid)) else {
            return Ok(None);
        };
        Ok(Some(Self { process, soft, _record: crate::record(&Change::Files(process, soft))? }))
    }

    fn set(&self, soft: u64) -> Result<Option<u32>> {
        limit_files(self.process, soft)
    }
}

impl Drop for FileLimit {
    fn drop(&mut self) {
        if let Err(e) = self.set(self.soft) {
            log::warn!("a limit was not set back: {e}");
        }
    }
}

/// Sets only the soft limit: raising the hard one again would need another capability. Returns the
/// pid, unless the process has ended.
pub(crate) fn limit_files(process: ProcessId, soft: u64) -> Result<Option<u32>> {
    let Some(pid) = process.pid() else { return Ok(None) };
    let Some([_, hard]) = file_limits(pid) else { return Ok(None) };
    let limit = Rlimit { current: Some(soft.min(hard)), maximum: Some(hard) };
    let set = prlimit(Pid::from_raw(pid.cast_signed()), Resource::Nofile, limit);
    set.map(|_| Some(pid)).context(|| format!("the limit of files of process {pid}"))
}

/// The soft limit and the hard one.
fn file_limits(pid: u32) -> Option<[u64; 2]> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    let mut both = limits.split_once("Max open files")?.1.split_whitespace().map(str::parse);
    Some([both.next()?.ok()?, both.next()?.ok()?])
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
