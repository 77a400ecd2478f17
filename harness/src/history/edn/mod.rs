//! EDN, the notation for data of Clojure programs such as Jepsen:
//! `{:process 0, :type :ok, :f :cas, :value [1 2]}`.
//!
//! [`Reader`] reads everything that Clojure's printer writes in any version: EDN as specified at
//! <https://github.com/edn-format/edn>, namespaced maps, ratios, hexadecimal numbers, `##Inf` and
//! metadata. A printed value can be read back as the same value.

mod json;
mod number;
mod read;
#[cfg(test)]
mod tests;

pub(super) use read::{Reader, SyntaxError};
use std::fmt;

/// An EDN value.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Edn {
    Nil,
    Bool(bool),
    Integer(i64),
    /// A number that does not fit into a machine type, in its shortest form: a large integer, a
    /// ratio such as `1/3`, or a decimal such as `1.5M`.
    Number(Box<str>),
    Float(f64),
    Text(Box<str>),
    Char(char),
    /// The name without its colon.
    Keyword(Box<str>),
    Symbol(Box<str>),
    /// A vector or a list. In Clojure they are equal if their elements are equal.
    List(Vec<Edn>),
    Set(Vec<Edn>),
    Map(Vec<(Edn, Edn)>),
    /// A tag without its `#`, and the value after it.
    Tagged(Box<(Box<str>, Edn)>),
}

impl Edn {
    /// The value as text for messages, shortened if it is long.
    pub(super) fn brief(&self) -> String {
        const SHOWN: usize = 60;
        let text = self.to_string();
        match text.char_indices().nth(SHOWN) {
            Some((at, _)) => format!("{}...", &text[..at]),
            None => text,
        }
    }

    /// Removes tags from the value. For example, `#jepsen.history.Op{...}` becomes a map.
    pub(super) fn untagged(self) -> Self {
        match self {
            Self::Tagged(tagged) => tagged.1.untagged(),
            other => other,
        }
    }
}

impl fmt::Display for Edn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Integer(value) => write!(f, "{value}"),
            Self::Number(text) | Self::Symbol(text) => f.write_str(text),
            Self::Float(value) if value.is_nan() => f.write_str("##NaN"),
            Self::Float(value) if value.is_infinite() => {
                f.write_str(if *value > 0.0 { "##Inf" } else { "##-Inf" })
            }
            Self::Float(value) => write!(f, "{value:?}"),
            Self::Text(text) => quoted(text, f),
            Self::Char(c) => character(*c, f),
            Self::Keyword(name) => write!(f, ":{name}"),
            Self::List(values) => sequence("[", values, "]", f),
            Self::Set(values) => sequence("#{", values, "}", f),
            Self::Map(entries) => {
                f.write_str("{")?;
                for (i, (key, value)) in entries.iter().enumerate() {
                    write!(f, "{}{key} {value}", if i == 0 { "" } else { ", " })?;
                }
                f.write_str("}")
            }
            Self::Tagged(tagged) => write!(f, "#{} {}", tagged.0, tagged.1),
        }
    }
}

fn sequence(open: &str, values: &[Edn], close: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(open)?;
    for (i, value) in values.iter().enumerate() {
        write!(f, "{}{value}", if i == 0 { "" } else { " " })?;
    }
    f.write_str(close)
}

fn quoted(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str("\"")?;
    for c in text.chars() {
        match c {
            '"' => f.write_str("\\\""),
            '\\' => f.write_str("\\\\"),
            '\n' => f.write_str("\\n"),
            '\t' => f.write_str("\\t"),
            '\r' => f.write_str("\\r"),
            c if c.is_control() => write!(f, "\\u{:04x}", u32::from(c)),
            c => write!(f, "{c}"),
        }?;
    }
    f.write_str("\"")
}

/// Characters that have a name in EDN.
const CHARACTERS: [(&str, char); 6] = [
    ("newline", '\n'),
    ("space", ' '),
    ("tab", '\t'),
    ("return", '\r'),
    ("formfeed", '\u{c}'),
    ("backspace", '\u{8}'),
];

fn character(c: char, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match CHARACTERS.iter().find(|(_, named)| *named == c) {
        Some((name, _)) => write!(f, "\\{name}"),
        None if c.is_control() || c.is_whitespace() => write!(f, "\\u{:04x}", u32::from(c)),
        None => write!(f, "\\{c}"),
    }
}
