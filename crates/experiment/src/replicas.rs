//! The check `replicas`: whether all nodes have the same data at the end.

use super::idle_comparison::IdleComparisons;
use super::loads::LoadResults;
use super::{Experiment, member_lists};
use raftq_common::check::CheckName;
use raftq_harness::adapter::Adapter;
use raftq_harness::check::shortened;
use raftq_harness::clients::replicas::{Compared, Comparison, Difference, Reads, missing};
use raftq_harness::clients::{Sessions, layered, padded};
use raftq_harness::cluster::{Cluster, NodeState};
use raftq_harness::history::{self, Function, shape};
use raftq_harness::system::{Extra, Request};
use raftq_harness::workloads::{self, Workload};
use raftq_results::run_record::Checked;
use raftq_results::verdicts::CheckVerdict;
use serde_json::{Value, json};
use std::time::Duration;

/// How long a difference has to last.
const LASTING: Duration = Duration::from_secs(2);

/// The number of differences that are described.
const SHOWN: usize = 3;

/// `None` if the check does not apply. If the run `is_decided`, no node is waited for.
pub(super) fn check(
    run: &Experiment,
    cluster: &Cluster,
    sessions: &Sessions,
    loads: &[LoadResults],
    is_decided: bool,
) -> raftq_common::Result<Option<Checked>> {
    let (adapter, is_asked) = (&run.adapter, run.scenario.checks.contains(&CheckName::Replicas));
    let has_digest = adapter.has(Extra::Digest);
    let is_local = |workload: &dyn Workload| {
        let extras = workload.description().local_reads;
        !extras.is_empty() && extras.iter().all(|extra| adapter.has(*extra))
    };
    let sees_all = has_digest || loads.iter().all(|load| is_local(load.workload));
    let members = (0..cluster.size()).filter(|&i| cluster.is_member(i));
    let (nodes, dead): (Vec<_>, Vec<_>) =
        members.partition(|&i| cluster.state(i) == NodeState::Running);
    if !(is_asked || (run.wants(CheckName::Replicas) && sees_all && nodes.len() > 1)) {
        return Ok(None);
    }
    let sessions = local(adapter, sessions);
    let reads = loads.iter().zip(&run.scenario.loads).map(|(load, spec)| {
        let mut calls = load.workload.final_calls(&load.keys);
        // Other reads may be answered by any node, so a digest says more.
        let is_read = is_local(load.workload) || !has_digest;
        calls.retain(|call| is_read && matches!(call.f, Function::Read | Function::List));
        Reads {
            sessions: padded(&sessions, spec.value_size as usize),
            workload: load.workload,
            calls,
        }
    });
    let limit = Duration::from(run.scenario.recovery_timeout(adapter));
    let comparison = Comparison {
        reads: reads.collect(),
        sessions,
        nodes,
        has_digest,
        limit: if is_decided && adapter.has(Extra::LocalRead) { 2 * LASTING } else { limit },
        // Only a local read proves that a node has caught up.
        lasting: if adapter.has(Extra::LocalRead) { LASTING } else { limit },
    };
    let names =
        |nodes: &[usize]| nodes.iter().map(|&i| cluster.name(i)).collect::<Vec<_>>().join(", ");
    // Nodes that are missing are the subject of `rejoins`.
    let open = CheckVerdict::NotMade;
    let compared = cluster.clients().inside(|| comparison.run())?;
    // The members of a running cluster are part of its steady state.
    let members = || member_lists::judge(cluster, &comparison.nodes, limit);
    let has_members =
        compared == Compared::Same && run.running.is_none() && adapter.lists_members();
    let members = has_members.then(|| cluster.clients().inside(members)).transpose()?;
    if let Some(result) = members.clone().filter(|it| it.0 != CheckVerdict::Holds) {
        return Ok(Some(Checked::new(CheckName::Replicas, result)));
    }
    let (verdict, mut detail) = match compared {
        Compared::Different(all) => {
            let shown = all.iter().take(SHOWN).map(|one| describe(one, cluster, loads));
            let more = (all.len() > SHOWN).then(|| format!("and {} more", all.len() - SHOWN));
            (CheckVerdict::Violated, shown.chain(more).collect::<Vec<_>>().join("\n"))
        }
        Compared::Behind(nodes) => (
            open,
            format!(
                "{} did not catch up, or did not answer, within {:?}",
                names(&nodes),
                comparison.limit
            ),
        ),
        Compared::Changing => (open, "the data did not stop changing".into()),
        Compared::Same if !dead.is_empty() => (open, format!("{} did not run", names(&dead))),
        Compared::Same if !sees_all => {
            (open, "the responses agree, but the adapter has no local reads and no digest".into())
        }
        Compared::Same => {
            let keys: usize = comparison.reads.iter().map(|reads| reads.calls.len()).sum();
            let what = [
                (keys > 0).then(|| format!("{keys} key{}", if keys == 1 { "" } else { "s" })),
                has_digest.then(|| "the digest".into()),
            ];
            let what: Vec<String> = what.into_iter().flatten().collect();
            (
                CheckVerdict::Holds,
                format!("{} nodes agree on {}", comparison.nodes.len(), what.join(" and ")),
            )
        }
    };
    detail.extend(members.map(|(_, remark)| format!("; {remark}")));
    Ok(Some(Checked { check: CheckName::Replicas, verdict, detail }))
}

/// The result, together with that of the comparisons which steps have made.
pub(super) fn with_idle(
    run: &Experiment,
    result: Option<Checked>,
    idle: &IdleComparisons,
) -> Option<Checked> {
    if let Some(detail) = &idle.violation {
        return Some(Checked::new(CheckName::Replicas, (CheckVerdict::Violated, detail)));
    }
    let is_violated = result.as_ref().is_some_and(|it| it.verdict == CheckVerdict::Violated);
    if let Some(why) = &idle.doubt
        && !is_violated
        && !run.scenario.rehearse(run.protocol()).is_ok_and(|it| it.table.steps.are_optional)
    {
        let detail = format!("a comparison without a write has shown nothing: {why}");
        return Some(Checked::new(CheckName::Replicas, (CheckVerdict::Undecided, detail)));
    }
    result.map(|it| Checked { detail: it.detail + &idle.remark().unwrap_or_default(), ..it })
}

/// Sessions that read from the called node, as far as the adapter can.
pub(super) fn local(adapter: &Adapter, sessions: &Sessions) -> Sessions {
    let [reads, lists] = [Extra::LocalRead, Extra::LocalList].map(|extra| adapter.has(extra));
    layered(sessions, move |_, request, call| match request {
        Request::Read { key } if reads => {
            call(&Request::Extra(Extra::LocalRead, json!({ "key": key })))
        }
        Request::List { prefix } if lists => {
            call(&Request::Extra(Extra::LocalList, json!({ "prefix": prefix })))
        }
        other => call(other),
    })
}

/// How many bytes of two long texts to leave out, so that their first difference is shown.
fn common_start(one: &str, other: &str) -> usize {
    const CONTEXT: usize = 20;
    if shortened(one.into()) != shortened(other.into()) {
        return 0;
    }
    let equal = one.chars().zip(other.chars()).take_while(|(a, b)| a == b).count();
    one.chars().take(equal.saturating_sub(CONTEXT)).map(char::len_utf8).sum()
}

fn describe(
    Difference { key, odd, usual }: &Difference,
    cluster: &Cluster,
    loads: &[LoadResults],
) -> String {
    let common = common_start(&shape::text(&odd.1), &shape::text(&usual.1));
    let value = |value: &Value| match value {
        Value::Null => "nothing".into(),
        Value::Array(all) => format!("{} elements", all.len()),
        other if common > 0 => shortened(format!("...{}", &shape::text(other)[common..])),
        other => shortened(shape::text(other)),
    };
    let (node, other) = (cluster.name(odd.0), cluster.name(usual.0));
    let both = format!("{node} has {}, {other} has {}", value(&odd.1), value(&usual.1));
    let Some((load, key)) = key else { return format!("the digest of {node} differs: {both}") };
    let calls =
        workloads::read_history(&loads[*load].history).map(|read| read.calls).unwrap_or_default();
    let lost = [(usual, odd), (odd, usual)].into_iter().filter_map(|(has, without)| {
        let first = missing(&has.1, &without.1).into_iter().next()?;
        let wrote = |call: &&history::Call| {
            *call.key == **key && (*call.asked == first || call.asked[1] == first)
        };
        Some((calls.iter().find(wrote)?, cluster.name(without.0)))
    });
    // Of two values of a register, the later one is missing.
    let write = lost.max_by_key(|(call, _)| call.end.unwrap_or(call.begin)).map(|(call, node)| {
        let when = call.end.map_or("never acknowledged".into(), |end| {
            format!("acknowledged at {:.3} s", end as f64 / 1e9)
        });
        format!("; {node} is missing `{}` ({when})", loads[*load].workload.describe(call, true))
    });
    format!("{node} differs in {key}: {both}{}", write.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_in_the_middle_of_long_values_is_shown() {
        let [one, other] = ["1", "2"].map(|middle| format!("{0}{middle}{0}", "ä".repeat(100)));
        assert!(shortened(format!("...{}", &one[common_start(&one, &other)..])).contains('1'));
        assert_eq!(common_start("a1", "a2"), 0);
    }
}
