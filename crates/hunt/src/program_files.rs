//! Whether the program under test has changed, since an earlier hunt or during this one.

use raftq_harness::adapter::is_script;
use raftq_results::gap::Missing;
use raftq_results::verdict_stored::Summary;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The most entries of directories that are searched for the other files of a script.
const ENTRIES_MAX: usize = 5_000;

/// Files, each with a sum of the sizes and times that it stands for.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ProgramFiles(BTreeMap<PathBuf, u64>);

impl ProgramFiles {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the program and the adapter of a run.
    pub(super) fn learn(&mut self, summary: &Summary) {
        let of_program = summary.program.iter().flat_map(|it| it.files.iter().chain([&it.path]));
        let all = of_program.map(String::as_str).chain(summary.adapter.split(':').next());
        // The files that raftq writes for a node end with the run.
        let is_lasting = |it: &&Path| it.is_absolute() && it.is_file();
        for path in all.map(Path::new).filter(is_lasting) {
            self.0.entry(path.into()).or_insert_with(|| stamp(path));
        }
    }

    /// Takes a file as it is now, if it exists.
    pub(super) fn accept(&mut self, path: &Path) {
        self.0.extend(path.canonicalize().map(|it| (it, stamp(path))));
    }

    /// The files that have changed since they were added.
    pub(super) fn changed(&self) -> Vec<PathBuf> {
        self.0.iter().filter(|(path, was)| stamp(path) != **was).map(|it| it.0.clone()).collect()
    }

    /// Whether a run of this `age` may have had another build than the earlier ones.
    pub(super) fn is_rebuilt(&self, summary: &Summary, age: Duration) -> bool {
        let mut builds = summary.program.iter().flat_map(|program| program.builds(age));
        summary.gaps.iter().any(|gap| gap.missing == Missing::Program)
            || builds.any(|(path, _)| self.0.get(path).is_some_and(|was| stamp(path) != *was))
    }

    /// Takes all files as they are now.
    pub(super) fn accept_all(&mut self) {
        self.0.iter_mut().for_each(|(path, was)| *was = stamp(path));
    }
}

/// A script also stands for the files with its extension in and below its directory.
fn stamp(path: &Path) -> u64 {
    let mut open = Vec::from_iter(path.parent().filter(|_| is_script(path)).map(Path::to_owned));
    let (mut files, mut seen) = (vec![path.to_owned()], 0);
    while let Some(directory) = open.pop().filter(|_| seen < ENTRIES_MAX) {
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_foreign = name.starts_with('.') || ["runs", "node_modules"].contains(&&*name);
            if entry.file_type().is_ok_and(|it| it.is_dir()) && !is_foreign {
                open.push(entry.path());
            } else if entry.path().extension() == path.extension() {
                files.push(entry.path());
            }
            seen += 1;
        }
    }
    let parts =
        |it: std::fs::Metadata| [it.len(), (it.mtime() << 30 | it.mtime_nsec()).cast_unsigned()];
    files.iter().flat_map(std::fs::metadata).flat_map(parts).fold(0, u64::wrapping_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_changes_with_its_modules_and_not_with_other_files() {
        let directory = tempfile::tempdir().expect("a directory");
        let write = |name, text| std::fs::write(directory.path().join(name), text).expect("a file");
        std::fs::create_dir(directory.path().join("raft")).expect("a directory");
        write("server.py", "1");
        write("raft/log.py", "1");
        let mut sources = ProgramFiles::default();
        sources.accept(&directory.path().join("server.py"));
        write("hunt.log", "1");
        assert_eq!(sources.changed().len(), 0);
        write("raft/log.py", "12");
        assert_eq!(sources.changed().len(), 1);
    }
}
