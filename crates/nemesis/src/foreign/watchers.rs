//! Whether the parent of a node would react if that stopped.
//!
//! A shell takes a job that stops for one that has ended, and runs its next command, which may end
//! the node or delete its data. `script` stops with its child, and `tmux` continues it. Such a node
//! is frozen in a cgroup, which no parent notices.

use raftq_common::process::{self, Signal, Stat};
use raftq_kernel::net::container;
use std::fs;

const SHELLS: [&str; 12] =
    ["ash", "bash", "busybox", "csh", "dash", "fish", "ksh", "ksh93", "mksh", "sh", "tcsh", "zsh"];

/// Programs that stop when their child does.
const STOP_WITH_CHILD: [&str; 3] = ["runuser", "su", "sudo"];

/// A parent that notices when a node stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Watcher {
    /// It catches SIGCHLD, perhaps only to learn of an exit.
    Possible,
    /// This process has the node as a job, or waits for it to stop.
    Certain(u32),
}

/// The most certain watcher of these processes.
pub(super) fn watcher_of(pids: &[u32]) -> Option<Watcher> {
    let watcher = |pid: &u32| {
        let mut ancestors = process::lineage(*pid).skip(1);
        let parent = ancestors.find(|it| !runs_one_of(*it, &STOP_WITH_CHILD));
        let parent = parent.filter(|parent| !pids.contains(parent))?;
        let job = process::lineage(*pid).filter_map(Stat::of).find(|it| it.parent == parent)?;
        let above = Stat::of(parent)?;
        let is_job = job.group != above.group && job.session == above.session;
        let is_shell = runs_one_of(parent, &SHELLS);
        // A shell of any name ignores SIGTTOU, or it could not take its terminal back from a job.
        let has_job_control = is_shell || process::ignores(parent, Signal::TTOU);
        if (is_job && has_job_control) || process::waits_for_stop(parent) {
            return Some(Watcher::Certain(parent));
        }
        let is_known = is_shell || is_runtime(parent, *pid);
        (!is_known && process::catches(parent, Signal::CHILD)).then_some(Watcher::Possible)
    };
    pids.iter().filter_map(watcher).max_by_key(|watcher| *watcher != Watcher::Possible)
}

/// Whether a parent is an init process or a container's runtime. They wait only for an exit.
fn is_runtime(parent: u32, child: u32) -> bool {
    let status = process::read(parent, "status").unwrap_or_default();
    status.lines().any(|line| line.starts_with("NSpid:") && line.ends_with("\t1"))
        || runs_one_of(parent, &["systemd"])
        || container::id_of(parent) != container::id_of(child)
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

    /// Whether the program that runs this script watches its child, and if so, whether certainly.
    fn watches(program: &str, script: &str) -> Option<bool> {
        let mut command = Command::new(program);
        command.args(["-c", script]).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut parent = command.spawn().expect("it starts");
        let mut lines = BufReader::new(parent.stdout.take().expect("its output")).lines();
        let job = lines.next().expect("a line").expect("text").parse().expect("a pid");
        let waits = || process::read(parent.id(), "wchan").filter(|place| place.contains("wait"));
        wait_for("its wait", Duration::from_secs(60), Duration::from_millis(1), waits).expect("so");
        let found = watcher_of(&[job]);
        process::send(&process::open(job).expect("it lives"), Signal::KILL).expect("a signal");
        parent.wait().expect("it ends");
        found.map(|watcher| watcher == Watcher::Certain(parent.id()))
    }

    #[test]
    fn only_a_shell_with_job_control_would_see_a_pause() {
        let sees = |script: &str| watches("bash", &(script.replace("JOB", JOB) + "; exit"));
        assert_eq!(["set -m; JOB", "set -m; JOB & wait"].map(sees), [Some(true); 2]);
        assert_eq!(["JOB", "JOB & wait", "setsid -w JOB"].map(sees), [None; 3]);
    }

    #[test]
    #[ignore = "needs root and python3; make test runs it"]
    fn live_another_parent_shows_by_what_it_does() {
        let sees = |before: &str, wait: &str| {
            let start = format!("subprocess.Popen(shlex.split({JOB:?}), preexec_fn=os.setpgrp)");
            let script = format!("import os, shlex, signal, subprocess\n{before}\njob = {start}\n");
            watches("python3", &(script + wait))
        };
        for (before, expected) in [
            ("", None),
            ("signal.signal(signal.SIGTTOU, signal.SIG_IGN)", Some(true)),
            ("signal.signal(signal.SIGCHLD, lambda *_: None)", Some(false)),
            ("signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])", Some(false)),
        ] {
            assert_eq!(sees(before, "job.wait()"), expected, "{before}");
        }
        assert_eq!(sees("", "os.waitpid(job.pid, os.WUNTRACED)"), Some(true));
        assert_eq!(sees("", "os.waitid(os.P_ALL, 0, os.WEXITED | os.WSTOPPED)"), Some(true));
    }
}
