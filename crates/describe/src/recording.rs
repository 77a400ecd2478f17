//! The segments and datagrams of a capture, to be read with any protocol.

use raftq_common::time::Nanos;
use raftq_common::{Error, input, text};
use raftq_core::packet::tcp_flags::{ACK, SYN};
use raftq_core::packet::{Endpoint, PacketView, Proto};
use raftq_core::wire::tls::Secrets;
use raftq_core::wire::tls::key_log::KeyLog;
use raftq_core::wire::{Protocol, Reader, Segment};
use raftq_pcap::Capture;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Limit of a key log.
const KEY_LOG_MAX: u64 = 64 << 20;

/// A capture. It is read from its file each time, so its size does not matter.
#[derive(Debug)]
pub struct Recording {
    path: PathBuf,
    /// The endpoints that were dialled.
    peers: Vec<Endpoint>,
    /// Only connections at this port are read.
    port: Option<u16>,
    secrets: Arc<dyn Secrets>,
    /// Whether most of its data is in UDP.
    pub(super) is_udp: bool,
}

impl Recording {
    /// Opens a capture, and the key log for its TLS.
    pub fn open(path: &Path, port: Option<u16>, key_log: Option<&Path>) -> Result<Self, Error> {
        let secrets = Arc::new(key_log.map(read_key_log).transpose()?.unwrap_or_default());
        let mut recording =
            Self { path: path.to_owned(), peers: Vec::new(), port, secrets, is_udp: false };
        let mut dialled = BTreeMap::new();
        let mut sizes = [0; 2];
        recording.each(true, &mut |_, segment| {
            sizes[usize::from(segment.flags == 0)] += segment.payload.len();
            let (src, dst) = (segment.src, segment.dst);
            // Without a SYN, the lower port is taken for the one that listens.
            let known = dialled
                .entry([src.min(dst), src.max(dst)])
                .or_insert(if src.port < dst.port { src } else { dst });
            if segment.flags & (SYN | ACK) == SYN {
                *known = dst;
            }
            true
        })?;
        recording.is_udp = sizes[1] > sizes[0];
        recording.peers = dialled.into_values().collect::<BTreeSet<_>>().into_iter().collect();
        if recording.peers.is_empty() {
            let at = port.map_or(String::new(), |port| format!(" at port {port}"));
            return Err(Error::input(format!("{} has no TCP or UDP{at}", path.display())));
        }
        Ok(recording)
    }

    pub(super) fn reader(&self, protocol: Protocol) -> Reader {
        let mut reader = Reader::new(protocol, &self.peers);
        reader.decrypt(Arc::clone(&self.secrets));
        reader
    }

    /// Passes each segment with the number of its packet to `take`, while that returns true.
    pub(super) fn each(
        &self,
        with_datagrams: bool,
        take: &mut dyn FnMut(u64, &Segment<'_>) -> bool,
    ) -> Result<(), Error> {
        let named = |error: Error| Error {
            message: format!("{}: {}", self.path.display(), error.message),
            ..error
        };
        let (mut capture, mut first) = (Capture::open(&self.path).map_err(named)?, None);
        while let Some(packet) = capture.next_packet().map_err(named)? {
            let at = Nanos(packet.at_ns.saturating_sub(*first.get_or_insert(packet.at_ns)));
            let Some(ip) = packet.ip else { continue };
            let Ok(view) = PacketView::parse(&ip.bytes, ip.len, 0) else { continue };
            let is_wanted =
                self.port.is_none_or(|port| port == view.src.port || port == view.dst.port);
            if (with_datagrams || view.proto == Proto::Tcp)
                && is_wanted
                && !take(packet.number, &Segment::of(at, &view, &ip.bytes))
            {
                break;
            }
        }
        Ok(())
    }
}

fn read_key_log(path: &Path) -> Result<KeyLog, Error> {
    let wrong = |why: &dyn std::fmt::Display| Error::input(format!("{}: {why}", path.display()));
    let bytes = input::read(path, KEY_LOG_MAX).map_err(|e| wrong(&e))?;
    let log = KeyLog::new(&text::decode(bytes).map_err(|e| wrong(&e))?);
    if log.is_empty() {
        Err(wrong(&"it has no secret in the format of SSLKEYLOGFILE"))
    } else {
        Ok(log)
    }
}
