//! Searches for an order of transactions where reads do not show the order of all writes.
//!
//! A transaction may come next if all that it depends on are done, and it overwrites no value that
//! another still has to read. That depends only on the set of those that are done, so no set is
//! tried twice (Biswas and Enea, "On the Complexity of Checking Transactional Consistency", 2019).
//!
//! For snapshot isolation, a transaction is two steps, as in that paper: its snapshot and its
//! commit. Between them it locks the keys that it writes. A lock is a register that the first step
//! writes and the second reads.

use super::graph::{Graph, Order};
use super::reads::History;
use std::collections::{BTreeSet, HashMap, HashSet};

/// What a node of the graph does to keys.
#[derive(Default, Clone)]
struct KeyUses {
    reads: Vec<usize>,
    /// Each key with the number of reads of the written value.
    writes: Vec<(usize, usize)>,
    /// Lower ones are tried first. Nodes without writes have 0: they never block another.
    rank: u64,
    /// A set is remembered as the XOR of these random numbers.
    hash: u128,
}

struct Search<'g> {
    graph: &'g Graph,
    order: Order,
    uses: Vec<KeyUses>,
    /// For each key, the reads of its present value that are not done.
    unread: Vec<usize>,
    /// For each node, the edges to it from nodes that are not done.
    waits: Vec<usize>,
    ready: BTreeSet<(u64, usize)>,
}

/// The order that is searched for.
#[derive(Clone, Copy)]
pub(super) enum Goal<'k> {
    Serial,
    /// An order of snapshots and commits, in a [split](Graph::split) graph. It has the keys whose
    /// writers the graph does not order.
    Snapshots(&'k [usize]),
}

impl Goal<'_> {
    /// The number of nodes of a transaction.
    fn width(self) -> usize {
        if matches!(self, Self::Serial) { 1 } else { 2 }
    }
}

/// The error has the transactions at which the longest order ends, or `None` if `budget` was not
/// enough.
pub(super) fn search(
    history: &History<'_>,
    graph: &Graph,
    (goal, order): (Goal<'_>, Order),
    budget: usize,
) -> Result<(), Option<Vec<usize>>> {
    let mut search = Search::new(history, graph, goal, order);
    let (mut done, mut hash, mut tried) = (Vec::new(), 0, HashSet::new());
    let (mut longest, mut from) = ((0, Vec::new()), (0, 0));
    let mut steps = budget.saturating_mul(16);
    while done.len() < graph.0.len() {
        let mut choices = search.ready.range(from..).inspect(|_| steps = steps.saturating_sub(1));
        let next = choices.find(|(_, node)| search.is_free(*node)).map(|(_, node)| *node);
        if tried.len() > budget.saturating_add(graph.0.len()) || steps == 0 {
            return Err(None);
        }
        let node = if let Some(node) = next {
            if tried.insert(hash ^ search.uses[node].hash) {
                search.apply(node);
                done.push(node);
                (hash, from) = (hash ^ search.uses[node].hash, (0, 0));
                continue;
            }
            node
        } else {
            if done.len() >= longest.0 {
                let stuck = search.ready.iter().take(8).map(|(_, node)| node / goal.width());
                longest = (done.len(), stuck.collect());
            }
            let Some(node) = done.pop() else { return Err(Some(around(history, longest.1))) };
            search.undo(node);
            hash ^= search.uses[node].hash;
            node
        };
        from = match search.uses[node].rank {
            0 => (u64::MAX, usize::MAX),
            rank => (rank, node + 1),
        };
    }
    Ok(())
}

/// Adds later reads of older values of the keys that these transactions write, and their writers.
fn around(history: &History<'_>, mut stuck: Vec<usize>) -> Vec<usize> {
    stuck.retain(|node| *node < history.txns.len());
    let mut all = Vec::new();
    for &txn in &stuck {
        for key in history.keys.values().filter(|key| key.writes.contains_key(&txn)) {
            let reads = key
                .reads
                .iter()
                .filter_map(|(reader, seen)| Some([key.writers[seen.last()?].0, *reader]));
            all.extend(
                reads
                    .rev()
                    .find(|[writer, reader]| *writer < txn && txn < *reader)
                    .into_iter()
                    .flatten(),
            );
        }
    }
    [all, stuck].concat()
}

impl<'g> Search<'g> {
    fn new(history: &History<'_>, graph: &'g Graph, goal: Goal<'_>, order: Order) -> Self {
        let mut rng = fastrand::Rng::with_seed(0);
        let mut uses: Vec<KeyUses> =
            graph.0.iter().map(|_| KeyUses { hash: rng.u128(..), ..KeyUses::default() }).collect();
        let mut unread = Vec::new();
        let snapshot = |txn: usize| txn * goal.width();
        let commit = |txn: usize| snapshot(txn + 1) - 1;
        let rank = |txn: usize| {
            let call = history.txns[txn].call;
            call.end.unwrap_or(call.begin).max(1)
        };
        let writers = |k: usize| history.keys[k].writes.keys().filter(|t| history.committed[**t]);
        // The graph has all that the reads of lists demand.
        for (k, key) in history.keys.values().enumerate().filter(|_| !history.has_lists) {
            let mut readers: HashMap<Option<usize>, usize> = HashMap::new();
            for (reader, seen) in &key.reads {
                uses[snapshot(*reader)].reads.push(k);
                *readers.entry(seen.last().map(|value| key.writers[value].0)).or_default() += 1;
            }
            unread.push(readers.remove(&None).unwrap_or(0));
            for &txn in writers(k) {
                uses[commit(txn)].writes.push((k, readers.remove(&Some(txn)).unwrap_or(0)));
                uses[commit(txn)].rank = rank(txn);
            }
        }
        if let Goal::Snapshots(keys) = goal {
            for &k in keys {
                for &txn in writers(k) {
                    uses[snapshot(txn)].writes.push((unread.len(), 1));
                    uses[snapshot(txn)].rank = rank(txn);
                    uses[commit(txn)].reads.push(unread.len());
                }
                unread.push(0);
            }
        }
        let mut waits = vec![0; uses.len()];
        for edge in graph.0.iter().flatten().filter(|edge| order.has(edge)) {
            waits[edge.to] += 1;
        }
        let ready = (0..uses.len())
            .filter(|&node| waits[node] == 0)
            .map(|node| (uses[node].rank, node))
            .collect();
        Self { graph, order, uses, unread, waits, ready }
    }

    fn is_free(&self, node: usize) -> bool {
        let KeyUses { reads, writes, .. } = &self.uses[node];
        writes
            .iter()
            .all(|(key, _)| self.unread[*key] == reads.iter().filter(|read| *read == key).count())
    }

    fn apply(&mut self, node: usize) {
        let uses = &self.uses[node];
        self.ready.remove(&(uses.rank, node));
        uses.reads.iter().for_each(|key| self.unread[*key] -= 1);
        uses.writes.iter().for_each(|(key, readers)| self.unread[*key] = *readers);
        for edge in self.graph.0[node].iter().filter(|edge| self.order.has(edge)) {
            self.waits[edge.to] -= 1;
            if self.waits[edge.to] == 0 {
                self.ready.insert((self.uses[edge.to].rank, edge.to));
            }
        }
    }

    fn undo(&mut self, node: usize) {
        for edge in self.graph.0[node].iter().filter(|edge| self.order.has(edge)) {
            self.waits[edge.to] += 1;
            self.ready.remove(&(self.uses[edge.to].rank, edge.to));
        }
        let uses = &self.uses[node];
        uses.writes.iter().for_each(|(key, _)| self.unread[*key] = 0);
        uses.reads.iter().for_each(|key| self.unread[*key] += 1);
        self.ready.insert((uses.rank, node));
    }
}
