//! Each system in each state gets `cut`, `run` and `hunt`. Afterwards its data and its voters are
//! the same, and it takes writes. `make test-steady` runs all systems; otherwise only the first.

mod adapters;
mod damage;
mod expiring;
mod streams;

use super::{CALL, until};
use raftq_harness::adapter::{Adapter, Admin};
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::owner::Scratch;
use raftq_harness::system::{Request, Response};
use raftq_testkit::containers::succeed;
use raftq_testkit::{RAFTQ, cli};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    Healthy,
    MemberDown,
    Learner,
    NearlyFull,
    DiskNearlyFull,
    Expiring,
    LimitedAccounts,
    FiveNodes,
}

/// Shrinks or grows the file system with the nodes' data, which belongs to the test's sandbox.
fn leave_free(bytes: u64) {
    assert!(std::env::var_os("RAFTQ_SANDBOX").is_some(), "run `make test-systems`");
    let space = nix::sys::statvfs::statvfs("/dev/shm").expect("it is mounted");
    let size = (space.blocks() - space.blocks_free()) * space.fragment_size() + bytes;
    succeed(Command::new("mount").args([&format!("-oremount,size={size}"), "/dev/shm"]));
}

struct Case {
    system: &'static str,
    state: State,
    cluster: Cluster,
    home: Scratch,
}

impl Case {
    fn start(system: &'static str, state: State) -> Self {
        let home = Scratch::new("rquser").expect("a directory");
        let (path, directory) = (home.path().join("own.yaml"), home.path().join("nodes"));
        fs::write(&path, adapters::of_user(system, state)).expect("a file");
        leave_free(2 << 30);
        let adapter = Adapter::load(&path.to_string_lossy()).unwrap_or_else(|e| panic!("{e}"));
        let nodes = match state {
            State::Learner => 4,
            State::FiveNodes => 5,
            _ => 3,
        };
        let options = Options { nodes, topology: Topology::Namespaces, directory };
        let cluster = Cluster::start(&adapter, &options).unwrap_or_else(|e| panic!("{e}"));
        let case = Self { system, state, cluster, home };
        case.write("mine", "precious");
        match state {
            State::MemberDown => case.cluster.kill(2).expect("it ends"),
            State::Learner if system == "etcd" => {
                case.cluster.remove(3).expect("it is removed");
                case.cluster.add_by(Admin::AddLearner, 3).expect("it learns");
            }
            State::NearlyFull => {
                (0..200).for_each(|n| case.write(&format!("large{n}"), &"x".repeat(9_000)));
            }
            State::DiskNearlyFull => leave_free(9_000_000),
            State::Expiring => expiring::create(&case),
            State::Healthy | State::Learner | State::LimitedAccounts | State::FiveNodes => {}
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

    fn command(&self, words: &str) -> Command {
        let places = self.cluster.places().iter();
        let urls = places.map(|it| format!("--attach={}:{}", it.address, it.ports["client"]));
        let mut raftq = Command::new(RAFTQ);
        raftq.args(words.replace("SYSTEM", self.system).split(' ')).args(urls);
        raftq.env("VAULT_TOKEN", "the-users-token").current_dir(self.home.path());
        raftq
    }

    fn raftq(&self, words: &str) -> (Option<i32>, String) {
        let printed = || cli::printed(&mut self.command(words));
        let (code, out, err) = self.cluster.clients().inside(printed).expect("a namespace");
        (code, format!("{} {:?}: {words}: {code:?}\n{err}{out}", self.system, self.state))
    }

    fn is_nearly_full(&self) -> bool {
        matches!(self.state, State::NearlyFull | State::DiskNearlyFull)
    }

    fn write_scenario(&self, rule: &Value) {
        let size = if self.is_nearly_full() { "32KiB" } else { "32B" };
        let scenario = json!({
            "cluster": { "adapter": self.system }, "require_steady_state": true, "settle": "200ms",
            "load": { "workload": "register", "clients": 2, "rate": 40, "value_size": size },
            "rules": [rule],
        });
        fs::write(self.home.path().join("scenario.yaml"), scenario.to_string()).expect("a file");
    }

    fn check(&self) {
        let cut = json!({ "between": ["random 1 followers", "rest"], "do": "drop", "for": "2s" });
        self.write_scenario(&cut);
        // A leader of NATS that was cut off may stay behind: finds/nats-catch-up.
        let moves = if self.system == "nats" { "clock,followers" } else { "clock,off" };
        let mut voters = self.voters();
        assert_eq!(voters.len(), 3, "{voters:?}");
        for words in [
            "cut --for 2s --adapter SYSTEM",
            "run scenario.yaml",
            &format!("hunt SYSTEM --for 2s --allow-process-faults --moves {moves} --seed 1"),
        ] {
            let (code, said) = self.raftq(words);
            println!("{said}");
            let before = std::mem::replace(&mut voters, self.voters());
            let is_right = match (self.state, &words[..3]) {
                // The autopilot of a new leader does not wait with a promotion.
                _ if voters != before => {
                    voters.is_superset(&before)
                        && code != Some(0)
                        && said.contains("n4 has become a voter")
                }
                (State::MemberDown, _) => code == Some(5) && said.contains("of its 3 voters"),
                (_, "run") if self.is_nearly_full() => {
                    code == Some(2) && said.contains("little free space")
                }
                // Its load is random, and may reach the limit.
                (_, "hun") if self.is_nearly_full() => said.contains("writing at most 0."),
                (_, "hun") => {
                    let mut left_out = said.lines().filter(|line| line.contains("as impossible"));
                    code == Some(0)
                        && said.contains("`clock` needs --disposable")
                        && left_out.any(|line| line.contains("file_point"))
                }
                _ => code == Some(0),
            };
            assert!(is_right && !said.contains("raftq cannot read"), "{said}");
            let mine = self.call(&Request::Read { key: "mine".into() });
            assert_eq!(mine, Response::Value(Some("precious".into())), "{said}");
            assert!(self.state != State::Expiring || expiring::is_there(self), "{said}");
            self.write("later", "1");
        }
    }
}

/// Those of the systems that are to be tested.
fn chosen(systems: &[&'static str]) -> Vec<&'static str> {
    let chosen = std::env::var("RAFTQ_STEADY").unwrap_or(systems[0].into());
    systems.iter().copied().filter(|it| chosen == "all" || chosen.contains(it)).collect()
}

fn check(state: State, systems: &[&'static str]) {
    for system in chosen(systems) {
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

/// All servers of NATS that have a store vote.
#[test]
fn a_cluster_with_a_learner_is_left_as_it_was() {
    check(State::Learner, &["etcd", "consul", "vault", "nomad"]);
}

/// The others have no quota.
#[test]
fn a_nearly_full_cluster_still_takes_writes() {
    check(State::NearlyFull, &["etcd", "nats"]);
}

#[test]
fn a_cluster_with_a_nearly_full_disk_still_takes_writes() {
    check(State::DiskNearlyFull, &["consul", "etcd", "nats", "vault", "nomad"]);
}

#[test]
fn data_does_not_expire_before_its_time() {
    check(State::Expiring, &ALL);
}

#[test]
fn the_bucket_fits_the_limits_of_an_account() {
    let case = Case::start("nats", State::LimitedAccounts);
    case.write_scenario(&json!({ "do": { "delay": "1ms" }, "for": "1s" }));
    for user in ["consumers", "bytes"] {
        let (code, said) = case.raftq(&format!("run scenario.yaml --user {user}:made-up"));
        assert!(code == Some(0) && said.contains("removed its"), "{said}");
    }
    let (code, said) = case.raftq("run scenario.yaml --user small:made-up");
    assert!(code == Some(5) && said.contains("so raftq writes nothing"), "{said}");
}
