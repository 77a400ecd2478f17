//! `raftq --rules FILE`: attach to a running cluster.

mod background;
mod cut;
mod cut_result;
mod discovery;
mod dry_run;
mod other_hosts;
mod steady;
mod tls;

pub(super) use background::OwnArgs;
pub(super) use cut::{CutArgs, cut};

use super::fleet::FleetArgs;
use super::listen::ListenArgs;
use super::probe::ProbeArgs;
use super::running::DeploymentArgs;
use super::{bad_input, report};
use clap::ValueEnum;
use discovery::Discovered;
use raftq_attach::{Options, QueueKind};
use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_control::failover::{Cut, FailoverWatch};
use raftq_control::session::Session;
use raftq_control::{Run, status};
use raftq_controller::Reach;
use raftq_core::rules::{Inputs, SetArg, Source, Table};
use raftq_datapath::capture::{CAPTURE_MAX, CaptureWord, Pcap};
use raftq_datapath::monitor;
use raftq_discover::survey::Seen;
use raftq_discover::{member_states, pinned};
use raftq_experiment::verdict::adapter_paths;
use raftq_fleet::controller::Fleet;
use raftq_kernel::firewall::restore::Flavour;
use raftq_nemesis::Hosted;
use raftq_nemesis::allowed_faults::{check_reversible, foreign_reach};
use raftq_nemesis::discovered::Found;
use raftq_nemesis::foreign::logs::NodeLogs;
use raftq_nemesis::permission::FaultFlags;
use raftq_results::directory::is_free;
use raftq_results::gap;
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT, Outcome, UNDECIDED, VIOLATED};
use raftq_results::ownership;
use raftq_results::summary;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use steady::Baseline;

/// How to attach, and to which cluster: the same with a view and without.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct Target {
    /// Take `cluster` and `groups` from this file instead of the rule file
    #[arg(long, value_name = "FILE", conflicts_with = "deployment")]
    cluster: Option<PathBuf>,
    /// Ask the node at this URL for the members of the cluster, instead of naming them in a file
    /// (repeatable: the first that answers is used)
    #[arg(long, value_name = "URL", requires = "adapter")]
    attach: Vec<String>,
    /// Adapter by which the nodes are asked who leads: a name in adapters/, or a file
    #[arg(long, value_name = "NAME")]
    adapter: Option<String>,
    #[command(flatten)]
    allows: FaultFlags,
    /// Set the nodes of a group (repeatable)
    #[arg(long = "set", value_name = "NAME=NODE,...", value_parser = SetArg::parse)]
    sets: Vec<SetArg>,
    /// Detach after this time, such as 30s [default: when the last rule has ended]
    #[arg(long = "for", value_name = "TIME", value_parser = raftq_core::rules::duration)]
    lasts: Option<Nanos>,
    /// Seed of random decisions [default: the file's]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// iptables variant [default: the host's]
    #[arg(long, value_name = "WHICH")]
    iptables: Option<FlavourArg>,
    /// Also print how raftq works, and after a cut the tables of links and invariants
    #[arg(long, short)]
    verbose: bool,
    /// Do not use real-time scheduling
    #[arg(long)]
    no_realtime: bool,
    /// Queue all packets between the nodes, and not only those that a rule can affect
    #[arg(long)]
    inline: bool,
    #[command(flatten)]
    tls: tls::TlsArgs,
    #[command(flatten)]
    deployment: DeploymentArgs,
    /// The cluster that was seen on this host, if the user has named none.
    #[arg(skip)]
    seen: Option<Seen>,
}

impl Target {
    /// Whether the command line names a cluster.
    fn is_given(&self) -> bool {
        self.cluster.is_some()
            || !self.attach.is_empty()
            || self.deployment.target(&[], false).is_named()
    }
}

/// Arguments of attaching.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(group = clap::ArgGroup::new("captured").args(["pcap", "out"]).multiple(true))]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(super) struct AttachArgs {
    /// The rule file
    #[arg(long, value_name = "FILE", required = true)]
    rules: Option<PathBuf>,
    /// The rules, if they are in no file.
    #[arg(skip)]
    text: Option<Source>,
    /// How long they last, if they are those of `raftq cut`.
    #[arg(skip)]
    cut: Option<Cut>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    listen: ListenArgs,
    /// Print the result as one JSON document on stdout
    #[arg(long)]
    json: bool,
    /// Log every packet to this file, as JSON lines
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Write packets to this file for Wireshark (pcapng), with a comment on what happened to each
    #[arg(long, value_name = "FILE")]
    pcap: Option<PathBuf>,
    /// Packets in the --pcap file, or in wire.pcapng with --out
    #[arg(long, value_name = "WHICH", requires = "captured", default_value = "disturbed")]
    capture: CaptureWord,
    /// Maximum size of that file; recording stops there
    #[arg(long, value_name = "SIZE", requires = "captured", default_value = CAPTURE_MAX,
        value_parser = raftq_core::rules::size)]
    capture_max: u64,
    /// Log Raft messages to this file, as JSON lines, compressed if its name ends in .gz; needs
    /// `protocol` in `cluster`
    #[arg(long, value_name = "FILE", conflicts_with = "out")]
    wire: Option<PathBuf>,
    /// Maximum size of the Raft messages in the --out directory, which then keeps those around
    /// faults [default: 100MB]
    #[arg(long, value_name = "SIZE", requires = "out", value_parser = wire_max)]
    wire_max: Option<u64>,
    /// Write a directory with a report, events, Raft messages and packets
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Show the cluster and what would be done to it, and change nothing
    #[arg(long, conflicts_with = "json")]
    dry_run: bool,
    /// Print only warnings and the result
    #[arg(long, short)]
    quiet: bool,
    /// Rules may name `clients`: the other processes in this network; set by `raftq exec`
    #[arg(long, hide = true)]
    local_clients: bool,
    /// Implementation of the packet queue
    #[arg(long, value_name = "WHICH", default_value = "raw")]
    queue: QueueArg,
    #[command(flatten)]
    probe: ProbeArgs,
    #[command(flatten)]
    fleet: FleetArgs,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum QueueArg {
    /// raftq's own netlink socket
    #[default]
    Raw,
    /// The `nfq` crate
    Nfq,
}

impl From<QueueArg> for QueueKind {
    fn from(arg: QueueArg) -> Self {
        match arg {
            QueueArg::Raw => Self::Raw,
            QueueArg::Nfq => Self::Nfq,
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FlavourArg {
    Nft,
    Legacy,
}

impl From<FlavourArg> for Flavour {
    fn from(arg: FlavourArg) -> Self {
        match arg {
            FlavourArg::Nft => Self::Nft,
            FlavourArg::Legacy => Self::Legacy,
        }
    }
}

const WIRE_MAX: u64 = 100_000_000;

fn wire_max(text: &str) -> Result<u64, String> {
    match raftq_core::rules::size(text)? {
        ..1_000_000 => Err("it has to be at least 1MB".into()),
        bytes => Ok(bytes),
    }
}

impl AttachArgs {
    /// Rejects an output that is one of the input files, or another output.
    fn refuse_overwriting(&self) -> Result<(), Error> {
        let file = |path: &PathBuf| path.canonicalize().ok().filter(|path| path.is_file());
        let adapter = self.target.adapter.as_ref().map(PathBuf::from);
        let inputs = [&self.rules, &self.target.cluster, &adapter];
        let inputs: Vec<_> = inputs.into_iter().flatten().filter_map(file).collect();
        let outputs = [&self.trace, &self.pcap, &self.wire].into_iter().flatten();
        let mut named = std::collections::HashSet::new();
        let mut files = outputs.clone().filter(|path| !path.exists() || path.is_file());
        if let Some(path) = files.find(|path| !named.insert(std::path::absolute(path).ok())) {
            let why = format!("{} is named for two outputs", path.display());
            return Err(Error::input_with_hint(why, "name a file for each"));
        }
        outputs.filter_map(file).find(|path| inputs.contains(path)).map_or(Ok(()), |path| {
            let why = format!("{} is an input, and would be overwritten", path.display());
            Err(Error::input_with_hint(why, "name another file for the output"))
        })
    }

    fn compile(
        &self,
        inputs: Inputs,
    ) -> Result<raftq_core::rules::Compiled, raftq_core::rules::Report> {
        if self.local_clients {
            inputs.compile_with_clients(&raftq_exec::clients())
        } else {
            inputs.compile()
        }
    }

    /// Starts the user's probe, if there is one.
    fn watch_failovers(&self, table: &Table) -> Result<FailoverWatch, Error> {
        let allowed = self.target.allows.permission().is_some();
        let probe = self.probe.over(table.probe.as_ref(), allowed)?;
        FailoverWatch::start(probe.as_ref(), None, self.cut)
    }

    /// Why all packets have to be queued, if they have to.
    fn inline(&self) -> Option<&'static str> {
        let reasons = [
            (self.target.inline, "--inline"),
            (self.trace.is_some(), "--trace logs every packet"),
            (self.target.tls.read_tls, "--read-tls has to see each handshake before its receiver"),
        ];
        reasons.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why)
    }
}

/// Attaches, and prints the result.
pub(super) fn run(args: &AttachArgs) -> ExitCode {
    status::set_verbosity(args.target.verbose, status::Verbosity::Events);
    if args.dry_run {
        return dry_run::run(args).unwrap_or_else(|code| code);
    }
    for path in [&args.trace, &args.pcap, &args.wire].into_iter().flatten() {
        ownership::expect_file(path);
    }
    let mut nodes = Vec::new();
    let came = perform(args, |table, run| {
        nodes.clone_from(&table.nodes);
        let is_found = args.target.is_given() || nodes.iter().any(|it| it.container().is_some());
        if is_found && !args.quiet {
            status::put(&format!("raftq: {}\n", pinned::plan(&table)));
        }
        raftq_control::run(table, &run)
    });
    match came {
        Ok(came) => {
            if let Some((found, pcap)) = came.found.as_ref().zip(args.pcap.as_ref())
                && let Err(why) = found.erase_secrets(pcap)
            {
                status::put(&format!("raftq: warning: {why}\n"));
            }
            let printed = came.result.as_ref().map_or(0, |outcome| outcome.printed);
            let states = match &came.found {
                _ if args.quiet => None,
                Some(found) => Some(found.states()),
                None if args.fleet.is_given() => None,
                None => member_states::of_containers(&nodes),
            };
            status::put(&states.unwrap_or_default());
            came.finish(printed, args.json, args.cut.is_some().then_some(args))
        }
        Err(code) => code,
    }
}

/// The result of attaching, and the directory of the session, if one was requested.
struct AttachOutcome {
    result: Result<Outcome, Error>,
    session: Option<Session>,
    found: Option<Arc<Found>>,
}

/// Compiles the rules, and prints their warnings or errors.
fn first_table(args: &AttachArgs, asked: &Discovered) -> Result<(Table, Inputs), ExitCode> {
    let (color, inputs) = (status::color(), discovery::read(args, asked));
    let given = inputs.and_then(|inputs| Ok((args.compile(inputs.clone())?, inputs)));
    let (compiled, inputs) = given.map_err(|report| {
        match args.cut.and_then(|_| cut::needs_name(args, asked)) {
            Some(advice) => status::put(&advice),
            None => status::put_painted(&report.render(color)),
        }
        ExitCode::from(BAD_INPUT)
    })?;
    status::put_painted(&compiled.warnings.render(color));
    if args.wire.is_some() && compiled.table.protocol.is_none() {
        return Err(bad_input(
            "raftq: --wire logs Raft messages, but the cluster has no protocol: add `protocol:` \
             to `cluster`\n",
        ));
    }
    Ok((compiled.table, inputs))
}

/// Reads all files, and calls `go` to attach. Earlier errors are printed.
fn perform(
    args: &AttachArgs,
    go: impl FnOnce(Table, Run<'_>) -> Result<Outcome, Error>,
) -> Result<AttachOutcome, ExitCode> {
    args.refuse_overwriting().map_err(|e| super::failed(&e))?;
    let asked = discovery::find(args)?;
    let found = asked.found.clone();
    let read = || discovery::read(args, &asked);
    let (mut table, inputs) = first_table(args, &asked)?;
    let baseline =
        Baseline::record(args, found.as_ref(), &mut table).map_err(|e| super::failed(&e))?;
    let baseline = baseline.admit(args, &mut table).map_err(|e| super::failed(&e))?;
    let own = baseline.own;
    let fit = |compiled| other_hosts::fit_loaded(compiled, own, found.as_deref());
    let failovers = args.watch_failovers(&table).map_err(|e| super::failed(&e))?;
    let fleet = connect(args, &table)?;
    let reading = tls::Reading::new(&args.target.tls, &table, fleet.is_some())
        .map_err(|e| super::failed(&e))?;
    let is_described = table.protocol.is_some_and(|it| it.quirks.is_described);
    let session = open(args, &inputs, &table, found.as_ref())?;
    let allows = args.target.allows;
    let foreign = Arc::new(fleet.as_ref().map_or_default(Fleet::foreign));
    let host = baseline.host(args, Arc::clone(&foreign), &table);
    let reach = allows.permission().map_or(Reach::Nothing, |_| foreign_reach(&table.nodes));
    let host = Some(Hosted { host: Arc::new(host), reach });
    let attach = |table: Arc<Table>, options: &Options<'_>| match &fleet {
        // Only now can the agents be asked.
        Some(fleet) => fleet.attach(table, options).and_then(|it| {
            let known = (&*foreign, found.as_deref());
            check_reversible(&it.table, it.table.members(), known, allows).map(|()| it)
        }),
        None => raftq_attach::attach(Arc::clone(&table), options)
            .map_err(|error| other_hosts::advise(error, &table, found.as_deref()))
            .and_then(|mut it| reading.begin(&mut it).map(|()| it)),
    };
    let attach = |table, options: &Options<'_>| {
        let mut attached = attach(table, options)?;
        attached.warnings.extend_from_slice(&baseline.warnings);
        Ok(attached)
    };
    let title = args.rules.as_deref().map_or(String::new(), |path| path.display().to_string());
    let pcap = args.pcap.as_deref().or(session.as_ref().map(Session::pcap));
    let pcap = pcap.filter(|_| args.capture != CaptureWord::None);
    let wire = session.as_ref().and_then(Session::wire);
    let wire = wire.map(|it| monitor::Copy::File(it, Some(args.wire_max.unwrap_or(WIRE_MAX))));
    let run = Run {
        options: Options {
            queue: args.queue.into(),
            urgent: !args.target.no_realtime,
            flavour: args.target.iptables.map(Into::into),
            trace: args.trace.as_deref(),
            pcap: pcap.map(|path| Pcap {
                path,
                all: args.capture == CaptureWord::All,
                is_survey: false,
                max: args.capture_max,
                title: &title,
            }),
            wire: wire.or(args.wire.as_deref().map(|it| monitor::Copy::File(it, None))),
            inline: args.inline(),
            local: None,
            alone: own,
            closed: &[],
            observes: false,
            secrets: reading.secrets.clone().map(|it| it as _),
        },
        lasts: args.target.lasts,
        quiet: args.quiet,
        reload: Box::new(|earlier_groups| fit(args.compile(Inputs { earlier_groups, ..read()? })?)),
        load: Box::new(|rules, earlier_groups| {
            fit(args.compile(Inputs { rules, earlier_groups, ..inputs.clone() })?)
        }),
        listen: args.listen.listen(),
        host,
        record: session.as_ref().map(Session::recorder),
        failovers: Some(&failovers),
        on_event: None,
        beside: None,
        behind: None,
        attach: Some(&attach),
        controller: None,
    };
    let names: Vec<String> = table.nodes.iter().map(|node| node.name.clone()).collect();
    let mut result = go(table, run);
    if let Ok(outcome) = &mut result {
        baseline.finish(outcome, failovers, fleet.as_ref());
    }
    if let (Some(found), Ok(outcome)) = (&found, &mut result) {
        outcome.gaps.extend(adapter_paths::gaps(&found.not_found(), (0.0, outcome.seconds)));
    }
    if let (Some(found), Ok(outcome), true) = (&found, &mut result, is_described) {
        let term = |node: usize| found.reports().get(node).copied().flatten()?.term;
        let claim = found.leader().map(|node| (names[node].as_str(), term(node)));
        outcome.wire.iter_mut().for_each(|wire| wire.compare(claim));
    }
    let result = result.and_then(|outcome| reading.finish().map(|()| outcome));
    Ok(AttachOutcome {
        result: result.map(|outcome| outcome.judged(found.is_none() || asked.cluster.is_none())),
        session,
        found,
    })
}

impl AttachOutcome {
    /// Prints the result, closes the directory, and returns the exit code. The first `printed`
    /// warnings are not printed again. With the arguments of a `cut`, the result is short.
    fn finish(self, printed: usize, json: bool, cut: Option<&AttachArgs>) -> ExitCode {
        let outcome = match self.result {
            Ok(outcome) => outcome,
            Err(error) => {
                status::put(&format!("raftq: {error}\n"));
                if let Some(session) = self.session {
                    session.abandon();
                }
                return ExitCode::from(ENVIRONMENT);
            }
        };
        for warning in &outcome.warnings[printed..] {
            status::put(&format!("raftq: warning: {warning}\n"));
        }
        let is_new = |why: &&String| outcome.warnings.iter().all(|it| !why.contains(it));
        if let Some(why) = outcome.why.as_ref().filter(is_new)
            && outcome.exit_code == UNDECIDED
        {
            status::put(&format!("raftq: undecided: {why}\n"));
        }
        let mut text = if json {
            serde_json::to_string_pretty(&outcome).unwrap_or_default() + "\n"
        } else if let Some(args) = cut.filter(|_| !status::is_verbose()) {
            cut_result::text(&outcome, args)
        } else {
            summary::summary(&outcome, status::width())
        };
        let (mut code, first) = (outcome.exit_code, summary::first_violation(&outcome));
        let urgent = if json { String::new() } else { gap::for_operator(&outcome.gaps) };
        match self.session.map(|session| session.close(outcome).1) {
            None if json => {}
            None => text.insert_str(0, &first),
            Some(Ok(directory)) => {
                let whole = report::around(&directory, &text);
                text = if json { text } else { whole };
            }
            // The requested directory is incomplete, which is an error of its own.
            Some(Err(why)) => {
                status::put(&format!(
                    "raftq: the directory of this session is incomplete: {why}\n"
                ));
                code = if code == VIOLATED { code } else { ENVIRONMENT };
            }
        }
        status::print_result(json, &(urgent + &text));
        ExitCode::from(code)
    }
}

/// Connects to the fleet, if one is given.
fn connect(args: &AttachArgs, table: &Table) -> Result<Option<Fleet>, ExitCode> {
    let Some(settings) = args.fleet.settings() else { return Ok(None) };
    let fail = |error: Error, code| {
        status::put(&format!("raftq: {error}\n"));
        ExitCode::from(code)
    };
    settings.access.check().map_err(|e| bad_input(&format!("raftq: {e}\n")))?;
    raftq_fleet::check(table, &settings.access, None).map_err(|error| fail(error, BAD_INPUT))?;
    let unfit =
        [(args.trace.is_some(), "--trace"), (matches!(args.queue, QueueArg::Nfq), "--queue nfq")];
    if let Some((_, option)) = unfit.into_iter().find(|(is_given, _)| *is_given) {
        let hint = "leave it out; `--pcap FILE --capture all` records every packet";
        let error = Error::with_hint(format!("{option} does not work with --fleet"), hint);
        return Err(fail(error, BAD_INPUT));
    }
    let fleet = Fleet::connect(settings);
    fleet.map(Some).map_err(|error| fail(error, ENVIRONMENT))
}

/// The directory of this session, if one is requested.
fn open(
    args: &AttachArgs,
    inputs: &Inputs,
    table: &Table,
    found: Option<&Arc<Found>>,
) -> Result<Option<Session>, ExitCode> {
    let Some(directory) = &args.out else { return Ok(None) };
    let refuse = |why: &dyn std::fmt::Display| {
        bad_input(&format!("raftq: {}: {why}\n", directory.display()))
    };
    is_free(directory).map_err(|why| refuse(&why))?;
    let session = Session::open(directory, inputs, table, args.target.adapter.as_deref(), found);
    let logs = NodeLogs::find(table.members(), args.fleet.is_given());
    let session = session.map(|session| session.with_logs(logs));
    session.map(Some).map_err(|e| refuse(&format!("{e}; name another --out")))
}
