//! How much of the wire was read, and the gaps that follow from the rest.

use super::gap::{Gap, Missing};
use super::obligations::{Declared, Obligations};
use raftq_common::text::shown;
use raftq_core::observe::{Coverage, Watched};
use raftq_core::packet::NodeId;
use raftq_core::rules::table::CLIENTS;
use raftq_core::wire::Unread;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt::Write;

/// Records without a balance were judged by this percentage of readable time, and keep their
/// verdicts.
const READABLE_MIN: f64 = 90.0;

/// The most links and causes that are printed. The JSON document has all of them.
const UNREAD_LISTED: usize = 6;

/// How much of the traffic between nodes could be read.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CoverageOutcome {
    /// The number of connections.
    pub connections: u64,
    /// Connections that were read from their first byte.
    pub whole_connections: u64,
    /// Connections at the same ports that carry something other than Raft.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub other_connections: u64,
    /// Messages that were read.
    pub messages: u64,
    /// Messages that were read and not checked, because there was no time or a limit was reached.
    pub missed: u64,
    /// How often a direction of a connection became unreadable.
    pub lost: u64,
    /// The percentage of time, over all directions of Raft connections, in which messages could be
    /// read.
    pub percent_of_time: f64,
    /// Bytes that could not be read.
    pub unread_bytes: u64,
    /// Why a direction last became unreadable. Not part of records or JSON documents.
    #[serde(skip)]
    pub why: Option<&'static str>,
    /// Messages that do not fit the description of the protocol.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub misread: u64,
    /// Paths of the description that were never found, and calls and messages that do not fit it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<String>,
    /// The bytes that may have had Raft messages and were not read, by link and cause. Missing in
    /// the results of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unaccounted: Option<Vec<Gap>>,
    /// The nodes of which no message was read, although there were messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_nodes: Vec<String>,
    /// Whether the end mark of the record is missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_off: bool,
}

impl CoverageOutcome {
    pub(super) fn new(watched: &Watched, nodes: &[String]) -> Self {
        let Coverage { flows, whole_flows, other_flows, lost, unread, last_lost, misread, .. } =
            watched.coverage.unwrap_or_default();
        let share = watched.coverage.map_or(0.0, |coverage| coverage.share());
        let balance = watched.balance.as_ref();
        // A message whose sender is unknown may be of any node.
        let knows_senders =
            balance.is_some() && watched.messages > 0 && !watched.senders.contains(&None);
        let silent = nodes.iter().enumerate().filter(|(i, name)| {
            knows_senders && *name != CLIENTS && !watched.senders.contains(&Some(NodeId::at(*i)))
        });
        Self {
            connections: flows,
            whole_connections: whole_flows,
            other_connections: other_flows,
            messages: watched.messages + watched.missed,
            missed: watched.missed + watched.unjudged,
            lost,
            percent_of_time: (share * 1000.0).round() / 10.0,
            unread_bytes: unread,
            why: last_lost.map(raftq_core::wire::Cause::text),
            misread,
            doubts: watched.doubts.clone(),
            unaccounted: balance
                .map(|it| it.unread.iter().map(|one| gap(one, watched, nodes)).collect()),
            silent_nodes: silent.map(|(_, name)| name.clone()).collect(),
            is_cut_off: watched.coverage.is_none(),
        }
    }

    /// Everything that may hide a message. `span` is for the gaps whose times are unknown.
    #[must_use]
    pub fn gaps(&self, span: (f64, f64)) -> Vec<Gap> {
        let Self { missed, lost, percent_of_time, unaccounted, silent_nodes, .. } = self;
        let mut obligations = Obligations::default();
        if !self.doubts.is_empty() {
            let (paths, causes) =
                (Declared::DescriptionPath("paths".into()), self.doubts.join("; "));
            obligations.declare(paths.clone());
            obligations.observe(
                &paths,
                Err(format!("the description of the protocol does not fit: {causes}")),
            );
        }
        obligations.declare(Declared::Protocol);
        if !self.is_cut_off {
            obligations.observe(&Declared::Protocol, Ok(()));
        }
        let mut gaps = obligations.into_gaps(span);
        gaps.extend(unaccounted.iter().flatten().cloned());
        let mut add = |cause: String| gaps.push(Gap::new(Missing::Messages, cause, span));
        if *missed > 0 {
            add(format!("{missed} messages were read and not checked"));
        }
        if unaccounted.is_none() && *lost > 0 && *percent_of_time < READABLE_MIN {
            add(format!("connections became unreadable {lost} times"));
        }
        if !silent_nodes.is_empty() {
            let nodes = silent_nodes.join(", ");
            add(format!("no message of {nodes} was read; check its peer port, or run for longer"));
        }
        gaps
    }

    /// How much was readable. A few unread bytes do not show in the percentage.
    pub(super) fn readable(&self) -> String {
        if self.percent_of_time >= 100.0 && self.unaccounted.iter().flatten().next().is_some() {
            return "not all readable".into();
        }
        if self.percent_of_time >= 100.0 && self.messages == 0 {
            return "nothing to read".into();
        }
        format!("{:.1} % of the time readable", self.percent_of_time)
    }

    /// What could not be read or checked, one per line. Empty if there are no gaps.
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        let why = self.why.map_or(String::new(), |why| format!(" (last: {why})"));
        if self.messages == 0 && self.unread_bytes > 0 {
            let bytes = self.unread_bytes;
            let _ = writeln!(text, "  none of {bytes} bytes could be read{why}");
        } else if self.lost > 0 {
            let times = self.lost;
            let _ = writeln!(text, "  connections became unreadable {times} times{why}");
        }
        if self.messages > 0 && self.other_connections > 0 && self.unread_bytes > 0 {
            let others = self.other_connections;
            let _ = writeln!(text, "  {others} more connections had other traffic than Raft");
        }
        for gap in self.unaccounted.iter().flatten().take(UNREAD_LISTED) {
            let _ = writeln!(text, "  {}", gap.cause);
        }
        for doubt in &self.doubts {
            let _ = writeln!(text, "  {doubt}");
        }
        if self.missed > 0 {
            let _ = writeln!(text, "  {} messages were read and not checked", self.missed);
        }
        text
    }
}

fn gap(unread: &Unread, watched: &Watched, nodes: &[String]) -> Gap {
    let name = |node: u16| nodes.get(usize::from(node));
    let link = unread.link.and_then(|[from, to]| name(from).zip(name(to)));
    let link = link.map_or(String::new(), |(from, to)| format!(" from {from} to {to}"));
    let count = if unread.bytes == 0 { "some".into() } else { unread.bytes.to_string() };
    let [first, last] = [unread.first, unread.last].map(|at| at.seconds_since(watched.rules_start));
    let cause = format!(
        "{count} bytes{link} were not checked, at {first:.3} to {last:.3} s: {}; {}",
        shown(&unread.cause),
        unread.next_step()
    );
    Gap::new(Missing::Messages, cause, (first, last))
}
