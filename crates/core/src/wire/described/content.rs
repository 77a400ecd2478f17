//! The hash of an entry's content, which is the same however the entry is encoded.
//!
//! The order of a map in protobuf is not defined. Without a `.proto` file a map looks like a list,
//! whose order counts. So a hash has two parts: only its low bits depend on such an order.
//! With `ignore`, they also depend on the fields that are not known to be content.

use super::path::{Context, Path};
use super::step::{Literal, Step};
use super::value::{Format, Value};
use raftq_common::number::to_usize;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The low bits of a hash.
const ORDER: u64 = (1 << 24) - 1;

/// Below this depth, messages are hashed as their bytes.
const DEPTH_MAX: u32 = 16;

/// Whether two different hashes may be those of one entry.
#[must_use]
pub const fn may_be_one_entry(one: u64, other: u64) -> bool {
    (one ^ other) & !ORDER == 0
}

/// What a `.proto` file says about a field. Messages have their index in the [`Schema`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Unknown,
    Scalar,
    Message(usize),
    /// A key and a value of a map.
    Pair(usize),
}

/// The numbers and shapes of the fields of each message.
#[derive(Debug, Default)]
pub(super) struct Schema(pub(super) Vec<Vec<(u64, Shape)>>);

/// Fields that may differ between the copies of an entry, as a tree. `None` is a whole field.
#[derive(Debug, Default)]
pub(super) struct Ignored(Vec<(Literal, Option<Self>)>);

impl Ignored {
    /// Adds the field at a path.
    pub(super) fn add(&mut self, keys: &[Literal]) {
        let Some((key, rest)) = keys.split_first() else { return };
        let place = self.0.iter().position(|it| it.0 == *key).unwrap_or_else(|| {
            self.0.push((key.clone(), Some(Self::default())));
            self.0.len() - 1
        });
        match &mut self.0[place].1 {
            Some(inner) if !rest.is_empty() => inner.add(rest),
            whole => *whole = None,
        }
    }
}

/// The hash of all values of a field: without and with the order that may be that of a map.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Digest {
    loose: u64,
    strict: u64,
}

fn mix(seed: u64, value: u64) -> u64 {
    xxh3_64_with_seed(&value.to_le_bytes(), seed)
}

impl Digest {
    const fn of(hash: u64) -> Self {
        Self { loose: hash, strict: hash }
    }

    fn then(self, next: Self) -> Self {
        Self { loose: mix(self.loose, next.loose), strict: mix(self.strict, next.strict) }
    }

    const fn plus(self, other: Self) -> Self {
        Self {
            loose: self.loose.wrapping_add(other.loose),
            strict: self.strict.wrapping_add(other.strict),
        }
    }
}

impl Schema {
    /// The hash of these fields of an entry.
    pub(super) fn hash(&self, fields: &[(Path, Shape)], context: &Context<'_>) -> u64 {
        let all = fields.iter().fold(Digest::default(), |all, (path, shape)| {
            all.then(self.walk(Digest::default(), path.start(context), &path.steps, *shape))
        });
        (all.loose & !ORDER) | (all.strict & ORDER)
    }

    /// The low bits for all fields of the entry at `index`, except for those that are ignored,
    /// empty, or only repeat that index.
    pub(super) fn rest(
        &self,
        value: Value<'_>,
        ignored: &Ignored,
        shape: Shape,
        index: u64,
    ) -> u64 {
        if value.children().next().is_none() {
            return self.add(Digest::default(), 0, value, shape, 0).strict & ORDER;
        }
        let (mut sums, mut named) = ([Digest::default(); 32], Digest::default());
        for (key, child) in value.children().filter(|it| it.1 != Value::Number(index)) {
            let number = key.number().unwrap_or_else(|| key.hash(0, 0)) & (u64::MAX >> 1);
            let shape = self.field(shape, number);
            let child = match ignored.0.iter().find(|(own, _)| key.is(&own.text, own.number)) {
                Some((_, None)) => continue,
                Some((_, Some(inner))) => Value::Number(self.rest(child, inner, shape, index)),
                None => child,
            };
            if matches!(value, Value::Nested(Format::Protobuf, _)) {
                let sum = &mut sums[to_usize(number % 32)];
                *sum = self.add(*sum, number, child, shape, 0);
            } else {
                named = named.plus(self.add(Digest::default(), number, child, shape, 0));
            }
        }
        sums.into_iter().fold(named, Digest::plus).strict & ORDER
    }

    /// The shape of a field of a message.
    fn field(&self, message: Shape, number: u64) -> Shape {
        let (Shape::Message(index) | Shape::Pair(index)) = message else { return Shape::Unknown };
        self.0[index].iter().find(|it| it.0 == number).map_or(Shape::Unknown, |it| it.1)
    }

    /// Adds each value at a path. Any field of protobuf on the way may be repeated.
    fn walk(&self, sum: Digest, value: Value<'_>, steps: &[Step], shape: Shape) -> Digest {
        match (value, steps) {
            (Value::Nested(Format::Protobuf, _), [Step::Key(key), rest @ ..]) => value
                .children()
                .filter(|(own, _)| own.number() == key.number)
                .fold(sum, |sum, (_, child)| self.walk(sum, child, rest, shape)),
            (_, [] | [Step::Scalar(..)]) => self.add(sum, 0, value, shape, 0),
            (_, [step, rest @ ..]) => self.walk(sum, step.take(value), rest, shape),
        }
    }

    /// Adds one more value of the field with this number.
    fn add(&self, sum: Digest, number: u64, value: Value<'_>, shape: Shape, depth: u32) -> Digest {
        // Encoders differ in whether they write an empty field. Deeper, it may select a variant.
        let is_empty =
            matches!(value, Value::Absent | Value::Default | Value::Null | Value::Number(0))
                || value.bytes().is_some_and(<[u8]>::is_empty);
        if is_empty && depth == 0 && sum == Digest::default() && !matches!(shape, Shape::Message(_))
        {
            return sum;
        }
        if shape == Shape::Scalar || depth == DEPTH_MAX || value.is_message() != Some(true) {
            return sum.then(Digest::of(value.hash(number + 1, 0)));
        }
        let own = Digest::of(number).then(self.message(value, shape, depth + 1));
        match shape {
            Shape::Pair(_) => sum.plus(own),
            Shape::Scalar | Shape::Message(_) => sum.then(own),
            Shape::Unknown => {
                let is_pair = value.children().all(|(key, _)| matches!(key, Value::Number(1 | 2)));
                let loose = if is_pair { sum.plus(own) } else { sum.then(own) }.loose;
                // These bytes may also be text that happens to look like a message.
                Digest { loose, strict: mix(sum.strict, value.hash(number, 0)) }
            }
        }
    }

    /// The order of different fields does not count, that of the values of one field does.
    fn message(&self, message: Value<'_>, shape: Shape, depth: u32) -> Digest {
        let mut sums = [Digest::default(); 32];
        for (key, value) in message.children() {
            let number = key.number().unwrap_or_default();
            let shape = self.field(shape, number);
            let sum = &mut sums[to_usize(number % 32)];
            *sum = self.add(*sum, number, value, shape, depth);
        }
        sums.into_iter().fold(Digest::default(), Digest::plus)
    }
}
