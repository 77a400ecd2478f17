//! Which peer ports the packets of a link have used. Unlike other counters, this includes the times
//! in which no rule applies.

use super::count::Count;
use crate::packet::{LinkId, Proto};
use crate::rules::table::Node;

/// The use of peer ports on one link.
#[derive(Debug, Default)]
pub struct PortUse {
    /// The receiver's ports that packets went to, as in [`port_bit`].
    pub to: Count,
    /// The sender's ports that packets came from.
    pub from: Count,
    /// TCP segments to a port of the receiver. Its kernel responds to them.
    pub requests: Count,
    /// 1 after a datagram, a SYN or data. The kernel of a node that is down still sends resets, and
    /// acknowledgements on the connections that the process has left.
    pub has_process: Count,
}

/// The bit of a node's peer port; 0 for any other port.
#[inline]
#[must_use]
pub fn port_bit(node: &Node, port: u16) -> u64 {
    node.endpoints.iter().position(|end| end.port == port).map_or(0, |i| 1 << i.min(63))
}

impl PortUse {
    /// Notes segments with this source port and destination port.
    #[inline]
    pub fn note(&self, nodes: &[Node], link: LinkId, proto: Proto, ports: [u16; 2], count: u64) {
        let (sender, receiver) = link.ends(nodes.len());
        let from = port_bit(&nodes[usize::from(sender.0)], ports[0]);
        let to = port_bit(&nodes[usize::from(receiver.0)], ports[1]);
        self.merge([to, from, 0, 0]);
        if to != 0 && proto == Proto::Tcp {
            self.requests.add(count);
        }
    }

    /// Notes whether packets have shown that a process runs at the sender.
    #[inline]
    pub fn note_process(&self, is_shown: bool) {
        self.has_process.set(self.has_process.get() | u64::from(is_shown));
    }

    /// Takes in what another observer of the same packets has seen.
    #[inline]
    pub fn merge(&self, [to, from, requests, has_process]: [u64; 4]) {
        self.to.set(self.to.get() | to);
        self.from.set(self.from.get() | from);
        self.requests.set(self.requests.get().max(requests));
        self.note_process(has_process > 0);
    }

    /// The fields, in their order.
    #[must_use]
    pub fn read(&self) -> [u64; 4] {
        [&self.to, &self.from, &self.requests, &self.has_process].map(Count::get)
    }
}
