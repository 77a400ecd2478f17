//! How a run's exit code is determined, and that each reason is reported.

use raftq_attach::attached::Detached;
use raftq_attach::gaps::Growth;
use raftq_attach::outcome::Circumstances;
use raftq_attach::peer_sockets::PeerSockets;
use raftq_core::engine::{Engine, Limits, Prepared};
use raftq_core::rules::{Table, compile};
use raftq_datapath::remote_reports::RemoteReports;
use raftq_datapath::verdict_loop::LoopResults;
use raftq_kernel::packets::inject::Injected;
use raftq_kernel::queue::Faults;
use raftq_kernel::queue::losses::Losses;
use raftq_results::outcome::{ENVIRONMENT, HOLDS, NEVER_MATCHED, Outcome, UNDECIDED};
use std::sync::Arc;

fn table(more: &str) -> Arc<Table> {
    let text = format!(
        "cluster: {{ nodes: {{ n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }} }}\n\
         rules: [{{ name: cut, between: [n1, n2], do: drop, for: 1s{more} }}]\n"
    );
    Arc::new(compile("test.yaml", &text, &[]).expect("a right file").table)
}

/// The outcome of a run without problems, after `change`.
fn outcome(more: &str, change: impl FnOnce(&mut Circumstances, &mut Detached)) -> Outcome {
    let table = table(more);
    let prepared = Prepared::new(Arc::clone(&table), None, |_| false);
    let counters = Arc::clone(prepared.counters());
    let limits = Limits { queues: 1, held: 1, flows: 1 };
    let engine = Engine::new(prepared, limits);
    counters.rules[0].matched.add(7);
    counters.rules[0].activations.add(1);
    counters.rules[0].acted.add(7);
    // n1 dials n2, which responds.
    counters.links[1].ports.merge([1, 0, 20, 1]);
    counters.links[2].ports.merge([0, 1, 0, 1]);
    let mut run = Circumstances {
        table,
        counters,
        arrived: None,
        topology: "nowhere".into(),
        scheduling: "none",
        seconds: 1.0,
        warnings: Vec::new(),
        printed: 0,
        untriggered: Vec::new(),
        gaps: Vec::new(),
        growth: Growth::default(),
        sockets: PeerSockets::default(),
        attached_s: (0.0, 1.0),
        copies_need_devices: false,
        stuck: None,
        interrupted: false,
        broken: false,
    };
    let mut detached = Detached {
        ended: LoopResults {
            engine,
            faults: Faults::default(),
            injected: Injected::default(),
            elsewhere: RemoteReports::default(),
        },
        losses: Losses::default(),
        device_gone: false,
        traced: None,
        captured: None,
        watched: None,
        errors: Vec::new(),
        rules_removed: false,
        released: None,
    };
    change(&mut run, &mut detached);
    raftq_attach::outcome::of(run, &detached)
}

#[track_caller]
fn must_say(outcome: &Outcome, code: u8, words: &str) {
    assert_eq!(outcome.exit_code, code, "{:?}", outcome.warnings);
    assert!(outcome.warnings.iter().any(|w| w.contains(words)), "{:?}", outcome.warnings);
}

#[test]
fn a_run_in_which_all_went_well_holds_and_warns_of_nothing() {
    let outcome = outcome("", |_, _| {});
    assert_eq!((outcome.exit_code, outcome.warnings.len()), (HOLDS, 0));
}

#[test]
fn lost_packets_leave_it_undecided() {
    let lost = outcome("", |_, detached| detached.losses.user_dropped = 3);
    must_say(&lost, UNDECIDED, "3 packets were lost before raftq saw them");
    let full = outcome("", |_, detached| detached.losses.queue_dropped = 2);
    must_say(&full, UNDECIDED, "2 packets were lost before raftq saw them");
}

#[test]
fn held_packets_that_the_kernel_dropped_leave_it_undecided_unless_their_device_went() {
    let flushed = |device_gone| {
        outcome("", |_, detached| {
            detached.ended.faults.refused = 4;
            detached.device_gone = device_gone;
        })
    };
    must_say(&flushed(false), UNDECIDED, "4 packets that raftq held");
    assert_eq!(flushed(false).totals.lost, 4);
    assert_eq!((flushed(true).exit_code, flushed(true).totals.lost), (HOLDS, 0));
}

#[test]
fn packets_that_found_no_room_leave_it_undecided() {
    let outcome = outcome("", |run, _| run.counters.totals.overflow.add(5));
    must_say(&outcome, UNDECIDED, "5 packets were dropped because the limit of held packets");
}

#[test]
fn a_gap_has_the_time_in_which_its_counter_grew() {
    let outcome = outcome("", |run, detached| {
        run.growth.read(0.2, &run.counters, detached.losses, None);
        run.counters.totals.overflow.add(5);
        run.growth.read(0.4, &run.counters, detached.losses, None);
    });
    let times: Vec<_> = outcome.gaps.iter().map(|gap| (gap.from_s, gap.to_s)).collect();
    assert_eq!(times, [(0.2, 0.4)]);
}

#[test]
fn a_leaky_cut_leaves_it_undecided() {
    let outcome = outcome("", |run, _| {
        run.counters.totals.unattributed.add(4);
        run.counters.rules[0].leaked.add(4);
    });
    must_say(&outcome, UNDECIDED, "the cut `cut` leaked: 4 packets");
    must_say(&outcome, UNDECIDED, "4 packets had no known sender");
}

#[test]
fn unattributed_packets_beside_no_cut_are_only_warned_of() {
    let outcome = outcome("", |run, _| run.counters.totals.unattributed.add(4));
    must_say(&outcome, HOLDS, "4 packets had no known sender");
}

#[test]
fn packets_of_closed_sockets_are_not_warned_of() {
    let outcome = outcome("", |run, _| {
        run.counters.totals.unattributed.add(4);
        run.counters.totals.closed.add(4);
    });
    assert_eq!(outcome.exit_code, HOLDS);
    assert!(!outcome.warnings.iter().any(|warning| warning.contains("known sender")));
}

#[test]
fn rules_that_were_gone_at_the_end_leave_it_undecided() {
    let outcome = outcome("", |_, detached| detached.rules_removed = true);
    must_say(&outcome, UNDECIDED, "had been removed by another program");
}

#[test]
fn a_rule_that_never_matched_is_its_own_code_unless_it_is_optional() {
    let zero = |run: &mut Circumstances, _: &mut Detached| run.counters.rules[0].matched.set(0);
    must_say(&outcome("", zero), NEVER_MATCHED, "rule `cut` never matched");
    assert_eq!(outcome(", optional: true", zero).exit_code, HOLDS);
    let never_active = outcome("", |run, detached| {
        zero(run, detached);
        run.counters.rules[0].activations.set(0);
    });
    must_say(&never_active, NEVER_MATCHED, "it never became active");
}

#[test]
fn what_the_host_failed_at_comes_before_everything_else() {
    let outcome = outcome("", |run, detached| {
        run.counters.rules[0].matched.set(0);
        detached.losses.user_dropped = 3;
        detached.errors.push("rules stay behind in netns n1".into());
    });
    must_say(&outcome, ENVIRONMENT, "rules stay behind");
    must_say(&outcome, ENVIRONMENT, "never matched");
}

#[test]
fn a_guardian_that_stepped_in_is_named_with_what_kept_the_loop_and_what_was_lost() {
    let outcome = outcome("", |run, detached| {
        run.stuck = Some("the guardian removed raftq's rules: no thread ran for 3.0 s".into());
        // Some packets were refused when they were released, and others are still held by a loop
        // that did not end.
        detached.ended.faults.refused = 4;
        run.counters.totals.held.set(5);
    });
    must_say(&outcome, UNDECIDED, "no thread ran for 3.0 s");
    must_say(&outcome, UNDECIDED, "9 packets that raftq held were dropped by the kernel");
    assert_eq!(outcome.totals.lost, 9);
    assert!(outcome.why.is_some_and(|why| why.contains("no thread ran")));
}

#[test]
fn lost_reports_make_the_run_undecided() {
    let outcome = outcome("", |run, _| run.counters.totals.unreported.add(2));
    must_say(&outcome, UNDECIDED, "2 reports of the verdict loop were lost");
}

#[test]
fn a_rule_that_matched_and_never_acted_was_not_tested() {
    let outcome = outcome("", |run, _| run.counters.rules[0].acted.set(0));
    must_say(&outcome, NEVER_MATCHED, "matched 7 packets, and acted on none; `optional: true`");
}

#[test]
fn one_direction_is_enough_only_if_raftq_has_dropped_it() {
    let one_way = |dropped| {
        outcome("", |run, _| {
            run.counters.links[2].ports.from.set(0);
            run.counters.links[2].ports.has_process.set(0);
            run.counters.links[1].dropped.set(dropped);
        })
    };
    must_say(&one_way(0), UNDECIDED, "packets to n2 were seen, but none from it");
    must_say(&one_way(2), UNDECIDED, "n2 got 18 segments from n1, and no response was seen");
    assert_eq!(one_way(20).exit_code, HOLDS);
}
