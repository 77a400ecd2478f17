//! Whether the nodes' data was where faults and restarts treat it as a real host would.

use raftq_common::Error;
use raftq_common::not_data::is_for_all_logs;
use raftq_core::rules::host_faults::Observed;
use raftq_harness::cluster::{Cluster, DiskUse};
use raftq_harness::system::{Operation, Promise};
use raftq_results::gap::Missing;

const STORE: &str = "let the nodes store their data in `{{ node.data }}`";

fn if_no_data(cluster: &Cluster) -> String {
    let too_wide = cluster.adapter().not_data().iter().find(|pattern| is_for_all_logs(pattern));
    let but = too_wide.map_or_default(|it| format!(" (`{it}` is too wide: a log can be data)"));
    format!(
        "list files without data in the adapter's `node.not_data`, with `*` for what varies{but}"
    )
}

/// Lets only the changes count that the clients' writes may have caused.
pub(super) fn begin(cluster: &Cluster) -> Result<(), Error> {
    cluster.begin_load()?;
    let promise = cluster.adapter().promises().remove(&Operation::Write);
    if promise.is_some_and(|it| it != Promise::Nothing) { uses(cluster).map(drop) } else { Ok(()) }
}

/// Why the power failures have tested nothing, if so. Fails if a node has lost its disk: what it
/// did then is not the system's fault.
pub(super) fn end(cluster: &Cluster) -> Result<Option<String>, Error> {
    let uses = uses(cluster)?;
    let (hint, list) = (format!("{STORE}, or use `crash`"), if_no_data(cluster));
    for (name, used) in &uses {
        if let DiskUse::Bypassed(what) = used {
            return Ok(Some(format!("the power failure of {name} {what}; {hint}; {list}")));
        }
    }
    let names: Vec<&str> = uses.iter().map(|(name, _)| *name).collect();
    let is_unused = !uses.is_empty() && uses.iter().all(|(_, it)| *it == DiskUse::Changes(0));
    Ok(is_unused.then(|| {
        format!(
            "the power failure of {} could lose no data of the run, since none was written to the \
             disk before it; {hint}",
            names.join(", ")
        )
    }))
}

/// Why files outside the data directories have kept a wipe from its effect, or may explain a
/// violation. One node stands for all.
pub(super) fn other_files(cluster: &Cluster) -> Result<Vec<(Missing, String)>, Error> {
    let all = (0..cluster.size()).map(|i| Ok((cluster.name(i), cluster.other_files(i)?)));
    let list = if_no_data(cluster);
    let shared = cluster.shared_files()?.map(|what| format!("{what}; {STORE}; {list}"));
    let mut gaps = Vec::from_iter(shared.map(|cause| (Missing::Data, cause)));
    for (name, observed) in all.collect::<Result<Vec<_>, Error>>()? {
        let said = |what| format!("{name} {what}; {STORE}; {list}");
        match observed {
            Observed::Missed(what) => {
                return Ok([Missing::Fault, Missing::Data]
                    .map(|it| (it, said(what.clone())))
                    .into());
            }
            Observed::Done(Some(what)) if gaps.is_empty() => gaps.push((Missing::Data, said(what))),
            _ => {}
        }
    }
    Ok(gaps)
}

/// The nodes that have had a power failure, each with what it had stored.
fn uses(cluster: &Cluster) -> Result<Vec<(&str, DiskUse)>, Error> {
    let of_node = |i| {
        let (name, hint) = (cluster.name(i), "`dmesg` shows whether the OOM killer has ended it");
        let used = cluster.disk_use(i).map_err(|why| {
            Error::with_hint(format!("{name} has lost its disk, so nothing is judged: {why}"), hint)
        });
        used.map(|used| Some((name, used?))).transpose()
    };
    (0..cluster.size()).filter_map(of_node).collect()
}
