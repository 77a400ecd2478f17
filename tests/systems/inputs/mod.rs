//! Inputs that need root, a cluster or a server, and their results. The others are in
//! `tests/cli/inputs.rs`.

mod adapters;
mod liveness;
mod loopback;
mod released;
mod rules;
mod runs;
mod systems;
