//! The response to a request, and what it means.

use super::file::{Expression, ResponseRule, Word};
use super::template::Templates;
use crate::system::{Extra, Failure, Promise, Request, Response};
use minijinja::value::ValueKind;
use minijinja::{Value, context};
use serde_json::Map;

/// How many characters of a response are shown in errors.
const EXCERPT: usize = 120;

/// The raw response to a request.
#[derive(Debug)]
pub(super) enum RawResponse {
    /// From an HTTP request.
    Http { status: u16, text: String },
    /// To `send`.
    Line(String),
    /// From a program. `exit` is `None` if a signal ended it.
    Command { exit: Option<i32>, stdout: String, stderr: String },
    /// From a driver.
    Driver(Map<String, serde_json::Value>),
}

/// The meaning of a response.
#[derive(Debug)]
pub(super) struct Interpretation {
    pub(super) answer: Response,
    /// What the system promises for this response, if that differs from its promise for the
    /// operation.
    pub(super) promise: Option<Promise>,
}

/// Why a response has no [`Interpretation`].
#[derive(Debug)]
pub(super) enum Unusable {
    /// It means that the request failed, or that its result is unknown.
    Failed(Failure),
    /// The adapter does not fit it: with the cause, or `None` if no entry of `answers` matches.
    Unfit(Option<String>),
}

impl Unusable {
    fn because(cause: impl Into<String>) -> Self {
        Self::Unfit(Some(cause.into()))
    }

    /// For an expression or a template that cannot be evaluated.
    fn of_expression(failure: Failure) -> Self {
        let (Failure::NotDone(why) | Failure::Unknown(why)) = failure;
        Self::because(why)
    }
}

impl RawResponse {
    /// Adds the response to the fields for templates: `status` or `exit`, `text`, and `body` if it
    /// is JSON.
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
            Self::Line(text) => context! { text, body => json(text), ..asked },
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
            Self::Line(_) => true,
            Self::Command { exit, .. } => *exit == Some(0),
            Self::Driver(line) => !line.contains_key("is"),
        }
    }

    /// Interprets the response by the entries of an adapter.
    pub(super) fn interpret(
        &self,
        answers: &[ResponseRule],
        fields: &Value,
        templates: &Templates,
    ) -> Result<Interpretation, Unusable> {
        if let Self::Driver(line) = self {
            return self.of_driver(line, fields);
        }
        let context = self.context(fields);
        let evaluate = |text: &Expression, context: &Value| {
            templates.evaluate(&text.0, context).map_err(Unusable::of_expression)
        };
        let ask = |text: &Expression| evaluate(text, &context);
        for meaning in answers {
            let holds = meaning.when.as_ref().map(ask);
            if !holds.transpose()?.is_none_or(|value| value.is_true()) {
                continue;
            }
            let answer = if let Some(value) = &meaning.value {
                Response::Value(text_of(&ask(value)?))
            } else if let Some(listing) = &meaning.listing {
                let mut list = ask(listing)?;
                // `body` is none for JSON's `null`, but also for a text that is not JSON.
                if list.is_none() && listing.0.contains("body") && !self.is_json() {
                    list = Value::UNDEFINED;
                }
                if let (Some(form), ValueKind::Seq | ValueKind::Iterable) =
                    (&meaning.item, list.kind())
                {
                    let reshaped = |item: Value| {
                        let context = context! { item, ..context.clone() };
                        let value = form.value.as_ref().map(|it| evaluate(it, &context));
                        let (key, value) = (evaluate(&form.key, &context)?, value.transpose()?);
                        Ok(context! { key, value })
                    };
                    let items = list.try_iter().into_iter().flatten();
                    list = items.map(reshaped).collect::<Result<_, Unusable>>()?;
                }
                Response::Listing(listing_of(&list, fields)?)
            } else if let Some(data) = &meaning.data {
                Response::Data(Templates::data(&data.0, &context).map_err(Unusable::of_expression)?)
            } else {
                self.word(meaning.is.unwrap_or(Word::Unknown))?
            };
            return Ok(Interpretation { answer, promise: meaning.promise });
        }
        Err(Unusable::Unfit(None))
    }

    fn is_json(&self) -> bool {
        let (Self::Http { text, .. } | Self::Line(text) | Self::Command { stdout: text, .. }) =
            self
        else {
            return true;
        };
        serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
    }

    fn of_driver(
        &self,
        line: &Map<String, serde_json::Value>,
        fields: &Value,
    ) -> Result<Interpretation, Unusable> {
        let promise = line.get("promise").map(|word| serde_json::from_value(word.clone()));
        let promise = promise
            .transpose()
            .map_err(|e| Unusable::because(format!("`promise`: {}", excerpt(&e.to_string()))))?;
        let answer = if let Some(value) = line.get("value") {
            match value {
                serde_json::Value::Null => Response::Value(None),
                serde_json::Value::String(text) => Response::Value(Some(text.clone())),
                _ => return Err(Unusable::because("`value` has to be text or null")),
            }
        } else if let Some(listing) = line.get("listing") {
            Response::Listing(listing_of(&Value::from_serialize(listing), fields)?)
        } else if let Some(data) = line.get("data") {
            Response::Data(data.clone())
        } else {
            let word = line.get("is").and_then(|word| serde_json::from_value(word.clone()).ok());
            self.word(word.ok_or_else(|| {
                Unusable::because(
                    "it needs `value`, `listing`, `data`, or `is` with done, refused, not done or \
                     unknown",
                )
            })?)?
        };
        Ok(Interpretation { answer, promise })
    }

    fn word(&self, word: Word) -> Result<Response, Unusable> {
        match word {
            Word::Done => Ok(Response::Done),
            Word::Refused => Ok(Response::Refused),
            Word::NotDone => Err(Unusable::Failed(Failure::NotDone(self.shown()))),
            Word::Unknown => Err(Unusable::Failed(self.unknown())),
        }
    }

    /// The result of a request whose response is unusable.
    pub(super) fn failure(&self, unusable: Unusable) -> Failure {
        match unusable {
            Unusable::Failed(failure) => failure,
            Unusable::Unfit(None) => self.unknown(),
            Unusable::Unfit(Some(cause)) => Failure::Unknown(format!("{cause}: {}", self.shown())),
        }
    }

    pub(super) fn unknown(&self) -> Failure {
        Failure::Unknown(self.shown())
    }

    fn shown(&self) -> String {
        match self {
            Self::Http { .. } | Self::Line(_) | Self::Command { .. } => {
                format!("{}: {}", self.kind(), self.excerpt())
            }
            Self::Driver(_) => self.excerpt(),
        }
    }

    /// The kind of response in two words, such as `HTTP 200`.
    pub(super) fn kind(&self) -> String {
        match self {
            Self::Http { status, .. } => format!("HTTP {status}"),
            Self::Line(_) => "a response".into(),
            Self::Command { exit: Some(exit), .. } => format!("exit {exit}"),
            Self::Command { exit: None, .. } => "ended by a signal".into(),
            Self::Driver(_) => "a driver's response".into(),
        }
    }

    /// The beginning of the response, on one line.
    pub(super) fn excerpt(&self) -> String {
        match self {
            Self::Http { text, .. } | Self::Line(text) => excerpt(text),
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

/// Why a response of this kind cannot be the result of the request, if it cannot.
pub(super) fn mismatch(request: &Request, answer: &Response) -> Option<String> {
    let needed = match request {
        Request::Read { .. }
        | Request::Extra(
            Extra::LocalRead | Extra::ReadAt | Extra::Digest | Extra::Dequeue | Extra::NextId,
            _,
        ) => "value",
        Request::List { .. } | Request::Extra(Extra::LocalList, _) => "listing",
        Request::Extra(Extra::Txn | Extra::Change, _) if *answer == Response::Refused => {
            return None;
        }
        Request::Extra(Extra::Txn | Extra::Change | Extra::Watch, _) => "data",
        _ => "is",
    };
    let given = match answer {
        Response::Value(_) => "value",
        Response::Listing(_) => "listing",
        Response::Data(_) => "data",
        Response::Done | Response::Refused => "is",
    };
    (given != needed).then(|| format!("this request needs `{needed}`, not `{given}`"))
}

/// Converts the listing for the `prefix` in `fields`. `none` is an empty one, as Go writes it.
fn listing_of(list: &Value, fields: &Value) -> Result<Vec<(String, String)>, Unusable> {
    let wrong = |what: &str| {
        Unusable::because(format!(
            "`listing` has to be a list of maps with `key` and `value`, but {what}"
        ))
    };
    match list.kind() {
        ValueKind::None => return Ok(Vec::new()),
        ValueKind::Seq | ValueKind::Iterable => {}
        ValueKind::Undefined => {
            return Err(wrong("is undefined (if that means empty, add `or []`)"));
        }
        kind => return Err(wrong(&format!("is a {kind}"))),
    }
    // The elements of the workload `set` are the values. Other workloads use only the keys.
    let prefix = fields.get_attr("prefix").ok();
    let needs_values =
        prefix.as_ref().and_then(Value::as_str).is_some_and(|it| it.starts_with("set/"));
    let pair = |item: Value| {
        if item.kind() != ValueKind::Map {
            return Err(wrong(&format!("an item is a {}; `item` reshapes it", item.kind())));
        }
        let field = |name| text_of(&item.get_attr(name).ok()?);
        let key = field("key").ok_or_else(|| wrong("an item has no `key`; `item` reshapes it"))?;
        let value = field("value").or_else(|| (!needs_values).then(String::new));
        Ok((key, value.ok_or_else(|| wrong("an item has no `value`, which `set` judges"))?))
    };
    let items = list.try_iter().map_err(|_| wrong("is no list"))?;
    let mut pairs: Vec<_> = items.map(pair).collect::<Result<_, _>>()?;
    pairs.sort();
    Ok(pairs)
}
