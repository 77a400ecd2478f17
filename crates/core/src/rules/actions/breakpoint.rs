//! The packet that a step waits for stops all packets until the next step's rules are in force.
//! `compile/steps.rs` makes such rules: this action cannot be written.

use super::{Describe, Properties, RuleNames};
use serde_json::{Value, json};

pub(super) struct Breakpoint;

impl Describe for Breakpoint {
    fn properties(&self) -> Properties {
        Properties { needs_flow: true, ..Properties::default() }
    }

    fn short(&self) -> String {
        "wait".to_owned()
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "wait": {} })
    }
}
