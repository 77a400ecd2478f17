//! `raftq report RUN`: writes a run's report again from its directory, or compares several runs.

use super::bad_input;
use raftq_control::status;
use raftq_experiment::repeat::Repeat;
use raftq_kernel::terminal::color;
use raftq_kernel::terminal::output::Output;
use raftq_report::compare::Comparison;
use raftq_report::story::Story;
use raftq_results::directory::REPORT;
use raftq_results::outcome::{BAD_INPUT, ENVIRONMENT, HOLDS};
use raftq_results::ownership;
use raftq_results::stored_run::StoredRun;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

/// Arguments of `raftq report`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct ReportArgs {
    /// Directories of runs or attached sessions. Several are compared; the directory of `raftq run
    /// --repeat` means all of its runs
    #[arg(value_name = "RUN", required = true)]
    runs: Vec<PathBuf>,
    /// Runs to use as the baseline [default: the first group; runs with equal scenario, adapter,
    /// size and arguments form a group, and so do those of one --repeat]
    #[arg(long, value_name = "RUN", num_args = 1..)]
    baseline: Vec<PathBuf>,
    /// File for the report of one run [default: report.html in its directory]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Also write the comparison as a page
    #[arg(long, value_name = "FILE", conflicts_with = "out")]
    html: Option<PathBuf>,
    /// Print the report's data as JSON instead of writing the HTML file
    #[arg(long, conflicts_with = "out")]
    json: bool,
}

/// Writes the report and prints its path, or compares runs.
pub(super) fn run(args: &ReportArgs) -> ExitCode {
    if let Some(path) =
        args.out.iter().chain(&args.html).find(|path| raftq_report::is_recorded(path))
    {
        return bad_input(&format!(
            "raftq: {} belongs to a run, and would be overwritten\n  help: name another file\n",
            path.display()
        ));
    }
    match args.runs.as_slice() {
        [directory] if args.baseline.is_empty() && !Repeat::is_there(directory) => {
            if args.html.is_some() {
                return bad_input(
                    "raftq: there is only one run, so there is nothing to compare\n  help: name \
                     more runs, or --baseline; to choose the file of this run's report, use \
                     --out\n",
                );
            }
            one(args, directory)
        }
        _ => several(args),
    }
}

/// Compares runs. An unreadable one is reported, and the exit code is that of bad input, but the
/// others are compared.
fn several(args: &ReportArgs) -> ExitCode {
    if args.out.is_some() {
        return bad_input(
            "raftq: --out is for the report of one run\n  help: --html names a page for the \
             comparison\n",
        );
    }
    let comparison = match Comparison::of(&args.baseline, &args.runs) {
        Ok(comparison) => comparison,
        Err(why) => return bad_input(&format!("raftq: {why}\n")),
    };
    if let Some(path) = &args.html {
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let page = comparison.html(directory.unwrap_or(Path::new(".")));
        ownership::expect_file(path);
        if let Err(e) = fs::write(path, page) {
            status::put(&format!("raftq: {}: {e}; name another file by --html\n", path.display()));
            return ExitCode::from(ENVIRONMENT);
        }
    }
    let text = if args.json {
        comparison.json()
    } else {
        comparison.text(status::width(), color::color(&io::stdout()))
    };
    status::print_result(args.json, &text);
    for why in &comparison.unread {
        status::put(&format!("raftq: {why}\n"));
    }
    ExitCode::from(if comparison.unread.is_empty() { HOLDS } else { BAD_INPUT })
}

fn one(args: &ReportArgs, directory: &Path) -> ExitCode {
    let story = match raftq_report::read_story(directory) {
        Ok(story) => story,
        Err(why) => return bad_input(&format!("raftq: {why}\n")),
    };
    if !args.json
        && args.out.is_none()
        && let Some(missing) = lost_since_report(directory)
    {
        return bad_input(&format!(
            "raftq: {missing} is missing or incomplete, so a new {REPORT} would show less than \
             the old one\n  help: copy the whole directory, or name a file with --out\n"
        ));
    }
    let text = if args.json {
        serde_json::to_string(&story).unwrap_or_default() + "\n"
    } else {
        match raftq_report::write(&story, directory, args.out.as_deref()) {
            Ok(path) => format!("{}\n", path.display()),
            Err(why) => {
                status::put(&format!("raftq: {why}\n"));
                return ExitCode::from(ENVIRONMENT);
            }
        }
    };
    status::print_result(args.json, &text);
    ExitCode::from(HOLDS)
}

/// The name of a history that is missing or truncated in a directory which already has a report.
fn lost_since_report(directory: &Path) -> Option<String> {
    let run = StoredRun::at(directory);
    let summary = run.summary().ok().filter(|_| run.has(REPORT))?;
    let mut all = summary.histories.into_iter().zip(summary.calls);
    all.find_map(|((name, _), (_, counts))| {
        let ([ok, failed, unknown], mut lines) = (counts.totals(), 0);
        let end = run.history(&name).map(|history| {
            history.parse(|_, _| {
                lines += 1;
                Ok(())
            })
        });
        // An operation has a line for its beginning, and one for its result.
        (end.is_err() || lines < 2 * (ok + failed) + unknown).then_some(name)
    })
}

/// Writes the report of a run that has just ended. Returns its story and its path. A failure is
/// reported, and does not change the run's result.
pub(super) fn write_new(directory: &Path) -> Option<(Story, PathBuf)> {
    let written = raftq_report::read_story(directory).and_then(|story| {
        let path = raftq_report::write(&story, directory, None)?;
        Ok((story, path))
    });
    let warn = |why| status::put(&format!("raftq: warning: no report was written: {why}\n"));
    written.map_err(warn).ok()
}

/// Writes the report of a session without a verdict of its own. Returns `text`, with the first
/// violation before it and the path of the report after it.
pub(super) fn around(directory: &Path, text: &str) -> String {
    let Some((story, path)) = write_new(directory) else { return text.to_owned() };
    let mut lead = Output::for_stdout();
    raftq_report::lead::write(&story, &mut lead, true);
    lead.gap();
    format!("{}{text}  report    {}\n", lead.finish(), path.display())
}
