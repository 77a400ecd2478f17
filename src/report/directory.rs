//! Checks whether a directory belongs to a run, and lists its files.

use super::story::FileInfo;
use super::trace::TRACE;
use crate::experiment::replay::RECIPE;
use crate::experiment::verdict::SUMMARY;
use crate::results::directory::{PCAP, WIRE, wire_in};
use crate::results::junit::JUNIT;
use crate::results::recorder::EVENTS;
use crate::results::sampler::LOGS;
use std::fmt;
use std::fs;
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
    ("history.jsonl", "the clients' operations and their results"),
    (EVENTS, "what was done and what happened"),
    (WIRE, "Raft's messages, as seen on the wire"),
    (PCAP, "packets and what happened to them, for Wireshark"),
    (TRACE, "every packet, and what happened to it"),
    ("nodes", "what the nodes logged"),
    (LOGS, "how large the nodes' logs were at which time"),
    ("scenario.yaml", "the scenario"),
    ("rules.yaml", "the rules"),
    ("cluster.yaml", "the cluster"),
    (RECIPE, "what is needed to repeat the run"),
    ("seed", "the seed of everything random"),
];

/// Refuses a directory that does not belong to a run.
pub(super) fn is_run(directory: &Path) -> Result<(), Unreadable> {
    const WAY_OUT: &str =
        "name a directory that was made by `raftq run` or `raftq --rules FILE --out`";
    let wrong =
        |why: &str| Err(Unreadable::new(format!("{}: {why}", directory.display()), WAY_OUT));
    match fs::metadata(directory) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => wrong("there is no such directory"),
        Err(e) => wrong(&format!("cannot read it ({e})")),
        Ok(found) if !found.is_dir() => wrong("this is a file, not the directory of a run"),
        Ok(_) => {
            let known = [SUMMARY, EVENTS, wire_in(directory), RECIPE];
            let any = known.iter().any(|name| directory.join(name).is_file());
            if any || !histories(directory).is_empty() {
                Ok(())
            } else {
                wrong("it is not the directory of a run: it has none of a run's files")
            }
        }
    }
}

/// The names of the histories in a directory.
pub(super) fn histories(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names
        .filter(|name| name.starts_with("history") && name.strip_suffix(".jsonl").is_some())
        .collect();
    // history-10.jsonl comes after history-9.jsonl.
    names.sort_by_key(|name| (name.len(), name.clone()));
    names
}

/// The files that exist.
pub(super) fn files(directory: &Path, nodes: &[String]) -> Vec<FileInfo> {
    let mut files = Vec::new();
    for (name, what) in FILES {
        let name = if name == WIRE { wire_in(directory) } else { name };
        let named = |name: &str| FileInfo { name: name.to_owned(), what: what.to_owned() };
        match name {
            "history.jsonl" => files.extend(histories(directory).iter().map(|n| named(n))),
            "nodes" => {
                let logs = nodes.iter().map(|node| format!("nodes/{node}.log"));
                let there = logs.filter(|log| directory.join(log).is_file());
                files.extend(there.map(|log| named(&log)));
            }
            name if directory.join(name).is_file() => files.push(named(name)),
            _ => {}
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_run_is_refused_with_a_hint() {
        let directory = tempfile::tempdir().expect("a directory");
        let said = |path: &Path| is_run(path).expect_err("no run").to_string();
        let none = said(&directory.path().join("none"));
        assert!(none.contains("no such directory") && none.contains("help: "), "{none}");
        assert!(said(directory.path()).contains("not the directory of a run"));
        let file = directory.path().join("file");
        fs::write(&file, "x").expect("a file");
        assert!(said(&file).contains("this is a file"));
    }
}
