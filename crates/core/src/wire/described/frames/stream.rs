//! Maps and lists of JSON or msgpack, one after the other. JSON may have white space between them,
//! as JSON lines do.

use super::{Frame, Interpreter, TLS, is_tls};
use crate::wire::decoder::{Connection, Decoder, Emit, KEPT_MAX, Shared, Step, Unframed, Way};
use crate::wire::described::json::Scanner;
use crate::wire::described::value::{Format, is_msgpack_container};
use crate::wire::protocols::msgpack::{Stop, Values};
use raftq_common::number::to_usize;

/// How far a value was scanned, so that no byte is scanned twice.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    at: usize,
    json: Scanner,
    /// The values of msgpack that are still to come.
    ahead: u64,
    /// Whether its beginning was read already, because it is too large to be kept.
    is_skipped: bool,
}

impl Progress {
    /// The end of the value. The error has the number of bytes that are needed to go on.
    fn end(&mut self, format: Format, bytes: &[u8]) -> Result<usize, Stop> {
        if format == Format::Json {
            let end = self.json.end(&bytes[self.at..]).map(|len| self.at + len);
            self.at = bytes.len();
            return end.ok_or(Stop::Short(bytes.len() as u64 + 1));
        }
        self.ahead += u64::from(self.at == 0 && !self.is_skipped);
        while self.ahead > 0 {
            let mut values = Values::new(&bytes[self.at..]);
            let children = values.shallow().map_err(|stop| match stop {
                Stop::Short(len) => Stop::Short(self.at as u64 + len),
                Stop::Wrong => Stop::Wrong,
            });
            // The first value is counted again when this is called again.
            let children = children
                .inspect_err(|_| self.ahead -= u64::from(self.at == 0 && !self.is_skipped))?;
            (self.at, self.ahead) =
                (self.at + values.at(), (self.ahead - 1).saturating_add(children));
        }
        Ok(self.at)
    }
}

#[derive(Debug)]
pub(super) struct Stream<I> {
    format: Format,
    dialler: Option<Way>,
    progress: [Progress; 2],
    interpreter: I,
}

impl<I> Stream<I> {
    pub(super) fn new(format: Format, connection: &Connection, interpreter: I) -> Self {
        Self { format, dialler: connection.dialler, progress: Default::default(), interpreter }
    }

    fn frame<'a>(&self, way: Way, bytes: &'a [u8]) -> Frame<'a> {
        Frame::plain(way, self.dialler == Some(way.other()), bytes)
    }

    fn begins_value(&self, byte: u8) -> bool {
        if self.format == Format::Json {
            matches!(byte, b'{' | b'[')
        } else {
            is_msgpack_container(byte)
        }
    }

    /// The number of bytes that only separate values.
    fn space(&self, bytes: &[u8]) -> usize {
        let is_space =
            |byte: &&u8| self.format == Format::Json && (byte.is_ascii_whitespace() || **byte == 0);
        bytes.iter().take_while(is_space).count()
    }
}

impl<I: Interpreter> Decoder for Stream<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        let progress = std::mem::take(&mut self.progress[way.index()]);
        let mut progress = if progress.at > bytes.len() { Progress::default() } else { progress };
        if progress.at == 0 && !progress.is_skipped && !self.begins_value(bytes[0]) {
            return match self.space(bytes) {
                0 if is_tls(bytes) => Step::Lost(TLS),
                0 => Step::Mismatch("neither a map nor a list"),
                space => Step::Took(space),
            };
        }
        let needed = match progress.end(self.format, bytes) {
            Ok(end) if progress.is_skipped => return Step::Took(end),
            Ok(end) => {
                let read = self.interpreter.read(&self.frame(way, &bytes[..end]), shared, emit);
                return read
                    .map_or(Step::Mismatch("a value that is not valid"), |_| Step::Took(end));
            }
            Err(Stop::Wrong) => return Step::Mismatch("a value that is not valid"),
            Err(Stop::Short(needed)) => needed,
        };
        let is_kept = to_usize(needed) <= KEPT_MAX;
        if is_kept && (!progress.is_skipped || progress.at == 0) {
            self.progress[way.index()] = progress;
            return Step::Need(to_usize(needed));
        }
        if !progress.is_skipped {
            self.interpreter.read(&Frame { is_cut: true, ..self.frame(way, bytes) }, shared, emit);
        }
        let mut step = Step::Took(progress.at);
        if progress.at == 0 {
            // One text or binary value of msgpack, whose length is known.
            (progress.ahead, step) = (progress.ahead.saturating_sub(1), Step::Skip(needed));
        }
        if self.format == Format::Json || progress.ahead > 0 {
            self.progress[way.index()] = Progress { at: 0, is_skipped: true, ..progress };
        }
        step
    }

    fn lose(&mut self, way: Way) {
        self.progress[way.index()] = Progress::default();
    }

    fn classify(&mut self, way: Way, bytes: &[u8]) -> Unframed {
        let mut rest = &bytes[self.space(bytes)..];
        while rest.first().is_some_and(|first| self.begins_value(*first))
            && let Ok(end) = Progress::default().end(self.format, rest)
            && self.interpreter.is_other(&self.frame(way, &rest[..end]))
        {
            rest = &rest[end + self.space(&rest[end..])..];
        }
        if rest.is_empty() { Unframed::NoRaft } else { Unframed::Unknown }
    }

    fn regain(&mut self, way: Way, bytes: &[u8]) -> Option<usize> {
        // A value within another one is followed by a comma, a bracket or a key. In msgpack it may
        // also be followed by its neighbour, so only the end of the segment proves anything.
        let (start, mut is_message) = (self.space(bytes), false);
        let mut rest = &bytes[start..];
        while let Some(first) = rest.first() {
            let end = Progress::default().end(self.format, rest).ok();
            let Some(end) = end.filter(|_| self.begins_value(*first)) else {
                let is_next = self.format == Format::Json && self.begins_value(*first);
                return (is_message && is_next).then_some(start);
            };
            is_message |= self.interpreter.recognize(&self.frame(way, &rest[..end])).is_some();
            rest = &rest[end + self.space(&rest[end..])..];
        }
        is_message.then_some(start)
    }
}
