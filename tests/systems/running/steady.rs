//! What raftq does when a member of a user's etcd is down before the faults, or lost during them.

use super::{User, end, harmless, light};
use raftq_harness::adapter::Admin;
use serde_json::json;
use std::fs;

const RULES: &str = "--rules rules.yaml --adapter etcd --attach URL";

#[test]
fn a_degraded_cluster_is_cut_only_by_the_users_own_rule_or_flag() {
    let user = User::new(&[]);
    assert_eq!(end(user.start("new rules new.yaml --adapter etcd --attach URL")).0, Some(0));
    user.etcd.cluster.kill(2).expect("it ends");
    let (code, said) = end(user.start("--rules new.yaml"));
    assert!(code == Some(5) && said.contains("n3 does not respond"), "{said}");
    assert!(said.contains("--allow-degraded") && !said.contains(" active"), "{said}");

    let (code, said) = end(user.start("cut --for 300ms --allow-degraded"));
    assert!(code == Some(0) && said.contains("\"cut\" active"), "{said}");
    user.write("rules.yaml", &"rules: [{ name: own, between: [n1, n2], do: drop, for: 300ms }]");
    let (_, said) = end(user.start(RULES));
    let warned = said.find("warning: the cluster is degraded").expect(&said);
    assert!(said.find("\"own\" active") > Some(warned), "{said}");
    user.write("scenario.yaml", &harmless(&light(), "300ms"));
    let (code, said) = end(user.start("run scenario.yaml --attach URL"));
    assert!(said.contains("n3 does not respond") && said.contains("\"slow\" active"), "{said}");
    assert!(code == Some(2) && said.contains("no message of n3 could be read"), "{said}");
}

#[test]
fn a_member_that_is_lost_meanwhile_stops_further_faults_and_is_named_first() {
    let user = User::new(&[]);
    let cut = json!({ "name": "cut", "between": ["leader", "rest"], "do": "drop", "for": "1s" });
    user.write("rules.yaml", &json!({ "rules": [{ "name": "slow", "do": { "delay": "1ms" } }] }));
    user.write("cut.yaml", &json!({ "rules": [cut], "require_steady_state": true }));
    let raftq = user.start_until(RULES, "\"slow\" active");
    let lost = (user.etcd.leader() + 1) % 3;
    user.etcd.cluster.kill(lost).expect("it ends");
    // raftq asks each node twenty times a second, as the cluster of this test does.
    let (roles, killed) = (user.etcd.cluster.roles(), raftq_common::clock::now());
    super::until("ten requests", || {
        (roles.view(lost).at.saturating_sub(killed).as_millis() > 500).then_some(())
    });
    let (code, said) = end(user.start("rules load cut.yaml"));
    assert_eq!(code, Some(0), "{said}");
    super::until("the wait", || raftq.stdout().find("waits until all members are back"));
    raftq.signal(nix::sys::signal::Signal::SIGINT).expect("it runs");
    let (code, said) = end(raftq);
    let first = format!("\nraftq: the cluster needs its operator: n{} does not respond", lost + 1);
    assert!(code == Some(2) && said.contains(&first) && !said.contains("\"cut\" active"), "{said}");
}

#[test]
fn no_commit_is_expected_of_a_voter_and_a_learner() {
    let user = User::new(&["--strict-reconfig-check=false"]);
    user.etcd.cluster.remove(2).expect("it is removed");
    user.etcd.cluster.add_by(Admin::AddLearner, 2).expect("it learns");
    let mut scenario = harmless(&json!({ "workload": "register", "rate": 20 }), "1s");
    scenario["rules"] = json!([{ "between": ["n1", "rest"], "do": "cut", "for": "3s" }]);
    (scenario["progress"], scenario["checks"]) =
        (json!({ "within": "1s" }), json!(["linearizable"]));
    user.write("scenario.yaml", &scenario);
    let (code, said) = end(user.start("run scenario.yaml --attach URL --out run"));
    assert!(code == Some(2) && !said.contains("took no write"), "{said}");
    let summary = fs::read_to_string(user.path("run/summary.json")).expect("a summary");
    assert!(summary.contains("it has only 2 voters"), "{summary}");
}

#[test]
fn no_fault_begins_after_a_warm_up_without_a_success() {
    let user = User::new(&["--max-request-bytes=4096"]);
    let mut load = light();
    (load["value_size"], load["mix"]) = ("8KiB".into(), json!({ "write": 1 }));
    user.write("scenario.yaml", &harmless(&load, "1s"));
    let (code, said) = end(user.start("run scenario.yaml --attach URL --out run"));
    assert!(code == Some(5) && said.contains("no fault was injected"), "{said}");
    assert!(!said.contains("\"slow\" active"), "{said}");
    // Without backing off, the clients would have made 200 requests.
    let history = fs::read_to_string(user.path("run/history.jsonl")).expect("a history");
    assert!(history.matches("invoke").count() < 60, "{history}");
    user.assert_unharmed(&said);
}

#[test]
fn a_member_that_hangs_after_the_load_is_named_first() {
    let user = User::new(&[]);
    let load = json!({ "workload": "register", "clients": 2, "keys": 2, "rate": 20 });
    let mut scenario = harmless(&load, "3s");
    scenario["checks"] = json!(["linearizable"]);
    user.write("scenario.yaml", &scenario);
    let raftq = user.start_until("run scenario.yaml --attach URL", "\"slow\" active");
    let hung = (user.etcd.leader() + 1) % 3;
    user.etcd.cluster.pause(hung).expect("it runs");
    let (code, said) = end(raftq);
    let first = format!("\nraftq: the cluster needs its operator: n{} does not respond", hung + 1);
    assert!(code == Some(2) && said.contains(&first), "{said}");
}

#[test]
fn a_timeout_below_the_latency_is_raised() {
    let user = User::new(&[]);
    let mut load = light();
    load["timeout"] = "1ms".into();
    user.write("scenario.yaml", &harmless(&load, "300ms"));
    let (_, said) = end(user.start("run scenario.yaml --attach URL"));
    assert!(
        said.contains("so clients time out after") && said.contains("\"slow\" active"),
        "{said}"
    );
}

#[test]
fn a_closed_peer_port_shows_a_degraded_cluster_without_an_adapter() {
    let user = User::new(&[]);
    let places = user.etcd.cluster.places().iter();
    let at = places.map(|it| (it.name.clone(), format!("{}:{}", it.address, it.ports["peer"])));
    user.write(
        "cluster.yaml",
        &json!({ "cluster": { "nodes": at.collect::<serde_json::Value>() } }),
    );
    user.etcd.cluster.kill(2).expect("it ends");
    let (code, said) = end(user.start("cut n1 --cluster cluster.yaml"));
    assert!(code == Some(5) && said.contains("n3 does not listen for its peers"), "{said}");
}
