//! What helps to understand the result of a run, and does not change it.

use super::leader;
use raftq_harness::adapter::LeaderSource;
use raftq_harness::cluster::Cluster;

/// Explains a violation after a restart.
pub const IN_MEMORY: &str =
    "no node has written a file into its data directory or its working directory";

const NO_WRITE: &str = "the adapter has no `write`, so only elections were tested: a leader that a \
                        majority follows counts as a successful write";

const NO_LOAD: &str = "no load has run, so nothing shows whether acknowledged writes stay";

pub(super) fn of(cluster: &Cluster, has_load: bool, is_ambiguous: bool) -> Vec<String> {
    let adapter = cluster.adapter();
    let source = adapter.leader_source().filter(|it| *it != LeaderSource::Status);
    let fixed = [
        source.map(|_| if is_ambiguous { leader::AMBIGUOUS } else { leader::source(source) }),
        (!adapter.has_write()).then_some(NO_WRITE),
        (adapter.has_write() && !has_load).then_some(NO_LOAD),
        is_in_memory(cluster).then_some(IN_MEMORY),
    ];
    fixed.into_iter().flatten().map(str::to_owned).collect()
}

pub(super) fn is_in_memory(cluster: &Cluster) -> bool {
    let (adapter, mut nodes) = (cluster.adapter(), cluster.places().iter());
    adapter.disk().is_none()
        && nodes.all(|node| node.netns.is_some() && node.data.is_dir() && !adapter.has_stored(node))
}
