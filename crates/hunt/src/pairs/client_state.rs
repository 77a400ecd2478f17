//! When the clients of a run had a watch open, or held a lease.

use super::situation::Situation;
use raftq_harness::history::{Call, Kind};
use raftq_harness::workloads::read_history;
use raftq_results::stored_run::StoredRun;
use std::collections::BTreeMap;

/// Whether the histories show a situation at this time. Those that need no client are always shown.
pub(crate) fn shows(run: &StoredRun<'_>, situation: &str, at: u64) -> bool {
    let is_in = match situation {
        _ if situation == Situation::Watch.name() => has_watch_at_each_node,
        _ if situation == Situation::Lease.name() => has_lease,
        _ => return true,
    };
    let mut all = run.history_names().into_iter().flat_map(|name| read_history(&run.path(&name)));
    all.any(|history| is_in(&history.calls, at))
}

fn has_watch_at_each_node(calls: &[Call], at: u64) -> bool {
    let mut nodes = BTreeMap::new();
    for call in calls.iter().filter(|it| it.f.word() == "watch" && it.begin < at) {
        *nodes.entry(&call.node).or_insert(false) |= call.end.is_none_or(|end| end > at);
    }
    !nodes.is_empty() && nodes.values().all(|is_open| *is_open)
}

fn has_lease(calls: &[Call], at: u64) -> bool {
    let begun = calls.iter().filter(|it| it.begin < at);
    let last: BTreeMap<_, _> = begun.map(|it| (it.process, it)).collect();
    last.values()
        .any(|it| ["acquire", "renew"].contains(&it.f.word()) && it.kind == Kind::Ok && it.done)
}
