//! Which pairs of a situation and a fault a hunt has reached.

use super::attempt::{Attempt, with_unplanned};
use super::client_state;
use super::disturbance::Disturbance;
use super::evidence::Evidence;
use super::file_points::{FilePoints, row_of};
use super::situation::Situation;
use crate::situations::Observations;
use minijinja::{Value, context};
use raftq_common::file_operations::FilePoint;
use raftq_results::stored_run::StoredRun;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Matrix {
    /// The number of runs with pairs that were planned.
    pub(crate) runs: u64,
    /// By the name of the situation or file point, and that of the fault.
    rows: BTreeMap<String, BTreeMap<String, Cell>>,
    pub(super) points: FilePoints,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Cell {
    pub(super) reached: u16,
    pub(super) missed: u16,
    violated: u16,
    /// Why it was last missed, or is not possible.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) why_not: String,
}

/// What a run has reached of its pairs.
#[derive(Debug, PartialEq)]
pub(crate) enum Reached {
    NonePlanned,
    Pairs,
    /// It has only listed file operations, which is no fault.
    Traces,
    /// With the reason for the last miss.
    Nothing(String),
}

impl Matrix {
    pub(super) fn cell(&self, row: &str, fault: Disturbance) -> Cell {
        self.rows.get(row).and_then(|it| it.get(fault.name())).cloned().unwrap_or_default()
    }

    pub(super) fn cell_mut(&mut self, row: &str, fault: &str) -> &mut Cell {
        self.rows.entry(row.into()).or_default().entry(fault.into()).or_default()
    }

    /// Whether a point has had a fault, in any situation.
    pub(super) fn has_reached(&self, point: &FilePoint, fault: Disturbance) -> bool {
        Situation::all().any(|at| self.cell(&row_of(point, at.name()), fault).reached > 0)
    }

    /// How often the pairs of a row were reached, and missed.
    pub(super) fn totals(&self, row: &str) -> (u32, u32) {
        let cells = self.rows.get(row).into_iter().flat_map(BTreeMap::values);
        cells.fold((0, 0), |sum, it| (sum.0 + u32::from(it.reached), sum.1 + u32::from(it.missed)))
    }

    /// The program has changed, so all pairs are open again.
    pub(crate) fn outdate(&mut self) {
        *self = Self { runs: self.runs, ..Self::default() };
    }

    /// Takes in a run. A violation has followed the pairs with the `blamed` names.
    pub(crate) fn learn(
        &mut self,
        attempts: &[Attempt],
        (run, shown): (&StoredRun<'_>, &Observations),
        blamed: &[String],
    ) -> Reached {
        let (mut has_reached, mut has_traced, mut last_miss) = (false, false, None);
        let facts = &run.facts().collect::<Vec<_>>();
        for one in with_unplanned(attempts, facts) {
            let fault_ns = one.fault_shown_by.begun(facts);
            let Some(at) = fault_ns.or_else(|| one.situation_shown_by.begun(facts)) else {
                continue;
            };
            let situation = Situation::all().find(|situation| situation.name() == one.situation);
            let message = situation.and_then(Situation::message).filter(|_| one.point.is_none());
            let has_come = one.situation_shown_by.is_in(facts, at)
                && (one.point.is_some() || client_state::shows(run, &one.situation, at));
            let why_not = match () {
                () if !has_come => "the situation did not come",
                () if !one.fault_shown_by.is_in(facts, at) => "the fault did not act",
                () if !shown.has_seen(one.episode, message) => "no such message was read",
                () => "",
            };
            let held = match &one.situation_shown_by {
                Evidence::Held(_, file) | Evidence::EndedAt(_, FilePoint { file, .. }) => {
                    Some(file)
                }
                _ => None,
            };
            for file in one.fault_shown_by.traced(facts).iter().chain(held) {
                self.points.add(file, &one.situation);
            }
            let cell = self.cell_mut(one.row(), &one.fault);
            why_not.clone_into(&mut cell.why_not);
            // The violation may have ended the run before the fault showed its effect.
            let is_violated = has_come && blamed.contains(&one.name());
            cell.violated = cell.violated.saturating_add(is_violated.into());
            if why_not.is_empty() {
                cell.reached = cell.reached.saturating_add(1);
                let is_trace = matches!(one.fault_shown_by, Evidence::Traced(_));
                (has_reached, has_traced) = (has_reached || !is_trace, has_traced || is_trace);
                continue;
            }
            last_miss = Some(format!("no pair was reached; `{}`: {why_not}", one.name()));
            cell.missed = cell.missed.saturating_add(1);
            if let Some(file) = held {
                self.points.miss(file, &one.situation);
            }
        }
        match last_miss {
            _ if has_reached => Reached::Pairs,
            _ if has_traced => Reached::Traces,
            Some(why) => Reached::Nothing(why),
            None if attempts.is_empty() => Reached::NonePlanned,
            None => Reached::Nothing("it ended before its first pair".into()),
        }
    }

    /// What was reached, in a line or two.
    pub(crate) fn lines(&self) -> Vec<String> {
        let faults = || Disturbance::all().filter(|it| *it != Disturbance::Trace);
        let cells =
            Situation::all().flat_map(|row| faults().map(move |it| self.cell(row.name(), it)));
        let possible = cells.filter(|it| it.reached > 0 || it.missed > 0 || it.why_not.is_empty());
        let (reached, open): (Vec<_>, Vec<_>) = possible.partition(|it| it.reached > 0);
        let (reached, all) = (reached.len(), reached.len() + open.len());
        let pairs = format!(
            "Pairs of a situation and a fault: {reached} reached, of {all} with these options"
        );
        let with = |fault| self.points.all().filter(|it| self.has_reached(it, fault)).count();
        let seen = self.points.all().count();
        let has_crashed =
            |point: &FilePoint| faults().any(|it| it.is_crash() && self.has_reached(point, it));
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
        let situations = Situation::all().map(|it| it.name().to_owned()).collect();
        let rows_of = |point: FilePoint| {
            let ways = Disturbance::AT_POINTS.map(|it| self.points.ways_for(&point.file, it));
            let ways = ways.concat();
            Situation::all().filter_map(move |at| {
                let is_open = ways.contains(&at);
                Some(row_of(&point, at.name())).filter(|row| is_open || self.totals(row) != (0, 0))
            })
        };
        let points = self.points.all().flat_map(rows_of).collect();
        let all = [
            table("Situations", situations, Disturbance::all().collect()),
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
