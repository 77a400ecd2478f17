//! Values of JSON, msgpack, protobuf and fixed layouts. They are read in place, without allocating.

use super::json;
use crate::wire::fit::Excerpt;
pub use crate::wire::format::Format;
use crate::wire::protocols::msgpack::Values;
use crate::wire::protocols::protobuf::{self, Fields};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Below this depth, maps are hashed as their bytes.
const HASHED_DEPTH: u32 = 16;

impl Format {
    /// All of them, with their words in descriptions.
    pub const WORDS: [(&'static str, Self); 4] = [
        ("json", Self::Json),
        ("protobuf", Self::Protobuf),
        ("msgpack", Self::Msgpack),
        ("fixed", Self::Fixed),
    ];

    /// A whole body as a value. `None` if it is not of this format.
    #[must_use]
    pub fn body(self, bytes: &[u8]) -> Option<Value<'_>> {
        match self {
            Self::Json => {
                let (value, rest) = json::split(bytes.trim_ascii_start())?;
                rest.trim_ascii().is_empty().then(|| of_json(value))
            }
            Self::Msgpack => {
                let (value, rest) = msgpack_split(bytes)?;
                rest.is_empty().then(|| of_msgpack(value))
            }
            Self::Protobuf if Fields::new(bytes).any(|field| field.is_err()) => None,
            Self::Protobuf | Self::Fixed => Some(Value::Nested(self, bytes)),
        }
    }
}

/// A value in a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// There is no such field.
    Absent,
    /// A field of protobuf that was left out: 0, false or empty.
    Default,
    /// Null: there is such a field, without a value.
    Null,
    /// True or false.
    Bool(bool),
    /// A whole number.
    Number(u64),
    /// A whole number below 0.
    Negative(i64),
    /// Text as it is on the wire, or binary data.
    Text(&'a [u8]),
    /// A map or a list. In protobuf also text and binary data, which look the same.
    Nested(Format, &'a [u8]),
    /// The beginning of a map or a list whose rest was not kept.
    Cut(Format, &'a [u8]),
}

impl<'a> Value<'a> {
    /// Its fields or items. The key of an item is its index.
    #[must_use]
    pub fn children(self) -> Children<'a> {
        let (Self::Nested(format, bytes) | Self::Cut(format, bytes)) = self else {
            return Children { format: Format::Fixed, rest: &[], is_map: false, index: 0 };
        };
        let (is_map, rest) = match format {
            Format::Json => (bytes.first() == Some(&b'{'), bytes.get(1..).unwrap_or_default()),
            Format::Msgpack => {
                let mut values = Values::new(bytes);
                let is_map = matches!(bytes.first(), Some(0x80..=0x8f | 0xde | 0xdf));
                (is_map, values.shallow().map_or(&[][..], |_| &bytes[values.at()..]))
            }
            Format::Protobuf | Format::Fixed => (true, bytes),
        };
        Children { format, rest, is_map, index: 0 }
    }

    /// Whether it is a list.
    #[must_use]
    pub fn is_list(self) -> bool {
        matches!(self, Self::Nested(..) | Self::Cut(..)) && !self.children().is_map
    }

    /// Whether bytes within protobuf can be a message. `None` for any other value.
    pub(super) fn is_message(self) -> Option<bool> {
        let Self::Nested(format @ Format::Protobuf, bytes) = self else { return None };
        Some(format.body(bytes).is_some())
    }

    /// The field with this name, or the field or item with this number.
    pub(super) fn child(self, name: &[u8], number: Option<u64>) -> Self {
        self.among(self.children(), name, number)
    }

    /// The same, if these are its children.
    pub(super) fn among(
        self,
        mut children: impl Iterator<Item = (Self, Self)>,
        name: &[u8],
        number: Option<u64>,
    ) -> Self {
        let is_wanted = |key: Self| match key {
            Self::Number(own) => Some(own) == number,
            Self::Text(own) => own == name,
            _ => false,
        };
        let missing = match self {
            Self::Default | Self::Nested(Format::Protobuf, _) => Self::Default,
            Self::Null => Self::Null,
            _ => Self::Absent,
        };
        children.find(|(key, _)| is_wanted(*key)).map_or(missing, |(_, value)| value)
    }

    /// Its bytes, if it is text or is nested.
    #[must_use]
    pub const fn bytes(self) -> Option<&'a [u8]> {
        match self {
            Self::Text(bytes) | Self::Nested(_, bytes) => Some(bytes),
            _ => None,
        }
    }

    /// As a number. Some encoders write numbers as text.
    #[must_use]
    pub fn number(self) -> Option<u64> {
        match self {
            Self::Default => Some(0),
            Self::Number(number) => Some(number),
            Self::Text(digits) => decimal(digits),
            _ => None,
        }
    }

    /// As a number that may be negative. Binary formats have the sign in the highest of 64 bits.
    #[must_use]
    pub fn integer(self) -> Option<i64> {
        match self {
            Self::Negative(number) => Some(number),
            Self::Text([b'-', digits @ ..]) => 0_i64.checked_sub_unsigned(decimal(digits)?),
            _ => self.number().map(u64::cast_signed),
        }
    }

    pub(super) fn excerpt(self) -> Excerpt<'a> {
        match self {
            Self::Bool(true) => Excerpt::Text(b"true"),
            Self::Bool(false) => Excerpt::Text(b"false"),
            Self::Text(bytes) | Self::Nested(_, bytes) => Excerpt::Text(bytes),
            _ => self.integer().map_or(Excerpt::Nothing, Excerpt::Number),
        }
    }

    pub(super) fn signed(number: i64) -> Self {
        u64::try_from(number).map_or(Self::Negative(number), Self::Number)
    }

    /// Whether it is true, not 0, or not empty. Text counts as what it says. `None` if absent.
    pub(super) fn is_true(self) -> Option<bool> {
        let denials = [&b""[..], b"false", b"0", b"no"];
        Some(match self {
            Self::Absent => return None,
            Self::Default | Self::Null | Self::Number(0) => false,
            Self::Bool(is) => is,
            Self::Number(_) | Self::Negative(_) => true,
            Self::Nested(Format::Json | Format::Msgpack, _) => self.children().next().is_some(),
            Self::Text(bytes) | Self::Nested(_, bytes) | Self::Cut(_, bytes) => {
                !denials.iter().any(|word| bytes.eq_ignore_ascii_case(word))
            }
        })
    }

    /// Whether it is what a description writes as this text, which may be this number.
    pub(super) fn is(self, text: &[u8], number: Option<u64>) -> bool {
        match self {
            Self::Absent | Self::Cut(..) => false,
            Self::Default => number == Some(0) || matches!(text, b"" | b"false"),
            Self::Null => text == b"null",
            Self::Bool(is) => text == if is { &b"true"[..] } else { b"false" },
            Self::Number(own) => Some(own) == number,
            Self::Negative(own) => Some(own.cast_unsigned()) == number,
            Self::Text(bytes) | Self::Nested(_, bytes) => bytes == text,
        }
    }

    /// A number that identifies it as a member or as the id of a request.
    #[must_use]
    pub fn identity(self) -> Option<u64> {
        match self {
            Self::Absent | Self::Null | Self::Bool(_) | Self::Cut(..) => None,
            Self::Nested(Format::Protobuf | Format::Fixed, bytes) | Self::Text(bytes) => Some(
                decimal(bytes)
                    .or_else(|| packed(bytes))
                    .unwrap_or_else(|| xxh3_64(bytes) | 1 << 63),
            ),
            Self::Nested(..) => Some(self.hash(0, 0) | 1 << 63),
            Self::Default | Self::Number(_) | Self::Negative(_) => {
                self.integer().map(i64::cast_unsigned)
            }
        }
    }

    /// A hash that does not depend on the order of keys, which may change when a map is sent again.
    pub(super) fn hash(self, seed: u64, depth: u32) -> u64 {
        match self {
            Self::Absent | Self::Default | Self::Null => seed,
            Self::Bool(is) => xxh3_64_with_seed(&[u8::from(is)], seed),
            Self::Number(number) => xxh3_64_with_seed(&number.to_le_bytes(), seed),
            Self::Negative(number) => xxh3_64_with_seed(&number.to_le_bytes(), !seed),
            Self::Nested(Format::Json | Format::Msgpack, _) if depth < HASHED_DEPTH => {
                let pair = |(key, value): (Self, Self)| {
                    xxh3_64(&value.hash(key.hash(1, depth + 1), depth + 1).to_le_bytes())
                };
                let sum = self.children().map(pair).fold(0, u64::wrapping_add);
                xxh3_64_with_seed(&sum.to_le_bytes(), seed)
            }
            Self::Text(bytes) | Self::Nested(_, bytes) | Self::Cut(_, bytes) => {
                xxh3_64_with_seed(bytes, seed)
            }
        }
    }
}

/// The keys and values in a map, a list or a message of protobuf.
#[derive(Debug)]
pub struct Children<'a> {
    format: Format,
    rest: &'a [u8],
    is_map: bool,
    index: u64,
}

impl<'a> Iterator for Children<'a> {
    type Item = (Value<'a>, Value<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        // Whatever is wrong or cut ends the iteration.
        let rest = std::mem::take(&mut self.rest);
        let child = match self.format {
            Format::Json => self.json(rest),
            Format::Msgpack => self.msgpack(rest),
            Format::Protobuf => self.protobuf(rest),
            Format::Fixed => None,
        };
        self.index += 1;
        child
    }
}

impl<'a> Children<'a> {
    fn json(&mut self, bytes: &'a [u8]) -> Option<(Value<'a>, Value<'a>)> {
        let mut rest =
            if self.index == 0 { bytes.trim_ascii_start() } else { json::after(b',', bytes)? };
        let mut key = Value::Number(self.index);
        if self.is_map {
            let (text, behind) = json::split(rest).filter(|_| rest[0] == b'"')?;
            (key, rest) = (of_json(text), json::after(b':', behind)?);
        }
        let Some((value, behind)) = json::split(rest) else {
            return matches!(rest.first()?, b'{' | b'[')
                .then_some((key, Value::Cut(Format::Json, rest)));
        };
        self.rest = behind;
        (!value.is_empty()).then(|| (key, of_json(value)))
    }

    fn msgpack(&mut self, mut rest: &'a [u8]) -> Option<(Value<'a>, Value<'a>)> {
        let mut key = Value::Number(self.index);
        if self.is_map {
            let (own, behind) = msgpack_split(rest)?;
            (key, rest) = (of_msgpack(own), behind);
        }
        let Some((value, behind)) = msgpack_split(rest) else {
            return is_msgpack_container(*rest.first()?)
                .then_some((key, Value::Cut(Format::Msgpack, rest)));
        };
        self.rest = behind;
        Some((key, of_msgpack(value)))
    }

    fn protobuf(&mut self, rest: &'a [u8]) -> Option<(Value<'a>, Value<'a>)> {
        let mut fields = Fields::new(rest);
        let Ok((number, value)) = fields.next()? else {
            let (number, front) = protobuf::cut_field(rest)?;
            return Some((Value::Number(number), Value::Cut(Format::Protobuf, front)));
        };
        self.rest = fields.rest();
        let value = match value {
            protobuf::Value::Varint(number) | protobuf::Value::Fixed(number) => {
                Value::Number(number)
            }
            protobuf::Value::Bytes(bytes) => Value::Nested(Format::Protobuf, bytes),
        };
        Some((Value::Number(number), value))
    }
}

/// The number that these digits stand for.
pub(super) fn decimal(digits: &[u8]) -> Option<u64> {
    let add = |sum: u64, digit: &u8| {
        sum.checked_mul(10)?.checked_add(u64::from(char::from(*digit).to_digit(10)?))
    };
    digits.iter().try_fold(0, add).filter(|_| !digits.is_empty())
}

/// A name of up to eight characters as its bytes, the first one highest, so that it can be shown.
fn packed(name: &[u8]) -> Option<u64> {
    let mut bytes = [0; 8];
    bytes.get_mut(..name.len())?.copy_from_slice(name);
    name.iter().all(u8::is_ascii_graphic).then(|| u64::from_be_bytes(bytes))
}

/// A signed number that had this many bytes, from 1 to 8.
pub(super) const fn sign_extended(number: u64, len: usize) -> i64 {
    let unused = 64 - 8 * len;
    (number << unused).cast_signed() >> unused
}

fn of_json(text: &[u8]) -> Value<'_> {
    match text {
        [b'{' | b'[', ..] => Value::Nested(Format::Json, text),
        [b'"', inner @ .., b'"'] => Value::Text(inner),
        b"true" => Value::Bool(true),
        b"false" => Value::Bool(false),
        b"null" => Value::Null,
        [b'-', ..] => Value::Text(text.strip_suffix(b".0").unwrap_or(text))
            .integer()
            .map_or(Value::Text(text), Value::signed),
        _ => decimal(text.strip_suffix(b".0").unwrap_or(text))
            .map_or(Value::Text(text), Value::Number),
    }
}

fn msgpack_split(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut values = Values::new(bytes);
    values.skip().ok().map(|()| bytes.split_at(values.at()))
}

pub(super) const fn is_msgpack_container(marker: u8) -> bool {
    matches!(marker, 0x80..=0x9f | 0xdc..=0xdf)
}

fn of_msgpack(bytes: &[u8]) -> Value<'_> {
    let mut values = Values::new(bytes);
    match bytes[0] {
        marker if is_msgpack_container(marker) => Value::Nested(Format::Msgpack, bytes),
        marker @ (0xc2 | 0xc3) => Value::Bool(marker == 0xc3),
        0xc0 => Value::Null,
        marker @ 0xe0..=0xff => Value::Negative(marker.cast_signed().into()),
        0xd0..=0xd3 => {
            let number = bytes[1..].iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
            Value::signed(sign_extended(number, bytes.len() - 1))
        }
        0x00..=0x7f | 0xcc..=0xcf => values.uint().map_or(Value::Null, Value::Number),
        _ => Value::Text(values.bytes().unwrap_or(bytes)),
    }
}
