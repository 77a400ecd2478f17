//! What a description says about the messages in a frame, and how one message is filled in.

use super::content::{Ignored, Schema, Shape};
use super::path::{Condition, Context, Expression, OfRequest, Path, Root, Source};
use super::step::{Literal, Step};
use super::unread::Probe;
use super::value::{Format, Value};
use crate::wire::Invariants;
use crate::wire::fit::{Excerpt, Note};
use crate::wire::message::{Entry, Group, Kind, Member, Message, Position};
use crate::wire::protocols::raftpb::ENTRIES_MAX;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// The parts of the dialler's frames, and those of the other end if they differ.
#[derive(Debug, Default)]
pub(super) struct Parts {
    pub(super) requests: Vec<Part>,
    pub(super) responses: Option<Vec<Part>>,
}

impl Parts {
    pub(super) fn of(&self, is_response: bool) -> &[Part] {
        self.responses.as_ref().filter(|_| is_response).unwrap_or(&self.requests)
    }
}

/// A part of a frame after its header.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) root: Root,
    pub(super) size: PartSize,
}

#[derive(Debug)]
pub(super) enum PartSize {
    /// A varint before the part.
    Varint,
    /// What the other parts leave.
    Rest,
    Given(Expression),
}

/// The frames of one path of HTTP or gRPC.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) path: Box<[u8]>,
    /// Whether the path is only the beginning.
    pub(super) is_prefix: bool,
    /// Whether it is not Raft, so that its bodies are not read.
    pub(super) is_other: bool,
    pub(super) probe: Option<Arc<Probe>>,
    pub(super) requests: Vec<Scope>,
    pub(super) responses: Vec<Scope>,
}

/// Where the messages in a frame are, and how their kind is found.
#[derive(Debug)]
pub(super) struct Scope {
    /// Batches, each within the items of the one before.
    pub(super) each: Vec<Path>,
    pub(super) message: Option<Path>,
    /// What a request and its response have in common.
    pub(super) id: Option<Expression>,
    /// Whether the n-th response of a connection belongs to its n-th request.
    pub(super) is_in_order: bool,
    /// The field that has the kind.
    pub(super) selector: Option<Expression>,
    pub(super) cases: Vec<(Case, Target, Option<Arc<Probe>>)>,
}

#[derive(Debug)]
pub(super) enum Case {
    /// The selector has this value.
    Value(Literal),
    /// This field is there, and is the message.
    Present(Path),
    /// Any other message, which the description names or not.
    Otherwise { is_named: bool },
}

#[derive(Debug)]
pub(super) enum Target {
    Message(Box<Mapping>),
    /// A response whose kind follows from that of its request.
    Response(Vec<Mapping>),
}

impl Target {
    /// Its kind, unless that depends on the request.
    pub(super) fn kind(&self) -> Option<Kind> {
        match self {
            Self::Message(mapping) => Some(mapping.kind),
            Self::Response(_) => None,
        }
    }
}

/// An expression or a condition, with what to report if it has no value in a message.
#[derive(Debug)]
pub(super) struct Field<T = Expression> {
    pub(super) how: T,
    pub(super) missing: String,
    /// The invariants that depend on it.
    pub(super) affects: Invariants,
}

/// Why a message does not fit, and the invariants for which others of its kind prove nothing then.
pub(super) type Misread = (&'static str, Invariants);

impl<T> Field<T> {
    /// A message does not have it. That says nothing against those that do.
    fn absent(&'static self) -> Misread {
        (&self.missing, Invariants::NONE)
    }

    /// It has another type, so it may be another field than the description says.
    fn mistyped(&'static self) -> Misread {
        (&self.missing, self.affects)
    }
}

/// The fields of one kind of message.
#[derive(Debug)]
pub(super) struct Mapping {
    pub(super) kind: Kind,
    pub(super) when: Option<Condition>,
    pub(super) pre_vote: Option<Condition>,
    pub(super) read: Option<Condition>,
    pub(super) group: Option<Field>,
    pub(super) term: Option<Field>,
    pub(super) from: Option<Field>,
    pub(super) to: Option<Field>,
    /// The index and the term.
    pub(super) previous: Option<[Field; 2]>,
    pub(super) index: Option<Field>,
    pub(super) commit: Option<Field>,
    pub(super) granted: Option<Field<Condition>>,
    pub(super) entries: Option<Entries>,
    /// Bytes after the frame that its length does not count.
    pub(super) trailer: Option<Expression>,
}

#[derive(Debug)]
pub(super) struct Entries {
    pub(super) each: Field<Path>,
    /// The size of an entry, where they follow each other at fixed offsets.
    pub(super) size: Option<Expression>,
    pub(super) count: Option<Expression>,
    pub(super) term: Option<Field>,
    /// Whether `term` is the path of their message's term.
    pub(super) has_term_of_message: bool,
    pub(super) index: Option<Field>,
    pub(super) hash: Vec<(Path, Shape)>,
    /// With the shape of an entry.
    pub(super) ignore: Option<(Ignored, Shape)>,
    pub(super) trailer: Option<Expression>,
    pub(super) data: Option<Data>,
}

/// The content of all entries in one field of the message, one after the other.
#[derive(Debug)]
pub(super) struct Data {
    pub(super) bytes: Field<Path>,
    /// How many of the bytes belong to an entry.
    pub(super) length: Expression,
}

const WRONG_LENGTHS: &str = "the `length` of the entries does not add up to the size of `data`";

/// How far the entries of a message have been read.
struct Cursor<'a> {
    /// The index before the first entry.
    before: Option<i64>,
    /// What the entries so far have left of [`Data`].
    data: &'a [u8],
    /// Whether `term` gives the term of these entries.
    has_term: bool,
}

impl Entries {
    /// Whether two copies of an entry can be compared.
    pub(super) const fn can_be_compared(&self) -> bool {
        let has_content = !self.hash.is_empty() || self.ignore.is_some() || self.data.is_some();
        has_content && self.term.is_some()
    }

    /// Whether the term of an entry is one of its fields.
    fn has_fields(&self) -> bool {
        let is_field = |path: &Path| {
            path.root == Root::Entry && matches!(path.steps.first(), Some(Step::Key(_)))
        };
        let source = self.term.as_ref().map(|it| &it.how.source);
        matches!(source, Some(Source::Paths(all)) if all.iter().any(is_field))
    }
}

/// Reads the fields of one message. An error is the reason why the description does not fit.
pub(super) struct Reading<'r, 'a> {
    pub(super) context: &'r mut Context<'a>,
    /// Whether the end of the frame is missing, so that an absent field may be in it.
    pub(super) is_cut: bool,
    pub(super) entries: &'r mut Vec<Entry>,
    pub(super) trailer: &'r mut u64,
    pub(super) schema: &'r Schema,
    /// Receives each listed entry with its content.
    pub(super) on_entry: &'r mut dyn FnMut(&Group, Entry, Value<'_>),
}

type Read<T> = Result<T, Misread>;

impl<'a> Reading<'_, 'a> {
    pub(super) fn message(&mut self, mapping: &'static Mapping) -> Read<Message> {
        let holds = |condition: &Option<Condition>| {
            condition.as_ref().map(|it| it.holds(self.context) == Some(true))
        };
        let request = self.context.request.map(|request| request.kind);
        let is_pre_vote = holds(&mapping.pre_vote).unwrap_or(request == Some(Kind::PreVoteRequest));
        let for_read = holds(&mapping.read) == Some(true);
        let kind = match mapping.kind {
            _ if holds(&mapping.when) == Some(false) => return Ok(Message::new(Kind::Other)),
            Kind::VoteRequest if is_pre_vote => Kind::PreVoteRequest,
            Kind::VoteResponse if is_pre_vote => Kind::PreVoteResponse,
            kind => kind,
        };
        self.add_trailer(mapping.trailer.as_ref());
        let mut message = Message { for_read, ..Message::new(kind) };
        match self.fill(mapping, &mut message) {
            Err(why) if kind != Kind::Other => Err(why),
            _ => Ok(message),
        }
    }

    fn fill(&mut self, mapping: &'static Mapping, message: &mut Message) -> Read<()> {
        let kind = message.kind;
        message.group = mapping.group.as_ref().map_or(Ok(Group::ONLY), |it| self.group(it))?;
        message.term = self.number(mapping.term.as_ref())?.filter(|term| *term > 0);
        message.from = self.member(mapping.from.as_ref())?;
        message.to = self.member(mapping.to.as_ref())?;
        // The index before the entries. It is -1 at the start of a log that begins at 0.
        let mut before = None;
        if let Some([index, term]) = &mapping.previous {
            before = self.integer(Some(index))?.filter(|index| *index >= -1);
            let both = match (before, self.number(Some(term))?) {
                (Some(..=0), _) if kind == Kind::Snapshot => None,
                (Some(-1), _) => Some((0, 0)),
                (Some(0), None) if !self.is_cut => Some((0, 0)),
                (index, term) => index.map(i64::cast_unsigned).zip(term),
            };
            message.previous = both.map(|(index, term)| Position { index, term });
            self.note_later_term(message, term);
        }
        message.index = self.number(mapping.index.as_ref())?;
        // Only a leader's 0 is a commit index. In other messages it fills the field.
        message.commit =
            self.number(mapping.commit.as_ref())?.filter(|it| *it > 0 || kind.is_leaders());
        if let Some(granted) = mapping.granted.as_ref().filter(|_| !self.is_cut) {
            message.granted = Some(granted.how.holds(self.context).ok_or(granted.absent())?);
            self.note_unread_flag(kind, granted);
        }
        if let Some(entries) = &mapping.entries {
            // A leader also sends entries of earlier terms, but none after one of its own.
            let has_term = !entries.has_term_of_message
                || message.previous.is_none_or(|it| Some(it.term) == message.term);
            let mut cursor = Cursor { before, data: self.data(entries)?, has_term };
            self.all_entries(entries, message, &mut cursor)?;
            if !cursor.data.is_empty() && !self.is_cut {
                return Err((WRONG_LENGTHS, entries.each.affects));
            }
        }
        Ok(())
    }

    /// No log has an entry of a later term than its node. The message still counts for what does
    /// not depend on logs, because a node that forgets its term sends the same.
    fn note_later_term(&self, message: &Message, field: &Field) {
        let is_later = message.previous.zip(message.term).is_some_and(|(it, own)| it.term > own);
        let is_of_own_log =
            matches!(message.kind, Kind::Append | Kind::VoteRequest | Kind::PreVoteRequest);
        if let Some(tracker) = self.context.tracker.filter(|_| is_later && is_of_own_log) {
            let why = "an entry has a later term than its `{}`: either `index` and `term` are \
                       swapped, or a node has lost its term";
            let note = Note::mismatch(why, Excerpt::Text(message.kind.word().as_bytes()));
            tracker.note(&note.affecting(message.kind, field.affects));
        }
    }

    /// A system that has booleans does not say yes by a number above 1, and may say no by one.
    fn note_unread_flag(&self, kind: Kind, field: &Field<Condition>) -> Option<()> {
        let mut others = self.context.get(Root::Message).children();
        let note = match &field.how {
            Condition::Set(path) if matches!(path.get(self.context), Value::Number(2..)) => {
                let (key, _) = others.find(|(_, value)| matches!(value, Value::Bool(_)))?;
                let why = "`granted` reads a number, although the message has the boolean `{}`: \
                           correct it, or write `{ not: { field: NAME, is: 0 } }`";
                Note::mismatch(why, key.excerpt())
            }
            Condition::Constant(true) => {
                let (key, _) = others.find(|(_, value)| matches!(value, Value::Bool(false)))?;
                let why = "`granted` is always true, although `{}` was false in a message: write \
                           the condition for a refusal";
                Note::mismatch(why, key.excerpt()).hiding_nothing()
            }
            _ => return None,
        };
        self.context.tracker?.note(&note.affecting(kind, field.affects));
        Some(())
    }

    /// The value of a field; `None` if it is null, or may be in the part that was not kept.
    fn value(&self, field: Option<&'static Field>) -> Read<Option<Value<'a>>> {
        let Some(field) = field else { return Ok(None) };
        match field.how.get(self.context) {
            Value::Absent | Value::Cut(..) if self.is_cut => Ok(None),
            Value::Absent => Err(field.absent()),
            Value::Null => Ok(None),
            value => Ok(Some(value)),
        }
    }

    fn integer(&self, field: Option<&'static Field>) -> Read<Option<i64>> {
        let (Some(value), Some(field)) = (self.value(field)?, field) else { return Ok(None) };
        value.integer().map(Some).ok_or(field.mistyped())
    }

    /// A term or an index. A negative one stands for "none".
    fn number(&self, field: Option<&'static Field>) -> Read<Option<u64>> {
        Ok(self.integer(field)?.and_then(|number| number.try_into().ok()))
    }

    fn member(&self, field: Option<&'static Field>) -> Read<Option<Member>> {
        let value = self.value(field)?.filter(|value| *value != Value::Negative(-1));
        let (Some(value), Some(field)) = (value, field) else { return Ok(None) };
        Ok(Some(Member(value.identity().ok_or(field.mistyped())?)))
    }

    fn group(&self, field: &'static Field) -> Read<Group> {
        if field.how.source == Source::Request(OfRequest::Group) {
            return Ok(self.context.request.map_or(Group::UNKNOWN, |request| request.group));
        }
        let Some(value) = self.value(Some(field))? else { return Ok(Group::UNKNOWN) };
        match (value.bytes(), value.integer()) {
            (Some(name), _) if name.iter().all(u8::is_ascii_graphic) => Ok(Group::named(name)),
            (Some(id), _) => Ok(Group::of_id(id)),
            (None, Some(number)) => Ok(Group::numbered(number.cast_unsigned())),
            (None, None) => Err(field.mistyped()),
        }
    }

    fn add_trailer(&mut self, trailer: Option<&Expression>) {
        let size = trailer.and_then(|it| it.get(self.context).number());
        *self.trailer = self.trailer.saturating_add(size.unwrap_or(0));
    }

    /// The content of all entries, as far as it was kept.
    fn data(&self, entries: &'static Entries) -> Read<&'a [u8]> {
        let Some(Data { bytes, .. }) = &entries.data else { return Ok(&[]) };
        match bytes.how.get(self.context) {
            Value::Nested(_, all) | Value::Cut(_, all) | Value::Text(all) => Ok(all),
            Value::Absent | Value::Default | Value::Null => Ok(&[]),
            Value::Bool(_) | Value::Number(_) | Value::Negative(_) => Err(bytes.mistyped()),
        }
    }

    /// Takes the content of the current entry. `None` if it was not kept.
    fn take_data(&self, entries: &Entries, rest: &mut &'a [u8]) -> Read<Option<&'a [u8]>> {
        let Some(Data { length, .. }) = &entries.data else { return Ok(Some(&[])) };
        let all = std::mem::take(rest);
        match length.size(self.context).and_then(|size| all.split_at_checked(size)) {
            Some((own, behind)) => {
                *rest = behind;
                Ok(Some(own))
            }
            None if self.is_cut => Ok(None),
            None => Err((WRONG_LENGTHS, entries.each.affects)),
        }
    }

    fn all_entries(
        &mut self,
        entries: &'static Entries,
        message: &mut Message,
        cursor: &mut Cursor<'a>,
    ) -> Read<()> {
        let missing = entries.each.mistyped();
        let Some(size) = &entries.size else {
            let Some(mut items) = entries.each.how.items(self.context) else {
                // An empty list is often left out.
                let is_absent = entries.each.how.get(self.context) == Value::Absent;
                return if is_absent { Ok(()) } else { Err(missing) };
            };
            return items.try_for_each(|item| self.entry(entries, item, message, cursor));
        };
        let (Value::Nested(_, mut rest) | Value::Cut(_, mut rest) | Value::Text(mut rest)) =
            entries.each.how.get(self.context)
        else {
            return Err(missing);
        };
        let count = entries.count.as_ref().map(|it| it.get(self.context).number().ok_or(missing));
        let count = count.transpose()?;
        while count.map_or(!rest.is_empty(), |count| u64::from(message.entries) < count) {
            self.context.set(Root::Entry, Value::Nested(Format::Fixed, rest));
            let size = size.size(self.context).filter(|size| *size > 0);
            let Some((entry, behind)) = size.and_then(|size| rest.split_at_checked(size)) else {
                message.entries += 1;
                return if self.is_cut { Ok(()) } else { Err(missing) };
            };
            self.entry(entries, Value::Nested(Format::Fixed, entry), message, cursor)?;
            rest = behind;
        }
        Ok(())
    }

    fn entry(
        &mut self,
        entries: &'static Entries,
        entry: Value<'a>,
        message: &mut Message,
        Cursor { before, data, has_term }: &mut Cursor<'a>,
    ) -> Read<()> {
        message.entries = message.entries.saturating_add(1);
        self.context.set(Root::Entry, entry);
        self.add_trailer(entries.trailer.as_ref());
        let Some(data) = self.take_data(entries, data)? else { return Ok(()) };
        let is_listed = message.kind == Kind::Append && self.entries.len() < ENTRIES_MAX;
        if !is_listed || matches!(entry, Value::Cut(..)) {
            return Ok(());
        }
        if entries.has_fields() && entry.is_message() == Some(false) {
            return Err(entries.each.mistyped());
        }
        let index = self.number(entries.index.as_ref())?;
        let is_first =
            message.entries == 1 && message.previous == Some(Position { index: 0, term: 0 });
        if let Some(index @ (0 | 1)) = index.filter(|_| is_first) {
            *before = Some(index.cast_signed() - 1);
        }
        let following = before.map(|it| it.saturating_add(message.entries.into()).cast_unsigned());
        if index.zip(following).is_some_and(|(index, following)| index != following) {
            let why = "the index of an entry does not follow that of `previous`, by a mistake \
                       of the description or of the system";
            return Err((why, entries.each.affects));
        }
        let term = self.number(entries.term.as_ref())?.filter(|_| *has_term);
        let (Some(index), Some(term)) = (index.or(following), term) else { return Ok(()) };
        let mut hash = self.schema.hash(&entries.hash, self.context);
        if let Some((ignored, shape)) = &entries.ignore {
            hash ^= self.schema.rest(entry, ignored, *shape, index);
        }
        let content = if data.is_empty() {
            entry
        } else {
            hash ^= xxh3_64(data);
            Value::Text(data)
        };
        let listed = Entry { at: Position { index, term }, hash };
        (self.on_entry)(&message.group, listed, content);
        self.entries.push(listed);
        Ok(())
    }
}
