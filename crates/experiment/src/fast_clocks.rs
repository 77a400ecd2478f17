//! When raftq made the monotonic clock of a node run fast: from the events of a run. Leases end
//! early then, also in a correct system. Pure.

use raftq_common::host_fault::Skew;
use raftq_common::time::Nanos;
use raftq_core::rules::Table;
use raftq_core::rules::host_faults::{HostAction, HostFault};
use raftq_core::rules::table::ProcessAction;
use raftq_nemesis::Happened;
use raftq_results::facts::Fact;

/// Follows the events.
#[derive(Debug, Default)]
pub struct FastClocks {
    /// The rules that leave monotonic clocks alone, or only slow them down.
    harmless: Vec<String>,
    /// The rule and the node of each activation, its start, and its end.
    spans: Vec<(String, String, Nanos, Nanos)>,
}

impl FastClocks {
    pub(super) fn new(table: &Table) -> Self {
        let is_harmless = |Skew { clocks: [_, monotonic], jump, drift, strobe }: Skew| {
            !monotonic || (jump <= 0 && drift <= 0 && strobe.is_none())
        };
        let harmless = table.faults.iter().filter_map(|fault| match fault.host {
            Some(HostFault::Clock(skew)) if is_harmless(skew) => Some(fault.name.clone()),
            _ => None,
        });
        Self { harmless: harmless.collect(), spans: Vec::new() }
    }

    pub(super) fn see(&mut self, Happened { t, rule, nodes, fact, .. }: &Happened) {
        let is_meant = |action: &str| {
            action == ProcessAction::Host(HostAction::Clock).name() && !self.harmless.contains(rule)
        };
        match fact {
            Some(Fact::Ordered { action, undo: false }) if is_meant(action) => {
                let span = |node: &String| (rule.clone(), node.clone(), *t, Nanos::MAX);
                self.spans.extend(nodes.iter().map(span));
            }
            Some(Fact::Done { action, undo: true, .. }) if is_meant(action) => {
                for (_, _, _, end) in
                    self.spans.iter_mut().filter(|it| it.0 == *rule && nodes.contains(&it.1))
                {
                    *end = (*end).min(*t);
                }
            }
            _ => {}
        }
    }

    /// A rule that made a clock run fast between two times of the rules' clock, and its node.
    pub(super) fn during(&self, from: Nanos, to: Nanos) -> Option<(&str, &str)> {
        let span = self.spans.iter().find(|(_, _, start, end)| *start <= to && from <= *end)?;
        Some((&span.0, &span.1))
    }
}
