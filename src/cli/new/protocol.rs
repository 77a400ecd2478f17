//! `raftq new protocol`: proposes a description from a capture, which it may make itself.

use crate::cli::decode::ReadingArgs;
use crate::cli::run::{self, Job};
use raftq_common::Error;
use raftq_common::text::on_terminal;
use raftq_control::status;
use raftq_describe::proposal::propose;
use raftq_describe::recording::Recording;
use raftq_harness::adapter::{Adapter, Protos};
use raftq_hunt::survey;
use raftq_results::directory::PCAP;
use raftq_results::verdicts::CheckVerdict;
use std::path::{Path, PathBuf};

/// Arguments of `raftq new protocol`.
#[derive(Clone, Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("source").args(["adapter", "capture"]).required(true))]
pub(super) struct ProtocolArgs {
    /// The file to write
    #[arg(default_value = "protocol.yaml")]
    pub(super) file: PathBuf,
    /// Start a cluster of this adapter, and capture its elections
    #[arg(long, value_name = "NAME", conflicts_with_all = ["port", "key_log"])]
    adapter: Option<String>,
    /// A pcap or pcapng file with writes and an election
    #[arg(long, value_name = "PCAP")]
    capture: Option<PathBuf>,
    /// A .proto file with the names of the fields (repeatable) [default: those of the adapter]
    #[arg(long, value_name = "FILE")]
    proto: Vec<PathBuf>,
    #[command(flatten)]
    reading: ReadingArgs,
}

/// Prints what was found. Returns the text of the file, and the flaw of one that is only a draft.
pub(super) fn text(args: &ProtocolArgs) -> Result<(String, Option<Error>), Error> {
    let given = (!args.proto.is_empty()).then(|| Protos::compile(&args.proto));
    let mut protos = given.transpose().map_err(Error::input)?;
    let (pcap, recording) = if let Some(pcap) = &args.capture {
        (pcap.clone(), Recording::open(pcap, args.reading.port, args.reading.key_log.as_deref())?)
    } else {
        let adapter = Adapter::load(args.adapter.as_deref().unwrap_or_default());
        let adapter = adapter.map_err(|e| Error::input(e.to_string()))?;
        protos = protos.or_else(|| adapter.protos().cloned());
        let run = capture(&adapter)?;
        (run.join(PCAP), survey::recording(&run)?)
    };
    let proposal = propose(&recording, protos.as_ref())?;
    let choice = if proposal.flaw.is_none() { proposal.choice.as_str() } else { "" };
    status::print_result(false, &format!("{}\n{choice}\n", proposal.seen));
    Ok((proposal.file(&pcap, &args.file), proposal.flaw))
}

/// Runs an experiment that captures all packets between the nodes, and returns its directory.
fn capture(adapter: &Adapter) -> Result<PathBuf, Error> {
    let job = Job::survey(Path::new("new-protocol.yaml"), survey::scenario_text(adapter).leak());
    let (summary, directory) = run::perform(&job)
        .map_err(|error| Error { code: error.code, ..Error::new("no protocol is proposed") })?;
    let violated = summary.findings.iter().filter(|it| it.verdict == CheckVerdict::Violated);
    let at = directory.display();
    let violated =
        violated.map(|it| format!("warning: {at} violates `{}`: {}", it.check, it.detail));
    let notes = summary.panics.iter().map(ToString::to_string).chain(summary.notes.clone());
    for line in violated.chain(notes.map(|note| format!("note: {note}"))) {
        status::put(&format!("raftq: {}\n", on_terminal(&line, false)));
    }
    Ok(directory)
}
