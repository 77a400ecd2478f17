//! What a hunt has done and learnt, as it is kept in `hunt.json`.

use super::loads::ELECTION_MS;
use super::move_choice::Chosen;
use super::runs::{first_line, write};
use super::situations::{GOALS, Shown};
use super::space::{Measured, Plan};
use crate::results::outcome::{HOLDS, UNDECIDED, VIOLATED};
use crate::wire::Kind;
use raftq_common::Error;
use raftq_harness::clients::Counts;
use raftq_harness::{input, text};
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
const FIRST_EPISODES: usize = 8;

/// How many elections later runs last. Starting and judging a cluster then costs about a tenth.
const RUN_ELECTIONS: u64 = 60;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    raftq_hunt: u32,
    /// The cluster, as written in the scenarios.
    pub(super) cluster: Value,
    pub(super) seconds: f64,
    /// The number of runs with each result.
    pub(super) runs: BTreeMap<String, u64>,
    pub(super) found: Vec<Found>,
    /// Runs that were planned and have no result yet. A hunt that goes on makes them first.
    pub(super) planned: Vec<Plan>,
    /// For each situation, when it was reached first, and in how many runs.
    pub(super) situations: BTreeMap<String, (f64, u64)>,
    /// For each move, how often it was made, and how often all came that it waited for.
    pub(super) moves: BTreeMap<String, (u64, u64)>,
    pub(super) episodes: u64,
    pub(super) leaders: u64,
    chosen: Chosen,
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
    /// What version 1 had learnt about its plans, which no longer exist.
    #[serde(skip_serializing_if = "Value::is_null")]
    corpus: Value,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Found {
    /// The name of its directory, and of its scenario without `.yaml`.
    pub(super) name: String,
    pub(super) checks: String,
    pub(super) detail: String,
    /// How long the hunt had lasted.
    pub(super) seconds: f64,
    /// The moves of the last episode.
    #[serde(default)]
    pub(super) moves: Vec<String>,
    /// The invariant or the kind of contradiction, where the check has several.
    #[serde(default)]
    pub(super) cause: String,
    /// The first panic of each node in its run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) panics: Vec<String>,
}

/// The first line of a text, however long it is.
pub(super) fn whole_line(text: &str) -> String {
    text::on_terminal(text.lines().next().unwrap_or_default(), false).into_owned()
}

/// The same, without a sentence that goes on in the next line.
fn whole_sentences(text: &str) -> String {
    let line = whole_line(text);
    match line.rsplit_once(". ") {
        Some((whole, _)) if text.contains('\n') && !line.ends_with('.') => format!("{whole}."),
        _ => line,
    }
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
            state => Ok(Self { raftq_hunt: VERSION, ..state }),
        }
    }

    pub(super) fn save(&self, out: &Path) -> Result<(), Error> {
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
            let lasts =
                left.min(Duration::from_millis(ms * RUN_ELECTIONS).min(Duration::from_secs(120)));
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
        }
    }

    /// Takes in what a run has shown in so many seconds of faults. Returns the number of new
    /// situations.
    pub(super) fn learn(&mut self, plan: &Plan, shown: &Shown, seconds: f64) -> usize {
        let before = self.situations.len();
        for situation in &shown.situations {
            self.situations.entry(situation.clone()).or_insert((self.seconds, 0)).1 += 1;
        }
        for (moves, came) in plan.moves.iter().zip(&shown.episodes) {
            for name in moves {
                let (made, complete) = self.moves.entry(name.clone()).or_default();
                (*made, *complete) = (*made + 1, *complete + u64::from(*came));
            }
        }
        self.kinds.extend(shown.kinds.iter().map(|kind| kind.word().to_owned()));
        self.episodes += shown.episodes.len() as u64;
        self.leaders += shown.leaders.saturating_sub(1);
        self.disturbed += if shown.episodes.is_empty() { 0.0 } else { seconds };
        self.elections_ms.extend(&shown.elections_ms);
        // Steps that end before an election does would never measure one.
        if shown.unelected > 2 * shown.elections_ms.len().max(1) {
            let longer = 3 * self.election_ms().unwrap_or(1000);
            self.elections_ms = vec![longer; 3];
        }
        self.elections_ms.drain(..self.elections_ms.len().saturating_sub(ELECTIONS_MAX));
        self.situations.len() - before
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

    /// The goals that no run has reached, of those that raftq can see.
    pub(super) fn unreached(&self) -> Vec<&'static str> {
        let is_visible = |needs_messages: bool| !needs_messages || !self.kinds.is_empty();
        let open =
            GOALS.iter().filter(|it| is_visible(it.1) && !self.situations.contains_key(it.0));
        open.map(|(goal, _)| *goal).collect()
    }

    /// The violations by their checks and causes.
    pub(super) fn causes(&self) -> BTreeMap<String, Vec<&Found>> {
        let mut all: BTreeMap<String, Vec<&Found>> = BTreeMap::new();
        for found in &self.found {
            let cause =
                if found.cause.is_empty() { String::new() } else { format!(": {}", found.cause) };
            all.entry(format!("{}{cause}", found.checks)).or_default().push(found);
        }
        all
    }

    fn held(&self) -> u64 {
        self.runs.get(HELD).copied().unwrap_or(0)
    }

    /// A hunt without a violation holds only if most of its runs did.
    pub(super) fn exit_code(&self) -> u8 {
        match (self.found.is_empty(), 2 * self.held() > self.count()) {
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
        let Self { episodes, leaders, situations, .. } = self;
        format!("{episodes} episodes, {leaders} changes of leader, {} situations", situations.len())
    }

    pub(super) fn text(&self, out: &Path) -> String {
        let mut lines = vec![format!(
            "\nRuns: {} in {:.0} s, with {}",
            self.count(),
            self.seconds,
            self.effort()
        )];
        lines.extend(self.runs.iter().map(|(word, runs)| format!("  {word:9} {runs}")));
        lines.extend(self.notes.iter().map(|note| format!("  note      {}", whole_line(note))));
        if self.found.is_empty() && self.episodes > 0 {
            let made: Vec<_> =
                self.moves.iter().map(|(name, it)| format!("{name} ({})", it.0)).collect();
            lines.push(format!("\nTried: {}", made.join(", ")));
            let unreached = self.unreached().join("; ");
            lines.extend((!unreached.is_empty()).then(|| format!("Never reached: {unreached}")));
        }
        if self.exit_code() == UNDECIDED {
            let (held, count) = (self.held(), self.count());
            lines.push(format!("\nundecided: {held} of {count} runs held; more than half have to"));
        }
        for (cause, all) in self.causes() {
            let (first, times) = (all[0], all.len());
            let at = out.join(&first.name).display().to_string();
            lines.push(format!(
                "\nviolated: {} ({times}x, first after {:.0} s)",
                first_line(&cause),
                first.seconds
            ));
            lines.push(format!("  {}", whole_sentences(&first.detail)));
            lines.extend(first.panics.iter().map(|it| format!("  log       {}", whole_line(it))));
            lines.extend(
                (!first.moves.is_empty())
                    .then(|| format!("  after     {}", first_line(&first.moves.join(", ")))),
            );
            lines.push(format!("  report    {at}/report.html"));
            lines.push(format!("  again     raftq run {at}.yaml\n  reduce    raftq shrink {at}"));
        }
        let out = out.display();
        lines.push(format!("\nThe same command goes on with this hunt, which is in {out}"));
        lines.extend((self.count() > 0).then(|| format!("  page      {out}/hunt.html")));
        lines.join("\n") + "\n"
    }
}
