//! Channels between the verdict loop and other threads, which never make the loop wait.
//!
//! The channels are bounded and both ends only use `try_` operations: while no thread is blocked on
//! them, these take no lock. A flag, checked once per batch, shows that there is something to read.
//! The sender that raises it also writes to an eventfd, which wakes the receiver: 20,000 letters in
//! a row cost one system call.

use super::monitor::MessageReader;
use crossbeam_channel::{Receiver, Sender, TrySendError, bounded};
use nix::sys::eventfd::{EfdFlags, EventFd};
use raftq_common::time::Nanos;
use raftq_core::engine::identity::Identity;
use raftq_core::engine::{
    Edge, Prepared, Question, Reached, SeenTransition, Silenced, SocketOwner,
};
use raftq_core::observe::Leaders;
use raftq_core::packet::{Endpoint, NodeId};
use raftq_core::rules::table::Event;
use raftq_core::rules::table::NodeBits;
use raftq_kernel::net::translations::Translations;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Connections that were looked up.
#[derive(Clone, Debug, Default)]
pub struct KnownConnections {
    /// When the search for them began.
    pub at: Nanos,
    /// `(dialling end, peer end, who dialled)` of each.
    pub all: Vec<(Endpoint, Endpoint, SocketOwner)>,
}

/// A node has left its addresses, or has new ones.
#[derive(Clone, Debug)]
pub struct Relocation {
    /// The addresses of all nodes from now on.
    pub identity: Identity,
    /// The addresses that stand for them.
    pub translations: Translations,
    /// The index of the node's site, if it is on this host.
    pub site: Option<usize>,
    /// Its endpoints; none while it is absent.
    pub endpoints: Vec<Endpoint>,
}

/// Orders to the loop.
#[derive(Debug)]
pub enum Order {
    /// Start the rules' clock now, or continue it from the given start. The list contains the
    /// connections that are known already.
    Start(KnownConnections, Option<Nanos>),
    /// The rules' clock has started at this time, by a better estimate of another host's clock.
    CorrectStart(Nanos),
    /// Look up again who opened each connection on a shared network stack: packets have passed
    /// unseen, so others may use the same ports now.
    ForgetDiallers,
    /// Who opened these connections, unless that is known already.
    Know(KnownConnections),
    /// Put a table into force.
    Adopt(Box<Prepared>),
    /// Recognize a node by other addresses.
    Relocate(Box<Relocation>),
    /// The answer to a question about which node holds a socket.
    Answered(Question, SocketOwner),
    /// Read Raft messages from now on. This is what is known about leaders.
    Listen(Box<(MessageReader, Leaders)>),
    /// For other hosts: queue all links until this time of the rules' clock, because a rule is
    /// about to be bound to some.
    QueueAll(Nanos),
    /// All nodes have lost their data, so terms may begin again.
    AllWiped,
    /// Another host has observed this change.
    Hear(SeenTransition),
    /// A client has called this node, or was answered.
    Called(Event, NodeId),
    /// Let nothing to or from these nodes pass, for the fault with this index. If the last field is
    /// true, also drop the packets that are held for them.
    Silence(u16, NodeBits, bool),
    /// The fault with this index no longer needs the silence of this node.
    EndSilence(u16, NodeId),
    /// Release everything and accept until [`Order::Start`], but go on reading messages.
    Observe,
    /// For other hosts: start the rules' clock so long after they began to observe.
    StartAfter(Nanos),
    /// Release everything and accept from now on.
    Drain,
    /// End, once the queues are empty.
    Stop,
}

/// Reports from the loop to the main thread.
#[derive(Debug)]
pub enum Report {
    /// The clock started.
    Started(Nanos),
    /// The table is in force since this time, with these of its rules active. The former table is
    /// returned so that the main thread frees it.
    Adopted(Nanos, Vec<u16>, Box<Prepared>),
    /// A rule started or ended.
    Edge(Edge),
    /// Nodes were silenced, by a packet or by an order: the fault can now be applied to them.
    Silenced(Silenced),
    /// The silence of a node for this fault ended at this time of the rules' clock.
    SilenceOver(u16, NodeId, Nanos),
    /// A message showed that something changed: a term, an election, a leader.
    Transition(SeenTransition),
    /// A packet that a step waits for has come.
    Reached(Reached),
    /// Everything held is released.
    Drained(Nanos),
    /// Another host warns of this.
    Warned(String),
    /// Packets may pass the rules unseen, for this reason.
    Unseen(String),
    /// Another host was lost. It was last heard of at this time.
    Lost(Nanos, String),
    /// A node on another host has these addresses now; none while it is absent.
    Moved(NodeId, Vec<IpAddr>),
    /// What else is known of a rule, by its index.
    Noted(Nanos, u16, String),
}

/// An eventfd that one thread rings and another polls.
#[derive(Clone, Debug)]
pub struct Waker(Arc<EventFd>);

impl Waker {
    /// Creates a silent bell.
    pub fn new() -> io::Result<Self> {
        let flags = EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK;
        Ok(Self(Arc::new(EventFd::from_value_and_flags(0, flags)?)))
    }

    /// Makes the other side's poll return. Fails only if the bell was rung 2^64 times without being
    /// silenced.
    pub fn ring(&self) {
        let _ = self.0.write(1);
    }

    /// Silences the bell.
    pub fn hush(&self) {
        let _ = self.0.read();
    }
}

impl AsFd for Waker {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The sending end of a bounded channel with a bell.
#[derive(Debug)]
pub struct Post<T> {
    sender: Sender<T>,
    bell: Waker,
    flag: Arc<AtomicBool>,
}

impl<T> Clone for Post<T> {
    fn clone(&self) -> Self {
        Self { sender: self.sender.clone(), bell: self.bell.clone(), flag: Arc::clone(&self.flag) }
    }
}

/// The receiving end of a [`Post`].
#[derive(Debug)]
pub struct Inbox<T> {
    receiver: Receiver<T>,
    /// Rings when something was posted.
    pub bell: Waker,
    flag: Arc<AtomicBool>,
}

/// A channel for at most `capacity` letters.
pub fn post<T>(capacity: usize) -> io::Result<(Post<T>, Inbox<T>)> {
    let (sender, receiver) = bounded(capacity);
    let bell = Waker::new()?;
    let flag = Arc::new(AtomicBool::new(false));
    let outer = Post { sender, bell: bell.clone(), flag: Arc::clone(&flag) };
    Ok((outer, Inbox { receiver, bell, flag }))
}

impl<T> Post<T> {
    /// Posts a letter, or returns it if the channel is full or the inbox is gone.
    pub fn send(&self, letter: T) -> Result<(), T> {
        match self.sender.try_send(letter) {
            Ok(()) => {
                // This swap publishes the letter to the receiver, which lowers the flag.
                if !self.flag.swap(true, Ordering::AcqRel) {
                    self.bell.ring();
                }
                Ok(())
            }
            Err(TrySendError::Full(letter) | TrySendError::Disconnected(letter)) => Err(letter),
        }
    }
}

impl<T> Inbox<T> {
    /// Whether there may be a letter. Costs one atomic load.
    #[inline]
    #[must_use]
    pub fn may_have(&self) -> bool {
        self.flag.load(Ordering::Acquire)
    }

    /// Silences the bell and lowers the flag, in this order: every later post rings again. Call it
    /// before reading.
    pub fn open(&self) {
        self.bell.hush();
        self.flag.swap(false, Ordering::AcqRel);
    }

    /// The next letter, if there is one.
    #[must_use]
    pub fn take(&self) -> Option<T> {
        self.receiver.try_recv().ok()
    }

    /// Whether all senders are gone.
    #[must_use]
    pub fn is_abandoned(&self) -> bool {
        Arc::strong_count(&self.flag) == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bell_rings_once_for_all_letters_until_the_box_is_opened() {
        let (post, inbox) = post(100).expect("a bell");
        let rung = || inbox.bell.0.read().ok();
        for round in 0..3 {
            (0..10).for_each(|letter| post.send(letter).expect("there is room"));
            assert!(inbox.may_have());
            assert_eq!(rung(), Some(1), "round {round}");
            inbox.open();
            assert_eq!(std::iter::from_fn(|| inbox.take()).count(), 10);
            assert_eq!((inbox.may_have(), rung()), (false, None));
        }
    }

    #[test]
    fn no_message_waits_unread_while_others_are_posted_and_read() {
        const LETTERS: u32 = 200_000;
        let (post, inbox) = post(1_024).expect("a bell");
        let mut poller = raftq_kernel::poll::Poller::new().expect("polling works");
        poller.add(inbox.bell.as_fd()).expect("polling works");
        let writer = std::thread::spawn(move || {
            for mut letter in 0..LETTERS {
                while let Err(back) = post.send(letter) {
                    letter = back;
                    std::thread::yield_now();
                }
            }
            post
        });
        let mut next = 0;
        while next < LETTERS {
            let rung = poller.wait(Nanos::from_secs(10)).expect("polling works");
            assert!(rung > 0, "letter {next} waits and the bell is silent");
            inbox.open();
            while let Some(letter) = inbox.take() {
                assert_eq!(letter, next);
                next += 1;
            }
        }
        drop(writer.join().expect("it ends"));
    }
}
