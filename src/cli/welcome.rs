//! What `raftq` alone prints on a terminal: where to begin.

use crate::kernel::net::listeners;
use std::fmt::Write as _;

const WELCOME: &str = "\
raftq tests Raft systems under faults. To begin:

  raftq demo                       an experiment on a small cluster that comes with raftq
  raftq get etcd && raftq demo --adapter etcd
                                   the same on etcd
  raftq new rules                  a rule file for your own cluster
";

/// The port at which etcd listens for clients.
const ETCD: u16 = 2379;

/// The text, with the command for an etcd that seems to run on this host.
pub(super) fn text() -> String {
    let mut text = WELCOME.to_owned();
    if let Some(at) = listeners::at_port(ETCD) {
        let _ =
            writeln!(text, "\nA program listens at {at}, the port of etcd. To watch it live:\n");
        let _ = writeln!(text, "  sudo raftq watch --adapter etcd --attach http://{at}");
    }
    text + "\nAll commands: raftq --help\n"
}
