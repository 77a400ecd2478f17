//! Reads files as operations.

use super::super::edn::{Edn, Reader, SyntaxError};
use super::super::{Kind, Place};
use super::pair::Pairs;
use super::{Operation, Read, Word, family};
use serde::Deserialize;
use std::borrow::Cow;

const KINDS: [(&str, Kind); 4] =
    [("invoke", Kind::Invoke), ("ok", Kind::Ok), ("fail", Kind::Fail), ("info", Kind::Info)];

/// Reads `history.edn`: maps one after the other, or inside one vector or list.
pub(crate) fn read_edn(text: &str) -> Read {
    read_maps(text, Reader::value, ":type")
}

/// Reads the same in JSON: objects one after the other, or inside one array.
pub(crate) fn read_json(text: &str) -> Read {
    let object = |reader: &mut Reader<'_>| {
        let mut object = reader.json()?;
        if let Edn::Map(entries) = &mut object {
            // JSON has no keywords, so the nemesis is a text. Other texts may name clients.
            for (key, value) in entries {
                if matches!((&*key, &*value), (Edn::Keyword(key), Edn::Text(name))
                    if &**key == "process" && name.trim_start_matches(':') == "nemesis")
                {
                    *value = Edn::Keyword("nemesis".into());
                }
            }
        }
        Ok(object)
    };
    read_maps(text, object, "\"type\"")
}

/// `map` reads one operation, and `marker` occurs once in each.
fn read_maps<'t>(
    text: &'t str,
    map: impl Fn(&mut Reader<'t>) -> Result<Edn, SyntaxError>,
    marker: &str,
) -> Read {
    let mut lines = Lines { text, at: 0, line: 1 };
    let mut reader = Reader::new(text);
    let mut pairs = Pairs::default();
    let mut index = -1;
    // The closing bracket of the vector or list around the operations, if there is one.
    let mut close = None;
    loop {
        let next = reader.peek().map_err(|wrong| lines.place(wrong))?;
        let begin = reader.at();
        match next {
            None => break,
            Some(open @ (b'[' | b'(')) if close.is_none() => {
                close = Some(if open == b'[' { b']' } else { b')' });
                reader.pass();
            }
            Some(byte) if close == Some(byte) => {
                close = None;
                reader.pass();
            }
            Some(_) => match map(&mut reader) {
                Ok(value) => {
                    let line = lines.of(begin);
                    if let Some(operation) = operation(value, line, &mut index)? {
                        pairs.take(operation)?;
                    }
                }
                // Ignored only for the last operation. If a bracket is missing earlier, everything
                // after it would be lost, so that is an error.
                Err(wrong) if wrong.is_cut && text[begin..].matches(marker).count() <= 1 => {
                    let line = lines.of(begin);
                    pairs.cut(format!(
                        "the file ends within the operation that begins in line {line}; it was \
                         left out"
                    ));
                    close = None;
                    break;
                }
                Err(wrong) if wrong.is_cut => {
                    let what = format!("{}: a closing bracket or quote is missing", wrong.what);
                    return Err(lines.place(SyntaxError { what, at: begin, is_cut: true }));
                }
                Err(wrong) => return Err(lines.place(wrong)),
            },
        }
    }
    if let Some(close) = close {
        let close = char::from(close);
        pairs.cut(format!("the file ends without the `{close}` that ends its operations"));
    }
    family::calls(pairs)
}

/// Converts a value to an operation, or returns `None` for one of the nemesis. `last` is the
/// `:index` of the previous operation.
fn operation(value: Edn, line: usize, last: &mut i64) -> Result<Option<Operation>, Place> {
    let wrong = |what: String| Place::line(line, what);
    let entries = match value.untagged() {
        Edn::Map(entries) => entries,
        other => {
            return Err(wrong(format!(
                "`{}` is not an operation such as {{:process 0, :type :invoke, :f :read, :value \
                 nil}}",
                other.brief()
            )));
        }
    };
    let (mut process, mut kind, mut f) = (None, None, None);
    let (mut key, mut value, mut index) = (None, None, None);
    for (name, content) in entries {
        let Edn::Keyword(name) = name else { continue };
        let slot = match &*name {
            "process" => &mut process,
            "type" => &mut kind,
            "f" => &mut f,
            "key" => &mut key,
            "value" => &mut value,
            "index" => &mut index,
            _ => continue,
        };
        if slot.replace(content).is_some() {
            return Err(wrong(format!("this operation has `:{name}` twice")));
        }
    }
    // Operations that do not belong to a history have the index -1.
    if let Some(Edn::Integer(index @ 0..)) = index {
        if index <= *last {
            let what =
                format!("`:index {index}` follows `:index {last}`; sort operations by index");
            return Err(wrong(what));
        }
        *last = index;
    }
    let process = match process {
        Some(Edn::Integer(process)) if process >= 0 => Some(process.unsigned_abs()),
        // For example `:nemesis`.
        Some(Edn::Keyword(_) | Edn::Symbol(_)) => return Ok(None),
        Some(other) => {
            return Err(wrong(format!(
                "`:process {}` is not the number of a client",
                other.brief()
            )));
        }
        None => None,
    };
    let kind = kind_of(kind.as_ref()).map_err(wrong)?;
    let word = match (&f, &value) {
        // Elle needs no `:f`.
        (None, Some(Edn::List(steps))) if matches!(steps.first(), Some(Edn::List(_))) => Word::Txn,
        _ => word_of(f.as_ref()).map_err(wrong)?,
    };
    Ok(Some(Operation { line, process, kind, word, key, value: value.unwrap_or(Edn::Nil) }))
}

fn kind_of(kind: Option<&Edn>) -> Result<Kind, String> {
    let known = match kind {
        Some(Edn::Keyword(name) | Edn::Text(name)) => {
            KINDS.iter().find(|(text, _)| **text == **name)
        }
        _ => None,
    };
    known.map(|(_, kind)| *kind).ok_or_else(|| {
        let given =
            kind.map_or("no `:type`".to_owned(), |kind| format!("`:type {}`", kind.brief()));
        format!("this operation has {given}; it is one of :invoke, :ok, :fail and :info")
    })
}

fn word_of(f: Option<&Edn>) -> Result<Word, String> {
    let known = match f {
        Some(Edn::Keyword(name) | Edn::Text(name)) => {
            Word::ALL.iter().find(|(_, text)| **text == **name)
        }
        _ => None,
    };
    known.map(|(word, _)| *word).ok_or_else(|| {
        let given =
            f.map_or("an operation without `:f`".to_owned(), |f| format!("`:f {}`", f.brief()));
        format!(
            "{given} cannot be judged; supported are registers (:read, :write, :cas), sets and \
             counters (:add, :read), lists (:append, :read, :txn), keys (:get, :put, :append), \
             queues (:enqueue, :dequeue, :drain), locks (:acquire, :release), ids (:generate) and \
             banks (:transfer, :read)"
        )
    })
}

const NO_LINE_END: &str =
    "the last line has no line end; if the file was cut there, its value may be incomplete";

/// Reads `history.txt` and `jepsen.log`. In a log, lines without an operation are ignored. In
/// `history.txt`, each line is an operation or continues the error of the previous one.
pub(crate) fn read_lines(text: &str) -> Read {
    let is_log = !text.lines().find(|line| !line.trim().is_empty()).is_some_and(begins_bare);
    let whole = text.ends_with('\n');
    let mut pairs = Pairs::default();
    let mut has_error = false;
    let mut lines = text.lines().enumerate().peekable();
    while let Some((i, line)) = lines.next() {
        let is_last = lines.peek().is_none();
        match fields(&message(line), i + 1, &mut has_error) {
            Ok(Some(operation)) => {
                if is_last && !whole && !line.ends_with(['"', ']', ')', '}']) {
                    pairs.notes.push(NO_LINE_END.into());
                }
                pairs.take(operation)?;
            }
            Ok(None) => {}
            Err(_) if is_last && !whole => {
                let line = i + 1;
                pairs.cut(format!("line {line}, the last, is cut off; it was left out"));
            }
            Err(Some(what)) => return Err(Place::line(i + 1, what)),
            Err(None) if is_log || has_error || line.trim().is_empty() => {}
            Err(None) => {
                let what = "this line is not an operation: process, type, function and value are \
                            expected, such as `0  :invoke  :write  1`";
                return Err(Place::line(i + 1, what.into()));
            }
        }
    }
    family::calls(pairs)
}

/// Whether a line is an operation, with or without the prefix of a logger.
pub(crate) fn is_operation(line: &str) -> bool {
    split(&message(line)).is_some()
}

fn begins_bare(line: &str) -> bool {
    split(line).is_some_and(|(before, ..)| before.is_empty())
}

/// The message in a log line. With `:logging-json?`, the lines of Jepsen's log are JSON.
fn message(line: &str) -> Cow<'_, str> {
    #[derive(Deserialize)]
    struct Logged<'l> {
        #[serde(borrow)]
        message: Cow<'l, str>,
    }
    match line.starts_with("{\"").then(|| serde_json::from_str::<Logged<'_>>(line)) {
        Some(Ok(logged)) => logged.message,
        _ => line.into(),
    }
}

/// Splits a line into the logger's prefix, the process, the type and the rest. Returns `None` if it
/// is not an operation: the type must follow a process, which is at the start of the line or after
/// the logger's name.
fn split(line: &str) -> Option<(&str, &str, Kind, &str)> {
    let mut before: Option<&str> = None;
    let mut rest = line;
    loop {
        rest = rest.trim_start();
        let word = &rest[..rest.find(char::is_whitespace).unwrap_or(rest.len())];
        if word.is_empty() {
            return None;
        }
        let begin = line.len() - rest.len();
        rest = &rest[word.len()..];
        let kind = word.strip_prefix(':').and_then(|name| KINDS.iter().find(|(k, _)| *k == name));
        if let (Some((_, kind)), Some(process)) = (kind, before) {
            let logger = line[..begin].trim_end().strip_suffix(process)?.trim_end();
            let name = logger.trim_end_matches([':', '-']).trim_end();
            let is_jepsen = name.rsplit(char::is_whitespace).next()?.starts_with("jepsen.");
            return (name.is_empty() || is_jepsen).then_some((logger, process, *kind, rest));
        }
        before = Some(word);
    }
}

/// Parses the operation in a line, or returns `None` for one of the nemesis. The error is `None` if
/// the line contains no operation.
fn fields(
    line: &str,
    number: usize,
    has_error: &mut bool,
) -> Result<Option<Operation>, Option<String>> {
    let Some((_, process, kind, rest)) = split(line) else {
        // A line that looks like an operation with an invalid type is an error, and is not ignored.
        let mut words = line.split_whitespace();
        let is_client = words.next().is_some_and(|word| word.parse::<u64>().is_ok());
        let word = words.next().filter(|word| is_client && word.starts_with(':'));
        return Err(word.map(|word| format!("`{word}` is not :invoke, :ok, :fail or :info")));
    };
    let mut reader = Reader::new(rest);
    let Ok(process) = process.parse() else {
        let is_whole = reader.value().and_then(|_| reader.value()).is_ok();
        *has_error = !is_whole || !reader.rest().trim().is_empty();
        return if process.starts_with(':') { Ok(None) } else { Err(None) };
    };
    let f = reader.value().map_err(|wrong| wrong.what)?;
    let word = word_of(Some(&f))?;
    // Only these two types have a value that matters. Others may have an error in its place.
    let value = match kind {
        Kind::Invoke | Kind::Ok => reader.value().map_err(|wrong| wrong.what)?,
        Kind::Fail | Kind::Info => Edn::Nil,
    };
    *has_error = !reader.rest().trim().is_empty();
    Ok(Some(Operation { line: number, process: Some(process), kind, word, key: None, value }))
}

/// Converts byte offsets to line numbers. Offsets must not decrease.
struct Lines<'t> {
    text: &'t str,
    at: usize,
    line: usize,
}

impl Lines<'_> {
    fn of(&mut self, at: usize) -> usize {
        let between = self.text.get(self.at..at).unwrap_or_default();
        self.line += between.matches('\n').count();
        self.at = self.at.max(at);
        self.line
    }

    fn place(&mut self, wrong: SyntaxError) -> Place {
        let line = self.of(wrong.at);
        let begin = self.text[..wrong.at].rfind('\n').map_or(0, |at| at + 1);
        let column = 1 + self.text[begin..wrong.at].chars().count();
        Place { line, column: Some(column), what: wrong.what }
    }
}
