//! The map of a request or a response, read pair by pair, so that a large one need not be complete.

use crate::packet::Endpoint;
use crate::wire::change::{Change, Form, Suffrage, Tag};
use crate::wire::decoder::KEPT_MAX;
use crate::wire::decoder::Step;
use crate::wire::format::Format;
use crate::wire::message::{Entry, Group, Member, MemberChanges, Position};
use crate::wire::protocols::msgpack::{Stop, Values};
use crate::wire::recent::RecentEntries;
use std::net::SocketAddr;
use xxhash_rust::xxh3::xxh3_64;

/// Limit of pairs in a map. The largest known one has fourteen.
const PAIRS_MAX: u64 = 64;
/// Limit of entries in one append; the configuration allows 1,024.
const ENTRIES_MAX: u64 = 1 << 16;
/// Limit of entries that are returned for one append. The others are counted.
const LISTED_MAX: usize = 1_024;
/// Limit of an entry's data that is hashed.
const DATA_MAX: u64 = (KEPT_MAX / 2) as u64;

/// The types of entries that change the members: two of old versions, and a configuration.
const MEMBER_CHANGES: [u64; 3] = [2, 3, CONFIGURATION];
const CONFIGURATION: u64 = 5;

/// How far a map was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Read {
    /// To its end, after this many bytes.
    Whole(usize),
    /// This many bytes are processed.
    Part(usize),
    /// This many bytes are needed.
    Need(u64),
    /// This many bytes are to be skipped.
    Skip(u64),
    /// It is not such a map.
    Wrong(Step),
}

/// A name in a map; `None` if it is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Name(pub(super) Option<Member>);

/// The values of a map. A missing key is `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Fields {
    pub(super) version: Option<u64>,
    pub(super) term: Option<u64>,
    pub(super) named: Option<Name>,
    pub(super) addr: Option<Name>,
    pub(super) previous_index: Option<u64>,
    pub(super) previous_term: Option<u64>,
    pub(super) last_index: Option<u64>,
    pub(super) last_term: Option<u64>,
    pub(super) commit: Option<u64>,
    pub(super) size: Option<u64>,
    pub(super) entries: Option<u64>,
    pub(super) last_log: Option<u64>,
    pub(super) success: Option<bool>,
    pub(super) granted: Option<bool>,
    pub(super) peers: Option<()>,
}

impl Fields {
    /// The sender of a request, by its older key or its newer one.
    pub(super) fn sender(&self) -> Option<Member> {
        let named = |name: Option<Name>| name.and_then(|Name(member)| member);
        named(self.named).or(named(self.addr))
    }
}

/// An entry that is read in part.
#[derive(Clone, Copy, Debug, Default)]
struct Parts {
    pairs: u64,
    index: Option<u64>,
    term: Option<u64>,
    kind: Option<u64>,
    data: Option<u64>,
    /// Its data, if that looks like a configuration. The type comes later.
    change: Option<Change>,
    large: bool,
}

impl Parts {
    /// The entry to return; `None` if its data was too large to be hashed.
    fn entry(&self) -> Result<Option<Entry>, Stop> {
        let (Some(index), Some(term), Some(kind)) = (self.index, self.term, self.kind) else {
            return Err(Stop::Wrong);
        };
        if self.large {
            return Ok(None);
        }
        let data = self.data.ok_or(Stop::Wrong)?;
        // Each server writes the first members itself, and Consul lists them in any order.
        let data = if (index, term, kind) == (1, 1, CONFIGURATION) { 0 } else { data };
        let mut both = [0; 16];
        both[..8].copy_from_slice(&kind.to_le_bytes());
        both[8..].copy_from_slice(&data.to_le_bytes());
        let hash = xxh3_64(&both);
        Ok(Some(Entry { at: Position { index, term }, hash }))
    }
}

/// A map that is being read.
#[derive(Debug)]
pub(super) struct Body {
    pairs: u64,
    entries: u64,
    entry: Option<Parts>,
    /// Its values so far.
    pub(super) fields: Fields,
    /// Its entries.
    pub(super) listed: Vec<Entry>,
    pub(super) member_changes: MemberChanges,
}

impl Body {
    /// A map with this many pairs, and memory for its entries; `None` if no message has so many.
    pub(super) fn new(pairs: u64, place: Vec<Entry>) -> Option<Self> {
        (pairs <= PAIRS_MAX).then(|| Self {
            pairs,
            entries: 0,
            entry: None,
            fields: Fields::default(),
            listed: place,
            member_changes: MemberChanges::default(),
        })
    }

    /// Continues reading, as far as the available bytes allow.
    pub(super) fn read(&mut self, bytes: &[u8], recent: &mut RecentEntries) -> Read {
        // Where the present entry begins, if that is in these bytes, and its place in the list.
        let (mut done, mut begun) = (0, None::<(usize, usize)>);
        loop {
            if self.entry.is_none()
                && let Some((start, place)) = begun.replace((done, self.listed.len()))
                && let Some(entry) = self.listed.get(place)
            {
                recent.see(&Group::ONLY, *entry, Format::Msgpack, &bytes[start..done]);
            }
            if self.pairs == 0 && self.entries == 0 && self.entry.is_none() {
                return Read::Whole(done);
            }
            let mut values = Values::new(&bytes[done..]);
            match self.unit(&mut values) {
                Ok(None) => done += values.at(),
                Ok(Some(large)) if done == 0 => {
                    self.pass_over_data();
                    return Read::Skip(large);
                }
                Ok(Some(_)) | Err(Stop::Short(_)) if done > 0 => return Read::Part(done),
                Err(Stop::Short(needed)) if needed > KEPT_MAX as u64 => {
                    return Read::Wrong(Step::Lost("a value larger than any that is known"));
                }
                Err(Stop::Short(needed)) => return Read::Need(needed),
                Ok(Some(_)) | Err(Stop::Wrong) => {
                    return Read::Wrong(Step::Mismatch("a map that no message has"));
                }
            }
        }
    }

    /// Reads one pair, or the beginning of one entry; returns how many bytes to skip if that is
    /// data too large to be read. Changes nothing unless it is complete.
    fn unit(&mut self, values: &mut Values) -> Result<Option<u64>, Stop> {
        if let Some(mut parts) = self.entry {
            let large = entry_pair(&mut parts, values)?;
            if large.is_some() {
                return Ok(large);
            }
            self.set_entry(parts)?;
        } else if self.entries > 0 {
            let pairs = values.map()?;
            if pairs == 0 || pairs > PAIRS_MAX {
                return Err(Stop::Wrong);
            }
            self.entries -= 1;
            self.entry = Some(Parts { pairs, ..Parts::default() });
        } else {
            let mut fields = self.fields;
            let entries = pair(&mut fields, values)?;
            self.fields = fields;
            self.entries = entries;
            self.pairs -= 1;
        }
        Ok(None)
    }

    fn set_entry(&mut self, parts: Parts) -> Result<(), Stop> {
        if parts.pairs > 0 {
            self.entry = Some(parts);
            return Ok(());
        }
        if let Some(entry) = parts.entry()?
            && self.listed.len() < LISTED_MAX
        {
            self.listed.push(entry);
        }
        if let Some((index, kind)) =
            parts.index.zip(parts.kind.filter(|it| MEMBER_CHANGES.contains(it)))
        {
            self.member_changes.push(index, parts.change.filter(|_| kind == CONFIGURATION));
        }
        self.entry = None;
        Ok(())
    }

    /// Skips the data of this entry. It is not an entry's last pair: keys are sorted.
    fn pass_over_data(&mut self) {
        if let Some(parts) = &mut self.entry {
            parts.pairs -= 1;
            parts.large = true;
        }
    }
}

/// Sets a value that is not set yet: no struct has a key twice.
fn put<T>(place: &mut Option<T>, value: T) -> Result<(), Stop> {
    if place.replace(value).is_some() { Err(Stop::Wrong) } else { Ok(()) }
}

/// Reads one pair of a message; returns how many entries follow.
fn pair(fields: &mut Fields, values: &mut Values) -> Result<u64, Stop> {
    match values.text()? {
        b"ProtocolVersion" => put(&mut fields.version, values.uint()?)?,
        b"Term" => put(&mut fields.term, values.uint()?)?,
        b"Leader" | b"Candidate" => put(&mut fields.named, Name(member(values.bytes()?)))?,
        b"Addr" => put(&mut fields.addr, Name(member(values.bytes()?)))?,
        b"PrevLogEntry" => put(&mut fields.previous_index, values.uint()?)?,
        b"PrevLogTerm" => put(&mut fields.previous_term, values.uint()?)?,
        b"LastLogIndex" => put(&mut fields.last_index, values.uint()?)?,
        b"LastLogTerm" => put(&mut fields.last_term, values.uint()?)?,
        b"LeaderCommitIndex" => put(&mut fields.commit, values.uint()?)?,
        b"Size" => put(&mut fields.size, values.uint()?)?,
        b"LastLog" => put(&mut fields.last_log, values.uint()?)?,
        b"Success" => put(&mut fields.success, values.flag()?)?,
        b"Granted" => put(&mut fields.granted, values.flag()?)?,
        b"Peers" => {
            put(&mut fields.peers, ())?;
            values.skip()?;
        }
        b"Entries" => {
            let entries = values.array()?;
            if entries > ENTRIES_MAX {
                return Err(Stop::Wrong);
            }
            put(&mut fields.entries, entries)?;
            return Ok(entries);
        }
        _ => values.skip()?,
    }
    Ok(0)
}

/// Reads one pair of an entry; returns how many bytes to skip if its data is large.
fn entry_pair(parts: &mut Parts, values: &mut Values) -> Result<Option<u64>, Stop> {
    match values.text()? {
        b"Index" => put(&mut parts.index, values.uint()?)?,
        b"Term" => put(&mut parts.term, values.uint()?)?,
        b"Type" => put(&mut parts.kind, values.uint()?)?,
        b"Data" => {
            let len = values.bytes_ahead()?;
            if len > DATA_MAX {
                let twice = parts.large || parts.data.is_some() || parts.pairs == 1;
                let all = values.at() as u64 + len;
                return if twice { Err(Stop::Wrong) } else { Ok(Some(all)) };
            }
            if parts.large {
                return Err(Stop::Wrong);
            }
            let data = values.take(len)?;
            put(&mut parts.data, xxh3_64(data))?;
            parts.change = configuration(data);
        }
        _ => values.skip()?,
    }
    parts.pairs -= 1;
    Ok(None)
}

/// Reads `{Servers: [{Address, ID, Suffrage}]}`.
fn configuration(data: &[u8]) -> Option<Change> {
    let mut values = Values::new(data.strip_prefix(b"\x81\xa7Servers")?);
    (0..values.array().ok()?).try_fold(Change::new(Form::Whole), |change, _| {
        let (mut address, mut suffrage) = (None, None);
        for _ in 0..values.map().ok()? {
            match values.text().ok()? {
                b"Address" => address = member(values.bytes().ok()?),
                b"Suffrage" => suffrage = Some(values.uint().ok()?),
                _ => values.skip().ok()?,
            }
        }
        let suffrage = match suffrage? {
            0 => Suffrage::Voter,
            // `Nonvoter` and `Staging`.
            1 | 2 => Suffrage::Learner,
            _ => Suffrage::Unknown,
        };
        change.with(Tag::of(address?.0), suffrage)
    })
}

/// A member as requests name it: usually an address and a port as text. `None` if it is empty.
pub(super) fn member(text: &[u8]) -> Option<Member> {
    if text.is_empty() {
        return None;
    }
    let parsed = std::str::from_utf8(text).ok().and_then(|t| t.parse::<SocketAddr>().ok());
    Some(match parsed {
        Some(address) => member_at(Endpoint::new(address)),
        None => Member(xxh3_64(text) | 1 << 63),
    })
}

/// The member that listens at an endpoint.
pub(in crate::wire::protocols) fn member_at(end: Endpoint) -> Member {
    const MAPPED: u128 = 0xffff << 32;
    if end.addr >> 32 == MAPPED >> 32 {
        #[expect(clippy::cast_possible_truncation, reason = "the lowest 32 bits are meant")]
        let ip = end.addr as u32;
        return Member(u64::from(ip) << 16 | u64::from(end.port));
    }
    let mut bytes = [0; 18];
    bytes[..16].copy_from_slice(&end.addr.to_be_bytes());
    bytes[16..].copy_from_slice(&end.port.to_be_bytes());
    Member(xxh3_64(&bytes) | 1 << 63)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_names_its_members_as_requests_do() {
        let data = b"\x81\xa7Servers\x92\x83\xa7Address\xaa10.0.0.1:7\xa2ID\xa1a\xa8Suffrage\x00\
                     \x83\xa7Address\xa3b:7\xa2ID\xa1b\xa8Suffrage\x01";
        let tag = |text: &[u8]| Tag::of(member(text).unwrap().0);
        let members: Vec<_> = configuration(data).unwrap().members().collect();
        assert_eq!(
            members,
            [(tag(b"10.0.0.1:7"), Suffrage::Voter), (tag(b"b:7"), Suffrage::Learner)]
        );
        assert!((0..data.len()).all(|len| configuration(&data[..len]).is_none()));
    }
}
