//! Builds a table from samples: medians for each engine, ratios, and whether targets were met.

use crate::Fault;
use crate::engine::Engine;
use crate::stats::{Ratio, median, ratio};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

/// The lines of a file between which figures are written.
#[derive(Clone, Copy)]
pub(crate) struct Markers {
    opening: &'static str,
    closing: &'static str,
}

/// The markers around the figures of `run`.
pub(crate) const FIGURES: Markers = Markers {
    opening: "<!-- figures: written by bench/run -->",
    closing: "<!-- end of figures -->",
};

/// The markers around the figures of `clients`.
pub(crate) const CLIENTS: Markers = Markers {
    opening: "<!-- clients: written by bench/clients -->",
    closing: "<!-- end of clients -->",
};

/// What a figure is compared with.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    /// The ratio to an engine must be at least or at most this.
    AtLeast(Engine, f64),
    AtMost(Engine, f64),
    /// The median itself must be at most this, in this unit.
    Below(f64, &'static str),
    /// Compared with an engine, but without a target.
    Beside(Engine),
    Shown,
}

/// The result for a target.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TargetResult {
    Met,
    Missed,
    Undecided,
}

/// A row of the table.
pub(crate) struct Row {
    pub(crate) title: String,
    pub(crate) target: Target,
    /// The value of each round.
    pub(crate) values: BTreeMap<Engine, Vec<f64>>,
    /// Whether raftq mostly had no packets left to read, so that a low rate proves nothing.
    pub(crate) is_source_bound: bool,
}

impl Row {
    pub(crate) fn new(title: &str, target: Target) -> Self {
        Self { title: title.into(), target, values: BTreeMap::new(), is_source_bound: false }
    }

    pub(crate) fn add(&mut self, engine: Engine, value: f64) {
        self.values.entry(engine).or_default().push(value);
    }

    fn of(&self, engine: Engine) -> &[f64] {
        self.values.get(&engine).map_or(&[], Vec::as_slice)
    }

    fn against(&self, engine: Engine) -> Option<Ratio> {
        ratio(self.of(Engine::Raftq), self.of(engine))
    }

    /// A target within the confidence interval is undecided.
    pub(crate) fn result(&self) -> Option<TargetResult> {
        let (is_met, is_missed) = match self.target {
            Target::AtLeast(engine, least) => {
                self.against(engine).map(|it| (it.least >= least, it.greatest < least))?
            }
            Target::AtMost(engine, most) => {
                self.against(engine).map(|it| (it.greatest <= most, it.least > most))?
            }
            Target::Below(most, _) => {
                median(self.of(Engine::Raftq)).map(|it| (it <= most, true))?
            }
            Target::Beside(_) | Target::Shown => return None,
        };
        Some(match (is_met, is_missed && !self.is_source_bound) {
            (true, _) => TargetResult::Met,
            (_, true) => TargetResult::Missed,
            _ => TargetResult::Undecided,
        })
    }

    /// Its line in Markdown.
    pub(crate) fn line(&self, columns: &[Engine]) -> String {
        let mut text = format!("| {} |", self.title);
        for &engine in columns {
            let _ = write!(text, " {} |", show(median(self.of(engine))));
        }
        let (engine, target) = match self.target {
            Target::AtLeast(engine, least) => (Some(engine), format!("at least {least}")),
            Target::AtMost(engine, most) => (Some(engine), format!("at most {most}")),
            Target::Below(most, unit) => (None, format!("at most {most}{unit}")),
            Target::Beside(engine) => (Some(engine), String::new()),
            Target::Shown => (None, String::new()),
        };
        let ratio = engine.map_or(String::new(), |engine| span(self.against(engine), engine));
        let word = match self.result() {
            Some(TargetResult::Met) => "met",
            Some(TargetResult::Missed) => "MISSED",
            Some(TargetResult::Undecided) => "undecided",
            None => "",
        };
        format!("{text} {ratio} | {target} | {word} |\n")
    }
}

/// The first lines of the table.
pub(crate) fn head(columns: &[Engine]) -> String {
    let titles: Vec<&str> = columns.iter().map(|engine| engine.title()).collect();
    let (titles, rule) = (titles.join(" | "), "--:|".repeat(columns.len()));
    format!("| figure | {titles} | ratio (95 %) | target | |\n|---|{rule}---|---|---|\n")
}

/// Replaces the text between the two markers of a file.
pub(crate) fn write_into(path: &Path, markers: Markers, section: &str) -> Result<(), Fault> {
    let text = fs::read_to_string(path)?;
    let Markers { opening, closing } = markers;
    let new = between(&text, markers, section).ok_or_else(|| {
        format!("{} does not contain the lines `{opening}` and `{closing}`", path.display())
    })?;
    Ok(fs::write(path, new)?)
}

fn between(text: &str, Markers { opening, closing }: Markers, section: &str) -> Option<String> {
    let (before, rest) = text.split_once(opening)?;
    let (_, after) = rest.split_once(closing)?;
    Some(format!("{before}{opening}\n\n{}\n\n{closing}{after}", section.trim()))
}

fn span(ratio: Option<Ratio>, engine: Engine) -> String {
    ratio.map_or_else(String::new, |r| {
        let Ratio { mean, least, greatest } = r;
        format!("{mean:.3} x {} ({least:.3}-{greatest:.3})", engine.title())
    })
}

pub(crate) fn show(value: Option<f64>) -> String {
    match value {
        None => "-".to_owned(),
        Some(value) if value >= 100.0 => format!("{value:.0}"),
        Some(value) if value >= 10.0 => format!("{value:.1}"),
        Some(value) => format!("{value:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(target: Target, ratios: [f64; 3]) -> Row {
        let mut row = Row::new("rate", target);
        for (value, ratio) in [100.0, 101.0, 99.0].into_iter().zip(ratios) {
            row.add(Engine::C, value);
            row.add(Engine::Raftq, value * ratio);
        }
        row
    }

    #[test]
    fn a_target_is_met_or_missed_only_by_the_whole_interval() {
        let (low, high) = (Target::AtMost(Engine::C, 0.45), Target::AtLeast(Engine::C, 1.9));
        let line = row(high, [1.4; 3]).line(&Engine::ALL);
        assert!(line.ends_with("1.400 x C (1.400-1.400) | at least 1.9 | MISSED |\n"), "{line}");
        assert_eq!(row(low, [0.4; 3]).result(), Some(TargetResult::Met));
        assert_eq!(row(high, [1.8, 2.0, 2.2]).result(), Some(TargetResult::Undecided));
    }

    #[test]
    fn a_low_rate_of_an_idle_reader_is_undecided() {
        let row = Row { is_source_bound: true, ..row(Target::AtLeast(Engine::C, 1.9), [1.0; 3]) };
        assert_eq!(row.result(), Some(TargetResult::Undecided));
    }

    #[test]
    fn only_what_is_between_the_markers_changes() {
        let Markers { opening, closing } = FIGURES;
        let text = format!("a\n{opening}\nold\n{closing}\nb\n");
        let new = format!("a\n{opening}\n\nnew\n\n{closing}\nb\n");
        assert_eq!(between(&text, FIGURES, "new\n"), Some(new));
        assert_eq!(between(&text, CLIENTS, "new"), None);
    }
}
