//! The simple twin of [`super::nfqueue`]: the `nfq` crate behind the same trait.
//!
//! It receives and sends once for each packet, and allocates memory for every packet that is kept.
//! It exists to check the fast socket against, to measure next to it, and for users who prefer it
//! (`--queue nfq`). It cannot change its settings while packets arrive: the crate drops what
//! arrives while it waits for the kernel's acknowledgement. It has no second queue: the crate
//! cannot send a packet to one without losing it if no process reads that queue.

use super::{
    Faults, LateVerdict, Neighbour, Packet, PacketHandler, PacketQueue, PacketVerdict,
    QueueOptions, REPLACE_MAX,
};
use nfq::{Message, Queue, Verdict};
use nix::fcntl::{FcntlArg, FdFlag};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;
use std::io;
use std::os::fd::{BorrowedFd, RawFd};
use std::sync::Mutex;

/// The most packets that one fetch reads.
const BATCH: usize = 64;

/// Held while a queue is opened, so that the descriptor that appears is its own.
static OPENING: Mutex<()> = Mutex::new(());

/// The `nfq` crate's queue.
pub struct NfqCrateQueue {
    queue: Queue,
    fd: RawFd,
    /// A batch that is not judged yet.
    fetched: Vec<Message>,
    kept: FxHashMap<u32, Message>,
    neighbours: bool,
    faults: Faults,
}

impl std::fmt::Debug for NfqCrateQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NfqCrateQueue").field("fd", &self.fd).finish_non_exhaustive()
    }
}

impl NfqCrateQueue {
    /// Binds and configures a queue in the network namespace of the calling thread.
    pub fn open(options: QueueOptions) -> io::Result<Self> {
        let (mut queue, fd) = {
            let _one_at_a_time = OPENING.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            let before = netfilter_sockets()?;
            let queue = Queue::open()?;
            let fd = netfilter_sockets()?.difference(&before).next().copied();
            (queue, fd.ok_or_else(|| io::Error::other("the nfq crate's socket was not found"))?)
        };
        give_room(fd)?;
        close_on_exec(fd)?;
        queue.bind(options.number)?;
        queue.set_copy_range(options.number, options.copy.min(u32::from(u16::MAX)) as u16)?;
        queue.set_recv_gso(options.number, options.gso)?;
        queue.set_queue_max_len(options.number, options.max_len)?;
        queue.set_nonblocking(true);
        Ok(Self {
            queue,
            fd,
            fetched: Vec::new(),
            kept: FxHashMap::default(),
            neighbours: false,
            faults: Faults::default(),
        })
    }

    fn send(&mut self, mut message: Message, verdict: Verdict) -> io::Result<()> {
        message.set_verdict(verdict);
        self.queue.verdict(message)
    }

    /// Accepts a packet, with a mark and other bytes if they are given.
    fn pass(
        &mut self,
        mut message: Message,
        mark: Option<u32>,
        bytes: Option<&[u8]>,
    ) -> io::Result<()> {
        if let Some(mark) = mark {
            message.set_nfmark(mark);
        }
        if let Some(bytes) = bytes {
            message.set_payload(bytes);
        }
        self.send(message, Verdict::Accept)
    }
}

fn neighbour(message: &Message) -> Option<Neighbour> {
    let mac = message.get_hw_addr()?.try_into().ok()?;
    let device = message.get_physindev();
    (device != 0).then_some(Neighbour { device, mac })
}

/// Closes the socket in child processes; the crate does not request that. A child that inherited
/// it, such as the guardian, would keep the queue bound when raftq is dead, and packets would wait
/// there for ever.
#[expect(unsafe_code, reason = "the crate does not lend its descriptor")]
fn close_on_exec(fd: RawFd) -> io::Result<()> {
    // SAFETY: the descriptor was just found open, and the queue that owns it lives.
    let fd = unsafe { BorrowedFd::borrow_raw(fd) };
    nix::fcntl::fcntl(fd, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    Ok(())
}

/// The netfilter netlink sockets of this process. The crate does not return its descriptor, and
/// without it there is nothing to poll.
fn netfilter_sockets() -> io::Result<BTreeSet<RawFd>> {
    let mut found = BTreeSet::new();
    for entry in std::fs::read_dir("/proc/self/fd")? {
        let Some(fd) = entry?.file_name().to_str().and_then(|s| s.parse().ok()) else { continue };
        if socket_option(fd, libc::SO_DOMAIN) == Some(libc::AF_NETLINK)
            && socket_option(fd, libc::SO_PROTOCOL) == Some(libc::NETLINK_NETFILTER)
        {
            found.insert(fd);
        }
    }
    Ok(found)
}

/// Enlarges the receive buffer. The crate keeps the default, which overflows at 256 small packets.
#[expect(unsafe_code, reason = "the crate owns the descriptor and does not lend it")]
fn give_room(fd: RawFd) -> io::Result<()> {
    // SAFETY: the caller holds the crate's queue, which keeps this descriptor open.
    let fd = unsafe { BorrowedFd::borrow_raw(fd) };
    crate::net::netlink::enlarge_receive_buffer(&fd, super::nfqueue::RECEIVE_BUFFER)
}

#[expect(unsafe_code, reason = "nix does not read SO_DOMAIN and SO_PROTOCOL")]
fn socket_option(fd: RawFd, option: i32) -> Option<i32> {
    let mut value = 0i32;
    let mut len = std::mem::size_of::<i32>() as u32;
    // SAFETY: value and len live on this stack frame and len is value's size; a bad descriptor
    // returns an error.
    let result = unsafe {
        libc::getsockopt(fd, libc::SOL_SOCKET, option, (&raw mut value).cast(), &raw mut len)
    };
    (result == 0).then_some(value)
}

impl PacketQueue for NfqCrateQueue {
    #[expect(unsafe_code, reason = "the crate owns the descriptor and does not lend it")]
    fn fd(&self) -> BorrowedFd<'_> {
        // SAFETY: self.queue keeps this descriptor open as long as self lives.
        unsafe { BorrowedFd::borrow_raw(self.fd) }
    }

    fn fetch(&mut self) -> io::Result<usize> {
        // Refused verdicts arrive among packets.
        let mut refused = 0;
        while self.fetched.len() + refused < BATCH {
            match self.queue.recv() {
                Ok(message) => self.fetched.push(message),
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => break,
                Err(e) if e.raw_os_error() == Some(libc::ENOENT) => refused += 1,
                Err(e) => return Err(e),
            }
        }
        self.faults.refused += refused as u64;
        Ok(self.fetched.len() + refused)
    }

    fn process(&mut self, handler: &mut impl PacketHandler) -> io::Result<()> {
        for message in std::mem::take(&mut self.fetched) {
            let packet = Packet {
                id: message.get_packet_id(),
                bytes: message.get_payload(),
                len: message.get_original_len() as u32,
                gso: message.is_seg_offloaded(),
                mark: message.get_nfmark(),
                from: if self.neighbours { neighbour(&message) } else { None },
            };
            match handler.on_packet(&packet) {
                PacketVerdict::Accept | PacketVerdict::Segment => self.pass(message, None, None)?,
                PacketVerdict::Mark(mark) => self.pass(message, Some(mark), None)?,
                PacketVerdict::Replace(bytes, mark) if bytes.len() <= REPLACE_MAX => {
                    let bytes = bytes.to_vec();
                    self.pass(message, mark, Some(&bytes))?;
                }
                PacketVerdict::Drop | PacketVerdict::Replace(..) => {
                    self.send(message, Verdict::Drop)?;
                }
                PacketVerdict::Keep => {
                    self.kept.insert(message.get_packet_id(), message);
                }
            }
        }
        Ok(())
    }

    fn answer(&mut self, id: u32, answer: LateVerdict<'_>) -> io::Result<()> {
        if matches!(answer, LateVerdict::Replace(bytes, _) if bytes.len() > REPLACE_MAX) {
            return Err(super::too_long());
        }
        let Some(message) = self.kept.remove(&id) else {
            self.faults.refused += 1;
            return Ok(());
        };
        match answer {
            LateVerdict::Accept | LateVerdict::Segment => self.pass(message, None, None),
            LateVerdict::Mark(mark) => self.pass(message, Some(mark), None),
            LateVerdict::Drop => self.send(message, Verdict::Drop),
            LateVerdict::Replace(bytes, mark) => self.pass(message, mark, Some(bytes)),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn has_unsent(&self) -> bool {
        false
    }

    fn report_neighbours(&mut self, wanted: bool) {
        self.neighbours = wanted;
    }

    fn faults(&self) -> Faults {
        self.faults
    }
}
