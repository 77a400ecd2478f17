//! SIGHUP and Ctrl-Z, as in the table of `docs/results.md`.

use nix::sys::signal::Signal::{self, SIGCONT, SIGHUP, SIGINT, SIGTSTP};
use raftq_common::clock::wait_for;
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process};
use raftq_testkit::experiment::{RAFTQ, STEP, root};
use raftq_testkit::network::{LIMIT, await_line};
use std::fs;

const HEAD: &str = "cluster: { adapter: embedded }
load: { workload: register, clients: 1, rate: 20 }
settle: 200ms
";

/// Cuts a link, and prints whenever datagrams begin or cease to pass it.
const TEST: &str = r#"
import raftq, socket
ends = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(2)]
for i, end in enumerate(ends):
    end.bind((f"127.0.0.{2 + i}", 7000))
    end.settimeout(0.2)
def wait_until(wanted):
    while True:
        ends[0].sendto(b"x", ("127.0.0.3", 7000))
        try:
            passes = bool(ends[1].recv(1))
        except TimeoutError:
            passes = False
        if passes == wanted:
            return print("link passes" if passes else "link is cut", flush=True)
cluster = raftq.Raftq()
cluster.attach({"n1": "127.0.0.2:7000", "n2": "127.0.0.3:7000"})
with cluster.isolate("n1"):
    for wanted in False, True, False:
        wait_until(wanted)
"#;

struct Started {
    process: Process,
    directory: Scratch,
}

impl Started {
    /// Runs `wrapper raftq args` in a directory in which `input.yaml` has this text.
    fn new(wrapper: &str, args: &[&str], input: &str) -> Self {
        let directory = Scratch::new("rqsig").expect("a directory");
        fs::write(directory.path().join("input.yaml"), input).expect("a file");
        let (log, client) = (directory.path().join("log"), root().join("clients/python"));
        let env = [("PWD", directory.path()), ("PYTHONPATH", &client)];
        let launch = Launch {
            name: "raftq".into(),
            program: "/usr/bin/env".into(),
            args: ["--default-signal=HUP", wrapper, RAFTQ]
                .iter()
                .chain(args)
                .map(Into::into)
                .collect(),
            env: env.map(|(name, path)| (name.into(), path.display().to_string())).into(),
            netns: None,
            stdout: log.clone(),
            stderr: log,
            ended_by: Signal::SIGTERM,
        };
        Self { process: Process::spawn(launch).expect("it starts"), directory }
    }

    fn signal(&self, signal: Signal) {
        self.process.signal(signal).expect("it runs");
    }

    fn await_line(&mut self, words: &str) {
        await_line(&mut self.process, words, 0, LIMIT);
    }

    fn await_phase(&self, run: &str, phase: &str) {
        let path = self.directory.path().join(run).join("events.jsonl");
        let words = format!("\"phase\":\"{phase}\"");
        let has_begun = || fs::read_to_string(&path).ok().filter(|it| it.contains(&words));
        wait_for(phase, LIMIT, STEP, has_begun)
            .unwrap_or_else(|e| panic!("{e}: {}", self.process.stderr()));
    }

    fn end(mut self) -> String {
        self.process.wait(LIMIT).expect("it ends");
        self.process.stderr()
    }
}

#[test]
fn a_hunt_under_nohup_outlasts_sighup_and_refuses_ctrl_z() {
    let mut hunt = Started::new("nohup", &["hunt", "embedded", "-j1", "--out=out"], "");
    hunt.await_phase("out/running/1/run", "starting");
    hunt.signal(SIGHUP);
    hunt.await_phase("out/running/1/run", "faults");
    hunt.signal(SIGTSTP);
    hunt.await_line("cannot be suspended");
    hunt.signal(SIGINT);
    hunt.end();
}

#[test]
fn a_run_under_nohup_ignores_sighup_in_each_phase() {
    let scenario = format!("{HEAD}warm_up: 200ms\nrules: [{{ do: {{ delay: 1ms }}, for: 1s }}]");
    let mut run = Started::new("nohup", &["run", "input.yaml", "--out=out"], &scenario);
    run.await_phase("out", "starting");
    let hang_up = || {
        run.signal(SIGHUP);
        run.process.ended()
    };
    let status = wait_for("its end", LIMIT, STEP, hang_up).expect("it ends");
    let said = run.end();
    assert!(status.success() && !said.contains("loaded"), "{said}");
}

#[test]
fn sighup_ends_a_run_before_and_during_its_faults() {
    for (warm_up, phase) in [("5m", "starting"), ("200ms", "faults")] {
        let rules = "rules: [{ name: slow, do: { delay: 1ms }, for: 5m }]";
        let scenario = format!("{HEAD}warm_up: {warm_up}\n{rules}");
        let mut run = Started::new("env", &["run", "input.yaml", "--out=out"], &scenario);
        run.await_phase("out", phase);
        if phase == "starting" {
            run.signal(SIGTSTP);
            run.await_line("suspended only during its faults");
        }
        run.signal(SIGHUP);
        let said = run.end();
        assert!(said.contains("interrupted"), "{said}");
    }
}

#[test]
fn sighup_reloads_the_rules_of_an_attached_raftq_under_nohup() {
    let rules = "cluster: { optional: any, nodes: { a: 127.0.0.1:7001, b: 127.0.0.1:7002 } }
rules: [{ do: drop, optional: true }]";
    let _node = std::net::TcpListener::bind("127.0.0.1:7001").expect("the port is free");
    let mut raftq = Started::new("nohup", &["--rules", "input.yaml"], rules);
    raftq.await_line("attached to");
    raftq.signal(SIGHUP);
    raftq.await_line("loaded ");
    raftq.signal(SIGINT);
    raftq.end();
}

#[test]
fn ctrl_z_lifts_the_faults_of_exec_until_it_is_continued() {
    let mut exec = Started::new("env", &["exec", "--", "python3", "-Bc", TEST], "");
    exec.await_line("link is cut");
    exec.signal(SIGTSTP);
    exec.await_line("link passes");
    exec.signal(SIGCONT);
    let said = exec.end();
    assert_eq!(said.matches("link is cut").count(), 2, "{said}");
}
