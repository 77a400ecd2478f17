//! The result of a run: one document, printed as tables or as JSON, and its exit code.

use super::capture::{Captured, Traced};
use super::failover::Failovers;
use super::gap::{Gap, Missing};
use super::hosts::HostOutcome;
use super::run_record::{Finding, RunRecord};
use super::verdicts::CheckVerdict;
use super::wire_outcome::WireOutcome;
use raftq_common::ledger::Ledger;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

pub use raftq_common::exit_codes::{
    BAD_INPUT, ENVIRONMENT, HOLDS, NEVER_MATCHED, UNDECIDED, VIOLATED,
};

/// The result of a run of an attached raftq.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Outcome {
    /// Seconds from the start of the rules' clock to the end.
    pub seconds: f64,
    /// Where packets were queued.
    pub topology: String,
    /// The scheduling of the verdict loop.
    pub scheduling: Cow<'static, str>,
    /// The seed of the random decisions.
    pub seed: u64,
    /// How long each fault was felt, and how long the user's application was down.
    #[serde(default, skip_serializing_if = "Failovers::is_empty")]
    pub failovers: Failovers,
    /// What each rule did, in file order.
    pub rules: Vec<RuleOutcome>,
    /// The traffic of each link that had any.
    pub links: Vec<LinkOutcome>,
    /// Totals over the cluster.
    pub totals: Totals,
    /// The hosts of the nodes, with `--fleet`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<HostOutcome>,
    /// The result of the trace, if there was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<Traced>,
    /// The result of the packet capture, if there was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capture: Option<Captured>,
    /// What was read on the wire, if the cluster has a protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wire: Option<WireOutcome>,
    /// What raftq did not see or did not do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// The results for Raft's invariants and the downtime, once [`Outcome::judged`] was called.
    #[serde(skip)]
    pub findings: Vec<Finding>,
    /// Reasons to doubt the other results.
    pub warnings: Vec<String>,
    /// The number of warnings, from the first, that were printed during the run.
    #[serde(skip)]
    pub printed: usize,
    /// The exit code for this result.
    pub exit_code: u8,
    /// The reason for an exit code other than 0, if no invariant was violated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Whether the user ended the run early. This is not an error for an attached run.
    #[serde(skip)]
    pub interrupted: bool,
}

/// What one rule did.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RuleOutcome {
    /// The name of the rule.
    pub name: String,
    /// How often the rule became active.
    pub activations: u64,
    /// Segments that the rule matched.
    pub matched: u64,
    /// Segments that the rule acted on.
    pub acted: u64,
    /// Seconds from the start to the first match.
    pub first_s: Option<f64>,
    /// Seconds from the start to the last match.
    pub last_s: Option<f64>,
    /// Segments of unknown senders that passed while the rule cut links.
    pub leaked: u64,
    /// Whether the rule may end without a match.
    pub optional: bool,
}

/// The traffic of one link.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LinkOutcome {
    /// Sending node.
    pub from: String,
    /// Receiving node.
    pub to: String,
    /// Segments on the wire. [`Totals::packets`] counts the packets that the kernel delivers.
    pub packets: u64,
    /// Those of them that were queued and judged by the rules. Missing if all were.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judged: Option<u64>,
    /// Segments dropped.
    pub dropped: u64,
    /// Segments that were reduced to their acknowledgement.
    pub trimmed: u64,
    /// Delayed segments.
    pub delayed: u64,
    /// How late held packets were released, if there were any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lateness: Option<LatenessOutcome>,
}

/// How long after their due time held packets were released.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LatenessOutcome {
    /// Packets measured.
    pub count: u64,
    /// The median, in microseconds.
    pub p50_us: f64,
    /// The 99th percentile, in microseconds.
    pub p99_us: f64,
    /// The maximum, in microseconds.
    pub max_us: f64,
}

/// Totals over the cluster.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Totals {
    /// Packets that the kernel delivered. One packet can consist of many segments on the wire,
    /// which rules and links count.
    pub packets: u64,
    /// Those of them that were queued and judged by the rules. Missing if all were.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judged: Option<u64>,
    /// Packets that could not be observed, because they came too fast. No rule concerned them.
    /// Missing if all were queued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_copied: Option<u64>,
    /// Packets that count for no link, because their connection was closed before raftq looked up
    /// their sender. No rule concerned them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unidentified: Option<u64>,
    /// The highest number of packets held at once.
    pub held_most: u64,
    /// Packets dropped because the limit of held packets was reached.
    pub overflow: u64,
    /// Packets that the kernel dropped before raftq received them.
    pub lost: u64,
    /// Packets to or from addresses that belong to no node.
    pub foreign: u64,
    /// Packets that could not be parsed.
    pub unreadable: u64,
    /// Packets whose sender is unknown.
    pub unattributed: u64,
    /// Packets dropped while an action on the process of a node was in progress.
    pub silenced: u64,
    /// Packets of unknown senders that passed during such actions.
    pub silence_leaked: u64,
    /// Connections that were reset.
    pub resets: u64,
    /// Packets in stalled directions of connections that were dropped, or reduced to their
    /// acknowledgement.
    pub stalled: u64,
    /// Lookups of the owner of a socket.
    pub asked: u64,
    /// Packets that raftq sent itself: copies, and resets or errors to the ends of connections.
    pub injected: u64,
    /// Packets that raftq could not send.
    pub not_injected: u64,
    /// Copies of packets that were not made because there was no room.
    pub copies_lost: u64,
    /// Packets that should have been corrupted and could not be.
    pub undamaged: u64,
    /// Ends of cut connections that could not be reset when the cut ended.
    pub unhealed: u64,
    /// Connections whose state was discarded early.
    pub flows_evicted: u64,
    /// Verdicts that the kernel refused.
    pub refused: u64,
    /// Messages from the kernel that could not be parsed.
    pub garbled: u64,
    /// How late held packets were released, over all links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lateness: Option<LatenessOutcome>,
}

impl Outcome {
    /// Sets the times of the faults, as far as its gaps leave them known.
    pub fn set_failovers(&mut self, failovers: Failovers) {
        self.failovers = failovers;
        for gap in self.gaps.iter().filter(|gap| gap.missing == Missing::Host) {
            self.failovers.lose_host(gap.from_s);
        }
    }

    /// Whether an invariant was violated on the wire.
    #[must_use]
    pub fn is_violated(&self) -> bool {
        self.wire.as_ref().is_some_and(WireOutcome::is_violated)
    }

    /// Sets the exit code for a cluster without clients of raftq. Unless the user
    /// `names_protocol`, traffic of which nothing can be read is no gap: it may be encrypted.
    #[must_use]
    pub fn judged(mut self, names_protocol: bool) -> Self {
        if self.gaps.iter().any(|gap| gap.missing == Missing::Node) {
            self.wire.iter_mut().for_each(WireOutcome::doubt_members);
        }
        let checked = self.wire.iter().map(|wire| {
            let mut checked = wire.checked();
            let is_read = wire.coverage.messages > 0
                && wire.coverage.unread_bytes == 0
                && wire.gap().is_none();
            if (is_read || !names_protocol) && !wire.says_something() {
                checked.ledger = Ledger::default();
            }
            checked
        });
        let mut downtime = self.failovers.checked();
        if let Some(downtime) = &mut downtime
            && downtime.verdict() == CheckVerdict::Holds
            && self.interrupted
        {
            downtime.cast_doubt("raftq was interrupted; let the rules end, or use --for");
        }
        let checked = checked.chain(downtime).collect();
        let record = RunRecord { named: Vec::new(), checked, gaps: self.gaps.clone() };
        let decided = record.decide_session();
        // Rules that may have been left in the firewall are more urgent than a violation.
        if self.exit_code == ENVIRONMENT {
            return Self { findings: decided.checks, ..self };
        }
        let exit_code = decided.verdict.exit_code();
        Self { exit_code, why: decided.why, findings: decided.checks, ..self }
    }

    /// Whether the run would hold if all its rules had matched a packet.
    #[must_use]
    pub fn lacks_only_matches(&self) -> bool {
        self.exit_code == NEVER_MATCHED
            && self.gaps.iter().all(|gap| gap.missing == Missing::Match)
            && self.findings.iter().all(|finding| finding.verdict != CheckVerdict::Undecided)
    }
}

impl RuleOutcome {
    /// Whether it has acted on a packet, or why not.
    pub fn has_acted(&self) -> Result<(), String> {
        let Self { name, activations, matched, acted, .. } = self;
        match (activations, matched, acted) {
            (0, 0, _) => Err(format!("rule `{name}` never matched: it never became active")),
            (_, 0, _) => Err(format!("rule `{name}` never matched")),
            (_, _, 0) => Err(format!("rule `{name}` matched {matched} packets, and acted on none")),
            _ => Ok(()),
        }
    }
}
