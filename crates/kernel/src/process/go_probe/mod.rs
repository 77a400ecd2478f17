//! Takes the TLS secrets of chosen sessions from unmodified Go processes.
//!
//! Go calls `crypto/tls.(*Config).writeKeyLog` in every handshake, also without a key log. A uprobe
//! there runs a BPF program (`program.rs`), which copies the secret into shared memory if its
//! session was announced, and otherwise does nothing. `symbols.rs` finds the function.
//!
//! A probe belongs to one process, and to a file descriptor of raftq: it ends with raftq, however
//! that ends.

mod program;
mod symbols;

use crate::bpf::{self, Shared, descriptor, pair};
use raftq_core::wire::tls::{Label, Random, Secret, Secrets};
use std::ffi::CString;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
pub use symbols::{Function, key_log_function};

/// The number of sessions whose handshakes may be under way at once.
const SLOTS: usize = 128;

/// A secret in shared memory, in words of 8 bytes: its length, which is written last, and its
/// bytes.
const SECRET_WORDS: usize = 7;

/// A slot has the first 8 random bytes of its session, and a secret for each label.
const SLOT_WORDS: usize = 1 + Label::ALL.len() * SECRET_WORDS;
const BYTES: usize = SLOTS * SLOT_WORDS * 8;

const PROG_TYPE_KPROBE: u64 = 2;
const SET_BPF: libc::Ioctl = 0x4004_2408;
const FD_CLOEXEC: u64 = 8;

/// The program, and the memory that it shares with raftq.
#[derive(Debug)]
pub struct GoSecrets {
    /// For arguments in registers, and on the stack.
    programs: [OwnedFd; 2],
    memory: Shared,
    next: AtomicUsize,
}

/// A probe in one process. Dropping it removes the probe.
#[derive(Debug)]
pub struct Probe {
    _event: OwnedFd,
}

impl GoSecrets {
    /// Loads the program. Needs Linux 5.5, and `CAP_SYS_ADMIN` on the host.
    pub fn load() -> io::Result<Self> {
        let map = bpf::array(BYTES)?;
        let load = |uses_stack| bpf::load(PROG_TYPE_KPROBE, &program::assemble(&map, uses_stack));
        let programs = [load(false)?, load(true)?];
        Ok(Self { programs, memory: Shared::map(&map, 0, BYTES, true)?, next: AtomicUsize::new(0) })
    }

    /// Probes a process that runs this binary, or is about to.
    #[expect(unsafe_code, reason = "libc has no wrapper")]
    pub fn probe(&self, pid: u32, binary: &Path, function: Function) -> io::Result<Probe> {
        let (program, offset) = (&self.programs[usize::from(function.uses_stack)], function.offset);
        let kind = std::fs::read_to_string("/sys/bus/event_source/devices/uprobe/type")?;
        let kind = kind.trim().parse().map_err(io::Error::other)?;
        let path = CString::new(binary.as_os_str().as_bytes())?;
        // `struct perf_event_attr`: its type and size, and at 56 the path and the offset.
        let attributes = [pair(kind, 72), 0, 0, 0, 0, 0, 0, path.as_ptr() as u64, offset];
        let (any_cpu, no_group): (libc::c_long, libc::c_long) = (-1, -1);
        // SAFETY: the kernel reads the attributes and the path, which live until it returns.
        let event = descriptor(unsafe {
            libc::syscall(
                libc::SYS_perf_event_open,
                attributes.as_ptr(),
                u64::from(pid),
                any_cpu,
                no_group,
                FD_CLOEXEC,
            )
        })?;
        // SAFETY: this request takes a descriptor, and no memory.
        if unsafe { libc::ioctl(event.as_raw_fd(), SET_BPF, program.as_raw_fd()) } < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Probe { _event: event })
    }

    fn slots(&self) -> impl Iterator<Item = &[AtomicU64]> {
        self.memory.words().as_chunks::<SLOT_WORDS>().0.iter().map(|slot| &slot[..])
    }

    fn slot(&self, session: &Random) -> Option<&[AtomicU64]> {
        self.slots().find(|slot| slot[0].load(Ordering::Acquire) == key(session))
    }
}

fn key(session: &Random) -> u64 {
    u64::from_ne_bytes(*session.first_chunk().expect("it has 32 bytes"))
}

fn clear(slot: &[AtomicU64]) {
    for word in slot {
        word.store(0, Ordering::Release);
    }
}

impl Secrets for GoSecrets {
    fn expect(&self, session: &Random) {
        if let Some(slot) = self.slots().nth(self.next.fetch_add(1, Ordering::Relaxed) % SLOTS) {
            clear(slot);
            slot[0].store(key(session), Ordering::Release);
        }
    }

    fn find(&self, session: &Random, label: Label) -> Option<Secret> {
        let words = &self.slot(session)?[1 + label as usize * SECRET_WORDS..][..SECRET_WORDS];
        let (len, mut bytes) = (words[0].load(Ordering::Acquire), [0; 48]);
        for (bytes, word) in bytes.as_chunks_mut().0.iter_mut().zip(&words[1..]) {
            *bytes = word.load(Ordering::Relaxed).to_ne_bytes();
        }
        Secret::new(bytes.get(..usize::try_from(len).ok()?)?)
    }

    fn forget(&self, session: &Random) {
        self.slot(session).into_iter().for_each(clear);
    }
}
