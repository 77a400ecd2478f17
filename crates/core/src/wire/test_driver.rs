//! A loop for tests of decoders: it keeps incomplete messages, and checks that the decoder does
//! what the trait requires.

use super::decoder::{Connection, Decoder, KEPT_MAX, Shared, Step, Way};
use super::message::{Entry, Message};
use crate::packet::Endpoint;

/// A message, with its direction and its entries.
pub(super) type Decoded = (Way, Message, Vec<Entry>);

/// A decoder, and the messages that it has returned.
pub(super) struct Driven<D> {
    pub(super) decoder: D,
    pub(super) known: Shared,
    pub(super) decoded: Vec<Decoded>,
    /// Why the framing of a direction is lost, if it is.
    pub(super) lost: [Option<&'static str>; 2],
    tails: [Vec<u8>; 2],
    skips: [u64; 2],
}

impl<D: Decoder> Driven<D> {
    pub(super) fn new(decoder: D) -> Self {
        let known = Shared::default();
        Self {
            decoder,
            known,
            decoded: Vec::new(),
            lost: [None; 2],
            tails: Default::default(),
            skips: [0; 2],
        }
    }

    /// Returns the messages since the last call.
    pub(super) fn take(&mut self) -> Vec<Decoded> {
        std::mem::take(&mut self.decoded)
    }

    /// Takes the next bytes; a direction whose framing is lost continues where it can.
    pub(super) fn feed(&mut self, way: Way, bytes: &[u8]) {
        let skipped = self.skips[way.index()].min(bytes.len() as u64);
        self.skips[way.index()] -= skipped;
        let mut bytes = &bytes[skipped as usize..];
        if bytes.is_empty() {
            return;
        }
        if self.lost[way.index()].is_some() {
            let Some(from) = self.decoder.regain(way, bytes) else { return };
            self.lost[way.index()] = None;
            bytes = &bytes[from..];
        }
        let mut tail = std::mem::take(&mut self.tails[way.index()]);
        tail.extend_from_slice(bytes);
        self.tails[way.index()] = self.read(way, tail);
    }

    /// Bytes are missing at this point.
    pub(super) fn gap(&mut self, way: Way) {
        self.lost[way.index()] = Some("a gap");
        self.tails[way.index()].clear();
        self.skips[way.index()] = 0;
        self.decoder.lose(way);
    }

    fn read(&mut self, way: Way, mut tail: Vec<u8>) -> Vec<u8> {
        let mut at = 0;
        while at < tail.len() {
            let decoded = &mut self.decoded;
            let mut emit = |message: &Message, entries: &[Entry]| {
                decoded.push((way, *message, entries.to_vec()));
            };
            let left = tail.len() - at;
            match self.decoder.step(way, &tail[at..], &mut self.known, &mut emit) {
                Step::Took(len) => {
                    assert!((1..=left).contains(&len), "took {len} of {left}");
                    at += len;
                }
                Step::Need(len) => {
                    assert!(len > left && len <= KEPT_MAX, "needs {len}, has {left}");
                    break;
                }
                Step::Skip(len) => {
                    assert!(len > 0);
                    let here = len.min(left as u64);
                    at += here as usize;
                    self.skips[way.index()] = len - here;
                }
                Step::Lost(why) | Step::Mismatch(why) => {
                    self.gap(way);
                    self.lost[way.index()] = Some(why);
                    return Vec::new();
                }
            }
        }
        tail.drain(..at);
        tail
    }
}

/// A connection that 10.77.0.1 has opened to 10.77.0.2, with a port for each.
pub(super) fn connection(ports: [u16; 2], dialler: Option<Way>) -> Connection {
    let end = |host, port| Endpoint::new(([10, 77, 0, host], port).into());
    Connection { ends: [end(1, ports[0]), end(2, ports[1])], dialler, whole: true }
}
