//! The answer to a call, and what it means.

use super::file::{Expression, Meaning, Word};
use super::template::Templates;
use crate::system::{Answer, Failure, Promise};
use minijinja::{Value, context};
use serde_json::Map;

/// How many characters of an answer are shown in errors.
const EXCERPT: usize = 120;

/// The raw answer to a call.
#[derive(Debug)]
pub(super) enum Answered {
    /// From an HTTP call.
    Http { status: u16, text: String },
    /// From a program. `exit` is `None` if a signal ended it.
    Command { exit: Option<i32>, stdout: String, stderr: String },
    /// From a driver.
    Driver(Map<String, serde_json::Value>),
}

/// The meaning of an answer.
#[derive(Debug)]
pub(super) struct Worth {
    pub(super) answer: Answer,
    /// What the system promises for this answer, if that differs from its promise for the
    /// operation.
    pub(super) promise: Option<Promise>,
}

/// Why there is no answer.
#[derive(Debug)]
pub(super) enum Silent {
    /// Nothing of the request was sent.
    NotSent(String),
    /// Some of the request may have been sent.
    Unknown(String),
}

impl From<Silent> for Failure {
    fn from(silent: Silent) -> Self {
        match silent {
            Silent::NotSent(why) => Self::NotDone(why),
            Silent::Unknown(why) => Self::Unknown(why),
        }
    }
}

impl Answered {
    /// Adds the answer to the fields for templates: `status` or `exit`, `text`, and `body` if it is
    /// JSON.
    pub(super) fn context(&self, fields: &Value) -> Value {
        let json = |text: &str| {
            let body: Option<serde_json::Value> = serde_json::from_str(text).ok();
            body.map(Value::from_serialize)
        };
        let asked = fields.clone();
        match self {
            Self::Http { status, text } => {
                context! { status, text, body => json(text), ..asked }
            }
            Self::Command { exit, stdout, stderr } => {
                context! { exit, stdout, stderr, text => stdout, body => json(stdout), ..asked }
            }
            Self::Driver(line) => context! { body => Value::from_serialize(line), ..asked },
        }
    }

    /// Whether this is a valid answer to a query of a node's state.
    pub(super) fn is_status(&self) -> bool {
        match self {
            Self::Http { status, .. } => (200..300).contains(status),
            Self::Command { exit, .. } => *exit == Some(0),
            Self::Driver(line) => !line.contains_key("is"),
        }
    }

    /// Interprets the answer by the entries of an adapter. Returns `None` if no entry matches.
    pub(super) fn worth(
        &self,
        answers: &[Meaning],
        fields: &Value,
        templates: &Templates,
    ) -> Result<Option<Worth>, Failure> {
        if let Self::Driver(line) = self {
            return self.of_driver(line).map(Some);
        }
        let context = self.context(fields);
        let ask = |text: &Expression| templates.evaluate(&text.0, &context);
        for meaning in answers {
            let holds = meaning.when.as_ref().map(ask);
            if !holds.transpose()?.is_none_or(|value| value.is_true()) {
                continue;
            }
            let answer = if let Some(value) = &meaning.value {
                Answer::Value(text_of(&ask(value)?))
            } else if let Some(listing) = &meaning.listing {
                Answer::Listing(listing_of(&ask(listing)?).ok_or_else(|| self.unknown())?)
            } else if let Some(data) = &meaning.data {
                Answer::Data(Templates::data(&data.0, &context)?)
            } else {
                self.word(meaning.is.unwrap_or(Word::Unknown))?
            };
            return Ok(Some(Worth { answer, promise: meaning.promise }));
        }
        Ok(None)
    }

    fn of_driver(&self, line: &Map<String, serde_json::Value>) -> Result<Worth, Failure> {
        let promise = line.get("promise").map(|word| serde_json::from_value(word.clone()));
        let promise = promise.transpose().map_err(|_| self.unknown())?;
        let answer = if let Some(value) = line.get("value") {
            match value {
                serde_json::Value::Null => Answer::Value(None),
                serde_json::Value::String(text) => Answer::Value(Some(text.clone())),
                _ => return Err(self.unknown()),
            }
        } else if let Some(listing) = line.get("listing") {
            let listing = listing_of(&Value::from_serialize(listing));
            Answer::Listing(listing.ok_or_else(|| self.unknown())?)
        } else if let Some(data) = line.get("data") {
            Answer::Data(data.clone())
        } else {
            let word = line.get("is").and_then(|word| serde_json::from_value(word.clone()).ok());
            self.word(word.unwrap_or(Word::Unknown))?
        };
        Ok(Worth { answer, promise })
    }

    fn word(&self, word: Word) -> Result<Answer, Failure> {
        match word {
            Word::Done => Ok(Answer::Done),
            Word::Refused => Ok(Answer::Refused),
            Word::NotDone => Err(Failure::NotDone(self.shown())),
            Word::Unknown => Err(self.unknown()),
        }
    }

    pub(super) fn unknown(&self) -> Failure {
        Failure::Unknown(self.shown())
    }

    fn shown(&self) -> String {
        match self {
            Self::Http { .. } | Self::Command { .. } => {
                format!("{}: {}", self.kind(), self.excerpt())
            }
            Self::Driver(_) => self.excerpt(),
        }
    }

    /// The kind of answer in two words, such as `HTTP 200`.
    pub(super) fn kind(&self) -> String {
        match self {
            Self::Http { status, .. } => format!("HTTP {status}"),
            Self::Command { exit: Some(exit), .. } => format!("exit {exit}"),
            Self::Command { exit: None, .. } => "ended by a signal".into(),
            Self::Driver(_) => "a driver's answer".into(),
        }
    }

    /// The beginning of the answer, on one line.
    pub(super) fn excerpt(&self) -> String {
        match self {
            Self::Http { text, .. } => excerpt(text),
            Self::Command { stdout, stderr, .. } if stderr.trim().is_empty() => excerpt(stdout),
            Self::Command { stderr, .. } => excerpt(stderr),
            Self::Driver(line) => match line.get("why").and_then(|why| why.as_str()) {
                Some(why) => excerpt(why),
                None => excerpt(&serde_json::Value::Object(line.clone()).to_string()),
            },
        }
    }
}

/// The beginning of a text from a node or a program, on one line and without control characters.
pub(super) fn excerpt(text: &str) -> String {
    let mut shown = String::new();
    for word in text.split_whitespace() {
        if !shown.is_empty() {
            shown.push(' ');
        }
        for character in word.chars() {
            match character {
                c if c.is_control() => shown.extend(c.escape_default()),
                c => shown.push(c),
            }
        }
        if shown.len() > EXCERPT {
            break;
        }
    }
    shown.chars().take(EXCERPT).collect()
}

/// Converts a value to text. Numbers are written as digits, and a missing value is `None`.
pub(super) fn text_of(value: &Value) -> Option<String> {
    match value.as_str() {
        Some(text) => Some(text.to_owned()),
        None if value.is_none() || value.is_undefined() => None,
        None => Some(value.to_string()),
    }
}

fn listing_of(value: &Value) -> Option<Vec<(String, String)>> {
    if value.is_none() || value.is_undefined() {
        return Some(Vec::new());
    }
    let pair = |item: Value| {
        let field = |name| text_of(&item.get_attr(name).ok()?);
        Some((field("key")?, field("value").unwrap_or_default()))
    };
    let mut pairs: Vec<_> = value.try_iter().ok()?.map(pair).collect::<Option<_>>()?;
    pairs.sort();
    Some(pairs)
}
