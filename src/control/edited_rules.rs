//! A rule that a reload has changed has to act again, although its counters go on.

use crate::engine::counters::Counters;
use crate::results::gap::{Gap, Missing};
use crate::rules::Table;
use crate::time::Nanos;
use std::collections::HashMap;

/// For the name of each changed rule, how often it had acted before the change.
#[derive(Default)]
pub(super) struct EditedRules(HashMap<String, u64>);

impl EditedRules {
    /// The rules of `new` replace those of `old`, which had these counters at `t`. Returns the gaps
    /// of the changed rules that are removed now.
    pub(super) fn reloaded(
        &mut self,
        old: &Table,
        counters: &Counters,
        new: &Table,
        t: Nanos,
    ) -> Vec<Gap> {
        let places: HashMap<_, _> = new.rules.iter().map(|rule| &rule.name).zip(0..).collect();
        let removed = Self(self.0.extract_if(|name, _| !places.contains_key(name)).collect());
        for (i, (rule, counts)) in old.rules.iter().zip(&counters.rules).enumerate() {
            let acted = counts.acted.get();
            let is_changed =
                |place: &usize| new.rule_fingerprint(*place) != old.rule_fingerprint(i);
            if acted > 0 && places.get(&rule.name).is_some_and(is_changed) {
                self.0.insert(rule.name.clone(), acted);
            }
        }
        removed.gaps(old, counters, t)
    }

    /// A gap for each rule that has not acted since its change, in a run that ends at `t`.
    pub(super) fn gaps(&self, table: &Table, counters: &Counters, t: Nanos) -> Vec<Gap> {
        let mut gaps = Vec::new();
        for (rule, counts) in table.rules.iter().zip(&counters.rules) {
            if !rule.optional && self.0.get(&rule.name) == Some(&counts.acted.get()) {
                let cause = format!(
                    "the rule `{}` acted on no packet after a reload had changed it; check its \
                     conditions, and its times, which count from the start of raftq",
                    rule.name
                );
                gaps.push(Gap::new(Missing::Match, &cause, (0.0, t.as_secs_f64())));
            }
        }
        gaps
    }
}
