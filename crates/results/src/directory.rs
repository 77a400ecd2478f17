//! The directory of a run or session, and the names of its files. It is created for the run, and
//! removed if nothing was started. `stored_run/` reads it.
//!
//! raftq removes only what it has created. A directory that the user created stays, with its owner
//! and mode.

use crate::ownership;
use raftq_common::clock;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

/// The result of the run.
pub const SUMMARY: &str = "summary.json";

/// The results of its checks, for CI.
pub const JUNIT: &str = "junit.xml";

/// What is needed to repeat the run, besides the scenario.
pub const RECIPE: &str = "run.json";

/// The copy of the scenario.
pub const SCENARIO: &str = "scenario.yaml";

/// The copy of the rule file, if the rules are not in the scenario.
pub const RULES: &str = "rules.yaml";

/// The copy of the cluster file of a session.
pub const CLUSTER: &str = "cluster.yaml";

/// The seed of all random decisions.
pub const SEED: &str = "seed";

/// The events, one per line.
pub const EVENTS: &str = "events.jsonl";

/// The history of a run with one load. With several, each has its number, as in `history-2.jsonl`.
pub const HISTORY: &str = "history.jsonl";

/// The history of the keys that are written once.
pub const HISTORY_ONCE: &str = "history-once.jsonl";

/// Every packet with its verdict, one per line.
pub const TRACE: &str = "trace.jsonl";

/// The sizes of the nodes' logs over time.
pub const LOGS: &str = "logs.jsonl";

/// The secrets of TLS, if the user has asked for them.
pub const TLS_KEYS: &str = "tls-keys.log";

/// The number of bytes that the run has written to a running cluster.
pub const WRITTEN: &str = "written.json";

/// The file of messages that were read on the wire, one per line, compressed.
pub const WIRE: &str = "wire.jsonl.gz";

/// The same in version 1 of a directory.
pub const WIRE_PLAIN: &str = "wire.jsonl";

/// The file of packets with their bytes.
pub const PCAP: &str = "wire.pcapng";

/// The page's name in a run's directory.
pub const REPORT: &str = "report.html";

/// The subdirectory for the logs of the nodes.
pub const NODES: &str = "nodes";

/// The file that lists what a failed start has left, so that the next run may replace it.
const FAILED_START: &str = "failed-start.txt";

/// The first line of that file.
const FAILED: &str = "This run did not start. The next run with this --out replaces these files:";

/// A directory that is being filled.
#[derive(Debug)]
pub struct RunDirectory {
    path: PathBuf,
    /// The directories that were created for it, the outermost first.
    made: Vec<PathBuf>,
    /// Names of the files that were written into it.
    written: RefCell<BTreeSet<String>>,
}

impl RunDirectory {
    /// Creates the directory and its missing parents. Removes what a failed start has left in it.
    pub fn make(path: &Path) -> io::Result<Self> {
        for name in left_by_failed_start(path).unwrap_or_default() {
            remove(&path.join(name))?;
        }
        ownership::expect_directory(path);
        let missing = |directory: &&Path| !directory.as_os_str().is_empty() && !directory.exists();
        let missing: Vec<&Path> = path.ancestors().take_while(missing).collect();
        let mut directory =
            Self { path: path.to_owned(), made: Vec::new(), written: RefCell::default() };
        for one in missing.into_iter().rev() {
            match fs::create_dir(one) {
                Ok(()) => directory.made.push(one.to_owned()),
                Err(e) if e.kind() == ErrorKind::AlreadyExists && one.is_dir() => {}
                Err(e) => {
                    directory.abandon();
                    return Err(e);
                }
            }
        }
        ownership::hand_over_parents();
        Ok(directory)
    }

    /// Its path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes a file into it. Different files of one name are an error: names come from the user's
    /// files.
    pub fn write(&self, name: &str, text: &str) -> io::Result<()> {
        let path = self.path.join(name);
        let taken = self.written.borrow().contains(name);
        if taken && fs::read_to_string(&path)? != text {
            let why = format!("two different files would have the name {name}; rename one of them");
            return Err(io::Error::new(ErrorKind::AlreadyExists, why));
        }
        if !taken {
            // Of two runs that have both found the directory empty, only the first goes on.
            let mut file = fs::File::create_new(path).map_err(|e| match e.kind() {
                ErrorKind::AlreadyExists => io::Error::new(e.kind(), "another raftq writes to it"),
                _ => e,
            })?;
            self.fills(name);
            file.write_all(text.as_bytes())?;
        }
        Ok(())
    }

    /// Notes that something else writes a file of this name into it.
    pub fn fills(&self, name: &str) {
        self.written.borrow_mut().insert(name.to_owned());
    }

    /// Removes the written files and the created directories, because there is no result.
    /// Directories with other files in them stay.
    pub fn abandon(&self) {
        for name in self.written.borrow().iter() {
            let _ = fs::remove_file(self.path.join(name));
        }
        for directory in self.made.iter().rev() {
            let _ = fs::remove_dir(directory);
        }
    }

    /// Keeps everything until the next run: the start failed, and the nodes' logs may show why.
    pub fn keep_failed_start(&self) -> io::Result<()> {
        let mut text = FAILED.to_owned() + "\n";
        for entry in fs::read_dir(&self.path)? {
            if let Ok(name) = entry?.file_name().into_string() {
                text.extend([name.as_str(), "\n"]);
            }
        }
        fs::write(self.path.join(FAILED_START), text)
    }
}

/// A new directory that is named after the time and a scenario. If it is still empty when this is
/// dropped, it is removed.
#[derive(Debug)]
pub struct Reserved(RunDirectory);

impl Reserved {
    /// Creates it in `parent`. If another run has the name of this second, waits for the next one.
    pub fn new(parent: &Path, scenario: &str) -> io::Result<Self> {
        loop {
            let path = parent.join(format!("{}-{scenario}", clock::stamp()));
            if path.symlink_metadata().is_err() {
                let directory = RunDirectory::make(&path)?;
                if directory.made.last() == Some(&path) {
                    return Ok(Self(directory));
                }
            }
            clock::pause(Duration::from_millis(50));
        }
    }

    /// Its path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.0.abandon();
    }
}

/// Checks that a directory can be filled: files of another run would be taken for this one's.
pub fn is_free(directory: &Path) -> Result<(), String> {
    match fs::read_dir(directory) {
        Ok(mut entries) => match entries.next() {
            None => Ok(()),
            Some(_) if left_by_failed_start(directory).is_some() => Ok(()),
            Some(_) => Err("this directory is not empty; choose another --out".into()),
        },
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        Err(e) if e.kind() == ErrorKind::NotADirectory => {
            Err("this is a file; choose a directory with --out".into())
        }
        Err(e) => Err(format!("{e}; name another --out")),
    }
}

/// The name of the history of one of several loads, which are numbered from 1.
#[must_use]
pub fn numbered_history(number: usize) -> String {
    format!("history-{number}.jsonl")
}

/// Whether a file of this name is a history.
#[must_use]
pub fn is_history(name: &str) -> bool {
    name.strip_suffix(".jsonl").is_some_and(|stem| stem.starts_with("history"))
}

/// Whether a name is that of a file, without any directory.
#[must_use]
pub fn is_plain(name: &str) -> bool {
    let mut parts = Path::new(name).components();
    matches!((parts.next(), parts.next()), (Some(Component::Normal(one)), None) if one == name)
}

/// The names of all files in a directory, if a failed start has left them and there are no others.
fn left_by_failed_start(directory: &Path) -> Option<Vec<String>> {
    let text = fs::read_to_string(directory.join(FAILED_START)).ok()?;
    let listed: BTreeSet<&str> = text.strip_prefix(FAILED)?.lines().collect();
    let names =
        fs::read_dir(directory).ok()?.map(|entry| entry.ok()?.file_name().into_string().ok());
    let names: Vec<String> = names.collect::<Option<_>>()?;
    let ours = |name: &String| {
        // These are written after the list.
        let later = [FAILED_START, JUNIT, REPORT];
        listed.contains(name.as_str()) || later.contains(&name.as_str())
    };
    (names.iter().all(ours) && !names.iter().any(|name| name == SUMMARY)).then_some(names)
}

/// Removes a file, the directory of the nodes' logs, or that of another failed start.
fn remove(path: &Path) -> io::Result<()> {
    if !path.is_dir() || path.is_symlink() {
        return fs::remove_file(path);
    }
    if let Some(left) = left_by_failed_start(path) {
        left.iter().try_for_each(|name| remove(&path.join(name)))?;
    } else {
        fs::read_dir(path)?.try_for_each(|entry| fs::remove_file(entry?.path()))?;
    }
    fs::remove_dir(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_harness::owner::Scratch;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).expect("a directory");
        let mut names: Vec<String> =
            entries.map(|e| e.expect("it").file_name().into_string().expect("text")).collect();
        names.sort();
        names
    }

    #[test]
    fn only_what_was_made_is_removed() {
        let scratch = Scratch::new("rqunit").expect("a directory");
        let own = scratch.path().join("own");
        fs::create_dir(&own).expect("a directory");
        let deep = own.join("a/b");
        let directory = RunDirectory::make(&deep).expect("a directory");
        directory.write("seed", "1\n").expect("a file");
        directory.abandon();
        assert_eq!(names(&own), Vec::<String>::new());
        let directory = RunDirectory::make(&own).expect("it exists");
        directory.write("seed", "1\n").expect("a file");
        directory.abandon();
        assert_eq!(names(&own), Vec::<String>::new(), "it was the user's before");
        let directory = RunDirectory::make(&deep).expect("a directory");
        fs::write(own.join("a/notes"), "mine").expect("a file");
        directory.abandon();
        assert_eq!(names(&own.join("a")), ["notes"]);
    }

    #[test]
    fn a_failed_start_makes_room_for_the_next_run_and_nothing_else_does() {
        let scratch = Scratch::new("rqunit").expect("a directory");
        let path = scratch.path().join("run");
        let fail = || {
            let directory = RunDirectory::make(&path).expect("a directory");
            directory.write("seed", "1\n").expect("a file");
            fs::create_dir_all(path.join(NODES)).expect("a directory");
            fs::write(path.join("nodes/n1.log"), "no such flag").expect("a log");
            directory.keep_failed_start().expect("a file");
            fs::write(path.join(REPORT), "").expect("a file");
        };
        fail();
        assert_eq!(is_free(&path), Ok(()));
        fail();
        fs::write(path.join("notes"), "mine").expect("a file");
        assert!(is_free(&path).is_err(), "there is a file of the user's");
        fs::remove_file(path.join("notes")).expect("it exists");
        RunDirectory::make(&path).expect("a directory");
        assert_eq!(names(&path), Vec::<String>::new());
        fs::write(path.join("seed"), "1\n").expect("a file");
        assert!(is_free(&path).is_err(), "a run that may be under way");
    }

    #[test]
    fn runs_that_start_together_never_share_a_directory() {
        let scratch = Scratch::new("rqunit").expect("a directory");
        let runs = scratch.path().join("runs");
        let [one, two] = [(); 2].map(|()| Reserved::new(&runs, "cut").expect("a directory"));
        assert_ne!(one.path(), two.path());
        let [first, second] = [(); 2].map(|()| RunDirectory::make(one.path()).expect("it exists"));
        first.write("seed", "1\n").expect("a file");
        assert!(second.write("seed", "1\n").is_err());
        second.abandon();
        let used = one.path().to_owned();
        drop((one, two));
        assert_eq!((names(&runs).len(), names(&used)), (1, vec!["seed".to_owned()]));
    }

    #[test]
    fn two_files_of_one_name_are_an_error_unless_they_are_equal() {
        let scratch = Scratch::new("rqunit").expect("a directory");
        let directory = RunDirectory::make(scratch.path()).expect("it exists");
        directory.write("a.dist", "1\n").expect("a file");
        directory.write("a.dist", "1\n").expect("the same");
        let error = directory.write("a.dist", "2\n").expect_err("another").to_string();
        assert!(error.contains("would have the name a.dist"), "{error}");
    }
}
