//! `raftq hunt`, `raftq shrink` and `raftq retest`.

use super::fleet::FleetArgs;
use super::program::ProgramArg;
use super::running::RunningArgs;
use clap::builder::PossibleValuesParser;
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_control::status::{self, Status, Verbosity};
use raftq_core::rules::duration;
use raftq_hunt::MoveSelection;
use raftq_hunt::campaign::Hunt;
use raftq_hunt::fault_names;
use raftq_hunt::retest::{self, Retest};
use raftq_hunt::shrink::Shrink;
use raftq_scenario::Replacements;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Arguments of `raftq hunt`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_group("running", |group| group.conflicts_with_all(["node_args", "program"])))]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(super) struct HuntArgs {
    /// An adapter, such as etcd; or a scenario file, whose cluster, clients and checks are kept
    #[arg(value_name = "SCENARIO|ADAPTER")]
    target: String,
    #[command(flatten)]
    binary: ProgramArg,
    /// Additional argument for every node, such as --bug=stale-reads (repeatable)
    #[arg(long = "node-arg", value_name = "ARG", allow_hyphen_values = true)]
    node_args: Vec<String>,
    /// Leave out faults that the system is not meant to survive
    #[arg(long, value_name = "FAULT,...", value_delimiter = ',', ignore_case = true,
        value_parser = PossibleValuesParser::new(fault_names()))]
    without: Vec<String>,
    /// Make only the moves whose names contain one of these, such as snapshot,member
    #[arg(long, value_name = "WORDS,...", value_delimiter = ',')]
    moves: Vec<String>,
    /// End with the first violation that is not known
    #[arg(long)]
    first: bool,
    /// Do not use a part of the time to reduce and measure each find
    #[arg(long)]
    no_shrink: bool,
    /// Do not fail for the finds in this file, such as the finds.txt of an earlier hunt, or in this
    /// directory of finds
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    /// Do not use the adapter's variant `quick`, which has short timeouts
    #[arg(long)]
    default_timeouts: bool,
    /// Choose each move at random instead of giving all their share, for comparison
    #[arg(long)]
    random: bool,
    /// Seed of random decisions
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    /// Output directory; an existing hunt is resumed [default: runs/hunt-NAME]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    effort: Effort,

    #[command(flatten)]
    fleet: FleetArgs,
    #[command(flatten)]
    running: RunningArgs,
}

/// Arguments of `raftq shrink`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ShrinkArgs {
    /// The directory of a run with a violation
    run: PathBuf,
    #[command(flatten)]
    binary: ProgramArg,
    /// The invariant or check that has to stay violated [default: that in the name of the find]
    #[arg(long, value_name = "NAME")]
    check: Option<String>,
    /// Measure rates by N runs, and judge each step by up to N; rare violations need more
    #[arg(long, value_name = "N", default_value_t = 5,
        value_parser = clap::value_parser!(u64).range(1..=1000))]
    runs: u64,
    /// Directory for the result [default: RUN/shrunk]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    effort: Effort,
}

/// Arguments of `raftq retest`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("lasts", |it| it.help("Start runs of each find for at most this long")))]
pub(super) struct RetestArgs {
    /// Scenarios that `raftq shrink` has written, or directories with them
    #[arg(value_name = "FIND|DIR", default_value = "finds")]
    paths: Vec<PathBuf>,
    /// Use this adapter instead of that of each find
    #[arg(long, value_name = "NAME")]
    adapter: Option<String>,
    #[command(flatten)]
    binary: ProgramArg,
    /// Make N runs of each find, to measure its rate; stretched runs follow if they show a fix
    /// [default: until it is decided]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    runs: Option<u64>,
    /// Directory for junit.xml, retest.json and the evidence [default: a new one in runs/]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    effort: Effort,
}

#[derive(Clone, Debug, clap::Args)]
struct Effort {
    /// Try new scenarios for this long
    #[arg(long = "for", value_name = "TIME", default_value = "15m", value_parser = duration)]
    lasts: Nanos,
    /// Number of clusters at a time, on each host [default: by the number of CPUs]
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    jobs: Option<u8>,
    /// End a run that takes longer [default: twice what its scenario and adapter allow]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    run_timeout: Option<Nanos>,
    /// Print only the result
    #[arg(long, short)]
    quiet: bool,
    /// Also print each run, and all details of the result
    #[arg(long, short)]
    verbose: bool,
}

impl Effort {
    fn status(&self) -> Status {
        status::set_verbosity(self.verbose, Verbosity::Brief);
        Status::new(self.quiet)
    }
}

pub(super) fn hunt(args: HuntArgs) -> ExitCode {
    let file = args.target.rsplit('/').next().unwrap_or_default().replace(".yaml", "");
    let options = args.running.words();
    if !options.is_empty() && args.effort.jobs > Some(1) {
        return super::bad_input(
            "raftq: a running cluster takes one run at a time; leave out --jobs\n",
        );
    }
    let named = options.iter().filter(|word| word.contains('=')).chain(&args.node_args);
    let named = named.cloned().collect::<Vec<_>>().join(" ");
    let program = args.binary.program.as_deref().map_or_default(from_here);
    let name = format!("hunt {file} {program} {named}");
    let words: Vec<&str> =
        name.split(|c: char| !c.is_alphanumeric()).filter(|it| !it.is_empty()).take(12).collect();
    // With a running cluster, `--fleet` is passed on to each run instead of spreading the runs.
    let running = args.running.wanted(args.fleet.is_given(), true);
    let hunt = Hunt {
        out: args.out.unwrap_or_else(|| Path::new("runs").join(words.join("-"))),
        target: args.target,
        program: args.binary.program,
        args: args.node_args,
        without: args.without,
        lasts: args.effort.lasts.into(),
        jobs: if options.is_empty() { args.effort.jobs } else { Some(1) },
        fleet: if running.is_some() { None } else { args.fleet.settings() },
        running: running.map(|wanted| (wanted, [options, args.fleet.words()].concat())),
        run_timeout: args.effort.run_timeout.map(Into::into),
        seed: args.seed,
        wants_one: args.first,
        reduces: !args.no_shrink,
        known: args.known,
        keeps_timeouts: args.default_timeouts,
        choice: MoveSelection::new(args.moves, args.random),
    };
    let mut status = args.effort.status();
    let result =
        if args.running.dry_run { hunt.dry_run(&mut status) } else { hunt.run(&mut status) };
    let refused = hunt.running.as_ref().filter(|_| result.is_err());
    let code = end(result);
    super::no_adapter::advise(refused.and_then(|(wanted, _)| wanted.target.deployment.as_ref()));
    code
}

/// A path from the working directory, if it is below that.
fn from_here(path: &str) -> String {
    let (path, here) = (Path::new(path), std::env::current_dir().unwrap_or_default());
    path.strip_prefix(here).unwrap_or(path).display().to_string()
}

pub(super) fn shrink(args: ShrinkArgs) -> ExitCode {
    let ShrinkArgs { run, binary: ProgramArg { program }, check, runs, out, effort } = args;
    let out = out.unwrap_or_else(|| run.join("shrunk"));
    let (jobs, lasts) = (effort.jobs, effort.lasts.into());
    let run_timeout = effort.run_timeout.map(Into::into);
    let shrink = Shrink { run, program, check, runs, jobs, lasts, run_timeout, out };
    end(shrink.run(&mut effort.status()))
}

pub(super) fn retest(args: RetestArgs) -> ExitCode {
    let RetestArgs { paths, adapter, binary: ProgramArg { program }, runs, out, effort } = args;
    let retest = Retest {
        paths,
        replace: Replacements { adapter, program, ..Replacements::default() },
        effort: retest::Effort { runs, jobs: effort.jobs, lasts: effort.lasts.into() },
        run_timeout: effort.run_timeout.map(Into::into),
        out,
    };
    end(retest.run(&mut effort.status()))
}

fn end(result: Result<u8, Error>) -> ExitCode {
    result.map_or_else(|error| super::failed(&error), ExitCode::from)
}
