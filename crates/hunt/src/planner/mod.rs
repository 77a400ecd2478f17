//! Plans the next run of a hunt: its setup, and its episodes.
//!
//! A *goal* is what an episode can be about: a move, the faults in one situation, or those at file
//! points. Openings and traces come first. After them the picker chooses.
//!
//! ```text
//! move_goals.rs  the moves that a cluster allows;  pair_goals.rs  its pairs
//! time_shares.rs how they share the time with repetitions
//! members.rs     who votes in a run
//! variations.rs  its settings, clients and watchers
//! selection.rs   those that the user has asked for
//! episode.rs     the steps for a goal
//! scenario.rs    makes a scenario of a setup and its episodes
//! ```

mod episode;
pub(crate) mod members;
pub(crate) mod move_goals;
mod pair_goals;
mod scenario;
mod selection;
#[cfg(test)]
mod tests;
mod time_shares;
mod variations;

pub(crate) use scenario::snapshot_run;
pub use selection::MoveSelection;
pub(crate) use selection::is_named;
pub(crate) use time_shares::take_waiting;

use crate::attempts::Reachability;
use crate::coverage::Coverage;
use crate::fault::Fault;
use crate::loads;
use crate::moves::{KILL_OFTEN, Move, openings};
use crate::pairs::attempt::Attempt;
use crate::picker::{Candidate, Efforts};
use crate::plan::Plan;
use crate::setup::{CLUSTERS, Members, Setup};
use crate::space::Space;
use crate::yaml;
use episode::Episode;
use fastrand::Rng;
use move_goals::MoveGoals;
use pair_goals::PairGoals;
use raftq_common::Error;
use raftq_core::rules::table::steps::STEPS_MAX;
use raftq_core::wire::Kind;
use std::collections::BTreeSet;
use time_shares::RunKind;

/// The openings are the quickest way to a first find, so no pair is made before them. With a slow
/// system, they share the time after so many seconds.
const OPENINGS_ALONE: f64 = 90.0;

/// The most episodes of an opening whose moves are drawn.
const DRAWN_OPENING_EPISODES: usize = 6;

/// One run with moves in so many begins with a power failure, and has not synced its first start.
const FIRST_START_EVERY: usize = 50;

/// One run with drawn moves in so many only kills nodes, under a busy load.
const KILLS_EVERY: usize = 7;

/// The goal of the run that only measures an election, and after how many seconds it is due.
const MEASURING: &str = "measure an election";
const MEASURED_WITHIN: f64 = 5.0;

/// For how many seconds a run with slow watchers begins episodes. Their data takes the CPU time of
/// several clusters.
const SLOW_WATCHERS_SECONDS: f64 = 5.0;

/// The most steps of a run. Each of them puts a table with the rules of all in force.
const STEPS: usize = STEPS_MAX / 4;

/// The most episodes of a run with traces. What they show helps only the runs that begin after it.
const TRACE_EPISODES_MAX: usize = 4;

/// What is known of the system when a run is planned.
#[derive(Default)]
pub(crate) struct Measured {
    /// How long the hunt has lasted.
    pub(crate) seconds: f64,
    pub(crate) has_find: bool,
    pub(crate) election_ms: Option<u64>,
    pub(crate) response_ms: Option<u64>,
    pub(crate) kinds: BTreeSet<Kind>,
    /// How many episodes the run should have, and for how long it should begin them.
    pub(crate) episodes: usize,
    pub(crate) run_seconds: Option<f64>,
}

/// What earlier runs have done.
pub(crate) struct History<'h> {
    /// How many were planned.
    pub(crate) runs: u64,
    /// The pairs of those that are under way.
    pub(crate) pending: Vec<Attempt>,
    pub(crate) coverage: &'h mut Coverage,
    pub(crate) efforts: &'h mut Efforts,
    pub(crate) reach: &'h Reachability,
}

pub(crate) struct Planner<'p> {
    pub(crate) space: &'p Space,
    pub(crate) selection: &'p MoveSelection,
    pub(crate) measured: Measured,
    pub(crate) history: History<'p>,
}

/// The goals that are possible in one run.
pub(crate) trait Goals {
    type Goal;

    /// The next episode that has priority, at this place of the run.
    fn first(&mut self, place: &Place<'_>, rng: &mut Rng) -> Option<Episode>;

    fn candidates(&self) -> Vec<Candidate<Self::Goal>>;

    /// The episode for a goal. It may pick further goals.
    fn write(
        &mut self,
        picked: Candidate<Self::Goal>,
        place: &Place<'_>,
        efforts: &Efforts,
        rng: &mut Rng,
    ) -> Option<Episode>;
}

/// Where an episode is in its run.
pub(crate) struct Place<'p> {
    pub(crate) earlier: &'p [Episode],
    /// Whether the run is still shorter than it should be.
    pub(crate) has_room: bool,
}

impl Place<'_> {
    /// The number of steps before it, with each `heal`.
    pub(crate) fn first_step(&self) -> usize {
        self.earlier.iter().map(|episode| episode.steps.len() + 1).sum()
    }
}

impl Planner<'_> {
    /// `None` if no move and no pair is possible.
    pub(crate) fn next_run(&mut self, rng: &mut Rng) -> Result<Option<Plan>, Error> {
        let Coverage { runs: with_pairs, extra_runs, .. } = *self.history.coverage;
        let with_moves = self.history.runs.saturating_sub(with_pairs + extra_runs);
        let given = self.space.given_scenario();
        if let Some(scenario) = given.filter(|_| with_moves == 0) {
            return Ok(Some(Plan { scenario: scenario.clone(), ..Plan::default() }));
        }
        let number = usize::try_from(with_moves).unwrap_or_default() - usize::from(given.is_some());
        let is_opening = self.selection.has_openings()
            && number < openings::all().len()
            && !self.measured.has_find
            && self.measured.seconds < OPENINGS_ALONE;
        if let Some(plan) = self.measuring_run(number, rng) {
            return Ok(Some(plan));
        }
        let kinds = [RunKind::Moves, RunKind::Pairs].map(RunKind::candidate).into();
        let kinds = match self.history.efforts.pick(kinds, false, rng).map(|picked| picked.goal) {
            Some(RunKind::Pairs) if !is_opening && number > 0 => [RunKind::Pairs, RunKind::Moves],
            _ => [RunKind::Moves, RunKind::Pairs],
        };
        // A run that fails to start has to differ from one that has started.
        let may_vary = !is_opening && self.measured.election_ms.is_some();
        let has_settings = may_vary && self.has_settings(rng);
        for kind in kinds {
            let planned = match kind {
                RunKind::Moves => {
                    self.run_with_kills(number, rng).or_else(|| self.run_with_moves(number, rng))
                }
                RunKind::Pairs => self.run_with_pairs(has_settings, rng),
            };
            let Some(mut plan) = planned else { continue };
            if may_vary {
                self.vary(&mut plan, has_settings, rng)?;
            }
            yaml::load(&plan.scenario)?;
            if !is_opening {
                kind.charge(&plan, self.history.efforts);
            }
            return Ok(Some(plan));
        }
        Ok(None)
    }

    /// All times and rates follow the time of an election. If the first runs have not measured
    /// that, because of a violation or because they take long, one further run does.
    fn measuring_run(&mut self, number: usize, rng: &mut Rng) -> Option<Plan> {
        let Measured { has_find, election_ms, seconds, .. } = self.measured;
        let is_late = has_find || seconds > MEASURED_WITHIN;
        let is_due = is_late && election_ms.is_none() && self.selection.has_openings();
        if !is_due || self.history.efforts.of(MEASURING).has_had_turn() {
            return None;
        }
        self.history.efforts.charge(MEASURING, 1.0);
        let opening = openings::measuring();
        let draft = self.draft(opening.setup, number, 0);
        let mut goals = MoveGoals::new(&draft.profile, self.selection, &self.space.spent);
        goals.begin_with(opening.moves);
        let episodes = fill(&mut goals, self.history.efforts, (0, None), self.selection, rng);
        self.history.coverage.extra_runs += u64::from(!episodes.is_empty());
        (!episodes.is_empty()).then(|| self.finish(draft, episodes, rng))
    }

    /// A race between two threads of a node may show in one of dozens of crashes, and only under
    /// load. Other runs have too few of those.
    fn run_with_kills(&mut self, number: usize, rng: &mut Rng) -> Option<Plan> {
        let Space { loads, place, spent, .. } = self.space;
        let is_due = number.checked_sub(openings::all().len())?.is_multiple_of(KILLS_EVERY)
            && self.selection.has_openings()
            && loads.is_some()
            && *place == loads::Place::Own
            && !spent.contains(KILL_OFTEN);
        let draft = is_due.then(|| self.draft(Setup::BUSY, number, 0))?;
        let only = MoveSelection { only: vec![KILL_OFTEN.into()], is_random: false };
        let mut goals = MoveGoals::new(&draft.profile, &only, spent);
        goals.begin_with(self.missed_openings(draft.variant()));
        let size = (self.measured.episodes, self.measured.run_seconds);
        let episodes = fill(&mut goals, self.history.efforts, size, &only, rng);
        (!episodes.is_empty()).then(|| self.finish(draft, episodes, rng))
    }

    /// The openings that have not reached their situation, and that no later run would draw.
    fn missed_openings(&self, variant: &str) -> Vec<Move> {
        let is_open = |one: &Move| self.history.reach.is_open(variant, one.situation());
        openings::never_drawn().filter(is_open).collect()
    }

    /// The first setup in which any move is possible gets the run.
    fn run_with_moves(&mut self, number: usize, rng: &mut Rng) -> Option<Plan> {
        let has_openings = self.selection.has_openings();
        let opening = || openings::all().into_iter().nth(number).filter(|_| has_openings);
        let setups = (number..number + CLUSTERS.len()).map(Setup::for_moves);
        let first = opening().map(|opening| opening.setup).or_else(|| {
            let members = self.draw_members(false, rng);
            (members != Members::Voters).then(|| Setup::for_moves(number).with_members(members))
        });
        let setups = first.into_iter().chain(setups);
        for (tried, setup) in setups.flat_map(|setup| [setup, setup.with_disks()]).enumerate() {
            let draft = self.draft(setup, number, tried / 2);
            let mut goals = MoveGoals::new(&draft.profile, self.selection, &self.space.spent);
            let mut first = opening().map_or_default(|opening| opening.moves);
            let at_start = openings::at_start();
            if self.selection.includes(&at_start.name)
                && draft.profile.faults.contains(&Fault::FirstStart)
                && (number.is_multiple_of(FIRST_START_EVERY) || goals.candidates().is_empty())
            {
                first.insert(0, at_start);
            }
            // A run with openings has nothing else, so that the openings of later runs begin soon.
            let most = if opening().is_some() { DRAWN_OPENING_EPISODES } else { usize::MAX };
            let count = if first.is_empty() { self.measured.episodes.min(most) } else { 1 };
            if first.is_empty() && self.selection.has_openings() {
                first = self.missed_openings(draft.variant());
            }
            goals.begin_with(first);
            let size = (count, self.measured.run_seconds);
            let episodes = fill(&mut goals, self.history.efforts, size, self.selection, rng);
            if !episodes.is_empty() {
                return Some(self.finish(draft, episodes, rng));
            }
        }
        None
    }

    fn run_with_pairs(&mut self, has_settings: bool, rng: &mut Rng) -> Option<Plan> {
        // The first run notes which pairs are possible.
        let drawn = (self.history.coverage.runs > 0).then(|| self.draw_members(true, rng));
        let drawn = drawn.filter(|members| *members != Members::Voters);
        let mut all = drawn.into_iter().chain([Members::Voters]);
        all.find_map(|members| self.pairs_of(members, has_settings, rng))
    }

    fn pairs_of(&mut self, members: Members, has_settings: bool, rng: &mut Rng) -> Option<Plan> {
        let number = usize::try_from(self.history.coverage.runs).unwrap_or_default();
        let mut draft =
            self.draft(Setup::for_pairs(number, rng.bool()).with_members(members), number, 0);
        let has_slow_watchers = number > 0 && self.draw_slow_watchers(draft.variant(), rng);
        if has_slow_watchers {
            // They need much data, and a call may return all of it.
            draft.profile.faults.remove(&Fault::Call);
        }
        let History { pending, coverage, efforts, .. } = &mut self.history;
        let spent = &self.space.spent;
        // What only this setup rules out stays open.
        let mut copy = (members != Members::Voters || has_slow_watchers).then(|| coverage.clone());
        let noted = copy.as_mut().unwrap_or(coverage);
        let mut goals =
            PairGoals::new(&draft.profile, self.selection, spent, noted, pending.clone());
        goals.has_chains = self.selection.only.is_empty() && self.space.place == loads::Place::Own;
        goals.begins_with_common = has_settings;
        let most = if goals.needs_trace() { TRACE_EPISODES_MAX } else { usize::MAX };
        let longest = if has_slow_watchers { SLOW_WATCHERS_SECONDS } else { f64::INFINITY };
        let seconds = self.measured.run_seconds.map(|seconds| seconds.min(longest));
        let size = (self.measured.episodes.min(most), seconds);
        let episodes = fill(&mut goals, efforts, size, self.selection, rng);
        coverage.runs += u64::from(!episodes.is_empty());
        let mut plan = (!episodes.is_empty()).then(|| self.finish(draft, episodes, rng))?;
        if has_slow_watchers {
            loads::slow_down_watchers(&mut plan.scenario);
        }
        Some(plan)
    }
}

/// The episodes of a run: so many, or fewer if they fill so many seconds, or more if they have
/// priority.
fn fill(
    goals: &mut impl Goals,
    efforts: &mut Efforts,
    (count, seconds): (usize, Option<f64>),
    selection: &MoveSelection,
    rng: &mut Rng,
) -> Vec<Episode> {
    let (mut episodes, mut left) = (Vec::new(), seconds.unwrap_or(f64::INFINITY));
    loop {
        let has_room = episodes.len() < count && (left > 0.0 || episodes.is_empty());
        let place = Place { earlier: &episodes, has_room };
        if place.first_step() >= STEPS {
            return episodes;
        }
        let next = goals.first(&place, rng).or_else(|| {
            let picked = efforts.pick(goals.candidates(), selection.is_random, rng);
            goals.write(picked.filter(|_| place.has_room)?, &place, efforts, rng)
        });
        let Some(episode) = next else { return episodes };
        episode.goals.iter().for_each(|key| efforts.charge(key, 1.0));
        left -= efforts.expected(&episode.goals, episode.names.len());
        episodes.push(episode);
    }
}
