//! Which episode and which kind of fault a violation is blamed on.

use super::editable_scenario::EditableScenario;
use super::episodes::Written;
use super::fault::Fault;
use raftq_results::facts::Fact;
use raftq_results::stored_run::TimedFact;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) type Faults = BTreeSet<Fault>;

/// Faults with bugs of their own. The first of a family is its name. If an episode has several
/// families, the first is blamed.
const FAMILIES: [&[Fault]; 12] = [
    &[Fault::FirstStart],
    &[Fault::FailedSync],
    &[Fault::FailedWrite],
    &[Fault::FullDisk],
    &[Fault::TornWrite],
    &[Fault::PowerFailure],
    &[Fault::Replace, Fault::Learner],
    &[Fault::Upgrade],
    &[Fault::Kill, Fault::Crash, Fault::Stop],
    &[Fault::Clock],
    &[Fault::Transfer],
    &[Fault::Late],
];

/// The family of a fault.
pub(super) fn faults_of(family: &str) -> &'static [Fault] {
    FAMILIES
        .into_iter()
        .find(|faults| Fault::named(family).is_some_and(|it| faults.contains(&it)))
        .unwrap_or_default()
}

/// The family of the fault with which those of this family end.
pub(super) fn ending_of(family: &str) -> &str {
    match Fault::named(family) {
        Some(Fault::FirstStart | Fault::FailedSync | Fault::TornWrite) => "power_failure",
        Some(Fault::FailedWrite | Fault::FullDisk) => "kill",
        _ => family,
    }
}

/// The index of the worst family among these faults.
fn rank(faults: &Faults) -> Option<usize> {
    FAMILIES.iter().position(|family| family.iter().any(|it| faults.contains(it)))
}

/// The name of that family; empty if they belong to none.
pub(super) fn family(faults: &Faults) -> String {
    rank(faults).map_or_default(|i| FAMILIES[i][0].to_string())
}

/// The faults in the `do` of a rule or a step, as far as they belong to a family.
fn of_action(action: &Value) -> Faults {
    let named = |text: &str| match text.split([' ', '_']).next()? {
        "power" => Some(Fault::PowerFailure),
        "remove" | "add" | "promote" => Some(Fault::Replace),
        "restart" | "rolling" => Some(Fault::Kill),
        word => Fault::named(word),
    };
    let error = &action["disk"]["error"];
    let is_write = error["of"].as_str().is_some_and(|it| !["sync", "syncs", "read"].contains(&it));
    match action {
        Value::Array(all) => all.iter().flat_map(of_action).collect(),
        _ if is_write || error == "write" => [Fault::FailedWrite].into(),
        _ if !error.is_null() => [Fault::FailedSync].into(),
        _ if action["disk"] == "full" => [Fault::FullDisk].into(),
        _ if !action["power_failure"]["torn"].is_null() => {
            [Fault::TornWrite, Fault::PowerFailure].into()
        }
        Value::Object(all) => all.keys().filter_map(|key| named(key)).collect(),
        other => other.as_str().and_then(named).into_iter().collect(),
    }
}

/// The faults of all rules and steps.
pub(super) fn of_scenario(scenario: &EditableScenario) -> Faults {
    let mut all: Faults = scenario.actions().flat_map(of_action).collect();
    if all.contains(&Fault::PowerFailure) && scenario.cluster.sync_after_start.is_none() {
        all.insert(Fault::FirstStart);
    }
    all
}

/// When a node has first exited without an excuse. No later fault has caused that.
pub(super) fn first_exit(mut facts: impl Iterator<Item = TimedFact>) -> Option<u64> {
    facts
        .find(|event| matches!(event.fact, Fact::Exited { excused: false }))
        .map(|event| event.run_ns)
}

/// The events of the steps that have begun before this time. A hold reports its file operations
/// only at its end, which may be after the exit that it has caused.
pub(super) fn of_steps_before(facts: impl Iterator<Item = TimedFact>, at: u64) -> Vec<TimedFact> {
    let mut facts = Vec::from_iter(facts);
    let earlier = facts.iter().filter(|it| it.run_ns < at);
    let begun: BTreeSet<String> = earlier.map(|it| it.rule.clone()).collect();
    facts.retain(|it| begun.contains(&it.rule));
    facts
}

/// The faults of each `planned` episode that a run has begun until this time.
pub(super) fn begun_faults(
    (steps, planned): (&[Written], &[Faults]),
    facts: impl Iterator<Item = TimedFact>,
    until_ns: u64,
) -> Vec<Faults> {
    let of_episode = |(taken, planned): (Vec<&Written>, &Faults)| {
        let mut all: Faults =
            taken.iter().filter_map(|it| it.action()).flat_map(of_action).collect();
        if all.contains(&Fault::PowerFailure) {
            all.extend(planned.get(&Fault::FirstStart));
        }
        all
    };
    begun_steps(steps, facts, until_ns).into_iter().zip(planned).map(of_episode).collect()
}

/// The steps of each episode, without those whose fault has not begun until this time.
pub(super) fn begun_steps(
    steps: &[Written],
    facts: impl Iterator<Item = TimedFact>,
    until_ns: u64,
) -> Vec<Vec<&Written>> {
    let begins = |it: &TimedFact| matches!(it.fact, Fact::Active { .. } | Fact::Ordered { .. });
    let begun: BTreeSet<String> =
        facts.filter(|it| it.run_ns <= until_ns && begins(it)).map(|it| it.rule).collect();
    let is_taken = |(number, step): &&(usize, &Written)| {
        step.action().is_none() || begun.contains(&step.name(*number))
    };
    let steps: Vec<_> = (1..).zip(steps).collect();
    let episodes = steps.split_inclusive(|it| *it.1 == Written::Heal);
    episodes.map(|episode| episode.iter().filter(is_taken).map(|it| it.1).collect()).collect()
}

/// How much a scenario asks of a system: its worst family of faults, and the number of its faults.
pub(super) fn severity(scenario: &EditableScenario) -> (usize, usize) {
    let worst = rank(&of_scenario(scenario)).map_or(0, |rank| FAMILIES.len() - rank);
    (worst, scenario.actions().count())
}

/// The episode with the worst fault from the first operation of the evidence until the violation.
/// `None` if that came before all faults, which lasted `from` one time `to` another.
pub(super) fn episode(
    faults: &[Faults],
    begun: &[u64],
    (from, to): (u64, u64),
    (made, seen): (u64, u64),
) -> Option<usize> {
    let episode_at = |at: u64| begun.partition_point(|began| *began <= at).saturating_sub(1);
    // A write that only the final reads miss was most likely lost soon after it was made.
    let last = if seen == to && made > from { episode_at(made) + 1 } else { usize::MAX };
    let episodes = episode_at(made)..=episode_at(seen).min(last);
    episodes
        .min_by_key(|it| faults.get(*it).and_then(rank).unwrap_or(usize::MAX))
        .filter(|_| seen > from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_episode_of_the_evidence_is_blamed_and_not_the_last_one() {
        let faults = [Fault::Cut, Fault::Kill, Fault::Cut, Fault::PowerFailure];
        let faults = faults.map(|it| [it].into());
        let blamed = |made, seen| episode(&faults, &[10, 20, 30, 40], (10, 50), (made, seen));
        assert_eq!(blamed(12, 15), Some(0));
        assert_eq!(blamed(15, 35), Some(1), "the worst fault between the two");
        assert_eq!(blamed(15, 50), Some(1), "only the final reads have missed it");
        assert_eq!(blamed(3, 5), None);
    }

    #[test]
    fn a_fault_that_came_after_the_violation_is_not_blamed() {
        let steps = [json!({ "name": "a", "do": "late" }), json!({ "do": "power_failure" })];
        let (steps, planned) = (steps.map(Written::from), [[Fault::FirstStart].into()]);
        let fact = |(run_ns, rule): (u64, &str)| {
            let (what, nodes) = Default::default();
            TimedFact { run_ns, rule: rule.into(), what, nodes, fact: Fact::active(Vec::new()) }
        };
        let facts = || [(2, "a"), (4, "step 2")].into_iter().map(fact);
        let blamed = [1, 3, 5].map(|at| family(&begun_faults((&steps, &planned), facts(), at)[0]));
        assert_eq!(blamed, ["", "late", "first_start"]);
    }
}
