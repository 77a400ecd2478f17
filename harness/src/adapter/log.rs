//! The log of a program that may print secrets. No secret reaches the disk, even if raftq is
//! killed: the program writes to memory, and a thread copies its output to the log without the
//! secrets.
//!
//! The program writes to a file in memory instead of a pipe, so that it never waits for raftq.

use super::secret::Secrets;
use crate::clock::pause;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::memfd::{MFdFlags, memfd_create};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// The interval between copies.
const STEP: Duration = Duration::from_millis(50);

/// How many bytes are copied at a time.
const BLOCK: usize = 1 << 20;

/// Copies the output of a program to a log, without secrets. Dropping it copies the rest.
#[derive(Debug)]
pub(crate) struct CleanLog {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    memory: File,
    log: PathBuf,
    secrets: Arc<Secrets>,
    /// How many bytes of the memory file were copied to the log.
    copied: Mutex<u64>,
    is_over: AtomicBool,
}

impl CleanLog {
    /// Creates the copier for a log, or returns `None` if there are no secrets.
    pub(crate) fn new(log: &Path, secrets: &Arc<Secrets>) -> io::Result<Option<Self>> {
        if secrets.longest() == 0 {
            return Ok(None);
        }
        let shared = Arc::new(Shared {
            memory: File::from(memfd_create("log", MFdFlags::MFD_CLOEXEC)?),
            log: log.to_owned(),
            secrets: Arc::clone(secrets),
            copied: Mutex::default(),
            is_over: AtomicBool::new(false),
        });
        let copier = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("log".into()).spawn(move || {
            while !copier.is_over.load(Ordering::Relaxed) {
                // A failed copy, for example on a full disk, is tried again.
                let _ = copier.copy(false);
                pause(STEP);
            }
        })?;
        Ok(Some(Self { shared, thread: Some(thread) }))
    }

    /// The file that the program should write to. Only this process can open it.
    pub(crate) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.shared.memory.as_raw_fd()).into()
    }

    /// Copies everything that was written so far.
    pub(crate) fn flush(&self) {
        let _ = self.shared.copy(true);
    }
}

impl Drop for CleanLog {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
        self.flush();
    }
}

impl Shared {
    /// Copies new output. Bytes that may be the beginning of a secret are kept until more output or
    /// the end follows.
    fn copy(&self, all: bool) -> io::Result<()> {
        let mut copied = self.copied.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let length = self.memory.metadata()?.len();
            let new = usize::try_from(length - *copied).unwrap_or(BLOCK).min(BLOCK);
            let mut bytes = vec![0; new];
            self.memory.read_exact_at(&mut bytes, *copied)?;
            let is_last = *copied + new as u64 == length;
            let begun = if all && is_last { new } else { self.secrets.begun_in(&bytes) };
            let hidden = self.secrets.mask(&mut bytes);
            // Never cut within a secret: its two halves would not be recognized later.
            let cut = hidden.iter().find(|one| one.start < begun && begun < one.end);
            let end = cut.map_or(begun, |one| one.start);
            if end == 0 {
                return Ok(());
            }
            let mut log = OpenOptions::new().create(true).append(true).open(&self.log)?;
            log.write_all(&bytes[..end])?;
            let keep = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
            // Both are lengths of files, so they fit into a signed number.
            let (from, length) = (copied.cast_signed(), (end as u64).cast_signed());
            let _ = fallocate(&self.memory, keep, from, length);
            *copied += end as u64;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::owner::Scratch;
    use std::fs;

    #[test]
    fn no_secret_comes_to_the_disk_in_whatever_parts_it_is_written() {
        let scratch = Scratch::new("rqunit").expect("a directory");
        let path = scratch.path().join("n1.log");
        let secrets = Arc::new(Secrets::of("sesame-1234"));
        let log = CleanLog::new(&path, &secrets).expect("memory").expect("there is a secret");
        let mut program = OpenOptions::new().append(true).open(log.path()).expect("memory");
        let said = "token sesame-1234; c2VzYW1lLTEyMzQ= and sesame-12345 or sesame\n".repeat(40);
        for part in said.as_bytes().chunks(7) {
            program.write_all(part).expect("memory");
            log.shared.copy(false).expect("a disk");
            let so_far = fs::read_to_string(&path).unwrap_or_default();
            assert!(!so_far.contains("1234") && !so_far.contains("c2Vz"), "{so_far}");
        }
        drop(log);
        let hidden =
            said.replace("sesame-1234", "***********").replace("c2VzYW1lLTEyMzQ=", &"*".repeat(16));
        assert_eq!(fs::read_to_string(&path).expect("a log"), hidden);
    }

    #[test]
    fn a_log_without_secrets_needs_no_copy() {
        let none = Arc::new(Secrets::default());
        assert!(CleanLog::new(Path::new("log"), &none).expect("nothing is made").is_none());
    }
}
