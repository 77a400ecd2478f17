//! Each system in each state gets `cut`, `run` and `hunt`. Afterwards its data and its voters are
//! the same, and it takes writes. `make test-steady` runs all systems; otherwise only etcd is used.

use super::{CALL, until};
use raftq_harness::adapter::{Adapter, Admin};
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_harness::system::{Request, Response};
use raftq_testkit::experiment::root;
use raftq_testkit::{RAFTQ, cli};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Healthy,
    MemberDown,
    Learner,
    NearlyFull,
}

/// A further step of Vault's start, which creates the user's token.
const TOKEN: &str = "  - { name: token, run: once, post: /v1/auth/token/create, body: { id: \
                     the-users-token }, answers: *done }\n  - &vote-sooner";

struct Case {
    system: &'static str,
    state: State,
    cluster: Cluster,
    home: Scratch,
}

impl Case {
    fn start(system: &'static str, state: State) -> Self {
        let home = Scratch::new("rquser").expect("a directory");
        let shipped = fs::read_to_string(root().join(format!("adapters/{system}/adapter.yaml")));
        let mut text = shipped.expect("an adapter").replace("  - &vote-sooner", TOKEN);
        text = text.replace("--initial-cluster-state=new", "--strict-reconfig-check=false");
        if state == State::NearlyFull {
            text = text.replace("--logger=zap", "--quota-backend-bytes=4000000");
            text = text.replace("max_file: 256MB", "max_file: 4000000");
        }
        let path = home.path().join("own.yaml");
        fs::write(&path, text).expect("a file");
        let adapter = Adapter::load(&path.to_string_lossy()).unwrap_or_else(|e| panic!("{e}"));
        let nodes = if state == State::Learner { 4 } else { 3 };
        let options =
            Options { nodes, topology: Topology::Namespaces, directory: home.path().into() };
        let cluster = Cluster::start(&adapter, &options).unwrap_or_else(|e| panic!("{e}"));
        let case = Self { system, state, cluster, home };
        case.write("mine", "precious");
        match state {
            State::Healthy => {}
            State::MemberDown => case.cluster.kill(2).expect("it ends"),
            State::Learner => {
                case.cluster.remove(3).expect("it is removed");
                case.cluster.add_by(Admin::AddLearner, 3).expect("it learns");
            }
            State::NearlyFull => {
                (0..200).for_each(|n| case.write(&format!("large{n}"), &"x".repeat(9_000)));
            }
        }
        case.write("ready", "1");
        case
    }

    fn call(&self, request: &Request) -> Response {
        let (adapter, places) = (self.cluster.adapter(), self.cluster.places());
        let call = || adapter.session(places, 0).ok()?.call(request, CALL).ok();
        self.cluster.clients().inside(|| until("the user's request", call)).expect("a namespace")
    }

    fn write(&self, key: &str, value: &str) {
        assert_eq!(
            self.call(&Request::Write { key: key.into(), value: value.into() }),
            Response::Done
        );
    }

    fn voters(&self) -> BTreeSet<String> {
        let (adapter, places) = (self.cluster.adapter(), self.cluster.places());
        let ask = |node| adapter.inspector(places, node).ok()?.members(CALL).ok();
        let listed = || until("the members", || (0..places.len()).find_map(ask));
        let listed = self.cluster.clients().inside(listed).expect("a namespace");
        listed.into_iter().filter(|it| it.votes).map(|it| it.name).collect()
    }

    fn raftq(&self, words: &str) -> (Option<i32>, String) {
        let places = self.cluster.places().iter();
        let urls = places.map(|it| format!("--attach={}:{}", it.address, it.ports["client"]));
        let mut raftq = Command::new(RAFTQ);
        raftq.args(words.replace("SYSTEM", self.system).split(' ')).args(urls);
        raftq.env("VAULT_TOKEN", "the-users-token").current_dir(self.home.path());
        let (code, out, err) =
            self.cluster.clients().inside(|| cli::printed(&mut raftq)).expect("a namespace");
        (code, format!("{} {:?}: {words}: {code:?}\n{err}{out}", self.system, self.state))
    }

    fn check(&self) {
        let size = if self.state == State::NearlyFull { "32KiB" } else { "32B" };
        let scenario = json!({
            "cluster": { "adapter": self.system }, "require_steady_state": true, "settle": "200ms",
            "load": { "workload": "register", "clients": 2, "rate": 40, "value_size": size },
            "rules": [{ "between": ["random 1 followers", "rest"], "do": "drop", "for": "2s" }],
        });
        fs::write(self.home.path().join("scenario.yaml"), scenario.to_string()).expect("a file");
        let voters = self.voters();
        assert_eq!(voters.len(), 3, "{voters:?}");
        for words in [
            "cut --for 2s --adapter SYSTEM",
            "run scenario.yaml",
            "hunt SYSTEM --for 2s --allow-process-faults --moves off --seed 1",
        ] {
            let (code, said) = self.raftq(words);
            println!("{said}");
            let is_right = match (self.state, &words[..3]) {
                (State::MemberDown, _) => code == Some(5) && said.contains("of its 3 voters"),
                (State::NearlyFull, "run") => code == Some(2) && said.contains("little room left"),
                // Its load is random, and may reach the limit.
                (State::NearlyFull, "hun") => said.contains("writing at most 0."),
                (_, "hun") => code == Some(0) && said.contains("`clock` needs --disposable"),
                _ => code == Some(0),
            };
            assert!(is_right && !said.contains("raftq cannot read"), "{said}");
            let mine = self.call(&Request::Read { key: "mine".into() });
            assert_eq!(mine, Response::Value(Some("precious".into())), "{said}");
            assert_eq!(self.voters(), voters, "{said}");
            self.write("later", "1");
        }
    }
}

fn check(state: State, systems: &[&'static str]) {
    let count = if std::env::var_os("RAFTQ_STEADY").is_some() { systems.len() } else { 1 };
    for system in &systems[..count] {
        Case::start(system, state).check();
    }
}

const ALL: [&str; 5] = ["etcd", "nats", "consul", "vault", "nomad"];

#[test]
fn a_healthy_cluster_is_left_as_it_was() {
    check(State::Healthy, &ALL);
}

#[test]
fn a_cluster_with_a_member_down_is_refused() {
    check(State::MemberDown, &ALL);
}

#[test]
fn a_cluster_with_a_learner_is_left_as_it_was() {
    check(State::Learner, &["etcd"]);
}

#[test]
fn a_nearly_full_cluster_still_takes_writes() {
    check(State::NearlyFull, &["etcd", "nats"]);
}
