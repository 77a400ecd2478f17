//! The etcd clusters of `examples/`, with TLS between the peers, in a real Docker Engine and a real
//! Kubernetes. nextest starts each test in a lab of its own (`tests/labs/lab.sh`).
//!
//! This file has what must be true in both. Each fault is shown by a client, or by the kernel.

mod docker;
mod kubernetes;
mod systems;

use raftq_common::clock::{self, wait_for};
use raftq_harness::owner::Scratch;
use raftq_testkit::containers::{Attached, LIMIT, RAFTQ, succeed};
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const STEP: Duration = Duration::from_millis(100);

/// A put of the key `mine`, and a request for all keys.
const PUT: (&str, &str) = ("kv/put", r#"{"key": "bWluZQ==", "value": "MQ=="}"#);
const KEYS: (&str, &str) = ("kv/range", r#"{"key": "AA==", "range_end": "AA=="}"#);
const STATUS: (&str, &str) = ("maintenance/status", "{}");

/// Runs a command line in the project's root, and returns its output.
fn sh(line: &str) -> String {
    assert!(std::env::var_os("LAB").is_some(), "this test needs a lab: run `make test-systems`");
    succeed(Command::new("sh").args(["-ec", line]).current_dir(ROOT)).trim().to_owned()
}

fn until(what: &str, is_so: impl Fn() -> bool) {
    wait_for(what, LIMIT, STEP, || is_so().then_some(())).unwrap_or_else(|e| panic!("{e}"));
}

/// A running cluster.
struct Lab {
    nodes: [&'static str; 3],
    /// The cluster in a rule file, and on a command line.
    cluster: &'static str,
    options: &'static str,
    /// How raftq reaches the hosts.
    fleet: &'static str,
    /// The words before a command that has to reach the nodes.
    inside: &'static str,
    /// Commands for the node `NODE`.
    address: &'static str,
    log: &'static str,
    recreate: &'static str,
    /// What raftq says when a node has a new address.
    returned: &'static str,
    directory: Scratch,
}

impl Lab {
    fn ask(command: &str, node: &str) -> String {
        sh(&command.replace("NODE", node))
    }

    fn address(&self, node: &str) -> String {
        Self::ask(self.address, node)
    }

    /// `None` unless etcd responds with success within 3 s.
    fn call(&self, address: &str, (path, body): (&str, &str)) -> Option<Value> {
        let url = format!("http://{address}:2379/v3/{path}");
        let line = format!("{} curl -sf -m 3 {url} -d '{body}' || true", self.inside);
        serde_json::from_str(&sh(&line)).ok()
    }

    fn takes_write(&self, node: &str) -> bool {
        self.call(&self.address(node), PUT).is_some()
    }

    fn await_health(&self) {
        for node in self.nodes {
            until(&format!("a write at {node}"), || self.takes_write(node));
        }
    }

    /// The folder of its process in `/proc`.
    fn process(node: &str) -> Option<PathBuf> {
        let names = [format!("ETCD_NAME={node}"), format!("POD={node}")];
        let is_it = |folder: &PathBuf| {
            let env = fs::read_to_string(folder.join("environ")).unwrap_or_default();
            env.split('\0').any(|pair| names.iter().any(|name| name == pair))
        };
        fs::read_dir("/proc").expect("/proc").flatten().map(|entry| entry.path()).find(is_it)
    }

    fn is_paused(node: &str) -> bool {
        let status = Self::process(node).and_then(|it| fs::read_to_string(it.join("status")).ok());
        status.is_some_and(|status| status.contains("State:\tT"))
    }

    fn file(&self, name: &str, text: &str) -> String {
        let path = self.directory.path().join(name);
        fs::write(&path, text).expect("a file");
        path.display().to_string()
    }

    fn start(&self, words: &str) -> Attached {
        let mut raftq = Command::new(RAFTQ);
        raftq.args(words.split_whitespace()).args(self.fleet.split_whitespace());
        Attached::start(&raftq, self.directory.path())
    }

    fn attach(&self, rules: &str) -> Attached {
        let file = self.file("rules.yaml", &format!("cluster: {}\nrules: [{rules}]", self.cluster));
        let mut raftq = self.start(&format!("--rules {file} --allow-process-faults"));
        raftq.await_line("attached to 3 nodes");
        raftq
    }

    /// Only the test's own key is there, every node works, and none has a rule of raftq.
    fn assert_clean(&self) {
        self.await_health();
        let all = self.call(&self.address(self.nodes[0]), KEYS).expect("the keys");
        assert_eq!((&all["count"], &all["kvs"][0]["key"]), (&"1".into(), &"bWluZQ==".into()));
        for node in self.nodes {
            let process = Self::process(node).expect("it runs");
            let rules = sh(&format!("nsenter --net={}/ns/net iptables-save", process.display()));
            assert!(!rules.to_lowercase().contains("raftq"), "{node}:\n{rules}");
            assert!(!Self::is_paused(node), "{node}");
        }
    }

    fn cut_delay_pause_and_kill(&self) {
        let [first, second, third] = self.nodes;
        let mut raftq = self.attach(&format!(
            "{{ name: cut, between: [{first}, rest], do: drop, at: switch }},
             {{ name: slow, between: [{second}, rest], do: {{ delay: 200ms }}, at: switch }},
             {{ name: still, node: {third}, do: pause, at: switch }}"
        ));
        switch("on cut");
        until("a write of the majority", || self.takes_write(second));
        assert!(!self.takes_write(first));
        switch("off cut");
        self.await_health();
        switch("on slow");
        let address = self.address(second);
        until("a write with delays", || {
            let start = clock::now_ns();
            let is_done = self.call(&address, PUT).is_some();
            assert!(!is_done || Duration::from(clock::now_ns() - start).as_millis() >= 400);
            is_done
        });
        switch("off slow");
        switch("on still");
        raftq.await_line("pause done");
        assert!(Self::is_paused(third) && self.call(&self.address(third), STATUS).is_none());
        let (code, result, said) = raftq.interrupt();
        assert_eq!(code, 0, "{said}\n{result:#}");
        self.assert_clean();

        // It ends by itself, with the node back.
        let before = Self::process(second);
        let raftq = self.attach(&format!("{{ node: {second}, do: kill, for: 2s }}"));
        let (code, result, said) = raftq.end();
        assert_eq!(code, 0, "{said}\n{result:#}");
        assert!(Self::process(second).is_some_and(|now| Some(now) != before), "{said}");
        self.assert_clean();
    }

    fn recreate_during_cut(&self) {
        let tries = std::env::var("RAFTQ_TRIES").map_or(2, |n| n.parse().expect("a number"));
        let node = self.nodes[1];
        let mut raftq = self.attach(&format!("{{ name: cut, between: [{node}, rest], do: drop }}"));
        raftq.await_line("\"cut\" active");
        let mut address = self.address(node);
        for n in 0..tries {
            Self::ask(self.recreate, node);
            until("etcd to start", || Self::ask(self.log, node).contains("serving peer traffic"));
            let before = std::mem::replace(&mut address, self.address(node));
            assert_ne!(address, before);
            assert!(self.call(&address, PUT).is_none(), "try {n}");
            assert!(raftq.await_nth_line(n, self.returned).ends_with(&address));
            let log = Self::ask(self.log, node);
            assert!(!log.contains("peer became active"), "try {n}:\n{log}");
        }
        until("a write of the majority", || self.takes_write(self.nodes[0]));
        switch("off cut");
        self.await_health();
        assert!(Self::ask(self.log, node).contains("peer became active"));
        let (code, result, said) = raftq.interrupt();
        assert_eq!(code, 0, "{said}\n{result:#}");
    }

    /// `swap` gives the first and the last node each other's addresses.
    fn cut_after_swap(&self, swap: impl Fn(&Self)) {
        let [first, _, last] = self.nodes;
        let rule = format!("{{ name: cut, between: [{first}, rest], do: drop, at: switch }}");
        let raftq = self.attach(&rule);
        let before = [first, last].map(|node| self.address(node));
        swap(self);
        assert_eq!([last, first].map(|node| self.address(node)), before);
        self.await_health();
        switch("on cut");
        until("a write of the majority", || self.takes_write(last));
        assert!(!self.takes_write(first));
        let (code, result, said) = raftq.interrupt();
        assert_eq!(code, 0, "{said}\n{result:#}");
    }

    fn run(&self, scenario: &str, more: &str) -> Attached {
        let out = self.directory.path().join(format!("run-{}", clock::now_ns().0));
        let words = format!("run {scenario} -v --out {} --allow-process-faults", out.display());
        self.start(&format!("{words} {} {more}", self.options))
    }

    fn judge(&self) {
        let example = format!("{ROOT}/examples/compose/scenario.yaml");
        let (code, result, said) = self.run(&example, "").end();
        assert_eq!(code, 0, "{said}\n{result:#}");
        assert!(said.contains("Only keys under `raftq-test/`") && said.contains("kill done"));
        self.assert_clean();
        let rules = fs::read_to_string(example).expect("the example");
        let impossible = "  - { node: leader, do: power_failure, at: 15s, for: 1s }\n";
        let scenario = self.file("stale.yaml", &(rules + impossible));
        let stale = "--adapter etcd:serializable-as-linearizable";
        let (code, result, said) = self.run(&scenario, stale).end();
        assert_eq!(code, 1, "{said}\n{result:#}");
        let is_it = |it: &Value| it["check"] == "linearizable" && it["verdict"] == "violated";
        assert!(result["findings"].as_array().expect("a list").iter().any(is_it), "{result:#}");
        assert!(said.contains("`power_failure` needs a disk that raftq has made"), "{said}");
        self.assert_logs();
        self.assert_clean();
    }

    /// The report of the last run has the last election in the log of its winner, at its time.
    fn assert_logs(&self) {
        let run = sh(&format!("ls -d {}/run-* | tail -n 1", self.directory.path().display()));
        let story = raftq_report::read_story(run.as_ref()).expect("a run");
        let (logs, leads) = (&story.logs, story.moments.iter().rfind(|it| it.kind == "leader"));
        let leads = leads.expect("a node has reported that it leads");
        let is_it = |i: usize| {
            let is_near = (leads.at - 10_000_000..leads.at + 1_000_000).contains(&logs.at[i]);
            let is_own = i64::try_from(logs.node[i]) == Ok(leads.node);
            is_own && is_near && logs.text[i].contains("became leader")
        };
        assert!((0..logs.at.len()).any(is_it), "{leads:?} is not in {logs:#?}");
        assert!(story.run.repeat[0].contains("--allow-process-faults"), "{:?}", story.run.repeat);
    }

    /// The exit code is 0 only if a fault has acted, and most runs have held.
    fn hunt(&self) {
        let (Self { options, fleet, .. }, out) = (self, self.directory.path().display());
        let said =
            sh(&format!("{RAFTQ} hunt etcd {options} {fleet} -v --for 20s --out {out}/hunt 2>&1"));
        assert!(said.contains("raftq-test/") && said.contains("kill"), "{said}");
        self.assert_clean();
    }
}

fn switch(words: &str) {
    succeed(Command::new(RAFTQ).arg("rules").args(words.split(' ')).stdin(Stdio::null()));
}

/// A scenario that is under way for good: a node is cut off, and another one paused.
fn endless([first, second, _]: [&str; 3]) -> String {
    format!(
        "cluster: {{ adapter: etcd }}\nload: [{{ workload: register, rate: 20 }}]\nrules:\n\
         - {{ name: cut, between: [{first}, rest], do: drop }}\n\
         - {{ node: {second}, do: pause, for: 10m }}\n"
    )
}
