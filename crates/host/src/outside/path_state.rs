//! What a path stands for at one moment.

use rustix::fs::{OFlags, lgetxattr, llistxattr};
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The contents of a larger file stay unknown.
const COMPARED_MAX: u64 = 32 << 20;

/// The kernel's limit for the names of a file's extended attributes, and for each value.
const ATTRIBUTE_MAX: usize = 64 << 10;

/// What a program can learn of a path without opening it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    /// So is a socket, a pipe or a terminal.
    Absent,
    Link(PathBuf),
    /// These have a checksum of their mode and extended attributes.
    File(u64),
    Directory(u64),
}

impl Entry {
    pub(super) fn at(path: &Path) -> io::Result<Self> {
        let read = || {
            let about = fs::symlink_metadata(path)?;
            Ok(match about.file_type() {
                kind if kind.is_symlink() => Self::Link(fs::read_link(path)?),
                kind if kind.is_file() => Self::File(attributes(path, about.mode())),
                kind if kind.is_dir() => Self::Directory(attributes(path, about.mode())),
                // An overlay marks a removed name by a device with the number 0.
                kind if kind.is_block_device() || kind.is_char_device() && about.rdev() == 0 => {
                    Self::File(0)
                }
                _ => Self::Absent,
            })
        };
        read().or_else(|e| if is_gone(&e) { Ok(Self::Absent) } else { Err(e) })
    }
}

pub(super) fn is_gone(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

/// Opens a regular file. The node may have replaced it by anything else.
pub(super) fn open(path: &Path) -> Option<File> {
    let flags = (OFlags::PATH | OFlags::NOFOLLOW).bits().cast_signed();
    let found = File::options().read(true).custom_flags(flags).open(path).ok()?;
    found.metadata().ok()?.is_file().then(|| File::open(crate::disk::path_of(&found)).ok())?
}

pub(super) fn checksum(path: &Path) -> Option<u64> {
    let (file, mut bytes, mut hasher) = (open(path)?, Vec::new(), DefaultHasher::new());
    if file.metadata().ok()?.len() > COMPARED_MAX {
        return None;
    }
    file.take(COMPARED_MAX).read_to_end(&mut bytes).ok()?;
    bytes.hash(&mut hasher);
    Some(hasher.finish())
}

fn attributes(path: &Path, mode: u32) -> u64 {
    let mut hasher = DefaultHasher::new();
    mode.hash(&mut hasher);
    let (mut names, mut value) = (vec![0; ATTRIBUTE_MAX], vec![0; ATTRIBUTE_MAX]);
    let length = llistxattr(path, &mut names[..]).unwrap_or(0);
    // An overlay and security modules set the others.
    for name in names[..length].split(|byte| *byte == 0).filter(|it| it.starts_with(b"user.")) {
        let length = lgetxattr(path, name, &mut value[..]).unwrap_or(0);
        (name, &value[..length]).hash(&mut hasher);
    }
    hasher.finish()
}
