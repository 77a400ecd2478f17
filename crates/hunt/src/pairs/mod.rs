//! The product of two lists: each fault, in each situation and at each file operation. Nothing here
//! knows a system or a bug.
//!
//! ```text
//! situation.rs     how each situation is brought about
//! disturbance.rs   what each fault does to a node in it
//! episode.rs       the steps of some pairs;  attempt.rs  one of them in a run
//! evidence.rs      whether a run has reached a pair;  client_state.rs  its watches and leases
//! matrix.rs        what all runs have reached;  file_points.rs  the operations that they have seen
//! choice.rs        which pairs come next
//! names.rs         what `--moves` calls them
//! ```

pub(super) mod attempt;
pub(super) mod choice;
mod client_state;
mod disturbance;
mod episode;
pub(super) mod evidence;
mod file_points;
pub(super) mod matrix;
pub(super) mod names;
pub(super) mod situation;
