//! Compares runs: did a change make the cluster better or worse?
//!
//! ```text
//! measure.rs    the measures by which runs are compared
//! measured.rs   one run: its summary, and the latencies and throughput of its operations
//! groups.rs     which runs repeat each other, and what makes a comparison doubtful
//! judge.rs      whether a difference is more than noise
//! text.rs       output for a terminal
//! html.rs       one page that needs neither network nor script
//! ```
//!
//! One run proves little: election timeouts are random, so the next run of the same cluster may
//! differ as much. Only differences that [`judge`] finds beyond noise among several runs of each
//! kind are called better or worse. With too few runs the report states that instead.

mod groups;
mod html;
pub mod judge;
pub mod measure;
mod measured;
mod text;

use judge::{Conclusion, Judged};
use measure::{MEASURES, Reading, Side, Unit};
use raftq_results::repeat_stored::Repeat;
use raftq_results::verdicts::CheckVerdict;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub use measured::{Measured, RuleEffect, RunKind};

/// The version of the document that `--json` prints.
pub const VERSION: u32 = 1;

/// The most runs that are read; others are listed as not compared.
const RUNS_MAX: usize = 2_000;

/// The note for a single group.
const NOTHING_ELSE: &str = "there is nothing to compare these runs with: name more runs, or choose \
                            the former ones by --baseline";

/// A whole comparison.
#[derive(Debug, Serialize)]
pub struct Comparison {
    /// [`VERSION`].
    pub version: u32,
    /// The compared groups; the first is the baseline.
    pub groups: Vec<Group>,
    /// The verdicts of each check.
    pub checks: Vec<CheckRow>,
    /// The measures that at least one run has.
    pub measures: Vec<MeasureRow>,
    /// What each rule did.
    pub rules: Vec<RuleRow>,
    /// The conclusions, one for each group except the baseline.
    pub conclusions: Vec<Conclusion>,
    /// Notes that the reader must know before relying on the results.
    pub notes: Vec<String>,
    /// Paths that could not be read as runs, with the reasons.
    pub unread: Vec<String>,
}

/// Repetitions of one kind of run.
#[derive(Debug, Serialize)]
pub struct Group {
    /// `A`, `B` and so on.
    pub letter: String,
    /// What its runs have in common.
    pub name: String,
    /// The runs themselves.
    pub runs: Vec<Measured>,
}

/// One check, by group.
#[derive(Debug, Serialize)]
pub struct CheckRow {
    /// Its name.
    pub check: String,
    /// The verdicts, one entry for each group.
    pub verdicts: Vec<Verdicts>,
    /// How often it was violated compared with the baseline, one entry for each group but the
    /// first.
    pub judged: Vec<Judged>,
}

/// How often a check had each verdict in the runs of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Verdicts {
    /// Runs in which it held.
    pub holds: u64,
    /// Runs in which it was violated.
    pub violated: u64,
    /// Runs in which it was undecided.
    pub undecided: u64,
    /// Runs in which the check was not made.
    pub not_made: u64,
}

/// One measure, by group.
#[derive(Debug, Serialize)]
pub struct MeasureRow {
    /// Its identifier in JSON.
    pub measure: &'static str,
    /// Its name in tables.
    pub name: &'static str,
    /// The unit of its values.
    pub unit: Unit,
    /// Which side is the better one.
    pub better: Side,
    /// Whether it is a main measure, see [`measure::Measure::main`].
    pub main: bool,
    /// The values, one entry for each group.
    pub spread: Vec<Option<Spread>>,
    /// The comparison with the baseline, one entry for each group but the first.
    pub judged: Vec<Judged>,
}

/// The values of a group.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Spread {
    /// Runs that have a value.
    pub runs: usize,
    /// The median.
    pub median: Reading,
    /// The least value.
    pub least: Reading,
    /// The greatest value.
    pub most: Reading,
}

/// What one rule did, by group: medians over runs.
#[derive(Debug, Serialize)]
pub struct RuleRow {
    /// Its name.
    pub rule: String,
    /// One entry for each group; none if no run of the group has the rule.
    pub did: Vec<Option<RuleMedians>>,
}

/// What a rule did in the runs of a group, as medians.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct RuleMedians {
    /// How often it became active, or acted on a node.
    pub activations: f64,
    /// Segments that it matched; none for a rule that acts on processes.
    pub matched: Option<f64>,
    /// Segments that it acted on.
    pub acted: Option<f64>,
}

/// The runs of one path: a single run, or all runs of a `--repeat`.
#[derive(Debug, Default)]
pub(crate) struct Part {
    path: String,
    repeated: bool,
    runs: Vec<Measured>,
    notes: Vec<String>,
}

impl Comparison {
    /// Reads the named runs and compares them. Fails if none of them can be read.
    pub fn of(baseline: &[PathBuf], runs: &[PathBuf]) -> Result<Self, String> {
        let mut unread = Vec::new();
        let mut left = RUNS_MAX;
        let mut read = |paths: &[PathBuf]| -> Vec<Part> {
            paths.iter().filter_map(|path| part(path, &mut left, &mut unread)).collect()
        };
        let (baseline, runs) = (read(baseline), read(runs));
        if baseline.iter().chain(&runs).all(|part| part.runs.is_empty()) {
            return Err(format!("there are no runs to compare:\n{}", unread.join("\n")));
        }
        Ok(Self::among(baseline, runs, unread))
    }

    pub(crate) fn among(baseline: Vec<Part>, runs: Vec<Part>, unread: Vec<String>) -> Self {
        let mut notes: Vec<String> =
            baseline.iter().chain(&runs).flat_map(|part| part.notes.clone()).collect();
        let groups = groups::of(baseline, runs);
        notes.extend(groups::beware(&groups));
        let mut comparison = Self {
            version: VERSION,
            checks: checks(&groups),
            measures: measures(&groups),
            rules: rules(&groups),
            groups,
            conclusions: Vec::new(),
            notes,
            unread,
        };
        judge::judge(&mut comparison);
        comparison
    }

    /// The comparison as a JSON document.
    #[must_use]
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// The comparison as text for a terminal with `width` columns.
    #[must_use]
    pub fn text(&self, width: u16, color: bool) -> String {
        text::text(self, width, color)
    }

    /// The comparison as a page. Its links to runs are relative to `directory`.
    #[must_use]
    pub fn html(&self, directory: &Path) -> String {
        html::page(self, directory)
    }
}

fn part(path: &Path, left: &mut usize, unread: &mut Vec<String>) -> Option<Part> {
    let mut part = Part { path: path.display().to_string(), ..Part::default() };
    let mut take = |directory: &Path| {
        if *left == 0 {
            return Err(format!(
                "{}: at most {RUNS_MAX} runs can be compared",
                directory.display()
            ));
        }
        *left -= 1;
        Measured::read(directory)
    };
    if !Repeat::is_there(path) {
        match take(path) {
            Ok(run) => part.runs.push(run),
            Err(why) => {
                unread.push(why);
                return None;
            }
        }
        return Some(part);
    }
    part.repeated = true;
    let repeat = match Repeat::read(path) {
        Ok(repeat) => repeat,
        Err(why) => {
            unread.push(why);
            return None;
        }
    };
    for one in &repeat.runs {
        let directory = path.join(&one.directory);
        match take(&directory) {
            Ok(run) => part.runs.push(run),
            // The repetition has already recorded that this run was not judged: a note is enough.
            Err(_) if !one.judged => {
                part.notes.push(format!("{}: left out: {}", directory.display(), one.describe()));
            }
            Err(why) => unread.push(why),
        }
    }
    Some(part)
}

impl Group {
    /// The values of a measure.
    pub(crate) fn values(&self, key: &str) -> Vec<f64> {
        self.runs.iter().filter_map(|run| run.measure(key)).collect()
    }
}

impl Spread {
    fn of(values: &[f64]) -> Option<Self> {
        Some(Self {
            runs: values.len(),
            median: Reading(raftq_results::statistics::median(values)?),
            least: Reading(values.iter().copied().fold(f64::INFINITY, f64::min)),
            most: Reading(values.iter().copied().fold(f64::NEG_INFINITY, f64::max)),
        })
    }
}

fn measures(groups: &[Group]) -> Vec<MeasureRow> {
    let row = |measure: &measure::Measure| {
        let spread = groups.iter().map(|group| Spread::of(&group.values(measure.key)));
        MeasureRow {
            measure: measure.key,
            name: measure.name,
            unit: measure.unit,
            better: measure.better,
            main: measure.main,
            spread: spread.collect(),
            judged: Vec::new(),
        }
    };
    let rows = MEASURES.iter().map(row);
    rows.filter(|row| row.spread.iter().any(Option::is_some)).collect()
}

fn checks(groups: &[Group]) -> Vec<CheckRow> {
    let mut names: Vec<&String> = Vec::new();
    for name in groups.iter().flat_map(|group| &group.runs).flat_map(|run| run.checks.keys()) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let verdicts = |group: &Group, name: &str| {
        let mut verdicts = Verdicts::default();
        for run in &group.runs {
            match run.checks.get(name) {
                Some(CheckVerdict::Holds) => verdicts.holds += 1,
                Some(CheckVerdict::Violated) => verdicts.violated += 1,
                Some(CheckVerdict::Undecided) => verdicts.undecided += 1,
                // Findings about the run itself, such as dead nodes, are listed only if there are
                // any.
                None if matches!(name, "processes" | "run") => verdicts.holds += 1,
                Some(CheckVerdict::NotMade) | None => verdicts.not_made += 1,
            }
        }
        verdicts
    };
    let row = |name: &String| CheckRow {
        check: name.clone(),
        verdicts: groups.iter().map(|group| verdicts(group, name)).collect(),
        judged: Vec::new(),
    };
    names.into_iter().map(row).collect()
}

fn rules(groups: &[Group]) -> Vec<RuleRow> {
    let mut by_name: BTreeMap<&str, usize> = BTreeMap::new();
    let mut rows: Vec<RuleRow> = Vec::new();
    for did in groups.iter().flat_map(|group| &group.runs).flat_map(|run| &run.rules) {
        by_name.entry(&did.rule).or_insert_with(|| {
            rows.push(RuleRow { rule: did.rule.clone(), did: Vec::new() });
            rows.len() - 1
        });
    }
    for group in groups {
        for row in &mut rows {
            let did = || {
                let all = group.runs.iter().flat_map(|run| &run.rules);
                all.filter(|did| did.rule == row.rule)
            };
            let middle = |of: &dyn Fn(&RuleEffect) -> Option<u64>| {
                let values: Vec<f64> = did().filter_map(of).map(|n| n as f64).collect();
                raftq_results::statistics::median(&values)
            };
            let activations = middle(&|did| Some(did.activations));
            row.did.push(activations.map(|activations| RuleMedians {
                activations,
                matched: middle(&|did| did.matched),
                acted: middle(&|did| did.acted),
            }));
        }
    }
    rows
}

#[cfg(test)]
pub(crate) mod tests;
