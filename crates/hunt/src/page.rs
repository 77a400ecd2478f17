//! The page of a hunt: what it has found, reached and tried.

use super::finds::{ViolatingRun, by_bug, further_symptoms};
use super::runs::write;
use super::situations::GOALS;
use super::state::State;
use minijinja::context;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raftq_common::Error;
use raftq_harness::history::shape::text;
use raftq_results::outcome::{HOLDS, VIOLATED};
use std::collections::BTreeSet;
use std::path::Path;

/// Writes `hunt.html`.
pub(super) fn save(state: &State, out: &Path) -> Result<(), Error> {
    let (class, said) = match state.exit_code() {
        VIOLATED => ("violated", "Violated"),
        HOLDS => ("holds", "Nothing found"),
        _ => ("undecided", "Undecided"),
    };
    let mut facts = Vec::from_iter(state.program.iter().map(|it| ("program".into(), it.text())));
    facts.push(("took".to_owned(), format!("{:.0} s", state.seconds)));
    facts.extend(state.runs.iter().map(|(word, runs)| (format!("runs {word}"), runs.to_string())));
    facts.extend(state.election_ms().map(|ms| ("an election takes".into(), format!("{ms} ms"))));
    let unreached = state.unreached();
    let goal = |(goal, _): &(&'static str, bool)| match state.situations.get(*goal) {
        Some((first, runs)) => (*goal, format!("after {first:.0} s"), *runs),
        None if unreached.contains(goal) => (*goal, "never".into(), 0),
        None => (*goal, "cannot be seen without a protocol".into(), 0),
    };
    let is_state = |name: &&String| GOALS.iter().all(|(goal, _)| goal != name);
    let mut causes = Vec::new();
    for (word, runs) in
        [("", &state.found), ("suspicion: ", &state.suspicions), ("fixed: ", &state.fixed)]
    {
        causes
            .extend(by_bug(runs).iter().map(|(name, all)| row(&format!("{word}{name}"), all, out)));
    }
    let view = context! {
        adapter => text(&state.cluster["adapter"]),
        facts, class, said,
        effort => state.effort(),
        causes,
        seconds => format!("{:.0}", state.seconds),
        curve => state.coverage.curve(state.seconds),
        goals => GOALS.iter().map(goal).collect::<Vec<_>>(),
        moves => state.coverage.moves(),
        progress => state.progress_lines(),
        matrices => state.coverage.tables(),
        coverage => state.coverage.lines(),
        unreachable => state.reach.unreachable(),
        states => state.situations.keys().filter(is_state).collect::<Vec<_>>(),
    };
    write(&out.join("hunt.html"), &raftq_report::page::plain(include_str!("page.html"), &view))
}

fn row(cause: &str, all: &[&ViolatingRun], out: &Path) -> minijinja::Value {
    let moves: BTreeSet<&str> = all.iter().flat_map(|it| &it.moves).map(String::as_str).collect();
    let kept = all.iter().filter(|it| out.join(&it.name).is_dir());
    let link = |it: &&ViolatingRun| {
        (it.name.clone(), utf8_percent_encode(&it.name, NON_ALPHANUMERIC).to_string())
    };
    context! {
        cause,
        detail => raftq_report::headline(&all[0].detail),
        doubt => all[0].doubt,
        further => further_symptoms(all[0], all),
        panics => all[0].panics,
        files => all[0].files,
        times => all.len(),
        seconds => format!("{:.0}", all[0].seconds),
        moves => Vec::from_iter(moves).join(", "),
        runs => kept.map(link).collect::<Vec<_>>(),
    }
}
