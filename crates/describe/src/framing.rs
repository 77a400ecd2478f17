//! Recognizes the framing of a capture, and the format of its bodies.

use super::recording::Recording;
use raftq_common::Error;
use raftq_common::number::to_usize;
use raftq_core::wire::described::value::Format;
use raftq_core::wire::{Connection, Decoder, Emit, Protocol, Shared, Step, Way};
use std::cmp::Reverse;
use std::sync::{Arc, Mutex, PoisonError};

/// What to do without a proposal.
pub(super) const HINT: &str = "with `write` or `status`, a hunt also works without a protocol. To \
                               read this one, write a description or a decoder program \
                               (docs/protocols.md)";

/// Limits: the directions that are looked at, and the bytes of each.
const DIRECTIONS_MAX: usize = 64;
const BYTES_MAX: usize = 16 << 10;

/// Limits of the search for a length: its offset, and the bytes after it that it does not count.
const OFFSET_MAX: usize = 16;
const UNCOUNTED_MAX: usize = 48;

/// The first bytes of a direction.
#[derive(Debug, Default)]
struct Start {
    bytes: Vec<u8>,
    /// Where its segments end.
    ends: Vec<usize>,
    is_whole: bool,
    /// Whether its sender has accepted the connection.
    is_acceptor: bool,
}

#[derive(Debug)]
struct Collector {
    starts: Arc<Mutex<Vec<Start>>>,
    places: [Option<usize>; 2],
    is_whole: bool,
    dialler: Option<Way>,
}

impl Decoder for Collector {
    fn step(&mut self, way: Way, bytes: &[u8], _: &mut Shared, _: Emit<'_>) -> Step {
        let mut starts = self.starts.lock().unwrap_or_else(PoisonError::into_inner);
        let place = *self.places[way.index()].get_or_insert(starts.len());
        if place == starts.len() && place < DIRECTIONS_MAX {
            let (is_whole, is_acceptor) = (self.is_whole, self.dialler == Some(way.other()));
            starts.push(Start { is_whole, is_acceptor, ..Start::default() });
        }
        if let Some(start) = starts.get_mut(place).filter(|start| start.bytes.len() < BYTES_MAX) {
            start.bytes.extend(bytes);
            start.ends.push(start.bytes.len());
        }
        Step::Took(bytes.len())
    }

    fn lose(&mut self, way: Way) {
        (self.places[way.index()], self.is_whole) = (None, false);
    }

    fn regain(&mut self, _: Way, _: &[u8]) -> Option<usize> {
        Some(0)
    }
}

/// The field of a header that has the length.
#[derive(Clone, Copy)]
struct Length {
    at: usize,
    /// Its bytes; 0 for a varint.
    len: usize,
    is_little: bool,
    /// What has to be added to it for the length of the whole frame.
    uncounted: usize,
}

impl Length {
    fn all() -> impl Iterator<Item = Self> {
        let fields = [4, 8, 2].into_iter().flat_map(|len| [(len, false), (len, true)]);
        let fixed = (0..=OFFSET_MAX)
            .flat_map(move |at| fields.clone().map(move |(len, is_little)| (at, len, is_little)));
        let fixed = fixed.flat_map(|(at, len, is_little)| {
            let all = (at + len..=at + len + UNCOUNTED_MAX).chain([0]);
            all.map(move |uncounted| Self { at, len, is_little, uncounted })
        });
        fixed.chain([Self { at: 0, len: 0, is_little: true, uncounted: 0 }])
    }

    /// The end of the field, and the length of the frame.
    fn measure(self, bytes: &[u8]) -> Option<(usize, usize)> {
        let add = |sum: u64, byte: &u8| sum << 8 | u64::from(*byte);
        if self.len == 0 {
            let len = bytes.iter().take(4).position(|byte| *byte < 0x80)? + 1;
            return Some((
                len,
                len + bytes[..len].iter().rfold(0, |sum, b| sum << 7 | usize::from(b & 0x7f)),
            ));
        }
        let field = bytes.get(self.at..self.at + self.len)?.iter();
        let value = if self.is_little { field.rfold(0, add) } else { field.fold(0, add) };
        Some((self.at + self.len, to_usize(value).checked_add(self.uncounted)?))
    }

    /// The body of a frame, if a length with a fixed size is in a header of this size.
    fn body(self, frame: &[u8], header: usize) -> Option<&[u8]> {
        frame.get(if self.len == 0 { self.measure(frame)?.0 } else { header }..)
    }

    /// The keys of its framing.
    fn keys(self, header: usize) -> String {
        if self.len == 0 {
            return "length: varint".into();
        }
        let order = if self.is_little { "le" } else { "be" };
        let field = format!("u{}{order}@{}", self.len * 8, self.at);
        match header - self.uncounted {
            0 => format!("header: {header}, length: {field}"),
            less => format!("header: {header}, length: {{ field: {field}, add: -{less} }}"),
        }
    }

    /// The frames from an offset on, and how many of them end with a segment.
    fn frames(self, start: &Start, mut at: usize) -> (Vec<&[u8]>, usize) {
        let (mut frames, mut aligned) = (Vec::new(), 0);
        while let Some((_, len)) =
            self.measure(&start.bytes[at..]).filter(|(field, len)| len >= field)
            && let Some(frame) = start.bytes[at..].get(..len)
        {
            frames.push(frame);
            at += len;
            aligned += usize::from(start.ends.binary_search(&at).is_ok());
        }
        // Zeros look like many empty frames.
        if aligned * 4 < frames.len() { (Vec::new(), 0) } else { (frames, aligned) }
    }

    /// The same for a direction that may begin with something else. Also returns its length.
    fn best_frames(self, start: &Start) -> (Vec<&[u8]>, usize, usize) {
        let line = start.bytes.iter().take(256).position(|byte| !(b' '..=b'~').contains(byte));
        let line = line.filter(|end| *end > 0 && start.bytes[*end] == b'\n').map(|end| end + 1);
        let offsets = [0].into_iter().chain(line).chain(start.ends.iter().copied().take(3));
        let tried = offsets
            .map(|at| (self.frames(start, at), at))
            .map(|((frames, aligned), at)| (frames, aligned, at));
        tried.min_by_key(|(_, aligned, _)| Reverse(*aligned)).unwrap_or_default()
    }
}

/// The format that nearly all bodies have.
pub(super) fn format_of(bodies: &[&[u8]]) -> Format {
    let fits = |format: &Format| {
        let is_valid =
            |body: &&&[u8]| format.body(body).is_some_and(|it| it.children().next().is_some());
        let filled = bodies.iter().filter(|body| !body.is_empty());
        filled.clone().filter(is_valid).count() * 10 >= filled.count().max(1) * 9
    };
    [Format::Json, Format::Msgpack, Format::Protobuf]
        .into_iter()
        .find(fits)
        .unwrap_or(Format::Fixed)
}

fn with_length(starts: &[Start]) -> Option<String> {
    let score =
        |length: &Length| starts.iter().map(|start| length.best_frames(start).1).sum::<usize>();
    // If all frames have one size, any constant fits. A real length mostly counts what follows it.
    let rank =
        |(aligned, it): &(usize, Length)| (Reverse(*aligned), it.uncounted != it.at + it.len);
    let (aligned, length) = Length::all().map(|it| (score(&it), it)).min_by_key(rank)?;
    let segments: usize = starts.iter().map(|start| start.ends.len()).sum();
    if aligned < 4 || aligned * 5 < segments {
        return None;
    }
    let found: Vec<_> = starts.iter().map(|start| (start, length.best_frames(start))).collect();
    // The first frame of a direction may be a greeting.
    let frames = found.iter().flat_map(|(_, (frames, ..))| frames.iter().skip(1).copied());
    let firsts = found.iter().filter_map(|(_, (frames, ..))| frames.first().copied());
    let mut frames = Vec::from_iter(frames);
    frames.extend(firsts.filter(|_| found.iter().all(|(_, (frames, ..))| frames.len() < 3)));
    let first =
        found.iter().find(|(start, (_, aligned, at))| start.is_whole && *aligned > 1 && *at > 0);
    let preamble = first.map_or(String::new(), |(start, (.., at))| {
        if start.bytes[at - 1] == b'\n' {
            ", preamble: line".to_owned()
        } else {
            format!(", preamble: {at}")
        }
    });
    let format = |header: usize| {
        format_of(&Vec::from_iter(frames.iter().filter_map(|frame| length.body(frame, header))))
    };
    let least = length.uncounted.max(length.at + length.len);
    let has_body = |header: &usize| length.len > 0 && format(*header) != Format::Fixed;
    let header = (least..=least + OFFSET_MAX).find(has_body).unwrap_or(least);
    let (keys, format) = (length.keys(header), format(header));
    let greets = |is_acceptor: bool| {
        let own = found.iter().filter(|(it, _)| it.is_whole && it.is_acceptor == is_acceptor);
        let mut firsts = own.filter_map(|(_, (frames, _, at))| frames.first().filter(|_| *at == 0));
        let is_other = |body: &[u8]| !body.is_empty() && format_of(&[body]) != format;
        format != Format::Fixed && firsts.any(|it| length.body(it, header).is_some_and(is_other))
    };
    let greeting = format!(", preamble: {{ {keys} }}");
    let preamble = if preamble.is_empty() && greets(false) { &greeting } else { &preamble };
    let responses = greets(true).then(|| format!(", responses: {{ {keys}{greeting} }}"));
    Some(format!("{{ {keys}{preamble}{} }}", responses.unwrap_or_default()))
}

/// The offsets of the length in the header of a framing that [`recognize`] has returned.
pub(super) fn length_bytes(framing: &str) -> std::ops::Range<usize> {
    let range = || {
        let (before, after) = framing.split_once('@')?;
        let bits: usize =
            before.rsplit_once('u')?.1.trim_end_matches(['b', 'l', 'e']).parse().ok()?;
        let at: usize = after.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?;
        Some(at..at + bits / 8)
    };
    // A header that is no such field is a varint.
    range().unwrap_or(0..4)
}

/// Whether a direction begins with the definition of a struct, after the length of that.
fn is_gob(bytes: &[u8]) -> bool {
    let begins =
        |at| matches!(bytes.get(at..), Some([0x7f, 3, 1, ..] | [0xff, 0x81..=0xff, 3, 1, ..]));
    (1..=3).any(begins)
}

fn is_resp(bytes: &[u8]) -> bool {
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').take(8);
    lines.filter(|it| matches!(it, [b'*' | b'$' | b'+' | b':', .., b'\r', b'\n'])).count() >= 3
}

/// Returns `framing` as it is written in a description, or else what was seen. It fails if nothing
/// can be read.
pub(super) fn recognize(recording: &Recording) -> Result<Result<String, String>, Error> {
    if recording.is_udp {
        return Ok(Ok("udp".into()));
    }
    let starts = Arc::<Mutex<Vec<Start>>>::default();
    let own = Arc::clone(&starts);
    let collector = move |connection: &Connection| -> Box<dyn Decoder> {
        Box::new(Collector {
            starts: Arc::clone(&own),
            places: [None; 2],
            is_whole: connection.whole,
            dialler: connection.dialler,
        })
    };
    let mut reader = recording.reader(Protocol::of(collector));
    recording.each(false, &mut |_, segment| {
        reader.take(segment, &mut |_, _, _| ());
        true
    })?;
    let starts = starts.lock().unwrap_or_else(PoisonError::into_inner);
    let total: usize = starts.iter().map(|start| start.bytes.len()).sum();
    let most = |is: &dyn Fn(&[u8]) -> bool| {
        starts.iter().filter(|it| is(&it.bytes)).map(|it| it.bytes.len()).sum::<usize>() * 3 > total
    };
    let has = |bytes: &[u8], text: &[u8]| bytes.windows(text.len()).any(|window| window == text);
    let is_value = |format: Format, bytes: &[u8]| {
        let ends =
            starts.iter().find(|it| it.bytes == bytes).map_or_default(|it| it.ends.as_slice());
        let segments = [0].iter().chain(ends).zip(ends).map(|(from, to)| &bytes[*from..*to]);
        segments
            .filter(|it| format.body(it).is_some_and(|it| it.children().next().is_some()))
            .count()
            * 3
            > ends.len()
    };
    let word = if starts.iter().any(|start| start.bytes.starts_with(b"PRI * HTTP/2.0")) {
        "grpc"
    } else if most(&|bytes| has(bytes, b"\x0dServiceMethod\x01")) {
        "go-rpc"
    } else if most(&is_gob) {
        "gob-stream"
    } else if most(&is_resp) {
        "resp"
    } else if most(&|bytes| has(bytes, b"HTTP/1.")) {
        "http"
    } else if most(&|bytes| bytes.starts_with(b"{\"") || is_value(Format::Json, bytes)) {
        if most(&|bytes| has(bytes, b"}\n")) { "json-lines" } else { "json-stream" }
    } else if most(&|bytes| is_value(Format::Msgpack, bytes)) {
        "msgpack-stream"
    } else if total == 0 || most(&|bytes| bytes.starts_with(&[0x17, 3, 3])) {
        let hint = "if the peers use TLS, set `peer_tls: true` in the adapter, or capture from \
                    their start on and give their secrets with --key-log";
        return Err(Error::input_with_hint("no readable bytes were captured", hint));
    } else {
        let longest = starts.iter().max_by_key(|start| start.bytes.len());
        let first = longest.map_or_default(|it| &it.bytes[..it.ends[0].min(64)]).escape_ascii();
        let why = format!("the framing is not recognized; a connection begins with `{first}`");
        return Ok(with_length(&starts).ok_or(why));
    };
    Ok(Ok(word.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn among_frames_of_one_size_a_type_is_not_taken_for_the_length() {
        let frame = [1, 0, 0, 0, 4, 0x93, 2, 1, 3];
        let ends = (1..=20).map(|count| count * frame.len()).collect();
        let start = Start { bytes: frame.repeat(20), ends, is_whole: true, is_acceptor: false };
        assert_eq!(with_length(&[start]).as_deref(), Some("{ header: 5, length: u32be@1 }"));
    }
}
