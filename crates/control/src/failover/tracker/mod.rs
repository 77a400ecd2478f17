//! Assigns the steps of failovers to faults. Pure; times are on the rules' clock.
//!
//! What happens counts for a fault from its start until all members are back after its end, or
//! until another fault begins after its end.

use super::members::{Change, Members, Sample};
use raftq_common::time::Nanos;
use raftq_core::rules::table::ProcessAction;
use raftq_results::event::Happened;
use raftq_results::facts::Fact;
use raftq_results::failover::{Failover, Failovers, Measured, Outage};
use std::collections::HashMap;

/// The most faults that are measured.
const FAULTS_MAX: usize = 2_000;

/// A leader that is first seen this soon after the start of a fault was there before.
const FOUND_WITHIN: Nanos = Nanos::from_millis(500);

/// An outage that begins this long after all members are back still belongs to the fault.
const GRACE: Nanos = Nanos::from_secs(1);

/// Members that were watched for less than this after a fault had no time to show up.
const WATCHED_MIN: Nanos = Nanos::from_millis(250);

/// An application that is down for this long before healing has not recovered. Shorter outages come
/// and go, for example behind a proxy that tries each node in turn.
const DOWN_MIN: Nanos = Nanos::from_secs(1);

/// One fault.
#[derive(Clone, Debug, Default)]
pub(super) struct Fault {
    pub(super) name: String,
    is_rule: bool,
    /// `start` or `resume`, if that action on its nodes heals it.
    healed_by: Option<ProcessAction>,
    nodes: Vec<String>,
    /// The nodes on which it is not over yet.
    pending: Vec<String>,
    old_leader: Option<usize>,
    pub(super) start: Nanos,
    pub(super) end: Option<Nanos>,
    /// When raftq began to heal it. A fault such as a transfer of leadership needs no healing.
    healed: Option<Nanos>,
    noticed: Option<Nanos>,
    elected: Option<(Nanos, usize)>,
    back: Option<Nanos>,
}

/// The faults so far.
#[derive(Debug, Default)]
pub(super) struct Tracker {
    names: Vec<String>,
    members: Members,
    pub(super) faults: Vec<Fault>,
    pub(super) left_out: usize,
    /// The faults that have not ended, by name.
    active: HashMap<String, usize>,
    /// The faults for which changes count.
    open: Vec<usize>,
}

/// The writes of an experiment. Times are seconds on the rules' clock.
#[derive(Debug, Default)]
pub struct Writes {
    /// When each successful write was sent and acknowledged, in the order of sending.
    pub succeeded: Vec<(f64, f64)>,
    /// The times without one.
    pub outages: Vec<Outage>,
}

impl Tracker {
    /// For these nodes, each with whether it is optional.
    pub(super) fn new(nodes: Vec<(String, bool)>) -> Self {
        let members = Members::new(nodes.iter().map(|it| it.1));
        Self { names: nodes.into_iter().map(|it| it.0).collect(), members, ..Self::default() }
    }

    /// A rule, or else a fault of nodes, begins.
    pub(super) fn begin(&mut self, start: Nanos, name: &str, nodes: Vec<String>, is_rule: bool) {
        match self.active.get(name) {
            Some(_) if is_rule => return,
            // Its nodes may still be starting.
            Some(&i) => self.end(start, i),
            None => {}
        }
        if self.faults.len() == FAULTS_MAX {
            self.left_out += 1;
            return self.open.clear();
        }
        self.active.insert(name.to_owned(), self.faults.len());
        self.open.push(self.faults.len());
        let (name, pending, old_leader) = (name.to_owned(), nodes.clone(), self.members.leader);
        let fault = Fault { name, is_rule, nodes, pending, old_leader, start, ..Fault::default() };
        self.faults.push(fault);
    }

    /// Follows the ends of rules, and the faults of nodes.
    pub(super) fn see(&mut self, Happened { t, rule, nodes, fact, .. }: &Happened) {
        use ProcessAction::{Pause, Resume, Start};
        let named = |name: &str| ProcessAction::each().find(|it| it.name() == name);
        let revives = |name: &str| matches!(named(name), Some(Start | Resume));
        // A node may answer before its worker reports that the action is done.
        if let Some(
            Fact::Ordered { action, undo } | Fact::Done { action, undo, failed: false, .. },
        ) = fact
        {
            for &i in self.active.values() {
                let fault = &mut self.faults[i];
                let is_down = fault.pending.iter().any(|node| nodes.contains(node));
                if (*undo && fault.name == *rule) || (is_down && fault.healed_by == named(action)) {
                    fault.healed.get_or_insert(*t);
                }
            }
        }
        match fact {
            Some(Fact::Ordered { action, undo: false })
                if !nodes.is_empty() && !revives(action) =>
            {
                self.begin(*t, rule, nodes.clone(), false);
            }
            Some(Fact::Done { action, undo, failed, .. }) => {
                let Some(&i) = self.active.get(rule) else { return };
                let action = named(action);
                let of_process = action.filter(|action| !action.impairs_host());
                self.faults[i].healed_by =
                    of_process.map(|action| if action == Pause { Resume } else { Start });
                if *undo || *failed || action.and_then(ProcessAction::undone_by).is_none() {
                    self.end_on(*t, i, nodes);
                }
            }
            // A rule that triggers a fault has its name, and ends before it.
            Some(Fact::Ended { .. }) => {
                let of_rule = self.active.get(rule).filter(|i| self.faults[**i].is_rule);
                if let Some(&i) = of_rule {
                    self.faults[i].healed = Some(*t);
                    self.end(*t, i);
                }
            }
            _ => {}
        }
    }

    /// Another action has ended the fault of a rule on one node.
    pub(super) fn ended_early(&mut self, t: Nanos, rule: &str, node: String) {
        if let Some(&i) = self.active.get(rule) {
            self.faults[i].healed.get_or_insert(t);
            self.end_on(t, i, &[node]);
        }
    }

    fn end_on(&mut self, t: Nanos, i: usize, nodes: &[String]) {
        self.faults[i].pending.retain(|node| !nodes.contains(node));
        if self.faults[i].pending.is_empty() {
            self.end(t, i);
        }
    }

    fn end(&mut self, t: Nanos, i: usize) {
        self.faults[i].end = Some(t);
        self.active.remove(&self.faults[i].name);
    }

    /// All faults that are left have ended.
    pub(super) fn heal(&mut self, t: Nanos) {
        for (_, i) in self.active.drain() {
            // The last fault that has ended may be older than one that never did.
            if t < self.faults[i].start {
                continue;
            }
            self.faults[i].healed.get_or_insert(t);
            self.faults[i].end = Some(t);
        }
    }

    /// A message has shown a leader.
    pub(super) fn leads(&mut self, t: Nanos, node: usize, term: u64, is_elected: bool) {
        let change = self.members.leads(node, term, is_elected);
        self.note(t, change);
        // A sample may have shown it first, with a later time.
        for &i in self.open.iter().filter(|_| is_elected) {
            let Fault { start, noticed, elected, .. } = &mut self.faults[i];
            if t > *start && elected.is_some_and(|(at, it)| it == node && at > t) {
                (*noticed, *elected) = ((*noticed).min(Some(t)), Some((t, node)));
            }
        }
    }

    /// Takes in a sample of each node.
    pub(super) fn observe(&mut self, t: Nanos, samples: Vec<Sample>) {
        let changes = self.members.observe(t, samples);
        self.note(t, changes);
        for &i in &self.open {
            let is_back = |end| self.members.missing(end).is_empty();
            self.faults[i].back = self.faults[i].end.is_some_and(is_back).then_some(t);
        }
        self.open.retain(|i| self.faults[*i].back.is_none());
    }

    /// Counts changes for the open faults.
    pub(super) fn note(&mut self, t: Nanos, changes: impl IntoIterator<Item = Change>) {
        let last = self.faults.last().map_or(Nanos::ZERO, |it| it.start);
        self.open.retain(|i| !self.faults[*i].is_followed_at(last));
        let changes: Vec<Change> = changes.into_iter().collect();
        for &i in &self.open {
            let fault = &mut self.faults[i];
            let is_later = t > fault.start;
            for change in changes.iter().filter(|_| is_later) {
                // The fault has hit a leader whose election shows only now.
                let is_hit = |node: usize| fault.nodes.contains(&self.names[node]);
                if let Change::Elected(node) = *change
                    && is_hit(node)
                    && t < fault.start + FOUND_WITHIN
                {
                    (fault.old_leader, fault.noticed) = (Some(node), None);
                    break;
                }
                fault.noticed = Some(fault.noticed.map_or(t, |at| at.min(t)));
                if let Change::Elected(node) = *change {
                    fault.elected.get_or_insert((t, node));
                }
            }
            if fault.elected.is_none() && t < fault.start + FOUND_WITHIN {
                fault.old_leader = fault.old_leader.or(self.members.leader);
            }
        }
    }

    /// The leader that the first fault has hit, as long as no other was elected.
    pub(super) fn unreplaced_leader(&self) -> Option<&str> {
        let fault = self.faults.first().filter(|it| it.elected.is_none())?;
        let leader = &self.names[fault.old_leader?];
        fault.nodes.contains(leader).then_some(leader)
    }

    /// When a leader was elected after the start of the first fault.
    pub(super) fn first_election(&self) -> Option<Nanos> {
        self.faults.first()?.elected.map(|(at, _)| at)
    }

    /// The members that are not back, if all faults have ended and that can be seen.
    pub(super) fn missing(&self) -> Vec<String> {
        let ends = self.open.iter().filter_map(|i| self.faults[*i].end);
        let since = ends.max().filter(|_| self.active.is_empty() && self.knows_leader());
        let missing = since.map_or_default(|since| self.members.missing(since));
        missing.into_iter().map(|node| self.names[node].clone()).collect()
    }

    /// Whether a leader was ever seen.
    pub(super) fn knows_leader(&self) -> bool {
        self.members.leader.is_some()
    }

    /// The times of each fault, if raftq has watched until `t`. `outages` are those of the probe.
    pub(super) fn rows(
        &self,
        t: Nanos,
        writes: Option<&Writes>,
        outages: Option<&[Outage]>,
    ) -> Vec<Failover> {
        let row = |(i, fault): (usize, &Fault)| {
            let next = self.faults[i + 1..].iter().find(|next| fault.is_followed_at(next.start));
            let last = next.map_or(t, |next| next.start);
            let start = fault.start.as_secs_f64();
            let span = (start, fault.back.map_or(last, |at| last.min(at + GRACE)).as_secs_f64());
            // A node that returns may cause another outage, which is not that of the failover.
            let until = fault.end.map_or(last, |end| end.max(fault.start + GRACE));
            let during = (start, span.1.min(until.as_secs_f64()));
            let took = |at: Nanos| Measured::Took(at.seconds_since(fault.start));
            let unseen =
                if fault.old_leader.is_some() { Measured::None } else { Measured::NotMeasured };
            let of_probe = |from: fn(&Outage, f64) -> f64| match outages.map(|it| worst(it, span)) {
                None => Measured::NotMeasured,
                Some(None) => Measured::Took(0.0),
                Some(Some(outage)) => until_end(outage, from(outage, start)),
            };
            Failover {
                fault: fault.name.clone(),
                nodes: fault.nodes.clone(),
                old_leader: fault.old_leader.map(|node| self.names[node].clone()),
                new_leader: fault.elected.map(|(_, node)| self.names[node].clone()),
                start_s: start,
                lasted: fault.end.map_or(Measured::MoreThan(t.seconds_since(fault.start)), took),
                noticed: fault.noticed.map_or(unseen, took),
                elected: fault.elected.map_or(unseen, |(at, _)| took(at)),
                first_write: writes.map_or(Measured::NotMeasured, |it| it.first(during)),
                later_write_outage: writes
                    .and_then(|it| it.longest(during.1, next.map(|it| it.start))),
                answered: of_probe(|_, start| start),
                downtime: of_probe(|outage, _| outage.from_s),
                all_back: match (fault.end, fault.back) {
                    (Some(end), Some(back)) => Measured::Took(back.seconds_since(end)),
                    (Some(end), None) if self.knows_leader() && last > end + WATCHED_MIN => {
                        Measured::MoreThan(last.seconds_since(end))
                    }
                    _ => Measured::NotMeasured,
                },
            }
        };
        self.faults.iter().enumerate().map(row).collect()
    }

    /// Marks the outages that lasted until a fault was healed, and makes the times of that fault
    /// lower bounds: a longer fault might have given a longer outage.
    pub(super) fn mark_unrecovered(&self, all: &mut Failovers) {
        let Some(app) = &mut all.application else { return };
        let least = DOWN_MIN.as_secs_f64();
        for (fault, row) in self.faults.iter().zip(&mut all.faults) {
            let Some(healed) = fault.healed.map(Nanos::as_secs_f64) else { continue };
            let i = app.outages.partition_point(|it| it.to_s < healed);
            let Some(outage) = app.outages.get(i) else { continue };
            let is_only_slow = app.failed == 0 && outage.to_s - outage.from_s < least;
            if is_only_slow || healed - outage.from_s <= least.min((healed - row.start_s) / 2.0) {
                continue;
            }
            app.unrecovered.push(i);
            row.answered = row.answered.as_lower_bound();
            row.downtime = row.downtime.as_lower_bound();
        }
        app.unrecovered.sort_unstable();
        app.unrecovered.dedup();
    }
}

impl Fault {
    /// Whether a fault that begins at this time comes after this one.
    fn is_followed_at(&self, start: Nanos) -> bool {
        start > self.start && self.end.is_some_and(|end| start >= end)
    }
}

impl Writes {
    /// The longest outage that begins at `from` or later, and is not due to the `next` fault.
    fn longest(&self, from: f64, next: Option<Nanos>) -> Option<Measured> {
        let next = next.map_or(f64::INFINITY, Nanos::as_secs_f64);
        let later = &self.outages[self.outages.partition_point(|it| it.from_s < from)..];
        let own = later.partition_point(|it| it.to_s.min(it.from_s + GRACE.as_secs_f64()) <= next);
        worst(&later[..own], (from, next)).map(|it| until_end(it, it.from_s))
    }

    fn first(&self, span: (f64, f64)) -> Measured {
        if let Some(outage) = worst(&self.outages, span) {
            return until_end(outage, span.0);
        }
        let later = &self.succeeded[self.succeeded.partition_point(|it| it.0 < span.0)..];
        let Some(&(_, known)) = later.first() else { return Measured::NotMeasured };
        // A later write may overtake the first.
        let rivals = later.iter().take_while(|it| it.0 < known);
        Measured::Took(rivals.map(|it| it.1).fold(known, f64::min) - span.0)
    }
}

/// Of the outages that reach into a span, the one that lasts longest from its start on.
fn worst(outages: &[Outage], (from, to): (f64, f64)) -> Option<&Outage> {
    let later = &outages[outages.partition_point(|it| it.to_s <= from)..];
    let length = |it: &Outage| it.to_s - it.from_s.max(from);
    let within = later.iter().take_while(|it| it.from_s < to);
    within.max_by(|one, other| length(one).total_cmp(&length(other)))
}

fn until_end(outage: &Outage, from: f64) -> Measured {
    let seconds = outage.to_s - from;
    if outage.ended { Measured::Took(seconds) } else { Measured::MoreThan(seconds) }
}

#[cfg(test)]
mod tests;
