//! Which moves, pairs and file points a hunt has reached. `report.rs` shows that.

mod report;

use crate::calls;
use crate::moves::message_of;
use crate::pairs::attempt::{Attempt, with_unplanned};
use crate::pairs::client_state;
use crate::pairs::disturbance::Disturbance;
use crate::pairs::evidence::Evidence;
use crate::pairs::file_points::{FilePoints, row_of};
use crate::pairs::situation::Situation;
use crate::plan::Plan;
use crate::settings;
use crate::situations::Observations;
use raftq_common::file_operations::FilePoint;
use raftq_common::keyword::Keyword;
use raftq_results::stored_run::StoredRun;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The only column of a move.
const MOVE: &str = "move";

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Coverage {
    /// The number of runs with pairs that were planned.
    pub(crate) runs: u64,
    /// The number of those that repeat a find, or only measure. They take the turn of no other.
    pub(crate) extra_runs: u64,
    /// By the name of the move, situation or file point, and that of the fault.
    rows: BTreeMap<String, BTreeMap<String, Cell>>,
    pub(crate) points: FilePoints,
    /// How many runs have had each value of the adapter's settings.
    settings: BTreeMap<String, u32>,
    /// The values with which a cluster has not started.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    failed_starts: BTreeSet<String>,
    /// Each time in seconds at which the number of tried pairs has grown, with that number.
    growth: Vec<(f64, usize)>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Cell {
    pub(crate) reached: u16,
    pub(crate) missed: u16,
    violated: u16,
    /// Why it was last missed, or is not possible.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) why_not: String,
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

impl Coverage {
    pub(crate) fn cell(&self, row: &str, fault: Disturbance) -> Cell {
        self.rows.get(row).and_then(|it| it.get(fault.name())).cloned().unwrap_or_default()
    }

    pub(crate) fn cell_mut(&mut self, row: &str, fault: &str) -> &mut Cell {
        self.rows.entry(row.into()).or_default().entry(fault.into()).or_default()
    }

    /// Whether a point has had a fault, in any situation.
    pub(crate) fn has_reached(&self, point: &FilePoint, fault: Disturbance) -> bool {
        let mut all = self.points.seen_in(&point.file).into_iter();
        all.any(|at| self.cell(&row_of(point, at.name()), fault).reached > 0)
    }

    /// The calls of the adapter. Each has a row.
    fn calls(&self) -> Vec<Keyword> {
        self.rows.keys().filter_map(|row| calls::labelled(row)).collect()
    }

    /// How often the pairs of a row were reached, and missed.
    pub(crate) fn totals(&self, row: &str) -> (u32, u32) {
        let cells = self.rows.get(row).into_iter().flat_map(BTreeMap::values);
        cells.fold((0, 0), |sum, it| (sum.0 + u32::from(it.reached), sum.1 + u32::from(it.missed)))
    }

    /// The program has changed, so everything is open again.
    pub(crate) fn outdate(&mut self) {
        *self = Self { runs: self.runs, extra_runs: self.extra_runs, ..Self::default() };
    }

    /// These are the values that the hunt may draw.
    pub(crate) fn list_settings(&mut self, labels: impl IntoIterator<Item = String>) {
        let runs = |label: &String| self.settings.get(label).copied().unwrap_or(0);
        self.settings = labels.into_iter().map(|label| (label.clone(), runs(&label))).collect();
    }

    /// The cluster of this run has not started.
    pub(crate) fn has_not_started(&mut self, plan: &Plan) {
        self.failed_starts.extend(settings::labels(&plan.scenario));
    }

    /// The values that were drawn, and with which no cluster has started.
    pub(crate) fn never_started(&self) -> Vec<&str> {
        let is_untested = |label: &&String| self.settings.get(*label) == Some(&0);
        self.failed_starts.iter().filter(is_untested).map(String::as_str).collect()
    }

    /// Counts episodes with a move.
    pub(crate) fn add_move(&mut self, name: &str, reached: u64, missed: u64) {
        let cell = self.cell_mut(name, MOVE);
        let add = |count: u16, more: u64| count.saturating_add(more.try_into().unwrap_or(u16::MAX));
        (cell.reached, cell.missed) = (add(cell.reached, reached), add(cell.missed, missed));
    }

    /// For each move, how often it was made, and how often it has reached its situation.
    pub(crate) fn moves(&self) -> BTreeMap<&str, (u32, u32)> {
        let cells =
            self.rows.iter().filter_map(|(name, row)| Some((name.as_str(), row.get(MOVE)?)));
        let counts =
            |cell: &Cell| (u32::from(cell.reached) + u32::from(cell.missed), cell.reached.into());
        cells.map(|(name, cell)| (name, counts(cell))).collect()
    }

    /// Takes in a run. A violation has followed the pairs with the `blamed` names.
    pub(crate) fn learn(
        &mut self,
        plan: &Plan,
        run: &StoredRun<'_>,
        shown: &Observations,
        blamed: &[String],
    ) -> Reached {
        let drawn = settings::all_drawn(&plan.scenario);
        for (_, runs) in self.settings.iter_mut().filter(|(label, _)| drawn.contains(*label)) {
            *runs = runs.saturating_add(1);
        }
        if !plan.pairs.is_empty() {
            return self.learn_pairs(&plan.pairs, (run, shown), blamed);
        }
        for (episode, (names, came)) in plan.moves.iter().zip(&shown.episodes).enumerate() {
            for name in names {
                let is_reached = *came && shown.has_seen(episode, message_of(name));
                self.add_move(name, is_reached.into(), (!is_reached).into());
            }
        }
        Reached::NonePlanned
    }

    fn learn_pairs(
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
            let situation = Situation::named([one.situation.as_str()]).pop();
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
                self.learn_client_states(run, &one, at);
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
            None => Reached::Nothing("it ended before its first pair".into()),
        }
    }

    /// The episodes for a watch and a lease have the steps of those for a follower or a leader. So
    /// they are not needed if the clients were in that state when such a pair was reached.
    fn learn_client_states(&mut self, run: &StoredRun<'_>, reached: &Attempt, at: u64) {
        let states: &[Situation] = match reached.row() {
            row if row == Situation::Follower.name() => &[Situation::Watch],
            row if row == Situation::Leader.name() => &[Situation::Watch, Situation::Lease],
            _ => &[],
        };
        for state in states.iter().map(|it| it.name()) {
            let cell = self.cell_mut(state, &reached.fault);
            let is_open = cell.reached == 0 && (cell.missed > 0 || cell.why_not.is_empty());
            if is_open && client_state::shows(run, state, at) {
                cell.reached = 1;
                cell.why_not.clear();
            }
        }
    }
}
