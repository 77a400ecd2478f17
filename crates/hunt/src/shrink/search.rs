//! The search for a smaller scenario with the same violation, and the measurement of its rate.

use super::Shrink;
use crate::candidates::{Candidate, CandidateRuns};
use crate::editable_scenario::{EditableScenario, Time};
use crate::runs::{Runs, write};
use crate::symptom::Symptom;
use crate::violation_rate::{Trials, rounds_for};
use crate::{blame, episodes, jobs, reductions};
use raftq_common::Error;
use raftq_common::clock::{Deadline, interrupted, now, since};
use raftq_common::text::counted;
use raftq_control::status::Status;
use raftq_results::directory::SCENARIO;
use raftq_results::outcome::UNDECIDED;
use std::collections::HashSet;
use std::time::Duration;

/// How many episodes a run has while the guilty one is looked for.
const SEARCHED: u64 = 6;

/// The share of the time after which no smaller scenario is tried, so that the result is measured.
const REDUCING: f64 = 0.7;

/// How long a run without faults lasts, and how many times as many requests its clients make. A
/// fault may only have widened a race that busy clients meet without it.
const CONTROL_MS: u64 = 4_000;
const CONTROL_RATE: u64 = 8;

/// The runs of one `shrink`.
pub(super) struct Search<'s> {
    shrink: &'s Shrink,
    runs: CandidateRuns<'s>,
    symptom: &'s Symptom,
    began: Duration,
    /// The reductions after which the violation was too rare.
    undone: HashSet<Attempt>,
    /// The scenario with the mildest faults that has shown the violation, however rarely.
    pub(super) mildest: EditableScenario,
}

impl<'s> Search<'s> {
    pub(super) fn new(
        shrink: &'s Shrink,
        (whole, symptom): (&EditableScenario, &'s Symptom),
        status: &'s mut Status,
    ) -> Result<Self, Error> {
        let runs = CandidateRuns {
            runs: Runs::new(&shrink.out, shrink.run_timeout)?,
            status,
            wanted: symptom.name.clone(),
            jobs: jobs::for_repeats(shrink.jobs),
            runs_max: shrink.runs,
            failure: None,
            started: 0,
        };
        let (undone, mildest) = (HashSet::new(), whole.clone());
        Ok(Self { shrink, runs, symptom, began: now(), undone, mildest })
    }

    /// Notes the faults of a scenario that has shown the violation.
    fn note(&mut self, Candidate { scenario, trials, .. }: &Candidate) {
        if trials.violated > 0 && blame::severity(scenario) <= blame::severity(&self.mildest) {
            self.mildest.clone_from(scenario);
        }
    }

    /// Whether all milder faults than the mildest were tried.
    pub(super) fn has_tried_milder(&self) -> bool {
        let open = untried(&self.mildest, self.symptom, &self.undone);
        open.iter().all(|(_, other)| blame::severity(other) >= blame::severity(&self.mildest))
    }

    /// The same cluster and clients without any fault, if that shows the violation.
    pub(super) fn control(&mut self, whole: &EditableScenario) -> Result<Option<Candidate>, Error> {
        // A cluster that is slow without a fault may only have a busy host.
        if self.symptom.is_about_time() || whole.actions().next().is_none() {
            return Ok(None);
        }
        self.runs.status.step("trying it without faults");
        let together = self.runs.jobs as u64;
        let decide = |it: &Trials| match it.violated {
            0 => (it.runs >= together).then_some(false),
            violated => (violated >= 3).then_some(true),
        };
        let mut candidate =
            [Candidate::new(whole.control(Time::of(CONTROL_MS)).busier(CONTROL_RATE))];
        self.runs.run(&mut candidate, None, decide)?;
        let [candidate] = candidate;
        self.note(&candidate);
        Ok(Some(candidate).filter(|candidate| candidate.trials.violated > 0))
    }

    /// When this share of the time is over.
    fn deadline(&self, share: f64) -> Deadline {
        Deadline::after(self.shrink.lasts.mul_f64(share).saturating_sub(since(self.began)))
    }

    /// The scenario to begin with: the last episodes of the run that are enough, or else all of it.
    pub(super) fn first(&mut self, whole: &EditableScenario) -> Result<Candidate, Error> {
        // Faults that make a rare violation frequent stay, so that its fix can be proved soon.
        if let Some(control) = self.control(whole)?.filter(|it| it.trials.is_reliable()) {
            return Ok(control);
        }
        let all = whole.episodes().len();
        let begun = episodes::begun(&self.shrink.run, self.symptom.at).clamp(1, all.max(1));
        let counts = std::iter::successors(Some(1), |count| Some(count * 2));
        let is_one_round = whole.rounds.is_none() && whole.can_repeat();
        let parts = counts.take_while(|count| is_one_round && *count < 2 * begun).map(|count| {
            let part = whole.only(begun.saturating_sub(count)..begun);
            let what = format!("episodes {} to {begun}", begun.saturating_sub(count) + 1);
            (what, part.with_rounds(SEARCHED.div_ceil(count as u64)))
        });
        let (mut runs, end) = (0, self.deadline(1.0));
        for (what, part) in parts.chain([("the whole scenario".into(), whole.clone())]) {
            let name = &self.symptom.name;
            self.runs.status.step(&format!("measuring how often `{name}` is violated by {what}"));
            // An estimate needs no more than three violations.
            let decide = |it: &Trials| (it.violated >= 3 || end.passed()).then_some(true);
            let mut candidate = [Candidate::new(part)];
            self.runs.run(&mut candidate, (runs > 0).then_some(end), decide)?;
            let [candidate] = candidate;
            if candidate.trials.violated > 0 {
                self.note(&candidate);
                return Ok(candidate);
            }
            runs += candidate.trials.runs;
            if interrupted() {
                return Err(Error::interruption("interrupted before the violation occurred again"));
            }
            if end.passed() {
                break;
            }
        }
        let more = if end.passed() { "--for" } else { "--runs" };
        let runs = counted(runs, "run");
        let why = format!("the violation did not occur again in {runs}; try more with {more}");
        Err(self.runs.failure.take().unwrap_or(Error { code: UNDECIDED, ..Error::new(why) }))
    }

    /// Tries smaller scenarios. Returns all that were kept, and whether none is left to try.
    pub(super) fn reduce(&mut self, first: Candidate) -> Result<(Vec<Candidate>, bool), Error> {
        // All that was kept counts for the rate, so one lucky or unlucky test changes little.
        let (mut pooled, mut best) = (first.trials, first.scenario.clone());
        let Trials { runs, violated, .. } = pooled;
        self.runs.status.step(&format!("it occurred in {violated} of {}", counted(runs, "run")));
        let (mut kept, deadline) = (vec![first], self.deadline(REDUCING));
        while !deadline.passed() && !interrupted() {
            if !self.shrink.replaces_earlier() {
                write(&self.shrink.out.join(SCENARIO), &best.file(None))?;
            }
            let (rate, most) = (pooled.rate(), self.shrink.runs);
            let candidate = |(attempt, next): (Attempt, EditableScenario)| {
                (attempt, Candidate::new(next.with_rounds(rounds_for(rate))))
            };
            let (attempts, mut all): (Vec<_>, Vec<_>) =
                untried(&best, self.symptom, &self.undone).into_iter().map(candidate).unzip();
            if all.is_empty() {
                return Ok((kept, true));
            }
            let decide =
                |it: &Trials| it.decide(rate).or((it.runs == most).then(|| it.is_kept(rate)));
            self.runs.run(&mut all, Some(deadline), decide)?;
            let before = kept.len();
            for (attempt, candidate) in attempts.into_iter().zip(all) {
                self.note(&candidate);
                // A second good one is tried again, together with the first.
                let result = candidate.is_good.filter(|is_good| !is_good || kept.len() == before);
                let Some(is_kept) = result else { continue };
                let Trials { runs, violated, rounds } = candidate.trials;
                let word = if is_kept { "that is kept" } else { "too rare" };
                let rate = format!("it occurred in {violated} of {}", counted(runs, "run"));
                self.runs.status.step(&format!("{}: {rate}; {word}", attempt.0));
                if is_kept {
                    (pooled.violated, pooled.rounds) =
                        (pooled.violated + violated, pooled.rounds + rounds);
                    best.clone_from(&candidate.scenario);
                    kept.push(candidate);
                } else {
                    self.undone.insert(attempt);
                }
            }
        }
        Ok((kept, false))
    }

    /// Measures the last scenario in new runs. If its rate has fallen, it gets more rounds, and if
    /// that is not enough, earlier ones are measured. `None` if the time was too short for that.
    pub(super) fn confirm(&mut self, kept: &[Candidate]) -> Result<Option<Candidate>, Error> {
        let mut kept: Vec<EditableScenario> =
            kept.iter().map(|it| it.scenario.clone().finished()).collect();
        let (mut best, mut has_more_rounds) = (None::<Candidate>, false);
        while let Some(scenario) = kept.last().cloned() {
            let mut candidate = [Candidate::new(scenario.clone())];
            self.runs.run(&mut candidate, Some(self.deadline(1.0)), |_| None)?;
            let [candidate] = candidate;
            let (trials, is_whole) = (candidate.trials, candidate.trials.runs == self.shrink.runs);
            let is_best = best.as_ref().is_none_or(|it| trials.violated > it.trials.violated);
            if is_best && (is_whole || trials.violated > 0) {
                best = Some(candidate);
            }
            if trials.is_reliable() || !is_whole {
                break;
            }
            let more = scenario.clone().with_rounds(rounds_for(trials.rate()));
            has_more_rounds = !has_more_rounds && trials.violated > 0 && more != scenario;
            kept.truncate(if has_more_rounds {
                kept.len() - 1
            } else {
                kept.len().div_ceil(2).min(kept.len() - 1)
            });
            kept.extend(has_more_rounds.then_some(more));
            let next = if has_more_rounds { "trying more rounds" } else { "going back" };
            if !kept.is_empty() {
                let Trials { runs, violated, .. } = trials;
                self.runs.status.step(&format!("only {violated} of {runs} new runs; {next}"));
            }
        }
        Ok(best)
    }

    /// Which of the settings that are left matter, and for which the time was too short.
    pub(super) fn settings_line(&self, scenario: &EditableScenario) -> Option<String> {
        let names = scenario.cluster.settings.as_ref()?.keys().map(String::as_str);
        let is_needed =
            |name: &&str| self.undone.iter().any(|(what, ..)| *what == format!("without `{name}`"));
        let (needed, untested): (Vec<_>, Vec<_>) = names.partition(is_needed);
        let parts = [("needed", needed), ("not tested", untested)].into_iter();
        let parts = parts.filter(|(_, names)| !names.is_empty());
        Some(
            Vec::from_iter(parts.map(|(word, names)| format!("{word}: {}", names.join(", "))))
                .join("; "),
        )
    }
}

/// The description of a reduction, and which of how many with that description it is.
type Attempt = (String, usize, usize);

/// The smaller scenarios whose reductions were not `undone` before.
fn untried(
    best: &EditableScenario,
    symptom: &Symptom,
    undone: &HashSet<Attempt>,
) -> Vec<(Attempt, EditableScenario)> {
    let (mut all, mut texts) = (reductions::all(best, &symptom.check), HashSet::new());
    // A cluster that is slow without a fault may only have a busy host.
    let needs_fault = symptom.is_about_time() && best.actions().next().is_some();
    all.retain(|(_, it)| {
        texts.insert(it.file(None)) && (!needs_fault || it.actions().next().is_some())
    });
    let attempt = |(i, (what, scenario)): (usize, &(String, EditableScenario))| {
        let alike =
            |some: &[(String, EditableScenario)]| some.iter().filter(|it| it.0 == *what).count();
        let attempt = (what.clone(), alike(&all[..i]), alike(&all));
        (!undone.contains(&attempt)).then(|| (attempt, scenario.clone()))
    };
    all.iter().enumerate().filter_map(attempt).collect()
}
