//! `raftq shrink`: makes the scenario of a run smaller, as long as its violation still occurs.

use super::runs::{Ended, Runs, first_line, violated, write, write_report};
use super::violation_rate::{Trials, rounds_for};
use super::{diagram, episodes, reductions, yaml};
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::clock::{Deadline, interrupted};
use raftq_common::error::Context;
use raftq_control::status::{self, Status};
use raftq_core::rules::table::steps::STEPS_MAX;
use raftq_report::cause::{figure, time_of};
use raftq_results::commands::privileged;
use raftq_results::directory::SCENARIO;
use raftq_results::facts::Fact;
use raftq_results::outcome::{HOLDS, UNDECIDED};
use raftq_results::statistics::Rate;
use raftq_results::stored_run::StoredRun;
use raftq_scenario::Scenario;
use serde_json::Value;
use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How many episodes a run has while the guilty one is looked for.
const SEARCHED: u64 = 10;

/// The last violated run of a scenario that is not yet kept.
const TRIAL: &str = "trial";

/// What to shrink, and how.
#[derive(Debug)]
pub struct Shrink {
    /// The directory of a run with a violation.
    pub run: PathBuf,
    /// The check that has to stay violated; by default the first.
    pub check: Option<String>,
    /// The number of runs that measure a rate, and the most by which a step is judged.
    pub runs: u64,
    /// The number of runs at a time.
    pub jobs: usize,
    /// How long smaller scenarios are tried.
    pub lasts: Duration,
    /// How long one run may take; by default this follows from its scenario.
    pub run_timeout: Option<Duration>,
    /// The directory of the result.
    pub out: PathBuf,
}

/// The runs of one `shrink`.
struct Search<'s> {
    shrink: &'s Shrink,
    status: &'s mut Status,
    runs: Runs<u64>,
    check: String,
    /// Why the last run without a result had none.
    failure: Option<Error>,
    /// The trials of the scenario whose run is kept.
    kept: Trials,
}

impl Shrink {
    /// Shrinks, and prints the result. Returns the exit code.
    pub fn run(&self, status: &mut Status) -> Result<u8, Error> {
        let (whole, check) = self.read()?;
        let runs = Runs::new(&self.out, self.run_timeout)?;
        let mut search =
            Search { shrink: self, status, runs, check, failure: None, kept: Trials::default() };
        let first = search.first(&whole)?;
        let before = first.1;
        let (kept, is_smallest) = search.reduce(first, Deadline::after(self.lasts))?;
        let (best, after) = search.confirm(kept)?;
        let _ = std::fs::remove_dir_all(self.out.join(TRIAL));
        let [was, is] = [before, after].map(|it| Rate::new(it.violated, it.runs).text());
        let head = format!("# Violates `{}`.\n# before: {was}\n# after:  {is}\n", search.check);
        let text = head + &yaml::text(&best);
        write(&self.out.join("scenario.yaml"), &text)?;
        let run = self.out.join("run");
        write_report(&run)?;
        let diagram = diagram::draw(&run, &search.check).map_err(Error::input)?;
        write(&self.out.join("diagram.txt"), &diagram)?;
        let summary = StoredRun::at(&run).summary().map_err(Error::input)?;
        let cause = figure(&run, &summary, &search.check, None);
        cause.iter().try_for_each(|cause| write(&self.out.join("cause.txt"), cause))?;
        let out = self.out.display();
        let more = if is_smallest {
            String::new()
        } else {
            format!("  go on     {}\n", privileged(&["shrink", &run.to_string_lossy()]))
        };
        let cause = cause.unwrap_or(diagram);
        let again = privileged(&["run", &format!("{out}/scenario.yaml")]);
        status::print(&format!("\n{text}\n{cause}\n  again     {again}\n"));
        status::print(&format!("  report    {out}/run/report.html\n{more}"));
        Ok(if after.violated > 0 { HOLDS } else { UNDECIDED })
    }

    /// The scenario of the run, and the check.
    fn read(&self) -> Result<(Value, String), Error> {
        let run = StoredRun::at(&self.run);
        let replace = run.recipe().and_then(|recipe| run.replacements(&recipe));
        let (scenario, _) = Scenario::load(&run.path(SCENARIO), &replace.map_err(Error::input)?)?;
        let summary = run.summary().map_err(Error::input)?;
        let checks: Vec<&str> = violated(&summary).map(|finding| finding.check.as_str()).collect();
        let is_meant =
            |check: &&&str| self.check.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(check));
        let Some(check) = checks.iter().find(is_meant) else {
            let what = if checks.is_empty() {
                "nothing".into()
            } else {
                format!("only {}", checks.join(", "))
            };
            return Err(Error::input(format!("{} has violated {what}", self.run.display())));
        };
        if self.out.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            return Err(Error::input(format!(
                "{} has files; choose another directory with --out",
                self.out.display()
            )));
        }
        let mut tree = scenario.tree();
        tree["about"].take();
        if *check != CheckName::Progress.word() {
            episodes::expect_nothing(&mut tree);
        }
        Ok((tree, (*check).to_owned()))
    }
}

impl Search<'_> {
    /// The scenario to begin with, and its rate: the last episodes of the run that are enough, or
    /// else all of it.
    fn first(&mut self, whole: &Value) -> Result<(Value, Trials), Error> {
        let all = episodes::split(whole).len();
        let summary = StoredRun::at(&self.shrink.run).summary().map_err(Error::input)?;
        let begun = episodes_begun(&self.shrink.run, time_of(&summary, &self.check));
        let begun = usize::try_from(begun).unwrap_or(all).clamp(1, all.max(1));
        let counts = std::iter::successors(Some(1), |count| Some(count * 2));
        let is_one_round = whole["rounds"].is_null() && episodes::can_repeat(whole);
        let parts = counts.take_while(|count| is_one_round && *count < 2 * begun).map(|count| {
            let part = episodes::only(whole, begun.saturating_sub(count)..begun);
            let what = format!("episodes {} to {begun}", begun.saturating_sub(count) + 1);
            (what, with_rounds(part, SEARCHED.div_ceil(count as u64)))
        });
        let mut runs = 0;
        for (what, part) in parts.chain([("the whole scenario".into(), whole.clone())]) {
            self.status.say(&format!("measuring how often `{}` is violated by {what}", self.check));
            // An estimate needs no more than three violations.
            let trials = self.trials(&part, self.shrink.jobs, |it| it.violated >= 3)?;
            if trials.violated > 0 {
                self.keep(trials)?;
                return Ok((part, trials));
            }
            runs += trials.runs;
        }
        let why = format!("the violation did not occur again in {runs} runs; try more with --runs");
        Err(self.failure.take().unwrap_or(Error { code: UNDECIDED, ..Error::new(why) }))
    }

    /// Tries smaller scenarios. Returns all that were kept, and whether none is left to try.
    fn reduce(
        &mut self,
        first: (Value, Trials),
        deadline: Deadline,
    ) -> Result<(Vec<Value>, bool), Error> {
        let (mut best, mut pooled) = first;
        let Trials { runs, violated, .. } = pooled;
        self.status.say(&format!("{violated} of {runs}. Ctrl-C keeps the smallest so far"));
        // All that was kept counts for the rate, so one lucky or unlucky test changes little.
        let (mut undone, mut kept) = (HashSet::new(), vec![best.clone()]);
        while !deadline.passed() && !interrupted() {
            write(&self.shrink.out.join("scenario.yaml"), &yaml::text(&best))?;
            let Some((attempt, next)) = untried(&best, &self.check, &undone) else {
                return Ok((kept, true));
            };
            let rate = pooled.rate();
            let next = with_rounds(next, rounds_for(rate));
            // Two runs decide most tests.
            let trials =
                self.trials(&next, self.shrink.jobs.min(2), |it| it.decide(rate).is_some())?;
            let is_kept = trials.is_kept(rate) && !interrupted();
            let what = &attempt.0;
            let word = if is_kept { "kept" } else { "undone" };
            self.status.say(&format!("{word:6}  {} of {}  {what}", trials.violated, trials.runs));
            if is_kept {
                pooled.violated += trials.violated;
                pooled.rounds += trials.rounds;
                kept.push(next.clone());
                best = next;
                self.keep(trials)?;
            } else {
                undone.insert(attempt);
            }
        }
        Ok((kept, false))
    }

    /// Measures the last scenario in new runs. If its rate has fallen, it gets more rounds, and if
    /// that is not enough, earlier ones are measured.
    fn confirm(&mut self, mut kept: Vec<Value>) -> Result<(Value, Trials), Error> {
        let mut best: Option<(Value, Trials)> = None;
        let mut has_more_rounds = false;
        while let Some(scenario) = kept.last().cloned().map(finished) {
            let trials = self.trials(&scenario, self.shrink.jobs, |_| false)?;
            if interrupted() && trials.violated == 0 && best.is_none() {
                return Ok((kept.pop().unwrap_or(scenario), self.kept));
            }
            if best.as_ref().is_none_or(|(_, best)| trials.violated > best.violated) {
                best = Some((scenario.clone(), trials));
                self.keep(trials)?;
            }
            if trials.is_reliable() || interrupted() {
                break;
            }
            let more = with_rounds(scenario.clone(), rounds_for(trials.rate()));
            has_more_rounds = !has_more_rounds && trials.violated > 0 && more != scenario;
            kept.truncate(if has_more_rounds { kept.len() - 1 } else { kept.len() / 2 });
            kept.extend(has_more_rounds.then_some(more));
            let next = if has_more_rounds { "trying more rounds" } else { "going back" };
            if !kept.is_empty() {
                self.status
                    .say(&format!("only {} of {} new runs; {next}", trials.violated, trials.runs));
            }
        }
        Ok(best.expect("the first scenario is always kept"))
    }

    /// Runs a scenario until it `is_clear`, or as often as `--runs` allows. Keeps the directory of
    /// a violated run.
    fn trials(
        &mut self,
        scenario: &Value,
        jobs: usize,
        is_clear: impl Fn(&Trials) -> bool,
    ) -> Result<Trials, Error> {
        let (mut trials, mut started, mut ended) = (Trials::default(), 0, BTreeMap::new());
        let per_round = episodes::split(scenario).len().max(1) as u64;
        while trials.runs < self.shrink.runs && !is_clear(&trials) {
            // Violated runs end sooner, so results count in the order of their starts.
            if let Some(run) = ended.remove(&trials.runs) {
                let is_violated = self.is_violated(&run);
                let at = run.result.as_ref().ok().and_then(|it| time_of(it, &self.check));
                trials.add(episodes_begun(&run.run(), at).div_ceil(per_round), is_violated);
                if is_violated {
                    run.keep(&self.shrink.out.join(TRIAL))?;
                }
                continue;
            }
            while started < self.shrink.runs && started < trials.runs + jobs as u64 {
                let mut scenario = scenario.clone();
                // Steps draw their nodes, and the result must not depend on one draw.
                if !scenario["steps"].is_null() {
                    scenario["seed"] = started.into();
                }
                self.runs.start(started, &scenario)?;
                started += 1;
            }
            let Some((number, run)) = self.runs.wait() else { break };
            ended.insert(number, run);
        }
        self.runs.cancel();
        Ok(trials)
    }

    /// Makes a violated run of the last trials the run of the result.
    fn keep(&mut self, trials: Trials) -> Result<(), Error> {
        if trials.violated == 0 {
            return Ok(());
        }
        self.kept = trials;
        let (from, to) = (self.shrink.out.join(TRIAL), self.shrink.out.join("run"));
        let _ = std::fs::remove_dir_all(&to);
        std::fs::rename(from, &to).context(|| format!("cannot write {}", to.display()))
    }

    fn is_violated(&mut self, run: &Ended) -> bool {
        match &run.result {
            Ok(summary) => violated(summary).any(|finding| finding.check == self.check),
            Err(error) => {
                self.status
                    .say(&format!("a run has no result: {}", first_line(&error.to_string())));
                self.failure = Some(error.clone());
                false
            }
        }
    }
}

/// The description of a reduction, and which of how many with that description it is.
type Attempt = (String, usize, usize);

/// The next smaller scenario whose reduction was not `undone` before.
fn untried(best: &Value, check: &str, undone: &HashSet<Attempt>) -> Option<(Attempt, Value)> {
    let (mut all, mut texts) = (reductions::all(best, check), HashSet::new());
    all.retain(|(_, scenario)| texts.insert(yaml::text(scenario)));
    all.iter().enumerate().find_map(|(i, (what, scenario))| {
        let alike = |some: &[(String, Value)]| some.iter().filter(|it| it.0 == *what).count();
        let attempt = (what.clone(), alike(&all[..i]), alike(&all));
        (!undone.contains(&attempt)).then(|| (attempt, scenario.clone()))
    })
}

/// How many episodes a run has begun until this time of its clock. Steps go on for a while after a
/// violation, since histories are not judged all the time.
fn episodes_begun(run: &Path, until_ns: Option<u64>) -> u64 {
    let waits = StoredRun::at(run).facts().filter_map(|it| match it.fact {
        Fact::Waited { what, took_ns, .. } => until_ns
            .is_none_or(|until| it.run_ns.saturating_sub(took_ns) <= until)
            .then_some(what == "heal"),
        _ => None,
    });
    let count = |(begun, is_healed): (u64, bool), heals| (begun + u64::from(is_healed), heals);
    waits.fold((0, true), count).0
}

/// The scenario with so many rounds, if its steps can be repeated.
fn with_rounds(mut scenario: Value, rounds: u64) -> Value {
    if episodes::can_repeat(&scenario) {
        let steps = scenario["steps"].as_array().map_or(1, Vec::len);
        let rounds = rounds.min((STEPS_MAX / 2 / steps).max(1) as u64);
        scenario["rounds"] = Some(rounds).filter(|rounds| *rounds > 1).into();
    }
    scenario
}

/// The scenario without what only a hunt needs.
fn finished(mut scenario: Value) -> Value {
    if scenario["steps"].is_array() {
        episodes::remove_unused_names(&mut scenario);
        for key in ["seed", "warm_up", "settle"] {
            scenario[key] = Value::Null;
        }
        if scenario["rules"].as_array().is_some_and(Vec::is_empty) {
            scenario["rules"] = Value::Null;
        }
        if let Some([only]) = scenario["load"].as_array().map(Vec::as_slice) {
            scenario["load"] = only.clone();
        }
    }
    scenario
}
