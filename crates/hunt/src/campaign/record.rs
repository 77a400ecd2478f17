//! Takes in the result of a run, and keeps its evidence.

use super::Hunt;
use super::confirm::NOT_REPEATED;
use crate::editable_scenario::EditableScenario;
use crate::finds::{DIRECTORIES_MAX, ViolatingRun, restarts};
use crate::runs::{Ended, write};
use crate::space::Plan;
use crate::state::{HELD, SUSPECTED, State, whole_line};
use crate::symptom::{Symptom, is_about_time};
use crate::{situations, survey, yaml};
use raftq_common::Error;
use raftq_experiment::notes::IN_MEMORY;
use raftq_results::facts::Fact;
use raftq_results::gap::Missing;
use raftq_results::outcome::HOLDS;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::Summary;
use raftq_results::verdicts::CheckVerdict;
use std::path::Path;

impl Hunt {
    /// Takes in the result of a run, and describes it in a line.
    pub(super) fn record(
        &self,
        state: &mut State,
        plan: &Plan,
        ended: &Ended,
    ) -> Result<String, Error> {
        let (number, seconds) = (state.count() + 1, state.seconds);
        state.planned.retain(|it| it != plan);
        let host = ended.host.as_ref().map_or(String::new(), |host| format!(" on {host}"));
        let mut line = format!("{seconds:5.0} s  run {number}{host}");
        let (word, why) = match &ended.result {
            Err(error) => ("failed", Some(error.to_string())),
            Ok(summary) => {
                let shown = situations::of(&ended.run(), &plan.scenario, &summary.timeline);
                let lasted = summary.faults_ns.1.saturating_sub(summary.faults_ns.0);
                let new = state.learn(plan, &shown, lasted as f64 / 1e9);
                state.learn_responses(summary.calls.iter().map(|(_, counts)| counts));
                state.learn_invariants(summary);
                if ended.host.is_none() {
                    state.sources.learn(summary);
                }
                state.is_in_memory |= summary.notes.iter().any(|it| it == IN_MEMORY);
                state.notes.extend(summary.notes.iter().take(4).cloned());
                let episodes = shown.episodes.len();
                line = format!(
                    "{line}, {} nodes, {episodes} episodes, {new} new situations",
                    summary.nodes
                );
                let run = ended.run();
                let found = ViolatingRun::of((StoredRun::at(&run), summary), plan, &shown, number);
                let blamed = found.as_ref().map(|it| it.moves.as_slice()).unwrap_or_default();
                let missed =
                    state.matrix.learn(&plan.pairs, (&StoredRun::at(&run), &shown), blamed);
                match found.map(|it| ViolatingRun { seconds, ..it }) {
                    Some(found) => self.keep(state, found, plan, ended)?,
                    None => why_inconclusive(summary, &run)
                        .or(missed)
                        .map_or((HELD, None), |why| ("undecided", Some(why))),
                }
            }
        };
        let count = state.runs.entry(word.into()).or_default();
        *count += 1;
        if let Some(why) = why.as_ref().filter(|_| {
            !["violated", SUSPECTED].contains(&word) && *count <= DIRECTORIES_MAX as u64
        }) {
            let text = format!("{why}\n\n{}", yaml::text(&plan.scenario));
            write(&self.out.join(format!("{number}-{word}.txt")), &text)?;
            if ended.result.is_ok() {
                ended.keep(&self.out.join(format!("{number}-{word}")))?;
            }
        }
        let why = why.map(|why| format!(": {}", whole_line(&why))).unwrap_or_default();
        Ok(format!("{line}, {word}{why}"))
    }

    /// Keeps a violation. Returns what its run counts as, and its checks.
    fn keep(
        &self,
        state: &mut State,
        mut found: ViolatingRun,
        plan: &Plan,
        ended: &Ended,
    ) -> Result<(&'static str, Option<String>), Error> {
        let mut scenario = EditableScenario::read(&plan.scenario)?;
        scenario.refer_to(&self.out.join(survey::FILE));
        write(&self.out.join(format!("{}.yaml", found.name)), &yaml::text(&scenario.json()))?;
        // Not every run shows that the nodes write no file.
        found.forgets |= state.is_in_memory && restarts(&found.after);
        let (key, is_known) = (found.key(), state.known.has(&found));
        let is_suspicion = ended.result.iter().flat_map(Symptom::all).all(|it| it.is_about_time())
            && !is_known
            && state.found.iter().all(|it| it.key() != key);
        let (word, list) = if is_suspicion {
            found.doubt = NOT_REPEATED.into();
            (SUSPECTED, &mut state.suspicions)
        } else {
            ("violated", &mut state.found)
        };
        if found.is_evidence_beside(list) {
            ended.keep_find(&self.out.join(&found.name), &key)?;
        }
        let checks = format!("{}{}", found.checks, if is_known { " (known)" } else { "" });
        list.push(found);
        if !is_suspicion {
            state.confirm(&key);
        }
        Ok((word, Some(checks)))
    }
}

/// Why a run without a violation proves little.
fn why_inconclusive(summary: &Summary, run: &Path) -> Option<String> {
    let open = summary.findings.iter().filter(|finding| finding.verdict == CheckVerdict::Undecided);
    // A cluster that has not recovered explains the other doubts, and so do steps that have ended.
    let ended = summary.gaps.iter().find(|gap| gap.missing == Missing::Steps);
    let is_end = |detail: &str| ended.is_some_and(|gap| detail.contains(&gap.cause));
    let open = open.min_by_key(|it| (!is_about_time(&it.check), !is_end(&it.detail)));
    let warning = || summary.network.warnings.first().cloned().unwrap_or_default();
    let is_done = |fact| matches!(fact, Fact::Done { undo: false, failed: false, .. });
    let has_acted = summary.network.rules.iter().any(|rule| rule.acted > 0)
        || StoredRun::at(run).facts().any(|it| is_done(it.fact));
    open.map(|finding| finding.detail.clone())
        .or((summary.exit_code != HOLDS).then(warning))
        .or((!has_acted).then(|| "no fault acted".to_owned()))
}
