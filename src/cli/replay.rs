//! `raftq replay RUN`: repeats a run from its directory.

use super::check::BudgetArg;
use super::fleet::FleetRunArgs;
use super::probe::ProbeArgs;
use super::run::{self, Job};
use super::running::RunningArgs;
use raftq_control::status;
use raftq_datapath::capture::{CAPTURE_MAX, CaptureWord};
use raftq_experiment::replay::Comparison;
use raftq_results::directory::SCENARIO;
use raftq_results::stored_run::StoredRun;
use serde_json::json;
use std::path::PathBuf;
use std::process::ExitCode;

/// Arguments of `raftq replay`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("spread_clients", |it| it.conflicts_with("running")))]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(super) struct ReplayArgs {
    /// The directory of a run
    #[arg(value_name = "RUN")]
    run: PathBuf,
    /// Directory for the new run [default: runs/TIME-NAME]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Log every packet of the fault phase, even if the run did not
    #[arg(long)]
    trace: bool,
    /// Packets to write to wire.pcapng [default: as in the recorded run]
    #[arg(long, value_name = "WHICH")]
    capture: Option<CaptureWord>,
    /// Maximum size of wire.pcapng; recording stops there
    #[arg(long, value_name = "SIZE", default_value = CAPTURE_MAX,
        value_parser = raftq_core::rules::size)]
    capture_max: u64,
    #[command(flatten)]
    budget: BudgetArg,
    /// Print the result and the comparison as one JSON document on stdout
    #[arg(long)]
    json: bool,
    /// Print only warnings and the result
    #[arg(long, short)]
    quiet: bool,
    /// Also print each event, each rule and load, and the elections
    #[arg(long, short)]
    verbose: bool,
    #[command(flatten)]
    fleet: FleetRunArgs,
    #[command(flatten)]
    running: RunningArgs,
    #[command(flatten)]
    probe: ProbeArgs,
}

/// Repeats the run, and prints the result and the comparison. The exit code is the new run's.
pub(super) fn run(args: &ReplayArgs) -> ExitCode {
    let stored = StoredRun::at(&args.run);
    let read = stored.recipe().and_then(|recipe| Ok((stored.replacements(&recipe)?, recipe)));
    let (replace, recipe) = match read {
        Ok(read) => read,
        Err(why) => return super::bad_input(&format!("raftq: {why}\n")),
    };
    let recorded = stored.summary().ok();
    let application = recorded.and_then(|it| it.network.failovers.application);
    let job = Job {
        scenario: stored.path(SCENARIO),
        text: None,
        replace,
        out: args.out.clone(),
        repeats: Some(args.run.display().to_string()),
        trace: recipe.trace || args.trace,
        capture: (args.capture.unwrap_or(recipe.capture), args.capture_max),
        is_survey: false,
        hunted: None,
        writes_tls_keys: false,
        listen: None,
        budget: args.budget,
        quiet: args.quiet,
        fleet: args.fleet.settings(),
        running: args.running.wanted(args.fleet.is_given(), false),
        running_words: [args.running.words(), args.fleet.words()].concat(),
        probe: args.probe.or_recorded(application.as_ref()),
    };
    job.set_verbosity(args.verbose);
    let (summary, directory) = match run::perform(&job) {
        Ok(made) => made,
        Err(error) => return error.code.into(),
    };
    let compared = Comparison::of(&args.run, &directory);
    let text = run::result_text(&job, &summary, &directory);
    let text = if args.json {
        let both = json!({ "run": &summary, "compared": &compared });
        serde_json::to_string_pretty(&both).unwrap_or_default() + "\n"
    } else {
        format!("{text}{compared}")
    };
    status::print_result(args.json, &text);
    ExitCode::from(summary.exit_code)
}
