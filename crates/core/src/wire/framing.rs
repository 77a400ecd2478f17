//! The read state of one direction: bytes kept for an incomplete message, bytes to skip, and
//! whether the framing is lost.

use super::balance::{self, Cause, is_tls};
use super::coverage::Coverage;
use super::decoder::{Decoder, KEPT_MAX, Shared, Step, Unframed, Way};
use super::message::{Entry, Kind, Message};
use super::stream::Piece;
use crate::time::Nanos;
use raftq_common::number::to_usize;

/// How many bytes are added at once if a decoder does not know how many it needs.
const STRIDE: usize = 256;

/// After this many bytes without a point where reading can continue, a direction counts as
/// unreadable: it may be encrypted, or transfer a snapshot.
const HOPELESS: u64 = 1 << 20;

/// A connection that is older than raftq is observed from its first certain message on, if the
/// bytes before that came within this time after reading began.
const JOINING_MAX: Nanos = Nanos::from_secs(1);

/// The context for reading a piece of the stream.
pub(super) struct Reading<'a> {
    pub(super) at: Nanos,
    pub(super) way: Way,
    pub(super) decoder: &'a mut dyn Decoder,
    pub(super) known: &'a mut Shared,
    pub(super) coverage: &'a mut Coverage,
    pub(super) emit: &'a mut dyn FnMut(&Message, &[Entry]),
}

/// Whether a direction is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// It has not begun.
    #[default]
    Absent,
    Read,
    Lost,
    /// It has ended.
    Ended,
}

/// The read state of a direction.
#[derive(Debug, Default)]
pub(super) struct Framing {
    state: State,
    /// Bytes from the decoder's position on; empty, or fewer than `need`.
    kept: Vec<u8>,
    /// How many bytes the decoder needs at once.
    need: usize,
    /// How many bytes to skip.
    skip: u64,
    /// Since when `state` has its value.
    since: Nanos,
    /// Bytes that were passed over since the framing was lost.
    passed: u64,
    /// The time of the last segment in which no point to continue was found.
    searched: Nanos,
    /// Bytes that were read, skipped or excused, and those of them that the decoder has called
    /// unread.
    done: u64,
    disowned: u64,
    /// Why the first bytes that are not accounted for were not read.
    pub(super) cause: Option<Cause>,
    pub(super) has_other_protocol: bool,
}

impl Framing {
    /// Begins the direction: with its first byte, or for this reason in the middle.
    pub(super) fn begin(&mut self, joined: Option<Cause>, reading: &mut Reading<'_>) {
        if self.state != State::Absent {
            return;
        }
        self.since = reading.at;
        self.state = if joined.is_none() { State::Read } else { State::Lost };
        self.cause = joined;
        if joined.is_some() {
            reading.decoder.lose(reading.way);
        }
    }

    /// The bytes that hide no message. An incomplete one is of no use to its receiver either.
    pub(super) fn accounted(&self) -> u64 {
        (self.done + self.kept.len() as u64).saturating_sub(self.disowned)
    }

    /// Whether it has begun, and has not ended.
    pub(super) fn is_there(&self) -> bool {
        matches!(self.state, State::Read | State::Lost)
    }

    /// Whether its framing is known.
    pub(super) fn is_read(&self) -> bool {
        self.state == State::Read
    }

    /// Whether reading it further has been useless for long.
    pub(super) fn is_unreadable(&self) -> bool {
        self.state == State::Lost && self.passed >= HOPELESS
    }

    /// Adds the time since the last change of `state`.
    pub(super) fn count_time(&self, now: Nanos, coverage: &mut Coverage) {
        let lasted = now.saturating_sub(self.since).0;
        match self.state {
            State::Absent | State::Ended => {}
            State::Read => {
                coverage.read_ns = coverage.read_ns.saturating_add(lasted);
                coverage.there_ns = coverage.there_ns.saturating_add(lasted);
            }
            State::Lost => coverage.there_ns = coverage.there_ns.saturating_add(lasted),
        }
    }

    /// Counts this direction, if its framing is lost now.
    pub(super) fn count_lost(&self, coverage: &mut Coverage) {
        coverage.lost_now += u64::from(self.state == State::Lost);
    }

    /// Ends the direction.
    pub(super) fn end(&mut self, now: Nanos, coverage: &mut Coverage) {
        self.count_time(now, coverage);
        coverage.unread += self.kept.len() as u64;
        self.done += self.kept.len() as u64;
        self.state = State::Ended;
        self.kept = Vec::new();
    }

    /// Bytes of memory that it uses.
    pub(super) fn memory(&self) -> usize {
        self.kept.capacity()
    }

    /// Gives up the kept bytes, and frees their memory.
    pub(super) fn release(&mut self, why: Cause, reading: &mut Reading<'_>) {
        if self.state == State::Read {
            self.lose(why, reading);
        }
        self.kept = Vec::new();
    }

    /// Takes the next piece of the stream.
    pub(super) fn take(&mut self, piece: Piece<'_>, reading: &mut Reading<'_>) {
        match (piece, self.state) {
            (_, State::Absent | State::Ended) => {}
            (Piece::Gap(missing), State::Read) => {
                if self.skip >= missing {
                    self.pass_over(missing, reading);
                } else {
                    reading.coverage.unread += missing;
                    self.lose(Cause::Missing, reading);
                }
            }
            (Piece::Gap(missing), State::Lost) => {
                reading.coverage.unread += missing;
                self.passed = self.passed.saturating_add(missing);
            }
            (Piece::Bytes { bytes, .. }, State::Read) => self.read(bytes, reading),
            (Piece::Bytes { bytes, starts }, State::Lost) => self.look(bytes, starts, reading),
        }
    }

    /// Looks for a point where reading can continue.
    fn look(&mut self, bytes: &[u8], starts: bool, reading: &mut Reading<'_>) {
        let found = if starts { reading.decoder.regain(reading.way, bytes) } else { None };
        let began = reading.known.first_seen.unwrap_or_default();
        let is_early = |at: Nanos| at.saturating_sub(began) <= JOINING_MAX;
        let Some((before, rest)) = found.and_then(|at| bytes.split_at_checked(at)) else {
            reading.coverage.unread += bytes.len() as u64;
            match starts.then(|| reading.decoder.classify(reading.way, bytes)) {
                Some(Unframed::NoRaft) => self.done += bytes.len() as u64,
                Some(Unframed::EarlierCall) if is_early(reading.at) => {
                    self.done += bytes.len() as u64;
                }
                other => {
                    self.has_other_protocol |= other == Some(Unframed::OtherProtocol);
                    self.passed = self.passed.saturating_add(bytes.len() as u64);
                    self.searched = reading.at;
                }
            }
            return;
        };
        if self.cause == Some(Cause::Older) && is_early(self.searched) {
            self.done += self.passed + before.len() as u64;
            self.cause = None;
        }
        self.count_time(reading.at, reading.coverage);
        (self.state, self.since) = (State::Read, reading.at);
        reading.coverage.unread += before.len() as u64;
        reading.coverage.regained += 1;
        self.read(rest, reading);
    }

    fn pass_over(&mut self, len: u64, reading: &mut Reading<'_>) {
        self.skip -= len;
        self.done += len;
        reading.coverage.skipped += len;
    }

    fn lose(&mut self, why: Cause, reading: &mut Reading<'_>) {
        self.cause.get_or_insert(why);
        self.count_time(reading.at, reading.coverage);
        (self.state, self.since) = (State::Lost, reading.at);
        reading.coverage.lost += 1;
        reading.coverage.last_lost = Some(why);
        let why = why.text();
        reading.known.explain(|| format!("{why}; the rest is read from the next certain message"));
        reading.coverage.unread += self.kept.len() as u64;
        self.kept.clear();
        (self.skip, self.passed) = (0, 0);
        reading.decoder.lose(reading.way);
    }

    fn read(&mut self, mut bytes: &[u8], reading: &mut Reading<'_>) {
        while !bytes.is_empty() && self.state == State::Read {
            let passed = self.skip.min(bytes.len() as u64);
            if passed > 0 {
                self.pass_over(passed, reading);
                bytes = &bytes[to_usize(passed)..];
            } else if self.kept.is_empty() {
                bytes = self.read_slice(bytes, reading);
            } else {
                // Little more than is needed, so that later bytes are read in place. But if the
                // decoder asks for one more byte each time, several are added at once.
                let missing = self.need.saturating_sub(self.kept.len());
                let more = missing.max(self.kept.len().min(STRIDE)).min(bytes.len());
                self.kept.extend_from_slice(&bytes[..more]);
                bytes = &bytes[more..];
                if self.kept.len() >= self.need {
                    self.read_kept(reading);
                }
            }
        }
        reading.coverage.unread += bytes.len() as u64;
    }

    /// Reads the kept bytes, which are enough now.
    fn read_kept(&mut self, reading: &mut Reading<'_>) {
        let kept = std::mem::take(&mut self.kept);
        let mut bytes = &kept[..];
        while !bytes.is_empty() && self.state == State::Read {
            let passed = self.skip.min(bytes.len() as u64);
            self.pass_over(passed, reading);
            bytes = &bytes[to_usize(passed)..];
            if !bytes.is_empty() {
                bytes = self.step(bytes, reading);
                if self.need > bytes.len() {
                    break;
                }
            }
        }
        if self.state == State::Lost {
            reading.coverage.unread += bytes.len() as u64;
        }
        let left = if self.state == State::Read { bytes.len() } else { 0 };
        let start = kept.len() - bytes.len();
        self.kept = kept;
        self.kept.copy_within(start..start + left, 0);
        self.kept.truncate(left);
    }

    /// Reads while nothing is kept; bytes that the decoder cannot use yet are kept.
    fn read_slice<'a>(&mut self, bytes: &'a [u8], reading: &mut Reading<'_>) -> &'a [u8] {
        let rest = self.step(bytes, reading);
        if self.state == State::Read && self.need > rest.len() && !rest.is_empty() {
            self.kept.extend_from_slice(rest);
            return &[];
        }
        rest
    }

    /// One step of the decoder. Returns the bytes that are left, with `need` set for them.
    fn step<'a>(&mut self, bytes: &'a [u8], reading: &mut Reading<'_>) -> &'a [u8] {
        let Reading { way, decoder, known, emit, .. } = reading;
        self.need = 0;
        let mut lacks_entries = false;
        let step = decoder.step(*way, bytes, known, &mut |message, entries| {
            lacks_entries |=
                message.kind == Kind::Append && message.entries as usize > entries.len();
            emit(message, entries);
        });
        if lacks_entries && known.lists_entries {
            known.unread(balance::TOO_LARGE);
        }
        if let Some(why) = known.unread.take() {
            self.cause.get_or_insert(Cause::Unreadable(why));
            self.disowned += if let Step::Took(len) = step { len } else { bytes.len() } as u64;
        }
        match step {
            Step::Took(len) if (1..=bytes.len()).contains(&len) => {
                reading.coverage.read += len as u64;
                self.done += len as u64;
                &bytes[len..]
            }
            Step::Need(len) if (bytes.len() + 1..=KEPT_MAX).contains(&len) => {
                self.need = len;
                bytes
            }
            Step::Skip(len) if len > 0 => {
                self.skip = len;
                bytes
            }
            Step::Mismatch(why) if !is_tls(bytes) => {
                self.lose(Cause::Mismatch(why), reading);
                bytes
            }
            Step::Lost(why) | Step::Mismatch(why) => {
                self.cause =
                    self.cause.or(is_tls(bytes).then_some(Cause::Unreadable(balance::TLS)));
                self.lose(Cause::Unreadable(why), reading);
                bytes
            }
            _ => {
                self.lose(Cause::Unreadable("its decoder does not keep its promise"), reading);
                bytes
            }
        }
    }
}
