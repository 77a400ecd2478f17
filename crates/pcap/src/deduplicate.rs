//! Counts a packet once that was recorded on several interfaces.
//!
//! On a host with a bridge, `tcpdump -i any` records a packet where it enters the bridge, on the
//! bridge, and where it leaves it. The copies are the same IP packet on other interfaces. If there
//! is a router in between, the time to live differs, and with it the header checksum.
//!
//! A packet that its sender repeats counts again: some interface has then recorded it more often
//! than any had before. Linux' older cooked frames do not name the interface. There, only what
//! follows within [`SOON`] is a copy, because TCP waits longer before it repeats something.

use rustc_hash::FxHashMap;
use std::collections::VecDeque;
use xxhash_rust::xxh3::xxh3_64;

/// The longest time between a packet and its copy, in nanoseconds.
const LATEST: u64 = 1_000_000_000;
/// The same if the interface is not known.
const SOON: u64 = 20_000_000;

/// The most packets that are remembered; the oldest are forgotten.
const PACKETS_MAX: usize = 65_536;

/// Where a packet was recorded: the interface in the file, and that of the host if the frame names
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) described: u32,
    /// `None` if only the frame could name it, and does not.
    pub(super) index: Option<u32>,
}

/// A packet, and how often each interface has recorded it.
#[derive(Debug)]
struct SeenPacket {
    /// When it was last counted.
    at_ns: u64,
    places: Vec<(Place, u32)>,
    /// How often it was counted: the most recordings on one interface.
    times: u32,
}

impl SeenPacket {
    /// Adds a recording. Returns true for a copy: another interface has recorded it as often
    /// already.
    fn is_copy(&mut self, at_ns: u64, place: Place) -> bool {
        let late = at_ns.saturating_sub(self.at_ns);
        if place.index.is_none() {
            return late <= SOON;
        }
        let known = self.places.iter().position(|(other, _)| *other == place);
        let known = known.unwrap_or_else(|| {
            self.places.push((place, 0));
            self.places.len() - 1
        });
        let seen = &mut self.places[known].1;
        *seen += 1;
        *seen <= self.times
    }
}

/// The packets of the last second.
#[derive(Debug, Default)]
pub(super) struct Deduplicator {
    known: FxHashMap<u64, SeenPacket>,
    order: VecDeque<(u64, u64)>,
}

impl Deduplicator {
    /// Whether an IP packet is a copy of one that was recorded on another interface.
    pub(super) fn is_copy(&mut self, at_ns: u64, place: Place, ip: &[u8]) -> bool {
        while let Some(&(at, key)) = self.order.front()
            && (at.saturating_add(LATEST) < at_ns || self.order.len() >= PACKETS_MAX)
        {
            self.order.pop_front();
            if self.known.get(&key).is_some_and(|known| known.at_ns == at) {
                self.known.remove(&key);
            }
        }
        let key = key(ip);
        let new = || SeenPacket { at_ns, places: Vec::new(), times: 0 };
        let known = self.known.entry(key).or_insert_with(new);
        if known.times > 0 && known.is_copy(at_ns, place) {
            return true;
        }
        if known.times == 0 {
            known.places.push((place, 1));
        }
        (known.at_ns, known.times) = (at_ns, known.times + 1);
        self.order.push_back((at_ns, key));
        false
    }
}

/// A hash that is the same for all copies of a packet: it leaves out what a router changes.
fn key(ip: &[u8]) -> u64 {
    let mut head = [0; 40];
    let len = ip.len().min(head.len());
    head[..len].copy_from_slice(&ip[..len]);
    match ip.first().map(|first| first >> 4) {
        Some(4) => {
            head[8] = 0;
            head[10..12].fill(0);
        }
        _ => head[7] = 0,
    }
    xxh3_64(&head) ^ xxh3_64(&ip[len..]).rotate_left(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    fn on(index: u32) -> Place {
        Place { described: 0, index: Some(index) }
    }

    fn packet(id: u8, ttl: u8) -> Vec<u8> {
        let mut ip = vec![0; 60];
        (ip[0], ip[5], ip[8], ip[10]) = (0x45, id, ttl, ttl);
        ip
    }

    #[test]
    fn a_packet_counts_once_on_its_way_and_again_where_it_is_repeated() {
        let mut once = Deduplicator::default();
        let mut is_copy = |at, place, ip: &[u8]| once.is_copy(at * MS, place, ip);
        assert!(!is_copy(0, on(1), &packet(1, 64)));
        assert!(is_copy(0, on(2), &packet(1, 64)));
        assert!(is_copy(1, on(3), &packet(1, 63)), "behind a router");
        assert!(!is_copy(1, on(1), &packet(2, 64)), "another one");
        assert!(!is_copy(2, on(1), &packet(1, 64)), "the same again");
        assert!(!is_copy(2, on(1), &packet(1, 64)), "and a third time");
        assert!(is_copy(2, on(2), &packet(1, 64)));
        assert!(is_copy(2, on(2), &packet(1, 64)));
        assert!(!is_copy(5_000, on(3), &packet(1, 64)), "long after");
    }

    #[test]
    fn without_interfaces_only_what_follows_at_once_is_a_copy() {
        let mut once = Deduplicator::default();
        let place = Place { described: 0, index: None };
        let mut is_copy = |at| once.is_copy(at * MS, place, &packet(1, 64));
        assert_eq!([0, 1, 2, 250, 251].map(&mut is_copy), [false, true, true, false, true]);
    }
}
