//! Compares the members that each node lists, as part of the check `replicas`.

use raftq_common::clock::wait_for;
use raftq_common::text::shown;
use raftq_harness::cluster::Cluster;
use std::time::Duration;

const CALL: Duration = Duration::from_millis(500);
const STEP: Duration = Duration::from_millis(100);

/// How two of the nodes that respond differ now. Call it in the namespace of the clients.
pub(super) fn difference(cluster: &Cluster, nodes: &[usize]) -> Option<String> {
    let nodes = nodes.iter().filter(|_| cluster.adapter().lists_members());
    let mut lists =
        nodes.filter_map(|node| Some((cluster.name(*node), list(cluster, *node).ok()?)));
    let (first, usual) = lists.next()?;
    let (other, odd) = lists.find(|(_, list)| *list != usual)?;
    Some(format!("the members differ: {first} lists {usual}; {other} lists {odd}"))
}

/// The difference, if it stays the same for so long.
pub(super) fn lasting_difference(
    cluster: &Cluster,
    nodes: &[usize],
    lasting: Duration,
) -> Option<String> {
    let first = difference(cluster, nodes)?;
    let has_changed = || (difference(cluster, nodes).as_ref() != Some(&first)).then_some(());
    let has_lasted = wait_for("equal members", lasting, STEP, has_changed).is_err();
    (has_lasted && !raftq_common::clock::interrupted()).then_some(first)
}

/// What the result has to say about the members, if no difference has lasted.
pub(super) fn remark(cluster: &Cluster, nodes: &[usize]) -> String {
    let error = |node: &usize| Some((cluster.name(*node), list(cluster, *node).err()?));
    match nodes.iter().find_map(error) {
        Some((node, why)) => format!("; the members of {node} were not compared: {}", shown(&why)),
        None if difference(cluster, nodes).is_some() => "; their members still change".into(),
        None => "; they list the same members".into(),
    }
}

fn list(cluster: &Cluster, node: usize) -> Result<String, String> {
    let inspector = cluster.adapter().inspector(cluster.places(), node);
    let listed = inspector.map_err(|e| e.to_string())?.members(CALL)?;
    let role = |votes| if votes { "" } else { " (no vote)" };
    let mut all: Vec<_> =
        listed.iter().map(|it| format!("{}{}", shown(&it.name), role(it.votes))).collect();
    all.sort();
    Ok(all.join(", "))
}
