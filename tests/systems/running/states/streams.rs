//! A stream with three replicas on five NATS servers: it can lose its quorum while the cluster has
//! one.

use super::expiring::ask;
use super::{Case, State, until};
use raftq_testkit::containers::Attached;
use serde_json::{Map, json};

#[test]
fn a_stream_that_loses_its_quorum_ends_a_cut_although_no_message_is_read() {
    let case = Case::start("nats", State::FiveNodes);
    ask(&case, "$JS.API.STREAM.CREATE.ORDERS", &json!({ "name": "ORDERS", "num_replicas": 3 }));
    let followers: Vec<String> = until("the stream's followers", || {
        let info = ask(&case, "$JS.API.STREAM.INFO.ORDERS", &json!({}));
        let current =
            info["cluster"]["replicas"].as_array()?.iter().filter(|it| it["current"] == true);
        let names: Vec<_> = current.filter_map(|it| Some(it["name"].as_str()?.into())).collect();
        (names.len() == 2).then_some(names)
    });
    let places = case.cluster.places();
    let node = |name: &String| places.iter().position(|it| it.name == *name).expect("a node");
    let peers = places
        .iter()
        .map(|it| (it.name.clone(), format!("{}:{}", it.address, it.ports["peer"]).into()));
    let file = json!({
        "cluster": { "nodes": peers.collect::<Map<_, _>>() },
        "require_steady_state": true,
        "rules": [{ "name": "cut", "between": [followers[0], "rest"], "do": "drop" }],
    });
    let path = case.home.path().join("rules.yaml");
    std::fs::write(&path, file.to_string()).expect("a file");

    let words = format!("--rules {} --failover-within 15s --adapter nats", path.display());
    let command = case.command(&words);
    let cut = || {
        let mut raftq = Attached::start(&command, case.home.path());
        raftq.await_line("\"cut\" active");
        case.cluster.kill(node(&followers[1])).expect("it runs");
        raftq.await_line("the stop condition ends all faults");
        raftq.interrupt()
    };
    let (code, _, said) = case.cluster.clients().inside(cut).expect("a namespace");
    assert!(code == 2 && said.contains("/ORDERS has not committed"), "{said}");
}
