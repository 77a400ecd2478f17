//! An adapter file that extends a shipped one. It is merged into that as a variant would be.
//!
//! All that comes from the shipped adapter has the position of the key `extends`, so that each
//! error points into the user's file.

use super::file::AdapterFile;
use super::{find, releases, tree, variant};
use crate::{Error, Result};
use raftq_core::yaml::diagnostic::Span;
use raftq_core::yaml::document::{Node, Value};
use raftq_core::yaml::source::Source;
use raftq_core::yaml::validate::hint;

pub(super) const KEY: &str = "extends";

impl AdapterFile {
    /// The name of the shipped adapter that it extends, without variants.
    pub(super) fn extended(&self) -> Option<&str> {
        Some(find::split(self.extends.as_ref()?).0)
    }

    /// The text of that adapter.
    pub(super) fn extended_text(&self) -> Option<&'static str> {
        find::shipped_text(self.extended()?)
    }
}

/// The whole adapter that a file describes.
pub(super) fn resolve(written: &Node, source: &Source) -> Result<Node> {
    let Some(named) = written.get(KEY) else { return Ok(written.clone()) };
    let at = written.locate(&[KEY]);
    let mut whole = shipped(named.as_text().unwrap_or_default())
        .map_err(|why| Error::new(format!("{}: {KEY}: {why}", tree::position(source, at.start))))?;
    move_to(&mut whole, at);
    // The shipped packages have another binary.
    if written.get("node").is_some_and(|it| it.get("program").or(it.get("image")).is_some())
        && let Some(node) = variant::get_mut(&mut whole, "node")
    {
        remove(node, "packages");
    }
    // Commands and sidecars may start the binary of the nodes, too.
    let program = |file: &Node| Some(file.get("node")?.get("program")?.as_text()?.to_owned());
    if let Some((old, new)) = program(&whole).zip(program(written)) {
        variant::replace_text(&mut whole, &old, &new);
    }
    variant::merge(&mut whole, written);
    // Merging has applied the nulls in the file's own variants, which have to stay.
    if let Some(Node { value: Value::Map(all), .. }) = variant::get_mut(&mut whole, "variants") {
        for own in written.get("variants").map_or_default(Node::entries) {
            all.retain(|(name, _)| name.text != own.0.text);
            all.push(own.clone());
        }
    }
    take_positions(&mut whole, written);
    Ok(whole)
}

/// A shipped adapter with the variants in its name.
fn shipped(what: &str) -> Result<Node> {
    let (name, variants) = find::split(what);
    let Some(text) = find::shipped_text(name) else {
        let help = hint(name, &Vec::from_iter(find::shipped()));
        return Err(Error::new(format!("it has to name a shipped adapter; {help}")));
    };
    let plain = tree::read(&Source::new(name, text))?;
    let mut merged = plain.clone();
    for wanted in variants {
        match variant::named(&plain, wanted) {
            Some((_, change)) => variant::merge(&mut merged, change),
            None => releases::choose(&plain, &mut merged, wanted)
                .ok_or_else(|| Error::new(variant::unknown(&plain, wanted)))?,
        }
    }
    Ok(merged)
}

fn remove(map: &mut Node, key: &str) {
    if let Value::Map(entries) = &mut map.value {
        entries.retain(|(own, _)| own.text != key);
    }
}

/// Gives all parts of a tree one position.
fn move_to(node: &mut Node, at: Span) {
    node.span = at;
    match &mut node.value {
        Value::Scalar { .. } => {}
        Value::List(items) => items.iter_mut().for_each(|item| move_to(item, at)),
        Value::Map(entries) => {
            for (key, value) in entries {
                key.span = at;
                move_to(value, at);
            }
        }
    }
}

/// Gives the keys that the file has, too, their positions in it.
fn take_positions(whole: &mut Node, written: &Node) {
    whole.span = written.span;
    let Value::Map(entries) = &mut whole.value else { return };
    for (key, value) in entries {
        if let Some(own) = written.get(&key.text) {
            key.span = written.locate(&[&key.text]);
            take_positions(value, own);
        }
    }
}
