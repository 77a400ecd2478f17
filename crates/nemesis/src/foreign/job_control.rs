//! Whether a node is the job of a shell: of an interactive one, or of a script with `set -m`.
//!
//! Such a shell takes a job that stops for one that has ended, and runs its next command, which may
//! end the node or delete its data. So such a node is frozen in a cgroup, which no parent notices.

use raftq_common::process::{self, Stat};
use std::fs;

const SHELLS: [&str; 12] =
    ["ash", "bash", "busybox", "csh", "dash", "fish", "ksh", "ksh93", "mksh", "sh", "tcsh", "zsh"];

/// Programs that stop when their child does.
const STOP_WITH_CHILD: [&str; 3] = ["runuser", "su", "sudo"];

/// The shell that would see one of these processes stop, as one of its jobs.
pub(super) fn shell_of(pids: &[u32]) -> Option<u32> {
    let shell = |pid: &u32| {
        let mut ancestors = process::lineage(*pid).skip(1);
        let parent = ancestors.find(|it| !runs_one_of(*it, &STOP_WITH_CHILD))?;
        let job = process::lineage(*pid).filter_map(Stat::of).find(|it| it.parent == parent)?;
        let above = Stat::of(parent)?;
        let is_job = job.group != above.group && job.session == above.session;
        (is_job && runs_one_of(parent, &SHELLS) && !pids.contains(&parent)).then_some(parent)
    };
    pids.iter().find_map(shell)
}

fn runs_one_of(pid: u32, programs: &[&str]) -> bool {
    let binary = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    // An upgrade replaces the file of a program that runs.
    let binary = binary.to_string_lossy();
    let name = binary.trim_end_matches(" (deleted)").rsplit('/').next();
    name.is_some_and(|name| programs.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::process::Signal;
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};

    /// Whether the shell that runs this script would see `JOB` stop.
    fn sees_stop(script: &str) -> bool {
        let script = script.replace("JOB", "sh -c 'echo $$; exec sleep 60'") + "; exit";
        let mut bash = Command::new("bash");
        bash.args(["-c", &script]).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut shell = bash.spawn().expect("it starts");
        let mut lines = BufReader::new(shell.stdout.take().expect("its output")).lines();
        let job = lines.next().expect("a line").expect("text").parse().expect("a pid");
        let found = shell_of(&[job]);
        process::send(&process::open(job).expect("it lives"), Signal::KILL).expect("a signal");
        shell.wait().expect("it ends");
        found == Some(shell.id())
    }

    #[test]
    fn only_a_shell_with_job_control_would_see_a_pause() {
        assert!(sees_stop("set -m; JOB") && sees_stop("set -m; JOB & wait"));
        for script in ["JOB", "JOB & wait", "setsid -w JOB", "set -m; timeout 60 JOB"] {
            assert!(!sees_stop(script), "{script}");
        }
    }
}
