//! Finds where a JSON value ends, also in bytes that arrive in pieces. Does not allocate.

/// Follows strings and brackets. It does not check what is between them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Scanner {
    depth: u32,
    in_string: bool,
    is_escaped: bool,
}

impl Scanner {
    /// Reads the next bytes of a string, an object or an array. Returns how many of them belong to
    /// it, if it ends there.
    pub(super) fn end(&mut self, bytes: &[u8]) -> Option<usize> {
        for (at, &byte) in bytes.iter().enumerate() {
            match (self.in_string, byte) {
                (true, _) if self.is_escaped => self.is_escaped = false,
                (true, b'\\') => self.is_escaped = true,
                (_, b'"') => self.in_string = !self.in_string,
                (false, b'{' | b'[') => self.depth = self.depth.saturating_add(1),
                (false, b'}' | b']') => self.depth = self.depth.saturating_sub(1),
                _ => continue,
            }
            if self.depth == 0 && !self.in_string {
                return Some(at + 1);
            }
        }
        None
    }
}

/// Splits the first value from what follows it. `None` if the bytes end within it.
pub(super) fn split(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = match bytes.first()? {
        b'{' | b'[' | b'"' => Scanner::default().end(bytes)?,
        _ => {
            bytes.iter().position(|b| matches!(b, b',' | b'}' | b']') || b.is_ascii_whitespace())?
        }
    };
    Some(bytes.split_at(end))
}

/// The bytes after white space and this separator.
pub(super) fn after(separator: u8, bytes: &[u8]) -> Option<&[u8]> {
    Some(bytes.trim_ascii_start().strip_prefix(&[separator])?.trim_ascii_start())
}
