//! Finds the nodes of rules and faults that become active at a time: words such as `leader` may
//! mean other nodes each time. The engine does the same for rules that follow an event.

use super::{Action, Fault, NodeBits, Rule, Table, Trigger};
use crate::packet::{LinkId, NodeId};
use crate::rules::model::raft_conditions::{OpenSet, OpenSides, Pick, ResolvedSides, RoleWord};
use raftq_common::number::to_u16;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The links and actions of a rule after its words were bound to nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct Bound {
    /// Its links.
    pub links: Vec<LinkId>,
    /// What it does there.
    pub actions: Vec<Action>,
}

/// Groups of random followers that were drawn so far. Each keeps its nodes for all rules, even if
/// the leader changes.
#[derive(Clone, Debug, Default)]
pub struct Draws(Vec<(Pick, NodeBits)>);

impl Draws {
    /// The set with the nodes of such groups.
    fn drawn(&mut self, set: &OpenSet, meant: &ResolvedSides, all: NodeBits) -> OpenSet {
        let mut drawn = OpenSet { words: Vec::new(), ..set.clone() };
        for open in &set.words {
            let (RoleWord::RandomFollowers(_), Some(pick)) = (open.word, open.pick) else {
                drawn.words.push(*open);
                continue;
            };
            let known = self.0.iter().find(|(known, _)| *known == pick).map(|(_, nodes)| *nodes);
            drawn.named |= known.unwrap_or_else(|| {
                let nodes =
                    OpenSet { words: vec![*open], named: 0, ..set.clone() }.bits(meant, all);
                self.0.push((pick, nodes));
                nodes
            });
        }
        drawn
    }
}

fn all(nodes: usize) -> NodeBits {
    (0..nodes).fold(0, |all, node| all | 1 << node)
}

/// The links between two sides. A node has no link to itself.
#[must_use]
pub fn links(sides: &OpenSides, meant: &ResolvedSides, nodes: usize) -> Vec<LinkId> {
    let masks = sides.masks(meant, all(nodes));
    let ids = || (0..nodes).map(NodeId::at);
    let pairs = ids().flat_map(|from| ids().map(move |to| (from, to)));
    let covered = pairs.filter(|(from, to)| from != to && masks.cover(*from, *to));
    covered.map(|(from, to)| LinkId::new(from, to, nodes)).collect()
}

impl Table {
    /// What words mean while this node leads.
    #[must_use]
    pub fn roles(&self, leader: Option<NodeId>, choice: u64) -> ResolvedSides {
        ResolvedSides { leader, choice, learners: self.learners, ..ResolvedSides::default() }
    }
}

impl Rule {
    /// Its links and actions if it becomes active while `leader` leads the cluster of `table`.
    /// `choice` selects among nodes.
    #[must_use]
    pub fn bind(&self, leader: NodeId, choice: u64, table: &Table, draws: &mut Draws) -> Bound {
        let Some(words) = &self.words else {
            return Bound { links: self.links.clone(), actions: self.actions.clone() };
        };
        let (meant, nodes) = (table.roles(Some(leader), choice), table.nodes.len());
        let [from, to, node] =
            [&words.from, &words.to, &words.node].map(|set| draws.drawn(set, &meant, all(nodes)));
        let fault = node.bits(&meant, all(nodes));
        let action = |action: &Action| match action {
            Action::Trigger(trigger) => Action::Trigger(Trigger { nodes: fault, ..*trigger }),
            other => *other,
        };
        // The engine itself finds out which of all possible links are meant.
        let links = match &self.sides {
            Some(_) => self.links.clone(),
            None => links(&OpenSides { from, to, both: words.both, node }, &meant, nodes),
        };
        Bound { links, actions: self.actions.iter().map(action).collect() }
    }
}

impl Fault {
    /// The nodes on which it is performed if `leader` leads the cluster of `table`.
    #[must_use]
    pub fn bind(
        &self,
        leader: NodeId,
        choice: u64,
        table: &Table,
        draws: &mut Draws,
    ) -> Vec<NodeId> {
        let Some(words) = &self.words else { return self.nodes.clone() };
        let (meant, nodes) = (table.roles(Some(leader), choice), table.nodes.len());
        let bits = draws.drawn(words, &meant, all(nodes)).bits(&meant, all(nodes));
        (0..to_u16(nodes)).filter(|node| bits & (1 << node) != 0).map(NodeId).collect()
    }
}

/// The number that selects among nodes when a rule becomes active for the `n`-th time.
#[must_use]
pub fn choice(rule: &str, seed: u64, n: u64) -> u64 {
    xxh3_64_with_seed(rule.as_bytes(), seed ^ n)
}
