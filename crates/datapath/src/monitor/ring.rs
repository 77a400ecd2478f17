//! The bounded ring through which messages reach the watcher. Its writer never waits.

use crossbeam_channel::Sender;
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_core::wire::fit::{self, Tracker};
use raftq_core::wire::{Entry, Message, Origin, Way};

/// Largest number of notes in the ring.
pub(super) const RING: usize = 65_536;

/// The entries in one note: about as many as fit into the room of a message. After a cut, a leader
/// repeats appends of hundreds of entries in one burst.
const PACKED: usize = 10;

/// What goes through the ring. The entries of a message follow it directly.
#[derive(Clone, Copy, Debug)]
pub(super) enum Note {
    Message {
        at: Nanos,
        origin: Origin,
        link: Option<[NodeId; 2]>,
        message: Message,
        entries: usize,
        is_withheld: bool,
    },
    /// The last such note of a message is padded.
    Entries([Entry; PACKED]),
    Fit(fit::Note),
    Delivered {
        at: Nanos,
        flow: u64,
        way: Way,
    },
    ReadAll {
        since: Nanos,
        at: Nanos,
    },
    Missed {
        at: Nanos,
        messages: u64,
    },
}

/// The only writer of a ring.
#[derive(Debug)]
pub(super) struct Writer {
    pub(super) notes: Sender<Note>,
    /// Messages that had no room, and are not reported yet.
    pub(super) missed: u64,
}

impl Writer {
    /// Sends a message with all its entries, or counts it as missed.
    #[inline]
    pub(super) fn send(
        &mut self,
        at: Nanos,
        link: Option<[NodeId; 2]>,
        (origin, message, entries): (Origin, Message, &[Entry]),
        is_withheld: bool,
    ) {
        // One place is kept for the final count of missed messages.
        let needed = entries.len().div_ceil(PACKED) + 2 + usize::from(self.missed > 0);
        if RING - self.notes.len() < needed {
            self.missed += 1;
            return;
        }
        self.report_missed(at);
        let _ = self.notes.try_send(Note::Message {
            at,
            origin,
            link,
            message,
            entries: entries.len(),
            is_withheld,
        });
        for some in entries.chunks(PACKED) {
            let mut packed = [some[0]; PACKED];
            packed[..some.len()].copy_from_slice(some);
            let _ = self.notes.try_send(Note::Entries(packed));
        }
    }

    /// Sends a note about the messages so far. Without room, at least one counts as missed.
    pub(super) fn send_note(&mut self, at: Nanos, note: &Note) {
        if RING - self.notes.len() < 3 {
            self.missed = self.missed.max(1);
            return;
        }
        self.report_missed(at);
        let _ = self.notes.try_send(*note);
    }

    /// Sends what messages have shown about the description. What has no room waits.
    #[inline]
    pub(super) fn send_fit(&self, tracker: &mut Tracker, is_between_nodes: bool) {
        while tracker.has_notes()
            && RING - self.notes.len() > 1
            && let Some(note) = tracker.next_note(is_between_nodes)
        {
            let _ = self.notes.try_send(Note::Fit(note));
        }
    }

    pub(super) fn report_missed(&mut self, at: Nanos) {
        if let messages @ 1.. = std::mem::take(&mut self.missed) {
            let _ = self.notes.try_send(Note::Missed { at, messages });
        }
    }
}
