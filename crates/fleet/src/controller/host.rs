//! What the controller knows of one host.

use super::link::Link;
use crate::clock_offset::Offsets;
use crate::counters::Counted;
use crate::messages::EndedThere;
use raftq_common::time::Nanos;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_kernel::net::round_trips::RoundTrip;
use raftq_kernel::queue::losses::Losses;
use raftq_results::hosts::HostOutcome;
use std::collections::BTreeMap;

/// A host with nodes, and its agent.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) link: Link,
    pub(super) local: Vec<NodeId>,
    pub(super) offsets: Offsets,
    /// The common start there, by the time from which it applies. Both are on the host's own clock.
    pub(super) starts: BTreeMap<Nanos, Nanos>,
    /// How long after that start the rules' clock started.
    pub(super) lead: Nanos,
    /// Whether its rules have ended, and it only reads messages.
    pub(super) observes: bool,
    /// The time of day there, less its monotonic clock.
    pub(super) since_1970: Nanos,
    /// The largest error that the rules' clock has had there.
    pub(super) clock_error: Nanos,
    pub(super) adopted_within: Option<Nanos>,
    /// When it was last known to keep up with orders and news.
    pub(super) heard: Nanos,
    /// How many messages with news have come.
    pub(super) said: u64,
    /// Its counters, by the version of their table.
    pub(super) counted: BTreeMap<u64, Counted>,
    pub(super) losses: Losses,
    pub(super) trips: Vec<RoundTrip>,
    /// Events that it has left out.
    pub(super) dropped: u64,
    pub(super) ended: Option<EndedThere>,
}

impl Host {
    pub(super) fn new(link: Link, local: Vec<NodeId>) -> Self {
        Self {
            link,
            local,
            offsets: Offsets::default(),
            starts: BTreeMap::new(),
            lead: Nanos::ZERO,
            observes: false,
            since_1970: Nanos::ZERO,
            clock_error: Nanos::ZERO,
            adopted_within: None,
            heard: Nanos::ZERO,
            said: 0,
            counted: BTreeMap::new(),
            losses: Losses::default(),
            trips: Vec::new(),
            dropped: 0,
            ended: None,
        }
    }

    /// Whether its rules are in place.
    pub(super) fn is_attached(&self) -> bool {
        !self.link.is_lost() && self.ended.is_none()
    }

    /// The common start, on the host's own clock.
    pub(super) fn started(&self) -> Nanos {
        self.starts.values().next_back().copied().unwrap_or_default()
    }

    /// A time of day of this host on the rules' clock, in nanoseconds.
    pub(super) fn since_start(&self, day: Nanos) -> i64 {
        let at = day.saturating_sub(self.since_1970);
        let start = self.starts.range(..=at).next_back().map_or(0, |(_, start)| start.0);
        at.0.wrapping_sub(start + self.lead.0).cast_signed()
    }

    pub(super) fn nodes(&self, table: &Table) -> Vec<String> {
        self.local.iter().map(|id| table.nodes[usize::from(id.0)].name.clone()).collect()
    }

    pub(super) fn outcome(&self, table: &Table) -> HostOutcome {
        HostOutcome {
            name: self.link.host.clone(),
            nodes: self.nodes(table),
            clock_error_ns: self.clock_error.0,
            adopted_within_ns: self.adopted_within.map(|time| time.0),
            lost: self.link.lost.get().cloned(),
        }
    }
}
