//! Observes all peer packets, on a thread of ordinary priority, so that packets that no rule can
//! affect need not be queued.
//!
//! If nothing needs their data, the kernel only counts them (`kernel/packets/tap/`). Otherwise
//! their copies are read in the order in which the packets arrived, a little later, and their Raft
//! messages go to the watcher. Packets that are also queued have copies, too. A burst waits in a
//! backlog. If the kernel still has no room for a copy, that is counted, and the observation is
//! incomplete.

use super::arrived::Arrived;
use super::capture::Tracer;
use super::mailbox::{Post, Relocation, Report};
use super::monitor::{MessageReader, Passage};
use super::senders::{Between, Entered, Senders};
use super::socket_lookup::Stacks;
use super::timeline::Timeline;
use super::wall_clock::WallClock;
use crossbeam_channel::{Receiver, Sender, unbounded};
use raftq_common::clock;
use raftq_common::number::to_u16;
use raftq_common::time::Nanos;
use raftq_core::engine::{Content, SeenTransition};
use raftq_core::observe::{Leaders, Transition};
use raftq_core::packet::{Endpoint, NodeId, PacketView};
use raftq_core::rules::Table;
use raftq_core::rules::table::Node;
use raftq_kernel::net::translations::Translations;
use raftq_kernel::packets::tap::{Counted, LATEST, SHORT_MAX, Tap};
use raftq_kernel::poll;
use raftq_kernel::process::capabilities::{self, limit_thread};
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

/// How often copies are read, and how often counters.
const ROUND: Nanos = Nanos::from_millis(10);
const ROUND_OF_COUNTERS: Nanos = Nanos::from_millis(40);

/// The most memory for copies that wait outside the rings. After a partition, etcd 3.6 sends a
/// follower the same entries hundreds of times, and leaves this thread little CPU meanwhile.
const BACKLOG_MAX: usize = 128 << 20;

/// The bytes that are decoded between two checks for rings that fill up.
const BATCH: usize = 64 << 10;

/// The thread that reads the copies. Dropping this ends it.
#[derive(Debug)]
pub struct Copies {
    /// What the copies have shown.
    pub arrived: Arc<Arrived>,
    /// Whether they have all bytes of their packets.
    pub whole: bool,
    orders: Arc<Orders>,
    leaders: Arc<Mutex<Leaders>>,
    changes: Sender<(Nanos, Change)>,
    thread: Option<JoinHandle<()>>,
}

/// What other threads tell the one that reads.
#[derive(Debug, Default)]
struct Orders {
    /// The start of the rules' clock; 0 before.
    start: AtomicU64,
    /// Whether messages are also read while no rule applies.
    observes: AtomicBool,
    /// When the rules were lifted; 0 before.
    lifted: AtomicU64,
    /// Whether the verdict loop reads messages itself, and reports what changes.
    silent: AtomicBool,
    over: AtomicBool,
}

impl Orders {
    /// The start of the rules' clock, and the times at which packets are counted.
    fn times(&self) -> (Nanos, Range<Nanos>) {
        let [start, lifted] = [&self.start, &self.lifted].map(|at| at.load(Ordering::Acquire));
        let or_never = |at| if at == 0 { Nanos::MAX } else { Nanos(at) };
        let observes = self.observes.load(Ordering::Acquire);
        (or_never(start), if observes { or_never(start) } else { Nanos::ZERO }..or_never(lifted))
    }
}

/// The taps of a site, and the MTU of its devices.
#[derive(Debug)]
pub struct Place {
    /// One for each device and address family.
    pub taps: Vec<Tap>,
    /// Larger packets have several segments.
    pub mtu: u32,
    /// Whether addresses may change between a bridge's entrance and its exit.
    pub translates: bool,
}

/// Starts reading. `elsewhere` are the nodes on other hosts, `shared` those that share a network
/// stack, and `stacks` their stacks; `decoding` is there if the cluster has a protocol, and
/// `tracer` if all packets are captured.
pub fn start(
    places: Vec<Place>,
    table: &Table,
    elsewhere: Vec<NodeId>,
    (shared, stacks): (&[NodeId], Stacks),
    (decoding, tracer): (Option<MessageReader>, Option<Tracer>),
    reports: Post<Report>,
) -> io::Result<Copies> {
    let arrived = Arc::new(Arrived::new(table.links()));
    let watches_exits = places.iter().any(|place| place.translates);
    let orders = Arc::new(Orders::default());
    let leaders = Arc::new(Mutex::new(Leaders::of(table.group.as_deref())));
    let (changes, ordered) = unbounded();
    let whole = decoding.is_some() || tracer.is_some();
    let reader = Reader {
        sources: (0..)
            .zip(places)
            .flat_map(|(site, place)| sources(site, place, Nanos::ZERO))
            .collect(),
        all_open: clock::now_ns(),
        ordered,
        changes: Timeline::new(),
        missed_before: 0,
        round: if whole { ROUND } else { ROUND_OF_COUNTERS },
        wall: WallClock::new(clock::now_ns(), since_1970()),
        entered: Entered::new(watches_exits),
        senders: Senders::new(table, shared, stacks),
        translations: Translations::default(),
        nodes: table.nodes.clone(),
        elsewhere,
        leaders: Arc::clone(&leaders),
        arrived: Arc::clone(&arrived),
        orders: Arc::clone(&orders),
        decoding,
        tracer,
        short: Vec::new(),
        reports,
    };
    let needed = if shared.is_empty() { capabilities::NONE } else { capabilities::SEARCH };
    let run = move || {
        limit_thread(needed, None);
        reader.run();
    };
    let thread = std::thread::Builder::new().name("raftq-copies".into()).spawn(run)?;
    Ok(Copies { arrived, whole, orders, leaders, changes, thread: Some(thread) })
}

impl Copies {
    /// Reads messages from now on, but counts packets only while rules apply.
    pub fn observe(&self) {
        self.orders.observes.store(true, Ordering::Release);
    }

    /// No rule applies from this time on.
    pub fn lift_rules(&self, at: Nanos) {
        self.orders.lifted.store(at.0, Ordering::Release);
    }

    /// Sets the start of the rules' clock. Without [`Copies::observe`], nothing is read before.
    pub fn start_clock(&self, start: Nanos) {
        self.orders.start.store(start.0.max(1), Ordering::Release);
    }

    /// Notes that all nodes have lost their data, so that terms may begin again.
    pub fn all_wiped(&self) {
        self.leaders.lock().unwrap_or_else(PoisonError::into_inner).all_wiped();
    }

    /// Returns what is known about leaders. From now on the verdict loop reports new ones.
    #[must_use]
    pub fn hand_over(&self) -> Leaders {
        self.orders.silent.store(true, Ordering::Release);
        self.leaders.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reads the packets of a site, given by its index, at another place from now on.
    pub fn move_to(&self, site: usize, place: Place) {
        let since = clock::now_ns();
        // It fails only if the thread has ended.
        let _ = self.changes.send((since, Change::Taps { site, new: Some(place), since }));
    }

    /// Recognizes a node by other addresses from now on.
    pub fn relocate(&self, relocation: Relocation) {
        let _ = self.changes.send((clock::now_ns(), Change::Addresses(Box::new(relocation))));
    }

    /// Waits until all copies so far are read, and ends.
    pub fn finish(&mut self) -> io::Result<()> {
        self.orders.over.store(true, Ordering::Release);
        let panicked = |_| io::Error::other("the thread that reads copies of packets panicked");
        let Some(thread) = self.thread.take() else { return Ok(()) };
        thread.thread().unpark();
        thread.join().map_err(panicked)
    }
}

impl Drop for Copies {
    fn drop(&mut self) {
        if let Err(e) = self.finish() {
            log::error!("{e}");
        }
    }
}

/// Where packets of a site are read.
struct Source {
    site: usize,
    tap: Tap,
    mtu: u32,
    /// Until this time all its packets are read.
    read_until: Nanos,
    /// When it replaced the former taps of its site.
    since: Nanos,
}

fn sources(site: usize, place: Place, since: Nanos) -> impl Iterator<Item = Source> {
    let (mtu, read_until) = (place.mtu, Nanos::ZERO);
    place.taps.into_iter().map(move |tap| Source { site, tap, mtu, read_until, since })
}

/// What changes when a node has moved.
#[derive(Debug)]
enum Change {
    Addresses(Box<Relocation>),
    /// A site has new taps. The former ones stay until their copies from before are read.
    Taps {
        site: usize,
        new: Option<Place>,
        since: Nanos,
    },
}

struct Reader {
    sources: Vec<Source>,
    /// Earlier copies are left out. Taps open one after the other, so they may show the beginning
    /// of a connection without its first bytes.
    all_open: Nanos,
    ordered: Receiver<(Nanos, Change)>,
    changes: Timeline<Change>,
    /// Packets that former sources have missed.
    missed_before: u64,
    round: Nanos,
    wall: WallClock,
    entered: Entered,
    senders: Senders,
    translations: Translations,
    /// With their first addresses; only their ports are used.
    nodes: Vec<Node>,
    /// Nodes on other hosts. Packets to them are counted there, and only read here.
    elsewhere: Vec<NodeId>,
    leaders: Arc<Mutex<Leaders>>,
    arrived: Arc<Arrived>,
    orders: Arc<Orders>,
    decoding: Option<MessageReader>,
    /// Captures all packets.
    tracer: Option<Tracer>,
    /// The sender and the receiver of connections of which only the first bytes are copied.
    short: Vec<(Endpoint, Endpoint)>,
    reports: Post<Report>,
}

impl Reader {
    fn run(mut self) {
        let Orders { start, observes, over, .. } = &*self.orders;
        while start.load(Ordering::Acquire) == 0
            && !observes.load(Ordering::Acquire)
            && !over.load(Ordering::Acquire)
        {
            poll::pause(ROUND);
        }
        loop {
            // Another host may correct it.
            let (start, _) = self.orders.times();
            if let Some(decoding) = self.decoding.as_ref().filter(|_| start < Nanos::MAX) {
                decoding.start(start);
            }
            let over = self.orders.over.load(Ordering::Acquire);
            if over {
                // Copies of the last packets are still on their way.
                poll::pause(LATEST);
            }
            // Other taps may still have packets that came before the later ones.
            let now = clock::now_ns();
            let until = if over { now } else { now.saturating_sub(LATEST) };
            self.wall.update(now, since_1970());
            // One tap may have lost the causes of what the others still have.
            if self.missed() > self.arrived.missed.get() {
                self.decoding.iter_mut().for_each(|it| it.doubt_until(now));
            }
            self.receive_changes();
            self.read_counters(now);
            self.read_and_change(until, (!over).then_some(now));
            // First, because after a loss nothing is known of the connections.
            self.shorten();
            self.count_missed(now);
            if over {
                break;
            }
            std::thread::park_timeout(self.round.into());
        }
        if let Some(decoding) = &mut self.decoding {
            decoding.finish(clock::now_ns());
        }
    }

    /// Takes in the changes that were ordered. New taps are read from now on.
    fn receive_changes(&mut self) {
        while let Ok((at, mut change)) = self.ordered.try_recv() {
            if let Change::Taps { site, new, since } = &mut change {
                self.sources
                    .extend(new.take().into_iter().flat_map(|place| sources(*site, place, *since)));
                // The new ones copy everything.
                self.short.clear();
            }
            self.changes.push(at, change);
        }
    }

    /// Reads as [`Reader::read`] does, each copy with the taps and the addresses of its time.
    fn read_and_change(&mut self, until: Nanos, now: Option<Nanos>) {
        loop {
            let read_until = self.read(self.changes.limit(until), now);
            let Some(change) = self.changes.pop(read_until) else { return };
            match change {
                Change::Addresses(relocation) => {
                    let Relocation { identity, translations, endpoints, .. } = *relocation;
                    self.translations = translations;
                    self.senders.relocate(identity);
                    if let Some(decoding) = &mut self.decoding {
                        decoding.reader().add_peers(&endpoints);
                    }
                }
                Change::Taps { site, since, .. } => {
                    let is_replaced =
                        |source: &mut Source| source.site == site && source.since < since;
                    for mut gone in self.sources.extract_if(.., is_replaced) {
                        self.missed_before += gone.tap.lost().unwrap_or_default();
                    }
                }
            }
        }
    }

    /// Reads all copies of packets that arrived by `until`, in the order of their arrival. With
    /// `now`, it stops where the kernel may still hold an earlier copy: a busy host hands them over
    /// late, and a response must not be read after the message that it has caused. Returns the
    /// time up to which all copies are read.
    fn read(&mut self, until: Nanos, now: Option<Nanos>) -> Nanos {
        let wall = self.wall;
        let arrival = |stamp| wall.arrival(stamp, clock::now_ns);
        let mut batch_left = 0;
        loop {
            if batch_left == 0 {
                self.make_room(arrival);
                batch_left = BATCH;
            }
            // The source of the earliest packet, and the time up to which no other one has any.
            let (mut first, mut next, mut until) = (None, until, until);
            for (i, source) in self.sources.iter_mut().enumerate() {
                let Some(at) = source.tap.peek(arrival).map(|copied| copied.at) else {
                    match now {
                        Some(now) if source.tap.is_empty() => source.read_until = now,
                        Some(_) => until = until.min(source.read_until),
                        None => {}
                    }
                    continue;
                };
                match first {
                    Some((earliest, _)) if earliest <= at => next = next.min(at),
                    former => {
                        next = former.map_or(next, |(earliest, _)| next.min(earliest));
                        first = Some((at, i));
                    }
                }
            }
            let Some((_, first)) = first.filter(|(at, _)| *at <= until) else { return until };
            self.read_source(first, next.min(until), &mut batch_left);
        }
    }

    /// Empties the rings that fill up, as far as the backlog has room.
    fn make_room(&mut self, arrival: impl Fn(Nanos) -> Nanos) {
        let mut used: usize = self.sources.iter().map(|source| source.tap.backlog_bytes()).sum();
        for Source { tap, .. } in &mut self.sources {
            let before = tap.backlog_bytes();
            tap.make_room(BACKLOG_MAX - used, &arrival);
            used += tap.backlog_bytes() - before;
        }
    }

    /// Reads the copies of one source up to a time, or until no bytes of the batch are left.
    fn read_source(&mut self, i: usize, until: Nanos, batch_left: &mut usize) {
        let (wall, (start, counted)) = (self.wall, self.orders.times());
        let arrival = |stamp| wall.arrival(stamp, clock::now_ns);
        let Self {
            sources,
            all_open,
            entered,
            senders,
            nodes,
            elsewhere,
            leaders,
            arrived,
            orders,
            decoding,
            tracer,
            reports,
            translations,
            ..
        } = self;
        let Source { tap, mtu, site, read_until, .. } = &mut sources[i];
        while *batch_left > 0
            && let Some(copied) = tap.peek(arrival).filter(|copied| copied.at <= until)
        {
            let (at, bytes) = (copied.at, copied.bytes);
            *batch_left = batch_left.saturating_sub(bytes.len());
            *read_until = at.max(*read_until);
            let mtu = if copied.len > *mtu { *mtu } else { 0 };
            if at >= *all_open
                && let Ok(view) =
                    PacketView::parse(bytes, copied.len, mtu).map(|it| translations.apply(&it))
                && entered.is_new(&view, copied.leaves)
                && let Some((between, from)) = senders.of(at, &view, to_u16(*site))
            {
                if let Between::Nodes(link) = between
                    && !elsewhere.is_empty()
                    && elsewhere.contains(&link.ends(senders.nodes()).1)
                {
                    if let Some(decoding) = decoding {
                        decoding.read_outgoing(at, &view, bytes);
                    }
                    tap.advance();
                    continue;
                }
                let (link, has_rules) = (between.link(), counted.contains(&at));
                if let Some(link) = link {
                    arrived.note_ports(nodes, link, &view, [view.segments.into(), view.len.into()]);
                }
                if has_rules {
                    arrived.count(between, [1, view.segments.into(), view.len.into()]);
                }
                if let Some(tracer) = tracer {
                    tracer.observed(at, link, &view, bytes);
                }
                if let Some(decoding) = decoding {
                    let (messages, entries) = decoding.listen(at, &view, bytes);
                    if !messages.is_empty() && !orders.silent.load(Ordering::Acquire) {
                        let content = Content { payload: &[], messages, entries };
                        let mut leaders = leaders.lock().unwrap_or_else(PoisonError::into_inner);
                        let at = has_rules.then(|| at.saturating_sub(start));
                        report(&mut leaders, from, at, &content, reports);
                    }
                    if between == Between::Stranger {
                        decoding.reader().exclude_stranger();
                    }
                    decoding.pass_on(at, link, Passage::Passes);
                }
            }
            tap.advance();
        }
    }

    /// Adds what the kernel has counted since the last round.
    fn read_counters(&mut self, now: Nanos) {
        let counted = self.orders.times().1;
        // The packets have arrived since the last round.
        let has_rules = counted.start <= now && now.saturating_sub(self.round) < counted.end;
        for Source { site, tap, .. } in &mut self.sources {
            let all = tap.counted().inspect_err(|e| log::warn!("packets are not counted ({e})"));
            for Counted { from, to, proto, leaves, packets, segments, bytes } in
                all.unwrap_or_default()
            {
                let view = self.translations.apply(&PacketView::between(from, to, proto));
                if self.entered.is_new(&view, leaves)
                    && let Some((between, _)) = self.senders.of(now, &view, to_u16(*site))
                    && between.link().is_none_or(|link| {
                        !self.elsewhere.contains(&link.ends(self.senders.nodes()).1)
                    })
                {
                    if let Some(link) = between.link() {
                        self.arrived.note_ports(&self.nodes, link, &view, [segments, bytes]);
                    }
                    if has_rules {
                        self.arrived.count(between, [packets, segments, bytes]);
                    }
                }
            }
        }
    }

    /// Has the kernel copy less of connections that cannot be read, because they are encrypted or
    /// transfer a snapshot, until they can be read again.
    fn shorten(&mut self) {
        let Some(decoding) = self.decoding.as_mut().filter(|_| self.tracer.is_none()) else {
            return;
        };
        let reader = decoding.reader();
        let mut short = self.short.clone();
        short.retain(|&(from, to)| !reader.reads(from, to));
        short.extend(reader.unreadable().filter(|one| !self.short.contains(one)));
        short.drain(..short.len().saturating_sub(SHORT_MAX));
        if short == self.short {
            return;
        }
        self.short = short;
        for source in &mut self.sources {
            if let Err(e) = source.tap.shorten(&self.short) {
                log::warn!("packets that cannot be read are still copied whole ({e})");
            }
        }
    }

    fn missed(&mut self) -> u64 {
        let lost = self.sources.iter_mut().map(|source| source.tap.lost().unwrap_or_default());
        self.missed_before + lost.sum::<u64>()
    }

    fn count_missed(&mut self, now: Nanos) {
        let missed = self.missed();
        if missed > self.arrived.missed.get() {
            self.arrived.missed.set(missed);
            if let Some(decoding) = &mut self.decoding {
                // The loss may have happened at the end of a long round.
                decoding.doubt_until(clock::now_ns());
                decoding.reader().mark_gap(now, false);
            }
        }
    }
}

/// The difference between the clocks. If the thread is interrupted between reading the two, it is
/// too small, which must not be taken for a step.
fn since_1970() -> Nanos {
    clock::since_1970().max(clock::since_1970())
}

/// Passes on what messages show about leaders and terms. `at` is `None` while no rule applies: only
/// the leader matters then.
fn report(
    leaders: &mut Leaders,
    from: Option<NodeId>,
    at: Option<Nanos>,
    content: &Content<'_>,
    reports: &Post<Report>,
) {
    for message in content.messages {
        for transition in leaders.receive(from, message, content.entries).iter() {
            if at.is_none() && !matches!(transition, Transition::LeaderElected { .. }) {
                continue;
            }
            let watched = at.is_some() && leaders.is_watched(transition.term());
            let (at, group) = (at.unwrap_or_default(), message.group);
            let _ =
                reports.send(Report::Transition(SeenTransition { at, transition, watched, group }));
        }
    }
}
