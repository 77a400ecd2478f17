//! What verdict loops on other hosts report.

use raftq_common::time::Nanos;
use raftq_kernel::net::round_trips::RoundTrip;
use raftq_kernel::queue::losses::Losses;
use raftq_results::gap::Gap;
use raftq_results::hosts::HostOutcome;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The present state of other hosts, shared between threads.
#[derive(Clone, Debug, Default)]
pub struct Live(Arc<Mutex<Gauges>>);

/// What other hosts have measured.
#[derive(Debug, Default)]
pub struct Gauges {
    /// Packets that the queues there lost.
    pub losses: Losses,
    /// Round trips between the nodes, sorted by sender and receiver.
    pub trips: Vec<RoundTrip>,
    /// When a live view last asked for them. Without one they are not measured.
    pub watched: Option<Nanos>,
    /// The largest error of a host's clock.
    pub clock_error: Nanos,
}

impl Live {
    /// Reads or changes it.
    pub fn lock(&self) -> MutexGuard<'_, Gauges> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What all other hosts reported when they ended, added up.
#[derive(Clone, Debug, Default)]
pub struct RemoteReports {
    /// The result of each host.
    pub hosts: Vec<HostOutcome>,
    /// Whether a network device went down.
    pub device_gone: bool,
    /// Whether another program had removed rules of raftq.
    pub rules_removed: bool,
    /// What was not seen or not done there.
    pub gaps: Vec<Gap>,
    /// Reasons to doubt the results.
    pub warnings: Vec<String>,
    /// What could not be cleaned up, or has failed.
    pub errors: Vec<String>,
}
