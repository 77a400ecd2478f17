//! `raftq retest`: runs finds again, and says of each whether it is fixed.

pub(crate) mod series;
mod stretched;
pub(crate) mod tally;

use super::find_file::{self, FindFile};
use super::runs::{Ended, Runs, first_line, write};
use super::state::find_story::FAULTS_MAX;
use super::state::whole_line;
use super::symptom::{Symptom, last_log_line};
use super::{fault_words, jobs, yaml};
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::clock::{Deadline, interrupted, now, since};
use raftq_common::error::Context as _;
use raftq_common::ledger::Ledger;
use raftq_common::text::{counted, first_of, shown};
use raftq_control::status::{self, Status};
use raftq_kernel::terminal::output::Output;
use raftq_report::gist;
use raftq_results::commands::privileged;
use raftq_results::directory::{Reserved, is_free};
use raftq_results::harm::Harm;
use raftq_results::junit;
use raftq_results::verdict_stored::Finding;
use raftq_scenario::Replacements;
use serde_json::{Value, json};
use series::{Keep, Series, excerpt};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tally::{Tally, Verdict};

/// The file with the results, and its version.
const RESULTS: &str = "retest.json";
const VERSION: u32 = 1;

/// Which finds to run, and how.
#[derive(Debug)]
pub struct Retest {
    /// Files of finds, and directories with such files.
    pub paths: Vec<PathBuf>,
    /// What replaces the values of each file.
    pub replace: Replacements,
    /// How much each find gets.
    pub effort: Effort,
    /// How long one run may take; by default this follows from its scenario.
    pub run_timeout: Option<Duration>,
    /// The directory of the results; by default a new one in `runs`.
    pub out: Option<PathBuf>,
}

/// How much is spent on one find.
#[derive(Clone, Copy, Debug)]
pub struct Effort {
    /// The exact number of runs that are not stretched; by default as many as the verdict needs.
    pub runs: Option<u64>,
    /// The number of runs at a time.
    pub jobs: Option<u8>,
    /// How long runs are started.
    pub lasts: Duration,
}

impl Retest {
    /// Runs the finds, and prints their verdicts. Returns the exit code.
    pub fn run(&self, status: &mut Status) -> Result<u8, Error> {
        let finds = self.read(status)?;
        let reserved = self.out.is_none().then(|| Reserved::new(Path::new("runs"), "retest"));
        let reserved = reserved.transpose().context(|| "cannot write runs".into())?;
        let out = self.out.as_deref().or(reserved.as_ref().map(Reserved::path)).expect("either");
        is_free(out).map_err(|why| Error::input(format!("{}: {why}", out.display())))?;
        let mut runs = Runs::<()>::new(out, self.run_timeout)?;
        let (mut cases, mut results, mut ledger) = (Vec::new(), Vec::new(), Ledger::default());
        for (number, file) in (1..).zip(&finds) {
            let (path, began) = (shown(&file.path.to_string_lossy()).into_owned(), now());
            let of = (finds.len() > 1).then(|| format!(" ({number} of {})", finds.len()));
            status.say(&format!("retesting {path}{}", of.unwrap_or_default()));
            if let Some(why) = &file.unprovable {
                status.warn(&format!("these runs cannot show a fix: {why}"));
            }
            let evidence = out.join(format!("{number}"));
            let (tally, others) = self.effort.test(file, &mut runs, &evidence, status)?;
            ledger += tally.result();
            let case = finding(path, &tally, &evidence, &others)?;
            let mut output = Output::for_stdout();
            write_result(&mut output, (file, &tally), (&evidence, &others), since(began));
            status.clear();
            status::print_result(false, &(output.finish() + "\n"));
            let word = tally.verdict().word();
            let mut result = json!(tally);
            (result["file"], result["name"]) = (json!(case.check), file.name().into());
            (result["verdict"], result["reason"]) = (word.into(), tally.reason().into());
            results.push(result);
            cases.push((
                Finding { detail: format!("{word}: {}", case.detail), ..case },
                since(began),
            ));
        }
        if interrupted() {
            status.warn("interrupted before all runs were made");
        }
        let all = json!({ "raftq_retest": VERSION, "finds": results });
        write(&out.join(RESULTS), &format!("{all:#}\n"))?;
        junit::write(out, junit::of_findings("retest", &cases)).map_err(Error::new)?;
        status::print(&format!("  JUnit     {}\n", out.join(junit::JUNIT).display()));
        Ok(ledger.verdict().exit_code())
    }

    /// Reads all files and their adapters, before anything runs.
    fn read(&self, status: &mut Status) -> Result<Vec<FindFile>, Error> {
        let mut all = Vec::new();
        for path in &self.paths {
            let (finds, others) = find_file::collect(path, &self.replace)?;
            for other in others {
                status.warn(&format!(
                    "{} has no `find`, and is not run",
                    shown(&other.to_string_lossy())
                ));
            }
            all.extend(finds);
        }
        for file in &mut all {
            if self.replace.adapter.is_none() && file.unprovable.is_none() {
                file.unprovable = find_file::other_adapter(&file.scenario.cluster.adapter);
            }
            let adapter = yaml::load(&file.scenario.json())?.load_adapter();
            let hint = "its paths start at the working directory; --adapter names another adapter";
            let wrong = |e| Error::input_with_hint(format!("{}: {e}", file.path.display()), hint);
            adapter.map_err(wrong)?;
        }
        Ok(all)
    }
}

/// The result of a find as a test case. Another violation fails it, too, and its run is kept.
fn finding(
    path: String,
    tally: &Tally,
    evidence: &Path,
    others: &[Other],
) -> Result<Finding, Error> {
    let mut lines = vec![tally.reason()];
    lines.extend((!tally.evidence.is_empty()).then(|| excerpt(&tally.evidence)));
    lines
        .extend(evidence.exists().then(|| format!("report    {}/report.html", evidence.display())));
    for (number, Other { symptom, is_proven, ended, .. }) in (1..).zip(others) {
        let (run, name) = (other_run(evidence, number), shown(&symptom.name));
        ended.keep(&run)?;
        if *is_proven {
            lines.push(format!("also violated: {name}: {}", first_line(&symptom.detail)));
            lines.push(format!("reduce    {}", privileged(&["shrink", &run.to_string_lossy()])));
        } else {
            lines.push(format!("suspicion: {name}: {}", whole_line(&symptom.detail)));
            lines.push(format!("report    {}/report.html", run.display()));
        }
    }
    Ok(Finding::new(path, tally.result(), lines.join("\n")))
}

/// The directory of the run with another violation.
fn other_run(evidence: &Path, number: usize) -> PathBuf {
    evidence.with_extension(format!("also-{number}"))
}

/// Writes the result of a find for people.
fn write_result(
    output: &mut Output,
    (file, tally): (&FindFile, &Tally),
    (evidence, others): (&Path, &[Other]),
    took: Duration,
) {
    let harm = Harm::worst(file.find.violates.iter().map(String::as_str));
    output.verdict(tally.verdict().heading(), &file.name());
    output.row("bug", harm.map_or("", |harm| harm.text));
    let faults = first_of(&fault_words::of_scenario(&file.scenario), FAULTS_MAX, ", ");
    output.row("faults", if faults.is_empty() { "none" } else { &faults });
    output.row("result", &tally.reason());
    let said = if status::is_verbose() { excerpt(&tally.evidence) } else { gist(&tally.evidence) };
    output.row("evidence", &said);
    if file.find.violates == [CheckName::Processes.word()]
        && let Some(line) = last_log_line(&tally.evidence)
    {
        output.row("log", line);
        output.row("doubt", "any exit counts as this bug, so compare that line with the find's");
    }
    output.whole_row("find", &file.path.to_string_lossy());
    if let Some(program) = &tally.program {
        output.whole_row("program", program);
    }
    output.row("time", &format!("{:.0} s", took.as_secs_f64()));
    if evidence.exists() {
        output.whole_row("report", &evidence.join("report.html").to_string_lossy());
    }
    for (number, Other { symptom, is_proven, .. }) in (1..).zip(others) {
        let (run, harm) = (other_run(evidence, number), Harm::of(&symptom.name).text);
        let text = format!("{harm} ({}): {}", symptom.name, gist(&symptom.detail));
        output.row(if *is_proven { "new bug" } else { "suspicion" }, &text);
        if *is_proven {
            output.whole_row("next", &privileged(&["shrink", &run.to_string_lossy()]));
        } else {
            output.whole_row("report", &run.join("report.html").to_string_lossy());
        }
    }
    match tally.verdict() {
        Verdict::Fixed => {
            output.row("next", "hunt again: a change may only hide a bug from these steps");
        }
        Verdict::StillThere => output.row("next", "fix the bug, and repeat this command"),
        Verdict::NotReached => {}
    }
}

/// The first run with a doubt, or with a violation that is not that of the find.
pub(crate) struct Other {
    symptom: Symptom,
    is_proven: bool,
    pub(crate) scenario: Value,
    pub(crate) ended: Ended,
}

impl Effort {
    /// Runs a find. The run that says most about its verdict is kept in `evidence`.
    pub(crate) fn test<T: Default>(
        &self,
        file: &FindFile,
        runs: &mut Runs<T>,
        evidence: &Path,
        status: &mut Status,
    ) -> Result<(Tally, Vec<Other>), Error> {
        let mut series = Series::new(file, jobs::for_repeats(self.jobs) as u64, self.runs);
        let (mut running, mut others, mut seeds) = (BTreeMap::new(), Vec::new(), 1..);
        // Rules were reduced with the nodes that their own seed draws.
        let keeps_seed = file.scenario.steps.is_empty() && file.find.name.is_some();
        let (deadline, mut is_late) = (Deadline::after(self.lasts), false);
        while !interrupted() && !series.is_decided() {
            while !deadline.passed()
                && let Some(planned) = series.start()
            {
                let seeded = planned.scenario.with_seed(seeds.next().unwrap_or_default());
                let scenario = if keeps_seed { planned.scenario } else { &seeded }.json();
                runs.start(T::default(), &scenario)?;
                running.insert(runs.last_number(), (planned, scenario));
            }
            if deadline.passed() && runs.count() > 0 && !std::mem::replace(&mut is_late, true) {
                status.say(&format!(
                    "the time is over; waiting for {}",
                    counted(runs.count(), "run")
                ));
            }
            // Each run is awaited: one that hangs is the last to end.
            let Some((_, ended)) = runs.wait() else { break };
            let (planned, scenario) = running.remove(&ended.number).expect("it was started here");
            match series.count(&planned, &ended)? {
                None => {}
                Some(Keep::Evidence) => ended.keep(evidence)?,
                Some(Keep::Other { symptom, is_proven }) => {
                    others.push(Other { symptom, is_proven, scenario, ended });
                }
            }
            status.step(&series.tally.reason());
        }
        runs.cancel();
        Ok((series.tally, others))
    }
}
