//! The runs of one find: which to start next, and what each counts as. It starts no process.

use super::tally::{Tally, Verdict};
use crate::doubts;
use crate::editable_scenario::EditableScenario;
use crate::find_file::FindFile;
use crate::needs;
use crate::runs::{Ended, first_line};
use crate::state::whole_line;
use crate::stretch;
use crate::symptom::{Symptom, is_about_time};
use crate::this_host;
use crate::trigger::{self, Round};
use raftq_common::Error;
use raftq_common::ledger::CheckVerdict;
use raftq_harness::adapter::Program;
use raftq_results::gap::Missing;
use raftq_results::outcome::BAD_INPUT;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::Summary;
use raftq_scenario::Find;

/// How many lines of a violation or an error are printed.
const LINES_MAX: usize = 14;

pub(crate) struct Series<'f> {
    file: &'f FindFile,
    jobs: u64,
    /// The exact number of plain runs, if the user has given one.
    runs: Option<u64>,
    /// The number of plain runs that are under way, and the stretch of each other one.
    plain: u64,
    stretched: Vec<usize>,
    pub(crate) tally: Tally,
}

/// A run that is under way.
pub(crate) struct Planned<'f> {
    pub(crate) scenario: &'f EditableScenario,
    /// Its index in the stretched scenarios, unless it is a plain run.
    stretch: Option<usize>,
    /// Whether other runs may have slowed it down.
    is_parallel: bool,
}

impl Planned<'_> {
    pub(crate) const fn is_stretched(&self) -> bool {
        self.stretch.is_some()
    }
}

/// Why a run is worth keeping.
pub(crate) enum Keep {
    /// It says more about the verdict than the earlier ones.
    Evidence,
    /// It is the first with this other violation, or with this doubt.
    Other { symptom: Symptom, is_proven: bool },
}

impl<'f> Series<'f> {
    pub(crate) fn new(file: &'f FindFile, jobs: u64, runs: Option<u64>) -> Self {
        let stretches = file.stretched.iter().map(stretch::rounds_of).collect();
        let tally = Tally::new(&file.find, &this_host::id(), stretches, file.unprovable.clone());
        Self { file, jobs, runs, plain: 0, stretched: Vec::new(), tally }
    }

    /// Whether the runs that are under way no longer matter.
    pub(crate) fn is_decided(&self) -> bool {
        self.runs.is_none() && self.tally.verdict() == Verdict::StillThere
    }

    /// The next run, if one is needed and has room.
    pub(crate) fn start(&mut self) -> Option<Planned<'f>> {
        let Self { file, jobs, runs, plain, stretched, tally } = self;
        if *plain + stretched.len() as u64 >= *jobs {
            return None;
        }
        let is_parallel = *jobs > 1;
        let left = runs.map_or_else(|| tally.runs_left(), |all| all.saturating_sub(tally.runs));
        if *plain < left {
            *plain += 1;
            return Some(Planned { scenario: &file.scenario, stretch: None, is_parallel });
        }
        // Stretched runs take long, so they wait until the plain ones are likely to pass.
        let is_promising = tally.has_enough_trials() || (runs.is_none() && tally.is_promising());
        let stretch = tally.next_stretch(stretched).filter(|_| is_promising)?;
        stretched.push(stretch);
        Some(Planned { scenario: &file.stretched[stretch], stretch: Some(stretch), is_parallel })
    }

    /// Counts a run that has ended.
    pub(crate) fn count(
        &mut self,
        run: &Planned<'_>,
        ended: &Ended,
    ) -> Result<Option<Keep>, Error> {
        if let Some(place) = self.stretched.iter().position(|it| Some(*it) == run.stretch) {
            self.stretched.swap_remove(place);
        } else {
            self.plain -= 1;
        }
        match &ended.result {
            Ok(summary) => Ok(self.count_result(run, ended, summary)),
            Err(error) if error.code == BAD_INPUT && !run.is_stretched() => Err(error.clone()),
            Err(error) => {
                self.tally.miss(run.stretch, excerpt(&error.to_string()));
                Ok(None)
            }
        }
    }

    fn count_result(
        &mut self,
        run: &Planned<'_>,
        ended: &Ended,
        summary: &Summary,
    ) -> Option<Keep> {
        let file = self.file;
        self.tally.program = summary.program.as_ref().map(Program::text);
        let is_own = |symptom: &Symptom| is_of_find(&file.find, symptom, summary);
        let (mut violations, mut doubts) = (Symptom::all(summary), Symptom::suspected(summary));
        // The scenario's time limits were not written for longer faults.
        violations.retain(|one| !run.is_stretched() || !one.is_about_time() || is_own(one));
        let is_only_slow = !violations.is_empty() && violations.iter().all(Symptom::is_about_time);
        if run.is_parallel && is_only_slow {
            violations.clear();
            self.go_on_alone();
        }
        if run.is_stretched() {
            let may_be_correct = |one: &mut Symptom| one.is_about_time() || file.destroys_data;
            doubts.extend(violations.extract_if(.., may_be_correct).map(with_longer_faults));
        }
        let is_first = self.tally.verdict() != Verdict::StillThere;
        if let Some(own) = violations.iter().find(|one| is_own(one)) {
            self.tally.fail(run.is_stretched(), &own.detail);
            return is_first.then_some(Keep::Evidence);
        }
        let is_superseded = run.is_parallel && self.jobs == 1;
        let kept = self.note(violations.first(), doubts);
        if is_superseded {
            return kept;
        }
        match self.rounds(run, ended, summary) {
            Ok(rounds) => self.tally.pass(run.stretch, &file.find.trigger, &rounds),
            Err(why) => {
                self.tally.miss(run.stretch, why);
                return kept.or((is_first && violations.is_empty()).then_some(Keep::Evidence));
            }
        }
        kept
    }

    /// Other runs may have slowed one down. Its passing neighbours must not count without it.
    fn go_on_alone(&mut self) {
        if std::mem::replace(&mut self.jobs, 1) > 1 {
            self.tally.forget_passes();
        }
    }

    /// Records what a run has shown beside the find's violation.
    fn note(&mut self, other: Option<&Symptom>, doubts: Vec<Symptom>) -> Option<Keep> {
        let other = other.filter(|other| self.tally.others.insert(other.name.clone()));
        let mut kept = other.cloned().map(|symptom| Keep::Other { symptom, is_proven: true });
        for doubt in doubts {
            let is_own = self.file.find.violates.iter().any(|name| doubt.may_be(name));
            if self.tally.doubt(&doubt, is_own) {
                kept.get_or_insert(Keep::Other { symptom: doubt, is_proven: false });
            }
        }
        kept
    }

    /// The rounds in which a run would have shown the bug, or why it could not.
    fn rounds(
        &self,
        run: &Planned<'_>,
        ended: &Ended,
        summary: &Summary,
    ) -> Result<Vec<Round>, String> {
        let claim = needs::judge(&self.file.find, &self.file.expected, summary);
        if claim.ledger.verdict() != CheckVerdict::Holds {
            return Err(whole_line(&claim.why));
        }
        let other = Symptom::all(summary).into_iter().next();
        // The cluster may now hang where it has failed before.
        let mut of_time = summary.findings.iter().filter(|finding| is_about_time(&finding.check));
        let open = of_time.find(|finding| finding.verdict == CheckVerdict::Undecided);
        if let Some(open) = open.filter(|_| other.is_none() && !run.is_stretched()) {
            return Err(first_line(&open.detail));
        }
        let facts: Vec<_> = StoredRun::at(&ended.run()).facts().collect();
        if let Some((node, _)) = doubts::starting(&facts).next() {
            return Err(format!("it ended while {node} was starting; add `rejoins` to `checks`"));
        }
        let mut rounds = trigger::rounds(&ended.run(), other.as_ref().and_then(|other| other.at));
        // Another violation ends the steps, perhaps before this one could show.
        let is_cut_short = !self.file.find.trigger.is_empty()
            || summary.gaps.iter().any(|gap| gap.missing == Missing::Steps);
        rounds.pop_if(|_| other.is_some() && is_cut_short);
        Ok(rounds)
    }
}

fn is_of_find(find: &Find, symptom: &Symptom, summary: &Summary) -> bool {
    let says = |words: &String| {
        let mut own = summary.findings.iter().filter(|finding| finding.check == symptom.check);
        own.any(|finding| finding.detail.contains(words))
    };
    find.violates.iter().any(|name| symptom.is_still(name)) && find.says.iter().all(says)
}

fn with_longer_faults(symptom: Symptom) -> Symptom {
    let detail =
        format!("with longer faults, which a correct system may not survive: {}", symptom.detail);
    Symptom { detail, ..symptom }
}

/// The beginning of a text that may have the output of a node.
pub(super) fn excerpt(text: &str) -> String {
    text.lines().take(LINES_MAX).map(whole_line).collect::<Vec<_>>().join("\n")
}
