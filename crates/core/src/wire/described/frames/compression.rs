//! Decompresses bodies in gzip, zlib and snappy's framing, which are recognized by their first
//! bytes.

use super::buffer::Buffer;
use super::{Frame, Interpreter};
use crate::wire::decoder::{Emit, Shared};
use flate2::{Decompress, FlushDecompress, Status};

/// A gzip header without a name, a comment or further fields, as all libraries write it.
const GZIP: [u8; 4] = [0x1f, 0x8b, 8, 0];
const GZIP_HEADER: usize = 10;
const SNAPPY: &[u8] = b"\xff\x06\0\0sNaPpY";
/// The largest block of snappy's framing.
const BLOCK: usize = 64 << 10;

/// Its memory is allocated with the first compressed body of a connection.
#[derive(Debug, Default)]
pub(super) struct Decompressor {
    inflate: Option<Decompress>,
    block: Vec<u8>,
    plain: Buffer,
}

impl Decompressor {
    /// Passes a compressed frame to an interpreter.
    pub(super) fn read(
        &mut self,
        frame: &Frame<'_>,
        interpreter: &mut impl Interpreter,
        shared: &mut Shared,
        emit: Emit<'_>,
    ) {
        self.block.resize(BLOCK, 0);
        let is_whole = match frame.bytes {
            bytes if bytes.starts_with(&GZIP) => self.inflate(bytes.get(GZIP_HEADER..)),
            [0x78, _, deflated @ ..] => self.inflate(Some(deflated)),
            bytes => bytes.strip_prefix(SNAPPY).and_then(|chunks| self.snappy(chunks)),
        };
        match is_whole.filter(|is_whole| *is_whole || frame.is_cut || self.plain.is_cut()) {
            Some(is_whole) => {
                let is_cut = !is_whole || frame.is_cut || self.plain.is_cut();
                interpreter.read(
                    &Frame { bytes: self.plain.bytes(), is_cut, ..*frame },
                    shared,
                    emit,
                );
            }
            None => shared.misread("a body is compressed, but not with gzip, deflate or snappy"),
        }
        self.plain.clear();
    }

    /// Returns whether the end of the data was reached.
    fn inflate(&mut self, deflated: Option<&[u8]>) -> Option<bool> {
        let inflate = self.inflate.get_or_insert_with(|| Decompress::new(false));
        inflate.reset(false);
        while !self.plain.is_cut() {
            let (read, written) = (inflate.total_in(), inflate.total_out());
            let rest = deflated?.get(usize::try_from(read).ok()?..)?;
            let status = inflate.decompress(rest, &mut self.block, FlushDecompress::None).ok()?;
            let new = usize::try_from(inflate.total_out() - written).ok()?;
            self.plain.push(&self.block[..new]);
            if status == Status::StreamEnd || (new == 0 && inflate.total_in() == read) {
                return Some(status == Status::StreamEnd);
            }
        }
        Some(false)
    }

    /// Each chunk has a type, a length of three bytes, a checksum, and its data.
    fn snappy(&mut self, mut chunks: &[u8]) -> Option<bool> {
        while let Some((&[kind, a, b, c], rest)) = chunks.split_first_chunk() {
            let split = rest.split_at_checked(u32::from_le_bytes([a, b, c, 0]) as usize);
            let Some((chunk, behind)) = split.filter(|_| !self.plain.is_cut()) else {
                return Some(false);
            };
            match kind {
                0 => {
                    let len =
                        snap::raw::Decoder::new().decompress(chunk.get(4..)?, &mut self.block);
                    self.plain.push(&self.block[..len.ok()?]);
                }
                1 => self.plain.push(chunk.get(4..)?),
                0x80.. => {}
                _ => return None,
            }
            chunks = behind;
        }
        Some(chunks.is_empty())
    }
}
