//! The check `replicas`: whether all nodes have the same data at the end.

use super::idle_comparison::IdleComparisons;
use super::loads::LoadResults;
use super::{Experiment, member_lists};
use raftq_common::check::CheckName;
use raftq_common::ledger::{Ledger, Outcome, Source};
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

const CHANGING: &str = "the nodes differed, and their data did not stop changing; a `digest` has \
                        to depend only on the data";
const NOT_LOCAL: &str = "the responses agree, but the adapter has no local reads and no digest";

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
    let sees_all = has_digest || loads.iter().all(|load| is_local(adapter, load.workload));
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
        let is_read = is_local(adapter, load.workload) || !has_digest;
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
    let compared = cluster.clients().inside(|| comparison.run())?;
    let (check, has_local_read) = (CheckName::Replicas, adapter.has(Extra::LocalRead));
    let mut checked = match &compared {
        Compared::Different(all) => different(all, cluster, loads),
        Compared::Behind(nodes) => {
            let (late, limit) = (names(cluster, nodes), comparison.limit);
            let why = format!("{late} did not catch up, or did not answer, within {limit:?}");
            // Followers may refuse ordinary reads, and then nothing shows that they have caught up.
            let has_failed = has_local_read && adapter.has_write()
                || cluster.clients().inside(|| comparison.has_failing_digest())?;
            Checked::new(check, if has_failed { Outcome::Missing } else { Outcome::Unknown }, why)
        }
        Compared::Changing => Checked::new(check, Outcome::Missing, CHANGING),
        Compared::Same if !dead.is_empty() => {
            Checked::new(check, Outcome::Missing, format!("{} did not run", names(cluster, &dead)))
        }
        Compared::Same if !sees_all => Checked::not_made(check, NOT_LOCAL),
        Compared::Same => same(&comparison),
    };
    // The members of a running cluster are part of its steady state.
    if compared == Compared::Same && run.running.is_none() && adapter.lists_members() {
        let members = || member_lists::judge(cluster, &comparison.nodes, limit);
        checked = both(checked, cluster.clients().inside(members)?);
    }
    Ok(Some(checked))
}

/// Whether each node answers the reads of a workload from its own data.
fn is_local(adapter: &Adapter, workload: &dyn Workload) -> bool {
    let extras = workload.description().local_reads;
    !extras.is_empty() && extras.iter().all(|extra| adapter.has(*extra))
}

fn names(cluster: &Cluster, nodes: &[usize]) -> String {
    nodes.iter().map(|&i| cluster.name(i)).collect::<Vec<_>>().join(", ")
}

fn same(comparison: &Comparison) -> Checked {
    let keys: usize = comparison.reads.iter().map(|reads| reads.calls.len()).sum();
    let plural = if keys == 1 { "" } else { "s" };
    let parts = [
        (keys > 0).then(|| (Source::LocalRead, format!("{keys} key{plural}"))),
        comparison.has_digest.then(|| (Source::Digest, "the digest".into())),
    ];
    let (sources, parts): (Vec<_>, Vec<_>) = parts.into_iter().flatten().unzip();
    if parts.is_empty() {
        return Checked::not_made(CheckName::Replicas, "there was no key to compare");
    }
    let ledger: Ledger = comparison.nodes.iter().map(|_| Outcome::Passed).collect();
    let detail = format!("{} nodes agree on {}", ledger.passed, parts.join(" and "));
    Checked::new(CheckName::Replicas, ledger, detail).with_sources(sources)
}

fn different(all: &[Difference], cluster: &Cluster, loads: &[LoadResults]) -> Checked {
    let shown = all.iter().take(SHOWN).map(|one| describe(one, cluster, loads));
    let more = (all.len() > SHOWN).then(|| format!("and {} more", all.len() - SHOWN));
    let source =
        |one: &Difference| if one.key.is_some() { Source::LocalRead } else { Source::Digest };
    let detail = shown.chain(more).collect::<Vec<_>>().join("\n");
    Checked::new(CheckName::Replicas, Outcome::Violated, detail)
        .with_sources(all.iter().map(source))
}

/// The comparison of the `data` with a further `part`, whose passes cannot stand in for it.
pub(super) fn both(mut data: Checked, part: Checked) -> Checked {
    match (data.verdict(), part.verdict()) {
        (_, CheckVerdict::Violated) => part,
        (CheckVerdict::Violated, _) => data,
        _ => {
            data.ledger += Ledger { passed: 0, ..part.ledger };
            data.detail = format!("{}; {}", data.detail, part.detail);
            data.with_sources(part.sources)
        }
    }
}

/// The result, together with that of the comparisons which steps have made.
pub(super) fn with_idle(
    run: &Experiment,
    result: Option<Checked>,
    idle: &IdleComparisons,
) -> Option<Checked> {
    let is_optional =
        || run.scenario.rehearse(run.protocol()).is_ok_and(|rules| rules.table.steps.are_optional);
    match (result, idle.checked(is_optional)) {
        (Some(data), Some(idle)) => Some(both(data, idle)),
        (None, Some(idle)) => Some(idle).filter(|idle| idle.verdict() != CheckVerdict::NotMade),
        (result, None) => result,
    }
}

/// The result of a run that wants the check, if its adapter has no call for it.
pub(super) fn not_offered(run: &Experiment) -> Option<Checked> {
    let (adapter, check) = (&run.adapter, CheckName::Replicas);
    let is_offered = adapter.has(Extra::Digest)
        || run.scenario.loads.iter().all(|load| is_local(adapter, load.workload));
    let why = "the adapter has no `digest`, and no local reads for this load";
    (run.wants(check) && !is_offered).then(|| Checked::not_made(check, why))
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
    let calls = workloads::read_history(&loads[*load].history).map_or_default(|read| read.calls);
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
