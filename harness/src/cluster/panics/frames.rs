//! Names the place of a panic by its innermost frame that belongs to the program itself. The name
//! has the function if the trace shows one, because a line number changes with each edit.

use super::traces::TRACEBACK;

/// The longest name of a file or a function.
const NAME_MAX: usize = 80;

/// Parts of the paths of runtimes and standard libraries.
const LIBRARY_PATHS: [&str; 6] =
    ["/rustc/", "/rustlib/", "src/runtime/", "go/src/internal/", "node:", "<frozen "];

/// The beginnings of functions of runtimes, standard libraries and loggers.
const LIBRARY_FUNCTIONS: &str = "runtime. internal/ sync. log. go.uber.org/zap \
    github.com/sirupsen/ github.com/rs/zerolog java. jdk. sun. kotlin. scala. com.google.common.";

/// The beginnings of functions that only raise the panic for their caller.
const RAISING: [&str; 3] = ["panic", "fatal", "assert"];

/// A message may have other words of the form `NAME:NUMBER`, such as a host with its port.
const SOURCES: [&str; 7] = ["rs", "go", "c", "cc", "cpp", "h", "hpp"];

/// `FILE:FUNCTION` or `FILE:LINE`.
pub(super) fn place(trace: &str) -> Option<String> {
    let first = trace.lines().next()?;
    let frames: Vec<Frame<'_>> = if first.contains(TRACEBACK) {
        trace.lines().rev().filter_map(python).collect()
    } else {
        // Java prints the original exception last.
        let causes = trace.rsplit("\nCaused by: ");
        let pairs = causes.flat_map(|it| it.lines().zip(it.lines().skip(1)));
        let frames = pairs.filter_map(|(before, line)| of_stack(before, line));
        frames.chain(assertion(first)).chain(in_message(first)).collect()
    };
    frames.iter().filter(|it| it.is_own()).chain(&frames).find_map(Frame::name)
}

struct Frame<'l> {
    path: &'l str,
    line: &'l str,
    /// With its package or class; empty if it is unknown.
    function: &'l str,
}

impl<'l> Frame<'l> {
    /// Reads `PATH:LINE` or `PATH:LINE:COLUMN`.
    fn at(position: &'l str, function: &'l str) -> Option<Self> {
        let split = |text: &'l str| text.rsplit_once(':').filter(|it| is_number(it.1));
        let last = split(position)?;
        let (path, line) = split(last.0).unwrap_or(last);
        Some(Self { path, line, function })
    }

    fn is_own(&self) -> bool {
        let short = self.short_function().unwrap_or_default().to_lowercase();
        let is_of_python = self.path.contains("/lib/python") && !self.path.contains("-packages/");
        !(is_of_python
            || LIBRARY_PATHS.iter().any(|it| self.path.contains(it))
            || LIBRARY_FUNCTIONS.split(' ').any(|it| self.function.starts_with(it))
            || RAISING.iter().any(|it| short.starts_with(it)))
    }

    /// The function without its package, and without what compilers add for closures.
    fn short_function(&self) -> Option<&'l str> {
        let is_added = |it: &str| {
            let is_hash = it.len() == 17 && it.bytes().skip(1).all(|c| c.is_ascii_hexdigit());
            it.is_empty()
                || it.starts_with('{')
                || is_number(it.trim_start_matches("func"))
                || is_hash
        };
        let function = self.function.split(" [").next()?;
        let mut parts = function.rsplit(['.', ':', '$', ' ', '*', '&', '[', ']']);
        parts.find(|it| !is_added(it)).filter(|it| is_name(it))
    }

    fn name(&self) -> Option<String> {
        let file = self.path.rsplit('/').next()?.replace(' ', "_");
        let within = self.short_function().unwrap_or(self.line);
        (is_name(&file) && is_name(within)).then(|| format!("{file}:{within}"))
    }
}

/// `File "PATH", line LINE, in FUNCTION`
fn python(line: &str) -> Option<Frame<'_>> {
    let (path, rest) = line.split_once("File \"")?.1.split_once("\", line ")?;
    let (line, function) = rest.split_once(", in ").unwrap_or((rest, ""));
    Some(Frame { path, line, function })
}

/// Go and Rust have the function in the line `before`, and Java and Node.js in the same line.
fn of_stack<'l>(before: &'l str, line: &'l str) -> Option<Frame<'l>> {
    let Some(rest) = line.trim().strip_prefix("at ") else {
        let position = line.strip_prefix('\t').filter(|it| it.contains(".go:"))?;
        let function = before.rsplit_once('(').map_or("", |it| it.0);
        return Frame::at(position.split(" +0x").next()?, function);
    };
    if let Some((function, position)) = rest.split_once('(') {
        return Frame::at(position.split(')').next()?, function.trim());
    }
    let numbered = before.trim().split_once(": ").filter(|it| is_number(it.0));
    Frame::at(rest.trim_end_matches(" {"), numbered.map_or("", |it| it.1))
}

/// glibc prints `PROGRAM: PATH:LINE: FUNCTION: Assertion`, and musl `(PATH: FUNCTION: LINE)`.
fn assertion(message: &str) -> Option<Frame<'_>> {
    if let Some((head, _)) = message.split_once(": Assertion `") {
        let mut parts = head.rsplit(": ");
        let function = parts.next()?.split('(').next()?;
        return Frame::at(parts.next()?, function);
    }
    let tail = message.strip_prefix("Assertion failed: ")?.strip_suffix(')')?.rsplit_once('(')?.1;
    let mut parts = tail.split(": ");
    Some(Frame { path: parts.next()?, function: parts.next()?, line: parts.next()? })
}

fn in_message(message: &str) -> Option<Frame<'_>> {
    let words = message.rsplit([' ', '[', ']']);
    let mut frames = words.filter_map(|word| Frame::at(word.trim_end_matches(':'), ""));
    frames.find(|it| it.path.rsplit_once('.').is_some_and(|(_, end)| SOURCES.contains(&end)))
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|c| c.is_ascii_digit())
}

fn is_name(text: &str) -> bool {
    (1..=NAME_MAX).contains(&text.len())
        && text.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c))
}
