//! The YAML of an adapter as a tree, in which each scalar has its type.

use crate::{Error, Result};
use raftq_core::yaml::diagnostic::{FileId, Sink};
use raftq_core::yaml::document::{self, Node, Value};
use raftq_core::yaml::source::Source;

/// Below these keys, `5` and `true` are text.
const TEXTS: [&str; 6] = ["protocol", "when", "args", "env", "command", "resp"];

/// What is below these keys is passed on as JSON.
const DATA: [&str; 3] = ["body", "send", "options"];

/// Parses a file.
pub(super) fn read(source: &Source) -> Result<Node> {
    let mut sink = Sink::default();
    let root = document::read(source.text(), FileId::Adapter, &mut sink);
    if let Some(mut root) = root.filter(|_| sink.errors() == 0) {
        resolve_types(&mut root, false, false);
        return Ok(root);
    }
    let report = sink.into_report(Vec::new());
    let lines = report.errors().map(|error| {
        let help = error.help.as_ref().map_or(String::new(), |help| format!(": {help}"));
        let at = position(source, error.span.map_or(0, |span| span.start));
        format!("{at}: {}{help}", error.message)
    });
    Err(Error::new(lines.collect::<Vec<_>>().join("\n")))
}

/// A byte offset as `FILE:LINE:COLUMN`.
pub(super) fn position(source: &Source, offset: u32) -> String {
    let (line, column) = source.line_column(offset as usize);
    format!("{}:{line}:{column}", source.name())
}

/// Marks each scalar that is text as quoted, and gives all nulls one spelling. With `is_text` all
/// scalars but nulls are text, and with `is_data` keys are the user's own.
fn resolve_types(node: &mut Node, is_text: bool, is_data: bool) {
    let typed = if is_text && !node.is_null() { None } else { node.typed() };
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|it| resolve_types(it, is_text, is_data)),
        Value::Map(entries) => {
            for (key, value) in entries {
                let is_data = is_data || DATA.contains(&key.text.as_str());
                let is_text = is_text || (!is_data && TEXTS.contains(&key.text.as_str()));
                resolve_types(value, is_text, is_data);
            }
        }
        Value::Scalar { text, plain } => match typed {
            None | Some(serde_json::Value::String(_)) => *plain = false,
            Some(serde_json::Value::Null) => "null".clone_into(text),
            Some(_) => {}
        },
    }
}

/// The texts in a tree, each with its node, except those below the key `skipped`.
pub(super) fn texts<'n>(node: &'n Node, skipped: Option<&str>) -> Vec<(&'n str, &'n Node)> {
    match &node.value {
        Value::Scalar { .. } => Vec::from_iter(node.as_text().map(|text| (text, node))),
        Value::List(items) => items.iter().flat_map(|it| texts(it, skipped)).collect(),
        Value::Map(entries) => {
            let kept = entries.iter().filter(|(key, _)| Some(key.text.as_str()) != skipped);
            kept.flat_map(|(_, value)| texts(value, skipped)).collect()
        }
    }
}
