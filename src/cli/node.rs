//! `raftq node`: one node of the embedded cluster, in the foreground.

use raftq_node::NodeArgs;
use std::process::ExitCode;

/// Run a node of the embedded Raft key-value cluster.
///
/// It stores its log in --data, listens for peers at its address in --peers, and serves HTTP at
/// --listen-client: GET, PUT and DELETE /kv/KEY, POST /kv/KEY/cas, GET /kv?prefix=P, GET /status,
/// and POST /admin/add, remove, transfer, compact. `RUST_LOG=info` shows leaders and connections.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs it. Returns only if that fails.
pub(super) fn run(args: &Args) -> ExitCode {
    match raftq_node::run(&args.node) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            raftq_control::status::put(&format!("raftq node: {error}\n"));
            ExitCode::from(error.exit_code)
        }
    }
}
