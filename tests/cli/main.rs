//! Tests of the program `raftq` that need no root.

mod check_cli;
mod get;
mod inputs;
mod lint_cli;
#[cfg(feature = "nats")]
mod nats_driver;
mod new;
mod node_members;
mod openapi;
mod released;
mod report_golden;
mod run_cli;
mod simulate_formats;
mod simulate_golden;
mod summary;
