//! What a run has shown of a system: its timing, its messages, and the situations that it was in.
//!
//! A situation has no names, times or absolute numbers, so runs that differ only in those reach the
//! same ones.

use raftq_core::observe::{ClusterState, NodeState, Role, Seen, adopted_term};
use raftq_core::packet::NodeId;
use raftq_core::wire::Kind;
use raftq_report::cause::{Moment, replay};
use raftq_results::facts::{Effect, Fact};
use raftq_results::stored_run::TimedFact;
use raftq_results::timeline::Timeline;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Situations in which Raft implementations go wrong, and whether only messages show them.
pub(super) const GOALS: [(&str, bool); 12] = [
    ("two nodes lead, in different terms", false),
    ("two candidates in one term", false),
    ("a candidate in a higher term than the leader", false),
    ("a majority is down", false),
    ("a node leads twice in a row", false),
    ("a vote is refused", true),
    ("entries are refused", true),
    ("a log conflicts with the leader's", true),
    ("three logs conflict with each other", true),
    ("a leader sends entries of an earlier term", true),
    ("a snapshot is sent", true),
    ("a message is sent to a node in a higher term", true),
];

/// What one run has shown.
#[derive(Debug, Default)]
pub(super) struct Observations {
    /// Goals, and states of the whole cluster.
    pub(super) situations: BTreeSet<String>,
    pub(super) kinds: BTreeSet<Kind>,
    /// How long it took from a fault to the next leader, each time, in milliseconds.
    pub(super) elections_ms: Vec<u64>,
    pub(super) leaders: u64,
    /// For each episode that was begun, whether all that its steps waited for has come.
    pub(super) episodes: Vec<bool>,
    /// When each began, on the run's clock.
    pub(super) begun: Vec<u64>,
    /// How long each took that has ended.
    pub(super) seconds: Vec<f64>,
    /// The episodes in which a fault has acted, and the kinds of messages in each.
    acted: BTreeSet<usize>,
    messages: BTreeSet<(usize, Kind)>,
}

impl Observations {
    /// Whether a fault has acted in an episode, and such a message was read.
    pub(super) fn has_seen(&self, episode: usize, message: Option<Kind>) -> bool {
        self.acted.contains(&episode)
            && message.is_none_or(|kind| self.messages.contains(&(episode, kind)))
    }
}

/// What is followed through a run.
#[derive(Default)]
struct Tracker {
    shown: Observations,
    names: Vec<String>,
    /// The node and the term of the latest leader.
    leader: (usize, u64),
    /// The nodes that took themselves for leaders at the last look.
    leading: BTreeSet<usize>,
    /// When the leader was cut off, if nothing else has happened since.
    disturbed: Option<u64>,
    /// The rules that hold packets, with what they do.
    holding: BTreeMap<String, &'static str>,
    is_healed: bool,
    /// When the last episode ended.
    healed_at: u64,
    /// The names of the steps that wait for something that need not come.
    optional: BTreeSet<String>,
}

pub(super) fn of(run: &Path, scenario: &Value, timeline: &Timeline) -> Observations {
    let steps = (1..).zip(scenario["steps"].as_array().into_iter().flatten());
    let optional = steps.filter(|(_, step)| step["optional"] == true);
    let optional = optional.map(|(number, _): (usize, _)| format!("step {number}")).collect();
    let names = timeline.nodes.clone();
    let mut tracker = Tracker { names, optional, is_healed: true, ..Tracker::default() };
    replay(run, timeline, |moment, cluster| match moment {
        Moment::Message(at, seen) => {
            tracker.message(seen, cluster);
            tracker.look(at, cluster);
        }
        Moment::Event(event) => {
            tracker.event(event, cluster);
            tracker.look(event.run_ns, cluster);
        }
    });
    tracker.shown
}

impl Tracker {
    /// The index of the present episode.
    fn episode(&self) -> usize {
        self.shown.episodes.len() - usize::from(!self.is_healed)
    }

    fn reach(&mut self, goal: usize, is_reached: bool) {
        if is_reached && !self.shown.situations.contains(GOALS[goal].0) {
            self.shown.situations.insert(GOALS[goal].0.to_owned());
        }
    }

    fn message(&mut self, seen: &Seen, cluster: &ClusterState) {
        let (message, term) = (&seen.message, adopted_term(&seen.message));
        let is_refused = message.granted == Some(false);
        let receiver = seen.to.and_then(|node| cluster.nodes.get(usize::from(node.0)));
        self.shown.kinds.insert(message.kind);
        self.shown.messages.insert((self.episode(), message.kind));
        self.reach(5, is_refused && message.kind == Kind::VoteResponse);
        self.reach(6, is_refused && message.kind == Kind::AppendResponse);
        self.reach(9, seen.entries.first().is_some_and(|entry| Some(entry.at.term) < term));
        self.reach(10, message.kind == Kind::Snapshot);
        self.reach(11, receiver.is_some_and(|node| term.is_some() && node.term > term));
    }

    fn event(&mut self, event: &TimedFact, cluster: &ClusterState) {
        let (at, rule) = (event.run_ns, event.rule.as_str());
        if matches!(event.fact, Fact::Ended { acted: 1.., .. } | Fact::Done { failed: false, .. }) {
            self.shown.acted.insert(self.episode());
        }
        match &event.fact {
            Fact::Active { effect, links, .. } => {
                if let Some(effect) = effect.filter(|it| it.holds()) {
                    self.holding.insert(rule.to_owned(), effect.word());
                }
                let leader = self.names.get(self.leader.0);
                let lost = links.iter().filter(|link| Some(&link.0) == leader).count();
                let drops = matches!(effect, Some(Effect::Cut | Effect::Drop));
                let is_alone = drops && 2 * lost > cluster.nodes.len();
                self.disturbed = is_alone.then_some(at);
            }
            Fact::Ended { .. } => drop(self.holding.remove(rule)),
            // A wall clock does not change when timers end.
            Fact::Done { action, undo, .. } if action != "clock" => {
                let ends = ["kill", "crash", "pause"].contains(&action.as_str()) && !undo;
                let is_leader = event.nodes.first() == self.names.get(self.leader.0);
                let down = cluster.nodes.iter().filter(|node| node.role == Role::Down).count();
                self.disturbed = (ends && is_leader && down <= 1).then_some(at);
            }
            Fact::Waited { what, came, .. } => {
                if std::mem::replace(&mut self.is_healed, what == "heal") {
                    self.shown.episodes.push(true);
                    self.shown.begun.push(self.healed_at);
                }
                if self.is_healed {
                    self.shown.seconds.push(at.saturating_sub(self.healed_at) as f64 / 1e9);
                    self.healed_at = at;
                }
                let came = *came || self.optional.contains(rule);
                self.shown.episodes.last_mut().into_iter().for_each(|all| *all &= came);
                self.disturbed.take_if(|_| self.is_healed);
                let held: BTreeSet<&str> = self.holding.values().copied().collect();
                self.shown.situations.insert(state(cluster, &held));
            }
            _ => {}
        }
    }

    fn look(&mut self, at: u64, cluster: &ClusterState) {
        let with = |role| cluster.nodes.iter().enumerate().filter(move |(_, it)| it.role == role);
        let term = |node: &NodeState| node.term.unwrap_or(0);
        let leading = with(Role::Leader).map(|(node, _)| node).collect();
        let led: BTreeSet<usize> = std::mem::replace(&mut self.leading, leading);
        let leader = with(Role::Leader).max_by_key(|(node, it)| (it.term, !led.contains(node)));
        // Without terms, each new leader begins one. Its predecessor may never report its end.
        let is_new = |(node, it): &(usize, &NodeState)| {
            term(it) > self.leader.1
                || (term(it) == 0 && *node != self.leader.0 && !led.contains(node))
        };
        if let Some((node, it)) = leader.filter(is_new) {
            self.reach(4, self.leader.1 > 0 && self.leader.0 == node);
            self.shown.leaders += 1;
            self.shown
                .elections_ms
                .extend(self.disturbed.take().map(|since| (at - since) / 1_000_000));
            self.leader = (node, term(it));
        }
        // A pre-vote is no candidacy. Without messages, a node that knows no leader may have one.
        let unled = with(Role::Leaderless).filter(|_| cluster.group().is_none());
        let has_own_vote = |(node, it): &(usize, &NodeState)| it.vote == Some(NodeId::at(*node));
        let candidates = with(Role::Candidate).filter(has_own_vote).chain(unled);
        let top = candidates.clone().map(|(_, it)| it.term).max();
        self.reach(0, with(Role::Leader).count() > 1);
        self.reach(1, candidates.filter(|(_, it)| Some(it.term) == top).count() > 1);
        self.reach(2, leader.zip(top).is_some_and(|((_, it), top)| top > it.term));
        self.reach(3, 2 * with(Role::Down).count() > cluster.nodes.len());
        let own = leader.and_then(|(_, it)| it.last);
        let logs = cluster.nodes.iter().filter_map(|node| node.last);
        let mut odd = logs.filter(|last| own.is_some_and(|own| cluster.conflict(own, *last)));
        let first = odd.next();
        self.reach(7, first.is_some());
        self.reach(8, first.is_some_and(|first| odd.any(|last| cluster.conflict(first, last))));
    }
}

/// The state of the whole cluster: the roles, how far terms are behind, the shapes of the logs, and
/// what is held.
fn state(cluster: &ClusterState, held: &BTreeSet<&str>) -> String {
    let top = cluster.nodes.iter().map(|node| node.term).max().flatten();
    let best =
        cluster.nodes.iter().filter_map(|node| node.last).max_by_key(|it| (it.term, it.index));
    let one = |node: &NodeState| {
        let log = match node.last.zip(best) {
            Some((last, best)) if cluster.conflict(last, best) => " with a conflicting log",
            Some((last, best)) if last.term < best.term => " with an old log",
            _ => "",
        };
        let term = if node.term < top { " of an earlier term" } else { "" };
        format!("{}{term}{log}", node.role.word())
    };
    let nodes: BTreeSet<String> = cluster.nodes.iter().map(one).collect();
    let held = held.iter().map(|action| format!("`{action}` in force"));
    nodes.into_iter().chain(held).collect::<Vec<_>>().join("; ")
}
