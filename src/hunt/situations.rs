//! What a run has shown of a system: its timing, its messages, and the situations that it was in.
//!
//! A situation has no names, times or absolute numbers, so runs that differ only in those reach the
//! same ones.

use crate::observe::Seen;
use crate::report::cause::cluster_state::{NodeView, Part, Picture};
use crate::report::cause::records::Happening;
use crate::report::cause::{Moment, replay};
use crate::results::facts::Fact;
use crate::results::timeline::Timeline;
use crate::wire::Kind;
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
pub(super) struct Shown {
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
}

/// What is followed through a run.
#[derive(Default)]
struct Follower {
    shown: Shown,
    names: Vec<String>,
    /// The node and the term of the latest leader.
    leader: (usize, u64),
    /// The nodes that took themselves for leaders at the last look.
    leading: BTreeSet<usize>,
    /// When the leader was cut off, if nothing else has happened since.
    disturbed: Option<u64>,
    /// The rules that hold packets, with what they do.
    holding: BTreeMap<String, String>,
    is_healed: bool,
    /// When the last episode ended.
    healed_at: u64,
    /// The names of the steps that wait for something that need not come.
    optional: BTreeSet<String>,
}

pub(super) fn of(run: &Path, scenario: &Value, timeline: &Timeline) -> Shown {
    let steps = (1..).zip(scenario["steps"].as_array().into_iter().flatten());
    let optional = steps.filter(|(_, step)| step["optional"] == true);
    let optional = optional.map(|(number, _): (usize, _)| format!("step {number}")).collect();
    let names = timeline.nodes.clone();
    let mut follower = Follower { names, optional, is_healed: true, ..Follower::default() };
    replay(run, timeline, |moment, picture| match moment {
        Moment::Message(at, seen) => {
            follower.message(seen, picture);
            follower.look(at, picture);
        }
        Moment::Event(event) => {
            follower.event(event, picture);
            follower.look(event.run_ns, picture);
        }
    });
    follower.shown
}

impl Follower {
    fn reach(&mut self, goal: usize, is_reached: bool) {
        if is_reached && !self.shown.situations.contains(GOALS[goal].0) {
            self.shown.situations.insert(GOALS[goal].0.to_owned());
        }
    }

    fn message(&mut self, seen: &Seen, picture: &Picture) {
        let (message, term) = (&seen.message, seen.message.term.unwrap_or(0));
        let is_refused = message.granted == Some(false);
        let receiver = seen.to.and_then(|node| picture.nodes.get(usize::from(node.0)));
        self.shown.kinds.insert(message.kind);
        self.reach(5, is_refused && message.kind == Kind::VoteResponse);
        self.reach(6, is_refused && message.kind == Kind::AppendResponse);
        self.reach(9, seen.entries.first().is_some_and(|entry| entry.at.term < term));
        self.reach(10, message.kind == Kind::Snapshot);
        self.reach(11, receiver.is_some_and(|node| node.term > term));
    }

    fn event(&mut self, event: &Happening, picture: &Picture) {
        let (at, rule) = (event.run_ns, event.rule.as_str());
        match &event.fact {
            Fact::Active { does, links, .. } => {
                let action =
                    does.first().and_then(|it| it.split([' ', ',']).next()).unwrap_or_default();
                if ["hold", "late"].contains(&action) {
                    self.holding.insert(rule.to_owned(), action.to_owned());
                }
                let leader = self.names.get(self.leader.0);
                let lost = links.iter().filter(|link| Some(&link.0) == leader).count();
                let is_alone = action == "drop" && 2 * lost > picture.nodes.len();
                self.disturbed = is_alone.then_some(at);
            }
            Fact::Ended { .. } => drop(self.holding.remove(rule)),
            // A wall clock does not change when timers end.
            Fact::Done { action, undo, .. } if action != "clock" => {
                let ends = ["kill", "crash", "pause"].contains(&action.as_str()) && !undo;
                let is_leader = event.nodes.first() == self.names.get(self.leader.0);
                let down = picture.nodes.iter().filter(|node| node.part == Part::Down).count();
                self.disturbed = (ends && is_leader && down <= 1).then_some(at);
            }
            Fact::Waited { what, came, .. } => {
                if std::mem::replace(&mut self.is_healed, what == "heal") {
                    self.shown.episodes.push(true);
                    self.shown.begun.push(self.healed_at);
                }
                self.healed_at = if self.is_healed { at } else { self.healed_at };
                let came = *came || self.optional.contains(rule);
                self.shown.episodes.last_mut().into_iter().for_each(|all| *all &= came);
                self.disturbed.take_if(|_| self.is_healed);
                let held: BTreeSet<&str> = self.holding.values().map(String::as_str).collect();
                self.shown.situations.insert(state(picture, &held));
            }
            _ => {}
        }
    }

    fn look(&mut self, at: u64, picture: &Picture) {
        let with = |part| picture.nodes.iter().enumerate().filter(move |(_, it)| it.part == part);
        let leading = with(Part::Leader).map(|(node, _)| node).collect();
        let led: BTreeSet<usize> = std::mem::replace(&mut self.leading, leading);
        let leader = with(Part::Leader).max_by_key(|(node, it)| (it.term, !led.contains(node)));
        // Without terms, each new leader begins one. Its predecessor may never report its end.
        let is_new = |(node, it): &(usize, &NodeView)| {
            it.term > self.leader.1
                || (it.term == 0 && *node != self.leader.0 && !led.contains(node))
        };
        if let Some((node, it)) = leader.filter(is_new) {
            self.reach(4, self.leader.1 > 0 && self.leader.0 == node);
            self.shown.leaders += 1;
            self.shown
                .elections_ms
                .extend(self.disturbed.take().map(|since| (at - since) / 1_000_000));
            self.leader = (node, it.term);
        }
        let top = with(Part::Candidate).map(|(_, it)| it.term).max();
        self.reach(0, with(Part::Leader).count() > 1);
        self.reach(1, with(Part::Candidate).filter(|(_, it)| Some(it.term) == top).count() > 1);
        self.reach(2, leader.zip(top).is_some_and(|((_, it), top)| top > it.term));
        self.reach(3, 2 * with(Part::Down).count() > picture.nodes.len());
        let own = leader.and_then(|(_, it)| it.last);
        let logs = picture.nodes.iter().filter_map(|node| node.last);
        let mut odd = logs.filter(|last| own.is_some_and(|own| picture.conflict(own, *last)));
        let first = odd.next();
        self.reach(7, first.is_some());
        self.reach(8, first.is_some_and(|first| odd.any(|last| picture.conflict(first, last))));
    }
}

/// The state of the whole cluster: the roles, how far terms are behind, the shapes of the logs, and
/// what is held.
fn state(picture: &Picture, held: &BTreeSet<&str>) -> String {
    let top = picture.nodes.iter().map(|node| node.term).max().unwrap_or(0);
    let best =
        picture.nodes.iter().filter_map(|node| node.last).max_by_key(|it| (it.term, it.index));
    let one = |node: &NodeView| {
        let log = match node.last.zip(best) {
            Some((last, best)) if picture.conflict(last, best) => " with a conflicting log",
            Some((last, best)) if last.term < best.term => " with an old log",
            _ => "",
        };
        let term = if node.term < top { " of an earlier term" } else { "" };
        format!("{}{term}{log}", node.part.word())
    };
    let nodes: BTreeSet<String> = picture.nodes.iter().map(one).collect();
    let held = held.iter().map(|action| format!("`{action}` in force"));
    nodes.into_iter().chain(held).collect::<Vec<_>>().join("; ")
}
