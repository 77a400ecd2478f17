//! Reads a run directory, also one that an older release wrote or a killed raftq left.
//!
//! ```text
//! documents.rs  summary.json, run.json and junit.xml, with their versions
//! events.rs     events.jsonl
//! messages.rs   the record of Raft messages
//! lines.rs      files of lines, which may be compressed or truncated
//! ```
//!
//! Each method reads its file again, so a run that is still under way can be read too.

mod documents;
mod events;
mod lines;
mod messages;

pub use events::{Recorded, TimedFact};
pub use lines::{End, Lines, decompressed};
pub use messages::MessageFile;

use super::directory::{
    EVENTS, LOGS, NODES, RECIPE, SUMMARY, TRACE, WIRE, WIRE_PLAIN, is_history, is_plain,
};
use super::sampler::LogSize;
use raftq_common::input;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

/// The most bytes of `logs.jsonl` that are read.
const LOG_SIZES_MAX: u64 = 512 << 20;

const NO_DIRECTORY: &str = "there is no such directory";
const IS_FILE: &str = "this is a file, not the directory of a run";

/// The directory of a run or of an attached session. Any of its files may be missing.
#[derive(Clone, Copy, Debug)]
pub struct StoredRun<'a> {
    directory: &'a Path,
}

impl<'a> StoredRun<'a> {
    /// The run in this directory, which need not exist.
    #[must_use]
    pub const fn at(directory: &'a Path) -> Self {
        Self { directory }
    }

    /// The run in this directory. Fails if the directory has none of a run's files.
    pub fn open(directory: &'a Path) -> Result<Self, String> {
        let run = Self::at(directory);
        let why = match directory.metadata() {
            Err(e) if e.kind() == io::ErrorKind::NotFound => NO_DIRECTORY,
            Err(e) => &format!("cannot read it ({e})"),
            Ok(found) if !found.is_dir() => IS_FILE,
            Ok(_) => {
                let names = [SUMMARY, EVENTS, WIRE, WIRE_PLAIN, RECIPE];
                if names.iter().any(|name| run.has(name)) || !run.history_names().is_empty() {
                    return Ok(run);
                }
                "it is not the directory of a run: it has none of a run's files"
            }
        };
        Err(format!("{}: {why}", directory.display()))
    }

    /// Its directory.
    #[must_use]
    pub const fn directory(&self) -> &'a Path {
        self.directory
    }

    /// The path of one of its files.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Whether it has a regular file of this name.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.path(name).is_file()
    }

    /// The whole text of a file, up to [`input::DOCUMENT_MAX`] bytes.
    pub fn text(&self, name: &str) -> io::Result<String> {
        input::document(&self.path(name))
    }

    /// The names of its histories: `history-10.jsonl` comes after `history-9.jsonl`.
    #[must_use]
    pub fn history_names(&self) -> Vec<String> {
        let entries = self.directory.read_dir().into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<String> = names.filter(|name| is_history(name)).collect();
        names.sort_by_key(|name| (name.len(), name.clone()));
        names
    }

    /// The lines of a history. The first is its header.
    pub fn history(&self, name: &str) -> io::Result<Lines> {
        input::open(&self.path(name)).map(Lines::of)
    }

    /// The lines of the trace of packets.
    pub fn trace(&self) -> io::Result<Lines> {
        input::open(&self.path(TRACE)).map(Lines::of)
    }

    /// The sizes of the nodes' logs, in order of time.
    pub fn log_sizes(&self) -> impl Iterator<Item = LogSize> + use<> {
        let file = input::open(&self.path(LOGS)).into_iter();
        file.flat_map(|file| Lines::of(file.take(LOG_SIZES_MAX)).json().flatten())
    }

    /// The path of a node's log, if it has one.
    #[must_use]
    pub fn node_log(&self, node: &str) -> Option<PathBuf> {
        // A name that is a path could show files from outside this run.
        Some(self.path(&Self::log_name(node))).filter(|path| is_plain(node) && path.is_file())
    }

    /// The name of a node's log within the directory.
    #[must_use]
    pub fn log_name(node: &str) -> String {
        format!("{NODES}/{node}.log")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_are_listed_in_the_order_of_their_loads() {
        let directory = tempfile::tempdir().expect("a directory");
        for name in ["history-10.jsonl", "history-9.jsonl", "history.edn", "events.jsonl"] {
            std::fs::write(directory.path().join(name), "").expect("a file");
        }
        let run = StoredRun::open(directory.path()).expect("a run");
        assert_eq!(run.history_names(), ["history-9.jsonl", "history-10.jsonl"]);
    }
}
