//! `wire.jsonl`: the observer's events as text, so that a run can be judged again.
//!
//! The first line is a [`Header`], each further line is one [`Event`]. Times are nanoseconds on the
//! rules' clock, below 0 before it started; the times of events in memory count from when reading
//! began. `from` and `to` are indexes into the nodes of the header. Members and hashes are
//! hexadecimal text, since many readers of JSON keep only 53 bits of a number. `previous` and
//! `known` are `[index, term]` and `[index, term, hash]`. Unknown values are left out.
//!
//! A whole file ends with `balance`, whose times count from when reading began, and `coverage`.

use super::model::{ClusterState, Pairing};
use super::{Coverage, Event, Excerpts, Observer, Seen};
use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::change::{Change, Tag};
use crate::wire::fit::Fit;
use crate::wire::{
    Balance, Entry, Exchange, Group, Kind, Member, MemberChanges, Message, Position, Protocol,
    Quirks, Way, protocols,
};
use raftq_common::number::is_zero;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Write};

/// The version of a file. Version 1 was never compressed. Version 2 may have [`Header::bytes_max`],
/// and version 3 says what was delivered and read, which request a response answers, and when the
/// members changed. Version 4 has further quirks, the content of those changes, exchanges, and
/// excerpts of entries that differ. Version 5 lists the guarantees of the protocol.
pub const VERSION: u32 = 5;

const JOINED: &str = "another record begins here; check each of them alone";

/// The first line of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// [`VERSION`], or an earlier one.
    pub raftq_wire: u32,
    /// The protocol by which the messages were decoded.
    pub protocol: String,
    /// Its quirks. Without them, they are those of the protocol of that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::wire::released::quirks")]
    pub quirks: Option<Quirks>,
    /// The nodes' names, in the order of the table.
    pub nodes: Vec<String>,
    /// The group that the rules are about, if they name one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// How long before the start of the rules' clock reading began.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lead_ns: u64,
    /// The file's size limit. Messages that were left out for it count as missed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_max: Option<u64>,
}

impl Header {
    /// A header of this version.
    #[must_use]
    pub fn new(protocol: &str, nodes: Vec<String>) -> Self {
        let protocol = protocol.to_owned();
        Self {
            raftq_wire: VERSION,
            protocol,
            quirks: None,
            group: None,
            nodes,
            lead_ns: 0,
            bytes_max: None,
        }
    }

    /// The same with the quirks of a protocol.
    #[must_use]
    pub fn of(protocol: Protocol, nodes: Vec<String>) -> Self {
        Self { quirks: Some(protocol.quirks), ..Self::new(protocol.name, nodes) }
    }

    /// An observer for the events of the file. The error is for the user.
    pub fn observer(&self) -> Result<Observer, String> {
        Ok(Observer::new().named(self.nodes.clone()).with_quirks(self.quirks()?))
    }

    /// The cluster before the first event of the file.
    #[must_use]
    pub fn cluster(&self) -> ClusterState {
        ClusterState::of(self.nodes.len(), self.group.as_deref(), self.quirks().unwrap_or_default())
    }

    fn quirks(&self) -> Result<Quirks, String> {
        let shows_member_changes = self.raftq_wire >= 3;
        let of_version = |it: Protocol| Quirks {
            shows_member_changes: shows_member_changes && it.quirks.shows_member_changes,
            has_memory_groups: self.raftq_wire >= 4 && it.quirks.has_memory_groups,
            configurations: it.quirks.configurations.filter(|_| self.raftq_wire >= 4),
            ..it.quirks
        };
        self.quirks.map_or_else(|| protocols::named(&self.protocol).map(of_version), Ok)
    }

    /// The header as one line, without the line break.
    #[must_use]
    pub fn line(&self) -> String {
        text(self)
    }
}

/// A line that could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// The number of the line, from 1.
    pub line: usize,
    /// Why.
    pub why: String,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.why)
    }
}

impl std::error::Error for Unreadable {}

/// An event as one line, without the line break.
#[must_use]
pub fn line(event: &Event) -> String {
    written(event, 0, [None; 2])
}

/// Writes the lines of a file, in which messages have numbers, and a response names its request.
#[derive(Debug)]
pub struct Writer {
    lead_ns: u64,
    pairing: Pairing,
}

impl Writer {
    /// For the lines that follow this header.
    #[must_use]
    pub fn new(header: &Header) -> Self {
        Self { lead_ns: header.lead_ns, pairing: Pairing::new(header.quirks().unwrap_or_default()) }
    }

    /// The next event as one line, without the line break.
    pub fn line(&mut self, event: &Event) -> String {
        let answers = self.pairing.see(event).map(|request| request.id);
        written(event, self.lead_ns, [Some(self.pairing.count()), answers])
    }
}

fn written(event: &Event, lead_ns: u64, [id, answers]: [Option<u64>; 2]) -> String {
    let time = |at: Nanos| at.0.wrapping_sub(lead_ns).cast_signed();
    text(&match event {
        Event::Seen(seen) => Line::Seen(SeenLine { id, answers, ..SeenLine::of(seen, &time) }),
        &Event::Started { at, node } => Line::Started { at: time(at), node: node.0 },
        &Event::Ended { at, node } => Line::Ended { at: time(at), node: node.0 },
        &Event::Wiped { at, node } => Line::Wiped { at: time(at), node: node.0 },
        &Event::Replaced { at, node } => Line::Replaced { at: time(at), node: node.0 },
        &Event::Missed { at, messages } => Line::Missed { at: time(at), messages },
        &Event::Delivered { at, flow, way } => {
            Line::Delivered { at: time(at), flow, way: way as u8 }
        }
        &Event::ReadAll { since, at } => Line::ReadAll { since: time(since), at: time(at) },
        &Event::Members { at, are_changing } => Line::Members { at: time(at), are_changing },
        &Event::Damaged { at, node } => Line::Damaged { at: time(at), node: node.0 },
        &Event::ClockError(error) => Line::ClockError { ns: error.0 },
        Event::Balance(balance) => Line::Balance(balance.clone()),
        Event::Excerpts(both) => Line::Excerpts(both.clone()),
        Event::Fit(fit) => Line::Fit(fit.clone()),
        &Event::Coverage(coverage) => Line::Coverage(coverage),
    })
}

/// Reads a file line by line, from any source of lines.
#[derive(Debug)]
pub struct Reader {
    header: Header,
    line: usize,
    /// The last number of a message.
    id: u64,
}

impl Reader {
    /// Reads the first line.
    pub fn new(first: &str) -> Result<Self, Unreadable> {
        let wrong = |why: String| Unreadable { line: 1, why };
        let header: Header = serde_json::from_str(first)
            .map_err(|e| wrong(format!("not the header of recorded messages: {}", plain(&e))))?;
        if !(1..=VERSION).contains(&header.raftq_wire) {
            let version = header.raftq_wire;
            return Err(wrong(format!("version {version}; this raftq reads 1 to {VERSION}")));
        }
        Ok(Self { header, line: 1, id: 0 })
    }

    /// The contents of the first line.
    #[must_use]
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Reads the next line. `None` if it is empty.
    pub fn event(&mut self, line: &str) -> Result<Option<Event>, Unreadable> {
        self.line += 1;
        if line.trim().is_empty() {
            return Ok(None);
        }
        let read = serde_json::from_str::<Line>(line).map_err(|e| plain(&e));
        let read =
            read.map_err(|why| if line.contains("raftq_wire") { JOINED.into() } else { why });
        let event = read.and_then(|read| self.count(&read).and_then(|()| self.meant(read)));
        event.map(Some).map_err(|why| Unreadable { line: self.line, why })
    }

    /// The checks conclude from what was not sent, so no message may have been taken out.
    fn count(&mut self, line: &Line) -> Result<(), String> {
        let Line::Seen(SeenLine { id: Some(id), .. }) = *line else { return Ok(()) };
        let before = std::mem::replace(&mut self.id, id);
        if before.checked_add(1) == Some(id) {
            return Ok(());
        }
        Err(format!(
            "message {id} follows message {before}; check the whole record, as it was written"
        ))
    }

    fn meant(&self, line: Line) -> Result<Event, String> {
        let time = |at: i64| {
            let since = self.header.lead_ns.checked_add_signed(at).map(Nanos);
            since.ok_or_else(|| format!("the time {at} is before the header's `lead_ns`"))
        };
        Ok(match line {
            Line::Seen(line) => Event::Seen(line.meant(&|node| self.node(node), &time)?),
            Line::Started { at, node } => Event::Started { at: time(at)?, node: self.node(node)? },
            Line::Ended { at, node } => Event::Ended { at: time(at)?, node: self.node(node)? },
            Line::Wiped { at, node } => Event::Wiped { at: time(at)?, node: self.node(node)? },
            Line::Replaced { at, node } => {
                Event::Replaced { at: time(at)?, node: self.node(node)? }
            }
            Line::Missed { at, messages } => Event::Missed { at: time(at)?, messages },
            Line::Delivered { at, flow, way } => {
                Event::Delivered { at: time(at)?, flow, way: direction(way)? }
            }
            Line::ReadAll { since, at } => Event::ReadAll { since: time(since)?, at: time(at)? },
            Line::Members { at, are_changing } => Event::Members { at: time(at)?, are_changing },
            Line::Damaged { at, node } => Event::Damaged { at: time(at)?, node: self.node(node)? },
            Line::ClockError { ns } => Event::ClockError(Nanos(ns)),
            Line::Balance(balance) => Event::Balance(balance),
            Line::Excerpts(both) => Event::Excerpts(both),
            Line::Fit(fit) => Event::Fit(fit),
            Line::Coverage(coverage) => Event::Coverage(coverage),
        })
    }

    fn node(&self, node: u16) -> Result<NodeId, String> {
        let nodes = self.header.nodes.len();
        if usize::from(node) < nodes {
            Ok(NodeId(node))
        } else {
            Err(format!("node {node} is not one of the {nodes} in the header"))
        }
    }
}

/// Reads a whole text.
pub fn read(text: &str) -> Result<(Header, Vec<Event>), Unreadable> {
    let mut lines = text.lines();
    let mut reader = Reader::new(lines.next().unwrap_or_default())?;
    let mut events = Vec::new();
    for line in lines {
        events.extend(reader.event(line)?);
    }
    Ok((reader.header, events))
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case", deny_unknown_fields)]
enum Line {
    Seen(SeenLine),
    Started { at: i64, node: u16 },
    Ended { at: i64, node: u16 },
    Wiped { at: i64, node: u16 },
    Replaced { at: i64, node: u16 },
    Missed { at: i64, messages: u64 },
    Delivered { at: i64, flow: u64, way: u8 },
    ReadAll { since: i64, at: i64 },
    Members { at: i64, are_changing: bool },
    Damaged { at: i64, node: u16 },
    ClockError { ns: u64 },
    Balance(Balance),
    Fit(Fit),
    Excerpts(Excerpts),
    Coverage(Coverage),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SeenLine {
    at: i64,
    flow: u64,
    way: u8,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    opened: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    from: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    to: Option<u16>,
    kind: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    group: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    term: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sender: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    receiver: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    previous: Option<(u64, u64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    #[serde(default, skip_serializing_if = "is_zero")]
    entries: u32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    known: Vec<(u64, u64, String)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    commit: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    granted: Option<bool>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    for_read: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    member_changes: Vec<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    change: Option<Box<Change>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    voters: Option<Box<Change>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    directory: Option<Tag>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    withheld: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exchange: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    shared: bool,
    /// Its number, and that of its request. A reader pairs them again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    answers: Option<u64>,
}

impl SeenLine {
    fn of(seen: &Seen, time: &dyn Fn(Nanos) -> i64) -> Self {
        let Seen { message, .. } = seen;
        let member = |member: Member| format!("{:x}", member.0);
        let known = |entry: &Entry| (entry.at.index, entry.at.term, format!("{:x}", entry.hash));
        Self {
            at: time(seen.at),
            flow: seen.flow,
            way: seen.way as u8,
            opened: seen.opened.map(time),
            from: seen.from.map(|node| node.0),
            to: seen.to.map(|node| node.0),
            kind: message.kind.word().to_owned(),
            group: escaped(message.group),
            term: message.term,
            sender: message.from.map(member),
            receiver: message.to.map(member),
            previous: message.previous.map(|at| (at.index, at.term)),
            index: message.index,
            entries: message.entries,
            known: seen.entries.iter().map(known).collect(),
            commit: message.commit,
            granted: message.granted,
            for_read: message.for_read,
            member_changes: message.member_changes.indexes().collect(),
            change: message.member_changes.last().map(Box::new),
            voters: message.member_changes.unchanged().map(Box::new),
            directory: message.directory,
            withheld: seen.is_withheld,
            exchange: message.exchange.map(|it| format!("{:x}", it.number)),
            shared: message.exchange.is_some_and(|it| it.is_shared),
            id: None,
            answers: None,
        }
    }

    fn meant(
        self,
        node: &dyn Fn(u16) -> Result<NodeId, String>,
        time: &dyn Fn(i64) -> Result<Nanos, String>,
    ) -> Result<Seen, String> {
        let kind = Kind::ALL.into_iter().find(|kind| kind.word() == self.kind);
        let number = |text: &str, what: &str| {
            u64::from_str_radix(text, 16).map_err(|_| format!("{what} {text:?} is not a number"))
        };
        let member =
            |text: Option<String>| text.map(|text| number(&text, "member").map(Member)).transpose();
        let known = |(index, term, hash): (u64, u64, String)| {
            let at = Position { index, term };
            Ok::<_, String>(Entry { at, hash: number(&hash, "hash")? })
        };
        let exchange = self.exchange.map(|text| number(&text, "exchange")).transpose()?;
        let mut member_changes = MemberChanges::default();
        member_changes.list(self.voters.map(|it| *it));
        let change = self.change.map(|it| *it);
        self.member_changes.iter().for_each(|index| member_changes.push(*index, change));
        Ok(Seen {
            at: time(self.at)?,
            flow: self.flow,
            way: direction(self.way)?,
            is_withheld: self.withheld,
            opened: self.opened.map(time).transpose()?,
            from: self.from.map(node).transpose()?,
            to: self.to.map(node).transpose()?,
            message: Message {
                kind: kind.ok_or_else(|| format!("unknown kind {:?}", self.kind))?,
                group: plain_group(&self.group)?,
                term: self.term,
                from: member(self.sender)?,
                to: member(self.receiver)?,
                previous: self.previous.map(|(index, term)| Position { index, term }),
                index: self.index,
                entries: self.entries,
                commit: self.commit,
                granted: self.granted,
                for_read: self.for_read,
                member_changes,
                directory: self.directory,
                exchange: exchange.map(|number| Exchange { number, is_shared: self.shared }),
            },
            entries: self.known.into_iter().map(known).collect::<Result<_, _>>()?,
        })
    }
}

fn direction(way: u8) -> Result<Way, String> {
    match way {
        0 => Ok(Way::There),
        1 => Ok(Way::Back),
        _ => Err(format!("direction {way} is neither 0 nor 1")),
    }
}

/// The name of a group, with `%xx` for `%` and for bytes that are not visible ASCII.
fn escaped(group: Group) -> String {
    let mut text = String::new();
    for &b in group.bytes() {
        if b.is_ascii_graphic() && b != b'%' {
            text.push(char::from(b));
        } else {
            let _ = write!(text, "%{b:02x}");
        }
    }
    text
}

fn plain_group(text: &str) -> Result<Group, String> {
    let wrong = || format!("group {text:?}: % and two hexadecimal digits");
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((&b, behind)) = rest.split_first() {
        rest = behind;
        if b != b'%' {
            bytes.push(b);
            continue;
        }
        let (digits, behind) = rest.split_at_checked(2).ok_or_else(wrong)?;
        let digits = std::str::from_utf8(digits).map_err(|_| wrong())?;
        bytes.push(u8::from_str_radix(digits, 16).map_err(|_| wrong())?);
        rest = behind;
    }
    Ok(Group::named(&bytes))
}

fn text<T: Serialize>(value: &T) -> String {
    serde_json::to_string(value).expect("numbers, texts and lists can be written")
}

/// The text of an error without its line number, which is always 1 here.
fn plain(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.split(" at line ").next().unwrap_or(&text).to_owned()
}
