//! The coverage in the result of a hunt, and on its page.

use super::{Cell, Coverage};
use crate::pairs::disturbance::Disturbance;
use crate::pairs::file_points::row_of;
use crate::pairs::situation::Situation;
use crate::picker::Efforts;
use minijinja::{Value, context};
use raftq_common::file_operations::FilePoint;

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

    /// How much is done after so many `seconds`, and how long the rest would take.
    pub(crate) fn progress(&self, efforts: &Efforts, seconds: f64) -> Option<String> {
        let (tried, open): (Vec<_>, Vec<_>) =
            self.possible().partition(|(_, cell)| cell.is_tried());
        if self.runs == 0 {
            return Some("Progress: no pair of a situation and a fault was tried".into());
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
            format!("; at the pace so far, the other {} take about {minutes} min", open.len())
        };
        Some(format!("Progress: {share} % of the pairs were tried{rest}"))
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
        let line = "Progress: 25 % of the pairs were tried; at the pace so far, the other 60 \
                    take about 6 min";
        assert_eq!(coverage.progress(&efforts, 120.0).as_deref(), Some(line));
    }
}
