//! `raftq shrink`: makes the scenario of a run smaller, as long as its violation still occurs.

mod search;

use super::candidates::Candidate;
use super::editable_scenario::EditableScenario;
use super::fault::Fault;
use super::fault_words::{self, FIRST_START};
use super::finds::Reduced;
use super::runs::write;
use super::state::find_story::faults_row;
use super::symptom::Symptom;
use super::violation_rate::{Trials, trials_for_fix};
use super::{blame, diagram, episodes, find_file, finds, needs, survey, this_host, yaml};
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::clock::{now, since};
use raftq_common::text::counted;
use raftq_control::status::{self, Status};
use raftq_harness::adapter::in_full;
use raftq_kernel::terminal::output::Output;
use raftq_report::cause::figure;
use raftq_report::gist;
use raftq_results::commands::privileged;
use raftq_results::directory::SCENARIO;
use raftq_results::harm::Harm;
use raftq_results::outcome::{HOLDS, UNDECIDED};
use raftq_results::statistics::Rate;
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::Summary;
use raftq_scenario::{Find, Scenario};
use search::Search;
use std::path::PathBuf;
use std::time::Duration;

/// If a fix needs more trials, the rate is worth a better measurement.
const TRIALS_FEW: u64 = 50;

/// The file that marks the result of a hunt. `raftq shrink` may replace such a result.
const BY_HUNT: &str = "by-hunt";

/// The file with the steps before the violation.
const CAUSE: &str = "cause.txt";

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

/// What a search has found.
pub(crate) struct Shrunk {
    /// The name of the find.
    pub(crate) name: String,
    pub(crate) reduced: Reduced,
    symptom: Symptom,
    /// That of the run which shows it.
    summary: Summary,
    /// The runs of the smallest scenario, and how many trials a fix has to pass.
    trials: Trials,
    for_fix: Option<u64>,
    settings: Option<String>,
    /// Whether no smaller scenario is left to try.
    is_smallest: bool,
    /// Whether the violation has not occurred in the last runs.
    is_lost: bool,
}

impl Shrink {
    /// Shrinks, and prints the result. Returns the exit code.
    pub fn run(&self, status: &mut Status) -> Result<u8, Error> {
        let (read, began) = (self.read()?, now());
        find_file::other_adapter(&read.0.cluster.adapter).inspect(|why| status.warn(why));
        let (name, lasts) = (&read.1.name, self.lasts.as_secs());
        status.say(&format!(
            "looking for the smallest scenario that violates `{name}`, for up to {lasts} s; \
             Ctrl-C keeps the smallest so far"
        ));
        let shrunk = self.search(read, status)?;
        let _ = std::fs::remove_file(self.out.join(BY_HUNT));
        status.clear();
        let mut output = Output::for_stdout();
        self.write_result(&mut output, &shrunk, since(began));
        status::print_result(false, &output.finish());
        Ok(if shrunk.is_lost { UNDECIDED } else { HOLDS })
    }

    /// Shrinks for a hunt, and prints no result.
    pub(crate) fn for_hunt(&self, status: &mut Status) -> Result<Shrunk, Error> {
        let shrunk = self.search(self.read()?, status);
        if self.out.is_dir() {
            write(&self.out.join(BY_HUNT), "")?;
        }
        shrunk
    }

    /// The name of the find, if its violation also occurs without a fault.
    pub(crate) fn name_without_faults(&self, status: &mut Status) -> Result<Option<String>, Error> {
        let (whole, symptom) = self.read()?;
        let control = Search::new(self, (&whole, &symptom), status)?.control(&whole);
        let _ = std::fs::remove_dir(&self.out);
        Ok(control?.map(|_| symptom.name))
    }

    /// Whether the directory has the result of a hunt, which stays until there is a new one.
    fn replaces_earlier(&self) -> bool {
        self.out.join(BY_HUNT).exists()
    }

    fn search(
        &self,
        (whole, symptom): (EditableScenario, Symptom),
        status: &mut Status,
    ) -> Result<Shrunk, Error> {
        let mut search = Search::new(self, (&whole, &symptom), status)?;
        let first = search.first(&whole)?;
        let before = first.trials;
        let (mut kept, is_smallest) = search.reduce(first)?;
        let measured = search.confirm(&kept)?;
        let is_lost = measured.as_ref().is_some_and(|it| it.trials.violated == 0);
        kept.truncate(if is_lost { 1 } else { kept.len() });
        // The trials for which a scenario was chosen are luckier than it is.
        let is_fair = !is_lost && (measured.is_some() || kept.len() == 1);
        let best = measured.filter(|_| !is_lost).or_else(|| kept.pop()).expect("the first is kept");
        let original = StoredRun::at(&self.run).summary().map_err(Error::input)?;
        let name = finds::name_of(&symptom, &search.mildest, &original);
        let (summary, failed) = self.write_find(&best, (&symptom, &name), before, is_fair)?;
        let mut faults = fault_words::of_scenario(&search.mildest);
        let is_first_start = blame::of_scenario(&search.mildest).contains(&Fault::FirstStart);
        faults.extend(is_first_start.then(|| FIRST_START.into()));
        let (are_needed, is_measured) = (search.has_tried_milder(), failed.is_some());
        let settings = search.settings_line(&best.scenario);
        drop(search);
        Ok(Shrunk {
            name,
            reduced: Reduced {
                faults: Some(faults),
                are_needed,
                is_measured,
                ..Reduced::default()
            },
            symptom,
            summary,
            trials: best.trials,
            for_fix: failed.map(trials_for_fix),
            settings,
            is_smallest,
            is_lost,
        })
    }

    /// Writes the find and its evidence. It gets a rate only if that `is_fair`. Returns the summary
    /// of the evidence, and the rate.
    fn write_find(
        &self,
        best: &Candidate,
        (symptom, name): (&Symptom, &str),
        before: Trials,
        is_fair: bool,
    ) -> Result<(Summary, Option<(u64, u64)>), Error> {
        let run = self.out.join("run");
        best.evidence.as_ref().expect("it has failed").keep_find(&run, name)?;
        let summary = StoredRun::at(&run).summary().map_err(Error::new)?;
        let quirks = StoredRun::at(&run).messages().ok().and_then(|file| file.header().quirks);
        let (scenario, adapter) =
            (yaml::load(&best.scenario.json())?, &best.scenario.cluster.adapter);
        let find = Find {
            host: Some(this_host::id()),
            checksum: Some(needs::checksum(&scenario)),
            mix: needs::mix(&scenario, adapter),
            quorums: quirks.and_then(|quirks| quirks.quorums),
            name: Some(name.into()),
            trigger: best.sample.trigger().into_iter().collect(),
            failed: best.sample.rate().filter(|_| is_fair),
            ..needs::of_violation(symptom, &summary, adapter)
        };
        let [was, is] = [before, best.trials].map(|it| Rate::new(it.violated, it.runs).text());
        let is = if is_fair { is } else { "not seen in new runs".into() };
        let head = format!("# Violates `{}`.\n# before: {was}\n# after:  {is}\n", symptom.name);
        write(&self.out.join(SCENARIO), &(head + &best.scenario.file(Some(&find))))?;
        let diagram = diagram::draw(&run, &symptom.check).map_err(Error::input)?;
        write(&self.out.join("diagram.txt"), &diagram)?;
        let cause = figure(&run, &summary, &symptom.check, None).unwrap_or(diagram);
        write(&self.out.join(CAUSE), &cause)?;
        Ok((summary, find.failed))
    }

    fn write_result(&self, output: &mut Output, shrunk: &Shrunk, took: Duration) {
        let Shrunk { name, reduced, symptom, summary, trials, for_fix, settings, .. } = shrunk;
        let path = |name: &str| self.out.join(name).display().to_string();
        for file in [SCENARIO, CAUSE].into_iter().filter(|_| status::is_verbose()) {
            output.verbatim(&std::fs::read_to_string(path(file)).unwrap_or_default());
            output.gap();
        }
        let all = Symptom::all(summary);
        let own = all.iter().find(|one| one.name == symptom.name).unwrap_or(symptom);
        output.verdict(
            if shrunk.is_lost { "undecided" } else { "reduced" },
            Harm::of(&own.name).text,
        );
        let (label, faults) = faults_row(Some(reduced), &[]);
        output.row(label, &faults);
        output.row("evidence", &gist(&own.detail));
        output.row("settings", settings.as_deref().unwrap_or_default());
        let rate = format!("it occurred in {} of {}", trials.violated, counted(trials.runs, "run"));
        output.row(
            "rate",
            &match for_fix {
                Some(count) => format!("{rate}, so a fix has to pass {}", counted(count, "trial")),
                None if shrunk.is_lost => "it did not occur in the last runs".into(),
                None => "the time was too short to measure it, so no fix can be proved yet".into(),
            },
        );
        let is_late = took > self.lasts.saturating_add(Duration::from_secs(3));
        let late = if is_late { "; its first runs have taken longer than --for" } else { "" };
        output.row("time", &format!("{:.0} s{late}", took.as_secs_f64()));
        output.row("name", name);
        if let Some(program) = &summary.program {
            output.whole_row("program", &program.text());
        }
        output.gap();
        output.whole_row("scenario", &path(SCENARIO));
        output.whole_row("cause", &path(CAUSE));
        output.whole_row("report", &path("run/report.html"));
        let again = privileged(&["shrink", &path("run")]);
        if for_fix.is_none_or(|trials| trials > TRIALS_FEW) {
            output.whole_row(
                "next",
                &format!("{again}  # before your fix, with more --for or --runs"),
            );
        } else if !shrunk.is_smallest {
            output.whole_row("go on", &format!("{again}  # smaller scenarios are left to try"));
        }
        if for_fix.is_some() {
            let retest = privileged(&["retest", &path(SCENARIO)]);
            output.whole_row("next", &format!("{retest}  # after your fix, to prove it"));
        }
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
        let has_files = self.out.read_dir().is_ok_and(|mut files| files.next().is_some());
        if has_files && !self.replaces_earlier() {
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
