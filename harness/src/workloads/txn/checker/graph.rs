//! Dependencies between transactions, and the cycles that an isolation level forbids.

use crate::system::Isolation;
use std::collections::VecDeque;

/// Why one transaction comes before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    WriteWrite,
    WriteRead,
    ReadWrite,
    Session,
    RealTime,
    /// From a node that is not a transaction: the reason of the edge before.
    Onward,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Edge {
    pub(super) to: usize,
    pub(super) reason: Reason,
    /// The index of the key.
    pub(super) key: usize,
}

/// Which order of the operations counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Order {
    Any,
    Session,
    RealTime,
}

impl Order {
    pub(super) fn of(level: Isolation) -> Self {
        match level {
            Isolation::StrictSerializable => Self::RealTime,
            Isolation::StrongSessionSerializable => Self::Session,
            _ => Self::Any,
        }
    }

    pub(super) fn has(self, edge: &Edge) -> bool {
        match edge.reason {
            Reason::Session => self >= Self::Session,
            Reason::RealTime => self == Self::RealTime,
            _ => true,
        }
    }
}

/// The edges from each node. The first nodes are the transactions.
pub(super) struct Graph(pub(super) Vec<Vec<Edge>>);

/// The paths that count for one kind of anomaly. Each node has two states: `2 * node + 1` if it was
/// reached by a read-write edge, since snapshot isolation allows cycles with two of them in a row.
struct Paths<'g> {
    graph: &'g Graph,
    level: Isolation,
    order: Order,
}

impl Graph {
    pub(super) fn new(txns: usize) -> Self {
        Self(vec![Vec::new(); txns])
    }

    pub(super) fn add(&mut self, from: usize, to: usize, reason: Reason, key: usize) {
        if from != to {
            self.0[from].push(Edge { to, reason, key });
        }
    }

    /// Adds a node that leads to all of these.
    pub(super) fn join(&mut self, nodes: impl Iterator<Item = usize>) -> usize {
        self.0.push(nodes.map(|to| Edge { to, reason: Reason::Onward, key: 0 }).collect());
        self.0.len() - 1
    }

    /// Whether there is a cycle that this level forbids.
    pub(super) fn has_cycle(&self, level: Isolation) -> bool {
        Paths { graph: self, level, order: Order::of(level) }.any_cycle().is_some()
    }

    /// The graph in which each transaction takes its snapshot in node `2 * txn`, and commits in the
    /// node after that. Other nodes are doubled: one leads to snapshots, and one to commits.
    pub(super) fn split(&self, txns: usize) -> Self {
        let mut split = Self::new(2 * self.0.len());
        for (node, edges) in self.0.iter().enumerate() {
            if node < txns {
                split.add(2 * node, 2 * node + 1, Reason::Onward, 0);
            }
            for edge in edges {
                let ends: &[(usize, usize)] = match edge.reason {
                    Reason::Onward => &[(0, 0), (1, 1)],
                    Reason::ReadWrite => &[(0, 1)],
                    _ => &[(1, 0)],
                };
                for (from, to) in ends {
                    split.add(2 * node + from, 2 * edge.to + to, edge.reason, edge.key);
                }
            }
        }
        split
    }

    /// A short cycle of the most severe kind: each transaction, with its edge to the next.
    pub(super) fn anomaly(&self, promised: Isolation) -> Option<Vec<(usize, Edge)>> {
        use Isolation::{ReadCommitted, ReadUncommitted, Serializable, SnapshotIsolation};
        if !self.has_cycle(promised) {
            return None;
        }
        let levels = [ReadUncommitted, ReadCommitted, SnapshotIsolation, Serializable];
        let orders = [Order::Any, Order::Session, Order::RealTime].into_iter();
        orders.flat_map(|order| levels.map(|level| Paths { graph: self, level, order })).find_map(
            |paths| {
                let cycle = paths.any_cycle()?;
                let some = cycle.iter().step_by(cycle.len().div_ceil(16));
                some.filter_map(|&state| paths.shortest_cycle(state)).min_by_key(Vec::len)
            },
        )
    }

    /// The name of a cycle, as in Elle.
    pub(super) fn name(cycle: &[(usize, Edge)]) -> String {
        let reasons = || cycle.iter().map(|(_, edge)| edge.reason);
        let count = |reason| reasons().filter(|one| *one == reason).count();
        let mut pairs = reasons().zip(reasons().cycle().skip(1));
        let kind = match (count(Reason::ReadWrite), count(Reason::WriteRead)) {
            (0, 0) => "G0",
            (0, _) => "G1c",
            (1, _) => "G-single-item",
            _ if pairs.any(|pair| pair == (Reason::ReadWrite, Reason::ReadWrite)) => "G2-item",
            _ => "G-nonadjacent-item",
        };
        match (count(Reason::RealTime), count(Reason::Session)) {
            (0, 0) => kind.to_owned(),
            (0, _) => format!("{kind}-process"),
            _ => format!("{kind}-realtime"),
        }
    }
}

impl Paths<'_> {
    fn from(&self, state: usize) -> impl Iterator<Item = (usize, Edge)> {
        self.graph.0[state / 2].iter().filter(|edge| self.order.has(edge)).filter_map(move |edge| {
            let mark = match (edge.reason, self.level) {
                (Reason::Onward, _) => state % 2,
                (Reason::ReadWrite, Isolation::SnapshotIsolation) if state.is_multiple_of(2) => 1,
                (Reason::ReadWrite, level) if level < Isolation::RepeatableRead => return None,
                (Reason::WriteRead, Isolation::ReadUncommitted) => return None,
                _ => 0,
            };
            Some((2 * edge.to + mark, *edge))
        })
    }

    /// The states of some cycle, by a depth-first search.
    fn any_cycle(&self) -> Option<Vec<usize>> {
        let states = 2 * self.graph.0.len();
        let (mut entered, mut left) = (vec![false; states], vec![false; states]);
        for root in 0..states {
            let mut path = vec![(root, self.from(root))];
            entered[root] = true;
            while let Some((state, edges)) = path.last_mut() {
                let Some((next, _)) = edges.find(|(next, _)| !left[*next]) else {
                    left[*state] = true;
                    path.pop();
                    continue;
                };
                if std::mem::replace(&mut entered[next], true) {
                    return Some(
                        path.iter().map(|step| step.0).skip_while(|it| *it != next).collect(),
                    );
                }
                path.push((next, self.from(next)));
            }
        }
        None
    }

    /// By a breadth-first search in which only transactions count.
    fn shortest_cycle(&self, start: usize) -> Option<Vec<(usize, Edge)>> {
        let mut before = vec![None; 2 * self.graph.0.len()];
        let mut queue: VecDeque<_> = self.from(start).map(|step| (start, step)).collect();
        while before[start].is_none() {
            let (from, (state, edge)) = queue.pop_front()?;
            if before[state].is_none() {
                before[state] = Some((from, edge));
                for step in self.from(state) {
                    match step.1.reason {
                        Reason::Onward => queue.push_front((state, step)),
                        _ => queue.push_back((state, step)),
                    }
                }
            }
        }
        let back = std::iter::successors(before[start], |(state, _)| {
            before[*state].filter(|_| *state != start)
        });
        let mut cycle: Vec<_> = back
            .filter(|(_, edge)| edge.reason != Reason::Onward)
            .map(|(state, edge)| (state / 2, edge))
            .collect();
        cycle.reverse();
        Some(cycle)
    }
}
