//! Transactions, watches, locks, queues, replicas, upgrades, and rules that follow clients.

use raftq_testkit::experiment::{SHORT, run_text};
use std::fs;

const BRIEF: &str = "warm_up: 200ms\nsettle: 200ms\nrecovers_within: 30s\n";

#[test]
fn etcd_keeps_its_promises_in_all_workloads_while_it_is_upgraded() {
    let scenario = "
cluster: { adapter: etcd, upgrade_to: v3.5 }
load:
  - { workload: txn, clients: 2, rate: 6, per_key: 20, value_size: 200 }
  - { workload: watch, clients: 1, rate: 6, watchers: 1, mix: { write: 6, read: 3, compact: 1 } }
  - { workload: lock, clients: 2, keys: 1, rate: 4 }
  - { workload: queue, clients: 1, keys: 1, rate: 4, value_size: 1KiB }
rules:
  - { node: n2, do: defragment, at: 500ms }
  - { node: n1, do: upgrade, at: 2s }
  - { node: n1, do: downgrade, at: 3s }
  - { node: n3, do: remove, at: 3100ms }
  - { node: n3, do: add learner, at: 3200ms }
  - { node: n3, do: promote, at: 3300ms }
";
    let ran = run_text(&format!("{scenario}{BRIEF}"), &[]);
    for check in ["isolation", "watch", "lock", "queue", "replicas"] {
        assert_eq!(ran.check(check), "holds", "{}", ran.said());
    }
    let log = |node| fs::read_to_string(ran.out.join(format!("nodes/{node}.log"))).expect("a log");
    let first = log("n1");
    let releases: Vec<_> = first.split(r#""etcd-version":""#).skip(1).map(|it| &it[..3]).collect();
    assert_eq!(releases, ["3.4", "3.5", "3.4"]);
    assert!(
        log("n2").contains("defragmented") && log("n2").contains("promote member"),
        "{}",
        ran.said()
    );
}

#[test]
fn nats_is_watched_and_its_replicas_agree() {
    let loads = "[{ workload: watch, rate: 10, watchers: 1 }, { workload: set, rate: 10 }]";
    let ran =
        run_text(&format!("cluster: {{ adapter: nats }}\nload: {loads}\nlasts: 2s\n{BRIEF}"), &[]);
    assert_eq!([ran.check("watch"), ran.check("replicas")], ["holds"; 2], "{}", ran.said());
}

#[test]
fn two_loads_of_one_workload_do_not_share_keys() {
    let load = "{ workload: register, clients: 2, rate: 50 }";
    let twice = SHORT.replace(load, &format!("[{load}, {load}]"));
    let ran = run_text(&twice, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let ran = run_text(&twice.replace("register", "watch"), &[]);
    assert!(ran.code == Some(4) && ran.stderr.contains("only once"), "{}", ran.said());
}

#[test]
fn a_replica_that_no_client_reads_is_named_with_the_write_that_it_has_lost() {
    // Each node skips entries after it has loaded a snapshot, but only n3 does load one.
    let scenario = "
cluster: { adapter: embedded, args: [--bug=skip-after-snapshot] }
load: { workload: set, clients: 8, keys: 1, rate: 150, mix: { add: 1 } }
rules: [{ node: n3, do: compact, at: 500ms }, { node: n3, do: rolling restart, at: 1500ms }]
checks: [replicas]
";
    let ran = run_text(&format!("{scenario}{BRIEF}"), &[]);
    assert_eq!((ran.code, ran.check("replicas").as_str()), (Some(1), "violated"), "{}", ran.said());
    assert!(ran.stdout.contains("n3 is missing `add s0."), "{}", ran.said());
}

#[test]
fn rules_follow_clients_and_the_messages_of_reads() {
    let matched = |mix: &str| {
        let load = format!("clients: 1, rate: 20, sticky: true, mix: {{ {mix}: 1 }}");
        let rules = "rules:
  - { where: { for_read: true }, do: { delay: 1ms } }
  - { on: read_called, do: { delay: 1ms }, for: 2s }
  - { on: write_answered, do: pause, for: 100ms }";
        let scenario =
            SHORT.replace("clients: 2, rate: 50", &load).replace("lasts: 500ms", "lasts: 3s");
        let ran = run_text(&scenario.replace("rules: []", rules), &[]);
        let matched =
            [0, 1].map(|i| ran.summary()["network"]["rules"][i]["matched"].as_u64() > Some(0));
        (matched, ran.events().contains("n1 pause done"))
    };
    assert_eq!(matched("read"), ([true, true], false));
    assert_eq!(matched("write"), ([false, false], true));
}
