//! Writes the initial inputs of all fuzz targets, made from the project's files: `fuzz-seeds
//! DIRECTORY`, run in the root directory of the project.

use raftq_core::packet::{PacketView, Proto, tcp_flags};
use raftq_pcap::Capture;
use raftq_testkit_traffic::{Framing, Write, tls};
use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// The size limit: a fuzzer is faster with small inputs, and large ones add nothing.
const SIZE_MAX: usize = 12_000;

/// The directories with sample files of each target, and the endings of these files.
const FILES: [(&str, &[&str], &[&str]); 5] = [
    ("rules", &["rules", "crates/core/tests/lint"], &["yaml"]),
    ("scenario", &["tests/scenarios"], &["yaml"]),
    ("adapter", &["adapters", "tests/cli/inputs"], &["yaml"]),
    ("history", &["tests", "harness/tests"], &["jsonl", "edn", "log", "txt"]),
    ("capture", &["tests"], &["pcap", "pcapng"]),
];

/// The captures, with their protocol.
const CAPTURES: [(&str, &str); 8] = [
    ("embedded", "embedded"),
    ("embedded", "raftrs"),
    ("etcd", "etcd34"),
    ("etcd", "etcd35"),
    ("hashicorp", "hraft"),
    ("kraft", "kafka44"),
    ("nats", "nats215"),
    ("nats", "nats29"),
];

/// A message from the packet queue: header, packet id, payload "E..".
const DATAGRAM: &[u8] = &[
    44, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 7, 11, 0, 1, 0, 0, 0, 0, 9, 8, 0, 1,
    0, //
    8, 0, 10, 0, 69, 0, 0, 4, 0, 0, 0, 0,
];

fn main() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(env::args().nth(1).ok_or("name a directory for the inputs")?);
    for (target, _) in raftq_fuzz::TARGETS {
        fs::create_dir_all(out.join(target))?;
    }
    for (target, directories, endings) in FILES {
        for directory in directories {
            copy(Path::new(directory), endings, &out.join(target))?;
        }
    }
    fs::write(out.join("netlink/packet"), DATAGRAM)?;
    let script = raftq_testkit_traffic::script(3, true);
    for (name, framing) in Framing::ALL {
        let target = name.split('-').next().unwrap_or(name);
        fs::write(out.join(target).join(name), pieces(&framing.encode(&script)))?;
    }
    let mut datagrams = Vec::new();
    for (dials, bytes) in Framing::JsonStream.encode(&script) {
        raftq_fuzz::piece(&mut datagrams, !dials, false, &bytes);
    }
    fs::write(out.join("udp/json"), datagrams)?;
    for suite in tls::suites() {
        let (wire, secrets) = tls::encrypt_with_log(&Framing::Length.encode(&script), suite);
        let input = [secrets.as_bytes(), &[0], &pieces(&wire)].concat();
        fs::write(out.join(format!("tls/{suite:?}")), input)?;
    }
    for entry in fs::read_dir("tests/data/pcaps")? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let Some((target, _)) = CAPTURES.iter().find(|(_, prefix)| name.starts_with(prefix)) else {
            continue;
        };
        let (connection, packet) = longest_connection(&path)?;
        fs::write(out.join(target).join(&name), connection)?;
        fs::write(out.join("packet").join(&name), packet)?;
    }
    Ok(())
}

/// One connection, as the input of a decoder.
fn pieces(writes: &[Write]) -> Vec<u8> {
    let mut input = Vec::new();
    for segment in raftq_testkit_traffic::segments(writes) {
        let (back, syn) =
            (segment.src != raftq_testkit_traffic::ends()[0], segment.flags == tcp_flags::SYN);
        if syn || !segment.payload.is_empty() {
            raftq_fuzz::piece(&mut input, back, syn, segment.payload);
        }
    }
    input
}

/// Copies the files in a directory that have one of these endings, cut to the size limit.
fn copy(directory: &Path, endings: &[&str], out: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            copy(&path, endings, out)?;
        } else if path.extension().is_some_and(|e| endings.iter().any(|known| e == *known)) {
            let mut bytes = fs::read(&path)?;
            bytes.truncate(SIZE_MAX);
            fs::write(out.join(path.display().to_string().replace('/', "-")), bytes)?;
        }
    }
    Ok(())
}

/// The connection with the most data in a capture, as pieces of a decoder's input; and one packet.
fn longest_connection(path: &Path) -> Result<(Vec<u8>, Vec<u8>), Box<dyn Error>> {
    let mut connections: HashMap<_, Vec<u8>> = HashMap::new();
    let (mut seen, mut one) = (HashSet::new(), Vec::new());
    let mut capture = Capture::open(path).map_err(|e| format!("{}: {e}", path.display()))?;
    while let Ok(Some(packet)) = capture.next_packet() {
        let Some(ip) = packet.ip else { continue };
        let Ok(view) = PacketView::parse(&ip.bytes, ip.len, 0) else { continue };
        let payload = ip.bytes.get(usize::from(view.header_len)..).unwrap_or_default();
        let syn = view.flags & tcp_flags::SYN != 0;
        let is_new = seen.insert((view.src, view.dst, view.seq, payload.len()));
        if view.proto != Proto::Tcp || payload.is_empty() && !syn || !is_new {
            continue;
        }
        let back = view.src > view.dst;
        let ends = if back { (view.dst, view.src) } else { (view.src, view.dst) };
        let input = connections.entry(ends).or_default();
        if input.len() + payload.len() <= SIZE_MAX {
            raftq_fuzz::piece(input, back, syn, payload);
        }
        if one.is_empty() && !payload.is_empty() {
            one = [&[0, 94], &ip.bytes[..]].concat();
        }
    }
    let longest = connections.into_values().max_by_key(Vec::len);
    Ok((longest.ok_or("no connection in it")?, one))
}
