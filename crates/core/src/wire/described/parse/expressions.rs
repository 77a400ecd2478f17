//! Reads paths, expressions and conditions.

use super::{At, Parser, Types};
use crate::wire::described::path::{Condition, Expression, OfRequest, Path, Root, Source};
use crate::wire::described::step::{Literal, Scalar, Step};
use crate::wire::described::unread::Wanted;
use crate::wire::described::value::Format;
use raftq_common::text::shown;

/// Stands for the type of a value of another format within protobuf.
const NOT_PROTOBUF: &str = "()";

const ARITHMETIC: [&str; 6] = ["field", "add", "times", "align", "default", "plus"];

const OF_REQUEST: [(&str, OfRequest); 5] = [
    ("request.from", OfRequest::From),
    ("request.to", OfRequest::To),
    ("request.term", OfRequest::Term),
    ("request.group", OfRequest::Group),
    ("request.index", OfRequest::Index),
];

/// Something that was read, with its type in a `.proto` file, if that is known.
type Typed<T> = Option<(T, Option<String>)>;

/// A whole number, which may be hexadecimal.
pub(super) fn number(text: &str) -> Option<u64> {
    text.strip_prefix("0x")
        .map_or_else(|| text.parse().ok(), |hex| u64::from_str_radix(hex, 16).ok())
}

/// `u32be@4`, `varint@0`, `bytes16@8` or `bytes@8`.
fn offset(text: &str) -> Option<Step> {
    let (kind, at) = text.split_once('@')?;
    let at = at.parse::<u32>().ok()? as usize;
    if let Some(len) = kind.strip_prefix("bytes") {
        let len = if len.is_empty() { None } else { Some(len.parse().ok()?) };
        return Some(Step::Bytes { at, len });
    }
    let (bits, is_little) = match kind {
        "varint" => return Some(Step::Varint { at }),
        "u8" => (kind, false),
        _ => kind
            .strip_suffix("be")
            .map(|it| (it, false))
            .or(kind.strip_suffix("le").map(|it| (it, true)))?,
    };
    let len = ["u8", "u16", "u24", "u32", "u40", "u48", "u56", "u64"]
        .iter()
        .position(|it| *it == bits)?
        + 1;
    Some(Step::Number { at, len, is_little })
}

impl<'v> Parser<'v> {
    pub(super) fn path(&mut self, at: &At<'v>, root: Root, types: &Types) -> Typed<Path> {
        let text = self.text(at)?;
        self.path_of(text, at, root, types)
    }

    /// Reads a text as a path. It begins at `root`, unless it names another one.
    pub(super) fn path_of(
        &mut self,
        text: &str,
        at: &At<'v>,
        mut root: Root,
        types: &Types,
    ) -> Typed<Path> {
        let mut words = text.split('.').peekable();
        if let Some(name) = words.next_if(|word| word.starts_with('$')) {
            root = match &name[1..] {
                "" | "body" => Root::Body,
                "header" => Root::Header,
                "item" => Root::Item,
                "message" => Root::Message,
                "entry" if root == Root::Entry => root,
                part => Root::Part(self.parts.iter().position(|own| own == part).or_else(|| {
                    let known = "there are $, $header, $item, $message, $entry, and the `parts` of \
                                 the framing";
                    self.wrong(at, format!("`{}` is not valid here; {known}", shown(name)))
                })?),
            };
        }
        // `None` where the path has led to bytes whose format is only known when they are read.
        let mut format = match root {
            Root::Header => Some(Format::Fixed),
            Root::Body => Some(self.format),
            _ => None,
        };
        let (mut of_value, mut steps) = (types[root.index()].clone(), Vec::new());
        let is_nested = of_value.take_if(|it| it == NOT_PROTOBUF).is_some();
        let mut is_protobuf = of_value.is_some()
            || (self.format == Format::Protobuf && root != Root::Header && !is_nested);
        let (mut declared, mut scalar) = (Vec::new(), None);
        for word in words {
            scalar = None;
            let inner = word.strip_prefix('(').and_then(|it| it.strip_suffix(')'));
            let step = if inner == Some("sint") {
                Step::Scalar(Scalar::Zigzag, 0)
            } else if let Some(inner) = inner {
                let named = Format::WORDS.iter().find(|(own, _)| *own == inner).map(|it| it.1);
                of_value = if named.is_some() { None } else { Some(self.find_type(inner, at)?) };
                format = Some(named.unwrap_or(Format::Protobuf));
                is_protobuf = format == Some(Format::Protobuf);
                Step::As(named.unwrap_or(Format::Protobuf))
            } else if word.contains('@') || format == Some(Format::Fixed) {
                (format, of_value) = (Some(Format::Fixed), None);
                let signed = word.strip_prefix('i').and_then(|rest| offset(&format!("u{rest}")));
                if let Some(Step::Number { len, .. }) = signed {
                    scalar = Some(Step::Scalar(Scalar::Signed(len), 0));
                }
                signed.or_else(|| offset(word)).or_else(|| {
                    let hint =
                        "write a type and an offset, such as u8@0, u32be@4, u64le@8 or bytes16@0";
                    self.wrong(at, format!("`{}` is not a field; {hint}", shown(word)))
                })?
            } else if word.is_empty() {
                return self
                    .wrong(at, "a path has an empty step; write keys with one dot between them");
            } else if is_protobuf {
                let field = self.proto.field(of_value.as_deref(), word);
                let is_untyped = self.proto.fields(of_value.as_deref()).is_empty();
                self.untyped_names += usize::from(is_untyped && field.is_err());
                let (number, inner) = field.map_or_else(|why| self.wrong(at, why), Some)?;
                let fields = self.proto.fields(of_value.as_deref());
                scalar =
                    fields.iter().find(|it| it.number == number).and_then(|it| it.scalar.clone());
                if word.parse::<u64>().is_err() {
                    declared.extend(fields.iter().map(|it| (steps.len(), it.number)));
                }
                of_value = inner;
                Step::Key(Literal { text: Box::default(), number: Some(number) })
            } else {
                Step::Key(Literal { text: word.as_bytes().into(), number: word.parse().ok() })
            };
            steps.push(step);
        }
        let is_nested = self.format == Format::Protobuf && !is_protobuf;
        // A field that selects a kind is there or not, whatever its default.
        steps
            .extend(scalar.filter(|_| at.path.iter().nth_back(1).is_none_or(|it| it != "present")));
        let probe = self.note_path(text, at, (root, &steps), &declared, of_value.as_deref());
        Some((Path { root, steps, probe }, of_value.or(is_nested.then(|| NOT_PROTOBUF.to_owned()))))
    }

    /// A value to compare with. `of_value` may be an enum of protobuf.
    pub(super) fn literal(
        &mut self,
        text: &str,
        at: &At<'v>,
        of_value: Option<&str>,
    ) -> Option<Literal> {
        let of_value = of_value.filter(|it| *it != NOT_PROTOBUF);
        let named =
            self.proto.constant(of_value, text).map_or_else(|why| self.wrong(at, why), Some)?;
        // Protobuf and fixed layouts write true as 1.
        let flag = ["false", "true"].iter().position(|it| *it == text).map(|it| it as u64);
        let negative = text.parse().ok().map(i64::cast_unsigned);
        Some(Literal {
            text: text.as_bytes().into(),
            number: named.or(number(text)).or(negative).or(flag),
        })
    }

    pub(super) fn expression(
        &mut self,
        at: &At<'v>,
        root: Root,
        types: &Types,
    ) -> Typed<Expression> {
        if at.value.is_object() {
            self.keys(at, &[&ARITHMETIC]);
        }
        self.operand(at, root, types)
    }

    /// An expression in a map that may have further keys.
    fn operand(&mut self, at: &At<'v>, root: Root, types: &Types) -> Typed<Expression> {
        let field =
            if at.value.is_object() { self.required(at, "field", "term")? } else { at.clone() };
        let (mut paths, mut of_value) = (Vec::new(), None);
        let of_request = OF_REQUEST.iter().find(|(word, _)| field.value == word);
        for one in field.items().iter().filter(|_| of_request.is_none()) {
            let (path, own) = self.path(one, root, types)?;
            paths.push(path);
            of_value = own;
        }
        // One of several paths is enough.
        let shared = paths.first().and_then(|first| first.probe.clone());
        for path in &mut paths {
            path.probe.clone_from(&shared);
        }
        let mut expression =
            Expression::of(of_request.map_or(Source::Paths(paths), |it| Source::Request(it.1)));
        let mut number = |key| at.get(key).and_then(|it| self.number(&it, u32::MAX.into()));
        expression.times = number("times").unwrap_or(1);
        expression.align = number("align").unwrap_or(1).max(1);
        let [default, add] = ["default", "add"].map(|key| {
            let at = at.get(key)?;
            let text = self.text(&at)?;
            let signed = text.parse().ok().or_else(|| self::number(text)?.try_into().ok());
            signed.or_else(|| self.wrong(&at, "write a whole number, such as -1"))
        });
        (expression.default, expression.add) = (default, add.unwrap_or(0));
        if let Some(other) = at.get("plus") {
            let (other, _) = self.expression(&other, root, types)?;
            expression = Expression::of(Source::Sum(vec![expression, other]));
        }
        Some((expression, of_value))
    }

    /// A number of bytes or entries. Here a number is itself and not a field, and a list is a sum.
    pub(super) fn size(&mut self, at: &At<'v>, root: Root, types: &Types) -> Option<Expression> {
        if at.value.is_array() {
            let terms: Option<_> =
                at.items().iter().map(|term| self.size(term, root, types)).collect();
            return Some(Expression::of(Source::Sum(terms?)));
        }
        match at.value.as_str().and_then(number) {
            Some(constant) => Some(Expression::of(Source::Constant(constant))),
            None => Some(self.expression(at, root, types)?.0),
        }
    }

    pub(super) fn condition(
        &mut self,
        at: &At<'v>,
        root: Root,
        types: &Types,
    ) -> Option<Condition> {
        if let Some(constant) = at.value.as_str().and_then(|text| text.parse().ok()) {
            return Some(Condition::Constant(constant));
        }
        if let Some(inner) = at.get("not") {
            self.keys(at, &[&["not"]]);
            return Some(Condition::Not(Box::new(self.condition(&inner, root, types)?)));
        }
        if at.value.is_object() {
            self.keys(at, &[&ARITHMETIC, &["is", "same_as", "bits", "not"]]);
        }
        let text = |at: At<'v>| at.value.as_str().map(str::to_owned);
        let compared = at.get("is").map_or_default(|it| it.items());
        self.claims.compared =
            (compared.into_iter().filter_map(text).collect(), at.get("default").and_then(text));
        let operand = self.operand(at, root, types);
        self.claims.compared = Default::default();
        let (field, of_value) = operand?;
        Some(match (at.get("is"), at.get("same_as"), at.get("bits")) {
            (None, None, None) => Condition::Set(field),
            (Some(values), None, None) => {
                let is_only = values.items().len() == 1;
                let wanted =
                    if is_only { self.wanted(&values.path, false) } else { Wanted::RareFlag };
                let literal = |one: &At<'v>| {
                    let text = self.text(one)?;
                    Some((
                        self.literal(text, one, of_value.as_deref())?,
                        self.probe(text, one, wanted),
                    ))
                };
                Condition::OneOf(field, values.items().iter().map(literal).collect::<Option<_>>()?)
            }
            (None, Some(other), None) => {
                Condition::SameAs(field, self.expression(&other, root, types)?.0)
            }
            (None, None, Some(mask)) => Condition::Bits(field, self.number(&mask, u64::MAX)?),
            _ => return self.wrong(at, "write only one of `is`, `same_as` and `bits`"),
        })
    }
}
