//! One function for each parser of raftq. A fuzzer calls it with bytes, and it panics if the parser
//! breaks a promise. `make fuzz` runs them; the test repeats every input that failed before.

mod files;
mod tcp;
mod wire;

pub use files::{adapter, capture, history, scenario};
pub use tcp::tcp;
pub use wire::{
    embedded, etcd, fixed, gob, grpc, hashicorp, http, json, kraft, length, msgpack, nats, piece,
    resp, tls, udp,
};

use raftq_common::number::to_u32;
use raftq_core::packet::PacketView;
use raftq_core::rules;
use raftq_kernel::net::netlink;
use raftq_kernel::queue::nfqueue;

/// A function that takes an input.
pub type Target = fn(&[u8]);

/// All targets, with the names of their programs.
pub const TARGETS: [(&str, Target); 23] = [
    ("rules", rules),
    ("scenario", scenario),
    ("adapter", adapter),
    ("packet", packet),
    ("netlink", netlink),
    ("tcp", tcp),
    ("embedded", embedded),
    ("etcd", etcd),
    ("hashicorp", hashicorp),
    ("kraft", kraft),
    ("nats", nats),
    ("json", json),
    ("msgpack", msgpack),
    ("http", http),
    ("grpc", grpc),
    ("length", length),
    ("fixed", fixed),
    ("gob", gob),
    ("resp", resp),
    ("udp", udp),
    ("tls", tls),
    ("history", history),
    ("capture", capture),
];

/// Compiles a rule file: the result is a table, or a report that can be printed.
pub fn rules(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    match rules::compile("fuzzed.yaml", &text, &[]) {
        Ok(compiled) => {
            assert_eq!(compiled.warnings.errors().count(), 0);
            assert!(rules::table_json(&compiled.table).is_object());
        }
        Err(report) => {
            assert!(report.errors().count() > 0, "rejected without an error");
            assert!(!report.render(false).contains('\x1b'), "escape sequence in a report");
        }
    }
}

/// Parses an IP packet, whole or cut short.
pub fn packet(data: &[u8]) {
    let Some((&[more, mtu], bytes)) = data.split_first_chunk() else { return };
    let wire_len = to_u32(bytes.len()) + u32::from(more) * 256;
    if let Ok(view) = PacketView::parse(bytes, wire_len, u32::from(mtu) * 16) {
        assert!(u32::from(view.header_len) <= wire_len);
        assert_eq!(view.payload_len() + u32::from(view.header_len), wire_len);
        assert!(view.segments > 0);
        let _ = (view.sequence_len(), view.is_dial(), view.carries_data());
    }
}

/// Parses the attributes of a netlink message, including nested ones, and the packets in a
/// datagram.
pub fn netlink(data: &[u8]) {
    for packet in nfqueue::packets(data) {
        assert!(packet.bytes.len() <= data.len());
    }
    let mut read = 0;
    for (kind, value) in netlink::attrs(data) {
        read += value.len();
        let _ = (netlink::word(value), netlink::text(value));
        assert!(netlink::attr(data, kind).is_some());
        assert!(netlink::attrs(value).map(|(_, inner)| inner.len()).sum::<usize>() <= value.len());
    }
    assert!(read <= data.len(), "{read} bytes of attributes in a message of {}", data.len());
}
