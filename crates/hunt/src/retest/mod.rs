//! `raftq retest`: runs finds again, and says of each whether it is fixed.

pub(crate) mod tally;

use super::find_file::{self, FindFile};
use super::runs::{Ended, Runs, first_line, write};
use super::state::whole_line;
use super::symptom::{self, Symptom};
use super::{jobs, trigger, yaml};
use raftq_common::Error;
use raftq_common::clock::{Deadline, interrupted, now, since};
use raftq_common::error::Context as _;
use raftq_common::text::shown;
use raftq_control::status::{self, Status};
use raftq_experiment::node_states;
use raftq_results::commands::privileged;
use raftq_results::directory::{Reserved, is_free};
use raftq_results::facts::NodeState;
use raftq_results::gap::Missing;
use raftq_results::junit;
use raftq_results::outcome::{BAD_INPUT, HOLDS, UNDECIDED, VIOLATED};
use raftq_results::stored_run::StoredRun;
use raftq_results::verdict_stored::{Finding, Summary};
use raftq_results::verdicts::CheckVerdict;
use raftq_scenario::{Find, Replacements};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tally::{Tally, Verdict};

/// The file with the results, and its version.
const RESULTS: &str = "retest.json";
const VERSION: u32 = 1;

/// How many lines of a violation or an error are printed.
const LINES_MAX: usize = 14;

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
    /// The exact number of runs; by default as many as the verdict needs.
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
        let (mut cases, mut results) = (Vec::new(), Vec::new());
        for (number, file) in (1..).zip(&finds) {
            let (path, began) = (shown(&file.path.to_string_lossy()).into_owned(), now());
            status.say(&format!("running {path} ({number} of {})", finds.len()));
            let evidence = out.join(format!("{number}"));
            let (tally, others) = self.effort.test(file, &mut runs, &evidence)?;
            let case = finding(path, &tally, &evidence, &others)?;
            let (word, detail) = (tally.verdict().word(), case.detail.replace('\n', "\n  "));
            status::print(&format!("{word}: {} in {}\n  {detail}\n", file.name(), case.check));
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
        status::print(&format!("\n  JUnit     {}\n", out.join(junit::JUNIT).display()));
        let has = |verdict| cases.iter().any(|it| it.0.verdict == verdict);
        Ok(match (has(CheckVerdict::Violated), has(CheckVerdict::Undecided)) {
            (true, _) => VIOLATED,
            (false, true) => UNDECIDED,
            (false, false) => HOLDS,
        })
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
        for file in &all {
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
    for (number, (symptom, ended)) in (1..).zip(others) {
        let run = evidence.with_extension(format!("also-{number}"));
        ended.keep(&run)?;
        lines.push(format!(
            "also violated: {}: {}",
            shown(&symptom.name),
            first_line(&symptom.detail)
        ));
        lines.push(format!("reduce    {}", privileged(&["shrink", &run.to_string_lossy()])));
    }
    let verdict = match tally.verdict() {
        Verdict::Fixed if tally.others.is_empty() => CheckVerdict::Holds,
        Verdict::NotReached if tally.others.is_empty() => CheckVerdict::Undecided,
        _ => CheckVerdict::Violated,
    };
    Ok(Finding {
        verdict,
        ..Finding::new(path, raftq_common::ledger::Ledger::default(), lines.join("\n"))
    })
}

/// A violation that is not that of the find, and its first run.
type Other = (Symptom, Ended);

impl Effort {
    /// Runs a find. The run that says most about its verdict is kept in `evidence`.
    pub(crate) fn test<T: Default>(
        &self,
        file: &FindFile,
        runs: &mut Runs<T>,
        evidence: &Path,
    ) -> Result<(Tally, Vec<Other>), Error> {
        let mut others = Vec::new();
        let (mut tally, deadline) = (Tally::new(&file.find), Deadline::after(self.lasts));
        let (mut jobs, mut seeds) = (jobs::for_repeats(self.jobs) as u64, 1..);
        while !interrupted() && (self.runs.is_some() || tally.verdict() != Verdict::StillThere) {
            let left =
                self.runs.map_or_else(|| tally.runs_left(), |all| all.saturating_sub(tally.runs));
            while (runs.count() as u64) < jobs.min(left) && !deadline.passed() {
                // Rules were reduced with the nodes that their own seed draws.
                let keeps_seed = file.scenario.steps.is_empty() && file.find.name.is_some();
                let seeded = file.scenario.with_seed(seeds.next().unwrap_or_default());
                runs.start(
                    T::default(),
                    &if keeps_seed { &file.scenario } else { &seeded }.json(),
                )?;
            }
            // Each run is awaited: one that hangs is the last to end.
            let Some((_, ended)) = runs.wait() else { break };
            let symptoms: Vec<Symptom> = ended.result.iter().flat_map(Symptom::all).collect();
            if jobs > 1 && !symptoms.is_empty() && symptoms.iter().all(Symptom::is_about_time) {
                // The other runs may have slowed it down, so all begins again, one at a time.
                runs.cancel();
                let found = std::mem::take(&mut tally.others);
                (jobs, tally) = (1, Tally::new(&file.find));
                tally.others = found;
            } else if count(&file.find, &ended, &symptoms, &mut tally)? {
                ended.keep(evidence)?;
            } else if tally.others.len() > others.len() {
                others.push((symptoms[0].clone(), ended));
            }
        }
        runs.cancel();
        Ok((tally, others))
    }
}

/// Counts a run. Returns whether it is better evidence than the earlier ones.
fn count(find: &Find, ended: &Ended, all: &[Symptom], tally: &mut Tally) -> Result<bool, Error> {
    let summary = match &ended.result {
        Ok(summary) => summary,
        Err(error) if error.code == BAD_INPUT => return Err(error.clone()),
        Err(error) => {
            tally.miss(excerpt(&error.to_string()));
            return Ok(false);
        }
    };
    let says = |check: &str, words: &String| {
        summary.findings.iter().any(|it| it.check == check && it.detail.contains(words))
    };
    let is_own = |one: &&Symptom| {
        find.violates.iter().any(|it| one.is_still(it))
            && find.says.iter().all(|it| says(&one.check, it))
    };
    let is_first = tally.verdict() != Verdict::StillThere;
    if let Some(own) = all.iter().find(is_own) {
        tally.fail(&own.detail);
        return Ok(is_first);
    }
    tally.others.extend(all.first().map(|it| it.name.clone()));
    if let Some(why) = why_unchecked(find, summary).or_else(|| still_starting(&ended.run())) {
        tally.miss(first_line(&why));
        return Ok(is_first && all.is_empty());
    }
    let mut rounds = trigger::rounds(&ended.run(), all.first().and_then(|it| it.at));
    // Another violation ends the steps, perhaps before this one could show.
    rounds.pop_if(|_| !all.is_empty() && !find.trigger.is_empty());
    tally.pass(&find.trigger, &rounds);
    Ok(false)
}

/// The beginning of a text that may have the output of a node.
fn excerpt(text: &str) -> String {
    text.lines().take(LINES_MAX).map(whole_line).collect::<Vec<_>>().join("\n")
}

/// Says so if a run has ended before a restarted node responded, which may yet have failed.
fn still_starting(run: &Path) -> Option<String> {
    let facts: Vec<_> = StoredRun::at(run).facts().collect();
    let mut states = node_states::at(&facts, u64::MAX).into_iter();
    let (node, _) = states.find(|(_, state)| *state == NodeState::Starting)?;
    Some(format!("it ended while {node} was starting; add `rejoins` to `checks`"))
}

/// Whether only messages are missing, and the histories of the clients show a find.
fn needs_no_wire(find: &Find, summary: &Summary) -> bool {
    let checks = || summary.histories.iter().flat_map(|(_, judged)| &judged.checks);
    let is_of_history = |name: &String| checks().any(|it| symptom::is_within(name, it.name.word()));
    !summary.gaps.is_empty()
        && summary.gaps.iter().all(|gap| gap.missing == Missing::Messages)
        && find.violates.iter().all(is_of_history)
}

/// Why a run without the violation of a find could not have shown it.
fn why_unchecked(find: &Find, summary: &Summary) -> Option<String> {
    let open = || summary.findings.iter().find(|it| it.verdict == CheckVerdict::Undecided);
    let why = || open().map(|it| &it.detail).or(summary.gaps.first().map(|it| &it.cause)).cloned();
    let names = find.violates.join("`, `");
    let is_judged = [HOLDS, VIOLATED].contains(&summary.exit_code) || needs_no_wire(find, summary);
    match find.violates.iter().filter_map(|it| symptom::holds(summary, it)).min() {
        _ if !is_judged => Some(why().unwrap_or_default()),
        Some(true) => None,
        Some(false) if find.says.is_some() => Some(format!("`{names}` does not match `says`")),
        Some(false) => Some(why().unwrap_or(format!("`{names}` is violated in another way"))),
        None if summary.network.wire.is_none() => {
            Some(format!("the run has not checked `{names}`; invariants need a `protocol`"))
        }
        None => Some(format!("the run has not checked `{names}`")),
    }
}
