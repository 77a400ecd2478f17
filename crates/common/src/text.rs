//! Text files as people save them: UTF-8 with or without a byte-order mark, or UTF-16.
//!
//! Every file that a user writes is decoded here, so that the encoding an editor chose never
//! changes the meaning of a file. Other encodings cannot be detected from the bytes and are errors
//! with a position.

use crate::{Error, Result};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// First bytes of file formats that users mistake for plain text, with the error for each.
const NO_TEXT: [(&[u8], &str); 3] = [
    (b"\x1f\x8b", "it is compressed with gzip; unpack it first"),
    (b"PK\x03\x04", "it is a zip archive or an office document; save it as plain text"),
    (b"{\\rtf", "it is rich text; save it as plain text"),
];

/// Decodes a file and removes its byte-order mark. The error contains the line of the first invalid
/// byte.
pub fn decode(bytes: Vec<u8>) -> Result<String> {
    if let Some((_, what)) = NO_TEXT.iter().find(|(begin, _)| bytes.starts_with(begin)) {
        return Err(Error::new(*what));
    }
    let (encoding, mark) = encoding_of(&bytes);
    if encoding != UTF_8 {
        let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark..]);
        return text.map(Cow::into_owned).map(with_lines).ok_or_else(|| {
            Error::new(format!("this is not valid {}; save the file as UTF-8", encoding.name()))
        });
    }
    let mut text = String::from_utf8(bytes).map_err(|e| {
        let (at, bytes) = (e.utf8_error().valid_up_to(), e.as_bytes());
        let line = bytes[..at].split(|byte| *byte == b'\n').count();
        not_utf8(line, bytes[at])
    })?;
    text.drain(..mark);
    Ok(with_lines(text))
}

/// The error for a file with this invalid byte.
#[must_use]
pub fn not_utf8(line: usize, byte: u8) -> Error {
    Error::new(format!("line {line}: the byte 0x{byte:02x} is not UTF-8; save the file as UTF-8"))
}

/// Converts line ends that are a lone carriage return, as in old Mac files, to `\n`.
fn with_lines(text: String) -> String {
    if text.contains('\r') && !text.contains('\n') { text.replace('\r', "\n") } else { text }
}

/// Whether these bytes can be the beginning of a text file. The last character may be cut off.
#[must_use]
pub fn may_be_text(bytes: &[u8]) -> bool {
    let is_cut = |e: std::str::Utf8Error| e.error_len().is_none();
    encoding_of(bytes).0 != UTF_8 || std::str::from_utf8(bytes).map_or_else(is_cut, |_| true)
}

/// Decodes the first part of a file. Invalid or cut-off characters are replaced.
#[must_use]
pub fn beginning(bytes: &[u8]) -> Cow<'_, str> {
    let (encoding, mark) = encoding_of(bytes);
    encoding.decode_without_bom_handling(&bytes[mark..]).0
}

/// The encoding, and the length of the byte-order mark. Without a mark, a zero byte next to the
/// first character means UTF-16, because no text contains zero bytes.
fn encoding_of(bytes: &[u8]) -> (&'static Encoding, usize) {
    Encoding::for_bom(bytes).unwrap_or(match bytes {
        [0, second, ..] if *second != 0 => (UTF_16BE, 0),
        [first, 0, ..] if *first != 0 => (UTF_16LE, 0),
        _ => (UTF_8, 0),
    })
}

/// Makes text safe for one line on a terminal. Control characters, and characters that change the
/// text direction or have no width, are escaped as in `\u{1b}`. Use this for everything that comes
/// from a file or a node.
#[must_use]
pub fn shown(raw: &str) -> Cow<'_, str> {
    if !raw.chars().any(is_hidden) {
        return raw.into();
    }
    let mut text = String::with_capacity(raw.len() + 16);
    for c in raw.chars() {
        match c {
            '\n' => text.push_str("\\n"),
            '\t' => text.push_str("\\t"),
            '\r' => text.push_str("\\r"),
            c if is_hidden(c) => text.extend(c.escape_unicode()),
            c => text.push(c),
        }
    }
    text.into()
}

/// Makes text of several lines safe for a terminal. Control characters are escaped, except line
/// ends, tabs and, with `colours`, the colour codes that raftq itself writes.
#[must_use]
pub fn on_terminal(text: &str, colours: bool) -> Cow<'_, str> {
    // The last two (zero-width joiner and non-joiner) only affect how letters and emoji join.
    let acts = |c: char| is_hidden(c) && !matches!(c, '\n' | '\t' | '\u{200c}' | '\u{200d}');
    if !text.chars().any(acts) {
        return text.into();
    }
    let (mut safe, mut rest) = (String::with_capacity(text.len() + 16), text);
    while let Some(at) = rest.find(acts) {
        let (before, from) = rest.split_at(at);
        let colour = if colours { colour(from) } else { 0 };
        let one = from.chars().next().map_or(0, char::len_utf8);
        safe.push_str(before);
        if colour > 0 {
            safe.push_str(&from[..colour]);
        } else {
            safe.push_str(&shown(&from[..one]));
        }
        rest = &from[colour.max(one)..];
    }
    safe.push_str(rest);
    safe.into()
}

/// The length of a colour code such as `ESC [ 1 m` at the start of a text, or 0 if there is none.
fn colour(text: &str) -> usize {
    let codes = text.strip_prefix("\u{1b}[").unwrap_or_default();
    let end = codes.find(|c: char| !c.is_ascii_digit() && c != ';').unwrap_or_default();
    if codes[end..].starts_with('m') { 2 + end + 1 } else { 0 }
}

/// Makes a JSON document safe for a terminal: control characters are escaped, which does not change
/// the document's meaning.
#[must_use]
pub fn json_on_terminal(json: &str) -> Cow<'_, str> {
    let acts = |c: char| is_hidden(c) && c != '\n';
    if !json.chars().any(acts) {
        return json.into();
    }
    let escaped = |c: char| if acts(c) { format!("\\u{:04x}", u32::from(c)) } else { c.into() };
    json.chars().map(escaped).collect::<String>().into()
}

/// Whether a character is invisible and changes how a terminal shows other text.
#[must_use]
pub fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(u32::from(c),
            0x061c | 0x200b..=0x200f | 0x2028..=0x202e | 0x2060..=0x2069 | 0xfeff)
}

/// Names a few of these paths, if there are any. A directory stands for its contents.
#[must_use]
pub fn quoted_paths(paths: &BTreeSet<PathBuf>) -> Option<String> {
    const NAMED_MAX: usize = 5;
    let is_top = |path: &&PathBuf| path.parent().is_none_or(|above| !paths.contains(above));
    let tops: Vec<&PathBuf> = paths.iter().filter(is_top).collect();
    let named: Vec<String> = tops.iter().take(NAMED_MAX).map(|path| quoted_path(path)).collect();
    match tops.len() {
        0 => None,
        count if count <= NAMED_MAX => Some(named.join(", ")),
        count => Some(format!("{} and {} more", named.join(", "), count - NAMED_MAX)),
    }
}

/// A text without the sequences that choose colours on a terminal.
#[must_use]
pub fn without_colors(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |all, part| {
        match part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').strip_prefix('m') {
            Some(rest) => all + rest,
            None => all + "\x1b[" + part,
        }
    })
}

/// A number with its noun, as in `1 run` and `2 runs`.
#[must_use]
pub fn counted(count: impl std::fmt::Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// The beginning of a text, of about this many characters. It ends with a whole word.
#[must_use]
pub fn abridged(text: &str, most: usize) -> Cow<'_, str> {
    let Some((end, _)) = text.char_indices().nth(most) else { return text.into() };
    let end = text[..end].rfind(' ').filter(|space| space * 2 > end).unwrap_or(end);
    format!("{} ...", text[..end].trim_end_matches([',', ';', ':'])).into()
}

/// The first items of a list, and how many follow.
#[must_use]
pub fn first_of<S: AsRef<str>>(all: &[S], most: usize, separator: &str) -> String {
    let first = Vec::from_iter(all.iter().take(most).map(AsRef::as_ref)).join(separator);
    match all.len().saturating_sub(most) {
        0 => first,
        more => format!("{first}{separator}and {more} more"),
    }
}

/// A path in a sentence.
#[must_use]
pub fn quoted_path(path: &Path) -> String {
    format!("`{}`", shown(&path.to_string_lossy()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_would_act_on_a_terminal_is_shown() {
        assert_eq!(shown("read k: 1"), "read k: 1");
        assert_eq!(shown("a\u{1b}[2J\u{7}\r\nb\u{202e}"), "a\\u{1b}[2J\\u{7}\\r\\nb\\u{202e}");
    }

    #[test]
    fn only_colours_are_removed() {
        assert_eq!(without_colors("\x1b[1;31mE\x1b[m x\x1b[2J"), "E x\x1b[2J");
    }

    #[test]
    fn long_texts_and_lists_show_that_they_go_on() {
        assert_eq!(abridged("één, twee drie", 7), "één ...");
        assert_eq!([abridged("abcdef", 6), abridged("abcdef", 3)], ["abcdef", "abc ..."]);
        assert_eq!(first_of(&["a", "b", "c"], 2, "; "), "a; b; and 1 more");
        assert_eq!(first_of(&["a", "b"], 2, ", "), "a, b");
        assert_eq!([0, 1, 2].map(|count| counted(count, "run")), ["0 runs", "1 run", "2 runs"]);
    }

    #[test]
    fn only_own_colours_reach_a_terminal() {
        let text = "a\t\u{1b}[1m\u{1b}[32mb\u{1b}[0m\n\u{1b}[2J\u{1b}]0;c\u{7}\u{9b}2J\r";
        let rest = "\\u{1b}[2J\\u{1b}]0;c\\u{7}\\u{9b}2J\\r";
        assert_eq!(on_terminal(text, true), format!("a\t\u{1b}[1m\u{1b}[32mb\u{1b}[0m\n{rest}"));
        let plain = format!("a\t\\u{{1b}}[1m\\u{{1b}}[32mb\\u{{1b}}[0m\n{rest}");
        assert_eq!(on_terminal(text, false), plain);
        assert_eq!(on_terminal("\u{1b}[", true), "\\u{1b}[");
    }

    #[test]
    fn a_document_means_the_same_on_a_terminal() {
        let value = serde_json::json!({ "a": "\u{1b}[2J\u{9b}\u{7f}\u{202e}\u{e9}" });
        let text = serde_json::to_string_pretty(&value).expect("JSON");
        let safe = json_on_terminal(&text);
        assert!(!safe.chars().any(|c| is_hidden(c) && c != '\n'), "{safe:?}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&safe).ok(), Some(value));
    }

    const TEXT: &str = "name: é\nrules: []\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn the_same_text_in_every_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        let saved = [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16(TEXT, u16::to_le_bytes),
            utf16(TEXT, u16::to_be_bytes),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(decode(bytes).as_deref(), Ok(TEXT));
        }
        assert_eq!(decode(Vec::new()).as_deref(), Ok(""));
        assert_eq!(decode(TEXT.replace('\n', "\r").into_bytes()).as_deref(), Ok(TEXT));
    }

    #[test]
    fn what_is_no_text_is_an_error_with_its_line() {
        let error = decode(b"a: 1\nb: caf\xe9\n".to_vec()).expect_err("Latin-1").to_string();
        assert_eq!(error, "line 2: the byte 0xe9 is not UTF-8; save the file as UTF-8");
        let lone = [0xff, 0xfe, 0x00, 0xd8, 0x41, 0x00].to_vec();
        let error = decode(lone).expect_err("half a surrogate pair").to_string();
        assert_eq!(error, "this is not valid UTF-16LE; save the file as UTF-8");
    }
}
