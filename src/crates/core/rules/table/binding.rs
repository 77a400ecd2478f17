//! Finds the nodes of rules and faults that become active at a time: words such as `leader` may
//! mean other nodes each time. The engine does the same for rules that follow an event.

use super::{Action, Fault, NodeBits, Rule, Trigger, Until};
use crate::packet::{LinkId, NodeId};
use crate::rules::model::raft_conditions::{OpenSet, OpenSides, Pick, ResolvedSides, RoleWord};
use raftq_common::number::to_u16;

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

impl Rule {
    /// Its links and actions if it becomes active while `leader` leads a cluster of `nodes`.
    /// `choice` selects among nodes.
    #[must_use]
    pub fn bind(&self, leader: NodeId, choice: u64, nodes: usize, draws: &mut Draws) -> Bound {
        let Some(words) = &self.words else {
            return Bound { links: self.links.clone(), actions: self.actions.clone() };
        };
        let meant = ResolvedSides { leader: Some(leader), choice, ..ResolvedSides::default() };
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

    /// Whether both do the same to the same packets, whatever their names, their times, their
    /// places in a table, and the nodes to which their words are bound.
    #[must_use]
    pub fn acts_like(&self, other: &Self) -> bool {
        let is_bound = self.words.is_some();
        let is_same = |pair: (&Action, &Action)| match pair {
            (Action::Trigger(own), Action::Trigger(theirs)) => {
                is_bound || own.nodes == theirs.nodes
            }
            (Action::Hold(own), Action::Hold(theirs))
                if matches!((own.until, theirs.until), (Until::Rule(_), Until::Rule(_))) =>
            {
                true
            }
            (own, theirs) => own == theirs,
        };
        (&self.words, &self.sides, &self.filter) == (&other.words, &other.sides, &other.filter)
            && self.on.map(|on| on.event) == other.on.map(|on| on.event)
            && self.actions.len() == other.actions.len()
            && self.actions.iter().zip(&other.actions).all(is_same)
            && (is_bound || self.links == other.links)
    }
}

impl Fault {
    /// Whether both do the same to the same nodes, whatever their names and times.
    #[must_use]
    pub fn acts_like(&self, other: &Self) -> bool {
        (self.action, &self.host, &self.words) == (other.action, &other.host, &other.words)
            && (self.words.is_some() || self.nodes == other.nodes)
    }

    /// The nodes on which it is performed if `leader` leads a cluster of `nodes`.
    #[must_use]
    pub fn bind(
        &self,
        leader: NodeId,
        choice: u64,
        nodes: usize,
        draws: &mut Draws,
    ) -> Vec<NodeId> {
        let Some(words) = &self.words else { return self.nodes.clone() };
        let meant = ResolvedSides { leader: Some(leader), choice, ..ResolvedSides::default() };
        let bits = draws.drawn(words, &meant, all(nodes)).bits(&meant, all(nodes));
        (0..to_u16(nodes)).filter(|node| bits & (1 << node) != 0).map(NodeId).collect()
    }
}
