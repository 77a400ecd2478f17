//! Passes the operations of clients on to the main thread, for rules that follow them.

use raftq_core::packet::NodeId;
use raftq_core::rules::table::Event;
use raftq_datapath::mailbox::{self, Inbox, Post};
use raftq_harness::clients::{Sessions, layered};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Further events are dropped: a rule needs only the first.
const WAITING_MAX: usize = 8;

/// The events of clients.
pub struct Calls {
    post: Post<(Event, NodeId)>,
    inbox: Inbox<(Event, NodeId)>,
    /// A bit for each event that a rule waits for. Others cost nothing.
    wanted: Arc<AtomicU32>,
}

impl Calls {
    pub(crate) fn new() -> io::Result<Self> {
        let (post, inbox) = mailbox::post(WAITING_MAX)?;
        Ok(Self { post, inbox, wanted: Arc::default() })
    }

    /// The same sessions, which report their operations.
    pub fn observe(&self, sessions: &Sessions) -> Sessions {
        let (post, wanted) = (self.post.clone(), Arc::clone(&self.wanted));
        layered(sessions, move |node, request, call| {
            let report = |read, write| {
                let event = if request.only_reads() { read } else { write };
                report(&post, &wanted, event, NodeId::at(node));
            };
            report(Event::ReadCalled, Event::WriteCalled);
            call(request).inspect(|_| report(Event::ReadAnswered, Event::WriteAnswered))
        })
    }

    /// Reports an event of a simulated client, if a rule waits for it.
    pub fn report(&self, event: Event, node: NodeId) {
        report(&self.post, &self.wanted, event, node);
    }

    /// Becomes readable when there are events.
    #[must_use]
    pub fn bell(&self) -> BorrowedFd<'_> {
        self.inbox.bell.as_fd()
    }

    /// Takes the first event of each kind, and sets which are reported from now on.
    pub fn take(&self, wanted: impl Iterator<Item = Event>) -> Vec<(Event, NodeId)> {
        let wanted = wanted.fold(0, |bits, event| bits | 1 << event as u32);
        self.wanted.store(wanted, Ordering::Relaxed);
        self.inbox.open();
        let mut all: Vec<_> = std::iter::from_fn(|| self.inbox.take()).collect();
        all.retain(|(event, _)| wanted & 1 << *event as u32 != 0);
        all.sort_by_key(|(event, _)| *event as u32);
        all.dedup_by_key(|(event, _)| *event);
        all
    }
}

fn report(post: &Post<(Event, NodeId)>, wanted: &AtomicU32, event: Event, node: NodeId) {
    if wanted.load(Ordering::Relaxed) & 1 << event as u32 != 0 {
        let _ = post.send((event, node));
    }
}
