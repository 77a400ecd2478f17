//! The messages read in whole experiments are recorded in the run's directory, and checking the
//! record again gives the same result.

use raftq_testkit::experiment::{RAFTQ, Ran, root, run, run_text, wire_lines};
use raftq_testkit::summary::stored;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

const CUT: &str = "\
cluster: { adapter: embedded }
load: { workload: register, clients: 2, rate: 100, timeout: 300ms }
warm_up: 200ms
settle: 200ms
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, at: 1s, for: 2500ms }
";

const NATS: &str = "\
cluster: { adapter: nats }
load: { workload: register, clients: 2, rate: 20, timeout: 2s, mix: { read: 1, write: 1 } }
warm_up: 200ms
settle: 200ms
rules:
  - { name: slow leader, from: leader, do: { delay: 1ms }, at: 2500ms, for: 1s }
";

/// Runs `raftq check`. Returns its exit code and its JSON document.
fn check(path: &Path) -> (Option<i32>, Value) {
    let done =
        Command::new(RAFTQ).args(["check", "--json"]).arg(path).output().expect("raftq runs");
    let text = String::from_utf8_lossy(&done.stdout);
    (done.status.code(), serde_json::from_str(&text).unwrap_or_else(|e| panic!("{e}: {text}")))
}

/// Checks that the record gives exactly the same result as the run.
fn is_judged_the_same_again(ran: &Ran, code: i32) -> Value {
    let live = ran.summary()["network"]["wire"].clone();
    assert!(live.is_object(), "{}", ran.said());
    let (again, document) = check(&ran.out.join("wire.jsonl"));
    assert_eq!(again, Some(code), "{document}");
    assert_eq!(document[0]["wire"], live);
    // Checking the whole directory includes the record.
    let (whole, document) = check(&ran.out);
    let all = document.as_array().expect("a list");
    assert!(all.iter().any(|one| one["wire"] == live), "{document}");
    assert!(whole == Some(code) || code == 0, "{whole:?}: {document}");
    live
}

#[test]
fn a_commit_by_half_of_the_nodes_is_caught_although_no_client_notices() {
    let adapter = root().join("examples/own-raft/adapter.yaml:described");
    let scenario = |args: &str| {
        format!(
            "cluster: {{ adapter: '{}', nodes: 4{args} }}
load: {{ workload: set, clients: 2, rate: 20 }}
warm_up: 200ms
settle: 100ms
checks: [invariants]
steps:
  - {{ until: commit }}
  - let: {{ a: leader, b: random 2 }}
    from: b
    to: a
    where: {{ message: append_answer }}
    do: hold
    for: 1s",
            adapter.display()
        )
    };
    let wrong = run_text(&scenario(", args: [--bug=half-is-majority]"), &[]);
    let (code, again) = check(&wrong.out.join("wire.jsonl"));
    assert_eq!((wrong.code, code), (Some(1), Some(1)), "{}", wrong.said());
    for wire in [&wrong.summary()["network"]["wire"], &again[0]["wire"]] {
        let alarms = wire["alarms"].as_array().expect("a list");
        let mut names = alarms.iter().filter_map(|it| it["invariant"].as_str());
        assert!(names.any(|name| name.starts_with("majority_")), "{wire}");
    }
    let correct = run_text(&scenario(""), &[]);
    let wire = is_judged_the_same_again(&correct, 0);
    let all = wire["invariants"].as_array().expect("a list");
    let tested = all.iter().find(|it| it["invariant"] == "majority_commits").expect("it is listed");
    assert!(tested["times"].as_u64() > Some(0), "{wire}");
    assert!(wire_lines(&correct.out).contains(r#""withheld":true"#));
}

/// The events that were read on the wire: their times and texts.
fn turns(ran: &Ran) -> Vec<(u64, String)> {
    let events = ran.events();
    let lines = events.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let shown = lines.filter(|one| one["rule"] == "wire");
    shown
        .map(|one| {
            let what = one["what"].as_str().expect("words").to_owned();
            assert!(what.starts_with(one["nodes"][0].as_str().expect("a node")), "{one}");
            (one["t_ns"].as_u64().expect("a time"), what)
        })
        .collect()
}

#[test]
fn a_healthy_run_reports_its_elections_and_its_record_holds_again() {
    let ran = run_text(CUT, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert_eq!(ran.check("invariants"), "holds");
    assert!(ran.stdout.contains("Seen on the wire:"), "{}", ran.stdout);
    let wire = is_judged_the_same_again(&ran, 0);
    let turns = turns(&ran);
    assert!(turns.is_sorted_by_key(|(t, _)| t), "{turns:?}");
    let elections = wire["elections"].as_array().expect("elections");
    assert!(elections.len() > 1, "the others had an election: {wire}");
    let mut before = 0;
    for election in elections {
        let term = election["term"].as_u64().expect("a term");
        assert!(term > before, "{wire}");
        before = term;
        // Events end with the rules, at 3.5 s, but the wire is read until the run ends.
        if election["at_s"].as_f64() > Some(3.2) {
            continue;
        }
        // The leader and the first candidate, as reported by the loop and by the watcher.
        let said = |who: &Value, what: &str| {
            let words = format!("{} {what} term {term}", who.as_str().unwrap_or_default());
            assert!(
                who.is_null() || turns.iter().any(|(_, one)| *one == words),
                "{words}: {turns:?}"
            );
        };
        said(&election["leader"], "leads in");
        // Of the time before the rules only the leader is an event.
        if election["at_s"].as_f64() > Some(0.0) {
            said(&election["candidate"], "stands for election in");
        }
    }
    let events = ran.events();
    assert!(events.contains("as heard on the wire"), "{events}");
    let record = wire_lines(&ran.out);
    let seen = record.lines().filter(|line| line.contains("\"event\":\"seen\"")).count() as u64;
    assert_eq!(wire["coverage"]["messages"].as_u64(), Some(seen), "each message has its line");
    assert!(record.starts_with(r#"{"raftq_wire":5,"#));
    let totals = &ran.summary()["network"]["totals"];
    let [judged, all] = ["judged", "packets"].map(|it| totals[it].as_u64().expect("a number"));
    assert!(0 < judged && judged < all, "links are queued only shortly before the cut: {totals}");
}

#[test]
fn a_vote_that_is_forgotten_is_caught_while_it_runs_and_from_the_record() {
    // Whether the second candidate starts an election in the same term is random.
    let caught = (1..=3).find_map(|seed| {
        let args = ["--node-arg=--bug=forget-vote", "--seed", &seed.to_string()];
        let ran = run("wire/votes.yaml", &args);
        let code = ran.code.unwrap_or_else(|| panic!("{}", ran.said()));
        let wire = is_judged_the_same_again(&ran, code);
        // Events end with the rules, after 10.5 s. A retransmitted request may get its vote later.
        let is_during_rules = wire["alarms"][0]["at_s"].as_f64().is_some_and(|at| at < 10.0);
        (code == 1 && is_during_rules).then_some((ran, wire))
    });
    let (ran, wire) = caught.expect("one of three runs provokes it");
    assert_eq!(ran.check("invariants"), "violated");
    let summary = stored(&ran.out);
    assert!(summary.network.wire.is_some_and(|wire| !wire.alarms.is_empty()));
    let alarm = &wire["alarms"][0];
    assert_eq!(alarm["invariant"], "one_vote", "{alarm}");
    assert_eq!(alarm["evidence"].as_array().map(Vec::len), Some(2), "{alarm}");
    let said = alarm["said"].as_str().expect("a sentence");
    assert!(ran.stderr.contains(&format!("violated on the wire: {said}")), "{}", ran.stderr);
    let events = ran.events();
    let event_line =
        events.lines().any(|line| line.contains("\"invariants\"") && line.contains(said));
    assert!(event_line, "{events}");
}

/// Within two seconds messages of each group are read, at least its leader's heartbeats; before
/// that the nodes would be asked. The leader is that of the bucket's group, not that of the
/// servers' own group, although messages of both are read.
#[test]
fn of_several_groups_the_buckets_leader_is_meant() {
    let ran = run_text(NATS, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let wire = is_judged_the_same_again(&ran, 0);
    let groups = wire["groups"].as_array().expect("groups");
    assert!(groups.iter().any(|one| one["group"] == "_meta_"), "{wire}");
    let bucket = |one: &&Value| one["group"].as_str().is_some_and(|name| name.starts_with("S-R3F"));
    let shown = groups.iter().find(bucket).expect("the bucket's group")["leader"].clone();
    // Only the leader of the bucket reports this in its log.
    let led = "JetStream cluster new stream leader for '$G > KV_raftq'";
    let log = |node: &String| fs::read_to_string(ran.out.join("nodes").join(format!("{node}.log")));
    let nodes = ["n1", "n2", "n3"].map(str::to_owned);
    let leaders: Vec<_> =
        nodes.iter().filter(|node| log(node).expect("a log").contains(led)).collect();
    assert_eq!(leaders.len(), 1, "nobody made it change hands: {leaders:?}");
    assert_eq!(shown, leaders[0].as_str());
    let bound = format!("({} leads in term ", leaders[0]);
    let events = ran.events();
    let event_line = events.lines().find(|line| line.contains("bound: ")).expect("it was bound");
    assert!(
        event_line.contains(&bound) && event_line.contains("as heard on the wire"),
        "{event_line}"
    );
    let rule = &ran.summary()["network"]["rules"][0];
    assert!(rule["acted"].as_u64() > Some(0), "{rule}");
}
