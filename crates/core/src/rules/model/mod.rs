//! Small types that rules are made of, in files and in the table.
//!
//! ```text
//! raft_conditions  the messages that a rule matches, and the events that activate it
//! roles            sets of nodes that depend on the leader; links: sets of links
//! random           models of loss and of delays; distribution: netem's tables
//! pattern          bytes that payloads are searched for
//! probe            the user's probe
//! names            valid names; format: shares and ranges as text
//! ```

pub(crate) mod distribution;
pub(crate) mod format;
pub(crate) mod links;
pub(crate) mod names;
pub(crate) mod pattern;
pub(crate) mod probe;
pub(crate) mod raft_conditions;
pub(crate) mod random;
pub(crate) mod roles;
