//! Batches of records. Each record is an entry, and only control records are read.

use super::fields::{Fields, UUID, member};
use crate::wire::change::{Change, Form, Suffrage, Tag};
use crate::wire::message::{Entry, MemberChanges, Position};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The bytes of a batch before its first record.
pub(super) const HEADER: usize = 61;

/// Bits of a batch's attributes.
const COMPRESSION: i16 = 0x07;
const CONTROL: i16 = 0x20;

/// Types of control records.
const LEADER_CHANGE: i16 = 2;
const VOTERS: i16 = 6;

/// The header of a batch.
pub(super) struct Batch {
    /// The index before its first entry, which is the offset of that entry.
    pub(super) base: u64,
    /// Its bytes, with the header.
    pub(super) len: usize,
    pub(super) count: u32,
    epoch: u64,
    crc: i32,
    attributes: i16,
}

impl Batch {
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(bytes);
        let (base, len) = (fields.offset()?, usize::try_from(fields.i32()?).ok()? + 12);
        let (epoch, magic) = (fields.epoch()?, fields.take(1)?);
        let (crc, attributes) = (fields.i32()?, fields.i16()?);
        let count = u32::try_from(fields.i32()?).ok()? + 1;
        (magic == [2] && len >= HEADER).then_some(Self { base, len, count, epoch, crc, attributes })
    }

    pub(super) const fn is_control(&self) -> bool {
        self.attributes & CONTROL != 0
    }

    /// Batches are replicated whole, and a follower verifies their checksum. So that stands for the
    /// content of each record.
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        (1..=u64::from(self.count)).map(|nth| Entry {
            at: Position { index: self.base + nth, term: self.epoch },
            hash: xxh3_64_with_seed(&self.crc.to_be_bytes(), nth),
        })
    }

    /// Reads the records of a control batch: which change the voters, and who votes after them.
    pub(super) fn read_control(
        &self,
        records: &[u8],
        changes: &mut MemberChanges,
        voters: &mut Option<Change>,
    ) -> Option<()> {
        let mut records = (self.attributes & COMPRESSION == 0).then_some(Fields::new(records))?;
        for entry in self.entries() {
            let mut record = sized(&mut records)?;
            let _attributes_and_deltas = (record.take(1)?, record.varint()?, record.varint()?);
            let (mut key, value) = (sized(&mut record)?, sized(&mut record)?);
            match (key.i16()?, key.i16()?) {
                (_, LEADER_CHANGE) => {
                    *voters = voters_of_leader(value);
                    changes.list(*voters);
                }
                (_, VOTERS) => {
                    *voters = new_voters(value);
                    // `UpdateRaftVoter` writes the same voters with other endpoints or versions.
                    if voters.is_none() || *voters != changes.last() {
                        changes.push(entry.at.index, *voters);
                    }
                }
                _ => {}
            }
        }
        Some(())
    }
}

fn sized<'a>(fields: &mut Fields<'a>) -> Option<Fields<'a>> {
    let len = fields.zigzag()?;
    fields.take(len).map(Fields::new)
}

/// Reads a `LeaderChangeMessage`.
fn voters_of_leader(mut fields: Fields<'_>) -> Option<Change> {
    let (version, _leader) = (fields.i16().filter(|it| *it <= 1)?, fields.i32()?);
    voter_list(fields, |voter| voter.take(if version == 1 { UUID } else { 0 }).map(|_| ()))
}

/// Reads a `VotersRecord`.
fn new_voters(mut fields: Fields<'_>) -> Option<Change> {
    let _version = fields.i16().filter(|it| *it == 0)?;
    voter_list(fields, |voter| {
        let _directory = voter.take(UUID)?;
        for _ in 0..voter.length()? {
            let _endpoint = (voter.string()?, voter.string()?, voter.i16()?);
            voter.skip_tags()?;
        }
        let _supported_versions = voter.take(4)?;
        voter.skip_tags()
    })
}

/// Reads structures that begin with a node id.
fn voter_list(
    mut fields: Fields<'_>,
    skip_rest: impl Fn(&mut Fields<'_>) -> Option<()>,
) -> Option<Change> {
    (0..fields.length()?).try_fold(Change::new(Form::Whole), |all, _| {
        let voter = member(fields.i32()?)?;
        skip_rest(&mut fields)?;
        fields.skip_tags()?;
        all.with(Tag::of(voter.0), Suffrage::Voter)
    })
}
