//! Checks whether a directory belongs to a run, and lists its files.

use super::story::FileInfo;
use raftq_results::directory::{
    CLUSTER, EVENTS, HISTORY, JUNIT, LOGS, NODES, PCAP, RECIPE, RULES, SCENARIO, SEED, SUMMARY,
    TRACE, WIRE,
};
use raftq_results::stored_run::StoredRun;
use std::fmt;
use std::path::Path;

/// Why a directory has no report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    why: String,
    hint: &'static str,
}

impl Unreadable {
    pub(super) fn new(why: String, hint: &'static str) -> Self {
        Self { why, hint }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n  help: {}", self.why, self.hint)
    }
}

impl std::error::Error for Unreadable {}

/// The files of a run's directory, in the order in which they are listed, and their contents.
const FILES: [(&str, &str); 14] = [
    (SUMMARY, "the result, for programs"),
    (JUNIT, "the checks, for CI"),
    (HISTORY, "the clients' operations and their results"),
    (EVENTS, "what was done and what happened"),
    (WIRE, "Raft's messages, as seen on the wire"),
    (PCAP, "packets and what happened to them, for Wireshark"),
    (TRACE, "every packet, and what happened to it"),
    (NODES, "what the nodes logged"),
    (LOGS, "how large the nodes' logs were at which time"),
    (SCENARIO, "the scenario"),
    (RULES, "the rules"),
    (CLUSTER, "the cluster"),
    (RECIPE, "what is needed to repeat the run"),
    (SEED, "the seed of everything random"),
];

/// Refuses a directory that does not belong to a run.
pub(super) fn open(directory: &Path) -> Result<StoredRun<'_>, Unreadable> {
    let hint = "name a directory that was made by `raftq run` or `raftq --rules FILE --out`";
    StoredRun::open(directory).map_err(|why| Unreadable::new(why, hint))
}

/// Whether this file is part of what a run has recorded, and cannot be written again.
#[must_use]
pub fn is_recorded(path: &Path) -> bool {
    let Ok(path) = path.canonicalize() else { return false };
    let run = path.parent().and_then(|directory| StoredRun::open(directory).ok());
    run.is_some_and(|run| files(run, &[]).iter().any(|file| path.ends_with(&file.name)))
}

/// The files that exist.
pub(super) fn files(run: StoredRun<'_>, nodes: &[String]) -> Vec<FileInfo> {
    let mut files = Vec::new();
    for (name, what) in FILES {
        let names = match name {
            HISTORY => run.history_names(),
            NODES => nodes.iter().map(|node| StoredRun::log_name(node)).collect(),
            WIRE => vec![run.messages_name().to_owned()],
            name => vec![name.to_owned()],
        };
        let existing = names.into_iter().filter(|name| run.has(name));
        files.extend(existing.map(|name| FileInfo { name, what: what.to_owned() }));
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_run_is_refused_with_a_hint() {
        let directory = tempfile::tempdir().expect("a directory");
        let said = |path: &Path| open(path).expect_err("no run").to_string();
        let none = said(&directory.path().join("none"));
        assert!(none.contains("no such directory") && none.contains("help: "), "{none}");
        assert!(said(directory.path()).contains("not the directory of a run"));
        let file = directory.path().join("file");
        std::fs::write(&file, "x").expect("a file");
        assert!(said(&file).contains("this is a file"));
    }
}
