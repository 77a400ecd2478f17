//! Records what happens to packets, off the hot path: every packet as a JSON line (`--trace FILE`,
//! `lines.rs`), and disturbed packets with their bytes (`wire.pcapng`, `--pcap FILE`; `pcap.rs`,
//! `comment.rs`).
//!
//! The loop puts a fixed-size record into a bounded ring, after the packet's bytes, which go into a
//! separate ring. A thread of ordinary priority (`writer.rs`) writes them to files. If it cannot
//! keep up, records are only counted. A packet that is not recorded costs a branch.
//!
//! While only some packets are queued, a capture of all packets also has copies of the others: they
//! come from another thread, by rings of their own, and `merge.rs` puts them in order.
//!
//! The record of a packet that is kept (`delay`, `ask`) has its queue and id. When the packet is
//! answered, a second record with the same two follows: only then is it known whether it passes,
//! since a cut may start while it is held. The kernel uses an id again only for a later packet.
//!
//! If a packet between nodes is dropped (`drop`) by no rule, one of the nodes was silent, because a
//! fault was being applied to its process. Or its connection was stalled by a rule that is gone.

mod comment;
mod lines;
mod merge;
mod pcap;
#[cfg(test)]
mod tests;
mod writer;

pub use raftq_results::capture::{CaptureWord, Captured, Traced};
pub use writer::{Names, Opened, TraceWriter, Written, open};

use crossbeam_channel::Sender;
use raftq_common::number::to_u32;
use raftq_common::time::Nanos;
use raftq_core::engine::held::COPIES;
use raftq_core::engine::{Decision, Extras, Facts, Release, Rst, Token, Verdict};
use raftq_core::packet::{Endpoint, LinkId, PacketView, Proto};
use raftq_kernel::queue::Packet;
use rtrb::Producer;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Records that may wait to be written.
const RING: usize = 65_536;

/// Bytes of packets that may wait to be written.
const BYTES: usize = 16 << 20;

/// The default maximum size of a packet capture.
pub const CAPTURE_MAX: &str = "100MB";

/// What to record.
#[derive(Clone, Copy, Debug, Default)]
pub struct CaptureOptions<'a> {
    /// Every packet, as a JSON line.
    pub lines: Option<&'a Path>,
    /// Packets with their bytes, as pcapng.
    pub pcap: Option<Pcap<'a>>,
    /// Whether copies of packets that are not queued are captured, too.
    pub copies: bool,
}

impl<'a> CaptureOptions<'a> {
    /// Only JSON lines.
    #[must_use]
    pub const fn lines(path: &'a Path) -> Self {
        Self { lines: Some(path), pcap: None, copies: false }
    }
}

/// A packet capture.
#[derive(Clone, Copy, Debug)]
pub struct Pcap<'a> {
    /// Its path.
    pub path: &'a Path,
    /// Whether it contains all packets, not only disturbed ones.
    pub all: bool,
    /// Whether it is for finding the protocol: it then begins before the rules, and has no clients.
    pub is_survey: bool,
    /// Its maximum size.
    pub max: u64,
    /// The source of the rules: a rule file or a scenario.
    pub title: &'a str,
}

/// The fate of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Accepted at once.
    Accepted,
    /// Dropped.
    Dropped,
    /// Reduced to its acknowledgement.
    Trimmed,
    /// Replaced by a RST.
    Reset,
    /// Dropped, and its sender got a rejection.
    Rejected,
    /// Accepted with a changed payload.
    Corrupted,
    /// Held for this time; without a time, until a rule releases it.
    Held(Option<Nanos>),
    /// Dropped because the limit of held packets was reached.
    Overflowed,
    /// Kept until its sender is known.
    Asked,
    /// Queued again as single segments, each of which has its own line.
    Segmented,
    /// Accepted because it could not be parsed.
    Unreadable,
    /// Sent by raftq.
    Own(Own),
}

/// Packets that raftq sends itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Own {
    /// A copy that is sent later.
    Copy,
    /// The RST that replaces a segment.
    Instead,
    /// The RST to a segment's sender.
    ToSender,
    /// The rejection to a packet's sender.
    Refusal,
    /// A RST at the end of a cut.
    Healing,
}

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A queued packet, or one that raftq sends.
    Packet,
    /// The fate of a packet that was kept.
    Answer,
}

/// One record in the ring.
#[derive(Clone, Copy, Debug)]
struct Record {
    at: Nanos,
    kind: Kind,
    token: Token,
    link: Option<LinkId>,
    rule: Option<u16>,
    /// Length of the packet as it was queued.
    len: u32,
    /// Its headers, if they could be parsed.
    read: Option<Read>,
    fate: Fate,
    extras: Extras,
    /// Held: when its rule alone would have released it. An answer: when it was due.
    due: Option<Nanos>,
    /// The table to which the number of its rule refers.
    table: u32,
    /// Whether it is written as a JSON line.
    lined: bool,
    /// Length of its bytes in the other ring; `None` if it is not captured.
    taken: Option<u32>,
    /// Whether these bytes are what raftq forwards, not what was queued.
    changed: bool,
    /// Identifies the packet among copies; 0 if there are none.
    fingerprint: u64,
}

/// The headers of a packet.
#[derive(Clone, Copy, Debug)]
struct Read {
    src: Endpoint,
    dst: Endpoint,
    proto: Proto,
    flags: u8,
    segments: u16,
}

/// What the loop did with a packet.
#[derive(Clone, Copy, Debug)]
pub struct PacketOutcome<'a> {
    /// Its fate.
    pub fate: Fate,
    /// The bytes that replace it, if any do.
    pub instead: Option<&'a [u8]>,
}

/// The verdict loop's side.
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
#[derive(Debug)]
pub struct Tracer {
    ring: Sender<Record>,
    bytes: Option<Producer<u8>>,
    lines: bool,
    captures_all: bool,
    /// As in [`Pcap`].
    pub is_survey: bool,
    /// Whether copies are captured, too.
    has_copies: bool,
    shared: Arc<Shared>,
    table: u32,
}

/// Shared by both threads.
#[derive(Debug, Default)]
struct Shared {
    /// The start of the rules' clock, ns; 0 until it is known.
    start: AtomicU64,
    /// Packets without a line, because the ring was full.
    lost: AtomicU64,
    /// Answers without a line.
    answers_lost: AtomicU64,
    /// Packets to capture for which one of the rings was full.
    uncaptured: AtomicU64,
    /// No more records follow.
    finished: AtomicBool,
}

fn is_disturbed(decision: &Decision, went: &PacketOutcome<'_>) -> bool {
    went.fate != Fate::Accepted || decision.extras != Extras::default()
}

impl Tracer {
    /// Sets the start of the rules' clock, to which all times refer. Until it is known, records
    /// stay in the ring.
    pub fn start(&self, at: Nanos) {
        self.shared.start.store(at.0.max(1), Ordering::Release);
    }

    /// Records one packet. Never blocks.
    #[inline]
    pub fn note(
        &mut self,
        at: Nanos,
        token: Token,
        packet: &Packet<'_>,
        view: &PacketView,
        decision: &Decision,
        went: PacketOutcome<'_>,
    ) {
        if self.lines || self.captures(is_disturbed(decision, &went)) {
            self.note_in_full(at, token, packet, view, decision, went);
        }
    }

    #[inline]
    fn captures(&self, disturbed: bool) -> bool {
        self.bytes.is_some() && (disturbed || self.captures_all)
    }

    #[inline(never)]
    fn note_in_full(
        &mut self,
        at: Nanos,
        token: Token,
        packet: &Packet<'_>,
        view: &PacketView,
        decision: &Decision,
        went: PacketOutcome<'_>,
    ) {
        let fate = went.fate;
        let due = match decision.verdict {
            Verdict::Hold(keep) => Some(keep.own),
            _ => None,
        };
        let record = Record {
            link: decision.facts.map(|facts| facts.link),
            rule: decision.rule,
            len: view.len,
            read: Some(Read::of(view)),
            extras: decision.extras,
            due,
            lined: self.lines,
            fingerprint: self.fingerprint(view, packet.bytes),
            ..self.record(at, token, fate)
        };
        if !self.captures(is_disturbed(decision, &went)) {
            return self.put(record, None);
        }
        let changed = went.instead.is_some();
        self.put(Record { changed, ..record }, Some(went.instead.unwrap_or(packet.bytes)));
    }

    fn fingerprint(&self, view: &PacketView, bytes: &[u8]) -> u64 {
        if self.has_copies { merge::fingerprint(view, bytes) } else { 0 }
    }

    /// A packet is queued again as single segments, which are recorded instead of it.
    pub fn divided(&mut self, at: Nanos, token: Token, packet: &Packet<'_>, view: &PacketView) {
        if self.has_copies {
            let fingerprint = self.fingerprint(view, packet.bytes);
            let record = self.record(at, token, Fate::Segmented);
            self.put(Record { fingerprint, ..record }, None);
        }
    }

    /// Records a copy of a packet, on the thread that reads copies.
    pub fn observed(&mut self, at: Nanos, link: Option<LinkId>, view: &PacketView, bytes: &[u8]) {
        let token = Token { queue: COPIES, id: u32::MAX };
        let record = Record {
            link,
            len: view.len,
            read: Some(Read::of(view)),
            fingerprint: self.fingerprint(view, bytes),
            ..self.record(at, token, Fate::Accepted)
        };
        self.put(record, Some(bytes));
    }

    /// Records a packet that was not judged, because the rules were already removed.
    pub fn passed(&mut self, at: Nanos, token: Token, packet: &Packet<'_>) {
        let Ok(view) = PacketView::parse(packet.bytes, packet.len, 0) else {
            return self.unreadable(at, token, packet);
        };
        let decision = Decision {
            verdict: Verdict::Accept,
            facts: None,
            rule: None,
            extras: Extras::default(),
        };
        let went = PacketOutcome { fate: Fate::Accepted, instead: None };
        self.note(at, token, packet, &view, &decision, went);
    }

    /// Records a packet that could not be parsed.
    pub fn unreadable(&mut self, at: Nanos, token: Token, packet: &Packet<'_>) {
        let captured = self.captures(false);
        if self.lines || captured {
            let record = self.record(at, token, Fate::Unreadable);
            let record = Record { len: packet.len, lined: self.lines, ..record };
            self.put(record, captured.then_some(packet.bytes));
        }
    }

    /// Records the fate of a packet that was kept, or of a copy.
    #[inline]
    pub fn answered(&mut self, at: Nanos, release: &Release, fate: Fate) {
        // Copies have no lines.
        let lined = self.lines && release.token.queue != COPIES;
        if lined || self.bytes.is_some() {
            let record = Record {
                kind: Kind::Answer,
                link: release.link,
                rule: release.rule,
                due: release.due,
                lined,
                ..self.record(at, release.token, fate)
            };
            self.put(record, None);
        }
    }

    /// Records a copy that is sent later.
    pub fn copied(&mut self, at: Nanos, slot: u16, bytes: &[u8], facts: &Facts, rule: Option<u16>) {
        if self.bytes.is_some() {
            let token = Token { queue: COPIES, id: u32::from(slot) };
            let record = self.record(at, token, Fate::Own(Own::Copy));
            let link = Some(facts.link);
            self.put(Record { link, rule, len: to_u32(bytes.len()), ..record }, Some(bytes));
        }
    }

    /// Records a packet of raftq to an end of a connection.
    pub fn sent(&mut self, at: Nanos, token: Token, own: Own, decision: &Decision, bytes: &[u8]) {
        if self.bytes.is_some() {
            let link = decision.facts.map(|facts| facts.link);
            let (rule, len) = (decision.rule, to_u32(bytes.len()));
            let record = self.record(at, token, Fate::Own(own));
            self.put(Record { link, rule, len, ..record }, Some(bytes));
        }
    }

    /// Records a RST to an end of a connection at the end of a cut.
    pub fn healed(&mut self, at: Nanos, rst: &Rst, bytes: &[u8]) {
        if self.bytes.is_some() {
            let token = Token { queue: COPIES, id: u32::MAX };
            let flags = raftq_core::packet::tcp_flags::RST;
            let Rst { src, dst, .. } = *rst;
            let read = Read { src, dst, proto: Proto::Tcp, flags, segments: 1 };
            let record = self.record(at, token, Fate::Own(Own::Healing));
            let len = to_u32(bytes.len());
            self.put(Record { read: Some(read), len, ..record }, Some(bytes));
        }
    }

    fn record(&self, at: Nanos, token: Token, fate: Fate) -> Record {
        Self::record_of(self.table, at, token, fate)
    }

    fn record_of(table: u32, at: Nanos, token: Token, fate: Fate) -> Record {
        Record {
            at,
            kind: Kind::Packet,
            token,
            link: None,
            rule: None,
            len: 0,
            read: None,
            fate,
            extras: Extras::default(),
            due: None,
            table,
            lined: false,
            taken: None,
            changed: false,
            fingerprint: 0,
        }
    }

    fn put(&mut self, record: Record, bytes: Option<&[u8]>) {
        let add = |count: &AtomicU64| {
            count.fetch_add(1, Ordering::Relaxed);
        };
        let Shared { lost, answers_lost, uncaptured, .. } = &*self.shared;
        // There is no other producer: if the ring has room now, it still has after the bytes were
        // added.
        let full = self.ring.is_full();
        let mut taken = None;
        if let (Some(bytes), Some(ring)) = (bytes, &mut self.bytes) {
            if !full && ring.push_entire_slice(bytes).is_ok() {
                taken = Some(to_u32(bytes.len()));
            } else {
                add(uncaptured);
            }
        }
        let needed = record.lined
            || taken.is_some()
            || record.kind == Kind::Answer
            || record.fate == Fate::Segmented;
        if !needed || !full && self.ring.try_send(Record { taken, ..record }).is_ok() {
            return;
        }
        match record.kind {
            _ if !record.lined => {}
            Kind::Packet => add(lost),
            Kind::Answer => add(answers_lost),
        }
    }

    /// From now on, the numbers of rules refer to another table.
    pub fn next_table(&mut self) {
        self.table += 1;
    }
}

impl Read {
    fn of(view: &PacketView) -> Self {
        let PacketView { src, dst, proto, flags, segments, .. } = *view;
        Self { src, dst, proto, flags, segments }
    }
}
