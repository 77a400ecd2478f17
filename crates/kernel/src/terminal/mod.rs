//! Output of raftq: text on stderr, results on stdout. Control characters in it are escaped.

pub mod color;
pub mod output;

use raftq_common::text::{json_on_terminal, on_terminal};
use std::io::{self, Write};

/// Whether what goes to stderr may be coloured.
#[must_use]
pub fn color() -> bool {
    color::color(&io::stderr())
}

/// Columns of the terminal, 80 if there is none.
#[must_use]
pub fn width() -> u16 {
    terminal_size::terminal_size_of(io::stderr())
        .or_else(|| terminal_size::terminal_size_of(io::stdout()))
        .map_or(80, |(width, _)| width.0.max(20))
}

/// Writes plain text to stderr, with control characters escaped.
pub fn put(text: &str) {
    write(&on_terminal(text, false));
}

/// Writes text to stderr that may have raftq's own colours.
pub fn put_painted(text: &str) {
    write(&on_terminal(text, color()));
}

/// Ignores errors: if stderr is closed, raftq must still continue to where it removes its rules.
pub fn write(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}

/// Writes plain text to stdout, with control characters escaped.
pub fn print(text: &str) {
    print_as_it_is(&on_terminal(text, false));
}

/// Writes a JSON document to stdout.
pub fn print_json(json: &str) {
    print_as_it_is(&json_on_terminal(json));
}

/// Writes a result to stdout: a JSON document, or text that may have raftq's own colours.
pub fn print_result(is_json: bool, result: &str) {
    if is_json {
        print_json(result);
    } else {
        print_as_it_is(&on_terminal(result, color::color(&io::stdout())));
    }
}

/// Ignores errors: a reader that closed the pipe needs no more output.
fn print_as_it_is(text: &str) {
    let _ = io::stdout().write_all(text.as_bytes());
}
