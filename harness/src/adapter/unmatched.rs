//! Counts responses that match no entry of an adapter's `answers`, or from which the matching entry
//! gives no usable result. Their result is unknown, and often the adapter is wrong.

use super::response::RawResponse;
use super::secret::Secrets;
use crate::text::shown;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};

/// The most kinds of responses that are counted.
const KINDS_MAX: usize = 64;

/// Responses of one kind that match no entry of `answers`, or have the wrong shape.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unmatched {
    /// The operation that was called.
    pub operation: String,
    /// How the requests ended, such as `HTTP 200` or `exit 1`.
    pub answer: String,
    /// The number of these responses.
    pub times: u64,
    /// The beginning of the first response.
    pub example: String,
    /// Why the first response could not be used. Missing if it matched no entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
}

impl fmt::Display for Unmatched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { operation, answer, times, example, cause } = self;
        let responses = if *times == 1 { "response" } else { "responses" };
        write!(f, "{operation}: {times} {responses} with {answer} ")?;
        match cause {
            Some(cause) => write!(f, "could not be used, because {cause}")?,
            None => f.write_str("matched no entry of `answers`")?,
        }
        if example.is_empty() {
            f.write_str("; the first one was empty")
        } else {
            write!(f, ": {example}")
        }
    }
}

/// The unmatched responses of one adapter, by operation and kind.
#[derive(Debug, Default)]
pub(super) struct Counted(Mutex<Kinds>);

/// By operation, kind of response, and whether there is a cause.
type Kinds = BTreeMap<(String, String, bool), Unmatched>;

impl Counted {
    pub(super) fn add(
        &self,
        operation: &str,
        raw: &RawResponse,
        cause: Option<&str>,
        secrets: &Secrets,
    ) {
        let mut counted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let kind = (operation.to_owned(), raw.kind.clone(), cause.is_some());
        if let Some(known) = counted.get_mut(&kind) {
            known.times += 1;
        } else if counted.len() < KINDS_MAX {
            let first = Unmatched {
                operation: operation.to_owned(),
                answer: raw.kind.clone(),
                times: 1,
                example: secrets.hide(&raw.excerpt()),
                cause: cause.map(|cause| shown(&secrets.hide(cause)).into_owned()),
            };
            counted.insert(kind, first);
        }
    }

    /// All unmatched responses so far, the most frequent first.
    pub(super) fn all(&self) -> Vec<Unmatched> {
        let counted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all: Vec<Unmatched> = counted.values().cloned().collect();
        all.sort_by_key(|one| std::cmp::Reverse(one.times));
        all
    }
}
