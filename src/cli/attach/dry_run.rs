//! `--dry-run` of `raftq cut` and `raftq --rules`.

use super::steady::Baseline;
use super::{AttachArgs, discovery, first_table};
use crate::cli::failed;
use raftq_common::Error;
use raftq_control::status;
use raftq_controller::Reach;
use raftq_core::rules::{self, Table};
use raftq_nemesis::allowed_faults::{check_reach, check_reversible, foreign_reach};
use raftq_nemesis::discovered::Found;
use raftq_nemesis::foreign::Foreign;
use raftq_nemesis::preview::Preview;
use std::process::ExitCode;

/// Prints what would be done, and then the refusal that would prevent it, if any.
pub(super) fn run(args: &AttachArgs) -> Result<ExitCode, ExitCode> {
    let asked = discovery::find(args)?;
    let (mut table, _) = first_table(args, &asked)?;
    let previewed = Baseline::record(args, asked.found.as_ref(), &mut table)
        .and_then(|baseline| preview(args, asked.found.as_deref(), baseline, &mut table));
    previewed.map(|()| ExitCode::SUCCESS).map_err(|error| failed(&error))
}

fn preview(
    args: &AttachArgs,
    found: Option<&Found>,
    baseline: Baseline,
    table: &mut Table,
) -> Result<(), Error> {
    let allows = args.target.allows;
    let probe = args.probe.over(table.probe.as_ref(), allows.permission().is_some())?;
    let preview = Preview {
        cluster: &baseline.cluster,
        table: Some(table),
        faults: rules::matrix(table),
        writes: None,
        max_downtime: probe.and_then(|it| it.max_downtime),
    };
    status::print(&preview.to_string());
    for warning in baseline.admit(args, table)?.warnings {
        status::put(&format!("raftq: warning: {warning}\n"));
    }
    let reach = allows.permission().map_or(Reach::Nothing, |_| foreign_reach(&table.nodes));
    check_reach(reach, &table.faults)?;
    check_reversible(table, table.members(), (&Foreign::default(), found), allows)
}
