//! The working directory of nodes, commands and drivers.
//!
//! They must not leave files in raftq's own, but adapters and their scripts have paths that are
//! relative to it. So they run in a temporary copy of its path, in which every directory has a
//! symbolic link to each entry of the original:
//!
//! ```text
//! rqwork-.../home/ann/certs        -> /home/ann/certs          `../certs` is found
//! rqwork-.../home/ann/kv/start.sh  -> /home/ann/kv/start.sh    `./start.sh` is found
//! rqwork-.../home/ann/kv/crash.dump                            written by a node
//! ```

use crate::Result;
use crate::error::Context as _;
use crate::owner::Scratch;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// The most entries of a directory above the working directory that get a link.
const LINKS_MAX: usize = 10_000;

/// The most bytes of new files that are kept.
const KEPT_MAX: u64 = 256 << 20;

/// Dropping it removes the directory.
#[derive(Debug)]
pub(super) struct WorkDir {
    path: PathBuf,
    /// Where the files that were created in it are copied to in the end.
    pub(super) keep_in: Option<PathBuf>,
    _scratch: Scratch,
}

impl WorkDir {
    /// Creates a stand-in for `original`, which is an absolute path without symbolic links.
    pub(super) fn new(original: &Path, keep_in: Option<PathBuf>) -> Result<Self> {
        let scratch = Scratch::new("rqwork")?;
        let copy = |path: &Path| scratch.path().join(path.strip_prefix("/").unwrap_or(path));
        let path = copy(original);
        let failed = || format!("making the working directory of the nodes, {}", path.display());
        fs::create_dir_all(&path).context(failed)?;
        for directory in original.ancestors() {
            let most = if directory == original { usize::MAX } else { LINKS_MAX };
            for entry in fs::read_dir(directory).into_iter().flatten().flatten().take(most) {
                let entry = entry.path();
                if !original.starts_with(&entry) {
                    symlink(&entry, copy(&entry)).context(failed)?;
                }
            }
        }
        Ok(Self { path, keep_in, _scratch: scratch })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        let Some(to) = &self.keep_in else { return };
        let mut left = KEPT_MAX;
        for entry in fs::read_dir(&self.path).into_iter().flatten().flatten() {
            let file = entry.metadata().ok().filter(|it| it.is_file() && it.len() <= left);
            if let Some(file) = file {
                left -= file.len();
                // Errors are ignored: no verdict depends on these files.
                let _ = fs::create_dir_all(to)
                    .and_then(|()| fs::copy(entry.path(), to.join(entry.file_name())));
            }
        }
    }
}
