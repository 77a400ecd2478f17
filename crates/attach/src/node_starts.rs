//! Probes each node that raftq starts for the secrets of TLS. Its command may be a script or a
//! wrapper, which becomes the Go program later, or starts it as a child.

use super::tls::PeerSecrets;
use crossbeam_channel::bounded;
use raftq_common::clock::{Deadline, pause};
use raftq_common::process::{self, Stat};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long the start of the next node waits for the program, and how long that is looked for.
const AWAITED_FOR: Duration = Duration::from_secs(3);
const SOUGHT_FOR: Duration = Duration::from_secs(20);
const STEP: Duration = Duration::from_millis(20);

/// The most wrappers between a node's command and its program.
const DEPTH_MAX: usize = 8;

/// Probes nodes as they start.
pub struct NodeStarts {
    secrets: Arc<PeerSecrets>,
    /// Whether a start has waited in vain, as for a node that is no Go program.
    was_in_vain: AtomicBool,
}

impl NodeStarts {
    /// Its probes deliver to `secrets`.
    pub fn new(secrets: Arc<PeerSecrets>) -> Self {
        Self { secrets, was_in_vain: AtomicBool::new(false) }
    }

    /// Probes a process that is about to run `binary`, or else the program that this starts.
    pub fn probe(&self, pid: u32, binary: &Path) -> Result<(), String> {
        if self.secrets.probe(pid, Some(binary)) == Ok(true) {
            return Ok(());
        }
        let (secrets, (sender, result)) = (Arc::clone(&self.secrets), bounded(1));
        let thread = std::thread::Builder::new().name("raftq-probe".into());
        thread.spawn(move || drop(sender.send(seek(&secrets, pid)))).map_err(|e| e.to_string())?;
        if self.was_in_vain.load(Ordering::Relaxed) {
            return Ok(());
        }
        result.recv_timeout(AWAITED_FOR).unwrap_or_else(|_| {
            self.was_in_vain.store(true, Ordering::Relaxed);
            Ok(())
        })
    }
}

/// Probes the first Go program with TLS among a process and its descendants.
fn seek(secrets: &PeerSecrets, node: u32) -> Result<(), String> {
    let deadline = Deadline::after(SOUGHT_FOR);
    let is_of_node = |pid: &u32| {
        let parents = std::iter::successors(Some(*pid), |pid| Some(Stat::of(*pid)?.parent));
        parents.take(DEPTH_MAX).any(|pid| pid == node)
    };
    while !deadline.passed() && Stat::of(node).is_some_and(|stat| !stat.is_ending()) {
        for pid in process::all().filter(is_of_node) {
            if secrets.probe(pid, None)? {
                return Ok(());
            }
        }
        pause(STEP);
    }
    Ok(())
}
