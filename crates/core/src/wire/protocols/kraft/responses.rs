//! Responses, whose layout follows from their request.
//!
//! Those to fetches have records in the middle, and name the leader and its epoch only after them.

use super::fields::{Fields, member};
use super::requests::{Api, FETCH_WITH_IDS, Request};
use crate::wire::message::{Kind, Message};

/// A response up to its records.
pub(super) struct Front {
    pub(super) message: Message,
    /// The bytes of its records. Without them, the message is complete.
    pub(super) records: Option<usize>,
}

/// Reads a response after its header. One with an error that shows no epoch is `other`.
pub(super) fn front(request: &Request, fields: &mut Fields<'_>) -> Option<Front> {
    let Message { from, to, exchange, .. } = request.message;
    let mut message = Message { from: to, to: from, exchange, ..Message::new(Kind::Other) };
    let is_fetch = request.api == Api::Fetch;
    let has_records = is_fetch || request.api == Api::FetchSnapshot;
    let _throttle_time = fields.take(if has_records { 4 } else { 0 })?;
    if fields.i16()? != 0 {
        return Some(Front { message, records: None });
    }
    let _session = fields.take(if is_fetch { 4 } else { 0 })?;
    fields.enter_quorum(is_fetch && request.version >= FETCH_WITH_IDS)?;
    let is_ok = fields.i16()? == 0;
    if !has_records {
        let (_leader, epoch) = (fields.i32()?, fields.i32()?);
        message.kind = request.message.kind.response().unwrap_or(Kind::Other);
        message.term = epoch.try_into().ok();
        message.granted = Some(is_ok && (request.api != Api::Vote || fields.flag()?));
    } else if is_ok && is_fetch {
        (message.kind, message.previous) = (Kind::Append, request.message.previous);
        message.commit = fields.i64()?.try_into().ok();
        let _stable_and_start_offsets = fields.take(16)?;
        let _aborted_transactions = fields.length().filter(|count| *count == 0)?;
        let _read_replica = fields.i32()?;
    } else if is_ok {
        (message.kind, message.previous) = (Kind::Snapshot, Some(fields.position()?));
        fields.skip_tags()?;
        let _size_and_position = fields.take(16)?;
    }
    let records = if has_records && is_ok { Some(fields.length()?) } else { None };
    Some(Front { message, records })
}

/// Completes an append or a snapshot with the tagged fields after its records.
pub(super) fn finish(front: &Message, mut fields: Fields<'_>) -> Option<Message> {
    let mut message = *front;
    fields.tags(|tag, mut value| {
        match (front.kind, tag) {
            // `CurrentLeader`
            (Kind::Append, 1) | (Kind::Snapshot, 0) => {
                (message.from, message.term) = (member(value.i32()?), Some(value.epoch()?));
            }
            // `DivergingEpoch`
            (Kind::Append, 0) => {
                let (_epoch, end) = (value.i32()?, value.offset()?);
                (message.kind, message.previous) = (Kind::Heartbeat, None);
                (message.index, message.granted) = (Some(end), Some(false));
            }
            // `SnapshotId`
            (Kind::Append, 2) => {
                (message.kind, message.previous) = (Kind::Snapshot, Some(value.position()?));
            }
            _ => {}
        }
        Some(())
    })?;
    let is_consistent = message.kind == Kind::Append || message.entries == 0;
    (message.from.is_some() && is_consistent).then_some(message)
}
