//! The verdict loop's end: reads each packet once, and puts its messages into the ring.

use super::TimeOrigin;
use super::deliveries::{Deliveries, Direction};
use super::ring::{self, Note};
use crate::decoder_program;
use crossbeam_channel::{Sender, bounded};
use raftq_common::time::Nanos;
use raftq_core::packet::{LinkId, NodeId, PacketView};
use raftq_core::rules::Table;
use raftq_core::wire::recent::KeptEntry;
use raftq_core::wire::{Balance, Coverage, Entry, Listener, Message, Protocol, Reader};
use std::sync::Arc;

/// How often late secrets of TLS are looked for, and for how long after a connection's last packet.
const SECRETS_EVERY: Nanos = Nanos::from_millis(10);
const SECRETS_FOR: Nanos = Nanos::from_secs(3);

/// How often the watcher hears up to when all messages were read.
const CONFIRM_EVERY: Nanos = Nanos::from_millis(250);

/// What happens to a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Passage {
    /// It goes on as it is.
    Passes,
    /// It is held or dropped.
    Withheld,
    /// Its receiver gets other bytes.
    Changed,
}

/// The verdict loop's end.
#[derive(Debug)]
pub struct MessageReader {
    listener: Listener,
    program: decoder_program::Running,
    nodes: usize,
    ring: ring::Writer,
    /// For copies of an entry that differ. It has room for all that are found.
    pairs: Sender<[KeptEntry; 2]>,
    /// When late secrets were last looked for.
    caught_up: Nanos,
    /// When the watcher last heard what was read.
    confirmed: Nanos,
    /// When a message was last late, changed or misread, and how many were misread until then.
    uncertain: (Nanos, u64),
    deliveries: Deliveries,
    /// Whether the last packet has data.
    has_data: bool,
    end: Sender<(Balance, Coverage)>,
    origin: Arc<TimeOrigin>,
}

impl MessageReader {
    /// An end that only returns messages. Another one reads them for the watcher.
    #[must_use]
    pub fn alone(table: &Table, protocol: Protocol) -> Self {
        Self {
            listener: listener(table, protocol),
            program: decoder_program::Running::default(),
            nodes: table.nodes.len(),
            ring: ring::Writer { notes: bounded(1).0, missed: 0 },
            pairs: bounded(1).0,
            caught_up: Nanos::ZERO,
            confirmed: Nanos::ZERO,
            uncertain: (Nanos::ZERO, 0),
            deliveries: Deliveries::new(),
            has_data: false,
            end: bounded(1).0,
            origin: Arc::default(),
        }
    }

    /// The same, for a watcher.
    pub(super) fn connected(
        self,
        notes: Sender<Note>,
        pairs: Sender<[KeptEntry; 2]>,
        end: Sender<(Balance, Coverage)>,
        origin: Arc<TimeOrigin>,
    ) -> Self {
        Self { ring: ring::Writer { notes, missed: 0 }, pairs, end, origin, ..self }
    }

    /// Starts the decoder program, if the protocol has one. No packet may wait for this reader.
    pub fn start_program(&mut self, table: &Table) -> Result<(), raftq_common::Error> {
        if let Some(protocol) = table.protocol.filter(|it| it.quirks.has_program) {
            let (protocol, program) = decoder_program::start(protocol, true)?;
            (self.listener, self.program) = (listener(table, protocol), program);
        }
        Ok(())
    }

    /// Sets the start of the rules' clock.
    pub fn start(&self, at: Nanos) {
        self.origin.start_rules(at);
    }

    /// Records that messages may be missing before those of the packets up to this time.
    pub fn doubt_until(&mut self, until: Nanos) {
        self.uncertain.0 = self.uncertain.0.max(until);
    }

    /// Reads a packet. Returns the messages that it completes, and their entries.
    #[inline]
    pub fn listen(
        &mut self,
        now: Nanos,
        view: &PacketView,
        bytes: &[u8],
    ) -> (&[Message], &[Entry]) {
        self.has_data = view.payload_len() > 0;
        self.listener.listen(now, view, bytes)
    }

    /// Reads a packet whose messages another host reports. They explain what comes back.
    pub fn read_outgoing(&mut self, now: Nanos, view: &PacketView, bytes: &[u8]) {
        self.listener.listen(now, view, bytes);
        self.listener.reader().exclude();
        self.listener.take_missed();
        self.listener.forget();
    }

    /// Sends the messages of the last packet to the watcher, now that their link is known. Never
    /// waits.
    #[inline]
    pub fn pass_on(&mut self, now: Nanos, link: Option<LinkId>, passage: Passage) {
        let is_withheld = passage == Passage::Withheld && self.withhold(now, link);
        if passage != Passage::Withheld && self.has_data && !self.deliveries.is_empty() {
            let last = self.listener.reader().last_direction();
            self.deliver(now, |direction, _| Some(direction) == last);
        }
        if passage == Passage::Changed {
            self.doubt_until(now);
        }
        let link = link.map(|link| <[NodeId; 2]>::from(link.ends(self.nodes)));
        if let Some([from, to]) = link {
            self.listener.reader().attribute(from, to);
        }
        self.ring.send_fit(self.listener.reader().fit(), link.is_some());
        self.ring.missed += self.listener.take_missed();
        self.listener.decoded().for_each(|decoded| self.ring.send(now, link, decoded, is_withheld));
        self.listener.forget();
        if now.saturating_sub(self.caught_up) >= SECRETS_EVERY {
            self.catch_up(self.caught_up.saturating_sub(SECRETS_FOR), now);
            if now.saturating_sub(self.confirmed) >= CONFIRM_EVERY {
                self.confirm(now);
            }
        }
    }

    /// Follows the messages of the last packet until their delivery. Returns whether it does.
    #[inline(never)]
    fn withhold(&mut self, now: Nanos, link: Option<LinkId>) -> bool {
        let first = self.listener.decoded().next().map(|(origin, ..)| (origin.flow, origin.way));
        let Some((direction, link)) = first.zip(link) else { return false };
        if let Some((flow, way)) = self.deliveries.withhold(direction, link) {
            self.ring.send_note(now, &Note::Delivered { at: now, flow, way });
        }
        true
    }

    /// A packet that was held leaves, on this link or on an unknown one.
    #[inline]
    pub fn release(&mut self, now: Nanos, link: Option<LinkId>) {
        if !self.deliveries.is_empty() {
            self.deliver(now, |_, own| link.is_none_or(|link| link == own));
        }
    }

    #[inline(never)]
    fn deliver(&mut self, at: Nanos, is_chosen: impl Fn(Direction, LinkId) -> bool) {
        let report = |(flow, way)| self.ring.send_note(at, &Note::Delivered { at, flow, way });
        self.deliveries.deliver(is_chosen, report);
    }

    /// Reports since when all messages were read.
    fn confirm(&mut self, at: Nanos) {
        self.confirmed = at;
        let (unread, misread) = self.listener.reader().last_gap();
        if misread > self.uncertain.1 {
            self.uncertain = (self.uncertain.0.max(at), misread);
        }
        self.ring.send_note(at, &Note::ReadAll { since: unread.max(self.uncertain.0), at });
    }

    /// Sends the messages whose secrets came late. No rule applies to them: their packets are gone.
    fn catch_up(&mut self, since: Nanos, now: Nanos) {
        self.caught_up = now;
        let reader = self.listener.reader();
        reader.set_start(self.origin.zero().unwrap_or_default(), self.origin.reset());
        reader.catch_up(since, now, &mut |link, origin, message, entries| {
            self.uncertain.0 = self.uncertain.0.max(now);
            self.ring.send(now, link, (*origin, *message, entries), false);
        });
        self.ring.send_fit(reader.fit(), true);
        while let Some(pair) = reader.recent_entries().next_pair() {
            let _ = self.pairs.try_send(*pair);
        }
    }

    /// The reader of all connections.
    pub fn reader(&mut self) -> &mut Reader {
        self.listener.reader()
    }

    /// Ends reading, and reports how much could be read.
    pub fn finish(&mut self, now: Nanos) {
        self.catch_up(Nanos::ZERO, now);
        self.confirm(now);
        self.ring.missed += u64::from(self.listener.reader().fit().has_notes());
        self.ring.report_missed(now);
        let reader = self.listener.reader();
        let _ = self.end.try_send((reader.balance(), reader.coverage(now)));
    }
}

fn listener(table: &Table, protocol: Protocol) -> Listener {
    let peers: Vec<_> = table.members().iter().flat_map(|node| node.endpoints.clone()).collect();
    let mut listener = Listener::new(protocol, &peers);
    if protocol.quirks.is_described {
        listener.reader().recent_entries().reserve();
    }
    listener.without(table.clients().map(|(_, address)| address))
}
