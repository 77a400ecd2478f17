//! Which paths of an adapter were found: the fields of its expressions, and its requests.
//!
//! Servers leave out fields that are false or empty, and errors are rare. So one response without a
//! field proves nothing. A field that *no* response had is reported if
//!
//! - a result was made of it, without an alternative such as `or []`,
//! - it was missing several times, and its request or expression never had a result,
//! - a response to a client without it matched no entry of `answers`, or
//! - a response had a field with nearly its name, which the adapter does not use.

use super::Adapter;
use super::lookups::Lookup;
use crate::system::{Failure, Response};
use crate::text::shown;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A request without any success is reported after so many attempts. Faults explain fewer.
const ATTEMPTS: u64 = 10;

/// The same for responses without a field that the server may leave out.
const MISSES: u64 = 3;

/// A field that no response had, or a request that never succeeded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotFound {
    /// The field or the request.
    pub path: String,
    /// What was seen instead, as a sentence.
    pub cause: String,
    /// Whether a result needs this field, so that the adapter is wrong if the cluster has data.
    pub is_needed: bool,
    /// The violations that it may cause in a correct system.
    pub explains: Explains,
}

/// The violations that a mistake in an adapter may cause.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Explains {
    /// Those of histories and replicas.
    pub data: bool,
    /// Nodes that seem not to recover, or that exit.
    pub nodes: bool,
}

/// The evaluation of one expression.
#[derive(Debug)]
pub(super) struct Evaluation<'e> {
    pub(super) expression: &'e str,
    pub(super) lookups: Vec<Lookup>,
    /// Whether it is the `when` of an entry.
    pub(super) is_condition: bool,
}

/// What came of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    /// Done, or a value.
    Positive,
    /// Refused, not done, absent or false.
    Negative,
    Unknown,
    Unmatched,
}

/// What was seen of the paths of one adapter. The size of its file limits their number.
#[derive(Debug, Default)]
pub(super) struct Paths(Mutex<Seen>);

#[derive(Debug, Default)]
struct Seen {
    /// By the name of a request, or by the text of an expression outside of `answers`.
    scopes: BTreeMap<String, Scope>,
    /// The fields that any `answers` have found. Rare requests share them with frequent ones.
    in_answers: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct Scope {
    has_answers: bool,
    has_succeeded: bool,
    found: BTreeSet<String>,
    missed: BTreeMap<String, Missed>,
    /// The attempts of clients or for a status before the first success, and the last result.
    attempts: u64,
    last: String,
    /// Set if it did not even work before the faults.
    explains: Option<Explains>,
}

#[derive(Debug, Default)]
struct Missed {
    expression: String,
    is_needed: bool,
    was_unmatched: bool,
    negatives: u64,
    similar: Option<String>,
}

impl Evaluation<'_> {
    /// A field that is missing, and for which the expression has no alternative.
    pub(super) fn needs(&self) -> Option<&str> {
        let missing = self.lookups.iter().find(|lookup| !lookup.is_found)?;
        let is_optional = self.is_condition || self.is_waived() || self.has(&["or", "not", "if"]);
        (!is_optional).then_some(&missing.path)
    }

    /// Whether it has looked up one of these names.
    pub(super) fn uses(&self, names: &[&str]) -> bool {
        self.lookups.iter().any(|lookup| names.contains(&lookup.path.as_str()))
    }

    fn is_waived(&self) -> bool {
        self.has(&["default", "defined", "undefined"])
    }

    fn has(&self, words: &[&str]) -> bool {
        // These conditions only put commas between items.
        let text = self.expression.replace("if loop.", "").replace("if not loop.", "");
        let mut own = text.split(|c: char| !c.is_alphanumeric() && !"_.".contains(c));
        own.any(|word| words.contains(&word))
    }
}

impl Meaning {
    pub(super) fn of(response: &Response) -> Self {
        match response {
            Response::Refused | Response::Value(None) => Self::Negative,
            _ => Self::Positive,
        }
    }
}

impl Paths {
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the evaluations for the `answers` of a request, or that of an expression alone.
    pub(super) fn record(&self, request: Option<&str>, all: &[Evaluation<'_>], meaning: Meaning) {
        let Some(name) = request.or(all.first().map(|one| one.expression)) else { return };
        let Seen { scopes, in_answers } = &mut *self.seen();
        let scope = scopes.entry(name.to_owned()).or_default();
        scope.has_answers = request.is_some();
        scope.has_succeeded |= meaning == Meaning::Positive;
        let found = if scope.has_answers { in_answers } else { &mut scope.found };
        for one in all {
            for Lookup { path, is_found, similar } in &one.lookups {
                if found.contains(path) {
                    continue;
                }
                if *is_found {
                    found.insert(path.clone());
                } else if !one.is_waived() {
                    let missed = scope.missed.entry(path.clone()).or_default();
                    one.expression.clone_into(&mut missed.expression);
                    missed.is_needed |= one.needs().is_some();
                    missed.was_unmatched |= meaning == Meaning::Unmatched;
                    missed.negatives += u64::from(meaning == Meaning::Negative);
                    missed.similar = missed.similar.take().or_else(|| similar.clone());
                }
            }
        }
    }

    /// Records the result of a client's request, or of a query of the status.
    pub(super) fn attempted(&self, request: &str, result: Result<&Response, &Failure>) {
        let mut seen = self.seen();
        let scope = seen.scopes.entry(request.to_owned()).or_default();
        scope.attempts += 1;
        match result {
            // Keys may be absent, and queues empty, for any time.
            Ok(Response::Value(None)) => scope.attempts = 1,
            Ok(Response::Refused) => "it was refused".clone_into(&mut scope.last),
            Ok(_) => scope.has_succeeded = true,
            Err(Failure::NotDone(why) | Failure::Unknown(why)) => scope.last.clone_from(why),
        }
    }
}

impl Adapter {
    /// The fields that no response has had so far, and then the requests that never succeeded.
    #[must_use]
    pub fn not_found(&self) -> Vec<NotFound> {
        let (seen, mut fields, mut requests) =
            (self.inner.templates.paths.seen(), Vec::new(), Vec::new());
        for (name, scope) in &seen.scopes {
            let found = if scope.has_answers { &seen.in_answers } else { &scope.found };
            let missed = scope.missed.iter().filter(|(path, _)| !found.contains(*path));
            fields.extend(missed.filter_map(|(path, it)| self.field(path, it, scope, found)));
            if !scope.has_succeeded && (scope.attempts >= ATTEMPTS || scope.explains.is_some()) {
                let last = shown(&scope.last);
                requests.push(NotFound {
                    path: name.clone(),
                    cause: format!("`{name}` of the adapter never succeeded: {last}"),
                    is_needed: false,
                    explains: scope.explains.unwrap_or_default(),
                });
            }
        }
        self.lost_access().into_iter().chain(fields).chain(requests).collect()
    }

    /// Records that a request got no usable response from the undisturbed cluster.
    pub(super) fn fails_undisturbed(&self, request: &str, explains: Explains) {
        let mut seen = self.inner.templates.paths.seen();
        seen.scopes.entry(request.to_owned()).or_default().explains = Some(explains);
    }

    /// `None` if it may be a field of rare responses.
    fn field(
        &self,
        path: &str,
        missed: &Missed,
        scope: &Scope,
        found: &BTreeSet<String>,
    ) -> Option<NotFound> {
        let similar = missed.similar.as_ref().filter(|it| !found.contains(*it));
        let (is_needed, is_of_client) = (missed.is_needed, scope.attempts > 0);
        let has_no_result = !scope.has_succeeded && missed.negatives >= MISSES;
        let misleads = is_needed || has_no_result || similar.is_some();
        if !(misleads || (missed.was_unmatched && is_of_client)) {
            return None;
        }
        let help = similar.map_or_else(
            || "if the server leaves it out, add `| default(none)`".into(),
            |similar| format!("did you mean `{}`?", shown(similar)),
        );
        let source = &self.inner.source;
        let line = source.text.lines().position(|line| line.contains(&missed.expression));
        let place = line.map_or_else(
            || format!("`{}` in the adapter", super::response::excerpt(&missed.expression)),
            |line| format!("line {} of the adapter", line + 1),
        );
        Some(NotFound {
            path: path.to_owned(),
            cause: format!("no response had `{path}`, which {place} uses ({help})"),
            is_needed,
            explains: Explains { data: misleads && is_of_client, nodes: misleads && !is_of_client },
        })
    }
}
