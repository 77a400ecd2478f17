//! The environment that all children of this process inherit.

#![expect(unsafe_code, reason = "other threads could read the environment meanwhile")]

use std::ffi::OsStr;
use std::io;

/// Sets a variable. Fails once the process has a second thread.
pub fn set(name: &str, value: &OsStr) -> io::Result<()> {
    if std::fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("the process has several threads"));
    }
    // SAFETY: this is the only thread, and it starts no other one meanwhile.
    unsafe { std::env::set_var(name, value) };
    Ok(())
}
