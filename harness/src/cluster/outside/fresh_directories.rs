//! What a node has stored in its `private_tmp`, or in the copy of its `image`. A restart loses
//! that, though a real host may keep it.

use crate::adapter::FreshPlace;
use raftq_common::not_data::NotData;
use raftq_common::text::quoted_paths;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

const LOGS: &str = "/var/log/*";

/// Those of one start. They last as long as this does.
#[derive(Debug)]
pub(super) struct FreshDirectories {
    all: Vec<(&'static FreshPlace, File)>,
    not_data: NotData,
    /// What raftq has made or mounted in them.
    given: BTreeSet<PathBuf>,
}

impl FreshDirectories {
    /// The launcher with this pid has made its mounts, and has run no program yet.
    pub(super) fn of(pid: u32, places: &'static [FreshPlace], not_data: NotData) -> Self {
        let open = |place: &'static FreshPlace| {
            Some((place, File::open(format!("/proc/{pid}/root/{}", place.from_root)).ok()?))
        };
        let (all, not_data) = (places.iter().filter_map(open).collect(), not_data.with([LOGS]));
        let mut fresh = Self { all, not_data, given: BTreeSet::new() };
        fresh.given = fresh.leaves();
        fresh
    }

    /// What the node has made, changed or removed.
    pub(super) fn stored(&self) -> Option<String> {
        quoted_paths(&(&self.leaves() - &self.given))
    }

    /// Files, links, mounts and new empty directories, by the node's names for them.
    fn leaves(&self) -> BTreeSet<PathBuf> {
        self.all.iter().flat_map(|(place, top)| self.leaves_of(place, top)).collect()
    }

    fn leaves_of(&self, place: &FreshPlace, top: &File) -> Vec<PathBuf> {
        let device = top.metadata().ok().map(|it| it.dev());
        let top = PathBuf::from(format!("/proc/self/fd/{}", top.as_raw_fd()));
        let is_of_image =
            |path: &Path| place.image.is_some_and(|image| top.join(image).join(path).is_dir());
        let (mut left, mut leaves) = (vec![PathBuf::new()], Vec::new());
        while let Some(directory) = left.pop() {
            for entry in fs::read_dir(top.join(&directory)).into_iter().flatten().flatten() {
                let path = directory.join(entry.file_name());
                let name = Path::new(place.at).join(&path);
                let Ok(about) = entry.metadata() else { continue };
                let kind = about.file_type();
                if self.not_data.has(&name) || kind.is_socket() || kind.is_fifo() {
                    continue;
                }
                let is_empty = || fs::read_dir(entry.path()).is_ok_and(|it| it.count() == 0);
                let is_own_directory = kind.is_dir() && Some(about.dev()) == device;
                if is_own_directory && (!is_empty() || is_of_image(&path)) {
                    left.push(path);
                } else {
                    leaves.push(name);
                }
            }
        }
        leaves
    }
}
