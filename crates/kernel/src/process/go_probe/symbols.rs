//! Finds a function of a Go binary in Go's own table of functions, which stripping leaves in place.
//!
//! ```text
//! header    magic u32 | 0 0 | quantum u8 | 8 | functions | files | text | names at | ... | table
//!           at
//! table     for each function: its address after `text` u32 | its record after the table u32
//! record    address u32 | its name after `names at` u32
//! ```
//!
//! Go 1.16 and 1.17 have no `text`, and 64 bits for addresses and for the offsets of records.

use object::read::elf::ElfFile64;
use object::{Endianness, Object as _, ObjectSection as _, ObjectSegment as _, ReadCache};
use std::fs::File;
use std::io;
use std::path::Path;

const FUNCTION: &[u8] = b"crypto/tls.(*Config).writeKeyLog\0";

/// A table begins with a byte for its version, and these.
const MAGIC: &[u8] = b"\xff\xff\xff\0\0";

/// The sections that may have the table. In the last it is somewhere in the middle.
const SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];

type Elf<'d> = ElfFile64<'d, Endianness, &'d ReadCache<File>>;

/// `writeKeyLog` in a binary.
#[derive(Clone, Copy, Debug)]
pub struct Function {
    /// Its offset in the file.
    pub offset: u64,
    /// Whether its arguments are on the stack, and not in registers.
    pub(super) uses_stack: bool,
}

/// Finds `writeKeyLog` in a file. `None` if it is no binary of Go that uses `crypto/tls`. An error
/// if the address is not certain, because a probe at a wrong one damages the process.
pub fn key_log_function(binary: &Path) -> io::Result<Option<Function>> {
    let cache = ReadCache::new(File::open(binary)?);
    let Ok(elf) = Elf::parse(&cache) else { return Ok(None) };
    let Some(info) = elf.section_by_name(".go.buildinfo") else { return Ok(None) };
    let unknown = || io::Error::other("the tables of this Go binary are not understood");
    let uses_stack = match release(&elf, info.address()).ok_or_else(unknown)? {
        old @ ..16 => {
            return Err(io::Error::other(format!(
                "it is built with Go 1.{old}, and probes need 1.16"
            )));
        }
        release => release == 16 || (release == 17 && cfg!(target_arch = "aarch64")),
    };
    let found = SECTIONS.iter().filter_map(|name| elf.section_by_name(name)).find_map(|section| {
        let data = section.data().ok()?;
        memchr::memmem::find_iter(data.get(1..)?, MAGIC)
            .find_map(|at| Some((section.address().checked_add(at as u64)?, entry(&data[at..])?)))
    });
    let Some((table, entry)) = found else { return Ok(None) };
    let address = match entry {
        Entry::AfterText(offset) => {
            start_of_text(&elf, table).and_then(|it| it.checked_add(offset))
        }
        Entry::PointerAt(offset) => pointer(&elf, table.wrapping_add(offset)),
    };
    let offset = elf.segments().find_map(|segment| {
        let (start, len) = segment.file_range();
        start.checked_add(address?.checked_sub(segment.address()).filter(|at| *at < len)?)
    });
    Ok(Some(Function { offset: offset.ok_or_else(unknown)?, uses_stack }))
}

/// What a table says about the address of a function.
enum Entry {
    AfterText(u64),
    /// The address is at this offset of the table.
    PointerAt(u64),
}

fn entry(table: &[u8]) -> Option<Entry> {
    let field = |i: usize| number(table, 8 + 8 * i, 8).filter(|_| table.get(7) == Some(&8));
    let (width, names, start) = match table.first()? {
        0xfa => (8, field(2)?, field(6)?),
        0xf0 | 0xf1 => (4, field(3)?, field(7)?),
        _ => return None,
    };
    let (names, functions) = (table.get(names..)?, table.get(start..)?);
    let name =
        |entry| names.get(number(functions.get(number(entry, width, width)?..)?, width, 4)?..);
    let mut entries = functions.chunks_exact(2 * width).take(field(0)?);
    let index = entries.position(|it| name(it).is_some_and(|name| name.starts_with(FUNCTION)))?;
    let at = start + index * 2 * width;
    Some(if width == 8 {
        Entry::PointerAt(at as u64)
    } else {
        Entry::AfterText(number(table, at, 4)? as u64)
    })
}

/// Where Go's code begins. With an external linker, code in C comes before it. Since Go 1.26 only
/// the runtime's `moduledata` has the address, as its 23rd word.
fn start_of_text(elf: &Elf<'_>, table: u64) -> Option<u64> {
    pointer(elf, table.checked_add(3 * 8)?)
        .or_else(|| pointer(elf, elf.section_by_name(".go.module")?.address().checked_add(22 * 8)?))
}

/// The second number of Go's version; 18 also for later ones, which have a flag in `info`.
fn release(elf: &Elf<'_>, info: u64) -> Option<u8> {
    if bytes(elf, info, 16)?[15] & 2 != 0 {
        return Some(18);
    }
    let text = bytes(elf, pointer(elf, pointer(elf, info.checked_add(16)?)?)?, 6)?;
    std::str::from_utf8(text.strip_prefix(b"go1.")?).ok()?.parse().ok()
}

/// The pointer at an address. In a PIE, lld writes 0 there, and has the value only in a relocation.
fn pointer(elf: &Elf<'_>, address: u64) -> Option<u64> {
    let value = match number(bytes(elf, address, 8)?, 0, 8)? {
        0 => elf.dynamic_relocations()?.find(|(at, _)| *at == address)?.1.addend().cast_unsigned(),
        value => value as u64,
    };
    (value != 0).then_some(value)
}

fn bytes<'d>(elf: &Elf<'d>, address: u64, len: u64) -> Option<&'d [u8]> {
    let mut sections = elf.sections().filter(|it| address.wrapping_sub(it.address()) < it.size());
    sections.find_map(|section| section.data_range(address, len).ok()?)
}

fn number(bytes: &[u8], at: usize, len: usize) -> Option<usize> {
    Some(bytes.get(at..)?.get(..len)?.iter().rfold(0, |sum, byte| sum << 8 | usize::from(*byte)))
}
