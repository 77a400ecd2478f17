//! What the nodes did in a run, as a set of short descriptions. They contain no names, times or
//! absolute numbers, so that runs which differ only in those have the same behaviour.

use crate::observe::file::Reader;
use crate::observe::{Event, Seen};
use crate::packet::NodeId;
use crate::results::directory::WIRE;
use crate::results::facts::Fact;
use crate::wire::{Group, Kind};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

/// A line of `events.jsonl`.
#[derive(Deserialize)]
pub(super) struct Happening {
    pub(super) run_ns: u64,
    pub(super) rule: String,
    #[serde(default)]
    pub(super) nodes: Vec<String>,
    pub(super) fact: Fact,
}

fn lines(path: &Path) -> impl Iterator<Item = String> + use<> {
    File::open(path).into_iter().flat_map(|file| BufReader::new(file).lines().map_while(Result::ok))
}

pub(super) fn happenings(run: &Path) -> impl Iterator<Item = Happening> + use<> {
    lines(&run.join("events.jsonl")).filter_map(|line| serde_json::from_str(&line).ok())
}

pub(super) fn wire(run: &Path) -> impl Iterator<Item = Event> {
    let mut lines = lines(&run.join(WIRE));
    let mut reader = lines.next().and_then(|first| Reader::new(&first).ok());
    lines.filter_map(move |line| reader.as_mut()?.event(&line).ok()?)
}

/// How long before the rules' clock the times of [`wire`] begin.
pub(super) fn wire_lead_ns(run: &Path) -> u64 {
    let reader = lines(&run.join(WIRE)).next().and_then(|first| Reader::new(&first).ok());
    reader.map_or(0, |reader| reader.header().lead_ns)
}

pub(super) fn of(run: &Path) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    let mut groups: HashMap<Group, Cluster> = HashMap::new();
    for event in wire(run) {
        match event {
            Event::Seen(seen) => {
                all.extend(groups.entry(seen.message.group).or_default().see(&seen));
            }
            Event::Started { node, .. } => {
                for cluster in groups.values_mut() {
                    cluster.nodes.entry(node).or_default().role = "restarted";
                }
            }
            _ => {}
        }
    }
    if all.is_empty() { as_reported(run) } else { all }
}

/// For protocols that raftq cannot read: the combinations of roles and terms that nodes reported.
fn as_reported(run: &Path) -> BTreeSet<String> {
    let with_terms = roles_and_terms(run);
    if with_terms.is_empty() { changes_of_roles(happenings(run)) } else { with_terms }
}

/// For systems that report no terms: each change of a role, with the roles of the other nodes.
fn changes_of_roles(happenings: impl Iterator<Item = Happening>) -> BTreeSet<String> {
    let mut nodes = BTreeMap::new();
    let change = |happening: Happening| {
        let Fact::Role { role, .. } = happening.fact else { return None };
        let before = nodes.remove(&happening.nodes);
        let others: BTreeSet<_> = nodes.values().map(|role| format!("{role:?}")).collect();
        nodes.insert(happening.nodes, role);
        let before = before.map_or("started".to_owned(), |role| format!("{role:?}"));
        let others = Vec::from_iter(others).join(" ");
        Some(format!("{before} to {role:?}, others: {others}").to_lowercase())
    };
    happenings.filter_map(change).collect()
}

fn roles_and_terms(run: &Path) -> BTreeSet<String> {
    let mut nodes = BTreeMap::new();
    let state = |happening: Happening| {
        let Fact::Role { role, term } = happening.fact else { return None };
        nodes.insert(happening.nodes, (role, term.unwrap_or(u64::MAX)));
        let top = nodes.values().map(|node| node.1).filter(|term| *term < u64::MAX).max()?;
        let all: BTreeSet<_> = nodes
            .values()
            .map(|(role, term)| format!("{role:?}-{}", top.saturating_sub(*term).min(2)))
            .collect();
        Some(Vec::from_iter(all).join(" ").to_lowercase())
    };
    happenings(run).filter_map(state).collect()
}

#[derive(Default)]
struct Cluster {
    nodes: HashMap<NodeId, Node>,
    /// The highest term, and the highest that had a leader.
    term: u64,
    led: u64,
}

/// What the messages of a node have shown.
#[derive(Default, Clone, Copy)]
struct Node {
    role: &'static str,
    term: u64,
    index: u64,
}

impl Cluster {
    fn see(&mut self, Seen { from, to, message, .. }: &Seen) -> Option<String> {
        let (kind, term) = (message.kind, message.term?);
        let receiver = self.nodes.get(&(*to)?).copied().unwrap_or_default();
        let sender = self.nodes.entry((*from)?).or_default();
        let before = sender.role;
        match kind {
            Kind::Other => return None,
            Kind::PreVoteRequest | Kind::PreVoteResponse => {}
            Kind::VoteRequest => (sender.role, sender.term) = ("candidate", term),
            _ if kind.is_leaders() => {
                (sender.role, sender.term, self.led) = ("leader", term, self.led.max(term));
            }
            _ => (sender.role, sender.term) = ("follower", term),
        }
        let last = message.previous.map(|it| it.index.saturating_add(message.entries.into()));
        sender.index = last
            .or(message.index.filter(|_| message.granted == Some(true)))
            .unwrap_or(sender.index);
        self.term = self.term.max(sender.term);
        let terms = (i128::from(term) - i128::from(receiver.term)).clamp(-2, 2);
        let log = match i128::from(sender.index) - i128::from(receiver.index) {
            ..-16 => ", log behind",
            17.. => ", log ahead",
            _ => "",
        };
        let refused = if message.granted == Some(false) { " (refused)" } else { "" };
        let electing = if self.term > self.led { ", during an election" } else { "" };
        let (kind, role) = (kind.word(), receiver.role);
        (!before.is_empty() && !role.is_empty()).then(|| {
            format!("{kind}{refused} from {before} to {role}, term {terms:+}{log}{electing}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::facts::ReportedRole::{Follower, Leader, Silent};
    use serde_json::json;

    #[test]
    fn a_system_without_terms_has_behaviours() {
        let run = tempfile::tempdir().expect("a directory");
        let roles = [("n1", Leader), ("n2", Follower), ("n1", Silent), ("n2", Leader)];
        let lines = roles.map(|(node, role)| {
            let fact = Fact::Role { role, term: None };
            json!({ "run_ns": 1, "rule": "", "nodes": [node], "fact": fact }).to_string()
        });
        std::fs::write(run.path().join("events.jsonl"), lines.join("\n")).expect("a file");
        let all = of(run.path());
        assert_eq!(all.len(), 4, "{all:?}");
        assert!(all.contains("follower to leader, others: silent"), "{all:?}");
    }
}
