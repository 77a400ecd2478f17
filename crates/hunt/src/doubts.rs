//! What looks wrong in a run, without proof. No number of other runs that hold outweighs it.

use crate::plan::Plan;
use crate::settings;
use crate::symptom::Symptom;
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::time::Nanos;
use raftq_core::rules::table::steps::Wait;
use raftq_core::wire::protocols::MOST_GENERAL;
use raftq_experiment::node_states;
use raftq_harness::cluster::EXITED;
use raftq_results::directory::SCENARIO;
use raftq_results::facts::{Fact, NodeState};
use raftq_results::gap::Missing;
use raftq_results::stored_run::{StoredRun, TimedFact};
use raftq_results::verdict_stored::Summary;
use raftq_results::verdicts::RunVerdict;
use raftq_scenario::{Replacements, Scenario};
use std::path::Path;

/// A node is overdue after twice the time in which its cluster first started, and at least this.
const OVERDUE_MIN: Nanos = Nanos::from_secs(5);

/// The doubts about safety, and about a recovery that the run did not wait for. The scenario
/// that it was started with is beside the directory `run`.
pub(super) fn all(run: &Path, summary: &Summary) -> Vec<Symptom> {
    let mut all = Symptom::suspected(summary);
    if !matches!(summary.verdict, RunVerdict::Holds | RunVerdict::Violated) {
        let facts: Vec<_> = StoredRun::at(run).facts().collect();
        let first_start = summary.timeline.phases.first().map_or(0, |phase| phase.to_ns);
        let limit = overdue_after(first_start);
        let was_interrupted = summary.gaps.iter().any(|gap| gap.missing == Missing::RestOfRun);
        let unhealed = || {
            let path = was_interrupted.then(|| run.with_file_name(SCENARIO))?;
            let (scenario, _) = Scenario::load(&path, &Replacements::default()).ok()?;
            unhealed(&facts, &scenario, summary.faults_ns.1, limit.max(scenario.recovers_within.0))
        };
        all.extend(absent_node(&facts, summary.timeline.length_ns, limit).or_else(unhealed));
    }
    all
}

/// The doubt about a run without a result, as after an interruption while it waited for its nodes.
pub(super) fn without_result(facts: &[TimedFact], lasted: Nanos) -> Option<Symptom> {
    let mut phases = facts.iter().filter(|event| matches!(event.fact, Fact::Phase { .. }));
    let limit = overdue_after(phases.nth(1)?.run_ns);
    let before = |at: usize| absent_node(&facts[..at], facts[at].run_ns, limit);
    absent_node(facts, lasted.0, limit).or_else(|| last_kills(facts).find_map(before))
}

/// The doubt about a node that exits at its first start, with values that its adapter calls legal.
pub(super) fn exit_with_settings(plan: &Plan, error: &Error) -> Option<Symptom> {
    let values = Vec::from_iter(settings::labels(&plan.scenario)).join(", ");
    let exit = error.message.lines().next().filter(|it| it.contains(EXITED))?;
    let detail = format!("with {values}, {}", exit.split(';').next().unwrap_or(exit));
    let doubt = Symptom { name: "settings".into(), ..doubt(CheckName::Processes, detail) };
    (!values.is_empty()).then_some(doubt)
}

/// The positions of the kills that no phase or start follows, such as those that end a run.
fn last_kills(facts: &[TimedFact]) -> impl Iterator<Item = usize> {
    let goes_on = |event: &TimedFact| {
        matches!(event.fact, Fact::Phase { .. } | Fact::State { state: NodeState::Starting, .. })
    };
    let is_kill =
        move |at: &usize| matches!(facts[*at].fact, Fact::State { state: NodeState::Down, .. });
    (facts.iter().rposition(goes_on).unwrap_or(0)..facts.len()).filter(is_kill)
}

fn overdue_after(first_start_ns: u64) -> u64 {
    OVERDUE_MIN.0.max(first_start_ns.saturating_mul(2))
}

/// The nodes that have not responded since their last start, each with the time of that start.
pub(super) fn starting(facts: &[TimedFact]) -> impl Iterator<Item = (&String, u64)> {
    let states = node_states::at(facts, u64::MAX).into_iter();
    states.filter(|(_, state)| *state == NodeState::Starting).filter_map(|(node, _)| {
        let mut own = facts.iter().filter(|event| event.nodes.first() == Some(node));
        Some((node, own.rfind(|event| matches!(event.fact, Fact::State { .. }))?.run_ns))
    })
}

fn absent_node(facts: &[TimedFact], end_ns: u64, limit_ns: u64) -> Option<Symptom> {
    let (node, since) = starting(facts).min_by_key(|(_, since)| *since)?;
    let waited = end_ns.checked_sub(since).filter(|waited| *waited >= limit_ns)?;
    let seconds = Nanos(waited).as_secs_f64();
    let detail =
        format!("{node} had not responded {seconds:.1} s after its start, when the run ended");
    Some(doubt(CheckName::Rejoins, detail))
}

/// Says so if the steps have ended at `end_ns` with a long wait for the cluster to heal.
fn unhealed(
    facts: &[TimedFact],
    scenario: &Scenario,
    end_ns: u64,
    limit_ns: u64,
) -> Option<Symptom> {
    let last = facts.iter().rfind(|event| matches!(event.fact, Fact::Waited { .. }))?;
    let table = scenario.rehearse(Some(MOST_GENERAL)).ok()?.table;
    let later = table.steps.all.iter().skip_while(|step| step.name != last.rule);
    let mut waits = later.filter_map(|step| step.wait.as_ref());
    let waited = match (&last.fact, waits.next(), waits.next()) {
        (Fact::Waited { took_ns, came: false, .. }, Some(Wait::Healed), _) => *took_ns,
        // A wait that is interrupted has no event.
        (_, _, Some(Wait::Healed)) => end_ns.saturating_sub(last.run_ns),
        _ => return None,
    };
    let seconds = Nanos(waited).as_secs_f64();
    let detail =
        format!("the cluster had not healed after {seconds:.1} s, and the run was interrupted");
    (waited >= limit_ns).then(|| doubt(CheckName::Recovers, detail))
}

fn doubt(check: CheckName, detail: String) -> Symptom {
    Symptom { name: check.word().into(), check: check.word().into(), detail, at: None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_results::facts::ReportedRole;

    fn of_n3(run_ns: u64, fact: Fact) -> TimedFact {
        TimedFact {
            run_ns,
            rule: String::new(),
            what: String::new(),
            nodes: vec!["n3".into()],
            fact,
        }
    }

    #[test]
    fn a_node_is_named_once_it_is_overdue_and_until_it_responds() {
        let facts = [
            of_n3(1, Fact::Role { role: ReportedRole::Silent, term: None }),
            of_n3(2, Fact::State { state: NodeState::Starting, how: String::new() }),
            of_n3(9, Fact::Role { role: ReportedRole::Leader, term: None }),
        ];
        assert!(absent_node(&facts[..2], 6, 5).is_none());
        assert!(absent_node(&facts[..2], 7, 5).is_some_and(|doubt| doubt.detail.starts_with("n3")));
        assert!(absent_node(&facts, 20, 5).is_none());
    }

    #[test]
    fn a_run_without_a_result_names_its_absent_node_unless_it_never_began() {
        let phase = |at| of_n3(at, Fact::Phase { phase: String::new() });
        let start = of_n3(2, Fact::State { state: NodeState::Starting, how: String::new() });
        let silent = of_n3(1, Fact::Role { role: ReportedRole::Silent, term: None });
        let facts = [phase(0), phase(1), silent, start];
        let is_doubt =
            |from, seconds| without_result(&facts[from..], Nanos::from_secs(seconds)).is_some();
        assert!(is_doubt(0, 6) && !is_doubt(0, 4) && !is_doubt(1, 6));
        let is_doubt_if_killed = |seconds| {
            let down = Fact::State { state: NodeState::Down, how: String::new() };
            let by_fault = TimedFact { nodes: vec!["n1".into()], ..of_n3(4, down.clone()) };
            let at_end = of_n3(Nanos::from_secs(seconds).0, down);
            let facts = [&facts[..], &[phase(3), by_fault, at_end]].concat();
            without_result(&facts, Nanos::from_secs(60)).is_some()
        };
        assert!(is_doubt_if_killed(6) && !is_doubt_if_killed(4));
    }

    #[test]
    fn only_a_long_and_vain_wait_for_healing_is_a_doubt() {
        let steps = serde_json::json!([{ "for": "1s" }, { "for": "1h" }, "heal"]);
        let tree = serde_json::json!({ "cluster": { "adapter": "embedded" }, "steps": steps });
        let scenario = crate::yaml::load(&tree).expect("a scenario");
        let steps = scenario.rehearse(None).expect("its steps").table.steps.all;
        let is_doubt = |last: usize, came, end_ns| {
            let wait = Fact::Waited { what: String::new(), took_ns: 5, came, expected: false };
            let event = TimedFact { rule: steps[last].name.clone(), ..of_n3(10, wait) };
            unhealed(&[event], &scenario, end_ns, 5).is_some()
        };
        assert!(is_doubt(1, true, 15) && is_doubt(2, false, 10));
        assert!(!is_doubt(1, true, 14) && !is_doubt(0, true, 99) && !is_doubt(2, true, 99));
    }
}
