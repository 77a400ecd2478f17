//! Counts the allocations of the loop's thread: none after the warm-up.

use super::queue::{Lab, arrived, send, until};
use super::{N1, N2, Ready, Setup, peers, table};
use raftq_datapath::capture::{self, CaptureOptions, Names, Pcap, Written};
use raftq_kernel::queue::nfqueue::NfQueue;
use raftq_testkit_core::allocator::Counting;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const RULES: &str = "
  - { name: lose some, from: n1, to: n2, where: { chance: 5% }, do: drop }
  - name: jitter
    from: n1
    to: n2
    where: { chance: 50% }
    do: { delay: { by: 2ms, jitter: 1ms, distribution: normal } }
  - { name: now and then, from: n2, to: n1, at: 10ms, every: 20ms, for: 10ms, do: drop }
  - { name: late, from: n2, to: n1, do: { delay: { by: 1ms } } }
";

#[test]
fn a_packet_on_its_way_allocates_nothing() {
    way_of_packets(|_| CaptureOptions::default());
}

#[test]
fn a_packet_that_is_traced_allocates_nothing_either() {
    way_of_packets(|directory| CaptureOptions::lines(&directory[0]));
}

#[test]
fn a_packet_that_is_captured_allocates_nothing_either() {
    way_of_packets(|directory| {
        let pcap = Pcap {
            path: &directory[1],
            all: true,
            is_survey: false,
            max: 100_000_000,
            title: "a test",
        };
        CaptureOptions { lines: Some(&directory[0]), pcap: Some(pcap), copies: false }
    });
}

fn way_of_packets(asked: fn(&[PathBuf; 2]) -> CaptureOptions<'_>) {
    let lab = Lab::new();
    let table = table(RULES);
    let directory = tempfile::tempdir().expect("a temporary directory");
    let paths = ["trace.jsonl", "wire.pcapng"].map(|name| directory.path().join(name));
    let asked = asked(&paths);
    let on_record = asked.lines.is_some();
    let opened = on_record.then(|| capture::open(&asked, Names::new(Arc::clone(&table))));
    let (tracer, writer) = opened
        .map(|opened| opened.expect("it can be written"))
        .map(|all| (all.tracer, all.writer))
        .unzip();
    let running = Ready::<NfQueue>::new(&lab).start(Setup { tracer, ..Setup::new(&table) });
    let (a, b) = peers(&lab);
    let mut sent = 0;
    let mut burst = |count: u32| {
        for _ in 0..count {
            send(&a, N2, 0..60, 64);
            send(&b, N1, 0..60, 64);
            sent += 120;
            // The sockets need room, and the loop has to both sleep and spin in between.
            until("the loop has taken them in", || running.counters.totals.packets.get() == sent);
            arrived(&a);
            arrived(&b);
        }
        until("all that was held is out", || running.counters.totals.held.get() == 0);
    };
    burst(20);
    let before = running.calls.load(Ordering::Relaxed);
    assert!(before > 0, "making the loop allocates, or nobody counts");
    burst(200);
    assert_eq!(running.calls.load(Ordering::Relaxed) - before, 0);
    for rule in &running.counters.rules {
        assert!(rule.acted.get() > 100, "every rule has been at work");
    }
    let ended = running.stop();
    assert_eq!((ended.faults.refused, ended.faults.garbled), (0, 0));
    let Some(writer) = writer else { return };
    let Written { traced, captured, .. } = writer.finish();
    let came = traced.expect("it was written");
    assert_eq!(came.packets + came.lost, sent);
    if asked.pcap.is_some() {
        let captured = captured.expect("it was written");
        assert_eq!(captured.packets + captured.lost, sent);
        assert!(captured.packets > 1_000, "{captured:?}");
    }
}
