//! Faults of hosts. An ordinary Python program takes the place of the node, and measures what each
//! fault does to it. `runs.rs` has whole experiments.

mod cgroups;
mod clocks;
mod disks;
mod effects;
mod holds;
mod killed;
mod limits;
mod page_cache;
mod power;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use raftq_common::clock::wait_for;
use raftq_common::host_fault::{DiskPlan, FileSystem};
use raftq_common::process::Stat;
use raftq_core::rules::host_faults::{Activation, Observed, Request, Response};
use raftq_harness::owner::Scratch;
use raftq_testkit::network::{LIMIT, RAFTQ, STEP};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

/// A process that answers each line with a line of JSON.
struct Dialogue(Child, BufReader<ChildStdout>);

impl Dialogue {
    fn start(command: &mut Command) -> Self {
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let answers = BufReader::new(child.stdout.take().expect("a pipe"));
        Self(child, answers)
    }

    fn send(&mut self, line: &str) {
        writeln!(self.0.stdin.as_ref().expect("a pipe"), "{line}").expect("it reads");
    }

    /// Null if it has ended.
    fn receive(&mut self) -> Value {
        let mut line = String::new();
        self.1.read_line(&mut line).expect("text");
        serde_json::from_str(&line).unwrap_or_default()
    }

    fn ask(&mut self, line: &str) -> Value {
        self.send(line);
        self.receive()
    }

    fn number(&mut self, line: &str) -> f64 {
        let answer = self.ask(line);
        answer.as_f64().unwrap_or_else(|| panic!("{line}: {answer}"))
    }
}

/// A helper, with the program as its node.
struct Host {
    helper: Dialogue,
    node: Dialogue,
    directory: Scratch,
    records: Scratch,
    seed: u64,
    has_layer: bool,
}

impl Host {
    fn new(disk: Option<DiskPlan>) -> Self {
        let directory = Scratch::new("rqunit").expect("a directory");
        let records = Scratch::new("rqunit").expect("a directory");
        let mut serve = Command::new(RAFTQ);
        serve.args(["host", "serve", "/proc/self/ns/net"]);
        let mut helper = Dialogue::start(serve.env("RAFTQ_RUN_DIR", records.path()));
        if let Some(plan) = disk {
            request(&mut helper, &Request::Format(directory.path().into(), plan)).expect("a disk");
        }
        let (node, has_layer) = (start(&mut helper, &directory), disk.is_some_and(|it| it.layer));
        Self { node, helper, directory, records, seed: 1, has_layer }
    }

    fn with_layer() -> Self {
        Self::new(Some(DiskPlan { kind: FileSystem::Ext4, layer: true, sync_after_start: false }))
    }

    /// Begins the fault that a rule with this `do` has.
    fn try_begin(&mut self, action: &str) -> Response {
        request(&mut self.helper, &begin("it", action, self.seed))
    }

    fn begin(&mut self, action: &str) -> String {
        self.begin_as("it", action)
    }

    fn begin_as(&mut self, rule: &str, action: &str) -> String {
        let Request::Inject(fault) = begin(rule, action, self.seed) else { unreachable!() };
        // Without the layer a power failure acts only in part, which the rule has to allow.
        let optional = !self.has_layer && action.contains("power_failure");
        let inject = Request::Inject(Activation { optional, ..fault });
        request(&mut self.helper, &inject).expect(action).unwrap_or_default()
    }

    fn try_end(&mut self) -> Response {
        request(&mut self.helper, &Request::End("it".into()))
    }

    fn end(&mut self) -> String {
        self.try_end().expect("it is undone").unwrap_or_default()
    }

    /// Kills the node, begins a fault if one is given, and starts the node again.
    fn restart(&mut self, action: Option<&str>) {
        self.node.0.kill().expect("a child");
        request(&mut self.helper, &Request::Release).expect("it is released");
        self.node.0.wait().expect("it ends");
        if let Some(action) = action {
            self.begin(action);
        }
        self.node = start(&mut self.helper, &self.directory);
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = (self.node.0.kill(), self.helper.0.wait(), self.node.0.wait());
    }
}

/// The request for the fault of a rule with this `do`.
fn begin(rule: &str, action: &str, seed: u64) -> Request {
    let text =
        format!("cluster: {{ nodes: {{ a: 10.0.0.1:1 }} }}\nrules: [{{ node: a, do: {action} }}]");
    let compiled = raftq_core::rules::compile("rules", &text, &[]);
    let mut table = compiled.unwrap_or_else(|report| panic!("{}", report.render(false))).table;
    let fault = table.faults.remove(0).host.expect("a fault of a host");
    Request::Inject(Activation { rule: rule.into(), fault, seed, optional: false })
}

/// A fault that has missed its node is an error here.
fn request(helper: &mut Dialogue, request: &Request) -> Response {
    match observe(helper, request)? {
        Observed::Missed(why) => Err(why),
        other => Ok(other.remark()),
    }
}

fn observe(helper: &mut Dialogue, request: &Request) -> Response<Observed> {
    serde_json::from_value(helper.ask(&json!(request).to_string())).expect("a response")
}

/// Starts the program as raftq starts a node.
fn start(helper: &mut Dialogue, directory: &Scratch) -> Dialogue {
    // Refused without a disk.
    let _ = request(helper, &Request::Write(Vec::new()));
    let mounts = format!("--namespace=/proc/{}/ns/mnt", helper.0.id());
    let words =
        ["host", "enter", "--stop", &mounts, "--", "python3", "-c", include_str!("node.py")];
    let mut node = Dialogue::start(Command::new(RAFTQ).args(words).current_dir(directory.path()));
    let pid = node.0.id();
    wait_for("its stop", LIMIT, STEP, || Stat::of(pid).filter(|it| it.is_stopped()))
        .expect("it stops");
    request(helper, &Request::Adopt(vec![pid])).expect("it is adopted");
    kill(Pid::from_raw(pid.cast_signed()), Signal::SIGCONT).expect("it goes on");
    assert_eq!(node.ask("1"), 1);
    node
}
