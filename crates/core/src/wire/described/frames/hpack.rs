//! Finds `:path` in the compressed headers of HTTP/2 (RFC 7541).
//!
//! The Huffman code is left to a library. The table is kept here, because the libraries for it
//! allocate for every header: of an entry only its size and its call are needed.

use httlib_huffman::DecoderSpeed;
use raftq_common::number::to_usize;
use std::collections::VecDeque;

/// The lengths of the names in the static table, from index 1 on.
const NAMES: [u8; 61] = [
    10, 7, 7, 5, 5, 7, 7, 7, 7, 7, 7, 7, 7, 7, 14, 15, 15, 13, 6, 27, 3, 5, 13, 13, 19, 16, 16, 14,
    16, 13, 12, 6, 4, 4, 6, 7, 4, 4, 8, 17, 13, 8, 19, 13, 4, 8, 12, 18, 19, 5, 7, 7, 11, 6, 10,
    25, 17, 10, 4, 3, 16,
];

/// The indexes of `:path` in the static table.
const PATHS: [usize; 2] = [4, 5];

/// Limit of the dynamic table, in bytes. Its default is 4,096.
const TABLE_MAX: usize = 64 << 10;

/// What an entry costs in addition to its name and its value.
const OVERHEAD: usize = 32;

#[derive(Clone, Copy, Debug)]
struct Header {
    name_len: usize,
    value_len: usize,
    is_path: bool,
    /// The call, if it is a path that is read.
    call: Option<usize>,
}

/// The dynamic table of one direction.
#[derive(Debug)]
pub(super) struct Table {
    /// The newest entry is first.
    entries: VecDeque<Header>,
    size: usize,
    limit: usize,
    text: Vec<u8>,
}

impl Table {
    pub(super) const fn new() -> Self {
        Self { entries: VecDeque::new(), size: 0, limit: 4_096, text: Vec::new() }
    }

    /// Reads a block of headers. Returns the call of its path, if it has one that is read.
    pub(super) fn read(
        &mut self,
        mut block: &[u8],
        mut call_of: impl FnMut(&[u8]) -> Option<usize>,
    ) -> Result<Option<usize>, ()> {
        let mut call = None;
        while let Some(&first) = block.first() {
            let header = match first {
                0x80.. => self.entry(integer(&mut block, 7)?)?,
                0x20..0x40 => {
                    self.limit =
                        Some(integer(&mut block, 5)?).filter(|it| *it <= TABLE_MAX).ok_or(())?;
                    self.evict();
                    continue;
                }
                _ => {
                    let is_kept = first >= 0x40;
                    let (name_len, is_path) =
                        match integer(&mut block, if is_kept { 6 } else { 4 })? {
                            0 => self
                                .string(&mut block)
                                .map(|name| (name.len(), name == b":path"))?,
                            index => self.entry(index).map(|it| (it.name_len, it.is_path))?,
                        };
                    let value = self.string(&mut block)?;
                    let call = if is_path { call_of(value) } else { None };
                    let header = Header { name_len, value_len: value.len(), is_path, call };
                    if is_kept {
                        self.size += name_len + header.value_len + OVERHEAD;
                        self.entries.push_front(header);
                        self.evict();
                    }
                    header
                }
            };
            call = call.or(header.call);
        }
        Ok(call)
    }

    fn entry(&self, index: usize) -> Result<Header, ()> {
        match NAMES.get(index.checked_sub(1).ok_or(())?) {
            Some(len) => {
                let is_path = PATHS.contains(&index);
                Ok(Header { name_len: usize::from(*len), value_len: 0, is_path, call: None })
            }
            None => self.entries.get(index - 1 - NAMES.len()).copied().ok_or(()),
        }
    }

    fn evict(&mut self) {
        while self.size > self.limit
            && let Some(oldest) = self.entries.pop_back()
        {
            self.size -= oldest.name_len + oldest.value_len + OVERHEAD;
        }
    }

    fn string<'t, 'b: 't>(&'t mut self, block: &mut &'b [u8]) -> Result<&'t [u8], ()> {
        let is_huffman = *block.first().ok_or(())? >= 0x80;
        let len = integer(block, 7)?;
        let text = block.split_off(..len).ok_or(())?;
        if !is_huffman {
            return Ok(text);
        }
        self.text.clear();
        httlib_huffman::decode(text, &mut self.text, DecoderSpeed::FourBits).map_err(drop)?;
        Ok(&self.text)
    }
}

/// An integer whose first byte has this many bits of it.
fn integer(block: &mut &[u8], bits: u32) -> Result<usize, ()> {
    let full = (1 << bits) - 1;
    let mut value = u64::from(*block.split_off_first().ok_or(())?) & full;
    if value < full {
        return Ok(to_usize(value));
    }
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first().ok_or(())?;
        value += u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(to_usize(value));
        }
    }
    Err(())
}
