//! What a user reads about a find, on the terminal and on the page: its harm, its faults, the
//! evidence, and the next command.

use super::{State, whole_line};
use crate::finds::{self, Reduced, ViolatingRun};
use crate::runs::first_line;
use crate::symptom::last_log_line;
use crate::{required_disk, survey};
use raftq_common::text::{abridged, counted, first_of};
use raftq_kernel::terminal::color::TextStyle;
use raftq_kernel::terminal::output::Output;
use raftq_report::gist;
use raftq_results::commands::privileged;
use raftq_results::harm::Harm;
use raftq_results::wire_outcome::without_remarks;
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::Path;

/// The directory of a run's reduction, in its own.
pub(crate) const SHRUNK: &str = "shrunk";

/// The most faults that are named.
pub(crate) const FAULTS_MAX: usize = 3;

/// Without `--verbose`: the characters of a main row and of a further one, and the lines of all of
/// them, if each line has room for so many characters.
const ROW_MAX: usize = 240;
const FURTHER_MAX: usize = 180;
const LINES_MAX: usize = 10;
const LINE: usize = 64;

/// A label, and its text.
pub(crate) type Row = (&'static str, String);

/// How certain a find is, and whether it counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Standing {
    Violated,
    Suspicion,
    Known,
}

#[derive(Serialize)]
pub(crate) struct FindStory {
    pub(crate) standing: Standing,
    /// Its name for `--known`.
    pub(crate) name: String,
    #[serde(skip)]
    pub(crate) harm: Harm,
    /// The harm as a heading.
    title: String,
    /// What is always shown, what is shown if there is room, and what needs `--verbose`.
    main: Vec<Row>,
    further: Vec<Row>,
    details: Vec<Row>,
    /// How often it has occurred.
    occurred: String,
    /// The directory of the run that shows it best, in that of the hunt.
    pub(crate) run: String,
    /// A command, and what it is for.
    next: (String, &'static str),
}

/// The worst that a run shows, and the sentence about that.
fn worst(found: &ViolatingRun) -> (Harm, &str) {
    let all = found.symptoms.iter().map(|(name, detail)| (Harm::of(name), detail.as_str()));
    let (harm, detail) = all.min().unwrap_or((Harm::of(found.symptom()), &found.detail));
    (harm.min(Harm::of(found.what())), detail)
}

/// The run that shows a find best.
pub(crate) fn best_run<'f>(all: &[&'f ViolatingRun], out: &Path) -> &'f ViolatingRun {
    let rank = |found: &&ViolatingRun| {
        (!out.join(&found.name).is_dir(), worst(found).0, found.files.is_empty(), found.run())
    };
    all.iter().copied().min_by_key(rank).expect("a find has a run")
}

/// The faults of a find. They are only said to be needed if runs have shown that.
pub(crate) fn faults_row(reduced: Option<&Reduced>, seen: &[String]) -> Row {
    let list = |faults: &[String]| first_of(faults, FAULTS_MAX, ", ");
    match reduced.and_then(|it| Some((it.faults.as_deref()?, it.are_needed))) {
        Some(([], _)) => ("needs", "no fault: it also occurs in an undisturbed cluster".into()),
        Some((faults, true)) => ("needs", format!("{} (it did not occur with less)", list(faults))),
        None if seen.is_empty() => ("when", "before the first fault".into()),
        open => {
            let faults = open.map_or(seen, |(faults, _)| faults);
            ("after", format!("{} (not shown to be needed)", list(faults)))
        }
    }
}

pub(crate) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

impl FindStory {
    /// All finds and suspicions of a hunt, the worst first. `options` name its running cluster.
    pub(crate) fn all(state: &State, out: &Path, options: &[String]) -> Vec<Self> {
        let lists = [(Standing::Violated, &state.found), (Standing::Suspicion, &state.suspicions)];
        let mut stories = Vec::new();
        for (standing, runs) in lists {
            for (name, mut all) in finds::by_bug(runs) {
                let is_new = all.iter().any(|found| !state.known.has(found));
                all.retain(|found| !is_new || !state.known.has(found));
                let standing = if is_new { standing } else { Standing::Known };
                stories.push(Self::of((standing, &name), &all, state, (out, options)));
            }
        }
        stories.sort_by_key(|story| (story.standing, story.harm));
        stories
    }

    fn of(
        (standing, name): (Standing, &str),
        all: &[&ViolatingRun],
        state: &State,
        (out, options): (&Path, &[String]),
    ) -> Self {
        let best = best_run(all, out);
        let reduced = all.iter().filter(|found| found.reduced.is_some());
        let reduced = reduced.max_by_key(|it| it.reduced.as_ref().map(|it| it.is_measured));
        let (harm, evidence) = worst(best);
        // Hunts of earlier releases have only the names of moves.
        let seen = if best.faults.is_empty() { &best.moves } else { &best.faults };
        let [first, evidence] = [&best.detail, evidence].map(gist);
        let ((first, basis), (evidence, _)) = (without_remarks(&first), without_remarks(&evidence));
        let mut main = vec![faults_row(reduced.and_then(|it| it.reduced.as_ref()), seen)];
        let zero = if evidence.contains(" at -") { "; the faults begin at 0 s" } else { "" };
        main.push(("evidence", format!("{evidence}{zero}")));
        main.push(("doubt", best.doubt.clone()));
        main.extend(basis.filter(|_| first == evidence).map(|basis| {
            let file = out.join(survey::FILE);
            let file = if file.exists() { file.display().to_string() } else { "that".into() };
            ("doubt", format!("the messages were read by {basis}; compare {file} with your source"))
        }));
        let known = reduced.and_then(|found| found.reduced.as_ref()?.known.as_ref());
        main.extend(known.map(|it| ("doubt", format!("fewer faults show the known `{it}`"))));
        let log = best.panics.first().map(String::as_str).or_else(|| last_log_line(&best.detail));
        let mut further = Vec::from_iter(log.map(|line| ("log", line.to_owned())));
        let is_cause = first != evidence && Harm::is_on_wire(best.symptom());
        let basis = basis.map_or_default(|basis| format!("by {basis}, "));
        further.extend(is_cause.then(|| ("messages", basis + first)));
        further.extend(best.files.iter().map(|files| ("files", files.clone())));
        further.push(("settings", Vec::from_iter(best.settings.clone()).join(", ")));
        // Until a power failure is known to be needed, its disk is only a detail.
        let disk = required_disk::text(all).filter(|_| !state.is_in_memory).map(|it| ("disk", it));
        let is_needed =
            reduced.is_some_and(|it| it.reduced.as_ref().is_some_and(|it| it.are_needed));
        let mut details = details(best, all, state, out);
        if is_needed { &mut further } else { &mut details }.extend(disk);
        let others = all.iter().flat_map(|found| &found.symptoms).map(|(name, _)| Harm::of(name));
        let others = BTreeSet::from_iter(others.filter(|other| *other != harm));
        further.push(("also", first_of(&Vec::from_iter(others.iter().map(|it| it.text)), 2, "; ")));
        for rows in [&mut main, &mut further, &mut details] {
            rows.retain(|(_, text)| !text.is_empty());
            for (_, text) in rows {
                *text = whole_line(text);
            }
        }
        let first = all.iter().map(|found| found.seconds).fold(f64::MAX, f64::min);
        Self {
            standing,
            name: first_line(name),
            harm,
            title: capitalized(harm.text),
            main,
            further,
            details,
            occurred: format!("in {}, first after {first:.0} s", counted(all.len(), "run")),
            run: best.name.clone(),
            next: next(reduced.copied().unwrap_or(best), out, options),
        }
    }

    /// Writes it as the find with this number.
    pub(crate) fn write(&self, output: &mut Output, number: usize, out: &Path, is_verbose: bool) {
        let Self { name, title, harm, occurred, next: (command, purpose), .. } = self;
        match self.standing {
            Standing::Violated => output.heading(&format!("{number}. {title}"), TextStyle::Bad),
            Standing::Suspicion => {
                output.heading(&format!("{number}. Suspicion: {}", harm.text), TextStyle::Doubt);
            }
            Standing::Known => {
                output.gap();
                output.verdict("known", &format!("{name}, {occurred}: {}", harm.text));
                if !is_verbose {
                    // Another bug may have the same name.
                    let also = self.further.iter().filter(|(label, _)| *label == "also");
                    return also.for_each(|(label, text)| output.row(label, text));
                }
            }
        }
        let mut lines = 0;
        for (i, (label, text)) in self.main.iter().chain(&self.further).enumerate() {
            let most = if i < self.main.len() { ROW_MAX } else { FURTHER_MAX };
            let text = if is_verbose { text.into() } else { abridged(text, most) };
            let height = text.chars().count().div_ceil(LINE);
            if is_verbose || i < self.main.len() || lines + height <= LINES_MAX {
                output.row(label, &text);
                lines += height;
            }
        }
        for (label, text) in self.details.iter().filter(|_| is_verbose) {
            output.row(label, text);
        }
        output.row("name", &format!("{name} ({occurred})"));
        output.whole_row("report", &out.join(&self.run).join("report.html").to_string_lossy());
        output.whole_row("next", &format!("{command}  # {purpose}"));
    }

    /// Its harm and its evidence, for the moment in which it is found.
    pub(crate) fn notice(&self, out: &Path) -> String {
        let evidence = self.main.iter().find(|(label, _)| *label == "evidence");
        let mut output = Output::for_stderr();
        output.verdict("violated", self.harm.text);
        output.sentence(&abridged(evidence.map_or("", |(_, text)| text), ROW_MAX));
        output.whole_row("report", &out.join(&self.run).join("report.html").to_string_lossy());
        output.finish()
    }
}

fn details(best: &ViolatingRun, all: &[&ViolatingRun], state: &State, out: &Path) -> Vec<Row> {
    let moves = BTreeSet::from_iter(all.iter().flat_map(|found| found.moves.iter().cloned()));
    let mut rows =
        vec![("moves", Vec::from_iter(moves).join(", ")), ("checks", best.checks.clone())];
    rows.extend(best.panics.iter().skip(1).map(|panic| ("log", panic.clone())));
    rows.extend(finds::further_symptoms(best, all).into_iter().map(|line| ("further", line)));
    if all.iter().all(|found| found.run() <= state.earlier) {
        rows.push(("earlier", "found before the hunt was resumed".into()));
    }
    let retested = out.join(format!("{}-again/report.html", all[0].run()));
    rows.extend(retested.exists().then(|| ("retested", retested.display().to_string())));
    rows.push(("scenario", format!("{}.yaml", out.join(&best.name).display())));
    rows
}

fn next(found: &ViolatingRun, out: &Path, options: &[String]) -> (String, &'static str) {
    let at = out.join(&found.name).display().to_string();
    if found.reduced.as_ref().is_some_and(|reduced| reduced.is_measured) {
        return (privileged(&["retest", &format!("{at}/{SHRUNK}")]), "after your fix, to prove it");
    }
    // `raftq shrink` starts clusters of its own.
    if options.is_empty() && !found.is_unproven {
        return (privileged(&["shrink", &at]), "before your fix, so that it can be proved");
    }
    let words = [&["run".to_owned(), format!("{at}.yaml")], options].concat();
    (privileged(&words), "repeats its faults")
}
