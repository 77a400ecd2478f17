//! The option `--program`.

use raftq_harness::adapter::given_program;

/// The binary that the nodes run.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ProgramArg {
    /// Test this binary instead of the adapter's, such as ./bin/etcd
    #[arg(long, value_name = "PATH", value_parser = full_path)]
    pub(super) program: Option<String>,
}

fn full_path(typed: &str) -> Result<String, String> {
    given_program(typed).map_err(|error| error.to_string())
}
