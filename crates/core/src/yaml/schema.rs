//! Checks a tree against a JSON schema, and reports each error at its position.
//!
//! Only the parts of JSON schema that `schemars` generates for our types are supported.

use super::diagnostic::{Diagnostic, quote};
use super::document::{self, Node};
use super::duration;
use super::reader::{Reader, kind};
use super::validate::{self, Spelling};
use serde_json::Value;

/// A schema, with the checks that it cannot express.
pub struct Schema<'s> {
    /// The schema of the whole file.
    pub root: &'s Value,
    /// What messages call the whole file, such as "an adapter".
    pub name: &'s str,
    /// Sees each node first, with its schema. Returns whether it has checked the node.
    pub custom: &'s dyn Fn(&mut Reader<'_>, &Node, &Value) -> bool,
}

impl Schema<'_> {
    /// Reports every part of a file that does not match.
    pub fn check(&self, reader: &mut Reader<'_>, file: &Node) {
        self.value(reader, file, self.root);
    }

    fn value(&self, reader: &mut Reader<'_>, node: &Node, schema: &Value) {
        if let Some(name) = schema["$ref"].as_str() {
            let target = name.trim_start_matches("#/definitions/");
            return self.value(reader, node, &self.root["definitions"][target]);
        }
        for part in schema["allOf"].as_array().into_iter().flatten() {
            self.value(reader, node, part);
        }
        if (self.custom)(reader, node, schema) {
            return;
        }
        match (&node.value, expected_type(node, schema)) {
            (document::Value::Map(_), Some("object")) => self.map(reader, node, schema),
            (document::Value::List(items), Some("array")) => self.list(reader, node, items, schema),
            (_, expected) => {
                if let Some(error) = scalar_error(node, schema, expected) {
                    reader.report(error.at(node.span));
                }
            }
        }
    }

    fn map(&self, reader: &mut Reader<'_>, node: &Node, schema: &Value) {
        let properties = &schema["properties"];
        let names = properties.as_object().into_iter().flatten().map(|(name, _)| name.as_str());
        let names: Vec<&str> = names.chain(words(&schema["propertyNames"])).collect();
        for (key, value) in node.entries() {
            if !names.is_empty()
                && let Err(unknown) = validate::key(&key.text, &names)
            {
                reader.report(unknown.at(key.span));
                continue;
            }
            reader.path.push(key.text.clone().into());
            let others = Some(&schema["additionalProperties"]).filter(|it| it.is_object());
            if let Some(schema) = properties.get(&key.text).or(others) {
                self.value(reader, value, schema);
            }
            reader.path.pop();
        }
        let required = schema["required"].as_array().into_iter().flatten();
        for key in required.filter_map(Value::as_str).filter(|key| node.get(key).is_none()) {
            let field = reader.current_field();
            let whole = if field.is_empty() { self.name } else { &field };
            // The message names the field itself.
            reader.sink.push(Diagnostic::error(format!("{whole} needs `{key}`")).at(node.span));
        }
        exactly_one(reader, node, schema);
    }

    fn list(&self, reader: &mut Reader<'_>, node: &Node, items: &[Node], schema: &Value) {
        let (field, path) = (reader.current_field(), std::mem::take(&mut reader.path));
        for (i, item) in items.iter().enumerate() {
            reader.path = vec![format!("{field}[{}]", i + 1).into()];
            self.value(reader, item, &schema["items"]);
        }
        reader.path = path;
        if schema["minItems"].as_u64().is_some_and(|least| (items.len() as u64) < least) {
            reader.report(Diagnostic::error("this list is empty").at(node.span));
        }
    }
}

fn exactly_one(reader: &mut Reader<'_>, node: &Node, schema: &Value) {
    let forms = schema["oneOf"].as_array().into_iter().flatten();
    let keys: Vec<&str> = forms.filter_map(|form| form["required"][0].as_str()).collect();
    let present: Vec<&str> = keys.iter().copied().filter(|key| node.get(key).is_some()).collect();
    if keys.is_empty() || present.len() == 1 {
        return;
    }
    // The last key is the surplus one, since a variant's keys come after the file's own.
    let last = present.iter().map(|key| node.locate(&[key])).max();
    let message = format!("it needs exactly one of {}", keys.join(", "));
    reader.report(Diagnostic::error(message).at(last.unwrap_or(node.span)));
}

/// What is wrong with a scalar, or with a list or map that the schema does not expect.
fn scalar_error(node: &Node, schema: &Value, expected: Option<&str>) -> Option<Diagnostic> {
    let (words, is_duration) = (words(schema), schema["format"] == "duration");
    let (message, help) = match (node.typed(), expected) {
        (Some(Value::String(text)), _) if !words.is_empty() => {
            let found = validate::word(&text, words.iter().map(|it| (*it, ())), Spelling::Exact);
            return found.err().map(|invalid| invalid.at(node.span));
        }
        (Some(Value::String(text)), _) if is_duration && duration::parse(&text).is_err() => {
            (format!("{} is not a duration such as 20s or 500ms", quote(&text)), None)
        }
        (Some(value), Some(expected)) if fits(&value, schema, expected) => return None,
        (Some(Value::Number(number)), _) if is_duration => {
            (format!("this duration has no unit: write {number}s, or {number}ms"), None)
        }
        (_, None) if words.is_empty() => return None,
        (value, expected) => {
            let expected = expected.filter(|_| words.is_empty()).unwrap_or("string");
            let (found, help) = match value {
                Some(Value::String(text)) => (format!("the text {}", quote(&text)), None),
                Some(Value::Null) | None => (kind(node), None),
                Some(value) => {
                    (value.to_string(), (expected == "string").then_some("put it in quotes"))
                }
            };
            (format!("expected {}, found {found}", called(expected)), help)
        }
    };
    Some(Diagnostic { help: help.map(str::to_owned), ..Diagnostic::error(message) })
}

/// The type in a schema. Of several it is that of the value, or else the first.
fn expected_type<'s>(node: &Node, schema: &'s Value) -> Option<&'s str> {
    let Some(all) = schema["type"].as_array() else { return schema["type"].as_str() };
    let own = match node.value {
        document::Value::List(_) => Some("array"),
        document::Value::Map(_) => Some("string"),
        document::Value::Scalar { .. } => match node.to_json() {
            Value::Bool(_) => Some("boolean"),
            Value::Number(_) => Some("number"),
            _ => node.as_text().map(|_| "string"),
        },
    };
    all.iter().find(|it| it.as_str() == own).or(all.first())?.as_str()
}

/// The strings that a schema allows.
fn words(schema: &Value) -> Vec<&str> {
    let described = schema["oneOf"].as_array().into_iter().flatten();
    let described = described.flat_map(|form| {
        let plain = form["enum"].as_array().into_iter().flatten();
        plain.chain(Some(&form["const"]))
    });
    let plain = schema["enum"].as_array().into_iter().flatten();
    plain.chain(described).filter_map(Value::as_str).collect()
}

fn fits(value: &Value, schema: &Value, kind: &str) -> bool {
    match kind {
        "boolean" => value.is_boolean(),
        "integer" => value.as_u64().is_some_and(|number| {
            let at_most = schema["maximum"].as_f64().unwrap_or(f64::MAX);
            number as f64 <= at_most
        }),
        "number" => value.is_number(),
        "string" => value.is_string(),
        _ => false,
    }
}

fn called(kind: &str) -> &str {
    match kind {
        "object" => "a map",
        "array" => "a list",
        "boolean" => "true or false",
        "integer" => "a whole number in range",
        "number" => "a number",
        _ => "text",
    }
}
