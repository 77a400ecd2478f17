//! What the summary of a run knows, and its histories and messages do not show.

use raftq_common::check::CheckName;
use raftq_harness::check::Judgement;
use raftq_results::directory::{EVENTS, RECIPE, SUMMARY, WIRE};
use raftq_results::gap::Missing;
use raftq_results::run_record::RUN;
use raftq_results::session_summary::SessionSummary;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdicts::{CheckVerdict, RunVerdict};
use std::path::Path;

/// Why the run that wrote this record has not trusted its `verdict`. It could ask the nodes, and
/// knew which of them had run or lost their data.
pub(super) fn doubt_of_messages(record: &Path, verdict: CheckVerdict) -> Option<String> {
    let run = StoredRun::at(record.parent()?);
    if !record.ends_with(run.messages_name()) {
        return None;
    }
    let findings = match SessionSummary::read(&run.summary_text().ok()?) {
        Ok(session) => session.findings,
        Err(_) => run.summary().ok()?.findings,
    };
    let found = findings.into_iter().find(|found| found.check == CheckName::Invariants.word())?;
    let applies = match verdict {
        CheckVerdict::Holds => true,
        CheckVerdict::Violated => found.counts.suspect > 0,
        CheckVerdict::Undecided | CheckVerdict::NotMade => false,
    };
    (applies && found.counts.verdict() == CheckVerdict::Undecided)
        .then(|| format!("as the run found: {}", found.detail))
}

/// Why the run in this directory does not hold, although all its files do. `judged` has the
/// histories, and `messages` counts those of the record. `None` also if it has only such files.
pub(super) fn objection(
    directory: &Path,
    judged: &[(&Path, Judgement)],
    messages: Option<u64>,
) -> Option<(CheckVerdict, String)> {
    let undecided = |why| Some((CheckVerdict::Undecided, why));
    let run = StoredRun::at(directory);
    if run.path(SUMMARY).symlink_metadata().is_err() {
        let why = "the run did not finish, or its directory was not copied whole";
        return undecided(format!("{SUMMARY} is missing: {why}"))
            .filter(|_| run.has(RECIPE) || run.has(EVENTS));
    }
    let text = match run.summary_text() {
        Ok(text) => text,
        Err(e) => return undecided(format!("cannot read {SUMMARY}: {e}")),
    };
    let (verdict, findings, gaps, histories, network) = match SessionSummary::read(&text) {
        Ok(it) => (it.verdict, it.findings, Vec::new(), Vec::new(), it.network),
        Err(_) => match run.summary() {
            Ok(it) => (it.verdict, it.findings, it.gaps, it.histories, it.network),
            Err(why) => return undecided(why.replace("\n  help: ", "; ")),
        },
    };
    // A check that was made again may have got further, such as with a larger budget.
    let is_repeated = |name: &str| {
        let mut checks = histories.iter().flat_map(|(_, judgement)| &judgement.checks);
        checks.any(|check| check.name.word() == name)
            || name == CheckName::Invariants.word() && network.wire.is_some()
    };
    for verdict in [CheckVerdict::Violated, CheckVerdict::Undecided] {
        let mut all = findings.iter().filter(|found| found.verdict == verdict);
        if let Some(found) = all.find(|found| found.check != RUN && !is_repeated(&found.check)) {
            return Some((verdict, format!("as the run found: {}: {}", found.check, found.detail)));
        }
    }
    // The record of messages has its own gaps.
    let gap = gaps.iter().chain(&network.gaps).find(|gap| gap.missing != Missing::Messages);
    if let Some(gap) = gap.filter(|_| verdict != RunVerdict::Holds) {
        return undecided(format!("as the run found: {}", gap.cause));
    }
    if network.wire.is_some() && !run.has(run.messages_name()) {
        return undecided(format!("{WIRE} is missing; copy the whole directory"));
    }
    // Earlier releases have counted in other ways.
    let counted = network.wire.map(|it| it.coverage).filter(|it| it.unaccounted.is_some());
    if let Some((now, then)) = messages.zip(counted.map(|it| it.messages)).filter(|it| it.0 != it.1)
    {
        return undecided(format!(
            "{WIRE} has {now} messages, but the run had {then}; copy the whole directory"
        ));
    }
    let operations = |of: &Judgement| of.checks.iter().map(|check| check.operations).max();
    let (name, _) = histories.iter().find(|(name, stored)| {
        let is_it = |path: &Path| path.ends_with(name) || path.ends_with(format!("{name}.gz"));
        let now = judged.iter().find(|(path, _)| is_it(path));
        now.is_none_or(|(_, now)| operations(now) < operations(stored))
    })?;
    undecided(format!("{name} is missing or incomplete; copy the whole directory"))
}
