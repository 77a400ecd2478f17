//! The check `elections`: limits on new leaders, and on the growth of the term.
//!
//! The wire shows each term. Without a protocol raftq has only the status of the nodes, which may
//! miss a short term, so it knows a least and a greatest number of leaders.

use super::Findings;
use raftq_common::ledger::Outcome;
use raftq_common::time::Nanos;
use raftq_core::wire::{self, Groups};
use raftq_results::facts::ReportedRole;
use raftq_results::sampler::Reported;
use raftq_results::wire_outcome::WireOutcome;
use raftq_scenario::{CountedFrom, ElectionLimits};
use std::collections::BTreeMap;

/// A host that stands still for this long, ns, may cause an election: it is the shortest election
/// timeout of the Raft paper.
const STALL: u64 = 150_000_000;

/// How long after such a stall, ns, an election may be its result.
const STALL_BEFORE: u64 = 3_000_000_000;

/// A term that began, or a leader that appeared.
#[derive(Clone, Copy, Debug)]
struct Change {
    /// When, in nanoseconds of the run's clock.
    at: u64,
    term: Option<u64>,
    has_leader: bool,
}

/// What happened in one Raft group.
struct Group {
    changes: Vec<Change>,
    /// Whether each leader was seen.
    is_complete: bool,
}

/// `start` is that of the rules' clock, on the run's. `named` is the scenario's `group`.
pub(super) fn check(
    limits: ElectionLimits,
    found: &Findings,
    wire: Option<&WireOutcome>,
    named: Option<&str>,
    start: Nanos,
) -> (Outcome, String) {
    let (from, since) = match (limits.from, found.recovery) {
        (CountedFrom::Time(t), _) => ((start + t).0, format!("{:.1} s", t.as_secs_f64())),
        (CountedFrom::Healing, Some(recovery)) => (recovery.healed_ns, "healing".into()),
        (CountedFrom::Healing, None) => {
            return (Outcome::Missing, "the run ended before healing".into());
        }
    };
    if from >= found.final_reads_ns.1 {
        return (Outcome::Missing, format!("the run ended before {since}"));
    }
    let is_named = |group: &str| {
        named.is_some_and(|it| Groups::of(it).has(&wire::Group::named(group.as_bytes())))
    };
    if let Some((name, wire)) = named.zip(wire)
        && !wire.elections.iter().any(|it| is_named(&it.group))
    {
        return (Outcome::Missing, format!("no term of `{name}` was seen; correct `group`"));
    }
    let mut groups = wire.map_or_default(|wire| on_wire(wire, &is_named, start));
    let is_older = |group: &Group| group.changes.iter().any(|change| change.at < from);
    if !groups.iter().any(is_older) {
        match found.reported.as_deref() {
            Some(reported) => groups.push(as_reported(reported)),
            None => groups.clear(),
        }
    }
    let is_stalled =
        |at: u64| found.host.within(at.saturating_sub(STALL_BEFORE), at).latest_ns >= STALL;
    let results = groups.iter().map(|group| {
        // A group that is created later has a first election, which replaces no leader.
        let first = group.changes.iter().find(|change| change.has_leader);
        let is_new = group.is_complete && !is_older(group);
        let from = if is_new { first.map_or(u64::MAX, |it| it.at + 1) } else { from };
        judge(limits, group, from, &is_stalled)
    });
    let worst = results
        .max_by_key(|(verdict, _)| (*verdict == Outcome::Violated, *verdict == Outcome::Missing));
    let (verdict, detail) =
        worst.unwrap_or((Outcome::Missing, "the nodes changed roles too often".into()));
    (verdict, format!("since {since}: {detail}"))
}

/// The groups that are named or have data of clients; if there are none, all.
fn on_wire(wire: &WireOutcome, is_named: &dyn Fn(&str) -> bool, start: Nanos) -> Vec<Group> {
    let is_internal = |group: &str| group.starts_with('_') && !is_named(group);
    let has_others = wire.elections.iter().any(|election| !is_internal(&election.group));
    let mut groups: BTreeMap<&str, Vec<Change>> = BTreeMap::new();
    for election in wire.elections.iter().filter(|it| !(has_others && is_internal(&it.group))) {
        let at = std::time::Duration::try_from_secs_f64(start.as_secs_f64() + election.at_s);
        groups.entry(&election.group).or_default().push(Change {
            at: Nanos::from(at.unwrap_or_default()).0,
            term: Some(election.term),
            has_leader: election.leader.is_some(),
        });
    }
    groups.into_values().map(|changes| Group { changes, is_complete: true }).collect()
}

fn as_reported(reported: &[Reported]) -> Group {
    let (mut changes, mut leader) = (Vec::<Change>::new(), None);
    for &Reported { at, node, role, term, .. } in reported {
        let leads = role == ReportedRole::Leader;
        match changes.iter_mut().rfind(|change| term.is_some() && change.term == term) {
            Some(known) => known.has_leader |= leads,
            None if term.is_some() || (leads && leader != Some(node)) => {
                changes.push(Change { at: at.0, term, has_leader: leads });
            }
            None => {}
        }
        leader = if leads { Some(node) } else { leader };
    }
    Group { changes, is_complete: false }
}

fn judge(
    limits: ElectionLimits,
    group: &Group,
    from: u64,
    is_stalled: &dyn Fn(u64) -> bool,
) -> (Outcome, String) {
    let (before, after): (Vec<&Change>, Vec<_>) = group.changes.iter().partition(|it| it.at < from);
    let top = |changes: &[&Change]| changes.iter().filter_map(|change| change.term).max();
    let terms = top(&before).map(|first| (first, top(&after).unwrap_or(first).max(first)));
    let growth = terms.map(|(first, last)| last - first);
    let elected = after.iter().filter(|change| change.has_leader).count() as u64;
    let stalled: Vec<_> = after.iter().filter(|change| is_stalled(change.at)).collect();
    let stalled_leaders = stalled.iter().filter(|change| change.has_leader).count() as u64;
    let of_terms = match terms {
        Some((first, last)) if first < last => format!(", the term grew from {first} to {last}"),
        Some((term, _)) => format!(", the term stayed {term}"),
        None => String::new(),
    };
    let seen = format!("{elected} leader{} elected{of_terms}", if elected == 1 { "" } else { "s" });
    // For each limit: what it is about, the least and the greatest count, and what stalls explain.
    let most_elected = if group.is_complete { Some(elected) } else { growth };
    let all = [
        (limits.at_most, "`at_most`", elected, most_elected, stalled_leaders),
        (limits.term_growth, "`term_growth`", growth.unwrap_or(0), growth, stalled.len() as u64),
    ];
    let mut doubt = None;
    for (limit, key, least, most, explained) in all {
        let Some(limit) = limit else { continue };
        if least.saturating_sub(explained) > limit {
            return (Outcome::Violated, format!("{seen}; {key} is {limit}"));
        } else if least > limit {
            doubt = Some(format!("{key} is {limit}, but the host stood still before elections"));
        } else if most.is_none() {
            doubt = Some("the nodes report no term, so an election may have been missed".into());
        } else if most > Some(limit) {
            doubt =
                Some("the status of the nodes does not show whether each term had a leader".into());
        }
    }
    match doubt {
        Some(why) => (Outcome::Missing, format!("{seen}; {why}")),
        None => (Outcome::Passed, seen),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::{Missing, Passed, Violated};
    use ReportedRole::{Leader, Leaderless};

    /// The verdict from time 10 on, if the nodes report these roles at times 0, 10, 20 and so on.
    fn reported(
        (at_most, term_growth): (Option<u64>, Option<u64>),
        roles: &[(usize, ReportedRole, Option<u64>)],
        is_stalled: bool,
    ) -> Outcome {
        let one =
            |(ns, &(node, role, term))| Reported { times: 1, at: Nanos(ns), node, role, term };
        let group = as_reported(&(0..).step_by(10).zip(roles).map(one).collect::<Vec<_>>());
        let limits = ElectionLimits { at_most, term_growth, from: CountedFrom::Healing };
        judge(limits, &group, 10, &|_| is_stalled).0
    }

    #[test]
    fn leaders_and_terms_are_counted_from_the_given_time() {
        let roles = [(0, Leader, Some(2)), (1, Leaderless, Some(5)), (1, Leader, Some(5))];
        assert_eq!(reported((Some(0), Some(0)), &roles[..1], false), Passed);
        assert_eq!(reported((Some(0), None), &roles, false), Violated);
        assert_eq!(reported((None, Some(2)), &roles, false), Violated);
        assert_eq!(reported((Some(3), Some(3)), &roles, false), Passed);
        assert_eq!(reported((Some(1), None), &roles, false), Missing, "3 and 4 were not seen");
        assert_eq!(reported((Some(0), None), &roles, true), Missing, "the host stood still");
    }

    #[test]
    fn without_terms_a_limit_can_be_violated_but_not_hold() {
        let roles = [(0, Leader, None), (1, Leader, None)];
        assert_eq!(reported((Some(0), None), &roles, false), Violated);
        assert_eq!(reported((Some(0), None), &roles[..1], false), Missing);
        assert_eq!(reported((None, Some(9)), &roles, false), Missing);
    }
}
