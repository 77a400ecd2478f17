//! Mounts the layer, and removes it.

use super::cache::Cache;
use super::device::Device;
use super::faults::Faults;
use super::layer::Layer;
use super::names::Names;
use super::passthrough::Backend;
use super::syncfs::Marker;
use fuser::{BackgroundSession, Config, Session, SessionACL};
use nix::libc::O_PATH;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use raftq_common::host_fault::FileSystem;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How many operations are carried out at a time. One that a fault delays gets another thread.
const THREADS: usize = 8;

/// The layer, until this is dropped.
pub(super) struct Mounted {
    pub(super) below: Arc<Backend>,
    directory: PathBuf,
    session: Option<BackgroundSession>,
    /// Removing a `fuseblk` waits for a response of its server. If this process is killed, this
    /// file keeps the mount until `/dev/fuse` is closed, so that it does not wait for itself.
    pin: Option<File>,
}

pub(super) fn device() -> io::Result<File> {
    File::options().read(true).write(true).open("/dev/fuse")
}

impl Mounted {
    /// Shows the directory `root` at `directory`.
    pub(super) fn new(
        directory: &Path,
        (root, below): (&File, Arc<Device>),
        (kind, names): (FileSystem, Option<Names>),
        faults: Arc<Faults>,
    ) -> io::Result<Self> {
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
        let ((marker, source), device) = (Marker::new()?, device()?);
        let cache = Cache::new(root.try_clone()?, below, marker, names);
        let (root, number) = (root.try_clone()?, source.metadata()?.rdev());
        let below = Arc::new(Backend::new(root, cache, faults, number, directory.to_owned()));
        let layer = Layer::new(Arc::clone(&below), kind);
        let options = format!(
            "fd={},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions,\
             blksize=4096",
            device.as_raw_fd()
        );
        // The layer does not clear set-user-ID bits when a file is written.
        let flags = MsFlags::MS_NOATIME | MsFlags::MS_NOSUID;
        mount(Some(&source), directory, Some("fuseblk"), flags, Some(&*options))?;
        let mut mounted = Self { below, directory: directory.to_owned(), session: None, pin: None };
        mounted.pin = Some(File::options().read(true).custom_flags(O_PATH).open(directory)?);
        mounted.below.cache.catch_up()?;
        // fuser gives each thread a buffer of 16 MiB, of which little is used.
        raftq_kernel::process::heap::map_large_buffers();
        let mut config = Config::default();
        config.n_threads = Some(THREADS);
        let session = Session::from_fd(layer, device.into(), SessionACL::All, config)?;
        mounted.session = Some(session.spawn()?);
        Ok(mounted)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        if let Err(e) = umount2(&self.directory, MntFlags::MNT_FORCE | MntFlags::MNT_DETACH) {
            log::warn!("the FUSE layer was not removed: {e}");
            return std::mem::forget(self.pin.take());
        }
        // An error here is about the connection that was just cut.
        let _ = self.session.take().map(BackgroundSession::join);
    }
}
