//! The links that active rules cut, and the nodes that are cut off. Pure.

use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::Table;
use raftq_core::rules::table::{Action, Dropped, Filter, Rule};
use std::collections::HashMap;

/// The links of which it is certain that no data passes.
pub(super) struct Cuts<'t> {
    table: &'t Table,
    /// What the first rule that decides about a link drops. `None` if it lets packets pass.
    links: HashMap<LinkId, Option<Dropped>>,
}

impl<'t> Cuts<'t> {
    /// From the active rules of a table, in their order.
    pub(super) fn new(table: &'t Table, active: impl Iterator<Item = &'t Rule>) -> Self {
        let mut links = HashMap::new();
        for rule in active {
            // With `sides`, only the engine knows which of the links are meant.
            let is_certain = rule.filter == Filter::default() && rule.sides.is_none();
            let effect = rule.actions.iter().find_map(|action| match action {
                Action::Accept => Some(None),
                Action::Drop(what) if is_certain => Some(Some(*what)),
                Action::Reject(_) if is_certain => Some(Some(Dropped::Packets)),
                _ => None,
            });
            let Some(effect) = effect else { continue };
            for link in &rule.links {
                links.entry(*link).or_insert(effect);
            }
        }
        Self { table, links }
    }

    /// Whether a node exchanges no data with any other member.
    pub(super) fn isolates(&self, node: NodeId) -> bool {
        let members = self.table.members().len();
        let mut others = (0..members).map(NodeId::at).filter(|other| *other != node);
        let is_cut = |from, to| self.dropped(from, to).is_some();
        members > 1 && others.all(|other| is_cut(node, other) && is_cut(other, node))
    }

    /// Whether data can arrive and be acknowledged. If not, the kernel keeps its last measurement.
    pub(super) fn has_round_trips(&self, from: NodeId, to: NodeId) -> bool {
        self.dropped(from, to).is_none() && self.dropped(to, from) != Some(Dropped::Packets)
    }

    fn dropped(&self, from: NodeId, to: NodeId) -> Option<Dropped> {
        *self.links.get(&LinkId::new(from, to, self.table.nodes.len()))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_certainly_passes_no_data_is_cut() {
        let nodes = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 } }";
        let [a, b, c] = [0, 1, 2].map(NodeId::at);
        let spared = "{ between: [a, b], do: accept }, { between: [a, rest], do: drop }";
        for (rules, is_isolated, trips) in [
            ("{ between: [a, rest], do: drop }", true, [false, false]),
            ("{ between: [a, b], do: drop }", false, [false, false]),
            ("{ between: [a, rest], where: { chance: 50% }, do: drop }", false, [true, true]),
            ("{ from: a, to: rest, do: drop }", false, [false, false]),
            ("{ from: a, to: rest, do: cut }", false, [false, true]),
            (spared, false, [true, true]),
        ] {
            let text = format!("{nodes}\nrules: [{rules}]\n");
            let table = raftq_core::rules::compile("rules", &text, &[]).expect(rules).table;
            let cuts = Cuts::new(&table, table.rules.iter());
            assert_eq!([cuts.isolates(a), cuts.isolates(b)], [is_isolated, false], "{rules}");
            assert_eq!([cuts.has_round_trips(a, b), cuts.has_round_trips(b, a)], trips, "{rules}");
            assert!(cuts.has_round_trips(b, c), "{rules}");
        }
    }
}
