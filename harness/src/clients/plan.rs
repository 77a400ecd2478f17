//! What the clients of a load do, and the state that they share.

use super::counts::Tally;
use super::gate::Gate;
use super::writer::Recorder;
use crate::Result;
use crate::history::Function;
use crate::number::to_usize;
use crate::system::Session;
use crate::workloads::{Keys, Settings, Workload};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// What the clients do.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The workload that they run.
    pub workload: &'static dyn Workload,
    /// The number of earlier loads with this workload. Each gets its own keys.
    pub earlier: usize,
    /// Letters for the names of its keys, if an earlier run may have left the usual ones.
    pub run_id: String,
    /// The number of clients, at least one.
    pub clients: usize,
    /// Calls per second of all clients together. By default, clients call as fast as they get
    /// answers.
    pub rate: Option<u32>,
    /// The number of different keys in use at a time.
    pub keys: usize,
    /// How much some keys are preferred: the exponent of [`Skew`].
    pub skew: f64,
    /// Weights of the functions; if empty, the workload's defaults.
    pub mix: Vec<(Function, u32)>,
    /// The pause between two operations of a client.
    pub think: Duration,
    /// The time limit of an operation.
    pub timeout: Duration,
    /// Whether a client waits longer and longer while its operations fail.
    pub backs_off: bool,
    /// Which clients stay with their node after a failure.
    pub sticky: Sticky,
    /// The number of operations after which a key is replaced.
    pub per_key: u64,
    /// The values of the workload's own keys.
    pub settings: Settings,
    /// The seed of all random choices.
    pub seed: u64,
    /// The start of the run's clock.
    pub epoch: Duration,
    /// The namespace in which the clients run.
    pub netns: Option<PathBuf>,
    /// The nodes' names.
    pub nodes: Vec<String>,
    /// Pauses the clients.
    pub gate: Gate,
    /// The node at which a call has succeeded last. The loads of a run share it, since one with few
    /// calls would spend them on finding the leader.
    pub serving: Arc<AtomicUsize>,
}

/// Which clients stay with their node after a failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Sticky {
    /// Each goes on at the next node.
    #[default]
    None,
    /// Each goes where another client has just succeeded. But every second one stays with a node
    /// that does not respond, such as a leader that is cut off.
    Half,
    /// Each always uses the same node.
    All,
}

impl Plan {
    /// The number of further clients that only observe, and how long each of their operations
    /// lasts.
    pub(super) fn observers(&self) -> (usize, Duration) {
        self.workload.description().observers.map_or((0, Duration::ZERO), |(count, lasting)| {
            (to_usize(self.settings[count.key]), Duration::from_nanos(self.settings[lasting.key]))
        })
    }
}

/// Creates a session with a node, counted from 0.
pub type Sessions = Arc<dyn Fn(usize) -> Result<Box<dyn Session>> + Send + Sync>;

/// State that all clients of a load share.
pub(super) struct Shared {
    pub(super) plan: Plan,
    pub(super) keys: Arc<Keys>,
    pub(super) sessions: Sessions,
    pub(super) recorder: Recorder,
    pub(super) stop: AtomicBool,
    /// The number of process numbers in use.
    pub(super) processes: AtomicU64,
    pub(super) answered: AtomicU64,
    pub(super) unrecorded: AtomicU64,
    pub(super) tally: Mutex<Tally>,
}

/// Converts to nanoseconds, the unit of the history.
pub(super) fn nanos(t: Duration) -> u64 {
    u64::try_from(t.as_nanos()).unwrap_or(u64::MAX)
}
