//! What a hunt has done and learnt, as it is kept in `hunt.json`.

use super::attempts::Reachability;
use super::fault::Fault;
use super::finds::{self, Known, ViolatingRun};
use super::loads::ELECTION_MS;
use super::move_choice::Chosen;
use super::moves;
use super::runs::{first_line, write};
use super::situations::{GOALS, Observations};
use super::space::{Measured, Plan};
use raftq_common::Error;
use raftq_control::status::Status;
use raftq_core::wire::Kind;
use raftq_harness::clients::Counts;
use raftq_harness::{input, text};
use raftq_report::headline;
use raftq_results::commands::privileged;
use raftq_results::outcome::{HOLDS, UNDECIDED, VIOLATED};
use raftq_results::verdict_stored::Summary;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

/// The file, its version, and its largest size.
const STATE: &str = "hunt.json";
const VERSION: u32 = 2;
const STATE_MAX: u64 = 64 << 20;

/// The result of a run in which a fault acted and all checks hold.
pub(super) const HELD: &str = "held";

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

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    raftq_hunt: u32,
    /// The cluster, as written in the scenarios.
    pub(super) cluster: Value,
    pub(super) seconds: f64,
    /// The number of runs with each result.
    pub(super) runs: BTreeMap<String, u64>,
    pub(super) found: Vec<ViolatingRun>,
    /// Runs that were planned and have no result yet. A hunt that goes on makes them first.
    pub(super) planned: Vec<Plan>,
    /// For each situation, when it was reached first, and in how many runs.
    pub(super) situations: BTreeMap<String, (f64, u64)>,
    /// For each move, how often it was made, and how often all came that it waited for.
    pub(super) moves: BTreeMap<String, (u64, u64)>,
    pub(super) episodes: u64,
    pub(super) leaders: u64,
    chosen: Chosen,
    pub(super) reach: Reachability,
    /// The finds that do not count.
    #[serde(skip)]
    pub(super) known: Known,
    /// How many episodes have cut the power on ext4.
    on_ext4: u64,
    /// How many of them have done so before the first start was synced.
    pub(super) first_starts_on_ext4: u64,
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
    /// For each invariant, whether any run has tested it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    invariants: BTreeMap<String, bool>,
    /// The number of runs before this hunt went on.
    #[serde(skip)]
    earlier: u64,
    /// What version 1 had learnt about its plans, which no longer exist.
    #[serde(skip_serializing_if = "Value::is_null")]
    corpus: Value,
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
                Err(refuse("it has the hunt of another cluster".into()))
            }
            state => Ok(Self { raftq_hunt: VERSION, earlier: state.count(), ..state }),
        }
    }

    pub(super) fn save(&self, out: &Path) -> Result<(), Error> {
        if !self.found.is_empty() {
            let line =
                |(key, all): (String, Vec<&ViolatingRun>)| format!("{key}  # {}", all[0].name);
            let lines =
                finds::by_bug(&self.found).into_iter().map(|it| whole_line(&line(it)) + "\n");
            write(&out.join(finds::FILE), &lines.collect::<String>())?;
        }
        write(&out.join(STATE), &serde_json::to_string_pretty(self).unwrap_or_default())
    }

    /// How long it usually takes from the loss of a leader to the next one.
    pub(super) fn election_ms(&self) -> Option<u64> {
        let mut all = self.elections_ms.clone();
        all.sort_unstable();
        all.get(all.len() / 2).map(|ms| (*ms).clamp(50, 60_000))
    }

    /// What the next run is planned with, if the hunt has this much time left.
    pub(super) fn measured(&mut self, left: Duration) -> Measured<'_> {
        let election_ms = self.election_ms();
        let episodes = election_ms.filter(|_| self.episodes > 0).map_or(FIRST_EPISODES, |ms| {
            let lasts = left.min(Duration::from_millis(ms * RUN_ELECTIONS).min(RUN_MAX));
            let each = Duration::try_from_secs_f64(self.disturbed / self.episodes as f64);
            let each = each.unwrap_or_default().as_millis().max(1);
            usize::try_from(lasts.as_millis() / each).unwrap_or(usize::MAX).max(1)
        });
        Measured {
            planned: self.count() + self.planned.len() as u64,
            election_ms,
            response_ms: self.response_ms,
            kinds: Kind::ALL.into_iter().filter(|kind| self.kinds.contains(kind.word())).collect(),
            episodes,
            chosen: &mut self.chosen,
            reach: &self.reach,
        }
    }

    /// Takes in what a run has shown in so many seconds of faults. Returns the number of new
    /// situations.
    pub(super) fn learn(&mut self, plan: &Plan, shown: &Observations, seconds: f64) -> usize {
        let before = self.situations.len();
        for situation in &shown.situations {
            self.situations.entry(situation.clone()).or_insert((self.seconds, 0)).1 += 1;
        }
        for (moves, came) in plan.moves.iter().zip(&shown.episodes) {
            for name in moves {
                let (made, complete) = self.moves.entry(name.clone()).or_default();
                (*made, *complete) = (*made + 1, *complete + u64::from(*came));
            }
            self.learn_reach(plan, moves, *came);
        }
        if plan.scenario["cluster"]["disk"] == "ext4" {
            for faults in plan.faults.iter().take(shown.episodes.len()) {
                self.on_ext4 += u64::from(faults.contains(&Fault::PowerFailure));
                self.first_starts_on_ext4 += u64::from(faults.contains(&Fault::FirstStart));
            }
        }
        self.kinds.extend(shown.kinds.iter().map(|kind| kind.word().to_owned()));
        self.episodes += shown.episodes.len() as u64;
        self.leaders += shown.leaders.saturating_sub(1);
        self.disturbed += if shown.episodes.is_empty() { 0.0 } else { seconds };
        self.elections_ms.extend(&shown.elections_ms);
        self.elections_ms.drain(..self.elections_ms.len().saturating_sub(ELECTIONS_MAX));
        self.situations.len() - before
    }

    /// A move that has missed its situation does not count for its share, and is made again.
    fn learn_reach(&mut self, plan: &Plan, names: &[String], came: bool) {
        let nodes = plan.scenario["cluster"]["nodes"].as_u64().unwrap_or_default();
        let all = moves::all().into_iter().chain(moves::openings::never_drawn());
        let own = all.filter(|one| names.contains(&one.name));
        // Of two moves, either may have missed.
        for one in own.filter(|_| came || names.len() == 1) {
            let (variant, situation) = (plan.variant(), one.situation());
            let stretch = plan.stretches.get(situation).copied().unwrap_or(1);
            self.reach.learn(variant, situation, stretch, came);
            let times = self.chosen.get_mut(&one.name).and_then(|all| all.get_mut(&nodes));
            if let Some(times) = times.filter(|_| self.reach.is_open(variant, situation)) {
                *times = times.saturating_sub(1);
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
            status.say(&note);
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

    /// The number of runs that no known bug has ended.
    fn judged(&self) -> u64 {
        self.count().saturating_sub((self.found.len() - self.new_finds()) as u64)
    }

    /// A hunt without a new violation holds only if most of these runs did.
    pub(super) fn exit_code(&self) -> u8 {
        match (self.new_finds() == 0, 2 * self.held() > self.judged()) {
            (false, _) => VIOLATED,
            (true, true) => HOLDS,
            (true, false) => UNDECIDED,
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.runs.values().sum()
    }

    /// What was tried, in a line.
    pub(super) fn effort(&self) -> String {
        self.effort_with(0)
    }

    /// The same with so many episodes of runs that are under way.
    pub(super) fn effort_with(&self, more: u64) -> String {
        let Self { leaders, situations, .. } = self;
        let episodes = self.episodes + more;
        format!("{episodes} episodes, {leaders} changes of leader, {} situations", situations.len())
    }

    /// Whether the power failures of a bug need a stricter file system than ext4.
    fn disk_text(&self, all: &[&ViolatingRun]) -> Option<String> {
        let is_strict =
            all.iter().map(|found| found.is_strict).min()?.filter(|_| !self.is_in_memory)?;
        let is_at_start = all.iter().all(|it| Fault::named(&it.after) == Some(Fault::FirstStart));
        let on_ext4 = if is_at_start { self.first_starts_on_ext4 } else { self.on_ext4 };
        Some(if is_strict && on_ext4 == 0 {
            "seen with raftq's strict disk, and not yet tried on ext4".into()
        } else if is_strict {
            format!(
                "seen only with raftq's strict disk, which loses each name that was not synced; \
                 on ext4 in 0 of {on_ext4} such power failures"
            )
        } else {
            "it needs no stricter file system than ext4".into()
        })
    }

    /// The result. `options` name the cluster, if it ran already.
    pub(super) fn text(&self, out: &Path, options: &[String]) -> String {
        let mut lines = vec![format!(
            "\nRuns: {} in {:.0} s, with {}",
            self.count(),
            self.seconds,
            self.effort()
        )];
        lines.extend(self.runs.iter().map(|(word, runs)| format!("  {word:9} {runs}")));
        lines.extend(
            self.notes
                .iter()
                .chain(&self.adjustments)
                .map(|note| format!("  note      {}", whole_line(note))),
        );
        if self.new_finds() == 0 && self.episodes > 0 {
            let made: Vec<_> = self
                .moves
                .iter()
                .map(|(name, it)| format!("{name} ({} of {})", it.1, it.0))
                .collect();
            lines.push(format!("\nMoves that reached their situation: {}", made.join(", ")));
            let unreached = self.unreached().join("; ");
            lines.extend((!unreached.is_empty()).then(|| format!("Never reached: {unreached}")));
            let untested = self.invariants.iter().filter(|it| !it.1).map(|it| it.0.as_str());
            let untested = whole_line(&untested.collect::<Vec<_>>().join(", "));
            lines.extend((!untested.is_empty()).then(|| format!("Never tested: {untested}")));
        }
        lines.extend(self.reach.unreachable().iter().map(|it| format!("Not reachable: {it}")));
        let unmatched = whole_line(&self.known.unmatched(&self.found).join(", "));
        if self.new_finds() > 0 && !unmatched.is_empty() {
            lines.push(format!("\nIn --known, but the name of no find: {unmatched}"));
        }
        if self.exit_code() == UNDECIDED && self.judged() == 0 && self.count() > 0 {
            lines.push("\nundecided: a known find has ended each run; hunt for longer".into());
        } else if self.exit_code() == UNDECIDED {
            let (held, count) = (self.held(), self.judged());
            lines.push(format!("\nundecided: {held} of {count} runs held; more than half have to"));
        }
        for (cause, all) in finds::by_bug(&self.found) {
            let new = all.iter().find(|found| !self.known.has(found));
            let (first, times) = (new.unwrap_or(&all[0]), all.len());
            let word = if new.is_some() { "violated" } else { "known" };
            let at = out.join(&first.name).display().to_string();
            lines.push(format!(
                "\n{word}: {} ({times}x, first after {:.0} s)",
                first_line(&cause),
                first.seconds
            ));
            lines.push(format!("  {}", whole_line(headline(&first.detail))));
            lines.extend(first.panics.iter().map(|it| format!("  log       {}", whole_line(it))));
            lines.extend(
                (!first.moves.is_empty())
                    .then(|| format!("  after     {}", first_line(&first.moves.join(", ")))),
            );
            lines.push(format!("  checks    {}", first_line(&first.checks)));
            if all.iter().all(|found| found.run() <= self.earlier) {
                lines.push(
                    "  earlier   not seen this time; after a fix, choose another --out".into(),
                );
            }
            lines.extend(self.disk_text(&all).map(|text| format!("  disk      {text}")));
            lines.push(format!("  report    {at}/report.html"));
            let again = [&["run".to_owned(), format!("{at}.yaml")], options].concat();
            lines.push(format!("  again     {}", privileged(&again)));
            // `raftq shrink` starts clusters of its own.
            if options.is_empty() {
                lines.push(format!("  reduce    {}", privileged(&["shrink", &at])));
            }
        }
        let out = out.display();
        lines.push(format!("\nThe same command goes on with this hunt, which is in {out}"));
        lines.extend((self.count() > 0).then(|| format!("  page      {out}/hunt.html")));
        lines.join("\n") + "\n"
    }
}
