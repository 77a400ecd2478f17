//! A real etcd cluster of three nodes, started by its adapter, and calls at each node.

use raftq_common::clock::wait_for;
use raftq_harness::adapter::{Adapter, NodePlace};
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::netns::{Namespace, enter};
use raftq_harness::owner::Scratch;
use raftq_harness::system::{Failure, Request, Response, Session};
use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::Duration;

pub const NODES: usize = 3;

/// The longest wait for the cluster, including elections on a busy machine.
const CLUSTER_MAX: Duration = Duration::from_secs(60);

const STEP: Duration = Duration::from_millis(20);

/// The time limit of a read that needs no other node.
const LOCAL_MAX: Duration = Duration::from_millis(500);

/// Arguments for shorter elections than the adapter's, so that a restarted node returns sooner.
pub const QUICK: [&str; 2] = ["--heartbeat-interval=50", "--election-timeout=500"];

/// A cluster and its logs. Nodes are counted from 0 and named from n1.
pub struct Etcd {
    // Dropped first: the nodes write their logs into the directory.
    pub cluster: Cluster,
    local: Adapter,
    topology: Topology,
    _directory: Scratch,
}

/// A call on a thread of its own.
pub struct Pending(JoinHandle<Result<Response, Failure>>);

/// A node's name; n1 is the first node.
pub fn name(i: usize) -> String {
    format!("n{}", i + 1)
}

/// The adapter, but the cluster may take longer to start.
fn adapter(directory: &Path, variant: &str) -> Adapter {
    let path = Path::new(env!("RAFTQ_ROOT")).join("adapters/etcd/adapter.yaml");
    let text = fs::read_to_string(path).expect("the adapter");
    assert!(text.contains("start_within: 20s"), "it has a time limit");
    let own = directory.join("etcd.yaml");
    let patient = format!("start_within: {}s", CLUSTER_MAX.as_secs());
    fs::write(&own, text.replace("start_within: 20s", &patient)).expect("a file");
    let adapter = Adapter::load(&format!("{}{variant}", own.display()));
    adapter.unwrap_or_else(|e| panic!("{e}"))
}

impl Etcd {
    /// Starts it, and waits until all nodes follow one leader.
    pub fn start(topology: Topology) -> Self {
        Self::start_with(topology, &[])
    }

    /// The same with more arguments for each node.
    pub fn start_with(topology: Topology, args: &[&str]) -> Self {
        let directory = Scratch::new("rqetcd").expect("a directory");
        let args: Vec<String> = args.iter().map(|&arg| arg.into()).collect();
        let own = adapter(directory.path(), "").with_extra(&args);
        let options = Options { nodes: NODES, topology, directory: directory.path().to_owned() };
        let cluster = Cluster::start(&own, &options).unwrap_or_else(|e| panic!("{e}"));
        Self {
            cluster,
            local: adapter(directory.path(), ":serializable"),
            topology,
            _directory: directory,
        }
    }

    /// Waits until all nodes that run follow one leader.
    pub fn leader(&self) -> usize {
        self.cluster.wait_for_leader(CLUSTER_MAX).unwrap_or_else(|e| panic!("{e}"))
    }

    /// The nodes' logs, for an error.
    pub fn logs(&self) -> String {
        self.cluster.last_words()
    }

    /// Everything that a node has printed.
    pub fn log(&self, i: usize) -> String {
        let text = fs::read(self.cluster.log(i)).expect("a log");
        String::from_utf8_lossy(&text).into_owned()
    }

    /// A node's term, as it reports it.
    pub fn term(&self, i: usize) -> u64 {
        let status = || self.cluster.roles().fresh(i)?.term;
        let term = wait_for("a node's status", CLUSTER_MAX, STEP, status);
        term.unwrap_or_else(|e| panic!("{e}\n{}", self.logs()))
    }

    /// Waits until one of these nodes leads in a term above `term`.
    pub fn next_leader(&self, among: &[usize], term: u64) -> usize {
        let leads = |i: &&usize| {
            let status = self.cluster.roles().fresh(**i);
            status.is_some_and(|status| status.leads && status.term > Some(term))
        };
        let found =
            wait_for("another leader", CLUSTER_MAX, STEP, || among.iter().find(leads).copied());
        found.unwrap_or_else(|e| panic!("{e}\n{}", self.logs()))
    }

    pub fn write(&self, i: usize, key: &str, value: &str, limit: Duration) -> Result<(), Failure> {
        self.start_write(i, key, value, limit).wait()
    }

    /// The same without waiting.
    pub fn start_write(&self, i: usize, key: &str, value: &str, limit: Duration) -> Pending {
        let (mut session, netns) = (self.session(i), self.cluster.clients().path());
        let request = Request::Write { key: key.into(), value: value.into() };
        Pending(std::thread::spawn(move || {
            enter(&netns).expect("the clients' namespace");
            session.call(&request, limit)
        }))
    }

    /// The value that a node itself holds, which may be outdated.
    pub fn local(&self, i: usize, key: &str, limit: Duration) -> Result<Option<String>, Failure> {
        self.read(&self.local, i, key, limit)
    }

    /// Waits until all nodes follow one leader, and return the same value of `key`, both in
    /// linearizable reads and from their own data.
    pub fn agree(&self, key: &str) -> Option<String> {
        let all: Vec<usize> = (0..NODES).collect();
        let found = wait_for("all nodes to agree", CLUSTER_MAX, STEP, || {
            self.cluster.roles().agreed(&all)?;
            let adapter = self.cluster.adapter();
            let value = self.read(adapter, 0, key, LOCAL_MAX).ok()?;
            let same = |&i: &usize| {
                self.read(adapter, i, key, LOCAL_MAX).as_ref() == Ok(&value)
                    && self.local(i, key, LOCAL_MAX).as_ref() == Ok(&value)
            };
            all.iter().all(same).then_some(value)
        });
        found.unwrap_or_else(|e| panic!("{e}\n{}", self.logs()))
    }

    /// A client of node `i`, for a thread that has entered the clients' namespace.
    pub fn session(&self, i: usize) -> Box<dyn Session> {
        self.cluster.adapter().session(self.cluster.places(), i).expect("a client")
    }

    fn read(
        &self,
        adapter: &Adapter,
        i: usize,
        key: &str,
        limit: Duration,
    ) -> Result<Option<String>, Failure> {
        let mut session = adapter.session(self.cluster.places(), i).expect("a client");
        let request = Request::Read { key: key.into() };
        let answer = self.cluster.clients().inside(|| session.call(&request, limit));
        match answer.expect("the clients' namespace")? {
            Response::Value(value) => Ok(value),
            other => panic!("a read returned {other:?}"),
        }
    }

    /// The namespace where raftq runs; `None` on the host.
    pub fn inside(&self) -> Option<&Namespace> {
        self.cluster.shared_stack()
    }

    pub fn place(&self, i: usize) -> &NodePlace {
        &self.cluster.places()[i]
    }

    /// The address of a node for its peers.
    pub fn peer(&self, i: usize) -> SocketAddr {
        self.address(i, "peer")
    }

    /// The URL of a node for clients.
    pub fn url(&self, i: usize) -> String {
        format!("http://{}", self.address(i, "client"))
    }

    fn address(&self, i: usize, port: &str) -> SocketAddr {
        let place = self.place(i);
        SocketAddr::new(place.address, place.ports[port])
    }

    /// The `cluster` section for a raftq in [`Etcd::inside`], without a protocol.
    pub fn yaml(&self) -> String {
        self.section(self.topology == Topology::Namespaces)
    }

    /// The same for a raftq in the clients' namespace.
    pub fn addresses(&self) -> String {
        self.section(false)
    }

    /// The `cluster` section with a protocol.
    pub fn speaking(&self, protocol: &str) -> String {
        self.yaml().replace("cluster:\n", &format!("cluster:\n  protocol: {protocol}\n"))
    }

    fn section(&self, with_spaces: bool) -> String {
        let mut yaml = String::from("cluster:\n  nodes:\n");
        for (i, space) in self.cluster.namespaces().iter().cycle().take(NODES).enumerate() {
            let netns =
                if with_spaces { format!(", netns: {}", space.name()) } else { String::new() };
            let _ = writeln!(yaml, "    {}: {{ at: \"{}\"{netns} }}", name(i), self.peer(i));
        }
        yaml
    }
}

impl Pending {
    pub fn wait(self) -> Result<(), Failure> {
        self.0.join().expect("a call").map(drop)
    }
}
