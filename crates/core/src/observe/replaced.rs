//! Restarts that raftq did not make. It does not know whether such a node has kept its data.
//!
//! The messages of the new process are judged as if it had. An alarm that a loss of data explains
//! is no violation, but leaves its invariant undecided:
//!
//! - a node votes twice in a term, or goes back to a lower term, with its restart in between;
//! - any other alarm, if every node was restarted between its messages: that may be a new cluster.

use super::Event;
use super::account::Account;
use super::alarm::{Alarm, Alarms, Invariant};
use super::incarnations::Incarnations;
use crate::packet::NodeId;
use crate::time::Nanos;
use raftq_common::ledger::Outcome;
use rustc_hash::FxHashMap;

/// Limit of restarts that are kept for a node. Its messages prove nothing after as many
/// (`incarnations.rs`).
const RESTARTS_MAX: usize = 4_096;

/// Those restarts, and what they leave undecided.
#[derive(Debug, Default)]
pub(super) struct Replaced {
    times: FxHashMap<NodeId, Vec<Nanos>>,
    /// Whether raftq starts the nodes. Then it reports how each came back, and what the agents of a
    /// fleet notice of that adds nothing.
    is_announced: bool,
    /// When nodes were reported as ended, and whether they have sent on a new connection since.
    ended: FxHashMap<NodeId, (Nanos, bool)>,
    /// Whether such a node was not judged for a time that is over.
    has_skipped: bool,
    /// Alarms that a loss of data explains.
    pub(super) excused: Vec<Alarm>,
}

impl Replaced {
    /// Receives an event before the observer does.
    pub(super) fn see(&mut self, event: &Event, lives: &mut Incarnations) {
        match *event {
            Event::Started { node, .. } | Event::Wiped { node, .. } => {
                self.is_announced = true;
                self.times.clear();
                self.ended.remove(&node);
            }
            Event::Ended { at, node } => {
                self.ended.entry(node).or_insert((at, false));
            }
            Event::Replaced { at, node } if !self.is_announced => {
                self.has_skipped |= self.ended.remove(&node).is_some_and(|(_, has_sent)| has_sent);
                lives.started(at, node);
                let times = self.times.entry(node).or_default();
                times.extend((times.len() < RESTARTS_MAX).then_some(at));
            }
            Event::Seen(ref seen) => {
                if let Some((at, has_sent)) = seen.from.and_then(|node| self.ended.get_mut(&node)) {
                    *has_sent |= seen.opened.is_some_and(|opened| opened > *at);
                }
            }
            _ => {}
        }
    }

    /// Takes the alarms that a loss of data explains off the list, from this index on.
    pub(super) fn excuse(&mut self, alarms: &mut Alarms, from: usize, lives: &Incarnations) {
        if self.times.is_empty() || alarms.list.len() == from {
            return;
        }
        for mut alarm in alarms.list.split_off(from) {
            if self.explains(&alarm, lives) {
                alarm.said.push("; unless data was lost in a restart that raftq did not make");
                self.excused.push(alarm);
            } else {
                alarms.list.push(alarm);
            }
        }
    }

    fn explains(&self, alarm: &Alarm, lives: &Incarnations) -> bool {
        let Some(first) = alarm.evidence.first() else { return false };
        let span = first.at.saturating_sub(lives.error)..=alarm.at + lives.error;
        let was_replaced = |node: NodeId| {
            self.times.get(&node).is_some_and(|times| times.iter().any(|at| span.contains(at)))
        };
        match alarm.invariant {
            Invariant::OneVote | Invariant::TermsHold => first.from.is_some_and(was_replaced),
            _ => lives.senders().all(was_replaced),
        }
    }

    /// Adds what these restarts leave undecided to the account of an invariant.
    pub(super) fn add_to(&self, account: &mut Account, invariant: Invariant) {
        let has_skipped = self.has_skipped || self.ended.values().any(|(_, has_sent)| *has_sent);
        if has_skipped && !self.is_announced && account.ledger.passed > 0 {
            let why = "messages from the address of a node that had ended were not judged";
            account.doubt(Outcome::Missing, why);
        }
        for _ in self.excused.iter().filter(|alarm| alarm.invariant == invariant) {
            let why = "violated, unless data was lost in a restart; see the warning";
            account.doubt(Outcome::Suspect, why);
        }
    }
}
