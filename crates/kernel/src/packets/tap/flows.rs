//! The table of flows that the BPF program of a tap uses: what it has counted of each, or, if it
//! copies packets, those of which it copies only the first bytes.

use super::Counted;
use super::program::{ADDRESSES, LEAVES, PACKETS_SHIFT, TRANSPORT};
use crate::bpf::Table;
use crate::net::topology::Family;
use raftq_core::packet::{Endpoint, Proto};
use rustc_hash::FxHashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;

/// A flow without a packet in this many readings makes room for others.
const IDLE: u8 = 40;

#[derive(Debug)]
pub(super) struct Flows {
    table: Table,
    family: Family,
    /// The counts at the last reading, and for how many readings they have been the same.
    known: FxHashMap<Vec<u8>, ([u64; 2], u8)>,
}

fn address_len(family: Family) -> usize {
    if family == Family::V4 { 4 } else { 16 }
}

/// The packets of a flow between two readings.
fn between(key: &[u8], before: [u64; 2], now: [u64; 2]) -> Counted {
    let end = |which: usize| {
        let address = match &key[ADDRESSES..] {
            both if both.len() == 8 => IpAddr::from(both.as_chunks::<4>().0[which]),
            both => IpAddr::from(both.as_chunks::<16>().0[which]),
        };
        Endpoint::new(SocketAddr::new(address, u16::from_be_bytes(key.as_chunks().0[which])))
    };
    let both = now[0].wrapping_sub(before[0]);
    let (packets, bytes) = (both >> PACKETS_SHIFT, both % (1 << PACKETS_SHIFT));
    let proto = if key[TRANSPORT] == 6 { Proto::Tcp } else { Proto::Udp };
    let (leaves, segments) = (key[LEAVES] != 0, packets + now[1] - before[1]);
    Counted { from: end(0), to: end(1), proto, leaves, packets, segments, bytes }
}

impl Flows {
    pub(super) fn new(family: Family, capacity: usize) -> io::Result<Self> {
        let table = Table::new(ADDRESSES + 2 * address_len(family), capacity)?;
        Ok(Self { table, family, known: FxHashMap::default() })
    }

    pub(super) fn map(&self) -> &OwnedFd {
        &self.table.fd
    }

    /// What was counted since the last call. Packets that enter come first.
    pub(super) fn counted(&mut self) -> io::Result<Vec<Counted>> {
        let (mut grown, mut idle) = (Vec::new(), Vec::new());
        for (key, now) in self.table.read()? {
            let (before, same) = self.known.entry(key.to_vec()).or_default();
            *same = if now == *before { same.saturating_add(1) } else { 0 };
            match *same {
                0 => grown.push(between(key, std::mem::replace(before, now), now)),
                IDLE.. => idle.push((key.to_vec(), now)),
                _ => {}
            }
        }
        for (key, before) in idle {
            self.known.remove(&key);
            let last = self.table.remove(&key)?;
            grown.extend((last != before).then(|| between(&key, before, last)));
        }
        grown.sort_by_key(|counted| counted.leaves);
        Ok(grown)
    }

    /// Makes it contain only these directions of TCP connections.
    pub(super) fn replace(&mut self, directions: &[(Endpoint, Endpoint)]) -> io::Result<()> {
        let wanted: Vec<_> = directions.iter().filter_map(|&ends| self.key(ends)).collect();
        let present = self.table.read()?.map(|(key, _)| key.to_vec());
        let unwanted: Vec<_> = present.filter(|key| !wanted.contains(key)).collect();
        unwanted.iter().try_for_each(|key| self.table.remove(key).map(drop))?;
        wanted.iter().try_for_each(|key| self.table.insert(key))
    }

    fn key(&self, (from, to): (Endpoint, Endpoint)) -> Option<Vec<u8>> {
        let mut key = [from.port.to_be_bytes(), to.port.to_be_bytes(), [6, 0], [0, 0]].concat();
        for end in [from, to] {
            key.extend(&end.addr.to_be_bytes()[16 - address_len(self.family)..]);
        }
        (Family::of(from.socket_addr().ip()) == self.family).then_some(key)
    }
}
