//! `raftq check`: judges stored histories, and recorded Raft messages.
//!
//! Each file has a result of its own. If one cannot be read, the others are still judged, but the
//! command ends with the exit code for bad input.

mod run_summary;

use raftq_common::text::shown;
use raftq_control::signal_requests::print_refusal;
use raftq_control::status::{self, Status};
use raftq_datapath::monitor::wire_check;
use raftq_experiment::judge::{NotJudged, judge};
use raftq_harness::check::{Budget, Evidence, Judgement, Verdict, Watch};
use raftq_harness::history;
use raftq_harness::system::Isolation;
use raftq_harness::workloads::{self, judge_calls};
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use raftq_results::directory::{SUMMARY, WIRE, WIRE_PLAIN, is_history};
use raftq_results::outcome::{BAD_INPUT, HOLDS, UNDECIDED, VIOLATED};
use raftq_results::verdicts::CheckVerdict;
use raftq_results::wire_outcome::WireOutcome;
use serde_json::{Value, json};
use std::cell::Cell;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

/// Arguments of `raftq check`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct CheckArgs {
    /// Histories: history.jsonl; history.edn, history.txt or jepsen.log of Jepsen; Raft messages in
    /// wire.jsonl.gz; the directory of a run of raftq or Jepsen; - for standard input
    #[arg(required = true, value_name = "HISTORY")]
    histories: Vec<PathBuf>,
    #[command(flatten)]
    budget: BudgetArg,
    /// Initial value of registers, such as 0 or "a" [default: none; in Jepsen's files unknown]
    #[arg(long, value_name = "VALUE", value_parser = history::value)]
    initial: Option<Value>,
    /// What the system promises for transactions [default: as in the history, or
    /// strict-serializable]
    #[arg(long, value_name = "LEVEL", ignore_case = true)]
    isolation: Option<Isolation>,
    /// Print the result as one JSON document on stdout
    #[arg(long)]
    json: bool,
    /// Print the verdicts without the evidence
    #[arg(long, short)]
    quiet: bool,
}

/// How much work judging may take.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(super) struct BudgetArg {
    /// Limit the work of judging: configurations to remember for one key or directory before it is
    /// undecided; at most 256 bytes each
    #[arg(long = "budget", value_name = "N", default_value_t = Budget::default().configurations)]
    configurations: usize,
}

impl From<BudgetArg> for Budget {
    fn from(arg: BudgetArg) -> Self {
        Self { configurations: arg.configurations }
    }
}

/// Judges each file. The exit code is that of the worst result.
pub(super) fn run(args: &CheckArgs) -> ExitCode {
    let (mut worst, mut all) = (HOLDS, Vec::new());
    let interrupted = Cell::new(false);
    'files: for given in &args.histories {
        let paths = match histories(given) {
            Ok(paths) => paths,
            Err(e) => {
                worst = severer(worst, BAD_INPUT);
                all.extend(refused(args.json, given, &e));
                continue;
            }
        };
        let (others, mut judgements) = (std::mem::replace(&mut worst, HOLDS), Vec::new());
        let mut messages = None;
        for path in &paths {
            if wire_check::is_record(path) {
                let outcome = wire_check::check(path);
                messages = outcome.as_ref().ok().map(|it| it.coverage.messages);
                let (code, said) = wire(args, path, outcome);
                worst = severer(worst, code);
                all.extend(said);
                continue;
            }
            match judged(args, path, &interrupted) {
                Ok(judgement) => {
                    worst = severer(worst, judgement.ledger().verdict().exit_code());
                    if args.json {
                        all.push(json!({ "history": path, "judgement": judgement }));
                    } else {
                        status::print(&format!(
                            "{}: {}",
                            named(path),
                            printed(&judgement, args.quiet)
                        ));
                    }
                    judgements.push((path.as_path(), judgement));
                }
                Err(e) => {
                    worst = severer(worst, BAD_INPUT);
                    all.extend(refused(args.json, path, &e));
                }
            }
            if interrupted.get() {
                worst = severer(severer(worst, others), UNDECIDED);
                break 'files;
            }
        }
        if worst == HOLDS
            && let Some((verdict, why)) = run_summary::objection(given, &judgements, messages)
        {
            worst = verdict.exit_code();
            if args.json {
                all.push(json!({ "history": given, "verdict": verdict, "why": why }));
            } else {
                status::print(&format!("{}: {verdict} ({})\n", named(given), shown(&why)));
            }
        }
        worst = severer(worst, others);
    }
    if args.json {
        status::print_json(&(serde_json::to_string_pretty(&all).unwrap_or_default() + "\n"));
    }
    ExitCode::from(worst)
}

/// Judges one history. Ctrl-C ends this with the result so far, and sets `ended`.
fn judged(args: &CheckArgs, path: &Path, ended: &Cell<bool>) -> Result<Judgement, String> {
    let unable = |e: io::Error| format!("cannot set up signal handling ({e})");
    // Signals are blocked before the judging thread starts, so that it inherits the mask, and only
    // until it ends: nothing else in this command reads them.
    let signals = Signals::block().map_err(unable)?;
    let interrupted = || {
        while let Some(signal_request) = signals.next(SignalPhase::Reading, print_refusal) {
            let goes_on = signal_request == SignalRequest::Stop && signals.stop_here().is_ok();
            ended.set(ended.get() || !goes_on);
        }
        ended.get()
    };
    let (file, initial, budget) = (path.to_owned(), args.initial.clone(), args.budget.into());
    let isolation = args.isolation;
    let work = move |watch: Watch<'_>| {
        let mut calls = workloads::read_history(&file)?;
        calls.initial = initial.or(calls.initial);
        calls.header.isolation = isolation.or(calls.header.isolation);
        judge_calls(&calls, budget, watch)
    };
    let judged = judge(path, &mut Status::new(args.quiet), interrupted, work);
    interrupted();
    signals.unblock().map_err(unable)?;
    judged.map_err(|why| match why {
        NotJudged::Input(error) => error.to_string(),
        NotJudged::Interrupted => format!("interrupted while reading {}", named(path)),
        NotJudged::Failed(why) => format!("{}: {why}", named(path)),
    })
}

/// Files of Jepsen with the same operations; the first that exists is read.
const JEPSEN: [&str; 3] = ["history.edn", "history.txt", "jepsen.log"];

/// Returns the files to judge: for a run's directory, its histories.
fn histories(given: &Path) -> Result<Vec<PathBuf>, String> {
    // Scripts name the file of version 1 of a run's directory.
    if given.ends_with(WIRE_PLAIN) && !given.exists() && given.with_file_name(WIRE).is_file() {
        return Ok(vec![given.with_file_name(WIRE)]);
    }
    if !given.is_dir() {
        return Ok(vec![given.to_owned()]);
    }
    let listed = fs::read_dir(given).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = listed.map_err(|e| format!("cannot read {}: {e}", given.display()))?;
    let mut names: Vec<String> =
        entries.iter().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    let plain = |name: &str| name.strip_suffix(".gz").unwrap_or(name).to_owned();
    let is_raftq = |name: &&String| {
        let name = plain(name);
        name == WIRE_PLAIN || is_history(&name)
    };
    let found: Vec<PathBuf> = names.iter().filter(is_raftq).map(|name| given.join(name)).collect();
    if !found.is_empty() {
        return Ok(found);
    }
    let of_jepsen = JEPSEN.iter().find_map(|file| names.iter().find(|name| plain(name) == *file));
    if let Some(name) = of_jepsen {
        return Ok(vec![given.join(name)]);
    }
    if names.iter().any(|name| name == SUMMARY) {
        return Err(format!(
            "{} has no history*.jsonl or {WIRE} to check again; `raftq report` shows its result",
            given.display()
        ));
    }
    let latest = given.join("latest");
    let help = if latest.is_dir() {
        format!("its last run is {}", latest.display())
    } else {
        "name the files themselves".to_owned()
    };
    Err(format!(
        "{} is not the directory of a run: it has no history*.jsonl or {WIRE}, nor \
         history.edn, history.txt or jepsen.log of Jepsen; {help}",
        given.display()
    ))
}

/// A path as it is shown.
fn named(path: &Path) -> String {
    shown(&path.display().to_string()).into_owned()
}

/// Judges recorded Raft messages. Returns the exit code, and the result for the JSON document.
fn wire(
    args: &CheckArgs,
    path: &Path,
    outcome: Result<WireOutcome, String>,
) -> (u8, Option<Value>) {
    let outcome = match outcome {
        Ok(outcome) => outcome,
        Err(why) => return (BAD_INPUT, refused(args.json, path, &why)),
    };
    let (mut verdict, mut why) = outcome.verdict();
    if let Some(doubt) = run_summary::doubt_of_messages(path, verdict) {
        (verdict, why) = (CheckVerdict::Undecided, Some(shown(&doubt).into_owned()));
    }
    let code = verdict.exit_code();
    if args.json {
        let result = json!({ "history": path, "verdict": verdict, "why": why, "wire": outcome });
        return (code, Some(result));
    }
    let more = if args.quiet { String::new() } else { outcome.text() };
    let why = why.map_or(String::new(), |why| format!(" ({why})"));
    status::print(&format!("{}: {verdict}{why}\n{more}", named(path)));
    (code, None)
}

/// Prints why a file could not be judged. Returns the error for the JSON document.
fn refused(json: bool, path: &Path, why: &str) -> Option<Value> {
    status::put(&format!("raftq: {}\n", shown(why)));
    json.then(|| json!({ "history": path, "error": why }))
}

/// The order of exit codes, worst first: bad input, violated, undecided, holds.
fn severer(one: u8, other: u8) -> u8 {
    let rank = |code: u8| [HOLDS, UNDECIDED, VIOLATED, BAD_INPUT].iter().position(|c| *c == code);
    if rank(one) >= rank(other) { one } else { other }
}

/// The verdicts as text.
pub(super) fn printed(judgement: &Judgement, quiet: bool) -> String {
    let Some(worst) = judgement.worst() else { return "there was nothing to judge\n".into() };
    let mut text = format!("{}\n", worst.verdict);
    let mut shown: Option<&Evidence> = None;
    for check in &judgement.checks {
        let (n, m) = (check.operations, check.objects);
        let (name, verdict) = (&check.name, check.ledger().verdict());
        let _ = writeln!(text, "  {name}: {verdict} ({n} operations on {m} objects)");
        match &check.verdict {
            // Two checks may have found the same evidence: print it once.
            Verdict::Violated { evidence } if !quiet && shown != Some(evidence) => {
                shown = Some(evidence);
                let _ =
                    writeln!(text, "    {}", evidence.to_string().trim_end().replace('\n', "\n  "));
            }
            Verdict::Undecided { why } if !quiet => {
                let _ = writeln!(text, "    {why}");
            }
            _ => {}
        }
    }
    for note in &judgement.notes {
        let _ = writeln!(text, "  note: {note}");
    }
    text
}
