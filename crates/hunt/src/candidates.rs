//! Runs several scenarios side by side, until one of them has shown a violation often enough.

use super::editable_scenario::EditableScenario;
use super::runs::{Ended, Runs, first_line};
use super::symptom::Symptom;
use super::trigger::{self, Sample};
use super::violation_rate::Trials;
use raftq_common::Error;
use raftq_common::clock::{Deadline, interrupted};
use raftq_control::status::Status;
use std::collections::BTreeMap;

/// A scenario, and what its runs have shown.
pub(super) struct Candidate {
    pub(super) scenario: EditableScenario,
    pub(super) trials: Trials,
    pub(super) sample: Sample,
    /// Its last run with the violation.
    pub(super) evidence: Option<Ended>,
    /// Whether it is good enough, once that is decided.
    pub(super) is_good: Option<bool>,
    started: u64,
    /// Violated runs end sooner, so results count in the order of their starts.
    waiting: BTreeMap<u64, Ended>,
}

impl Candidate {
    pub(super) fn new(scenario: EditableScenario) -> Self {
        let (trials, sample, waiting) = Default::default();
        Self { scenario, trials, sample, evidence: None, is_good: None, started: 0, waiting }
    }
}

/// Whether one is good. Earlier ones save more, and are awaited while none of their runs has held.
fn has_winner(all: &[Candidate]) -> bool {
    let may_win = |it: &&Candidate| it.is_good.unwrap_or(it.trials.violated == it.trials.runs);
    all.iter().find(may_win).is_some_and(|it| it.is_good.is_some())
}

/// The runs that look for one violation.
pub(super) struct CandidateRuns<'s> {
    pub(super) runs: Runs<(usize, u64)>,
    pub(super) status: &'s mut Status,
    /// The name of the violation.
    pub(super) wanted: String,
    pub(super) jobs: usize,
    /// The most runs of a scenario.
    pub(super) runs_max: u64,
    /// Why the last run without a result had none.
    pub(super) failure: Option<Error>,
    /// How many runs were started. Each has another seed.
    pub(super) started: u64,
}

impl CandidateRuns<'_> {
    /// Runs until `decide` finds one candidate good, or all bad. Earlier ones run first.
    pub(super) fn run(
        &mut self,
        all: &mut [Candidate],
        deadline: Option<Deadline>,
        decide: impl Fn(&Trials) -> Option<bool>,
    ) -> Result<(), Error> {
        let is_over = || interrupted() || deadline.is_some_and(Deadline::passed);
        while !is_over() && !has_winner(all) {
            self.fill(all)?;
            if !self.runs.is_active() || all.iter().all(|it| it.is_good.is_some()) {
                break;
            }
            let Some(((index, number), ended)) = self.runs.poll() else { continue };
            let candidate = &mut all[index];
            candidate.waiting.insert(number, ended);
            while candidate.is_good.is_none()
                && let Some(ended) = candidate.waiting.remove(&candidate.trials.runs)
            {
                self.count(candidate, ended);
                candidate.is_good = decide(&candidate.trials);
            }
        }
        self.runs.cancel();
        Ok(())
    }

    fn fill(&mut self, all: &mut [Candidate]) -> Result<(), Error> {
        while self.runs.count() < self.jobs {
            let open = all.iter_mut().take_while(|it| it.is_good != Some(true)).enumerate();
            let open = open.filter(|(_, it)| it.is_good.is_none() && it.started < self.runs_max);
            // One that has not shown the violation in its first run waits for the others.
            let rank = |it: &Candidate| it.started - it.trials.violated;
            let Some((index, candidate)) = open.min_by_key(|(_, it)| rank(it)) else { break };
            // Steps draw their nodes, and the result must not depend on one draw.
            let seeded = candidate.scenario.with_seed(self.started);
            let scenario = if seeded.steps.is_empty() { &candidate.scenario } else { &seeded };
            self.runs.start((index, candidate.started), &scenario.json())?;
            (candidate.started, self.started) = (candidate.started + 1, self.started + 1);
        }
        Ok(())
    }

    fn count(&mut self, candidate: &mut Candidate, ended: Ended) {
        if let Err(error) = &ended.result {
            self.status.step(&format!("a run has no result: {}", first_line(&error.to_string())));
            self.failure = Some(error.clone());
        }
        let symptom = ended.result.iter().flat_map(Symptom::all).find(|it| it.name == self.wanted);
        let rounds = trigger::rounds(&ended.run(), symptom.as_ref().and_then(|it| it.at));
        candidate.trials.add(rounds.len() as u64, symptom.is_some());
        candidate.sample.add(rounds, symptom.is_some());
        if symptom.is_some() {
            candidate.evidence = Some(ended);
        }
    }
}
