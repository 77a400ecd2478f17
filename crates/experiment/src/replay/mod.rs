//! Repeats a run from its directory: `recipe` stores what is needed for that, `compare` shows how
//! similar the two runs are.
//!
//! The decisions (hashes of seed, rule, link, connection and segment), the schedule with all its
//! random choices, and the clients' operations are repeated. The system's own timing is not: when
//! it elects which leader, when it sends which packets, and therefore how often a rule matches.

mod compare;

pub use compare::Comparison;
pub use raftq_results::recipe::Recipe;
