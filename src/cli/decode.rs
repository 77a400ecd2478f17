//! `raftq decode CAPTURE`: prints recorded packets as Raft messages, without privileges.

use super::failed;
use raftq_common::Error;
use raftq_core::rules;
use raftq_core::wire::{Protocol, protocols};
use raftq_describe::decode::decode;
use raftq_describe::recording::Recording;
use raftq_harness::adapter::{Adapter, shipped};
use raftq_results::outcome::UNDECIDED;
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Arguments of `raftq decode`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct DecodeArgs {
    /// The recorded packets: a pcap or pcapng file
    #[arg(value_name = "PCAP")]
    pcap: PathBuf,
    /// The protocol: its name, a shipped adapter, or any file with a `protocol`
    #[arg(long, value_name = "NAME")]
    protocol: String,
    #[command(flatten)]
    reading: ReadingArgs,
    /// Print only the sums, the leaders, and what was not understood
    #[arg(long)]
    summary: bool,
}

/// How a capture is read.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ReadingArgs {
    /// Read only the connections at this port
    #[arg(long)]
    pub(super) port: Option<u16>,
    /// Decrypt TLS with the secrets in this file, in the format of SSLKEYLOGFILE
    #[arg(long, value_name = "FILE")]
    pub(super) key_log: Option<PathBuf>,
}

/// Exits with 0 if all was understood, and otherwise with 2.
pub(super) fn run(args: &DecodeArgs) -> ExitCode {
    let mut out = BufWriter::new(io::stdout().lock());
    let decoded = protocol(&args.protocol).and_then(|protocol| {
        let (protocol, _program) = raftq_datapath::decoder_program::start(protocol, false)?;
        let recording =
            Recording::open(&args.pcap, args.reading.port, args.reading.key_log.as_deref())?;
        decode(&recording, protocol, &mut |line| {
            args.summary || out.write_all(line.as_bytes()).is_ok()
        })
    });
    // A reader may have closed the pipe, as `head` does.
    let summary = decoded.iter().map(raftq_describe::decode::Decoded::summary).collect::<String>();
    let _ = out.write_all(summary.as_bytes()).and_then(|()| out.flush());
    decoded.map_or_else(
        |error| failed(&error),
        |it| ExitCode::from(if it.fits() { 0 } else { UNDECIDED }),
    )
}

fn protocol(what: &str) -> Result<Protocol, Error> {
    let is_shipped = shipped().any(|name| what.split(':').next() == Some(name));
    match protocols::named(what) {
        Ok(protocol) => Ok(protocol),
        Err(_) if is_shipped => {
            let adapter = Adapter::load(what).map_err(|e| Error::input(e.to_string()))?;
            adapter
                .protocol()
                .ok_or_else(|| Error::input(format!("the adapter {what} has no protocol")))
        }
        Err(why) if !what.contains(['.', '/']) => {
            Err(Error::input_with_hint(why, "or name a file"))
        }
        // An adapter may have the protocol of one that it extends.
        Err(_) => rules::protocol_in(Path::new(what)).or_else(|report| {
            Adapter::load(what).ok().and_then(|it| it.protocol()).ok_or_else(|| report.into())
        }),
    }
}
