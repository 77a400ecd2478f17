//! The response to a request, and what it means.

use super::file::{ResponseRule, Word};
use super::paths::{Evaluation, Meaning};
use super::template::{Evaluated, Templates};
use super::texts::Expression;
use crate::system::{Extra, Failure, Promise, Request, Response};
use http::HeaderMap;
use minijinja::value::{Enumerator, Object, ValueKind, merge_maps};
use minijinja::{Value, context};
use serde_json::Map;
use std::sync::Arc;

/// How many characters of a response are shown in errors.
const EXCERPT: usize = 120;

pub(super) const NOT_JSON: &str = "`body` is undefined: the response is not JSON";

/// The fields that show whether a request has failed.
pub(super) const OUTCOME: [&str; 7] =
    ["ok", "status", "code", "exit", "error", "stderr", "headers"];

/// The response to a request, by any transport.
#[derive(Debug, Default)]
pub(super) struct RawResponse {
    /// Its kind in two words, such as `HTTP 200`.
    pub(super) kind: String,
    pub(super) is_success: bool,
    /// Whether it is an error of a transport whose errors have neither text nor body.
    pub(super) is_bare_error: bool,
    pub(super) text: String,
    /// The text as JSON, if it is that.
    pub(super) body: Option<Value>,
    /// What it says about a failure, apart from its text.
    pub(super) error: String,
    /// What only its transport has, for expressions.
    pub(super) fields: Value,
    /// The line of a driver, which may say itself what it means.
    pub(super) line: Option<Map<String, serde_json::Value>>,
}

/// Headers by their names, in any case, and with `_` for `-`.
#[derive(Debug)]
struct Headers(HeaderMap);

impl Object for Headers {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let name = key.as_str()?;
        let value = self.0.get(name).or_else(|| self.0.get(name.replace('_', "-")))?;
        Some(String::from_utf8_lossy(value.as_bytes()).into())
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Values(self.0.keys().map(|name| name.as_str().into()).collect())
    }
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
    pub(super) fn new(kind: String, is_success: bool, text: String) -> Self {
        let body: Option<serde_json::Value> = serde_json::from_str(&text).ok();
        Self { kind, is_success, body: body.map(Value::from_serialize), text, ..Self::default() }
    }

    /// An error that has only a message.
    pub(super) fn error(kind: String, error: String) -> Self {
        Self { kind, error, is_bare_error: true, ..Self::default() }
    }

    pub(super) fn http(status: u16, text: String) -> Self {
        let plain = Self::new(format!("HTTP {status}"), (200..300).contains(&status), text);
        Self { fields: context! { status }, ..plain }
    }

    pub(super) fn driver(line: Map<String, serde_json::Value>) -> Self {
        let why = line.get("why").and_then(|why| why.as_str());
        let has_failed = line.get("is").is_some_and(|it| it == "unknown" || it == "not done");
        Self {
            kind: "a driver's response".into(),
            is_success: !has_failed,
            is_bare_error: has_failed,
            body: Some(Value::from_serialize(&line)),
            error: why.unwrap_or_default().into(),
            line: Some(line),
            ..Self::default()
        }
    }

    pub(super) fn with_headers(self, headers: HeaderMap) -> Self {
        let headers = Value::from_object(Headers(headers));
        Self { fields: context! { headers, ..self.fields }, ..self }
    }

    /// Adds the response to the fields for templates.
    pub(super) fn context(&self, fields: &Value) -> Value {
        let Self { is_success: ok, text, body, error, .. } = self;
        context! { ok, text, body, error, ..merge_maps([fields.clone(), self.fields.clone()]) }
    }

    /// Interprets the response by the entries of the request with this name.
    pub(super) fn interpret(
        &self,
        request: &str,
        answers: &[ResponseRule],
        fields: &Value,
        templates: &Templates,
    ) -> Result<Interpretation, Unusable> {
        if let Some(line) = self.line.as_ref().filter(|_| answers.is_empty()) {
            return self.of_driver(line, fields);
        }
        let context = self.context(fields);
        let is_json = self.body.is_some();
        let mut reader = Reader { raw: self, templates, is_json, evaluations: Vec::new() };
        let result = reader.entry(answers, &context).and_then(|entry| {
            Ok(Interpretation { answer: reader.result(entry, &context)?, promise: entry.promise })
        });
        // What no entry matches means what the driver says.
        let result = match (result, &self.line) {
            (Err(Unusable::Unfit(None)), Some(line)) => self.of_driver(line, fields),
            (result, _) => result,
        };
        let meaning = match &result {
            Ok(interpretation) => Meaning::of(&interpretation.answer),
            Err(Unusable::Failed(Failure::NotDone(_))) => Meaning::Negative,
            Err(Unusable::Unfit(None)) => Meaning::Unmatched,
            Err(_) => Meaning::Unknown,
        };
        templates.paths.record(Some(request), &reader.evaluations, meaning);
        result
    }

    /// Whether it reports a success, and may have content.
    fn has_content(&self) -> bool {
        self.is_success && self.kind != "HTTP 204"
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

    pub(super) fn shown(&self) -> String {
        if self.line.is_some() {
            self.excerpt()
        } else {
            format!("{}: {}", self.kind, self.excerpt())
        }
    }

    /// The beginning of the response, on one line.
    pub(super) fn excerpt(&self) -> String {
        match &self.line {
            _ if !self.error.trim().is_empty() => excerpt(&self.error),
            Some(line) => excerpt(&serde_json::Value::Object(line.clone()).to_string()),
            None => excerpt(&self.text),
        }
    }
}

/// Evaluates `answers` for one response.
struct Reader<'a> {
    raw: &'a RawResponse,
    templates: &'a Templates,
    is_json: bool,
    evaluations: Vec<Evaluation<'a>>,
}

impl<'a> Reader<'a> {
    /// The first entry that matches.
    fn entry(
        &mut self,
        answers: &'a [ResponseRule],
        context: &Value,
    ) -> Result<&'a ResponseRule, Unusable> {
        // Whether the choice depends on a body that may have been cut off.
        let mut is_in_doubt = false;
        for entry in answers {
            let condition =
                entry.when.as_ref().map(|when| self.templates.evaluate_part(&when.0, context));
            // `not body.found` is also true of an error, and is not meant for one.
            let is_for_errors = entry.is == Some(Word::Unknown)
                || condition.as_ref().is_some_and(|(_, it)| it.uses(&OUTCOME));
            if self.raw.is_bare_error && !is_for_errors {
                continue;
            }
            if let Some((value, evaluation)) = condition {
                let uses_body = evaluation.uses(&["body"]);
                let uses_text = evaluation.uses(&["text", "stdout", "stderr"]);
                self.evaluations.push(Evaluation { is_condition: true, ..evaluation });
                let holds = value.map_err(Unusable::of_expression)?.is_true();
                // Some servers use JSON only for errors.
                let is_error = matches!(entry.is, Some(Word::NotDone | Word::Unknown));
                is_in_doubt |= uses_body && !self.is_json && (holds || !is_error);
                if !holds {
                    continue;
                }
                is_in_doubt &= !uses_text;
            }
            if is_in_doubt && self.raw.has_content() && entry.is != Some(Word::Unknown) {
                return Err(Unusable::because(NOT_JSON));
            }
            return Ok(entry);
        }
        Err(Unusable::Unfit(None))
    }

    fn result(&mut self, entry: &'a ResponseRule, context: &Value) -> Result<Response, Unusable> {
        if let Some(value) = &entry.value {
            let value = text_of(&self.evaluate(value, context)?);
            // A missing field may mean an absent key, but it is no part of a value.
            match self.evaluations.last().and_then(Evaluation::needs).filter(|_| value.is_some()) {
                Some(path) => Err(Unusable::because(format!("`{path}` is missing"))),
                None => Ok(Response::Value(value)),
            }
        } else if let Some(listing) = &entry.listing {
            let mut list = self.evaluate(listing, context)?;
            if let (Some(form), ValueKind::Seq | ValueKind::Iterable) = (&entry.item, list.kind()) {
                let reshaped = |item: Value| {
                    let context = context! { item, ..context.clone() };
                    let value = form.value.as_ref().map(|it| self.evaluate(it, &context));
                    let (key, value) = (self.evaluate(&form.key, &context)?, value.transpose()?);
                    Ok(context! { key, value })
                };
                let items = list.try_iter().into_iter().flatten();
                list = items.map(reshaped).collect::<Result<_, Unusable>>()?;
            }
            listing_of(&list, context).map(Response::Listing)
        } else if let Some(data) = &entry.data {
            self.recorded(Templates::data(&data.0, context)).map(Response::Data)
        } else {
            self.raw.word(entry.is.unwrap_or(Word::Unknown))
        }
    }

    fn evaluate(&mut self, text: &'a Expression, context: &Value) -> Result<Value, Unusable> {
        self.recorded(self.templates.evaluate_part(&text.0, context))
    }

    fn recorded<T>(&mut self, (result, evaluation): Evaluated<'a, T>) -> Result<T, Unusable> {
        if !self.is_json && evaluation.uses(&["body"]) {
            return Err(Unusable::because(NOT_JSON));
        }
        self.evaluations.push(evaluation);
        result.map_err(Unusable::of_expression)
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
    // In a running cluster, the prefix of the run comes first.
    let is_of_set = |prefix: &str| prefix.split('/').any(|part| part == "set");
    let needs_values = prefix.as_ref().and_then(Value::as_str).is_some_and(is_of_set);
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
