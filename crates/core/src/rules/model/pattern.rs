//! Bytes that payloads are searched for.

use serde::{Deserialize, Serialize};

/// Bytes to search for in a payload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pattern {
    /// The bytes; not empty.
    pub bytes: Vec<u8>,
    /// Where they must begin in the payload; `None`: anywhere.
    pub at: Option<u16>,
}

impl Pattern {
    /// Whether a payload contains it.
    #[must_use]
    pub fn is_in(&self, payload: &[u8]) -> bool {
        match self.at {
            Some(at) => {
                payload.get(usize::from(at)..).is_some_and(|rest| rest.starts_with(&self.bytes))
            }
            None => payload.windows(self.bytes.len()).any(|window| window == self.bytes),
        }
    }
}

/// Limit of patterns in a table: one bit for each records whether a packet contains it.
pub const PATTERNS_MAX: usize = 32;

/// Limit of bytes in a pattern.
pub const PATTERN_MAX: usize = 256;
