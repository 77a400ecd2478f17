//! Recognizes the system calls that involve a clock, and finds their times.

use super::patch::Memory;
use super::shift::{MONOTONIC, WALL, clock_of};
use super::timers;
use nix::libc;
use raftq_kernel::process::ptrace::{self, Position};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

pub(super) const SECOND: i64 = 1_000_000_000;

/// Numbers that are the same on all CPUs, and that `libc` does not have for all.
const SYS_FUTEX_WAIT: i64 = 455;
const FUTEX_LOCK_PI2: i32 = 13;

/// A call that a thread is in.
pub(super) struct Call {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    /// The addresses of the deadlines that were replaced for this call.
    pub(super) replaced: Vec<u64>,
}

/// A time in the memory of a process: seconds, and a fraction.
#[derive(Clone, Copy)]
pub(super) struct Time {
    pub(super) clock: usize,
    pub(super) address: u64,
}

pub(super) enum Kind {
    /// The patched vDSO reads this clock, and shifts it.
    Patched(usize),
    /// It returns a time whose fraction has this many nanoseconds.
    Reads(Time, i64),
    /// Its result is the second of the wall clock, which it also writes to this address, unless 0.
    Seconds(u64),
    /// In place of this clock it reads the one with this name, which no fault changes.
    ReadsOther(usize, &'static str),
    /// It waits until a time.
    Waits(Time),
    /// It sets timers to times.
    Sets(Vec<Time>),
    /// It may have a deadline, which cannot be found for this reason.
    Hidden(&'static str),
}

impl Call {
    /// The call that a thread enters, if it involves a clock.
    pub(super) fn of(at: &Position, thread: u32, memory: &Memory) -> Option<Self> {
        let [first, second, third, fourth, fifth, sixth] = at.args;
        let (id, flags) = (first as i32, second as i32);
        let time = |clock, address| (address != 0).then_some(Time { clock, address });
        let waits = |clock, address| time(clock, address).map(Kind::Waits);
        let sets = |id: Option<i32>| match id {
            // The first expiry follows the interval in `struct itimerspec`.
            Some(id) => Some(Kind::Sets(vec![time(clock_of(id)?, third.checked_add(16)?)?])),
            None => Some(Kind::Hidden("/proc does not show the clock of its timer")),
        };
        let is_patched = memory.vdso.contains(&at.instruction);
        let (name, kind) = match at.number {
            libc::SYS_clock_gettime => ("clock_gettime", reading(id, second, is_patched)?),
            _ if is_patched => return None,
            libc::SYS_gettimeofday => ("gettimeofday", Kind::Reads(time(WALL, first)?, 1_000)),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_time => ("time", Kind::Seconds(first)),
            libc::SYS_clock_nanosleep if flags & libc::TIMER_ABSTIME != 0 => {
                ("clock_nanosleep", waits(clock_of(id)?, third)?)
            }
            libc::SYS_futex => ("futex", waits(clock_of_futex(flags)?, fourth)?),
            libc::SYS_futex_waitv => ("futex_waitv", waits(clock_of(fifth as i32)?, fourth)?),
            SYS_FUTEX_WAIT => ("futex_wait", waits(clock_of(sixth as i32)?, fifth)?),
            libc::SYS_mq_timedsend => ("mq_timedsend", waits(WALL, fifth)?),
            libc::SYS_mq_timedreceive => ("mq_timedreceive", waits(WALL, fifth)?),
            libc::SYS_timerfd_settime if flags & libc::TFD_TIMER_ABSTIME != 0 => {
                ("timerfd_settime", sets(timers::clock_of_timerfd(thread, id).ok()?)?)
            }
            libc::SYS_timer_settime if flags & libc::TIMER_ABSTIME != 0 => {
                ("timer_settime", sets(timers::clock_of_timer(thread, id))?)
            }
            libc::SYS_io_uring_enter => {
                let found = timers::of_ring(thread, id, second as u32, fourth as u32);
                let times = |all: Vec<_>| all.into_iter().filter_map(|(it, at)| time(it, at));
                let kind = found.map_or_else(Kind::Hidden, |it| Kind::Sets(times(it).collect()));
                ("io_uring_enter", kind)
            }
            _ => return None,
        };
        Some(Self { name, kind, replaced: Vec::new() })
    }

    /// The clock of its deadline, if it waits.
    pub(super) fn waits_for(&self) -> Option<usize> {
        if let Kind::Waits(time) = self.kind { Some(time.clock) } else { None }
    }
}

/// Turns the first call of a thread into `futex`, if it continues a wait until a time. The kernel
/// continues that by `restart_syscall`, with a deadline that it has copied before the fault.
///
/// The registers still have the arguments, but the number of the former call is lost. Of the other
/// calls that are continued in this way only `poll` could have these arguments, so the futex has to
/// have its expected value, too. If it has not, the wait ends at once anyway.
pub(super) fn renew_wait(thread: u32, at: &mut Position, memory: &Memory) {
    let [futex, operation, expected, deadline, _, bits] = at.args;
    let mut value = [0; 4];
    if at.number == libc::SYS_restart_syscall
        && operation as i32 & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT_BITSET
        && bits as u32 != 0
        && read(&memory.file, deadline).is_ok_and(|time| nanoseconds(time).is_some())
        && memory.file.read_exact_at(&mut value, futex).is_ok()
        && u32::from_ne_bytes(value) == expected as u32
        && ptrace::set_number(thread, libc::SYS_futex).is_ok()
    {
        at.number = libc::SYS_futex;
    }
}

pub(super) fn read(memory: &File, address: u64) -> io::Result<[i64; 2]> {
    let mut both = [[0; 8]; 2];
    memory.read_exact_at(both.as_flattened_mut(), address)?;
    Ok(both.map(i64::from_ne_bytes))
}

pub(super) fn write(memory: &File, address: u64, time: [i64; 2]) -> io::Result<()> {
    memory.write_all_at(time.map(i64::to_ne_bytes).as_flattened(), address)
}

/// `None` for a `struct timespec` that the kernel refuses, or that means "never".
pub(super) fn nanoseconds([seconds, fraction]: [i64; 2]) -> Option<i64> {
    let is_valid = seconds >= 0 && (0..SECOND).contains(&fraction);
    seconds.checked_mul(SECOND)?.checked_add(fraction).filter(|_| is_valid)
}

fn reading(id: i32, address: u64, is_patched: bool) -> Option<Kind> {
    Some(match id {
        libc::CLOCK_BOOTTIME => Kind::ReadsOther(MONOTONIC, "CLOCK_BOOTTIME"),
        libc::CLOCK_TAI => Kind::ReadsOther(WALL, "CLOCK_TAI"),
        libc::CLOCK_REALTIME_ALARM => Kind::ReadsOther(WALL, "CLOCK_REALTIME_ALARM"),
        _ if is_patched => Kind::Patched(clock_of(id)?),
        _ => Kind::Reads(Time { clock: clock_of(id)?, address }, 1),
    })
}

/// The clock of an operation whose timeout is absolute (`futex(2)`).
fn clock_of_futex(operation: i32) -> Option<usize> {
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_LOCK_PI => Some(WALL),
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAIT_REQUEUE_PI | FUTEX_LOCK_PI2 => {
            Some(if operation & libc::FUTEX_CLOCK_REALTIME == 0 { MONOTONIC } else { WALL })
        }
        _ => None,
    }
}
