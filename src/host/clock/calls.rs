//! System calls that involve a clock. The kernel knows only the right time. So a time that it
//! returns is shifted, and a time until which it is to wait is shifted back during the call.

use super::shift::{MONOTONIC, Shift, WALL};
use nix::libc;
use raftq_kernel::ptrace::Position;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

const SECOND: i64 = 1_000_000_000;

/// A call that a thread is in.
pub(super) struct Call {
    pub(super) name: &'static str,
    pub(super) clock: usize,
    /// Where its time is: seconds, and a fraction.
    address: u64,
    kind: Kind,
}

enum Kind {
    /// It returns a time whose fraction has this many nanoseconds.
    Reads(i64),
    /// It waits until a time, which was this before it was changed.
    Waits(Option<[i64; 2]>),
    /// It cannot be corrected.
    Missed,
}

impl Call {
    /// The call that a thread enters, if it involves a clock.
    pub(super) fn of(at: &Position) -> Option<Self> {
        let [first, second, third, fourth, ..] = at.args;
        let (flags, id) = (second as i32, first as i32);
        let named = match id {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => Some(WALL),
            libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE => Some(MONOTONIC),
            _ => None,
        };
        let (name, clock, address, kind) = match at.number {
            libc::SYS_clock_gettime => ("clock_gettime", named?, second, Kind::Reads(1)),
            libc::SYS_gettimeofday => ("gettimeofday", WALL, first, Kind::Reads(1_000)),
            libc::SYS_clock_nanosleep if flags & libc::TIMER_ABSTIME != 0 => {
                ("clock_nanosleep", named?, third, Kind::Waits(None))
            }
            libc::SYS_futex if flags & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT_BITSET => {
                let clock = if flags & libc::FUTEX_CLOCK_REALTIME == 0 { MONOTONIC } else { WALL };
                ("futex", clock, fourth, Kind::Waits(None))
            }
            libc::SYS_timerfd_settime if flags & libc::TFD_TIMER_ABSTIME != 0 => {
                ("timerfd_settime", MONOTONIC, third, Kind::Missed)
            }
            #[cfg(target_arch = "x86_64")]
            libc::SYS_time => ("time", WALL, 1, Kind::Missed),
            _ => return None,
        };
        (address != 0).then_some(Self { name, clock, address, kind })
    }

    pub(super) fn is_missed(&self) -> bool {
        matches!(self.kind, Kind::Missed)
    }

    pub(super) fn enter(&mut self, memory: &File, shift: Shift) -> io::Result<()> {
        if let Kind::Waits(_) = self.kind {
            let time @ [seconds, fraction] = self.read(memory)?;
            self.kind = Kind::Waits(Some(time));
            let real = shift.when(seconds.saturating_mul(SECOND).saturating_add(fraction));
            self.write(memory, [real / SECOND, real % SECOND])?;
        }
        Ok(())
    }

    pub(super) fn leave(&self, memory: &File, shift: Shift, result: i64) -> io::Result<()> {
        match self.kind {
            Kind::Reads(unit) if result == 0 => {
                let [seconds, fraction] = self.read(memory)?;
                let shown = shift.shown(seconds * SECOND + fraction * unit);
                self.write(memory, [shown / SECOND, shown % SECOND / unit])
            }
            Kind::Waits(Some(time)) => self.write(memory, time),
            _ => Ok(()),
        }
    }

    fn read(&self, memory: &File) -> io::Result<[i64; 2]> {
        let mut both = [[0; 8]; 2];
        memory.read_exact_at(both.as_flattened_mut(), self.address)?;
        Ok(both.map(i64::from_ne_bytes))
    }

    fn write(&self, memory: &File, time: [i64; 2]) -> io::Result<()> {
        memory.write_all_at(time.map(i64::to_ne_bytes).as_flattened(), self.address)
    }
}
