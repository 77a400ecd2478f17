//! Which links rules can affect at a time, so that only their packets have to be judged.
//!
//! A link is left out only if no rule can act on its packets then, or has to know them later.

use super::{Action, Filter, Hold, OpenSides, PacketConditions, Rule, Table, Until};
use crate::packet::{LinkId, NodeId};
use crate::time::Nanos;

/// A set of links of one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Links {
    has: Vec<bool>,
    nodes: usize,
}

/// Why a rule has to see packets even while it is not active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Always {
    /// It acts on Raft messages, or begins or ends with one. The streams of all links have to be
    /// read from their start, since any of them may have that message.
    Messages,
    /// It acts on processes. All links of their nodes may have to be silent for that.
    Process,
    /// It affects connections until they are closed, even after it has ended.
    Stall,
    /// It depends on when a connection was opened, or on how much was sent.
    Connections,
}

impl Always {
    /// The reason, as the end of a sentence that begins with the rule's links.
    #[must_use]
    pub const fn why(self) -> &'static str {
        match self {
            Self::Messages => "it depends on Raft messages",
            Self::Process => "it acts on the processes of nodes",
            Self::Stall => "it stalls connections until they are closed",
            Self::Connections => "it depends on the earlier packets of a connection",
        }
    }

    /// Whether it needs the packets of all links, and not only those of the rule.
    #[must_use]
    pub const fn is_everywhere(self) -> bool {
        matches!(self, Self::Messages | Self::Process)
    }
}

impl Links {
    /// No links.
    #[must_use]
    pub fn none(nodes: usize) -> Self {
        Self { has: vec![false; nodes * nodes], nodes }
    }

    /// All links.
    #[must_use]
    pub fn all(nodes: usize) -> Self {
        let is_link = |i| {
            let (from, to) = LinkId::at(i).ends(nodes);
            from != to
        };
        Self { has: (0..nodes * nodes).map(is_link).collect(), nodes }
    }

    /// Whether it contains a link.
    #[must_use]
    pub fn has(&self, link: LinkId) -> bool {
        self.has[usize::from(link.0)]
    }

    /// Adds links.
    pub fn add(&mut self, links: impl IntoIterator<Item = LinkId>) {
        for link in links {
            self.has[usize::from(link.0)] = true;
        }
    }

    /// Adds all links from and to a node.
    pub fn add_node(&mut self, node: NodeId) {
        let others = (0..self.nodes).map(NodeId::at).filter(|other| *other != node);
        let nodes = self.nodes;
        self.add(
            others.flat_map(|other| {
                [LinkId::new(node, other, nodes), LinkId::new(other, node, nodes)]
            }),
        );
    }

    /// Its links, in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = LinkId> + '_ {
        self.has.iter().enumerate().filter(|(_, has)| **has).map(|(i, _)| LinkId::at(i))
    }

    /// Whether all of its links are in `other`, too.
    #[must_use]
    pub fn is_within(&self, other: &Self) -> bool {
        self.iter().all(|link| other.has(link))
    }

    /// Whether it has all links of the cluster.
    #[must_use]
    pub fn is_all(&self) -> bool {
        self.iter().count() == self.nodes * self.nodes.saturating_sub(1)
    }

    /// Number of nodes of the cluster.
    #[must_use]
    pub const fn nodes(&self) -> usize {
        self.nodes
    }
}

impl Rule {
    /// Whether it has to see packets while it is not active, and why.
    #[must_use]
    pub fn always(&self) -> Option<Always> {
        let Filter { proto: _, port: _, flow, narrow, message, every_nth: _, first: _, chance: _ } =
            self.filter;
        let PacketConditions { offset, .. } = narrow;
        let follows = self.sides.as_ref().is_some_and(OpenSides::follows);
        if message.is_some() || self.on.is_some() || follows {
            return Some(Always::Messages);
        }
        let of_action = self.actions.iter().find_map(|action| match action {
            Action::Hold(Hold { until: Until::Event(_), .. }) | Action::Breakpoint => {
                Some(Always::Messages)
            }
            Action::Trigger(_) => Some(Always::Process),
            Action::Stall { .. } => Some(Always::Stall),
            Action::Accept
            | Action::Drop(_)
            | Action::Reset
            | Action::Delay(_)
            | Action::Lose(_)
            | Action::Reorder(_)
            | Action::Duplicate(_)
            | Action::Corrupt(_)
            | Action::Rate(_)
            | Action::Slot(_)
            | Action::Reject(_)
            | Action::Hold(_)
            | Action::Mark(_) => None,
        });
        let connections = flow.is_some() || offset.is_some();
        of_action.or(connections.then_some(Always::Connections))
    }
}

impl Table {
    /// The name of a rule for which all packets of the cluster have to be judged, and the reason.
    #[must_use]
    pub fn needs_all_links(&self) -> Option<(&str, Always)> {
        let everywhere = |rule: &Rule| rule.always().filter(|why| why.is_everywhere());
        let mut rules = self.rules.iter();
        let by_rule = rules.find_map(|rule| Some((rule.name.as_str(), everywhere(rule)?)));
        let by_fault = || Some((self.faults.first()?.name.as_str(), Always::Process));
        let by_step = || Some((self.steps.all.first()?.name.as_str(), Always::Messages));
        by_rule.or_else(by_fault).or_else(by_step)
    }

    /// The links that rules affected since `from`, or may affect until `ahead` after `now`. Also
    /// returns when to ask again, because until then the response stays the same.
    #[must_use]
    pub fn affected(&self, from: Nanos, now: Nanos, ahead: Nanos) -> (Links, Nanos) {
        if self.needs_all_links().is_some() {
            return (Links::all(self.nodes.len()), Nanos::MAX);
        }
        let mut links = Links::none(self.nodes.len());
        let mut again = Nanos::MAX;
        for rule in &self.rules {
            let next = rule.window.activation(from);
            let ends = next.is_none() && !rule.window.by_switch();
            let (start, end) = match (rule.always(), next) {
                (Some(Always::Stall), _) if rule.window.at <= now => (Nanos::ZERO, Nanos::MAX),
                // Its links are not known yet.
                (Some(Always::Connections), _) if rule.words.is_some() => {
                    return (Links::all(self.nodes.len()), Nanos::MAX);
                }
                (Some(Always::Connections), _) if !ends => (Nanos::ZERO, Nanos::MAX),
                (_, Some(times)) => times,
                (_, None) => continue,
            };
            if start <= now + ahead {
                links.add(rule.links.iter().copied());
                again = again.min(end);
            } else {
                again = again.min(start.saturating_sub(ahead));
            }
        }
        (links, again)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::compile;

    const AHEAD: Nanos = Nanos::from_millis(500);

    fn table(rules: &str) -> Table {
        let nodes = "{ a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1 }";
        let text = format!("cluster: {{ protocol: etcd, nodes: {nodes} }}\nrules:\n{rules}");
        compile("rules", &text, &[]).unwrap_or_else(|e| panic!("{}", e.render(false))).table
    }

    fn affected(table: &Table, ms: u64) -> (Vec<u16>, Nanos) {
        let now = Nanos::from_millis(ms);
        let (links, again) = table.affected(now, now, AHEAD);
        (links.iter().map(|link| link.0).collect(), again)
    }

    #[test]
    fn links_are_affected_from_a_little_before_a_rule_begins_until_it_ends() {
        let table = table("  - { at: 2s, for: 1s, from: a, to: b, do: drop }\n");
        let ms = Nanos::from_millis;
        assert_eq!(affected(&table, 0), (vec![], ms(1_500)));
        assert_eq!(affected(&table, 1_499), (vec![], ms(1_500)));
        assert_eq!(affected(&table, 1_500), (vec![1], ms(3_000)));
        assert_eq!(affected(&table, 2_999), (vec![1], ms(3_000)));
        assert_eq!(affected(&table, 3_000), (vec![], Nanos::MAX));
        // A rule that began and ended since the last question is included.
        assert_eq!(table.affected(ms(1_900), ms(9_000), AHEAD).0.iter().count(), 1);
    }

    #[test]
    fn rules_that_need_earlier_packets_are_always_included() {
        for (rule, why, links) in [
            ("on: leader_elected, from: a, do: drop", Always::Messages, 6),
            ("at: 9s, from: a, where: { message: append_entries }, do: drop", Always::Messages, 6),
            ("at: 9s, from: { leader: current }, do: drop", Always::Messages, 6),
            ("at: 9s, from: a, where: { flow: new }, do: drop", Always::Connections, 2),
            ("at: 9s, from: a, where: { offset: '>9' }, do: drop", Always::Connections, 2),
            ("at: switch, from: a, where: { flow: new }, do: drop", Always::Connections, 2),
            ("at: 9s, from: leader, where: { flow: new }, do: drop", Always::Connections, 6),
        ] {
            let table = table(&format!("  - {{ {rule} }}\n"));
            assert_eq!(table.rules[0].always(), Some(why), "{rule}");
            assert_eq!(affected(&table, 0).0.len(), links, "{rule}");
        }
        let stall = table("  - { at: 9s, for: 1s, from: a, do: stall }\n");
        let at = |s: u64| affected(&stall, s * 1_000).0.len();
        assert_eq!([at(0), at(9), at(99)], [0, 2, 2]);
    }

    #[test]
    fn a_fault_of_a_process_may_affect_all_links() {
        let table = table("  - { name: end, at: 9s, node: a, do: kill }\n");
        assert_eq!(table.needs_all_links(), Some(("end", Always::Process)));
        assert_eq!(affected(&table, 0).0.len(), 6);
        assert!(Links::all(3).is_all() && !Links::none(3).is_all());
        assert!(Links::none(3).is_within(&Links::all(3)));
        assert!(!Links::all(3).is_within(&Links::none(3)));
    }
}
