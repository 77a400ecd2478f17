//! A laboratory for tests of the whole program: nodes in every shape that raftq attaches to, probes
//! on them, and raftq itself as a controlled child process.
//!
//! A raftq gets its rules as text, and is ended by [`Raftq::interrupt`] or ends by itself. Either
//! way, [`Ending`] is returned only when the firewalls are as before, its record is gone and none
//! of its processes is left. Everything happens in namespaces made here.

use crate::firewall::Rules;
use crate::probe::{Event, Probe, What};
use nix::sys::signal::Signal;
use raftq_common::clock::{now, wait_for};
use raftq_harness::netns::{BridgeOptions, Bridged, Namespace, Stack};
use raftq_harness::owner::Scratch;
use raftq_harness::process::{Launch, Process, running};
use serde_json::Value;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The program under test.
pub use crate::RAFTQ;

/// The time limit for anything that is immediate on an idle machine.
pub const LIMIT: Duration = Duration::from_secs(20);

/// The time between two checks of a condition.
pub const STEP: Duration = Duration::from_millis(5);

/// No rules at all.
pub const NOTHING: &str = "rules: []\n";

/// How nodes are connected, and where raftq runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One namespace per node; raftq runs on the host and gets their names.
    Namespaces,
    /// The same nodes; raftq runs in the namespace of the bridge and gets addresses.
    Bridge,
    /// One loopback, 127.0.0.1 and `::1`, with one port per node.
    Ports,
    /// One loopback, 127.0.0.i, one port. No IPv6, which has only one loopback address.
    Addresses,
}

impl Shape {
    /// All shapes.
    pub const ALL: [Self; 4] = [Self::Namespaces, Self::Bridge, Self::Ports, Self::Addresses];

    /// Whether the nodes share a network stack.
    pub fn is_shared(self) -> bool {
        matches!(self, Self::Ports | Self::Addresses)
    }
}

/// An address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    V4,
    V6,
}

/// Nodes for probes, counted from 0 and named from n1.
pub struct Net {
    pub shape: Shape,
    home: Home,
    nodes: usize,
}

enum Home {
    Bridged(Bridged),
    Stack(Stack),
}

impl Net {
    pub fn new(shape: Shape, nodes: usize) -> Self {
        let home = if shape.is_shared() {
            Home::Stack(Stack::new("rqlive").expect("a namespace"))
        } else {
            let net = Bridged::new("rqlive", nodes, BridgeOptions::default());
            Home::Bridged(net.expect("a bridge"))
        };
        Self { shape, home, nodes }
    }

    /// The same with strict reverse path filters, which packets that raftq injects have to pass.
    pub fn strict(shape: Shape, nodes: usize) -> Self {
        let net = Self::new(shape, nodes);
        let settings = ["-qw", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.lo.rp_filter=1"];
        (0..nodes).for_each(|i| drop(net.node(i).run("sysctl", &settings).expect("sysctl")));
        net
    }

    pub fn node(&self, i: usize) -> &Namespace {
        match &self.home {
            Home::Bridged(net) => &net.nodes()[i],
            Home::Stack(stack) => stack.namespace(),
        }
    }

    /// The namespace of a process that is not a node: the bridge's, or the only one.
    pub fn outside(&self) -> &Namespace {
        match &self.home {
            Home::Bridged(net) => net.hub(),
            Home::Stack(stack) => stack.namespace(),
        }
    }

    /// The namespace where raftq runs; `None` on the host.
    pub fn inside(&self) -> Option<&Namespace> {
        (self.shape != Shape::Namespaces).then(|| self.outside())
    }

    /// The peer address of a node.
    pub fn peer(&self, i: usize, family: Family) -> SocketAddr {
        let port = if self.shape == Shape::Ports { 7001 + i as u16 } else { 7000 };
        let ip = match (self.shape, family) {
            (Shape::Namespaces | Shape::Bridge, Family::V4) => Bridged::v4(i),
            (Shape::Namespaces | Shape::Bridge, Family::V6) => Bridged::v6(i),
            (Shape::Ports, Family::V4) => IpAddr::V4(Ipv4Addr::LOCALHOST),
            (Shape::Ports, Family::V6) => IpAddr::V6(Ipv6Addr::LOCALHOST),
            (Shape::Addresses, Family::V4) => IpAddr::V4(Ipv4Addr::new(127, 0, 0, i as u8 + 1)),
            (Shape::Addresses, Family::V6) => panic!("::1 is all there is of IPv6's loopback"),
        };
        SocketAddr::new(ip, port)
    }

    /// The families in which nodes have addresses.
    pub fn families(&self) -> &'static [Family] {
        if self.shape == Shape::Addresses { &[Family::V4] } else { &[Family::V4, Family::V6] }
    }

    /// The `cluster` section for a raftq that runs in [`Net::inside`]. Probes use only some links.
    pub fn cluster(&self) -> String {
        let mut yaml = String::from("cluster:\n  optional: any\n  nodes:\n");
        for i in 0..self.nodes {
            let peers: Vec<String> =
                self.families().iter().map(|f| format!("\"{}\"", self.peer(i, *f))).collect();
            let place = match self.inside() {
                Some(_) => String::new(),
                None => format!(", netns: {}", self.node(i).name()),
            };
            let _ = writeln!(yaml, "    n{}: {{ at: [{}]{place} }}", i + 1, peers.join(", "));
        }
        yaml
    }

    /// Starts a server on a node, at its peer address.
    pub fn serve(&self, i: usize, transport: &str, family: Family) -> Probe {
        let at = self.peer(i, family);
        Probe::listen(self.node(i), "serve", transport, at).expect("it listens")
    }

    /// Starts a probe on node `from` that sends requests or data to node `to`; `what` is the
    /// command's name.
    pub fn talk(
        &self,
        what: &str,
        wire: (&str, Family),
        ends: (usize, usize),
        args: &str,
    ) -> Probe {
        let (transport, family) = wire;
        let to = self.peer(ends.1, family).to_string();
        let known_as = self.peer(ends.0, family).to_string();
        let mut all = vec![what, transport, &to];
        if self.shape.is_shared() {
            all.extend(["--as", &known_as]);
        }
        all.extend(args.split_whitespace());
        Probe::start(self.node(ends.0), &all).expect("it starts")
    }

    /// Sends datagrams from node `from` to node `to`. Returns when all are sent. The sender keeps
    /// its socket until it is dropped, since on a shared stack the socket identifies it.
    pub fn send(&self, family: Family, (from, to): (usize, usize), args: &str) -> Probe {
        let args = format!("{args} --stay");
        let mut probe = self.talk("send", ("udp", family), (from, to), &args);
        let done = |events: &[Event]| events.iter().any(|event| event.what == What::Done);
        probe.wait_until("a sender that is done", LIMIT, done).expect("it sends");
        probe
    }

    /// All namespaces whose firewall could be changed, including the host's.
    fn spaces(&self) -> Vec<&Namespace> {
        match &self.home {
            Home::Bridged(net) => net.nodes().iter().chain([net.hub()]).collect(),
            Home::Stack(stack) => vec![stack.namespace()],
        }
    }
}

/// A raftq process controlled by a test.
pub struct Raftq<'n> {
    process: Process,
    directory: Scratch,
    before: Before<'n>,
}

/// The result of a raftq.
pub struct Ending {
    pub code: i32,
    /// The `--json` document; null if there was none.
    pub json: Value,
    pub stdout: String,
    pub stderr: String,
}

impl<'n> Raftq<'n> {
    /// Attaches with these rules. Fails the test if that fails.
    pub fn attach(net: &'n Net, rules: &str, args: &[&str]) -> Self {
        let mut raftq = Self::start(net, rules, args);
        raftq.await_line("attached to ");
        raftq
    }

    /// The same, without waiting until it is attached.
    pub fn start(net: &'n Net, rules: &str, args: &[&str]) -> Self {
        Self::start_with(&net.cluster(), net.spaces(), net.inside(), rules, args)
    }

    /// Starts it for any cluster, in a namespace or on the host; `watched` are the firewalls to
    /// check.
    pub fn start_with(
        cluster: &str,
        watched: Vec<&'n Namespace>,
        inside: Option<&Namespace>,
        rules: &str,
        args: &[&str],
    ) -> Self {
        let directory = Scratch::new("rqlive").expect("a directory");
        let before = Before::look(watched);
        let process = Process::spawn(launch(&directory, cluster, inside, rules, args));
        Self { process: process.expect("raftq can be started"), directory, before }
    }

    /// The rule file.
    pub fn rules(&self) -> PathBuf {
        self.directory.path().join("rules.yaml")
    }

    /// The file with the cluster section.
    pub fn cluster(&self) -> PathBuf {
        self.directory.path().join("cluster.yaml")
    }

    /// A path in the directory of this raftq.
    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    pub fn stderr(&self) -> String {
        self.process.stderr()
    }

    /// Waits for a line with these words on its standard error, and returns it.
    pub fn await_line(&mut self, words: &str) -> String {
        self.await_nth(words, 0)
    }

    /// Waits until a rule is active.
    pub fn await_active(&mut self, rule: &str) {
        self.await_line(&format!("rule \"{rule}\" active"));
    }

    /// Waits until a rule has ended.
    pub fn await_ended(&mut self, rule: &str) {
        self.await_line(&format!("rule \"{rule}\" ended"));
    }

    /// Loads other rules by SIGHUP, and waits until they are in force.
    pub fn reload(&mut self, rules: &str) {
        let words = "loaded ";
        let already = count_lines(&self.stderr(), words);
        self.offer(rules);
        self.await_nth(words, already);
    }

    /// Replaces the rules in one step, as editors do, and sends SIGHUP.
    pub fn offer(&mut self, rules: &str) {
        let new = self.file("rules.new");
        fs::write(&new, rules).and_then(|()| fs::rename(&new, self.rules())).expect("a file");
        self.process.signal(Signal::SIGHUP).expect("SIGHUP");
    }

    /// Sends SIGINT, then as [`Raftq::end`].
    pub fn interrupt(self) -> Ending {
        self.process.signal(Signal::SIGINT).expect("SIGINT");
        self.end()
    }

    /// Waits until it has ended, and until nothing of it is left.
    pub fn end(mut self) -> Ending {
        let status = self.process.wait(LIMIT).expect("raftq ends");
        let (stdout, stderr) = (self.process.stdout(), self.process.stderr());
        self.before.must_be_back(&stderr);
        let records = records(self.directory.path());
        assert!(records.is_empty(), "records stay: {records:?}\n{stderr}");
        let code = status.code().unwrap_or_else(|| panic!("raftq ended with {status}\n{stderr}"));
        let json = serde_json::from_str(&stdout).unwrap_or(Value::Null);
        Ending { code, json, stdout, stderr }
    }

    /// Kills it, and waits until its guardian has removed all that it had installed.
    pub fn kill(mut self) {
        self.process.signal(Signal::SIGKILL).expect("it runs");
        self.process.wait(LIMIT).expect("it ends");
        self.before.must_be_back(&self.process.stderr());
    }

    /// Waits for the `n`-th line with these words, counted from 0, and returns it.
    pub fn await_nth(&mut self, words: &str, n: usize) -> String {
        await_line(&mut self.process, words, n, LIMIT)
    }
}

/// Waits for the `n`-th line with these words on the standard error of a process, counted from 0.
pub fn await_line(process: &mut Process, words: &str, n: usize, limit: Duration) -> String {
    let line = wait_for(words, limit, STEP, || {
        // Check this before reading: the output of an ended process is complete.
        let ended = process.ended();
        let text = process.stderr();
        let whole = &text[..text.rfind('\n').map_or(0, |at| at + 1)];
        let line = whole.lines().filter(|line| line.contains(words)).nth(n).map(str::to_owned);
        line.map(Ok).or_else(|| ended.map(Err))
    });
    match line {
        Ok(Ok(line)) => line,
        Ok(Err(status)) => {
            panic!("raftq ended ({status}) without {words:?}:\n{}", process.stderr())
        }
        Err(e) => panic!("{e}:\n{}", process.stderr()),
    }
}

impl Ending {
    /// The results of a rule.
    pub fn rule(&self, name: &str) -> &Value {
        let rules = self.json["rules"].as_array().map_or(&[][..], Vec::as_slice);
        let found = rules.iter().find(|rule| rule["name"] == name);
        found.unwrap_or_else(|| panic!("no rule {name:?} in the result:\n{self}"))
    }

    /// A counter of a link; 0 if no packet passed it.
    pub fn link(&self, from: &str, to: &str, what: &str) -> u64 {
        let links = self.json["links"].as_array().map_or(&[][..], Vec::as_slice);
        let found = links.iter().find(|link| link["from"] == from && link["to"] == to);
        found.map_or(0, |link| self.number(link, what))
    }

    /// A counter of a rule.
    pub fn of_rule(&self, name: &str, what: &str) -> u64 {
        self.number(self.rule(name), what)
    }

    /// A sum over the cluster.
    pub fn total(&self, what: &str) -> u64 {
        self.number(&self.json["totals"], what)
    }

    /// Fails the test unless the exit code is this, and no packet was lost, leaked or left
    /// unattributed.
    pub fn must_be_clean(&self, code: i32) {
        assert_eq!(self.code, code, "{self}");
        for what in ["lost", "overflow", "unattributed", "refused", "unreadable"] {
            assert_eq!(self.total(what), 0, "{what}\n{self}");
        }
    }

    fn number(&self, of: &Value, what: &str) -> u64 {
        of[what].as_u64().unwrap_or_else(|| panic!("no {what} in {of}\n{self}"))
    }
}

impl std::fmt::Display for Ending {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "exit code {}\n{}\n{}", self.code, self.stderr, self.stdout)
    }
}

/// The state before raftq started, which it has to restore.
pub struct Before<'n> {
    firewalls: Vec<(&'n Namespace, Rules)>,
    processes: Vec<u32>,
}

impl<'n> Before<'n> {
    pub fn look(spaces: Vec<&'n Namespace>) -> Self {
        let read = |space: &'n Namespace| (space, Rules::of(space).expect("its rules"));
        let firewalls = spaces.into_iter().map(read).collect();
        Self { firewalls, processes: running(Path::new(RAFTQ)) }
    }

    /// Fails the test if there is a new process, or if a firewall has changed. The message includes
    /// `log`.
    pub fn must_be_back(&self, log: &str) {
        let gone = wait_for("raftq's last process to end", LIMIT, STEP, || {
            let mut all = running(Path::new(RAFTQ)).into_iter();
            all.all(|pid| self.processes.contains(&pid)).then_some(())
        });
        gone.unwrap_or_else(|e| panic!("{e}\n{log}"));
        for (space, before) in &self.firewalls {
            let changes = before.changes(&Rules::of(space).expect("its rules"));
            let name = space.name();
            assert!(changes.is_empty(), "the firewall of {name} changed: {changes:#?}\n{log}");
        }
    }
}

fn launch(
    directory: &Scratch,
    cluster: &str,
    inside: Option<&Namespace>,
    rules: &str,
    args: &[&str],
) -> Launch {
    let file = |name: &str| directory.path().join(name);
    fs::write(file("rules.yaml"), rules).expect("a file");
    fs::write(file("cluster.yaml"), cluster).expect("a file");
    // A test that shares its records with another raftq passes that one's directory.
    let own = format!("RAFTQ_RUN_DIR={}", file("run").display());
    let mut all: Vec<OsString> = vec![own.into()];
    let (settings, options): (Vec<&str>, Vec<&str>) =
        args.iter().partition(|arg| arg.starts_with("RAFTQ_"));
    all.extend(settings.into_iter().map(Into::into));
    all.extend([RAFTQ.into(), "--rules".into(), file("rules.yaml").into()]);
    all.extend(["--cluster".into(), file("cluster.yaml").into()]);
    // Tests find the guardian by what raftq prints.
    all.push("--verbose".into());
    all.extend(options.into_iter().map(Into::into));
    Launch {
        name: "raftq".into(),
        // `env` executes raftq, which keeps the same pid.
        program: "/usr/bin/env".into(),
        args: all,
        netns: inside.map(Namespace::path),
        stdout: file("raftq.out"),
        stderr: file("raftq.err"),
        env: Vec::new(),
        ended_by: Signal::SIGTERM,
    }
}

/// The records in the run directory of a raftq, and its control sockets.
fn records(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory.join("run")).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|e| e == "json" || e == "sock")).collect()
}

fn count_lines(text: &str, words: &str) -> usize {
    text.lines().filter(|line| line.contains(words)).count()
}

/// The current time, on the clock of the probes' events.
pub fn now_us() -> u64 {
    now().as_micros() as u64
}

/// The numbers of the events of one kind after `from_us` and before `to_us`.
pub fn between(events: &[Event], what: What, from_us: u64, to_us: u64) -> Vec<u32> {
    let inside = |e: &&Event| e.what == what && e.at_us > from_us && e.at_us < to_us;
    events.iter().filter(inside).filter_map(|event| event.n).collect()
}

/// Waits until a probe has reported `count` events of one kind after `from_us`.
pub fn await_more(probe: &mut Probe, what: What, count: usize, from_us: u64) -> Vec<Event> {
    let enough = |events: &[Event]| between(events, what, from_us, u64::MAX).len() >= count;
    let what = format!("{count} times {what:?}");
    probe.wait_until(&what, LIMIT, enough).unwrap_or_else(|e| panic!("{e}"))
}
