//! Generated sequences of runs, with evidence removed, go through a retest and a hunt to the word
//! and the exit code. A good result has to be justified by what has really happened.
//!
//! By default each test takes a fixed sample of seeds. `RAFTQ_EVIDENCE_SECONDS` lets it go on for
//! that long, and `RAFTQ_EVIDENCE_SEED` sets the first seed.

use crate::campaign::record;
use crate::find_file::FindFile;
use crate::generated_runs::{BUGS, Bug, Chances, ON_WIRE, REMOVALS, Run};
use crate::plan::Plan;
use crate::retest::series::Series;
use crate::retest::tally::Verdict;
use crate::state::State;
use crate::symptom::Symptom;
use crate::{needs, yaml};
use fastrand::Rng;
use raftq_common::clock::Deadline;
use raftq_common::keyword::Keyword;
use raftq_common::ledger::CheckVerdict;
use raftq_harness::clients::Counts;
use raftq_harness::system::{Operation, Promise};
use raftq_results::outcome::{HOLDS, VIOLATED};
use raftq_scenario::Find;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

const SAMPLE: u64 = 1_500;

/// Checks seeds, and fails with the first seed of each kind of wrong result.
fn for_seeds(wrong_result: impl Fn(&mut Rng) -> Option<String>) {
    let number = |name| std::env::var(name).map_or(0, |text| text.parse::<u64>().expect(name));
    let first = number("RAFTQ_EVIDENCE_SEED");
    let end = Deadline::after(Duration::from_secs(number("RAFTQ_EVIDENCE_SECONDS")));
    let mut seeds = BTreeMap::new();
    for seed in (first..).take_while(|seed| seed - first < SAMPLE || !end.passed()) {
        if let Some(wrong) = wrong_result(&mut Rng::with_seed(seed)) {
            seeds.entry(wrong).or_insert(seed);
        }
    }
    assert!(seeds.is_empty(), "wrong results, each with its RAFTQ_EVIDENCE_SEED: {seeds:#?}");
}

fn first_true(all: &[(bool, &str)]) -> Option<String> {
    all.iter().find(|(is_true, _)| *is_true).map(|(_, what)| (*what).to_owned())
}

/// A find as `shrink` writes it, or else as released versions did.
fn find_of(bug: Bug, has_evidence: bool) -> FindFile {
    let summary = Run::with(bug).summary();
    let mut find = needs::of_violation(&Symptom::all(&summary)[0], &summary, "embedded");
    (find.failed, find.host) = (Some((5, 5)), Some(crate::this_host::id()));
    find.evidence.retain(|_| has_evidence);
    let scenario = json!({
        "cluster": { "adapter": "embedded" },
        "steps": [{ "node": "n1", "do": "kill", "for": "1s" }],
    });
    let scenario = yaml::load(&scenario).expect("a scenario");
    FindFile::new("find.yaml".as_ref(), find, scenario).expect("a find")
}

/// Ends the runs of a retest in any order, until it asks for no more. Returns them.
fn play(series: &mut Series<'_>, rng: &mut Rng) -> Vec<Run> {
    let (chances, mut running, mut all) = (Chances::draw(rng), Vec::new(), Vec::new());
    while !series.is_decided() {
        running.extend(std::iter::from_fn(|| series.start()));
        let Some(index) = rng.choice(0..running.len()) else { break };
        let run = chances.run(rng);
        series.count(&running.swap_remove(index), &run.ended()).expect("valid input");
        all.push(run);
        assert!(all.len() < 1_000, "the retest does not end");
    }
    all
}

#[test]
fn a_retest_says_fixed_only_with_evidence() {
    // A released find of `replicas` does not say which comparison has failed.
    let released = BUGS.into_iter().filter(|bug| bug.name != "replicas");
    let mut finds: Vec<_> = released.map(|bug| (bug, find_of(bug, false))).collect();
    finds.extend(BUGS.map(|bug| (bug, find_of(bug, true))));
    for_seeds(|rng| {
        let (bug, file) = rng.choice(&finds).expect("a find");
        let mut series = Series::new(file, rng.u64(1..=5), rng.bool().then(|| rng.u64(5..12)));
        let runs = play(&mut series, rng);
        let (word, result) = (series.tally.verdict(), series.tally.result().verdict());
        let is_fixed = word == Verdict::Fixed;
        let was_shown = runs.iter().any(|run| run.shows(*bug));
        let has_suspect = runs.iter().any(Run::has_suspect);
        let trials = runs.iter().filter(|run| run.could_show(*bug) && !run.shows(*bug)).count();
        let mut removed = runs.iter().flat_map(|run| &run.removed);
        let blind = format!("fixed without {:?}", removed.find(|removed| removed.hides(*bug)));
        let holds = result == CheckVerdict::Holds;
        first_true(&[
            (was_shown && !bug.check.is_about_time() && is_fixed, "fixed after its violation"),
            (is_fixed && trials < 5 + 8, &blind),
            (is_fixed && has_suspect && *bug == ON_WIRE, "fixed after its suspect"),
            (holds && has_suspect, "exit code 0 after a suspect"),
            (holds && !is_fixed, "exit code 0 without a fix"),
            (
                was_shown && !bug.check.is_about_time() && word != Verdict::StillThere,
                "its violation is forgotten",
            ),
            (
                runs.iter().any(Run::is_unsafe) && result != CheckVerdict::Violated,
                "another violation is forgotten",
            ),
            (word == Verdict::StillThere && !was_shown, "still there without its violation"),
            (runs.iter().all(Run::is_flawless) && !holds, "a fix is not proved"),
            (series.tally.reason().ends_with(' '), "the reason does not name what is missing"),
        ])
    });
}

#[test]
fn a_hunt_holds_only_with_evidence_and_without_a_doubt() {
    for_seeds(|rng| {
        let (chances, mut state) = (Chances::draw(rng), State::default());
        let runs: Vec<Run> = (0..rng.usize(1..10)).map(|_| chances.run(rng)).collect();
        let mut held = 0;
        for ended in runs.iter().map(Run::ended) {
            held += ended.result.iter().filter(|summary| summary.exit_code == HOLDS).count();
            record::count(&mut state, &Plan::default(), &ended);
            if rng.u8(..4) == 0 {
                state = serde_json::from_value(json!(state)).expect("the hunt resumes");
            }
        }
        let code = state.exit_code();
        let is_violated = runs.iter().any(|run| BUGS.iter().any(|bug| run.shows(*bug)));
        first_true(&[
            (code == HOLDS && runs.iter().any(Run::has_suspect), "exit code 0 after a suspect"),
            (code == HOLDS && is_violated, "exit code 0 after a violation"),
            (code == HOLDS && 2 * held <= runs.len(), "exit code 0, but few runs held"),
            (code != VIOLATED && runs.iter().any(Run::is_unsafe), "a violation is forgotten"),
            (code == VIOLATED && !runs.iter().any(Run::is_unsafe), "a find without proof"),
            (code != HOLDS && runs.iter().all(Run::is_flawless), "a healthy system does not hold"),
        ])
    });
}

#[test]
fn a_violated_run_with_less_evidence_stays_violated_or_names_what_is_missing() {
    for bug in BUGS {
        let file = find_of(bug, true);
        for removed in REMOVALS {
            let mut run = Run::with(bug);
            run.removed.push(removed);
            if let Ok(summary) = &run.ended().result {
                let claim = needs::judge(&file.find, &file.expected, summary);
                let is_good = claim.ledger.verdict() == CheckVerdict::Holds;
                assert!(!is_good && !claim.why.is_empty(), "{run:?}: {claim:?}");
            }
        }
    }
}

#[test]
fn a_bug_that_only_longer_faults_show_is_not_fixed() {
    for (own, shown) in BUGS.into_iter().flat_map(|own| BUGS.map(|shown| (own, shown))) {
        let file = find_of(own, true);
        let mut series = Series::new(&file, 1, None);
        while let Some(planned) = series.start() {
            let run = if planned.is_stretched() { Run::with(shown) } else { Run::default() };
            series.count(&planned, &run.ended()).expect("valid input");
        }
        // A correct system may be slow after longer faults.
        let expected = match (own == shown, shown.check.is_about_time()) {
            (true, false) => (Verdict::StillThere, CheckVerdict::Violated),
            (true, true) => (Verdict::NotReached, CheckVerdict::Undecided),
            (false, false) => (Verdict::Fixed, CheckVerdict::Violated),
            (false, true) => (Verdict::Fixed, CheckVerdict::Holds),
        };
        let tally = series.tally;
        assert_eq!((tally.verdict(), tally.result().verdict()), expected, "{own:?}, {shown:?}");
    }
}

#[test]
fn a_bug_that_shows_in_only_one_of_eight_longer_runs_is_not_fixed() {
    let file = find_of(ON_WIRE, true);
    for failing in 1..=8 {
        let (mut series, mut longer) = (Series::new(&file, 1, None), 0);
        while let Some(planned) = series.start() {
            longer += u32::from(planned.is_stretched());
            let run = if longer == failing { Run::with(ON_WIRE) } else { Run::default() };
            series.count(&planned, &run.ended()).expect("valid input");
        }
        assert_eq!(series.tally.verdict(), Verdict::StillThere, "run {failing}");
    }
}

#[test]
fn a_weaker_promise_is_no_fix() {
    let (violates, promised) = (vec!["linearizable".into()], vec![Operation::Read]);
    let (find, mut summary) =
        (Find { violates, promised, ..Find::default() }, Run::default().summary());
    assert_eq!(needs::judge(&find, &[], &summary).ledger.verdict(), CheckVerdict::Holds);
    summary.promises.insert(Operation::Read, Promise::Stale);
    assert_eq!(needs::judge(&find, &[], &summary).ledger.verdict(), CheckVerdict::Undecided);
}

#[test]
fn a_load_without_an_operation_of_the_find_is_no_fix() {
    let with = |run: Run, successes: [u64; 3]| {
        let calls = ["read", "write", "cas"].into_iter().zip(successes);
        let calls = calls.map(|(function, count)| (function.to_owned(), [count, 9, 9])).collect();
        let mut summary = run.summary();
        summary.calls = vec![(Keyword::new("register"), Counts { calls, ..Counts::default() })];
        summary
    };
    for bug in BUGS {
        let shown = with(Run::with(bug), [90, 30, 1]);
        let find = needs::of_violation(&Symptom::all(&shown)[0], &shown, "embedded");
        let holds = |successes| {
            let claim = needs::judge(&find, &[], &with(Run::default(), successes));
            claim.ledger.verdict() == CheckVerdict::Holds
        };
        assert_eq!([[1, 1, 0], [9, 0, 9], [0, 9, 9]].map(holds), [true, false, false], "{bug:?}");
    }
}

#[test]
fn a_load_that_no_longer_calls_a_function_is_no_fix() {
    let is_provable = |needed: &[&str], mix: &str| {
        let text = format!(
            "cluster: {{ adapter: embedded }}\nload: {{ workload: register, mix: {{ {mix} }} }}\n\
             rules: []\nlasts: 1s\nfind: {{ violates: processes }}"
        );
        let source = raftq_core::rules::Source::new("s.yaml", text);
        let plain = raftq_scenario::Replacements::default();
        let read = raftq_scenario::Scenario::from_source(source, "s.yaml".as_ref(), &plain);
        let (mut scenario, _) = read.expect("a scenario");
        let mut find = scenario.find.take().expect("a find");
        find.mix = needed.iter().map(|&name| name.into()).collect();
        FindFile::new("s.yaml".as_ref(), find, scenario).expect("a find").unprovable.is_none()
    };
    let mixes = ["read: 900, write: 1", "read: 9, write: 0, cas: 9", "read: 1"];
    assert_eq!(mixes.map(|mix| is_provable(&["read", "write"], mix)), [true, false, false]);
    assert_eq!(mixes.map(|mix| is_provable(&[], mix)), [true, true, false]);
    assert!(is_provable(&["read"], "read: 1"));
}

#[test]
fn an_edit_of_the_scenario_is_no_fix_unless_it_chooses_another_system() {
    let text = "cluster: { adapter: embedded, nodes: 3 }
load: { workload: register, clients: 9, keys: 2 }
rules: [{ node: leader, do: pause, for: 2s }]\nlasts: 5s\n";
    let checksum = |text: String| {
        let (source, plain) = (
            raftq_core::rules::Source::new("s.yaml", text),
            &raftq_scenario::Replacements::default(),
        );
        let read = raftq_scenario::Scenario::from_source(source, "s.yaml".as_ref(), plain);
        needs::checksum(&read.expect("a scenario").0)
    };
    let is_same = |[old, new]: [&str; 2]| checksum(text.replace(old, new)) == checksum(text.into());
    let harmless = [
        ["embedded", "etcd"],
        ["workload: register, clients: 9", "clients: 9,  workload: 'register'"],
        ["5s\n", "5s # long\r\nseed: 4\nfind: { violates: processes }"],
    ];
    assert_eq!(harmless.map(is_same), [true; 3]);
    let edits =
        [["nodes: 3", "nodes: 5"], ["clients: 9", "clients: 3"], ["2s", "1s"], ["5s", "4s"]];
    assert_eq!(edits.map(is_same), [false; 4]);
    assert_eq!(checksum(text.into()), "sha256:61b351cb", "users have committed such sums");
}

#[test]
fn a_weaker_protocol_is_no_fix() {
    use raftq_core::membership::Quorums;
    use raftq_core::wire::{Guarantees, Quirks};
    let evidence = vec![raftq_common::ledger::Source::Messages];
    let find = Find { evidence, guarantees: vec!["stores_term_first".into()], ..Find::default() };
    let same = Quirks { guarantees: Guarantees::of(|_| true), ..Quirks::NONE };
    let flexible = Quirks { quorums: Some(Quorums { elect: 3, commit: 1 }), ..same };
    let is_weaker = |quirks| needs::weaker_protocol(&find, quirks).is_some();
    assert_eq!([same, Quirks::NONE, flexible].map(is_weaker), [false, true, true]);
}
