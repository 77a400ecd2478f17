//! Nodes that do not come back by themselves after a restart, such as a Vault with a Shamir seal.

use super::Found;
use raftq_core::rules::table::Node;
use raftq_discover::names::Names;
use raftq_discover::survey;
use raftq_harness::adapter::{Adapter, place_at};

/// Why the node with index `i` would stay down. Unless its cluster was `found` by an adapter, the
/// shipped one for its program is asked.
#[must_use]
pub fn stays_down(found: Option<&Found>, nodes: &[Node], i: usize) -> Option<String> {
    // raftq starts no other node again.
    let node = nodes.get(i).filter(|node| node.container().is_some())?;
    if let Some(found) = found {
        return found.adapter.stays_down(found.places.get(i)?.as_ref());
    }
    let adapter = Adapter::load(survey::adapter_of_node(node)?).ok()?;
    let at = Names::new(false).client_address(node, &[adapter.ports()["client"]]).ok().flatten();
    let place = at.and_then(|at| place_at(&at.to_string(), &node.name, None).ok());
    adapter.stays_down(place.as_ref())
}
