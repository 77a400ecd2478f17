//! `raftq clean`: removes what killed raftq processes left behind.

use super::lint::put;
use raftq_control::status;
use raftq_kernel::recovery::clean::clean_all;
use raftq_results::outcome::ENVIRONMENT;
use std::process::ExitCode;

/// Remove what killed raftqs left on this host.
#[derive(clap::Args, Debug)]
pub(super) struct CleanArgs {
    /// Print one JSON document.
    #[arg(long)]
    json: bool,
}

/// Cleans, and prints what was removed.
pub(super) fn run(args: &CleanArgs) -> ExitCode {
    let report = match clean_all() {
        Ok(report) => report,
        Err(error) => {
            status::put(&format!("raftq clean: {error}\n"));
            return ExitCode::from(ENVIRONMENT);
        }
    };
    let left = match raftq_harness::clean() {
        Ok(left) => left,
        Err(e) => {
            status::put(&format!("raftq clean: {e}\n"));
            return ExitCode::from(ENVIRONMENT);
        }
    };
    for what in &left {
        // Printed to stderr: the JSON document on stdout covers only the packet rules.
        status::put(&format!("raftq clean: removed {what}, left by a killed run\n"));
    }
    if args.json {
        put(&format!("{:#}\n", serde_json::json!(report)));
    } else if left.is_empty() || !report.is_empty() {
        put(&report.to_string());
    }
    ExitCode::from(if report.clean() { 0 } else { ENVIRONMENT })
}
