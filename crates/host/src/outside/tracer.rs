//! Finds the files that a node writes by its system calls, where fanotify cannot be used.

use super::changed_paths::ChangedPaths;
use crate::lock;
use crate::repeated::Repeated;
use nix::sys::fanotify::MaskFlags;
use nix::unistd::{AccessFlags, access};
use raftq_common::not_data::{NotData, is_named_like_log};
use raftq_core::rules::host_faults::{Watch, WrittenFiles};
use raftq_kernel::process::file_calls::{Access, Listener, Record};
use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How often the paths of the calls are looked up.
const STEP: Duration = Duration::from_millis(20);

/// The kernel's limit for the links in one path.
const LINKS_MAX: usize = 40;

pub(crate) struct Tracer {
    calls: Arc<Mutex<Calls>>,
    files: Arc<Mutex<Files>>,
    _collecting: Repeated,
}

/// The node waits for this lock, so nothing that may block is done under it.
#[derive(Default)]
struct Calls {
    paths: BTreeSet<(PathBuf, Access)>,
    /// Whether raftq pauses or kills the node now. No call fails because of that.
    is_stopped: bool,
    unseen: Option<String>,
}

struct Files {
    not_data: NotData,
    changes: ChangedPaths,
    /// The logs that have outlasted a restart, and those that were opened for reading then.
    earlier_logs: BTreeSet<PathBuf>,
    read_logs: BTreeSet<PathBuf>,
}

impl Tracer {
    pub(crate) fn new(watch: &Watch) -> io::Result<Self> {
        Listener::check_support()?;
        let files = Arc::new(Mutex::new(Files {
            not_data: NotData::new(&watch.not_data, &watch.data),
            changes: ChangedPaths::default(),
            earlier_logs: BTreeSet::new(),
            read_logs: BTreeSet::new(),
        }));
        let calls = Arc::<Mutex<Calls>>::default();
        let shared = (Arc::clone(&files), Arc::clone(&calls));
        let step = move || {
            lock(&shared.0).collect(&shared.1);
            Some(STEP)
        };
        let collecting = Repeated::start(STEP, step).map_err(io::Error::other)?;
        Ok(Self { calls, files, _collecting: collecting })
    }

    /// This process has installed its listener, and is about to run the node's program.
    pub(crate) fn start(&self, pid: u32) -> io::Result<()> {
        let mut files = lock(&self.files);
        files.collect(&self.calls);
        let logs = files.changes.written().filter(|it| is_named_like_log(it));
        files.earlier_logs = logs.map(Path::to_path_buf).collect();
        self.set_stopped(false);
        let Some(listener) = Listener::of(pid)? else { return Ok(()) };
        let calls = Arc::clone(&self.calls);
        let listen = move || loop {
            match listener.next(|record| lock(&calls).note(record)) {
                Ok(true) => {}
                Ok(false) => return,
                Err(e) => return lock(&calls).note(Record::Hidden(e.to_string())),
            }
        };
        std::thread::Builder::new().name("tracer".into()).spawn(listen).map(drop)
    }

    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        lock(&self.calls).is_stopped = is_stopped;
    }

    pub(crate) fn written_files(&self) -> WrittenFiles {
        let mut files = lock(&self.files);
        files.collect(&self.calls);
        let unseen = lock(&self.calls).unseen.clone();
        WrittenFiles { unseen, ..files.changes.written_files(&files.read_logs) }
    }
}

impl Calls {
    fn note(&mut self, record: Record) {
        let why = match record {
            Record::Path(path, access) => {
                self.paths.insert((path, access));
                return;
            }
            Record::Interrupted if self.is_stopped => return,
            Record::Interrupted => "a signal has interrupted a call that raftq was reading".into(),
            Record::Hidden(why) => why,
        };
        self.unseen.get_or_insert(format!("{why}, which is no problem with root"));
    }
}

impl Files {
    fn collect(&mut self, calls: &Mutex<Calls>) {
        let paths = std::mem::take(&mut lock(calls).paths);
        for (path, access) in paths {
            if let Err(e) = self.note(&path, access) {
                lock(calls).unseen.get_or_insert(e.to_string());
            }
        }
    }

    fn note(&mut self, path: &Path, how: Access) -> io::Result<()> {
        if how == Access::Read && self.earlier_logs.is_empty() {
            return Ok(());
        }
        let is_opened = !matches!(how, Access::Link | Access::Rename);
        let Some(path) = resolve(path, is_opened).filter(|it| !self.not_data.has(it)) else {
            return Ok(());
        };
        if matches!(how, Access::Read | Access::ReadWrite) && self.earlier_logs.contains(&path) {
            self.read_logs.insert(path.clone());
        }
        let is_refused = || {
            let changed = if is_opened { &path } else { path.parent().unwrap_or(&path) };
            changed.exists() && access(changed, AccessFlags::W_OK).is_err()
        };
        match how {
            Access::Read => Ok(()),
            _ if is_refused() => Ok(()),
            Access::Rename => self.changes.note(path, MaskFlags::FAN_MOVED_TO),
            _ => self.changes.note(path, MaskFlags::FAN_CREATE),
        }
    }
}

/// The path without links; the last one stays unless it `is_opened`. Its end need not exist. `None`
/// in `/proc`, whose links lead elsewhere for this process, and in `/sys`.
fn resolve(path: &Path, is_opened: bool) -> Option<PathBuf> {
    let (mut done, mut rest, mut links) = (PathBuf::new(), path.to_path_buf(), 0);
    loop {
        let mut components = rest.components();
        let Some(first) = components.next() else { return Some(done) };
        let mut after = components.as_path().to_path_buf();
        match first {
            Component::ParentDir => drop(done.pop()),
            Component::CurDir => {}
            other => done.push(other),
        }
        if done.starts_with("/proc") || done.starts_with("/sys") || links > LINKS_MAX {
            return None;
        }
        if (is_opened || !after.as_os_str().is_empty())
            && let Ok(target) = done.read_link()
        {
            after = target.components().chain(after.components()).collect();
            links += 1;
            done.pop();
        }
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_path_is_resolved_as_the_kernel_does_even_if_its_end_is_missing() {
        let directory = tempfile::tempdir().expect("a directory");
        let top = directory.path().canonicalize().expect("it exists");
        std::fs::create_dir_all(top.join("a/b")).expect("directories");
        let links = [("in", "a/b"), ("new", "in/../file"), ("out", "/dev/stdout"), ("x", "x")];
        for (link, target) in links {
            symlink(target, top.join(link)).expect("a link");
        }
        for (path, is_opened, expected) in [
            ("./in/../c", true, Some("a/c")),
            ("new", true, Some("a/file")),
            ("new", false, Some("new")),
            ("in/new", false, Some("a/b/new")),
            ("out", true, None),
            ("x", true, None),
        ] {
            assert_eq!(resolve(&top.join(path), is_opened), expected.map(|it| top.join(it)));
        }
    }
}
