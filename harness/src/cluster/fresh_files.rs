//! Finds data among the files that each start of a node loses: those in its `private_tmp`, or in
//! its copy of an `image`.

use raftq_common::not_data::NotData;
use raftq_common::text::shown;
use std::fs::{self, File, Metadata};
use std::io::{BufRead, BufReader};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The place for logs, and what raftq itself writes into an image.
const NO_DATA: [&str; 2] = ["/var/log/*", "/etc/hosts"];

/// The files that a node had when the load began. They last as long as this does.
#[derive(Debug)]
pub(super) struct FreshFiles {
    /// Each top directory, with its path in the node.
    tops: Vec<(File, &'static str)>,
    since: SystemTime,
    pub(super) are_lost: bool,
}

impl FreshFiles {
    /// `places` has each top directory as a path from the process's root, and as the node names it.
    pub(super) fn of(pid: u32, places: &[(&str, &'static str)], now: SystemTime) -> Self {
        let open = |(place, at): &(&str, _)| Some((File::open(root(pid).join(place)).ok()?, *at));
        Self { tops: places.iter().filter_map(open).collect(), since: now, are_lost: false }
    }

    /// A lost file that the node has changed under the load, or that its present process lacks.
    pub(super) fn lost(&self, not_data: &[String], present: Option<u32>) -> Option<String> {
        let not_data = NotData::new(not_data.iter().map(String::as_str).chain(NO_DATA));
        let is_data = |path: &Path, name: &Path, about: &Metadata| {
            let is_back = |pid| are_equal(path, &root(pid).join(name.strip_prefix("/").ok()?));
            about.is_file()
                && about.len() > 0
                && (about.modified().is_ok_and(|at| at >= self.since)
                    || present.and_then(is_back) != Some(true))
        };
        for (top, at) in self.tops.iter().filter(|_| self.are_lost) {
            let device = top.metadata().ok().map(|about| about.dev());
            let top = PathBuf::from(format!("/proc/self/fd/{}", top.as_raw_fd()));
            let mut left = vec![(top, PathBuf::from(at))];
            while let Some((directory, at)) = left.pop() {
                for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                    let (path, name) = (entry.path(), at.join(entry.file_name()));
                    let about = entry.metadata().ok().filter(|it| Some(it.dev()) == device);
                    let Some(about) = about.filter(|_| !not_data.has(&name)) else { continue };
                    if is_data(&path, &name, &about) {
                        return Some(shown(&name.to_string_lossy()).to_string());
                    }
                    left.extend(about.is_dir().then_some((path, name)));
                }
            }
        }
        None
    }
}

fn root(pid: u32) -> PathBuf {
    format!("/proc/{pid}/root").into()
}

/// Nothing unless both are regular files.
fn are_equal(a: &Path, b: &Path) -> Option<bool> {
    let open = |path: &Path| {
        fs::symlink_metadata(path).ok().filter(Metadata::is_file)?;
        let flags = nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK;
        File::options().read(true).custom_flags(flags).open(path).ok().map(BufReader::new)
    };
    let (mut a, mut b) = (open(a)?, open(b)?);
    loop {
        let (left, right) = (a.fill_buf().ok()?, b.fill_buf().ok()?);
        let length = left.len().min(right.len());
        if length == 0 || left[..length] != right[..length] {
            return Some(left.is_empty() && right.is_empty());
        }
        a.consume(length);
        b.consume(length);
    }
}
