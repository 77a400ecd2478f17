//! The engine's naive twin: silenced nodes, of which no packet passes.

use super::{Event, Naive};
use raftq_core::packet::LinkId;

impl Naive {
    /// Starts a fault that silences these nodes. With `held`, packets of them that are held are
    /// dropped, too.
    pub fn silence(&mut self, fault: u16, nodes: &[u16], held: bool) -> Vec<Event> {
        self.begin(fault, nodes.to_vec(), held, None)
    }

    /// Ends the silence of a node for one fault.
    pub fn speak(&mut self, node: u16) {
        let depth = self.silences.entry(node).or_default();
        *depth = depth.saturating_sub(1);
        if *depth == 0 {
            self.dying.remove(&node);
        }
    }

    pub(super) fn kills(&self, fault: u16) -> bool {
        self.table.faults.get(usize::from(fault)).is_some_and(|it| it.action.name() != "pause")
    }

    pub(super) fn is_from_dying(&self, link: LinkId) -> bool {
        self.dying.contains(&link.ends(self.table.nodes.len()).0.0)
    }

    pub(super) fn begin(
        &mut self,
        fault: u16,
        nodes: Vec<u16>,
        held: bool,
        by: Option<LinkId>,
    ) -> Vec<Event> {
        for node in &nodes {
            *self.silences.entry(*node).or_default() += 1;
        }
        if self.kills(fault) {
            self.dying.extend(&nodes);
        }
        let mut events = Vec::new();
        self.held.sort_by_key(|held| (held.due, held.arrival));
        for one in std::mem::take(&mut self.held) {
            if held && self.ends_at(one.link, &nodes) {
                if self.is_from_dying(one.link) && !one.trimmed {
                    self.lose(&one.view, one.flow, true);
                }
                let segments = u64::from(one.view.segments);
                self.link(one.link).dropped += segments;
                self.silenced += segments;
                events.push(Event::Left { packet: one.arrival, dropped: true });
            } else {
                self.held.push(one);
            }
        }
        events.push(Event::Silent { fault, nodes, by });
        events
    }

    fn ends_at(&self, link: LinkId, nodes: &[u16]) -> bool {
        let (from, to) = link.ends(self.table.nodes.len());
        nodes.contains(&from.0) || nodes.contains(&to.0)
    }

    pub(super) fn is_silent(&self, link: LinkId) -> bool {
        let silent = self.silences.iter().filter(|(_, depth)| **depth > 0);
        let silent: Vec<u16> = silent.map(|(node, _)| *node).collect();
        self.ends_at(link, &silent)
    }
}
