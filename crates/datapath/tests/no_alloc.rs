//! Processing a packet allocates and frees nothing, which a counting allocator proves.
//!
//! Only the calls of the measuring thread are counted, not those of the test harness. Each test
//! also checks that the code paths it claims to test were used.

use raftq_common::time::Nanos;
use raftq_core::engine::{Limits, Question, Release, SocketOwner};
use raftq_core::packet::{LinkId, NodeId, PacketView, Proto};
use raftq_core::wire::{Entry, Kind, Message, Position, Reader};
use raftq_datapath::mailbox::{Order, post};
use raftq_testkit_core::allocator::{Counting, calls};
use raftq_testkit_core::captures;
use raftq_testkit_core::engine::driver::{Bench, prepared};
use raftq_testkit_core::engine::packet::{Build, at, flags};
use raftq_testkit_core::engine::words::TableLines;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn table(lines: &str) -> TableLines {
    let mut table = TableLines::new();
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        assert!(table.take(line), "{line} belongs to no table");
    }
    table.compile();
    table
}

const RULES: &str = "
    nodes 5
    rule lose: n1 -> any_other chance 3% drop
    rule flap: n2 -> n3 drop at 7ms for 3ms every 11ms
    rule cut held: n1 -> n4 tcp drop at 20ms for 1ms every 50ms
    rule lose held: n1 -> n4 udp chance 50% drop at 20ms for 1ms every 50ms
    rule slow: n1 -> n4 delay 40ms ~30ms normal
    rule free: n4 -> n1 delay 10ms ~9ms free
    rule dialled: any new delay 2ms at 30ms for 20ms every 60ms
    rule old: n3 -> n2 established chance 50% delay 1ms ~1ms
    rule trim: n5 <> n3 drop data
    rule both: n5 -> n2 delay 5ms drop data
    rule spare: n3 -> n1 udp accept
    rule rest: n3 -> n1 port 2380 drop
    rule kill: n4 -> n5 kill n5 for 30ms every 30ms
    rule crash: n4 -> n5 port 30003 crash n4 for 30ms every 30ms
    rule stuck: n2 -> n5 delay 10s
";

/// Packets of many flows between `nodes` nodes; some are foreign, unreadable or IPv6.
fn packets(count: usize, address: impl Fn(usize, usize) -> String, nodes: usize) -> Vec<Vec<u8>> {
    let mut dice = 1_u64;
    let mut roll = |sides: usize| {
        dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (dice >> 33) as usize % sides
    };
    let kinds = ["syn", "synack", "ack", "data", "data", "data", "fin", "rst"];
    (0..count)
        .map(|i| {
            let (from, to) = (roll(nodes), roll(nodes));
            let (mut src, mut dst) = (at(&address(from, 30_000 + roll(60))), at(&address(to, 0)));
            if roll(2) == 0 {
                (src, dst) = (dst, src);
            }
            let proto = if roll(3) == 0 { Proto::Udp } else { Proto::Tcp };
            let kind = flags(kinds[roll(kinds.len())]).expect("a kind of segment");
            let mut build = Build::new(src, dst, proto, kind, roll(60));
            build.seq = i as u32;
            build.fragment = if roll(50) == 0 { 3 } else { 0 };
            build.bytes()
        })
        .collect()
}

/// The endpoint of a node: its peer endpoint for port 0.
fn address(node: usize, port: usize) -> String {
    format!("10.77.0.{}:{}", node + 1, if port == 0 { 2380 } else { port })
}

/// Every action that has a state, uses random draws or creates packets.
const IMPAIRMENTS: &str = include_str!("../../testkit-core/src/engine/impairments.txt");

#[test]
fn impairing_allocates_nothing() {
    let lines = table(IMPAIRMENTS);
    let packets = packets(4_000, address, 5);
    let mut bench = Bench::new(&lines, Limits { queues: 2, held: 3_000, flows: 150 });
    let mut reload = Some(prepared(&lines, Some(&lines)));
    let mut former = None;
    let mut work = |rounds: std::ops::Range<u64>| {
        for round in rounds {
            let now = Nanos::from_micros(round * 700);
            bench.round(now);
            bench.engine.drop_orphans(&mut |_: Release| {});
            for i in 0..32 {
                bench.packet(now, &packets[(round as usize * 32 + i) % packets.len()], 0);
            }
            if round == 700 {
                former = reload.take().map(|plan| bench.engine.adopt(plan, now));
            }
        }
    };
    work(0..100);
    assert_eq!(calls(|| work(100..1_400)), 0, "calls of the allocator in 41,600 packets");
    assert!(former.is_some());
    let ways = &bench.ways;
    for (way, count) in [
        ("dropped", ways.dropped),
        ("held", ways.held),
        ("released", ways.released),
        ("marked", ways.marked),
        ("damaged", ways.damaged),
        ("copies", ways.copies),
        ("rejected", ways.rejected),
        ("healed", ways.healed),
    ] {
        assert!(count > 10, "only {count} were {way}");
    }
    let counters = bench.engine.counters();
    for (rule, counts) in lines.table.rules.iter().zip(&counters.rules) {
        assert!(counts.acted.get() > 0, "{} never acted", rule.name);
    }
}

#[test]
fn judging_holding_and_releasing_allocate_nothing() {
    let rules = RULES.replace("any_other", "n2,n3,n4,n5");
    let lines = table(&rules);
    let address = |node, port| match port {
        1.. if port % 20 == 0 => format!("10.9.9.{}:{port}", node + 1),
        _ => address(node, port),
    };
    let packets = packets(4_000, address, 5);
    let mut bench = Bench::new(&lines, Limits { queues: 2, held: 300, flows: 150 });
    let mut reloads: Vec<_> = (0..8).map(|_| prepared(&lines, Some(&lines))).collect();
    let mut former = Vec::with_capacity(8);
    let mut work = |rounds: std::ops::Range<u64>| {
        for round in rounds {
            let now = Nanos::from_micros(round * 700);
            bench.round(now);
            for node in [3, 4].into_iter().filter(|_| round % 8 == 0) {
                bench.engine.end_silence(now, NodeId(node));
            }
            if round % 20 == 0 {
                assert!(bench.engine.silence(now, 0, 1 << 3, true), "it is reported in time");
            }
            for i in 0..32 {
                let packet = &packets[(round as usize * 32 + i) % packets.len()];
                bench.packet(now, packet, if i == 7 { 1_500 } else { 0 });
            }
            if round % 500 == 499 {
                former.extend(reloads.pop().map(|plan| bench.engine.adopt(plan, now)));
            }
            assert!(bench.engine.poll_at().is_some());
        }
    };
    work(0..100);
    assert_eq!(calls(|| work(100..2_600)), 0, "calls of the allocator in 80,000 packets");
    let ways = &mut bench.ways;
    for (way, count) in [
        ("accepted", ways.accepted),
        ("dropped", ways.dropped),
        ("trimmed", ways.trimmed),
        ("held", ways.held),
        ("held trimmed", ways.held_trimmed),
        ("overflowed", ways.overflowed),
        ("released", ways.released),
        ("dropped while held", ways.dropped_late),
        ("edges", ways.edges),
        ("silences", ways.silences),
        ("silenced", bench.engine.counters().totals.silenced.get()),
        ("flows evicted", bench.engine.counters().totals.flows_evicted.get()),
        ("foreign", bench.engine.counters().totals.foreign.get()),
        ("unreadable", bench.engine.counters().totals.unreadable.get()),
    ] {
        assert!(count > 100, "{way}: {count} times");
    }
    assert_eq!(former.len(), 5, "tables were adopted");
    assert_eq!(calls(|| bench.engine.drain(&mut |_: Release| ())), 0, "detaching");
}

#[test]
fn asking_waiting_and_answers_allocate_nothing() {
    let lines = table(
        "nodes 3 shared
         rule cut: n1 -> n2 drop
         rule cut data: n2 -> n1 drop data
         rule slow: n2 <> n3 delay 5ms ~1ms",
    );
    let address = |node: usize, port| match port {
        0 => format!("127.0.0.1:238{}", node + 1),
        _ => format!("127.0.0.1:{port}"),
    };
    let packets = packets(4_000, address, 3);
    let mut bench = Bench::new(&lines, Limits { queues: 2, held: 5_000, flows: 100 });
    let mut answered = 0;
    let mut work = |rounds: std::ops::Range<u64>| {
        for round in rounds {
            // Sometimes more packets arrive at once than can wait.
            let flood = round / 1_000 * 1_000 + 200;
            let now = Nanos::from_millis(round.max(flood));
            bench.round(now);
            for i in 0..32 {
                let packet = &packets[(round as usize * 32 + i) % packets.len()];
                bench.packet(now, packet, 0);
            }
            // Every third question is never answered.
            while round >= flood && answered < bench.questions.len() {
                answered += 1;
                if answered % 3 > 0 {
                    bench.answer(now, answered - 1);
                }
            }
        }
    };
    work(0..1_000);
    assert_eq!(calls(|| work(1_000..3_000)), 0, "calls of the allocator in 64,000 packets");
    let ways = &bench.ways;
    for (way, count) in [
        ("accepted", ways.accepted),
        ("dropped", ways.dropped),
        ("held", ways.held),
        ("asked", ways.asked),
        ("waited", ways.waited),
        ("too many waiting", ways.too_many),
        ("released", ways.released),
        ("dropped late", ways.dropped_late),
        ("unattributed", bench.engine.counters().totals.unattributed.get()),
        ("foreign", bench.engine.counters().totals.foreign.get()),
    ] {
        assert!(count > 50, "{way}: {count} times");
    }
}

/// Rules on messages and events, and rules that end connections.
const ASKING: &str = "
    nodes 5
    rule slow: any delay 9ms ~1ms
    rule votes: any about vote_request nth 3 stall 40ms
    rule appends: any about append_entries entries 1 from-leader first 5 reset for 9ms every 40ms
    rule some: n1 -> n2,n3,n4,n5 nth 2 reset
    rule follow: current -> rest about heartbeat drop
    rule elected: leader <> rest on leader_elected drop data for 5ms again 99999
    rule later: minority <> rest on term_change after 3ms delay 1ms for 4ms again 99999
    rule entry: leader <> rest on first_entry reset for 2ms again 99999
    rule crash: any on election_started crash candidate at-once again 99999
";

#[test]
fn messages_events_stalls_and_resets_allocate_nothing() {
    let lines = table(ASKING);
    let packets = packets(4_000, address, 5);
    let mut bench = Bench::new(&lines, Limits { queues: 2, held: 300, flows: 150 });
    let mut reloads: Vec<_> = (0..8).map(|_| prepared(&lines, Some(&lines))).collect();
    let mut former = Vec::with_capacity(8);
    let (mut transitions, mut orphans) = (0, 0);
    let mut work = |rounds: std::ops::Range<u64>| {
        for round in rounds {
            let now = Nanos::from_micros(round * 700);
            bench.round(now);
            bench.engine.report_transitions(|seen| {
                transitions += u64::from(seen.watched);
                true
            });
            (0..5).for_each(|node| {
                bench.engine.end_silence(now, NodeId(node));
            });
            for i in 0..32 {
                let n = round * 32 + i;
                let kinds =
                    [Kind::VoteRequest, Kind::Heartbeat, Kind::Append, Kind::AppendResponse];
                let term = 1 + round / 10;
                let mut message = Message::new(kinds[n as usize % 4]);
                (message.term, message.entries) = (Some(term), u32::from(n % 3 == 0));
                let entry = Entry { at: Position { index: n, term }, hash: n };
                let packet = &packets[n as usize % packets.len()];
                let messages = [message, message];
                let completed = &messages[..usize::from(n % 5 == 0) + usize::from(n % 35 == 0)];
                bench.packet_with(now, packet, 0, completed, &[entry]);
                if bench.engine.has_orphans() {
                    bench.engine.drop_orphans(&mut |_: Release| orphans += 1);
                }
            }
            if round % 500 == 499 {
                former.extend(reloads.pop().map(|plan| bench.engine.adopt(plan, now)));
            }
        }
    };
    work(0..100);
    assert_eq!(calls(|| work(100..2_600)), 0, "calls of the allocator in 80,000 packets");
    let totals = &bench.engine.counters().totals;
    for (way, count) in [
        ("reset", bench.ways.reset),
        ("stalled", totals.stalled.get()),
        ("held trimmed", bench.ways.held_trimmed),
        ("silences", bench.ways.silences),
        ("edges", bench.ways.edges),
        ("transitions", transitions),
        ("left behind by resets", orphans),
    ] {
        assert!(count > 50, "{way}: {count} times");
    }
    for (rule, counts) in lines.table.rules.iter().zip(&bench.engine.counters().rules) {
        assert!(counts.matched.get() > 20, "{}: {counts:?}", rule.name);
    }
    assert_eq!(former.len(), 5, "tables were adopted");
}

/// Enough rules for ports to be looked up in an index. Some start and end together, some one by
/// one, and some are used up.
#[test]
fn long_lists_allocate_nothing() {
    let mut text = String::from("nodes 3\n");
    for i in 0..200 {
        let (port, at) = (2_300 + i, 1 + i / 100 * i);
        let rules = [
            format!("rule p{i}: any port {port} drop at {at}ms for 3ms every 400ms\n"),
            format!("rule u{i}: any udp port {port} nth 2 first 3 drop data for 50ms every 60ms\n"),
            format!("rule c{i}: n1 -> n2 port {port} chance 1% drop\n"),
        ];
        text.extend(rules);
    }
    text += "rule all: any chance 10% delay 3ms at 5ms for 9ms every 15ms\n";
    let lines = table(&text);
    let address = |node, port: usize| address(node, port.saturating_sub(27_700));
    let packets = packets(4_000, address, 3);
    let mut bench = Bench::new(&lines, Limits { queues: 2, held: 300, flows: 150 });
    let mut reloads: Vec<_> = (0..4).map(|_| prepared(&lines, Some(&lines))).collect();
    let mut former = Vec::with_capacity(4);
    let mut work = |rounds: std::ops::Range<u64>| {
        for round in rounds {
            let now = Nanos::from_micros(round * 700);
            bench.round(now);
            for i in 0..32 {
                let packet = &packets[(round as usize * 32 + i) % packets.len()];
                bench.packet(now, packet, 0);
            }
            if round % 500 == 499 {
                former.extend(reloads.pop().map(|plan| bench.engine.adopt(plan, now)));
            }
        }
    };
    work(0..100);
    assert_eq!(calls(|| work(100..1_600)), 0, "calls of the allocator in 48,000 packets");
    assert!(bench.ways.edges > 2_000 && bench.ways.dropped > 50, "{:?}", bench.ways);
    let used = bench.engine.counters().rules.iter().filter(|rule| rule.matched.get() > 2).count();
    assert!(used > 5, "{used} rules met packets");
    assert_eq!(former.len(), 3, "tables were adopted");
}

#[test]
fn letters_to_and_from_the_loop_allocate_nothing() {
    let end = raftq_testkit_core::engine::packet::end("127.0.0.1:2381");
    let flow = raftq_core::engine::flows::FlowId(0);
    let question =
        Question { flow, generation: 0, proto: Proto::Tcp, local: end, remote: end, queue: 0 };
    let (questions, asked) = post::<Question>(256).expect("a bell");
    let (orders, inbox) = post::<Order>(256).expect("a bell");
    let work = |rounds: usize| {
        for _ in 0..rounds {
            // More than there is room for, so that some are returned.
            let refused = (0..300).filter(|_| questions.send(question).is_err()).count();
            assert_eq!(refused, 44);
            asked.open();
            while let Some(question) = asked.take() {
                let answer = SocketOwner::Node(NodeId(1));
                assert!(orders.send(Order::Answered(question, answer)).is_ok());
            }
            assert!(inbox.may_have());
            inbox.open();
            let taken = std::iter::from_fn(|| inbox.take()).count();
            assert_eq!(taken, 256);
        }
    };
    work(1);
    assert_eq!(calls(|| work(200)), 0, "calls of the allocator in 51,200 letters each way");
}

#[test]
fn reading_messages_allocates_nothing() {
    for name in ["etcd34-2-writes", "hraft-2-writes", "nats29-2-writes", "raftrs-2-writes"] {
        let capture = captures::capture(name);
        let mut reader = Reader::new(capture.protocol, &capture.peers);
        reader.recent_entries().reserve();
        let (mut messages, mut entries, mut kept) = (0, 0, 0);
        let mut read = |segments: &[captures::Captured]| {
            for (i, segment) in segments.iter().enumerate() {
                let mut take = |from: usize, to: usize| {
                    let seq = segment.seq.wrapping_add(from as u32);
                    let part = &segment.payload[from..to];
                    let new = raftq_core::wire::Segment { seq, payload: part, ..segment.segment() };
                    reader.take(&new, &mut |_, _, hashes| {
                        messages += 1;
                        entries += hashes.len();
                    });
                };
                // Some segments arrive whole, some in two parts, and some with the second part
                // first and then repeated.
                let (len, half) = (segment.payload.len(), segment.payload.len() / 2);
                let parts: &[(usize, usize)] = match i % 4 {
                    0 => &[(0, len)],
                    1 => &[(0, half), (half, len)],
                    _ => &[(half, len), (0, half), (0, len)],
                };
                for &(from, to) in parts {
                    take(from, to);
                }
                kept += usize::from(i % 4 > 0 && len > 1);
            }
        };
        // In the first two rounds directions are added, and buffers grow.
        let rounds: Vec<_> = (0..18).map(|i| captures::continued(&capture, i)).collect();
        rounds[..2].iter().for_each(|round| read(round));
        assert_eq!(calls(|| rounds[2..].iter().for_each(|round| read(round))), 0, "{name}");
        assert!(messages > 2_500 && entries > 500 && kept > 2_000, "{messages} {entries} {kept}");
        assert_eq!(reader.coverage(Nanos::MAX).lost, 0);
    }
}

#[test]
fn described_protocols_and_tls_allocate_nothing() {
    use raftq_testkit_traffic::{Framing, script, segments, tls};
    let sent = script(1_000, true);
    let suite = tls::suites().last().expect("one of TLS 1.2, which has no key update");
    for (name, framing) in Framing::ALL {
        let plain = framing.encode(&sent);
        let (encrypted, secrets) = tls::encrypt(&plain, suite);
        let secrets = std::sync::Arc::new(secrets);
        for writes in [plain, encrypted] {
            let mut reader = Reader::new(framing.protocol(), &raftq_testkit_traffic::ends()[1..]);
            reader.decrypt(secrets.clone());
            reader.recent_entries().reserve();
            let (all, mut messages): (Vec<_>, _) = (segments(&writes).collect(), 0);
            let mut read = |part: &[raftq_core::wire::Segment<'_>]| {
                for segment in part {
                    reader.take(segment, &mut |_, _, _| messages += 1);
                }
            };
            // Buffers grow with the first messages.
            read(&all[..1_000]);
            assert_eq!(calls(|| read(&all[1_000..])), 0, "{name}");
            assert_eq!(messages, sent.len(), "{name}");
        }
    }
}

#[test]
fn reading_and_reporting_allocate_nothing() {
    let text = "cluster: { protocol: embedded, nodes: { n1: 10.77.0.1:7000, n2: 10.77.0.2:7000, \
                n3: 10.77.0.3:7000 } }\nrules: []\n";
    let table = raftq_core::rules::compile("test", text, &[]).expect("a table").table;
    let capture = captures::capture("raftrs-2-writes");
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("wire");
    let copy = raftq_datapath::monitor::Copy::File(&file, None);
    let opened = raftq_datapath::monitor::open(&table, Some(copy)).expect("it opens");
    let (mut message_reader, watcher) = opened.expect("a protocol");
    message_reader.start(Nanos(1));
    let packets = |round| {
        let build = |one: &captures::Captured| {
            let (src, dst) = (one.src.socket_addr(), one.dst.socket_addr());
            let mut packet = Build::new(src, dst, Proto::Tcp, one.flags, 0);
            (packet.seq, packet.payload) = (one.seq, one.payload.clone());
            (one.at, packet.bytes())
        };
        captures::continued(&capture, round).iter().map(build).collect::<Vec<_>>()
    };
    let (mut messages, mut entries) = (0, 0);
    let mut receive = |packets: &[(Nanos, Vec<u8>)]| {
        for (now, bytes) in packets {
            let len = bytes.len() as u32;
            let view = PacketView::parse(bytes, len, 0).expect("a packet");
            let decoded = message_reader.listen(*now, &view, bytes);
            messages += decoded.0.len() as u64;
            entries += decoded.1.len();
            message_reader.pass_on(
                *now,
                Some(LinkId::new(NodeId(0), NodeId(1), 3)),
                raftq_datapath::monitor::Passage::Passes,
            );
        }
    };
    let rounds: Vec<_> = (0..18).map(packets).collect();
    rounds[..2].iter().for_each(|round| receive(round));
    assert_eq!(calls(|| rounds[2..].iter().for_each(|round| receive(round))), 0);
    assert!(messages > 2_500 && entries > 500, "{messages} {entries}");
    drop(message_reader);
    let ended = watcher.finish().expect("its thread is well").expect("it watched");
    assert_eq!(ended.watched.messages, messages, "all of it was reported");
}

#[test]
fn the_allocator_counts() {
    assert_eq!(calls(|| drop(std::hint::black_box(Box::new(7)))), 2);
}
