//! `--read-tls` and `--reset-connections`: reading a cluster that raftq did not start.

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_attach::attached::Attached;
use raftq_attach::tls::PeerSecrets;
use raftq_common::Error;
use raftq_common::error::Context as _;
use raftq_common::process::Stat;
use raftq_core::rules::Table;
use raftq_kernel::net::listeners::{self, Sockets};
use raftq_nemesis::foreign::Foreign;
use raftq_results::ownership;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How often nodes without a process are looked for.
const EVERY: Duration = Duration::from_millis(200);

/// Arguments for reading TLS.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct TlsArgs {
    /// Read TLS between the nodes: probe their processes, if they are Go programs, for the secrets
    /// of new connections between them
    #[arg(long)]
    pub(super) read_tls: bool,
    /// Also take these secrets from a key log that the nodes write (repeatable)
    #[arg(long, value_name = "FILE", requires = "read_tls")]
    key_log: Vec<PathBuf>,
    /// Write these secrets to a new file, with which Wireshark decrypts --pcap
    #[arg(long, value_name = "FILE", requires = "read_tls")]
    write_tls_keys: Option<PathBuf>,
    /// Reset the open connections between the nodes once: TLS and HTTP/2 are read only from their
    /// first byte
    #[arg(long)]
    reset_connections: bool,
}

/// What these arguments ask for. Dropping it ends the probing.
pub(super) struct Reading<'a> {
    args: &'a TlsArgs,
    pub(super) secrets: Option<Arc<PeerSecrets>>,
    /// Closing it ends the thread that probes new processes.
    prober: OnceCell<Sender<()>>,
}

impl<'a> Reading<'a> {
    pub(super) fn new(args: &'a TlsArgs, table: &Table, is_fleet: bool) -> Result<Self, Error> {
        if is_fleet && (args.read_tls || args.reset_connections) {
            return Err(Error::input("--read-tls and --reset-connections work only on one host"));
        }
        if args.read_tls && table.protocol.is_none() {
            let hint = "add `protocol:` to `cluster`";
            return Err(Error::input_with_hint("--read-tls needs the protocol within TLS", hint));
        }
        if let Some(path) = args.write_tls_keys.as_ref().filter(|it| it.symlink_metadata().is_ok())
        {
            return Err(Error::input_with_hint(
                format!("{} exists", path.display()),
                "name another file",
            ));
        }
        args.write_tls_keys.as_deref().into_iter().for_each(ownership::expect_file);
        let secrets =
            args.read_tls.then(|| Arc::new(PeerSecrets::new(args.write_tls_keys.is_some())));
        for path in &args.key_log {
            secrets.iter().try_for_each(|secrets| secrets.follow(path))?;
        }
        Ok(Self { args, secrets, prober: OnceCell::new() })
    }

    /// Probes the nodes, and then resets their connections or warns of them.
    pub(super) fn begin(&self, attached: &mut Attached) -> Result<(), Error> {
        let table = Arc::clone(&attached.table);
        let needs_first_bytes = table.protocol.is_some_and(|it| it.quirks.needs_first_bytes);
        if self.secrets.is_none() && !self.args.reset_connections && !needs_first_bytes {
            return Ok(());
        }
        let nodes = Foreign::default();
        nodes.attached(attached);
        let mut pids = vec![Vec::new(); table.members().len()];
        if let Some(secrets) = &self.secrets {
            let probed = probe(secrets, &nodes, &mut pids);
            let why = probed
                .map(|count| (count == 0).then(|| "no node is a Go program with TLS".to_owned()));
            if let Some(why) = why.unwrap_or_else(Some).filter(|_| self.args.key_log.is_empty()) {
                let hint = "start the nodes with SSLKEYLOGFILE, and name that file with --key-log";
                return Err(Error::with_hint(
                    format!("cannot get the secrets of TLS: {why}"),
                    hint,
                ));
            }
        }
        let open = self.connections(&table, &nodes)?;
        if let Some(watcher) = attached.watcher.as_ref().filter(|_| self.args.reset_connections) {
            watcher.origin().note_reset(raftq_common::clock::now_ns());
        }
        if open > 0 && !self.args.reset_connections {
            attached.warnings.push(format!(
                "{open} connections between the nodes are older than raftq, and TLS and HTTP/2 are \
                 read only from their first byte; --reset-connections resets them once"
            ));
        }
        let Some(secrets) = self.secrets.clone() else { return Ok(()) };
        let (sender, closed) = bounded(0);
        let thread = std::thread::Builder::new().name("raftq-probes".into()).spawn(move || {
            while closed.recv_timeout(EVERY) == Err(RecvTimeoutError::Timeout) {
                // If it fails, the other end of each connection may still have a probe.
                let _ = probe(&secrets, &nodes, &mut pids);
            }
        });
        self.prober.get_or_init(|| sender);
        thread.map(drop).context(|| "a thread for probes".into())
    }

    /// Counts the connections that nodes have accepted from nodes, and resets them if that is
    /// wanted.
    fn connections(&self, table: &Table, nodes: &Foreign) -> Result<usize, Error> {
        let all: Vec<_> = table
            .members()
            .iter()
            .flat_map(|node| &node.endpoints)
            .map(|it| it.socket_addr())
            .collect();
        let mut count = 0;
        for (i, node) in table.members().iter().enumerate() {
            let Ok(ns) = nodes.namespace(i) else { continue };
            let ports: BTreeSet<u16> = node.endpoints.iter().map(|end| end.port).collect();
            let open = Sockets::open(&ns).and_then(|mut sockets| sockets.connected(&ports));
            for (local, remote) in open.context(|| format!("the connections of {}", node.name))? {
                let is_own = node.endpoints.iter().any(|end| end.socket_addr() == local);
                if !is_own
                    || !(remote.ip().is_loopback() || all.iter().any(|it| it.ip() == remote.ip()))
                {
                    continue;
                }
                count += 1;
                match self.args.reset_connections.then(|| listeners::reset(&ns, local, remote)) {
                    Some(Err(e)) if e.kind() != std::io::ErrorKind::NotFound => {
                        let hint = "restart the nodes one by one while raftq runs";
                        return Err(Error::with_hint(
                            format!("this kernel resets no connection ({e})"),
                            hint,
                        ));
                    }
                    _ => {}
                }
            }
        }
        Ok(count)
    }

    /// Writes the file of secrets, if one is wanted.
    pub(super) fn finish(self) -> Result<(), Error> {
        self.secrets
            .iter()
            .zip(&self.args.write_tls_keys)
            .try_for_each(|(secrets, path)| secrets.write(path))
    }
}

/// Probes the processes of nodes that have none in `pids`. Returns how many are Go programs.
fn probe(secrets: &PeerSecrets, nodes: &Foreign, pids: &mut [Vec<u32>]) -> Result<usize, String> {
    let mut count = 0;
    for (node, known) in pids.iter_mut().enumerate() {
        if known.iter().all(|pid| Stat::of(*pid).is_none_or(Stat::is_ending)) {
            *known = nodes.pids(node);
            for pid in known {
                count += usize::from(secrets.probe(*pid, None)?);
            }
        }
    }
    Ok(count)
}
