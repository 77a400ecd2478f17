//! The decoders, called through the reader that feeds them.

use raftq_common::number::{to_u16, to_u32};
use raftq_common::time::Nanos;
use raftq_core::packet::Endpoint;
use raftq_core::wire::tls::key_log::KeyLog;
use raftq_core::wire::{Protocol, Reader, Segment, protocols};
use raftq_testkit_traffic::Framing;
use std::sync::{Arc, LazyLock};

/// Decodes these bytes with the protocol of the embedded node.
pub fn embedded(data: &[u8]) {
    read(protocols::embedded::PROTOCOL, data);
}

/// The same for etcd.
pub fn etcd(data: &[u8]) {
    read(protocols::etcd::PROTOCOL, data);
}

/// The same for hashicorp/raft.
pub fn hashicorp(data: &[u8]) {
    read(protocols::hashicorp::PROTOCOL, data);
}

/// The same for KRaft.
pub fn kraft(data: &[u8]) {
    read(protocols::kraft::PROTOCOL, data);
}

/// The same for NATS.
pub fn nats(data: &[u8]) {
    read(protocols::nats::PROTOCOL, data);
}

/// The same for a description of JSON lines and streams of JSON values.
pub fn json(data: &[u8]) {
    described(Framing::JsonStream, data);
}

/// The same for a description of streams of msgpack.
pub fn msgpack(data: &[u8]) {
    described(Framing::MsgpackStream, data);
}

/// The same for a description of HTTP/1.1.
pub fn http(data: &[u8]) {
    described(Framing::Http, data);
}

/// The same for a description of gRPC.
pub fn grpc(data: &[u8]) {
    described(Framing::Grpc, data);
}

/// The same for a description of a length and protobuf.
pub fn length(data: &[u8]) {
    described(Framing::Length, data);
}

/// The same for a description of a header and fixed offsets.
pub fn fixed(data: &[u8]) {
    described(Framing::Fixed, data);
}

/// The same for Go's net/rpc.
pub fn gob(data: &[u8]) {
    described(Framing::GoRpc, data);
}

/// The same for RESP.
pub fn resp(data: &[u8]) {
    described(Framing::Resp, data);
}

/// The same for datagrams.
pub fn udp(data: &[u8]) {
    static PROTOCOL: LazyLock<Protocol> = LazyLock::new(raftq_testkit_traffic::in_datagrams);
    read(*PROTOCOL, data);
}

/// Decrypts a connection. The input is a key log, a zero byte, and the pieces.
pub fn tls(data: &[u8]) {
    static PROTOCOL: LazyLock<Protocol> = LazyLock::new(|| Framing::Length.protocol());
    let Some(end) = data.iter().position(|byte| *byte == 0) else { return };
    let secrets = KeyLog::new(&String::from_utf8_lossy(&data[..end]));
    read_with(*PROTOCOL, Some(secrets), &data[end + 1..]);
}

/// Compiling would take longer than reading.
fn described(framing: Framing, data: &[u8]) {
    static ALL: LazyLock<[(Framing, Protocol); Framing::ALL.len()]> =
        LazyLock::new(|| Framing::ALL.map(|(_, it)| (it, it.protocol())));
    ALL.iter().filter(|it| it.0 == framing).for_each(|it| read(it.1, data));
}

/// Reads one connection. The input consists of pieces: three bytes and a payload (see [`piece`]).
fn read(protocol: Protocol, data: &[u8]) {
    read_with(protocol, None, data);
}

fn read_with(protocol: Protocol, secrets: Option<KeyLog>, mut data: &[u8]) {
    let ends = [1, 2].map(|host| Endpoint::new(([10, 0, 0, host], 7000).into()));
    let mut reader = Reader::new(protocol, &ends[1..]);
    let decrypts = secrets.map(|secrets| reader.decrypt(Arc::new(secrets))).is_some();
    let (mut next, mut at) = ([1_u32; 2], Nanos::ZERO);
    let mut bytes = 0;
    while let Some((&[how, low, high], rest)) = data.split_first_chunk() {
        let len = usize::from(u16::from_le_bytes([low, high])).min(rest.len());
        let (payload, rest) = rest.split_at(len);
        data = rest;
        bytes += payload.len() as u64;
        let (way, syn, gap) = (usize::from(how & BACK), how & SYN != 0, how & GAP != 0);
        at = at + Nanos::from_millis(1);
        next[way] = next[way].wrapping_add(u32::from(gap) * 100);
        let flags = if syn { 2 } else { 16 * u8::from(!reader.reads_datagrams()) };
        let (src, dst, seq) = (ends[way], ends[1 - way], next[way]);
        let (ack, whole) = ((flags == 16).then_some(next[1 - way]), flags > 0 || !gap);
        let segment = Segment { at, src, dst, seq, ack, flags, payload, whole };
        reader.take(&segment, &mut |origin, message, entries| {
            // Records of either direction may have waited for the handshake.
            assert!(decrypts || (origin.src, origin.dst) == (src, dst));
            assert!(entries.len() <= message.entries as usize);
        });
        next[way] = next[way].wrapping_add(to_u32(len) + u32::from(syn));
    }
    let coverage = reader.coverage(at);
    assert!(coverage.read <= bytes, "read {} of {bytes} bytes", coverage.read);
}

const BACK: u8 = 1;
const SYN: u8 = 2;
const GAP: u8 = 4;

/// Writes a piece: its direction, whether it opens the connection, and its bytes.
pub fn piece(input: &mut Vec<u8>, back: bool, syn: bool, payload: &[u8]) {
    let payload = &payload[..payload.len().min(usize::from(u16::MAX))];
    input.push(u8::from(back) * BACK + u8::from(syn) * SYN);
    input.extend(to_u16(payload.len()).to_le_bytes());
    input.extend(payload);
}
