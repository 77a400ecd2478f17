//! Requests: their header, and the five APIs of the quorum.

use super::fields::{Fields, UUID, directory, member};
use crate::wire::balance::{UNKNOWN_API, UNKNOWN_VERSION};
use crate::wire::message::{Exchange, Kind, Message, Position};

pub(super) const MALFORMED: &str = "a message does not have the fields of its version";

/// Begins the client id of the quorum's own connections.
const RAFT_CLIENT: &[u8] = b"raft-client-";

/// What else is sent there: two requests of SASL, `ApiVersions`, and three to change the voters.
const OTHER_KEYS: [i16; 6] = [17, 36, 18, 80, 81, 82];

/// The first version of `Fetch` that has ids for topics.
pub(super) const FETCH_WITH_IDS: i16 = 13;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Fetch,
    Vote,
    BeginQuorumEpoch,
    EndQuorumEpoch,
    FetchSnapshot,
    /// It is not about Raft.
    Other,
    /// It may be about Raft, and was not read for this reason.
    Unread(&'static str),
}

/// What is the same in all versions of a request's header.
pub(super) struct Header<'a> {
    key: i16,
    version: i16,
    correlation_id: i32,
    pub(super) client: &'a [u8],
    rest: &'a [u8],
}

/// A request, with all that is needed to read its response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) api: Api,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) message: Message,
}

impl<'a> Header<'a> {
    pub(super) fn read(frame: &'a [u8]) -> Option<Self> {
        let mut fields = Fields { rest: frame, is_flexible: false };
        let (key, version, correlation_id) = (fields.i16()?, fields.i16()?, fields.i32()?);
        let client = fields.string()?;
        let header = Self { key, version, correlation_id, client, rest: fields.rest };
        (key >= 0 && (0..0x100).contains(&version)).then_some(header)
    }

    fn api(&self) -> Api {
        let (api, versions) = match self.key {
            1 => (Api::Fetch, 12..=18),
            52 => (Api::Vote, 0..=2),
            53 => (Api::BeginQuorumEpoch, 0..=1),
            54 => (Api::EndQuorumEpoch, 0..=1),
            59 => (Api::FetchSnapshot, 0..=1),
            key if self.client.starts_with(RAFT_CLIENT) && !OTHER_KEYS.contains(&key) => {
                return Api::Unread(UNKNOWN_API);
            }
            _ => return Api::Other,
        };
        if versions.contains(&self.version) { api } else { Api::Unread(UNKNOWN_VERSION) }
    }

    /// Reads the rest of the request.
    pub(super) fn request(&self) -> Request {
        let Self { version, correlation_id, .. } = *self;
        let message = Message::new(Kind::Other);
        let request = Request { api: self.api(), version, correlation_id, message };
        let read = match request.api {
            Api::Fetch => fetch,
            Api::Vote => vote,
            Api::BeginQuorumEpoch => begin_epoch,
            Api::EndQuorumEpoch => end_epoch,
            Api::FetchSnapshot => fetch_snapshot,
            Api::Other | Api::Unread(_) => return request,
        };
        match request.body(self.rest).and_then(|mut body| read(&mut body, self)) {
            None => Request { api: Api::Unread(MALFORMED), ..request },
            Some(message) if message.kind == Kind::Other => Request { api: Api::Other, ..request },
            Some(message) => Request { message, ..request },
        }
    }
}

impl Request {
    /// Its fields or those of its response, after the tagged fields of the header.
    pub(super) fn body<'a>(&self, rest: &'a [u8]) -> Option<Fields<'a>> {
        let is_flexible =
            self.version > 0 || !matches!(self.api, Api::BeginQuorumEpoch | Api::EndQuorumEpoch);
        let mut fields = Fields { rest, is_flexible };
        fields.skip_tags().map(|()| fields)
    }
}

fn vote(fields: &mut Fields<'_>, &Header { version, .. }: &Header<'_>) -> Option<Message> {
    let _cluster = fields.string()?;
    let to = if version >= 1 { member(fields.i32()?) } else { None };
    fields.enter_quorum(false)?;
    let (term, from) = (Some(fields.epoch()?), member(fields.i32()?));
    let id_len = if version >= 1 { UUID } else { 0 };
    let (_own, directory) = (fields.take(id_len)?, directory(fields.take(id_len)?));
    let previous = Some(Position { term: fields.epoch()?, index: fields.offset()? });
    let is_pre_vote = version >= 2 && fields.flag()?;
    let kind = if is_pre_vote { Kind::PreVoteRequest } else { Kind::VoteRequest };
    Some(Message { term, from, to, previous, directory, ..Message::new(kind) })
}

fn begin_epoch(fields: &mut Fields<'_>, header: &Header<'_>) -> Option<Message> {
    let _cluster = fields.string()?;
    let to = if header.version >= 1 { member(fields.i32()?) } else { None };
    fields.enter_quorum(false)?;
    let directory = directory(fields.take(if header.version >= 1 { UUID } else { 0 })?);
    let (from, term) = (member(fields.i32()?), Some(fields.epoch()?));
    let number = header.correlation_id.cast_unsigned().into();
    let exchange = Some(Exchange { number, is_shared: false });
    Some(Message { term, from, to, directory, exchange, ..Message::new(Kind::Heartbeat) })
}

fn end_epoch(fields: &mut Fields<'_>, _: &Header<'_>) -> Option<Message> {
    let _cluster = fields.string()?;
    fields.enter_quorum(false)?;
    let (from, term) = (member(fields.i32()?), Some(fields.epoch()?));
    Some(Message { term, from, ..Message::new(Kind::TimeoutNow) })
}

fn fetch(fields: &mut Fields<'_>, &Header { version, .. }: &Header<'_>) -> Option<Message> {
    const REPLICA_DIRECTORY: u64 = 0;
    const REPLICA_STATE: u64 = 1;
    let mut from = if version < 15 { member(fields.i32()?) } else { None };
    let _limits_and_session = fields.take(21)?;
    if !fields.is_quorum(version >= FETCH_WITH_IDS)? {
        return Some(Message::new(Kind::Other));
    }
    let (term, last) = (Some(fields.epoch()?), fields.position()?);
    let _log_start_and_limit = fields.take(12)?;
    let mut message = Message::new(Kind::AppendResponse);
    fields.tags(|tag, mut value| {
        if tag == REPLICA_DIRECTORY {
            message.directory = directory(value.take(UUID)?);
        }
        Some(())
    })?;
    // Those of the topic.
    fields.skip_tags()?;
    let _forgotten_topics = fields.length().filter(|count| *count == 0)?;
    let _rack = fields.string()?;
    fields.tags(|tag, mut value| {
        if tag == REPLICA_STATE {
            from = member(value.i32()?);
        }
        Some(())
    })?;
    let (previous, index, granted) = (Some(last), Some(last.index), Some(true));
    Some(Message { term, from, previous, index, granted, ..message })
}

fn fetch_snapshot(fields: &mut Fields<'_>, _: &Header<'_>) -> Option<Message> {
    let (from, _limit) = (member(fields.i32()?), fields.i32()?);
    fields.enter_quorum(false)?;
    let term = Some(fields.epoch()?);
    Some(Message { term, from, ..Message::new(Kind::SnapshotResponse) })
}
