//! What an observer has seen in the messages of a run, with the evidence of its alarms.

use crate::wire_outcome::WireOutcome;
use raftq_core::observe::{Alarm, Observer, Watched};

/// The results of a watcher.
#[derive(Debug)]
pub struct WatcherResults {
    /// What the observer saw.
    pub watched: Watched,
    /// Invariants that were violated, each with the messages that prove it.
    pub alarms: Vec<(Alarm, Vec<String>)>,
    /// What came close to a violation.
    pub warnings: Vec<(Alarm, Vec<String>)>,
    /// The protocol of the messages, by name.
    pub protocol: String,
    /// Why the file is incomplete, if it is.
    pub unwritten: Option<String>,
}

impl WatcherResults {
    /// Collects the results of an observer.
    #[must_use]
    pub fn of(observer: &Observer, protocol: &str, unwritten: Option<String>) -> Self {
        let with_evidence = |alarm: &Alarm| (alarm.clone(), observer.evidence(alarm));
        let alarms = observer.alarms().iter().map(with_evidence).collect();
        let watched = observer.finish();
        let warnings = watched.warnings.iter().map(with_evidence).collect();
        Self { watched, alarms, warnings, protocol: protocol.into(), unwritten }
    }

    /// The same for the summary, with the names of these nodes.
    #[must_use]
    pub fn outcome(&self, nodes: &[String]) -> WireOutcome {
        let Self { watched, alarms, warnings, protocol, unwritten } = self;
        let both = [alarms.as_slice(), warnings];
        WireOutcome::new(protocol, nodes, watched, both, unwritten.clone())
    }
}
