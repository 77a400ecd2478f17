//! The files outside its data directory that a node has open for writing when the load begins.
//! Neither a wipe nor a new run removes them. Finding them needs no root.

use raftq_common::not_data::{NotData, is_named_like_log};
use raftq_common::text::quoted_paths;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const LOGS: &str = "/var/log/*";

/// A file is text if so many of its first bytes have no zero.
const SAMPLE: u64 = 8192;

/// The permission of a link in `/proc/PID/fd` whose file is open for writing.
const IS_WRITABLE: u32 = 0o200;

#[derive(Debug, Default)]
pub(super) struct OpenFiles {
    /// Logs are left out.
    all: BTreeSet<PathBuf>,
    /// Those that are older than the node.
    older: BTreeSet<PathBuf>,
    /// Those that are no text. Nodes can add lines to one file without harm.
    pub(super) binary: BTreeSet<PathBuf>,
}

impl OpenFiles {
    pub(super) fn of(pids: &[u32], not_data: NotData, first_start: SystemTime) -> Self {
        let (mut files, not_data) = (Self::default(), not_data.with([LOGS]));
        let of_process = |pid| fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
        let descriptors = pids.iter().flat_map(of_process).flatten();
        for descriptor in descriptors.filter(|it| it.file_name() != "1" && it.file_name() != "2") {
            files.note(&descriptor.path(), &not_data, first_start);
        }
        files
    }

    fn note(&mut self, link: &Path, not_data: &NotData, first_start: SystemTime) -> Option<()> {
        let is_writable = link.symlink_metadata().ok()?.mode() & IS_WRITABLE != 0;
        let path = fs::read_link(link).ok().filter(|it| is_writable && !not_data.has(it))?;
        let about = link.metadata().ok().filter(|it| it.is_file() && it.nlink() > 0)?;
        let is_log = is_named_like_log(&path) && is_text(link);
        // The others end with the node.
        let is_lasting =
            path.metadata().is_ok_and(|it| (it.dev(), it.ino()) == (about.dev(), about.ino()));
        if is_lasting && !is_log {
            self.older
                .extend(about.created().is_ok_and(|at| at < first_start).then(|| path.clone()));
            self.binary.extend((!is_text(link)).then(|| path.clone()));
            self.all.insert(path);
        }
        Some(())
    }

    /// What a wipe leaves.
    pub(super) fn kept(&self) -> Option<String> {
        quoted_paths(&self.all)
    }

    /// What an earlier run may have left.
    pub(super) fn older(&self) -> Option<String> {
        quoted_paths(&self.older)
    }
}

/// Many stores call their binary files logs.
fn is_text(path: &Path) -> bool {
    let mut first = Vec::new();
    let read = File::open(path).and_then(|file| file.take(SAMPLE).read_to_end(&mut first));
    read.is_ok() && !first.contains(&0)
}
