//! Gives what raftq creates under sudo to the user who has called sudo.
//!
//! Each output is announced before it is created, and handed over when raftq ends: until then,
//! threads without capabilities write to it. What belonged to root before stays as it is. The way
//! to each new entry starts at a descriptor that was opened at the announcement, and follows no
//! symbolic link.

use nix::fcntl::OFlag;
use nix::libc::EINVAL;
use nix::sys::stat::Mode;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The most levels of directories in an output.
const DEPTH_MAX: usize = 16;

/// Announces a file. One that belongs to root already is not handed over.
pub fn expect_file(path: &Path) {
    if path.symlink_metadata().ok().is_none_or(|it| it.is_file() && it.uid() != 0) {
        expect_directory(path);
    }
}

/// Announces a directory, with its missing parents. If it exists, it has to be empty or raftq's.
pub fn expect_directory(path: &Path) {
    let (Some(_), Ok(path)) = (caller(), std::path::absolute(path)) else { return };
    let mut all = outputs();
    if !all.iter().any(|known| path.starts_with(&known.path)) {
        all.extend(Output::new(path));
    }
}

/// Whether the main thread still needs the capabilities for [`hand_over`].
#[must_use]
pub fn is_pending() -> bool {
    !outputs().is_empty()
}

/// Hands over the new parents of all outputs, such as `runs/`, which other runs need meanwhile.
pub fn hand_over_parents() {
    let Some(user) = caller() else { return };
    for output in outputs().iter() {
        // `hand_over` reports what fails.
        let _ = output.give_parents(user);
    }
}

/// Hands over all outputs. Returns a warning for each that stays with root.
#[must_use]
pub fn hand_over() -> Vec<String> {
    let warning = |output: Output| {
        // An output may have been abandoned, and a user namespace may have no id for the user.
        let matters =
            |e: &io::Error| e.kind() != ErrorKind::NotFound && e.raw_os_error() != Some(EINVAL);
        let e = output.give(caller()?).err().filter(matters)?;
        Some(format!("{} still belongs to root ({e})", output.path.display()))
    };
    outputs().drain(..).filter_map(warning).collect()
}

fn outputs() -> MutexGuard<'static, Vec<Output>> {
    static ALL: Mutex<Vec<Output>> = Mutex::new(Vec::new());
    ALL.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Clone, Copy)]
struct User {
    uid: u32,
    gid: Option<u32>,
}

/// The user who has called sudo, and that user's group.
#[must_use]
pub fn calling_ids() -> Option<(u32, Option<u32>)> {
    caller().map(|user| (user.uid, user.gid))
}

fn caller() -> Option<User> {
    let id = |name| std::env::var(name).ok()?.parse::<u32>().ok();
    let uid = id("SUDO_UID").filter(|uid| *uid != 0 && nix::unistd::geteuid().is_root())?;
    Some(User { uid, gid: id("SUDO_GID") })
}

struct Output {
    path: PathBuf,
    /// The innermost directory of the path that existed, and the names after it.
    base: Entry,
    names: Vec<OsString>,
    /// What root owned in it, by relative paths.
    older: BTreeSet<PathBuf>,
}

impl Output {
    fn new(path: PathBuf) -> Option<Self> {
        let base = path.ancestors().find(|it| it.is_dir())?;
        let missing = path.ancestors().take_while(|it| *it != base);
        let mut names: Vec<OsString> =
            missing.map(|it| it.file_name().map(Into::into)).collect::<Option<_>>()?;
        names.reverse();
        let (base, mut older) = (Entry::open(base, OFlag::empty()).ok()?, BTreeSet::new());
        let mut note = |entry: &Entry, at: &Path| {
            older.extend((entry.0.metadata()?.uid() == 0).then(|| at.to_owned()));
            Ok(())
        };
        if names.is_empty() {
            base.walk(Path::new(""), &mut note).ok()?;
        }
        Some(Self { path, base, names, older })
    }

    /// Returns the output itself.
    fn give_parents(&self, user: User) -> io::Result<Entry> {
        let mut entry = Entry(self.base.0.try_clone()?);
        for (i, name) in self.names.iter().enumerate() {
            if i > 0 {
                entry.give(user)?;
            }
            entry = entry.child(name)?;
        }
        Ok(entry)
    }

    fn give(&self, user: User) -> io::Result<()> {
        self.give_parents(user)?.walk(Path::new(""), &mut |entry, at| {
            if self.older.contains(at) { Ok(()) } else { entry.give(user) }
        })
    }
}

/// An entry of a directory. It stays the same one whatever happens to its name.
struct Entry(File);

impl Entry {
    fn open(path: &Path, flags: OFlag) -> io::Result<Self> {
        let flags = OFlag::O_PATH | OFlag::O_CLOEXEC | flags;
        Ok(Self(nix::fcntl::open(path, flags, Mode::empty())?.into()))
    }

    fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }

    fn child(&self, name: &OsStr) -> io::Result<Self> {
        if !self.0.metadata()?.is_dir() {
            return Err(ErrorKind::NotADirectory.into());
        }
        Self::open(&self.path().join(name), OFlag::O_NOFOLLOW)
    }

    /// Visits a directory after its entries, so that they do not change meanwhile.
    fn walk(
        &self,
        at: &Path,
        visit: &mut dyn FnMut(&Self, &Path) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.0.metadata()?.is_dir() && at.iter().count() < DEPTH_MAX {
            for entry in fs::read_dir(self.path())? {
                let name = entry?.file_name();
                match self.child(&name) {
                    Err(e) if e.kind() == ErrorKind::NotFound => {}
                    child => child?.walk(&at.join(name), visit)?,
                }
            }
        }
        visit(self, at)
    }

    /// A file with a second name is not one of raftq's.
    fn give(&self, User { uid, gid }: User) -> io::Result<()> {
        let about = self.0.metadata()?;
        let is_own = about.uid() == 0 && (about.is_dir() || about.is_file() && about.nlink() == 1);
        if is_own { chown(self.path(), Some(uid), gid) } else { Ok(()) }
    }
}
