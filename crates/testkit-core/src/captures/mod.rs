//! Captures of real clusters, and the messages in them.
//!
//! `tests/data/pcaps/` has three nodes each of etcd 3.4 and 3.5, of tikv's raft-rs under a node
//! like the embedded one, of the embedded one itself, and of others. Most were taken on a bridge,
//! with the nodes at 10.77.0.1 to .3; those named `loopback` on one loopback.
//! `embedded-4-joins-leads-and-is-killed` was taken on one loopback, too: three nodes start, one of
//! them receives 20 writes, a fourth is added, gets a snapshot and the leadership, and is killed by
//! SIGKILL; its successor receives 5 writes.

pub mod golden;
pub mod recut;

use raftq_common::time::Nanos;
use raftq_core::packet::{Endpoint, PacketView, Proto};
use raftq_core::wire::{Coverage, Entry, Message, Origin, Protocol, Reader, Segment, protocols};
use raftq_pcap::IpPacket;
use raftq_testkit_traffic::{Framing, script};
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// Begins the name of a capture that `raftq_testkit_traffic` makes.
const MADE_UP: &str = "made up: ";

/// A system with captures.
pub struct System {
    /// The prefix of their names.
    pub prefix: &'static str,
    pub protocol: Protocol,
    /// The port of its nodes.
    pub port: u16,
}

/// All systems. Another protocol needs another line.
pub const SYSTEMS: &[System] = &[
    System { prefix: "etcd34", protocol: protocols::etcd::PROTOCOL, port: 2380 },
    System { prefix: "etcd35", protocol: protocols::etcd::PROTOCOL, port: 2380 },
    System { prefix: "embedded", protocol: protocols::embedded::PROTOCOL, port: 7000 },
    System { prefix: "hraft", protocol: protocols::hashicorp::PROTOCOL, port: 8300 },
    System { prefix: "kafka", protocol: protocols::kraft::PROTOCOL, port: 9093 },
    System { prefix: "nats215", protocol: protocols::nats::PROTOCOL, port: 6222 },
    System { prefix: "nats29", protocol: protocols::nats::PROTOCOL, port: 6222 },
    System { prefix: "raftrs", protocol: protocols::embedded::PROTOCOL, port: 7000 },
];

/// A segment of a capture.
#[derive(Clone, Debug)]
pub struct Captured {
    pub at: Nanos,
    pub src: Endpoint,
    pub dst: Endpoint,
    pub seq: u32,
    pub ack: Option<u32>,
    pub flags: u8,
    pub payload: Vec<u8>,
    pub whole: bool,
}

impl Captured {
    pub fn segment(&self) -> Segment<'_> {
        let Self { at, src, dst, seq, ack, flags, ref payload, whole } = *self;
        Segment { at, src, dst, seq, ack, flags, payload, whole }
    }
}

impl From<Segment<'_>> for Captured {
    fn from(Segment { at, src, dst, seq, ack, flags, payload, whole }: Segment<'_>) -> Self {
        Self { at, src, dst, seq, ack, flags, payload: payload.to_vec(), whole }
    }
}

/// A message with its entries, and the time and place at which it was read.
#[derive(Clone, Debug, PartialEq)]
pub struct Decoded {
    pub at: Nanos,
    pub origin: Origin,
    pub message: Message,
    pub entries: Vec<Entry>,
}

/// A capture.
pub struct Capture {
    pub name: String,
    pub protocol: Protocol,
    pub peers: Vec<Endpoint>,
    pub segments: Vec<Captured>,
}

/// The directory of the tests.
pub fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/data")
}

/// The names of all captures of these systems, in order.
pub fn names() -> Vec<String> {
    let entries = std::fs::read_dir(directory().join("pcaps")).expect("the captures are there");
    let mut names: Vec<_> = entries
        .filter_map(|entry| {
            let name = entry.expect("a readable directory").file_name().into_string().ok()?;
            Some(name.strip_suffix(".pcap")?.to_owned())
        })
        .filter(|name| SYSTEMS.iter().any(|system| name.starts_with(system.prefix)))
        .collect();
    names.sort();
    names
}

/// The same, and the names of made-up captures in each framing of a description. gRPC and gob can
/// be read only from the start of a connection.
pub fn all_names() -> Vec<String> {
    let made_up = Framing::ALL.map(|(name, framing)| match framing {
        Framing::Grpc | Framing::GoRpc => format!("{MADE_UP}{name} startup"),
        _ => format!("{MADE_UP}{name}"),
    });
    [names(), made_up.into()].concat()
}

/// A capture of one connection with these writes.
pub fn made_up(name: &str, protocol: Protocol, writes: &[raftq_testkit_traffic::Write]) -> Capture {
    let segments = raftq_testkit_traffic::segments(writes).map(Captured::from).collect();
    Capture {
        name: name.to_owned(),
        protocol,
        peers: vec![raftq_testkit_traffic::ends()[1]],
        segments,
    }
}

/// Reads a capture. Times are relative to its first packet.
pub fn capture(name: &str) -> Capture {
    let own = name.strip_prefix(MADE_UP).and_then(|it| it.split(' ').next());
    if let Some((_, framing)) = Framing::ALL.into_iter().find(|it| Some(it.0) == own) {
        return made_up(name, framing.protocol(), &framing.encode(&script(150, true)));
    }
    let path = directory().join("pcaps").join(format!("{name}.pcap"));
    let mut file =
        raftq_pcap::Capture::open(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    let system = SYSTEMS.iter().find(|system| name.starts_with(system.prefix)).expect("known");
    let (mut segments, mut first) = (Vec::new(), None);
    while let Some(packet) = file.next_packet().expect("a packet of a capture") {
        let at = Nanos(packet.at_ns - *first.get_or_insert(packet.at_ns));
        segments.push(segment(at, &packet.ip.expect("IP in Ethernet")));
    }
    let mut peers: Vec<_> = segments
        .iter()
        .flat_map(|segment| [segment.src, segment.dst])
        .filter(|end| end.port == system.port)
        .collect();
    peers.sort_unstable();
    peers.dedup();
    Capture { name: name.to_owned(), protocol: system.protocol, peers, segments }
}

/// The TCP segment in a packet.
fn segment(at: Nanos, ip: &IpPacket) -> Captured {
    let view = PacketView::parse(&ip.bytes, ip.len, 0).expect("a readable packet");
    assert_eq!(view.proto, Proto::Tcp);
    Segment::of(at, &view, &ip.bytes).into()
}

/// Reads a capture, and calls `say` with the number of messages that each segment completed.
pub fn read_one_by_one(capture: &Capture, mut say: impl FnMut(usize, &Captured, usize)) {
    let mut reader = Reader::new(capture.protocol, &capture.peers);
    for (i, segment) in capture.segments.iter().enumerate() {
        let mut decoded = 0;
        reader.take(&segment.segment(), &mut |_, _, _| decoded += 1);
        say(i, segment, decoded);
    }
}

/// The segments of a capture that is repeated for the `round`-th time: its bytes follow those of
/// the time before. Only for captures in which no connection is opened or ended.
pub fn continued(capture: &Capture, round: u32) -> Vec<Captured> {
    let mut lengths = HashMap::new();
    for segment in &capture.segments {
        assert_eq!(segment.flags & 7, 0, "neither SYN nor FIN nor RST");
        let length: &mut u32 = lengths.entry((segment.src, segment.dst)).or_default();
        *length += segment.payload.len() as u32;
    }
    let last = capture.segments.last().expect("segments").at;
    let later = |segment: &Captured| Captured {
        at: Nanos(segment.at.0 + last.0 * u64::from(round)),
        seq: segment.seq.wrapping_add(round.wrapping_mul(lengths[&(segment.src, segment.dst)])),
        ..segment.clone()
    };
    capture.segments.iter().map(later).collect()
}

/// Reads segments as those of this capture's cluster.
pub fn read(capture: &Capture, segments: &[Captured]) -> (Vec<Decoded>, Coverage) {
    let mut reader = Reader::new(capture.protocol, &capture.peers);
    let mut decoded = Vec::new();
    for segment in segments {
        reader.take(&segment.segment(), &mut |origin, message, entries| {
            let (origin, message, entries) = (*origin, *message, entries.to_vec());
            decoded.push(Decoded { at: segment.at, origin, message, entries });
        });
    }
    let end = segments.last().map_or(Nanos::ZERO, |segment| segment.at);
    (decoded, reader.coverage(end))
}
