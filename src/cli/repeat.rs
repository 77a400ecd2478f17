//! `raftq run --repeat N`: runs the same scenario many times.

use super::report;
use super::run::{self, Job};
use raftq_common::clock::interrupted;
use raftq_common::{Error, clock};
use raftq_control::status;
use raftq_experiment::Experiment;
use raftq_experiment::repeat::{self, Attempt, Plan, Repeat, Runner};
use raftq_kernel::terminal::color;
use raftq_results::directory::{Reserved, RunDirectory, is_free};
use raftq_results::gap::Missing;
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT};
use std::io;
use std::path::Path;
use std::process::ExitCode;

/// Makes the runs, and prints how often a check was violated.
pub(super) fn run(job: Job, times: u32, json: bool) -> ExitCode {
    let (plan, first, _reserved) = match plan(&job, times) {
        Ok(planned) => planned,
        Err(error) => return error.code.into(),
    };
    let directory = match RunDirectory::make(&plan.directory) {
        Ok(directory) => directory,
        Err(e) => {
            status::put(&format!("raftq: {}: {e}; name another --out\n", plan.directory.display()));
            return ExitCode::from(ENVIRONMENT);
        }
    };
    if let Some(running) = first.running.as_ref().filter(|_| !job.quiet) {
        status::put(&format!("raftq: {}\n", running.announcement()));
    }
    let mut runner = ClusterRunner { first, quiet: job.quiet, job, stopped: None };
    let repeat = match repeat::repeat(&plan, &mut runner) {
        Ok(repeat) => repeat,
        Err(why) => {
            status::put(&format!("raftq: {why}; the runs themselves are in the same directory\n"));
            return ExitCode::from(ENVIRONMENT);
        }
    };
    if repeat.runs.iter().all(|one| is_free(&plan.directory.join(&one.directory)).is_ok()) {
        // No run has started: the directory may be used again. If this note cannot be written, the
        // user only has to choose another `--out`.
        let _ = directory.keep_failed_start();
    }
    let text = if json {
        repeat.json()
    } else {
        let directory = plan.directory.display().to_string();
        repeat::text(&repeat, &directory, color::color(&io::stdout()))
    };
    status::print_result(json, &text);
    ExitCode::from(repeat.exit_code)
}

/// Checks the scenario with every seed before the first run. Randomly drawn values may not fit, and
/// that would end a long, unattended series early.
fn plan(job: &Job, times: u32) -> Result<(Plan, Experiment, Option<Reserved>), Error> {
    let (first, warnings, reserved) = run::prepare(job)?;
    let plan = Plan {
        scenario: first.scenario.name.clone(),
        adapter: first.adapter.name().to_owned(),
        nodes: first.scenario.nodes,
        args: first.scenario.args.clone(),
        seed: first.scenario.seed,
        times,
        directory: first.directory.clone(),
    };
    status::put_painted(&warnings);
    for seed in repeat::seeds(plan.seed, times).into_iter().skip(1) {
        if let Err(ended) = run::prepare_again(&first, job, seed) {
            let how = if ended.code == BAD_INPUT { "is wrong" } else { "cannot be run" };
            status::put(&format!(
                "raftq: the scenario {how} with the seed {seed}, which is drawn from {}; make it \
                 valid for every seed, or start from another --seed\n",
                plan.seed
            ));
            return Err(ended);
        }
    }
    Ok((plan, first, reserved))
}

/// Runs the scenario on real clusters.
struct ClusterRunner {
    job: Job,
    /// The first run. All runs use its files, as they were read at the start.
    first: Experiment,
    quiet: bool,
    /// Why the stop condition has ended a run.
    stopped: Option<String>,
}

impl Runner for ClusterRunner {
    fn run(&mut self, seed: u64, directory: &Path) -> Attempt {
        let began = clock::now_ns();
        // One line after each run is enough. Warnings are still printed.
        let job = Job { out: Some(directory.to_owned()), quiet: true, ..self.job.clone() };
        let made = run::prepare_again(&self.first, &job, seed).and_then(run::execute);
        let (result, network_ended) = match made {
            Ok((summary, directory)) => {
                report::write_new(&directory);
                let gap = summary.gaps.iter().find(|gap| gap.missing == Missing::Commits);
                self.stopped = gap.map(|gap| gap.cause.clone());
                let ended = summary.network.interrupted;
                (Ok(Box::new(summary)), ended)
            }
            Err(ended) => (Err((ended.code, ended.message)), false),
        };
        let took = clock::now_ns().saturating_sub(began);
        Attempt { result, took, interrupted: network_ended || interrupted() }
    }

    fn refusal(&self) -> Option<String> {
        self.stopped.clone().or_else(|| self.job.running.as_ref()?.budget.ends_series())
    }

    fn ended(&mut self, so_far: &Repeat) {
        if !self.quiet {
            status::put_painted(&format!("raftq: {}\n", repeat::line(so_far, status::color())));
        }
    }
}
