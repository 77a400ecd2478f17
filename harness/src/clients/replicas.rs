//! Compares the data of all nodes, after the clients have stopped.
//!
//! A node may simply be behind. So a last key is written first, and only nodes that have it are
//! compared. Calls that timed out may still take effect, so a difference has to last.

use super::plan::Sessions;
use crate::clock::{Deadline, interrupted, now, pause, since};
use crate::history::Kind;
use crate::history::shape::text;
use crate::system::{Extra, Request, Response};
use crate::workloads::{Call, Workload};
use serde_json::Value;
use std::collections::HashSet;
use std::time::Duration;

const LAST: &str = "probe/last";
const CALL: Duration = Duration::from_secs(2);
const STEP: Duration = Duration::from_millis(100);

/// The reads that show the data of one load.
pub struct Reads {
    /// Sessions that read from the called node.
    pub sessions: Sessions,
    /// The workload.
    pub workload: &'static dyn Workload,
    /// One read for each key.
    pub calls: Vec<Call>,
}

/// What is compared.
pub struct Comparison {
    /// Sessions that read from the called node.
    pub sessions: Sessions,
    /// The members of the cluster.
    pub nodes: Vec<usize>,
    /// The keys.
    pub reads: Vec<Reads>,
    /// Whether nodes are asked for a digest.
    pub has_digest: bool,
    /// How long nodes may take to catch up.
    pub limit: Duration,
    /// How long a difference has to last.
    pub lasting: Duration,
}

/// The result of a comparison.
#[derive(Debug, PartialEq)]
pub enum Compared {
    /// All nodes have the same data.
    Same,
    /// These nodes did not catch up, or did not answer.
    Behind(Vec<usize>),
    /// The data did not stop changing.
    Changing,
    /// Never empty.
    Different(Vec<Difference>),
}

/// A node that differs from most others.
#[derive(Debug, Clone, PartialEq)]
pub struct Difference {
    /// The index of the load, and the key; `None` for the digest.
    pub key: Option<(usize, String)>,
    /// The node, and what it has.
    pub odd: (usize, Value),
    /// One of the others, and what it has.
    pub usual: (usize, Value),
}

impl Comparison {
    /// Compares until the result is certain. Call it in the namespace of the clients.
    #[must_use]
    pub fn run(&self) -> Compared {
        let write = Request::Write { key: LAST.into(), value: "1".into() };
        let (deadline, mut is_written) = (Deadline::after(self.limit), false);
        let mut first = (now(), Vec::new());
        let mut caught_up = HashSet::<usize>::new();
        loop {
            let (began, is_late) = (now(), deadline.passed() || interrupted());
            is_written = is_written
                || self.nodes.iter().any(|&node| self.call(node, &write) == Some(Response::Done));
            let has_last =
                |node: &&usize| self.value(**node, &Request::Read { key: LAST.into() }).is_some();
            caught_up.extend(self.nodes.iter().filter(has_last));
            let ready = self.nodes.iter().filter(|node| caught_up.contains(*node));
            let all: Vec<_> = ready.filter_map(|&node| Some((node, self.data(node)?))).collect();
            let found = self.differences(&all);
            if found.is_empty() && all.len() == self.nodes.len() {
                return Compared::Same;
            }
            if found.is_empty() && is_late {
                let is_behind = |node: &usize| all.iter().all(|(read, _)| read != node);
                return Compared::Behind(self.nodes.iter().copied().filter(is_behind).collect());
            }
            // A difference that has gone, or changed, does not count.
            first.1.retain(|difference| found.contains(difference));
            if interrupted() || (first.1.is_empty() && is_late) {
                return Compared::Changing;
            }
            if first.1.is_empty() {
                first = (now(), found);
            } else if began >= first.0 + self.lasting {
                return Compared::Different(first.1);
            }
            pause(STEP.max(since(began).min(CALL)));
        }
    }

    /// Whether the nodes are asked for a digest, and one of them gives none.
    #[must_use]
    pub fn has_failing_digest(&self) -> bool {
        let digest = Request::Extra(Extra::Digest, Value::Null);
        self.has_digest && self.nodes.iter().any(|&node| self.value(node, &digest).is_none())
    }

    fn call(&self, node: usize, request: &Request) -> Option<Response> {
        (self.sessions)(node).ok()?.call(request, CALL).ok()
    }

    fn value(&self, node: usize, request: &Request) -> Option<String> {
        match self.call(node, request)? {
            Response::Value(value) => value,
            _ => None,
        }
    }

    /// The value of each key on a node, and then its digest.
    fn data(&self, node: usize) -> Option<Vec<Value>> {
        let mut all = Vec::new();
        for Reads { sessions, workload, calls } in &self.reads {
            let mut session = sessions(node).ok()?;
            for call in calls {
                let outcome = workload.perform(&mut *session, call, self.limit);
                all.push((outcome.kind == Kind::Ok && !interrupted()).then_some(outcome.value)?);
            }
        }
        if self.has_digest {
            all.push(self.value(node, &Request::Extra(Extra::Digest, Value::Null))?.into());
        }
        Some(all)
    }

    fn differences(&self, all: &[(usize, Vec<Value>)]) -> Vec<Difference> {
        let loads = self.reads.iter().enumerate();
        let keys = loads
            .flat_map(|(i, reads)| reads.calls.iter().map(move |call| Some((i, call.key.clone()))));
        let mut found = Vec::new();
        for (i, key) in keys.chain(self.has_digest.then_some(None)).enumerate() {
            let values = || all.iter().map(|(node, data)| (*node, &data[i]));
            let votes = |value: &Value| values().filter(|other| other.1 == value).count();
            let Some(usual) = values().max_by_key(|one| votes(one.1)) else { break };
            found.extend(values().filter(|one| one.1 != usual.1).map(|odd| Difference {
                key: key.clone(),
                odd: (odd.0, odd.1.clone()),
                usual: (usual.0, usual.1.clone()),
            }));
        }
        found
    }
}

/// The elements or the value of `has` that `other` does not have.
#[must_use]
pub fn missing(has: &Value, other: &Value) -> Vec<String> {
    let Some(elements) = has.as_array() else {
        return (!has.is_null()).then(|| text(has)).into_iter().collect();
    };
    let there: HashSet<&Value> = other.as_array().into_iter().flatten().collect();
    elements.iter().filter(|element| !there.contains(element)).map(text).collect()
}
