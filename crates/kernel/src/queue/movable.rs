//! A queue that can be replaced by another while the verdict loop reads it, for nodes that restart
//! in another network namespace.
//!
//! The loop polls an epoll set. The new queue is added to that set, and the next fetch switches to
//! it. Every packet that was kept must be answered by then, because packet ids start again. A queue
//! that never moves has no extra cost.

use super::{Faults, LateVerdict, PacketHandler, PacketQueue};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The queue as the loop sees it.
#[derive(Debug)]
pub struct Movable<Q> {
    queue: Q,
    /// Where the next queue is put; `None` if the nodes never move.
    place: Option<Arc<Place<Q>>>,
    neighbours: bool,
    /// The garbled messages of the queues before this one. Their refused verdicts do not count:
    /// the kernel dropped those packets with the device of the old namespace.
    garbled: u64,
}

/// The place of a queue, shared with the thread that opens the next one.
#[derive(Debug)]
pub struct Place<Q> {
    epoll: Epoll,
    has_next: AtomicBool,
    next: Mutex<Option<Q>>,
}

impl<Q: PacketQueue> Place<Q> {
    /// Adds the next queue; the next fetch closes the former one.
    pub fn put(&self, queue: Q) -> io::Result<()> {
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        self.epoll.add(queue.fd(), EpollEvent::new(EpollFlags::EPOLLIN, 0))?;
        *next = Some(queue);
        self.has_next.store(true, Ordering::Release);
        Ok(())
    }

    fn take(&self) -> Option<Q> {
        if !self.has_next.load(Ordering::Acquire) {
            return None;
        }
        self.has_next.store(false, Ordering::Release);
        self.next.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

impl<Q: PacketQueue> Movable<Q> {
    /// A queue that stays where it is.
    pub fn fixed(queue: Q) -> Self {
        Self { queue, place: None, neighbours: false, garbled: 0 }
    }

    /// A queue that may move, and its place.
    pub fn new(queue: Q) -> io::Result<(Self, Arc<Place<Q>>)> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        epoll.add(queue.fd(), EpollEvent::new(EpollFlags::EPOLLIN, 0))?;
        let place = Place { epoll, has_next: AtomicBool::new(false), next: Mutex::new(None) };
        let place = Arc::new(place);
        Ok((Self { place: Some(Arc::clone(&place)), ..Self::fixed(queue) }, place))
    }
}

impl<Q: PacketQueue> PacketQueue for Movable<Q> {
    fn fd(&self) -> BorrowedFd<'_> {
        self.place.as_ref().map_or_else(|| self.queue.fd(), |place| place.epoll.0.as_fd())
    }

    fn fetch(&mut self) -> io::Result<usize> {
        if let Some(next) = self.place.as_ref().and_then(|place| place.take()) {
            self.garbled = self.faults().garbled;
            self.queue = next;
            self.queue.report_neighbours(self.neighbours);
        }
        self.queue.fetch()
    }

    fn process(&mut self, handler: &mut impl PacketHandler) -> io::Result<()> {
        self.queue.process(handler)
    }

    fn answer(&mut self, id: u32, answer: LateVerdict<'_>) -> io::Result<()> {
        self.queue.answer(id, answer)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.queue.flush()
    }

    fn has_unsent(&self) -> bool {
        self.queue.has_unsent()
    }

    fn report_neighbours(&mut self, wanted: bool) {
        self.neighbours = wanted;
        self.queue.report_neighbours(wanted);
    }

    fn faults(&self) -> Faults {
        let now = self.queue.faults();
        Faults { garbled: self.garbled + now.garbled, ..now }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::poll::Poller;
    use crate::queue::{Packet, PacketVerdict};
    use raftq_core::time::Nanos;
    use std::os::unix::net::UnixDatagram;

    /// A queue of datagrams, one packet each, with their first byte as id.
    struct Datagrams(Arc<UnixDatagram>, Vec<u8>);

    impl PacketQueue for Datagrams {
        fn fd(&self) -> BorrowedFd<'_> {
            self.0.as_fd()
        }

        fn fetch(&mut self) -> io::Result<usize> {
            let mut byte = [0];
            while self.0.recv(&mut byte).is_ok() {
                self.1.push(byte[0]);
            }
            Ok(self.1.len())
        }

        fn process(&mut self, handler: &mut impl PacketHandler) -> io::Result<()> {
            for id in self.1.drain(..) {
                let id = u32::from(id);
                let packet = Packet { id, bytes: &[], len: 0, gso: false, mark: 0, from: None };
                handler.on_packet(&packet);
            }
            Ok(())
        }

        fn answer(&mut self, _id: u32, _answer: LateVerdict<'_>) -> io::Result<()> {
            Ok(())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }

        fn has_unsent(&self) -> bool {
            false
        }

        fn report_neighbours(&mut self, _wanted: bool) {}

        fn faults(&self) -> Faults {
            Faults { refused: 1, garbled: 1 }
        }
    }

    fn pair() -> (UnixDatagram, Datagrams) {
        let (ours, other) = UnixDatagram::pair().expect("a pair");
        other.set_nonblocking(true).expect("it can");
        (ours, Datagrams(Arc::new(other), Vec::new()))
    }

    #[test]
    fn a_queue_replaces_another_and_its_waiters_continue() {
        let (first, queue) = pair();
        // A send would not show that it is closed: the child of another test may have a copy.
        let former = Arc::downgrade(&queue.0);
        let (mut queue, place) = Movable::new(queue).expect("a place");
        let mut poller = Poller::new().expect("polling works");
        let index = poller.add(queue.fd()).expect("polling works");
        let mut wait_and_read = || {
            poller.wait(Nanos::from_millis(100)).expect("polling works");
            let mut ids = Vec::new();
            if poller.is_ready(index) {
                let got = queue.receive(|packet| {
                    ids.push(packet.id);
                    PacketVerdict::Accept
                });
                got.expect("it can be read");
            }
            ids
        };
        first.send(&[1]).expect("sent");
        assert_eq!(wait_and_read(), [1]);
        let (second, next) = pair();
        place.put(next).expect("it is taken");
        assert_eq!(wait_and_read(), [0; 0]);
        second.send(&[2]).expect("sent");
        assert_eq!(wait_and_read(), [2]);
        assert!(former.upgrade().is_none(), "the former one is gone");
        second.send(&[4]).expect("sent");
        assert_eq!(wait_and_read(), [4]);
        assert_eq!((queue.faults().refused, queue.faults().garbled), (1, 2));
    }
}
