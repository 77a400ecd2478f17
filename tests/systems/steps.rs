//! Steps in experiments, on the example server.

use raftq_testkit::experiment::{Ran, root, run_text};
use serde_json::Value;
use std::fs;

fn run(scenario: &str, args: &[&str]) -> Ran {
    let adapter = root().join("examples/own-raft/adapter.yaml");
    run_text(&scenario.replace("adapter.yaml", &adapter.display().to_string()), args)
}

fn with_steps(steps: &str) -> String {
    format!(
        "cluster: {{ adapter: 'adapter.yaml:described' }}\nwarm_up: 100ms\nsettle: 100ms\n\
         load: {{ workload: set, clients: 6, rate: 100, sticky: half, timeout: 200ms }}\n\
         steps:\n{steps}"
    )
}

#[test]
fn figure_8_needs_no_name_of_a_node() {
    let scenario = fs::read_to_string(root().join("examples/own-raft/figure-8.yaml")).expect("it");
    assert!(scenario.lines().count() <= 10 && !scenario.contains("n1"));
    let correct = run(&scenario, &[]);
    assert_eq!(correct.code, Some(0), "{}", correct.said());
    let wrong = run(&scenario, &["--node-arg=--bug=commit-old-term"]);
    assert_eq!(wrong.code, Some(1), "{}", wrong.said());
    let page = fs::read_to_string(wrong.out.join("report.html")).expect("a report");
    let cause = page.split("id=\"cause\"").nth(1).and_then(|it| it.split("</pre>").next());
    let cause = cause.expect("the report shows the cause");
    for words in ["a leader collects entries", "leader     term", "index", "must not be counted"] {
        assert!(cause.contains(words), "{words}: {cause}");
    }
}

#[test]
fn heal_brings_back_all_members_whose_removal_was_requested() {
    let steps =
        "  - { name: away, let: { old: leader, others: rest }, between: [old, rest], do: cut }
  - { node: others, do: remove, via: old }
  - { until: commit }
  - heal
  - { between: [leader, rest], do: cut, expect: commit, within: 20s }\n";
    let ran = run(&with_steps(steps), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert_eq!(ran.events().matches("is removed").count(), 2, "{}", ran.events());
    assert!(ran.said().contains("all members (3)") && ran.said().contains("holds     progress"));
}

#[test]
fn the_faults_of_a_round_end_before_the_next_one() {
    let steps = with_steps(
        "  - { node: leader, do: kill }\n  - { expect: commit, within: 20s }\nrounds: 3\n",
    );
    let ran = run(&steps, &[]);
    assert_eq!(ran.check("progress"), "holds", "{}", ran.said());
    assert!(ran.said().contains("3 expected commits came"), "{}", ran.said());
}

#[test]
fn a_step_can_wait_for_a_compaction() {
    // A fault skips a node that is compacting, and this one has to act.
    let steps = with_steps(
        "  - { node: n1, do: compact, for: 1ms }\n  - { node: n1, do: kill, for: 10ms }\n",
    );
    let ran = run(&steps, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let said = ran.said();
    let [done, killed] = ["n1 compact done", "kill n1"].map(|words| said.find(words));
    assert!(done.is_some() && done < killed, "{said}");
}

#[test]
fn no_commit_is_demanded_after_a_change_of_members_has_failed() {
    // Without a majority n3 cannot be removed, and raftq does not know whether it will be.
    let steps = "  - { name: apart, between: [any, any], do: cut }
  - { node: n3, do: remove }
  - { expect: commit, within: 1s }
";
    let ran = run(&with_steps(steps), &[]);
    assert_eq!(ran.check("progress"), "undecided", "{}", ran.said());
    assert!(ran.detail("progress").contains("change of members had failed"), "{}", ran.said());
}

#[test]
fn a_run_whose_expectation_was_left_out_does_not_hold() {
    let steps = "  - { node: n1, do: kill }
  - { node: n1, do: compact, expect: commit, within: 2s }
  - heal\n";
    let ran = run(&with_steps(steps), &[]);
    assert_eq!(ran.code, Some(2), "{}", ran.said());
    assert!(ran.said().contains("its `expect` was not judged"), "{}", ran.said());
}

#[test]
fn a_violation_ends_the_steps_at_the_next_heal() {
    let steps = "  - { let: { old: leader }, between: [old, rest], do: cut, until: commit }
  - { between: [old, leader], do: cut, for: 700ms }
  - heal
rounds: 50\n";
    let scenario = with_steps(steps).replace("workload: set", "workload: register, keys: 1");
    let ran = run(&scenario, &["--node-arg=--bug=ignore-answer-term"]);
    assert_eq!(ran.code, Some(1), "{}", ran.said());
    let events = ran.events();
    assert!(events.contains("the steps end here") && !events.contains("round 50"), "{events}");
}

fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

fn history(ran: &Ran) -> Vec<Value> {
    lines(&fs::read_to_string(ran.out.join("history.jsonl")).expect("a history"))
}

/// When a step ended that only waits.
fn end_of(ran: &Ran, step: &str) -> u64 {
    let event = lines(&ran.events()).into_iter().find(|it| it["rule"] == step);
    event.and_then(|it| it["run_ns"].as_u64()).expect("an event")
}

#[test]
fn clients_only_read_or_only_write_if_a_step_says_so() {
    for (load, function) in [("reads", "read"), ("writes", "add")] {
        let steps = format!(
            "  - {{ load: {load} }}\n  - {{ name: before, for: 500ms }}\n\
             \x20 - {{ name: during, for: 2s }}\n"
        );
        let ran = run(&with_steps(&steps), &[]);
        assert_eq!(ran.code, Some(0), "{}", ran.said());
        let changed = end_of(&ran, "before")..end_of(&ran, "during");
        let mut calls = history(&ran);
        calls.retain(|it| {
            it["type"] == "invoke" && changed.contains(&it["t"].as_u64().unwrap_or(0))
        });
        assert!(!calls.is_empty() && calls.iter().all(|it| it["f"] == function), "{calls:?}");
    }
}

#[test]
fn a_member_that_a_step_has_added_again_gets_later_faults() {
    let steps = "  - { node: n3, do: remove }
  - { node: n3, do: add, until: done }
  - { name: again, node: n3, do: remove }
  - { node: n3, do: add, until: done }
  - { name: later, node: n3, do: kill, until: commit }\n";
    let ran = run(&with_steps(steps), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    for words in ["\"again\" n3 remove done", "\"later\" n3 kill done"] {
        assert!(ran.said().contains(words), "{}", ran.said());
    }
}

#[test]
fn a_short_wait_ends_only_if_its_event_cannot_come() {
    // `first`, `second` and `third` would outlast the test. `second` names a message, since the
    // kernel of a killed node still sends packets.
    let steps = "  - { let: { a: random 2 }, node: a, do: kill }
  - { until: done }
  - { name: first, until: commit, within: 1h }
  - { name: second, until: { from: a, message: snapshot }, within: 1h }
  - { name: third, until: disk_held, within: 1h }
  - { name: fourth, end: all, until: commit, within: 1h }
  - { name: fifth, node: random follower, do: kill, until: commit, within: 1h }
short_waits: true\n";
    let ran = run(&with_steps(steps), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    for words in ["\"first\" no commit", "\"second\" no message", "\"third\" no disk_held"] {
        assert!(ran.said().contains(words), "{}", ran.said());
    }
    for words in ["\"fourth\" commit came", "\"fifth\" commit came"] {
        assert!(ran.said().contains(words), "{}", ran.said());
    }
}

#[test]
fn a_burst_stays_with_a_leader_that_is_cut_off() {
    let steps = "  - { until: commit }
  - { between: [leader, rest], do: hold }
  - { load: burst, for: 3s }\n";
    let scenario = with_steps(steps).replace("timeout: 200ms", "timeout: 2s");
    let ran = run(&scenario.replace("rate: 100", "rate: 20"), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    // Otherwise each of the six clients could give up twice.
    let unknown = history(&ran).iter().filter(|it| it["type"] == "info").count();
    assert!(unknown > 24, "{unknown}");
}

#[test]
fn no_client_gets_a_response_while_the_load_is_paused() {
    // Requests that were under way end during the first wait.
    let steps = "  - { name: idle, load: pause }
  - { between: [leader, rest], do: cut, until: leader_elected }
  - { name: before, for: 500ms }
  - { name: during, for: 500ms }
  - { end: idle, expect: commit, within: 20s }\n";
    let ran = run(&with_steps(steps), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let (paused, history) = (end_of(&ran, "before")..end_of(&ran, "during"), history(&ran));
    let responses = history.iter().filter(|it| it["type"] == "ok" && it["final"] != true);
    let times: Vec<u64> = responses.filter_map(|it| it["t"].as_u64()).collect();
    assert!(!times.iter().any(|t| paused.contains(t)) && times.iter().any(|t| *t > paused.end));

    let ran = run(&(with_steps(steps) + "checks: [available]\n"), &[]);
    assert_eq!(ran.code, Some(4), "{}", ran.said());
    assert!(ran.said().contains("would count as an outage"), "{}", ran.said());
}

#[test]
fn a_member_that_does_not_catch_up_after_an_episode_violates_rejoins() {
    // A step with the name of a check is no violation of it, which would shorten the wait.
    let steps =
        "  - { name: invariants, node: random follower, do: replace }\n  - heal\nrounds: 5\n";
    let ran = run(&with_steps(steps), &["--node-arg=--bug=readd-keeps-progress"]);
    ran.must_violate("rejoins", "raftq waited");
}

#[test]
fn a_step_that_cannot_change_the_load_is_undecided() {
    for (steps, mix, why) in [
        ("  - { load: burst }\n", "", "no step has waited"),
        ("  - { load: pause }\n  - { load: burst, for: 100ms }\n", "", "`step 2` had no effect"),
        ("  - { load: reads, for: 100ms }\n", ", mix: { add: 1 }", "no client has made such"),
        ("  - { load: writes, for: 100ms }\n", ", think: 1h", "no client has made such"),
    ] {
        let ran = run(&with_steps(steps).replace("200ms", &format!("200ms{mix}")), &[]);
        assert!(ran.code == Some(2) && ran.said().contains(why), "{}", ran.said());
    }
}

#[test]
fn a_single_node_needs_no_messages() {
    let scenario = with_steps("  - { node: leader, do: kill, for: 100ms }\n");
    let ran = run(&scenario, &["--nodes", "1"]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert!(ran.said().contains("a single node sends no messages"), "{}", ran.said());
}
