//! The manual's table of the invariants that each protocol allows, which the observer itself fills
//! in. `RAFTQ_BLESS=1` writes it again.

use raftq_core::observe::{Event, Invariant, InvariantState, Observer};
use raftq_core::time::Nanos;
use raftq_core::wire::{Quirks, protocols};
use std::fs;
use std::path::Path;

const BEGIN: &str = "| invariant |";

/// For each invariant, why no run tests it.
fn obstacles(quirks: Quirks, is_on_fleet: bool) -> Vec<Option<&'static str>> {
    let mut observer = Observer::new().with_quirks(quirks);
    if is_on_fleet {
        observer.see(&Event::ClockError(Nanos(0)));
    }
    // A protocol that allows everything shows what is said only for the lack of messages.
    let lacking = Observer::new().with_quirks(protocols::etcd::PROTOCOL.quirks).finish().invariants;
    let obstacle = |(own, lacking): ((_, InvariantState), (_, InvariantState))| match own.1 {
        InvariantState::NotMade(why) if own.1 != lacking.1 => Some(why),
        _ => None,
    };
    observer.finish().invariants.into_iter().zip(lacking).map(obstacle).collect()
}

fn table() -> String {
    let etcd = protocols::etcd::PROTOCOL.quirks;
    let shipped = protocols::ALL.iter().map(|it| (format!("`{it}`"), obstacles(it.quirks, false)));
    let mut columns = Vec::from_iter(shipped);
    let program = Quirks { has_program: true, ..etcd };
    columns.push(("a decoder program".into(), obstacles(program, false)));
    columns.push(("on a fleet".into(), obstacles(etcd, true)));
    let names = Vec::from_iter(columns.iter().map(|(name, _)| name.as_str())).join(" | ");
    let mut lines = vec![format!("{BEGIN} {names} |"), "| --- ".repeat(columns.len() + 1) + "|"];
    let mut reasons = Vec::new();
    for (row, invariant) in Invariant::ALL.into_iter().enumerate() {
        let cells = columns.iter().map(|(_, all)| {
            let Some(why) = all[row] else { return "yes".into() };
            reasons.extend((!reasons.contains(&why)).then_some(why));
            format!("no ({})", reasons.iter().position(|it| *it == why).expect("it is there") + 1)
        });
        lines.push(format!("| `{}` | {} |", invariant.word(), Vec::from_iter(cells).join(" | ")));
    }
    lines.push(String::new());
    lines.extend((1..).zip(reasons).map(|(number, why)| format!("{number}. {why}")));
    lines.join("\n")
}

#[test]
fn the_manual_says_which_protocol_allows_which_invariant() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/invariants.md");
    let page = fs::read_to_string(&file).expect("the page");
    let paragraphs = page[page.find(BEGIN).expect("its table")..].split("\n\n").take(2);
    let written = Vec::from_iter(paragraphs).join("\n\n");
    if std::env::var_os("RAFTQ_BLESS").is_some() {
        fs::write(&file, page.replace(&written, &table())).expect("it is written");
    } else {
        assert_eq!(written, table(), "RAFTQ_BLESS=1 writes it again");
    }
}
