//! The files outside its data directory that a node has open for writing.

use raftq_common::not_data::{NotData, is_text_log};
use raftq_core::rules::host_faults::WrittenFiles;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const LOGS: &str = "/var/log/*";

/// The permission of a link in `/proc/PID/fd` whose file is open for writing.
const IS_WRITABLE: u32 = 0o200;

pub(super) fn of(pids: &[u32], not_data: NotData) -> WrittenFiles {
    let (mut files, not_data) = (WrittenFiles::default(), not_data.with([LOGS]));
    let of_process = |pid| fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
    let descriptors = pids.iter().flat_map(of_process).flatten();
    for descriptor in descriptors.filter(|it| it.file_name() != "1" && it.file_name() != "2") {
        let link = descriptor.path();
        if let Some(path) = written_through(&link, &not_data) {
            let is_log = File::open(&link).is_ok_and(|file| is_text_log(&path, &file));
            files.add(&path, is_log);
        }
    }
    files
}

fn written_through(link: &Path, not_data: &NotData) -> Option<PathBuf> {
    let is_writable = link.symlink_metadata().ok()?.mode() & IS_WRITABLE != 0;
    let path = fs::read_link(link).ok().filter(|it| is_writable && !not_data.has(it))?;
    let about = link.metadata().ok().filter(|it| it.is_file() && it.nlink() > 0)?;
    // The others end with the node.
    let is_lasting =
        path.metadata().is_ok_and(|it| (it.dev(), it.ino()) == (about.dev(), about.ino()));
    is_lasting.then_some(path)
}
