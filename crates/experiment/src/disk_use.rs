//! Whether the nodes' disks have lasted, and whether a power failure could lose any of their data.

use raftq_common::Error;
use raftq_harness::cluster::Cluster;
use raftq_harness::system::{Operation, Promise};

/// Lets only the changes count that the clients' writes may have caused.
pub(super) fn begin(cluster: &Cluster) -> Result<(), Error> {
    let promise = cluster.adapter().promises().remove(&Operation::Write);
    if promise.is_some_and(|it| it != Promise::Nothing) {
        counts(cluster).map(drop)
    } else {
        Ok(())
    }
}

/// Why the power failures have tested nothing, if so. Fails if a node has lost its disk: what it
/// did then is not the system's fault.
pub(super) fn end(cluster: &Cluster) -> Result<Option<String>, Error> {
    let counts = counts(cluster)?;
    let names: Vec<&str> = counts.iter().map(|(name, _)| *name).collect();
    let is_unused = !counts.is_empty() && counts.iter().all(|(_, count)| *count == 0);
    Ok(is_unused.then(|| {
        format!(
            "the power failure of {} could lose no data of the run, since the disk had got at most \
             writes that were never synced or read, like those of a log file; let the nodes store \
             their data in `{{{{ node.data }}}}`, or use `crash`",
            names.join(", ")
        )
    }))
}

/// The nodes that have had a power failure, each with its changes before that.
fn counts(cluster: &Cluster) -> Result<Vec<(&str, u64)>, Error> {
    let of_node = |i| {
        let (name, hint) = (cluster.name(i), "`dmesg` shows whether the OOM killer has ended it");
        let count = cluster.count_changes(i).map_err(|why| {
            Error::with_hint(format!("{name} has lost its disk, so nothing is judged: {why}"), hint)
        });
        count.map(|count| Some((name, count?))).transpose()
    };
    (0..cluster.size()).filter_map(of_node).collect()
}
