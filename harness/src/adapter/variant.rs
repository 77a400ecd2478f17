//! Variants: named changes of an adapter file, merged into it key by key.
//!
//! ```text
//! read: { post: /op, body: b, answers: [...] }   the file
//! read: { get: /stale, answers: [...] }          the variant replaces the request
//! read: { body: null }                           the variant removes a key
//! ```
//!
//! Values keep their position in the file, so that an error in a merged file points to the right
//! line.

use raftq_core::yaml::document::{Key, Node, Value};
use raftq_core::yaml::validate::hint;

/// The keys that define how a request is made. Each request has exactly one of them.
const WAYS: [&str; 9] =
    ["get", "put", "post", "delete", "grpc", "resp", "send", "command", "driver"];

/// The variant of a file with this name. `3.5` also means `v3.5`.
pub(super) fn named<'t>(file: &'t Node, name: &str) -> Option<&'t (Key, Node)> {
    let all = file.get("variants").map_or_default(Node::entries);
    let exactly = |name: &str| all.iter().find(|(own, _)| own.text == name);
    exactly(name).or_else(|| exactly(&format!("v{name}")))
}

/// The error for a variant that a file does not have.
pub(super) fn unknown(file: &Node, name: &str) -> String {
    let all = file.get("variants").map_or_default(Node::entries);
    let known: Vec<&str> = all.iter().map(|(name, _)| name.text.as_str()).collect();
    match known.as_slice() {
        [] => format!("it has no variant `{name}`, or any other"),
        known => format!("it has no variant `{name}`; {}", hint(name, known)),
    }
}

/// Merges a variant into a file.
pub(super) fn merge(file: &mut Node, variant: &Node) {
    for (Key { text: section, .. }, change) in variant.entries() {
        let Some(section) = get_mut(file, section).filter(|_| has_calls(section)) else { continue };
        replace_way(section, change);
        for (name, change) in change.entries() {
            if let Some(call) = get_mut(section, &name.text) {
                replace_way(call, change);
            }
        }
    }
    put_over(file, variant);
}

/// Whether a section of the file is a request or contains named calls.
fn has_calls(section: &str) -> bool {
    matches!(
        section,
        "status" | "prepare" | "members" | "operations" | "extras" | "admin" | "calls"
    )
}

/// The key that defines how a request is made.
fn way_of(call: &Node) -> Option<&'static str> {
    WAYS.into_iter().find(|way| call.get(way).is_some_and(|value| !value.is_null()))
}

/// If a change makes a request in another way, removes the keys that belong to the old way: a GET
/// has no body, and a driver reports itself what its responses mean.
fn replace_way(call: &mut Node, change: &Node) {
    let Some(new) = way_of(change).filter(|way| call.get(way).is_none()) else { return };
    let Value::Map(entries) = &mut call.value else { return };
    entries.retain(|(key, _)| match key.text.as_str() {
        "body" => matches!(new, "put" | "post" | "grpc"),
        "headers" => !matches!(new, "resp" | "send" | "command" | "driver"),
        "socket" => matches!(new, "grpc" | "resp" | "send"),
        "stdin" => new == "command",
        "answers" => new != "driver",
        key => !WAYS.contains(&key),
    });
}

/// Applies a change: maps are merged key by key, `more_args` are appended, `null` removes a key,
/// and anything else is replaced.
fn put_over(old: &mut Node, change: &Node) {
    let Value::Map(changes) = &change.value else {
        *old = change.clone();
        return;
    };
    if !matches!(old.value, Value::Map(_)) {
        *old = Node { value: Value::Map(Vec::new()), span: change.span };
    }
    let Value::Map(entries) = &mut old.value else { return };
    for (key, value) in changes {
        match entries.iter().position(|(own, _)| own.text == key.text) {
            Some(i) if value.is_null() => drop(entries.remove(i)),
            None if value.is_null() => {}
            None => {
                // Merged instead of copied, so that keys with `null` are removed here too.
                let mut new = Node { value: Value::Map(Vec::new()), span: value.span };
                put_over(&mut new, value);
                entries.push((key.clone(), new));
            }
            Some(i) => match (&mut entries[i].1.value, &value.value) {
                (Value::List(old), Value::List(more)) if key.text == "more_args" => {
                    old.extend_from_slice(more);
                }
                _ => put_over(&mut entries[i].1, value),
            },
        }
    }
}

/// Replaces a text wherever a value has it.
pub(super) fn replace_text(tree: &mut Node, old: &str, new: &str) {
    match &mut tree.value {
        Value::Scalar { text, .. } => *text = text.replace(old, new),
        Value::List(items) => items.iter_mut().for_each(|item| replace_text(item, old, new)),
        Value::Map(all) => all.iter_mut().for_each(|(_, value)| replace_text(value, old, new)),
    }
}

pub(super) fn get_mut<'t>(tree: &'t mut Node, key: &str) -> Option<&'t mut Node> {
    let Value::Map(entries) = &mut tree.value else { return None };
    entries.iter_mut().find(|(own, _)| own.text == key).map(|(_, value)| value)
}
