//! How the events of a run name file operations: a node's helper writes these remarks, and a hunt
//! reads them.

use crate::host_fault::Operation;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Begins the list of a `trace`.
pub const TRACED: &str = "file operations: ";
/// Begins the list of a `hold`.
pub const HELD: &str = "it held the last of: ";
/// Begins the count of any other fault.
pub const AFFECTED: &str = "operations affected: ";

/// An operation on files whose names differ only in numbers or random parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileOperation {
    /// What is done.
    pub operation: Operation,
    /// A pattern for `files` in a rule. It has no spaces, commas or quotes.
    pub files: String,
}

impl FileOperation {
    /// The operation on all paths like this one.
    #[must_use]
    pub fn new(operation: Operation, path: &str) -> Self {
        let mut files = String::new();
        for part in path.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
            let word = part.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
            let stable = stable_start(word);
            files += stable;
            files.extend((stable != word).then_some('*'));
            let plain = |c| if "/._-$*".contains(c) { c } else { '?' };
            files.extend(part[word.len()..].chars().map(plain));
        }
        Self { operation, files }
    }

    /// The operations that a remark lists after `start`.
    pub fn listed<'t>(remark: &'t str, start: &str) -> impl Iterator<Item = Self> + use<'t> {
        use Operation::{Create, Remove, Rename, Sync, Truncate, Write};
        let list = remark.split_once(start).unwrap_or_default().1;
        list.split(", ").filter_map(|one| {
            let (word, path) = one.split_once(' ')?;
            let counted = path.strip_suffix("x)").and_then(|it| it.rsplit_once(" ("));
            let mut all = [Write, Sync, Rename, Create, Remove, Truncate].into_iter();
            Some(Self::new(all.find(|it| it.word() == word)?, counted.map_or(path, |it| it.0)))
        })
    }
}

/// What is left of a word without its number, or nothing if it looks like an id.
fn stable_start(word: &str) -> &str {
    let letters = word.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_hexadecimal = letters != word && letters.bytes().all(|b| b.is_ascii_hexdigit());
    let has_capitals = letters.bytes().skip(1).any(|b| b.is_ascii_uppercase());
    let is_random = has_capitals && word.bytes().any(|b| !b.is_ascii_uppercase());
    let has_digits = letters.bytes().any(|b| b.is_ascii_digit());
    if is_hexadecimal || is_random || has_digits { "" } else { letters }
}

impl fmt::Display for FileOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.operation.word(), self.files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_random_parts_do_not_make_another_operation() {
        for (path, files) in [
            ("wal/0000000000000002-00000000000000c9.wal", "wal/*-*.wal"),
            ("snap/tmp80417", "snap/tmp*"),
            ("$SYS/S-R3F-yrzKKRBu/msgs/1.blk", "$SYS/S-*-*/msgs/*.blk"),
            ("db/MANIFEST-000005", "db/MANIFEST-*"),
            ("a, 'ä'\n", "a??????"),
        ] {
            let one = FileOperation::new(Operation::Sync, path);
            assert_eq!(one.files, files);
            let remark = format!("n1: {TRACED}{one}, {one} (3x)");
            assert!(FileOperation::listed(&remark, TRACED).eq([one.clone(), one]));
        }
    }
}
