//! Which disk a find needs. One of the strict disk is repeated on a default ext4. A few runs that
//! hold there do not prove that it needs more, so the result only counts them.

use crate::finds::{self, ViolatingRun};
use crate::plan::Plan;
use raftq_common::host_fault::FileSystem;
use serde_json::{Value, json};

/// How often the episodes of a find are repeated.
const REPETITIONS: usize = 3;

/// The repetition that has to follow run `number`: the first if that is the first run of a bug and
/// had the strict disk, or the next if it is a repetition that has not shown any bug.
pub(super) fn next_repetition(found: &[ViolatingRun], number: u64, plan: &Plan) -> Option<Plan> {
    if plan.repeats.is_some() {
        let is_open = plan.repetitions < REPETITIONS && found.iter().all(|it| it.run() != number);
        let mut next = Plan { repetitions: plan.repetitions + 1, ..plan.clone() };
        // The strict disk may have saved what ext4 saves only with the timer of its journal.
        commit_journal(&mut next.scenario);
        return is_open.then_some(next);
    }
    let mut firsts = finds::by_bug(found).into_values().map(|all| all[0]);
    let first = firsts.find(|it| it.run() == number && it.is_strict == Some(true))?;
    // Any earlier episode may have prepared the bug.
    let mut repetition =
        Plan { repeats: Some(first.name.clone()), repetitions: 1, ..plan.first(first.episodes) };
    repetition.scenario["cluster"]["disk"] = json!(FileSystem::Ext4Defaults);
    Some(repetition)
}

/// Lets a commit of the journal precede each power failure in a part of a scenario.
fn commit_journal(part: &mut Value) {
    match part {
        Value::Array(all) => all.iter_mut().for_each(commit_journal),
        Value::Object(keys) => match keys.get_mut("do") {
            Some(action) if *action == "power_failure" => {
                *action = json!({ "power_failure": { "journal_commit": true } });
            }
            Some(action) if action["power_failure"].is_object() => {
                action["power_failure"]["journal_commit"] = true.into();
            }
            _ => keys.values_mut().for_each(commit_journal),
        },
        _ => {}
    }
}

/// Counts a repetition that has held in so many `episodes`, unless it was cut short.
pub(super) fn count_held(found: &mut [ViolatingRun], plan: &Plan, episodes: usize) {
    let repeated = plan.repeats.as_ref().filter(|_| episodes >= plan.moves.len());
    for it in found.iter_mut().filter(|it| repeated == Some(&it.name)) {
        it.held_on_default_disk += 1;
    }
}

/// What the runs of a bug show of the disk that it needs. `None` if it needs no power failure.
pub(super) fn text(all: &[&ViolatingRun]) -> Option<String> {
    let is_strict = all.iter().map(|found| found.is_strict).min()??;
    let held: usize = all.iter().map(|it| it.held_on_default_disk).sum();
    Some(if all.iter().any(|it| it.has_default_disk) {
        "it appears on ext4 with its default options".into()
    } else if held >= REPETITIONS {
        format!(
            "seen on the strict disk, and in 0 of {held} repetitions on a default ext4; a rare bug \
             may still occur there"
        )
    } else {
        let seen = if is_strict { "the strict disk" } else { "the disk of its scenario" };
        let tried = match held {
            0 => "no run has been judged there yet".into(),
            _ => {
                format!("only {held} of {REPETITIONS} repetitions have been judged there, and held")
            }
        };
        format!("seen on {seen}; try `disk: ext4_defaults`: {tried}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(number: u64, is_strict: bool) -> ViolatingRun {
        ViolatingRun {
            name: format!("{number}-durable"),
            checks: "durable".into(),
            is_strict: Some(is_strict),
            has_default_disk: !is_strict,
            ..ViolatingRun::default()
        }
    }

    /// All that follow each other, if none shows a bug.
    fn repetitions(found: &[ViolatingRun], number: u64, plan: &Plan) -> Vec<Plan> {
        let first = next_repetition(found, number, plan);
        std::iter::successors(first, |last| next_repetition(found, 99, last)).collect()
    }

    #[test]
    fn only_the_first_run_of_a_bug_of_the_strict_disk_is_repeated() {
        let plan = Plan { scenario: json!({ "cluster": {} }), ..Plan::default() };
        let found = [run(1, true), run(2, true)];
        let all = repetitions(&found, 1, &plan);
        assert!(all.len() == REPETITIONS && all.iter().all(Plan::has_default_disk));
        assert_eq!(repetitions(&found, 2, &plan), []);
        assert_eq!(next_repetition(&found, 2, &all[0]), None, "it has shown the bug");
        assert_eq!(repetitions(&[run(1, false)], 1, &plan), []);
    }

    #[test]
    fn a_repetition_has_all_episodes_until_the_violation() {
        let steps = ["n1", "n2", "n3", "n4", "n5"]
            .map(|node| [json!({ "node": node, "do": "power_failure" }), json!("heal")]);
        let cluster = json!({ "adapter": "etcd", "sync_after_start": true });
        let scenario = json!({ "cluster": cluster, "steps": steps.as_flattened() });
        let plan = Plan { scenario, moves: vec![Vec::new(); 5], ..Plan::default() };
        let all = repetitions(&[ViolatingRun { episodes: 4, ..run(1, true) }], 1, &plan);
        let failures = |it: &Plan| it.scenario.to_string().matches("power_failure").count();
        assert_eq!(all.iter().map(failures).collect::<Vec<_>>(), [4; REPETITIONS]);
    }

    #[test]
    fn the_repetitions_cut_the_power_with_and_without_a_commit_of_the_journal() {
        let actions = [json!("power_failure"), json!({ "power_failure": { "torn": true } })];
        let steps = actions.map(|action| json!({ "do": action }));
        let plan = Plan { scenario: json!({ "cluster": {}, "steps": steps }), ..Plan::default() };
        let commits = |it: &Plan| it.scenario.to_string().matches("journal_commit").count();
        let all = repetitions(&[run(1, true)], 1, &plan);
        assert_eq!(all.iter().map(commits).collect::<Vec<_>>(), [0, 2, 2]);
    }

    #[test]
    fn the_result_advises_ext4_until_all_repetitions_have_held() {
        let (mut found, plan) =
            ([run(1, true)], Plan { scenario: json!({ "cluster": {} }), ..Plan::default() });
        let said = |all: &[&ViolatingRun]| text(all).expect("the power has failed");
        for repetition in repetitions(&found, 1, &plan) {
            assert!(said(&[&found[0]]).contains("try `disk: ext4_defaults`"));
            let repetition = Plan { moves: vec![Vec::new(); 2], ..repetition };
            count_held(&mut found, &plan, 2);
            count_held(&mut found, &repetition, 1);
            count_held(&mut found, &repetition, 2);
        }
        assert!(said(&[&found[0]]).contains("0 of 3 repetitions"));
        assert!(said(&[&found[0], &run(5, false)]).contains("appears on ext4"));
    }
}
