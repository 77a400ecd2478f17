//! The table of failovers, and the downtime of the user's application.

use super::{Launch, Process, Signal, User, end, harmless, light, until};
use serde_json::{Value, json};
use std::fs;
use std::net::TcpStream;

const PROXY: &str = "127.0.0.1:8000";

impl User {
    /// A proxy that calls the present leader until that fails its checks. It logs the start, the
    /// length and the status of each request.
    fn proxy(&self) -> Process {
        let leader = self.etcd.leader();
        let server = |i: usize| {
            let backup = if i == leader { "" } else { "backup" };
            format!("  server n{i} {} {backup}\n", self.etcd.url(i).replace("http://", ""))
        };
        let head = format!(
            "global\n  maxconn 50\nlisten etcd\n  bind {PROXY}\n  mode http\n  timeout connect 9s
  timeout client 9s\n  timeout server 9s\n  log stdout format raw local0
  log-format '%Ts.%ms %Ta %ST'\n  option httpchk GET /health
  default-server check inter 1s fall 2 rise 1\n"
        );
        self.write("haproxy.cfg", &(head + &[0, 1, 2].map(server).concat()));
        let clients = self.etcd.cluster.clients();
        let proxy = Process::spawn(Launch {
            name: "haproxy".into(),
            program: "haproxy".into(),
            args: vec!["-f".into(), self.path("haproxy.cfg").into()],
            env: Vec::new(),
            netns: Some(clients.path()),
            stdout: self.path("requests"),
            stderr: self.path("haproxy.log"),
            ended_by: Signal::SIGKILL,
        });
        until("the proxy", || clients.inside(|| TcpStream::connect(PROXY)).ok()?.ok());
        proxy.expect("haproxy is installed")
    }

    fn failovers(&self, said: &str) -> Value {
        let text = fs::read(self.path("out/summary.json")).expect(said);
        serde_json::from_slice::<Value>(&text).expect("JSON")["network"]["failovers"].take()
    }
}

fn took(time: &Value) -> f64 {
    assert_eq!(time["is"], "took", "{time}");
    time["seconds"].as_f64().expect("a number")
}

/// The longest time from a request to the next success, by the log of the proxy.
fn downtime_in(log: &str) -> f64 {
    let (mut since, mut longest) = (None, 0.0_f64);
    for line in log.lines() {
        let numbers: Result<Vec<f64>, _> = line.split(' ').map(str::parse).collect();
        let Ok(&[start, ms, status]) = numbers.as_deref() else { continue };
        let first = *since.get_or_insert(start);
        if (200.0..300.0).contains(&status) {
            (since, longest) = (None, longest.max(start + ms / 1e3 - first));
        }
    }
    longest
}

#[test]
fn the_downtime_behind_a_proxy_is_that_of_its_log_and_violates_a_limit() {
    let user = User::new(&[]);
    let (proxy, leader) = (user.proxy(), format!("n{}", user.etcd.leader() + 1));
    // Unlike `raftq cut`, this goes on after the limit.
    user.write("r.yaml", &"rules: [{ name: cut, between: [leader, rest], do: drop, for: 12s }]");
    let (code, said) = end(user.start(&format!(
        "--rules r.yaml --adapter etcd --attach URL --out out --max-downtime 300ms \
         --probe http://me:secret@{PROXY}/health"
    )));
    assert!(code == Some(1) && said.contains("downtime violated: "), "{said}");
    assert!(said.contains(&format!("cut: leader {leader}")) && !said.contains("secret"), "{said}");
    let all = user.failovers(&said);
    let (row, logged) = (&all["faults"][0], downtime_in(&proxy.stdout()));
    let reported = all["application"]["downtime_s"].as_f64().expect(&said);
    // The proxy sees each request later than raftq sends it, and its response earlier.
    assert!(logged > 0.3 && (-0.1..2.0).contains(&(reported - logged)), "{logged}\n{said}");
    assert!(took(&row["noticed"]) <= took(&row["elected"]), "{said}");
    assert!(took(&row["answered"]) > 0.3 && took(&row["all_back"]) > 0.0, "{said}");
    assert!(row["new_leader"].as_str().is_some_and(|new| new != leader), "{row}");
    assert_eq!(row["first_write"], json!({ "is": "not_measured" }));
    let junit = fs::read_to_string(user.path("out/junit.xml")).expect("a suite");
    let case = junit.split("<testcase name=\"downtime\"").nth(1).expect(&junit);
    assert!(case.split("</testcase>").next().is_some_and(|it| it.contains("<failure")), "{junit}");
}

#[test]
fn an_application_that_never_fails_over_passes_no_limit() {
    let user = User::new(&[]);
    let cut = "cut n1 --adapter etcd --attach URL --probe URL/health";
    let (code, said) = end(user.start(&format!("{cut} --max-downtime 11s --out out")));
    assert!(code == Some(1) && said.contains("for the application to answer"), "{said}");
    assert!(said.contains("did not recover during the fault"), "{said}");
    let row = &user.failovers(&said)["faults"][0];
    assert!((10.1..60.0).contains(&took(&row["lasted"])), "{said}");
    assert_eq!(row["downtime"]["is"], "more_than", "{said}");
    let page = fs::read_to_string(user.path("out/report.html")).expect("a report");
    assert!(page.contains("Application down for &gt;"), "{said}");
}

#[test]
fn a_limit_that_has_passed_ends_a_cut() {
    let user = User::new(&[]);
    let (code, said) = end(user.start(
        "cut n1 --for 1h --adapter etcd --attach URL --probe URL/health --max-downtime 1s \
         --out out",
    ));
    assert!(code == Some(1) && said.contains("down for more than its limit of 1 s"), "{said}");
    let all = user.failovers(&said);
    assert!(
        all["application"]["is_down"] == false && took(&all["faults"][0]["all_back"]) > 0.0,
        "{all}"
    );
}

#[test]
fn an_interrupted_cut_does_not_keep_the_limit() {
    let user = User::new(&[]);
    let raftq = user.start_until_matched(
        "cut n1 --for 1h --adapter etcd --attach URL --probe true --max-downtime 1m",
    );
    raftq.signal(Signal::SIGINT).expect("it runs");
    let (code, said) = end(raftq);
    assert!(code == Some(2) && said.contains("but raftq was interrupted"), "{said}");
}

#[test]
fn a_cut_lasts_until_the_nodes_report_a_new_leader_or_says_that_none_came() {
    let user = User::new(&["--election-timeout=11000"]);
    let adapter = include_str!("../../../adapters/etcd/adapter.yaml");
    user.write("asked.yaml", &adapter.replace("\nprotocol: etcd", ""));
    let cut = "cut --adapter ./asked.yaml --attach URL --failover-within 1m";
    let (code, said) = end(user.start(&format!("{cut} --for 300ms")));
    assert!(code == Some(0) && said.contains("warning: no failover: "), "{said}");

    let mut raftq = user.start(&format!("{cut} --out out"));
    let status = raftq.wait(std::time::Duration::from_secs(150)).expect("its waits have limits");
    let said = raftq.stdout();
    assert!(status.success() && !said.contains("on the wire"), "{said}");
    let row = &user.failovers(&said)["faults"][0];
    assert!((10.0..=took(&row["lasted"])).contains(&took(&row["elected"])), "{said}");
    assert!(took(&row["lasted"]) < 60.0 && took(&row["all_back"]) > 0.0, "{said}");
}

#[test]
fn a_command_of_a_file_needs_the_permission_and_runs_as_the_caller() {
    let mut user = User::new(&[]);
    let mut scenario = harmless(&light(), "300ms");
    scenario["rules"][0]["every"] = "600ms".into();
    scenario["rules"][0]["times"] = 2.into();
    scenario["probe"] = json!({ "command": "test $(id -u) = 1234", "max_downtime": "1m" });
    user.write("s.yaml", &scenario);
    user.write("r.yaml", &json!({ "rules": scenario["rules"], "probe": scenario["probe"] }));
    let (run, attach) = ("run s.yaml --attach URL", "--rules r.yaml --adapter etcd --attach URL");
    for words in [run, attach] {
        let (code, said) = end(user.start(words));
        assert!(code == Some(4) && said.contains("pass --allow-process-faults"), "{said}");
        let (code, said) = end(user.start(&format!("{words} --allow-process-faults")));
        assert!(code == Some(5) && said.contains("`test` fails before any fault"), "{said}");
        assert!(!said.contains("active"), "{said}");
    }
    user.env.push(("SUDO_UID".into(), "1234".into()));
    scenario["probe"]["timeout"] = "1m".into();
    user.write("s.yaml", &scenario);
    let (_, said) = end(user.start(&format!("{run} --allow-process-faults --out out")));
    let all = user.failovers(&said);
    let app = &all["application"];
    // On a busy host the shell may be slow just when a fault or the run ends.
    let was_slow = app["is_down"] == true || app["unrecovered"][0].is_number();
    let check = if was_slow { "undecided downtime" } else { "holds     downtime" };
    assert!(said.contains(check) && said.contains("slow (2x): median"), "{said}");
    assert!(took(&all["faults"][0]["first_write"]) > 0.0, "{said}");
    assert!(app["failed"] == 0 && app["requests"] != 0, "{said}");
    let story = raftq_report::read_story(&user.path("out")).expect("a run");
    let mut states = story.nodes.iter().flat_map(|node| &node.states);
    assert!(states.all(|it| it.state != "starting"), "the nodes were running already");
    // A recorded limit needs its probe.
    fs::write(user.path("out/scenario.yaml"), harmless(&light(), "300ms").to_string()).expect("it");
    let (code, replayed) = end(user.start("replay out --attach URL"));
    assert!(code == Some(4) && replayed.contains("add --probe"), "{replayed}");
    user.assert_unharmed(&said);
}
