//! Paths to the values in a message, and the expressions and conditions on them.

use super::step::{Literal, Step};
use super::unread::Probe;
use super::value::{Format, Value};
use crate::wire::fit::Tracker;
use crate::wire::message::Message;
use std::sync::Arc;

/// Limit of the named parts of a frame.
pub(super) const PARTS_MAX: usize = 4;

/// Where a path begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Root {
    Header,
    Body,
    /// The element of a batch.
    Item,
    Message,
    Entry,
    Part(usize),
}

impl Root {
    pub(super) const COUNT: usize = 5 + PARTS_MAX;

    pub(super) const fn index(self) -> usize {
        match self {
            Self::Header => 0,
            Self::Body => 1,
            Self::Item => 2,
            Self::Message => 3,
            Self::Entry => 4,
            Self::Part(part) => 5 + part,
        }
    }
}

/// What paths are evaluated on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Context<'a> {
    roots: [Value<'a>; Root::COUNT],
    /// The request of a response, as far as it is certain.
    pub(super) request: Option<&'a Message>,
    /// All fields of the message, if they were listed. Otherwise each path searches it.
    pub(super) fields: Option<&'a [(Value<'a>, Value<'a>)]>,
    /// Where paths and values note that they were found.
    pub(super) tracker: Option<&'a Tracker>,
}

impl<'a> Context<'a> {
    pub(super) const fn new(header: &'a [u8]) -> Self {
        let mut roots = [Value::Absent; Root::COUNT];
        roots[Root::Header.index()] = Value::Nested(Format::Fixed, header);
        Self { roots, request: None, fields: None, tracker: None }
    }

    pub(super) const fn get(&self, root: Root) -> Value<'a> {
        self.roots[root.index()]
    }

    pub(super) const fn set(&mut self, root: Root, value: Value<'a>) {
        self.roots[root.index()] = value;
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Path {
    pub(super) root: Root,
    pub(super) steps: Vec<Step>,
    pub(super) probe: Option<Arc<Probe>>,
}

impl Path {
    /// The value at which it begins. Every use of a path passes here, and notes if it is found.
    pub(super) fn start<'a>(&self, context: &Context<'a>) -> Value<'a> {
        let root = context.get(self.root);
        if let (Some(probe), Some(tracker)) = (&self.probe, context.tracker) {
            probe.follow(root, &self.steps, tracker);
        }
        root
    }

    pub(super) fn get<'a>(&self, context: &Context<'a>) -> Value<'a> {
        let (mut value, mut steps) = (self.start(context), &self.steps[..]);
        if let (Root::Message, Some(fields), [Step::Key(key), rest @ ..]) =
            (self.root, context.fields, steps)
        {
            (value, steps) = (value.among(fields.iter().copied(), &key.text, key.number), rest);
        }
        steps.iter().fold(value, |value, step| step.take(value))
    }

    /// The items of a list, or the values of a repeated field. `None` if it is neither, nor null.
    pub(super) fn items<'a>(
        &self,
        context: &Context<'a>,
    ) -> Option<impl Iterator<Item = Value<'a>> + use<'a>> {
        let (last, first) =
            self.steps.split_last().map_or((None, &[][..]), |it| (Some(it.0), it.1));
        let parent = first.iter().fold(self.start(context), |value, step| step.take(value));
        let (items, repeated) = match (parent, last) {
            (
                Value::Nested(Format::Protobuf, _) | Value::Cut(Format::Protobuf, _),
                Some(Step::Key(key)),
            ) => (parent, Some(Value::Number(key.number?))),
            _ => (last.map_or(parent, |step| step.take(parent)), None),
        };
        let is_list =
            repeated.is_some() || items.is_list() || matches!(items, Value::Null | Value::Default);
        let items = items.children().filter(move |(key, _)| repeated.is_none_or(|it| it == *key));
        is_list.then(|| items.map(|(_, value)| value))
    }
}

/// A value that a response takes from its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OfRequest {
    From,
    To,
    Term,
    Group,
    /// The index of its last entry, or else of the position before its entries.
    Index,
}

/// Where an expression gets its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The first of these that is there.
    Paths(Vec<Path>),
    Request(OfRequest),
    Constant(u64),
    Sum(Vec<Expression>),
}

/// A value. A number is multiplied by `times`, then `add` is added, then it is rounded up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Expression {
    pub(super) source: Source,
    /// The number of an absent field.
    pub(super) default: Option<i64>,
    pub(super) times: u64,
    pub(super) add: i64,
    pub(super) align: u64,
}

impl Expression {
    /// Whether both read one field.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        let (Source::Paths(own), Source::Paths(others)) = (&self.source, &other.source) else {
            return false;
        };
        own.iter().any(|one| others.iter().any(|it| it.root == one.root && it.steps == one.steps))
    }

    pub(super) const fn of(source: Source) -> Self {
        Self { source, default: None, times: 1, add: 0, align: 1 }
    }

    pub(super) fn get<'a>(&self, context: &Context<'a>) -> Value<'a> {
        let value = match &self.source {
            Source::Paths(paths) => {
                let mut value = Value::Absent;
                for path in paths {
                    value = path.get(context);
                    if !matches!(value, Value::Absent | Value::Default) {
                        break;
                    }
                }
                value
            }
            Source::Request(what) => {
                let number = context.request.and_then(|request| match what {
                    OfRequest::From => request.from.map(|member| member.0),
                    OfRequest::To => request.to.map(|member| member.0),
                    OfRequest::Term => request.term,
                    OfRequest::Index => request.previous?.index.checked_add(request.entries.into()),
                    OfRequest::Group => None,
                });
                number.map_or(Value::Null, Value::Number)
            }
            Source::Constant(number) => Value::Number(*number),
            Source::Sum(terms) => {
                let add = |sum: u64, term: &Self| match term.get(context) {
                    Value::Null => Err(Value::Null),
                    other => other.number().and_then(|it| it.checked_add(sum)).ok_or(Value::Absent),
                };
                terms.iter().try_fold(0, add).map_or_else(|none| none, Value::Number)
            }
        };
        let value = self.default.filter(|_| value == Value::Absent).map_or(value, Value::signed);
        match value.integer() {
            Some(number) if (self.times, self.add, self.align) != (1, 0, 1) => {
                self.calculate(number).map_or(Value::Absent, Value::signed)
            }
            _ => value,
        }
    }

    fn calculate(&self, number: i64) -> Option<i64> {
        let number = number.checked_mul(self.times.cast_signed())?.checked_add(self.add)?;
        number.checked_add(number.checked_neg()?.rem_euclid(self.align.cast_signed()))
    }

    /// As a number of bytes.
    pub(super) fn size(&self, context: &Context<'_>) -> Option<usize> {
        usize::try_from(self.get(context).number()?).ok()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Constant(bool),
    /// The value is true, not 0, or not empty.
    Set(Expression),
    Not(Box<Self>),
    OneOf(Expression, Vec<(Literal, Option<Arc<Probe>>)>),
    SameAs(Expression, Expression),
    /// One of these bits is set.
    Bits(Expression, u64),
}

impl Condition {
    /// `None` if a field that decides it is absent.
    pub(super) fn holds(&self, context: &Context<'_>) -> Option<bool> {
        match self {
            Self::Constant(is) => Some(*is),
            Self::Set(field) => field.get(context).is_true(),
            Self::Not(condition) => Some(condition.holds(context) != Some(true)),
            Self::OneOf(field, all) => {
                let value = field.get(context);
                let matched = all.iter().position(|(one, _)| value.is(&one.text, one.number));
                for (i, (one, probe)) in all.iter().enumerate() {
                    match (probe.as_ref().zip(context.tracker), matched) {
                        (Some((probe, tracker)), None) => {
                            probe.unmatched(&one.text, value, tracker);
                        }
                        (Some((probe, tracker)), Some(own)) if own == i => probe.matched(tracker),
                        _ => {}
                    }
                }
                Some(matched.is_some())
            }
            Self::SameAs(one, other) => {
                let one = one.get(context).identity();
                Some(one.is_some() && one == other.get(context).identity())
            }
            Self::Bits(field, mask) => {
                Some(field.get(context).integer()?.cast_unsigned() & mask != 0)
            }
        }
    }
}
