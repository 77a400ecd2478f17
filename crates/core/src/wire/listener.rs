//! The messages that each packet completes: a reader, and room for the messages of one packet.
//!
//! All memory is reserved at the start. Messages that do not fit are missed, and counted.

use super::{Entry, Message, Origin, Protocol, Reader, Segment};
use crate::packet::{Endpoint, PacketView, Proto};
use crate::time::Nanos;

/// Limit of messages that one packet may complete; later ones are missed, also by rules. The
/// smallest, a chunk of etcd's with one byte, is six bytes long, and a packet has 64 KB.
const MESSAGES_MAX: usize = 12_288;

/// Limit of the entries of these messages together.
const ENTRIES_MAX: usize = 16_384;

/// Reads packets as they pass, each once.
#[derive(Debug)]
pub struct Listener {
    reader: Reader,
    /// For each message of the current packet: where it was read, and where its entries end in
    /// `entries`.
    origins: Vec<(Origin, usize)>,
    messages: Vec<Message>,
    entries: Vec<Entry>,
    missed: u64,
    /// The address of clients, whose packets are not read.
    clients: Option<u128>,
}

impl Listener {
    /// A listener for a cluster whose nodes listen at `peers`.
    #[must_use]
    pub fn new(protocol: Protocol, peers: &[Endpoint]) -> Self {
        Self {
            reader: Reader::new(protocol, peers),
            origins: Vec::with_capacity(MESSAGES_MAX),
            messages: Vec::with_capacity(MESSAGES_MAX),
            entries: Vec::with_capacity(ENTRIES_MAX),
            missed: 0,
            clients: None,
        }
    }

    /// The same, without reading packets from and to the address of clients.
    #[must_use]
    pub fn without(self, clients: Option<u128>) -> Self {
        Self { clients, ..self }
    }

    /// Its reader.
    pub fn reader(&mut self) -> &mut Reader {
        &mut self.reader
    }

    /// Reads a packet, from its IP header on; returns the messages that it completes, and their
    /// entries.
    #[inline]
    pub fn listen(
        &mut self,
        now: Nanos,
        view: &PacketView,
        bytes: &[u8],
    ) -> (&[Message], &[Entry]) {
        let Self { reader, origins, messages, entries, missed, clients } = self;
        messages.clear();
        origins.clear();
        entries.clear();
        let is_of_client = |at| at == view.src.addr || at == view.dst.addr;
        if (view.proto != Proto::Tcp && !reader.reads_datagrams())
            || clients.is_some_and(is_of_client)
        {
            reader.last = None;
            return (&[], &[]);
        }
        reader.take(&Segment::of(now, view, bytes), &mut |of, message, more| {
            let room = ENTRIES_MAX - entries.len();
            if messages.len() == MESSAGES_MAX || more.len() > room {
                *missed += 1;
                return;
            }
            entries.extend_from_slice(more);
            messages.push(*message);
            origins.push((*of, entries.len()));
        });
        (messages, entries)
    }

    /// The messages of the current packet, each with where it was read and its entries.
    pub fn decoded(&self) -> impl Iterator<Item = (Origin, Message, &[Entry])> {
        let mut from = 0;
        self.origins.iter().zip(&self.messages).map(move |(&(origin, to), &message)| {
            let entries = &self.entries[from..to];
            from = to;
            (origin, message, entries)
        })
    }

    /// Forgets the current packet.
    pub fn forget(&mut self) {
        self.origins.clear();
    }

    /// Returns how many messages were missed since the last call.
    pub fn take_missed(&mut self) -> u64 {
        std::mem::take(&mut self.missed)
    }
}
