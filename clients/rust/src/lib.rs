//! Injects faults into a Raft cluster from tests that run under `raftq exec`.
//!
//! ```no_run
//! use raftq_client::{Cluster, Raftq};
//! use std::time::Duration;
//!
//! let nodes = [("n1", "127.0.0.1:7001"), ("n2", "127.0.0.1:7002"), ("n3", "127.0.0.1:7003")];
//! let raftq = Raftq::attach(Cluster::new(nodes).protocol("etcd"))?;
//! let old = raftq.leader()?;
//! let _cut = raftq.isolate(&[&old])?;
//! assert!(raftq.wait_for_leader(Some(&old), Duration::from_secs(30))?.is_some());
//! # Ok::<(), raftq_client::Error>(())
//! ```

mod http;

pub use serde_json::{json, Value};
use std::fmt;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

/// raftq has refused a request, or cannot be reached.
pub struct Error(String);

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A test that returns an error prints it in this form, so it is the message, too.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// The nodes of a test.
#[derive(Clone, Debug)]
#[must_use]
pub struct Cluster(Value);

impl Cluster {
    /// Takes the name of each node, and the address at which it listens for its peers.
    pub fn new(nodes: impl IntoIterator<Item = (impl ToString, impl ToString)>) -> Self {
        // The thread of a test has its name.
        let name = std::thread::current().name().unwrap_or("cluster").to_owned();
        Self(json!({ "name": name, "nodes": object(nodes) }))
    }

    /// Sets the name or the description of the protocol by which messages are read.
    pub fn protocol(self, protocol: impl Into<Value>) -> Self {
        self.set("protocol", protocol)
    }

    /// Sets the name or the absolute path of an adapter, whose protocol is the default.
    pub fn adapter(self, adapter: &str) -> Self {
        self.set("adapter", adapter)
    }

    /// Sets the address at which the adapter asks each node who leads.
    pub fn urls(self, urls: impl IntoIterator<Item = (impl ToString, impl ToString)>) -> Self {
        self.set("urls", object(urls))
    }

    /// Sets another key of a rule file's `cluster`.
    pub fn set(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.0[key] = value.into();
        self
    }
}

/// Controls one cluster. Dropping it detaches, and panics unless Raft's invariants hold. After a
/// panic of the test, it prints the faults, the leaders and the path of the report.
#[derive(Debug)]
#[must_use = "raftq detaches when this is dropped"]
pub struct Raftq {
    exec: String,
    test: String,
    name: String,
    url: String,
    connection: Option<TcpStream>,
}

impl Raftq {
    /// Attaches to a cluster.
    pub fn attach(cluster: Cluster) -> Result<Self, Error> {
        let unset = "RAFTQ_URL is not set; run the tests as `raftq exec -- cargo test`";
        let exec = std::env::var("RAFTQ_URL").map_err(|_| Error(unset.into()))?;
        let (attached, connection) =
            http::send(&exec, "POST", "/v1/clusters?until=close", Some(&cluster.0))?;
        let (name, url) = (text(&attached["name"]), text(&attached["url"]));
        let test = text(&cluster.0["name"]);
        Ok(Self { exec, test, name, url, connection: Some(connection) })
    }

    /// The address of this cluster's HTTP API.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Adds a rule with the keys of a rule file. Returns when it is in force.
    pub fn rule(&self, rule: &Value) -> Result<Rule<'_>, Error> {
        let (added, connection) =
            http::send(&self.url, "POST", "/v1/rules?until=close", Some(rule))?;
        let (name, event) = (text(&added["rule"]), added["event"].as_u64().unwrap_or_default());
        Ok(Rule { raftq: self, name, event, connection: Some(connection) })
    }

    /// Cuts these nodes off from all others.
    pub fn isolate(&self, nodes: &[&str]) -> Result<Rule<'_>, Error> {
        self.rule(&json!({ "between": [nodes, "rest"], "do": "cut" }))
    }

    /// Cuts the links between two sets of nodes. One of them may be `clients`.
    pub fn partition(&self, one: &[&str], other: &[&str]) -> Result<Rule<'_>, Error> {
        self.rule(&json!({ "between": [one, other], "do": "cut" }))
    }

    /// Delays each packet from and to a node.
    pub fn delay(&self, node: &str, by: Duration) -> Result<Rule<'_>, Error> {
        self.rule(&json!({ "between": [node, "rest"], "do": { "delay": duration(by) } }))
    }

    /// Stops the process of a node until the rule ends.
    pub fn pause(&self, node: &str) -> Result<Rule<'_>, Error> {
        self.rule(&json!({ "node": node, "do": "pause" }))
    }

    /// Waits until a node leads, and returns its name. Fails after 30 seconds.
    pub fn leader(&self) -> Result<String, Error> {
        let leader = self.wait_for_leader(None, Duration::from_secs(30))?;
        leader.ok_or_else(|| Error("raftq has seen no leader within 30 s".into()))
    }

    /// Returns the name of the leader, or `None` after the timeout.
    pub fn wait_for_leader(
        &self,
        other_than: Option<&str>,
        timeout: Duration,
    ) -> Result<Option<String>, Error> {
        let mut target = format!("/v1/leader?within={}", duration(timeout));
        target.extend(other_than.map(|name| format!("&other_than={}", http::encoded(name))));
        Ok(self.get(&target)?["leader"]["node"].as_str().map(str::to_owned))
    }

    /// Returns the first event after the one with this number, or `None` after the timeout.
    pub fn wait_for_event(
        &self,
        kind: EventKind,
        after: u64,
        timeout: Duration,
    ) -> Result<Option<Event>, Error> {
        let query = format!("kind={}&after={after}&within={}", kind.word(), duration(timeout));
        let first = &self.get(&format!("/v1/events?{query}"))?["events"][0];
        let (rule, what) = (text(&first["rule"]), text(&first["what"]));
        Ok(first["n"].as_u64().map(|n| Event { n, rule, what, nodes: texts(&first["nodes"]) }))
    }

    /// Returns what is known so far.
    pub fn verdict(&self) -> Result<VerdictSoFar, Error> {
        let known = self.get("/v1/verdict")?;
        Ok(VerdictSoFar { violations: texts(&known["violations"]), gaps: texts(&known["gaps"]) })
    }

    /// Passes on the result of a test that returns one, which raftq cannot see by itself. An error
    /// is printed and marked in the report as a panic is.
    pub fn record<T, E: fmt::Debug>(&self, result: Result<T, E>) -> Result<T, E> {
        self.send_outcome(result.as_ref().err().map(|error| format!("{error:?}")));
        result
    }

    fn send_outcome(&self, failure: Option<String>) {
        let outcome = if failure.is_some() { "failed" } else { "passed" };
        let message = failure.as_deref().unwrap_or_default();
        let body = json!({ "test": self.test, "outcome": outcome, "message": message });
        match http::send(&self.exec, "POST", &format!("/v1/clusters/{}", self.name), Some(&body)) {
            Ok((seen, _)) if failure.is_some() => {
                let events = texts(&seen["events"]).join("\n");
                eprintln!("raftq:\n{events}\nreport: {}", text(&seen["report"]));
            }
            Ok(_) => {}
            Err(error) => eprintln!("raftq: {error}"),
        }
    }

    /// Returns the final verdict, and does not panic, whatever that is.
    pub fn detach(mut self) -> Result<Outcome, Error> {
        self.finish()
    }

    fn finish(&mut self) -> Result<Outcome, Error> {
        let _connection = self.connection.take();
        let target = format!("/v1/clusters/{}", self.name);
        let (result, _) = http::send(&self.exec, "DELETE", &target, None)?;
        let verdict = match result["verdict"].as_str() {
            Some("holds") => Verdict::Holds,
            Some("violated") => Verdict::Violated,
            Some("undecided") => Verdict::Undecided,
            _ => Verdict::Failed,
        };
        let report = result["report"].as_str().map(PathBuf::from);
        Ok(Outcome { verdict, why: texts(&result["why"]), report })
    }

    fn get(&self, target: &str) -> Result<Value, Error> {
        http::send(&self.url, "GET", target, None).map(|(body, _)| body)
    }
}

impl Drop for Raftq {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.send_outcome(Some("it has panicked".into()));
        }
        match self.connection.is_some().then(|| self.finish()) {
            Some(Ok(outcome)) if outcome.verdict != Verdict::Holds => fail(&outcome),
            Some(Err(error)) => fail(&error),
            _ => {}
        }
    }
}

/// A rule in force. It ends when it is dropped, or with this process.
#[derive(Debug)]
#[must_use = "the rule ends when this is dropped"]
pub struct Rule<'r> {
    /// Its name in the API and in the report.
    pub name: String,
    /// The number of the latest event before it, for [`Raftq::wait_for_event`].
    pub event: u64,
    raftq: &'r Raftq,
    connection: Option<TcpStream>,
}

impl Rule<'_> {
    /// Returns when the rule is no longer in force. So does `drop`, which panics on an error.
    pub fn end(mut self) -> Result<(), Error> {
        self.remove()
    }

    fn remove(&mut self) -> Result<(), Error> {
        let Some(_connection) = self.connection.take() else { return Ok(()) };
        let target = format!("/v1/rules/{}", http::encoded(&self.name));
        http::send(&self.raftq.url, "DELETE", &target, None).map(drop)
    }
}

impl Drop for Rule<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.remove() {
            fail(&error);
        }
    }
}

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// A node asks for votes.
    ElectionStarted,
    /// A node leads in a new term.
    LeaderElected,
    /// A rule became active.
    RuleStarted,
    /// A rule is no longer active.
    RuleEnded,
    /// A fault of a process was carried out or undone.
    FaultDone,
    /// An invariant was violated.
    Violation,
}

impl EventKind {
    fn word(self) -> &'static str {
        match self {
            Self::ElectionStarted => "election_started",
            Self::LeaderElected => "leader_elected",
            Self::RuleStarted => "rule_started",
            Self::RuleEnded => "rule_ended",
            Self::FaultDone => "fault_done",
            Self::Violation => "violation",
        }
    }
}

/// Something that raftq has seen or done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its number, from 1.
    pub n: u64,
    /// The name of its rule, or `wire`.
    pub rule: String,
    /// What has happened, in words.
    pub what: String,
    /// The nodes that it is about.
    pub nodes: Vec<String>,
}

/// What is known so far. Only an [`Outcome`] can say that the invariants hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerdictSoFar {
    /// The violations of invariants.
    pub violations: Vec<String>,
    /// What raftq has missed.
    pub gaps: Vec<String>,
}

/// The final verdict of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No invariant was violated, and raftq has missed nothing.
    Holds,
    /// An invariant was violated.
    Violated,
    /// raftq has missed something.
    Undecided,
    /// raftq has no result.
    Failed,
}

/// The result of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Outcome {
    /// Whether the invariants hold.
    pub verdict: Verdict,
    /// The violations, or why it is undecided.
    pub why: Vec<String>,
    /// The path of the report.
    pub report: Option<PathBuf>,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "raftq: {}", format!("{:?}", self.verdict).to_lowercase())?;
        self.why.iter().try_for_each(|why| write!(f, "\n  {why}"))?;
        self.report.iter().try_for_each(|path| write!(f, "\n  report: {}", path.display()))
    }
}

/// Fails the test. A second panic would abort all tests.
fn fail(why: &dyn fmt::Display) {
    assert!(std::thread::panicking(), "{why}");
    eprintln!("{why}");
}

fn duration(duration: Duration) -> String {
    format!("{}us", duration.as_micros())
}

fn object(pairs: impl IntoIterator<Item = (impl ToString, impl ToString)>) -> Value {
    pairs.into_iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn texts(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().map(text).collect()
}
