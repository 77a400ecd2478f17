//! Replaces the table in force. `prepared.rs` has what each rule takes over from the former one.

use super::{Engine, Prepared};
use crate::time::Nanos;

impl Engine {
    /// Puts another table in force. Keeps the clock, the flows, the held packets, the draws, and
    /// the counters of the rules that it continues. Returns the former table, to be freed on
    /// another thread. The next [`Engine::advance`] reports the rules that start or end because of
    /// the change.
    pub fn adopt(&mut self, mut plan: Box<Prepared>, now: Nanos) -> Box<Prepared> {
        plan.counters.inherit(&self.plan.counters, &plan.former);
        let same_patterns = plan.table.patterns == self.plan.table.patterns;
        plan.keep_draws(&mut self.plan, self.flows.len());
        // A table has the addresses that its nodes had at first.
        if plan.table.nodes == self.plan.table.nodes {
            std::mem::swap(&mut self.plan.identity, &mut plan.identity);
        }
        std::mem::swap(&mut self.plan, &mut plan);
        self.tables += 1;
        self.stop.until = self.stop.until.map(|_| now);
        self.stalls.renumber(|old| self.plan.heir(old));
        if self.held.has_rules() || !same_patterns {
            // A removed rule holds nothing; its packets are released when rules are next checked.
            let gone = u16::MAX;
            self.held.rearrange(|all| {
                for std::cmp::Reverse(held) in all {
                    held.by = held.by.map(|old| self.plan.heir(old).unwrap_or(gone));
                    held.facts.patterns &= if same_patterns { u32::MAX } else { 0 };
                }
            });
        }
        self.follow_again();
        if let Some(start) = self.start {
            let t = now.saturating_sub(start);
            self.plan.place_windows(&plan, t);
            self.plan.layout.advance(t, |_| {});
            self.plan.keep_events(&plan, t);
            self.plan.keep_activations(&plan, t);
        }
        self.keep_heals(&mut plan);
        plan
    }
}
