//! Finds the files that a node writes by its system calls, where fanotify cannot be used.

use super::changed_paths::ChangedPaths;
use super::older_files::OlderFiles;
use crate::lock;
use crossbeam_channel::{Sender, bounded, unbounded};
use nix::sys::fanotify::MaskFlags;
use nix::unistd::{AccessFlags, access};
use raftq_common::not_data::{NotData, is_named_like_log};
use raftq_core::rules::host_faults::{Watch, WrittenFiles};
use raftq_kernel::process::file_calls::{Access, Listener, Record};
use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a call waits until its path has been looked up. The node itself may have to serve that,
/// through FUSE.
const LOOKUP_MAX: Duration = Duration::from_millis(200);

/// From so many calls on, the listener forgets which it has seen.
const SEEN_MAX: usize = 32_768;

/// The kernel's limit for the links in one path.
const LINKS_MAX: usize = 40;

const WITHOUT_ROOT: &str = "which matters only without root and fanotify";

/// A record for the thread that looks paths up. It drops the sender when it is done.
type Job = (Option<Record>, Sender<()>);

pub(crate) struct Tracer {
    files: Arc<Mutex<Files>>,
    jobs: Sender<Job>,
    /// Whether raftq pauses or kills the node now. No call fails because of that.
    is_stopped: Arc<AtomicBool>,
}

struct Files {
    not_data: NotData,
    changes: ChangedPaths,
    older: OlderFiles,
    /// The logs that have outlasted a restart, and those that were opened for reading then.
    earlier_logs: BTreeSet<PathBuf>,
    read_logs: BTreeSet<PathBuf>,
    unseen: Option<String>,
}

impl Tracer {
    pub(crate) fn new(watch: &Watch) -> io::Result<Self> {
        Listener::check_support()?;
        let files = Arc::new(Mutex::new(Files {
            not_data: NotData::new(&watch.not_data, &watch.data),
            changes: ChangedPaths::default(),
            older: OlderFiles::default(),
            earlier_logs: BTreeSet::new(),
            read_logs: BTreeSet::new(),
            unseen: None,
        }));
        let ((jobs, waiting), shared) = (unbounded::<Job>(), Arc::clone(&files));
        let work = move || {
            for (record, _done) in waiting {
                if let Some(record) = record {
                    lock(&shared).note(record);
                }
            }
        };
        std::thread::Builder::new().name("lookups".into()).spawn(work)?;
        Ok(Self { files, jobs, is_stopped: Arc::default() })
    }

    /// This process has installed its listener, and is about to run the node's program.
    pub(crate) fn start(&self, pid: u32) -> io::Result<()> {
        submit(&self.jobs, None, Duration::MAX);
        let mut files = lock(&self.files);
        let logs = files.changes.written().filter(|it| is_named_like_log(it));
        files.earlier_logs = logs.map(Path::to_path_buf).collect();
        self.set_stopped(false);
        let Some(mut listener) = Listener::of(pid)? else { return Ok(()) };
        let (jobs, is_stopped) = (self.jobs.clone(), Arc::clone(&self.is_stopped));
        let listen = move || listen(&mut listener, &jobs, &is_stopped);
        std::thread::Builder::new().name("tracer".into()).spawn(listen).map(drop)
    }

    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        self.is_stopped.store(is_stopped, Ordering::SeqCst);
    }

    pub(crate) fn written_files(&self) -> WrittenFiles {
        submit(&self.jobs, None, Duration::MAX);
        let files = lock(&self.files);
        let written = files.changes.written_files(&files.read_logs);
        files.older.add_to(WrittenFiles { unseen: files.unseen.clone(), ..written })
    }
}

/// Waits until this record and all earlier ones are noted.
fn submit(jobs: &Sender<Job>, record: Option<Record>, timeout: Duration) {
    let (working, done) = bounded(0);
    let _ = jobs.send((record, working));
    let _ = done.recv_timeout(timeout);
}

/// Returns when the processes of one start have ended.
fn listen(listener: &mut Listener, jobs: &Sender<Job>, is_stopped: &AtomicBool) {
    let mut seen = BTreeSet::new();
    let mut report = |record: Record| {
        if seen.len() >= SEEN_MAX {
            seen.clear();
        }
        let is_news = match &record {
            Record::Path(path, access) => seen.insert((path.clone(), *access)),
            Record::Interrupted => !is_stopped.load(Ordering::SeqCst),
            Record::Hidden(_) => true,
        };
        if is_news {
            submit(jobs, Some(record), LOOKUP_MAX);
        }
    };
    loop {
        match listener.next(&mut report) {
            Ok(true) => {}
            Ok(false) => return,
            Err(e) => return report(Record::Hidden(e.to_string())),
        }
    }
}

impl Files {
    fn note(&mut self, record: Record) {
        let why = match record {
            Record::Path(path, access) => {
                self.note_path(&path, access).err().map(|e| e.to_string())
            }
            Record::Interrupted => Some(format!("a signal has interrupted a call, {WITHOUT_ROOT}")),
            Record::Hidden(why) => Some(format!("{why}, {WITHOUT_ROOT}")),
        };
        self.unseen = self.unseen.take().or(why);
    }

    fn note_path(&mut self, path: &Path, how: Access) -> io::Result<()> {
        let is_opened = matches!(how, Access::Read | Access::Write | Access::ReadWrite);
        let Some(path) = resolve(path, is_opened).filter(|it| !self.not_data.has(it)) else {
            return Ok(());
        };
        if matches!(how, Access::Read | Access::ReadWrite) && self.earlier_logs.contains(&path) {
            self.read_logs.insert(path.clone());
        }
        let Some(mask) = event_of(&path, how) else { return Ok(()) };
        let noted = self.older.note(&path, mask, &self.changes);
        self.changes.note(path, mask).and(noted)
    }
}

/// What fanotify would report of a call that is about to run.
fn event_of(path: &Path, how: Access) -> Option<MaskFlags> {
    let kind = path.symlink_metadata().ok().map(|it| it.file_type());
    let is_writable = |path: &Path| access(path, AccessFlags::W_OK).is_ok();
    let may_make = || path.parent().is_some_and(is_writable);
    match (how, kind) {
        (Access::Read | Access::RenameFrom, None) | (Access::MakeDirectory, Some(_)) => None,
        (Access::RenameFrom, _) => may_make().then_some(MaskFlags::FAN_MOVED_FROM),
        (Access::RenameTo, _) => may_make().then_some(MaskFlags::FAN_MOVED_TO),
        // A link may be made again, after its call has failed.
        (Access::Link, _) | (_, None) => may_make().then_some(MaskFlags::FAN_CREATE),
        (_, Some(kind)) if kind.is_dir() => None,
        _ if how == Access::Read || !is_writable(path) => Some(MaskFlags::FAN_OPEN),
        _ => Some(MaskFlags::FAN_OPEN | MaskFlags::FAN_CLOSE_WRITE),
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
