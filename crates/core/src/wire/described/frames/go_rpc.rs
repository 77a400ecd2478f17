//! Streams of gob, and the calls of Go's `net/rpc` in them: a header, and then the arguments or the
//! result. Over HTTP, they begin after a CONNECT and its response.
//!
//! Types are defined once in each direction, so a connection is read only from its first byte.

use super::buffer::Buffer;
use super::gob::Types;
use super::{Frame, Interpreter, TLS, is_tls};
use crate::wire::decoder::{Connection, Decoder, Emit, Shared, Step, Way};
use crate::wire::described::value::Format;

/// Limit of the lines of HTTP before the first call.
const PREAMBLE_MAX: usize = 1_024;

/// What comes next in a direction.
#[derive(Clone, Copy, Debug, Default)]
enum Next {
    #[default]
    Preamble,
    Header,
    /// The body of this call and exchange, unless it is to be skipped.
    Body(Option<(usize, u64)>),
}

#[derive(Debug)]
pub(super) struct GoRpc<I> {
    /// Without calls, each value is a frame.
    has_calls: bool,
    /// Whether a direction has begun with a CONNECT. Otherwise a response of HTTP is for a client.
    has_connect: bool,
    dialler: Option<Way>,
    directions: [(Next, Types); 2],
    value: Buffer,
    interpreter: I,
}

impl<I: Interpreter> GoRpc<I> {
    pub(super) fn new(has_calls: bool, connection: &Connection, interpreter: I) -> Self {
        let (directions, value) = Default::default();
        let dialler = connection.dialler;
        Self { has_calls, has_connect: false, dialler, directions, value, interpreter }
    }

    /// What follows the header in `value`; `None` if it is none.
    fn after_header(&mut self, shared: &mut Shared) -> Option<Next> {
        let header = Format::Msgpack.body(self.value.bytes())?;
        let method = header.child(b"ServiceMethod", None).bytes()?;
        let exchange = header.child(b"Seq", None).number()?;
        let has_failed = header.child(b"Error", None).is_true() == Some(true);
        let call = self.interpreter.call(method, shared).filter(|_| !has_failed);
        Some(Next::Body(call.map(|call| (call, exchange))))
    }
}

/// Passes over the lines of HTTP; `None` if there are none.
fn preamble(bytes: &[u8], has_connect: bool) -> Option<Step> {
    let begins = |start: &[u8]| start.iter().zip(bytes).all(|(wanted, byte)| wanted == byte);
    if !(begins(b"CONNECT ") || (has_connect && begins(b"HTTP/1."))) {
        return is_tls(bytes).then_some(Step::Lost(TLS));
    }
    let is_end =
        |end: &usize| matches!(bytes[..*end], [.., b'\n', b'\n'] | [.., b'\n', b'\r', b'\n']);
    Some(match (0..=bytes.len().min(PREAMBLE_MAX)).find(is_end) {
        Some(end) => Step::Took(end),
        None if bytes.len() < PREAMBLE_MAX => Step::Need(bytes.len() + 1),
        None => Step::Lost("a CONNECT without an end"),
    })
}

impl<I: Interpreter> Decoder for GoRpc<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        let (next, types) = &mut self.directions[way.index()];
        if let Next::Preamble = next
            && let Some(step) = preamble(bytes, self.has_connect)
        {
            self.has_connect |= bytes.starts_with(b"CONNECT ");
            return step;
        }
        let len = match types.convert(bytes, &mut self.value) {
            Ok(len) => len,
            Err(step) => return step,
        };
        let frame = Frame::plain(way, self.dialler == Some(way.other()), self.value.bytes());
        match std::mem::replace(next, Next::Header) {
            _ if !self.has_calls => _ = self.interpreter.read(&frame, shared, emit),
            Next::Body(None) => {}
            Next::Body(Some((call, exchange))) => {
                let frame = Frame { call, exchange: Some(exchange), ..frame };
                self.interpreter.read(&frame, shared, emit);
            }
            Next::Preamble | Next::Header => match self.after_header(shared) {
                Some(next) => self.directions[way.index()].0 = next,
                None => return Step::Mismatch("gob without the headers of net/rpc"),
            },
        }
        self.value.clear();
        Step::Took(len)
    }

    fn lose(&mut self, _: Way) {}

    fn regain(&mut self, _: Way, _: &[u8]) -> Option<usize> {
        None
    }
}
