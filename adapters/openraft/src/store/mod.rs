//! Stores a node's state.
//!
//! | file | content | module |
//! | --- | --- | --- |
//! | `vote`, `log` | the vote; the entries that are not purged | [`log`], [`log_file`] |
//! | `snapshot` | the keys and the members at some entry | [`snapshot`] |
//! | `id` | the ID of a node that was added | [`crate::join`] |
//!
//! The current keys are only in memory, in [`machine`]. Each I/O error ends the process.

mod directory;
mod log;
mod log_file;
mod machine;
mod snapshot;

use std::sync::{Mutex, MutexGuard};

pub(crate) use directory::Directory;
pub(crate) use log::Log;
pub(crate) use machine::Machine;
pub(crate) use snapshot::Snapshot;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("another thread panicked while it held the lock")
}
