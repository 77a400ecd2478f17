//! Finds the nodes that words such as `leader` and `random` mean when an activation starts.

use super::activation::Binding;
use super::record::RuleId;
use super::{Controller, Leader, Mode, Refusal};
use raftq_core::engine::NeedsGroups;
use raftq_core::packet::{LinkId, NodeId};
pub(super) use raftq_core::rules::table::binding::choice;
use raftq_core::rules::table::binding::{Bound, links};
use raftq_core::rules::table::{NodeBits, OpenSides, ResolvedSides, RoleWord};
use raftq_results::facts::Fact;

/// The indices of these nodes.
pub(super) fn each(nodes: NodeBits) -> impl Iterator<Item = usize> {
    (0..nodes.bit_width() as usize).filter(move |i| nodes & 1 << i != 0)
}

impl Controller {
    /// Binds the next activation of a rule to the current leader.
    pub(super) fn bind(&mut self, id: RuleId, number: u32) -> Result<Binding, Refusal> {
        let choice = choice(self.records[id].name(), self.file.seed, number.into());
        self.bind_to(id, self.observed.leader, choice)
    }

    pub(super) fn bind_to(
        &mut self,
        id: RuleId,
        leader: Option<Leader>,
        choice: u64,
    ) -> Result<Binding, Refusal> {
        let (spec, all) = (&self.records[id].spec, self.file.nodes.len());
        let node = leader.map(|leader| leader.node);
        let unknown = || {
            let why = match leader {
                None => format!("`{}` depends on the leader, and none is known", spec.name),
                Some(_) => format!("the nodes of `{}` are only known after its event", spec.name),
            };
            Refusal::new(why, "switch it on when there is a leader, or use names of nodes")
        };
        // If a leader can become known, not even a random node is picked without one.
        let expects_leader = self.setup.can_ask || self.file.protocol.is_some();
        if leader.is_none() && (spec.needs_leader() || (expects_leader && spec.has_roles())) {
            return Err(unknown());
        }
        let mut binding = Binding { leader, choice, ..Binding::default() };
        let leads = node.unwrap_or(NodeId(0));
        let Some(rule) = &spec.rule else {
            let nodes = self.records[id].fault().bind(leads, choice, &self.file, &mut self.draws);
            binding.nodes = nodes.iter().fold(0, |bits, node| bits | 1 << node.0);
            return Ok(binding);
        };
        let mut sides = rule.sides.clone();
        if let Some((OpenSides { from, to, .. }, leader)) = sides.as_mut().zip(node) {
            *from = self.draws.drawn(from, leader, &self.file);
            *to = self.draws.drawn(to, leader, &self.file);
        }
        if rule.words.is_some() {
            binding.bound = Some(rule.bind(leads, choice, &self.file, &mut self.draws));
        } else if let Some(sides) = sides.as_ref().filter(|sides| !sides.follows()) {
            // It is switched on without its event.
            let meant = ResolvedSides { current: node, ..self.file.roles(node, choice) };
            let links = Some(links(sides, &meant, all)).filter(|links| !links.is_empty());
            let links = links.ok_or_else(unknown)?;
            binding.bound = Some(Bound { links, victims: None });
        } else if let Some(sides) = sides.as_ref().filter(|_| rule.on.is_some()) {
            let meant = self.file.roles(node, choice);
            binding.sides = Some(bind_fixed_roles(sides, &meant, all).ok_or_else(unknown)?);
        }
        Ok(binding)
    }

    /// The engine holds all packets until a table has the nodes of the groups of a rule.
    pub(super) fn pick_groups(&mut self, NeedsGroups { rule, leader }: NeedsGroups) {
        self.tables.is_outdated = true;
        let listed = self.records.listed.iter().map(|id| &self.records[*id]);
        let rules = listed.filter(|it| it.continuity.id == rule).flat_map(|it| &it.spec.rule);
        for sides in rules.flat_map(|rule| &rule.sides) {
            for set in [&sides.from, &sides.to, &sides.node] {
                self.draws.draw(set, leader, &self.file);
            }
        }
    }

    /// Reports the links of a rule with roles.
    pub(super) fn note_bound(&mut self, id: RuleId, binding: &Binding) {
        let has_roles = self.records[id].spec.has_roles();
        let Some(bound) = binding.bound.as_ref().filter(|_| has_roles) else { return };
        let links: Vec<String> = bound.links.iter().map(|link| self.link_text(*link)).collect();
        let by = self.leader_text(id, binding);
        let what = if links.is_empty() {
            format!("has no links: both sides are the same node{}", bracketed(&by))
        } else {
            format!("bound: {}{}", links.join(", "), bracketed(&by))
        };
        self.note(self.t, id, &what, links, Some(Fact::Bound { by }));
    }

    /// The leader and how it is known, if it has determined the nodes. Otherwise empty.
    pub(super) fn leader_text(&self, id: RuleId, binding: &Binding) -> String {
        let leader = binding.leader.filter(|_| self.records[id].spec.needs_leader());
        let Some(Leader { node, term }) = leader else { return String::new() };
        let name = self.node_name(node.0.into());
        match (term, self.setup.mode) {
            (Some(term), Mode::Recording) => format!("{name} leads in term {term}"),
            (Some(term), _) => format!("{name} leads in term {term}, as heard on the wire"),
            (None, _) => format!("{name} leads, as the nodes report"),
        }
    }

    pub(super) fn link_text(&self, link: LinkId) -> String {
        let (from, to) = link.ends(self.file.nodes.len());
        format!("{}>{}", self.node_name(from.0.into()), self.node_name(to.0.into()))
    }

    pub(super) fn node_name(&self, node: usize) -> &str {
        &self.file.nodes[node].name
    }

    pub(super) fn node_names(&self, nodes: NodeBits) -> Vec<String> {
        each(nodes).map(|node| self.node_name(node).to_owned()).collect()
    }
}

/// Replaces all words but `current leader` by their nodes. `None` if these are unknown.
fn bind_fixed_roles(sides: &OpenSides, meant: &ResolvedSides, nodes: usize) -> Option<OpenSides> {
    let (mut sides, all) = (sides.clone(), (0..nodes).fold(0, |all, node| all | 1 << node));
    for set in [&mut sides.from, &mut sides.to] {
        if set.words.iter().any(|it| it.word != RoleWord::CurrentLeader) {
            set.named = Some(set.bits(meant, all)).filter(|named| *named != 0)?;
            set.words.retain(|it| it.word == RoleWord::CurrentLeader);
        }
    }
    Some(sides)
}

/// A remark for the end of a sentence, if it is not empty.
pub(super) fn bracketed(remark: &str) -> String {
    if remark.is_empty() { String::new() } else { format!(" ({remark})") }
}
