//! The state of each node's process at some time of a run, by its events. Pure.

use raftq_results::facts::{Fact, NodeState, ReportedRole};
use raftq_results::stored_run::TimedFact;
use std::collections::BTreeMap;

/// The nodes whose state has changed until this time. One that was started is up once it responds.
#[must_use]
pub fn at(facts: &[TimedFact], run_ns: u64) -> BTreeMap<&String, NodeState> {
    let (mut states, mut is_silent) = (BTreeMap::new(), BTreeMap::new());
    let earlier = facts.iter().filter(|it| it.run_ns <= run_ns);
    for (node, fact) in earlier.filter_map(|it| Some((it.nodes.first()?, &it.fact))) {
        match *fact {
            Fact::State { state, .. } => drop(states.insert(node, state)),
            Fact::Role { role, .. } => {
                is_silent.insert(node, role == ReportedRole::Silent);
                if !is_silent[node] && states.get(node) == Some(&NodeState::Starting) {
                    states.insert(node, NodeState::Up);
                }
            }
            _ => {}
        }
    }
    // A quick restart may change nothing of what a node reports.
    for (node, state) in &mut states {
        if *state == NodeState::Starting && is_silent.get(node) != Some(&true) {
            *state = NodeState::Up;
        }
    }
    states
}
