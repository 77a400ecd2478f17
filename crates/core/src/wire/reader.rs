//! All connections of a cluster, and the messages read from them.
//!
//! A connection that is joined in the middle is read from the first point where its framing is
//! certain. A SYN on known endpoints opens a new connection. After a connection's end, by a RST or
//! by a FIN in each direction, only a SYN is processed: packets in flight were read already, or
//! will not be accepted by their receiver. If no SYN arrives for [`LINGER`], the connection is
//! forgotten.
//!
//! There are limits for connections ([`FLOWS_MAX`], the longest idle one is replaced), for the
//! bytes that one direction may keep (`stream.rs`, [`super::decoder::KEPT_MAX`]), and for all of
//! these bytes together ([`KEPT_ALL_MAX`]).

use super::balance::{self, Balance, Cause, Unread};
use super::coverage::Coverage;
use super::decoder::{Connection, Shared, Way};
use super::fit::Tracker;
use super::flow::{Direction, Flow};
pub use super::flow::{LINGER, Origin};
use super::message::{Entry, Message};
use super::protocol::Protocol;
use super::recent::RecentEntries;
use super::stream::Arrival;
use super::tls::{Decryptor, Secrets};
use crate::packet::tcp_flags::{ACK, RST, SYN};
use crate::packet::{Endpoint, NodeId, PacketView};
use crate::time::Nanos;
use rustc_hash::{FxBuildHasher, FxHashSet};
use std::collections::HashMap;
use std::sync::Arc;

/// Limit of known connections.
pub const FLOWS_MAX: usize = 1_024;

/// Limit of the bytes that all directions together keep until they can be read. A direction that
/// needs more loses its framing.
pub const KEPT_ALL_MAX: usize = 64 << 20;

/// Receives a message that no packet completes, with its sender and receiver if they are known.
pub type Late<'a> = &'a mut dyn FnMut(Option<[NodeId; 2]>, &Origin, &Message, &[Entry]);

/// A TCP packet, or a datagram.
#[derive(Clone, Copy, Debug)]
pub struct Segment<'a> {
    /// When it was seen.
    pub at: Nanos,
    /// Its sender.
    pub src: Endpoint,
    /// Its receiver.
    pub dst: Endpoint,
    /// Its sequence number.
    pub seq: u32,
    /// Its acknowledgement number, if it has one.
    pub ack: Option<u32>,
    /// Its TCP flags. Only a datagram has none.
    pub flags: u8,
    /// Its bytes, or the first of them.
    pub payload: &'a [u8],
    /// Whether that is all of its bytes.
    pub whole: bool,
}

impl<'a> Segment<'a> {
    /// The segment in a packet, whose bytes begin with its IP header.
    #[inline]
    #[must_use]
    pub fn of(at: Nanos, view: &PacketView, bytes: &'a [u8]) -> Self {
        let payload = bytes.get(usize::from(view.header_len)..).unwrap_or_default();
        let whole = payload.len() as u64 == u64::from(view.payload_len());
        let PacketView { src, dst, seq, flags, .. } = *view;
        let ack = (flags & (ACK | RST) == ACK).then_some(view.ack);
        Self { at, src, dst, seq, ack, flags, payload, whole }
    }
}

/// Reads all connections of a cluster.
#[derive(Debug)]
pub struct Reader {
    protocol: Protocol,
    secrets: Option<Arc<dyn Secrets>>,
    peers: FxHashSet<Endpoint>,
    /// The connections that both ends had closed before reading began.
    closed: FxHashSet<[Endpoint; 2]>,
    flows: Vec<Flow>,
    by_ends: HashMap<[Endpoint; 2], usize, FxBuildHasher>,
    next_id: u64,
    known: Shared,
    /// Of the connections that are not in `flows` any more.
    coverage: Coverage,
    balance: Balance,
    /// When reading began.
    start: Nanos,
    /// When raftq had reset all connections, if it has.
    reset: Option<Nanos>,
    /// Why the beginning of a connection may not have been seen.
    joined: Cause,
    /// The ports of `peers` at which a message was read.
    raft_ports: FxHashSet<u16>,
    /// The connection and the direction of the last segment.
    pub(super) last: Option<(usize, Way)>,
    /// Bytes of memory that all directions use.
    kept: usize,
}

impl Reader {
    /// A reader for a cluster whose nodes listen at `peers`; any other endpoint has dialled.
    #[must_use]
    pub fn new(protocol: Protocol, peers: &[Endpoint]) -> Self {
        let mut known = Shared::default();
        known.lists_entries = !protocol.quirks.is_described;
        Self {
            protocol,
            secrets: None,
            peers: peers.iter().copied().collect(),
            closed: FxHashSet::default(),
            flows: Vec::with_capacity(FLOWS_MAX),
            // Below half of its capacity the map cleans up after removals in place.
            by_ends: HashMap::with_capacity_and_hasher(FLOWS_MAX * 2, FxBuildHasher),
            next_id: 0,
            known,
            coverage: Coverage::default(),
            balance: Balance::default(),
            start: Nanos::ZERO,
            reset: None,
            joined: Cause::Older,
            raft_ports: FxHashSet::with_capacity_and_hasher(peers.len(), FxBuildHasher),
            last: None,
            kept: 0,
        }
    }

    /// A node listens at these endpoints from now on.
    pub fn add_peers(&mut self, peers: &[Endpoint]) {
        self.peers.extend(peers);
    }

    /// Ignores a connection that both ends have closed, until a SYN opens it again. No node reads
    /// its retransmissions, and they may come from an earlier cluster at the same addresses.
    pub fn ignore_closed(&mut self, [one, other]: [Endpoint; 2]) {
        self.closed.insert([one.min(other), one.max(other)]);
    }

    /// Decrypts the connections that begin from now on, if they use TLS.
    pub fn decrypt(&mut self, secrets: Arc<dyn Secrets>) {
        self.secrets = Some(secrets);
    }

    /// Which paths and values of the description were found.
    pub fn fit(&mut self) -> &mut Tracker {
        &mut self.known.fit
    }

    /// The content of the latest entries that a description has read.
    pub fn recent_entries(&mut self) -> &mut RecentEntries {
        &mut self.known.recent
    }

    /// Keeps why something was not understood, for [`Reader::explanations`].
    pub fn explain(&mut self) {
        self.known.explanations = Some(Vec::new());
    }

    /// Why something was not understood, since the last call.
    pub fn explanations(&mut self) -> Vec<String> {
        self.known.explanations.as_mut().map_or_default(std::mem::take)
    }

    /// Takes a segment, and passes the messages that it completes to `emit`.
    pub fn take(
        &mut self,
        segment: &Segment<'_>,
        emit: &mut dyn FnMut(&Origin, &Message, &[Entry]),
    ) {
        let way = if segment.src <= segment.dst { Way::There } else { Way::Back };
        let ends = match way {
            Way::There => [segment.src, segment.dst],
            Way::Back => [segment.dst, segment.src],
        };
        self.last = self.flow(segment, way, ends).map(|index| (index, way));
        let Some((index, _)) = self.last else { return };
        let flow = &mut self.flows[index];
        let (before, had_none) = (flow.memory(), flow.coverage.all_messages() == 0);
        if flow.is_udp {
            // Datagrams have no order, so each counts as a connection of its own.
            self.next_id += 1;
            (flow.id, flow.opened) = (self.next_id, Some(segment.at));
        }
        self.known.is_of_stranger =
            flow.directions.iter().any(|it| it.is_of_stranger && it.link.is_none());
        if let Some(ack) = segment.ack {
            flow.acknowledge(way, ack, segment.at);
        }
        flow.take(way, &arrival(segment), &mut self.known, emit);
        if had_none && flow.coverage.all_messages() > 0 {
            let listeners = ends.iter().filter(|end| self.peers.contains(end));
            listeners.for_each(|end| _ = self.raft_ports.insert(end.port));
        }
        if self.kept + flow.memory() > KEPT_ALL_MAX + before {
            flow.give_way(way, balance::TOO_MUCH, segment.at, &mut self.known);
        }
        self.kept = self.kept + flow.memory() - before;
    }

    /// Sets the sender and the receiver of the last segment.
    #[inline]
    pub fn attribute(&mut self, from: NodeId, to: NodeId) {
        if let Some((index, way)) = self.last {
            let direction = &mut self.flows[index].directions[way.index()];
            (direction.link, direction.is_excluded) = (Some([from, to]), false);
        }
    }

    /// A process that is no node has opened the connection of the last segment.
    pub fn exclude_stranger(&mut self) {
        self.exclude();
        if let Some((index, way)) = self.last {
            self.flows[index].directions[way.index()].is_of_stranger = true;
        }
    }

    /// The direction of the last segment is not between peers, or another host accounts for it.
    pub fn exclude(&mut self) {
        if let Some((index, way)) = self.last {
            let direction = &mut self.flows[index].directions[way.index()];
            direction.is_excluded = direction.link.is_none();
        }
    }

    /// Reads the records of TLS whose secrets have arrived after them, in the connections that were
    /// active at `since` or later.
    pub fn catch_up(&mut self, since: Nanos, now: Nanos, emit: Late<'_>) {
        let Some(secrets) = &self.secrets else { return };
        secrets.discard_others();
        for flow in self.flows.iter_mut().filter(|it| it.seen >= since && it.is_waiting()) {
            let before = flow.memory();
            for way in flow.decryptor.as_ref().map(|it| it.waiting()).into_iter().flatten() {
                let link = flow.directions[way.index()].link;
                flow.read(way, now, None, &mut self.known, &mut |origin, message, entries| {
                    emit(link, origin, message, entries);
                });
            }
            flow.clean_up(now);
            self.kept = self.kept + flow.memory() - before;
        }
    }

    /// Call this after packets have passed unread for a while. Any connection may have ended or
    /// begun in that time: all are forgotten, and those that continue are joined in the middle,
    /// without waiting for the missing bytes. Unless raftq `was_stopped`, it was too slow.
    pub fn mark_gap(&mut self, now: Nanos, was_stopped: bool) {
        let first = self.flows.iter().map(|flow| flow.seen).max().unwrap_or(now);
        let cause = if was_stopped { balance::STOPPED } else { balance::BEHIND };
        self.balance.add(Unread { link: None, cause: cause.into(), bytes: 0, first, last: now });
        while let Some(mut flow) = self.flows.pop() {
            // The last packet that was seen is the best estimate of when reading stopped.
            for way in [Way::There, Way::Back] {
                flow.give_way(way, cause, flow.seen, &mut self.known);
            }
            self.retire(&flow, now);
        }
        (self.joined, self.last) = (Cause::Unreadable(cause), None);
        self.by_ends.clear();
        self.kept = 0;
    }

    /// How much was read so far.
    #[must_use]
    pub fn coverage(&self, now: Nanos) -> Coverage {
        let mut coverage = Coverage { misread: self.known.misread, ..self.coverage };
        self.flows.iter().for_each(|flow| coverage.add_connection(&flow.coverage(now)));
        coverage
    }

    /// Sets when reading began. The times of the balance count from then. By `reset`, raftq
    /// had reset the open connections, which excuses their last bytes.
    pub fn set_start(&mut self, start: Nanos, reset: Option<Nanos>) {
        (self.start, self.reset) = (start, reset);
    }

    /// The bytes that are not accounted for so far, the earliest first.
    #[must_use]
    pub fn balance(&self) -> Balance {
        let mut balance = self.balance.clone();
        for flow in &self.flows {
            flow.account(self.reset, self.has_only_raft(flow), &mut |it| balance.add(it));
        }
        for Unread { first, last, .. } in &mut balance.unread {
            (*first, *last) = (first.saturating_sub(self.start), last.saturating_sub(self.start));
        }
        balance.unread.sort_by_key(|it| it.first);
        balance
    }

    /// When the last byte was seen that is not accounted for so far, and how many messages did not
    /// fit their description.
    #[must_use]
    pub fn last_gap(&self) -> (Nanos, u64) {
        let mut last = self.balance.unread.iter().map(|it| it.last).max().unwrap_or_default();
        for flow in &self.flows {
            flow.account(self.reset, self.has_only_raft(flow), &mut |it| last = last.max(it.last));
        }
        (last, self.known.misread)
    }

    /// The connection and the direction of the last segment.
    #[must_use]
    pub fn last_direction(&self) -> Option<(u64, Way)> {
        self.last.map(|(index, way)| (self.flows[index].id, way))
    }

    /// The sender and the receiver of each direction that has been unreadable for long. Of its
    /// segments the first bytes are enough, because reading continues only where one begins.
    pub fn unreadable(&self) -> impl Iterator<Item = (Endpoint, Endpoint)> {
        self.flows.iter().flat_map(|flow| {
            let [low, high] = flow.ends;
            let both = flow.directions.iter().zip([(low, high), (high, low)]);
            both.filter(|(direction, _)| direction.framing.is_unreadable()).map(|(_, ends)| ends)
        })
    }

    /// Whether it also has to get the datagrams of UDP.
    #[must_use]
    pub const fn reads_datagrams(&self) -> bool {
        self.protocol.quirks.has_datagrams
    }

    /// Whether a direction is read at present.
    #[must_use]
    pub fn reads(&self, from: Endpoint, to: Endpoint) -> bool {
        let (ends, way) =
            if from <= to { ([from, to], Way::There) } else { ([to, from], Way::Back) };
        let flow = self.by_ends.get(&ends).map(|&index| &self.flows[index]);
        flow.is_some_and(|flow| flow.directions[way.index()].framing.is_read())
    }

    /// The connection of a segment; `None` if the segment is not to be read.
    fn flow(&mut self, segment: &Segment<'_>, way: Way, ends: [Endpoint; 2]) -> Option<usize> {
        let known = self.by_ends.get(&ends).copied();
        if let Some(index) = known
            && !self.flows[index].is_reopened_by(&arrival(segment), way)
        {
            return Some(index);
        }
        if segment.flags & SYN != 0 {
            self.closed.remove(&ends);
        } else if segment.flags & RST != 0
            || segment.payload.is_empty()
            || (segment.flags != 0 && self.closed.contains(&ends))
        {
            return None;
        }
        let mut flow = self.open(segment, way, ends);
        if let Some(syn) = acknowledged_syn(segment) {
            flow.take(way.other(), &syn, &mut self.known, &mut |_, _, _| ());
        }
        if let Some(index) = known.or_else(|| self.longest_silent()) {
            let former = std::mem::replace(&mut self.flows[index], flow);
            if known.is_none() && former.ended.is_none() {
                self.joined = Cause::Unreadable(balance::EVICTED);
            }
            self.by_ends.remove(&former.ends);
            self.by_ends.insert(ends, index);
            self.kept -= former.memory();
            self.retire(&former, segment.at);
            return Some(index);
        }
        self.by_ends.insert(ends, self.flows.len());
        self.flows.push(flow);
        Some(self.flows.len() - 1)
    }

    fn longest_silent(&self) -> Option<usize> {
        if self.flows.len() < FLOWS_MAX {
            return None;
        }
        (0..self.flows.len())
            .min_by_key(|&index| (self.flows[index].ended.is_none(), self.flows[index].seen))
    }

    fn open(&mut self, segment: &Segment<'_>, way: Way, ends: [Endpoint; 2]) -> Flow {
        let is_syn = segment.flags & SYN != 0;
        let dials = is_syn && segment.flags & ACK == 0;
        let is_udp = self.reads_datagrams() && segment.flags == 0;
        let dialler = match ends.map(|end| self.peers.contains(&end)) {
            _ if is_udp => None,
            _ if is_syn => Some(if dials { way } else { way.other() }),
            [true, false] => Some(Way::Back),
            [false, true] => Some(Way::There),
            _ => None,
        };
        self.next_id += 1;
        self.known.first_seen.get_or_insert(segment.at);
        let whole = dials || is_udp || acknowledged_syn(segment).is_some();
        let connection = Connection { ends, dialler, whole };
        Flow {
            id: self.next_id,
            is_udp,
            ends,
            opened: is_syn.then_some(segment.at),
            seen: segment.at,
            ended: None,
            joined: self.joined,
            decryptor: self.secrets.as_ref().map(|it| Box::new(Decryptor::new(&connection, it))),
            decoder: (self.protocol.decoder)(&connection),
            directions: <[Direction; 2]>::default(),
            coverage: Coverage {
                flows: 1,
                whole_flows: u64::from(connection.whole),
                ..Coverage::default()
            },
        }
    }

    /// Keeps the numbers of a connection that is forgotten.
    fn retire(&mut self, flow: &Flow, now: Nanos) {
        flow.account(self.reset, self.has_only_raft(flow), &mut |it| self.balance.add(it));
        self.coverage.add_connection(&Coverage { lost_now: 0, ..flow.coverage(now) });
    }

    /// Whether all connections between nodes at this one's port have to fit the protocol. A decoder
    /// in Rust knows each way in which its Raft begins; a description may have left one out.
    fn has_only_raft(&self, flow: &Flow) -> bool {
        let quirks = self.protocol.quirks;
        quirks.is_described
            && !quirks.has_other_connections
            && flow.ends.iter().any(|end| self.raft_ports.contains(&end.port))
    }
}

fn arrival<'a>(segment: &Segment<'a>) -> Arrival<'a> {
    let Segment { at, seq, flags, payload, whole, .. } = *segment;
    Arrival { at, seq, flags, payload, whole }
}

/// The SYN that a SYN-ACK responds to. raftq misses it if it goes to a node that has just returned,
/// and whose address is not known yet.
fn acknowledged_syn(segment: &Segment<'_>) -> Option<Arrival<'static>> {
    let seq = segment.ack.filter(|_| segment.flags & SYN != 0)?.wrapping_sub(1);
    Some(Arrival { at: segment.at, seq, flags: SYN, payload: &[], whole: true })
}
