//! One connection: the layers of its two directions, and which of their bytes are accounted for.

use super::balance::{self, Cause, Unread};
use super::coverage::Coverage;
use super::decoder::{Decoder, Shared, Way};
use super::framing::{Framing, Reading};
use super::message::{Entry, Kind, Message};
use super::stream::{Arrival, Piece, Stream};
use super::tls::Decryptor;
use crate::packet::tcp_flags::{ACK, RST, SYN};
use crate::packet::{Endpoint, NodeId};
use crate::time::Nanos;

/// How long after its end a connection is distinguished from a new one: TCP keeps a closed end for
/// as long (Linux, `TCP_TIMEWAIT_LEN`).
pub const LINGER: Nanos = Nanos::from_secs(60);

/// How long packets may still be on their way after a reset.
const IN_FLIGHT: Nanos = Nanos::from_millis(250);

/// How long the packets from before `--reset-connections` may take: they wait in the queues, and
/// sockets that were closing already repeat theirs.
const DRAINING: Nanos = Nanos::from_secs(3);

/// Where a message was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The connection: a number that no other one has.
    pub flow: u64,
    /// The direction: `There` is from the smaller endpoint to the larger.
    pub way: Way,
    /// When its SYN was seen, if it was.
    pub opened: Option<Nanos>,
    /// The sender's endpoint.
    pub src: Endpoint,
    /// The receiver's endpoint.
    pub dst: Endpoint,
}

/// So many messages show a member. A node is not recognized while it does not listen, and may send
/// a few as it starts or stops.
const UNLISTED_MIN: u64 = 10;

/// Receives every message, with where it was read.
pub(super) type Sink<'a> = &'a mut dyn FnMut(&Origin, &Message, &[Entry]);

#[derive(Debug, Default)]
pub(super) struct Direction {
    pub(super) stream: Stream,
    pub(super) framing: Framing,
    /// Its sender and its receiver, once they are known.
    pub(super) link: Option<[NodeId; 2]>,
    /// Whether it is not between peers, or another host accounts for it.
    pub(super) is_excluded: bool,
    /// Whether a process that is no node has opened the connection.
    pub(super) is_of_stranger: bool,
    /// The bytes that the stream has passed on or given up.
    seen: u64,
    /// The bytes that are not accounted for, and when that number first and last grew.
    unread: u64,
    span: (Nanos, Nanos),
    /// Whether its sender was still there after the end, and the new bytes since the end.
    after_end: (bool, u64),
}

#[derive(Debug)]
pub(super) struct Flow {
    pub(super) id: u64,
    pub(super) ends: [Endpoint; 2],
    /// Whether it has datagrams in place of segments.
    pub(super) is_udp: bool,
    pub(super) opened: Option<Nanos>,
    /// Why its beginning may not have been seen.
    pub(super) joined: Cause,
    /// The last time anything was seen of it.
    pub(super) seen: Nanos,
    pub(super) ended: Option<Nanos>,
    pub(super) decryptor: Option<Box<Decryptor>>,
    pub(super) decoder: Box<dyn Decoder>,
    pub(super) directions: [Direction; 2],
    /// Without the present states of its directions.
    pub(super) coverage: Coverage,
}

impl Flow {
    /// Takes a segment, and passes on the messages that it completes.
    pub(super) fn take(&mut self, way: Way, new: &Arrival<'_>, known: &mut Shared, emit: Sink<'_>) {
        let Direction { stream, after_end, .. } = &mut self.directions[way.index()];
        if let Some(ended) = self.ended {
            if new.flags & RST == 0 {
                after_end.0 |= new.at.saturating_sub(ended) > IN_FLIGHT;
                after_end.1 = after_end.1.max(stream.beyond(new));
            }
            return;
        }
        if new.flags & SYN != 0 && stream.is_untouched() {
            *stream = Stream::default();
        }
        let is_reset = new.flags & RST != 0 && stream.could_end_at(new.seq);
        self.seen = self.seen.max(new.at);
        self.read(way, new.at, Some(new), known, emit);
        if is_reset || self.is_closed() {
            self.ended = Some(new.at);
        }
        self.clean_up(new.at);
    }

    /// Takes the acknowledgement number in a segment that travels `way`.
    pub(super) fn acknowledge(&mut self, way: Way, ack: u32, at: Nanos) {
        if self.directions[way.other().index()].stream.acknowledge(ack) {
            self.count_unread(way.other(), at);
        }
    }

    /// Whether records of TLS wait for their secret.
    pub(super) fn is_waiting(&self) -> bool {
        self.decryptor.as_ref().is_some_and(|it| it.waiting().next().is_some())
    }

    /// Passes a segment through the layers of its direction; without one, the records that wait.
    pub(super) fn read(
        &mut self,
        way: Way,
        at: Nanos,
        new: Option<&Arrival<'_>>,
        known: &mut Shared,
        emit: Sink<'_>,
    ) {
        let [src, dst] = [way, way.other()].map(|way| self.ends[way.index()]);
        let origin = Origin { flow: self.id, way, opened: self.opened, src, dst };
        let messages = &mut [0; Kind::ALL.len()];
        let emit = &mut |message: &Message, entries: &[Entry]| {
            messages[message.kind as usize] += 1;
            emit(&origin, message, entries);
        };
        let Self { is_udp, decoder, coverage, decryptor, directions, joined, .. } = self;
        let Direction { stream, framing, seen, .. } = &mut directions[way.index()];
        let mut reading = Reading { at, way, decoder: &mut **decoder, known, coverage, emit };
        if let Some(Arrival { payload: bytes, whole, .. }) = new.filter(|_| *is_udp) {
            let len = bytes.len() as u64;
            *seen += len;
            framing.begin(None, &mut reading);
            let piece = if *whole { Piece::Bytes { bytes, starts: true } } else { Piece::Gap(len) };
            framing.take(piece, &mut reading);
        } else if let Some(new) = new {
            if new.flags & SYN != 0 || !new.payload.is_empty() {
                framing.begin((new.flags & SYN == 0).then_some(*joined), &mut reading);
            }
            stream.take(new, &mut |piece| {
                *seen += match piece {
                    Piece::Bytes { bytes, .. } => bytes.len() as u64,
                    Piece::Gap(missing) => missing,
                };
                match decryptor {
                    None => framing.take(piece, &mut reading),
                    Some(it) => it.take(way, piece, &mut |plain| framing.take(plain, &mut reading)),
                }
            });
        } else if let Some(it) = decryptor {
            it.decrypt(way, &[], &mut |plain| framing.take(plain, &mut reading));
        }
        if let Some(why) = decryptor.as_mut().and_then(|it| it.failure.take()) {
            coverage.last_lost = Some(Cause::Unreadable(why));
            // The framing has only noticed that bytes are missing.
            framing.cause =
                framing.cause.filter(|cause| *cause != Cause::Missing).or(coverage.last_lost);
            known.explanations.iter_mut().for_each(Vec::clear);
            known.explain(|| why.to_owned());
        }
        coverage.messages.iter_mut().zip(messages).for_each(|(count, new)| *count += *new);
        self.count_unread(way, at);
    }

    fn count_unread(&mut self, way: Way, at: Nanos) {
        let Self { decoder, decryptor, directions, .. } = self;
        let Direction { stream, framing, seen, unread, span, .. } = &mut directions[way.index()];
        let accounted = framing.accounted() + decryptor.as_ref().map_or(0, |it| it.accounted(way));
        let now = (*seen + stream.waiting()).saturating_sub(accounted) + decoder.stuck(way);
        if now > *unread {
            *span = (if *unread == 0 { at } else { span.0 }, at);
        }
        *unread = now;
    }

    /// Whether each direction has ended with a FIN.
    fn is_closed(&self) -> bool {
        self.directions.iter().all(|direction| direction.stream.is_done())
    }

    /// Frees the memory of what has ended, unless a late secret may still make it readable.
    pub(super) fn clean_up(&mut self, now: Nanos) {
        if self.is_waiting() {
            return;
        }
        for Direction { stream, framing, .. } in &mut self.directions {
            if framing.is_there() && (self.ended.is_some() || stream.is_done()) {
                framing.end(now, &mut self.coverage);
                stream.release();
            }
        }
        if self.ended.is_some() {
            self.decryptor = None;
        }
    }

    /// Forgets what a direction keeps; its framing is lost.
    pub(super) fn give_way(&mut self, way: Way, why: &'static str, at: Nanos, known: &mut Shared) {
        let Direction { stream, framing, seen, .. } = &mut self.directions[way.index()];
        *seen += stream.waiting();
        stream.release();
        let (decoder, coverage) = (&mut *self.decoder, &mut self.coverage);
        let emit = &mut |_: &Message, _: &[Entry]| ();
        framing.release(
            Cause::Unreadable(why),
            &mut Reading { at, way, decoder, known, coverage, emit },
        );
    }

    /// How much was read of it so far.
    pub(super) fn coverage(&self, now: Nanos) -> Coverage {
        let mut coverage = self.coverage;
        for direction in &self.directions {
            direction.framing.count_time(now, &mut coverage);
            direction.framing.count_lost(&mut coverage);
        }
        coverage
    }

    /// Adds the bytes that are not accounted for. `reset` is when raftq has reset all connections.
    /// With `only_raft`, the nodes are not known to have other connections at this port.
    pub(super) fn account(
        &self,
        reset: Option<Nanos>,
        only_raft: bool,
        add: &mut dyn FnMut(Unread),
    ) {
        let is_other = self.is_other();
        let has_survived = self.directions.iter().all(|it| it.after_end.0) && !self.is_closed();
        // Reading begins before the probes for TLS are in place, and those before the reset.
        let reset = reset.filter(|at| self.opened.is_none_or(|opened| opened < *at));
        let is_unlisted = self.directions.iter().all(|it| it.is_of_stranger && it.link.is_none());
        // Clients may use the same port.
        let of_raft = self.coverage.all_messages() - self.coverage.messages[Kind::Other as usize];
        if is_unlisted && of_raft >= UNLISTED_MIN {
            let (first, last) = (self.opened.unwrap_or(self.seen), self.seen);
            let (cause, bytes) = (balance::UNLISTED.into(), self.coverage.read);
            add(Unread { link: None, cause, bytes, first, last });
        }
        let both = self.directions.iter().zip([Way::There, Way::Back]);
        for (direction, way) in both.filter(|it| !it.0.is_excluded) {
            let link = direction.link.map(|ends| ends.map(|node| node.0));
            let cause = match direction.framing.cause {
                _ if is_other && only_raft && link.is_some() => balance::UNDESCRIBED,
                _ if is_other => continue,
                Some(cause) => cause.text(),
                None if self.is_waiting() => balance::NO_SECRET,
                None if self.decoder.stuck(way) > 0 => balance::PROGRAM_WAITS,
                None => balance::MISSING,
            };
            let mut count = |cause: &'static str, bytes, (first, last)| {
                if bytes > 0 {
                    add(Unread { link, cause: cause.into(), bytes, first, last });
                }
            };
            if reset.is_none_or(|at| direction.span.1.saturating_sub(at) > DRAINING) {
                count(cause, direction.unread, direction.span);
            }
            if has_survived {
                count(balance::AFTER_RESET, direction.after_end.1, (self.seen, self.seen));
            }
        }
    }

    /// Whether it carries something other than Raft: its very first bytes were plain and did not
    /// fit, or the decoder has recognized another protocol.
    fn is_other(&self) -> bool {
        let framings = || self.directions.iter().map(|it| &it.framing);
        let causes = || framings().filter_map(|it| it.cause);
        let begins_otherwise = self.coverage.read + self.coverage.skipped == 0
            && causes().next().is_some()
            && !causes().any(Cause::may_hide_raft);
        self.coverage.all_messages() == 0
            && (begins_otherwise || framings().any(|it| it.has_other_protocol))
    }

    pub(super) fn memory(&self) -> usize {
        let kept: usize =
            self.directions.iter().map(|d| d.stream.memory() + d.framing.memory()).sum();
        kept + self.decryptor.as_ref().map_or(0, |it| it.memory())
    }

    /// Whether a segment on these endpoints belongs to a new connection.
    pub(super) fn is_reopened_by(&self, new: &Arrival<'_>, way: Way) -> bool {
        let [own, other] = [way, way.other()].map(|way| &self.directions[way.index()].stream);
        if new.flags & SYN == 0 {
            return self.ended.is_some() && new.at.saturating_sub(self.seen) > LINGER;
        }
        match own.syn() {
            _ if self.ended.is_some() => true,
            // An acceptor that has restarted responds to a repeated SYN with another number.
            Some(_) if new.flags & ACK != 0 && own.is_untouched() && other.is_untouched() => false,
            Some(seq) => seq != new.seq,
            None if own.is_placed() => true,
            // If only the other side's SYN was seen, it may have overtaken this one.
            None => new.flags & ACK == 0 && !other.is_untouched(),
        }
    }
}
