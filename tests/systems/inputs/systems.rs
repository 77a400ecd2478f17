//! The servers of the adapters for hashicorp/raft and `PySyncObj`: all calls that they support, and
//! a run that is judged. `make setup` builds them.

use raftq_common::clock::wait_for;
use raftq_harness::adapter::Adapter;
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_harness::system::{Failure, Request, Response, Session};
use raftq_testkit::experiment::{LIMIT, STEP, run_text};
use std::net::SocketAddr;
use std::time::Duration;

const SERVERS: [&str; 3] = ["hashicorp", "hashicorp:v1.5", "pysyncobj"];

const ANSWER: Duration = Duration::from_secs(10);

/// The leader is cut off, leadership is transferred, snapshots are taken, and a node is removed and
/// added again.
const SCENARIO: &str = "\
cluster: { adapter: embedded }
load:
  - workload: register
    mix: { read: 4, write: 3, cas: 3, remove: 1 }
    clients: 3
    keys: 2
    rate: 60
    timeout: 2s
  - { workload: set, clients: 1, keys: 1, rate: 20, timeout: 2s }
rules:
  - { name: cut the leader off, between: [leader, rest], do: drop, for: 2s }
  - { name: drop the logs, node: [n1, n2], do: compact, at: 6s }
  - { name: n2 is to lead, node: n2, do: transfer, at: 7s }
  - { name: remove a node, node: n3, do: remove, at: 12s, for: 2s }
warm_up: 500ms
settle: 1s
recovers_within: 30s
checks: [linearizable, durable, recovers]
";

/// Starts three nodes.
fn start(name: &str, directory: &Scratch) -> (Adapter, Cluster) {
    let adapter = Adapter::load(name).expect("a shipped adapter");
    let directory = directory.path().to_owned();
    let options = Options { nodes: 3, topology: Topology::Loopback, directory };
    let cluster = Cluster::start(&adapter, &options);
    let cluster = cluster.unwrap_or_else(|e| panic!("{name} (`make setup` gets it): {e}"));
    (adapter, cluster)
}

/// Repeats a call until it is answered: the leader may change at any time.
fn call(session: &mut dyn Session, request: &Request) -> Response {
    let done = wait_for("an answer", LIMIT, STEP, || match session.call(request, ANSWER) {
        Ok(answer) => Some(answer),
        Err(Failure::NotDone(_)) => None,
        Err(Failure::Unknown(why)) => panic!("{request:?}: {why}"),
    });
    done.unwrap_or_else(|e| panic!("{request:?}: {e}"))
}

#[test]
fn servers_answer_every_operation_as_their_adapters_say() {
    for name in SERVERS {
        let directory = Scratch::new("rqunit").expect("a directory");
        let (adapter, cluster) = start(name, &directory);
        let leader = cluster.wait_for_leader(LIMIT).expect("a leader");
        let key = || "a/\"1\" ü".to_owned();
        let cas = |from: &str| Request::Cas { key: key(), from: from.into(), to: "c".into() };
        let found = |value: &str| Response::Listing(vec![(key(), value.to_owned())]);
        let expected = [
            (Request::Read { key: key() }, Response::Value(None)),
            (Request::Remove { key: key() }, Response::Refused),
            (cas(""), Response::Refused),
            (Request::Create { key: key(), value: String::new() }, Response::Done),
            (Request::Read { key: key() }, Response::Value(Some(String::new()))),
            (Request::Create { key: key(), value: "b".into() }, Response::Refused),
            (Request::Write { key: key(), value: "b".into() }, Response::Done),
            (cas("a"), Response::Refused),
            (cas("b"), Response::Done),
            (Request::List { prefix: "a/".into() }, found("c")),
            (Request::List { prefix: "b".into() }, Response::Listing(Vec::new())),
            (Request::Remove { key: key() }, Response::Done),
            (Request::Read { key: key() }, Response::Value(None)),
        ];
        let clients = cluster.clients();
        let answered = clients.inside(|| {
            let mut session = adapter.session(cluster.places(), leader).expect("a session");
            for (request, answer) in expected {
                assert_eq!(call(&mut *session, &request), answer, "{name}: {request:?}");
            }
        });
        answered.expect("the clients' namespace");

        let place = &cluster.places()[1];
        let url = format!("http://{}:{}", place.address, place.ports["client"]);
        let members = clients.inside(|| adapter.members(&url, ANSWER)).expect("the namespace");
        let members = members.unwrap_or_else(|e| panic!("{name}: {e}"));
        let of_members = members.iter().map(|one| (one.name.clone(), one.peer, one.url.clone()));
        let of_places = cluster.places().iter().map(|one| {
            let at = |port| SocketAddr::new(one.address, one.ports[port]);
            (one.name.clone(), at("peer"), at("client").to_string())
        });
        assert!(of_members.eq(of_places), "{name}: {members:?}");
    }
}

#[test]
fn runs_hold_through_cuts_handovers_snapshots_and_changes_of_members() {
    for name in SERVERS {
        let ran = run_text(SCENARIO, &["--adapter", name]);
        let said = ran.said();
        assert_eq!(ran.code, Some(0), "{name}: {said}");
        for check in ["linearizable", "set", "durable", "recovers"] {
            assert_eq!(ran.check(check), "holds", "{name}: {check}: {said}");
        }
        for done in ["n1 compact done", "n2 transfer done", "n3 remove done", "n3 added back"] {
            assert!(ran.events().contains(done), "{name}: {done}: {said}");
        }
    }
}
