//! What downloads and builds need to fill the cache of `raftq get`.

use crate::Result;
use crate::error::Context as _;
use sha2::{Digest as _, Sha256};
use std::fmt::Write as _;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// Creates a directory that only its owner can write to, whatever the umask is.
pub(super) fn make(path: &Path) -> Result<()> {
    let made = DirBuilder::new().recursive(true).mode(0o755).create(path);
    made.context(|| format!("cannot write {}", path.display()))
}

/// The checksum in hexadecimal digits.
pub(super) fn sha256(bytes: &[u8]) -> String {
    let mut hex = String::new();
    for byte in Sha256::digest(bytes) {
        let _ = write!(hex, "{byte:02x}");
    }
    hex
}
