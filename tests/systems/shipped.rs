//! The shipped adapters of systems that need more than a program and HTTP. `make test-systems`
//! downloads the systems.

use raftq_testkit::experiment::{Ran, run_text};
use serde_json::Value;

/// The second rule cuts one direction, so that its links show which node it has chosen.
const ELECTIONS: &str = "\
cluster: { adapter: 'ADAPTER' }
load: { workload: WORKLOAD, clients: 3, rate: 30, timeout: 1s }
rules:
  - { name: first, between: [leader, rest], do: drop, at: 500ms, for: 12s }
  - { name: second, on: first_entry, from: leader, to: rest, do: { drop: { what: packets } },
      for: 300ms }
lasts: 13s
settle: 500ms
checks: [recovers, invariants]
";

fn run(adapter: &str, workload: &str, scenario: &str) -> Ran {
    let ran = run_text(&scenario.replace("ADAPTER", adapter).replace("WORKLOAD", workload), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    ran
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn rules_act_on_the_leaders(adapter: &str, workload: &str) {
    let ran = run(adapter, workload, ELECTIONS);
    let (network, said) = (ran.summary()["network"].clone(), ran.said());
    let wire = &network["wire"];
    assert!(wire["coverage"]["percent_of_time"].as_f64() >= Some(95.0), "{said}");
    let tested = list(&wire["invariants"]).iter().filter(|it| it["verdict"] == "holds").count();
    assert!(tested >= 2 && ran.check("invariants") == "holds", "{said}");
    let leaders = list(&wire["elections"]).iter().filter(|it| !it["leader"].is_null());
    let (before, after): (Vec<_>, Vec<_>) = leaders.partition(|it| it["at_s"].as_f64() < Some(0.5));
    let (first, second) = (&before.last().expect(&said)["leader"], &after[0]["leader"]);
    assert_ne!(first, second, "{said}");
    for link in list(&network["links"]) {
        let is_cut = link["from"] == *first || link["to"] == *first || link["from"] == *second;
        assert_eq!(is_cut, link["dropped"].as_u64() > Some(0), "{link}\n{said}");
    }
}

#[test]
fn vault_is_read_through_tls() {
    rules_act_on_the_leaders("vault", "register");
}

#[test]
fn etcd_is_read_through_tls() {
    rules_act_on_the_leaders("etcd:tls", "register");
}

#[test]
fn current_etcd_is_read() {
    rules_act_on_the_leaders("etcd:v3.7", "register");
}

#[test]
fn consul_is_read_among_its_other_traffic() {
    rules_act_on_the_leaders("consul", "register");
}

#[test]
fn nomad_is_read_among_its_other_traffic() {
    rules_act_on_the_leaders("nomad", "set");
}

#[test]
fn pysyncobj_is_read_by_a_decoder_program() {
    rules_act_on_the_leaders("pysyncobj", "register");
}

#[test]
fn seaweedfs_is_read_in_grpc() {
    rules_act_on_the_leaders("seaweedfs", "ids");
}

#[test]
fn ovsdb_is_read_in_json_rpc() {
    rules_act_on_the_leaders("ovsdb", "register");
}

#[test]
fn openraft_is_read_in_http() {
    rules_act_on_the_leaders("openraft", "register");
}

#[test]
fn vault_is_unsealed_after_each_start() {
    let scenario = "cluster: { adapter: 'ADAPTER' }\nload: { workload: WORKLOAD, clients: 2, rate: \
                    20 }\nrules: [{ name: roll, node: any, do: rolling restart }]";
    let ran = run("vault:current-reads", "set", scenario);
    assert_eq!([ran.check("durable"), ran.check("recovers")], ["holds"; 2], "{}", ran.said());
}

#[test]
fn rabbitmq_keeps_its_queue_through_the_loss_of_its_leader() {
    let scenario = "cluster: { adapter: ADAPTER }\nload: { workload: WORKLOAD, clients: 2, rate: \
                    10, timeout: 5s }\nrules: [{ name: kill, node: leader, do: kill, at: 1s, for: \
                    2s }]\nchecks: [queue, durable, recovers]";
    let ran = run("rabbitmq", "queue", scenario);
    assert_eq!([ran.check("queue"), ran.check("durable")], ["holds"; 2], "{}", ran.said());
}

#[test]
fn kafka_keeps_its_writes_while_its_leader_is_replaced() {
    let scenario = "\
cluster: { adapter: 'ADAPTER' }
load:
  - { workload: WORKLOAD, clients: 2, keys: 1, rate: 20, timeout: 5s }
  - { workload: ids, clients: 1, rate: 5, timeout: 5s }
rules:
  - { name: slow, from: leader, where: { message: append_entries }, do: { delay: 5ms }, for: 2s }
  - { name: replace, node: leader, do: replace, at: 2s }
settle: 2s
";
    let ran = run("kafka:small-log", "set", scenario);
    for check in ["set", "ids", "durable", "recovers", "rejoins", "invariants"] {
        assert_eq!(ran.check(check), "holds", "{check}\n{}", ran.said());
    }
    let elections = &ran.summary()["network"]["wire"]["elections"];
    let is_successor = |it: &Value| it["leader"].is_string() && it["at_s"].as_f64() > Some(2.0);
    assert!(list(elections).iter().any(is_successor), "{}", ran.said());
}

#[test]
fn a_scenario_names_the_group_whose_leader_it_means() {
    let scenario = "cluster: { adapter: ADAPTER, group: _meta_ }\nload: { workload: WORKLOAD, \
                    rate: 20, timeout: 5s }\nrules: [{ name: slow, from: leader, do: { delay: 1ms \
                    }, for: 2s }]\nchecks: [invariants]";
    let ran = run("nats", "register", scenario);
    let wire = &ran.summary()["network"]["wire"];
    let meta = list(&wire["groups"]).iter().find(|it| it["group"] == "_meta_").expect("the group");
    let bound = format!("bound: {}>", meta["leader"].as_str().expect("its leader"));
    assert!(ran.stdout.contains(&bound), "{bound}\n{}", ran.said());
}
