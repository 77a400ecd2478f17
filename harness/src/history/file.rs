//! Reads a history file in any known format, also compressed or from standard input, and converts
//! it to calls.

use super::shape::Format;
use super::{Calls, jepsen, lines};
use crate::error::Context;
use crate::input::{self, Input};
use crate::{Error, Result, text};
use flate2::read::MultiGzDecoder;
use raftq_common::keyword::Keyword;
use serde_json::{Map, Value};
use std::io::{self, BufReader, Cursor, ErrorKind, Read};
use std::path::Path;

/// The size limit of a history in bytes, after decompression.
const BYTES_MAX: u64 = 2 << 30;

/// After this number of bytes, a file that does not look like a history is rejected without reading
/// the rest.
const LOOKS_BY: u64 = 4 << 20;

/// The limit of characters in an error.
const WHAT_MAX: usize = 400;

/// The path that means standard input.
const STDIN: &str = "-";

/// Finds the format of a workload by its name. The error is for the user.
pub type Formats = fn(Keyword) -> Result<Format, String>;

/// Reads a history. The path `-` means standard input. Errors contain the file and the line.
pub fn read(path: &Path, formats: Formats) -> Result<Calls> {
    let name = path.display();
    let no_history = |why: &dyn std::fmt::Display| format!("{name} is not a history: {why}");
    let text = text::decode(load(path)?).map_err(|e| Error::new(no_history(&e)))?;
    let form = form(&text);
    if form != Some(Form::Lines) && text.contains(HEADER) {
        return Err(Error::new(no_history(&OTHER_LINES)));
    }
    let found = match form {
        Some(Form::Lines) => lines::read(&text, formats),
        Some(Form::Edn) => jepsen::read_edn(&text),
        Some(Form::Json) => jepsen::read_json(&text),
        Some(Form::Log) => jepsen::read_lines(&text),
        None if text.trim().is_empty() => {
            return Err(Error::new(format!("{name} is empty: the header of a history is missing")));
        }
        None => return Err(Error::new(no_history(&UNKNOWN))),
    };
    found.map_err(|place| {
        let column = place.column.map_or(String::new(), |column| format!("{column}:"));
        let mut what = text::shown(&place.what).into_owned();
        // A value in the error may be as long as the file.
        if let Some((at, _)) = what.char_indices().nth(WHAT_MAX) {
            what.truncate(at);
            what.push_str("...");
        }
        Error::new(format!("{name}:{}:{column} {what}", place.line))
    })
}

/// The format of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// raftq's own format, with one line per event.
    Lines,
    /// Data in EDN.
    Edn,
    /// The same data in JSON.
    Json,
    /// A log in which some lines are operations.
    Log,
}

/// A key that only exists in the header of raftq's own histories.
const HEADER: &str = "\"raftq_history\"";

const OTHER_LINES: &str = "the header has to be the first line, and each event one line; `jq -c . \
                           FILE` writes JSON like that, and `jq -c '.[]' FILE` from a list";

const UNKNOWN: &str = "it does not begin with {\"raftq_history\": 1, ...}, and not like a \
                       history.edn (also as JSON), history.txt or jepsen.log; `raftq run` writes \
                       history.jsonl into its run directory";

fn form(text: &str) -> Option<Form> {
    let begin = text.trim_start();
    let first = begin.lines().next()?;
    if is_jepsen_json(begin) {
        Some(Form::Json)
    } else if is_json(first) && !jepsen::is_operation(first) {
        Some(Form::Lines)
    } else if is_edn(begin) {
        Some(Form::Edn)
    } else {
        text.lines().any(jepsen::is_operation).then_some(Form::Log)
    }
}

/// Parses a register's value from a command line: EDN or a plain word.
pub fn value(text: &str) -> Result<Value> {
    jepsen::value(text).map_err(|why| Error::new(format!("`{text}` is not a value: {why}")))
}

fn is_json(text: &str) -> bool {
    text.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"'))
}

/// Whether a text begins with an operation of Jepsen in JSON, or with an array of them. Unlike an
/// event of raftq it has no `t`, and unlike a line of a log no `message`.
fn is_jepsen_json(text: &str) -> bool {
    let inner = text.strip_prefix('[').map_or(text, str::trim_start);
    if !is_json(inner) {
        return false;
    }
    let objects = serde_json::Deserializer::from_str(inner);
    match objects.into_iter::<Map<String, Value>>().next() {
        Some(Ok(keys)) => {
            let has = |key| keys.contains_key(key);
            has("type") && (has("f") || has("value")) && !has("t") && !has("message")
        }
        // The reader of an array reports the position of the error.
        _ => inner.len() < text.len(),
    }
}

/// Whether a text is EDN data, and not a log whose lines begin with `[2026-01-01 ...`.
fn is_edn(text: &str) -> bool {
    let inner = text.trim_start_matches(|c: char| c.is_whitespace() || "[(,".contains(c));
    match inner.chars().next() {
        None | Some(']' | ')') => inner.len() < text.len(),
        Some(c) => "{#;".contains(c) && !is_json(inner),
    }
}

/// Reads a file and decompresses it.
fn load(path: &Path) -> Result<Vec<u8>> {
    let failed = || format!("cannot read {}", path.display());
    if path == Path::new(STDIN) {
        return unpack(Input::new(io::stdin().lock()), BYTES_MAX).context(failed);
    }
    let file = input::open(path).context(failed)?;
    unpack(file, BYTES_MAX).context(failed)
}

fn unpack(mut file: impl Read, max: u64) -> Result<Vec<u8>> {
    let mut start = Vec::new();
    let read = file.by_ref().take(6).read_to_end(&mut start);
    read.map_err(|e| Error::new(e.to_string()))?;
    let (is_packed, program) = (start.starts_with(&[0x1f, 0x8b]), packed_by(&start));
    let file = Cursor::new(start).chain(file);
    if let Some(program) = program {
        return Err(Error::new(format!("it is compressed with {program}; unpack it first")));
    }
    if !is_packed {
        return whole(file, max);
    }
    let unpacked = Input::new(MultiGzDecoder::new(BufReader::new(file)));
    whole(unpacked, max).context(|| "it is compressed with gzip".into())
}

fn whole(mut file: impl Read, max: u64) -> Result<Vec<u8>> {
    let failed = |e: io::Error| match e.kind() {
        ErrorKind::UnexpectedEof => Error::new("its end is missing"),
        _ => Error::new(e.to_string()),
    };
    let mut bytes = Vec::new();
    file.by_ref().take(LOOKS_BY).read_to_end(&mut bytes).map_err(failed)?;
    let goes_on = bytes.len() as u64 == LOOKS_BY;
    if goes_on && !text::may_be_text(&bytes) {
        text::decode(bytes)?;
        return Err(Error::new("it is not text"));
    }
    if goes_on && form(&text::beginning(&bytes)).is_none() {
        return Err(Error::new(format!("it is not a history: {UNKNOWN}")));
    }
    let left = (max + 1).saturating_sub(bytes.len() as u64);
    file.take(left).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > max {
        return Err(Error::new(format!("it is larger than {} MiB", max >> 20)));
    }
    Ok(bytes)
}

/// The program that can unpack a file with this beginning. `None` if the file is not packed in such
/// a format.
fn packed_by(bytes: &[u8]) -> Option<&'static str> {
    let known: [(&[u8], &str); 4] = [
        (b"\xfd7zXZ\0", "xz"),
        (b"\x28\xb5\x2f\xfd", "zstd"),
        (b"BZh", "bzip2"),
        (b"PK\x03\x04", "zip"),
    ];
    known.iter().find(|(begin, _)| bytes.starts_with(begin)).map(|(_, program)| *program)
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Compression, write::GzEncoder};
    use std::io::Write;

    fn packed(bytes: &[u8]) -> Vec<u8> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::best());
        packed.write_all(bytes).expect("memory");
        packed.finish().expect("memory")
    }

    #[test]
    fn what_is_packed_has_a_limit() {
        let text = "{\"raftq_history\":1}\n".repeat(1000);
        let (packed, length) = (packed(text.as_bytes()), text.len() as u64);
        assert_eq!(unpack(&packed[..], length), Ok(text.into_bytes()));
        let error = unpack(&packed[..], length - 1).expect_err("one byte too many").to_string();
        assert!(error.contains("it is larger than"), "{error}");
        let half = &packed[..packed.len() / 2];
        let error = unpack(half, length).expect_err("half a file").to_string();
        assert_eq!(error, "it is compressed with gzip: its end is missing");
    }

    #[test]
    fn a_file_that_is_no_history_is_not_read_to_its_end() {
        let bomb = packed(&vec![0; 64 << 20]);
        let error = unpack(&bomb[..], BYTES_MAX).expect_err("nothing but zeros").to_string();
        assert!(error.contains("from byte 0 on"), "{error}");
        let error = unpack(Yes(0), BYTES_MAX).map(drop).expect_err("not a history").to_string();
        assert!(error.starts_with("it is not a history"), "{error}");
    }

    /// Reads like the output of the program `yes`, starting at this byte.
    struct Yes(usize);

    impl Read for Yes {
        fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
            let text = b"y\n".iter().cycle().skip(self.0 % 2);
            to.iter_mut().zip(text).for_each(|(to, byte)| *to = *byte);
            self.0 += to.len();
            Ok(to.len())
        }
    }
}
