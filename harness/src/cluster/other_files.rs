//! A node's files outside its data directory, as `/proc` shows them when the load begins. They can
//! make raftq do something else than a scenario says: a restart loses those in a `private_tmp` or
//! in the copy of an `image`, and neither a wipe nor a new run removes the others.

use raftq_common::not_data::{NotData, is_named_like_log};
use raftq_common::text::quoted_paths;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The place for logs, and what raftq itself writes into an image.
const NO_DATA: [&str; 2] = ["/var/log/*", "/etc/hosts"];

/// A file is text if so many of its first bytes have no zero.
const SAMPLE: u64 = 8192;

/// The permission of a link in `/proc/PID/fd` whose file is open for writing.
const IS_WRITABLE: u32 = 0o200;

#[derive(Debug)]
pub(super) struct OtherFiles {
    not_data: NotData,
    /// They last as long as this does.
    fresh: Vec<Fresh>,
    /// The files that were open for writing, except for logs.
    open: BTreeSet<PathBuf>,
    /// Those of them that are older than the node.
    older: BTreeSet<PathBuf>,
}

/// A directory that is new at each start.
#[derive(Debug)]
struct Fresh {
    top: File,
    /// The node's name for it.
    at: &'static Path,
    /// The host's files that are mounted in it.
    shared: BTreeSet<PathBuf>,
}

impl OtherFiles {
    /// `fresh` has directories as paths from the node's root, and as the node names them.
    pub(super) fn of(
        pids: &[u32],
        fresh: &[(&str, &'static str)],
        not_data: &NotData,
        first_start: SystemTime,
    ) -> Self {
        let open = |(place, at): &(&str, &'static str)| {
            Fresh::open(&Path::new(&format!("/proc/{}/root", pids.first()?)).join(place), at)
        };
        let mut files = Self {
            not_data: not_data.clone().with(NO_DATA),
            fresh: fresh.iter().filter_map(open).collect(),
            open: BTreeSet::new(),
            older: BTreeSet::new(),
        };
        let descriptors = pids.iter().flat_map(|pid| entries(format!("/proc/{pid}/fd").as_ref()));
        for descriptor in descriptors.filter(|it| it.file_name() != "1" && it.file_name() != "2") {
            files.note_open(&descriptor.path(), first_start);
        }
        files
    }

    fn note_open(&mut self, link: &Path, first_start: SystemTime) -> Option<()> {
        let is_writable = link.symlink_metadata().ok()?.mode() & IS_WRITABLE != 0;
        let path = fs::read_link(link).ok().filter(|it| is_writable && !self.not_data.has(it))?;
        let about = link.metadata().ok().filter(|it| it.is_file() && it.nlink() > 0)?;
        let is_log = is_named_like_log(&path) && is_text(link);
        // The others end with the node.
        let is_lasting =
            path.metadata().is_ok_and(|it| (it.dev(), it.ino()) == (about.dev(), about.ino()));
        if is_lasting && !is_log {
            self.older
                .extend(about.created().is_ok_and(|at| at < first_start).then(|| path.clone()));
            self.open.insert(path);
        }
        Some(())
    }

    /// What a wipe leaves.
    pub(super) fn kept(&self) -> Option<String> {
        quoted_paths(&self.open)
    }

    /// What an earlier run may have left.
    pub(super) fn older(&self) -> Option<String> {
        quoted_paths(&self.older)
    }

    /// What a restart loses.
    pub(super) fn fresh(&self) -> Option<String> {
        quoted_paths(&self.fresh.iter().flat_map(|it| it.files(&self.not_data)).collect())
    }
}

impl Fresh {
    fn open(path: &Path, at: &'static str) -> Option<Self> {
        let (top, at) = (File::open(path).ok()?, Path::new(at));
        let device = top.metadata().ok()?.dev();
        let mounted = entries(path).filter(|it| it.metadata().is_ok_and(|it| it.dev() != device));
        Some(Self { top, at, shared: mounted.map(|it| at.join(it.file_name())).collect() })
    }

    /// Its files and links, by the node's names for them.
    fn files(&self, not_data: &NotData) -> Vec<PathBuf> {
        let top = PathBuf::from(format!("/proc/self/fd/{}", self.top.as_raw_fd()));
        let (mut left, mut files) = (vec![(top, self.at.to_owned())], Vec::new());
        while let Some((directory, at)) = left.pop() {
            for entry in entries(&directory) {
                let name = at.join(entry.file_name());
                match entry.file_type() {
                    _ if self.shared.contains(&name) || not_data.has(&name) => {}
                    Ok(kind) if kind.is_dir() => left.push((entry.path(), name)),
                    Ok(kind) if kind.is_file() || kind.is_symlink() => files.push(name),
                    _ => {}
                }
            }
        }
        files
    }
}

/// Many stores call their binary files logs.
fn is_text(path: &Path) -> bool {
    let mut first = Vec::new();
    let read = File::open(path).and_then(|file| file.take(SAMPLE).read_to_end(&mut first));
    read.is_ok() && !first.contains(&0)
}

fn entries(directory: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}
