//! Finds violations and reduces them, by many runs of changed scenarios.
//!
//! Each run is a `raftq run` of an ordinary scenario file, in a process of its own. So whatever is
//! found here can be repeated without this code.
//!
//! ```text
//! campaign.rs     runs plans, and keeps the violations
//! corpus.rs       chooses the next plan by what earlier ones led to
//! first_plans.rs  the first plans
//! plan.rs         a sequence of faults, and its scenario
//! faults.rs       the faults, and their rules
//! shrink.rs       tries smaller scenarios (reductions.rs: which ones)
//! survivable.rs   which smaller ones a correct system still survives
//! diagram.rs      the messages and calls that led to a violation
//! behaviour.rs    what the nodes did in a run
//! runs.rs         runs in parallel
//! yaml.rs         writes scenarios
//! ```

mod behaviour;
pub mod campaign;
mod corpus;
mod diagram;
mod faults;
mod first_plans;
mod plan;
mod reductions;
mod runs;
pub mod shrink;
mod survivable;
mod yaml;

pub use faults::names as fault_names;
