//! The folder in which the raftqs of a host keep their records.

use std::path::PathBuf;

/// The run folder: `/run/raftq`, or the value of `RAFTQ_RUN_DIR`.
#[must_use]
pub fn folder() -> PathBuf {
    std::env::var_os("RAFTQ_RUN_DIR").map_or_else(|| PathBuf::from("/run/raftq"), PathBuf::from)
}

/// Whether the records are in the default folder, like those of other raftqs on this host.
#[must_use]
pub fn is_common_folder() -> bool {
    std::env::var_os("RAFTQ_RUN_DIR").is_none()
}
