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
    let (file, nodes) = (case.home.path().join("cluster.yaml"), peers.collect::<Map<_, _>>());
    std::fs::write(&file, json!({ "cluster": { "nodes": nodes } }).to_string()).expect("a file");

    let (cut, file) = (&followers[0], file.display());
    let command = case.command(&format!(
        "cut {cut} --for 10m --failover-within 12s --adapter nats --cluster {file}"
    ));
    let start = || Attached::start(&command, case.home.path());
    let (code, _, said) = case
        .cluster
        .clients()
        .inside(|| {
            let mut raftq = start();
            raftq.await_line("\"cut\" active");
            case.cluster.kill(node(&followers[1])).expect("it runs");
            raftq.await_line("the stop condition ends all faults");
            raftq.interrupt()
        })
        .expect("a namespace");
    assert!(code == 2 && said.contains("/ORDERS has not committed"), "{said}");
}
