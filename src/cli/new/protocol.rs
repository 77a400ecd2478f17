//! `raftq new protocol`: proposes a description from a capture, which it may make itself.

use crate::cli::decode::ReadingArgs;
use crate::cli::run::{self, Job};
use crate::control::status;
use crate::describe::decode::decode;
use crate::describe::proposal::{Proposal, propose};
use crate::describe::recording::Recording;
use crate::experiment::{PCAP, TLS_KEYS, loads};
use crate::results::outcome::VIOLATED;
use crate::wire::described;
use raftq_common::Error;
use raftq_harness::adapter::Adapter;
use raftq_harness::workloads;
use std::path::{Path, PathBuf};

/// Restarts each node, so that every connection is seen from its first byte, and kills a leader.
const SCENARIO: &str = "\
cluster: { adapter: ADAPTER }
load: { workload: WORKLOAD, clients: 2, rate: 20 }
checks: [recovers]
rules:
  - { name: restart each node, node: any, do: rolling restart }
  - { name: kill the leader, node: leader, at: SECONDSs, for: SECONDSs, do: kill }
";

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
    #[command(flatten)]
    reading: ReadingArgs,
}

/// Prints what was found. Returns the text of the file.
pub(super) fn text(args: &ProtocolArgs) -> Result<String, Error> {
    let (pcap, recording) = if let Some(pcap) = &args.capture {
        (pcap.clone(), Recording::open(pcap, args.reading.port, args.reading.key_log.as_deref())?)
    } else {
        capture(args.adapter.as_deref().unwrap_or_default())?
    };
    let Proposal { description, shapes } = propose(&recording)?;
    let tried = match described::from_yaml(&description) {
        Ok(protocol) => decode(&recording, protocol, &mut |_| true)?.summary(),
        Err(why) => format!("it is not complete yet:\n{why}\n"),
    };
    status::print_result(
        false,
        &format!("The shapes of messages:\n{shapes}\nWith the proposed description:\n{tried}\n"),
    );
    let indented: String = description.lines().flat_map(|line| ["  ", line, "\n"]).collect();
    let pcap =
        raftq_common::text::on_terminal(&pcap.display().to_string(), false).replace('\n', " ");
    Ok(format!(
        "# A proposal. Compare it with the source, and add what the capture did not show, such as\n\
         # snapshots (docs/protocols.md). Then append it to the adapter.\n\
         #   raftq decode {pcap} --protocol THIS_FILE\nprotocol:\n{indented}"
    ))
}

/// Runs an experiment that captures all packets between the nodes.
fn capture(name: &str) -> Result<(PathBuf, Recording), Error> {
    let adapter = Adapter::load(name).map_err(|e| Error::input(e.to_string()))?;
    let is_offered = |it: &&&'static dyn workloads::Workload| {
        it.description().mix.iter().any(|one| loads::missing(&adapter, **it, &[*one]).is_empty())
    };
    let workload = workloads::ALL.iter().find(is_offered).ok_or_else(|| {
        Error::input_with_hint(
            format!("the adapter {name} offers no workload"),
            format!("`raftq adapter check {name}` says what is missing"),
        )
    })?;
    let seconds = (adapter.recovers_within().as_secs() / 3).clamp(3, 20).to_string();
    let text =
        SCENARIO.replace("SECONDS", &seconds).replace("WORKLOAD", workload.description().name);
    let text = text.replace("ADAPTER", &serde_json::Value::from(name).to_string());
    let job = Job::capturing(Path::new("new-protocol.yaml"), text.leak(), adapter.has_peer_tls());
    let (summary, directory) = run::perform(&job)
        .map_err(|error| Error { code: error.code, ..Error::new("nothing was captured") })?;
    if summary.exit_code == VIOLATED {
        status::put(&format!(
            "raftq: warning: the run in {} violated a check\n",
            directory.display()
        ));
    }
    let (pcap, keys) = (directory.join(PCAP), directory.join(TLS_KEYS));
    let keys = keys.exists().then_some(keys.as_path());
    Ok((pcap.clone(), Recording::open(&pcap, None, keys)?))
}
