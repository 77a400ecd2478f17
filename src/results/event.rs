//! An event of a run, as text and as a typed fact.

use crate::results::facts::Fact;
use crate::time::Nanos;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// An event of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Happened {
    /// The time, in nanoseconds on the rules' clock.
    #[serde(rename = "t_ns", with = "nanos")]
    #[schemars(with = "u64")]
    pub t: Nanos,
    /// The rule or fault.
    pub rule: String,
    /// What happened.
    pub what: String,
    /// The affected nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// The same event as a typed fact, as in `events.jsonl`.
    #[serde(skip)]
    pub fact: Option<Fact>,
}

/// A time as a number of nanoseconds.
mod nanos {
    use super::Nanos;
    use serde::{Deserialize, Deserializer, Serializer};

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
    pub(crate) fn serialize<S: Serializer>(t: &Nanos, s: S) -> Result<S::Ok, S::Error> {
        s.serialize_u64(t.0)
    }

    pub(crate) fn deserialize<'d, D: Deserializer<'d>>(d: D) -> Result<Nanos, D::Error> {
        u64::deserialize(d).map(Nanos)
    }
}

/// Replaces the name of the rule in events that no rule caused, but the nodes themselves.
pub const ON_WIRE: &str = "wire";

impl Happened {
    /// Whether a rule did this to nodes.
    #[must_use]
    pub fn was_done(&self) -> bool {
        !self.nodes.is_empty() && self.rule != ON_WIRE
    }

    /// An event of a rule.
    #[must_use]
    pub fn rule(t: Nanos, rule: &str, what: &str) -> Self {
        Self { t, rule: rule.to_owned(), what: what.to_owned(), nodes: Vec::new(), fact: None }
    }

    /// The same event with a typed fact.
    #[must_use]
    pub fn with(self, fact: Option<Fact>) -> Self {
        Self { fact, ..self }
    }
}

impl fmt::Display for Happened {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\" {}", self.rule, self.what)
    }
}
