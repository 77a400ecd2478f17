//! Finds data that a node keeps outside its disk, where no power failure reaches it: a file that it
//! has changed, and opens again after a power failure. A log does not count: it is text, and the
//! node does nothing but write it.

use super::caller::has_mapped;
use super::names_outside::NamesOutside;
use super::other_mounts::{CHANGES, OtherMounts};
use super::{REMOVED, path_of};
use crate::lock;
use crate::repeated::Repeated;
use nix::errno::Errno;
use nix::libc::fanotify_event_metadata;
use nix::sys::fanotify::{EventFFlags, Fanotify, InitFlags, MarkFlags, MaskFlags};
use nix::sys::statfs::{TMPFS_MAGIC, fstatfs};
use raftq_common::clock::{now_ns, since_1970};
use raftq_common::mounts;
use raftq_common::text::shown;
use raftq_kernel::family::Family;
use raftq_kernel::fanotify::next_event;
use rustix::fs::{AtFlags, StatxFlags, statx};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::os::unix::process::parent_id;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use wildmatch::WildMatch;

/// Files that a program leaves for its next start, and that have no data.
const NO_DATA: [&str; 6] =
    ["*.pid", "*/pid", "*.lock", "*.lck", "*/hsperfdata_*/*", "*/__pycache__/*"];

/// The most changed files that are followed at a time.
const FILES_MAX: usize = 256;

/// A larger file counts as changed even if it has its former contents.
const COMPARED_MAX: u64 = 32 << 20;

/// A file is text if so many bytes at each of its ends have no zero.
const SAMPLE: u64 = 8192;

/// How often events are collected. Until then, an event keeps the space of a removed file.
const STEP: Duration = Duration::from_millis(100);

const READS: MaskFlags = MaskFlags::FAN_ACCESS.union(MaskFlags::FAN_CLOSE_NOWRITE);

/// Device and inode.
type FileId = (u64, u64);

pub(super) struct DataOutside {
    watcher: Arc<Mutex<Watcher>>,
    _thread: Repeated,
}

struct Watcher {
    events: Arc<Fanotify>,
    mounts: OtherMounts,
    names: Arc<Mutex<NamesOutside>>,
    family: Family,
    /// Since the node's last start.
    steps: u64,
    first_start: SystemTime,
    /// What the node may have changed since the load began, or since the last power failure.
    changed: BTreeMap<FileId, File>,
    /// Why `changed` may be incomplete.
    unseen: Option<String>,
    not_data: Vec<WildMatch>,
    /// The sizes and checksums of the files that the first start has written.
    before_load: BTreeMap<FileId, (u64, u64)>,
    /// Whether a power failure could not have lost those even on the disk.
    is_start_synced: bool,
    /// Those that were still the same at a power failure. They are data if they change, unlike
    /// settings that each start writes. Each comes with its file once it is used again.
    unchanged: BTreeMap<FileId, Option<File>>,
    /// What looked like logs at the last power failure.
    logs: BTreeMap<FileId, File>,
    /// Whether any file has outlasted a power failure.
    awaits_use: bool,
    /// Continues "the power failure".
    doubt: Option<String>,
}

impl DataOutside {
    pub(super) fn new() -> io::Result<Self> {
        let flags = EventFFlags::O_RDONLY | EventFFlags::O_NONBLOCK | EventFFlags::O_CLOEXEC;
        let events = Fanotify::init(InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK, flags)?;
        let (events, names) = (Arc::new(events), Arc::new(Mutex::new(NamesOutside::new())));
        let watcher = Arc::new(Mutex::new(Watcher {
            mounts: OtherMounts::new(Arc::clone(&events), Arc::clone(&names)),
            names,
            events,
            family: Family::default(),
            steps: 0,
            first_start: UNIX_EPOCH + (since_1970() + now_ns()).into(),
            changed: BTreeMap::new(),
            unseen: None,
            not_data: NO_DATA.map(WildMatch::new).into(),
            before_load: BTreeMap::new(),
            is_start_synced: false,
            unchanged: BTreeMap::new(),
            logs: BTreeMap::new(),
            awaits_use: false,
            doubt: None,
        }));
        let shared = Arc::clone(&watcher);
        let step = move || {
            lock(&shared).step();
            Some(STEP)
        };
        Ok(Self { watcher, _thread: Repeated::start(STEP, step).map_err(io::Error::other)? })
    }

    /// The node is about to run its program, with a disk on these devices.
    pub(super) fn start(&self, node: &Family, disk: Vec<u64>) {
        let watcher = &mut *lock(&self.watcher);
        watcher.collect();
        lock(&watcher.names).forget_processes();
        (watcher.family, watcher.steps) = (node.clone(), 0);
        watcher.mounts.start(disk);
        watcher.step();
    }

    /// What the node has written so far belongs to its start, and a later start may write it again.
    pub(super) fn begin_load(&self, not_data: &[String], is_start_synced: bool) {
        let watcher = &mut *lock(&self.watcher);
        watcher.collect();
        lock(&watcher.names).begin_load();
        watcher.mounts.forget();
        watcher.search();
        let patterns = NO_DATA.into_iter().chain(not_data.iter().map(String::as_str));
        watcher.not_data = patterns.map(anywhere_if_relative).collect();
        (watcher.is_start_synced, watcher.unseen) = (is_start_synced, None);
        for (id, file) in std::mem::take(&mut watcher.changed) {
            if let Some(sum) = checksum(&file).filter(|_| watcher.may_be_data(&file)) {
                watcher.before_load.insert(id, sum);
                // Half of the places stay free for the load.
                if !is_start_synced && watcher.changed.len() < FILES_MAX / 2 {
                    watcher.changed.insert(id, file);
                }
            }
        }
    }

    /// The node has ended by a power failure. Returns a remark on what was not watched.
    pub(super) fn lose_power(&self) -> Option<String> {
        let watcher = &mut *lock(&self.watcher);
        watcher.collect();
        let unseen = watcher.unseen.take().or_else(|| watcher.mounts.error());
        if let Some(why) = unseen.or_else(|| watcher.await_uses().err().map(|e| e.to_string())) {
            watcher.doubt.get_or_insert(not_watched(&why));
        }
        watcher.note_names();
        let is_watched = lock(&watcher.names).sees_root();
        (!is_watched).then(|| "the names of files outside its disk were not watched".into())
    }

    /// Why the power failures may have missed data, if so. It continues "the power failure".
    pub(super) fn doubt(&self) -> Option<String> {
        let watcher = &mut *lock(&self.watcher);
        watcher.search();
        watcher.collect();
        watcher.note_names();
        let mut used = watcher.unchanged.iter().filter_map(|(id, file)| Some((id, file.as_ref()?)));
        let changed = used.find(|(id, file)| !watcher.is_as_before_load(id, file));
        watcher.doubt.clone().or(changed.map(|(_, file)| not_reached(file)))
    }
}

impl Watcher {
    fn step(&mut self) {
        // A search takes time, and most mounts and mappings are made early.
        self.steps += 1;
        if self.steps.is_power_of_two() {
            self.search();
        }
        self.collect();
    }

    /// Looks for what has no event: new mounts, and mappings of text files.
    fn search(&mut self) {
        let processes = self.family.pids();
        lock(&self.names).add_processes(&processes);
        self.mounts.add(&processes);
        let is_mapped = |id: &FileId| processes.iter().any(|pid| has_mapped(*pid, *id));
        if let Some((_, file)) = self.logs.iter().find(|(id, _)| is_mapped(id)) {
            self.doubt.get_or_insert_with(|| not_reached(file));
        }
    }

    fn may_be_data(&self, file: &File) -> bool {
        !self.is_listed(&fs::read_link(path_of(file)).unwrap_or_default())
    }

    fn is_listed(&self, path: &Path) -> bool {
        self.not_data.iter().any(|pattern| pattern.matches(&path.to_string_lossy()))
    }

    fn note_names(&mut self) {
        let names = lock(&self.names);
        if let Some(path) = names.changed().find(|path| !self.is_listed(path)) {
            let path = shown(&path.to_string_lossy()).to_string();
            let doubt = format!("did not reach `{path}`, a name that the node had made or removed");
            self.doubt.get_or_insert(doubt);
        } else if names.is_incomplete {
            self.doubt.get_or_insert(not_watched("it made thousands of them"));
        }
    }

    fn is_as_before_load(&self, id: &FileId, file: &File) -> bool {
        let Some((former, about)) = self.before_load.get(id).zip(file.metadata().ok()) else {
            return false;
        };
        about.nlink() > 0 && about.len() == former.0 && checksum(file) == Some(*former)
    }

    fn note_use(&mut self, file: &File) -> io::Result<()> {
        let about = file.metadata()?;
        match self.unchanged.get_mut(&(about.dev(), about.ino())) {
            Some(used) => *used = Some(file.try_clone()?),
            None => drop(self.doubt.get_or_insert_with(|| not_reached(file))),
        }
        Ok(())
    }

    fn collect(&mut self) {
        lock(&self.names).collect();
        self.changed.retain(|_, file| !file.metadata().is_ok_and(|about| about.nlink() == 0));
        // A busy node adds events as fast as they are read.
        let waiting = rustix::io::ioctl_fionread(&*self.events).unwrap_or(u64::MAX);
        for _ in 0..waiting / size_of::<fanotify_event_metadata>() as u64 {
            let noted = match next_event(&self.events) {
                Err(Errno::EAGAIN) => return,
                // It was a socket.
                Err(Errno::ENXIO) => Ok(()),
                Err(e) => Err(io::Error::other(format!("one of them cannot be opened: {e}"))),
                Ok((_, None)) => Err(io::Error::other("it changed too many of them at once")),
                Ok((mask, Some(file))) => self.note(mask, file),
            };
            if let Err(e) = noted {
                // The event may have been a read.
                if self.awaits_use {
                    self.doubt.get_or_insert(not_watched(&e.to_string()));
                }
                self.unseen.get_or_insert(e.to_string());
            }
        }
    }

    fn note(&mut self, mask: MaskFlags, file: File) -> io::Result<()> {
        // Only the files of `await_uses` report these.
        if mask.intersects(READS | MaskFlags::FAN_OPEN) && !is_opened_by_host(&file)? {
            self.note_use(&file)?;
        }
        if self.mounts.leave_if_remote(&file)? {
            return Err(io::Error::other(format!("`{}` is on NFS, SMB or FUSE", name(&file))));
        }
        let (about, is_written) = (file.metadata()?, mask.contains(MaskFlags::FAN_MODIFY));
        if !mask.intersects(CHANGES) || !about.is_file() || about.nlink() == 0 {
            return Ok(());
        }
        if !self.may_be_data(&file) {
            return Ok(());
        }
        // On tmpfs, a change of mapped memory need not set the file's time.
        if !is_written
            && about.modified()? < self.first_start
            && fstatfs(&file)?.filesystem_type() != TMPFS_MAGIC
        {
            return Ok(());
        }
        let id = (about.dev(), about.ino());
        if self.changed.len() == FILES_MAX && !self.changed.contains_key(&id) {
            let why = format!("it changed more than {FILES_MAX}, such as `{}`", name(&file));
            return Err(io::Error::other(why));
        }
        self.changed.insert(id, file);
        Ok(())
    }

    /// Asks for an event if one of the changed files is used again.
    fn await_uses(&mut self) -> io::Result<()> {
        self.logs.clear();
        for (id, file) in std::mem::take(&mut self.changed) {
            let (size, is_same) = (file.metadata()?.len(), self.is_as_before_load(&id, &file));
            if size == 0 || is_same && self.is_start_synced {
                continue;
            }
            if is_same {
                self.unchanged.entry(id).or_default();
            } else if self.unchanged.remove(&id).flatten().is_some() {
                self.doubt.get_or_insert_with(|| not_reached(&file));
            }
            let is_log = is_text(&file, size)?;
            let uses = if is_log { READS } else { MaskFlags::FAN_OPEN };
            self.events.mark(MarkFlags::FAN_MARK_ADD, uses, &file, None::<&str>)?;
            self.awaits_use = true;
            self.logs.extend((is_log && !is_same).then_some((id, file)));
        }
        Ok(())
    }
}

fn anywhere_if_relative(pattern: &str) -> WildMatch {
    let prefix = if pattern.starts_with(['/', '*']) { "" } else { "*/" };
    WildMatch::new(&format!("{prefix}{}", pattern.trim_start_matches("./")))
}

pub(super) fn not_watched(why: &str) -> String {
    format!("may not have reached all its data: raftq could not follow its other files ({why})")
}

fn not_reached(file: &File) -> String {
    format!("did not reach `{}`, which the node had changed, and used again afterwards", name(file))
}

fn name(file: &File) -> String {
    let path = fs::read_link(path_of(file)).unwrap_or_default();
    shown(path.to_string_lossy().trim_end_matches(REMOVED).trim_end()).to_string()
}

/// Whether it was opened through a mount of raftq's own namespace, and so not by a node.
fn is_opened_by_host(file: &File) -> io::Result<bool> {
    let id = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::MNT_ID)?.stx_mnt_id;
    Ok(mounts::of(parent_id()).unwrap_or_default().iter().any(|mount| mount.id == id))
}

fn read(file: &File, at: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length.try_into().map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, at).map(|()| bytes)
}

fn is_text(file: &File, size: u64) -> io::Result<bool> {
    let length = size.min(SAMPLE);
    Ok(!read(file, 0, length)?.contains(&0) && !read(file, size - length, length)?.contains(&0))
}

/// With its size.
fn checksum(file: &File) -> Option<(u64, u64)> {
    let size = Some(file.metadata().ok()?.len()).filter(|size| *size <= COMPARED_MAX)?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&read(file, 0, size).ok()?);
    Some((size, hasher.finish()))
}
