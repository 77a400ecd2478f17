//! `reset`: the packet's connection is reset at both ends.

use super::Action;
use super::{Describe, Grammar, Needs, Properties, RuleNames, WithoutValue, Written};
use serde_json::{Value, json};

pub(super) const GRAMMAR: Grammar = Grammar {
    word: "reset",
    alone: WithoutValue::Means(
        || Written::Done(Action::Reset),
        "`reset`: its connection is reset at both ends; for TCP, other packets are not affected.",
    ),
    value: None,
};

pub(super) struct Reset;

impl Describe for Reset {
    fn properties(&self) -> Properties {
        Properties {
            ends: true,
            only_tcp: true,
            needs_flow: true,
            // The sender gets a RST as well.
            needs: Needs { segments: true, bytes: false, injects: true },
            ..Properties::default()
        }
    }

    fn short(&self) -> String {
        "reset".to_owned()
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "reset": {} })
    }
}
