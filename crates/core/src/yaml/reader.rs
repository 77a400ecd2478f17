//! Reads tree values as the types that fields must have, and reports those that do not fit.
//!
//! Each reader returns `None` after reporting; the caller continues with the next field, so that
//! one reading finds every mistake.

use super::diagnostic::{Diagnostic, Sink, Span, nearest, quote};
use super::document::{Key, Node, Value};
use super::source::Source;
use super::typos;
use super::validate::{self, InvalidValue, Spelling, is_word};
use super::word::Word;
use raftq_common::number::{to_u16, to_u32};
use std::borrow::Cow;

/// A value and where it was written.
#[derive(Clone, Debug)]
pub struct At<T> {
    /// The value.
    pub value: T,
    /// Its position.
    pub span: Span,
}

impl<T: Copy> Copy for At<T> {}

/// Reads values, and knows the current rule and field.
#[derive(Debug)]
pub struct Reader<'a> {
    pub(crate) sink: &'a mut Sink,
    pub(crate) rule: Option<String>,
    pub(crate) path: Vec<Cow<'static, str>>,
    /// The file that is read, if it may name others.
    pub source: Option<&'a Source>,
}

/// A map whose keys were checked.
#[derive(Debug)]
pub struct Object<'n> {
    entries: &'n [(Key, Node)],
    pub(crate) span: Span,
    /// Known keys that were probably intended by unknown ones.
    meant: Vec<&'static str>,
}

impl<'n> Object<'n> {
    pub(crate) fn with_any_keys(node: &'n Node) -> Option<Self> {
        let Value::Map(entries) = &node.value else { return None };
        Some(Self { entries, span: node.span, meant: Vec::new() })
    }

    fn entry(&self, key: &str) -> Option<&'n (Key, Node)> {
        self.entries.iter().find(|(k, _)| is_word(&k.text, key))
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&'n Node> {
        self.entry(key).map(|(_, node)| node)
    }

    /// The position of a key.
    #[must_use]
    pub fn key(&self, key: &str) -> Option<Span> {
        self.entry(key).map(|(k, _)| k.span)
    }
}

impl<'a> Reader<'a> {
    /// A reader at the root of a file.
    pub fn new(sink: &'a mut Sink) -> Self {
        Self { sink, rule: None, path: Vec::new(), source: None }
    }

    /// Reports an error or a warning about the current field.
    pub fn report(&mut self, diagnostic: Diagnostic) {
        let mut diagnostic = diagnostic;
        diagnostic.rule = self.rule.as_deref().map(Box::from);
        if !self.path.is_empty() {
            diagnostic.field = Some(self.current_field().into());
        }
        self.sink.push(diagnostic);
    }

    /// The keys that lead to the current field, as in `do.delay.by`.
    #[must_use]
    pub fn current_field(&self) -> String {
        self.path.join(".")
    }

    /// Reads one field of an object, if it is there.
    pub fn field<T>(
        &mut self,
        object: &Object<'_>,
        key: &'static str,
        read: impl FnOnce(&mut Self, &Node) -> Option<T>,
    ) -> Option<T> {
        let node = object.get(key)?;
        self.path.push(Cow::Borrowed(key));
        let value = if node.is_null() {
            self.report(
                Diagnostic::error(format!("{} has no value", quote(key)))
                    .at(node.span)
                    .help("give it one, or remove the key"),
            );
            None
        } else {
            read(self, node)
        };
        self.path.pop();
        value
    }

    /// A map with these keys and no others.
    pub fn object<'n>(
        &mut self,
        node: &'n Node,
        what: &str,
        keys: &[&'static str],
    ) -> Option<Object<'n>> {
        let entries = self.entries(node, what, keys)?;
        let mut meant = Vec::new();
        for (key, value) in entries {
            if !keys.iter().any(|known| is_word(&key.text, known)) {
                let unknown = format!("{what} has no key {}", quote(&key.text));
                let near = nearest(&key.text, keys.iter().copied());
                meant.extend(near);
                let help = match near {
                    Some(near) => format!("did you mean {}?", quote(near)),
                    None if value.is_null()
                        && key.text.starts_with(|c: char| c.is_ascii_digit()) =>
                    {
                        "a comma begins the next entry: write 1000 for 1,000, and 1.5 for 1,5"
                            .to_owned()
                    }
                    None => format!("the keys are {}", keys.join(", ")),
                };
                self.report(Diagnostic::error(unknown).at(key.span).help(help));
            }
        }
        // Keys with exactly the same letters were reported before.
        for known in keys {
            let mut same = entries.iter().filter(|(key, _)| is_word(&key.text, known));
            if let (Some((first, _)), Some((second, _))) = (same.next(), same.next()) {
                let clash = Diagnostic::error(format!("duplicate key {}", quote(&second.text)));
                self.report(clash.at(second.span).first(first.span).help("keep one of the two"));
            }
        }
        Some(Object { entries, span: node.span, meant })
    }

    /// A map with any keys.
    pub fn entries<'n>(
        &mut self,
        node: &'n Node,
        what: &str,
        keys: &[&str],
    ) -> Option<&'n [(Key, Node)]> {
        if let Value::Map(entries) = &node.value {
            return Some(entries);
        }
        let message =
            format!("expected {what} to be a map of keys and values, found {}", kind(node));
        let help = match keys {
            [] => "write `name: value` on lines of their own".to_owned(),
            keys => format!("the keys are {}", keys.join(", ")),
        };
        self.report(Diagnostic::error(message).at(node.span).help(help));
        None
    }

    /// Reports a missing key, unless a misspelt one has been reported already.
    pub fn require(&mut self, object: &Object<'_>, key: &str, what: &str, help: &str) {
        if object.get(key).is_none() && !object.meant.contains(&key) {
            let message = format!("{what} needs {}", quote(key));
            self.report(Diagnostic::error(message).at(object.span).help(help));
        }
    }

    /// Any scalar.
    pub fn text(&mut self, node: &Node) -> Option<At<String>> {
        match &node.value {
            Value::Scalar { text, .. } if !node.is_null() => {
                Some(At { value: text.clone(), span: node.span })
            }
            _ => {
                let message = format!("expected a word, found {}", kind(node));
                self.report(Diagnostic::error(message).at(node.span));
                None
            }
        }
    }

    /// A whole number between two bounds.
    pub fn whole(&mut self, node: &Node, least: u64, most: u64) -> Option<At<u64>> {
        self.scalar(node, "a whole number", |text| validate::whole(text, least, most))
    }

    /// A whole number from 1.
    pub fn whole_u32(&mut self, node: &Node) -> Option<At<u32>> {
        let number = self.whole(node, 1, u64::from(u32::MAX))?;
        Some(At { value: to_u32(number.value), span: number.span })
    }

    /// A number that may be 0; the caller checks what 0 means.
    pub(crate) fn count(&mut self, node: &Node) -> Option<At<u32>> {
        let number = self.whole(node, 0, u64::from(u32::MAX))?;
        Some(At { value: to_u32(number.value), span: number.span })
    }

    pub(crate) fn port(&mut self, node: &Node) -> Option<At<u16>> {
        let number = self.whole(node, 1, u64::from(u16::MAX))?;
        Some(At { value: to_u16(number.value), span: number.span })
    }

    /// `true` or `false`.
    pub fn boolean(&mut self, node: &Node) -> Option<At<bool>> {
        self.scalar(node, "true or false", |text| match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(InvalidValue {
                why: format!("{} is not true or false", quote(text)),
                help: "write true or false".to_owned(),
            }),
        })
    }

    /// One of the words of a type.
    pub fn word<T: Word>(&mut self, node: &Node) -> Option<At<T>> {
        self.one_of(node, T::WORDS.iter().copied())
    }

    /// One of these words, each with its meaning.
    pub fn one_of<'w, T>(
        &mut self,
        node: &Node,
        all: impl IntoIterator<Item = (&'w str, T), IntoIter: Clone>,
    ) -> Option<At<T>> {
        let all = all.into_iter();
        let choice = all.clone().map(|(word, _)| word).collect::<Vec<_>>().join(" or ");
        self.scalar(node, &choice, |text| validate::word(text, all, Spelling::Relaxed))
    }

    /// A single value, or a list of such values; not empty.
    pub fn one_or_list<T>(
        &mut self,
        node: &Node,
        mut read: impl FnMut(&mut Self, &Node) -> Option<T>,
    ) -> Option<Vec<T>> {
        let Value::List(items) = &node.value else {
            return Some(vec![read(self, node)?]);
        };
        if items.is_empty() {
            self.report(
                Diagnostic::error("this list is empty")
                    .at(node.span)
                    .help("name at least one, or remove the key"),
            );
            return None;
        }
        let read: Vec<Option<T>> = items.iter().map(|item| read(self, item)).collect();
        // All are read before any failure counts, so that all failures are reported.
        read.into_iter().collect()
    }

    /// A scalar that `read` converts. `what` describes it in errors.
    pub fn scalar<T>(
        &mut self,
        node: &Node,
        what: &str,
        read: impl FnOnce(&str) -> Result<T, InvalidValue>,
    ) -> Option<At<T>> {
        let Value::Scalar { text, .. } = &node.value else {
            let message = format!("expected {what}, found {}", kind(node));
            self.report(Diagnostic::error(message).at(node.span));
            return None;
        };
        match read(text) {
            Ok(value) => Some(At { value, span: node.span }),
            Err(invalid) => {
                // For example a typographic quote, which is no quote in YAML.
                let typo =
                    typos::look_alike(text).map(|typo| InvalidValue::new(typo.wrong, typo.help));
                self.report(typo.unwrap_or(invalid).at(node.span));
                None
            }
        }
    }
}

/// A value as messages describe it.
pub(crate) fn kind(node: &Node) -> String {
    match &node.value {
        _ if node.is_null() => "nothing".to_owned(),
        Value::Scalar { text, .. } => quote(text),
        Value::List(_) => "a list".to_owned(),
        Value::Map(_) => "a map".to_owned(),
    }
}
