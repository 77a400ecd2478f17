//! An event of a run, as text and as a typed fact.

use crate::facts::Fact;
use raftq_common::time::Nanos;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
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
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "known")]
    #[schemars(with = "Option<Value>")]
    pub fact: Option<Fact>,
}

/// An event as it is read from `events.jsonl`.
#[derive(Clone, Debug, Deserialize)]
pub struct Recorded {
    /// When, on the rules' clock; 0 before its start.
    #[serde(default)]
    pub t_ns: u64,
    /// When, on the run's clock. The oldest records do not have it.
    pub run_ns: Option<u64>,
    /// The rule or step, or another source such as `wire`.
    pub rule: String,
    /// What happened, in words.
    #[serde(default)]
    pub what: String,
    /// The nodes that it is about.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// What happened, for programs. `None` for a remark, and for a fact of a newer raftq.
    #[serde(default, deserialize_with = "known")]
    pub fact: Option<Fact>,
}

fn known<'d, D: Deserializer<'d>>(fact: D) -> Result<Option<Fact>, D::Error> {
    Value::deserialize(fact).map(|fact| serde_json::from_value(fact).ok())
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

    /// Whether it only shows how raftq does its work.
    #[must_use]
    pub const fn is_detail(&self) -> bool {
        matches!(self.fact, Some(Fact::IsolationEnded))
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
