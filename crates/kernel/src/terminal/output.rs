//! The layout of a result: headings, and rows with a label. Text wraps at the terminal's width.
//!
//! ```text
//! holds: demo with seed 1, 3 nodes of embedded
//!   faults    a text that is too long for its line goes on
//!             below its beginning
//!   report    runs/a-path-or-a-command-stays-whole-so-that-it-can-be-copied/report.html
//! ```

use super::color::{TextStyle, color, paint};
use raftq_common::text::on_terminal;
use std::io::{self, IsTerminal};
use textwrap::{Options, WordSplitter};

/// The column in which the text of a row begins.
const TEXT_COLUMN: usize = 12;

/// The narrowest width to which text is wrapped.
const COLUMNS_MIN: usize = 40;

/// A result that is being written. All text is escaped, so it may come from a node.
#[derive(Clone, Debug, Default)]
pub struct Output {
    text: String,
    /// Without a width, lines stay whole, so that `grep` finds their words.
    columns: Option<usize>,
    color: bool,
}

impl Output {
    /// For a terminal of this width, without colours.
    #[must_use]
    pub fn with_width(columns: usize) -> Self {
        Self { columns: Some(columns.max(COLUMNS_MIN)), ..Self::default() }
    }

    /// For stdout. `COLUMNS` sets the width if that is no terminal.
    #[must_use]
    pub fn for_stdout() -> Self {
        Self::for_stream(&io::stdout())
    }

    /// For stderr.
    #[must_use]
    pub fn for_stderr() -> Self {
        Self::for_stream(&io::stderr())
    }

    fn for_stream(stream: &(impl IsTerminal + std::os::fd::AsFd)) -> Self {
        let own = terminal_size::terminal_size_of(stream).map(|(width, _)| width.0.into());
        let columns = own.or_else(|| std::env::var("COLUMNS").ok()?.parse().ok());
        Self { color: color(stream), ..columns.map_or_default(Self::with_width) }
    }

    /// Adds `WORD: TEXT`, in the colour of that verdict.
    pub fn verdict(&mut self, word: &str, text: &str) {
        let word = paint(word, TextStyle::of_verdict(word), self.color);
        self.wrapped(&format!("{word}: "), 2, &paint(text, TextStyle::Strong, self.color));
    }

    /// Adds a message after `start`, which is raftq's own and may have colours.
    pub fn message(&mut self, start: &str, indent: usize, text: &str) {
        self.wrapped(start, indent, &on_terminal(text, false));
    }

    /// Adds a heading, after an empty line.
    pub fn heading(&mut self, text: &str, style: TextStyle) {
        self.gap();
        self.wrapped("", 2, &paint(text, style, self.color));
    }

    /// Adds an empty line, unless nothing is before it.
    pub fn gap(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
    }

    /// Adds a sentence below a heading, unless it is empty.
    pub fn sentence(&mut self, text: &str) {
        self.wrapped("  ", 2, &on_terminal(text, false));
    }

    /// Adds a row, unless its text is empty.
    pub fn row(&mut self, label: &str, text: &str) {
        self.styled_row(label, TextStyle::Plain, text);
    }

    /// Adds a row whose label has a colour.
    pub fn styled_row(&mut self, label: &str, style: TextStyle, text: &str) {
        let label = paint(&format!("{label:9}"), style, self.color);
        self.wrapped(&format!("  {label} "), TEXT_COLUMN, &on_terminal(text, false));
    }

    /// Adds a row with a path or a command, which is never wrapped.
    pub fn whole_row(&mut self, label: &str, text: &str) {
        self.verbatim(&format!("  {label:9} {text}"));
    }

    /// Adds lines as they are, such as a table.
    pub fn verbatim(&mut self, text: &str) {
        for line in on_terminal(text, false).lines() {
            self.text.extend([line, "\n"]);
        }
    }

    /// Adds lines that have their own indentation, and wraps each of them.
    pub fn lines(&mut self, text: &str) {
        for line in on_terminal(text, false).lines() {
            let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
            if rest.is_empty() {
                self.gap();
            }
            self.wrapped(indent, indent.len() + 2, rest);
        }
    }

    /// The number of its lines so far.
    #[must_use]
    pub fn height(&self) -> usize {
        self.text.lines().count()
    }

    /// All that was added.
    #[must_use]
    pub fn finish(self) -> String {
        self.text
    }

    /// Wraps the first line of a text. Further ones are evidence in columns, and stay as they are.
    fn wrapped(&mut self, start: &str, indent: usize, text: &str) {
        let mut lines = text.lines();
        let Some(first) = lines.next() else { return };
        let indent = " ".repeat(indent);
        let options = Options::new(self.columns.unwrap_or(usize::MAX))
            .initial_indent(start)
            .subsequent_indent(&indent)
            .word_splitter(WordSplitter::NoHyphenation)
            .break_words(false);
        for line in textwrap::wrap(first, options).iter().map(AsRef::as_ref).chain(lines) {
            self.text.extend([line, "\n"]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(mut output: Output) -> String {
        output.verdict("holds", "a verdict that is longer than forty columns");
        output.row("faults", "a text that is too long for its line, of a node: \u{1b}[2J");
        output.row("empty", "");
        output.whole_row("next", "raftq shrink runs/hunt-of-something/1-linearizable");
        output.finish()
    }

    #[test]
    fn text_wraps_below_its_beginning_and_commands_stay_whole() {
        let lines = [
            "holds: a verdict that is longer than",
            "  forty columns",
            "  faults    a text that is too long for",
            "            its line, of a node:",
            "            \\u{1b}[2J",
            "  next      raftq shrink runs/hunt-of-something/1-linearizable",
        ];
        assert_eq!(Vec::from_iter(written(Output::with_width(40)).lines()), lines);
    }

    #[test]
    fn colours_take_no_room_and_a_file_gets_whole_lines() {
        let colored = written(Output { color: true, ..Output::with_width(40) });
        assert_eq!(colored.lines().count(), 6, "{colored}");
        assert_eq!(written(Output::default()).lines().count(), 3);
    }
}
