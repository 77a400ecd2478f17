//! What hosts send each other: JSON, compressed if it is long.
//!
//! ```text
//! PREFIX.find          to all agents: who is there?
//! PREFIX.agent.ID      to one agent
//! PREFIX.run.RUN       to all agents of a run
//! PREFIX.control.RUN   to its controller
//! PREFIX.wire.RUN.ID   the Raft messages that an agent has read (`wire.rs`)
//! PREFIX.work.RUN      the runs of a hunt, each for the first agent that has room
//! ```
//!
//! What goes to `agent`, `run` and `work` is signed (`signed.rs`).

use super::counters::Counted;
use flate2::Compression;
use flate2::read::{ZlibDecoder, ZlibEncoder};
use raftq_attach::closed_connections::Ends;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_core::engine::{Edge, Reached, SeenTransition, Silenced};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::rules::table::{Event, Node, NodeBits};
use raftq_harness::adapter::{Joining, NodePlace, Portable};
use raftq_harness::cluster::NodeAction;
use raftq_harness::system::{self, Failure, Promise, Response};
use raftq_kernel::firewall::restore::Flavour;
use raftq_kernel::net::round_trips::RoundTrip;
use raftq_kernel::net::topology::Nearness;
use raftq_kernel::queue::losses::Losses;
use raftq_nemesis::foreign::NodeRequest;
use raftq_results::capture::Captured;
use raftq_results::gap::Gap;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::net::IpAddr;
use std::time::Duration;

/// The subject on which all agents are asked.
pub(super) const HELLO: &str = "find";

/// What is sent there. Agents ignore it; those of earlier releases respond only to this, and are
/// then reported as such.
pub(super) const GREETING: &str = r#"{"nodes":[]}"#;

/// The key of the table in force.
pub(super) const TABLE: &str = "table";

/// The key of the controller.
pub(super) const CONTROLLER: &str = "controller";

/// Longer messages are compressed, bytes.
const PLAIN_MAX: usize = 16 << 10;

/// The first byte of a compressed message (RFC 1950). No JSON text begins with it.
const ZLIB: u8 = 0x78;

/// The largest message that is read, unpacked.
const UNPACKED_MAX: u64 = 256 << 20;

/// A table, and which one of its run it is, from 0.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Versioned {
    pub(super) run: String,
    pub(super) version: u64,
    pub(super) table: Table,
}

/// An agent's response on [`HELLO`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Present {
    pub(super) agent: String,
    /// The name of its host.
    pub(super) host: String,
    pub(super) version: String,
    /// The address by which other hosts reach it.
    pub(super) address: Option<IpAddr>,
    /// What requests have to contain before a run (`agent/replays.rs`).
    pub(super) challenge: String,
    /// The public key of the only controller that it follows.
    pub(super) controller: Option<String>,
    /// Whether it starts programs.
    pub(super) programs: bool,
    /// Its later response to [`RequestBody::Find`].
    #[serde(skip)]
    pub(super) nodes: Found,
    /// The connections from its host to nodes that are closed there, from the same response.
    #[serde(skip)]
    pub(super) closed: Vec<Ends>,
}

/// How certain it is that each node is on a host, or why it is not.
pub(super) type Found = Vec<Result<Nearness, String>>;

/// To one agent. It answers with a value or a [`Error`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) run: String,
    pub(super) asked: RequestBody,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum RequestBody {
    /// Which of these nodes are on your host? Returns [`Found`].
    Find { challenge: String, nodes: Vec<Node> },
    /// Take part in this run, until the controller is silent for so long. Returns its directory
    /// there.
    Join { challenge: String, timeout: Nanos },
    /// Remove everything of this run.
    Leave,
    /// What time is it there?
    Time,
    /// Attach to some nodes of your host. Returns [`AttachedThere`].
    Attach(Box<Attach>),
    /// Start the rules' clock at this time of your own clock. Later, the same corrects it.
    Start(Nanos),
    /// Send your news again, from this number on.
    Repeat(u64),
    /// Do this for a node that raftq did not start.
    Node(usize, NodeRequest),
    /// Send the captured packets from this byte on. Returns a [`Part`].
    Capture(u64),
    /// Get ready to run one of these nodes, and clients of all.
    Prepare { adapter: Box<Portable>, places: Vec<NodePlace>, node: usize },
    /// Do something for that experiment.
    Experiment(Step),
    /// Take runs from the work queue, so many at a time. Returns that number.
    Hunt { jobs: Option<u8> },
    /// Which of them have ended? Returns a [`Finished`] for each.
    Finished,
    /// Send a file of such a run, from this byte on. Returns a [`Part`].
    Fetch { number: u64, file: String, from: u64 },
    /// Remove it, also from the queue.
    Forget(u64),
}

/// A run of a hunt, in the work queue.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Work {
    pub(super) number: u64,
    pub(super) scenario: String,
    pub(super) timeout: Duration,
    pub(super) pace: Option<Pace>,
}

/// What a hunt asks of each of its runs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Pace {
    /// After this time, the next `heal` is the last step.
    pub episodes_for: Duration,
    /// The probe and the status requests call each node at most this often.
    pub poll_every: Duration,
}

/// A run of a hunt that has ended on an agent's host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Finished {
    pub(super) number: u64,
    /// `None` if it was ended after its time limit.
    pub(super) code: Option<i32>,
    pub(super) errors: String,
    /// The files in its directory, and in `nodes/`.
    pub(super) files: Vec<String>,
}

/// What an experiment needs of a host.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Step {
    Path(Joining),
    Program,
    /// Returns a remark, and how the node has exited, if it did so by itself.
    Act(NodeAction),
    /// Send the node's log from this byte on. Returns a [`Part`], and how the node has exited.
    Log(u64),
    /// Make a client's call, over the connection with this number. Returns [`Called`].
    Call {
        session: u64,
        node: usize,
        request: system::Request,
        limit: Duration,
    },
    /// Close that connection.
    Close(u64),
}

/// The result of a client's call.
pub(super) type Called = (Result<Response, Failure>, Option<Promise>);

/// A part of a file.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Part {
    /// The size of the whole file.
    pub(super) size: u64,
    pub(super) base64: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Attach {
    /// The digest of the first table, as it is in the bucket.
    pub(super) table: [u8; 32],
    pub(super) local: Vec<NodeId>,
    /// The closed connections of all hosts.
    pub(super) closed: Vec<Ends>,
    pub(super) urgent: bool,
    pub(super) inline: bool,
    /// Whether packets are only observed from [`RequestBody::Start`] until
    /// [`ControllerCommand::StartAfter`].
    pub(super) observes: bool,
    pub(super) flavour: Option<Flavour>,
    pub(super) capture: Option<Capture>,
}

/// Which packets are captured.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Capture {
    pub(super) all: bool,
    pub(super) max: u64,
    pub(super) title: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct AttachedThere {
    /// Where packets are queued.
    pub(super) reason: String,
    pub(super) is_urgent: bool,
    pub(super) flavour: Flavour,
    pub(super) queues_all: Option<String>,
    /// The time of day there, less the monotonic clock.
    pub(super) since_1970: Nanos,
}

/// To all agents of a run.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToAll {
    /// The controller is there. `sent` is on its clock.
    Ping { sent: Nanos, wants_trips: bool },
    /// An order and its number, from 0.
    Order(u64, ControllerCommand),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ControllerCommand {
    /// Put the next table into force.
    Adopt(Box<Table>),
    /// Drop all packets to and from these nodes, for a fault. `except` has done so already.
    Silence { fault: u16, nodes: NodeBits, drops_held: bool, except: Option<String> },
    /// A fault no longer needs the silence of a node, on all hosts or `only` on one.
    EndSilence { fault: u16, node: NodeId, only: Option<String> },
    /// `by` has observed this change; without it, the controller has asked the nodes.
    Hear {
        #[serde(rename = "turned")]
        seen: SeenTransition,
        by: Option<String>,
    },
    /// A node has these addresses now; none while it is absent.
    Moved(NodeId, Vec<IpAddr>),
    /// Queue all links until this time of the rules' clock.
    QueueAll(Nanos),
    /// All nodes have lost their data, so terms may begin again.
    AllWiped,
    /// A client has called this node, or was answered.
    Called(Event, NodeId),
    /// Start the rules' clock so long after the time of [`RequestBody::Start`].
    StartAfter(Nanos),
    /// End all rules, but go on reading messages.
    Observe,
    /// Detach.
    End,
}

/// To the controller, after the id of the agent.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToController {
    StatusReport(Box<StatusReport>),
    Pong(Pong),
}

/// News and counters of a host.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StatusReport {
    /// The number of this message, from 0.
    pub(super) number: u64,
    /// Each with the version of the table that was in force.
    pub(super) news: Vec<(u64, HostEvent)>,
    /// The version of the table that `counted` is about.
    pub(super) version: u64,
    pub(super) counted: Counted,
    pub(super) losses: Losses,
    pub(super) trips: Vec<RoundTrip>,
}

/// The response to [`ToAll::Ping`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Pong {
    /// When the ping was sent, on the controller's clock.
    pub(super) sent: Nanos,
    /// When it came, on the agent's clock.
    pub(super) came: Nanos,
    /// The start of the rules' clock there; 0 before it is set.
    pub(super) started: Nanos,
    /// How many orders have come.
    pub(super) orders: u64,
    /// How many times [`StatusReport`] was sent.
    pub(super) said: u64,
}

/// What has happened on a host. Times count from the start of the rules' clock.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum HostEvent {
    Edge(Edge),
    #[serde(rename = "Turned")]
    Transition(SeenTransition),
    Reached(Reached),
    Silenced(Silenced),
    SilenceOver(u16, NodeId, Nanos),
    /// The next table is in force, with these of its rules active.
    Adopted {
        at: Nanos,
        active: Vec<u16>,
    },
    /// A node of this host has these addresses now; none while it is absent.
    Moved(NodeId, Vec<IpAddr>),
    Warning(String),
    /// All rules have ended after [`ControllerCommand::Observe`].
    Observes,
    /// So many were left out, because they came too fast.
    Dropped(u64),
    Ended(Box<EndedThere>),
}

/// What is left to report when an agent has detached.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct EndedThere {
    pub(super) captured: Option<Captured>,
    pub(super) refused: u64,
    pub(super) garbled: u64,
    pub(super) injected: u64,
    pub(super) not_injected: u64,
    pub(super) device_gone: bool,
    pub(super) rules_removed: bool,
    pub(super) gaps: Vec<Gap>,
    pub(super) errors: Vec<String>,
    pub(super) lateness: Vec<(usize, Vec<(u64, u32)>)>,
}

pub(super) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    compress(serde_json::to_vec(value).expect("numbers, texts and lists can be written"))
}

/// Reads a message. One that is not understood was sent by another version of raftq.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(&expand(bytes)?).map_err(not_understood)
}

/// Compresses JSON if it is long.
pub(super) fn compress(text: Vec<u8>) -> Vec<u8> {
    if text.len() <= PLAIN_MAX {
        return text;
    }
    let mut packed = Vec::new();
    let read = ZlibEncoder::new(text.as_slice(), Compression::fast()).read_to_end(&mut packed);
    read.expect("memory can be read");
    packed
}

/// The counterpart of [`compress`].
pub(super) fn expand(bytes: &[u8]) -> Result<Vec<u8>, Error> {
    if bytes.first() != Some(&ZLIB) {
        return Ok(bytes.to_vec());
    }
    let mut text = Vec::new();
    ZlibDecoder::new(bytes).take(UNPACKED_MAX).read_to_end(&mut text).map_err(not_understood)?;
    Ok(text)
}

fn not_understood(why: impl std::fmt::Display) -> Error {
    let hint = "install the same version of raftq on all hosts";
    Error::with_hint(format!("a message was not understood ({why})"), hint)
}

/// An error for which there is no advice.
pub(super) fn error(why: impl std::fmt::Display) -> Error {
    Error::new(why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_core::rules::{Inputs, Source};

    #[test]
    fn every_action_and_condition_survives_the_way() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../rules");
        let mut tables = 0;
        for file in std::fs::read_dir(directory).expect("the examples") {
            let path = file.expect("an entry").path();
            if path.extension().is_none_or(|ending| ending != "yaml") {
                continue;
            }
            let sets = Vec::new();
            let Ok(inputs) = Inputs::read(&path, None, &sets) else { continue };
            let Ok(compiled) = inputs.compile() else { continue };
            assert_eq!(decode(&encode(&compiled.table)), Ok(compiled.table), "{}", path.display());
            tables += 1;
        }
        assert!(tables > 5, "only {tables} examples were read");
        let nodes = "{ a: \"[fd00::1]:1\", b: 10.0.0.2:1 }";
        let text = format!(
            "cluster: {{ protocol: nats, group: \"S-*\", nodes: {nodes} }}\n\
             rules:\n  - {{ from: a, where: {{ message: heartbeat }}, do: {{ delay: 3ms }} }}\n"
        );
        let rules = Source::new("rules", text);
        let inputs = Inputs {
            rules,
            cluster: None,
            sets: Vec::new(),
            knows_leader: false,
            seed: Some(7),
            earlier_groups: [].into(),
            locator: None,
        };
        let compiled = inputs.compile().unwrap_or_else(|report| panic!("{}", report.render(false)));
        assert_eq!(decode(&encode(&compiled.table)), Ok(compiled.table));
    }
}
