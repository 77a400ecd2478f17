//! Chooses the pairs of the next episode: those that were reached least often.

use super::attempt::Attempt;
use super::disturbance::Disturbance;
use super::episode::{self, Aim};
use super::file_points::row_of;
use super::matrix::Matrix;
use super::names;
use super::situation::Situation;
use crate::fault;
use crate::move_choice::{Episode, MoveSelection};
use crate::script::{ClusterProfile, Script};
use fastrand::Rng;
use raftq_common::file_operations::FilePoint;
use raftq_common::host_fault::Operation;

/// The most file points at which one sweep aims.
const POINTS_MAX: usize = 40;

/// So many misses count as much as reaching a pair once.
const MISSES: u16 = 4;

/// The share of the episodes for file points: while some had no kill, and after that.
const POINT_SHARES: [f64; 2] = [0.6, 0.35];

pub(crate) struct PairPicker<'s> {
    profile: &'s ClusterProfile,
    matrix: &'s Matrix,
    /// The pairs of runs that have no result yet, including this one.
    pending: Vec<Attempt>,
    /// What is possible and selected.
    pairs: Vec<(Situation, Disturbance)>,
    points: Vec<AtPoint>,
}

#[derive(Clone)]
struct AtPoint {
    point: FilePoint,
    fault: Disturbance,
    situation: Situation,
    row: String,
}

impl<'s> PairPicker<'s> {
    /// Notes in the matrix which pairs are not possible.
    pub(crate) fn new(
        profile: &'s ClusterProfile,
        choice: &MoveSelection,
        matrix: &'s mut Matrix,
        pending: Vec<Attempt>,
    ) -> Self {
        let is_named = |at, fault| names::of(at, fault).iter().any(|it| choice.includes_name(it));
        let wants_points = Disturbance::AT_POINTS.into_iter().any(|it| {
            is_named(None, it)
                && obstacle(profile, Situation::Follower, Aim::Faults(vec![it])).is_none()
        });
        let known = matrix.points.clone();
        let mut admits =
            |row: &str, fault: Disturbance, why_not: Option<String>, is_selected: bool| {
                let cell = matrix.cell_mut(row, fault.name());
                let why_not = why_not.or_else(|| (!is_selected).then(|| "not in --moves".into()));
                let is_possible = why_not.is_none();
                if cell.missed == 0 {
                    cell.why_not = why_not.unwrap_or_default();
                }
                is_possible
            };
        let pairs = Situation::all().flat_map(|at| Disturbance::all().map(move |it| (at, it)));
        let pairs = pairs.filter(|&(at, fault)| {
            let is_needed = wants_points && fault == Disturbance::Trace;
            let why_not = obstacle(profile, at, Aim::Faults(vec![fault]));
            admits(at.name(), fault, why_not, is_needed || is_named(Some(at), fault))
        });
        let (pairs, mut points) = (pairs.collect(), Vec::new());
        let ways =
            |it: FilePoint| known.ways_to(&it.file).into_iter().map(move |at| (it.clone(), at));
        for (point, situation) in known.all().flat_map(ways) {
            for fault in Disturbance::AT_POINTS {
                let is_selected = is_named(None, fault) || is_named(Some(situation), fault);
                let row = row_of(&point, situation.name());
                let why_not = obstacle(profile, situation, Aim::AtPoint(fault, point.clone()));
                if admits(&row, fault, why_not, is_selected) {
                    points.push(AtPoint { point: point.clone(), fault, situation, row });
                }
            }
        }
        Self { profile, matrix, pending, pairs, points }
    }

    /// The episode with this index, after `first` steps. `None` if no pair is possible.
    pub(crate) fn episode(
        &mut self,
        (index, first): (usize, usize),
        rng: &mut Rng,
    ) -> Option<(Episode, Vec<Attempt>)> {
        let is_new =
            |it: &AtPoint| it.fault == Disturbance::Kill && self.turns(&it.row, it.fault) == 0;
        let share = POINT_SHARES[usize::from(!self.points.iter().any(is_new))];
        let has_faults = self.pairs.iter().any(|it| it.1 != Disturbance::Trace);
        let at_points = (rng.f64() < share || !has_faults).then(|| self.next_points(rng)).flatten();
        let (situation, aim) = self.next_trace().or(at_points).or_else(|| self.next_faults(rng))?;
        let mut script = Script::new(self.profile, first, rng.u64(..));
        // A situation that does not come gets more time.
        let (reached, missed) = self.matrix.totals(situation.name());
        script.stretch = if missed > reached { 2 } else { 1 };
        let attempts = episode::write(&mut script, index, situation, aim);
        self.pending.extend(attempts.clone());
        let (moves, faults) = (attempts.iter().map(Attempt::name).collect(), script.used.clone());
        Some((Episode { moves, faults, steps: script.finish()? }, attempts))
    }

    /// How often a pair has had its turn.
    fn turns(&self, row: &str, fault: Disturbance) -> usize {
        let cell = self.matrix.cell(row, fault);
        let pending = self.pending.iter().filter(|it| it.row() == row && it.fault == fault.name());
        usize::from(cell.reached) + usize::from(cell.missed / MISSES) + pending.count()
    }

    /// A situation whose file operations are not known. Those that take long come first.
    fn next_trace(&self) -> Option<(Situation, Aim)> {
        let is_due = |(at, fault): &&(Situation, Disturbance)| {
            *fault == Disturbance::Trace && at.resumes() && self.turns(at.name(), *fault) == 0
        };
        self.pairs.iter().rfind(is_due).map(|(at, fault)| (*at, Aim::Faults(vec![*fault])))
    }

    fn next_faults(&self, rng: &mut Rng) -> Option<(Situation, Aim)> {
        let faults_at = |at| self.pairs.iter().filter(move |it| it.0 == at).map(|it| it.1);
        let size = Situation::faults_at_once;
        let due = |at: Situation| {
            let turns: usize = faults_at(at).map(|it| self.turns(at.name(), it)).sum();
            let (reached, missed) = self.matrix.totals(at.name());
            // Once it has had all its faults, the others catch up.
            let is_complete = turns >= faults_at(at).count();
            let episodes = if is_complete { turns } else { turns / size(at) } as f64;
            let in_vain = f64::from(missed) * if reached == 0 { 2.0 } else { 1.0 };
            (at, (episodes + in_vain + 0.2 + rng.f64()) / at.weight(self.profile.nodes))
        };
        let possible = Situation::all().filter(|at| faults_at(*at).next().is_some());
        let (at, _) = possible.map(due).min_by(|a, b| a.1.total_cmp(&b.1))?;
        let mut faults: Vec<_> = faults_at(at).collect();
        rng.shuffle(&mut faults);
        let wants_trace = self.matrix.totals(at.name()).0 > 0;
        faults.sort_by_cached_key(|it| {
            let missed = self.matrix.cell(at.name(), *it).missed;
            (self.turns(at.name(), *it), missed, (*it == Disturbance::Trace) != wants_trace)
        });
        Some((at, Aim::Faults(faults.into_iter().take(size(at)).collect())))
    }

    /// A sweep while points have not had a crash, and otherwise a single point.
    fn next_points(&self, rng: &mut Rng) -> Option<(Situation, Aim)> {
        let mut all: Vec<_> = self.points.iter().collect();
        rng.shuffle(&mut all);
        let missed = |it: &AtPoint| self.matrix.cell(&it.row, it.fault).missed;
        let turns = |it: &AtPoint| self.turns(&it.row, it.fault);
        let is_known = |it: &AtPoint| self.matrix.has_reached(&it.point, it.fault);
        all.sort_by_cached_key(|it| {
            (turns(it), it.fault as u16 + missed(it) / 2, missed(it), is_known(it), rank(&it.point))
        });
        let first = *all.first()?;
        let (situation, fault) = (first.situation, first.fault);
        if !fault.is_crash() || self.matrix.cell(&first.row, fault).reached > 0 {
            return Some((situation, Aim::AtPoint(fault, first.point.clone())));
        }
        all.retain(|it| it.fault == fault);
        let own = all.iter().filter(|it| it.situation == situation && turns(it) == turns(first));
        let expected: Vec<_> = own.take(POINTS_MAX).map(|it| it.point.clone()).collect();
        // A point that was missed is rare, so it is taken wherever it comes.
        let is_rare = |it: &FilePoint| {
            self.matrix.points.was_missed(&it.file) && !self.matrix.has_reached(it, fault)
        };
        let except = self.matrix.points.all().filter(|it| !expected.contains(it) && !is_rare(it));
        Some((situation, Aim::Sweep { fault, except: except.collect(), expected }))
    }
}

/// Operations that destroy or replace data come first, and a kill makes least of a sync.
const fn rank(point: &FilePoint) -> u8 {
    match point.file.operation {
        Operation::Rename | Operation::Remove | Operation::Truncate => 0,
        Operation::Create | Operation::Write => 1,
        Operation::Sync | Operation::Read => 2,
    }
}

/// Why a cluster does not allow a pair.
fn obstacle(profile: &ClusterProfile, situation: Situation, aim: Aim) -> Option<String> {
    let mut script = Script::new(profile, 0, 0);
    episode::write(&mut script, 0, situation, aim);
    let missing = fault::list(&script.used - &profile.faults);
    script.finish().is_none().then(|| match missing.as_str() {
        "" => "it does not apply to this cluster".into(),
        _ => format!("left out, or not offered by the adapter or the host: {missing}"),
    })
}
