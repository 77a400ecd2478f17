//! Frames that begin with a header, which has the length of the rest.

use super::{FRONT, Frame, Interpreter, TLS, is_tls};
use crate::wire::decoder::{Connection, Decoder, Emit, KEPT_MAX, Shared, Step, Unframed, Way};
use crate::wire::described::path::{Context, Expression};
use crate::wire::protocols::protobuf::{self, Broken};
use raftq_common::number::to_usize;

/// No frame is longer. Bytes that are no header often give a larger number.
const FRAME_MAX: usize = 1 << 30;

/// Limit of a line before the first frame.
const LINE_MAX: usize = 1_024;

/// The frames of the dialler, and those of the other end if they differ.
#[derive(Debug)]
pub struct Layouts {
    pub(in crate::wire::described) requests: Layout,
    pub(in crate::wire::described) responses: Option<Layout>,
}

/// The frames of one direction.
#[derive(Debug)]
pub struct Layout {
    pub(in crate::wire::described) magic: Vec<u8>,
    pub(in crate::wire::described) header: usize,
    /// The number of bytes after the header. `None` if that is a varint after the header.
    pub(in crate::wire::described) length: Option<Expression>,
    pub(in crate::wire::described) preamble: Option<Preamble>,
}

/// What comes before the first frame.
#[derive(Debug)]
pub(in crate::wire::described) enum Preamble {
    /// A line, if the first bytes are these.
    Line(Vec<u8>),
    Frame(Box<Layout>),
}

impl Layout {
    /// The lengths of the header and of the whole frame at the start of these bytes.
    fn measure(&self, bytes: &[u8]) -> Result<(usize, usize), Step> {
        if !self.magic.iter().zip(bytes).all(|(wanted, byte)| wanted == byte) {
            return Err(Step::Mismatch("a frame does not begin with `magic`"));
        }
        let (header, rest) = bytes.split_at_checked(self.header).ok_or(Step::Need(self.header))?;
        let (header, length) = match (&self.length, protobuf::varint(rest)) {
            (Some(length), _) => (header.len(), length.size(&Context::new(header))),
            (None, Ok((length, body))) => (bytes.len() - body.len(), Some(to_usize(length))),
            (None, Err(Broken::Short)) => return Err(Step::Need(bytes.len() + 1)),
            (None, Err(Broken::Wrong)) => (0, None),
        };
        let length = length.filter(|length| *length <= FRAME_MAX && header + length > 0);
        Ok((header, header + length.ok_or(Step::Mismatch("a frame of no possible length"))?))
    }
}

impl Preamble {
    /// `None` if there is none.
    fn skip(&self, bytes: &[u8]) -> Option<Step> {
        match self {
            Self::Frame(layout) => Some(
                layout
                    .measure(bytes)
                    .map_or_else(|step| step, |(_, whole)| Step::Skip(whole as u64)),
            ),
            Self::Line(start) if start.iter().zip(bytes).any(|(wanted, byte)| wanted != byte) => {
                None
            }
            Self::Line(_) => {
                Some(match bytes.iter().take(LINE_MAX).position(|byte| *byte == b'\n') {
                    Some(end) => Step::Took(end + 1),
                    None if bytes.len() < LINE_MAX => Step::Need(bytes.len() + 1),
                    None => Step::Lost("a line without an end"),
                })
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Length<I> {
    layouts: &'static Layouts,
    dialler: Option<Way>,
    /// Whether a direction is past its preamble.
    is_open: [bool; 2],
    interpreter: I,
}

impl<I> Length<I> {
    pub(super) const fn new(
        layouts: &'static Layouts,
        connection: &Connection,
        interpreter: I,
    ) -> Self {
        Self { layouts, dialler: connection.dialler, is_open: [false; 2], interpreter }
    }

    /// The layout of a direction, and whether it is that of the end that was dialled.
    fn layout(&self, way: Way) -> (&'static Layout, bool) {
        let is_response = self.dialler == Some(way.other());
        let own = self.layouts.responses.as_ref().filter(|_| is_response);
        (own.unwrap_or(&self.layouts.requests), is_response)
    }
}

impl<I: Interpreter> Decoder for Length<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        let (layout, is_response) = self.layout(way);
        if !self.is_open[way.index()] {
            if is_tls(bytes) && bytes.get(5).is_some_and(|hello| matches!(hello, 1 | 2)) {
                return Step::Lost(TLS);
            }
            let has_own = !is_response || self.layouts.responses.is_some();
            let step = layout.preamble.as_ref().filter(|_| has_own).and_then(|it| it.skip(bytes));
            self.is_open[way.index()] = !matches!(step, Some(Step::Need(_)));
            if let Some(step) = step {
                return step;
            }
        }
        let (header, whole) = match layout.measure(bytes) {
            Ok(lengths) => lengths,
            Err(step) => return step,
        };
        let kept = if whole > KEPT_MAX { FRONT } else { whole };
        let Some(bytes) = bytes.get(..kept) else { return Step::Need(kept) };
        let (is_cut, missing) = (kept < whole, whole - kept);
        let frame = Frame { header, is_cut, missing, ..Frame::plain(way, is_response, bytes) };
        match self.interpreter.read(&frame, shared, emit) {
            Some(0) if !is_cut => Step::Took(whole),
            Some(trailer) if to_usize(trailer) <= FRAME_MAX => Step::Skip(whole as u64 + trailer),
            _ => Step::Mismatch("a frame whose body is not of the format in `body`"),
        }
    }

    fn lose(&mut self, way: Way) {
        self.is_open[way.index()] = true;
    }

    fn classify(&mut self, way: Way, mut bytes: &[u8]) -> Unframed {
        let (layout, is_response) = self.layout(way);
        while let Ok((header, whole)) = layout.measure(bytes)
            && let Some((frame, rest)) = bytes.split_at_checked(whole)
            && self.interpreter.is_other(&Frame { header, ..Frame::plain(way, is_response, frame) })
        {
            bytes = rest;
        }
        if bytes.is_empty() { Unframed::NoRaft } else { Unframed::Unknown }
    }

    fn regain(&mut self, way: Way, mut bytes: &[u8]) -> Option<usize> {
        // One message that ends with the segment, or two in a row.
        let (layout, is_response) = self.layout(way);
        for _ in 0..2 {
            let (header, whole) = layout.measure(bytes).ok()?;
            let frame = Frame { header, ..Frame::plain(way, is_response, bytes.get(..whole)?) };
            bytes = bytes[whole..].get(to_usize(self.interpreter.recognize(&frame)?)..)?;
            if bytes.is_empty() {
                break;
            }
        }
        Some(0)
    }
}
