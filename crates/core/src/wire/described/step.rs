//! One step of a path.

use super::value::{Format, Value, sign_extended};
use crate::wire::protocols::protobuf;

/// A text of a description that a value is compared with, and the number that it stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Literal {
    pub(super) text: Box<[u8]>,
    pub(super) number: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A key, an index, or the number of a field.
    Key(Literal),
    /// An unsigned number of `len` bytes at an offset.
    Number {
        at: usize,
        len: usize,
        is_little: bool,
    },
    Varint {
        at: usize,
    },
    /// Bytes from an offset on; without `len`, to the end.
    Bytes {
        at: usize,
        len: Option<usize>,
    },
    /// Reads bytes as a value of a format.
    As(Format),
    /// Reads a number by its type, with the value of a field of protobuf that is left out.
    Scalar(Scalar, i64),
}

/// How the bits of a number are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scalar {
    /// Two's complement in this many bytes.
    Signed(usize),
    /// `sint32` and `sint64` of protobuf.
    Zigzag,
    Float,
    Double,
}

impl Scalar {
    /// `None` if it is not a whole number.
    #[expect(clippy::cast_possible_truncation, reason = "the number is whole and in range")]
    fn read(self, bits: u64) -> Option<i64> {
        let whole = |it: f64| (it.fract() == 0.0 && it.abs() < 9e15).then_some(it as i64);
        match self {
            Self::Signed(len) => Some(sign_extended(bits, len)),
            Self::Zigzag => Some((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed()),
            Self::Float => whole(f32::from_bits(u32::try_from(bits).ok()?).into()),
            Self::Double => whole(f64::from_bits(bits)),
        }
    }
}

impl Step {
    pub(super) fn take<'a>(&self, from: Value<'a>) -> Value<'a> {
        let slice = |at: usize, len: Option<usize>| {
            let (Value::Text(all) | Value::Nested(_, all) | Value::Cut(_, all)) = from else {
                return None;
            };
            len.map_or(all.get(at..), |len| all.get(at..)?.get(..len))
        };
        let value = match *self {
            Self::Key(ref key) => Some(from.child(&key.text, key.number)),
            Self::Number { at, len, is_little } => slice(at, Some(len)).map(|bytes| {
                let add = |sum: u64, byte: &u8| sum << 8 | u64::from(*byte);
                let all = bytes.iter();
                Value::Number(if is_little { all.rfold(0, add) } else { all.fold(0, add) })
            }),
            Self::Varint { at } => slice(at, None)
                .and_then(|it| protobuf::varint(it).ok())
                .map(|it| Value::Number(it.0)),
            Self::Bytes { at, len } => slice(at, len).map(|bytes| match from {
                Value::Cut(..) if len.is_none() => Value::Cut(Format::Fixed, bytes),
                _ => Value::Nested(Format::Fixed, bytes),
            }),
            Self::Scalar(scalar, default) => match from {
                Value::Number(bits) => scalar.read(bits).map(Value::signed),
                Value::Default if default != 0 => Some(Value::signed(default)),
                _ => Some(from),
            },
            Self::As(format) => match from {
                Value::Cut(_, bytes) => Some(Value::Cut(format, bytes)),
                Value::Default | Value::Null => Some(from),
                _ => from.bytes().and_then(|bytes| format.body(bytes)),
            },
        };
        value.unwrap_or(Value::Absent)
    }
}
