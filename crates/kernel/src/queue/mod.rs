//! A kernel packet queue as the verdict loop sees it; there are two implementations.
//! `queue/movable.rs` follows nodes that restart in another network namespace.

pub mod losses;
pub mod movable;
pub(crate) mod nfnetlink;
pub mod nfq_crate;
pub mod nfqueue;
pub(crate) mod packet_memory;
pub(crate) mod verdict_batch;

use std::io;
use std::os::fd::BorrowedFd;

/// How a queue is opened.
#[derive(Clone, Copy, Debug)]
pub struct QueueOptions {
    /// Its number, as in the iptables rule.
    pub number: u16,
    /// Bytes copied of each packet.
    pub copy: u32,
    /// Packets the kernel holds at most; the kernel never holds more than 65,536.
    pub max_len: u32,
    /// Whether GSO packets arrive whole (fast) or cut into wire segments.
    pub gso: bool,
    /// The queue that [`PacketVerdict::Segment`] sends packets to; without one they are accepted.
    pub second: Option<u16>,
}

/// Enough bytes for the headers of any packet.
const HEADERS: u32 = 128;

/// The most that the kernel copies of a packet: an attribute's length has 16 bits, its header
/// included.
const WHOLE: u32 = u16::MAX as u32 - 4;

impl QueueOptions {
    /// The usual options for one queue: only headers are copied, which is fast.
    #[must_use]
    pub fn new(number: u16, gso: bool) -> Self {
        Self { number, copy: HEADERS, max_len: 65_536, gso, second: None }
    }

    /// Options for a second queue, which receives single segments and copies them whole. It is its
    /// own second queue: a packet that was kept can be queued there again, after all others.
    #[must_use]
    pub fn of_segments(number: u16) -> Self {
        Self::new(number, false).whole(true).before(Some(number))
    }

    /// The same options, with a second queue.
    #[must_use]
    pub fn before(self, second: Option<u16>) -> Self {
        Self { second, ..self }
    }

    /// The same options; `whole` copies packets whole, as far as the kernel can, to read their
    /// data.
    #[must_use]
    pub fn whole(self, whole: bool) -> Self {
        Self { copy: if whole { WHOLE } else { HEADERS }, ..self }
    }
}

/// A packet that was read from a queue.
#[derive(Clone, Copy, Debug)]
pub struct Packet<'a> {
    /// The kernel's id, which the verdict refers to.
    pub id: u32,
    /// The first bytes, from the IP header on.
    pub bytes: &'a [u8],
    /// Length of the whole packet.
    pub len: u32,
    /// Whether it contains several wire segments.
    pub gso: bool,
    /// Its mark.
    pub mark: u32,
    /// The device that sent it over a bridge, if that was requested
    /// ([`PacketQueue::report_neighbours`]) and the kernel reports it.
    pub from: Option<Neighbour>,
}

/// A device at the other end of a port of a bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Neighbour {
    /// Index of the port.
    pub device: u32,
    /// Address of the device behind it.
    pub mac: [u8; 6],
}

/// The immediate verdict on a packet. If it has a mark, the packet keeps that mark for the rest of
/// its way through the kernel.
#[derive(Clone, Copy, Debug)]
pub enum PacketVerdict<'a> {
    /// Accepts the packet.
    Accept,
    /// Accepts it with this mark.
    Mark(u32),
    /// Drops it.
    Drop,
    /// Replaces it by these bytes: a whole packet with correct checksums, of at most
    /// [`REPLACE_MAX`] bytes; drops it if they are more.
    Replace(&'a [u8], Option<u32>),
    /// Sends it to the second queue, where it arrives whole and cut into wire segments. Accepts it
    /// if there is no such queue, or no process reads it.
    Segment,
    /// Keeps it in the kernel until [`PacketQueue::answer`].
    Keep,
}

/// The later verdict on a packet that was kept; marks as in [`PacketVerdict`].
#[derive(Clone, Copy, Debug)]
pub enum LateVerdict<'a> {
    /// Accepts the packet.
    Accept,
    /// Accepts it with this mark.
    Mark(u32),
    /// Drops it.
    Drop,
    /// Replaces it by these bytes: a whole packet with correct checksums, of at most
    /// [`REPLACE_MAX`] bytes.
    Replace(&'a [u8], Option<u32>),
    /// Sends it to the second queue, like [`PacketVerdict::Segment`].
    Segment,
}

impl PacketVerdict<'_> {
    /// Accepts the packet, with a mark if there is one.
    #[must_use]
    pub fn accept(mark: Option<u32>) -> Self {
        mark.map_or(Self::Accept, Self::Mark)
    }
}

impl LateVerdict<'_> {
    /// Accepts the packet, with a mark if there is one.
    #[must_use]
    pub fn accept(mark: Option<u32>) -> Self {
        mark.map_or(Self::Accept, Self::Mark)
    }
}

/// The most bytes a packet may be replaced by: a netlink attribute holds no more.
pub const REPLACE_MAX: usize = u16::MAX as usize - 4;

/// The error of [`PacketQueue::answer`] for a longer replacement; the packet stays kept.
pub(super) fn too_long() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, "a packet of that length cannot be handed back")
}

/// Errors that a queue has counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    /// Verdicts that the kernel refused, mostly because the packet was gone.
    pub refused: u64,
    /// Messages that could not be parsed.
    pub garbled: u64,
}

/// Gives the verdict on each packet, and lends the bytes that replace it.
pub trait PacketHandler {
    /// The verdict on a packet; packets come in the order in which they were queued.
    fn on_packet<'a>(&'a mut self, packet: &'a Packet<'_>) -> PacketVerdict<'a>;
}

/// A closure that decides on packets, and lends no bytes.
struct Each<F>(F);

impl<F: FnMut(&Packet<'_>) -> PacketVerdict<'static>> PacketHandler for Each<F> {
    #[inline]
    fn on_packet<'a>(&'a mut self, packet: &'a Packet<'_>) -> PacketVerdict<'a> {
        (self.0)(packet)
    }
}

/// A kernel packet queue.
pub trait PacketQueue {
    /// Readable when packets wait.
    fn fd(&self) -> BorrowedFd<'_>;

    /// Reads up to a batch of waiting packets, to be judged next. If a batch is not judged yet, it
    /// stays and none is read. Returns the size of the batch, 0 if no packet waits. Never blocks.
    /// A time that is read after this is later than the arrival of all of them.
    fn fetch(&mut self) -> io::Result<usize>;

    /// Answers each packet of the batch with the verdict of `handler`.
    fn process(&mut self, handler: &mut impl PacketHandler) -> io::Result<()>;

    /// Fetches a batch and answers it; returns how many there were.
    fn receive_with(&mut self, handler: &mut impl PacketHandler) -> io::Result<usize> {
        let got = self.fetch()?;
        self.process(handler)?;
        Ok(got)
    }

    /// The same with a closure.
    fn receive(
        &mut self,
        each: impl FnMut(&Packet<'_>) -> PacketVerdict<'static>,
    ) -> io::Result<usize> {
        self.receive_with(&mut Each(each))
    }

    /// Answers a packet that was kept; to be called once for each. If the packet is gone by now
    /// (its device went down), that is counted and is no error.
    fn answer(&mut self, id: u32, answer: LateVerdict<'_>) -> io::Result<()>;

    /// Sends all verdicts to the kernel, which applies them before this returns: packets for a
    /// second queue are in it then.
    fn flush(&mut self) -> io::Result<()>;

    /// Whether the kernel does not have all verdicts yet, for example because it had no memory for
    /// them.
    fn has_unsent(&self) -> bool;

    /// Sets whether packets report the device that they came from ([`Packet::from`]).
    fn report_neighbours(&mut self, wanted: bool);

    /// The errors so far.
    fn faults(&self) -> Faults;
}
