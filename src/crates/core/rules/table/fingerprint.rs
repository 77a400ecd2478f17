//! Hashes of what rules and faults do, by which a reload recognizes them. They leave out names,
//! times, places in the table, and the nodes to which words such as `leader` are bound.

use super::{Action, Fault, Hold, Rule, Table, Until};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

impl Table {
    /// Equal for rules that do the same to the same packets.
    #[must_use]
    pub fn rule_fingerprint(&self, rule: usize) -> u64 {
        let Rule { links, filter, actions, on, sides, words, heals_by_reset, .. } =
            &self.rules[rule];
        let mut filter = *filter;
        let pattern = filter.narrow.pattern.take().map(|i| &self.patterns[usize::from(i)]);
        let action = |action: &Action| match action {
            Action::Trigger(trigger) => self.fault_fingerprint(trigger.fault.into()),
            Action::Hold(Hold { until: Until::Rule(_), reversed, is_late }) => {
                hash((reversed, is_late))
            }
            other => hash(format!("{other:?}")),
        };
        let actions: Vec<u64> = actions.iter().map(action).collect();
        let conditions = format!("{:?}", (filter, pattern, on.map(|on| on.event), sides, words));
        hash((conditions, actions, heals_by_reset, words.is_none().then_some(links)))
    }

    /// Equal for faults that do the same to the same nodes.
    #[must_use]
    pub fn fault_fingerprint(&self, fault: usize) -> u64 {
        let Fault { action, host, nodes, words, .. } = &self.faults[fault];
        hash(format!("{:?}", (action, host, words, words.is_none().then_some(nodes))))
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}
