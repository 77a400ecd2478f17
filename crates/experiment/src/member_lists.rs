//! Compares the members that each node lists, as part of the check `replicas`.

use raftq_common::clock::wait_for;
use raftq_common::text::shown;
use raftq_harness::cluster::Cluster;
use raftq_results::verdicts::CheckVerdict;
use std::time::Duration;

const STEP: Duration = Duration::from_millis(100);

/// The members that a node lists, if it does. Call all of these in the namespace of the clients.
pub(super) fn of(cluster: &Cluster, node: usize) -> Option<String> {
    cluster.adapter().lists_members().then(|| list(cluster, node).ok())?
}

/// How two of the nodes that respond differ now.
pub(super) fn difference(cluster: &Cluster, nodes: &[usize]) -> Option<String> {
    cluster.adapter().lists_members().then(|| compare(cluster, nodes).err())?
}

/// The verdict on the members, and why. A difference has to stay the same for the whole `limit`.
pub(super) fn judge(cluster: &Cluster, nodes: &[usize], limit: Duration) -> (CheckVerdict, String) {
    let mut seen = Vec::new();
    let equal = || compare(cluster, nodes).map_err(|difference| seen.push(difference)).ok();
    let equal = wait_for("equal members", limit, STEP, equal);
    seen.dedup();
    match (equal, &seen[..]) {
        (Ok(remark), _) => (CheckVerdict::Holds, remark),
        (_, [one]) if !raftq_common::clock::interrupted() => (CheckVerdict::Violated, one.clone()),
        _ => (CheckVerdict::NotMade, "the members did not stop changing".into()),
    }
}

/// What was found equal, or a difference.
fn compare(cluster: &Cluster, nodes: &[usize]) -> Result<String, String> {
    let all: Vec<_> = nodes.iter().map(|it| (cluster.name(*it), list(cluster, *it))).collect();
    let mut lists = all.iter().filter_map(|(node, list)| Some((node, list.as_ref().ok()?)));
    if let Some((first, usual)) = lists.next()
        && let Some((other, odd)) = lists.find(|(_, list)| *list != usual)
    {
        return Err(format!("the members differ: {first} lists {usual}; {other} lists {odd}"));
    }
    Ok(match all.iter().find_map(|(node, list)| Some((node, list.as_ref().err()?))) {
        Some((node, why)) => format!("the members of {node} were not compared: {}", shown(why)),
        None => "they list the same members".into(),
    })
}

fn list(cluster: &Cluster, node: usize) -> Result<String, String> {
    let listed = cluster.listed_by(node)?;
    let role = |votes| if votes { "" } else { " (no vote)" };
    let mut all: Vec<_> =
        listed.iter().map(|it| format!("{}{}", shown(&it.name), role(it.votes))).collect();
    all.sort();
    Ok(all.join(", "))
}
