//! Transactions on lists or registers, judged as in "Elle: Inferring Isolation Anomalies from
//! Experimental Observations" (Kingsbury and Alvaro, 2020).
//!
//! Values are unique, so a read shows which transaction it depends on. A list also shows the order
//! of its versions, as far as it was read. Where that order is not known, the absence of cycles
//! proves nothing, and an order is searched for.
//!
//! ```text
//! steps      the transactions, with their steps
//! reads      what each transaction has seen and written; anomalies without a cycle
//! versions   the dependencies that follow from that
//! graph      cycles among them
//! serial     an order of transactions where the dependencies leave a choice
//! lost       the check `durable`: writes that the final reads do not have
//! ```

#[cfg(test)]
mod brute_force;
mod graph;
mod lost;
mod reads;
mod serial;
mod steps;
#[cfg(test)]
mod tests;
mod versions;

use super::DESCRIPTION;
use crate::check::operation::Model;
use crate::check::{Budget, Check, Verdict, Watch, objects, value_text};
use crate::history::shape::{self, text};
use crate::history::{Call, Calls, Function, Header, Kind};
use crate::system::Isolation;
use crate::workloads::append::Append;
use crate::workloads::register::Register;
use clap::ValueEnum;
use graph::{Edge, Graph, Order, Reason};
use reads::History;
use serde_json::Value;
use serial::Goal;
use steps::{Step, Txn};

/// The checks `isolation` and `durable`.
pub(super) fn checks(calls: &Calls, budget: Budget, watch: Watch<'_>) -> crate::Result<Vec<Check>> {
    let level = calls.header.isolation.unwrap_or(Isolation::StrictSerializable);
    let txns = Txn::all(calls)?;
    let mut history = History::new(&txns, calls.initial.as_ref());
    let objects = history.keys.len();
    // Each level is analysed on its own; only lost writes of registers are found in these.
    if history.has_lists {
        history.keys.clear();
    }
    let mut at = |level| decide(calls, &history, level, budget, watch);
    let mut result = at(level);
    // A violation of a weaker level is one of this level, and a stricter level that holds implies
    // this one. So no limit of one method makes a stricter level look better.
    if matches!(result, Err(Verdict::Undecided { .. })) {
        let mut others = Isolation::value_variants().iter().filter(|other| **other != level);
        let implied = others.find_map(|&other| match at(other) {
            found @ Err(Verdict::Violated { .. }) if other < level => Some(found),
            Ok(()) if other > level => Some(Ok(())),
            _ => None,
        });
        result = implied.unwrap_or(result);
    }
    let check = Check { objects, ..Check::of(DESCRIPTION.check, calls, result) };
    Ok(std::iter::once(check).chain(lost::check(calls, &history, level)).collect())
}

/// Judges one level. The reads of `whole` are not analysed yet.
fn decide(
    calls: &Calls,
    whole: &History<'_>,
    level: Isolation,
    budget: Budget,
    watch: Watch<'_>,
) -> Result<(), Verdict> {
    let is_strict = level == Isolation::StrictSerializable;
    let is_single = whole.txns.iter().all(|txn| txn.steps.len() <= 1);
    let mut each_key = || {
        let calls = by_key(calls, whole, |_, _| true);
        let checks = objects::judge(&calls, &mut *model(whole), budget, watch);
        match checks.map_err(|e| Verdict::undecided(e.to_string()))?.checks.swap_remove(0).verdict {
            Verdict::Holds => Ok(()),
            other => Err(other),
        }
    };
    if let Some((key, value)) = whole.repeated {
        if is_strict {
            each_key()?;
            if is_single {
                return Ok(());
            }
        }
        let what = crate::check::shortened(format!("{} is written to {}", text(value), text(key)));
        let why = format!("{what} more than once, so the order between keys was not judged");
        return Err(Verdict::undecided(why));
    }
    // From read committed on, a stricter level only adds rules and edges. The weakest level has a
    // graph of its own, which is dropped before the next is made.
    let weakest = Isolation::ReadUncommitted;
    let weakest = (level > weakest).then(|| analyse(calls, whole.txns, weakest).map(drop));
    let (history, graph, open) = analyse(calls, whole.txns, level)?;
    weakest.transpose()?;
    if !history.has_reads {
        let why = "no transaction read what others write, so nothing was judged";
        return Err(Verdict::undecided(why));
    }
    // Without any cycle, appends that were not read can follow in the order of the graph.
    let is_serial =
        || level > Isolation::SnapshotIsolation || !graph.has_cycle(Isolation::Serializable);
    if open.is_empty() || level <= Isolation::ReadCommitted || (history.has_lists && is_serial()) {
        Ok(())
    } else if is_strict && is_single {
        each_key()
    } else {
        order(&history, &graph, &open, level, budget)
    }
}

/// Looks for the anomalies of a level that need no search. Also returns the keys whose versions are
/// not all ordered.
fn analyse<'t>(
    calls: &'t Calls,
    txns: &'t [Txn<'t>],
    level: Isolation,
) -> Result<(History<'t>, Graph, Vec<usize>), Verdict> {
    let mut history = History::new(txns, calls.initial.as_ref());
    history.read(level)?;
    let (graph, open) = versions::graph(&history, level)?;
    match graph.anomaly(level) {
        Some(cycle) => Err(explain(&history, &cycle)),
        None => Ok((history, graph, open)),
    }
}

/// Searches for an order that explains all reads.
fn order(
    history: &History<'_>,
    graph: &Graph,
    open: &[usize],
    level: Isolation,
    budget: Budget,
) -> Result<(), Verdict> {
    let split = (level == Isolation::SnapshotIsolation).then(|| graph.split(history.txns.len()));
    let (graph, goal, name, what) = match &split {
        Some(split) => (
            split,
            Goal::Snapshots(open),
            "no snapshot isolation",
            "order of snapshots and commits",
        ),
        None => (graph, Goal::Serial, "not serializable", "serial order"),
    };
    let search = |order| serial::search(history, graph, (goal, order), budget.configurations);
    // Real time leaves the fewest choices, and most systems follow it.
    let found = match search(Order::RealTime) {
        Err(_) if Order::of(level) != Order::RealTime => search(Order::of(level)),
        found => found,
    };
    found.map_err(|stuck| {
        let Some(stuck) = stuck else {
            let why = format!("no anomaly was found, and no {what} within --budget");
            return Verdict::undecided(why);
        };
        let calls: Vec<&Call> = stuck.iter().map(|&txn| history.txns[txn].call).collect();
        let summary =
            format!("no {what} explains all reads. The longest one ends at these transactions.");
        violated(name, name, &summary, &calls)
    })
}

fn explain(history: &History<'_>, cycle: &[(usize, Edge)]) -> Verdict {
    let calls: Vec<&Call> = cycle.iter().map(|(txn, _)| history.txns[*txn].call).collect();
    // Numbered as they are listed.
    let mut listed: Vec<_> = calls.iter().map(|call| (call.begin, call.process)).collect();
    listed.sort_unstable();
    listed.dedup();
    let number = |call: &Call| listed.partition_point(|it| *it < (call.begin, call.process)) + 1;
    let sentence = |(i, (_, edge)): (usize, &(usize, Edge))| {
        let (a, b) = (number(calls[i]), number(calls[(i + 1) % calls.len()]));
        let key = history.keys.get_index(edge.key).map_or_default(|(key, _)| text(key));
        match edge.reason {
            Reason::WriteWrite => format!("T{a} wrote {key} before T{b}"),
            Reason::WriteRead => format!("T{a} wrote to {key} what T{b} read"),
            Reason::ReadWrite => format!("T{a} read {key} without the write of T{b}"),
            Reason::Session => format!("T{a} came before T{b} in their process"),
            Reason::RealTime | Reason::Onward => format!("T{a} ended before T{b} began"),
        }
    };
    let sentences: Vec<String> = cycle.iter().enumerate().take(50).map(sentence).collect();
    let summary =
        format!("these transactions (T1 at the top) form a cycle: {}.", sentences.join("; "));
    let name = Graph::name(cycle);
    violated(&name, &name, &summary, &calls)
}

/// What the operations of [`by_key`] mean.
fn model<'c>(history: &History<'_>) -> Box<dyn Model<'c>> {
    if history.has_lists { Box::new(Append) } else { Box::new(Register) }
}

/// Makes an operation of each chosen step. What contradicts itself within a key is not strictly
/// serializable.
fn by_key(calls: &Calls, history: &History<'_>, chosen: fn(&Call, &Step) -> bool) -> Calls {
    let steps = history.txns.iter().flat_map(|txn| txn.steps.iter().map(|step| (txn.call, step)));
    let steps = steps.filter(|(call, step)| chosen(call, step));
    let call = |(call, Step(f, key, value)): (&Call, &Step)| {
        let (asked, answer) = match f {
            Function::Read => (Value::Null.into(), value.to_value().into()),
            _ => (value.to_value().into(), Value::Null.into()),
        };
        let kind = if call.done { call.kind } else { Kind::Fail };
        // The number 1 and the text "1" are different keys.
        let is_plain = key.as_str().is_some_and(|name| name.parse::<Value>().is_err());
        let key = if is_plain { text(key) } else { key.to_string() }.into();
        Call { f: *f, key, asked, answer, kind, node: call.node.clone(), promise: None, ..*call }
    };
    Calls {
        header: Header { promises: [].into(), ..calls.header.clone() },
        calls: steps.map(call).collect(),
        notes: Vec::new(),
        unsure: None,
        are_texts: false,
        initial: Some(history.initial.clone()),
    }
}

fn violated(anomaly: &str, object: &str, summary: &str, calls: &[&Call]) -> Verdict {
    let mut verdict = Verdict::violated(object, summary, calls, describe);
    if let Verdict::Violated { evidence } = &mut verdict {
        evidence.anomaly = anomaly.into();
    }
    verdict
}

pub(super) fn describe(call: &Call, answered: bool) -> String {
    let unknown = if answered { "" } else { " (unknown)" };
    let steps = if call.kind == Kind::Ok { &call.answer } else { &call.asked };
    let step =
        |shape::Step(f, key, data): &shape::Step| match (f, value_text(key), value_text(data)) {
            (Function::Read, key, _) if call.kind != Kind::Ok => format!("read {key}"),
            (Function::Read, key, data) => format!("read {key}: {data}"),
            (Function::Append, key, data) => format!("{key} + {data}"),
            (_, key, data) => format!("{key} = {data}"),
        };
    let steps: Vec<shape::Step> = steps.parse().unwrap_or_default();
    steps.iter().map(step).collect::<Vec<_>>().join("; ") + unknown
}
