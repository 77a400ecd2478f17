//! The command line: parses arguments and calls the modules that do the work.

mod adapter;
mod attach;
mod check;
mod clean;
mod connect;
mod decode;
mod doctor;
mod exec;
mod fleet;
mod get;
mod help;
mod hunt;
mod lint;
mod listen;
mod new;
mod no_adapter;
mod node;
mod probe;
mod program;
mod repeat;
mod replay;
mod report;
mod rules;
mod run;
mod running;
mod scenario_needs;
mod simulate;
mod watch;
mod welcome;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use env_logger::Env;
use log::{Level, LevelFilter};
use raftq_attach::guardian;
use raftq_common::text::on_terminal;
use raftq_control::status;
use raftq_results::commands;
use raftq_results::outcome::BAD_INPUT;
use raftq_results::ownership;
use std::io::Write as _;
use std::io::{self, IsTerminal};
use std::process::ExitCode;

/// Tests Raft systems under faults: controls the network of a real cluster.
///
/// Without a command it attaches to a running cluster and applies a rule file, until the last rule
/// has ended, --for is over, or Ctrl-C. The firewall is then as it was before.
///
/// Exit codes: 0 holds, 1 violated, 2 undecided (packets were lost, a cut leaked, raftq was
/// stopped), 3 a rule never matched, 4 bad input, 5 failed (a problem of this host).
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    attach: attach::AttachArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Apply a rule file to a running cluster; `raftq --rules FILE` does the same
    ///
    /// It ends when the last rule has ended, --for is over, or with Ctrl-C. The firewall is then as
    /// it was before.
    Attach(Box<attach::AttachArgs>),
    /// Cut the leader, or another node, off a cluster that runs in containers or pods
    Cut(attach::CutArgs),
    /// Check rule files and show what they mean; needs no root
    Lint(lint::LintArgs),
    /// Apply rules to recorded packets; needs no root
    Simulate(simulate::SimulateArgs),
    /// Print recorded packets as Raft messages; needs no root
    Decode(decode::DecodeArgs),
    /// Run an experiment: start a cluster and clients, inject faults, and judge
    Run(run::RunArgs),
    /// Run an experiment that comes with raftq; takes 15 seconds
    Demo(run::RunOptions),
    /// Search for faults under which a system breaks its promises
    Hunt(hunt::HuntArgs),
    /// Reduce a run with a violation to a short scenario
    Shrink(hunt::ShrinkArgs),
    /// Run finds again, and say of each whether it is fixed
    Retest(hunt::RetestArgs),
    /// Run your own tests, with raftq ready for their requests; needs no root
    Exec(exec::ExecArgs),
    /// Download the system of an adapter, such as etcd; needs no root
    Get(get::GetArgs),
    /// Try an adapter on a cluster
    #[command(subcommand)]
    Adapter(adapter::AdapterCommand),
    /// List or switch the rules of a running raftq
    Rules(rules::RulesArgs),
    /// Write a commented rule, scenario, adapter or protocol file to start from
    New(new::NewArgs),
    /// Show a running cluster live: roles, links, messages, rules
    Watch(watch::WatchArgs),
    /// Repeat a recorded run and compare the two
    Replay(replay::ReplayArgs),
    /// Write the report of a run again, or compare several runs
    Report(report::ReportArgs),
    /// Judge recorded histories
    Check(check::CheckArgs),
    /// Show what is missing on this host, and how to fix it
    Doctor(doctor::DoctorArgs),
    /// Wait on this host for a raftq that controls nodes on several hosts
    Agent(fleet::AgentArgs),
    /// Start agents on several hosts, by ssh or in Kubernetes, or remove them
    #[command(subcommand)]
    Fleet(fleet::SetupCommand),
    /// Remove what killed raftqs left on this host
    Clean(clean::CleanArgs),
    /// Run a node of the embedded Raft key-value cluster
    Node(node::Args),
    /// The process that removes the rules when raftq cannot; started by raftq
    #[command(hide = true)]
    Guardian,
    /// Becomes the command of `raftq exec`; started by raftq
    #[command(hide = true)]
    ExecAs(exec::InnerArgs),
    /// Relays the ports of the host for `raftq exec`; started by raftq
    #[command(hide = true)]
    ExecRelay,
    /// Removes the keys of a killed run from a running cluster; started by raftq
    #[command(hide = true)]
    RemoveKeys {
        /// The record of the run
        record: String,
    },
    /// The process that applies faults of a node's host; started by raftq
    #[command(hide = true, subcommand)]
    Host(raftq_host::Args),
}

/// All commands and options, for manual pages and completions.
#[must_use]
pub fn command() -> clap::Command {
    help::complete(connect::add_options(Cli::command().name("raftq")))
}

/// The command's entry.
pub fn main() -> ExitCode {
    let mut logger = env_logger::Builder::from_env(Env::default().default_filter_or("warn"));
    if std::env::var_os("RUST_LOG").is_none() {
        // These lines are for users, like all others.
        logger.format(|out, record| {
            let level = if record.level() == Level::Warn { "warning: " } else { "" };
            writeln!(out, "raftq: {level}{}", on_terminal(&record.args().to_string(), false))
        });
    }
    logger
        .format_timestamp_millis()
        // At lower levels the HTTP library logs whole requests, with the secrets in them.
        .filter_module("ureq", LevelFilter::Warn)
        .filter_module("ureq_proto", LevelFilter::Warn)
        // It warns of each operation that a file system leaves to the kernel.
        .filter_module("fuser", LevelFilter::Off)
        .init();
    commands::set_program(std::env::args_os().next().unwrap_or_default().as_ref());
    raftq_kernel::process::apparmor::leave_own_profile();
    let code = dispatch();
    for warning in ownership::hand_over() {
        status::put(&format!("raftq: warning: {warning}\n"));
    }
    code
}

fn dispatch() -> ExitCode {
    let matches = command().try_get_matches();
    if let Ok(Err(error)) = matches.as_ref().map(connect::apply) {
        return failed(&error);
    }
    match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(Cli { command: Some(Command::Cut(args)), .. }) => attach::cut(args),
        Ok(Cli { command: Some(Command::Exec(args)), .. }) => exec::run(&args),
        Ok(Cli { command: Some(Command::ExecAs(args)), .. }) => exec::inner(&args),
        Ok(Cli { command: Some(Command::ExecRelay), .. }) => exec::relay(),
        Ok(Cli { command: Some(Command::RemoveKeys { record }), .. }) => {
            running::remove_keys(&record)
        }
        Ok(Cli { command: Some(Command::Lint(args)), .. }) => lint::run(&args),
        Ok(Cli { command: Some(Command::Simulate(args)), .. }) => simulate::run(&args),
        Ok(Cli { command: Some(Command::Decode(args)), .. }) => decode::run(&args),
        Ok(Cli { command: Some(Command::Run(args)), .. }) => experiment(&args.options, args.job()),
        Ok(Cli { command: Some(Command::Demo(args)), .. }) => experiment(&args, args.demo()),
        Ok(Cli { command: Some(Command::Hunt(args)), .. }) => hunt::hunt(args),
        Ok(Cli { command: Some(Command::Shrink(args)), .. }) => hunt::shrink(args),
        Ok(Cli { command: Some(Command::Retest(args)), .. }) => hunt::retest(args),
        Ok(Cli { command: Some(Command::Get(args)), .. }) => get::run(&args),
        Ok(Cli { command: Some(Command::Adapter(command)), .. }) => adapter::run(&command),
        Ok(Cli { command: Some(Command::Rules(args)), .. }) => rules::run(&args),
        Ok(Cli { command: Some(Command::New(args)), .. }) => new::run(&args),
        Ok(Cli { command: Some(Command::Watch(args)), .. }) => watch::run(&args),
        Ok(Cli { command: Some(Command::Replay(args)), .. }) => replay::run(&args),
        Ok(Cli { command: Some(Command::Report(args)), .. }) => report::run(&args),
        Ok(Cli { command: Some(Command::Check(args)), .. }) => check::run(&args),
        Ok(Cli { command: Some(Command::Doctor(args)), .. }) => doctor::run(&args),
        Ok(Cli { command: Some(Command::Agent(args)), .. }) => fleet::serve(&args),
        Ok(Cli { command: Some(Command::Fleet(command)), .. }) => fleet::set_up(&command),
        Ok(Cli { command: Some(Command::Clean(args)), .. }) => clean::run(&args),
        Ok(Cli { command: Some(Command::Node(args)), .. }) => node::run(&args),
        Ok(Cli { command: Some(Command::Guardian), .. }) => guardian::main(),
        Ok(Cli { command: Some(Command::Host(args)), .. }) => raftq_host::main(&args),
        Ok(Cli { command: Some(Command::Attach(args)), .. }) => attach::run(&args),
        Ok(Cli { command: None, attach }) => attach::run(&attach),
        // A user who only typed the name wants to know where to begin.
        Err(_) if std::env::args_os().len() == 1 && io::stderr().is_terminal() => {
            bad_input(&welcome::text())
        }
        Err(e) => {
            let code = if e.use_stderr() { raftq_results::outcome::BAD_INPUT } else { 0 };
            let _ = e.print();
            ExitCode::from(code)
        }
    }
}

fn experiment(options: &run::RunOptions, job: run::Job) -> ExitCode {
    job.set_verbosity(options.verbose);
    match options.repeat {
        _ if options.running.dry_run => run::dry_run(&job),
        Some(times) => repeat::run(job, times, options.json),
        None => run::run(&job, options.json),
    }
}

fn bad_input(why: &str) -> ExitCode {
    status::put(why);
    ExitCode::from(BAD_INPUT)
}

/// Prints an error, and returns its exit code.
fn failed(error: &raftq_common::Error) -> ExitCode {
    status::put(&format!("raftq: {error}\n"));
    ExitCode::from(error.code)
}
