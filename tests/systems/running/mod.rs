//! raftq does no harm to a cluster, or to a directory, that belongs to its user.

mod endings;
mod keys;
mod ownership;
mod pinning;
mod probe;
mod states;
mod steady;
mod stop;

use nix::sys::signal::Signal;
use raftq_common::clock::wait_for;
use raftq_harness::cluster::Topology;
use raftq_harness::owner::{Scratch, unique};
use raftq_harness::process::{Launch, Process, inside_namespace};
use raftq_harness::system::{Request, Response};
use raftq_testkit::containers::{LIMIT, RAFTQ, STEP};
use raftq_testkit::etcd::{Etcd, QUICK};
use raftq_testkit::firewall::Rules;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

/// The user's keys, in order. Some are next to raftq's prefix, or below it.
const KEYS: [&str; 4] = ["mine", "raftq-test", "raftq-test/my/own", "raftq-test0"];

const CALL: Duration = Duration::from_secs(5);

/// A user's etcd, and the directory in which the user starts raftq.
struct User {
    etcd: Etcd,
    home: Scratch,
    env: Vec<(String, String)>,
    processes: Vec<u32>,
    firewall: Rules,
}

fn until<T>(what: &str, ready: impl FnMut() -> Option<T>) -> T {
    wait_for(what, LIMIT, STEP, ready).unwrap_or_else(|e| panic!("{e}"))
}

/// Waits until raftq ends. Returns its exit code, and all that it has printed.
fn end(mut raftq: Process) -> (Option<i32>, String) {
    // A command may make a series of runs, which together take longer than one on a slow host.
    let status = raftq.wait(2 * LIMIT).unwrap_or_else(|e| panic!("{e}\n{}", raftq.stdout()));
    (status.code(), raftq.stdout())
}

/// The response to a request in the protocol of NATS, or null if none comes.
pub(crate) fn ask_nats(host: &str, subject: &str, body: &str) -> Value {
    let ask = || {
        let mut stream = TcpStream::connect((host, 4222)).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(2))).ok()?;
        let request = format!("PUB {subject} reply {}\r\n{body}\r\n", body.len());
        write!(stream, "CONNECT {{\"verbose\":false}}\r\nSUB reply 1\r\n{request}").ok()?;
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        serde_json::from_str(&lines.find(|line| line.starts_with('{'))?).ok()
    };
    ask().unwrap_or_default()
}

/// A scenario that only delays packets.
fn harmless(load: &Value, lasts: &str) -> Value {
    let rule = json!({ "name": "slow", "do": { "delay": "1ms" }, "for": lasts });
    json!({
        "cluster": { "adapter": "etcd" }, "load": [load], "rules": [rule],
        "warm_up": "200ms", "settle": "200ms",
    })
}

fn light() -> Value {
    json!({ "workload": "register", "clients": 2, "keys": 2, "rate": 20, "timeout": "10m" })
}

impl User {
    fn new(args: &[&str]) -> Self {
        let etcd = Etcd::start_with(Topology::Addresses127, &[&QUICK[..], args].concat());
        for key in KEYS {
            until("a write", || etcd.write(0, key, "precious", CALL).ok());
        }
        let home = Scratch::new("rquser").expect("a directory");
        let env = vec![("PWD".into(), home.path().display().to_string())];
        let firewall = Rules::of(etcd.cluster.clients()).expect("the firewall");
        let processes = inside_namespace(&etcd.cluster.clients().path());
        assert_eq!(processes.len(), 3);
        Self { etcd, home, env, processes, firewall }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn write(&self, name: &str, text: &impl ToString) {
        fs::write(self.path(name), text.to_string()).expect("a file");
    }

    /// Starts raftq. `URL` in its arguments is that of the first node.
    fn start(&self, words: &str) -> Process {
        let log = self.path(&unique("rqlog"));
        let launch = Launch {
            name: "raftq".into(),
            program: RAFTQ.into(),
            args: words.replace("URL", &self.etcd.url(0)).split(' ').map(Into::into).collect(),
            env: self.env.clone(),
            netns: Some(self.etcd.cluster.clients().path()),
            stdout: log.clone(),
            stderr: log,
            ended_by: Signal::SIGTERM,
        };
        Process::spawn(launch).expect("raftq starts")
    }

    /// The same, until it has printed `line`.
    fn start_until(&self, words: &str, line: &str) -> Process {
        let mut raftq = self.start(words);
        until(line, || (raftq.ended().is_some() || raftq.stdout().contains(line)).then_some(()));
        assert!(raftq.stdout().contains(line), "{}", raftq.stdout());
        raftq
    }

    /// The same, until its first rule has matched. An earlier interruption gives exit code 3.
    fn start_until_matched(&self, words: &str) -> Process {
        let raftq = self.start_until(words, "\" active");
        until("a packet that matches", || {
            let (_, said) = end(self.start("rules list --json"));
            let listed: Value = serde_json::from_str(&said).expect(&said);
            (listed["rules"][0]["matched"].as_u64().expect(&said) > 0).then_some(())
        });
        raftq
    }

    /// The state of a hunt that goes on with `runs` runs of this scenario.
    fn planned_hunt(&self, scenario: &Value, runs: u64) -> Value {
        let (_, said) = end(self.start("hunt etcd --attach URL --for 0s --out planned"));
        let text = fs::read(self.path("planned/hunt.json")).expect(&said);
        let mut state: Value = serde_json::from_slice(&text).expect("JSON");
        let plan = |seed: u64| {
            let mut plan = json!({ "scenario": scenario, "moves": [] });
            plan["scenario"]["seed"] = seed.into();
            plan
        };
        state["planned"] = (0..runs).map(plan).collect();
        state
    }

    /// Waits until the nodes are the only processes, and the same ones as at first.
    fn await_same_processes(&self, case: &str) {
        let netns = self.etcd.cluster.clients().path();
        let what = format!("the same processes after {case}");
        until(&what, || (inside_namespace(&netns) == self.processes).then_some(()));
    }

    fn clean(&self, case: &str) {
        self.await_same_processes(case);
        let (code, said) = end(self.start("clean"));
        assert_eq!(code, Some(0), "{case}\n{said}");
    }

    /// The processes, the firewall and the keys of each node are as they were at first.
    fn assert_unharmed(&self, case: &str) {
        self.await_same_processes(case);
        let netns = self.etcd.cluster.clients();
        let changes = self.firewall.changes(&Rules::of(netns).expect("the firewall"));
        assert!(changes.is_empty(), "{case}\n{changes:?}");
        for node in 0..3 {
            let (mut session, mut all) = (self.etcd.session(node), Vec::new());
            for prefix in ["m", "r"] {
                let list = Request::List { prefix: prefix.into() };
                let listing = || netns.inside(|| session.call(&list, CALL)).ok()?.ok();
                if let Response::Listing(pairs) = until(case, listing) {
                    all.extend(pairs);
                }
            }
            assert_eq!(all, KEYS.map(|key| (key.to_owned(), "precious".to_owned())), "{case}");
        }
    }
}
