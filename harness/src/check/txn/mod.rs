//! Transactions on lists or registers, judged as in "Elle: Inferring Isolation Anomalies from
//! Experimental Observations" (Kingsbury and Alvaro, 2020).
//!
//! Values are unique, so a read shows which transaction it depends on. A list also shows the order
//! of its versions. A register does not, so there the absence of cycles proves nothing, and a
//! serial order is searched for.
//!
//! ```text
//! reads      what each transaction has seen and written; anomalies without a cycle
//! versions   the dependencies that follow from that
//! graph      cycles among them
//! serial     a serial order of transactions on registers
//! ```

mod graph;
mod reads;
mod serial;
#[cfg(test)]
mod tests;
mod versions;

use super::{Budget, Check, Judgement, Verdict, Watch, judge_objects};
use crate::history::shape::{Step, text};
use crate::history::{Call, Calls, Function, Header, Kind, Model, Workload};
use crate::system::Isolation;
use graph::{Edge, Graph, Order, Reason};
use reads::{History, Txn};
use serde_json::Value;

pub(super) fn judge(calls: &Calls, budget: Budget, watch: Watch<'_>) -> crate::Result<Judgement> {
    let level = calls.header.isolation.unwrap_or(Isolation::StrictSerializable);
    let txns = Txn::all(calls)?;
    let mut history = History::new(&txns, calls.initial.as_ref());
    let is_single = txns.iter().all(|txn| txn.steps.len() <= 1);
    let repeated = history.repeated.map(|(key, value)| {
        let what = super::shortened(format!("{} is written to {}", text(value), text(key)));
        format!("{what} more than once, so the order between keys was not judged")
    });
    if level == Isolation::StrictSerializable && (is_single || repeated.is_some()) {
        let unsure = repeated.filter(|_| !is_single);
        return judge_objects(&by_key(calls, &history, unsure), Model::Workload, budget, watch);
    }
    let result = match repeated {
        Some(why) => Err(Verdict::undecided(why)),
        None => history.read(level).and_then(|()| decide(&history, level, budget)),
    };
    let check = Check { objects: history.keys.len(), ..Check::of("isolation", calls, result) };
    Ok(Judgement { checks: vec![check], notes: calls.notes.clone() })
}

fn decide(history: &History<'_>, level: Isolation, budget: Budget) -> Result<(), Verdict> {
    let (graph, is_ordered) = versions::graph(history, level)?;
    if let Some(cycle) = graph.anomaly(level) {
        return Err(explain(history, &cycle));
    }
    if history.keys.values().all(|key| key.reads.is_empty()) {
        return Err(Verdict::undecided(
            "no transaction read what others write, so nothing was judged",
        ));
    }
    if is_ordered || level <= Isolation::ReadCommitted {
        return Ok(());
    }
    let search = |order| serial::search(history, &graph, order, budget.configurations);
    // Real time leaves the fewest choices, and most systems follow it.
    let found = match search(Order::RealTime) {
        Err(_) if Order::of(level) != Order::RealTime => search(Order::of(level)),
        found => found,
    };
    found.map_err(|stuck| match stuck {
        Some(stuck) if level >= Isolation::Serializable => {
            let calls: Vec<&Call> = stuck.iter().map(|&txn| history.txns[txn].call).collect();
            let summary =
                "no serial order explains all reads. The longest one ends at these transactions.";
            Verdict::violated("not serializable", summary, &calls)
        }
        Some(_) => Verdict::undecided(
            "no anomaly was found, but registers do not show the order of all writes",
        ),
        None => Verdict::undecided("no anomaly was found, and no serial order within --budget"),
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
        let key = history.keys.get_index(edge.key).map(|(key, _)| text(key)).unwrap_or_default();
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
    Verdict::violated(&Graph::name(cycle), &summary, &calls)
}

/// Makes a call of each step. What contradicts itself within a key is not strictly serializable.
fn by_key(calls: &Calls, history: &History<'_>, unsure: Option<String>) -> Calls {
    let workload = if history.has_lists { Workload::Append } else { Workload::Register };
    let steps = history.txns.iter().flat_map(|txn| txn.steps.iter().map(|step| (txn.call, step)));
    let call = |(call, Step(f, key, value)): (&Call, &Step)| {
        let (asked, answer) = match f {
            Function::Read => (Value::Null, value.clone()),
            _ => (value.clone(), Value::Null),
        };
        let kind = if call.done { call.kind } else { Kind::Fail };
        Call { f: *f, key: text(key).into(), asked, answer, kind, node: call.node.clone(), ..*call }
    };
    Calls {
        header: Header { workload, promises: [].into(), ..calls.header },
        calls: steps.map(call).collect(),
        notes: calls.notes.clone(),
        unsure,
        initial: calls.initial.clone(),
    }
}
