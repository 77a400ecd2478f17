//! Nodes whose restart does lasting harm, such as a Vault with a Shamir seal, or a NATS with a
//! stream in memory.

use super::Found;
use super::target::check_owner;
use raftq_core::rules::table::Node;
use raftq_discover::names::Names;
use raftq_discover::survey;
use raftq_harness::adapter::{Adapter, NodePlace, place_at};

/// Who wants a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChosenBy {
    /// It is in a rule. That is refused for a loss of data only if the node confirms the risk.
    User,
    /// raftq has chosen it, so the node has to confirm that it is harmless.
    Raftq,
}

/// Why the node with index `i` would stay down, or lose data. Unless its cluster was `found` by an
/// adapter, the shipped one for its program is asked.
#[must_use]
pub fn harm(found: Option<&Found>, nodes: &[Node], i: usize, by: ChosenBy) -> Option<String> {
    // raftq starts no other node again.
    let node = nodes.get(i).filter(|node| node.has_runtime())?;
    let ask = |adapter: &Adapter, place: Option<&NodePlace>| {
        let loss =
            || adapter.loses_data(place).filter(|it| by == ChosenBy::Raftq || !it.is_assumed);
        adapter.stays_down(place).or_else(loss).map(|it| it.why)
    };
    if let Some(found) = found {
        return ask(&found.adapter, found.places.get(i)?.as_ref());
    }
    let adapter = Adapter::load(survey::adapter_of_node(node)?).ok()?;
    let at = Names::new(false).client_address(node, &[adapter.ports()["client"]]).ok().flatten();
    let at = at.filter(|at| check_owner(&adapter, node, *at).is_ok());
    ask(&adapter, at.and_then(|at| place_at(&at.to_string(), &node.name, None).ok()).as_ref())
}
