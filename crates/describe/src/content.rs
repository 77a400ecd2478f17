//! Finds which fields of an entry are its content, and which a node may change.
//!
//! A field is content if its name says so, or if it behaves so: nearly all entries have it, it
//! differs between entries, and it never differs between the copies of one. A field without such
//! evidence is in neither list, so a difference in it is undecided.

use super::names::{has, last_step};
use super::samples::{ITEM, Leaf};
use std::collections::{BTreeMap, BTreeSet};

/// Words in the names of fields that a node changes after it has appended the entry.
const MUTABLE: [&str; 9] =
    ["commit", "appl", "ack", "replicat", "count", "vote", "time", "status", "done"];

/// The names of fields that have a client's command.
const CONTENT: [&str; 10] =
    ["command", "cmd", "data", "payload", "op", "operation", "do", "key", "value", "args"];

/// The values of one copy of an entry, by their paths.
type Leaves<'a> = Vec<(&'a str, &'a Leaf)>;

/// The fields for `hash`, and those for `ignore`. The copies of one entry have the same key. `own`
/// has the paths of the index and the term.
pub(super) fn sort<'a, K: Ord>(
    copies: impl Iterator<Item = (K, Leaves<'a>)>,
    own: &[&str],
) -> (Vec<&'a str>, Vec<&'a str>) {
    let (mut entries, mut fields) = (BTreeMap::<K, Vec<Leaves<'a>>>::new(), BTreeSet::new());
    for (key, leaves) in copies {
        fields.extend(leaves.iter().filter_map(|it| field_of(it.0, own)));
        entries.entry(key).or_default().push(leaves);
    }
    let entries: Vec<_> = entries.into_values().collect();
    let (mutable, mut others): (Vec<_>, Vec<_>) =
        fields.into_iter().partition(|it| has(&last_step(it), &MUTABLE));
    others.retain(|field| is_content(field, &entries));
    (others, mutable)
}

fn is_within(path: &str, field: &str) -> bool {
    path.strip_prefix(field).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The outermost field on a path that contains neither the index nor the term.
fn field_of<'a>(path: &'a str, own: &[&str]) -> Option<&'a str> {
    let mut fields = path.match_indices('.').map(|it| &path[..it.0]).chain([path]);
    let found = fields.find(|field| !own.iter().any(|it| is_within(it, field)));
    // A path cannot name the items of a list.
    found.filter(|field| !field.contains(ITEM))
}

fn is_content(field: &str, entries: &[Vec<Leaves<'_>>]) -> bool {
    let (mut present, mut compared, mut changed) = (0, BTreeSet::new(), BTreeSet::new());
    for copies in entries {
        let mut values = copies.iter().map(|leaves| {
            leaves.iter().filter(|it| is_within(it.0, field)).collect::<BTreeSet<_>>()
        });
        let first = values.next().unwrap_or_default();
        for other in values {
            changed.extend(first.symmetric_difference(&other).map(|it| it.0));
        }
        present += usize::from(!first.is_empty());
        if copies.len() > 1 && !first.is_empty() {
            compared.insert(first);
        }
    }
    if CONTENT.contains(&last_step(field).as_str()) {
        // The capture may already show the bug.
        return !changed.iter().any(|path| has(path, &MUTABLE));
    }
    // A flag has too few values to prove anything.
    changed.is_empty() && compared.len() > 2 && present * 4 >= entries.len() * 3
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The list that gets a field, given its value in each of two copies of ten entries.
    fn list_of(path: &str, value: fn(u64, u64) -> Option<u64>) -> String {
        let leaves: Vec<_> = (0..20).map(|i| value(i / 2, i % 2).map(Leaf::Number)).collect();
        let copies = leaves.iter().enumerate();
        let copies = copies.map(|(i, leaf)| (i / 2, leaf.iter().map(|it| (path, it)).collect()));
        let (hash, ignore) = sort(copies, &["inner.term"]);
        format!("{}|{}", hash.concat(), ignore.concat())
    }

    #[test]
    fn a_field_is_content_by_its_behaviour_or_its_name() {
        assert_eq!(list_of("3.1", |entry, _| Some(entry)), "3|");
        assert_eq!(list_of("inner.blob", |entry, _| Some(entry)), "inner.blob|");
        assert_eq!(list_of("Command.for", |_, copy| Some(copy)), "Command|");
        assert_eq!(list_of("committed", |_, _| Some(0)), "|committed");
    }

    #[test]
    fn a_field_without_evidence_is_in_neither_list() {
        assert_eq!(list_of("hops", |entry, copy| Some(entry + copy)), "|");
        assert_eq!(list_of("slot", |entry, copy| (entry + copy < 10).then_some(entry)), "|");
        assert_eq!(list_of("slot", |entry, _| (entry < 4).then_some(entry)), "|");
        assert_eq!(list_of("again", |entry, _| Some(entry % 2)), "|");
        assert_eq!(list_of("data.applied", |_, copy| Some(copy)), "|");
        assert_eq!(list_of("inner.term", |entry, _| Some(entry)), "|");
    }
}
