//! Parses YAML text to a tree in which every value has its place.
//!
//! Scalars keep their text: the caller decides which are numbers and which are words, since it
//! knows what is expected. The events come from the parser of the `serde_yaml` dependency. The tree
//! is built here, and not by `Deserialize`, because a rule file should get *all* its errors at
//! once, duplicate keys included, and deserialization stops at the first.
//!
//! Anchors and aliases work; their expansion counts towards [`NODES_MAX`], so that a few lines
//! cannot become gigabytes. Several documents are refused, and so are merge keys and tags, except
//! in adapters.

use super::diagnostic::{Diagnostic, FileId, Sink, Span, quote};
use super::syntax_error;
use serde_yaml::granit_parser::{
    ErrorKind, Event, Marker, Parser, ScalarStyle, Span as Marked, options,
};
use std::collections::{HashMap, HashSet};

/// Limit of values in a file, including repetitions by aliases.
pub(crate) const NODES_MAX: usize = 1_000_000;

/// Limit of nested levels; the grammar needs seven.
const DEPTH_MAX: usize = 32;

/// A value and its place.
#[derive(Clone, Debug)]
pub struct Node {
    /// The value.
    pub value: Value,
    /// Its position.
    pub span: Span,
}

/// The kinds of values.
#[derive(Clone, Debug)]
pub enum Value {
    /// A scalar as written.
    Scalar {
        /// Its text.
        text: String,
        /// Whether it has no quotes.
        plain: bool,
    },
    /// A list.
    List(Vec<Node>),
    /// A map, in the order of the file, without duplicate keys.
    Map(Vec<(Key, Node)>),
}

/// The key of a map's entry.
#[derive(Clone, Debug)]
pub struct Key {
    /// The key as written.
    pub text: String,
    /// Its position.
    pub span: Span,
}

impl Node {
    /// A scalar with the type that YAML gives it: null, a boolean, a number or a text.
    #[must_use]
    pub fn typed(&self) -> Option<serde_json::Value> {
        let Value::Scalar { text, plain } = &self.value else { return None };
        let is_token = |c: char| c.is_ascii_alphanumeric() || "+-._~".contains(c);
        let typed = (*plain && text.chars().all(is_token)).then(|| serde_yaml::from_str(text).ok());
        let typed = typed.flatten().filter(|it: &serde_json::Value| {
            it.is_boolean() || it.is_number() || (it.is_null() && !text.starts_with(['-', '.']))
        });
        Some(typed.unwrap_or_else(|| text.as_str().into()))
    }

    /// Whether the value is missing, or YAML's word for nothing.
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(&self.value, Value::Scalar { text, plain: true }
            if matches!(text.as_str(), "" | "~" | "null" | "Null" | "NULL"))
    }

    /// The text of a scalar, unless YAML gives it another type.
    #[must_use]
    pub fn as_text(&self) -> Option<&str> {
        let Value::Scalar { text, plain } = &self.value else { return None };
        (!plain || self.typed()?.is_string()).then_some(text)
    }

    /// The entries of a map; empty for other values.
    #[must_use]
    pub fn entries(&self) -> &[(Key, Self)] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    /// The value of exactly this key, or the item of a list with this number from 1.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.child(key).map(|(_, value)| value)
    }

    /// The position of the last key of a path that exists.
    #[must_use]
    pub fn locate(&self, path: &[impl AsRef<str>]) -> Span {
        let mut found = (self.span, self);
        for key in path {
            let Some(child) = found.1.child(key.as_ref()) else { break };
            found = child;
        }
        found.0
    }

    fn child(&self, key: &str) -> Option<(Span, &Self)> {
        if let Value::List(items) = &self.value {
            return items.get(key.parse::<usize>().ok()?.checked_sub(1)?).map(|it| (it.span, it));
        }
        self.entries().iter().find(|(own, _)| own.text == key).map(|(own, it)| (own.span, it))
    }

    /// Converts to JSON, with the types that YAML gives to scalars.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        match &self.value {
            Value::Scalar { .. } => self.typed().unwrap_or_default(),
            Value::List(items) => items.iter().map(Self::to_json).collect(),
            Value::Map(all) => {
                all.iter().map(|(key, it)| (key.text.clone(), it.to_json())).collect()
            }
        }
    }
}

/// Reads the only document of a text. `None` if there is no tree; then `sink` has the reason.
pub fn read(text: &str, file: FileId, sink: &mut Sink) -> Option<Node> {
    let options = options! {
        flow_nesting_limit: DEPTH_MAX,
        block_nesting_limit: DEPTH_MAX,
        emit_comments: false,
    };
    let mut builder = Builder {
        file,
        sink,
        open: Vec::new(),
        anchors: HashMap::new(),
        nodes: 0,
        root: None,
        documents: 0,
    };
    for event in Parser::new_from_str_with_options(text, options) {
        let step = match event {
            Ok((event, place)) => builder.event(event, place),
            Err(error) => {
                let start = byte_offset(text, error.marker());
                let span = Span::new(file, start, start);
                Err(Box::new(match error.kind() {
                    ErrorKind::RecursionLimitExceeded => Diagnostic::error(too_deep()).at(span),
                    _ => syntax_error::explain(text, span, &error.info()),
                }))
            }
        };
        if let Err(diagnostic) = step {
            builder.sink.push(*diagnostic);
            return None;
        }
    }
    let root = builder.root.take();
    if root.is_none() {
        let span = Span::new(file, 0, 0);
        let help = match file {
            FileId::Adapter => "`raftq new adapter` writes one to begin with",
            _ => "begin with `cluster:` and `rules:`, or copy one of the shipped rule files",
        };
        sink.push(Diagnostic::error("the file is empty").at(span).help(help));
    }
    root
}

fn too_deep() -> String {
    format!("values are nested more than {DEPTH_MAX} levels deep")
}

/// The byte offset of a marker. The parser sets it for text; otherwise it is computed.
fn byte_offset(text: &str, marker: &Marker) -> usize {
    marker.byte_offset().unwrap_or_else(|| {
        text.char_indices().nth(marker.index()).map_or(text.len(), |(offset, _)| offset)
    })
}

/// An error that stops reading at once; boxed because it is rare and large.
type Stop = Box<Diagnostic>;

struct Builder<'a> {
    file: FileId,
    sink: &'a mut Sink,
    open: Vec<Collection>,
    /// Finished anchored values, with the number of values in each.
    anchors: HashMap<usize, (Node, usize)>,
    nodes: usize,
    root: Option<Node>,
    documents: usize,
}

/// A list or map whose end was not read yet.
struct Collection {
    span: Span,
    anchor: usize,
    /// The number of all values before this one, to compute how many are inside.
    before: usize,
    items: Items,
}

enum Items {
    List(Vec<Node>),
    Map { entries: Vec<(Key, Node)>, key: Option<PendingKey>, places: HashMap<String, Span> },
}

/// A key whose value was not read yet.
enum PendingKey {
    Word(Key),
    /// A key with an error that was reported; its value is dropped.
    Refused,
}

impl Builder<'_> {
    fn event(&mut self, event: Event<'_>, place: Marked) -> Result<(), Stop> {
        let span = self.span(place);
        match event {
            Event::DocumentStart { .. } => {
                self.documents += 1;
                if self.documents > 1 {
                    return Err(Box::new(
                        Diagnostic::error("a second YAML document begins here")
                            .at(span)
                            .help("raftq reads one document from a file: remove the `---`"),
                    ));
                }
                Ok(())
            }
            Event::Scalar { value: text, style, anchor_id: anchor, tag, .. } => {
                self.refuse_tag(tag.is_some(), place, span);
                let is_typed = tag.as_ref().map(|tag| !tag.to_string().ends_with("str"));
                let plain = is_typed.unwrap_or(matches!(style, ScalarStyle::Plain { .. }));
                let value = Value::Scalar { text: text.into_owned(), plain };
                self.count(1, span)?;
                self.finish(Node { value, span }, anchor, 1)
            }
            Event::SequenceStart { anchor_id: anchor, tag, .. } => {
                self.refuse_tag(tag.is_some(), place, span);
                self.open(Items::List(Vec::new()), anchor, span)
            }
            Event::MappingStart { anchor_id: anchor, tag, .. } => {
                self.refuse_tag(tag.is_some(), place, span);
                let places = HashMap::new();
                self.open(Items::Map { entries: Vec::new(), key: None, places }, anchor, span)
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.close(),
            Event::Alias { anchor_id: id, .. } => {
                let Some((_, size)) = self.anchors.get(&id) else {
                    return Err(Box::new(
                        Diagnostic::error("this alias is inside the value that it repeats")
                            .at(span),
                    ));
                };
                self.count(*size, span)?;
                let (node, size) = self.anchors[&id].clone();
                self.finish(node, 0, size)
            }
            _ => Ok(()),
        }
    }

    fn span(&self, place: Marked) -> Span {
        let start = place.start.byte_offset().unwrap_or(0);
        let end = place.end.byte_offset().unwrap_or(start).max(start);
        Span::new(self.file, start, end)
    }

    fn refuse_tag(&mut self, tagged: bool, place: Marked, span: Span) {
        if tagged && self.file != FileId::Adapter {
            let span = place.tag_span().map_or(span, |tag| self.span(tag));
            let wrong = Diagnostic::error("tags are not used in rule files").at(span);
            self.sink.push(wrong.help("a word that begins with `!` needs quotes: \"!ack\""));
        }
    }

    fn count(&mut self, more: usize, span: Span) -> Result<(), Stop> {
        self.nodes = self.nodes.saturating_add(more);
        if self.nodes > NODES_MAX {
            let message = format!("the file has more than {NODES_MAX} values, including aliases");
            return Err(Box::new(Diagnostic::error(message).at(span)));
        }
        Ok(())
    }

    fn open(&mut self, items: Items, anchor: usize, span: Span) -> Result<(), Stop> {
        if self.open.len() == DEPTH_MAX {
            return Err(Box::new(Diagnostic::error(too_deep()).at(span)));
        }
        let before = self.nodes;
        self.count(1, span)?;
        self.open.push(Collection { span, anchor, before, items });
        Ok(())
    }

    fn close(&mut self) -> Result<(), Stop> {
        let Some(done) = self.open.pop() else { return Ok(()) };
        let value = match done.items {
            Items::List(items) => Value::List(items),
            Items::Map { entries, .. } => Value::Map(merged(entries)),
        };
        let size = self.nodes - done.before;
        self.finish(Node { value, span: done.span }, done.anchor, size)
    }

    /// Adds a finished value to its parent.
    fn finish(&mut self, node: Node, anchor: usize, size: usize) -> Result<(), Stop> {
        if anchor != 0 {
            // The copy that is kept for later aliases counts like an alias.
            self.count(size, node.span)?;
            self.anchors.insert(anchor, (node.clone(), size));
        }
        let Some(parent) = self.open.last_mut() else {
            self.root = Some(node);
            return Ok(());
        };
        match &mut parent.items {
            Items::List(items) => items.push(node),
            Items::Map { entries, key, places } => match key.take() {
                None => *key = Some(as_key(node, places, self.sink)),
                Some(PendingKey::Word(key)) => {
                    // A missing value has its place somewhere after the key, so the key's place is
                    // shown.
                    let absent = node.span.start == node.span.end && node.is_null();
                    let span = if absent { key.span } else { node.span };
                    entries.push((key, Node { span, ..node }));
                }
                Some(PendingKey::Refused) => {}
            },
        }
        Ok(())
    }
}

const MERGE: &str = "<<";

/// Replaces a merge key by the entries of its maps. Earlier maps win, and the own keys over all.
fn merged(mut entries: Vec<(Key, Node)>) -> Vec<(Key, Node)> {
    let Some(at) = entries.iter().position(|(key, _)| key.text == MERGE) else { return entries };
    let (merge, value) = entries.remove(at);
    let mut keys: HashSet<String> = entries.iter().map(|(key, _)| key.text.clone()).collect();
    for map in if let Value::List(maps) = value.value { maps } else { vec![value] } {
        match map.value {
            Value::Map(more) => {
                entries.extend(more.into_iter().filter(|(key, _)| keys.insert(key.text.clone())));
            }
            _ if map.is_null() => {}
            // It is left as a key, which no grammar has.
            _ => entries.push((merge.clone(), map)),
        }
    }
    entries
}

fn as_key(node: Node, places: &mut HashMap<String, Span>, sink: &mut Sink) -> PendingKey {
    let Value::Scalar { text, .. } = node.value else {
        sink.push(
            Diagnostic::error("a list or map cannot be a key")
                .at(node.span)
                .help("keys are single words; text with braces or brackets needs quotes"),
        );
        return PendingKey::Refused;
    };
    if text == MERGE && node.span.file != FileId::Adapter {
        sink.push(
            Diagnostic::error("merge keys are not supported")
                .at(node.span)
                .help("write the keys out; an alias may repeat a whole value"),
        );
        return PendingKey::Refused;
    }
    if let Some(first) = places.get(&text) {
        let message = format!("duplicate key {}", quote(&text));
        let clash = Diagnostic::error(message).at(node.span).first(*first);
        sink.push(clash.help("keep one of the two"));
        return PendingKey::Refused;
    }
    places.insert(text.clone(), node.span);
    PendingKey::Word(Key { text, span: node.span })
}
