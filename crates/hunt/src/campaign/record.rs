//! Takes in the result of a run, and keeps its evidence.

use super::Hunt;
use super::confirm::NOT_REPEATED;
use crate::coverage::Reached;
use crate::editable_scenario::EditableScenario;
use crate::finds::{self, DIRECTORIES_MAX, ViolatingRun, restarts};
use crate::plan::Plan;
use crate::runs::{Ended, first_line, write};
use crate::situations::{self, Observations};
use crate::state::find_story::FindStory;
use crate::state::result::REBUILT;
use crate::state::{HELD, SUSPECTED, State, TRACED, whole_line};
use crate::symptom::{is_about_time, violated};
use crate::{doubts, required_disk, survey, yaml};
use raftq_common::Error;
use raftq_common::text::counted;
use raftq_control::status::Status;
use raftq_results::facts::Fact;
use raftq_results::gap::Missing;
use raftq_results::harm::Harm;
use raftq_results::outcome::HOLDS;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::Summary;
use raftq_results::verdicts::CheckVerdict;
use std::path::Path;

/// The doubt about a suspicion that no check has proved.
const UNPROVEN: &str = "the run could not prove or refute it; its report says what is missing";

/// What a run has counted as.
pub(crate) struct Counted {
    word: &'static str,
    /// Its checks, or why it has not held.
    why: Option<String>,
    /// What it has tried.
    effort: String,
    violation: Option<Kept>,
}

/// What is kept of a violation or a suspicion.
struct Kept {
    name: String,
    /// The name of its find, if its directory is worth keeping.
    evidence_for: Option<String>,
}

impl Counted {
    const fn new(word: &'static str, why: Option<String>) -> Self {
        Self { word, why, effort: String::new(), violation: None }
    }
}

impl Hunt {
    /// Forgets a run with something that later ones leave out, unless that has ended a node.
    pub(super) fn record_left_out(
        &self,
        state: &mut State,
        (plan, ended): (&Plan, &Ended),
        status: &mut Status,
    ) -> Result<(), Error> {
        state.planned.retain(|it| it != plan);
        if ended.result.is_err() {
            state.coverage.has_not_started(plan);
        }
        if ended.result.as_ref().is_err_and(|it| doubts::exit_with_settings(plan, it).is_some()) {
            self.record(state, plan, ended, status)?;
        }
        Ok(())
    }

    /// Whether the hunt ends with this run, since it may have had a new build. Its result then
    /// counts only if it is a violation.
    pub(super) fn ends_for_rebuild(
        &self,
        state: &mut State,
        (plan, ended): (&Plan, &Ended),
        status: &mut Status,
    ) -> Result<bool, Error> {
        let summary = ended.result.as_ref().ok().filter(|_| ended.host.is_none());
        let Some(summary) = summary.filter(|it| state.sources.is_rebuilt(it, ended.lasted)) else {
            return Ok(false);
        };
        status.warn(REBUILT);
        if violated(summary).next().is_some() {
            self.record(state, plan, ended, status)?;
        }
        state.is_rebuilt = true;
        Ok(true)
    }

    /// Takes in the result of a run, and shows its find at once if that is new.
    pub(super) fn record(
        &self,
        state: &mut State,
        plan: &Plan,
        ended: &Ended,
        status: &mut Status,
    ) -> Result<(), Error> {
        let before = finds::by_bug(&state.found).len();
        let had_program = state.program.is_some();
        let Counted { word, why, effort, violation } = count(state, plan, ended);
        if let Some(program) = state.program.as_ref().filter(|_| !had_program) {
            status.say(&format!("the nodes run {}", program.text()));
        }
        let (number, seconds) = (state.count(), state.seconds);
        if let Some(Kept { name, evidence_for }) = violation {
            let mut scenario = EditableScenario::read(&plan.scenario)?;
            scenario.refer_to(&self.out.join(survey::FILE));
            write(&self.out.join(format!("{name}.yaml")), &yaml::text(&scenario.json()))?;
            if let Some(key) = evidence_for {
                ended.keep_find(&self.out.join(name), &key)?;
            }
        } else if let Some(why) =
            why.as_ref().filter(|_| state.runs[word] <= DIRECTORIES_MAX as u64)
        {
            let text = format!("{why}\n\n{}", yaml::text(&plan.scenario));
            write(&self.out.join(format!("{number}-{word}.txt")), &text)?;
            if ended.result.is_ok() {
                ended.keep(&self.out.join(format!("{number}-{word}")))?;
            }
        }
        let host = ended.host.as_ref().map_or(String::new(), |host| format!(" on {host}"));
        let why = why.map_or_default(|why| format!(": {}", whole_line(&why)));
        status.step(&format!("{seconds:5.0} s  run {number}{host}{effort}, {word}{why}"));
        if finds::by_bug(&state.found).len() > before {
            self.announce(state, status);
        }
        Ok(())
    }

    /// Shows the find that was added last, unless it is known.
    pub(super) fn announce(&self, state: &State, status: &mut Status) {
        let Some(last) = state.found.last().filter(|last| !state.known.has(last)) else { return };
        let all = FindStory::all(state, &self.out, &[]);
        if let Some(story) = all.iter().find(|story| story.name == first_line(&last.key())) {
            status.notice(&story.notice(&self.out));
        }
    }
}

/// Adds a run to the state of a hunt. It writes no file.
pub(crate) fn count(state: &mut State, plan: &Plan, ended: &Ended) -> Counted {
    if let Some(at) = state.planned.iter().position(|planned| planned == plan) {
        state.planned.remove(at);
    }
    let result = match &ended.result {
        Err(error) => {
            let facts: Vec<_> = StoredRun::at(&ended.run()).facts().collect();
            let doubt = doubts::without_result(&facts, ended.lasted.into());
            if let Some(doubt) = doubt.or_else(|| doubts::exit_with_settings(plan, error)) {
                let found = ViolatingRun::without_result(doubt, state.count() + 1);
                add(state, ViolatingRun { seconds: state.seconds, ..found }, false)
            } else {
                Counted::new("failed", Some(error.to_string()))
            }
        }
        Ok(summary) => {
            let shown = situations::of(&ended.run(), &plan.scenario, &summary.timeline);
            let in_steps = summary.faults_ns.1.saturating_sub(summary.faults_ns.0) as f64 / 1e9;
            let new = state.learn(plan, &shown, in_steps);
            state.learn_responses(summary.calls.iter().map(|(_, counts)| counts));
            state.learn_invariants(summary);
            let lasted = ended.lasted.as_secs_f64();
            state.time_use.learn(StoredRun::at(&ended.run()).facts(), in_steps, lasted);
            if ended.host.is_none() {
                state.sources.learn(summary);
            }
            if state.cluster["running"].is_null() {
                state.program.clone_from(&summary.program);
            }
            state.is_in_memory |= summary.is_in_memory;
            state.notes.extend(summary.notes.iter().take(4).cloned());
            let nodes = counted(summary.nodes, "node");
            let episodes = counted(shown.episodes.len(), "episode");
            let effort = format!(", {nodes}, {episodes}, {}", counted(new, "new situation"));
            Counted { effort, ..judge(state, plan, &ended.run(), summary, &shown) }
        }
    };
    *state.runs.entry(result.word.into()).or_default() += 1;
    result
}

fn judge(
    state: &mut State,
    plan: &Plan,
    path: &Path,
    summary: &Summary,
    shown: &Observations,
) -> Counted {
    let (run, number) = (StoredRun::at(path), state.count() + 1);
    let read = |doubt| {
        let found = ViolatingRun::of(run, summary, doubt, plan, shown, number)?;
        // Not every run shows that the nodes write no file.
        let forgets = found.forgets || (state.is_in_memory && restarts(&found.after));
        let wire = summary.network.wire.as_ref().filter(|_| Harm::is_on_wire(found.symptom()));
        let doubt = wire.filter(|_| found.is_unproven).and_then(|it| it.coverage.doubts.first());
        let doubt =
            doubt.map_or_default(|why| format!("in the description of the protocol, {why}"));
        Some(ViolatingRun { forgets, doubt, seconds: state.seconds, ..found })
    };
    // A violation of safety explains the doubts of its run. A known time limit does not.
    let violates_safety = violated(summary).any(|finding| !is_about_time(&finding.check));
    let doubts = if violates_safety { Vec::new() } else { doubts::all(path, summary) };
    let all = [None].into_iter().chain(doubts.into_iter().map(Some)).filter_map(read);
    let found = all.min_by_key(|found| state.known.has(found));
    let proven = found.as_ref().filter(|found| !found.is_unproven);
    let blamed = proven.map_or_default(|found| found.moves.as_slice());
    let reached = state.coverage.learn(plan, &run, shown, blamed);
    state.coverage.note_growth(state.seconds);
    if let Some(found) = found {
        return add(state, found, violates_safety);
    }
    match (why_inconclusive(summary, path), reached) {
        (Some(why), _) | (None, Reached::Nothing(why)) => Counted::new("undecided", Some(why)),
        (None, Reached::Traces) => Counted::new(TRACED, None),
        (None, Reached::Pairs | Reached::NonePlanned) => {
            required_disk::count_held(&mut state.found, plan, shown.seconds.len());
            Counted::new(HELD, None)
        }
    }
}

/// Adds a violation or a suspicion.
fn add(state: &mut State, mut found: ViolatingRun, violates_safety: bool) -> Counted {
    let (key, is_known) = (found.key(), state.known.has(&found));
    let is_certain =
        violates_safety || is_known || state.found.iter().any(|other| other.key() == key);
    let is_find = is_certain && !found.is_unproven;
    let (word, list) = if is_find {
        ("violated", &mut state.found)
    } else {
        if found.doubt.is_empty() {
            found.doubt = if found.is_unproven { UNPROVEN } else { NOT_REPEATED }.into();
        }
        (SUSPECTED, &mut state.suspicions)
    };
    let evidence_for = found.is_evidence_beside(list).then(|| key.clone());
    let violation = Some(Kept { name: found.name.clone(), evidence_for });
    let checks = format!("{}{}", found.checks, if is_known { " (known)" } else { "" });
    list.push(found);
    if is_find {
        state.confirm(&key);
    }
    Counted { violation, ..Counted::new(word, Some(checks)) }
}

/// Why a run without a violation proves little.
fn why_inconclusive(summary: &Summary, run: &Path) -> Option<String> {
    let open = summary.findings.iter().filter(|finding| finding.verdict == CheckVerdict::Undecided);
    // A cluster that has not recovered explains the other doubts, and so do steps that have ended.
    let ended = summary.gaps.iter().find(|gap| gap.missing == Missing::Steps);
    let open = open.min_by_key(|finding| !is_about_time(&finding.check));
    let ended = ended.filter(|_| open.is_some_and(|finding| !is_about_time(&finding.check)));
    let warning = || summary.network.warnings.first().cloned().unwrap_or_default();
    let facts: Vec<_> = StoredRun::at(run).facts().collect();
    let missed = crate::trigger::missed_faults(&facts);
    let has_acted = summary.network.rules.iter().any(|rule| rule.acted > 0)
        || facts.iter().any(|event| {
            matches!(event.fact, Fact::Done { undo: false, failed: false, .. })
                && !missed.contains(&event.rule)
        });
    // They often explain why operations count as unanswered.
    let unmatched = summary.unmatched.iter().max_by_key(|responses| responses.times);
    let unmatched = unmatched.map_or_default(|responses| format!("; {responses}"));
    ended
        .map(|gap| &gap.cause)
        .or(open.map(|finding| &finding.detail))
        .cloned()
        .or((summary.exit_code != HOLDS).then(warning))
        .map(|why| why + &unmatched)
        .or((!has_acted).then(|| "no fault acted".to_owned()))
}
