//! Finds a function of a Go binary in Go's own table of functions, which stripping leaves in place.
//!
//! ```text
//! header    magic u32 | 0 0 | quantum u8 | 8 | functions | files | text | names at | ... | table
//!           at
//! table     for each function: its address after `text` u32 | its record after the table u32
//! record    address u32 | its name after `names at` u32
//! ```

use object::read::elf::ElfFile64;
use object::{Endianness, Object as _, ObjectSection as _, ObjectSegment as _, ReadCache};
use std::fs::File;
use std::io;
use std::path::Path;

const FUNCTION: &[u8] = b"crypto/tls.(*Config).writeKeyLog\0";

/// The first bytes of the table: of Go 1.18 and 1.19, and of later releases.
const MAGICS: [&[u8]; 2] = [b"\xf0\xff\xff\xff\0\0", b"\xf1\xff\xff\xff\0\0"];

/// The sections that may have the table. In the last it is somewhere in the middle.
const SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];

/// The offset of `writeKeyLog` in a file. `None` if it is no binary of Go 1.18 or later that uses
/// `crypto/tls`.
pub fn key_log_offset(binary: &Path) -> io::Result<Option<u64>> {
    let cache = ReadCache::new(File::open(binary)?);
    let Ok(elf) = ElfFile64::<Endianness, _>::parse(&cache) else { return Ok(None) };
    let is_go = elf.section_by_name(".go.buildinfo").is_some();
    let Some(text) = elf.section_by_name(".text").filter(|_| is_go) else { return Ok(None) };
    let mut sections = SECTIONS.iter().filter_map(|name| elf.section_by_name(name)?.data().ok());
    let address = sections.find_map(|data| {
        let starts =
            memchr::memmem::find_iter(data, &MAGICS[0][1..]).filter_map(|at| at.checked_sub(1));
        let mut tables = starts
            .map(|at| &data[at..])
            .filter(|it| MAGICS.iter().any(|magic| it.starts_with(magic)));
        tables.find_map(|table| function(table, || start_of_text(&elf).unwrap_or(text.address())))
    });
    Ok(address.and_then(|address| {
        elf.segments().find_map(|segment| {
            let (start, len) = segment.file_range();
            start.checked_add(address.checked_sub(segment.address()).filter(|at| *at < len)?)
        })
    }))
}

fn number(bytes: &[u8], at: usize, len: usize) -> Option<usize> {
    Some(bytes.get(at..)?.get(..len)?.iter().rfold(0, |sum, byte| sum << 8 | usize::from(*byte)))
}

/// The address of the function.
fn function(table: &[u8], text: impl Fn() -> u64) -> Option<u64> {
    let field = |i: usize| number(table, 8 + 8 * i, 8).filter(|_| table.get(7) == Some(&8));
    let (names, functions) = (table.get(field(3)?..)?, table.get(field(7)?..)?);
    let mut entries = functions.chunks_exact(8).take(field(0)?);
    let is_it = |entry: &&[u8]| {
        let name = number(entry, 4, 4).and_then(|record| number(functions, record + 4, 4));
        name.and_then(|at| names.get(at..)).is_some_and(|name| name.starts_with(FUNCTION))
    };
    let offset = number(entries.find(is_it)?, 0, 4)? as u64;
    Some(field(2)? as u64).filter(|own| *own != 0).unwrap_or_else(text).checked_add(offset)
}

/// Where Go's code begins, if the table does not say so. With an external linker, code in C comes
/// before it. The runtime's `moduledata` has the address as its 23rd word.
fn start_of_text<'d>(elf: &ElfFile64<'d, Endianness, &'d ReadCache<File>>) -> Option<u64> {
    let module = elf.section_by_name(".go.module")?.data().ok()?;
    Some(number(module, 22 * 8, 8)? as u64).filter(|address| *address != 0)
}
