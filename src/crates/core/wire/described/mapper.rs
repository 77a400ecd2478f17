//! Turns the frames of one connection into Raft messages, by a description.

use super::Description;
use super::frames::{Frame, Interpreter};
use super::mapping::{Case, Mapping, PartSize, Reading, Scope, Target};
use super::path::{Context, Root};
use super::value::{Format, Value};
use crate::wire::decoder::{Emit, Shared};
use crate::wire::message::{Entry, Group, Kind, Message};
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
    /// The description has no kind for a message with this value.
    Unnamed(Value<'f>),
    /// The description does not fit a message, for this reason.
    Misread(&'static str),
}

#[derive(Debug)]
pub(super) struct Mapper {
    description: &'static Description,
    /// For each direction. Several requests with one key leave the values in which they agree.
    requests: [VecDeque<(Key, Message)>; 2],
    entries: Vec<Entry>,
    trailer: u64,
}

impl Mapper {
    pub(super) fn new(description: &'static Description) -> Self {
        Self { description, requests: Default::default(), entries: Vec::new(), trailer: 0 }
    }

    /// The header, the parts and the body of a frame. `None` if the body is not of its format.
    fn context<'a>(&self, frame: &Frame<'a>) -> Option<Context<'a>> {
        let Description { format, parts, .. } = self.description;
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
    fn frame(&mut self, frame: &Frame<'_>, found: &mut dyn FnMut(Found<'_>)) -> Option<u64> {
        let call = &self.description.calls[frame.call];
        let scopes = if frame.is_response { &call.responses } else { &call.requests };
        self.trailer = 0;
        if !scopes.is_empty() {
            let mut context = self.context(frame)?;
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
        let key = id.map(Key::Id).or(frame.exchange.map(Key::Exchange));
        let selected = scope.selector.as_ref().map_or(Value::Absent, |it| it.get(&context));
        let is_case = |(case, _): &&(Case, Target)| match case {
            Case::Value(literal) => selected.is(&literal.text, literal.number),
            Case::Present(path) => {
                !matches!(path.get(&context), Value::Absent | Value::Default | Value::Null)
            }
            Case::Otherwise { .. } => true,
        };
        let Some((case, target)) = scope.cases.iter().find(is_case) else { return };
        match case {
            Case::Present(path) => {
                context.set(Root::Message, path.get(&context));
                context.fields = None;
            }
            Case::Otherwise { is_named: false } => found(Found::Unnamed(selected)),
            Case::Value(_) | Case::Otherwise { .. } => {}
        }
        let request = |key: Key| {
            let mut all = self.requests[frame.way.other().index()].iter().rev();
            all.find(|(own, _)| *own == key).map(|(_, request)| *request)
        };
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
        let Some(mapping) = mapping else {
            return found(Found::Message(&Message::new(Kind::Other), &[]));
        };
        context.request = request.as_ref();
        self.entries.clear();
        let (entries, trailer) = (&mut self.entries, &mut self.trailer);
        let read = Reading { context: &mut context, is_cut: frame.is_cut, entries, trailer }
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
                found(Found::Message(&message, &self.entries));
                if let Some(response) = mapping.kind.response() {
                    self.remember(frame, key.unwrap_or(Key::Kind(response)), &message);
                }
            }
            Err(why) => found(Found::Misread(why)),
        }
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
            }
            (None, _) => {
                if requests.len() == REQUESTS_MAX {
                    requests.pop_front();
                }
                requests.push_back((key, *new));
            }
        }
    }
}

impl Interpreter for Mapper {
    fn call(&mut self, path: &[u8]) -> Option<usize> {
        let mut calls = self.description.calls.iter();
        calls.position(
            |it| if it.is_prefix { path.starts_with(&it.path) } else { *it.path == *path },
        )
    }

    fn read(&mut self, frame: &Frame<'_>, shared: &mut Shared, emit: Emit<'_>) -> Option<u64> {
        let trailer = self.frame(frame, &mut |found| match found {
            Found::Message(message, entries) => emit(message, entries),
            Found::Unnamed(value) => {
                // It may be a message of Raft, so nothing holds without it.
                shared.misread(
                    "a message has no kind: add its value to `kind`, or `otherwise: other`",
                );
                shared.explain(|| match (value.bytes(), value.number()) {
                    (Some(text), _) => format!(
                        "the description has no kind for `{}`",
                        text[..text.len().min(60)].escape_ascii()
                    ),
                    (_, Some(number)) => format!("the description has no kind for {number}"),
                    _ => "the description finds no kind in it".to_owned(),
                });
            }
            Found::Misread(why) => {
                shared.misread(why);
                emit(&Message::new(Kind::Other), &[]);
            }
        });
        // HTTP finds its frames whatever they contain. Other framings are lost.
        if trailer.is_none() && frame.exchange.is_some() {
            shared.misread("a body is not of the format in `body`");
        }
        trailer
    }

    fn recognize(&mut self, frame: &Frame<'_>) -> Option<u64> {
        let (mut is_raft, mut is_wrong) = (false, false);
        let trailer = self.frame(frame, &mut |found| match found {
            Found::Message(it, _) => {
                is_raft |= it.kind != Kind::Other && it.term.is_some_and(|term| term >> 40 == 0);
            }
            Found::Unnamed(_) | Found::Misread(_) => is_wrong = true,
        });
        self.requests[frame.way.index()].clear();
        trailer.filter(|_| is_raft && !is_wrong)
    }
}
