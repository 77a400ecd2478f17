//! The directory in which the raftqs of a host keep their records.

use std::path::PathBuf;

/// The run directory: `/run/raftq`, or the value of `RAFTQ_RUN_DIR`.
#[must_use]
pub fn directory() -> PathBuf {
    std::env::var_os("RAFTQ_RUN_DIR").map_or_else(|| PathBuf::from("/run/raftq"), PathBuf::from)
}

/// Whether the records are in the default directory, like those of other raftqs on this host.
#[must_use]
pub fn is_common_directory() -> bool {
    std::env::var_os("RAFTQ_RUN_DIR").is_none()
}
