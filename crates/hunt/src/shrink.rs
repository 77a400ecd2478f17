//! `raftq shrink`: makes the scenario of a run smaller, as long as its violation still occurs.

use super::candidates::{Candidate, CandidateRuns};
use super::editable_scenario::EditableScenario;
use super::runs::{Runs, write};
use super::symptom::Symptom;
use super::violation_rate::{Trials, rounds_for, trials_for_fix};
use super::{diagram, episodes, finds, jobs, needs, reductions, survey, this_host, yaml};
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::clock::{Deadline, interrupted, now, since};
use raftq_common::text::shown;
use raftq_control::status::{self, Status};
use raftq_harness::adapter::in_full;
use raftq_report::cause::figure;
use raftq_results::commands::privileged;
use raftq_results::directory::SCENARIO;
use raftq_results::outcome::{HOLDS, UNDECIDED};
use raftq_results::statistics::Rate;
use raftq_results::stored_run::StoredRun;
use raftq_scenario::{Find, Scenario};
use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;

/// How many episodes a run has while the guilty one is looked for.
const SEARCHED: u64 = 6;

/// The share of the time after which no smaller scenario is tried, so that the result is measured.
const REDUCING: f64 = 0.7;

/// If a fix needs more trials, the rate is worth a better measurement.
const TRIALS_FEW: u64 = 50;
const MEASURE_AGAIN: &str = "before you fix it, shrink again with more --for or --runs";

/// What to shrink, and how.
#[derive(Debug)]
pub struct Shrink {
    /// The directory of a run with a violation.
    pub run: PathBuf,
    /// The binary of the nodes, in place of the run's.
    pub program: Option<String>,
    /// The invariant or check that has to stay violated; by default the one that names the find.
    pub check: Option<String>,
    /// The number of runs that measure a rate, and the most by which a step is judged.
    pub runs: u64,
    /// The number of runs at a time.
    pub jobs: Option<u8>,
    /// How long it takes at most, if one run takes less.
    pub lasts: Duration,
    /// How long one run may take; by default this follows from its scenario.
    pub run_timeout: Option<Duration>,
    /// The directory of the result.
    pub out: PathBuf,
}

/// The runs of one `shrink`.
struct Search<'s> {
    shrink: &'s Shrink,
    runs: CandidateRuns<'s>,
    symptom: Symptom,
    began: Duration,
    /// The reductions after which the violation was too rare.
    undone: HashSet<Attempt>,
}

impl Shrink {
    /// Shrinks, and prints the result. Returns the exit code.
    pub fn run(&self, status: &mut Status) -> Result<u8, Error> {
        let (whole, symptom) = self.read()?;
        let runs = CandidateRuns {
            runs: Runs::new(&self.out, self.run_timeout)?,
            status,
            wanted: symptom.name.clone(),
            jobs: jobs::for_repeats(self.jobs),
            runs_max: self.runs,
            failure: None,
            started: 0,
        };
        let mut search =
            Search { shrink: self, runs, symptom, began: now(), undone: HashSet::new() };
        let first = search.first(&whole)?;
        let before = first.trials;
        let (mut kept, is_smallest) = search.reduce(first)?;
        let measured = search.confirm(&kept)?;
        let is_lost = measured.as_ref().is_some_and(|it| it.trials.violated == 0);
        kept.truncate(if is_lost { 1 } else { kept.len() });
        // The trials for which a scenario was chosen are luckier than it is.
        let is_fair = !is_lost && (measured.is_some() || kept.len() == 1);
        let best = measured.filter(|_| !is_lost).or_else(|| kept.pop()).expect("the first is kept");
        self.write_result(&best, &search.symptom, before, is_fair)?;
        if let Some(line) = settings_line(&best.scenario, &search.undone) {
            status::print(&format!("  settings  {}\n", shown(&line)));
        }
        if !is_smallest || !is_fair {
            let command = privileged(&["shrink", &self.out.join("run").to_string_lossy()]);
            status::print(&format!("  go on     {command}\n"));
        }
        Ok(if is_lost { UNDECIDED } else { HOLDS })
    }

    /// Writes the find and its evidence. It gets a rate only if that `is_fair`.
    fn write_result(
        &self,
        best: &Candidate,
        symptom: &Symptom,
        before: Trials,
        is_fair: bool,
    ) -> Result<(), Error> {
        let (run, evidence) =
            (self.out.join("run"), best.evidence.as_ref().expect("it has failed"));
        let original = StoredRun::at(&self.run).summary().map_err(Error::input)?;
        let name = finds::name_of(symptom, &best.scenario, &original);
        evidence.keep_find(&run, &name)?;
        let summary = &StoredRun::at(&run).summary().map_err(Error::new)?;
        let quirks = StoredRun::at(&run).messages().ok().and_then(|file| file.header().quirks);
        let (scenario, adapter) =
            (yaml::load(&best.scenario.json())?, &best.scenario.cluster.adapter);
        let find = Find {
            host: Some(this_host::id()),
            checksum: Some(needs::checksum(&scenario)),
            mix: needs::mix(&scenario, adapter),
            quorums: quirks.and_then(|quirks| quirks.quorums),
            name: Some(name),
            trigger: best.sample.trigger().into_iter().collect(),
            failed: best.sample.rate().filter(|_| is_fair),
            ..needs::of_violation(symptom, summary, adapter)
        };
        let [was, is] = [before, best.trials].map(|it| Rate::new(it.violated, it.runs).text());
        let is = if is_fair { is } else { "not seen in new runs".into() };
        let head = format!("# Violates `{}`.\n# before: {was}\n# after:  {is}\n", symptom.name);
        let (file, text) = (self.out.join(SCENARIO), head + &best.scenario.file(Some(&find)));
        write(&file, &text)?;
        let diagram = diagram::draw(&run, &symptom.check).map_err(Error::input)?;
        write(&self.out.join("diagram.txt"), &diagram)?;
        let cause = figure(&run, summary, &symptom.check, None).unwrap_or(diagram);
        write(&self.out.join("cause.txt"), &cause)?;
        let [again, retest] =
            ["run", "retest"].map(|it| privileged(&[it, &file.to_string_lossy()]));
        status::print(&format!("\n{text}\n{cause}\n  again     {again}\n  fixed?    {retest}\n"));
        if let Some(program) = &summary.program {
            status::print(&format!("  program   {}\n", program.text()));
        }
        status::print(&format!("  report    {}/report.html\n", run.display()));
        let proof = match find.failed.map(trials_for_fix) {
            Some(trials @ ..=TRIALS_FEW) => format!("a fix has to pass {trials} trials"),
            Some(trials) => format!("a fix has to pass {trials} trials; {MEASURE_AGAIN}"),
            None => format!("its rate is not known, so no fix can be shown; {MEASURE_AGAIN}"),
        };
        status::print(&format!("  proof     {proof}\n"));
        Ok(())
    }

    /// The scenario of the run, and its violation.
    fn read(&self) -> Result<(EditableScenario, Symptom), Error> {
        if self.run.join(finds::FILE).exists() {
            let why = format!("{} is a hunt, not one of its runs", self.run.display());
            return Err(Error::input_with_hint(why, format!("its {} names them", finds::FILE)));
        }
        let run = StoredRun::at(&self.run);
        let replace = run.recipe().and_then(|recipe| run.replacements(&recipe));
        let mut replace = replace.map_err(Error::input)?;
        replace.program = self.program.clone().or(replace.program);
        let (scenario, _) = Scenario::load(&run.path(SCENARIO), &replace)?;
        let summary = run.summary().map_err(Error::input)?;
        let all = Symptom::all(&summary);
        let is_meant = |one: &&Symptom| match (&self.check, summary.kept_for()) {
            (Some(check), _) => one.is(check),
            (None, Some(name)) if all.iter().any(|it| it.is(name)) => one.is(name),
            (None, _) => true,
        };
        let Some(symptom) = all.iter().find(is_meant) else {
            let names: Vec<&str> = all.iter().map(|it| it.name.as_str()).collect();
            let what = if all.is_empty() {
                "nothing".into()
            } else {
                format!("only {}", names.join(", "))
            };
            return Err(Error::input(format!("{} has violated {what}", self.run.display())));
        };
        if self.out.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            return Err(Error::input(format!(
                "{} has files; choose another directory with --out",
                self.out.display()
            )));
        }
        let mut whole = EditableScenario::read(&scenario.tree())?;
        (whole.about, whole.cluster.adapter) = (None, in_full(&scenario.adapter));
        if self.run.join("..").join(survey::RUN).is_dir() {
            whole.refer_to(&self.run.join("..").join(survey::FILE));
        }
        if symptom.check != CheckName::Progress.word() {
            episodes::expect_nothing(&mut whole.steps);
        }
        Ok((whole, symptom.clone()))
    }
}

impl Search<'_> {
    /// When this share of the time is over.
    fn deadline(&self, share: f64) -> Deadline {
        Deadline::after(self.shrink.lasts.mul_f64(share).saturating_sub(since(self.began)))
    }

    /// The scenario to begin with: the last episodes of the run that are enough, or else all of it.
    fn first(&mut self, whole: &EditableScenario) -> Result<Candidate, Error> {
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
            self.runs.status.say(&format!("measuring how often `{name}` is violated by {what}"));
            // An estimate needs no more than three violations.
            let decide = |it: &Trials| (it.violated >= 3 || end.passed()).then_some(true);
            let mut candidate = [Candidate::new(part)];
            self.runs.run(&mut candidate, (runs > 0).then_some(end), decide)?;
            let [candidate] = candidate;
            if candidate.trials.violated > 0 {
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
        let why = format!("the violation did not occur again in {runs} runs; try more with {more}");
        Err(self.runs.failure.take().unwrap_or(Error { code: UNDECIDED, ..Error::new(why) }))
    }

    /// Tries smaller scenarios. Returns all that were kept, and whether none is left to try.
    fn reduce(&mut self, first: Candidate) -> Result<(Vec<Candidate>, bool), Error> {
        // All that was kept counts for the rate, so one lucky or unlucky test changes little.
        let (mut pooled, mut best) = (first.trials, first.scenario.clone());
        let Trials { runs, violated, .. } = pooled;
        self.runs.status.say(&format!("{violated} of {runs}. Ctrl-C keeps the smallest so far"));
        let (mut kept, deadline) = (vec![first], self.deadline(REDUCING));
        while !deadline.passed() && !interrupted() {
            write(&self.shrink.out.join(SCENARIO), &best.file(None))?;
            let (rate, most) = (pooled.rate(), self.shrink.runs);
            let candidate = |(attempt, next): (Attempt, EditableScenario)| {
                (attempt, Candidate::new(next.with_rounds(rounds_for(rate))))
            };
            let (attempts, mut all): (Vec<_>, Vec<_>) =
                untried(&best, &self.symptom, &self.undone).into_iter().map(candidate).unzip();
            if all.is_empty() {
                return Ok((kept, true));
            }
            let decide =
                |it: &Trials| it.decide(rate).or((it.runs == most).then(|| it.is_kept(rate)));
            self.runs.run(&mut all, Some(deadline), decide)?;
            let before = kept.len();
            for (attempt, candidate) in attempts.into_iter().zip(all) {
                // A second good one is tried again, together with the first.
                let result = candidate.is_good.filter(|is_good| !is_good || kept.len() == before);
                let Some(is_kept) = result else { continue };
                let Trials { runs, violated, rounds } = candidate.trials;
                let word = if is_kept { "kept" } else { "undone" };
                self.runs.status.say(&format!("{word:6}  {violated} of {runs}  {}", attempt.0));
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
    fn confirm(&mut self, kept: &[Candidate]) -> Result<Option<Candidate>, Error> {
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
                self.runs.status.say(&format!("only {violated} of {runs} new runs; {next}"));
            }
        }
        Ok(best)
    }
}

/// Which of the settings that are left matter, and for which the time was too short.
fn settings_line(scenario: &EditableScenario, undone: &HashSet<Attempt>) -> Option<String> {
    let names = scenario.cluster.settings.as_ref()?.keys().map(String::as_str);
    let is_needed =
        |name: &&str| undone.iter().any(|(what, ..)| *what == format!("without `{name}`"));
    let (needed, untested): (Vec<_>, Vec<_>) = names.partition(is_needed);
    let parts = [("needed", needed), ("not tested", untested)].into_iter();
    let parts = parts.filter(|(_, names)| !names.is_empty());
    Some(
        Vec::from_iter(parts.map(|(word, names)| format!("{word}: {}", names.join(", "))))
            .join("; "),
    )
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
