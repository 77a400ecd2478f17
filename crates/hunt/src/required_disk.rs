//! Which disk a find needs. One of the strict disk is repeated on a default ext4, and the result
//! says that it needs more only after it has held there.

use crate::finds::{self, ViolatingRun};
use crate::space::Plan;
use raftq_common::host_fault::FileSystem;
use serde_json::json;

/// How often the run of a find is repeated.
const REPETITIONS: usize = 3;

/// The repetitions of run `number`, if it is the first of a bug, and had the strict disk.
pub(super) fn repetitions(found: &[ViolatingRun], number: u64, plan: &Plan) -> Vec<Plan> {
    let mut firsts = finds::by_bug(found).into_values().map(|all| all[0]);
    let Some(first) = firsts.find(|it| it.run() == number && it.is_strict == Some(true)) else {
        return Vec::new();
    };
    let mut repetition = Plan { repeats: Some(first.name.clone()), ..plan.clone() };
    repetition.scenario["cluster"]["disk"] = json!(FileSystem::Ext4Defaults);
    vec![repetition; REPETITIONS]
}

/// Counts a run that has held, if it is such a repetition.
pub(super) fn count_held(found: &mut [ViolatingRun], plan: &Plan) {
    for it in found.iter_mut().filter(|it| plan.repeats.as_ref() == Some(&it.name)) {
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
            "it seems to need what only POSIX allows: seen on the strict disk, and in 0 of {held} \
             repetitions on a default ext4"
        )
    } else {
        let seen = if is_strict { "the strict disk" } else { "the disk of its scenario" };
        format!("seen on {seen}; try `disk: ext4_defaults`, on which {held} repetitions have held")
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

    #[test]
    fn only_the_first_run_of_a_bug_of_the_strict_disk_is_repeated() {
        let plan = Plan { scenario: json!({ "cluster": {} }), ..Plan::default() };
        let found = [run(1, true), run(2, true)];
        let all = repetitions(&found, 1, &plan);
        assert!(all.len() == REPETITIONS && all.iter().all(Plan::has_default_disk));
        assert_eq!(repetitions(&found, 2, &plan), []);
        assert_eq!(repetitions(&[run(1, false)], 1, &plan), []);
    }

    #[test]
    fn a_bug_needs_the_strict_disk_only_if_all_its_repetitions_have_held() {
        let (mut found, plan) =
            ([run(1, true)], Plan { scenario: json!({ "cluster": {} }), ..Plan::default() });
        let said = |all: &[&ViolatingRun]| text(all).expect("the power has failed");
        for repetition in repetitions(&found, 1, &plan) {
            assert!(said(&[&found[0]]).contains("try `disk: ext4_defaults`"));
            count_held(&mut found, &plan);
            count_held(&mut found, &repetition);
        }
        assert!(said(&[&found[0]]).contains("0 of 3 repetitions"));
        assert!(said(&[&found[0], &run(5, false)]).contains("appears on ext4"));
    }
}
