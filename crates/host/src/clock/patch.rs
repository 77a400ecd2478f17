//! The vDSO of a traced process. Writing to it gives the process a copy of its own.

use super::shift::Shift;
use object::{NativeFile, Object as _, ObjectSegment as _, ObjectSymbol as _};
use raftq_kernel::process::vdso::{FUNCTIONS, MARK, SETTINGS, SIZE, code, jump};
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// The vDSO of this kernel, and what is changed in it. Positions count from its beginning.
pub(super) struct Plan {
    original: Vec<u8>,
    code: &'static [u8],
    /// Where the code goes: at the end, after all that programs use.
    place: u64,
    jumps: Vec<(u64, Vec<u8>)>,
    /// Finds the patched processes again, with all that they have forked, if the helper is killed.
    mark: u32,
}

impl Plan {
    pub(super) fn new(mark: u32) -> io::Result<Self> {
        let unfit = io::Error::other;
        let own = Memory::of(std::process::id())?;
        let mut original = vec![0; (own.vdso.end - own.vdso.start) as usize];
        own.file.read_exact_at(&mut original, own.vdso.start)?;
        let place = (original.len() - SIZE) as u64;
        let elf = NativeFile::parse(&*original).map_err(io::Error::other)?;
        if elf.segments().map(|part| part.file_range()).any(|(start, len)| start + len > place) {
            return Err(unfit("the vDSO of this kernel has no room"));
        }
        if elf.dynamic_symbol_table().is_none() {
            return Err(unfit("the vDSO has no symbols"));
        }
        let replaced = elf.dynamic_symbols().filter_map(|symbol| {
            let name = symbol.name().ok()?;
            let (at, (_, to)) = (symbol.address(), FUNCTIONS.iter().find(|it| it.0 == name)?);
            Some((at, jump((place + to - at) as u32, original.get(at as usize..)?)))
        });
        let jumps: Vec<_> = replaced.collect();
        let code = code().filter(|_| !jumps.is_empty());
        let code = code.ok_or_else(|| unfit("only x86-64 and arm64 are supported"))?;
        Ok(Self { original, code, place, jumps, mark })
    }
}

/// The memory of a process.
pub(super) struct Memory {
    pub(super) file: File,
    pub(super) vdso: Range<u64>,
}

impl Memory {
    pub(super) fn of(pid: u32) -> io::Result<Self> {
        let file = File::options().read(true).write(true).open(format!("/proc/{pid}/mem"))?;
        let maps = fs::read(format!("/proc/{pid}/maps"))?;
        let vdso = String::from_utf8_lossy(&maps)
            .lines()
            .find(|line| line.ends_with(" [vdso]"))
            .and_then(|line| {
                let mut ends = line.split(['-', ' ']).map(|end| u64::from_str_radix(end, 16).ok());
                Some(ends.next()??..ends.next()??)
            });
        let vdso = vdso.ok_or_else(|| io::Error::other("it has no vDSO"))?;
        Ok(Self { file, vdso })
    }

    /// Whether a thread at this address would go on in the middle of a changed instruction.
    pub(super) fn is_in_the_way(&self, plan: &Plan, address: u64) -> bool {
        let at = address.wrapping_sub(self.vdso.start);
        plan.jumps.iter().any(|(from, jump)| (from + 1..from + jump.len() as u64).contains(&at))
    }

    /// Whether it was patched by a plan with the same mark.
    pub(super) fn is_marked(&self, plan: &Plan) -> bool {
        let mut mark = [0; 4];
        self.file.read_exact_at(&mut mark, self.vdso.start + plan.place + MARK).is_ok()
            && mark == plan.mark.to_ne_bytes()
    }

    /// Redirects the clock functions. No thread may run.
    pub(super) fn patch(&self, plan: &Plan, shifts: [Shift; 3]) -> io::Result<()> {
        let mut header = [0; 64];
        self.file.read_exact_at(&mut header, self.vdso.start)?;
        if !plan.original.starts_with(&header) {
            return Err(io::Error::other("it is not a 64-bit program of this machine"));
        }
        self.write(plan.place, plan.code)?;
        self.write(plan.place + MARK, &plan.mark.to_ne_bytes())?;
        self.set(plan, shifts)?;
        plan.jumps.iter().try_for_each(|(at, jump)| self.write(*at, jump))
    }

    /// Changes the clocks in one step, also while threads run.
    pub(super) fn set(&self, plan: &Plan, shifts: [Shift; 3]) -> io::Result<()> {
        let mut used = [0];
        self.file.read_exact_at(&mut used, self.vdso.start + plan.place)?;
        let other = SETTINGS[usize::from(used[0] == SETTINGS[0])];
        let numbers = shifts.iter().flat_map(|shift| [shift.base, shift.rate, shift.offset]);
        self.write(
            plan.place + u64::from(other),
            &numbers.flat_map(i64::to_ne_bytes).collect::<Vec<_>>(),
        )?;
        self.write(plan.place, &[other])
    }

    /// Puts the functions back. No thread may run. The code stays, since one may be in it.
    pub(super) fn restore(&self, plan: &Plan) -> io::Result<()> {
        plan.jumps.iter().try_for_each(|(at, jump)| {
            self.write(*at, &plan.original[*at as usize..][..jump.len()])
        })
    }

    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, self.vdso.start + at)
    }
}
