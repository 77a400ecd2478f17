//! `raftq run SCENARIO.yaml` and `raftq demo`: run a whole experiment.

use super::check::BudgetArg;
use super::fleet::FleetRunArgs;
use super::listen::ListenArgs;
use super::probe::ProbeArgs;
use super::program::ProgramArg;
use super::report;
use super::running::RunningArgs;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_control::status::{self, Verbosity};
use raftq_core::rules::{Report, SetArg, Source};
use raftq_datapath::capture::{CAPTURE_MAX, CaptureWord};
use raftq_experiment::Experiment;
use raftq_experiment::repeat::TIMES_MAX;
use raftq_experiment::replay::Recipe;
use raftq_experiment::running::{Running, Wanted};
use raftq_experiment::verdict::Summary;
use raftq_experiment::verdict_text::VerdictText;
use raftq_fleet::Pace;
use raftq_fleet::controller::Settings;
use raftq_harness::adapter::{Adapter, of_scenario};
use raftq_kernel::control_socket::listener::Listen;
use raftq_kernel::process::rootless;
use raftq_kernel::terminal::output::Output;
use raftq_results::directory::{Reserved, SEED, is_free};
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT, UNDECIDED};
use raftq_results::recipe::RunningOptions;
use raftq_results::stored_run::StoredRun;
use raftq_scenario::{Replacements, Scenario, TopologyWord};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Where runs without `--out` get their directories.
const RUNS: &str = "runs";

/// Arguments of `raftq run`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct RunArgs {
    /// The scenario file
    #[arg(value_name = "SCENARIO.yaml")]
    scenario: PathBuf,
    #[command(flatten)]
    pub(super) options: RunOptions,
}

/// Options of `raftq run`, which `raftq demo` has, too.
#[derive(Clone, Debug, clap::Args)]
// In a running cluster, agents have no adapter with which they could call.
#[command(mut_arg("spread_clients", |it| it.conflicts_with("running")))]
#[command(mut_arg("program", |it| it.conflicts_with("running")))]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(super) struct RunOptions {
    /// Use this adapter instead of the scenario's: a name in adapters/ or a file, with variants as
    /// in etcd:serializable
    #[arg(long, value_name = "NAME")]
    adapter: Option<String>,
    #[command(flatten)]
    binary: ProgramArg,
    /// Number of nodes [default: the scenario's]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=30),
        conflicts_with = "running")]
    nodes: Option<u32>,
    /// Where the nodes run
    #[arg(long, value_name = "WHERE", conflicts_with_all = ["fleet", "running"])]
    topology: Option<TopologyWord>,
    /// Additional argument for every node, such as --bug=stale-reads (repeatable)
    #[arg(
        long = "node-arg",
        value_name = "ARG",
        allow_hyphen_values = true,
        conflicts_with = "running"
    )]
    node_args: Vec<String>,
    #[command(flatten)]
    listen: ListenArgs,
    /// Set the nodes of a group (repeatable)
    #[arg(long = "set", value_name = "NAME=NODE,...", value_parser = SetArg::parse)]
    sets: Vec<SetArg>,
    /// Seed of random decisions [default: the file's]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Make N runs with different seeds, and report how often the cluster was violated
    #[arg(long, value_name = "N", value_parser = times())]
    pub(super) repeat: Option<u32>,
    /// Directory for this run [default: runs/TIME-NAME]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Log every packet of the fault phase to trace.jsonl
    #[arg(long, conflicts_with = "fleet")]
    trace: bool,
    /// Packets of the fault phase to write to wire.pcapng, for Wireshark
    #[arg(long, value_name = "WHICH", default_value = "disturbed")]
    capture: CaptureWord,
    /// Maximum size of wire.pcapng; recording stops there
    #[arg(long, value_name = "SIZE", default_value = CAPTURE_MAX,
        value_parser = raftq_core::rules::size)]
    capture_max: u64,
    /// Write the secrets of TLS between the nodes to tls-keys.log, with which Wireshark decrypts
    /// wire.pcapng
    #[arg(long, conflicts_with = "fleet")]
    write_tls_keys: bool,
    /// Capture all packets between the nodes from their start on, and read none
    #[arg(long, hide = true)]
    survey: bool,
    /// End the steps at the first `heal` after this time, and write no report
    #[arg(long, hide = true, value_name = "TIME", value_parser = raftq_core::rules::duration)]
    episodes_for: Option<Nanos>,
    /// Probe each node, and ask for its status, at most this often
    #[arg(long, hide = true, value_name = "TIME", value_parser = raftq_core::rules::duration)]
    poll_every: Option<Nanos>,
    #[command(flatten)]
    budget: BudgetArg,
    /// Print the result as one JSON document on stdout
    #[arg(long)]
    pub(super) json: bool,
    /// Print only warnings and the result
    #[arg(long, short)]
    pub(super) quiet: bool,
    /// Also print each event, each rule and load, the elections, and how raftq works
    #[arg(long, short)]
    pub(super) verbose: bool,
    #[command(flatten)]
    probe: ProbeArgs,
    #[command(flatten)]
    fleet: FleetRunArgs,
    #[command(flatten)]
    pub(super) running: RunningArgs,
}

/// The scenario of `raftq demo`.
const DEMO: &str = include_str!("../../tests/scenarios/demo.yaml");

/// A run, before it is prepared.
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
#[derive(Clone)]
pub(super) struct Job {
    /// The scenario file.
    pub(super) scenario: PathBuf,
    /// Its text, if there is no such file.
    pub(super) text: Option<&'static str>,
    /// Values that replace those of the scenario.
    pub(super) replace: Replacements,
    /// The directory, if the user named one.
    pub(super) out: Option<PathBuf>,
    /// The directory of the run that it repeats.
    pub(super) repeats: Option<String>,
    /// Whether every packet is logged.
    pub(super) trace: bool,
    /// Which packets are captured, and the maximum size of the file.
    pub(super) capture: (CaptureWord, u64),
    /// Whether it only captures packets, from which a protocol is proposed.
    pub(super) is_survey: bool,
    /// How it fits into a hunt, which writes the report itself.
    pub(super) hunted: Option<Pace>,
    /// Whether the secrets of TLS are written.
    pub(super) writes_tls_keys: bool,
    /// Where the API is also served during the fault phase.
    pub(super) listen: Option<Listen>,
    /// How much work judging may take.
    pub(super) budget: BudgetArg,
    /// Whether only warnings and the result are printed.
    pub(super) quiet: bool,
    /// The hosts that the nodes run on, if not this one.
    pub(super) fleet: Option<Settings>,
    /// The cluster, if it runs already.
    pub(super) running: Option<Wanted>,
    /// The options that name that cluster.
    pub(super) running_words: Vec<String>,
    /// What replaces the scenario's probe.
    pub(super) probe: ProbeArgs,
}

impl Job {
    /// Sets how much this process prints. An operator sees each event in a running cluster.
    pub(super) fn set_verbosity(&self, is_verbose: bool) {
        let usual = if self.running.is_some() { Verbosity::Events } else { Verbosity::Brief };
        status::set_verbosity(is_verbose, usual);
    }

    /// A run of a scenario from which a protocol is proposed.
    pub(super) fn survey(name: &Path, text: &'static str) -> Self {
        let command = <RunOptions as clap::Args>::augment_args(clap::Command::new("run"));
        let matches = command.get_matches_from(["run", "--survey"]);
        let options = <RunOptions as clap::FromArgMatches>::from_arg_matches(&matches);
        options.expect("they are valid").job(name.into(), Some(text))
    }
}

impl RunArgs {
    pub(super) fn job(&self) -> Job {
        self.options.job(self.scenario.clone(), None)
    }
}

impl RunOptions {
    /// The demonstration that is part of raftq.
    pub(super) fn demo(&self) -> Job {
        self.job("demo.yaml".into(), Some(DEMO))
    }

    fn job(&self, scenario: PathBuf, text: Option<&'static str>) -> Job {
        Job {
            scenario,
            text,
            replace: Replacements {
                adapter: self.adapter.clone(),
                program: self.binary.program.clone(),
                nodes: self.nodes,
                topology: self.topology,
                seed: self.seed,
                args: self.node_args.clone(),
                sets: self.sets.clone(),
                ..Replacements::default()
            },
            out: self.out.clone(),
            repeats: None,
            trace: self.trace,
            is_survey: self.survey,
            hunted: self.episodes_for.map(|time| Pace {
                episodes_for: time.into(),
                poll_every: self.poll_every.unwrap_or_default().into(),
            }),
            capture: (if self.survey { CaptureWord::All } else { self.capture }, self.capture_max),
            writes_tls_keys: self.write_tls_keys || self.survey,
            listen: self.listen.listen(),
            budget: self.budget,
            quiet: self.quiet,
            probe: self.probe.clone(),
            fleet: self.fleet.settings(),
            running: self.running.wanted(self.fleet.is_given(), self.repeat.is_some()),
            running_words: [self.running.words(), self.fleet.words()].concat(),
        }
    }
}

/// Limit of `--repeat`.
fn times() -> impl clap::builder::TypedValueParser<Value = u32> {
    clap::value_parser!(u32).range(1..=i64::from(TIMES_MAX))
}

/// Runs it, and prints the result.
pub(super) fn run(job: &Job, json: bool) -> ExitCode {
    match perform(job) {
        Ok((summary, directory)) => {
            let text = result_text(job, &summary, &directory);
            let text = raftq_results::gap::for_operator(&summary.gaps) + &text;
            status::print_result(json, &if json { summary.json() } else { text });
            ExitCode::from(summary.exit_code)
        }
        Err(error) => ExitCode::from(error.code),
    }
}

/// Writes the report of a run that has just ended, and returns its result for people.
pub(super) fn result_text(job: &Job, summary: &Summary, directory: &Path) -> String {
    let written = job.hunted.is_none().then(|| report::write_new(directory)).flatten();
    let (story, report) = written.unzip();
    let (mut output, is_verbose) = (Output::for_stdout(), status::is_verbose());
    let is_local = job.running.is_none() && job.fleet.is_none();
    let text = VerdictText { summary, report: report.as_deref(), is_local, is_verbose };
    text.write(&mut output, |output| {
        story.inspect(|story| raftq_report::lead::write(story, output, is_verbose));
    });
    output.finish()
}

/// Prints what it would do to a running cluster.
pub(super) fn dry_run(job: &Job) -> ExitCode {
    // With a directory of its own, none is created.
    let out = job.out.clone().unwrap_or_else(|| Path::new(RUNS).join("dry-run"));
    let previewed =
        prepare(&Job { out: Some(out), ..job.clone() }).and_then(|(experiment, warnings, _)| {
            status::put_painted(&warnings);
            experiment.dry_run().map_err(|error| ended(&error.to_string(), error.code))
        });
    previewed.map_or_else(|error| error.code.into(), |()| ExitCode::SUCCESS)
}

/// Runs it. Returns the result and the directory. Errors are printed.
pub(super) fn perform(job: &Job) -> Result<(Summary, PathBuf), Error> {
    let (experiment, warnings, _reserved) = prepare(job)?;
    status::put_painted(&warnings);
    execute(experiment)
}

/// Checks everything that can be checked before anything is started. Returns the warnings, too,
/// and without `--out` the new directory.
pub(super) fn prepare(job: &Job) -> Result<(Experiment, String, Option<Reserved>), Error> {
    let source = match job.text {
        None => {
            Source::read(&job.scenario).map_err(|it| refuse(&Report::without_place(vec![it])))?
        }
        Some(text) => Source::new(job.scenario.display().to_string(), text),
    };
    let own_path = |name: &str| match job.replace.adapter {
        None => of_scenario(name, &job.scenario),
        Some(_) => name.to_owned(),
    };
    let (mut replace, mut running) = (job.replace.clone(), None);
    if job.running.is_some() {
        let name =
            Scenario::adapter_in(&source, &job.scenario, &replace).map_err(|it| refuse(&it))?;
        let adapter =
            Adapter::load(&own_path(&name)).map_err(|e| ended(&e.to_string(), BAD_INPUT))?;
        let deployment = job.running.as_ref().and_then(|it| it.target.deployment.as_ref());
        running = find(job, &adapter).inspect_err(|_| super::no_adapter::advise(deployment))?;
        replace.names = running.iter().flat_map(|it| it.found.node_names()).collect();
        replace.nodes = u32::try_from(replace.names.len()).ok();
    }
    let loaded = Scenario::from_source(source, &job.scenario, &replace);
    let (mut scenario, warnings) = loaded.map_err(|report| refuse(&report))?;
    scenario.adapter = own_path(&scenario.adapter);
    let adapter =
        scenario.load_adapter().map_err(|e| refuse(&scenario.refuse_adapter(&e.to_string())))?;
    let adapter = if job.is_survey { adapter.with_protocol(None) } else { adapter };
    let mut experiment = experiment(&Job { replace, ..job.clone() }, scenario, adapter, running)?;
    // Other hosts have agents with the privileges that are needed.
    if job.fleet.is_none()
        && job.running.is_none()
        && rootless::enter().map_err(|error| ended(&error.to_string(), ENVIRONMENT))?
    {
        status::put(
            "raftq: without root, so without real-time priority: on a busy machine, packets may be \
             late\n",
        );
    }
    let reserve = || Reserved::new(RUNS.as_ref(), &experiment.scenario.name);
    let reserved = job.out.is_none().then(reserve).transpose().map_err(|e| {
        ended(&format!("cannot create a directory in {RUNS}: {e}; name another --out"), ENVIRONMENT)
    })?;
    if let Some(reserved) = &reserved {
        reserved.path().clone_into(&mut experiment.directory);
    }
    Ok((experiment, warnings.render(status::color()), reserved))
}

/// The same experiment with another seed and directory, from the files as they were read the first
/// time: later edits change nothing.
pub(super) fn prepare_again(first: &Experiment, job: &Job, seed: u64) -> Result<Experiment, Error> {
    let (scenario, _) = first.scenario.with_seed(seed).map_err(|report| refuse(&report))?;
    experiment(job, scenario, first.adapter.again(), find(job, &first.adapter)?)
}

/// The running cluster, if the job is for one.
fn find(job: &Job, adapter: &Adapter) -> Result<Option<Running>, Error> {
    let found = job.running.as_ref().map(|wanted| Running::inspect(wanted, adapter)).transpose();
    found.map_err(|error| ended(&error.to_string(), error.code))
}

fn experiment(
    job: &Job,
    scenario: Scenario,
    adapter: Adapter,
    running: Option<Running>,
) -> Result<Experiment, Error> {
    if let Some(out) = &job.out {
        is_free(out).map_err(|why| ended(&format!("{}: {why}", out.display()), BAD_INPUT))?;
    }
    let mut recipe = Recipe::new(&scenario, &job.replace, job.trace);
    recipe.running = running.as_ref().map(|running| RunningOptions {
        directory: std::env::current_dir().unwrap_or_default().display().to_string(),
        words: (job.running_words.iter().map(|it| running.adapter.secrets().hide(it)))
            .chain(running.connect_words())
            .collect(),
    });
    let allowed = job.running.as_ref().is_none_or(|it| it.allows.permission().is_some());
    let probe = job.probe.over(scenario.probe.as_ref(), allowed);
    let experiment = Experiment {
        probe: probe.map_err(|e| ended(&e.to_string(), e.code))?,
        scenario,
        adapter: running.as_ref().map_or(adapter, |running| running.adapter.clone()),
        running,
        recipe: Recipe { repeats: job.repeats.clone(), capture: job.capture.0, ..recipe },
        directory: job.out.clone().unwrap_or_else(|| RUNS.into()),
        quiet: job.quiet,
        trace: job.trace,
        is_survey: job.is_survey,
        hunted: job.hunted,
        capture: job.capture,
        writes_tls_keys: job.writes_tls_keys,
        listen: job.listen,
        budget: job.budget.into(),
        fleet: job.fleet.clone(),
    };
    if let Some(fleet) = &job.fleet {
        fleet.access.check().map_err(|e| ended(&e.to_string(), BAD_INPUT))?;
    }
    experiment.check().map_err(|report| refuse(&report))?;
    Ok(experiment)
}

/// Runs a prepared experiment.
pub(super) fn execute(experiment: Experiment) -> Result<(Summary, PathBuf), Error> {
    let result = match experiment.run() {
        Ok(summary) => Ok((summary, experiment.directory)),
        Err(why) if why.is_interruption() => {
            let note = if StoredRun::at(&experiment.directory).has(SEED) {
                report::around(&experiment.directory, "")
            } else {
                String::new()
            };
            Err(ended(format!("{why}\n{note}").trim_end(), UNDECIDED))
        }
        Err(error) => Err(ended(&error.to_string(), error.code)),
    };
    if let Some(running) = &experiment.running {
        status::put(&running.found.states());
    }
    result
}

fn refuse(report: &Report) -> Error {
    status::put_painted(&report.render(status::color()));
    Error::input(report.render(false))
}

fn ended(why: &str, code: u8) -> Error {
    status::put(&format!("raftq: {why}\n"));
    Error { code, ..Error::new(why) }
}
