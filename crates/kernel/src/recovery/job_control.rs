//! Shell scripts with job control (`set -m`).
//!
//! Such a script takes a child that stops for one that has ended, and runs its next command. That
//! often ends the child. So the script has to stand still for as long as its child does.

use raftq_common::process::{self, Stat};

const SHELLS: [&str; 8] = ["sh", "ash", "bash", "busybox", "dash", "ksh", "mksh", "zsh"];

/// The parent of a process, if that is a script which runs it as a job. A script that has started
/// raftq is left out: it waits for raftq, and not for that job.
pub(super) fn script_of(pid: u32) -> Option<u32> {
    let job = Stat::of(pid)?;
    let parent = Stat::of(job.parent)?;
    let has_started_raftq = || process::lineage(std::process::id()).any(|own| own == job.parent);
    let is_job = job.group != parent.group && job.session == parent.session;
    (is_job && runs_script(job.parent) && !has_started_raftq()).then_some(job.parent)
}

/// An interactive shell has only options as its arguments.
fn runs_script(pid: u32) -> bool {
    let binary = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    let line = process::read(pid, "cmdline").unwrap_or_default();
    let mut arguments = line.split_terminator('\0').skip(1);
    SHELLS.iter().any(|shell| binary.ends_with(shell)) && arguments.any(|it| !it.starts_with('-'))
}
