//! Formats a repetition for people: a line for each run as it ends, and the overall result.

use raftq_common::number::to_u32;
use raftq_common::text::counted;
use raftq_kernel::terminal::color::{TextStyle, paint};
use raftq_results::commands;
use raftq_results::outcome::{ENVIRONMENT, HOLDS, NEVER_MATCHED, UNDECIDED, VIOLATED};
use raftq_results::repeat_stored::{One, Repeat};
use raftq_results::stored_run::StoredRun;
use raftq_results::verdicts::RunVerdict;
use std::fmt::Write;

/// Largest number of failed runs that are listed at the end. `repeat.json` has all.
const LISTED_MAX: usize = 20;

/// The line for the run that has just ended.
#[must_use]
pub fn line(so_far: &Repeat, color: bool) -> String {
    let Some(last) = so_far.runs.last() else { return String::new() };
    let (n, asked) = (so_far.runs.len(), so_far.asked as usize);
    let left = match asked.saturating_sub(n) {
        0 => String::new(),
        _ if so_far.stopped.is_some() => String::new(),
        left => {
            let taken: f64 = so_far.runs.iter().map(|one| one.seconds).sum();
            format!("; about {} left", duration(taken / n as f64 * left as f64))
        }
    };
    let result = painted(last, &last.describe(), color);
    format!("run {n} of {asked}, seed {}: {result} ({:.1} s{left})", last.seed, last.seconds)
}

fn painted(one: &One, result: &str, color: bool) -> String {
    paint(
        result,
        one.verdict.map_or(TextStyle::Bad, |verdict| TextStyle::of_verdict(verdict.word())),
        color,
    )
}

fn duration(seconds: f64) -> String {
    if seconds < 90.0 { format!("{seconds:.0} s") } else { format!("{:.0} min", seconds / 60.0) }
}

/// The overall result. `directory` is the directory of all runs.
#[must_use]
pub fn text(repeat: &Repeat, directory: &str, color: bool) -> String {
    let Repeat { scenario, adapter, nodes, seed, runs, asked, counts, .. } = repeat;
    let mut text = String::new();
    let made = match to_u32(runs.len()) {
        n if n == *asked => counted(n, "run"),
        n => format!("{n} of {asked} runs"),
    };
    let _ = writeln!(
        text,
        "\nRepeated: {scenario} with {nodes} nodes of {adapter}, {made}, seeds drawn from {seed}:"
    );
    let _ = writeln!(text, "  violated   {}", repeat.violated.text());
    let _ = writeln!(text, "  undecided  {}", repeat.undecided.text());
    let rest = [
        (counts.never_matched, "a rule never matched, so nothing was tested"),
        (counts.failed, "the host did not do its part"),
        (counts.cut_short, "interrupted, and not counted"),
    ];
    for (n, what) in rest.into_iter().filter(|(n, _)| *n > 0) {
        let _ = writeln!(text, "  {n:<10} {what}");
    }
    if let Some(why) = &repeat.stopped {
        let _ = writeln!(text, "  stopped    {why}");
    }
    failing(&mut text, repeat, directory, color);
    let verdict = RunVerdict::of(repeat.exit_code).unwrap_or(RunVerdict::Failed);
    let next = match repeat.exit_code {
        HOLDS => "nothing contradicts what is promised; more runs narrow the interval",
        VIOLATED => "each of them can be repeated alone",
        UNDECIDED => "the reasons are above",
        NEVER_MATCHED => "the rule's event never happened; see events.jsonl of these runs",
        ENVIRONMENT => "the host did not do its part; the reason is above",
        _ => "the input is invalid; the reason is above",
    };
    let word = paint(verdict.word(), TextStyle::of_verdict(verdict.word()), color);
    let _ = writeln!(text, "\n{word}: {next}");
    let _ = writeln!(text, "  directory {directory}");
    let _ = writeln!(text, "  compare   {}", commands::raftq(&["report", directory]));
    text
}

fn failing(text: &mut String, repeat: &Repeat, directory: &str, color: bool) {
    let failing = || repeat.runs.iter().filter(|one| one.exit_code != HOLDS);
    if failing().next().is_none() {
        return;
    }
    text.push('\n');
    for one in failing().take(LISTED_MAX) {
        let result = painted(one, &one.describe(), color);
        let _ = writeln!(text, "  {}, seed {}: {result}", one.directory, one.seed);
        if one.verdict == Some(RunVerdict::Violated) {
            let run = format!("{directory}/{}", one.directory);
            let recipe =
                StoredRun::at(run.as_ref()).recipe().map(|recipe| recipe.command(run.as_ref()));
            let command = recipe.unwrap_or_else(|_| commands::privileged(&["replay", &run]));
            let _ = writeln!(text, "    {command}");
        }
    }
    if let Some(more) = failing().count().checked_sub(LISTED_MAX).filter(|more| *more > 0) {
        let _ = writeln!(text, "  and {more} more, in repeat.json");
    }
}
