//! The data for the page: one run, or one attached session, on one timeline.
//!
//! Times are whole microseconds since the start of the run, which is the epoch of its history; -1
//! means none. Large lists are columns of equal length with one element for each item, sorted by
//! their first column: a browser has to read a run of 100,000 calls and a million packets in a
//! second or two. `web/src/story.ts` describes the same format for the page.

use raftq_results::failover::Failovers;
use raftq_results::verdicts::{CheckVerdict, RunVerdict};
use serde::Serialize;

/// The version of this format.
pub const VERSION: u32 = 1;

/// Microseconds since the start of the run; -1 where there is none.
pub type Micros = i64;

/// All data of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Story {
    /// [`VERSION`].
    pub version: u32,
    /// What was run.
    pub run: RunInfo,
    /// The verdict, and its reasons.
    pub verdict: VerdictInfo,
    /// Phases of the run, and of its rules.
    pub phases: Vec<Phase>,
    /// The fault phase.
    pub faults: Option<Span>,
    /// The nodes, with a lane each.
    pub nodes: Vec<NodeLane>,
    /// What was done: one for each activation of a rule and for each fault, as carried out.
    pub bands: Vec<Band>,
    /// The results of each rule.
    pub rules: Vec<RuleSum>,
    /// Elections, with their candidates and winners.
    pub elections: Vec<ElectionInfo>,
    /// Other points in time.
    pub moments: Vec<MomentInfo>,
    /// Periods in which no node accepted a write.
    pub unavailable: Vec<Outage>,
    /// The outages of the user's application, if there was a probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub downtimes: Option<Vec<Downtime>>,
    /// How long the cluster took to recover after healing.
    pub recovery: Option<RecoveryInfo>,
    /// The clients, by workload.
    pub loads: Vec<LoadInfo>,
    /// Their operations.
    pub calls: Calls,
    /// The clients, with a lane each.
    pub lanes: Vec<ClientLane>,
    /// Names of functions, which `calls` refers to.
    pub functions: Vec<String>,
    /// Names of keys, which `calls` refers to.
    pub keys: Vec<String>,
    /// Requests and responses in words, which `calls` refers to.
    pub texts: Vec<String>,
    /// The operations that violations are about, as indices in `calls`.
    pub blamed: Vec<usize>,
    /// The evidence of violated checks.
    pub evidence: Vec<EvidenceInfo>,
    /// Raft's invariants that were violated on the wire.
    pub alarms: Vec<AlarmInfo>,
    /// Raft's messages as read on the wire, before a verdict on their packets.
    pub messages: Messages,
    /// The names of message kinds.
    pub kinds: Vec<String>,
    /// All packets if they were logged, else the disturbed ones, if known.
    pub packets: Option<Packets>,
    /// The counts of each link that had traffic.
    pub links: Vec<LinkSum>,
    /// The counts of the network that are not zero, with their names.
    pub totals: Vec<Total>,
    /// The violations, the earliest first.
    pub violations: Vec<ViolationInfo>,
    /// The main panic of each node, the earliest first.
    pub panics: Vec<PanicInfo>,
    /// What the nodes logged.
    pub logs: LogLines,
    /// The run's files, with paths relative to the page.
    pub files: Vec<FileInfo>,
    /// Which of `messages` and `packets` are only a sample.
    pub sampled: Vec<&'static str>,
    /// What the page leaves out because of its limits, in words.
    pub left_out: Vec<String>,
}

/// What was run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RunInfo {
    /// The scenario's name; for an attached session, the name of the rule file.
    pub scenario: String,
    /// The adapter's name, with variants.
    pub adapter: Option<String>,
    /// The seed as text, because it may not fit a double.
    pub seed: String,
    /// Arguments that every node got in addition to the adapter's.
    pub args: Vec<String>,
    /// A line about each host, if the nodes were on several. Only the head of the page shows it.
    #[serde(skip)]
    pub hosts: Vec<String>,
    /// The version of raftq that made the run.
    pub raftq: String,
    /// When the run started, in RFC 3339 format, UTC.
    pub started: Option<String>,
    /// The duration of the run.
    pub length: Micros,
    /// When the rules' clock started. Times are shown to people as counted from then.
    pub origin: Micros,
    /// The run's directory.
    #[serde(rename = "folder")]
    pub directory: String,
    /// Commands that repeat the run, or help to examine it.
    pub repeat: Vec<String>,
}

/// The verdict of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct VerdictInfo {
    /// `holds`, `violated`, `undecided`, `a rule never matched` or `failed`.
    pub word: RunVerdict,
    /// The exit code of the process.
    pub exit_code: u8,
    /// The result of each check.
    pub findings: Vec<FindingInfo>,
    /// The reason for the exit code if no finding contains it, else empty.
    pub why: String,
    /// Notes that the reader must know before relying on the results.
    pub warnings: Vec<String>,
    /// The steps that led to a violation, as text; empty if there are none.
    #[serde(skip)]
    pub cause: String,
    /// The times of each fault, and what the probe has seen.
    #[serde(skip)]
    pub failovers: Failovers,
    /// When the application's downtime passed its limit, in seconds on the rules' clock.
    #[serde(skip)]
    pub down_too_long_s: Option<f64>,
}

/// One check.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct FindingInfo {
    /// Its name.
    pub check: String,
    /// `holds`, `violated`, `undecided` or `not made`.
    pub verdict: CheckVerdict,
    /// In words.
    pub detail: String,
}

/// A period.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Span {
    /// Its begin.
    pub from: Micros,
    /// Its end.
    pub to: Micros,
}

/// A part of the run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Phase {
    /// Its name.
    pub name: String,
    /// Its begin.
    pub from: Micros,
    /// Its end.
    pub to: Micros,
}

/// The states of a node over time.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct NodeLane {
    /// Its name.
    pub name: String,
    /// In order, without gaps.
    pub roles: Vec<RoleSpan>,
    /// In order, without gaps.
    pub states: Vec<StateSpan>,
}

/// A period in which a node had one role.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RoleSpan {
    /// Its begin.
    pub from: Micros,
    /// Its end.
    pub to: Micros,
    /// `leader`, `candidate`, `follower` or `unknown`.
    pub role: &'static str,
    /// The term, if known.
    pub term: Option<u64>,
}

/// A period in which a node's process was in one state.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct StateSpan {
    /// Its begin.
    pub from: Micros,
    /// Its end.
    pub to: Micros,
    /// `up`, `paused`, `down`, `starting` or `removed`.
    pub state: &'static str,
    /// What caused the state, or how the process ended.
    pub why: String,
}

/// One activation of a rule, or one fault.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Band {
    /// The name of the rule.
    pub rule: String,
    /// `packets` or `process`.
    pub kind: &'static str,
    /// When the rule became active, or the fault was done.
    pub from: Micros,
    /// Its end; the end of the run if it never ended.
    pub to: Micros,
    /// Whether it ended before the run did.
    pub ended: bool,
    /// The nodes that it is about.
    pub nodes: Vec<usize>,
    /// The links that it is about: sender and receiver.
    pub links: Vec<(usize, usize)>,
    /// In words, such as `delay 20 ms`.
    pub does: Vec<String>,
    /// Whether it drops all packets of its links.
    #[serde(skip)]
    pub is_cut: bool,
    /// How its roles were bound, and what switched it.
    pub why: String,
    /// Segments that it matched; -1 if unknown for this activation.
    pub matched: i64,
    /// Segments that it acted on; -1 if unknown.
    pub acted: i64,
    /// Segments of unknown senders that passed; -1 if unknown.
    pub leaked: i64,
}

/// The results of a rule.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RuleSum {
    /// Its name.
    pub name: String,
    /// How often it was active.
    pub activations: u64,
    /// Segments that it matched.
    pub matched: u64,
    /// Segments that it acted on.
    pub acted: u64,
    /// Segments of unknown senders that passed.
    pub leaked: u64,
    /// When it first matched.
    pub first: Micros,
    /// When it last matched.
    pub last: Micros,
    /// Whether the rule may match nothing without a warning.
    pub optional: bool,
}

/// An election.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct ElectionInfo {
    /// When the first candidate asked for votes.
    pub at: Micros,
    /// Its term.
    pub term: u64,
    /// The Raft group; empty if there is only one.
    pub group: String,
    /// The candidates.
    pub candidates: Vec<usize>,
    /// The winner; -1 if there was none.
    pub leader: i64,
    /// The time until the first message of the winner as leader.
    pub took: Micros,
}

/// A point in time.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct MomentInfo {
    /// When.
    pub at: Micros,
    /// `alarm`, `died`, `done`, `switched`, `told` or `leader`.
    pub kind: &'static str,
    /// The node that it is about; -1 if none in particular.
    pub node: i64,
    /// In words.
    pub text: String,
}

/// A period in which no node accepted a write.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Outage {
    /// Its begin.
    pub from: Micros,
    /// Its end.
    pub to: Micros,
    /// Whether a write succeeded after it.
    pub ended: bool,
}

/// A period in which the user's application did not answer.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Downtime {
    /// Its begin.
    pub from: Micros,
    /// Its end.
    pub to: Micros,
    /// Whether a request succeeded after it.
    pub ended: bool,
    /// Whether it lasted until a fault was healed.
    pub unrecovered: bool,
}

/// How long the cluster took to recover after healing.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RecoveryInfo {
    /// When the last disturbance ended.
    pub healed: Micros,
    /// The time from then to the first successful write; -1 if there was none.
    pub after: Micros,
    /// The longest time that recovery may take.
    pub limit: Micros,
}

/// The clients of one workload.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct LoadInfo {
    /// The name of the workload.
    pub workload: String,
    /// The name of the history's file.
    pub history: String,
    /// The number of clients.
    pub clients: usize,
    /// Operations that were answered.
    pub ok: u64,
    /// Operations that certainly had no effect.
    pub failed: u64,
    /// Calls whose outcome is unknown.
    pub unknown: u64,
    /// The median latency.
    pub p50: Micros,
    /// The 99th percentile of latencies.
    pub p99: Micros,
    /// The errors, the most frequent first.
    pub errors: Vec<ErrorCount>,
}

/// Why calls failed.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct ErrorCount {
    /// In words.
    pub why: String,
    /// How often it occurred.
    pub times: u64,
}

/// Operations, in columns.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Calls {
    /// When each began.
    pub begin: Vec<Micros>,
    /// When it was answered; -1 if never.
    pub end: Vec<Micros>,
    /// The client, as an index in `lanes`.
    pub lane: Vec<usize>,
    /// The function, as an index in `functions`.
    pub f: Vec<usize>,
    /// The key, as an index in `keys`; -1 if none.
    pub key: Vec<i64>,
    /// 0: answered, 1: certainly had no effect, 2: unknown.
    pub outcome: Vec<u8>,
    /// The node that was called; -1 if unknown.
    pub node: Vec<i64>,
    /// The request and the response, as an index in `texts`.
    pub text: Vec<usize>,
    /// The number of operations that each represents, including itself; empty if no operations were
    /// left out.
    pub weight: Vec<u32>,
}

/// A client.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct ClientLane {
    /// Its name.
    pub name: String,
    /// Its workload, as an index in `loads`.
    pub load: usize,
}

/// The evidence of a violated check.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct EvidenceInfo {
    /// The name of the history's file.
    pub history: String,
    /// The violated check.
    pub check: String,
    /// The key or object that it is about.
    pub object: String,
    /// What is wrong, in words.
    pub summary: String,
    /// The operations that prove it.
    pub lines: Vec<EvidenceLine>,
}

/// One operation of the evidence.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct EvidenceLine {
    /// The process that called, and its client if that is known.
    pub process: String,
    /// The node that was called.
    pub node: Option<String>,
    /// The request and the response in words.
    pub text: String,
    /// When it began.
    pub begin: Micros,
    /// When it was answered; -1 if never, or if the evidence does not need the response.
    pub end: Micros,
    /// Whether this is the operation that fits no order.
    pub blamed: bool,
    /// Its index in `calls`; -1 if it was left out there.
    pub call: i64,
}

/// A violated invariant of Raft, seen in messages.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct AlarmInfo {
    /// When.
    pub at: Micros,
    /// The invariant's name.
    pub invariant: String,
    /// In words.
    pub said: String,
    /// The messages that prove it.
    pub evidence: Vec<String>,
    /// The nodes that it is about.
    pub nodes: Vec<usize>,
}

/// Raft's messages, in columns.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Messages {
    /// When each was read.
    pub at: Vec<Micros>,
    /// The sender; -1 if unknown.
    pub from: Vec<i64>,
    /// The receiver; -1 if unknown.
    pub to: Vec<i64>,
    /// The kind, as an index in `kinds`.
    pub kind: Vec<usize>,
    /// The term; -1 if the message has none.
    pub term: Vec<i64>,
    /// 0: passed (or unknown if `delay` is -1), 1: delayed, 2: dropped, 3: reset, 4: changed.
    pub fate: Vec<u8>,
    /// The delay by raftq; 0 if none, -1 if unknown.
    pub delay: Vec<Micros>,
}

/// Packets, in columns.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Packets {
    /// When each arrived.
    pub at: Vec<Micros>,
    /// The sender; -1 if unknown.
    pub from: Vec<i64>,
    /// The receiver; -1 if unknown.
    pub to: Vec<i64>,
    /// As in [`Messages`].
    pub fate: Vec<u8>,
    /// The rule, as an index in `rules`; -1 if none.
    pub rule: Vec<i64>,
    /// The delay by raftq; 0 if none, -1 if unknown.
    pub delay: Vec<Micros>,
}

/// The counts of a link.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct LinkSum {
    /// The sender.
    pub from: usize,
    /// The receiver.
    pub to: usize,
    /// All segments.
    pub packets: u64,
    /// Segments that were dropped.
    pub dropped: u64,
    /// Segments that were trimmed.
    pub trimmed: u64,
    /// Segments that were delayed.
    pub delayed: u64,
    /// How long after their due time held packets left.
    pub late: Option<Late>,
}

/// How long after their due time packets left.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Late {
    /// The number of measured packets.
    pub count: u64,
    /// Median, us.
    pub p50: f64,
    /// 99th percentile, us.
    pub p99: f64,
    /// The latest, us.
    pub max: f64,
}

/// A count of the network.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Total {
    /// What was counted.
    pub name: String,
    /// The count.
    pub value: u64,
}

/// A violated check, or the first violation of an invariant.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct ViolationInfo {
    /// When it showed; -1 if the check judges the end of the run.
    pub at: Micros,
    /// When its evidence begins.
    #[serde(skip)]
    pub since: Micros,
    /// The name of the check.
    pub check: String,
    /// The name of the invariant, or empty.
    pub invariant: String,
    /// The node that responded, or exited.
    pub node: Option<usize>,
    /// In whole sentences.
    pub said: String,
    /// The lines that prove it.
    pub evidence: Vec<String>,
    /// For the first violation, a sentence if its node was cut off.
    pub circumstances: String,
    /// For the first violation, the faults, leaders and exits before it.
    pub before: Vec<Step>,
}

impl ViolationInfo {
    /// The name of its invariant, or else of its check.
    #[must_use]
    pub fn name(&self) -> &str {
        if self.invariant.is_empty() { &self.check } else { &self.invariant }
    }
}

/// Something that came before a violation.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Step {
    /// When.
    pub at: Micros,
    /// In words.
    pub text: String,
}

/// A panic in the log of a node.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct PanicInfo {
    /// When it was logged.
    pub at: Micros,
    /// The node.
    pub node: usize,
    /// Its place in the log, and its message.
    pub text: String,
}

/// The lines of all logs, in columns.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct LogLines {
    /// When each was logged, or up to 50 ms later.
    pub at: Vec<Micros>,
    /// Its node.
    pub node: Vec<usize>,
    /// The line.
    pub text: Vec<String>,
}

/// A file of the run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct FileInfo {
    /// Its path, relative to the page.
    pub name: String,
    /// What is in it.
    pub what: String,
}
