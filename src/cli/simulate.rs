//! `raftq simulate RULES PCAP`: applies rules to recorded packets, without privileges.

use crate::control::status;
use crate::results::outcome::{BAD_INPUT, ENVIRONMENT, NEVER_MATCHED};
use crate::rules::{Inputs, SetArg};
use crate::simulate::capture::Capture;
use crate::simulate::output::{Form, Writer};
use crate::simulate::{Failure, Simulation};
use std::io::{self, BufWriter, ErrorKind};
use std::path::PathBuf;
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
    let color = status::color();
    let inputs = Inputs::read(&args.rules, args.cluster.as_deref(), &args.sets);
    let compiled = inputs
        .and_then(|inputs| Inputs { knows_leader: true, seed: args.seed, ..inputs }.compile());
    let compiled = match compiled {
        Ok(compiled) => compiled,
        Err(report) => return refuse(&report.render(color)),
    };
    status::put_painted(&compiled.warnings.render(color));
    let pcap = args.pcap.display();
    let mut capture = match Capture::open(&args.pcap) {
        Ok(capture) => capture,
        Err(unread) => return refuse(&format!("raftq: {pcap}: {unread}\n")),
    };
    let names: Vec<_> = compiled.table.nodes.iter().map(|node| node.name.clone()).collect();
    let form = if args.json { Form::Json } else { Form::Text };
    let out = BufWriter::new(io::stdout().lock());
    let mut writer = Writer::new(out, form, args.summary, &names);
    let ended = Simulation::new(compiled.table, args.mtu)
        .and_then(|simulation| simulation.run(&mut capture, &mut writer))
        .and_then(|ended| Ok(writer.end(&ended)?));
    match ended {
        Ok(false) => ExitCode::SUCCESS,
        Ok(true) => ExitCode::from(NEVER_MATCHED),
        // The reader closed the pipe, as `head` does: this is no error.
        Err(Failure::Output(e)) if e.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(Failure::Output(e)) => {
            status::put(&format!("raftq: the output cannot be written ({e})\n"));
            ExitCode::from(ENVIRONMENT)
        }
        Err(failure) => {
            // The output up to here is correct. Dropping the writer prints it before the error.
            drop(writer);
            match failure {
                Failure::Capture(unread) => refuse(&format!("raftq: {pcap}: {unread}\n")),
                Failure::Rules(why) => {
                    refuse(&format!("raftq: {}: {}\n", args.rules.display(), why.trim_end()))
                }
                Failure::Gap(number) => refuse(&format!(
                    "raftq: {pcap}: packet {number} comes more than 6 hours after the one before \
                     it\n  help: packets are processed with the times of the recording: split the \
                     file there, or correct the time of the packet\n"
                )),
                Failure::Output(_) => ExitCode::SUCCESS,
            }
        }
    }
}

fn refuse(why: &str) -> ExitCode {
    status::put(why);
    ExitCode::from(BAD_INPUT)
}
