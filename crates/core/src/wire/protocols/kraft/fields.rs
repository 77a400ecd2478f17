//! The primitive types of Kafka's protocol. Each reader returns `None` if the bytes do not fit.

use crate::wire::change::Tag;
use crate::wire::message::{Member, Position};
use crate::wire::protocols::protobuf::varint;
use xxhash_rust::xxh3::xxh3_64;

/// The bytes of a UUID.
pub(super) const UUID: usize = 16;

/// The topic of the quorum, whose only partition is 0.
const TOPIC: &[u8] = b"__cluster_metadata";
const TOPIC_ID: u128 = 1;

/// Reads fields one after the other.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fields<'a> {
    pub(super) rest: &'a [u8],
    /// Whether lengths are varints, and structures end with tagged fields (KIP-482).
    pub(super) is_flexible: bool,
}

impl<'a> Fields<'a> {
    pub(super) const fn new(rest: &'a [u8]) -> Self {
        Self { rest, is_flexible: true }
    }

    pub(super) fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..len)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        self.array().map(|[byte]| byte != 0)
    }

    pub(super) fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub(super) fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(super) fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// An epoch that has to be known.
    pub(super) fn epoch(&mut self) -> Option<u64> {
        self.i32()?.try_into().ok()
    }

    /// An offset that has to be known.
    pub(super) fn offset(&mut self) -> Option<u64> {
        self.i64()?.try_into().ok()
    }

    /// An end offset, and the epoch of the record before it.
    pub(super) fn position(&mut self) -> Option<Position> {
        Some(Position { index: self.offset()?, term: self.epoch()? })
    }

    pub(super) fn varint(&mut self) -> Option<u64> {
        let (value, rest) = varint(self.rest).ok()?;
        self.rest = rest;
        Some(value)
    }

    /// A signed varint, as in records, that must not be negative.
    pub(super) fn zigzag(&mut self) -> Option<usize> {
        (self.varint().filter(|it| it & 1 == 0)? >> 1).try_into().ok()
    }

    /// The length of a list or of bytes; 0 for null.
    pub(super) fn length(&mut self) -> Option<usize> {
        if self.is_flexible {
            self.varint()?.saturating_sub(1).try_into().ok()
        } else {
            self.i32()?.max(0).try_into().ok()
        }
    }

    /// A string; empty for null.
    pub(super) fn string(&mut self) -> Option<&'a [u8]> {
        let len = if self.is_flexible {
            self.length()?
        } else {
            usize::try_from(i32::from(self.i16()?) + 1).ok()?.saturating_sub(1)
        };
        self.take(len)
    }

    /// Passes each tagged field at the end of a structure to `read`.
    pub(super) fn tags(&mut self, mut read: impl FnMut(u64, Self) -> Option<()>) -> Option<()> {
        let count = if self.is_flexible { self.varint()? } else { 0 };
        for _ in 0..count {
            let (tag, len) = (self.varint()?, self.varint()?);
            read(tag, Self::new(self.take(len.try_into().ok()?)?))?;
        }
        Some(())
    }

    pub(super) fn skip_tags(&mut self) -> Option<()> {
        self.tags(|_, _| Some(()))
    }

    /// Reads a list of topics up to the fields of its first partition. Returns whether the list has
    /// only the partition of the quorum.
    pub(super) fn is_quorum(&mut self, has_ids: bool) -> Option<bool> {
        if self.length()? != 1 {
            return Some(false);
        }
        let is_topic =
            if has_ids { self.array()? == TOPIC_ID.to_be_bytes() } else { self.string()? == TOPIC };
        Some(is_topic && self.length()? == 1 && self.i32()? == 0)
    }

    /// The same where no other partition is possible.
    pub(super) fn enter_quorum(&mut self, has_ids: bool) -> Option<()> {
        self.is_quorum(has_ids)?.then_some(())
    }
}

/// The member with a node id; -1 is none.
pub(super) fn member(id: i32) -> Option<Member> {
    id.try_into().ok().map(Member)
}

/// The tag of a data directory. A static quorum has zeros in its place.
pub(super) fn directory(id: &[u8]) -> Option<Tag> {
    id.iter().any(|byte| *byte != 0).then(|| Tag::of(xxh3_64(id)))
}
