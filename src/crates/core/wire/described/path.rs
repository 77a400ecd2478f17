//! Paths to the values in a message, and the expressions and conditions on them.

use super::value::{Format, Value};
use crate::wire::message::Message;
use crate::wire::protocols::protobuf;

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
}

impl<'a> Context<'a> {
    pub(super) const fn new(header: &'a [u8]) -> Self {
        let mut roots = [Value::Absent; Root::COUNT];
        roots[Root::Header.index()] = Value::Nested(Format::Fixed, header);
        Self { roots, request: None, fields: None }
    }

    pub(super) const fn get(&self, root: Root) -> Value<'a> {
        self.roots[root.index()]
    }

    pub(super) const fn set(&mut self, root: Root, value: Value<'a>) {
        self.roots[root.index()] = value;
    }
}

/// A text of a description that a value is compared with, and the number that it stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Literal {
    pub(super) text: Box<[u8]>,
    pub(super) number: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A key, an index, or the number of a field.
    Key(Literal),
    /// An unsigned number of `len` bytes at an offset.
    Number {
        at: usize,
        len: usize,
        is_little: bool,
    },
    Varint {
        at: usize,
    },
    /// Bytes from an offset on; without `len`, to the end.
    Bytes {
        at: usize,
        len: Option<usize>,
    },
    /// Reads bytes as a value of a format.
    As(Format),
}

impl Step {
    fn take<'a>(&self, from: Value<'a>) -> Value<'a> {
        let slice = |at: usize, len: Option<usize>| {
            let (Value::Text(all) | Value::Nested(_, all) | Value::Cut(_, all)) = from else {
                return None;
            };
            len.map_or(all.get(at..), |len| all.get(at..)?.get(..len))
        };
        let value = match *self {
            Self::Key(ref key) => Some(from.child(&key.text, key.number)),
            Self::Number { at, len, is_little } => slice(at, Some(len)).map(|bytes| {
                let add = |sum: u64, byte: &u8| sum << 8 | u64::from(*byte);
                let all = bytes.iter();
                Value::Number(if is_little { all.rfold(0, add) } else { all.fold(0, add) })
            }),
            Self::Varint { at } => slice(at, None)
                .and_then(|it| protobuf::varint(it).ok())
                .map(|it| Value::Number(it.0)),
            Self::Bytes { at, len } => slice(at, len).map(|bytes| match from {
                Value::Cut(..) if len.is_none() => Value::Cut(Format::Fixed, bytes),
                _ => Value::Nested(Format::Fixed, bytes),
            }),
            Self::As(format) => match from {
                Value::Cut(_, bytes) => Some(Value::Cut(format, bytes)),
                Value::Default | Value::Null => Some(from),
                _ => from.bytes().and_then(|bytes| format.body(bytes)),
            },
        };
        value.unwrap_or(Value::Absent)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Path {
    pub(super) root: Root,
    pub(super) steps: Vec<Step>,
}

impl Path {
    pub(super) fn get<'a>(&self, context: &Context<'a>) -> Value<'a> {
        let (mut value, mut steps) = (context.get(self.root), &self.steps[..]);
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
        let parent = first.iter().fold(context.get(self.root), |value, step| step.take(value));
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
    pub(super) default: Option<u64>,
    pub(super) times: u64,
    pub(super) add: i64,
    pub(super) align: u64,
}

impl Expression {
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
                let add = |sum: u64, term: &Self| sum.checked_add(term.get(context).number()?);
                terms.iter().try_fold(0, add).map_or(Value::Absent, Value::Number)
            }
        };
        let value = self.default.filter(|_| value == Value::Absent).map_or(value, Value::Number);
        match value.number() {
            Some(number) if (self.times, self.add, self.align) != (1, 0, 1) => {
                let number =
                    number.checked_mul(self.times).and_then(|it| it.checked_add_signed(self.add));
                number
                    .and_then(|it| it.checked_next_multiple_of(self.align))
                    .map_or(Value::Null, Value::Number)
            }
            _ => value,
        }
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
    OneOf(Expression, Vec<Literal>),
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
                Some(all.iter().any(|one| value.is(&one.text, one.number)))
            }
            Self::SameAs(one, other) => {
                let one = one.get(context).identity();
                Some(one.is_some() && one == other.get(context).identity())
            }
            Self::Bits(field, mask) => Some(field.get(context).number()? & mask != 0),
        }
    }
}
