//! Packets while no rule applies: before the rules' clock has started, and after the rules were
//! lifted. All pass, but their messages are read, so the link of each packet is still needed.

use super::flows::{Dialler, FlowKey};
use super::identity::Ends;
use super::{Content, Decision, Engine, Facts};
use crate::packet::{LinkId, PacketView};
use crate::time::Nanos;

impl Engine {
    /// Finds the links of packets also while the rules' clock does not run, until
    /// [`Engine::drain`]. Such packets are not counted.
    pub fn observe(&mut self) {
        self.observes = true;
    }

    /// Whether one end of a packet is known to be no node.
    #[must_use]
    pub fn is_of_stranger(&self, view: &PacketView) -> bool {
        let (key, _) = FlowKey::of(view.src, view.dst, view.proto);
        matches!(self.plan.identity.ends(view), Ends::Foreign)
            || self.flows.find(&key).is_some_and(|it| matches!(it.dialler, Dialler::Stranger(_)))
    }

    /// Whether a packet is at a port for the clients of a test, where there are no Raft messages.
    #[inline]
    #[must_use]
    pub fn is_at_client_port(&self, view: &PacketView) -> bool {
        self.plan.identity.serves_at(&view.src) || self.plan.identity.serves_at(&view.dst)
    }

    /// Whether one end of a link is the clients of a test.
    #[inline]
    #[must_use]
    pub fn is_of_local_clients(&self, link: LinkId) -> bool {
        self.plan.identity.local_clients().is_some_and(|clients| {
            let (from, to) = link.ends(self.plan.table.nodes.len());
            from == clients || to == clients
        })
    }

    /// Lets a packet pass while the rules' clock does not run.
    #[inline(never)]
    pub(super) fn pass(
        &mut self,
        now: Nanos,
        view: &PacketView,
        content: &Content<'_>,
    ) -> Decision {
        if !self.observes {
            self.plan.counters.totals.packets.add(1);
            self.receive_unjudged(now, view, content);
            return Decision::foreign();
        }
        let nodes = self.plan.table.nodes.len();
        let (peer, to_peer) = match self.plan.identity.ends(view) {
            Ends::Known(from, to) => {
                return self.pass_on(now, LinkId::new(from, to, nodes), view, content);
            }
            Ends::Foreign => return Decision::foreign(),
            Ends::ToNode(peer) => (peer, true),
            Ends::FromNode(peer) => (peer, false),
        };
        let found = self.find_flow(now, view);
        let is_asked = match self.dialler(found.flow, to_peer, content.messages) {
            Dialler::Node(other) => {
                return self.pass_on(now, self.link(peer, other, to_peer), view, content);
            }
            Dialler::Stranger(until) | Dialler::Unfound(until) | Dialler::Closed(until) => {
                now >= until
            }
            Dialler::Unasked | Dialler::Asked => true,
            Dialler::Unnamed => false,
        };
        self.receive_unjudged(now, view, content);
        let mut facts = Facts::of(view, LinkId(0));
        facts.is_of(found);
        if is_asked { Decision::ask(peer, to_peer, facts) } else { Decision::foreign() }
    }

    fn pass_on(
        &mut self,
        now: Nanos,
        link: LinkId,
        view: &PacketView,
        content: &Content<'_>,
    ) -> Decision {
        let (from, _) = link.ends(self.plan.table.nodes.len());
        self.receive(now, Some(from), Some(link), content.messages, content.entries);
        let facts = Facts::of(view, link);
        self.note_ports(&facts);
        Decision { facts: Some(facts), ..Decision::foreign() }
    }
}
