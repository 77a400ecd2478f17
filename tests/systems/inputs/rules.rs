//! Rule files against running clusters.

use raftq_testkit::experiment::{Ran, run_text};
use raftq_testkit::network::{Family, Net, Raftq, Shape};

/// A short load for the embedded system.
const HEAD: &str =
    "load: { workload: register, clients: 2, keys: 2, rate: 50, timeout: 1s }\nsettle: 1s\n";

/// The links to which a rule was bound, such as `n1>n2, n2>n1`.
fn bound(ran: &Ran, rule: &str) -> String {
    let begin = format!("\"{rule}\" bound: ");
    let line = ran.stderr.lines().find_map(|line| line.split_once(&begin));
    let (_, links) = line.unwrap_or_else(|| panic!("`{rule}` was not bound:\n{}", ran.said()));
    links.split(" (").next().unwrap_or_default().to_owned()
}

#[test]
fn a_drawn_group_is_the_same_node_for_all_rules() {
    let text = format!(
        "cluster: {{ adapter: embedded, nodes: 5 }}\n{HEAD}\
         groups: {{ bridge: random 1 followers }}\nrules:\n  \
         - {{ name: slow, between: [bridge, rest], do: {{ delay: 1ms }}, at: 1s, for: 1s }}\n  \
         - {{ name: slower, between: [bridge, rest], do: {{ delay: 1ms }}, at: 1s, for: 1s }}\n  \
         - {{ name: it leads, node: bridge, do: transfer, at: 2500ms }}\n  \
         - {{ name: later, between: [bridge, rest], do: {{ delay: 1ms }}, at: 5s, for: 1s }}\n"
    );
    let ran = run_text(&text, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let first = bound(&ran, "slow");
    assert_eq!(first.split(", ").count(), 8, "one node and the four others: {first}");
    assert_eq!(bound(&ran, "slower"), first);
    assert_eq!(bound(&ran, "later"), first, "it leads by then, and has its name still");
}

#[test]
fn a_rule_is_bound_at_its_own_time_only() {
    let text = format!(
        "cluster: {{ adapter: embedded, nodes: 3 }}\n{HEAD}rules:\n  \
         - {{ name: n3 leads, node: n3, do: transfer, at: 100ms }}\n  \
         - {{ name: paused, node: leader, do: pause, at: 1500ms, for: 100ms }}\n  \
         - {{ name: n1 leads, node: n1, do: transfer, at: 3s }}\n  \
         - {{ name: deaf, from: leader, to: n3, do: {{ delay: 1ms }}, at: 5s, for: 1s }}\n"
    );
    let ran = run_text(&text, &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    assert_eq!(bound(&ran, "deaf"), "n1>n3");
}

#[test]
fn a_leader_on_both_sides_leaves_a_rule_without_links_and_the_run_goes_on() {
    let text = format!(
        "cluster: {{ adapter: embedded, nodes: 3 }}\n{HEAD}rules:\n  \
         - {{ name: n3 leads, node: n3, do: transfer, at: 100ms }}\n  \
         - {{ name: itself, from: leader, to: n3, do: {{ delay: 1ms }}, at: 2s, for: 500ms }}\n  \
         - {{ name: other, from: n1, to: n2, do: {{ delay: 1ms }}, at: 3s, for: 500ms }}\n"
    );
    let ran = run_text(&text, &[]);
    assert_eq!(ran.code, Some(3), "{}", ran.said());
    assert!(ran.stderr.contains("\"itself\" has no links"), "{}", ran.said());
    assert!(ran.said().contains("rule `itself` never matched"), "{}", ran.said());
    assert!(ran.stderr.contains("rule \"other\" active"), "{}", ran.said());
}

#[test]
fn ports_at_which_no_raft_is_spoken_are_named() {
    let net = Net::new(Shape::Ports, 3);
    let _servers: Vec<_> = (0..3).map(|i| net.serve(i, "tcp", Family::V4)).collect();
    let cluster = net.cluster().replacen("cluster:", "cluster:\n  protocol: etcd", 1);
    let rules = "rules:\n  - { name: cut, between: [leader, rest], do: drop, at: 1s, for: 2s }\n";
    let raftq = Raftq::start_with(&cluster, vec![net.outside()], net.inside(), rules, &["--json"]);
    let ending = raftq.end();
    assert_eq!(ending.code, 3, "{ending}");
    let hint = "no Raft message of etcd was seen at the addresses in `cluster.nodes`";
    assert!(ending.stderr.contains(hint), "{ending}");
    let seconds = ending.json["seconds"].as_f64().expect("a number");
    assert!(seconds < 30.0, "it waited for a leader that cannot be heard: {ending}");
}
