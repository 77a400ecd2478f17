//! Common mistakes in YAML files, and what to write instead.
//!
//! A YAML parser reports where it failed, in its own terms. The mistake is usually in that line or
//! next to it, and is one of a few: a tab, an address in brackets, a value that begins with a
//! special character of YAML, or a character that only looks like a space or a quote.

use raftq_common::text::shown;

/// Finds a common mistake near the byte offset at which a parser failed.
#[must_use]
pub(crate) fn near(text: &str, offset: usize) -> Option<Typo> {
    let slip = lines_from(text, offset).find_map(|(start, line)| {
        let found = tab(line).or_else(|| address(line)).or_else(|| look_alike(line));
        let found = found.or_else(|| fence(line)).or_else(|| sign(line)).or_else(|| colon(line));
        found.map(|slip| slip.moved(start))
    });
    // Without a real space after its colon, a key is parsed together with the next line, so the
    // error is reported one line too late.
    slip.or_else(|| {
        let (start, line) = line_before(text, offset)?;
        look_alike(line).map(|slip| slip.moved(start))
    })
}

/// A common mistake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Typo {
    /// The byte offset of its start in the text.
    pub(crate) from: usize,
    /// The byte offset after its end.
    pub(crate) to: usize,
    /// What is wrong.
    pub(crate) wrong: String,
    /// What to write.
    pub(crate) help: String,
}

impl Typo {
    /// Converts offsets within a line to offsets in the text. The line starts at `by`.
    fn moved(self, by: usize) -> Self {
        Self { from: self.from + by, to: self.to + by, ..self }
    }
}

/// The start of the line that contains an offset.
fn line_start(text: &str, offset: usize) -> usize {
    let before = &text.as_bytes()[..offset.min(text.len())];
    before.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1)
}

/// The last non-empty line before the line of an offset, with its start.
fn line_before(text: &str, offset: usize) -> Option<(usize, &str)> {
    let line = text[..line_start(text, offset)].trim_end();
    let start = line_start(line, line.len());
    (!line.is_empty()).then(|| (start, &line[start..]))
}

/// The line of an offset and the next one, each with its start. Empty lines and comments are
/// skipped.
fn lines_from(text: &str, offset: usize) -> impl Iterator<Item = (usize, &str)> {
    let mut start = line_start(text, offset);
    let lines = text[start..].split_inclusive('\n').map(move |line| {
        let at = start;
        start += line.len();
        (at, line.trim_end())
    });
    let is_text = |line: &str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    lines.filter(move |(_, line)| is_text(line)).take(2)
}

fn tab(line: &str) -> Option<Typo> {
    let indent = line.len() - line.trim_start_matches([' ', '\t', '-']).len();
    let from = line[..indent].find('\t')?;
    Some(Typo {
        from,
        to: from + 1,
        wrong: "this line is indented with a tab".to_owned(),
        help: "indent with spaces".to_owned(),
    })
}

/// YAML reads `[::1]:2380` without quotes as a list.
fn address(line: &str) -> Option<Typo> {
    let close = line.find("]:")?;
    let from = line[..close].rfind('[')?;
    let inside = &line[from + 1..close];
    let is_ip = inside.contains(':')
        && inside.chars().all(|c| c.is_ascii_hexdigit() || matches!(c, ':' | '.'));
    let port = line[close + 2..].chars().take_while(char::is_ascii_digit).count();
    let to = close + 2 + port;
    (is_ip && port > 0 && !line[..from].ends_with(['"', '\''])).then(|| Typo {
        from,
        to,
        wrong: "an address in brackets needs quotes".to_owned(),
        help: format!("write \"{}\"", &line[from..to]),
    })
}

/// Finds a character that editors and web pages insert instead of a plain one.
#[must_use]
pub(crate) fn look_alike(line: &str) -> Option<Typo> {
    let (from, found) = line.char_indices().find(|(_, c)| replaced(*c).is_some())?;
    let meant = replaced(found)?;
    Some(Typo {
        from,
        to: from + found.len_utf8(),
        wrong: format!(
            "the character U+{:04X} looks like {meant}, but is another one",
            found as u32
        ),
        help: format!("write {meant} instead"),
    })
}

fn replaced(c: char) -> Option<&'static str> {
    match c {
        '\u{a0}' | '\u{2000}'..='\u{200b}' | '\u{202f}' | '\u{3000}' | '\u{feff}' => {
            Some("a space")
        }
        '\u{201c}'..='\u{201f}' => Some("a plain quote"),
        '\u{2018}'..='\u{201b}' => Some("an apostrophe"),
        '\u{ff1a}' => Some("a colon"),
        _ => None,
    }
}

fn fence(line: &str) -> Option<Typo> {
    line.starts_with("```").then(|| Typo {
        from: 0,
        to: line.len(),
        wrong: "this line marks code in Markdown".to_owned(),
        help: "remove the lines that begin with ```".to_owned(),
    })
}

/// Finds a value that begins with a special character of YAML.
fn sign(line: &str) -> Option<Typo> {
    let from = line.find(": ")? + 2;
    let from = from + line[from..].len() - line[from..].trim_start_matches([' ', '{', '[']).len();
    let from = line[from..].find(": ").map_or(from, |inner| from + inner + 2);
    let value = line[from..].split([',', '}', ']', '#']).next()?.trim_end();
    // Alone, or followed by `-` or `+`, `>` and `|` begin a text of several lines.
    let begins = value.len() > 1
        && value.starts_with(['>', '|', '%', '@', '`'])
        && !value.ends_with(['-', '+']);
    begins.then(|| Typo {
        from,
        to: from + value.len(),
        wrong: format!("`{}` needs quotes", shown(value)),
        help: format!("write \"{value}\""),
    })
}

/// Finds a second key in one line, as in `name: cut: the leader`.
fn colon(line: &str) -> Option<Typo> {
    let from = line.find(": ")? + 2;
    let value = &line[from..];
    let is_plain = !value.trim_start().starts_with(['{', '[', '"', '\'', '#'])
        && !line[..from].contains(['{', '[', '"', '\'', '#']);
    (is_plain && value.contains(": ")).then(|| Typo {
        from,
        to: line.len(),
        wrong: "a text with a colon and a space in it needs quotes".to_owned(),
        help: format!("write \"{}\"", value.trim()),
    })
}
