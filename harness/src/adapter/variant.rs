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

use super::tree::{Form, Tree};

/// The keys that define how a request is made. Each request has exactly one of them.
const WAYS: [&str; 9] =
    ["get", "put", "post", "delete", "grpc", "resp", "send", "command", "driver"];

/// Merges a variant into a file.
pub(super) fn merge(file: &mut Tree, variant: &Tree) {
    for (section, _, change) in variant.entries() {
        let Some(section) = get_mut(file, section).filter(|_| has_calls(section)) else { continue };
        replace_way(section, change);
        for (name, _, change) in change.entries() {
            if let Some(call) = get_mut(section, name) {
                replace_way(call, change);
            }
        }
    }
    put_over(file, variant);
}

/// Whether a section of the file is a request or contains named calls.
fn has_calls(section: &str) -> bool {
    matches!(section, "status" | "prepare" | "members" | "operations" | "extras" | "admin")
}

/// The key that defines how a request is made.
fn way_of(call: &Tree) -> Option<&'static str> {
    WAYS.into_iter().find(|way| call.get(way).is_some_and(|value| !value.is_null()))
}

/// If a change makes a request in another way, removes the keys that belong to the old way: a GET
/// has no body, and a driver reports itself what its responses mean.
fn replace_way(call: &mut Tree, change: &Tree) {
    let Some(new) = way_of(change).filter(|way| call.get(way).is_none()) else { return };
    let Form::Map(entries) = &mut call.form else { return };
    entries.retain(|(key, ..)| match key.as_str() {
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
fn put_over(old: &mut Tree, change: &Tree) {
    let Form::Map(changes) = &change.form else {
        *old = change.clone();
        return;
    };
    if !matches!(old.form, Form::Map(_)) {
        *old = Tree { form: Form::Map(Vec::new()), at: change.at };
    }
    let Form::Map(entries) = &mut old.form else { return };
    for (key, at, value) in changes {
        match entries.iter().position(|(own, ..)| own == key) {
            Some(i) if value.is_null() => drop(entries.remove(i)),
            None if value.is_null() => {}
            None => {
                // Merged instead of copied, so that keys with `null` are removed here too.
                let mut new = Tree { form: Form::Plain(serde_json::Value::Null), at: value.at };
                put_over(&mut new, value);
                entries.push((key.clone(), *at, new));
            }
            Some(i) => match (&mut entries[i].2.form, &value.form) {
                (Form::List(old), Form::List(more)) if key == "more_args" => {
                    old.extend_from_slice(more);
                }
                _ => put_over(&mut entries[i].2, value),
            },
        }
    }
}

fn get_mut<'t>(tree: &'t mut Tree, key: &str) -> Option<&'t mut Tree> {
    let Form::Map(entries) = &mut tree.form else { return None };
    entries.iter_mut().find(|(own, ..)| own == key).map(|(.., value)| value)
}
