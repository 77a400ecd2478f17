//! The pairs that a cluster allows, and their episodes. Within a goal, the pairs come first that
//! were reached least often.

use super::episode::Episode;
use super::{Goals, MoveSelection, Place};
use crate::coverage::Coverage;
use crate::fault;
use crate::pairs::attempt::Attempt;
use crate::pairs::chain::{self, Link};
use crate::pairs::disturbance::Disturbance;
use crate::pairs::episode::{self, Aim};
use crate::pairs::file_points::row_of;
use crate::pairs::names;
use crate::pairs::situation::Situation;
use crate::picker::{Candidate, Efforts};
use crate::script::{ClusterProfile, Script};
use fastrand::Rng;
use raftq_common::file_operations::FilePoint;
use raftq_common::host_fault::Operation;
use std::collections::{BTreeMap, BTreeSet};

/// The most file points at which one sweep aims.
const POINTS_MAX: usize = 40;

/// So many misses count as much as reaching a pair once.
const MISSES: u16 = 4;

/// After so many misses of its situation, a trace no longer comes before all other pairs.
const TRACE_MISSES: u32 = 2;

/// The most operations that fail in one episode.
const ERRORS_MAX: usize = 6;

/// The weight of crashes at file points: while some had no kill, while some had no other crash, and
/// after that. All situations together have about 15, or 25 at first.
const CRASH_WEIGHTS: [f64; 3] = [16.0, 3.0, 0.7];

/// The weight of the other faults at file points.
const POINT_WEIGHT: f64 = 6.5;

/// The most weight of a situation that has had all its faults, so that the others catch up.
const REPEAT_WEIGHT: f64 = 0.03;

/// The share of the pairs that further ones follow.
const CHAIN_SHARE: f64 = 0.5;

/// How many faults at a follower or a leader a run with drawn settings begins with.
const COMMON_FAULTS: usize = 3;

/// The weight of a situation that may only be traced.
const TRACE_WEIGHT: f64 = 0.001;

#[derive(Clone, Copy)]
pub(crate) enum PairGoal {
    Faults(Situation),
    /// With an index in `CRASH_WEIGHTS`.
    CrashesAtPoints(usize),
    OthersAtPoints,
}

impl PairGoal {
    fn key(self) -> String {
        match self {
            Self::Faults(at) => at.goal(),
            Self::CrashesAtPoints(stage) => format!("crashes at file points, stage {stage}"),
            Self::OthersAtPoints => "other faults at file points".into(),
        }
    }
}

pub(crate) struct PairGoals<'s> {
    profile: &'s ClusterProfile,
    coverage: &'s Coverage,
    /// The pairs of runs that have no result yet, including this one.
    pending: Vec<Attempt>,
    /// What is possible and selected.
    pairs: Vec<(Situation, Disturbance)>,
    points: Vec<AtPoint>,
    /// Whether further pairs may follow one in its episode.
    pub(super) has_chains: bool,
    /// Whether the run begins with faults at a follower or a leader, even if other runs have
    /// reached those. They have not with its settings.
    pub(super) begins_with_common: bool,
}

#[derive(Clone)]
struct AtPoint {
    point: FilePoint,
    fault: Disturbance,
    situation: Situation,
    row: String,
}

impl<'s> PairGoals<'s> {
    /// Notes in the coverage which pairs are not possible. Those in `spent` are left out.
    pub(crate) fn new(
        profile: &'s ClusterProfile,
        choice: &MoveSelection,
        spent: &BTreeSet<String>,
        coverage: &'s mut Coverage,
        pending: Vec<Attempt>,
    ) -> Self {
        let is_named = |at, fault| names::of(at, fault).iter().any(|it| choice.includes(it));
        let wants_points = Disturbance::AT_POINTS.into_iter().any(|it| {
            is_named(None, it)
                && obstacle(profile, Situation::Follower, Aim::Faults(vec![it])).is_none()
        });
        let known = coverage.points.clone();
        let mut admits =
            |row: &str, fault: Disturbance, why_not: Option<String>, is_selected: bool| {
                let cell = coverage.cell_mut(row, fault.name());
                let why_not = why_not.or_else(|| (!is_selected).then(|| "not in --moves".into()));
                let is_possible = why_not.is_none();
                if cell.missed == 0 {
                    cell.why_not = why_not.unwrap_or_default();
                }
                is_possible
            };
        let calls = || profile.calls.keys().copied();
        let pairs = Situation::all(calls())
            .flat_map(|at| Disturbance::all(calls()).map(move |it| (at, it)));
        let pairs = pairs.filter(|&(at, fault)| {
            let is_needed = wants_points && fault == Disturbance::Trace;
            let why_not = obstacle(profile, at, Aim::Faults(vec![fault]));
            admits(at.name(), fault, why_not, is_needed || is_named(Some(at), fault))
                && !spent.contains(&format!("{} at {}", fault.name(), at.name()))
        });
        let (pairs, mut points) = (pairs.collect(), Vec::new());
        let faults = |it: FilePoint| Disturbance::AT_POINTS.map(|fault| (it.clone(), fault));
        for (point, fault) in known.all().flat_map(faults) {
            for situation in known.ways_for(&point.file, fault) {
                let is_selected = is_named(None, fault) || is_named(Some(situation), fault);
                let row = row_of(&point, situation.name());
                let why_not = obstacle(profile, situation, Aim::at(fault, point.clone()));
                if admits(&row, fault, why_not, is_selected) && !is_spent(spent, &row, fault) {
                    points.push(AtPoint { point: point.clone(), fault, situation, row });
                }
            }
        }
        Self {
            profile,
            coverage,
            pending,
            pairs,
            points,
            has_chains: false,
            begins_with_common: false,
        }
    }

    fn episode(&mut self, links: Vec<Link>, place: &Place<'_>, rng: &mut Rng) -> Option<Episode> {
        let mut script = Script::new(self.profile, place.first_step(), rng.u64(..));
        // A situation that does not come gets more time.
        let (reached, missed) = self.coverage.totals(links.first()?.0.name());
        script.stretch = if missed > reached { 2 } else { 1 };
        let pairs = chain::write(&mut script, place.earlier.len(), links);
        let episode = Episode::of(script, pairs.iter().map(Attempt::name).collect())?;
        self.pending.extend(pairs.clone());
        Some(Episode { pairs, ..episode })
    }

    /// The pairs that follow this one on its node, with the keys of their goals.
    fn further_links(&self, first: &Link, efforts: &Efforts, rng: &mut Rng) -> Vec<(Link, String)> {
        let mut links: Vec<(Link, String)> = Vec::new();
        let is_chain = self.has_chains && chain::can_begin(first) && rng.f64() < CHAIN_SHARE;
        for _ in 0..if is_chain { rng.u8(1..=2) } else { 0 } {
            let is_open = |one: &Candidate<PairGoal>| {
                let is_new = |at| at != first.0 && links.iter().all(|(link, _)| link.0 != at);
                matches!(one.goal, PairGoal::Faults(at) if at.fits_any_node() && is_new(at))
            };
            let open = self.candidates().into_iter().filter(is_open).collect();
            if let Some(Candidate { goal: PairGoal::Faults(at), key, .. }) =
                efforts.pick(open, false, rng)
            {
                links.push(((at, self.next_faults(at, rng)), key));
            }
        }
        links
    }

    pub(super) fn needs_trace(&self) -> bool {
        self.next_trace().is_some()
    }

    /// How often a pair has had its turn.
    fn turns(&self, row: &str, fault: Disturbance) -> usize {
        let cell = self.coverage.cell(row, fault);
        let pending = self.pending.iter().filter(|it| it.row() == row && it.fault == fault.name());
        usize::from(cell.reached) + usize::from(cell.missed / MISSES) + pending.count()
    }

    /// A situation whose file operations are not known. Those that take long come first.
    fn next_trace(&self) -> Option<(Situation, Aim)> {
        let is_due = |(at, fault): &&(Situation, Disturbance)| {
            let (reached, missed) = self.coverage.totals(at.name());
            let may_come = reached > 0 || missed < TRACE_MISSES;
            *fault == Disturbance::Trace
                && at.is_traced_first()
                && may_come
                && self.turns(at.name(), *fault) == 0
        };
        self.pairs.iter().rfind(is_due).map(|(at, fault)| (*at, Aim::Faults(vec![*fault])))
    }

    fn faults_at(&self, at: Situation) -> impl Iterator<Item = Disturbance> + Clone {
        self.pairs.iter().filter(move |pair| pair.0 == at).map(|pair| pair.1)
    }

    /// `None` if no pair is possible in this situation.
    fn weight(&self, at: Situation) -> Option<f64> {
        let (mut faults, weight) = (self.faults_at(at), at.weight(self.profile.nodes));
        faults.clone().next()?;
        let (reached, missed) = self.coverage.totals(at.name());
        Some(if faults.clone().all(|fault| fault == Disturbance::Trace) {
            TRACE_WEIGHT
        } else if faults.all(|fault| self.turns(at.name(), fault) > 0) {
            weight.min(REPEAT_WEIGHT)
        } else {
            // What is missed again and again may not occur in this system.
            weight * f64::from(reached + 1) / f64::from(reached + missed + 1)
        })
    }

    fn next_faults(&self, at: Situation, rng: &mut Rng) -> Aim {
        let mut faults: Vec<_> = self.faults_at(at).collect();
        rng.shuffle(&mut faults);
        let wants_trace = self.coverage.totals(at.name()).0 > 0;
        faults.sort_by_cached_key(|it| {
            let missed = self.coverage.cell(at.name(), *it).missed;
            // A long cut takes as long as several other faults.
            let is_long = *it == Disturbance::LongCut;
            (
                self.turns(at.name(), *it),
                missed,
                (*it == Disturbance::Trace) != wants_trace,
                is_long,
            )
        });
        Aim::Faults(faults.into_iter().take(at.faults_at_once()).collect())
    }

    /// A fault that is no crash. Each takes an episode for a point or a few, so every situation
    /// gets every fault before any gets one at more points.
    fn next_other(&self, rng: &mut Rng) -> Option<(Situation, Aim)> {
        let mut all: Vec<_> = self.points.iter().filter(|it| !it.fault.is_crash()).collect();
        rng.shuffle(&mut all);
        let tries = |it: &AtPoint| {
            self.turns(&it.row, it.fault)
                + usize::from(self.coverage.cell(&it.row, it.fault).missed)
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
            let spread = self.coverage.points.seen_in(&it.point.file).len();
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
        let missed = |it: &AtPoint| self.coverage.cell(&it.row, it.fault).missed;
        let turns = |it: &AtPoint| self.turns(&it.row, it.fault);
        let is_known = |it: &AtPoint| self.coverage.has_reached(&it.point, it.fault);
        all.sort_by_cached_key(|it| {
            let crashes = (0..).zip(Disturbance::AT_POINTS);
            let order: u16 = crashes.filter(|one| one.1 == it.fault).map(|one| one.0).sum();
            (turns(it), order + missed(it) / 2, missed(it), is_known(it), rank(&it.point))
        });
        let first = *all.first()?;
        let (situation, fault) = (first.situation, first.fault);
        // A node that starts again has left its election.
        if situation.stores_vote() || self.coverage.cell(&first.row, fault).reached > 0 {
            return Some((situation, Aim::AtPoint(fault, first.point.clone())));
        }
        all.retain(|it| it.fault == fault);
        let own = all.iter().filter(|it| it.situation == situation && turns(it) == turns(first));
        let expected: Vec<_> = own.take(POINTS_MAX).map(|it| it.point.clone()).collect();
        // A point that was missed is rare, so it is taken wherever it comes.
        let is_rare = |it: &FilePoint| {
            self.coverage.points.was_missed(&it.file) && !self.coverage.has_reached(it, fault)
        };
        let except = self.coverage.points.all().filter(|it| !expected.contains(it) && !is_rare(it));
        Some((situation, Aim::Sweep { fault, except: except.collect(), expected }))
    }
}

impl Goals for PairGoals<'_> {
    type Goal = PairGoal;

    fn first(&mut self, place: &Place<'_>, rng: &mut Rng) -> Option<Episode> {
        let trace = self.next_trace().filter(|_| place.has_room);
        if trace.is_some() || !self.begins_with_common || !place.earlier.is_empty() {
            return self.episode(vec![trace?], place, rng);
        }
        // Most nodes of a cluster are followers.
        let at = if rng.u8(..3) == 0 { Situation::Leader } else { Situation::Follower };
        let faults = self.faults_at(at).filter(|fault| *fault != Disturbance::Trace);
        let faults =
            Some(rng.choose_multiple(faults, COMMON_FAULTS)).filter(|it| !it.is_empty())?;
        self.episode(vec![(at, Aim::Faults(faults))], place, rng)
    }

    fn candidates(&self) -> Vec<Candidate<PairGoal>> {
        let situations = Situation::all(self.profile.calls.keys().copied())
            .filter_map(|at| Some((PairGoal::Faults(at), self.weight(at)?)));
        let stage = |it: &AtPoint| match self.turns(&it.row, it.fault) {
            0 => usize::from(it.fault != Disturbance::Kill),
            _ => 2,
        };
        let stage = self.points.iter().filter(|it| it.fault.is_crash()).map(stage).min();
        let crashes = stage.map(|stage| (PairGoal::CrashesAtPoints(stage), CRASH_WEIGHTS[stage]));
        let has_others = self.points.iter().any(|it| !it.fault.is_crash());
        let others = has_others.then_some((PairGoal::OthersAtPoints, POINT_WEIGHT));
        let all = situations.chain(crashes).chain(others);
        all.map(|(goal, weight)| Candidate { goal, key: goal.key(), weight }).collect()
    }

    fn write(
        &mut self,
        picked: Candidate<PairGoal>,
        place: &Place<'_>,
        efforts: &Efforts,
        rng: &mut Rng,
    ) -> Option<Episode> {
        let aimed = match picked.goal {
            PairGoal::Faults(at) => (at, self.next_faults(at, rng)),
            PairGoal::CrashesAtPoints(_) => self.next_crashes(rng)?,
            PairGoal::OthersAtPoints => self.next_other(rng)?,
        };
        let further = self.further_links(&aimed, efforts, rng);
        let (links, goals) = [(aimed, picked.key)].into_iter().chain(further).unzip();
        Some(Episode { goals, ..self.episode(links, place, rng)? })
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

/// What one crash at a point has shown, any other will.
fn is_spent(spent: &BTreeSet<String>, row: &str, fault: Disturbance) -> bool {
    let mut alike = Disturbance::AT_POINTS.into_iter();
    alike.any(|other| {
        (other == fault || other.is_crash() && fault.is_crash())
            && spent.contains(&format!("{} {row}", other.name()))
    })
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
    use raftq_core::wire::Kind;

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
            calls: [].into(),
            faults: Fault::all().filter(|it| *it != Fault::Defragment).collect(),
        }
    }

    #[test]
    fn a_situation_that_never_comes_does_not_hold_up_the_others() {
        let (profile, at) = (profile(), Situation::SnapshotReceiver);
        for (missed, is_first) in [(1, true), (2, false)] {
            let mut coverage = Coverage::default();
            coverage.cell_mut(at.name(), Disturbance::Trace.name()).missed = missed;
            let goals = PairGoals::new(
                &profile,
                &MoveSelection::default(),
                &BTreeSet::new(),
                &mut coverage,
                vec![],
            );
            assert_eq!(goals.next_trace().is_some_and(|it| it.0 == at), is_first);
        }
    }

    /// The first episodes at file points without a crash, if the runs have traced these operations.
    fn episodes(traced: &[(Situation, Operation, &str)], count: usize) -> Vec<Vec<Attempt>> {
        let profile = profile();
        let mut coverage = Coverage::default();
        for (at, operation, file) in traced {
            coverage.points.add(&FileOperation::new(*operation, file), at.name());
        }
        let mut goals = PairGoals::new(
            &profile,
            &MoveSelection::default(),
            &BTreeSet::new(),
            &mut coverage,
            vec![],
        );
        let mut rng = Rng::with_seed(1);
        let next = |_| {
            let (at, aim) = goals.next_other(&mut rng).expect("there are points");
            let attempts = episode::write(&mut Script::new(&profile, 0, 0), 0, at, aim);
            goals.pending.extend(attempts.clone());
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
    fn after_a_find_at_a_point_only_the_crashes_there_are_left_out() {
        let (profile, mut coverage) = (profile(), Coverage::default());
        coverage.points.add(&FileOperation::new(Operation::Write, "a"), Situation::Restart.name());
        let row = "before write of 'a' at a restart";
        let spent = [format!("kill {row}")].into();
        let goals =
            PairGoals::new(&profile, &MoveSelection::default(), &spent, &mut coverage, vec![]);
        let has = |is_there, is_crash| {
            goals
                .points
                .iter()
                .any(|it| (it.row == row, it.fault.is_crash()) == (is_there, is_crash))
        };
        assert_eq!([has(true, true), has(true, false), has(false, true)], [false, true, true]);
    }

    #[test]
    fn an_election_has_its_own_point_in_a_file_that_followers_write_and_an_audit_follows() {
        let (profile, mut coverage) =
            (ClusterProfile { kinds: Some(Kind::ALL.into()), ..profile() }, Coverage::default());
        for at in [Situation::Follower, Situation::Election] {
            coverage.points.add(&FileOperation::new(Operation::Write, "log"), at.name());
        }
        let (selection, spent) = (MoveSelection::default(), BTreeSet::new());
        let mut goals = PairGoals::new(&profile, &selection, &spent, &mut coverage, vec![]);
        let (mut rng, mut audited) = (Rng::with_seed(1), Vec::new());
        for _ in 0..3 {
            let (at, aim) = goals.next_crashes(&mut rng).expect("there are points");
            let mut script = Script::new(&profile, 0, rng.u64(..));
            let pairs = episode::write(&mut script, 0, at, aim);
            if at == Situation::Election && script.used.contains(&Fault::Audit) {
                audited.extend(pairs.iter().map(Attempt::name));
            }
            goals.pending.extend(pairs);
        }
        audited.sort();
        let at = |side| format!("kill {side} write of 'log' at an election");
        assert_eq!(audited, ["after", "before"].map(at));
    }

    #[test]
    fn a_run_has_fewer_episodes_if_they_take_long() {
        let (profile, mut coverage) = (profile(), Coverage::default());
        let (selection, spent) = (MoveSelection::default(), BTreeSet::new());
        let mut goals = PairGoals::new(&profile, &selection, &spent, &mut coverage, vec![]);
        let (mut efforts, mut rng) = (Efforts::default(), Rng::with_seed(1));
        efforts.learn("an episode", 1, 10.0);
        let mut count = |seconds| {
            super::super::fill(&mut goals, &mut efforts, (4, seconds), &selection, &mut rng).len()
        };
        assert_eq!([Some(0.0), Some(15.0), None].map(&mut count), [1, 2, 4]);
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
