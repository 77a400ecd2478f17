//! The path of one packet: its bytes are read, the engine decides, the packet is rewritten if it
//! has to change, and the kernel gets the answer.
//!
//! Only the engine decides. A changed packet is rewritten in full. If a held packet will leave with
//! other bytes, these are kept in a parcel, and so is a copy until it is due. Packets that raftq
//! itself sends to nodes (copies, resets, ICMP errors) go out through the injectors, with a mark
//! that keeps them from being queued.

use super::lanes::{Info, Lanes};
use super::monitor::{MessageReader, Passage};
use super::wiring::Wiring;
use crate::capture::{Fate, Own, PacketOutcome, Tracer};
use raftq_common::clock;
use raftq_common::number::to_u16;
use raftq_common::time::Nanos;
use raftq_core::engine::held::COPIES;
use raftq_core::engine::mangle::{self, COMPOSED_MAX};
use raftq_core::engine::stored_packets::StoredPackets;
use raftq_core::engine::{
    Changes, Content, Copies, Decision, Engine, Facts, HalfKnown, Keep, Outlet, Question, Release,
    Rst, Token, Verdict,
};
use raftq_core::packet::{LinkId, PacketView};
use raftq_core::rules::table::Mark;
use raftq_kernel::packets::inject::Injectors;
use raftq_kernel::process::heartbeat::Heartbeat;
use raftq_kernel::queue::{LateVerdict, Packet, PacketHandler, PacketQueue, PacketVerdict};
use std::io;

/// Handles the packets of one queue.
pub(crate) struct PacketPath<'a> {
    pub(crate) engine: &'a mut Engine,
    pub(crate) parcels: &'a mut StoredPackets,
    pub(crate) wiring: &'a mut Wiring,
    /// When the batch was fetched. Delays count from this time.
    pub(crate) now: Nanos,
    pub(crate) lane: Info,
    /// Whether this is a first queue, whose packets may have to be requeued as single segments.
    pub(crate) first: bool,
}

/// The bytes with which a packet leaves.
#[derive(Clone, Copy)]
enum Bytes {
    /// Its own.
    Same,
    /// Those in [`StoredPackets::written`].
    Written,
    /// Those of a parcel, since it is held.
    Stored(u16),
}

/// The answer to the kernel, before it borrows the bytes.
#[derive(Clone, Copy)]
enum Reply {
    Kernel(PacketVerdict<'static>),
    /// The packet is replaced by [`StoredPackets::written`], with this mark.
    Replace(Option<u32>),
}

impl Reply {
    const DROP: Self = Self::Kernel(PacketVerdict::Drop);
    const KEEP: Self = Self::Kernel(PacketVerdict::Keep);
}

impl PacketHandler for PacketPath<'_> {
    #[inline]
    fn on_packet<'a>(&'a mut self, packet: &'a Packet<'_>) -> PacketVerdict<'a> {
        let token = Token { queue: self.lane.queue, id: packet.id };
        let mtu = if packet.gso { self.lane.mtu } else { 0 };
        let Ok(view) = PacketView::parse(packet.bytes, packet.len, mtu) else {
            self.engine.unreadable();
            if let Some(tracer) = &mut self.wiring.tracer {
                tracer.unreadable(self.now, token, packet);
            }
            return PacketVerdict::Accept;
        };
        if let Some(from) = packet.from {
            self.wiring.injectors.learn(view.src.addr, from);
        }
        // What is written or sent needs the addresses that the packet really has.
        let (own, view) = (view, self.wiring.translations.apply(&view));
        let whole = packet.bytes.len() == packet.len as usize;
        if self.first && self.lane.has_second && self.engine.diverts(self.now, &view, whole) {
            if let Some(tracer) = &mut self.wiring.tracer {
                tracer.divided(self.now, token, packet, &view);
            }
            return PacketVerdict::Segment;
        }
        let decision = self.decide(packet, &view);
        let bytes = self.rewrite(packet, &own, &decision);
        self.answer(token, packet, &own, &decision, bytes)
    }
}

impl PacketPath<'_> {
    /// Reads the packet's Raft messages, if a protocol is known, and has the engine decide.
    #[inline]
    fn decide(&mut self, packet: &Packet<'_>, view: &PacketView) -> Decision {
        let Self { engine, wiring, now, .. } = self;
        let payload = packet.bytes.get(usize::from(view.header_len)..).unwrap_or_default();
        let reader = wiring.message_reader.as_mut().filter(|_| !engine.is_at_client_port(view));
        let Some(message_reader) = reader else {
            return engine.decide_with(*now, view, &Content { payload, ..Content::default() });
        };
        let (messages, entries) = message_reader.listen(*now, view, packet.bytes);
        let decision = engine.decide_with(*now, view, &Content { payload, messages, entries });
        let link = decision.facts.map(|it| it.link).filter(|it| !engine.is_of_local_clients(*it));
        if link.is_none() && engine.is_of_stranger(view) {
            message_reader.reader().exclude_stranger();
        }
        let passage = match decision.verdict {
            _ if decision.extras.damage.is_some() => Passage::Changed,
            Verdict::Accept | Verdict::Ask(_) => Passage::Passes,
            _ => Passage::Withheld,
        };
        message_reader.pass_on(*now, link, passage);
        decision
    }

    /// Writes the bytes with which the packet leaves. `None` if it has to change and cannot: then
    /// it is dropped.
    #[inline]
    fn rewrite(
        &mut self,
        packet: &Packet<'_>,
        view: &PacketView,
        decision: &Decision,
    ) -> Option<Bytes> {
        let (bytes, parcels) = (packet.bytes, &mut *self.parcels);
        match decision.verdict {
            Verdict::Trim => {
                parcels.write(|out| mangle::trim(bytes, view, out)).map(|()| Bytes::Written)
            }
            Verdict::Reset { seq } => {
                parcels.write(|out| mangle::reset(bytes, view, seq, out)).map(|()| Bytes::Written)
            }
            Verdict::Hold(keep) if keep.trim => {
                parcels.put(|out| mangle::trim(bytes, view, out)).map(Bytes::Stored)
            }
            Verdict::Accept | Verdict::Hold(_) => {
                let Some(damage) = decision.extras.damage else { return Some(Bytes::Same) };
                let corrupt = |out: &mut [u8]| mangle::corrupt(bytes, view, &damage, out);
                let written = match decision.verdict {
                    Verdict::Accept => parcels.write(corrupt).map(|()| Bytes::Written),
                    _ => parcels.put(corrupt).map(Bytes::Stored),
                };
                if written.is_none() {
                    // Only a whole packet can be changed.
                    self.engine.counters().totals.undamaged.add(1);
                }
                written.or(Some(Bytes::Same))
            }
            Verdict::Drop | Verdict::Reject(_) | Verdict::Ask(_) => Some(Bytes::Same),
        }
    }

    /// Answers the kernel. Records the packet's fate, and keeps its copies.
    #[inline]
    fn answer<'a>(
        &'a mut self,
        token: Token,
        packet: &'a Packet<'_>,
        view: &PacketView,
        decision: &Decision,
        bytes: Option<Bytes>,
    ) -> PacketVerdict<'a> {
        let mark = decision.extras.mark.map(|mark| mark.of(packet.mark));
        let (answer, fate) = match (decision.verdict, bytes) {
            (Verdict::Accept, Some(Bytes::Written)) => (Reply::Replace(mark), Fate::Corrupted),
            (Verdict::Accept, _) => (Reply::Kernel(PacketVerdict::accept(mark)), Fate::Accepted),
            (Verdict::Trim, Some(_)) => (Reply::Replace(mark), Fate::Trimmed),
            (Verdict::Reset { .. }, Some(_)) => (Reply::Replace(None), Fate::Reset),
            (Verdict::Drop | Verdict::Trim | Verdict::Reset { .. }, _) => {
                (Reply::DROP, Fate::Dropped)
            }
            (Verdict::Reject(_), _) => (Reply::DROP, Fate::Rejected),
            (Verdict::Hold(keep), bytes) => self.hold(token, packet, decision, keep, bytes),
            (Verdict::Ask(half), _) => self.ask(token, packet.mark, view, &half),
        };
        if let (Some(copies), Some(facts)) = (decision.extras.copies, decision.facts) {
            self.copy(packet, view, decision, copies, facts);
        }
        if let Some(tracer) = &mut self.wiring.tracer
            && !(tracer.is_survey && self.engine.is_of_stranger(view))
        {
            let instead = match bytes {
                // The RST is recorded by itself.
                Some(Bytes::Written) if fate != Fate::Reset => Some(self.parcels.written()),
                Some(Bytes::Stored(slot)) if matches!(fate, Fate::Held(_)) => {
                    Some(self.parcels.get(slot))
                }
                _ => None,
            };
            tracer.note(self.now, token, packet, view, decision, PacketOutcome { fate, instead });
        }
        if matches!(fate, Fate::Reset | Fate::Rejected) {
            answer_sender(self.wiring, self.parcels, self.now, token, packet, view, decision);
        }
        match answer {
            Reply::Kernel(verdict) => verdict,
            Reply::Replace(mark) => PacketVerdict::Replace(self.parcels.written(), mark),
        }
    }

    /// Keeps a packet in the kernel until it is due.
    fn hold(
        &mut self,
        token: Token,
        packet: &Packet<'_>,
        decision: &Decision,
        keep: Keep,
        bytes: Option<Bytes>,
    ) -> (Reply, Fate) {
        let slot = match bytes {
            Some(Bytes::Stored(slot)) => Some(slot),
            Some(Bytes::Same | Bytes::Written) => None,
            None => {
                self.engine.drop_untrimmed(&keep.facts);
                return (Reply::DROP, Fate::Dropped);
            }
        };
        // The packet's own mark is no longer available when it leaves.
        let whole = |mark: Mark| Mark { value: mark.of(packet.mark), mask: u32::MAX };
        let changes = Changes { slot, mark: decision.extras.mark.map(whole) };
        if self.engine.hold(token, keep, changes).is_err() {
            self.parcels.free(slot);
            return (Reply::DROP, Fate::Overflowed);
        }
        let delay = (keep.due < Nanos::MAX).then(|| keep.due.saturating_sub(self.now));
        (Reply::KEEP, Fate::Held(delay))
    }

    /// Keeps a packet and asks the asker thread which node sent it.
    fn ask(
        &mut self,
        token: Token,
        mark: u32,
        view: &PacketView,
        half: &HalfKnown,
    ) -> (Reply, Fate) {
        match self.engine.wait(self.now, token, mark, view, half) {
            Ok(Some(question)) => {
                // The question is about a network stack, not about one of its queues.
                let question = Question { queue: self.lane.stack, ..question };
                // If the question cannot be sent, its wait times out and `cluster.unattributed`
                // applies.
                let _ = self.wiring.questions.send(question);
                (Reply::KEEP, Fate::Asked)
            }
            Ok(None) => (Reply::KEEP, Fate::Asked),
            Err(too_many) if too_many.drop => (Reply::DROP, Fate::Dropped),
            Err(_) => (Reply::Kernel(PacketVerdict::Accept), Fate::Accepted),
        }
    }

    /// Keeps copies of a packet until they are due: after the packet itself, whenever that leaves.
    #[inline(never)]
    fn copy(
        &mut self,
        packet: &Packet<'_>,
        view: &PacketView,
        decision: &Decision,
        copies: Copies,
        facts: Facts,
    ) {
        let Copies { count, after } = copies;
        let keep = match decision.verdict {
            Verdict::Hold(keep) => Some(keep),
            Verdict::Accept | Verdict::Trim => None,
            _ => return,
        };
        for _ in 0..count {
            let place = self.parcels.put(|out| mangle::copy(packet.bytes, view, out));
            let Some(slot) = place else {
                self.engine.counters().totals.copies_lost.add(1);
                continue;
            };
            if self.engine.hold_copy(slot, facts, self.now, keep, after).is_err() {
                self.parcels.free(Some(slot));
            } else if let Some(tracer) = &mut self.wiring.tracer {
                tracer.copied(self.now, slot, self.parcels.get(slot), &facts, decision.rule);
            }
        }
    }
}

/// Reports to a packet's sender that its segment was replaced by a RST, or that the packet was
/// rejected. If that fails, which is counted, the peer's stack reports it when the sender
/// retransmits.
#[inline(never)]
fn answer_sender(
    wiring: &mut Wiring,
    parcels: &StoredPackets,
    now: Nanos,
    token: Token,
    packet: &Packet<'_>,
    view: &PacketView,
    decision: &Decision,
) {
    let Wiring { injectors, tracer, .. } = wiring;
    let mut out = [0; COMPOSED_MAX];
    let (len, own) = match decision.verdict {
        Verdict::Reject(with) => {
            (mangle::rejection(packet.bytes, view, with, &mut out), Own::Refusal)
        }
        _ => (mangle::answer(view).and_then(|rst| mangle::rst(&rst, &mut out)), Own::ToSender),
    };
    // The injectors count what could not be sent.
    let sent = len.filter(|&len| injectors.send(&out[..len]).is_ok());
    let Some(tracer) = tracer else { return };
    if let Verdict::Reset { .. } = decision.verdict {
        tracer.sent(now, token, Own::Instead, decision, parcels.written());
    }
    if let Some(len) = sent {
        tracer.sent(now, token, own, decision, &out[..len]);
    }
}

/// Sends a RST to one end of a connection that has lost packets.
pub(crate) fn send_rst(
    injectors: &mut Injectors,
    tracer: &mut Option<Tracer>,
    now: Nanos,
    rst: &Rst,
) {
    let mut out = [0; COMPOSED_MAX];
    let send = if rst.is_optional { Injectors::send_optional } else { Injectors::send };
    if let Some(len) = mangle::rst(rst, &mut out)
        && send(injectors, &out[..len]).is_ok()
        && let Some(tracer) = tracer
    {
        tracer.healed(now, rst, &out[..len]);
    }
}

/// Number of released packets between two heartbeats.
const OFTEN: u32 = 1_024;

/// Releases held packets and copies.
pub(crate) struct Releaser<'a, Q> {
    pub(crate) lanes: &'a mut Lanes<Q>,
    pub(crate) parcels: &'a mut StoredPackets,
    pub(crate) tracer: &'a mut Option<Tracer>,
    pub(crate) injectors: &'a mut Injectors,
    pub(crate) message_reader: &'a mut Option<MessageReader>,
    /// Held packets that left in this round: link and due time.
    pub(crate) left: &'a mut Vec<(LinkId, Nanos)>,
    pub(crate) now: Nanos,
    /// Gets a heartbeat while many packets leave at once.
    pub(crate) heartbeat: &'a Heartbeat,
    /// Packets that have left so far.
    pub(crate) count: u32,
    pub(crate) result: io::Result<()>,
}

impl<Q: PacketQueue> Outlet for Releaser<'_, Q> {
    /// Answers a packet that was kept, or sends a copy.
    #[inline]
    fn leave(&mut self, release: Release) {
        self.count += 1;
        if self.count.is_multiple_of(OFTEN) {
            self.go_on();
        }
        if let (Some(link), Some(due)) = (release.link, release.due) {
            self.left.push((link, due));
        }
        if let Some(reader) = self.message_reader.as_mut().filter(|_| !release.drop) {
            reader.release(self.now, release.link);
        }
        let result = self.try_answer(release);
        if self.result.is_ok() {
            self.result = result;
        }
    }

    fn go_on(&mut self) {
        self.heartbeat.beat(clock::now_ns());
    }
}

impl<Q: PacketQueue> Releaser<'_, Q> {
    #[inline]
    fn try_answer(&mut self, release: Release) -> io::Result<()> {
        if release.token.queue == COPIES {
            self.send_copy(release);
            return Ok(());
        }
        if let Some(tracer) = self.tracer {
            let fate = match (release.drop, release.slot) {
                _ if release.segment => Fate::Segmented,
                (true, _) => Fate::Dropped,
                (false, Some(_)) if release.trimmed => Fate::Trimmed,
                (false, Some(_)) => Fate::Corrupted,
                (false, None) => Fate::Accepted,
            };
            tracer.answered(self.now, &release, fate);
        }
        let queue = self.lanes.queue(usize::from(release.token.queue))?;
        let (id, mark) = (release.token.id, release.mark.map(|mark| mark.of(0)));
        let answer = match (release.drop, release.slot) {
            _ if release.segment => LateVerdict::Segment,
            (true, _) => LateVerdict::Drop,
            (false, None) => LateVerdict::accept(mark),
            (false, Some(slot)) => LateVerdict::Replace(self.parcels.get(slot), mark),
        };
        let result = queue.answer(id, answer);
        self.parcels.free(release.slot);
        result
    }

    fn send_copy(&mut self, release: Release) {
        let slot = to_u16(release.token.id);
        // The injectors count what could not be sent.
        let sent = !release.drop && self.injectors.send(self.parcels.get(slot)).is_ok();
        if let Some(tracer) = self.tracer {
            let fate = if sent { Fate::Accepted } else { Fate::Dropped };
            tracer.answered(self.now, &release, fate);
        }
        self.parcels.free(Some(slot));
    }
}
