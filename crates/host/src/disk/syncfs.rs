//! Notices `syncfs` and `sync`, which FUSE passes on only since Linux 6.18.
//!
//! Every kernel writes the cached pages of a mount's block device for them. So the layer is mounted
//! from a tiny loop device, of which one page is kept changed. When the change has arrived in the
//! image, everything counts as synced. The kernel's own write-back does the same after about 30 s.

use super::PAGE;
use raftq_kernel::loop_device;
use rustix::fs::{MemfdFlags, memfd_create};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

/// The kernel's write-back leaves a changed page alone for longer than this.
const WRITE_BACK_MIN: Duration = Duration::from_secs(25);

pub(super) struct Marker {
    image: File,
    device: File,
    /// What the cached page has.
    number: u64,
    /// When it was changed.
    changed_at: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Written {
    BySync,
    /// It may have been the kernel's write-back.
    InTime,
}

impl Marker {
    /// Also returns the path of its device.
    pub(super) fn new() -> io::Result<(Self, PathBuf)> {
        let image = File::from(memfd_create("raftq-sync", MemfdFlags::CLOEXEC)?);
        image.set_len(PAGE as u64)?;
        let (device, path) = loop_device::attach(&image)?;
        Ok((Self { image, device, number: 0, changed_at: Duration::ZERO }, path))
    }

    /// Ignores a write of the page that has begun.
    pub(super) fn skip(&mut self, now: Duration) -> io::Result<()> {
        self.device.sync_data()?;
        self.written(now).map(drop)
    }

    /// Whether the page was written since the last call. The first call says so, too.
    pub(super) fn written(&mut self, now: Duration) -> io::Result<Option<Written>> {
        let mut stored = [0; 8];
        self.image.read_exact_at(&mut stored, 0)?;
        if stored != self.number.to_le_bytes() {
            return Ok(None);
        }
        self.number += 1;
        self.device.write_all_at(&self.number.to_le_bytes(), 0)?;
        let is_early = now < std::mem::replace(&mut self.changed_at, now) + WRITE_BACK_MIN;
        Ok(Some(if is_early { Written::BySync } else { Written::InTime }))
    }
}
