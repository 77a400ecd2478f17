//! Messages on the wire: read by the verdict loop, checked on a thread of ordinary priority.
//!
//! The loop's end ([`MessageReader`]) reads each packet once and keeps the messages that it
//! completes for the engine. Then it puts fixed-size notes into a bounded ring. The other end
//! ([`Watcher`]) passes them to the [`Observer`] and, if requested, writes them to a file, one JSON
//! line each, so that they can be checked again. If it cannot keep up, messages are only counted.
//! That reduces the coverage, but makes nothing else wrong, because each message is evidence by
//! itself.

pub mod commits;
pub mod counts;
mod deliveries;
mod message_reader;
mod record;
mod retention;
mod ring;
mod sink;
mod time_origin;
pub mod wire_check;
use counts::{Tally, TallyWriter};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, TryRecvError, bounded, unbounded};
pub use message_reader::{MessageReader, Passage};
use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_core::observe::file::Header;
use raftq_core::observe::{Event, Excerpts, Hide, Invariant, Observer, Seen, Sentence};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::wire::recent::{KeptEntry, PAIRS_MAX};
use raftq_core::wire::{Balance, Coverage, Entry, Origin, Protocol};
use raftq_kernel::process::capabilities::{self, limit_thread};
pub use raftq_results::watcher_results::WatcherResults;
use retention::Cause;
use ring::{Note, RING};
use sink::Sink;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
pub use time_origin::TimeOrigin;

/// How long the watcher sleeps when there is nothing to read.
const IDLE: Duration = Duration::from_millis(5);

/// How often a watcher of other hosts checks whether more can come.
const FOLLOWED: Duration = Duration::from_millis(100);

/// A restart of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restarted {
    /// A moment after the end of the former process and before the start of the new one.
    pub at: Nanos,
    /// The node.
    pub node: NodeId,
    /// Whether the new one has lost its data.
    pub wiped: bool,
}

/// Reports to a watcher that a process is started again, before the new one exists.
#[derive(Clone, Debug)]
pub struct RestartNotifier(Sender<Event>, Sender<Box<Hide>>);

impl RestartNotifier {
    /// Reports that raftq starts the cluster itself, so that evidence may show the values in its
    /// entries. `hide` replaces the secrets in a text.
    pub fn show_entries(&self, hide: impl Fn(&str) -> String + Send + Sync + 'static) {
        let _ = self.1.try_send(Box::new(hide));
    }

    /// Reports a restart. Does nothing if the watcher has ended.
    pub fn report(&self, Restarted { at, node, wiped }: Restarted) {
        let wiped = wiped.then_some(Event::Wiped { at, node });
        let _ = self.0.send(wiped.unwrap_or(Event::Started { at, node }));
    }

    /// Reports that a process has ended, and that another program may start the next one, with its
    /// data or without.
    pub fn replaced(&self, at: Nanos, node: NodeId) {
        let _ = self.0.send(Event::Replaced { at, node });
    }

    /// Reports that raftq begins to change the members, or that they are as it has left them.
    pub fn members(&self, are_changing: bool) {
        let _ = self.0.send(Event::Members { at: clock::now_ns(), are_changing });
    }

    /// Reports that a fault is about to change the data of a node.
    pub fn damaged(&self, node: NodeId) {
        let _ = self.0.send(Event::Damaged { at: clock::now_ns(), node });
    }

    /// Reports that a node has left its address. What is sent from there is no evidence.
    pub fn gone(&self, at: Nanos, node: NodeId) {
        let _ = self.0.send(Event::Ended { at, node });
    }
}

/// The watching end. Dropping it also waits until everything is checked.
#[derive(Debug)]
pub struct Watcher {
    /// Set when the loop has ended or was given up: nothing more comes into the ring.
    finished: Arc<AtomicBool>,
    has_event: Arc<AtomicBool>,
    thread: Option<JoinHandle<WatcherResults>>,
    births: RestartNotifier,
    alarms: Receiver<(Invariant, Sentence)>,
    tally: Arc<Tally>,
    origin: Arc<TimeOrigin>,
}

/// Where messages are written, in addition to checking them.
#[derive(Clone, Copy)]
pub enum Copy<'a> {
    /// To a new file, which may have a size limit (`retention.rs`).
    File(&'a Path, Option<u64>),
    /// To another host, in parts that end with a whole line. Called with the time up to which the
    /// part is complete.
    Host(&'a SendPart),
}

/// Sends a part of the lines.
pub type SendPart = Arc<dyn Fn(Nanos, &[u8]) + Send + Sync>;

impl std::fmt::Debug for Copy<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::File(path, _) => f.debug_tuple("File").field(path).finish(),
            Self::Host(_) => f.write_str("Host"),
        }
    }
}

/// A watcher of messages that were read on other hosts. `None` if the table names no protocol.
/// The [`MessageReader`] only takes the start of the rules' clock.
pub fn follow(
    table: &Table,
    copy: Option<Copy<'_>>,
) -> io::Result<Option<(MessageReader, Sender<Event>, Watcher)>> {
    let Some((message_reader, watch, watcher)) = prepare(table, copy)? else { return Ok(None) };
    let (sender, heard) = bounded(RING);
    let _ = sender.send(Event::ClockError(Nanos::ZERO));
    Ok(Some((message_reader, sender, watcher.start(move || watch.follow(&heard))?)))
}

/// Opens both ends for a table that names a protocol. `None` if it does not.
pub fn open(table: &Table, copy: Option<Copy<'_>>) -> io::Result<Option<(MessageReader, Watcher)>> {
    let Some((message_reader, watch, watcher)) = prepare(table, copy)? else { return Ok(None) };
    Ok(Some((message_reader, watcher.start(move || watch.run())?)))
}

fn prepare(
    table: &Table,
    copy: Option<Copy<'_>>,
) -> io::Result<Option<(MessageReader, Watch, Watcher)>> {
    let Some(protocol) = table.protocol else { return Ok(None) };
    let (ring, notes) = bounded(RING);
    let (births, born) = unbounded();
    let (show, shown) = bounded(1);
    let births = RestartNotifier(births, show);
    let (found, pairs) = bounded(PAIRS_MAX);
    let (end, coverage) = bounded(1);
    let (sender, alarms) = unbounded();
    let origin = Arc::<TimeOrigin>::default();
    let finished = Arc::new(AtomicBool::new(false));
    let has_event = Arc::new(AtomicBool::new(false));
    let names = table.members().iter().map(|node| node.name.clone()).collect();
    let header = Header { group: table.group.clone(), ..Header::of(protocol, names) };
    let sink = match copy {
        Some(Copy::File(path, bytes_max)) => {
            Some(Sink::create(path, Header { bytes_max, ..header.clone() })?)
        }
        Some(Copy::Host(send)) => Some(Sink::to_host(send)),
        None => None,
    };
    let watch = Watch {
        notes,
        born,
        pairs,
        shown,
        hide: None,
        coverage,
        finished: Arc::clone(&finished),
        has_event: Arc::clone(&has_event),
        origin: Arc::clone(&origin),
        lead: Nanos::ZERO,
        observer: Observer::new().named(header.nodes.clone()).with_quirks(protocol.quirks),
        protocol,
        sink,
        reported: 0,
        sender,
        writer: TallyWriter::new(table),
    };
    let tally = watch.writer.tally();
    let message_reader =
        MessageReader::alone(table, protocol).connected(ring, found, end, Arc::clone(&origin));
    Ok(Some((
        message_reader,
        watch,
        Watcher { finished, has_event, thread: None, births, alarms, tally, origin },
    )))
}

impl Watcher {
    fn start(mut self, run: impl FnOnce() -> WatcherResults + Send + 'static) -> io::Result<Self> {
        let run = move || {
            limit_thread(capabilities::NONE, None);
            run()
        };
        self.thread = Some(std::thread::Builder::new().name("raftq-watch".into()).spawn(run)?);
        Ok(self)
    }

    /// For the code that starts processes.
    #[must_use]
    pub fn births(&self) -> RestartNotifier {
        self.births.clone()
    }

    /// The time from which the times of messages count.
    #[must_use]
    pub fn origin(&self) -> &TimeOrigin {
        &self.origin
    }

    /// Something has happened, so a file with a size limit keeps the messages around now.
    pub fn note_event(&self) {
        self.has_event.store(true, Ordering::Relaxed);
    }

    /// What was read so far.
    #[must_use]
    pub fn tally(&self) -> &Arc<Tally> {
        &self.tally
    }

    /// Whether there is a violation that was not returned yet.
    #[must_use]
    pub fn has_alarm(&self) -> bool {
        !self.alarms.is_empty()
    }

    /// The next violation that was not returned yet: its invariant, and a sentence.
    #[must_use]
    pub fn alarm(&self) -> Option<(Invariant, String)> {
        let (invariant, said) = self.alarms.try_recv().ok()?;
        Some((invariant, said.text(self.origin.lead())))
    }

    /// Waits until everything is checked. Call it when the loop has ended.
    pub fn finish(mut self) -> io::Result<Option<WatcherResults>> {
        self.join()
    }

    fn join(&mut self) -> io::Result<Option<WatcherResults>> {
        self.finished.store(true, Ordering::Release);
        let Some(thread) = self.thread.take() else { return Ok(None) };
        let panicked = |_| io::Error::other("the thread that reads Raft messages panicked");
        thread.join().map(Some).map_err(panicked)
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        if let Err(e) = self.join() {
            log::error!("{e}");
        }
    }
}

/// What the watching thread owns.
struct Watch {
    notes: Receiver<Note>,
    born: Receiver<Event>,
    pairs: Receiver<[KeptEntry; 2]>,
    /// The argument of [`RestartNotifier::show_entries`], before and after it was received.
    shown: Receiver<Box<Hide>>,
    hide: Option<Box<Hide>>,
    coverage: Receiver<(Balance, Coverage)>,
    finished: Arc<AtomicBool>,
    has_event: Arc<AtomicBool>,
    origin: Arc<TimeOrigin>,
    /// The lead of `origin` that the observer and the sink have.
    lead: Nanos,
    observer: Observer,
    protocol: Protocol,
    sink: Option<Sink>,
    /// Number of alarms that were reported so far.
    reported: usize,
    sender: Sender<(Invariant, Sentence)>,
    writer: TallyWriter,
}

impl Watch {
    /// Checks what was read on other hosts, until nothing more can come.
    fn follow(mut self, heard: &Receiver<Event>) -> WatcherResults {
        loop {
            let event = heard.recv_timeout(FOLLOWED);
            self.receive_births();
            self.pass_on();
            match event {
                Ok(event) => self.see(&event),
                // A sender that is stuck keeps its end open.
                Err(RecvTimeoutError::Timeout) if !self.finished.load(Ordering::Acquire) => {}
                Err(_) => break,
            }
        }
        self.results()
    }

    fn results(mut self) -> WatcherResults {
        // If the rules never started, all messages came before them.
        let lead = Some(self.origin.lead()).filter(|lead| *lead < Nanos::MAX);
        self.set_lead(lead.unwrap_or_else(|| self.since(clock::now_ns())));
        let unwritten = self.sink.and_then(Sink::finish);
        WatcherResults::of(&self.observer, self.protocol.name, unwritten)
    }

    fn run(mut self) -> WatcherResults {
        // Until their times are known, the ring keeps the notes.
        while self.origin.zero().is_none() && !self.finished.load(Ordering::Acquire) {
            std::thread::park_timeout(IDLE);
        }
        loop {
            // Read first: the last notes are sent before it is set.
            let is_finished = self.finished.load(Ordering::Acquire);
            match self.notes.try_recv() {
                Ok(note) => self.take(&note),
                // A loop that is stuck keeps its end of the ring open.
                Err(TryRecvError::Empty) if is_finished => break,
                Err(TryRecvError::Empty) => {
                    self.receive_births();
                    self.receive_pairs();
                    self.pass_on();
                    std::thread::park_timeout(IDLE);
                }
                Err(TryRecvError::Disconnected) => break,
            }
        }
        self.receive_births();
        self.receive_pairs();
        if let Ok((balance, coverage)) = self.coverage.try_recv() {
            self.see(&Event::Balance(balance));
            self.see(&Event::Coverage(coverage));
        }
        self.results()
    }

    fn take(&mut self, note: &Note) {
        // Restarts are reported before the new process starts, so they are here before its first
        // message.
        self.receive_births();
        match *note {
            Note::Message { at, origin, link, message, entries, is_withheld } => {
                let (from, to) = link.map(|[from, to]| (from, to)).unzip();
                let entries = self.entries(entries);
                let (at, opened) = (self.since(at), origin.opened.map(|at| self.since(at)));
                let Origin { flow, way, .. } = origin;
                let seen = Seen { at, flow, way, opened, from, to, message, entries, is_withheld };
                self.see(&Event::Seen(seen));
            }
            // They are about the order of this host alone.
            Note::Delivered { .. } | Note::ReadAll { .. }
                if matches!(self.sink, Some(Sink::Host(_))) => {}
            Note::Delivered { at, flow, way } => {
                self.see(&Event::Delivered { at: self.since(at), flow, way });
            }
            Note::ReadAll { since, at } => {
                self.see(&Event::ReadAll { since: self.since(since), at: self.since(at) });
            }
            Note::Missed { at, messages } => {
                let at = self.since(at);
                self.see(&Event::Missed { at, messages });
            }
            Note::Fit(note) => self.see(&Event::Fit(note.to_fit())),
            // Entries belong to a message, and were taken with it.
            Note::Entries(_) => {}
        }
    }

    /// The entries of a message. They are in the ring already, or about to arrive.
    fn entries(&self, count: usize) -> Vec<Entry> {
        let mut all = Vec::with_capacity(count);
        while all.len() < count
            && let Ok(Note::Entries(packed)) = self.notes.recv()
        {
            all.extend(packed.iter().take(count - all.len()));
        }
        all
    }

    fn receive_pairs(&mut self) {
        while let Ok(pair) = self.pairs.try_recv() {
            self.hide = self.hide.take().or_else(|| self.shown.try_recv().ok());
            self.see(&Event::Excerpts(Excerpts::new(&pair, self.hide.as_deref())));
        }
    }

    fn receive_births(&mut self) {
        while let Ok(event) = self.born.try_recv() {
            let since = |at: Nanos| self.since(at);
            let event = match event {
                Event::Started { at, node } => Event::Started { at: since(at), node },
                Event::Ended { at, node } => Event::Ended { at: since(at), node },
                Event::Wiped { at, node } => Event::Wiped { at: since(at), node },
                Event::Replaced { at, node } => Event::Replaced { at: since(at), node },
                Event::Damaged { at, node } => Event::Damaged { at: since(at), node },
                Event::Members { at, are_changing } => {
                    Event::Members { at: since(at), are_changing }
                }
                other => other,
            };
            self.see(&event);
        }
    }

    fn set_lead(&mut self, lead: Nanos) {
        if std::mem::replace(&mut self.lead, lead) != lead {
            self.observer.set_rules_start(lead);
            if let Some(sink) = self.sink.as_mut().filter(|_| lead < Nanos::MAX) {
                sink.set_lead(lead);
            }
        }
    }

    fn see(&mut self, event: &Event) {
        self.set_lead(self.origin.lead());
        self.writer.see(event);
        // Otherwise the other host checks them, which also knows of restarts.
        if !matches!(self.sink, Some(Sink::Host(_))) {
            let wipes = self.observer.wipes();
            self.observer.see(event);
            if self.observer.wipes() > wipes {
                self.writer.all_wiped();
            }
        }
        for alarm in self.observer.alarms().iter().skip(self.reported) {
            let _ = self.sender.send((alarm.invariant, alarm.said.clone()));
        }
        let reported = std::mem::replace(&mut self.reported, self.observer.alarms().len());
        if let Some(sink) = &mut self.sink {
            sink.put(event);
            let at = event.at().unwrap_or_default();
            if reported < self.reported {
                sink.keep(at, Cause::Result);
            } else if !matches!(event, Event::Excerpts(_))
                && self.has_event.swap(false, Ordering::Relaxed)
            {
                sink.keep(at, Cause::Event);
            }
        }
    }

    fn pass_on(&mut self) {
        let now = clock::now_ns();
        let t = self.since(now);
        if let Some(sink) = &mut self.sink {
            sink.pass_on(now, t);
        }
    }

    fn since(&self, at: Nanos) -> Nanos {
        at.saturating_sub(self.origin.zero().unwrap_or_default())
    }
}
