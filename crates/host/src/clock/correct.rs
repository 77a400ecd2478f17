//! Corrects system calls. The kernel knows only the right time. So a time that it returns is
//! shifted, and a deadline is shifted back in the memory of the process while the call lasts.

use super::calls::{Call, Kind, SECOND, Time, nanoseconds, read, write};
use super::findings::{Finding, Findings};
use super::shift::{MONOTONIC, Shift, Skews, WALL, real};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// Results of an interrupted call (`linux/errno.h`). If no signal handler runs, the first makes the
/// kernel go on with its copy of the deadline, and the second makes the thread repeat the call.
const ERESTART_RESTARTBLOCK: i64 = -516;
const ERESTARTNOHAND: i64 = -514;

#[derive(Default)]
pub(super) struct Corrector {
    pub(super) skews: Skews,
    pub(super) shifts: [Shift; 3],
    pub(super) findings: Findings,
    /// By process and address: several threads may wait until one deadline.
    replaced: HashMap<(u32, u64), Replaced>,
}

struct Replaced {
    original: [i64; 2],
    written: [i64; 2],
    calls: usize,
}

impl Corrector {
    pub(super) fn enter(&mut self, call: &mut Call, pid: u32, memory: &File) {
        let Call { name, kind, replaced } = call;
        let times = match &*kind {
            Kind::Patched(clock) | Kind::Reads(Time { clock, .. }, _) => {
                return self.note(*clock, Finding::Read(MONOTONIC.min(*clock)));
            }
            Kind::Seconds(_) => return self.note(WALL, Finding::Read(WALL)),
            Kind::ReadsOther(clock, other) => {
                return self.note(*clock, Finding::ReadOther(*clock, other));
            }
            Kind::Hidden(why) => return self.findings.add(Finding::hidden(name, why)),
            Kind::Waits(time) => &[*time][..],
            Kind::Sets(times) => times,
        };
        let is_timer = matches!(kind, Kind::Sets(_));
        for time in times {
            if self.replace(name, *time, is_timer, pid, memory).is_some() {
                replaced.push(time.address);
            }
        }
    }

    /// Returns the result that the thread is to get.
    pub(super) fn leave(
        &mut self,
        call: &Call,
        pid: u32,
        memory: &File,
        result: i64,
    ) -> io::Result<i64> {
        for address in &call.replaced {
            self.put_back(pid, *address, memory)?;
        }
        match call.kind {
            Kind::Reads(Time { clock, address }, unit) if result == 0 => {
                self.note(clock, Finding::Corrected(call.name));
                let [seconds, fraction] = read(memory, address)?;
                let time = seconds.checked_mul(SECOND).zip(fraction.checked_mul(unit));
                let time = time.and_then(|(whole, part)| whole.checked_add(part));
                let shown = self.shifts[clock].shown(time.ok_or(io::ErrorKind::InvalidData)?);
                write(memory, address, [shown / SECOND, shown % SECOND / unit])?;
            }
            Kind::Seconds(address) if result >= 0 => {
                self.note(WALL, Finding::Corrected(call.name));
                let shown = self.shifts[WALL].shown(real()[WALL]) / SECOND;
                if address != 0 {
                    memory.write_all_at(&shown.to_ne_bytes(), address)?;
                }
                return Ok(shown);
            }
            Kind::Waits(_) if result == ERESTART_RESTARTBLOCK => return Ok(ERESTARTNOHAND),
            _ => {}
        }
        Ok(result)
    }

    /// The memory of this process is gone.
    pub(super) fn forget(&mut self, pid: u32) {
        self.replaced.retain(|(of, _), _| *of != pid);
    }

    /// `None` if the deadline stays as it is. The kernel refuses one that cannot be read.
    fn replace(
        &mut self,
        name: &'static str,
        Time { clock, address }: Time,
        is_timer: bool,
        pid: u32,
        memory: &File,
    ) -> Option<()> {
        let found = self.skews.affects(clock).then(|| read(memory, address))?.ok()?;
        let shared = self.replaced.get(&(pid, address));
        let calls = shared.map_or(0, |it| it.calls) + 1;
        let original = shared.filter(|it| it.written == found).map_or(found, |it| it.original);
        let (shift, now) = (self.shifts[clock], real()[clock]);
        // Zero stops a timer.
        let deadline = nanoseconds(original).filter(|it| *it != 0)?;
        let (left, mut when) = (deadline.saturating_sub(shift.shown(now)), shift.when(deadline));
        if is_timer && left > 0 {
            // A timer is not set again when a slow clock gets its speed back. Like a relative one,
            // it may be early, but not late.
            when = when.min(now.saturating_add(left));
            if clock == WALL {
                self.findings.add(Finding::wall_timer(name));
            }
        }
        let written = [when / SECOND, when % SECOND];
        if let Err(e) = write(memory, address, written) {
            self.findings.add(Finding::hidden(name, &format!("it cannot be written ({e})")));
            return None;
        }
        self.replaced.insert((pid, address), Replaced { original, written, calls });
        self.findings.add(Finding::Corrected(name));
        Some(())
    }

    fn put_back(&mut self, pid: u32, address: u64, memory: &File) -> io::Result<()> {
        let Entry::Occupied(mut entry) = self.replaced.entry((pid, address)) else { return Ok(()) };
        entry.get_mut().calls -= 1;
        if entry.get().calls > 0 {
            return Ok(());
        }
        let Replaced { original, written, .. } = entry.remove();
        // Another thread may have stored a new deadline meanwhile, or freed the memory.
        let is_unchanged = read(memory, address).is_ok_and(|found| found == written);
        if is_unchanged { write(memory, address, original) } else { Ok(()) }
    }

    fn note(&mut self, clock: usize, finding: Finding) {
        if self.skews.affects(clock) {
            self.findings.add(finding);
        }
    }
}
