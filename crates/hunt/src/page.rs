//! The page of a hunt: what it has found, reached and tried.

use super::finds::by_bug;
use super::runs::write;
use super::situations::GOALS;
use super::state::State;
use super::state::find_story::{FindStory, capitalized};
use minijinja::context;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raftq_common::Error;
use raftq_harness::history::shape::text;
use std::path::Path;

/// Writes `hunt.html`. `options` name the cluster, if it ran already.
pub(super) fn save(state: &State, out: &Path, options: &[String]) -> Result<(), Error> {
    let stories = FindStory::all(state, out, options);
    let (class, why) = state.verdict(&stories);
    let (said, why) = match (class, stories.first()) {
        ("violated", Some(worst)) => ("Violated", format!("{}. {why}", worst.harm.text)),
        ("holds", _) => ("Holds", why),
        _ => ("Undecided", why),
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
    let find = |story: &FindStory| {
        let link = utf8_percent_encode(&story.run, NON_ALPHANUMERIC).to_string();
        context! { story, link => out.join(&story.run).is_dir().then_some(link) }
    };
    let fixed = by_bug(&state.fixed).into_iter().map(|(name, all)| (name, all[0].doubt.clone()));
    let view = context! {
        adapter => text(&state.cluster["adapter"]),
        facts, class, said,
        why => capitalized(&why),
        finds => Vec::from_iter(stories.iter().map(find)),
        fixed => Vec::from_iter(fixed),
        effort => state.effort_rows(out, usize::MAX),
        notes => Vec::from_iter(state.notes.iter().chain(&state.adjustments)),
        seconds => format!("{:.0}", state.seconds),
        curve => state.coverage.curve(state.seconds),
        goals => GOALS.iter().map(goal).collect::<Vec<_>>(),
        moves => state.coverage.moves(),
        progress => state.detail_lines(),
        matrices => state.coverage.tables(),
        coverage => state.coverage.lines(),
        unreachable => state.reach.unreachable(),
        states => state.situations.keys().filter(is_state).collect::<Vec<_>>(),
    };
    write(&out.join("hunt.html"), &raftq_report::page::plain(include_str!("page.html"), &view))
}
