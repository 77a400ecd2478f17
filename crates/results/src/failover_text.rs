//! The table of failovers, with which a result begins.

use super::failover::{Application, Failover, Failovers, Measured};
use super::table::{right, table};
use comfy_table::Cell;
use raftq_common::text::shown;
use raftq_core::rules::table::steps::without_round;
use serde::Serialize;
use std::fmt::Write as _;

/// The most names of faults that get rows. Those that were felt least share the last rows.
const NAMES_MAX: usize = 6;

/// The width from which long names are wrapped.
const WIDTH: u16 = 100;

const NEEDS_LEADER: &str = "an adapter or a protocol";

/// A heading, the value, and what is needed to measure it.
type Column = (&'static str, fn(&Failover) -> Measured, &'static str);

const COLUMNS: [Column; 7] = [
    ("\nlasted", |it| it.lasted, ""),
    ("\nnoticed", |it| it.noticed, ""),
    ("new\nleader", |it| it.elected, NEEDS_LEADER),
    ("first\nwrite", |it| it.first_write, "the writes of `raftq run`"),
    ("app\nanswered", |it| it.answered, "--probe URL"),
    ("app\ndown", |it| it.downtime, ""),
    ("all\nback", |it| it.all_back, "a known leader, and time after the fault"),
];

/// The table of failovers in words, for the terminal and the report.
#[derive(Debug, Serialize)]
pub struct FailoverTable {
    caption: &'static str,
    /// The headings, with a line break each.
    head: Vec<&'static str>,
    /// The label and the times of each row.
    rows: Vec<(String, [String; COLUMNS.len()])>,
    notes: Vec<String>,
}

/// The table, and what the probe has seen. Empty if nothing was measured.
#[must_use]
pub fn text(all: &Failovers) -> String {
    let mut text = String::new();
    if let Some(FailoverTable { caption, head, rows, notes }) = FailoverTable::of(all) {
        let mut table = table(WIDTH, &head);
        for (label, times) in rows {
            let cells = [Cell::new(shown(&label))].into_iter().chain(times.map(right));
            table.add_row(cells.collect::<Vec<_>>());
        }
        let _ = writeln!(text, "\n{caption}:\n{}", table.trim_fmt());
        for note in notes {
            let _ = writeln!(text, "  {}", shown(&note));
        }
    }
    if let Some(app) = &all.application {
        let _ = writeln!(text, "\nProbed with {}: {app}", shown(&app.probe));
        let _ = writeln!(text, "  {}", shown(&requests(app)));
    }
    text
}

/// How many requests of the probe have failed, and why.
#[must_use]
pub fn requests(app: &Application) -> String {
    let Application { timeout_s, requests, failed, .. } = app;
    let last = app.last_error.as_ref().map_or(String::new(), |why| format!("; last: {why}"));
    format!("{failed} of {requests} requests failed (timeout {timeout_s} s){last}")
}

impl FailoverTable {
    /// The table, if there was a fault.
    #[must_use]
    pub fn of(all: &Failovers) -> Option<Self> {
        let mut rows = Vec::new();
        let mut add = |label: String, value: &dyn Fn(&Column) -> Measured| {
            rows.push((label, COLUMNS.map(|column| cell(value(&column)))));
        };
        for (name, group) in groups(&all.faults) {
            if let [one] = group[..] {
                add(label(one), &|column| column.1(one));
                continue;
            }
            let sorted = |column: &Column| sorted(group.iter().copied().map(column.1));
            add(format!("{name} ({}x): median", group.len()), &|it| middle(&sorted(it)));
            add("  worst".into(), &|it| last(&sorted(it)));
        }
        (!rows.is_empty()).then(|| Self {
            caption: "Seconds from the start of each fault (`all back`: from its end)",
            head: ["\nfault"].into_iter().chain(COLUMNS.map(|it| it.0)).collect(),
            rows,
            notes: notes(all),
        })
    }
}

fn notes(Failovers { faults, left_out, .. }: &Failovers) -> Vec<String> {
    let mut notes = Vec::from_iter(later_write_outage(faults));
    let is_unmeasured = |it: &&Column| faults.iter().any(|one| it.1(one) == Measured::NotMeasured);
    for (head, _, needs) in COLUMNS.iter().filter(is_unmeasured).filter(|it| !it.2.is_empty()) {
        notes.push(format!("n/a: `{}` needs {needs}", head.replace('\n', " ")));
    }
    notes.extend((*left_out > 0).then(|| format!("{left_out} later faults were not measured")));
    notes
}

/// The longest time without a write after a fault, of those that exceed its `first write`.
fn later_write_outage(faults: &[Failover]) -> Option<String> {
    let length = |time| seconds(time).unwrap_or_default();
    let later = faults.iter().filter_map(|it| Some((it, it.later_write_outage?)));
    let longer = later.filter(|(it, time)| length(*time) > length(it.first_write));
    let (it, time) = longer.max_by(|one, other| length(one.1).total_cmp(&length(other.1)))?;
    Some(format!("after \"{}\" had ended, writes stopped for {} s", it.fault, cell(time)))
}

/// The faults by their names in the file.
fn groups(faults: &[Failover]) -> Vec<(&str, Vec<&Failover>)> {
    let mut groups: Vec<(&str, Vec<&Failover>)> = Vec::new();
    for fault in faults {
        let name = without_round(&fault.fault);
        match groups.iter_mut().find(|group| group.0 == name) {
            Some(group) => group.1.push(fault),
            None => groups.push((name, vec![fault])),
        }
    }
    if groups.len() > NAMES_MAX {
        let felt = |group: &[&Failover]| {
            let times = group.iter().flat_map(|it| [it.elected, it.first_write, it.answered]);
            times.filter_map(seconds).fold(0.0, f64::max)
        };
        groups.sort_by(|one, other| felt(&other.1).total_cmp(&felt(&one.1)));
        let others = groups.drain(NAMES_MAX - 1..).flat_map(|group| group.1).collect();
        groups.push(("other faults", others));
    }
    groups
}

fn label(Failover { fault, nodes, old_leader, .. }: &Failover) -> String {
    match &nodes[..] {
        [node] if old_leader.as_ref() == Some(node) => format!("{fault}: leader {node}"),
        [node] => format!("{fault}: {node}"),
        _ => fault.clone(),
    }
}

/// The times in rising order. Without any, why there is none.
fn sorted(all: impl Iterator<Item = Measured>) -> Vec<Measured> {
    let (mut times, others): (Vec<_>, Vec<_>) = all.partition(|it| seconds(*it).is_some());
    let key = |it: &Measured| seconds(*it).unwrap_or_default();
    times.sort_by(|one, other| key(one).total_cmp(&key(other)));
    if times.is_empty() {
        let is_seen = others.contains(&Measured::None);
        times.push(if is_seen { Measured::None } else { Measured::NotMeasured });
    }
    times
}

/// The median.
fn middle(sorted: &[Measured]) -> Measured {
    last(&sorted[..=(sorted.len() - 1) / 2])
}

/// The longest time. It is only a lower bound if one of the times before it is.
fn last(sorted: &[Measured]) -> Measured {
    let last = *sorted.last().expect("a group has a fault");
    let is_bound = sorted.iter().any(|it| matches!(it, Measured::MoreThan(_)));
    if is_bound { last.as_lower_bound() } else { last }
}

fn seconds(time: Measured) -> Option<f64> {
    match time {
        Measured::Took(s) | Measured::MoreThan(s) => Some(s),
        Measured::None | Measured::NotMeasured => None,
    }
}

fn cell(time: Measured) -> String {
    match time {
        Measured::Took(s) => format!("{s:.2}"),
        Measured::MoreThan(s) => format!(">{s:.2}"),
        Measured::None => "none".into(),
        Measured::NotMeasured => "n/a".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Measured::{MoreThan, NotMeasured, Took};

    fn fault(name: &str, elected: Measured) -> Failover {
        Failover {
            fault: name.into(),
            nodes: vec!["n1".into()],
            old_leader: Some("n1".into()),
            new_leader: None,
            start_s: 0.0,
            lasted: Took(5.0),
            noticed: elected,
            elected,
            first_write: NotMeasured,
            later_write_outage: None,
            answered: MoreThan(9.0),
            downtime: MoreThan(8.0),
            all_back: Took(0.5),
        }
    }

    /// The lines after the headings, with single spaces.
    fn lines(faults: Vec<Failover>) -> Vec<String> {
        let text = text(&Failovers { faults, ..Failovers::default() });
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        text.lines().skip(4).map(words).collect()
    }

    #[test]
    fn a_repeated_fault_has_a_median_and_a_worst_case() {
        let faults = vec![
            fault("cut", Took(3.0)),
            fault("kill", Measured::None),
            fault("cut, round 2", Took(1.0)),
            fault("cut, round 3", Took(2.0)),
        ];
        let expected = [
            "cut (3x): median 5.00 2.00 2.00 n/a >9.00 >8.00 0.50",
            "worst 5.00 3.00 3.00 n/a >9.00 >8.00 0.50",
            "kill: leader n1 5.00 none none n/a >9.00 >8.00 0.50",
            "n/a: `first write` needs the writes of `raftq run`",
        ];
        assert_eq!(lines(faults), expected);
    }

    #[test]
    fn of_hundreds_of_steps_the_slowest_are_shown() {
        let lines = lines((1..=300).map(|i| fault(&format!("s{i}"), Took(i.into()))).collect());
        assert_eq!(lines.len(), 8, "{lines:?}");
        assert!(lines[0].starts_with("s300: leader n1 5.00 300.00"), "{lines:?}");
        assert!(lines[5].starts_with("other faults (295x): median 5.00 148.00"), "{lines:?}");
    }

    #[test]
    fn the_worst_case_is_a_lower_bound_if_any_time_is() {
        assert_eq!(last(&[MoreThan(1.0), Took(2.0)]), MoreThan(2.0));
    }

    #[test]
    fn a_longer_time_without_a_write_after_healing_is_named() {
        let notes = |later| {
            let (first_write, later_write_outage) = (Took(12.99), Some(Took(later)));
            let cut = Failover { first_write, later_write_outage, ..fault("cut", Took(1.0)) };
            lines(vec![cut]).split_off(1)
        };
        assert_eq!(notes(21.46), ["after \"cut\" had ended, writes stopped for 21.46 s"]);
        assert_eq!(notes(2.0), [""; 0]);
    }
}
