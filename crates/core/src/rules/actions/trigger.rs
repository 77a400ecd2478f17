//! The first packet of a rule triggers a fault of a process. `processes.rs` makes such rules: this
//! action cannot be written.

use super::{Describe, Properties, RuleNames};
use crate::rules::model::raft_conditions::NodeBits;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The fault that a packet triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Trigger {
    /// Its index among the table's faults.
    pub fault: u16,
    /// The nodes of the fault; 0: the sender of the packet.
    pub nodes: NodeBits,
    /// Whether held packets of these nodes are dropped, too.
    pub drops_held: bool,
}

impl Describe for Trigger {
    fn properties(&self) -> Properties {
        // A kill stalls the connection of the packet.
        Properties { needs_flow: true, ..Properties::default() }
    }

    fn short(&self) -> String {
        "trigger".to_owned()
    }

    fn json(&self, _: RuleNames<'_>) -> Value {
        json!({ "trigger": { "fault": self.fault } })
    }
}
