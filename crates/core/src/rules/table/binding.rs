//! Finds the nodes of rules and faults that become active at a time: words such as `leader` may
//! mean other nodes each time. The engine does the same for rules that follow an event.

use super::{Action, Fault, NodeBits, OpenWord, RandomGroup, RandomGroups, Rule, Table};
use crate::packet::{LinkId, NodeId};
use crate::rules::model::raft_conditions::{OpenSet, OpenSides, Pick, ResolvedSides};
use raftq_common::number::to_u16;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What the words of a rule mean in one activation. It has no index into a table, so it stays valid
/// after a load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bound {
    /// Its links.
    pub links: Vec<LinkId>,
    /// The nodes of the fault that it triggers, if words determine them.
    pub victims: Option<NodeBits>,
}

impl Bound {
    /// Gives a rule these links and nodes.
    pub fn apply_to(&self, rule: &mut Rule) {
        rule.links.clone_from(&self.links);
        for action in &mut rule.actions {
            if let (Action::Trigger(trigger), Some(victims)) = (action, self.victims) {
                trigger.nodes = victims;
            }
        }
    }
}

/// Groups of random followers that were drawn so far. Each keeps its nodes for all rules, even if
/// the leader changes.
#[derive(Clone, Debug, Default)]
pub struct Draws(Vec<(RandomGroup, NodeBits)>);

impl Draws {
    /// The number of groups that have their nodes.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Forgets all but these groups, because a load has removed or changed them.
    pub fn keep_only(&mut self, groups: &RandomGroups) {
        self.0.retain(|(drawn, _)| groups.values().any(|group| group == drawn));
    }

    /// Draws the groups of a set that have no nodes yet, while this node leads.
    pub fn draw(&mut self, set: &OpenSet, leader: NodeId, table: &Table) {
        for open in &set.words {
            let group = group_of(open).filter(|group| self.nodes_of(group).is_none());
            let Some(group) = group else { continue };
            let mut alone = OpenSet { words: vec![*open], named: 0, ..set.clone() };
            self.fill_in(&mut alone);
            let nodes = alone.bits(&table.roles(Some(leader), 0), all(table.nodes.len()));
            self.0.push((group, nodes));
        }
    }

    /// Replaces the groups that were drawn by their nodes, and lets the others avoid those nodes.
    pub fn fill_in(&self, set: &mut OpenSet) {
        let taken = self.0.iter().fold(0, |taken, (_, nodes)| taken | nodes);
        set.words.retain_mut(|open| {
            let Some(group) = group_of(open) else { return true };
            let nodes = self.nodes_of(&group);
            set.named |= nodes.unwrap_or(0);
            open.pick = Some(Pick { taken, ..group.pick });
            nodes.is_none()
        });
    }

    fn nodes_of(&self, group: &RandomGroup) -> Option<NodeBits> {
        self.0.iter().find(|(drawn, _)| drawn == group).map(|(_, nodes)| *nodes)
    }

    /// The set with the nodes of all its groups.
    pub fn drawn(&mut self, set: &OpenSet, leader: NodeId, table: &Table) -> OpenSet {
        self.draw(set, leader, table);
        let mut drawn = set.clone();
        self.fill_in(&mut drawn);
        drawn
    }
}

/// The group of random followers that a word comes from.
fn group_of(open: &OpenWord) -> Option<RandomGroup> {
    open.is_group().then_some(RandomGroup { word: open.word, pick: open.pick? })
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
        let (learners, left_out) = (self.learners, self.removed);
        ResolvedSides { leader, choice, learners, left_out, ..ResolvedSides::default() }
    }
}

impl Rule {
    /// Its links and nodes if it becomes active while `leader` leads the cluster of `table`.
    /// `choice` selects among nodes.
    #[must_use]
    pub fn bind(&self, leader: NodeId, choice: u64, table: &Table, draws: &mut Draws) -> Bound {
        let Some(words) = &self.words else {
            return Bound { links: self.links.clone(), victims: None };
        };
        let (meant, nodes) = (table.roles(Some(leader), choice), table.nodes.len());
        let [from, to, node] =
            [&words.from, &words.to, &words.node].map(|set| draws.drawn(set, leader, table));
        let victims = Some(node.bits(&meant, all(nodes)));
        // The engine itself finds out which of all possible links are meant.
        let links = match &self.sides {
            Some(_) => self.links.clone(),
            None => links(&OpenSides { from, to, both: words.both, node }, &meant, nodes),
        };
        Bound { links, victims }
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
        let among = all(nodes) & !table.immune_to(self.action);
        let bits = draws.drawn(words, leader, table).bits(&meant, among);
        (0..to_u16(nodes)).filter(|node| bits & (1 << node) != 0).map(NodeId).collect()
    }
}

/// The number that selects among nodes when a rule becomes active for the `n`-th time.
#[must_use]
pub fn choice(rule: &str, seed: u64, n: u64) -> u64 {
    xxh3_64_with_seed(rule.as_bytes(), seed ^ n)
}
