//! The packets of a cluster's messages: as a file, and as raftq judges them.

use crate::cluster::Sent;
use crate::wire::Wire;
use raftq_core::observe::{Event, Observer, Seen};
use raftq_core::packet::tcp_flags::{ACK, SYN};
use raftq_core::packet::{Endpoint, NodeId, PacketView};
use raftq_core::time::Nanos;
use raftq_core::wire::{Kind, Message, Protocol, Reader, Segment};
use std::collections::BTreeMap;

const PORT: u16 = 7000;

/// A node, and its port.
type End = (usize, u16);

#[derive(Default)]
pub(crate) struct Capture {
    packets: Vec<Vec<u8>>,
    sequence: BTreeMap<(End, End), u32>,
}

const fn address(node: usize) -> [u8; 4] {
    [10, 77, 0, node as u8 + 1]
}

impl Capture {
    pub(crate) fn of(messages: &[Sent], wire: &Wire) -> Self {
        let (mut capture, mut streams) = (Self::default(), BTreeMap::new());
        for sent in messages {
            let is_back = sent.kind.is_response() && wire.responds_on_connection;
            let (dialler, acceptor) =
                if is_back { (sent.to, sent.from) } else { (sent.from, sent.to) };
            let (one, other) = ((dialler, 40_000 + acceptor as u16), (acceptor, PORT));
            if !capture.sequence.contains_key(&(one, other)) {
                capture.add(one, other, SYN, &[]);
                capture.add(other, one, SYN | ACK, &[]);
                capture.add(one, other, ACK, &wire.greeting(dialler, true));
                capture.add(other, one, ACK, &wire.greeting(acceptor, false));
            }
            let next = 2 * streams.len() as u32 + 1;
            let bytes = wire.bytes(sent, *streams.entry(sent.call).or_insert(next));
            let (from, to) = if is_back { (other, one) } else { (one, other) };
            capture.add(from, to, ACK, &bytes);
        }
        capture
    }

    fn add(&mut self, from: End, to: End, flags: u8, data: &[u8]) {
        let ack = self.sequence.get(&(to, from)).copied().unwrap_or(0);
        let next = self.sequence.entry((from, to)).or_default();
        let length = (40 + data.len() as u16).to_be_bytes();
        let ip =
            [&[0x45, 0][..], &length, &[0, 0, 0, 0, 64, 6, 0, 0], &address(from.0), &address(to.0)];
        let ports = [from.1.to_be_bytes(), to.1.to_be_bytes()].concat();
        let tcp = [
            &ports[..],
            &next.to_be_bytes(),
            &ack.to_be_bytes(),
            &[80, flags, 255, 255, 0, 0, 0, 0],
        ];
        self.packets.push([&ip.concat(), &tcp.concat(), data].concat());
        *next += data.len() as u32 + u32::from(flags & SYN != 0);
    }

    /// In the format of pcap, with a packet in each millisecond.
    pub(crate) fn file(&self) -> Vec<u8> {
        let words = |all: &[u32]| Vec::from_iter(all.iter().flat_map(|word| word.to_le_bytes()));
        let record = |(ms, packet): (u32, &Vec<u8>)| {
            let length = packet.len() as u32;
            [words(&[ms / 1000, ms % 1000 * 1000, length, length]), packet.clone()].concat()
        };
        let head = words(&[0xa1b2_c3d4, 0x0004_0002, 0, 0, 65_535, 101]);
        head.into_iter().chain((0..).zip(&self.packets).flat_map(record)).collect()
    }

    /// The messages that a protocol reads, and the violations that raftq reports with it.
    pub(crate) fn judge(&self, protocol: Protocol, nodes: usize) -> (Vec<Message>, Vec<String>) {
        let peers = Vec::from_iter((0..nodes).map(|it| Endpoint::new((address(it), PORT).into())));
        let node = |end: Endpoint| peers.iter().position(|it| it.addr == end.addr);
        let node = |end| node(end).map(|node| NodeId(node as _));
        let names = (1..=nodes).map(|node| format!("n{node}")).collect();
        let mut observer = Observer::new().named(names).with_quirks(protocol.quirks);
        observer.see(&Event::Members { at: Nanos::ZERO, are_changing: false });
        let (mut reader, mut messages) = (Reader::new(protocol, &peers), Vec::new());
        for (ms, packet) in (1..).zip(&self.packets) {
            let view = PacketView::parse(packet, packet.len() as u32, 0).expect("a packet");
            let (at, mut events) = (Nanos::from_millis(ms), Vec::new());
            reader.take(&Segment::of(at, &view, packet), &mut |origin, &message, entries| {
                messages.extend((message.kind != Kind::Other).then_some(message));
                events.push(Event::Seen(Seen {
                    at,
                    flow: origin.flow,
                    way: origin.way,
                    opened: origin.opened,
                    from: node(origin.src),
                    to: node(origin.dst),
                    message,
                    entries: entries.into(),
                    is_withheld: false,
                }));
            });
            while let Some(note) = reader.fit().next_note(true) {
                observer.see(&Event::Fit(note.to_fit()));
            }
            for event in &events {
                observer.see(event);
            }
            observer.see(&Event::ReadAll { since: Nanos::ZERO, at });
        }
        let text = |alarm: &raftq_core::observe::Alarm| {
            format!("{}: {}", alarm.invariant.word(), alarm.said.text(Nanos::ZERO))
        };
        (messages, observer.alarms().iter().map(text).collect())
    }
}
