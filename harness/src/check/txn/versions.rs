//! Derives the dependencies between transactions from the versions of each key.

use super::graph::{Graph, Reason};
use super::reads::{History, Key};
use crate::check::Verdict;
use crate::system::Isolation;
use indexmap::IndexSet;
use serde_json::Value;
use std::collections::HashMap;

/// Returns the graph, and whether it has the order of all versions that matters.
pub(super) fn graph(history: &History<'_>, level: Isolation) -> Result<(Graph, bool), Verdict> {
    let mut graph = Graph::new(history.txns.len());
    let mut is_ordered = true;
    for (k, (name, key)) in history.keys.iter().enumerate() {
        let writer = |seen: &[Value]| seen.last().map(|value| key.writers[value].0);
        // The transaction that has read a version and then written the next one.
        let mut updates = HashMap::new();
        for &(reader, seen) in &key.reads {
            if let Some(writer) = writer(seen) {
                graph.add(writer, reader, Reason::WriteRead, k);
            }
            if key.writes.contains_key(&reader)
                && let Some(other) = updates.insert(writer(seen), reader)
                && other != reader
                && level >= Isolation::SnapshotIsolation
            {
                let what = "two transactions read the same version, and both wrote the next.";
                return Err(history.anomaly("lost update", name, what, &[other, reader]));
            }
        }
        let mut later: IndexSet<usize> =
            key.writes.keys().copied().filter(|&txn| history.committed[txn]).collect();
        let known = if history.has_lists {
            list(&mut graph, k, key, &mut later).ok_or_else(|| {
                let what = "a list has an element twice, or not in the order of its transaction.";
                history.anomaly("impossible list", name, what, &[key.longest.0])
            })?;
            key.longest.1
        } else {
            for &(reader, seen) in &key.reads {
                if let Some(&next) = updates.get(&writer(seen)) {
                    graph.add(reader, next, Reason::ReadWrite, k);
                }
            }
            is_ordered &= later.len() <= 1 + updates.keys().flatten().count();
            &[]
        };
        // The remaining writes come after all reads of the last version whose place is known. One
        // node in between saves an edge for each pair.
        let between = graph.join(later.iter().copied());
        for &(reader, _) in key.reads.iter().filter(|(_, seen)| seen.len() == known.len()) {
            if !later.contains(&reader) {
                graph.add(reader, between, Reason::ReadWrite, k);
            }
        }
        if let Some(&first) =
            updates.get(&writer(known)).filter(|_| level >= Isolation::SnapshotIsolation)
        {
            for &other in &later {
                graph.add(first, other, Reason::WriteWrite, k);
            }
        }
    }
    in_time(&mut graph, history);
    Ok((graph, is_ordered))
}

/// Follows the longest list, and removes from `later` the transactions whose writes are all in it.
fn list(graph: &mut Graph, k: usize, key: &Key<'_>, later: &mut IndexSet<usize>) -> Option<()> {
    let mut counts: HashMap<usize, usize> = HashMap::new();
    let mut writers = Vec::new();
    for element in key.longest.1 {
        let (txn, nth) = key.writers[element];
        if counts.insert(txn, nth + 1).unwrap_or(0) != nth {
            return None;
        }
        writers.push(txn);
    }
    later.retain(|txn| counts.get(txn) != Some(&key.writes[txn].len()));
    let unseen =
        writers.last().into_iter().flat_map(|last| later.iter().map(move |txn| (last, txn)));
    for (&from, &to) in writers.iter().zip(writers.iter().skip(1)).chain(unseen) {
        graph.add(from, to, Reason::WriteWrite, k);
    }
    for (reader, seen) in &key.reads {
        if let Some(&next) = writers.get(seen.len()) {
            graph.add(*reader, next, Reason::ReadWrite, k);
        }
    }
    Some(())
}

/// Adds the order of each process, and of real time.
fn in_time(graph: &mut Graph, history: &History<'_>) {
    // For each transaction, a node that leads to it and to all that began later.
    let mut starts = Vec::new();
    let mut next_of_process = HashMap::new();
    for (i, txn) in history.txns.iter().enumerate().rev().filter(|(i, _)| history.committed[*i]) {
        let next: &mut Vec<usize> = next_of_process.entry(txn.call.process).or_default();
        if let Some(end) = txn.call.end {
            for next in next.drain(..) {
                graph.add(i, next, Reason::Session, 0);
            }
            if let Some(&(_, after)) =
                starts[..starts.partition_point(|(begin, _)| *begin > end)].last()
            {
                graph.add(i, after, Reason::RealTime, 0);
            }
        }
        next.push(i);
        let node = graph.join(starts.last().map(|(_, node)| *node).into_iter().chain([i]));
        starts.push((txn.call.begin, node));
    }
}
