//! Go programs, whose system calls are not all watched.
//!
//! They read the clock so often that watching would make them several times slower. Their runtime
//! waits only for durations, so only a library can have a deadline. Such a thread is found among
//! its first calls, or while it waits.

use raftq_kernel::process::ptrace::Position;
use std::fs::{self, File};
use std::io::Read;
use std::time::Duration;

/// How many system calls of a thread are watched after its start, and after a change of the faults.
pub(super) const CALLS: u64 = 1_000;

/// How often the other threads are checked for a wait until a time.
pub(super) const EVERY: Duration = Duration::from_millis(50);

/// The type and the name of the ELF note with the build id. The linker puts it near the beginning.
const NOTE: &[u8] = b"\x04\0\0\0Go\0\0";
const NOTE_WITHIN: u64 = 32 << 10;

pub(super) fn is_go(pid: u32) -> bool {
    let mut start = Vec::new();
    let binary = File::open(format!("/proc/{pid}/exe"));
    binary.and_then(|it| it.take(NOTE_WITHIN).read_to_end(&mut start)).is_ok()
        && start.windows(NOTE.len()).any(|it| it == NOTE)
}

/// The system call that a thread waits in (`proc_pid_syscall(5)`).
pub(super) fn waiting(thread: u32) -> Option<Position> {
    let text = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
    let (mut words, mut at) = (text.split_whitespace(), Position::default());
    at.number = words.next()?.parse().ok()?;
    for argument in &mut at.args {
        *argument = u64::from_str_radix(words.next()?.strip_prefix("0x")?, 16).ok()?;
    }
    Some(at)
}
