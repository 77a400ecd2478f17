//! The permission to act on a node that raftq did not start. Only the user's flag creates it.
//!
//! ```
//! # use raftq_nemesis::{foreign::Foreign, permission::FaultFlags};
//! # use raftq_harness::cluster::NodeAction;
//! fn kill(nodes: &Foreign, flags: FaultFlags) {
//!     if let Some(permission) = flags.permission() {
//!         let _ = nodes.act(permission, 0, &NodeAction::Kill, true);
//!     }
//! }
//! assert!(FaultFlags::default().permission().is_none());
//! ```
//!
//! Code cannot make one of its own:
//!
//! ```compile_fail,E0451
//! # use raftq_nemesis::{foreign::Foreign, permission::Permission};
//! # use raftq_harness::cluster::NodeAction;
//! fn kill(nodes: &Foreign) {
//!     let _ = nodes.act(Permission { is_disposable: false }, 0, &NodeAction::Kill, true);
//! }
//! ```
//!
//! Nor can it set the flag:
//!
//! ```compile_fail,E0616
//! raftq_nemesis::permission::FaultFlags::default().allow_process_faults = true;
//! ```
//!
//! Or parse one:
//!
//! ```compile_fail,E0277
//! let _ = serde_json::from_str::<raftq_nemesis::permission::Permission>("{}");
//! ```

use raftq_common::time::Nanos;
use serde::{Deserialize, Serialize};

/// The option by which a hunt keeps its runs from ending a majority of the nodes.
pub const ONLY_MINORITY: &str = "--only-minority";

/// What the command line allows. The default allows nothing.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct FaultFlags {
    /// Allow rules to kill, crash, stop, pause and resume the nodes' processes, to change their
    /// clocks and limits, and to run commands. raftq starts only containers and services again
    #[arg(long)]
    allow_process_faults: bool,
    /// The cluster and its data may be lost: allow faults that cannot be undone, and let a hunt end
    /// all nodes at once and change clocks
    #[arg(long)]
    disposable: bool,
    /// Accept an outage: allow faults in a degraded cluster, and go on if it stops committing
    #[arg(long)]
    allow_degraded: bool,
    /// End all faults if the cluster commits nothing for this long [default: the adapter's]
    #[arg(long, value_name = "TIME", value_parser = failover_time)]
    failover_within: Option<Nanos>,
    #[arg(long, hide = true)]
    only_minority: bool,
}

/// Proves that the user has passed `--allow-process-faults`.
#[derive(Clone, Copy, Debug)]
pub struct Permission {
    is_disposable: bool,
}

/// What a controller's request says about its permission. It proves nothing, and cannot become a
/// [`Permission`]: an agent relies on the request's signature and on its own limits.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Claim {
    is_disposable: bool,
}

impl FaultFlags {
    /// The permission, if the user has given it.
    #[must_use]
    pub fn permission(self) -> Option<Permission> {
        self.allow_process_faults.then_some(Permission { is_disposable: self.disposable })
    }

    /// Whether the cluster and its data may be lost.
    #[must_use]
    pub fn is_disposable(self) -> bool {
        self.disposable
    }

    pub(super) fn allows_degraded(self) -> bool {
        self.allow_degraded
    }

    pub(super) fn failover_within(self) -> Option<Nanos> {
        self.failover_within
    }

    pub(super) fn ends_only_minority(self) -> bool {
        self.only_minority
    }

    /// The same options, for another raftq.
    pub fn words(self) -> impl Iterator<Item = String> {
        let all = [
            (self.allow_process_faults, "--allow-process-faults"),
            (self.disposable, "--disposable"),
            (self.allow_degraded, "--allow-degraded"),
            (self.only_minority, ONLY_MINORITY),
        ];
        let limit =
            self.failover_within.map(|it| format!("--failover-within={}ms", it.0 / 1_000_000));
        all.into_iter().filter(|(is_set, _)| *is_set).map(|(_, word)| word.to_owned()).chain(limit)
    }
}

/// Signs of a commit may be a second apart in a healthy cluster.
fn failover_time(text: &str) -> Result<Nanos, String> {
    let time = Some(raftq_core::rules::duration(text)?).filter(|it| *it >= Nanos::from_secs(2));
    time.ok_or_else(|| "it has to be at least 2s".into())
}

impl Permission {
    pub(super) fn claim(self) -> Claim {
        Claim { is_disposable: self.is_disposable }
    }
}

impl Claim {
    pub(super) fn is_disposable(self) -> bool {
        self.is_disposable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_has_the_format_of_released_versions() {
        let claim = Permission { is_disposable: true }.claim();
        assert_eq!(serde_json::json!(claim).to_string(), r#"{"is_disposable":true}"#);
    }
}
