//! The YAML of an adapter as a tree of typed values, each with its line and column. Variants are
//! merged into it.

use crate::{Error, Result};
use raftq_core::yaml::diagnostic::{FileId, Sink, Span};
use raftq_core::yaml::document::{self, Node};
use raftq_core::yaml::source::Source;
use serde_json::Value;

/// Below these keys, `5` and `true` are text.
const TEXTS: [&str; 6] = ["protocol", "when", "args", "env", "command", "resp"];

/// What is below these keys is passed on as JSON.
const DATA: [&str; 3] = ["body", "send", "options"];

/// A line and a column, counted from 1.
pub(super) type Place = (usize, usize);

/// A value and its position in the file.
#[derive(Debug, Clone)]
pub(super) struct Tree {
    pub(super) form: Form,
    pub(super) at: Place,
}

/// The kinds of values.
#[derive(Debug, Clone)]
pub(super) enum Form {
    /// A null, boolean or number.
    Plain(Value),
    /// Text.
    Text(String),
    /// A list.
    List(Vec<Tree>),
    /// A map in the order of the file. Each key has its own position.
    Map(Vec<(String, Place, Tree)>),
}

impl Tree {
    /// Parses a text. `origin` is the name of the file in errors.
    pub(super) fn read(text: &str, origin: &str) -> Result<Self> {
        let (source, mut sink) = (Source::new(origin, text), Sink::default());
        let root = document::read(text, FileId::Adapter, &mut sink);
        let place = |span: Span| source.line_column(span.start as usize);
        if let Some(root) = root.filter(|_| sink.errors() == 0) {
            return Ok(Self::of(&root, &place, false, false));
        }
        let report = sink.into_report(Vec::new());
        let lines = report.errors().map(|error| {
            let (line, column) = error.span.map_or((1, 1), place);
            let help = error.help.as_ref().map_or(String::new(), |help| format!(": {help}"));
            format!("{origin}:{line}:{column}: {}{help}", error.message)
        });
        Err(Error::new(lines.collect::<Vec<_>>().join("\n")))
    }

    /// With `is_plain` all scalars are text, and with `is_data` keys are the user's own.
    fn of(node: &Node, place: &dyn Fn(Span) -> Place, is_plain: bool, is_data: bool) -> Self {
        let form = match &node.value {
            document::Value::List(all) => {
                Form::List(all.iter().map(|it| Self::of(it, place, is_plain, is_data)).collect())
            }
            document::Value::Map(all) => {
                let entry = |(key, value): &(document::Key, Node)| {
                    let is_data = is_data || DATA.contains(&key.text.as_str());
                    let is_plain = is_plain || (!is_data && TEXTS.contains(&key.text.as_str()));
                    (key.text.clone(), place(key.span), Self::of(value, place, is_plain, is_data))
                };
                Form::Map(all.iter().map(entry).collect())
            }
            document::Value::Scalar { text, .. } if is_plain && !node.is_null() => {
                Form::Text(text.clone())
            }
            document::Value::Scalar { .. } => match node.typed().unwrap_or_default() {
                Value::String(text) => Form::Text(text),
                plain => Form::Plain(plain),
            },
        };
        Self { form, at: place(node.span) }
    }

    /// The entries of a map; empty for other values.
    pub(super) fn entries(&self) -> &[(String, Place, Self)] {
        match &self.form {
            Form::Map(entries) => entries,
            _ => &[],
        }
    }

    /// The value of a key.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        self.child(key).map(|(_, value)| value)
    }

    /// The value of a key, or an item by its number from 1, with its position.
    fn child(&self, key: &str) -> Option<(Place, &Self)> {
        if let Form::List(items) = &self.form {
            return items.get(key.parse::<usize>().ok()?.checked_sub(1)?).map(|it| (it.at, it));
        }
        self.entries().iter().find(|(own, ..)| own == key).map(|(_, at, value)| (*at, value))
    }

    /// The position of the key after this one.
    pub(super) fn key_after(&self, key: &str) -> Option<Place> {
        let at = self.entries().iter().position(|(own, ..)| own == key)?;
        self.entries().get(at + 1).map(|(_, at, _)| *at)
    }

    /// The position of the value at a path of keys. If the path does not exist, the position of its
    /// last existing part.
    pub(super) fn place(&self, path: &[&str]) -> Place {
        let mut at = self.at;
        let mut here = self;
        for step in path {
            let Some(next) = here.child(step) else { break };
            (at, here) = next;
        }
        at
    }

    /// Whether it is `null`, or a key without a value.
    pub(super) fn is_null(&self) -> bool {
        matches!(self.form, Form::Plain(Value::Null))
    }

    /// Converts to JSON, without positions.
    pub(super) fn json(&self) -> Value {
        match &self.form {
            Form::Plain(value) => value.clone(),
            Form::Text(text) => Value::String(text.clone()),
            Form::List(items) => items.iter().map(Self::json).collect(),
            Form::Map(entries) => {
                entries.iter().map(|(key, _, value)| (key.clone(), value.json())).collect()
            }
        }
    }
}
