//! The product of two lists: each fault, in each situation and at each file operation. Nothing here
//! knows a system or a bug.
//!
//! ```text
//! situation.rs     how each situation is brought about
//! disturbance.rs   what each fault does to a node in it
//! episode.rs       the steps of some pairs;  attempt.rs  one of them in a run
//! chain.rs         several on one node, without healing
//! evidence.rs      whether a run has reached a pair;  client_state.rs  its watches and leases
//! file_points.rs   the operations that runs have seen
//! calls.rs         the calls that an adapter lists
//! names.rs         what `--moves` calls them
//! ```

pub(super) mod attempt;
pub(super) mod chain;
pub(super) mod client_state;
pub(super) mod disturbance;
pub(super) mod episode;
pub(super) mod evidence;
pub(super) mod file_points;
pub(super) mod names;
pub(super) mod situation;
