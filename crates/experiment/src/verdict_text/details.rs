//! What `--verbose` adds to the result of a run: each rule, each load, and the wire.

use crate::verdict::Summary;
use raftq_common::keyword::Keyword;
use raftq_harness::clients::{Counts, Window};
use std::fmt::Write;

/// Largest number of actions on nodes that are listed. There may be hundreds.
const DONE_MAX: usize = 12;

/// The shortest time without a write, ns, that is recorded in summaries that have no limit.
const FORMER_LIMIT: u64 = 150_000_000;

/// The most optional rules that are listed.
const OPTIONAL_MAX: usize = 12;

pub(super) fn text(summary: &Summary) -> String {
    let mut text = String::new();
    disturbed(&mut text, summary);
    text += &raftq_results::hosts::text(&summary.network.hosts);
    felt(&mut text, summary);
    if let Some(wire) = &summary.network.wire {
        let _ = write!(text, "\nSeen on the wire:\n{}", wire.text());
    }
    text
}

fn disturbed(text: &mut String, summary: &Summary) {
    let (from, to) = summary.faults_ns;
    let took = seconds(to.saturating_sub(from));
    let Summary { nodes, adapter, network, done, .. } = summary;
    let _ = writeln!(text, "\nDone to {nodes} nodes of {adapter} in {took:.1} s:");
    // Steps may have hundreds of rules.
    let skipped =
        network.rules.iter().filter(|it| it.optional).count().saturating_sub(OPTIONAL_MAX);
    let mut optional = 0;
    let shown = network.rules.iter().filter(|rule| {
        optional += usize::from(rule.optional);
        !rule.optional || optional <= OPTIONAL_MAX
    });
    for rule in shown {
        let _ = writeln!(
            text,
            "  \"{}\": active {}x, {} packets matched, {} acted on",
            rule.name, rule.activations, rule.matched, rule.acted
        );
    }
    if skipped > 0 {
        let _ = writeln!(text, "  and {skipped} more rules, in summary.json");
    }
    let done: Vec<_> = done.iter().filter(|one| !one.is_detail()).collect();
    for one in done.iter().take(DONE_MAX) {
        let _ = writeln!(text, "  {:.1} s  {one}", one.t.as_secs_f64());
    }
    if done.len() > DONE_MAX {
        let _ = writeln!(text, "  and {} more, in events.jsonl", done.len() - DONE_MAX);
    }
    if network.rules.is_empty() && done.is_empty() {
        let _ = writeln!(text, "  nothing");
    }
}

fn felt(text: &mut String, summary: &Summary) {
    let _ = writeln!(text, "\nNoticed by clients:");
    for (workload, counts) in &summary.calls {
        calls(text, *workload, counts);
    }
    let _ = writeln!(text, "  {}", outages(summary, true));
}

fn calls(text: &mut String, name: Keyword, counts: &Counts) {
    let [ok, failed, unknown] = counts.totals();
    let _ = write!(
        text,
        "  {name}: {ok} operations completed, {failed} certainly not done, {unknown} unknown"
    );
    let _ = match ok {
        0 => writeln!(text),
        _ => writeln!(
            text,
            "; half took under {:.1} ms, 99 % under {:.1} ms",
            counts.p50_us as f64 / 1e3,
            counts.p99_us as f64 / 1e3,
        ),
    };
    if let Some(why) = counts.error() {
        let times = counts.errors.get(why).copied().unwrap_or_default();
        let _ = writeln!(text, "  {name}: most frequent reason: {why} ({times} times)");
    }
}

/// How long writes did not succeed in a run.
pub(super) fn outages(summary: &Summary, with_sum: bool) -> String {
    let least = summary.availability_limit.map_or(FORMER_LIMIT, |limit| limit.reported());
    writes(&summary.unavailable, summary.probed, least, with_sum)
}

/// How long writes did not succeed. Times shorter than `least`, ns, are in no summary.
fn writes(
    windows: &[Window],
    (tried, succeeded): (u64, u64),
    least: u64,
    with_sum: bool,
) -> String {
    let length = |window: &Window| window.to - window.from;
    if tried == 0 {
        return "whether writes succeeded was not tested".into();
    }
    if succeeded == 0 {
        return "no write ever succeeded".into();
    }
    let Some(longest) = windows.iter().max_by_key(|window| length(window)) else {
        return format!("never longer than {:.2} s without a successful write", seconds(least));
    };
    let mut sentence =
        format!("{:.2} s at most without a successful write", seconds(length(longest)));
    let all: u64 = windows.iter().map(length).sum();
    if with_sum && windows.len() > 1 {
        let _ = write!(sentence, "; {} such times, {:.2} s in total", windows.len(), seconds(all));
    }
    if windows.last().is_some_and(|last| !last.ended) {
        sentence += "; none succeeded any more at the end";
    }
    sentence
}

pub(super) fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000_000;

    fn window(from: u64, to: u64, ended: bool) -> Window {
        Window { from: from * S, to: to * S, ended }
    }

    #[test]
    fn the_longest_time_without_a_write_is_shown_with_its_end() {
        assert!(writes(&[], (0, 0), S / 4, true).contains("was not tested"));
        assert!(
            writes(&[window(0, 9, false)], (9, 0), S / 4, true).contains("no write ever succeeded")
        );
        assert!(writes(&[], (9, 9), S / 4, true).contains("never longer"));
        let one = writes(&[window(1, 3, true)], (9, 5), S / 4, true);
        assert_eq!(one, "2.00 s at most without a successful write");
        let two = writes(&[window(1, 3, true), window(5, 6, false)], (9, 5), S / 4, true);
        assert!(two.contains("2 such times, 3.00 s in total"), "{two}");
        assert!(two.ends_with("at the end"), "{two}");
    }

    #[test]
    fn a_workload_without_an_answer_shows_the_cause_and_no_times() {
        let mut counts = Counts::default();
        counts.errors.insert("no JSON".into(), 7);
        let mut text = String::new();
        calls(&mut text, Keyword::new("set"), &counts);
        assert!(text.contains("no JSON (7 times)") && !text.contains("half"), "{text}");
    }
}
