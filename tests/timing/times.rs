//! Phases and random times: packets are affected at the times that `raftq lint` prints, to the
//! millisecond, and raftq reports the same times.

use raftq_common::clock::{now, since};
use raftq_testkit::network::{Family, LIMIT, Net, RAFTQ, Raftq, Shape, await_more, now_us};
use raftq_testkit::probe::{Event, Probe, What, numbers};
use raftq_testkit::switching::{asker, must_be_cut, must_be_healed, pair};
use serde_json::Value;
use std::collections::HashMap;
use std::fs;
use std::process::Command;

const RULES: &str = "seed: 11\n\
    phases:\n  \
    - { name: calm, for: 300ms..600ms }\n  \
    - { name: storm, for: 2s..3s }\n\
    rules:\n  \
    - { name: gusts, in: storm, at: 50ms..200ms, for: 100ms..250ms, every: 300ms..500ms, \
        from: n1, to: n2, do: drop }\n  \
    - { name: late, in: calm, from: n1, to: n2, do: { delay: 1ms } }\n  \
    - { name: once, at: 1s..2s, for: 300ms..900ms, from: n2, to: n1, do: drop, \
        optional: true }\n";

/// Parses a time in seconds, as lint and raftq print it.
fn seconds(text: &str) -> f64 {
    let number = |text: &str| text.parse::<f64>().unwrap_or_else(|_| panic!("no time: {text:?}"));
    match text.strip_suffix("ms") {
        Some(ms) => number(ms) / 1_000.0,
        None => number(text.strip_suffix('s').unwrap_or(text)),
    }
}

/// The periods in which lint reports that packets from n1 to n2 are dropped.
fn said(text: &str) -> Vec<(f64, f64)> {
    let mut cells: HashMap<&str, bool> = HashMap::new();
    let mut spans = Vec::new();
    for section in text.split("\n\n") {
        let mut lines = section.lines();
        let first = lines.next().unwrap_or_default();
        let (heading, rest) = first.split_once(": ").unwrap_or((first, ""));
        let Some((from, to)) = heading.split_once(" to ").filter(|_| !heading.contains("rule"))
        else {
            continue;
        };
        let drops = match rest.strip_prefix("as ") {
            Some(like) => cells[like],
            None => lines.any(|line| line.trim().starts_with("n1 ") && line.contains("drop")),
        };
        cells.insert(heading, drops);
        if drops {
            spans.push((seconds(from), seconds(to)));
        }
    }
    spans.sort_by(|a, b| a.0.total_cmp(&b.0));
    // lint begins a new section when anything else changes, so that sections have to be joined.
    spans.dedup_by(|next, former| {
        let goes_on = next.0 - former.1 < 1e-9;
        former.1 = if goes_on { next.1 } else { former.1 };
        goes_on
    });
    spans
}

/// The times of these messages of raftq, in seconds.
fn times(stderr: &str, words: &str) -> Vec<f64> {
    let lines = stderr.lines().filter(|line| line.ends_with(words));
    lines.map(|line| seconds(line.split_whitespace().nth(1).expect("a time"))).collect()
}

/// Checks that each was reported at its time or shortly after: a busy machine is late, but never
/// early.
fn must_match(what: &str, times: &[f64], planned: &[f64]) {
    assert_eq!(times.len(), planned.len(), "{what}: {times:?}, planned {planned:?}");
    for (times, planned) in times.iter().zip(planned) {
        let late = times - planned;
        assert!((-0.001..0.5).contains(&late), "{what}: {times} for {planned}");
    }
}

#[test]
fn packets_are_hit_when_lint_says() {
    let net = Net::new(Shape::Namespaces, 2);
    let at = net.peer(1, Family::V4);
    let mut sink = Probe::listen(net.node(1), "sink", "udp", at).expect("it listens");
    let directory = tempfile::tempdir().expect("a directory");
    let trace = directory.path().join("trace.jsonl");
    let args = ["--json", "--trace", trace.to_str().expect("UTF-8")];
    // It sends before raftq attaches, since the first phase is short, and until the test ends.
    let pace = "--count 60000 --every 2ms --size 64";
    let mut sender = net.talk("send", ("udp", Family::V4), (0, 1), pace);
    await_more(&mut sink, What::Got, 1, 0);
    let raftq = Raftq::attach(&net, RULES, &args);
    let mut command = Command::new(RAFTQ);
    command.arg("lint").arg(raftq.rules()).arg("--cluster").arg(raftq.cluster());
    let output = command.output().expect("it runs");
    let text = String::from_utf8(output.stdout).expect("text");
    let spans = said(&text);
    assert!(spans.len() >= 4, "{spans:?}\n{text}");
    let ending = raftq.end();
    ending.must_be_clean(0);
    // An event is reported after its send, so only the second was certainly sent after the end.
    let sent = await_more(&mut sender, What::Sent, 2, now_us());
    let last = *numbers(&sent, What::Sent).last().expect("it sends");
    drop(sender);
    let lines = fs::read_to_string(&trace).expect("a trace");
    let lines = lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let (mut dropped, mut passed) = (0, 0);
    for line in lines.filter(|line| line["from"] == "n1" && line.get("len").is_some()) {
        let t = line["t"].as_f64().expect("a time");
        let inside = spans.iter().any(|(from, to)| t >= *from && t < *to);
        assert_eq!(line["verdict"] == "drop", inside, "{line}, and {spans:?}");
        *(if inside { &mut dropped } else { &mut passed }) += 1;
    }
    eprintln!("{dropped} dropped in {spans:?}, {passed} passed");
    assert!(dropped >= 100 && passed >= 100, "{dropped} dropped, {passed} passed");
    assert_eq!(ending.of_rule("gusts", "acted"), dropped, "{ending}");
    assert_eq!(ending.of_rule("gusts", "activations"), spans.len() as u64, "{ending}");
    let all = u64::from(last) + 1 - dropped;
    let came =
        |events: &[Event]| numbers(events, What::Got).iter().filter(|n| **n <= last).count() as u64;
    let got = sink.wait_until("all that were not dropped", LIMIT, |events| came(events) >= all);
    assert_eq!(came(&got.expect("they come")), all);
    let starts: Vec<f64> = spans.iter().map(|span| span.0).collect();
    let ends: Vec<f64> = spans.iter().map(|span| span.1).collect();
    let printed = |words: &str| times(&ending.stderr, words);
    must_match("a gust begins", &printed("rule \"gusts\" active"), &starts);
    must_match("a gust ends", &printed("rule \"gusts\" ended"), &ends);
    for phase in ["calm", "storm"] {
        let line = text.lines().find_map(|line| line.strip_prefix(&format!("phase {phase}: ")));
        let (from, to) = line.and_then(|line| line.split_once(" to ")).expect("a phase");
        let words = |what: &str| printed(&format!("\"{phase}\" phase {what}"));
        must_match("a phase begins", &words("begins"), &[seconds(from)]);
        // Nothing happens in the rest of the last phase, so raftq ends before it is over.
        let ends = if phase == "calm" { &[seconds(to)][..] } else { &[] };
        must_match("a phase ends", &words("ends"), ends);
    }
}

#[test]
fn it_ends_when_its_time_is_over() {
    let (net, _server) = pair();
    let mut asker = asker(&net);
    let (start, cut) = (now(), "rules: [{ between: [n1, n2], do: drop }]\n");
    let raftq = Raftq::attach(&net, cut, &["--json", "--for", "1s"]);
    must_be_cut(&mut asker);
    let ending = raftq.end();
    assert!(since(start).as_secs() >= 1);
    must_be_healed(&mut asker);
    ending.must_be_clean(0);
    assert!(ending.json["seconds"].as_f64() >= Some(1.0), "{ending}");
}
