//! Each violation ends its run, so later runs skip what would only show the same find again. After
//! a find in nodes that write no file, they skip all restarts. After a find that follows the first
//! start, they skip that move. After a find only on the strict disk, they skip that disk. After the
//! same find twice, and in a fifth of all runs, they skip its fault; without a fault, the moves
//! that have led to it twice.

use crate::blame;
use crate::fault::Fault;
use crate::finds::{self, ViolatingRun};
use crate::space::Space;
use crate::state::State;
use raftq_control::status::Status;
use std::collections::BTreeSet;

/// A bug that has ended one run in so many keeps the hunt from others.
const FREQUENT: u64 = 5;

/// Leaves out what would only show the bugs again that were found, since each ends its run.
pub(super) fn avoid_repeats(space: &mut Space, state: &mut State, status: &mut Status) {
    let mut notes = Vec::new();
    let has_forgotten = |it: &ViolatingRun| {
        ["terms_hold", "keeps_entries"].contains(&it.cause.as_str()) || it.shows("data")
    };
    let is_shown = state.found.iter().any(has_forgotten) || state.found.len() > 1;
    if state.is_in_memory && is_shown && space.leave_out_restarts() {
        notes.push("the nodes seem to store nothing, so later runs restarted none".to_owned());
    }
    // A fault is used again when its bug has turned out not to need it.
    space.spent_faults.clear();
    for (bug, all) in finds::by_bug(&state.found) {
        let runs = all.last().map_or(0, |found| found.run());
        let is_frequent = all.len() > 1 && all.len() as u64 * FREQUENT >= runs;
        let family = if bug == all[0].key() { all[0].after.as_str() } else { "" };
        let is_strict = all.iter().all(|found| found.is_strict == Some(true));
        let faults: &[Fault] = match Fault::named(family) {
            Some(Fault::FirstStart) => &[Fault::FirstStart],
            _ if is_strict => &[Fault::StrictDisk],
            _ if is_frequent => blame::faults_of(family),
            _ => &[],
        };
        let mut left_out = space.leave_out_faults(faults);
        let moves = all.iter().flat_map(|found| &found.moves).filter(|_| is_frequent);
        let is_repeated = |name: &&String| moves.clone().filter(|it| it == name).count() > 1;
        let repeated = moves.clone().filter(is_repeated).filter(|_| family.is_empty());
        left_out.extend(repeated.filter(|name| space.spent.insert((*name).clone())).cloned());
        if !left_out.is_empty() {
            let all = state.left_out.entry(bug.clone()).or_default();
            let earlier = note_on(&bug, all);
            all.extend(left_out);
            let note = note_on(&bug, all);
            state.adjustments.retain(|kept| *kept == note || *kept != earlier);
            notes.push(note);
        }
    }
    for note in notes {
        state.adjust(note, status);
    }
}

fn note_on(bug: &str, left_out: &BTreeSet<String>) -> String {
    let names: Vec<&str> = left_out.iter().map(String::as_str).collect();
    format!("to get past `{bug}`, later runs left out {}", names.join(", "))
}
