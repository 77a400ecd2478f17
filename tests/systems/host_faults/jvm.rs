//! Pauses, clock faults and disk faults act on a JVM, by its own account.

use raftq_testkit::experiment::{root, run_text};
use std::fs;

const HOUR_MS: i64 = 3_600_000;

const SCENARIO: &str = "
steps:
  - { node: n1, do: { clock: { jump: -1h } }, for: 1500ms }
  - { node: n1, do: { clock: { jump: +2h, which: monotonic } }, for: 1500ms }
  - { node: n1, do: { disk: { error: write } }, for: 1500ms }
  - { node: n1, do: { disk: { error: sync } }, for: 1500ms }
  - { node: n1, do: pause, for: 2s }
checks: [recovers]
warm_up: 200ms
settle: 1s
";

/// A line of `Ticks.java`.
struct Tick<'a> {
    true_ms: i64,
    /// By how many hours `currentTimeMillis` and `nanoTime` are wrong.
    errors: [i64; 2],
    disk: &'a str,
}

fn tick(line: &str) -> Option<Tick<'_>> {
    let words: Vec<_> = line.split_once("tick ")?.1.split(' ').collect();
    let [true_ms, wall, monotonic] = [0, 1, 2].map(|i| words[i].parse::<i64>().expect("a time"));
    let errors = [wall, monotonic].map(|ms| (ms - true_ms + HOUR_MS / 2).div_euclid(HOUR_MS));
    Some(Tick { true_ms, errors, disk: words[3] })
}

#[test]
fn a_jvm_sees_wrong_clocks_failed_writes_and_a_pause() {
    let adapter = root().join("tests/systems/host_faults/jvm.yaml");
    let cluster = format!("cluster: {{ adapter: {}, nodes: 1 }}", adapter.display());
    let ran = run_text(&(cluster + SCENARIO), &[]);
    assert_eq!(ran.code, Some(0), "{}", ran.said());
    let log = fs::read_to_string(ran.out.join("nodes/n1.log")).expect("a log");
    let ticks: Vec<_> = log.lines().filter_map(tick).collect();

    // The monotonic clock keeps what it has gained.
    for (clock, expected) in [&[0, -1, 0][..], &[0, 2]].into_iter().enumerate() {
        let mut errors: Vec<_> = ticks.iter().map(|it| it.errors[clock]).collect();
        errors.dedup();
        assert_eq!(errors, expected, "{log}");
    }
    let mut later = ticks.iter();
    for disk in ["saved", "write-failed", "sync-failed", "saved"] {
        assert!(later.any(|it| it.disk == disk), "{disk}: {log}");
    }
    let mut last_steps = ticks.windows(2).skip_while(|pair| pair[0].disk != "sync-failed");
    assert!(last_steps.any(|pair| pair[1].true_ms - pair[0].true_ms >= 1_000), "no pause: {log}");
}
