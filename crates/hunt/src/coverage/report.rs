//! The coverage in the result of a hunt, and on its page.

use super::{Cell, Coverage};
use crate::pairs::disturbance::Disturbance;
use crate::pairs::file_points::row_of;
use crate::pairs::names;
use crate::pairs::situation::Situation;
use crate::picker::Efforts;
use minijinja::{Value, context};
use raftq_common::file_operations::FilePoint;

/// The size of the curve on the page.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 160.0;

/// Fewer tried pairs say too little about the pace.
const TRIED_MIN: usize = 10;

impl Coverage {
    fn situations(&self) -> impl Iterator<Item = Situation> + use<> {
        Situation::all(self.calls())
    }

    fn faults(&self) -> impl Iterator<Item = Disturbance> + use<> {
        Disturbance::all(self.calls()).filter(|fault| *fault != Disturbance::Trace)
    }

    /// The pairs that the options of the hunt allow.
    fn possible(&self) -> impl Iterator<Item = (Situation, Cell)> {
        let row =
            move |at: Situation| self.faults().map(move |fault| (at, self.cell(at.name(), fault)));
        self.situations()
            .flat_map(row)
            .filter(|(_, cell)| cell.is_tried() || cell.why_not.is_empty())
    }

    /// Notes how many pairs were tried after so many seconds.
    pub(crate) fn note_growth(&mut self, seconds: f64) {
        let tried = self.possible().filter(|(_, cell)| cell.is_tried()).count();
        if tried > self.growth.last().map_or(0, |(_, tried)| *tried) {
            self.growth.push((seconds, tried));
        }
    }

    /// The tried pairs over time, as the path of an SVG picture whose top is all possible pairs.
    pub(crate) fn curve(&self, seconds: f64) -> Option<Value> {
        let (tried, all) = (self.growth.last()?.1, self.possible().count());
        let step = |(at, tried): &(f64, usize)| {
            let (x, share) = (WIDTH * at / seconds.max(1e-3), *tried as f64 / all.max(1) as f64);
            format!("H{x:.1}V{:.1}", HEIGHT * (1.0 - share.min(1.0)))
        };
        let steps: String = self.growth.iter().map(step).collect();
        Some(context! { path => format!("M0 {HEIGHT}{steps}H{WIDTH}"), tried, all })
    }

    /// How much is done after so many `seconds`, and how long the rest would take.
    pub(crate) fn progress(&self, efforts: &Efforts, seconds: f64) -> Option<String> {
        let (tried, open): (Vec<_>, Vec<_>) =
            self.possible().partition(|(_, cell)| cell.is_tried());
        if self.runs == 0 {
            return Some("the combinations of a situation and a fault come later in a hunt".into());
        }
        let share = (100 * tried.len()).checked_div(tried.len() + open.len())?;
        let effort = |at: Situation| efforts.of(&at.goal());
        let spent: f64 = self.situations().map(|at| effort(at).seconds).sum();
        let mean = spent / tried.len() as f64;
        let left: f64 = open.iter().map(|(at, _)| effort(*at).cost().unwrap_or(mean)).sum();
        let rest = if open.is_empty() || tried.len() < TRIED_MIN || spent <= 0.0 {
            String::new()
        } else {
            let minutes = (left / spent * seconds / 60.0).ceil();
            format!("; at this pace, the others take about {minutes} min")
        };
        Some(format!("{share} % of the combinations of a situation and a fault{rest}"))
    }

    /// Which values of settings were in a run with a result.
    pub(crate) fn settings_line(&self) -> Option<String> {
        let open = self.settings.iter().filter(|(_, runs)| **runs == 0);
        let open = Vec::from_iter(open.map(|(label, _)| label.as_str()));
        let (all, names) = (self.settings.len(), open.join(", "));
        let rest = if open.is_empty() { String::new() } else { format!("; not yet: {names}") };
        (all > 0)
            .then(|| format!("Settings: {} of {all} values were tried{rest}", all - open.len()))
    }

    /// The names of the moves and pairs that were tried, as `--moves` selects them.
    pub(crate) fn tried_names(&self) -> Vec<String> {
        let is_tried = |row: &str, fault| self.cell(row, fault).is_tried();
        let mut tried = Vec::from_iter(self.moves().into_keys().map(String::from));
        for at in self.situations() {
            for fault in Disturbance::all(self.calls()).chain([Disturbance::Snapshot]) {
                let at_point =
                    self.points.all().any(|point| is_tried(&row_of(&point, at.name()), fault));
                tried.extend(at_point.then(|| names::of(None, fault)).into_iter().flatten());
                if at_point || is_tried(at.name(), fault) {
                    tried.extend(names::of(Some(at), fault));
                }
            }
        }
        tried
    }

    /// What was reached, in a line or two.
    pub(crate) fn lines(&self) -> Vec<String> {
        let reached = self.possible().filter(|(_, cell)| cell.reached > 0).count();
        let all = self.possible().count();
        let pairs = format!(
            "Pairs of a situation and a fault: {reached} reached, of {all} with these options"
        );
        let with = |fault| self.points.all().filter(|it| self.has_reached(it, fault)).count();
        let seen = self.points.all().count();
        let has_crashed = |point: &FilePoint| {
            Disturbance::AT_POINTS
                .into_iter()
                .any(|it| it.is_crash() && self.has_reached(point, it))
        };
        let points = format!(
            "File points: {seen} seen, {} with a crash; {} with a kill, {} with a power failure; \
             {} of their {} operations have failed",
            self.points.all().filter(has_crashed).count(),
            with(Disturbance::Kill),
            with(Disturbance::PowerFailure),
            with(Disturbance::FailedWrite),
            self.points.all().filter(|it| !it.is_after).count(),
        );
        [(self.runs > 0 && all > 0).then_some(pairs), (seen > 0).then_some(points)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// The tables of `hunt.html`.
    pub(crate) fn tables(&self) -> Vec<Value> {
        let table = |title: &str, rows: Vec<String>, faults: Vec<Disturbance>| {
            let rows: Vec<_> = rows.iter().map(|name| self.row(name, &faults)).collect();
            let faults: Vec<_> = faults.into_iter().map(Disturbance::name).collect();
            (self.runs > 0 && !rows.is_empty()).then(|| context! { title, rows, faults })
        };
        let situations = self.situations().map(|it| it.name().to_owned()).collect();
        let rows_of = |point: FilePoint| {
            let ways = Disturbance::AT_POINTS.map(|it| self.points.ways_for(&point.file, it));
            let ways = ways.concat();
            self.situations().filter_map(move |at| {
                let is_open = ways.contains(&at);
                Some(row_of(&point, at.name())).filter(|row| is_open || self.totals(row) != (0, 0))
            })
        };
        let points = self.points.all().flat_map(rows_of).collect();
        let all = [
            table("Situations", situations, Disturbance::all(self.calls()).collect()),
            table("File points", points, Disturbance::AT_POINTS.into()),
        ];
        all.into_iter().flatten().collect()
    }

    fn row(&self, name: &str, faults: &[Disturbance]) -> Value {
        let cells: Vec<_> = faults.iter().map(|it| self.cell(name, *it).shown()).collect();
        context! { name, cells }
    }
}

impl Cell {
    const fn is_tried(&self) -> bool {
        self.reached > 0 || self.missed > 0
    }

    /// Its class, its text and its explanation.
    fn shown(self) -> (&'static str, String, String) {
        match self {
            Self { violated: 1.., .. } => ("violated", "!".into(), "violated".into()),
            Self { reached: 1.., .. } => ("holds", self.reached.to_string(), "reached".into()),
            Self { missed: 1.., .. } => ("undecided", "0".into(), self.why_not),
            _ if self.why_not.is_empty() => ("", "·".into(), "not tried yet".into()),
            _ => ("", "–".into(), self.why_not),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_the_rest_follows_the_pace_so_far() {
        let (mut coverage, mut efforts) =
            (Coverage { runs: 1, ..Coverage::default() }, Efforts::default());
        for (number, at) in Situation::all([]).enumerate() {
            for fault in coverage.faults() {
                let cell = coverage.cell_mut(at.name(), fault.name());
                match number {
                    0 => cell.reached = 1,
                    1..4 => {}
                    _ => cell.why_not = "not in --moves".into(),
                }
            }
        }
        efforts.learn(&Situation::Follower.goal(), 20, 40.0);
        let line = "25 % of the combinations of a situation and a fault; at this pace, the others \
                    take about 6 min";
        assert_eq!(coverage.progress(&efforts, 120.0).as_deref(), Some(line));
        assert!(coverage.curve(120.0).is_none());
        coverage.note_growth(60.0);
        coverage.note_growth(90.0);
        let path = coverage.curve(120.0).expect("a curve").get_attr("path").expect("its path");
        assert_eq!(path.as_str(), Some("M0 160H300.0V120.0H600"));
    }
}
