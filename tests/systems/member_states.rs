//! Runs in which a node is no voter, the calls that an adapter lists, and slow watchers.

use raftq_testkit::experiment::{Ran, root, run_text};
use std::fs;

const BRIEF: &str = "warm_up: 200ms\nsettle: 200ms\nrecovers_within: 30s\n";

/// Needs two of three voters at a time, and restarts all nodes.
const STEPS: &str = "load: { workload: set, clients: 4, rate: 40, timeout: 300ms }
steps:
  - { between: [minority, rest], do: cut, expect: commit, within: 30s }
  - heal
  - { node: random follower, do: transfer, until: done }
  - { node: any, do: kill, for: 100ms }
  - heal
";

fn run(adapter: &str, state: &str) -> Ran {
    let cluster =
        format!("cluster: {{ adapter: '{adapter}', nodes: 4, members: {{ n1: {state} }} }}");
    let ran = run_text(&format!("{cluster}\n{STEPS}{BRIEF}"), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    ran
}

fn log(ran: &Ran, node: &str) -> String {
    fs::read_to_string(ran.out.join(format!("nodes/{node}.log"))).expect("a log")
}

#[test]
fn a_learner_stays_one_through_faults_and_healing() {
    let ran = run("etcd:quick", "learner");
    let last =
        log(&ran, "n2").lines().rfind(|it| it.contains("switched to conf")).map(str::to_owned);
    assert!(last.is_some_and(|it| it.contains("learners=(")), "{}", ran.said());
    assert!(ran.detail("rejoins").contains("all members (4)"), "{}", ran.said());
    let record = fs::File::open(ran.out.join("wire.jsonl.gz")).expect("a record");
    let record = std::io::read_to_string(flate2::read::MultiGzDecoder::new(record)).expect("text");
    assert!(record.contains("wiped"), "what the former n1 has said still counts");
}

#[test]
fn a_demoted_node_keeps_its_data_and_a_removed_one_is_not_started_again() {
    // In earlier releases, such a node can lead after a restart (pull request 483).
    let ran = run("hashicorp:v1.5:quick", "demoted");
    assert!(log(&ran, "n1").contains("Suffrage:Nonvoter ID:n1"), "{}", log(&ran, "n1"));
    assert!(!log(&ran, "n1").contains("added to the cluster"));
    let ran = run("hashicorp:v1.5:quick", "removed");
    assert!(ran.detail("rejoins").contains("all members (3)"), "{}", ran.said());
}

#[test]
fn a_call_of_the_adapter_is_made_and_an_unknown_one_is_refused() {
    let scenario = |name: &str| {
        let load = "load: { workload: register, clients: 2, rate: 20 }";
        let steps = format!("steps: [{{ node: n2, do: {{ call: {name} }}, until: done }}]");
        run_text(&format!("cluster: {{ adapter: 'etcd:quick' }}\n{load}\n{steps}\n{BRIEF}"), &[])
    };
    let ran = scenario("backup");
    let has_sent = |node| log(&ran, node).contains("sent database snapshot");
    assert_eq!(
        (ran.code, has_sent("n1"), has_sent("n2")),
        (Some(0), false, true),
        "{}",
        ran.said()
    );
    let ran = scenario("restore");
    assert!(ran.code == Some(4) && ran.said().contains("needs `restore`"), "{}", ran.said());
}

#[test]
fn a_slow_watcher_takes_longer_and_still_gets_its_events() {
    let load = "{ workload: watch, rate: 50, watchers: 2, watch_for: 300ms, watch_pause: 1s }";
    let text = format!("cluster: {{ adapter: 'etcd:quick' }}\nload: {load}\nlasts: 3s\n{BRIEF}");
    let ran = run_text(&text, &[]);
    assert_eq!(ran.check("watch"), "holds", "{}", ran.said());
    let file = fs::read_dir(&ran.out).expect("the run").flatten().map(|it| it.path());
    let file = file.filter(|it| it.to_string_lossy().contains("history")).min().expect("a history");
    let calls = raftq_harness::workloads::read_history(&file).expect("it is valid").calls;
    let is_slow = |it: &raftq_harness::history::Call| {
        let took = it.end.unwrap_or(0).saturating_sub(it.begin);
        it.f.word() == "watch" && it.done && took > 1_000_000_000
    };
    assert!(calls.iter().any(is_slow), "{}", ran.said());
    let ran = run_text(&text.replace("watch_pause: 1s", "watch_pause: 1h"), &[]);
    assert!(ran.code == Some(2) && ran.said().contains("no slow watch was"), "{}", ran.said());
}

#[test]
fn a_change_of_members_without_effect_does_not_hold() {
    let directory = tempfile::tempdir().expect("a directory");
    let shipped = fs::read_to_string(root().join("adapters/hashicorp/adapter.yaml")).expect("it");
    let idle = shipped.replace(r#""do": "demote""#, r#""do": "compact""#);
    for (adapter, code, words) in [
        (idle.clone(), 5, "the leader lists 4 voters instead of 3"),
        (idle.replace("get: /members", "get: /absent"), 5, "no leader lists the members"),
        (without_section(&idle, "members"), 4, "the adapter cannot list the members"),
        (
            idle.replace("body.learners | default([])", "['n4']"),
            2,
            "n4 has led, although `members` has it as demoted",
        ),
    ] {
        let path = directory.path().join("adapter.yaml");
        fs::write(&path, adapter).expect("an adapter");
        // Only n4 can ask for votes.
        let text = format!(
            "cluster: {{ adapter: '{}:v1.5:quick', nodes: 4, members: {{ n4: demoted }} }}
load: {{ workload: set, clients: 2, rate: 20 }}
steps:
  - {{ from: [n1, n2, n3], to: any, where: {{ message: vote_request }}, do: hold, optional: true }}
  - {{ node: leader, do: kill, until: leader_elected, within: 20s }}
{BRIEF}",
            path.display()
        );
        let ran = run_text(&text, &[]);
        assert!(ran.code == Some(code) && ran.said().contains(words), "{}", ran.said());
    }
}

fn without_section(adapter: &str, key: &str) -> String {
    let others = adapter.split("\n\n").filter(|part| !part.starts_with(&format!("{key}:")));
    others.collect::<Vec<_>>().join("\n\n")
}
