//! Checks keys, words and numbers, and suggests what was meant.
//!
//! These checks know no positions. `reader.rs` and `schema.rs` report their errors at a node, and a
//! protocol description reports them at a path of keys, since it may also arrive as JSON.

use super::diagnostic::{Diagnostic, Span, nearest, quote};
use std::fmt;

/// Why a key or a value is invalid, and what to write instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidValue {
    /// What is wrong.
    pub why: String,
    /// What to write instead.
    pub help: String,
}

impl InvalidValue {
    /// An error with its hint.
    pub fn new(why: impl Into<String>, help: impl Into<String>) -> Self {
        Self { why: why.into(), help: help.into() }
    }

    /// The error at a position.
    #[must_use]
    pub fn at(self, span: Span) -> Diagnostic {
        Diagnostic::error(self.why).at(span).help(self.help)
    }
}

impl fmt::Display for InvalidValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.why, self.help)
    }
}

/// How closely a text has to match a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spelling {
    /// Letter by letter, as in adapters and protocol descriptions.
    Exact,
    /// By [`is_word`], as in rules and scenarios.
    Relaxed,
}

/// Whether a text is this word of the grammar, which is in lower case. Case is ignored, and `_`,
/// `-` and a space are the same.
#[must_use]
pub fn is_word(text: &str, word: &str) -> bool {
    let plain = |byte: u8| match byte {
        b'-' | b' ' => b'_',
        other => other.to_ascii_lowercase(),
    };
    text.len() == word.len() && text.bytes().map(plain).eq(word.bytes().map(plain))
}

/// The meaning of a text that has to be one of these words.
pub(crate) fn word<'w, T>(
    text: &str,
    all: impl IntoIterator<Item = (&'w str, T)>,
    spelling: Spelling,
) -> Result<T, InvalidValue> {
    let mut words = Vec::new();
    for (word, meaning) in all {
        if word == text || (spelling == Spelling::Relaxed && is_word(text, word)) {
            return Ok(meaning);
        }
        words.push(word);
    }
    let help = match spelling {
        Spelling::Exact => hint(text, &words),
        Spelling::Relaxed => did_you_mean(text, words.iter().copied())
            .unwrap_or_else(|| format!("write {}", words.join(" or "))),
    };
    Err(InvalidValue::new(format!("{} is not valid here", quote(text)), help))
}

/// Checks that a key is exactly one of the known ones.
pub(crate) fn key(text: &str, known: &[&str]) -> Result<(), InvalidValue> {
    if known.contains(&text) {
        return Ok(());
    }
    Err(InvalidValue::new(format!("unknown key {}", quote(text)), hint(text, known)))
}

/// Suggests the known word that was probably meant, if there is one.
pub fn did_you_mean<'w>(text: &str, known: impl IntoIterator<Item = &'w str>) -> Option<String> {
    nearest(text, known).map(|near| format!("did you mean {}?", quote(near)))
}

/// Suggests the known word that was probably meant, or else lists all of them.
#[must_use]
pub fn hint(text: &str, known: &[&str]) -> String {
    did_you_mean(text, known.iter().copied())
        .unwrap_or_else(|| format!("there are {}", known.join(", ")))
}

/// Reads digits, which `_` may separate.
pub(super) fn whole(text: &str, least: u64, most: u64) -> Result<u64, InvalidValue> {
    let text = &text.trim().replace('_', "");
    let range = || {
        if most == u64::MAX {
            format!("write a whole number, {least} or more")
        } else {
            format!("write a whole number from {least} to {most}")
        }
    };
    let digits = text.strip_prefix('-').unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(InvalidValue { why: "this is not a whole number".to_owned(), help: range() });
    }
    match text.parse() {
        Ok(number) if (least..=most).contains(&number) => Ok(number),
        _ => Err(InvalidValue { why: "this number is out of range".to_owned(), help: range() }),
    }
}

/// A comma may separate decimals or thousands, so it is refused.
pub(crate) fn decimal_comma() -> InvalidValue {
    InvalidValue::new(
        "this number has a comma",
        "write decimals with a point, such as 20.5ms, and thousands without a separator",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_relaxed_spelling_ignores_case_and_separators() {
        let read = |text, spelling| word(text, [("pre_vote", 1), ("heartbeat", 2)], spelling);
        assert_eq!(read("Pre-Vote", Spelling::Relaxed), Ok(1));
        assert_eq!(read("heartbeat", Spelling::Exact), Ok(2));
        let help = |text, spelling| read(text, spelling).expect_err("no such word").help;
        assert_eq!(help("Pre-Vote", Spelling::Exact), "did you mean `pre_vote`?");
        assert_eq!(help("x", Spelling::Exact), "there are pre_vote, heartbeat");
        assert_eq!(help("x", Spelling::Relaxed), "write pre_vote or heartbeat");
    }
}
