//! What a hunt has done and learnt, as it is kept in `hunt.json`.

pub(crate) mod find_story;
pub(crate) mod result;

use super::attempts::Reachability;
use super::coverage::Coverage;
use super::finds::{self, Known, ViolatingRun};
use super::loads::ELECTION_MS;
use super::moves;
use super::picker::Efforts;
use super::plan::{Plan, Scope};
use super::planner::move_goals::key_of;
use super::planner::{History, Measured, is_named};
use super::program_files::ProgramFiles;
use super::runs::write;
use super::situations::{GOALS, Observations};
use super::time_use::TimeUse;
use raftq_common::Error;
use raftq_common::ledger::{Ledger, Outcome};
use raftq_common::text::counted;
use raftq_control::status::Status;
use raftq_core::wire::Kind;
use raftq_experiment::notes::IN_MEMORY;
use raftq_harness::adapter::Program;
use raftq_harness::clients::Counts;
use raftq_harness::{input, text};
use raftq_results::verdict_stored::Summary;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

/// The file, its version, and its largest size.
const STATE: &str = "hunt.json";
const VERSION: u32 = 5;
const STATE_MAX: u64 = 64 << 20;

/// The result of a run in which a fault acted and all checks hold.
pub(super) const HELD: &str = "held";

/// The result of a run with a violation that has yet to be confirmed.
pub(super) const SUSPECTED: &str = "suspected";

/// The result of a run that has only listed file operations, for later runs to aim at.
pub(super) const TRACED: &str = "traced";

/// What the runs count as that were made before the program changed.
const OUTDATED: &str = "outdated";

/// How many of the latest elections count for the timing.
const ELECTIONS_MAX: usize = 200;

/// The time of responses that is assumed if none has come.
const UNANSWERED_MS: u64 = 1000;

/// So many operations of one kind without a response, and none with one, are no accident.
const UNANSWERED_MIN: u64 = 20;

/// How many episodes the first runs have, which measure the system.
const FIRST_EPISODES: usize = 3;

/// How many elections later runs last, and how long at most. What a run shows helps only those that
/// begin after it.
const RUN_ELECTIONS: u64 = 40;
const RUN_MAX: Duration = Duration::from_secs(60);

/// The steps of a run last at least so many times as long as its start and its end. Still longer
/// runs lose more to a violation, and keep a host overloaded until they end.
const RUN_STARTS: u32 = 6;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    raftq_hunt: u32,
    /// The cluster, as written in the scenarios.
    pub(super) cluster: Value,
    /// The binary of the latest run, unless the cluster ran already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) program: Option<Program>,
    pub(super) seconds: f64,
    /// The number of runs with each result.
    pub(super) runs: BTreeMap<String, u64>,
    pub(super) found: Vec<ViolatingRun>,
    /// Violations that are not confirmed, and those that a change of the program has fixed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) suspicions: Vec<ViolatingRun>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) fixed: Vec<ViolatingRun>,
    /// The files of the program.
    #[serde(skip_serializing_if = "ProgramFiles::is_empty")]
    pub(super) sources: ProgramFiles,
    /// Runs that were planned and have no result yet. A hunt that goes on makes them first.
    pub(super) planned: Vec<Plan>,
    /// The options with which the runs in `planned` were planned. Not in versions 1 to 4.
    scope: Option<Scope>,
    /// For each situation, when it was reached first, and in how many runs.
    pub(super) situations: BTreeMap<String, (f64, u64)>,
    pub(super) episodes: u64,
    pub(super) leaders: u64,
    #[serde(alias = "matrix")]
    pub(super) coverage: Coverage,
    pub(super) efforts: Efforts,
    pub(super) time_use: TimeUse,
    pub(super) reach: Reachability,
    /// The finds that do not count.
    #[serde(skip)]
    pub(super) known: Known,
    /// The kinds of messages that were seen.
    kinds: BTreeSet<String>,
    elections_ms: Vec<u64>,
    /// How long responses usually took in the last run.
    #[serde(skip_serializing_if = "Option::is_none")]
    response_ms: Option<u64>,
    /// How long all episodes took, in seconds.
    disturbed: f64,
    /// Whether the nodes store nothing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_in_memory: bool,
    /// What the user has to know about all runs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) notes: BTreeSet<String>,
    /// What was changed for later runs. A hunt that goes on finds that out again.
    #[serde(skip_deserializing, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) adjustments: BTreeSet<String>,
    /// The faults and moves that were left out to get past each find.
    #[serde(skip)]
    pub(super) left_out: BTreeMap<String, BTreeSet<String>>,
    /// For each invariant, whether any run has tested it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    invariants: BTreeMap<String, bool>,
    /// Whether the hunt has ended early, because the program was rebuilt.
    #[serde(skip)]
    pub(super) is_rebuilt: bool,
    /// The number of runs before this hunt went on.
    #[serde(skip)]
    pub(super) earlier: u64,
    /// What version 1 had learnt about its plans, which no longer exist.
    #[serde(skip_serializing_if = "Value::is_null")]
    corpus: Value,
    /// Until version 4: how often each move was made and has reached its situation, and how often
    /// it was chosen for each size of cluster.
    #[serde(skip_serializing)]
    moves: BTreeMap<String, (u64, u64)>,
    #[serde(skip_serializing)]
    chosen: BTreeMap<String, BTreeMap<u64, u32>>,
}

/// The first line of a text, however long it is.
pub(super) fn whole_line(text: &str) -> String {
    text::on_terminal(text.lines().next().unwrap_or_default(), false).into_owned()
}

impl State {
    /// The state of the hunt in a directory, or a new one if that is empty.
    pub(super) fn open(out: &Path, cluster: Value) -> Result<Self, Error> {
        let refuse = |why: String| {
            Error::input(format!("{}: {why}; choose another directory with --out", out.display()))
        };
        if !out.read_dir().is_ok_and(|mut files| files.next().is_some()) {
            return Ok(Self { raftq_hunt: VERSION, cluster, ..Self::default() });
        }
        let read = || -> Result<Self, Box<dyn std::error::Error>> {
            Ok(serde_json::from_str(&text::decode(input::read(&out.join(STATE), STATE_MAX)?)?)?)
        };
        match read().map_err(|e| refuse(format!("it has files, but no usable {STATE} ({e})")))? {
            Self { raftq_hunt: 0, .. } => Err(refuse(format!("its {STATE} is not that of a hunt"))),
            state if state.raftq_hunt > VERSION => {
                Err(refuse("a newer raftq has hunted there".into()))
            }
            state if state.cluster != cluster => {
                let keys = [&state.cluster, &cluster].into_iter().filter_map(Value::as_object);
                let differs = |key: &&String| state.cluster[key] != cluster[key];
                let with =
                    keys.flat_map(|all| all.keys()).find(differs).map_or_default(
                        |key| match &state.cluster[key] {
                            Value::Null => format!(", without `{key}`"),
                            was => whole_line(&format!(", with `{key}: {was}`")),
                        },
                    );
                Err(refuse(format!(
                    "it has the hunt of another cluster{with}; `raftq retest` tests its finds with \
                     another --program or --adapter"
                )))
            }
            state => Ok(Self { earlier: state.count(), ..state }.migrated()),
        }
    }

    fn migrated(mut self) -> Self {
        for (name, (made, reached)) in std::mem::take(&mut self.moves) {
            self.coverage.add_move(&name, reached, made.saturating_sub(reached));
        }
        for (name, sizes) in std::mem::take(&mut self.chosen) {
            for (nodes, turns) in sizes {
                self.efforts.charge(&key_of(&name, nodes), turns.into());
            }
        }
        Self { raftq_hunt: VERSION, ..self }
    }

    /// Goes on with these options. Runs that were planned with other options are dropped, since
    /// they may have faults that the user no longer allows.
    pub(super) fn set_scope(&mut self, scope: Scope) {
        if self.scope.as_ref() != Some(&scope) {
            self.planned.clear();
        }
        self.scope = Some(scope);
    }

    /// The words of `--moves`.
    fn selected(&self) -> &[String] {
        self.scope.as_ref().map_or_default(|scope| scope.moves.as_slice())
    }

    /// The words of `--moves` for which nothing was tried.
    fn untried_words(&self) -> Vec<&str> {
        let tried = self.selected().first().map_or_default(|_| self.coverage.tried_names());
        let is_untried = |word: &&str| !tried.iter().any(|name| is_named(name, word));
        self.selected().iter().map(String::as_str).filter(is_untried).collect()
    }

    /// Whether `--moves` was passed, and the runs have tried nothing that it names.
    fn has_missed_selection(&self) -> bool {
        !self.selected().is_empty() && self.untried_words().len() == self.selected().len()
    }

    pub(super) fn save(&self, out: &Path) -> Result<(), Error> {
        if !self.found.is_empty() || out.join(finds::FILE).exists() {
            let lines = finds::lines(&self.found).into_iter().map(|line| whole_line(&line) + "\n");
            // A resumed hunt may still have the names of an earlier release.
            let is_precise = self.found.iter().all(|run| !run.symptoms.is_empty());
            let header = (is_precise && lines.len() > 0).then(|| format!("{}\n", finds::HEADER));
            write(&out.join(finds::FILE), &header.into_iter().chain(lines).collect::<String>())?;
        }
        write(&out.join(STATE), &serde_json::to_string_pretty(self).unwrap_or_default())
    }

    /// How long it usually takes from the loss of a leader to the next one.
    pub(super) fn election_ms(&self) -> Option<u64> {
        let mut all = self.elections_ms.clone();
        all.sort_unstable();
        all.get(all.len() / 2).map(|ms| (*ms).clamp(50, 60_000))
    }

    /// How long a run usually takes outside its steps.
    pub(super) fn start_time(&self) -> Duration {
        let seconds = self.time_use.around_steps() / self.count().max(1) as f64;
        Duration::try_from_secs_f64(seconds.min(1e6)).unwrap_or_default()
    }

    /// What the next run is planned with, if the hunt has this much time left.
    pub(super) fn measured(&mut self, left: Duration) -> (Measured, History<'_>) {
        let election_ms = self.election_ms();
        let lasts = election_ms.filter(|_| self.episodes > 0).map(|ms| {
            let least = self.start_time().saturating_mul(RUN_STARTS);
            Duration::from_millis(ms * RUN_ELECTIONS).max(least).min(RUN_MAX).min(left)
        });
        let episodes = lasts.map_or(FIRST_EPISODES, |lasts| {
            let each = Duration::try_from_secs_f64(self.disturbed / self.episodes as f64);
            let each = each.unwrap_or_default().as_millis().max(1);
            usize::try_from(lasts.as_millis() / each).unwrap_or(usize::MAX).max(1)
        });
        let measured = Measured {
            seconds: self.seconds,
            has_find: self.new_finds() > 0,
            election_ms,
            response_ms: self.response_ms,
            kinds: Kind::ALL.into_iter().filter(|kind| self.kinds.contains(kind.word())).collect(),
            episodes,
            run_seconds: lasts.map(|lasts| lasts.as_secs_f64()),
        };
        let history = History {
            runs: self.count() + self.planned.len() as u64,
            pending: self.planned.iter().flat_map(|plan| plan.pairs.clone()).collect(),
            coverage: &mut self.coverage,
            efforts: &mut self.efforts,
            reach: &self.reach,
        };
        (measured, history)
    }

    /// Takes in what a run has shown in so many seconds of faults. Returns the number of new
    /// situations.
    pub(super) fn learn(&mut self, plan: &Plan, shown: &Observations, seconds: f64) -> usize {
        let before = self.situations.len();
        for situation in &shown.situations {
            self.situations.entry(situation.clone()).or_insert((self.seconds, 0)).1 += 1;
        }
        let with_moves = plan.moves.iter().filter(|_| plan.pairs.is_empty());
        for (moves, came) in with_moves.zip(&shown.episodes) {
            self.learn_reach(plan, moves, *came);
        }
        for ((goals, names), seconds) in plan.goals.iter().zip(&plan.moves).zip(&shown.seconds) {
            for goal in goals {
                self.efforts.learn(goal, names.len(), *seconds);
            }
        }
        // Other runs may never have the messages that a drawn setting has turned on.
        if self.kinds.is_empty() || super::settings::labels(&plan.scenario).is_empty() {
            self.kinds.extend(shown.kinds.iter().map(|kind| kind.word().to_owned()));
        }
        self.episodes += shown.episodes.len() as u64;
        self.leaders += shown.leaders.saturating_sub(1);
        self.disturbed += if shown.episodes.is_empty() { 0.0 } else { seconds };
        self.elections_ms.extend(&shown.elections_ms);
        self.elections_ms.drain(..self.elections_ms.len().saturating_sub(ELECTIONS_MAX));
        self.situations.len() - before
    }

    /// A move that has missed its situation does not count for its share, and is made again.
    fn learn_reach(&mut self, plan: &Plan, names: &[String], came: bool) {
        let all = moves::all().into_iter().chain(moves::openings::never_drawn());
        let own = all.filter(|one| names.contains(&one.name));
        // Of two moves, either may have missed.
        for one in own.filter(|_| came || names.len() == 1) {
            let (variant, situation) = (plan.variant(), one.situation());
            let stretch = plan.stretches.get(situation).copied().unwrap_or(1);
            self.reach.learn(variant, situation, stretch, came);
            if self.reach.is_open(variant, situation) {
                self.efforts.charge(&key_of(&one.name, plan.nodes().unwrap_or_default()), -1.0);
            }
        }
    }

    /// Takes in how long it took from the end of a leader to the next write, if that is longer than
    /// a hunt assumes.
    pub(super) fn learn_failover(&mut self, ms: u64) {
        self.elections_ms.extend((ms > ELECTION_MS).then_some(ms));
    }

    /// Takes in the calls of a run's loads. The quickest load counts, since some calls wait by
    /// design.
    pub(super) fn learn_responses<'c>(&mut self, loads: impl Iterator<Item = &'c Counts>) {
        // Quick reads say nothing about a system in which each write times out.
        let is_late = |[done, _, unknown]: &[u64; 3]| *done == 0 && *unknown >= UNANSWERED_MIN;
        let answered = loads.filter(|it| it.totals()[0] > 0 && !it.calls.values().any(is_late));
        let quickest = answered.map(|counts| counts.p50_us / 1000).min();
        self.response_ms = Some(quickest.unwrap_or(UNANSWERED_MS));
    }

    /// Takes in which invariants a run has tested.
    pub(super) fn learn_invariants(&mut self, summary: &Summary) {
        for one in summary.network.wire.iter().flat_map(|wire| &wire.invariants) {
            *self.invariants.entry(one.invariant.word().into()).or_default() |= one.times > 0;
        }
    }

    /// Says once what is changed for later runs.
    pub(super) fn adjust(&mut self, note: String, status: &mut Status) {
        if !self.adjustments.contains(&note) {
            status.step(&note);
            self.adjustments.insert(note);
        }
    }

    /// The goals that no run has reached, of those that raftq can see.
    pub(super) fn unreached(&self) -> Vec<&'static str> {
        let is_visible = |needs_messages: bool| !needs_messages || !self.kinds.is_empty();
        let open =
            GOALS.iter().filter(|it| is_visible(it.1) && !self.situations.contains_key(it.0));
        open.map(|(goal, _)| *goal).collect()
    }

    /// The number of violations that are not known.
    pub(super) fn new_finds(&self) -> usize {
        self.found.iter().filter(|found| !self.known.has(found)).count()
    }

    fn held(&self) -> u64 {
        self.runs.get(HELD).copied().unwrap_or(0)
    }

    /// The number of runs that were meant to test something, and that no known bug has ended.
    fn judged(&self) -> u64 {
        let outdated = self.outdated();
        let known = self.found.iter().filter(|it| self.known.has(it) && it.run() > outdated);
        let traced = self.runs.get(TRACED).copied().unwrap_or(0);
        self.count().saturating_sub(outdated + traced + known.count() as u64)
    }

    /// The program has changed, so the runs so far say nothing about it.
    pub(super) fn outdate(&mut self) {
        self.runs = [(OUTDATED.into(), self.count())].into();
        self.coverage.outdate();
        self.program = None;
        self.is_in_memory = false;
        self.notes.remove(IN_MEMORY);
    }

    /// Makes finds of the suspicions with this name.
    pub(super) fn confirm(&mut self, key: &str) {
        self.fixed.retain(|it| it.key() != key);
        for mut one in self.suspicions.extract_if(.., |one| one.key() == key && !one.is_unproven) {
            if let Some(count) = self.runs.get_mut(SUSPECTED).filter(|it| **it > 0) {
                *count -= 1;
                *self.runs.entry("violated".into()).or_default() += 1;
            }
            one.doubt.clear();
            self.found.push(one);
        }
        self.runs.retain(|_, count| *count > 0);
    }

    fn has_suspicions(&self) -> bool {
        self.suspicions.iter().any(|it| !self.known.has(it))
    }

    /// A hunt holds if most of its runs did, it has no new violation or suspicion, and a cluster
    /// has started with each value that was drawn.
    pub(super) fn exit_code(&self) -> u8 {
        let mut ledger = Ledger::default();
        ledger.record_many(Outcome::Passed, self.held());
        ledger.record_many(Outcome::Violated, self.new_finds() as u64);
        ledger.record_many(Outcome::Suspect, self.has_suspicions().into());
        ledger.record_many(Outcome::Suspect, self.coverage.never_started().len() as u64);
        ledger.record_many(Outcome::Suspect, self.has_missed_selection().into());
        ledger.record_many(Outcome::Missing, self.is_rebuilt.into());
        ledger.requiring(self.judged() / 2 + 1).verdict().exit_code()
    }

    fn outdated(&self) -> u64 {
        self.runs.get(OUTDATED).copied().unwrap_or(0)
    }

    pub(super) fn count(&self) -> u64 {
        self.runs.values().sum()
    }

    /// What was tried, in a line.
    pub(super) fn effort(&self) -> String {
        let (episodes, leaders) =
            (counted(self.episodes, "episode"), counted(self.leaders, "change"));
        format!("{episodes}, {leaders} of leader, {}", counted(self.situations.len(), "situation"))
    }
}
