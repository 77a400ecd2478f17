//! The queues of the verdict loop, and the order in which the kernel receives their answers.
//!
//! A lane is the pair of queues through which the packets of some nodes come: a first queue, and a
//! second one for packets that have to be single segments. Packets of one flow come through both,
//! so the kernel has to receive the answers of a lane in the order in which they were given.
//! Therefore, getting one queue of a lane flushes the answers of the other. Queues are numbered as
//! in tokens: all first queues, then the second ones in the same order.

use raftq_common::number::to_u16;
use raftq_kernel::queue::PacketQueue;
use std::io;

/// The queues of one network stack.
#[derive(Debug)]
pub struct Lane<Q> {
    /// The queue to which the firewall rule sends packets.
    pub queue: Q,
    /// The queue to which packets return whole, in wire segments. All lanes have one, or none.
    pub second: Option<Q>,
    /// MTU of its device, bytes: sets the segment size of GSO packets.
    pub mtu: u32,
}

/// What is needed to know about a queue to judge its packets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Info {
    /// The queue's number in tokens.
    pub(crate) queue: u16,
    /// The number of the lane, and so of the network stack.
    pub(crate) stack: u16,
    pub(crate) mtu: u32,
    pub(crate) has_second: bool,
}

/// All lanes of a loop.
#[derive(Debug)]
pub(crate) struct Lanes<Q>(Vec<Lane<Q>>);

impl<Q: PacketQueue> Lanes<Q> {
    pub(crate) fn new(lanes: Vec<Lane<Q>>) -> Self {
        Self(lanes)
    }

    /// Number of lanes, and so of first queues.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn have_seconds(&self) -> bool {
        self.0.iter().all(|lane| lane.second.is_some())
    }

    /// All queues in the order of their numbers.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &Q> {
        let firsts = self.0.iter().map(|lane| &lane.queue);
        firsts.chain(self.0.iter().filter_map(|lane| lane.second.as_ref()))
    }

    pub(crate) fn info(&self, queue: usize) -> Info {
        let stack = queue % self.0.len();
        let Lane { mtu, second, .. } = &self.0[stack];
        let has_second = second.is_some();
        Info { queue: to_u16(queue), stack: to_u16(stack), mtu: *mtu, has_second }
    }

    /// Returns a queue that is about to get answers, after flushing the other one of its lane.
    #[inline]
    pub(crate) fn queue(&mut self, queue: usize) -> io::Result<&mut Q> {
        let lanes = self.0.len();
        let lane = &mut self.0[queue % lanes];
        if queue < lanes {
            if let Some(second) = &mut lane.second {
                second.flush()?;
            }
            return Ok(&mut lane.queue);
        }
        lane.queue.flush()?;
        lane.second.as_mut().ok_or_else(|| io::Error::other("a lane without a second queue"))
    }

    /// Hands all answers to the kernel.
    #[inline]
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        for lane in &mut self.0 {
            lane.queue.flush()?;
            if let Some(second) = &mut lane.second {
                second.flush()?;
            }
        }
        Ok(())
    }

    /// Sets whether packets of first queues report which device they came from.
    pub(crate) fn report_neighbours(&mut self, wanted: bool) {
        for lane in &mut self.0 {
            lane.queue.report_neighbours(wanted);
        }
    }

    /// Whether there are answers that the kernel had no memory to take.
    #[inline]
    pub(crate) fn have_unsent(&self) -> bool {
        self.queues().any(Q::has_unsent)
    }
}
