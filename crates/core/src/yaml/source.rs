//! The text of a rule or cluster file, with its lines.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// A named text that is to be compiled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    name: String,
    text: String,
    /// Byte offset of the start of each line.
    lines: Vec<usize>,
    /// Whether it may name other files, which are then read.
    names_files: bool,
    named: Named,
}

/// The texts of the files that a text names, each read once: rules are compiled again for the nodes
/// of each run, and changes to the files must not affect later runs. Copies of the text share them.
#[derive(Clone, Debug, Default)]
struct Named(Arc<Mutex<BTreeMap<String, Result<Source, String>>>>);

/// Texts are equal regardless of the files that were read for them.
impl PartialEq for Named {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Named {}

impl Source {
    /// A text with its name in diagnostics, usually its path.
    #[must_use]
    pub fn new(name: impl Into<String>, text: impl Into<String>) -> Self {
        let text = text.into();
        let starts = text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n');
        let lines = std::iter::once(0).chain(starts.map(|(at, _)| at + 1)).collect();
        Self { name: name.into(), text, lines, names_files: true, named: Named::default() }
    }

    /// The same text, if it comes from a client for which no files may be read.
    #[must_use]
    pub fn without_files(self) -> Self {
        Self { names_files: false, ..self }
    }

    /// Whether it may name other files.
    pub(crate) fn names_files(&self) -> bool {
        self.names_files
    }

    /// The file that it names by `path`. `read` is called once for each.
    pub(crate) fn named(
        &self,
        path: &str,
        read: impl FnOnce() -> Result<Self, String>,
    ) -> Result<Self, String> {
        let mut named = self.named.0.lock().unwrap_or_else(PoisonError::into_inner);
        named.entry(path.to_owned()).or_insert_with(read).clone()
    }

    /// The name of the text.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The whole text.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Line and column of a byte offset, both counted from 1, columns in characters.
    #[must_use]
    pub fn line_column(&self, offset: usize) -> (usize, usize) {
        let offset = self.boundary(offset);
        let line = self.lines.partition_point(|start| *start <= offset);
        let start = self.lines[line - 1];
        (line, self.text[start..offset].chars().count() + 1)
    }

    /// The text of a line counted from 1, without its end, and the byte offset of its start.
    pub(crate) fn line(&self, line: usize) -> (usize, &str) {
        let start = self.lines[line - 1];
        let end = self.lines.get(line).copied().unwrap_or(self.text.len());
        (start, self.text[start..end].trim_end_matches(['\n', '\r']))
    }

    /// The character boundary at or before an offset, inside the text.
    pub(crate) fn boundary(&self, offset: usize) -> usize {
        let mut offset = offset.min(self.text.len());
        while !self.text.is_char_boundary(offset) {
            offset -= 1;
        }
        offset
    }
}
