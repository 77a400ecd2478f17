//! The protocol of Redis (RESP). Each value becomes a list of msgpack: an array has its items, a
//! line has its words, and anything else is the only item. An error keeps its `-`.
//!
//! A type of RESP 3 is read as what Redis sends for it in RESP 2, so one description fits both.
//! Attributes are left out. A push begins with its name and responds to nothing, so it is read as a
//! request of the end that sends it.

use super::buffer::Buffer;
use super::{Frame, Interpreter, Order, TLS, is_tls};
use crate::wire::decoder::{Connection, Decoder, Emit, Shared, Step, Way};
use crate::wire::described::value::Value;
use raftq_common::number::to_u32;
use rmp::decode::{read_array_len, read_bin_len};
use rmp::encode as msgpack;

/// Limit of a line, which is that of Redis.
const LINE_MAX: usize = 64 << 10;

/// The length of the format before a verbatim string, such as `txt:`.
const FORMAT_LEN: u32 = 4;

const INVALID: Step = Step::Mismatch("a value that is not RESP");

/// Converts one value after the other. Each byte is looked at once.
#[derive(Debug, Default)]
struct Converter {
    /// Writing to it never fails.
    out: Buffer,
    /// The items that are still to come, in all arrays.
    ahead: u64,
    /// The items that are still to come in attributes.
    ignored: u64,
    is_push: bool,
    /// The bytes of a bulk string that are still to come before its line break.
    bulk: Option<usize>,
    /// How many of them are left out: its format, or all of them in an attribute.
    skipped: usize,
    /// The bytes of the next line that have no line break.
    searched: usize,
}

impl Converter {
    /// Reads a line or a part of a bulk string, and returns its length.
    fn next(&mut self, bytes: &[u8]) -> Result<usize, Step> {
        if let Some(left @ 1..) = &mut self.bulk {
            let len = bytes.len().min(*left);
            self.out.push(&bytes[self.skipped.min(len)..len]);
            self.skipped = self.skipped.saturating_sub(len);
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
        // An attribute comes before an item, and is none itself.
        if let Some(pairs) = line.strip_prefix(b"|") {
            let pairs = u32::try_from(Value::Text(pairs).integer()?).ok()?;
            self.ignored = self.ignored.checked_add(2 * u64::from(pairs))?;
            return Some(());
        }
        let (is_ignored, mut discarded) = (self.ignored > 0, Buffer::default());
        let (out, ahead) = if is_ignored {
            (&mut discarded, &mut self.ignored)
        } else {
            (&mut self.out, &mut self.ahead)
        };
        let is_first = *ahead == 0;
        *ahead = ahead.saturating_sub(1);
        let Some((&marker, rest)) = line.split_first() else { return is_first.then_some(()) };
        if is_first {
            self.is_push = marker == b'>';
        }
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
            (b'*' | b'~' | b'%' | b'>', count) if is_first || marker != b'>' => {
                let each = if marker == b'%' { 2 } else { 1 };
                let count = u32::try_from(count?).ok()?.checked_mul(each)?;
                *ahead = ahead.checked_add(count.into())?;
                _ = msgpack::write_array_len(out, count);
            }
            (b'$' | b'=' | b'!', len) => {
                let len = u32::try_from(len?).ok()?;
                let format = if marker == b'=' { FORMAT_LEN } else { 0 };
                let sign: &[u8] = if marker == b'!' { b"-" } else { b"" };
                let kept = len.checked_sub(format)?.checked_add(to_u32(sign.len()))?;
                let skipped = if is_ignored { len } else { format };
                (self.bulk, self.skipped) = (Some(len as usize), skipped as usize);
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
        let is_response = !self.is_push && dialler == Some(way.other());
        let order = if self.is_push { order_of_push(bytes) } else { Order::Next };
        let frame = Frame { order, is_cut, ..Frame::plain(way, is_response, bytes) };
        (self.ahead == 0 && self.bulk.is_none() && (is_cut || !bytes.is_empty())).then_some(frame)
    }
}

/// `SUBSCRIBE` and similar commands get a push for each channel instead of a response.
fn order_of_push(mut list: &[u8]) -> Order {
    let len = read_array_len(&mut list).and_then(|_| read_bin_len(&mut list));
    let name = len.ok().and_then(|len| list.get(..len as usize));
    if name.is_some_and(|it| it.ends_with(b"subscribe")) { Order::Lost } else { Order::Outside }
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
        (own.ahead, own.ignored, own.bulk, own.searched) = (0, 0, None, 0);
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
            (">2 +message :1", "*2 +message :1"),
            ("|1 +a $2 bc $1 d", "$1 d"),
            ("|0 +OK", "+OK"),
            ("*2 :1 |1 +a *2 |1 +b _ :8 !1 x :2", "*2 :1 :2"),
            ("%2 +term :7 +log ~2 #f _", "*4 +term :7 +log *2 :0 $-1"),
        ] {
            assert_eq!(convert(new).expect(new), convert(old).expect(old), "{new}");
        }
        for incomplete in ["|1 +a :1", "*1 |1 +a :1", ">2 :1"] {
            assert_eq!(convert(incomplete), None, "{incomplete}");
        }
        for unread in ["*1 >1 :1", "|-1 :2", "#x", "_x", "=2 ab", "%1 :1", "%4294967295", "$?"] {
            assert_eq!(convert(unread), None, "{unread}");
        }
    }
}
