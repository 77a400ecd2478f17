//! Runs a command of raftq to its end. Needs no root.

use std::ffi::OsStr;
use std::process::Command;

/// The exit code, the standard output and the standard error of a command.
pub type Printed = (Option<i32>, String, String);

/// Runs raftq in the project's directory.
pub fn raftq<S: AsRef<OsStr>>(args: &[S]) -> Printed {
    printed(Command::new(crate::RAFTQ).args(args).current_dir(crate::experiment::root()))
}

pub fn printed(command: &mut Command) -> Printed {
    let output = command.output().expect("it runs");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    (output.status.code(), text(output.stdout), text(output.stderr))
}
