//! Whether a node is the job of a shell: of an interactive one, or of a script with `set -m`.
//!
//! Such a shell takes a job that stops for one that has ended, and runs its next command, which may
//! end the node or delete its data. So such a node is frozen in a cgroup, which no parent notices.

use raftq_common::process::{self, Signal, Stat};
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
        let would_see = (is_job && has_job_control(parent)) || process::waits_for_stop(parent);
        (would_see && !pids.contains(&parent)).then_some(parent)
    };
    pids.iter().find_map(shell)
}

/// A shell of any name has to handle SIGTTOU, or it could not take its terminal back from a job.
fn has_job_control(pid: u32) -> bool {
    runs_one_of(pid, &SHELLS) || process::handles(pid, Signal::TTOU)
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
    use raftq_common::clock::wait_for;
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};
    use std::time::Duration;

    const JOB: &str = "sh -c 'echo $$; exec sleep 60'";

    /// Whether the program that runs this script would see its child stop.
    fn sees_stop(program: &str, script: &str) -> bool {
        let mut command = Command::new(program);
        command.args(["-c", script]).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut parent = command.spawn().expect("it starts");
        let mut lines = BufReader::new(parent.stdout.take().expect("its output")).lines();
        let job = lines.next().expect("a line").expect("text").parse().expect("a pid");
        let waits = || process::read(parent.id(), "wchan").filter(|place| place.contains("wait"));
        wait_for("its wait", Duration::from_secs(60), Duration::from_millis(1), waits).expect("so");
        let found = shell_of(&[job]);
        process::send(&process::open(job).expect("it lives"), Signal::KILL).expect("a signal");
        parent.wait().expect("it ends");
        found == Some(parent.id())
    }

    #[test]
    fn only_a_shell_with_job_control_would_see_a_pause() {
        let sees = |script: &str| sees_stop("bash", &(script.replace("JOB", JOB) + "; exit"));
        assert!(sees("set -m; JOB") && sees("set -m; JOB & wait"));
        for script in ["JOB", "JOB & wait", "setsid -w JOB", "set -m; timeout 60 JOB"] {
            assert!(!sees(script), "{script}");
        }
    }

    #[test]
    fn a_shell_of_another_name_shows_by_what_it_does() {
        let sees = |before: &str, wait: &str| {
            let start = format!("subprocess.Popen(shlex.split({JOB:?}), preexec_fn=os.setpgrp)");
            let script = format!("import os, shlex, signal, subprocess\n{before}\njob = {start}\n");
            sees_stop("python3", &(script + wait))
        };
        assert!(!sees("", "job.wait()"));
        assert!(sees("signal.signal(signal.SIGTTOU, signal.SIG_IGN)", "job.wait()"));
        assert!(sees("", "os.waitpid(job.pid, os.WUNTRACED)"));
        assert!(sees("", "os.waitid(os.P_ALL, 0, os.WEXITED | os.WSTOPPED)"));
    }
}
