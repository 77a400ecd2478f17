//! The protocol of Redis (RESP). Each value becomes a list of msgpack: an array has its items, a
//! line has its words, and anything else is the only item. An error keeps its `-`.
//!
//! A type of RESP 3 is read as what Redis sends for it in RESP 2, so one description fits both.
//! Pushes and attributes have no such form, and are not read.

use super::buffer::Buffer;
use super::{Frame, Interpreter, TLS, is_tls};
use crate::wire::decoder::{Connection, Decoder, Emit, Shared, Step, Way};
use crate::wire::described::value::Value;
use raftq_common::number::to_u32;
use rmp::encode as msgpack;

/// Limit of a line, which is that of Redis.
const LINE_MAX: usize = 64 << 10;

/// The length of the format before a verbatim string, such as `txt:`.
const FORMAT_LEN: u32 = 4;

const INVALID: Step = Step::Lost("a value that is not RESP");

/// Converts one value after the other. Each byte is looked at once.
#[derive(Debug, Default)]
struct Converter {
    /// Writing to it never fails.
    out: Buffer,
    /// The items that are still to come, in all arrays.
    ahead: u64,
    /// The bytes of a bulk string that are still to come before its line break.
    bulk: Option<usize>,
    /// How many of them are its format.
    format: usize,
    /// The bytes of the next line that have no line break.
    searched: usize,
}

impl Converter {
    /// Reads a line or a part of a bulk string, and returns its length.
    fn next(&mut self, bytes: &[u8]) -> Result<usize, Step> {
        if let Some(left @ 1..) = &mut self.bulk {
            let len = bytes.len().min(*left);
            self.out.push(&bytes[self.format.min(len)..len]);
            self.format = self.format.saturating_sub(len);
            *left -= len;
            return Ok(len);
        }
        let from = std::mem::take(&mut self.searched).min(bytes.len());
        let Some(end) = bytes[from..].iter().position(|byte| *byte == b'\n') else {
            self.searched = bytes.len();
            return Err(if bytes.len() < LINE_MAX { Step::Need(bytes.len() + 1) } else { INVALID });
        };
        let line = &bytes[..from + end];
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        match self.bulk.take() {
            Some(_) if !line.is_empty() => return Err(INVALID),
            Some(_) => {}
            None => self.line(line).ok_or(INVALID)?,
        }
        Ok(from + end + 1)
    }

    fn line(&mut self, line: &[u8]) -> Option<()> {
        let (out, is_first) = (&mut self.out, self.ahead == 0);
        self.ahead = self.ahead.saturating_sub(1);
        let Some((&marker, rest)) = line.split_first() else { return is_first.then_some(()) };
        if is_first && matches!(marker, b'$' | b':' | b'_' | b'#' | b',' | b'(' | b'=' | b'!') {
            _ = msgpack::write_array_len(out, 1);
        }
        let text = if marker == b'+' { rest } else { line };
        match (marker, Value::Text(rest).integer()) {
            (b'*' | b'$', Some(-1)) => _ = msgpack::write_nil(out),
            (b':', number) => _ = msgpack::write_sint(out, number?),
            (b'_', _) if rest.is_empty() => _ = msgpack::write_nil(out),
            (b'#', _) if matches!(rest, b"t" | b"f") => {
                _ = msgpack::write_sint(out, (rest == b"t").into());
            }
            (b',' | b'(', _) => _ = msgpack::write_bin(out, rest),
            (b'*' | b'~' | b'%', count) => {
                let each = if marker == b'%' { 2 } else { 1 };
                let count = u32::try_from(count?).ok()?.checked_mul(each)?;
                self.ahead = self.ahead.checked_add(count.into())?;
                _ = msgpack::write_array_len(out, count);
            }
            (b'$' | b'=' | b'!', len) => {
                let len = u32::try_from(len?).ok()?;
                let format = if marker == b'=' { FORMAT_LEN } else { 0 };
                let sign: &[u8] = if marker == b'!' { b"-" } else { b"" };
                let kept = len.checked_sub(format)?.checked_add(to_u32(sign.len()))?;
                (self.bulk, self.format) = (Some(len as usize), format as usize);
                _ = msgpack::write_bin_len(out, kept);
                out.push(sign);
            }
            (b'+' | b'-' | b'a'..=b'z' | b'A'..=b'Z', _) if is_first => {
                let words = text.split(|byte| *byte == b' ').filter(|word| !word.is_empty());
                _ = msgpack::write_array_len(out, to_u32(words.clone().count()));
                words.for_each(|word| _ = msgpack::write_bin(out, word));
            }
            (b'+' | b'-', _) => _ = msgpack::write_bin(out, text),
            _ => return None,
        }
        Some(())
    }

    /// The value, if it is complete.
    fn frame(&self, way: Way, dialler: Option<Way>) -> Option<Frame<'_>> {
        let (bytes, is_cut) = (self.out.bytes(), self.out.is_cut());
        let frame = Frame { is_cut, ..Frame::plain(way, dialler == Some(way.other()), bytes) };
        (self.ahead == 0 && self.bulk.is_none() && (is_cut || !bytes.is_empty())).then_some(frame)
    }
}

#[derive(Debug)]
pub(super) struct Resp<I> {
    dialler: Option<Way>,
    directions: [Converter; 2],
    interpreter: I,
}

impl<I> Resp<I> {
    pub(super) fn new(connection: &Connection, interpreter: I) -> Self {
        Self { dialler: connection.dialler, directions: Default::default(), interpreter }
    }
}

impl<I: Interpreter> Decoder for Resp<I> {
    fn step(&mut self, way: Way, bytes: &[u8], shared: &mut Shared, emit: Emit<'_>) -> Step {
        let own = &mut self.directions[way.index()];
        if own.bulk.is_none() && !matches!(bytes[0], b'\r' | b'\n' | b' '..=b'~') {
            return if is_tls(bytes) { Step::Lost(TLS) } else { INVALID };
        }
        let len = match own.next(bytes) {
            Ok(len) => len,
            Err(step) => return step,
        };
        if let Some(frame) = own.frame(way, self.dialler) {
            self.interpreter.read(&frame, shared, emit);
            own.out.clear();
        }
        Step::Took(len)
    }

    fn lose(&mut self, way: Way) {
        let own = &mut self.directions[way.index()];
        (own.ahead, own.bulk, own.searched) = (0, None, 0);
        own.out.clear();
    }

    /// The segment has to consist of messages. An item of an array may look like any other value.
    fn regain(&mut self, way: Way, mut bytes: &[u8]) -> Option<usize> {
        let (own, mut is_complete) = (&mut self.directions[way.index()], false);
        while !bytes.is_empty()
            && let Ok(len) = own.next(bytes)
        {
            let frame = own.frame(way, self.dialler);
            is_complete = frame.is_some();
            if frame.is_some_and(|it| self.interpreter.recognize(&it).is_none()) {
                break;
            } else if is_complete {
                own.out.clear();
            }
            bytes = &bytes[len..];
        }
        self.lose(way);
        (bytes.is_empty() && is_complete).then_some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Spaces separate its lines.
    fn convert(value: &str) -> Option<Vec<u8>> {
        let text = value.replace(' ', "\r\n") + "\r\n";
        let (mut converter, mut rest) = (Converter::default(), text.as_bytes());
        while !rest.is_empty() {
            let part = if converter.bulk > Some(0) { &rest[..1] } else { rest };
            rest = &rest[converter.next(part).ok()?..];
        }
        Some(converter.frame(Way::There, None)?.bytes.to_vec())
    }

    #[test]
    fn a_value_of_resp_3_is_read_as_that_of_resp_2() {
        for (new, old) in [
            ("_", "$-1"),
            ("#t", ":1"),
            (",1.5", "$3 1.5"),
            ("(12", "$2 12"),
            ("=6 txt:ab", "$2 ab"),
            ("!3 ERR", "-ERR"),
            ("%2 +term :7 +log ~2 #f _", "*4 +term :7 +log *2 :0 $-1"),
        ] {
            assert_eq!(convert(new).expect(new), convert(old).expect(old), "{new}");
        }
        for unread in [">1 :1", "|1 +a :1 :2", "#x", "_x", "=2 ab", "%1 :1", "%4294967295", "$?"] {
            assert_eq!(convert(unread), None, "{unread}");
        }
    }
}
