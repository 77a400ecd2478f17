//! Only the controller picks the nodes of a random group, so all rules and hosts get the same ones.
//! A rule with an event that is the first to use a group stops at a breakpoint, and starts with the
//! table that has those nodes.

use super::{Engine, Reached};
use crate::packet::NodeId;
use crate::time::Nanos;
use serde::{Deserialize, Serialize};

/// A rule waits for the nodes of its groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NeedsGroups {
    /// The id that the rule has in all tables.
    pub rule: Option<u32>,
    /// The leader at its event.
    pub leader: NodeId,
}

impl Engine {
    /// Stops the packets if a rule is due at `t`, and a group of it has no nodes yet.
    pub(super) fn ask_for_groups(&mut self, now: Nanos, t: Nanos) {
        for &rule in &self.plan.eventful {
            if self.stop.has_unreported() {
                // It brings another table, with which the rules ask again.
                return;
            }
            let special = self.plan.layout.steps[usize::from(rule)].special.as_mut();
            let Some((leader, link)) = special.and_then(|it| it.ask_for_groups(t)) else {
                continue;
            };
            let id = self.plan.table.rules[usize::from(rule)].continuity.id;
            let needs = Some(NeedsGroups { rule: id, leader });
            self.stop.begin(now, Reached { rule, link, at: t, needs }, self.silence.kills);
        }
    }
}
