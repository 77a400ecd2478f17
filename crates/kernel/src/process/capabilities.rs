//! Reads the capabilities (`capabilities(7)`) of the calling thread, and gives up unneeded ones.
//!
//! Attaching needs more capabilities than staying attached, and each thread needs different ones:
//! the verdict loop answers packet queues, the search for senders reads `/proc` of other processes,
//! only the main thread and the guardian change the firewall. Each keeps its own set; programs that
//! a thread starts get no more than that.
//!
//! The verdict loop keeps only `NET_ADMIN`. The threads that serve the API and decode messages keep
//! none, except `DAC_OVERRIDE` if they write to another user's directory. The main thread of
//! `raftq run`, and threads that call an adapter, keep all, because they start programs.

use nix::errno::Errno;
use nix::libc;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// A capability that raftq has a use for, by its number in `linux/capability.h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Capability {
    /// Giving results to the user who has called sudo.
    Chown = 0,
    /// Files of any user; used if [`Capability::DacReadSearch`] is not held.
    DacOverride = 1,
    /// Reading files of any user, such as `/proc/PID/fd`.
    DacReadSearch = 2,
    /// Signals to processes of any user.
    Kill = 5,
    /// Giving up capabilities also for programs that are started.
    SetPcap = 8,
    /// Packet queues and firewall rules.
    NetAdmin = 12,
    /// Raw sockets, and iptables of the legacy flavour.
    NetRaw = 13,
    /// Looking into processes of any user.
    SysPtrace = 19,
    /// Entering namespaces.
    SysAdmin = 21,
    /// Real-time scheduling.
    SysNice = 23,
}

use Capability::{
    DacOverride, DacReadSearch, Kill, NetAdmin, NetRaw, SetPcap, SysAdmin, SysNice, SysPtrace,
};

/// For a thread that only computes, or uses what is open already.
pub const NONE: &[Capability] = &[];
/// For a thread that may remove a file that it made in another user's directory.
pub const FILES: &[Capability] = &[DacOverride];
/// For the verdict loop, which changes its scheduling.
pub const VERDICTS: &[Capability] = &[NetAdmin, SysNice];
/// For the search for the process that holds a socket.
pub const SEARCH: &[Capability] = &[DacReadSearch, SysPtrace];
/// For measuring connections in the namespaces of nodes.
pub const ROUND_TRIPS: &[Capability] = &[DacReadSearch, SysAdmin, SysPtrace];
/// For faults of processes that raftq did not start: they are found in their namespaces, and a
/// pause may need a cgroup.
pub const FAULTS: &[Capability] = &[DacOverride, DacReadSearch, Kill, SysAdmin, SysPtrace];
/// For the main thread and the guardian, which remove the rules, at a priority above all real-time
/// tasks of the host, and continue stopped processes.
pub const FIREWALL: &[Capability] =
    &[DacReadSearch, Kill, NetAdmin, NetRaw, SysAdmin, SysNice, SysPtrace];

impl Capability {
    /// Its name without `CAP_`, as container runtimes take it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Chown => "CHOWN",
            Self::DacOverride => "DAC_OVERRIDE",
            Self::DacReadSearch => "DAC_READ_SEARCH",
            Self::Kill => "KILL",
            Self::SetPcap => "SETPCAP",
            Self::NetAdmin => "NET_ADMIN",
            Self::NetRaw => "NET_RAW",
            Self::SysPtrace => "SYS_PTRACE",
            Self::SysAdmin => "SYS_ADMIN",
            Self::SysNice => "SYS_NICE",
        }
    }

    /// Whether the calling thread may use it.
    #[must_use]
    pub fn is_held(self) -> bool {
        self.is_in("CapEff:")
    }

    /// Whether this process could ever get it, as by `sudo`.
    #[must_use]
    pub fn is_possible(self) -> bool {
        self.is_in("CapBnd:")
    }

    fn is_in(self, field: &str) -> bool {
        status(field).is_some_and(|set| set & self.bit() != 0)
    }

    const fn bit(self) -> u64 {
        1 << self as u8
    }
}

/// Calls [`keep_only`] at the start of a thread, or after a setup that needs more. A failure is
/// logged and changes nothing else. `directory` is where the thread still has files to write.
pub fn limit_thread(needed: &[Capability], directory: Option<&Path>) {
    let own = nix::unistd::geteuid().as_raw();
    let is_foreign = |path: &Path| path.metadata().is_ok_and(|directory| directory.uid() != own);
    let more = directory.filter(|path| is_foreign(path)).map(|_| DacOverride);
    let all: Vec<Capability> = needed.iter().copied().chain(more).collect();
    if let Err(e) = keep_only(&all) {
        log::warn!("a thread keeps capabilities that it does not need ({e})");
    }
}

/// Gives up every capability of the calling thread that is not in `needed`. Threads and programs
/// that it starts from now on get no others either.
pub fn keep_only(needed: &[Capability]) -> io::Result<()> {
    let mut kept = needed.iter().fold(0, |set, capability| set | capability.bit());
    // Docker gives containers `DAC_OVERRIDE` by default, and not the weaker `DAC_READ_SEARCH`.
    if needed.contains(&DacReadSearch) && !DacReadSearch.is_held() {
        kept |= DacOverride.bit();
    }
    // A program that root starts gets all of the bounding set.
    if SetPcap.is_held() {
        let bounds = status("CapBnd:").unwrap_or(0);
        for number in (0..64).filter(|n| (bounds & !kept) >> n & 1 == 1) {
            drop_from_bounds(number)?;
        }
    }
    reduce(kept)
}

#[expect(unsafe_code, reason = "nix has no bounding set")]
fn drop_from_bounds(number: u32) -> io::Result<()> {
    // SAFETY: prctl with plain integers.
    let result =
        unsafe { libc::prctl(libc::PR_CAPBSET_DROP, libc::c_ulong::from(number), 0, 0, 0) };
    Ok(Errno::result(result).map(drop)?)
}

/// The header of `capget` and `capset`; process 0 is the calling thread.
#[repr(C)]
struct Header {
    version: u32,
    pid: i32,
}

/// Half of a thread's sets: capabilities 0 to 31, or those from 32 on.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Sets {
    effective: u32,
    permitted: u32,
    inheritable: u32,
}

/// Leaves in each set of the calling thread only what is in `kept`.
#[expect(unsafe_code, reason = "nix has no capget and capset")]
fn reduce(kept: u64) -> io::Result<()> {
    /// `_LINUX_CAPABILITY_VERSION_3`.
    const VERSION: u32 = 0x2008_0522;
    let mut header = Header { version: VERSION, pid: 0 };
    let mut sets = [Sets::default(); 2];
    // SAFETY: the kernel reads the header and writes two halves, which is what version 3 has.
    let got = unsafe { libc::syscall(libc::SYS_capget, &raw mut header, sets.as_mut_ptr()) };
    Errno::result(got)?;
    for (half, kept) in sets.iter_mut().zip([kept as u32, (kept >> 32) as u32]) {
        half.effective &= kept;
        half.permitted &= kept;
        half.inheritable &= kept;
    }
    // SAFETY: the kernel reads both; the C library does not apply this to other threads.
    let set = unsafe { libc::syscall(libc::SYS_capset, &raw const header, sets.as_ptr()) };
    Ok(Errno::result(set).map(drop)?)
}

/// A hexadecimal field of the calling thread's status.
fn status(field: &str) -> Option<u64> {
    let text = fs::read_to_string("/proc/thread-self/status").ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(field))?;
    u64::from_str_radix(value.trim(), 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_without_capabilities_has_nothing_to_lose() {
        let thread = std::thread::spawn(|| {
            keep_only(NONE).expect("giving up is always allowed");
            [NetAdmin, SysAdmin, Kill].map(Capability::is_held)
        });
        assert_eq!(thread.join().expect("it ends"), [false; 3]);
    }

    #[test]
    #[ignore = "needs root; make test runs it"]
    fn live_a_thread_keeps_what_it_asks_for_and_so_do_its_programs() {
        let before = status("CapEff:");
        let thread = std::thread::spawn(|| {
            keep_only(VERDICTS).expect("root may");
            let mut program = std::process::Command::new("grep");
            let output = program.args(["CapEff:", "/proc/self/status"]).output();
            let held = output.expect("grep runs").stdout;
            (status("CapEff:"), String::from_utf8_lossy(&held).into_owned())
        });
        let (held, of_program) = thread.join().expect("it ends");
        let kept = NetAdmin.bit() | SysNice.bit();
        assert_eq!(held, Some(kept));
        assert_eq!(of_program.trim_end(), format!("CapEff:\t{kept:016x}"));
        assert_eq!(status("CapEff:"), before, "other threads keep theirs");
    }
}
