//! Converts values of Go's `encoding/gob` to msgpack.
//!
//! ```text
//! message    length | -id | definition of a type    or    length | id | value
//! struct     (distance to the last field | value)... | 0
//! interface  name | definitions | id | length | value
//! ```
//!
//! A definition within an interface ends its message, and the value goes on in the next one.
//! Fields that gob leaves out are written with their zero values.

use super::buffer::Buffer;
use crate::wire::balance::TOO_LARGE;
use crate::wire::decoder::{KEPT_MAX, Step};
use raftq_common::number::{to_u32, to_usize};
use rmp::encode as msgpack;
use std::ops::Range;

const BOOL: i64 = 1;
const INT: i64 = 2;
const UINT: i64 = 3;
const FLOAT: i64 = 4;
const BYTES: i64 = 5;
const STRING: i64 = 6;
const INTERFACE: i64 = 8;

/// Limits of a direction: its types, the bytes of the names of their fields, and nested values.
const TYPES_MAX: usize = 128;
const NAMES_MAX: usize = 8 << 10;
const DEPTH_MAX: u32 = 32;

const INVALID: Step = Step::Mismatch("a value that is not gob");

type Read<T> = Result<T, Step>;

#[derive(Clone, Debug)]
enum Type {
    List(i64),
    Map([i64; 2]),
    /// Its part of [`Types::fields`].
    Struct(Range<usize>),
    /// It encodes itself, as `time.Time` does.
    Opaque,
}

/// The types that one direction has defined.
#[derive(Debug, Default)]
pub(super) struct Types {
    all: Vec<(i64, Type)>,
    /// Each with its part of `names`.
    fields: Vec<(Range<usize>, i64)>,
    names: Vec<u8>,
}

impl Types {
    /// Converts the next value, and returns its length with that of its definitions.
    pub(super) fn convert(&mut self, bytes: &[u8], out: &mut Buffer) -> Read<usize> {
        out.clear();
        let mut reader = Converter { types: self, bytes, at: 0, end: 0, out };
        let id = reader.type_id()?;
        reader.whole(id, 0)?;
        reader.has_room()?;
        if reader.at == reader.end { Ok(reader.at) } else { Err(INVALID) }
    }

    fn get(&self, id: i64) -> Option<Type> {
        self.all.iter().find(|it| it.0 == id).map(|it| it.1.clone())
    }
}

struct Converter<'a> {
    types: &'a mut Types,
    bytes: &'a [u8],
    at: usize,
    /// The end of the present message.
    end: usize,
    /// Writing to it never fails.
    out: &'a mut Buffer,
}

impl<'a> Converter<'a> {
    fn take(&mut self, len: usize) -> Read<&'a [u8]> {
        let bytes = self.bytes[self.at..self.end].get(..len).ok_or(INVALID)?;
        self.at += len;
        Ok(bytes)
    }

    /// One byte below 128, or the negated number of bytes before them.
    fn uint(&mut self) -> Read<u64> {
        match self.take(1)?[0] {
            small @ ..0x80 => Ok(small.into()),
            first @ 0xf8.. => {
                let bytes = self.take(first.wrapping_neg().into())?;
                Ok(bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
            }
            _ => Err(INVALID),
        }
    }

    fn int(&mut self) -> Read<i64> {
        let bits = self.uint()?;
        Ok((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed())
    }

    fn text(&mut self) -> Read<&'a [u8]> {
        let len = self.uint()?;
        self.take(to_usize(len))
    }

    /// Makes sure that so many further bytes have arrived, and allows reading them.
    fn extend(&mut self, len: usize) -> Read<()> {
        self.end = self.at.saturating_add(len);
        match self.end {
            end if end > KEPT_MAX => Err(Step::Lost(TOO_LARGE)),
            end if end > self.bytes.len() => Err(Step::Need(end)),
            _ => Ok(()),
        }
    }

    /// Reads definitions until the id of a value comes.
    fn type_id(&mut self) -> Read<i64> {
        for _ in 0..=TYPES_MAX {
            if self.at == self.end {
                self.extend(1)?;
                let first = self.bytes[self.at];
                self.extend(if first < 0xf8 { 1 } else { 1 + usize::from(first.wrapping_neg()) })?;
                let len = self.uint()?;
                self.extend(to_usize(len))?;
            }
            let id = self.int()?;
            if id >= 0 {
                return Ok(id);
            }
            self.define(id.wrapping_neg())?;
            if self.at < self.end {
                // Within another interface, the rest has a length of its own.
                self.uint()?;
            }
        }
        Err(INVALID)
    }

    /// Calls `read` with the index of each field of a struct that is there.
    fn fields(&mut self, mut read: impl FnMut(&mut Self, usize) -> Read<()>) -> Read<()> {
        let mut next = 0_usize;
        while let distance @ 1.. = self.uint()? {
            next = next.checked_add(to_usize(distance)).ok_or(INVALID)?;
            read(self, next - 1)?;
        }
        Ok(())
    }

    /// The name and the type of a field. Each definition begins with the same pair.
    fn named(&mut self) -> Read<(&'a [u8], i64)> {
        let mut pair = (&[][..], 0);
        self.fields(|it, index| match index {
            0 => it.text().map(|name| pair.0 = name),
            1 => it.int().map(|id| pair.1 = id),
            _ => Err(INVALID),
        })?;
        Ok(pair)
    }

    /// A definition is read again if its value was incomplete.
    fn define(&mut self, id: i64) -> Read<()> {
        const STRUCT: usize = 2;
        let (is_new, first) = (self.types.get(id).is_none(), self.types.fields.len());
        let (mut kind, mut inner) = (None, [0; 2]);
        self.fields(|it, own| {
            kind = Some(own);
            it.fields(|it, index| match index {
                0 => it.named().map(drop),
                1 if own == STRUCT => (0..it.uint()?).try_for_each(|_| it.define_field(is_new)),
                1 | 2 => it.int().map(|id| inner[index - 1] = id),
                _ => Err(INVALID),
            })
        })?;
        let defined = match kind.filter(|_| self.types.all.len() < TYPES_MAX) {
            Some(0 | 1) => Type::List(inner[0]),
            Some(STRUCT) => Type::Struct(first..self.types.fields.len()),
            Some(3) => Type::Map(inner),
            Some(4..=6) => Type::Opaque,
            _ => return Err(INVALID),
        };
        self.types.all.extend(is_new.then_some((id, defined)));
        Ok(())
    }

    fn define_field(&mut self, is_new: bool) -> Read<()> {
        let (name, id) = self.named()?;
        let Types { fields, names, .. } = &mut *self.types;
        if name.is_empty() || names.len() + name.len() > NAMES_MAX {
            return Err(INVALID);
        }
        if is_new {
            fields.push((names.len()..names.len() + name.len(), id));
            names.extend_from_slice(name);
        }
        Ok(())
    }

    /// A value that is in no other one. Unless it is a struct, it is sent as a field.
    fn whole(&mut self, id: i64, depth: u32) -> Read<()> {
        if !matches!(self.types.get(id), Some(Type::Struct(_))) && self.uint()? != 0 {
            return Err(INVALID);
        }
        self.value(id, depth)
    }

    fn has_room(&self) -> Read<()> {
        if self.out.is_cut() { Err(Step::Lost(TOO_LARGE)) } else { Ok(()) }
    }

    fn value(&mut self, id: i64, depth: u32) -> Read<()> {
        self.has_room()?;
        match (id, self.types.get(id)) {
            _ if depth > DEPTH_MAX => Err(INVALID),
            (BOOL, _) => self.uint().map(|it| _ = msgpack::write_bool(self.out, it != 0)),
            (INT, _) => self.int().map(|it| _ = msgpack::write_sint(self.out, it)),
            (UINT, _) => self.uint().map(|it| _ = msgpack::write_uint(self.out, it)),
            (FLOAT, _) => {
                let number = self.uint().map(|bits| f64::from_bits(bits.swap_bytes()));
                number.map(|it| _ = msgpack::write_f64(self.out, it))
            }
            (BYTES | STRING, _) | (_, Some(Type::Opaque)) => {
                self.text().map(|it| _ = msgpack::write_bin(self.out, it))
            }
            (INTERFACE, _) => self.interface(depth + 1),
            (_, Some(Type::List(item))) => {
                let count = u32::try_from(self.uint()?).map_err(|_| INVALID)?;
                _ = msgpack::write_array_len(self.out, count);
                (0..count).try_for_each(|_| self.value(item, depth + 1))
            }
            (_, Some(Type::Map(pair))) => {
                let count = u32::try_from(self.uint()?).map_err(|_| INVALID)?;
                _ = msgpack::write_map_len(self.out, count);
                (0..count).flat_map(|_| pair).try_for_each(|id| self.value(id, depth + 1))
            }
            (_, Some(Type::Struct(fields))) => self.structure(fields, depth + 1),
            (_, None) => Err(INVALID),
        }
    }

    /// It becomes a map whose only key is the name of its type, without the package.
    fn interface(&mut self, depth: u32) -> Read<()> {
        let name = self.text()?;
        if name.is_empty() {
            _ = msgpack::write_nil(self.out);
            return Ok(());
        }
        _ = msgpack::write_map_len(self.out, 1);
        _ = msgpack::write_bin(self.out, name.rsplit(|it| *it == b'.').next().unwrap_or(name));
        let id = self.type_id()?;
        self.uint()?;
        self.whole(id, depth)
    }

    fn structure(&mut self, fields: Range<usize>, depth: u32) -> Read<()> {
        _ = msgpack::write_map_len(self.out, to_u32(fields.len()));
        // The distance to the next field that is there; 0 after the last.
        let mut distance = self.uint()?;
        for field in fields {
            let (name, id) = self.types.fields[field].clone();
            _ = msgpack::write_bin(self.out, &self.types.names[name]);
            if distance == 1 {
                self.value(id, depth)?;
                distance = self.uint()?;
                continue;
            }
            distance = distance.saturating_sub(1);
            match (id, self.types.get(id)) {
                (BOOL, _) => _ = msgpack::write_bool(self.out, false),
                (INT | UINT | FLOAT, _) => _ = msgpack::write_uint(self.out, 0),
                (BYTES | STRING, _) => _ = msgpack::write_bin(self.out, &[]),
                (_, Some(Type::List(_))) => _ = msgpack::write_array_len(self.out, 0),
                (_, Some(Type::Map(_))) => _ = msgpack::write_map_len(self.out, 0),
                _ => _ = msgpack::write_nil(self.out),
            }
        }
        if distance == 0 { Ok(()) } else { Err(INVALID) }
    }
}
