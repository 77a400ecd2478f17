//! A comparison as one page without scripts or network access. It can be opened from a disk,
//! printed, and read without colour.

use super::judge::Mark;
use super::measure::Side;
use super::text::{changed, interval};
use super::{Comparison, Group, MeasureRow, Measured};
use crate::{REPORT, html};
use minijinja::context;
use serde::Serialize;
use std::path::{Component, Path, PathBuf};

const TEMPLATE: &str = include_str!("page.html");

/// Width of a strip from its least to its greatest value, px.
const STRIP: f64 = 200.0;

/// Margin at each end of a strip, px, so that no dot is cut.
const MARGIN: f64 = 6.0;

/// Height of a group's line in a strip, px.
const LINE: f64 = 14.0;

/// Renders the page. Its links are relative to `directory`.
pub(super) fn page(comparison: &Comparison, directory: &Path) -> String {
    html::render(TEMPLATE, context! { view => View::new(comparison, directory) })
}

/// The data for the template. Every text is ready to print.
#[derive(Serialize)]
struct View {
    title: String,
    raftq: &'static str,
    groups: Vec<GroupView>,
    single: bool,
    pair: bool,
    checks: Vec<RowView>,
    measures: Vec<RowView>,
    rules: Vec<RowView>,
    conclusions: Vec<(String, &'static str)>,
    notes: Vec<String>,
    unread: Vec<String>,
    lines: f64,
    nothing_else: &'static str,
}

#[derive(Serialize)]
struct GroupView {
    letter: String,
    name: String,
    runs: Vec<RunView>,
}

#[derive(Serialize)]
struct RunView {
    #[serde(rename = "folder")]
    directory: String,
    link: Option<String>,
    seed: String,
    verdict: String,
    cells: Vec<String>,
}

#[derive(Serialize)]
struct RowView {
    name: String,
    better: &'static str,
    cells: Vec<CellView>,
    change: String,
    interval: String,
    mark: &'static str,
    p: String,
    strip: Option<Strip>,
}

#[derive(Serialize)]
struct CellView {
    text: String,
    range: String,
    mark: &'static str,
}

/// A chart with a dot for every run, and a line for each group.
#[derive(Serialize)]
struct Strip {
    least: String,
    most: String,
    label: String,
    dots: Vec<Dot>,
    ticks: Vec<Dot>,
}

#[derive(Serialize)]
struct Dot {
    x: f64,
    y: f64,
}

/// The measures that are listed for each run.
const BESIDE: [&str; 5] =
    ["recovery", "unavailable_longest", "latency_p99", "throughput_faults", "elections"];

impl View {
    fn new(comparison: &Comparison, directory: &Path) -> Self {
        let groups = &comparison.groups;
        let single = groups.iter().all(|group| group.runs.len() == 1);
        let pair = groups.len() == 2;
        let checks = comparison.checks.iter().map(|row| {
            let cells = row.verdicts.iter().enumerate().map(|(i, verdicts)| CellView {
                text: verdicts.text(),
                range: String::new(),
                mark: i.checked_sub(1).map_or("", |i| row.judged[i].mark.word_of_check()),
            });
            let p = row.judged.first().and_then(|judged| judged.adjusted_p);
            RowView { cells: cells.collect(), p: probability(p), ..RowView::of(&row.check) }
        });
        let rules = comparison.rules.iter().map(|row| {
            let texts = row.did.iter().map(|did| did.map_or_else(|| "-".into(), |did| did.text()));
            let cell = |text| CellView { text, range: String::new(), mark: "" };
            RowView { cells: texts.map(cell).collect(), ..RowView::of(&row.rule) }
        });
        let title = match groups.as_slice() {
            [] => "no run".to_owned(),
            groups => groups.iter().map(|g| g.name.as_str()).collect::<Vec<_>>().join(" against "),
        };
        Self {
            title,
            raftq: env!("CARGO_PKG_VERSION"),
            groups: groups
                .iter()
                .map(|group| GroupView::of(comparison, group, directory))
                .collect(),
            single,
            pair,
            checks: checks.collect(),
            measures: comparison.measures.iter().map(|row| measured(groups, row, pair)).collect(),
            rules: rules.collect(),
            conclusions: comparison
                .conclusions
                .iter()
                .map(|one| {
                    let sign = match (one.worse.is_empty(), one.better.is_empty()) {
                        (false, _) => "worse",
                        (true, false) => "better",
                        (true, true) => "none",
                    };
                    (one.said.clone(), sign)
                })
                .collect(),
            notes: comparison.notes.clone(),
            unread: comparison.unread.clone(),
            lines: LINE * groups.len() as f64,
            nothing_else: super::NOTHING_ELSE,
        }
    }
}

impl GroupView {
    fn of(comparison: &Comparison, group: &Group, directory: &Path) -> Self {
        let cells = |run: &Measured| {
            let unit = |key: &str| comparison.measures.iter().find(|row| row.measure == key);
            let texts = BESIDE.iter().map(|key| {
                let value = run.measure(key).zip(unit(key));
                value.map_or_else(|| "-".into(), |(value, row)| row.unit.show(value))
            });
            texts.collect()
        };
        let runs = group.runs.iter().map(|run| RunView {
            directory: run.directory.clone(),
            link: link(directory, Path::new(&run.directory)),
            seed: run.seed.to_string(),
            verdict: run.verdict.to_string(),
            cells: cells(run),
        });
        Self { letter: group.letter.clone(), name: group.name.clone(), runs: runs.collect() }
    }
}

impl RowView {
    fn of(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            better: "",
            cells: Vec::new(),
            change: String::new(),
            interval: String::new(),
            mark: "",
            p: String::new(),
            strip: None,
        }
    }
}

fn measured(groups: &[Group], row: &MeasureRow, pair: bool) -> RowView {
    let cells = row.spread.iter().enumerate().map(|(i, spread)| CellView {
        text: spread.map_or_else(|| "-".into(), |spread| row.unit.show(spread.median.0)),
        range: spread.filter(|spread| spread.runs > 1).map_or_else(String::new, |spread| {
            format!("{} to {}", row.unit.show(spread.least.0), row.unit.show(spread.most.0))
        }),
        mark: i.checked_sub(1).map_or("", |i| row.judged[i].mark.word()),
    });
    let judged = row.judged.first().filter(|_| pair);
    RowView {
        better: match row.better {
            Side::Lower => "lower is better",
            Side::Higher => "higher is better",
            Side::Neither => "",
        },
        cells: cells.collect(),
        change: judged.map_or_else(String::new, |judged| changed(row.unit, &row.spread, judged)),
        interval: judged.map_or_else(String::new, |judged| interval(row.unit, judged)),
        mark: judged.map_or("", |judged| match judged.mark {
            Mark::TooFew => "too few runs",
            mark => mark.word(),
        }),
        p: probability(judged.and_then(|judged| judged.adjusted_p)),
        strip: strip(groups, row),
        ..RowView::of(row.name)
    }
}

fn probability(p: Option<f64>) -> String {
    match p {
        None => String::new(),
        Some(p) if p < 0.001 => "p < 0.001".to_owned(),
        Some(p) => format!("p = {p:.3}"),
    }
}

/// Draws all values of a measure, with one line for each group, from the least to the greatest
/// value. Infinite values, of events that never happened, are at the right end.
fn strip(groups: &[Group], row: &MeasureRow) -> Option<Strip> {
    let values: Vec<Vec<f64>> = groups.iter().map(|group| group.values(row.measure)).collect();
    let finite = || values.iter().flatten().copied().filter(|value| value.is_finite());
    let least = finite().fold(f64::INFINITY, f64::min);
    let most = finite().fold(f64::NEG_INFINITY, f64::max);
    let never = values.iter().flatten().any(|value| value.is_infinite());
    if values.iter().map(Vec::len).sum::<usize>() < 2 || least > most {
        return None;
    }
    // Infinite values have room of their own to the right of all others.
    let room = if never { STRIP - 30.0 } else { STRIP };
    let at = |value: f64| {
        let x = match value {
            value if value.is_infinite() => STRIP,
            value if most > least => room * (value - least) / (most - least),
            _ => room / 2.0,
        };
        ((x + MARGIN) * 10.0).round() / 10.0
    };
    let line = |i: usize| LINE * (i as f64 + 0.5);
    let dots = values
        .iter()
        .enumerate()
        .flat_map(|(i, values)| values.iter().map(move |value| Dot { x: at(*value), y: line(i) }));
    let ticks =
        row.spread.iter().enumerate().filter_map(|(i, spread)| {
            spread.map(|spread| Dot { x: at(spread.median.0), y: line(i) })
        });
    Some(Strip {
        least: row.unit.show(least),
        most: if never { "never".to_owned() } else { row.unit.show(most) },
        label: format!("{}: every run from {} on", row.name, row.unit.show(least)),
        dots: dots.collect(),
        ticks: ticks.collect(),
    })
}

/// A relative link from the page to a run's report, if there is one.
fn link(directory: &Path, run: &Path) -> Option<String> {
    let report = run.join(REPORT).canonicalize().ok()?;
    let here = directory.canonicalize().ok()?;
    let path = relative(&here, &report);
    // Each part is encoded separately, so that special characters in a name do not change the path.
    let part = |part: Component<'_>| {
        let text = part.as_os_str().to_string_lossy().into_owned();
        percent_encoding::utf8_percent_encode(&text, percent_encoding::NON_ALPHANUMERIC).to_string()
    };
    let parts = path.components().map(|one| match one {
        Component::ParentDir => "..".to_owned(),
        one => part(one),
    });
    Some(parts.collect::<Vec<_>>().join("/"))
}

/// The relative path from one absolute path to another.
fn relative(from: &Path, to: &Path) -> PathBuf {
    let common = from.components().zip(to.components()).take_while(|(a, b)| a == b).count();
    let up = from.components().skip(common).map(|_| Component::ParentDir);
    up.chain(to.components().skip(common)).collect()
}

#[cfg(test)]
mod tests {
    use super::relative;
    use std::path::Path;

    #[test]
    fn a_way_goes_up_to_what_paths_have_in_common_and_down_again() {
        let way = |from, to| relative(Path::new(from), Path::new(to)).display().to_string();
        assert_eq!(way("/a/b", "/a/b/run/report.html"), "run/report.html");
        assert_eq!(way("/a/b/c", "/a/d/report.html"), "../../d/report.html");
        assert_eq!(way("/", "/x"), "x");
    }
}
