//! Rules that the user switched by name, and the resulting table. Pure.
//!
//! The verdict engine does not know switches: a rule that is switched on or off is a rule with
//! another window, in another table. `auto` removes the switch, so that the rule file applies
//! again.

use crate::packet::NodeId;
use crate::rules::Table;
use crate::rules::table::binding::{Bound, links};
use crate::rules::table::{ResolvedSides, Rule, Window};
use crate::time::Nanos;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The state of a rule's switch.
#[derive(Clone, Debug, PartialEq)]
pub enum Switched {
    /// Active until this time, or without end. With links and actions if the file alone does not
    /// determine them.
    On(Option<Nanos>, Option<Bound>),
    /// Not active.
    Off,
}

/// Why a rule cannot be switched, and what to do instead.
pub type Refusal = (String, &'static str);

/// The switches that are set, by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Switches {
    switched: BTreeMap<String, Switched>,
}

impl Switches {
    /// `None` removes the switch.
    pub(super) fn set(&mut self, name: String, to: Option<Switched>) {
        match to {
            Some(to) => self.switched.insert(name, to),
            None => self.switched.remove(&name),
        };
    }

    pub(super) fn of(&self, name: &str) -> Option<&Switched> {
        self.switched.get(name)
    }

    pub(super) fn applied_to(&self, file: &Arc<Table>) -> Arc<Table> {
        if self.switched.is_empty() {
            return Arc::clone(file);
        }
        let mut table = Table::clone(file);
        for rule in &mut table.rules {
            if let Some(switched) = self.switched.get(&rule.name) {
                apply(rule, switched);
            }
        }
        Arc::new(table)
    }

    pub(super) fn end(&self) -> Option<Nanos> {
        let end = |switched: &Switched| match switched {
            Switched::On(until, _) => Some(until.unwrap_or(Nanos::MAX)),
            Switched::Off => None,
        };
        self.switched.values().filter_map(end).max()
    }
}

fn apply(rule: &mut Rule, switched: &Switched) {
    // The times and events of the file apply to `auto` only.
    rule.on = None;
    match switched {
        Switched::Off => rule.window = Window::NEVER,
        Switched::On(until, bound) => {
            // From the start, so that it is active whenever the table comes into force.
            rule.window = Window { lasts: *until, ..Window::ALWAYS };
            if let Some(bound) = bound {
                rule.links.clone_from(&bound.links);
                rule.actions.clone_from(&bound.actions);
                rule.sides = None;
            }
        }
    }
}

/// Binds a rule that follows an event, so that the user can switch it on without one: its words
/// then refer to the current leader. `None` if it needs no binding.
pub(super) fn without_event(
    rule: &Rule,
    nodes: usize,
    leader: Option<NodeId>,
) -> Result<Option<Bound>, Refusal> {
    if rule.on.is_some() && rule.trigger().is_some() {
        let why = format!("`{}` acts on a process after an event", rule.name);
        return Err((
            why,
            "switch it off or to auto; for use by hand write a rule with `at: switch`",
        ));
    }
    // The engine itself keeps rules that follow the leader up to date.
    let Some(sides) = rule.sides.as_ref().filter(|sides| !sides.follows()) else {
        return Ok(None);
    };
    let meant = ResolvedSides { leader, current: leader, ..ResolvedSides::default() };
    let links = links(sides, &meant, nodes);
    if links.is_empty() {
        let why = match leader {
            None => format!("`{}` depends on the leader, and none is known", rule.name),
            Some(_) => format!("the nodes of `{}` are only known after its event", rule.name),
        };
        return Err((why, "switch it on when there is a leader, or use names of nodes"));
    }
    Ok(Some(Bound { links, actions: rule.actions.clone() }))
}
