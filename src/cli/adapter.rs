//! `raftq adapter check`: starts a cluster, tries each request, and says what that allows.

use super::failed;
use super::program::ProgramArg;
use raftq_common::Error;
use raftq_common::clock::interrupted;
use raftq_common::text::first_of;
use raftq_control::status;
use raftq_experiment::signal_watch::Listening;
use raftq_experiment::{leader, loads};
use raftq_harness::adapter::{Adapter, SMALL_LOG};
use raftq_harness::cluster::{Cluster, Options, Topology};
use raftq_harness::workloads;
use raftq_hunt::snapshot_check::{self, Seen};
use raftq_kernel::process::rootless;
use raftq_kernel::process::signals::{SignalPhase, Signals};
use raftq_kernel::terminal::output::Output;
use raftq_results::commands::privileged;
use raftq_results::directory::Reserved;
use raftq_results::outcome::BAD_INPUT;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

/// The exit code that a shell reports after Ctrl-C.
const INTERRUPTED: u8 = 130;

/// The most missing parts that are named without `--verbose`.
const MISSING_MAX: usize = 5;

/// The commands of `raftq adapter`.
#[derive(Debug, clap::Subcommand)]
pub(super) enum AdapterCommand {
    /// Start a cluster, try each request, and say what works and what is missing
    ///
    /// Exit codes: 0 everything that the adapter has works, 4 something does not, 5 no cluster
    /// could be started.
    Check {
        /// The adapter: a file or a name, with variants as in etcd:serializable
        #[arg(value_name = "ADAPTER")]
        adapter: String,
        #[command(flatten)]
        binary: ProgramArg,
        /// List all that the adapter does not have
        #[arg(long, short)]
        verbose: bool,
    },
}

pub(super) fn run(AdapterCommand::Check { adapter, binary, verbose }: &AdapterCommand) -> ExitCode {
    status::set_verbosity(*verbose, status::Verbosity::Events);
    match check(adapter, binary.program.as_deref()) {
        Ok(_) if interrupted() => {
            status::put("raftq: interrupted; the nodes are stopped\n");
            ExitCode::from(INTERRUPTED)
        }
        Ok(true) => {
            let program = binary.program.iter().map(|program| format!("--program={program}"));
            let words = Vec::from_iter(["hunt".into(), adapter.clone()].into_iter().chain(program));
            status::print(&format!("next       {}\n", privileged(&words)));
            ExitCode::SUCCESS
        }
        Ok(false) => {
            line("next", "correct what FAILS, in the adapter or in the system, and check again");
            ExitCode::from(BAD_INPUT)
        }
        Err(error) => failed(&error),
    }
}

fn line(word: &str, text: &str) {
    let mut output = Output::for_stdout();
    output.message(&format!("{word:<10} "), 11, text);
    status::print_result(false, &output.finish());
}

/// Returns whether everything works.
fn check(name: &str, program: Option<&str>) -> Result<bool, Error> {
    let adapter = Adapter::load(name).map_err(|e| Error::input(e.to_string()))?;
    let adapter = adapter.with_program(program)?;
    rootless::enter()?;
    let signals = Signals::block();
    let signals = signals.map_err(|e| Error::new(format!("cannot set up signal handling: {e}")))?;
    let _listening = Listening::start(&Arc::new(signals), SignalPhase::Experiment)?;
    let directory = Reserved::new("runs".as_ref(), "adapter-check")
        .map_err(|e| Error::new(format!("cannot create a directory in runs: {e}")))?;
    let directory = directory.path();
    line("logs", &directory.join("nodes").display().to_string());
    let adapter = adapter.with_logs(directory).with_disk(None, &[]);
    let nodes = adapter.usual_size();
    let options = Options { nodes, topology: Topology::Namespaces, directory: directory.into() };
    let (mut works, mut missing, mut is_right) = (BTreeSet::new(), Vec::new(), true);
    let mut failing = Vec::new();
    let tried =
        Cluster::start(&adapter.clone().with_protocol(None), &options).and_then(|cluster| {
            let program = cluster.program()?;
            let is_ambiguous = cluster.roles().is_ambiguous();
            let has_leader = cluster.roles().source().is_some() && !is_ambiguous;
            let state = if has_leader { "follow a leader" } else { "listen" };
            line("program", &program.text());
            line("works", &format!("{nodes} nodes {state}"));
            line("leader", leader::source(adapter.leader_source()));
            if is_ambiguous && adapter.protocol().is_none() {
                line(
                    "warning",
                    "several nodes take writes, so `leader` means any of them; add `status` or \
                     `protocol` to the adapter",
                );
            }
            cluster.try_adapter(&mut |tried| match tried.result {
                Some(Ok(())) => {
                    line("works", &tried.label);
                    works.extend(tried.enables.into_iter().map(str::to_owned));
                }
                Some(Err(why)) => {
                    line("FAILS", &format!("{}: {why}", tried.label));
                    failing.extend(tried.enables);
                    is_right = false;
                }
                None => missing.push(tried.label),
            })
        });
    adapter.erase_secrets(directory)?;
    if interrupted() {
        return Ok(false);
    }
    tried?;
    for path in adapter.not_found().iter().filter(|it| !failing.contains(&it.path.as_str())) {
        line("FAILS", &path.cause);
        is_right = false;
    }
    for unmatched in adapter.unmatched() {
        line("warning", &unmatched.to_string());
    }
    if !works.contains("compact") && adapter.variants().all(|it| it != SMALL_LOG) {
        missing.push("snapshots (`compact`, or a variant `small-log`)".into());
    } else if is_right {
        try_snapshot(name, program, &directory.join("snapshot"));
    }
    missing.extend(adapter.protocol().is_none().then(|| "protocol (a hunt finds it)".to_owned()));
    line("missing", &listed(&missing));
    allowed(&adapter, &works);
    Ok(is_right)
}

fn listed(missing: &[String]) -> String {
    match missing.len() {
        0 => "nothing".into(),
        count if count <= MISSING_MAX || status::is_verbose() => missing.join("; "),
        _ => first_of(missing, MISSING_MAX, "; ") + ", all optional; --verbose lists them",
    }
}

fn try_snapshot(adapter: &str, program: Option<&str>, out: &Path) {
    let advice = "let `compact` or the variant `small-log` keep fewer entries, and see whether \
                  `protocol` describes the message";
    match snapshot_check::run(adapter, program, out) {
        Ok(Some(Seen::File(file))) => {
            line("works", &format!("a node takes a snapshot ({file}), but no message showed one"));
        }
        Ok(Some(Seen::Message)) => line("works", "a follower that was away is sent a snapshot"),
        Ok(None) => {
            line("warning", &format!("no snapshot was seen in {}; {advice}", out.display()));
        }
        Err(error) => line("warning", &format!("snapshots were not tried: {error}")),
    }
}

/// Prints what can be run with the requests that work.
fn allowed(adapter: &Adapter, works: &BTreeSet<String>) {
    let list = |names: Vec<&str>| if names.is_empty() { "none".into() } else { names.join(", ") };
    let has_workload = |name: &str| {
        workloads::ALL.iter().filter(|it| it.description().name == name).any(|it| {
            let (it, needed) = (it.for_extras(|it| adapter.has(it)), loads::needed);
            // Weights that the adapter cannot serve are left out.
            let mut mixes = it.description().mix.iter().map(|one| needed(it, &[*one]));
            mixes.any(|words| words.iter().all(|word| works.contains(*word)))
        })
    };
    let names = workloads::ALL.iter().map(|it| it.description().name);
    line("workloads", &list(names.filter(|name| has_workload(name)).collect()));
    let scenarios = super::scenario_needs::of_shipped_scenarios();
    let has_rest = |name: &str| match name {
        "watch" | "ids" => has_workload(name),
        "workloads" => ["txn", "lock"].into_iter().all(has_workload),
        "snapshot" => {
            adapter.protocol().is_some() && adapter.variants().any(|name| name == SMALL_LOG)
        }
        "membership" | "upgrade" => works.contains("add"),
        "watched" => adapter.protocol().is_some(),
        _ => true,
    };
    let possible = scenarios.iter().filter(|(name, needs)| {
        (needs.is_subset(works) && has_rest(name)) || (*name == "queue" && has_workload(name))
    });
    line("scenarios", &list(possible.map(|(name, _)| name.as_str()).collect()));
    let of_admin =
        ["transfer", "add", "compact", "defragment", "add_learner", "promote", "demote", "call"];
    let mut faults = vec!["all on packets and hosts"];
    faults
        .extend(adapter.protocol().filter(|it| !it.quirks.has_program).map(|_| "all on messages"));
    faults.extend(works.contains("kill").then_some("kill, pause, restart"));
    faults.extend(of_admin.into_iter().filter(|it| works.contains(*it)));
    faults.extend(works.contains("add").then_some("remove, replace"));
    line("faults", &list(faults));
}
