//! `accept`: the packet passes.

use super::Action;
use super::{Describe, Grammar, Properties, RuleNames, WithoutValue, Written};
use serde_json::{Value, json};

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "accept",
    alone: WithoutValue::Means(
        || Written::Done(Action::Accept),
        "`accept`: the packet passes, after the delays so far; later rules do not apply.",
    ),
    value: None,
};

pub(super) struct Accept;

impl Describe for Accept {
    fn properties(&self) -> Properties {
        Properties { ends: true, ..Properties::default() }
    }

    fn short(&self) -> String {
        "accept".to_owned()
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "accept": {} })
    }
}
