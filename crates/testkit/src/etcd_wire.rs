//! A laboratory for the messages that raftq reads: a real etcd cluster behind a bridge, and an
//! attached raftq that records every packet and every message. Both files are read together
//! afterwards.

use crate::etcd::{Etcd, name};
use crate::network::{Ending, Raftq};
use raftq_common::clock::wait_for;
use raftq_harness::cluster::Topology;
use raftq_harness::owner::Scratch;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The longest wait for anything, including elections on a busy machine.
pub const LIMIT: Duration = Duration::from_secs(60);

/// The time between two checks of a condition.
pub const STEP: Duration = Duration::from_millis(20);

/// The time limit of a call that should not fail.
pub const CALL: Duration = Duration::from_secs(15);

/// Starts etcd in three namespaces, and waits until it has a leader and is idle: the entries that
/// nodes write when they start, their names and the cluster's version, are committed.
pub fn etcd() -> (Etcd, usize) {
    let etcd = Etcd::start(Topology::Namespaces);
    let words = ["set initial cluster version", "published local member to cluster"];
    let rests = wait_for("etcd to come to rest", LIMIT, STEP, || {
        let logs: Vec<String> = (0..3).map(|i| etcd.log(i)).collect();
        words.iter().all(|words| logs.iter().all(|log| log.contains(words))).then_some(())
    });
    rests.unwrap_or_else(|e| panic!("{e}\n{}", etcd.logs()));
    let leader = etcd.leader();
    (etcd, leader)
}

/// The other two of three nodes.
pub fn others(node: usize) -> [usize; 2] {
    [(node + 1) % 3, (node + 2) % 3]
}

/// A raftq that reads etcd's messages.
pub struct Wired<'n> {
    pub raftq: Raftq<'n>,
    directory: Scratch,
}

/// The results of a raftq.
pub struct Left {
    pub ending: Ending,
    pub trace: Vec<Line>,
    pub wire: Vec<Line>,
}

/// A line of the trace or of the messages, with its time in ns on the rules' clock.
#[derive(Clone, Debug)]
pub struct Line {
    pub at: i64,
    pub it: Value,
}

impl<'n> Wired<'n> {
    /// Attaches, and waits until it is attached.
    pub fn attach(etcd: &'n Etcd, cluster: &str, rules: &str, args: &[&str]) -> Self {
        let directory = Scratch::new("rqlive").expect("a directory");
        let file = |name: &str| directory.path().join(name).display().to_string();
        let (trace, wire) = (file("trace"), file("wire"));
        let own = ["--json", "--trace", &trace, "--wire", &wire];
        let all: Vec<&str> = own.into_iter().chain(args.iter().copied()).collect();
        let spaces = etcd.cluster.namespaces();
        let mut raftq = Raftq::start_with(cluster, spaces, None, rules, &all);
        raftq.await_line("attached to ");
        Self { raftq, directory }
    }

    /// The same with the protocol of etcd.
    pub fn to(etcd: &'n Etcd, rules: &str) -> Self {
        Self::attach(etcd, &etcd.speaking("etcd"), rules, &[])
    }

    /// Waits until the recorded messages fit; the last ones may not be written yet.
    pub fn await_messages(&self, what: &str, mut fit: impl FnMut(&[Line]) -> bool) {
        let path = self.directory.path().join("wire");
        let found = wait_for(what, LIMIT, STEP, || fit(&messages(&path)).then_some(()));
        found.unwrap_or_else(|e| panic!("{e}:\n{}", self.raftq.stderr()));
    }

    /// Waits until raftq reports a leader in a term above `term`. Returns the leader and its term.
    pub fn await_leader(&mut self, term: u64) -> (usize, u64) {
        let found = wait_for("a leader to be reported", LIMIT, STEP, || {
            let said = self.raftq.stderr();
            let whole = &said[..said.rfind('\n').unwrap_or(0)];
            whole.lines().filter_map(leads).find(|(_, its)| *its > term)
        });
        found.unwrap_or_else(|e| panic!("{e}:\n{}", self.raftq.stderr()))
    }

    /// Sends SIGINT, then as [`Wired::end`].
    pub fn interrupt(self) -> Left {
        let Self { raftq, directory } = self;
        Left::read(raftq.interrupt(), directory.path())
    }

    /// Waits until it has ended by itself.
    pub fn end(self) -> Left {
        let Self { raftq, directory } = self;
        Left::read(raftq.end(), directory.path())
    }
}

/// The leader and its term, if the line reports exactly that.
fn leads(line: &str) -> Option<(usize, u64)> {
    let (who, term) = line.split_once(" leads in term ")?;
    let node = (0..3).find(|i| who.split_whitespace().last() == Some(&name(*i)))?;
    Some((node, term.parse().ok()?))
}

fn parsed(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let whole = &text[..text.rfind('\n').map_or(0, |at| at + 1)];
    whole.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}

fn messages(path: &Path) -> Vec<Line> {
    let seen = parsed(path).into_iter().filter(|it| it["event"] == "seen");
    seen.map(|it| Line { at: it["at"].as_i64().expect("a time"), it }).collect()
}

impl Left {
    fn read(ending: Ending, directory: &Path) -> Self {
        let trace = parsed(&directory.join("trace")).into_iter();
        // The trace's times are off by a fraction of a nanosecond.
        let at = |it: &Value| (it["t"].as_f64().unwrap_or(-1.0) * 1e9).round() as i64;
        let trace = trace.map(|it| Line { at: at(&it), it }).collect();
        Self { ending, trace, wire: messages(&directory.join("wire")) }
    }

    /// Packets on which a rule acted; held packets have no second line here.
    pub fn by_rule(&self, rule: &str) -> Vec<&Line> {
        self.trace.iter().filter(|line| line.it["rule"] == rule).collect()
    }

    /// Messages that were judged, since both ends are known.
    pub fn judged(&self, fit: impl Fn(&Line) -> bool) -> Vec<&Line> {
        self.wire.iter().filter(|line| line.link().is_some() && fit(line)).collect()
    }

    /// The messages that a packet completed, as far as the one time of a batch shows it.
    pub fn within(&self, packet: &Line) -> Vec<&Line> {
        let (from, to) = (packet.node("from"), packet.node("to"));
        self.judged(|line| line.at == packet.at && line.link() == Some((from, to)))
    }

    /// The first message of a leader in a term above `term`: its time, the leader, and the term.
    pub fn next_leader(&self, term: u64) -> (i64, usize, u64) {
        let leads = |line: &&Line| line.is("append_entries") || line.is("heartbeat");
        let first = self.wire.iter().filter(leads).find(|line| line.number("term") > term);
        let first = first.unwrap_or_else(|| panic!("no node led after {term}:\n{}", self.ending));
        (first.at, first.link().expect("it was judged").0, first.number("term"))
    }
}

impl Line {
    pub fn is(&self, kind: &str) -> bool {
        self.it["kind"] == kind
    }

    /// A numeric field; 0 if it is missing.
    pub fn number(&self, what: &str) -> u64 {
        self.it[what].as_u64().unwrap_or(0)
    }

    /// An end of a packet in the trace, which must be a node.
    pub fn node(&self, end: &str) -> usize {
        let all = (0..3).find(|i| self.it[end] == name(*i).as_str());
        all.unwrap_or_else(|| panic!("no node {end}: {}", self.it))
    }

    /// The two ends of a message, by number.
    pub fn link(&self) -> Option<(usize, usize)> {
        let end = |end: &str| self.it[end].as_u64().map(|n| n as usize);
        Some((end("from")?, end("to")?))
    }

    /// Whether a packet in the trace is between these nodes in this direction.
    pub fn is_from_to(&self, from: usize, to: usize) -> bool {
        self.it["from"] == name(from).as_str() && self.it["to"] == name(to).as_str()
    }

    pub fn verdict(&self) -> &str {
        self.it["verdict"].as_str().unwrap_or_default()
    }

    /// Whether a packet in the trace has the PSH flag, as all of etcd's data segments do.
    pub fn pushes(&self) -> bool {
        self.it["flags"].as_str().is_some_and(|flags| flags.contains('P'))
    }

    /// The addresses of a packet in the trace.
    pub fn flow(&self) -> (&Value, &Value) {
        (&self.it["src"], &self.it["dst"])
    }
}
