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
use std::collections::BTreeMap;

/// The most file points at which one sweep aims.
const POINTS_MAX: usize = 40;

/// So many misses count as much as reaching a pair once.
const MISSES: u16 = 4;

/// After so many misses of its situation, a trace no longer comes before all other pairs.
const TRACE_MISSES: u32 = 2;

/// The most operations that fail in one episode.
const ERRORS_MAX: usize = 6;

/// The share of the episodes for crashes at file points: while some had no kill, while some had no
/// other crash, and after that.
const CRASH_SHARES: [f64; 3] = [0.6, 0.2, 0.05];

/// The share of the remaining episodes for other faults at file points.
const POINT_SHARE: f64 = 0.3;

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
        let faults = |it: FilePoint| Disturbance::AT_POINTS.map(|fault| (it.clone(), fault));
        for (point, fault) in known.all().flat_map(faults) {
            for situation in known.ways_for(&point.file, fault) {
                let is_selected = is_named(None, fault) || is_named(Some(situation), fault);
                let row = row_of(&point, situation.name());
                let why_not = obstacle(profile, situation, Aim::at(fault, point.clone()));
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
        let (situation, aim) = self
            .next_trace()
            .or_else(|| self.maybe_at_points(rng))
            .or_else(|| self.next_faults(rng))?;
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
            let (reached, missed) = self.matrix.totals(at.name());
            let may_come = reached > 0 || missed < TRACE_MISSES;
            *fault == Disturbance::Trace
                && at.resumes()
                && may_come
                && self.turns(at.name(), *fault) == 0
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

    /// An episode at file points, if it is their turn.
    fn maybe_at_points(&self, rng: &mut Rng) -> Option<(Situation, Aim)> {
        let crashes = self.points.iter().filter(|it| it.fault.is_crash());
        let open = crashes.filter(|it| self.turns(&it.row, it.fault) == 0);
        let stage = open.map(|it| usize::from(it.fault != Disturbance::Kill)).min().unwrap_or(2);
        let has_only_points = self.pairs.iter().all(|it| it.1 == Disturbance::Trace);
        if rng.f64() < CRASH_SHARES[stage] {
            self.next_crashes(rng).or_else(|| self.next_other(rng))
        } else if rng.f64() < POINT_SHARE || has_only_points {
            self.next_other(rng).or_else(|| self.next_crashes(rng))
        } else {
            None
        }
    }

    /// A fault that is no crash. Each takes an episode for a point or a few, so every situation
    /// gets every fault before any gets one at more points.
    fn next_other(&self, rng: &mut Rng) -> Option<(Situation, Aim)> {
        let mut all: Vec<_> = self.points.iter().filter(|it| !it.fault.is_crash()).collect();
        rng.shuffle(&mut all);
        let tries = |it: &AtPoint| {
            self.turns(&it.row, it.fault) + usize::from(self.matrix.cell(&it.row, it.fault).missed)
        };
        let mut by_pair = BTreeMap::<_, usize>::new();
        for it in &all {
            *by_pair.entry((it.situation.name(), it.fault.name())).or_default() += tries(it);
        }
        all.sort_by_cached_key(|it| {
            let is_error = it.fault == Disturbance::FailedWrite;
            let at_once = if is_error && it.situation.resumes() { ERRORS_MAX } else { 1 };
            let episodes = by_pair[&(it.situation.name(), it.fault.name())] / at_once;
            let weight = if it.situation.rewrites() { 1 } else { 2 };
            // The other threads need the directory that a change of a name has locked.
            let locks = it.fault.is_procedure()
                && !matches!(it.point.file.operation, Operation::Write | Operation::Sync);
            // What a node does in every situation says least about this one.
            let spread = self.matrix.points.seen_in(&it.point.file).len();
            (tries(it), weight * episodes, weight, locks, spread)
        });
        let first = *all.first()?;
        let (situation, fault) = (first.situation, first.fault);
        if fault != Disturbance::FailedWrite || !situation.resumes() || tries(first) > 0 {
            return Some((situation, Aim::at(fault, first.point.clone())));
        }
        let is_sync = |it: &AtPoint| it.point.file.operation == Operation::Sync;
        all.retain(|it| {
            (it.situation, it.fault, is_sync(it)) == (situation, fault, is_sync(first))
        });
        let open = all.into_iter().filter(|it| tries(it) == 0).take(ERRORS_MAX);
        Some((situation, Aim::Errors(open.map(|it| it.point.clone()).collect())))
    }

    /// A sweep while points have not had a crash, and otherwise a single point.
    fn next_crashes(&self, rng: &mut Rng) -> Option<(Situation, Aim)> {
        let mut all: Vec<_> = self.points.iter().filter(|it| it.fault.is_crash()).collect();
        rng.shuffle(&mut all);
        let missed = |it: &AtPoint| self.matrix.cell(&it.row, it.fault).missed;
        let turns = |it: &AtPoint| self.turns(&it.row, it.fault);
        let is_known = |it: &AtPoint| self.matrix.has_reached(&it.point, it.fault);
        all.sort_by_cached_key(|it| {
            (turns(it), it.fault as u16 + missed(it) / 2, missed(it), is_known(it), rank(&it.point))
        });
        let first = *all.first()?;
        let (situation, fault) = (first.situation, first.fault);
        if self.matrix.cell(&first.row, fault).reached > 0 {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Fault;
    use crate::survivable::Harm;
    use raftq_common::file_operations::FileOperation;
    use std::collections::BTreeSet;

    fn profile() -> ClusterProfile {
        ClusterProfile {
            nodes: 3,
            election_ms: 400,
            is_measured: true,
            stretches: [].into(),
            recovery_ms: 10_000,
            kinds: None,
            background: Harm::None,
            workloads: [].into(),
            faults: Fault::all().filter(|it| *it != Fault::Defragment).collect(),
        }
    }

    #[test]
    fn a_situation_that_never_comes_does_not_hold_up_the_others() {
        let (profile, at) = (profile(), Situation::SnapshotReceiver);
        for (missed, is_first) in [(1, true), (2, false)] {
            let mut matrix = Matrix::default();
            matrix.cell_mut(at.name(), Disturbance::Trace.name()).missed = missed;
            let picker = PairPicker::new(&profile, &MoveSelection::default(), &mut matrix, vec![]);
            assert_eq!(picker.next_trace().is_some_and(|it| it.0 == at), is_first);
        }
    }

    /// The first episodes at file points without a crash, if the runs have traced these operations.
    fn episodes(traced: &[(Situation, Operation, &str)], count: usize) -> Vec<Vec<Attempt>> {
        let profile = profile();
        let mut matrix = Matrix::default();
        for (at, operation, file) in traced {
            matrix.points.add(&FileOperation::new(*operation, file), at.name());
        }
        let mut picker = PairPicker::new(&profile, &MoveSelection::default(), &mut matrix, vec![]);
        let mut rng = Rng::with_seed(1);
        let next = |_| {
            let (at, aim) = picker.next_other(&mut rng).expect("there are points");
            let attempts = episode::write(&mut Script::new(&profile, 0, 0), 0, at, aim);
            picker.pending.extend(attempts.clone());
            attempts
        };
        (0..count).map(next).collect()
    }

    #[test]
    fn a_procedure_with_one_operation_gets_each_fault_early() {
        let many = ["a", "b", "c", "d", "e", "f", "g", "h"];
        let mut traced = many.map(|it| (Situation::Restart, Operation::Write, it)).to_vec();
        traced.push((Situation::Compaction, Operation::Write, "snapshot"));
        let all = episodes(&traced, 6).concat();
        let own = all.iter().filter(|it| it.situation == Situation::Compaction.name());
        let faults: BTreeSet<_> = own.map(|it| it.fault.as_str()).collect();
        assert_eq!(faults, ["failed write", "new leader", "snapshot"].into());
    }

    #[test]
    fn writes_and_syncs_fail_in_episodes_of_their_own() {
        let traced = [Operation::Write, Operation::Sync]
            .map(|operation| ["a", "b", "c"].map(|it| (Situation::Restart, operation, it)));
        let errors = episodes(&traced.concat(), 6).into_iter();
        let errors = errors.filter(|it| it[0].fault == "failed write");
        let syncs = |all: Vec<Attempt>| {
            (all.len(), all.iter().filter(|it| it.row().contains("sync")).count())
        };
        assert_eq!(errors.map(syncs).collect::<BTreeSet<_>>(), [(3, 0), (3, 3)].into());
    }
}
