//! The table of failovers, with which a result begins.

use super::failover::{Application, Failover, Failovers, Measured};
use super::table::{right, table};
use comfy_table::Cell;
use raftq_common::text::shown;
use raftq_core::rules::table::steps::without_round;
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

/// The table, and what the probe has seen. Empty if nothing was measured.
#[must_use]
pub fn text(all: &Failovers) -> String {
    let mut text = String::new();
    if !all.faults.is_empty() {
        text += "\nSeconds from the start of each fault (`all back`: from its end):\n";
        text += &rows(&all.faults);
    }
    if all.left_out > 0 {
        let _ = writeln!(text, "  {} later faults were not measured", all.left_out);
    }
    if let Some(app) = &all.application {
        let Application { probe, timeout_s, requests, failed, .. } = app;
        let last = app.last_error.as_ref().map_or(String::new(), |why| format!("; last: {why}"));
        let _ = writeln!(text, "\nProbed with {}: {app}", shown(probe));
        let counts = format!("{failed} of {requests} requests failed (timeout {timeout_s} s)");
        let _ = writeln!(text, "  {counts}{}", shown(&last));
    }
    text
}

fn rows(faults: &[Failover]) -> String {
    let head: Vec<&str> = ["\nfault"].into_iter().chain(COLUMNS.map(|it| it.0)).collect();
    let mut table = table(WIDTH, &head);
    let mut add = |label: String, value: &dyn Fn(&Column) -> Measured| {
        let cells = COLUMNS.iter().map(|column| right(cell(value(column))));
        table.add_row([Cell::new(shown(&label))].into_iter().chain(cells).collect::<Vec<_>>());
    };
    for (name, group) in groups(faults) {
        if let [one] = group[..] {
            add(label(one), &|column| column.1(one));
            continue;
        }
        let sorted = |column: &Column| sorted(group.iter().copied().map(column.1));
        add(format!("{name} ({}x): median", group.len()), &|it| middle(&sorted(it)));
        add("  worst".into(), &|it| *sorted(it).last().expect("a group has a fault"));
    }
    let mut text = format!("{}\n", table.trim_fmt());
    let is_unmeasured = |it: &&Column| faults.iter().any(|one| it.1(one) == Measured::NotMeasured);
    for (head, _, needs) in COLUMNS.iter().filter(is_unmeasured).filter(|it| !it.2.is_empty()) {
        let _ = writeln!(text, "  n/a: `{}` needs {needs}", head.replace('\n', " "));
    }
    text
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

/// The median. It is only a lower bound if one of the times before it is.
fn middle(sorted: &[Measured]) -> Measured {
    let half = &sorted[..=(sorted.len() - 1) / 2];
    match half[half.len() - 1] {
        Measured::Took(s) if half.iter().any(|it| matches!(it, Measured::MoreThan(_))) => {
            Measured::MoreThan(s)
        }
        median => median,
    }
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
}
