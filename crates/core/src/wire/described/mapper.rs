//! Turns the frames of one connection into Raft messages, by a description.

use super::Description;
use super::frames::{Frame, Interpreter, Order};
use super::mapping::{Case, Mapping, PartSize, Reading, Scope, Target};
use super::path::{Context, Root};
use super::step::Step;
use super::value::{Format, Value};
use crate::wire::balance::TOO_LARGE;
use crate::wire::decoder::{Emit, Shared, Way};
use crate::wire::fit::{Excerpt, Note, Tracker};
use crate::wire::message::{Entry, Exchange, Group, Kind, Message};
use crate::wire::protocols::protobuf;
use std::collections::VecDeque;

/// Limit of the requests of a connection that are remembered for their responses.
const REQUESTS_MAX: usize = 128;

/// The fields of a message are listed once, if there are fewer than this.
const LISTED_MAX: usize = 16;

/// What a request and its response have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Key {
    /// An id in the message.
    Id(u64),
    /// A stream of HTTP/2, or the number of a request of HTTP/1.1.
    Exchange(u64),
    /// Only the connection, and the kind of the response.
    Kind(Kind),
}

/// What was found in a frame.
enum Found<'f> {
    Message(&'f Message, &'f [Entry]),
    /// An entry of the next message, with its content.
    Entry(&'f Group, Entry, Value<'f>),
    /// The description does not fit a message.
    Misread(&'f Note),
}

#[derive(Debug)]
pub(super) struct Mapper {
    description: &'static Description,
    /// For each direction. Several requests with one key leave the values in which they agree.
    requests: [VecDeque<(Key, Message)>; 2],
    /// The highest [`Key::Exchange`] that had no more room in `requests`.
    forgotten: Option<u64>,
    entries: Vec<Entry>,
    trailer: u64,
    /// The number of frames in each direction, unless some were missed.
    frames: Option<[u64; 2]>,
}

impl Mapper {
    pub(super) fn new(description: &'static Description) -> Self {
        Self {
            description,
            requests: Default::default(),
            forgotten: None,
            entries: Vec::new(),
            trailer: 0,
            frames: Some([0; 2]),
        }
    }

    /// The header, the parts and the body of a frame. `None` if the body is not of its format.
    fn context<'a>(&self, frame: &Frame<'a>) -> Option<Context<'a>> {
        let Description { format, parts, .. } = self.description;
        let parts = parts.of(frame.is_response);
        let mut context = Context::new(&frame.bytes[..frame.header]);
        let value = |bytes, is_cut| {
            if is_cut { Some(Value::Cut(*format, bytes)) } else { format.body(bytes) }
        };
        let mut rest = &frame.bytes[frame.header..];
        if parts.is_empty() {
            let body = if *format == Format::Fixed { frame.bytes } else { rest };
            context.set(Root::Body, value(body, frame.is_cut)?);
        }
        for (i, part) in parts.iter().enumerate() {
            let size = match &part.size {
                PartSize::Given(size) => size.size(&context)?,
                PartSize::Varint => {
                    let (size, behind) = protobuf::varint(rest).ok()?;
                    rest = behind;
                    usize::try_from(size).ok()?
                }
                PartSize::Rest => {
                    let total = rest.len() + frame.missing;
                    parts[i + 1..].iter().try_fold(total, |left, later| match &later.size {
                        PartSize::Given(size) => left.checked_sub(size.size(&context)?),
                        PartSize::Varint | PartSize::Rest => None,
                    })?
                }
            };
            let is_cut = size > rest.len();
            let (bytes, behind) =
                rest.split_at_checked(size).or(frame.is_cut.then_some((rest, &[])))?;
            let raw = (part.root != Root::Body).then_some(Value::Nested(Format::Fixed, bytes));
            context.set(part.root, value(bytes, is_cut).or(raw)?);
            rest = behind;
        }
        Some(context)
    }

    /// Reads a frame. Returns the number of bytes that follow it; `None` if its body is invalid.
    fn frame(
        &mut self,
        frame: &Frame<'_>,
        tracker: Option<&Tracker>,
        found: &mut dyn FnMut(Found<'_>),
    ) -> Option<u64> {
        let call = &self.description.calls[frame.call];
        let scopes = if frame.is_response { &call.responses } else { &call.requests };
        self.trailer = 0;
        if call.is_other && !frame.is_response {
            found(Found::Message(&Message::new(Kind::Other), &[]));
        }
        if !scopes.is_empty() {
            let mut context = self.context(frame)?;
            context.tracker = tracker;
            for scope in scopes {
                context.set(Root::Item, context.get(Root::Body));
                self.batch(scope, 0, frame, &context, found);
            }
        }
        Some(self.trailer)
    }

    fn batch(
        &mut self,
        scope: &'static Scope,
        level: usize,
        frame: &Frame<'_>,
        context: &Context<'_>,
        found: &mut dyn FnMut(Found<'_>),
    ) {
        let Some(each) = scope.each.get(level) else {
            return self.item(scope, frame, *context, found);
        };
        let Some(items) = each.items(context) else {
            return found(Found::Message(&Message::new(Kind::Other), &[]));
        };
        let mut inner = *context;
        for item in items {
            inner.set(Root::Item, item);
            self.batch(scope, level + 1, frame, &inner, found);
        }
    }

    fn item(
        &mut self,
        scope: &'static Scope,
        frame: &Frame<'_>,
        context: Context<'_>,
        found: &mut dyn FnMut(Found<'_>),
    ) {
        let (mut fields, mut context) = ([(Value::Absent, Value::Absent); LISTED_MAX], context);
        let whole = context.get(Root::Item);
        context.set(Root::Message, scope.message.as_ref().map_or(whole, |path| path.get(&context)));
        let mut children = context.get(Root::Message).children();
        let count = fields.iter_mut().zip(&mut children).map(|(place, it)| *place = it).count();
        context.fields = (count < LISTED_MAX).then_some(&fields[..count]);
        let id = scope.id.as_ref().and_then(|id| id.get(&context).identity());
        let is_in_order = scope.is_in_order && frame.order == Order::Next;
        let place = self.frames.filter(|_| is_in_order).map(|all| all[frame.way.index()]);
        let key = id.map(Key::Id).or(frame.exchange.or(place).map(Key::Exchange));
        let selected = match &scope.selector {
            Some(selector) => selector.get(&context),
            None => fields[0].0,
        };
        let is_case = |case: &Case| match case {
            Case::Value(literal) => selected.is(&literal.text, literal.number),
            Case::Present(path) => {
                !matches!(path.get(&context), Value::Absent | Value::Default | Value::Null)
            }
            Case::Otherwise { .. } => true,
        };
        let Some((case, target, probe)) = scope.cases.iter().find(|it| is_case(&it.0)) else {
            return;
        };
        if let (Some(probe), Some(tracker)) = (probe, context.tracker) {
            probe.matched(tracker);
        }
        match case {
            Case::Present(path) => {
                context.set(Root::Message, path.get(&context));
                context.fields = None;
            }
            // It may be a message of Raft, so nothing holds without it.
            Case::Otherwise { is_named: false } => {
                found(Found::Misread(&Note::unnamed(selected.excerpt())));
            }
            Case::Value(_) | Case::Otherwise { .. } => {}
        }
        let request = |key: Key| self.request(frame.way.other(), key).copied();
        let (mapping, request): (Option<&Mapping>, _) = match target {
            Target::Message(it) if it.kind.is_response() => {
                (Some(it), request(key.unwrap_or(Key::Kind(it.kind))))
            }
            Target::Message(it) => (Some(it), None),
            Target::Response(all) => {
                let request = key.and_then(request);
                let kind = request.and_then(|request| request.kind.response());
                let fits = |it: &&Mapping| Some(it.kind) == kind;
                let votes = |it: &&Mapping| {
                    kind == Some(Kind::PreVoteResponse) && it.kind == Kind::VoteResponse
                };
                (all.iter().find(fits).or_else(|| all.iter().find(votes)), request)
            }
        };
        if matches!(case, Case::Otherwise { .. }) && mapping.is_none_or(|it| it.kind == Kind::Other)
        {
            context.tracker.inspect(|tracker| note_unmatched(scope, selected, tracker));
        }
        let Some(mapping) = mapping else {
            return found(Found::Message(&Message::new(Kind::Other), &[]));
        };
        context.request = request.as_ref();
        self.entries.clear();
        let (entries, trailer) = (&mut self.entries, &mut self.trailer);
        let read = Reading {
            context: &mut context,
            is_cut: frame.is_cut,
            entries,
            trailer,
            schema: &self.description.schema,
            on_entry: &mut |group, entry, content| found(Found::Entry(group, entry, content)),
        }
        .message(mapping);
        match read {
            Ok(mut message) => {
                // Without its request, the response to a vote may be that to a pre-vote.
                let is_unsure = mapping.kind == Kind::VoteResponse
                    && mapping.pre_vote.is_none()
                    && self.description.has_pre_vote_flag
                    && request.is_none_or(|request| request.kind == Kind::Other);
                if is_unsure {
                    message = Message::new(Kind::Other);
                }
                message.exchange = key.and_then(|key| self.exchange(frame, key, message.kind));
                found(Found::Message(&message, &self.entries));
                if let Some(response) = mapping.kind.response() {
                    // `request.index` counts the entries after index 0.
                    message.entries -=
                        u32::from(self.entries.first().is_some_and(|it| it.at.index == 0));
                    self.remember(frame, key.unwrap_or(Key::Kind(response)), &message);
                }
            }
            Err((why, affects)) => {
                let note = Note::mismatch(why, Excerpt::Nothing).affecting(mapping.kind, affects);
                found(Found::Misread(&note));
                found(Found::Message(&Message::new(Kind::Other), &[]));
            }
        }
    }

    fn request(&self, way: Way, key: Key) -> Option<&Message> {
        self.requests[way.index()].iter().rev().find(|(own, _)| *own == key).map(|it| &it.1)
    }

    /// The exchange of a response, or of a request that is not remembered yet.
    fn exchange(&self, frame: &Frame<'_>, key: Key, kind: Kind) -> Option<Exchange> {
        let (number, may_be_used) = match key {
            // The highest bit keeps ids apart from streams.
            Key::Id(id) => (id ^ (1 << 63), self.frames.is_none()),
            Key::Exchange(number) => (number, Some(number) <= self.forgotten),
            Key::Kind(_) => return None,
        };
        if kind.is_response() {
            let known = self.request(frame.way.other(), key).and_then(|it| it.exchange);
            return known.or(Some(Exchange { number, is_shared: true }));
        }
        kind.response()?;
        Some(Exchange { number, is_shared: may_be_used || self.request(frame.way, key).is_some() })
    }

    fn remember(&mut self, frame: &Frame<'_>, key: Key, new: &Message) {
        let requests = &mut self.requests[frame.way.index()];
        match (requests.iter_mut().rev().find(|(own, _)| *own == key), key) {
            (Some((_, known)), Key::Id(_)) => *known = *new,
            (Some((_, known)), _) => {
                known.kind = if known.kind == new.kind { new.kind } else { Kind::Other };
                known.group = if known.group == new.group { new.group } else { Group::UNKNOWN };
                known.from = known.from.filter(|_| known.from == new.from);
                known.to = known.to.filter(|_| known.to == new.to);
                known.term = known.term.filter(|_| known.term == new.term);
                known.previous = None;
                known.exchange = new.exchange;
            }
            (None, _) => {
                if requests.len() == REQUESTS_MAX
                    && let Some((Key::Exchange(oldest), _)) = requests.pop_front()
                {
                    self.forgotten = self.forgotten.max(Some(oldest));
                }
                requests.push_back((key, *new));
            }
        }
    }
}

/// Notes a message that no case has selected, though a misspelt one may be meant for it.
fn note_unmatched(scope: &Scope, selected: Value<'_>, tracker: &Tracker) {
    for (case, _, probe) in &scope.cases {
        let written: &[u8] = match case {
            Case::Value(literal) => &literal.text,
            Case::Present(path) => match path.steps.first() {
                Some(Step::Key(key)) => &key.text,
                _ => &[],
            },
            Case::Otherwise { .. } => continue,
        };
        if let Some(probe) = probe {
            probe.unmatched(written, selected, tracker);
        }
    }
}

impl Interpreter for Mapper {
    fn call(&mut self, path: &[u8], shared: &mut Shared) -> Option<usize> {
        let calls = &self.description.calls;
        let found = calls.iter().position(|it| {
            if it.is_prefix { path.starts_with(&it.path) } else { *it.path == *path }
        });
        match found.map(|i| &calls[i]) {
            _ if shared.is_of_stranger => {}
            None => {
                let note = Note::unlisted(path);
                shared.fit.note(&note);
                shared.explain(|| note.to_fit().subject);
            }
            Some(call) if call.is_other && call.is_prefix => {
                for (probe, call) in calls.iter().filter_map(|it| Some((it.probe.as_ref()?, it))) {
                    probe.unmatched(&call.path, Value::Text(path), &shared.fit);
                }
            }
            Some(call) => call.probe.iter().for_each(|probe| probe.matched(&shared.fit)),
        }
        found
    }

    fn read(&mut self, frame: &Frame<'_>, shared: &mut Shared, emit: Emit<'_>) -> Option<u64> {
        match frame.order {
            Order::Next => self.frames.iter_mut().for_each(|all| all[frame.way.index()] += 1),
            Order::Lost if self.description.has_order => self.frames = None,
            Order::Lost | Order::Outside => {}
        }
        if shared.is_of_stranger {
            // A client need not follow the description. Messages of Raft show a forgotten member.
            return self.frame(frame, None, &mut |found| match found {
                Found::Message(it, entries) if it.kind != Kind::Other => emit(it, entries),
                Found::Message(..) | Found::Entry(..) | Found::Misread(_) => {}
            });
        }
        if self.frames.is_none() && self.description.has_order && frame.is_response {
            shared
                .unread("`id: $order` needs a connection from its first byte, and no subscription");
        }
        let Shared { fit, misread, explanations, recent, .. } = &mut *shared;
        let (fit, mut has_entries) = (&*fit, false);
        self.description.guesses.iter().for_each(|guess| fit.note(guess));
        let trailer = self.frame(frame, Some(fit), &mut |found| match found {
            Found::Message(message, entries) => {
                has_entries |= !matches!(message.kind, Kind::Snapshot | Kind::Other);
                emit(message, entries);
            }
            Found::Entry(group, entry, Value::Nested(format, bytes)) => {
                recent.see(group, entry, format, bytes);
            }
            Found::Entry(group, entry, content) => {
                recent.see(group, entry, Format::Fixed, content.bytes().unwrap_or_default());
            }
            Found::Misread(note) => {
                *misread += 1;
                fit.note(note);
                if let Some(all) = explanations {
                    all.push(note.to_fit().subject);
                }
            }
        });
        if frame.is_cut && has_entries {
            shared.unread(TOO_LARGE);
        }
        // HTTP finds its frames whatever they contain. Other framings are lost.
        if trailer.is_none() && frame.exchange.is_some() {
            shared.misread("a body is not of the format in `body`");
        }
        trailer
    }

    fn is_other(&mut self, frame: &Frame<'_>) -> bool {
        let mut is_other = true;
        let trailer = self.frame(frame, None, &mut |found| {
            is_other &= matches!(found, Found::Message(it, _) if it.kind == Kind::Other);
        });
        self.requests[frame.way.index()].clear();
        is_other && trailer == Some(0)
    }

    fn recognize(&mut self, frame: &Frame<'_>) -> Option<u64> {
        self.frames = None;
        let (mut is_raft, mut is_wrong) = (false, false);
        let trailer = self.frame(frame, None, &mut |found| match found {
            Found::Message(it, _) => {
                is_raft |= it.kind != Kind::Other && it.term.is_some_and(|term| term >> 40 == 0);
            }
            Found::Misread(_) => is_wrong = true,
            Found::Entry(..) => {}
        });
        self.requests[frame.way.index()].clear();
        trailer.filter(|_| is_raft && !is_wrong)
    }
}
