//! `raftq get`: downloads the systems that adapters start.

use super::bad_input;
use raftq_control::status;
use raftq_harness::adapter::Adapter;
use raftq_results::outcome::ENVIRONMENT;
use std::process::ExitCode;

/// Download the system of an adapter, such as etcd; needs no root.
///
/// It comes from Debian, PyPI, conda-forge or a release archive, by apt-get, pip, micromamba or
/// curl, and goes into your cache directory (~/.cache/raftq), where `raftq run` finds it, also with
/// sudo. Nothing is installed. Some systems, such as etcd:v3.7, are built there with Go or Maven.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct GetArgs {
    /// The adapter, with variants as in etcd:3.5
    #[arg(value_name = "ADAPTER", required = true)]
    adapters: Vec<String>,
}

/// Downloads the systems, and prints where they are.
pub(super) fn run(args: &GetArgs) -> ExitCode {
    for name in &args.adapters {
        let adapter = match Adapter::load(name) {
            Ok(adapter) => adapter,
            Err(e) => return bad_input(&format!("{e}\n")),
        };
        match adapter.get(|line| status::put(&format!("{line}\n"))) {
            Ok(program) => status::put(&format!("{name}: {}\n", program.display())),
            Err(e) => {
                status::put(&format!("{e}\n"));
                return ExitCode::from(ENVIRONMENT);
            }
        }
    }
    ExitCode::SUCCESS
}
