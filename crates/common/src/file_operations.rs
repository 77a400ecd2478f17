//! File operations and the points around them, as rules and events name them.

use crate::host_fault::Operation;
use serde::{Deserialize, Serialize};
use std::fmt;

/// An operation on files whose names differ only in numbers or random parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileOperation {
    /// What is done.
    pub operation: Operation,
    /// A pattern for `files` in a rule. It has no spaces, commas or quotes.
    pub files: String,
}

/// The moment before or after a file operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePoint {
    /// The operation.
    pub file: FileOperation,
    /// Whether it has been carried out.
    pub is_after: bool,
}

impl FilePoint {
    /// Reads a text such as `before sync wal/*`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (side, file) = text.trim().split_once(' ')?;
        let is_after = side.eq_ignore_ascii_case("after");
        let file = FileOperation::parse(file.trim_start())?;
        (is_after || side.eq_ignore_ascii_case("before")).then_some(Self { file, is_after })
    }

    /// `before` or `after`.
    #[must_use]
    pub const fn side(&self) -> &'static str {
        if self.is_after { "after" } else { "before" }
    }
}

impl fmt::Display for FilePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.side(), self.file)
    }
}

impl FileOperation {
    /// The moments before and after it.
    #[must_use]
    pub fn points(&self) -> [FilePoint; 2] {
        [false, true].map(|is_after| FilePoint { file: self.clone(), is_after })
    }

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

    /// Reads a text such as `sync wal/*` or `write log (3x)`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        use Operation::{Create, Remove, Rename, Sync, Truncate, Write};
        let (word, path) = text.split_once(' ')?;
        let counted = path.strip_suffix("x)").and_then(|it| it.rsplit_once(" ("));
        let mut all = [Write, Sync, Rename, Create, Remove, Truncate].into_iter();
        let operation = all.find(|it| it.word().eq_ignore_ascii_case(word))?;
        Some(Self::new(operation, counted.map_or(path, |it| it.0).trim_start()))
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
            for point in one.points() {
                assert_eq!(FilePoint::parse(&point.to_string()), Some(point));
            }
            assert_eq!(FileOperation::parse(&format!("{one} (3x)")), Some(one));
        }
    }
}
