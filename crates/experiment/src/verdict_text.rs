//! Formats a verdict for people: what was done to the cluster, how it affected clients, what was
//! checked, and where to look next.

use super::verdict::Summary;
use raftq_common::keyword::Keyword;
use raftq_common::text::on_terminal;
use raftq_harness::clients::{Counts, Window};
use raftq_harness::starvation::Starved;
use raftq_kernel::terminal::color::{TextStyle, paint};
use raftq_results::commands;
use raftq_results::outcome::{HOLDS, NEVER_MATCHED, UNDECIDED, VIOLATED};
use raftq_results::verdicts::CheckVerdict;
use std::collections::BTreeMap;
use std::fmt::Write;

/// Largest number of actions on nodes that are listed. There may be hundreds.
const DONE_MAX: usize = 12;

/// The shortest time without a write, ns, that is recorded in summaries that have no limit.
const FORMER_LIMIT: u64 = 150_000_000;

/// The most optional rules that are listed.
const OPTIONAL_MAX: usize = 12;

/// The whole text; its last lines are the verdict.
#[must_use]
pub fn text(summary: &Summary, color: bool) -> String {
    let mut text = raftq_results::failover_text::text(&summary.network.failovers);
    disturbed(&mut text, summary);
    text += &raftq_results::hosts::text(&summary.network.hosts);
    felt(&mut text, summary);
    if let Some(wire) = &summary.network.wire {
        let _ = write!(text, "\nSeen on the wire:\n{}", wire.text());
    }
    let mut text = on_terminal(&text, false).into_owned();
    checked(&mut text, summary, color);
    ended(&mut text, summary, color);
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
    // A warning may be the only explanation why a run is undecided.
    for warning in &network.warnings {
        let _ = writeln!(text, "  warning: {warning}");
    }
}

fn felt(text: &mut String, summary: &Summary) {
    let _ = writeln!(text, "\nNoticed by clients:");
    for (workload, counts) in &summary.calls {
        calls(text, *workload, counts);
    }
    for answers in &summary.unmatched {
        let _ = writeln!(text, "  {answers}");
    }
    let least = summary.availability_limit.map_or(FORMER_LIMIT, |limit| limit.reported());
    let _ = writeln!(text, "  {}", writes(&summary.unavailable, summary.probed, least));
    if let Some(host) = summary.host.filter(Starved::is_notable) {
        let _ = writeln!(text, "  {host}");
    }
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

/// How long writes did not succeed. Times shorter than `least`, ns, are in no summary.
fn writes(windows: &[Window], (tried, succeeded): (u64, u64), least: u64) -> String {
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
    if windows.len() > 1 {
        let _ = write!(sentence, "; {} such times, {:.2} s in total", windows.len(), seconds(all));
    }
    if windows.last().is_some_and(|last| !last.ended) {
        sentence += "; none succeeded any more at the end";
    }
    sentence
}

fn checked(text: &mut String, summary: &Summary, color: bool) {
    let mut by_promise: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (operation, promise) in &summary.promises {
        let word = |of: &dyn std::fmt::Debug| format!("{of:?}").to_lowercase();
        by_promise.entry(word(promise)).or_default().push(word(operation));
    }
    let promises: Vec<String> = by_promise
        .into_iter()
        .map(|(promise, operations)| format!("{}: {promise}", operations.join(", ")))
        .collect();
    let _ = writeln!(text, "\nChecked against what is promised ({}):", promises.join("; "));
    for finding in &summary.findings {
        let word = format!("{:9}", finding.verdict);
        let word = paint(&word, TextStyle::of_verdict(finding.verdict.word()), color);
        let _ =
            writeln!(text, "  {word} {:12} {}", finding.check, on_terminal(&finding.detail, false));
    }
}

/// The verdict in a few lines, for users who read nothing else.
fn ended(text: &mut String, summary: &Summary, color: bool) {
    let Summary { verdict, scenario, seed, directory, exit_code, nodes, adapter, .. } = summary;
    let next = match *exit_code {
        HOLDS => "nothing contradicts what is promised; another seed does other things",
        VIOLATED => "the evidence is above, and in summary.json; the nodes' output is in nodes/",
        UNDECIDED => "the reasons are above",
        NEVER_MATCHED => {
            "a rule matched no packet, or its event never happened; see the warning above"
        }
        _ => "the host did not do its part; the reason is above",
    };
    let word = paint(verdict.word(), TextStyle::of_verdict(verdict.word()), color);
    let version = summary.program.as_ref().and_then(|program| program.version.as_ref());
    let version = version.map_or(String::new(), |version| format!(" ({version})"));
    let _ = writeln!(
        text,
        "\n{word}: {scenario} with seed {seed}, {nodes} nodes of {adapter}{version}"
    );
    for verdict in [CheckVerdict::Violated, CheckVerdict::Undecided] {
        let of_word = summary.findings.iter().filter(|finding| finding.verdict == verdict);
        let checks: Vec<&str> = of_word.map(|finding| finding.check.as_str()).collect();
        if !checks.is_empty() {
            let word = verdict.word();
            let painted = paint(&format!("{word:9}"), TextStyle::of_verdict(word), color);
            let _ = writeln!(text, "  {painted} {}", counted(&checks));
        }
    }
    for note in &summary.notes {
        let _ = writeln!(text, "  note      {}", on_terminal(note, false));
    }
    let _ = writeln!(text, "  {next}");
    // An image and a running cluster have no path.
    if let Some(program) = summary.program.as_ref().filter(|it| it.path.starts_with('/')) {
        let _ = writeln!(text, "  program   {}", on_terminal(&program.path, false));
    }
    let _ = writeln!(text, "  directory {directory}");
    if !summary.histories.is_empty() || summary.network.wire.is_some() {
        let _ = writeln!(text, "  again     {}", commands::raftq(&["check", directory]));
    }
}

/// Names in the order in which they first appear, with a count if that is more than one.
fn counted(names: &[&str]) -> String {
    let mut counts: Vec<(&str, usize)> = Vec::new();
    for name in names {
        match counts.iter_mut().find(|(known, _)| known == name) {
            Some((_, n)) => *n += 1,
            None => counts.push((name, 1)),
        }
    }
    let parts = counts.into_iter().map(|(name, n)| match n {
        1 => name.to_owned(),
        n => format!("{name} ({n}x)"),
    });
    parts.collect::<Vec<_>>().join(", ")
}

fn seconds(ns: u64) -> f64 {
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
        assert!(writes(&[], (0, 0), S / 4).contains("was not tested"));
        assert!(writes(&[window(0, 9, false)], (9, 0), S / 4).contains("no write ever succeeded"));
        assert!(writes(&[], (9, 9), S / 4).contains("never longer"));
        let one = writes(&[window(1, 3, true)], (9, 5), S / 4);
        assert_eq!(one, "2.00 s at most without a successful write");
        let two = writes(&[window(1, 3, true), window(5, 6, false)], (9, 5), S / 4);
        assert!(two.contains("2 such times, 3.00 s in total"), "{two}");
        assert!(two.ends_with("at the end"), "{two}");
    }

    #[test]
    fn checks_that_failed_more_than_once_stand_once() {
        assert_eq!(counted(&["durable", "run", "durable"]), "durable (2x), run");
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
