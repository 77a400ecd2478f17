//! Both ends that read a cluster's messages, and the ring between them: the watcher gets the same
//! result as an observer alone, and messages that do not fit are counted.

use raftq_core::wire::protocols;

use raftq_common::clock::wait_for;
use raftq_common::time::Nanos;
use raftq_core::observe::file::{self, Header};
use raftq_core::observe::{Event, Invariant, InvariantState, Observer, Seen};
use raftq_core::packet::{Endpoint, LinkId, NodeId, PacketView, Proto, tcp_flags};
use raftq_core::rules::{Table, compile};
use raftq_core::wire::{Protocol, Reader, described};
use raftq_datapath::monitor::{self, MessageReader, Restarted, Watcher, WatcherResults};
use raftq_testkit_core::captures::{Captured, capture, names};
use raftq_testkit_core::engine::packet::{Build, at, end, flags};
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

/// The start of the rules' clock.
const START: Nanos = Nanos::from_secs(5);

/// The longest wait for the watching thread.
const LIMIT: Duration = Duration::from_secs(60);

/// The capacity of the ring, in notes.
const RING: u64 = 65_536;

/// A cluster whose nodes listen at these endpoints.
fn table(protocol: Protocol, peers: &[Endpoint]) -> Table {
    let mut text = format!("cluster:\n  protocol: {}\n  nodes:\n", protocol.yaml());
    for (i, peer) in peers.iter().enumerate() {
        let _ = writeln!(text, "    n{}: \"{}\"", i + 1, peer.socket_addr());
    }
    let compiled = compile("test", &(text + "rules: []\n"), &[]);
    compiled.unwrap_or_else(|report| panic!("{}", report.render(false))).table
}

/// The link between two nodes, which are known by their addresses.
fn link(peers: &[Endpoint], src: Endpoint, dst: Endpoint) -> Option<LinkId> {
    let ip = |end: Endpoint| end.socket_addr().ip();
    let node = |end| peers.iter().position(|peer| ip(*peer) == ip(end));
    let (from, to) = (NodeId(node(src)? as u16), NodeId(node(dst)? as u16));
    Some(LinkId::new(from, to, peers.len()))
}

/// The loop's `MessageReader` with its watcher, and an observer with its own reader, with the same
/// input.
struct Both {
    protocol: Protocol,
    peers: Vec<Endpoint>,
    message_reader: MessageReader,
    watcher: Watcher,
    reader: Reader,
    events: Vec<Event>,
    now: Nanos,
}

impl Both {
    fn new(protocol: Protocol, peers: &[Endpoint], file: Option<&Path>) -> Self {
        let table = table(protocol, peers);
        let (message_reader, watcher) =
            monitor::open(&table, file.map(|it| monitor::Copy::File(it, None)))
                .expect("it opens")
                .expect("a protocol");
        let reader = Reader::new(protocol, peers);
        Self {
            protocol,
            peers: peers.to_vec(),
            message_reader,
            watcher,
            reader,
            events: Vec::new(),
            now: START,
        }
    }

    fn receive(&mut self, one: &Captured) {
        let Self { peers, message_reader, reader, events, now, .. } = self;
        *now = START + one.at;
        let (src, dst) = (one.src.socket_addr(), one.dst.socket_addr());
        let mut packet = Build::new(src, dst, Proto::Tcp, one.flags, 0);
        (packet.seq, packet.payload) = (one.seq, one.payload.clone());
        let bytes = packet.bytes();
        let len = bytes.len() as u32;
        let view = PacketView::parse(&bytes, len, 0).expect("a packet");
        let link = link(peers, one.src, one.dst);
        message_reader.listen(*now, &view, &bytes);
        message_reader.pass_on(*now, link, raftq_datapath::monitor::Passage::Passes);
        let ends = link.map(|link| link.ends(peers.len()));
        let (from, to) = (ends.map(|(from, _)| from), ends.map(|(_, to)| to));
        reader.take(&one.segment(), &mut |origin, message, entries| {
            events.push(Event::Seen(Seen {
                is_withheld: false,
                at: one.at,
                flow: origin.flow,
                way: origin.way,
                opened: origin.opened,
                from,
                to,
                message: *message,
                entries: entries.to_vec(),
            }));
        });
        if let Some((from, to)) = ends {
            reader.attribute(from, to);
        }
    }

    /// Ends both. Returns the results of the watcher and of the observer alone.
    fn end(self) -> (WatcherResults, Observer, Vec<Event>) {
        let Self { mut message_reader, watcher, reader, mut events, now, .. } = self;
        message_reader.finish(now);
        drop(message_reader);
        let ended = watcher.finish().expect("its thread is well").expect("it watched");
        events.push(Event::Balance(reader.balance()));
        events.push(Event::Coverage(reader.coverage(now.saturating_sub(START))));
        let nodes = (1..=self.peers.len()).map(|i| format!("n{i}")).collect();
        let mut observer = Observer::new().named(nodes).with_quirks(self.protocol.quirks);
        for event in &events {
            observer.see(event);
        }
        (ended, observer, events)
    }
}

/// Checks that the watcher and the observer alone have the same result.
fn is_the_same(ended: &WatcherResults, observer: &Observer) {
    assert_eq!(ended.watched, observer.finish());
    let alone: Vec<_> =
        observer.alarms().iter().map(|a| (a.clone(), observer.evidence(a))).collect();
    assert_eq!(ended.alarms, alone);
}

/// The events of a record, without the reader's confirmations.
fn record(path: &Path) -> (Header, Vec<Event>) {
    let text = std::fs::read_to_string(path).expect("a record");
    let (header, mut events) = file::read(&text).expect("it can be read");
    events.retain(|event| !matches!(event, Event::ReadAll { .. }));
    (header, events)
}

/// Removes the part of events that is not recorded: why a thread was lost.
fn as_recorded(mut events: Vec<Event>) -> Vec<Event> {
    for event in &mut events {
        if let Event::Coverage(coverage) = event {
            coverage.last_lost = None;
        }
    }
    events
}

#[test]
fn what_is_watched_is_what_an_observer_alone_sees() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut messages = 0;
    for name in names() {
        let capture = capture(&name);
        let path = directory.path().join(&name);
        let mut both = Both::new(capture.protocol, &capture.peers, Some(&path));
        both.message_reader.start(START);
        capture.segments.iter().filter(|one| one.whole).for_each(|one| both.receive(one));
        let (ended, _, events) = both.end();
        // Only the record has the reader's confirmations.
        let text = std::fs::read_to_string(&path).expect("a record");
        let (header, confirmed) = file::read(&text).expect("it can be read");
        let mut observer = Observer::new().named(header.nodes).with_quirks(capture.protocol.quirks);
        let mut own = events.iter();
        for event in &confirmed {
            let is_confirmation = matches!(event, Event::ReadAll { .. });
            observer.see(if is_confirmation { event } else { own.next().expect("an event") });
        }
        is_the_same(&ended, &observer);
        assert_eq!(ended.unwritten, None);
        assert_eq!(ended.watched.missed, 0, "{name}");
        let (header, recorded) = record(&path);
        assert_eq!(header.protocol, capture.protocol.name);
        assert_eq!(recorded, as_recorded(events), "{name}");
        messages += ended.watched.messages;
    }
    assert!(messages > 4_000, "{messages} messages");
}

/// The peer endpoints of three nodes of the embedded cluster.
fn peers() -> Vec<Endpoint> {
    (1..=3).map(|i| end(&format!("10.77.0.{i}:7000"))).collect()
}

/// A connection of the embedded cluster, from the first byte on.
struct Talk {
    src: Endpoint,
    dst: Endpoint,
    seq: u32,
}

impl Talk {
    /// Connects node `from` to node `to`; `port` distinguishes its connections.
    fn open(both: &mut Both, ms: u64, (from, to): (u64, u64), port: u16) -> Self {
        let src = Endpoint::new(at(&format!("10.77.0.{from}:{port}")));
        let dst = end(&format!("10.77.0.{to}:7000"));
        let mut talk = Self { src, dst, seq: 1_000 };
        talk.send(both, ms, flags("syn").expect("a kind"), Vec::new());
        let hello = format!("raftq-node/1 c {from} 10.77.0.{from}:7000\n");
        talk.say(both, ms, hello.into_bytes());
        talk
    }

    fn say(&mut self, both: &mut Both, ms: u64, bytes: Vec<u8>) {
        self.send(both, ms, flags("data").expect("a kind"), bytes);
    }

    fn send(&mut self, both: &mut Both, ms: u64, flags: u8, payload: Vec<u8>) {
        let Self { src, dst, seq } = *self;
        let syn = u32::from(flags & tcp_flags::SYN != 0);
        self.seq += payload.len() as u32 + syn;
        let at = Nanos::from_millis(ms);
        both.receive(&Captured { at, src, dst, seq, ack: None, flags, payload, whole: true });
    }
}

/// A message of the embedded cluster: fields by number, all varints below 128, and entries.
fn frame(fields: &[(u8, u8)], entries: &[&[u8]]) -> Vec<u8> {
    let mut body: Vec<u8> = fields.iter().flat_map(|(number, n)| [number << 3, *n]).collect();
    for entry in entries {
        body.extend([7 << 3 | 2, entry.len() as u8]);
        body.extend(*entry);
    }
    [&(body.len() as u32).to_be_bytes()[..], &body].concat()
}

const TYPE: u8 = 1;
const TO: u8 = 2;
const FROM: u8 = 3;
const TERM: u8 = 4;

fn heartbeat(from: u8, to: u8, term: u8) -> Vec<u8> {
    frame(&[(TYPE, 8), (TO, to), (FROM, from), (TERM, term)], &[])
}

fn ask(from: u8, to: u8, term: u8) -> Vec<u8> {
    frame(&[(TYPE, 5), (TO, to), (FROM, from), (TERM, term)], &[])
}

fn vote(from: u8, to: u8, term: u8) -> Vec<u8> {
    frame(&[(TYPE, 6), (TO, to), (FROM, from), (TERM, term)], &[])
}

#[test]
fn a_violation_is_reported_at_once_with_its_evidence() {
    let mut both = Both::new(protocols::embedded::PROTOCOL, &peers(), None);
    both.message_reader.start(START);
    let mut first = Talk::open(&mut both, 1, (1, 3), 40_000);
    let mut second = Talk::open(&mut both, 2, (2, 3), 40_000);
    first.say(&mut both, 10, heartbeat(1, 3, 7));
    second.say(&mut both, 20, heartbeat(2, 3, 7));
    let alarmed = wait_for("an alarm", LIMIT, Duration::from_millis(1), || both.watcher.alarm());
    let (ended, observer, _) = both.end();
    is_the_same(&ended, &observer);
    let [(alarm, evidence)] = ended.alarms.as_slice() else { panic!("{:?}", ended.alarms) };
    assert_eq!(alarm.invariant, Invariant::ElectionSafety);
    assert_eq!((alarm.at, evidence.len()), (Nanos::from_millis(20), 2));
    assert_eq!(alarmed, Ok((alarm.invariant, alarm.said.to_string())));
}

#[test]
fn a_violation_before_the_rules_has_the_times_of_its_evidence() {
    let mut both = Both::new(protocols::embedded::PROTOCOL, &peers(), None);
    both.watcher.origin().read_from(START);
    for (node, ms) in [(1, 10), (2, 20)] {
        let mut talk = Talk::open(&mut both, ms, (node.into(), 3), 40_000);
        talk.say(&mut both, ms, heartbeat(node, 3, 7));
    }
    let early = wait_for("an alarm", LIMIT, Duration::from_millis(1), || both.watcher.alarm());
    assert!(early.expect("an alarm").1.contains(" 0.020 s after the start of the nodes"));
    both.watcher.origin().set_lead(Nanos::from_secs(1));
    let alarm = both.end().0.outcome(&[]).alarms.remove(0);
    for (time, line) in ["-0.990 s", "-0.980 s"].into_iter().zip(&alarm.evidence) {
        assert!(alarm.said.contains(time) && line.starts_with(time), "{alarm:?}");
    }
}

/// The evidence for two values of one entry, which the record has to show too, and that record.
fn two_entries(values: [&str; 2], shows: bool) -> (Vec<String>, String) {
    let description = "framing: json-lines\nkind: append_entries\n\
        all: { term: t, entries: { each: log, index: i, term: t, hash: v } }";
    let protocol = described::from_yaml(description).expect("a description");
    let scratch = raftq_harness::owner::Scratch::new("rqunit").expect("a directory");
    let path = scratch.path().join("wire.jsonl");
    let mut both = Both::new(protocol, &peers(), Some(&path));
    both.message_reader.start(START);
    if shows {
        both.watcher.births().show_entries(|text| text.replace("s\u{e9}same", "***"));
    }
    for (to, value) in (1..).zip(values) {
        let mut talk = Talk { src: end("10.77.0.1:40000"), dst: peers()[to], seq: 1_000 };
        talk.send(&mut both, 1, tcp_flags::SYN, Vec::new());
        let append = format!(r#"{{"t":1,"log":[{{"i":7,"t":1,"v":"{value}"}}]}}"#);
        talk.say(&mut both, 1, append.into());
    }
    let evidence = both.end().0.alarms.remove(0).1;
    assert_eq!(monitor::wire_check::check(&path).expect("a record").alarms[0].evidence, evidence);
    (evidence[2..].into(), std::fs::read_to_string(path).expect("a record"))
}

#[test]
fn entries_that_differ_are_shown_escaped_and_without_secrets() {
    let wanted = [
        r#"entry 7, n1 -> n2: i=7 t=1 v="***" (27 bytes)"#,
        r#"entry 7, n1 -> n3: i=7 t=1 v="\x1b[2J" (24 bytes)"#,
        "fields that differ: v",
    ];
    assert_eq!(two_entries(["s\u{e9}same", "\x1b[2J"], true).0, wanted);
}

#[test]
fn a_long_entry_is_shown_around_its_first_difference() {
    let [one, other] = ["A", "B"].map(|it| "x".repeat(300) + it + &"x".repeat(900));
    let (lines, _) = two_entries([&one, &other], true);
    assert!(lines[0].contains("xAx") && lines[1].contains("xBx"), "{lines:?}");
    assert!(lines.iter().all(|line| line.len() < 200), "{lines:?}");
}

#[test]
fn the_values_of_a_running_cluster_are_neither_shown_nor_recorded() {
    let (lines, record) = two_entries(["private", "private too"], false);
    assert_eq!(lines[1..], ["entry 7, n1 -> n3: 31 bytes", "fields that differ: v"]);
    assert!(!record.contains("private"));
}

/// n3 votes twice in a term, on two connections: one before and one after what `restart` reports.
fn votes_again(restart: impl Fn(&Watcher, Nanos)) -> WatcherResults {
    let mut both = Both::new(protocols::embedded::PROTOCOL, &peers(), None);
    both.message_reader.start(START);
    for candidate in [1, 2] {
        let mut asks = Talk::open(&mut both, 1, (candidate, 3), 40_000);
        asks.say(&mut both, 2, ask(candidate as u8, 3, 7));
    }
    let mut old = Talk::open(&mut both, 3, (3, 1), 40_000);
    old.say(&mut both, 10, vote(3, 1, 7));
    restart(&both.watcher, START + Nanos::from_millis(50));
    let mut new = Talk::open(&mut both, 100, (3, 2), 40_001);
    new.say(&mut both, 110, vote(3, 2, 7));
    let ended = both.end().0;
    assert_eq!(ended.watched.messages, 4);
    ended
}

#[test]
fn a_restarted_node_is_bound_by_its_votes_unless_its_data_is_gone() {
    for wiped in [false, true] {
        let ended = votes_again(|watcher, at| {
            watcher.births().report(Restarted { at, node: NodeId(2), wiped });
        });
        let alarms: Vec<_> = ended.alarms.iter().map(|(alarm, _)| alarm.invariant).collect();
        let expected = if wiped { vec![] } else { vec![Invariant::OneVote] };
        assert_eq!(alarms, expected, "wiped: {wiped}");
    }
}

#[test]
fn who_is_gone_and_may_come_back_without_data_testifies_to_nothing() {
    let ended = votes_again(|watcher, at| watcher.births().gone(at, NodeId(2)));
    assert!(ended.alarms.is_empty(), "{:?}", ended.alarms);
}

/// Nothing is read until the clock starts, so the ring can be made to overflow.
#[test]
fn what_the_ring_has_no_room_for_is_counted_and_nothing_is_invented() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("wire");
    let mut both = Both::new(protocols::embedded::PROTOCOL, &peers(), Some(&path));
    let mut talk = Talk::open(&mut both, 0, (1, 2), 40_000);
    // Each message has entries of term 1: type, term, index, data.
    let append = |n: u64| {
        let entry = |i: u64| vec![1 << 3, 0, 2 << 3, 1, 3 << 3, (i % 100) as u8 + 1, 34, 1, 7];
        let (one, other) = (entry(n), entry(n + 1));
        let fields = [(TYPE, 3), (TO, 2), (FROM, 1), (TERM, 1), (5, 1), (6, (n % 100) as u8)];
        frame(&fields, &[&one, &other])
    };
    let all = 34_000;
    for n in 0..all {
        talk.say(&mut both, 1, append(n));
    }
    both.message_reader.start(START);
    let (ended, _, events) = both.end();
    let watched = &ended.watched;
    // Each message takes two places, and one is reserved for the number of missed ones.
    assert_eq!(watched.messages, (RING - 1) / 2);
    assert_eq!(watched.messages + watched.missed, all);
    assert_eq!(watched.coverage.expect("it was reported").all_messages(), all);
    assert!(ended.alarms.is_empty(), "{:?}", ended.alarms);
    // The reported messages are the first ones, and complete.
    let (_, recorded) = record(&path);
    let (last, seen) = recorded.split_at(recorded.len() - 3);
    assert_eq!(last, &events[..last.len()]);
    let at = Nanos::from_millis(1);
    let missed = Event::Missed { at, messages: all - (RING - 1) / 2 };
    assert_eq!((last.len() as u64, &seen[0]), ((RING - 1) / 2, &missed));
    assert!(matches!(seen[1..], [Event::Balance(_), Event::Coverage(_)]), "{seen:?}");
}

#[test]
fn a_burst_of_long_appends_fits_into_the_ring() {
    let mut both = Both::new(protocols::embedded::PROTOCOL, &peers(), None);
    let mut talk = Talk::open(&mut both, 0, (1, 2), 40_000);
    let entry = |i: u16| [2 << 3, 1, 3 << 3, i as u8 | 0x80, (i >> 7) as u8];
    let entries: Vec<_> = (1..=436).map(entry).collect();
    let entries: Vec<&[u8]> = entries.iter().map(|it| &it[..]).collect();
    // etcd has up to 512 appends in flight.
    for _ in 0..512 {
        talk.say(&mut both, 1, frame(&[(TYPE, 3), (TO, 2), (FROM, 1), (TERM, 1)], &entries));
    }
    both.message_reader.start(START);
    let (ended, observer, _) = both.end();
    assert_eq!((ended.watched.messages, ended.watched.missed), (512, 0));
    is_the_same(&ended, &observer);
}

#[test]
fn all_messages_that_fit_into_one_packet_are_reported() {
    let mut both = Both::new(protocols::embedded::PROTOCOL, &peers(), None);
    both.message_reader.start(START);
    let mut talk = Talk::open(&mut both, 0, (1, 2), 40_000);
    let one = heartbeat(1, 2, 3);
    let all = 65_000 / one.len();
    talk.say(&mut both, 1, one.repeat(all));
    talk.say(&mut both, 2, one);
    let (ended, ..) = both.end();
    let (messages, missed) = (ended.watched.messages, ended.watched.missed);
    assert_eq!((messages, missed), (all as u64 + 1, 0));
    let state = ended.watched.state_of(Invariant::ElectionSafety);
    assert!(matches!(state, Some(InvariantState::Holds(_))), "{state:?}");
}

#[test]
fn a_record_on_a_full_disk_is_reported_and_nothing_else_is_lost() {
    for name in ["raftrs-2-writes", "raftrs-1-idle-heartbeats"] {
        let capture = capture(name);
        let full = Path::new("/dev/full");
        let mut both = Both::new(capture.protocol, &capture.peers, Some(full));
        both.message_reader.start(START);
        capture.segments.iter().for_each(|one| both.receive(one));
        let (ended, observer, _) = both.end();
        is_the_same(&ended, &observer);
        assert!(ended.watched.messages > 10, "{name}");
        let why = ended.unwritten.as_deref().expect("it is reported");
        assert!(why.starts_with("/dev/full is incomplete: No space left"), "{why}");
        let outcome = ended.outcome(&["n1", "n2", "n3"].map(str::to_owned));
        assert_eq!(outcome.unwritten.as_deref(), Some(why));
    }
}

#[test]
fn a_table_without_a_protocol_is_not_watched() {
    let text = "cluster: { nodes: { n1: 10.77.0.1:7000, n2: 10.77.0.2:7000 } }\nrules: []\n";
    let table = compile("test", text, &[]).expect("a table").table;
    assert!(monitor::open(&table, None).expect("nothing is opened").is_none());
}

/// A loop that is stuck keeps its end of the ring, but detaching has to finish anyway.
#[test]
fn a_watcher_does_not_wait_for_a_loop_that_never_ends() {
    let mut both = Both::new(protocols::embedded::PROTOCOL, &peers(), None);
    both.message_reader.start(START);
    let mut talk = Talk::open(&mut both, 1, (1, 3), 40_000);
    talk.say(&mut both, 10, heartbeat(1, 3, 7));
    let Both { message_reader, watcher, .. } = both;
    let ended = watcher.finish().expect("its thread is well").expect("it watched");
    assert_eq!(ended.watched.messages, 1, "what is in the ring is watched");
    drop(message_reader);
}

#[test]
fn a_watcher_whose_clock_never_starts_comes_to_an_end() {
    let both = Both::new(protocols::embedded::PROTOCOL, &peers(), None);
    let (ended, ..) = both.end();
    assert_eq!(ended.watched.messages, 0);
}
