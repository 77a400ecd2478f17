//! The tables at the end of a run, for people.

use super::outcome::{LinkOutcome, Outcome, RuleOutcome};
use super::table::{right, table};
use comfy_table::Cell;
use raftq_common::check::CheckName;
use std::fmt::Write as _;

/// Links shown; the rest is in the JSON document.
const LINKS_MAX: usize = 40;

/// The earliest violation on the wire, for a result without a report. Empty if there is none.
#[must_use]
pub fn first_violation(outcome: &Outcome) -> String {
    let alarms = outcome.wire.iter().flat_map(|wire| &wire.alarms);
    alarms.min_by(|one, other| one.at_s.total_cmp(&other.at_s)).map_or_else(String::new, |first| {
        let (name, said) = (first.invariant.word(), raftq_common::text::shown(&first.said));
        format!("\nFirst violation: {name} at {:.3} s\n  {said}\n", first.at_s)
    })
}

/// The result of a run as text and tables, at most `width` columns wide.
#[must_use]
pub fn summary(outcome: &Outcome, width: u16) -> String {
    let mut out = super::failover_text::text(&outcome.failovers);
    for it in outcome.findings.iter().filter(|it| it.check == CheckName::Downtime.word()) {
        let _ = writeln!(out, "  {} {}: {}", it.check, it.verdict, it.detail);
    }
    out += if out.is_empty() { "" } else { "\n" };
    if !outcome.rules.is_empty() {
        out += &rules(&outcome.rules, width);
    }
    if outcome.links.is_empty() {
        out += "\nNo packet passed between the nodes.\n";
    } else {
        out += &links(&outcome.links, width);
    }
    let t = &outcome.totals;
    let _ = writeln!(
        out,
        "\n{:.1} s, {} packets, {} lost, {} unattributed, at most {} held",
        outcome.seconds, t.packets, t.lost, t.unattributed, t.held_most
    );
    if let Some(judged) = t.judged {
        let _ =
            writeln!(out, "{judged} packets were queued and judged; no rule concerned the others");
        if let Some(unidentified) = t.unidentified {
            let _ = writeln!(
                out,
                "{unidentified} of the others count for no link: their connections were closed \
                 before raftq looked up who had opened them"
            );
        }
    }
    if t.resets + t.stalled > 0 {
        let _ = writeln!(
            out,
            "{} connections reset, {} packets lost behind stalls",
            t.resets, t.stalled
        );
    }
    out += &super::hosts::text(&outcome.hosts);
    if let Some(wire) = &outcome.wire {
        let _ = write!(out, "\nSeen on the wire:\n{}", wire.text());
    }
    // If no packet consists of several segments, the parts add up to the total.
    let parts = outcome.links.iter().map(|link| link.packets).sum::<u64>()
        + t.foreign
        + t.unreadable
        + t.unattributed;
    if parts > t.packets {
        out +=
            "The tables count wire segments; the kernel hands over many of them as one packet.\n";
    }
    if let Some(why) = &outcome.why {
        let _ = writeln!(out, "\nexit code {}: {why}", outcome.exit_code);
    }
    out
}

/// What each rule did, as a table.
#[must_use]
pub fn rules(rules: &[RuleOutcome], width: u16) -> String {
    let mut table = table(width, &["rule", "active", "matched", "acted", "first", "last"]);
    for rule in rules {
        table.add_row(vec![
            Cell::new(&rule.name),
            right(format!("{}x", rule.activations)),
            right(rule.matched),
            right(rule.acted),
            right(seconds(rule.first_s)),
            right(seconds(rule.last_s)),
        ]);
    }
    format!("{}\n", table.trim_fmt())
}

fn links(links: &[LinkOutcome], width: u16) -> String {
    let head = ["link", "packets", "dropped", "trimmed", "delayed", "late p50", "p99"];
    let mut table = table(width, &head);
    for link in links.iter().take(LINKS_MAX) {
        let late = link.lateness.as_ref();
        table.add_row(vec![
            Cell::new(format!("{} -> {}", link.from, link.to)),
            right(link.packets),
            right(link.dropped),
            right(link.trimmed),
            right(link.delayed),
            right(late.map_or_else(|| "-".into(), |l| micros(l.p50_us))),
            right(late.map_or_else(|| "-".into(), |l| micros(l.p99_us))),
        ]);
    }
    let mut out = format!("\n{}\n", table.trim_fmt());
    if let Some(more) = links.len().checked_sub(LINKS_MAX).filter(|more| *more > 0) {
        let _ = writeln!(out, "... and {more} more links: see --json");
    }
    out
}

fn seconds(value: Option<f64>) -> String {
    value.map_or_else(|| "-".into(), |s| format!("{s:.2} s"))
}

fn micros(us: f64) -> String {
    if us < 1_000.0 { format!("{us:.0} us") } else { format!("{:.1} ms", us / 1e3) }
}
