//! A cluster whose nodes are on several hosts: `raftq --fleet URL`.
//!
//! ```text
//!  controller                      NATS server                  an agent on each host
//!  control/ --orders--> hosts/   --> table in a bucket, orders --> remote_session.rs --> control/
//!  --> verdict
//!           <-reports--           <-- reports, counters, clocks <--        <--          <-- loop
//! ```
//!
//! Packets are queued where their receiver is, so each agent judges them alone. All have the same
//! table and the same clock.
//!
//! ```text
//! messages.rs      what hosts send each other
//! signed.rs        the signed envelope of what a controller sends
//! validate.rs      checks what has come from another host
//! retransmit.rs    what may have to be sent again
//! clock_offset.rs  how far the clocks of two hosts are apart
//! wire.rs          the Raft messages that all hosts have read
//! counters.rs      counters of several hosts, added up
//! self_check.rs    whether rules would disturb the fleet's own traffic
//! agent/           `raftq agent`: attaches to the nodes of its host
//! controller/      finds the agents and takes the place of the verdict loop
//! setup/           `raftq fleet up`, `down` and `keys`
//! ```

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod agent;
mod clock_offset;
pub mod controller;
mod counters;
mod messages;
mod retransmit;
mod self_check;
pub mod setup;
mod signed;
mod validate;
mod wire;

pub use messages::Pace;
pub use self_check::check;
pub use validate::PATIENCE_MIN;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The hint if agents may start no nodes.
const NO_NODES: &str = "to test a cluster that runs already, add --attach with the URL of a node; \
                        to start new nodes, run the agents without --attach-only, --allow-ports \
                        and --allow-faults";

/// What it means that a server has no login.
const NO_LOGIN: &str = "the fleet's server needs no login (TLS alone is none): all who reach it \
    can read captured packets and logs, and falsify results; `raftq fleet keys` creates a login";

/// What it means that an agent has no key.
fn no_key(is_open: bool, programs: bool) -> String {
    let who = if is_open { "reach" } else { "can log in to" };
    let can = if programs {
        "run programs as root"
    } else {
        "do what the agent's limits allow, such as ending processes,"
    };
    format!(
        "the agent has no --controller-key: all who {who} the fleet's server can {can} on its \
         host; `raftq fleet keys` creates a key"
    )
}

/// Ignores lock poisoning: after a panic, rules and processes still have to be removed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn host_name() -> String {
    nix::unistd::gethostname().map_or("host".into(), |name| name.to_string_lossy().into_owned())
}
