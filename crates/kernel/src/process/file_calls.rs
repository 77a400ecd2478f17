//! Reports the system calls by which a process and its descendants open files and make names,
//! through `seccomp_unotify(2)`. Unlike fanotify, that works in a user namespace. Each call waits
//! until it has been reported, and then runs unchanged.
//!
//! A signal can interrupt that wait. The kernel shows that only as long as one of the processes
//! exists, so `exit` and `abort` wait, too.

use crate::bpf::descriptor;
use libc::{c_long, seccomp_notif, seccomp_notif_resp, sock_filter};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use raftq_common::process;
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// `AUDIT_ARCH_*`. The calls of a 32-bit program have other numbers.
const ARCHITECTURE: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };

/// The link of a listener in `/proc/PID/fd`.
const LISTENER: &str = "anon_inode:seccomp notify";

/// Where a call has its path: the numbers of the arguments for a directory, and for the path.
type Place = (Option<usize>, usize);

/// What a call does with its path.
#[derive(Clone, Copy)]
enum Effect {
    Always(Access),
    /// It opens it with the flags in this argument.
    Flags(usize),
    /// It opens it with the flags to which this argument points.
    FlagsAt(usize),
}

const CALLS: &[(c_long, Place, Effect)] = &[
    (libc::SYS_openat, (Some(0), 1), Effect::Flags(2)),
    (libc::SYS_openat2, (Some(0), 1), Effect::FlagsAt(2)),
    (libc::SYS_linkat, (Some(2), 3), Effect::Always(Access::Link)),
    (libc::SYS_mkdirat, (Some(0), 1), Effect::Always(Access::MakeDirectory)),
    (libc::SYS_symlinkat, (Some(1), 2), Effect::Always(Access::Link)),
    (RENAMEAT, (Some(0), 1), Effect::Always(Access::RenameFrom)),
    (RENAMEAT, (Some(2), 3), Effect::Always(Access::RenameTo)),
    (libc::SYS_renameat2, (Some(0), 1), Effect::Always(Access::RenameFrom)),
    (libc::SYS_renameat2, (Some(2), 3), Effect::Always(Access::RenameTo)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_open, (None, 0), Effect::Flags(1)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_creat, (None, 0), Effect::Always(Access::Write)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_link, (None, 1), Effect::Always(Access::Link)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_mkdir, (None, 0), Effect::Always(Access::MakeDirectory)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_symlink, (None, 1), Effect::Always(Access::Link)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_rename, (None, 0), Effect::Always(Access::RenameFrom)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_rename, (None, 1), Effect::Always(Access::RenameTo)),
];

/// libc does not have it for each target.
const RENAMEAT: c_long = if cfg!(target_arch = "x86_64") { 264 } else { 38 };

/// What is done with a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// It is opened for reading only.
    Read,
    /// It is opened for writing only.
    Write,
    /// It is opened for both.
    ReadWrite,
    /// It becomes a hard or symbolic link.
    Link,
    /// It becomes a directory.
    MakeDirectory,
    /// It is renamed.
    RenameFrom,
    /// It becomes the new name of something.
    RenameTo,
}

/// What one of the processes has done.
#[derive(Debug)]
pub enum Record {
    /// It is about to use this path, which is absolute but may have links. The call may fail.
    Path(PathBuf, Access),
    /// A signal has come while a call was waiting. Without `SA_RESTART`, that has failed.
    Interrupted,
    /// It may use files without being seen, for this reason.
    Hidden(String),
}

/// The calls wait for `next` as long as it exists. Afterwards they fail.
pub struct Listener {
    fd: OwnedFd,
    /// The number of the first call that was received. The kernel counts on from it.
    first: Option<u64>,
    /// How many calls were received, or found to be gone.
    counted: u64,
}

impl Listener {
    const fn new(fd: OwnedFd) -> Self {
        Self { fd, first: None, counted: 0 }
    }

    /// Reports the calls of this thread, and of the programs that it starts from now on.
    #[expect(unsafe_code, reason = "libc has no wrapper")]
    pub fn install() -> io::Result<Self> {
        let mut filter = filter();
        let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        let install = |more: libc::c_ulong| {
            // Without `SPEC_ALLOW`, some kernels slow a process down that has a filter.
            let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
                | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW
                | more;
            let (call, mode) = (libc::SYS_seccomp, c_long::from(libc::SECCOMP_SET_MODE_FILTER));
            // SAFETY: the kernel reads the program, which lives until it returns.
            descriptor(unsafe { libc::syscall(call, mode, flags, &raw const program) })
        };
        // The flag needs Linux 5.19.
        install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0)).map(Self::new)
    }

    /// Whether a sibling of this process could `install` one, and this one could take it.
    pub fn check_support() -> io::Result<()> {
        let install = std::thread::Builder::new().spawn(|| Self::install().map(drop))?;
        install.join().map_err(|_| io::Error::other("a thread has failed"))??;
        let parent = process::open(std::os::unix::process::parent_id())?;
        Ok(pidfd_getfd(parent, 2, PidfdGetfdFlags::empty()).map(drop)?)
    }

    /// A copy of the one that this process has installed, unless it has ended.
    pub fn of(pid: u32) -> io::Result<Option<Self>> {
        let mut all = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        let found = all.find(|it| it.path().read_link().is_ok_and(|it| it == Path::new(LISTENER)));
        let number = found.and_then(|it| it.file_name().to_str()?.parse().ok());
        let copy =
            |it| io::Result::Ok(pidfd_getfd(process::open(pid)?, it, PidfdGetfdFlags::empty())?);
        Ok(number.map(copy).transpose()?.map(Self::new))
    }

    /// Waits for a call, passes it to `report`, and lets it run. Returns whether more can come.
    /// Before Linux 6.11, it waits for ever instead.
    #[expect(unsafe_code, reason = "libc has no wrapper")]
    pub fn next(&mut self, mut report: impl FnMut(Record)) -> io::Result<bool> {
        // SAFETY: it has only integers. The kernel demands zeros.
        let mut call: seccomp_notif = unsafe { std::mem::zeroed() };
        let fd = self.fd.as_raw_fd();
        // SAFETY: the kernel writes a value of the type that the request names.
        let received = unsafe { libc::ioctl(fd, libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) };
        let received = Errno::result(received);
        self.counted += u64::from(received != Err(Errno::EINTR));
        let answered = received.and_then(|_| {
            if call.id.wrapping_sub(*self.first.get_or_insert(call.id)) >= self.counted {
                report(Record::Interrupted);
            }
            describe(&call).into_iter().for_each(&mut report);
            let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
            let answer = seccomp_notif_resp { id: call.id, val: 0, error: 0, flags };
            // SAFETY: the kernel reads a value of the type that the request names.
            Errno::result(unsafe {
                libc::ioctl(fd, libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const answer)
            })
        });
        match answered {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(Errno::ENOENT) if self.has_ended()? => return Ok(false),
            Err(Errno::ENOENT) => report(Record::Interrupted),
            Err(e) => return Err(e.into()),
        }
        Ok(true)
    }

    fn has_ended(&self) -> io::Result<bool> {
        let mut polled = [PollFd::new(self.fd.as_fd(), PollFlags::empty())];
        poll(&mut polled, PollTimeout::ZERO)?;
        Ok(polled[0].revents().is_some_and(|it| it.contains(PollFlags::POLLHUP)))
    }
}

/// Reports `CALLS`, the setup of an `io_uring`, `exit`, `abort`, and all calls of another
/// architecture.
fn filter() -> Vec<sock_filter> {
    let plain = |code: u32, k| sock_filter { code: code as u16, jt: 0, jf: 0, k };
    let load = |offset| plain(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset);
    let skip_if = |k, jt, jf| sock_filter { jt, jf, ..plain(libc::BPF_JMP | libc::BPF_JEQ, k) };
    let report = plain(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF);
    let mut filter = vec![load(4), skip_if(ARCHITECTURE, 1, 0), report, load(0)];
    let allow = plain(libc::BPF_RET, libc::SECCOMP_RET_ALLOW);
    let unless = |number: c_long, skipped| skip_if(number.cast_unsigned() as u32, 0, skipped);
    let others = [libc::SYS_io_uring_setup, libc::SYS_exit_group];
    for number in CALLS.iter().map(|it| it.0).chain(others) {
        filter.extend([unless(number, 1), report]);
    }
    // The first is that of glibc, the second that of musl. Each has the signal in this argument.
    for (number, at) in [(libc::SYS_tgkill, 2), (libc::SYS_tkill, 1)] {
        let is_abort = skip_if(libc::SIGABRT.cast_unsigned(), 0, 1);
        filter.extend([unless(number, 4), load(16 + 8 * at), is_abort, report, allow]);
    }
    filter.push(allow);
    filter
}

/// Nothing if the call will open no file, or its process has ended.
fn describe(call: &seccomp_notif) -> Vec<Record> {
    let number = c_long::from(call.data.nr);
    if call.data.arch != ARCHITECTURE {
        return vec![Record::Hidden("it runs a 32-bit program".into())];
    } else if number == libc::SYS_io_uring_setup {
        return vec![Record::Hidden("it uses io_uring".into())];
    }
    let of_path = |(_, place, effect): &(_, _, _)| match path_and_access(call, *place, *effect) {
        Ok(record) => record,
        Err(e) if is_bad_argument(&e) => None,
        Err(e) => Some(Record::Hidden(format!("its memory cannot be read: {e}"))),
    };
    CALLS.iter().filter(|it| it.0 == number).filter_map(of_path).collect()
}

/// Whether an address, a descriptor or the process does not exist.
fn is_bad_argument(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EIO | libc::EINVAL | libc::ENOENT | libc::ESRCH))
}

fn path_and_access(
    call: &seccomp_notif,
    (directory, path): Place,
    effect: Effect,
) -> io::Result<Option<Record>> {
    let (of_process, args) = (PathBuf::from(format!("/proc/{}", call.pid)), call.data.args);
    let memory = File::open(of_process.join("mem"))?;
    let access = match effect {
        Effect::Always(access) => Some(access),
        Effect::Flags(at) => access_of(args[at]),
        Effect::FlagsAt(at) => {
            let mut flags = [0; 8];
            memory.read_at(&mut flags, args[at])?;
            access_of(u64::from_ne_bytes(flags))
        }
    };
    let Some(access) = access else { return Ok(None) };
    let mut bytes = vec![0; libc::PATH_MAX as usize];
    memory.read_at(&mut bytes, args[path])?;
    bytes.truncate(memchr::memchr(0, &bytes).unwrap_or_default());
    let path = PathBuf::from(OsString::from_vec(bytes));
    let base = match directory.map(|at| args[at] as i32) {
        _ if path.is_absolute() => "root".into(),
        None | Some(libc::AT_FDCWD) => "cwd".into(),
        Some(number) => format!("fd/{number}"),
    };
    let base = of_process.join(base).read_link()?;
    Ok(Some(Record::Path(base.join(path.strip_prefix("/").unwrap_or(&path)), access)))
}

/// `O_TMPFILE` includes `O_DIRECTORY`.
const fn access_of(flags: u64) -> Option<Access> {
    let flags = flags as i32;
    match flags & libc::O_ACCMODE {
        _ if flags & (libc::O_PATH | libc::O_DIRECTORY) != 0 => None,
        libc::O_WRONLY => Some(Access::Write),
        libc::O_RDONLY if flags & (libc::O_CREAT | libc::O_TRUNC) == 0 => Some(Access::Read),
        _ => Some(Access::ReadWrite),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::signal::{Signal, kill};
    use nix::unistd::Pid;
    use raftq_common::clock::wait_for;
    use std::process::Command;
    use std::time::Duration;

    /// Whether an interruption is reported by the time that a shell has been allowed to end. It
    /// ends with this command, from a signal handler, after a call that no one has received.
    fn is_reported(end: &str) -> bool {
        let script = format!("trap '{end}' USR1; : <last; : <unreceived");
        let directory = tempfile::tempdir().expect("a directory");
        fs::write(directory.path().join("last"), "").expect("it is written");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).current_dir(directory.path());
        let (sender, installed) = std::sync::mpsc::channel();
        let spawner = std::thread::spawn(move || {
            nix::sys::prctl::set_no_new_privs().expect("it is allowed");
            sender.send(Listener::install().expect("a listener")).expect("the test waits");
            shell.spawn().expect("a shell")
        });
        let (mut listener, mut is_last) = (installed.recv().expect("it is sent"), false);
        while !is_last {
            let note = |it| is_last = matches!(it, Record::Path(path, _) if path.ends_with("last"));
            listener.next(note).expect("a call");
        }
        let mut child = spawner.join().expect("it has started");
        let await_call = |is_expected: fn(c_long) -> bool| {
            let waits = || process::read(child.id(), "wchan").filter(|it| it.contains("seccomp"));
            let call = || process::read(child.id(), "syscall")?.split(' ').next()?.parse().ok();
            let (limit, step) = (Duration::from_secs(60), Duration::from_millis(1));
            let found = || waits().and_then(|_| call()).filter(|it| is_expected(*it));
            wait_for("a call", limit, step, found).expect("it comes");
        };
        await_call(|it| it == libc::SYS_openat);
        kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGUSR1).expect("it exists");
        await_call(|it| it != libc::SYS_openat);
        let mut is_reported = false;
        listener.next(|it| is_reported |= matches!(it, Record::Interrupted)).expect("a call");
        child.wait().expect("it ends");
        is_reported
    }

    #[test]
    fn an_interrupted_call_is_reported_before_its_process_can_end() {
        assert!(is_reported("exit 1"));
    }
}
