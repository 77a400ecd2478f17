//! What `raftq` alone prints on a terminal: where to begin.

use raftq_discover::survey;
use std::fmt::Write as _;

const WELCOME: &str = "\
raftq tests Raft systems under faults. To begin:

  raftq demo                       an experiment on a small cluster that comes with raftq
  raftq get etcd && raftq demo --adapter etcd
                                   the same on etcd
  raftq new rules                  a rule file for your own cluster
  raftq exec -- COMMAND            faults from your own tests
";

/// The text, with a command for each cluster that seems to run on this host.
pub(super) fn text() -> String {
    let mut text = WELCOME.to_owned();
    let all = survey::all();
    for seen in &all {
        let options = if all.len() > 1 { format!(" {}", seen.options()) } else { String::new() };
        let _ = writeln!(text, "\nThere are {seen}. To cut their leader off for 10 s:\n");
        let _ = writeln!(text, "  sudo raftq cut{options}");
    }
    if all.is_empty() && !nix::unistd::geteuid().is_root() {
        text += "\nOnly root sees containers and pods: `sudo raftq` looks for a cluster in them.\n";
    }
    if let Some(at) = survey::etcd().filter(|_| all.is_empty()) {
        let address = at.rsplit('/').next().unwrap_or_default();
        let _ = writeln!(
            text,
            "\nA program listens at {address}, the port of etcd. To watch it live:\n"
        );
        let _ = writeln!(text, "  sudo raftq watch --adapter etcd --attach {at}");
    }
    text + "\nAll commands: raftq --help\n"
}
