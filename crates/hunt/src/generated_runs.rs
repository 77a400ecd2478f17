//! Runs whose truth is known, and the summaries that raftq writes of them with less evidence.

use crate::runs::Ended;
use fastrand::Rng;
use raftq_common::Error;
use raftq_common::check::CheckName;
use raftq_common::ledger::{Ledger, Outcome, Source};
use raftq_results::gap::{Gap, Missing};
use raftq_results::run_record::{Checked, RunRecord};
use raftq_results::verdict_stored::Summary;
use serde_json::{Value, json};
use std::sync::LazyLock;

/// A real run, in which faults have acted. Its results are replaced.
static RECORDED: LazyLock<Value> = LazyLock::new(|| {
    let runs = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/report_runs");
    let text = std::fs::read(format!("{runs}/cut-and-kill/summary.json")).expect("a summary");
    let mut summary: Value = serde_json::from_slice(&text).expect("JSON");
    for unused in
        ["/done", "/calls", "/timeline/phases", "/network/links", "/network/wire/elections"]
    {
        *summary.pointer_mut(unused).expect(unused) = json!([]);
    }
    summary
});

/// A bug: the name of its violation, its check, and the source without which no run shows it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Bug {
    pub(super) name: &'static str,
    pub(super) check: CheckName,
    pub(super) source: Option<Source>,
}

pub(super) const ON_WIRE: Bug =
    Bug { name: "majority_commits", check: CheckName::Invariants, source: Some(Source::Messages) };
const SLOW: Bug = Bug { name: "recovers", check: CheckName::Recovers, source: None };
pub(super) const BUGS: [Bug; 6] = [
    ON_WIRE,
    SLOW,
    Bug { name: "linearizable", check: CheckName::Linearizable, source: None },
    Bug { name: "durable", check: CheckName::Durable, source: None },
    Bug { name: "rejoins", check: CheckName::Rejoins, source: Some(Source::LocalRead) },
    Bug { name: "replicas", check: CheckName::Replicas, source: Some(Source::Members) },
];

/// Evidence that a run does not have.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Removed {
    /// The adapter does not offer it.
    Source(Source),
    Gap(Missing),
    /// The run has no result.
    Summary,
}

pub(super) const REMOVALS: [Removed; 10] = [
    Removed::Source(Source::Messages),
    Removed::Source(Source::LocalRead),
    Removed::Source(Source::Members),
    Removed::Gap(Missing::Messages),
    Removed::Gap(Missing::Node),
    Removed::Gap(Missing::FinalReads),
    Removed::Gap(Missing::History),
    Removed::Gap(Missing::Fault),
    Removed::Gap(Missing::RestOfRun),
    Removed::Summary,
];

/// What has really happened in a run.
#[derive(Clone, Debug, Default)]
pub(super) struct Run {
    pub(super) bugs: Vec<Bug>,
    pub(super) removed: Vec<Removed>,
    /// Whether its messages violate [`ON_WIRE`], unless a member was not seen.
    is_doubtful: bool,
}

/// The chance of each thing in the runs of one sequence.
#[derive(Debug)]
pub(super) struct Chances {
    bugs: [f64; BUGS.len()],
    removals: [f64; REMOVALS.len()],
    doubt: f64,
}

impl Chances {
    /// Most things never happen in a sequence, since any of them may prevent a good result.
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let mut chance =
            |share| if rng.f64() < share { [0.1, 0.3, 1.0][rng.usize(..3)] } else { 0.0 };
        Self {
            bugs: BUGS.map(|_| chance(0.2)),
            removals: REMOVALS.map(|_| chance(0.12)),
            doubt: chance(0.2),
        }
    }

    pub(super) fn run(&self, rng: &mut Rng) -> Run {
        Run {
            bugs: some_of(&BUGS, &self.bugs, rng),
            removed: some_of(&REMOVALS, &self.removals, rng),
            is_doubtful: rng.f64() < self.doubt,
        }
    }
}

fn some_of<T: Copy>(all: &[T], chances: &[f64], rng: &mut Rng) -> Vec<T> {
    let drawn = all.iter().zip(chances).filter(|(_, chance)| rng.f64() < **chance);
    drawn.map(|(one, _)| *one).collect()
}

impl Removed {
    pub(super) fn hides(self, bug: Bug) -> bool {
        match self {
            Self::Source(source) => bug.source == Some(source),
            Self::Gap(Missing::Messages | Missing::Node) => bug == ON_WIRE,
            Self::Gap(Missing::FinalReads) => bug.check == CheckName::Durable,
            Self::Gap(Missing::History) => {
                matches!(bug.check, CheckName::Durable | CheckName::Linearizable)
            }
            Self::Gap(_) | Self::Summary => true,
        }
    }
}

impl Run {
    pub(super) fn with(bug: Bug) -> Self {
        Self { bugs: vec![bug], ..Self::default() }
    }

    pub(super) fn could_show(&self, bug: Bug) -> bool {
        !self.removed.iter().any(|removed| removed.hides(bug))
    }

    pub(super) fn shows(&self, bug: Bug) -> bool {
        self.bugs.contains(&bug) && self.could_show(bug)
    }

    pub(super) fn is_unsafe(&self) -> bool {
        BUGS.iter().any(|bug| self.shows(*bug) && !bug.check.is_about_time())
    }

    pub(super) fn has_suspect(&self) -> bool {
        self.outcome(ON_WIRE) == Outcome::Suspect
    }

    pub(super) fn is_flawless(&self) -> bool {
        self.bugs.is_empty() && self.removed.is_empty() && !self.is_doubtful
    }

    pub(super) fn ended(&self) -> Ended {
        let has_result = !self.removed.contains(&Removed::Summary);
        Ended::without_files(has_result.then(|| self.summary()).ok_or(Error::new("it hung")))
    }

    fn offers(&self, source: Source) -> bool {
        !self.removed.contains(&Removed::Source(source))
    }

    /// What the evidence that is left says of a bug.
    fn outcome(&self, bug: Bug) -> Outcome {
        if self.shows(bug) {
            Outcome::Violated
        } else if bug == ON_WIRE && self.is_doubtful && self.could_show(bug) {
            Outcome::Suspect
        } else {
            Outcome::Passed
        }
    }

    fn checked(&self, bug: Bug) -> Option<Checked> {
        let ledger = match bug.check {
            CheckName::Invariants if !self.offers(Source::Messages) => return None,
            CheckName::Rejoins if !self.offers(Source::LocalRead) => Ledger::default(),
            _ => self.outcome(bug).into(),
        };
        let sources = bug.source.filter(|source| self.offers(*source));
        Some(Checked::new(bug.check, ledger, bug.name).with_sources(sources))
    }

    fn wire(&self) -> Value {
        let (mut wire, outcome) = (RECORDED["network"]["wire"].clone(), self.outcome(ON_WIRE));
        let (invariant, verdict) = (ON_WIRE.name, Ledger::from(outcome).verdict());
        let alarm = json!({ "invariant": invariant, "at_s": 1, "said": "alone", "evidence": [] });
        wire["invariants"] =
            json!([{ "invariant": invariant, "meaning": "", "verdict": verdict, "times": 1 }]);
        for (key, listed) in [("alarms", Outcome::Violated), ("warnings", Outcome::Suspect)] {
            wire[key] = (outcome == listed).then(|| alarm.clone()).into_iter().collect();
        }
        wire
    }

    pub(super) fn summary(&self) -> Summary {
        let gaps = self.removed.iter().filter_map(|removed| match removed {
            Removed::Gap(missing) => Some(Gap::new(*missing, "it was removed", (0.0, 1.0))),
            Removed::Source(_) | Removed::Summary => None,
        });
        let checked = BUGS.into_iter().filter_map(|bug| self.checked(bug)).collect();
        let record = RunRecord { checked, gaps: gaps.collect(), ..RunRecord::default() };
        let (decided, mut tree) = (record.decide(), RECORDED.clone());
        tree["network"]["wire"] = self.offers(Source::Messages).then(|| self.wire()).into();
        Summary {
            verdict: decided.verdict,
            exit_code: decided.verdict.exit_code(),
            findings: [decided.checks, decided.gaps].concat(),
            gaps: record.gaps,
            ..serde_json::from_value(tree).expect("a summary")
        }
    }
}
