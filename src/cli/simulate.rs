//! `raftq simulate RULES PCAP`: applies rules to recorded packets, without privileges.

use raftq_common::Error;
use raftq_common::exit_codes::HOLDS;
use raftq_control::status;
use raftq_core::rules::{Inputs, SetArg};
use raftq_pcap::Capture;
use raftq_results::outcome::{BAD_INPUT, NEVER_MATCHED};
use raftq_simulate::Simulation;
use raftq_simulate::output::{Form, Writer, unwritten};
use std::ffi::OsStr;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Arguments of `raftq simulate`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct SimulateArgs {
    /// The rule file
    #[arg(value_name = "RULES.yaml")]
    rules: PathBuf,
    /// The recorded packets: pcap or pcapng
    #[arg(value_name = "PCAP")]
    pcap: PathBuf,
    /// Take `cluster` and `groups` from this file instead of the rule file
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,
    /// Set the nodes of a group (repeatable)
    #[arg(long = "set", value_name = "NAME=NODE,...", value_parser = SetArg::parse)]
    sets: Vec<SetArg>,
    /// Seed of random decisions [default: the file's]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// MTU in bytes, used to split GSO packets into segments; 0 disables splitting
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    mtu: u32,
    /// Print JSON lines
    #[arg(long)]
    json: bool,
    /// Print only what each rule did
    #[arg(long)]
    summary: bool,
}

/// Runs it, and prints the fate of each packet to stdout.
pub(super) fn run(args: &SimulateArgs) -> ExitCode {
    let is_capture = |it: &OsStr| it == "pcap" || it == "pcapng";
    if args.rules.extension().is_some_and(is_capture) {
        let (why, hint) = ("this is a capture", "name the rules first: raftq simulate RULES PCAP");
        return fail(&args.rules, &Error::input_with_hint(why, hint));
    }
    let color = status::color();
    let inputs = Inputs::read(&args.rules, args.cluster.as_deref(), &args.sets);
    let compiled = inputs
        .and_then(|inputs| Inputs { knows_leader: true, seed: args.seed, ..inputs }.compile());
    let compiled = match compiled {
        Ok(compiled) => compiled,
        Err(report) => {
            status::put(&report.render(color));
            return ExitCode::from(BAD_INPUT);
        }
    };
    status::put_painted(&compiled.warnings.render(color));
    if !compiled.table.steps.is_empty() {
        let why = "steps react to a cluster, which a capture cannot do";
        return fail(&args.rules, &Error::input_with_hint(why, "leave `steps` out"));
    }
    if compiled.table.protocol.is_none() && compiled.table.needs_messages() {
        let why = "events and the current leader need a protocol, since no node can be asked";
        return fail(&args.rules, &Error::input_with_hint(why, "add `protocol:` to `cluster`"));
    }
    let names: Vec<_> = compiled.table.nodes.iter().map(|node| node.name.clone()).collect();
    let form = if args.json { Form::Json } else { Form::Text };
    let simulation = match Simulation::new(&compiled.table, args.mtu) {
        Ok(simulation) => simulation,
        Err(error) => return fail(&args.rules, &error),
    };
    let ended = Capture::open(&args.pcap).and_then(|mut capture| {
        // The output up to an error is correct. Dropping the writer prints it before the error.
        let out = BufWriter::new(io::stdout().lock());
        let mut writer = Writer::new(out, form, args.summary, &names);
        let ended = simulation.run(&mut capture, &mut writer)?;
        writer.end(&ended).map_err(unwritten)
    });
    match ended {
        Ok(never_matched) => ExitCode::from(if never_matched { NEVER_MATCHED } else { 0 }),
        Err(error) => fail(&args.pcap, &error),
    }
}

/// Prints an error of reading `file`, or of writing the output.
pub(super) fn fail(file: &Path, Error { message, hint, code }: &Error) -> ExitCode {
    let help = if hint.is_empty() { String::new() } else { format!("  help: {hint}\n") };
    match *code {
        HOLDS => {}
        BAD_INPUT => status::put(&format!("raftq: {}: {message}\n{help}", file.display())),
        _ => status::put(&format!("raftq: {message}\n")),
    }
    ExitCode::from(*code)
}
