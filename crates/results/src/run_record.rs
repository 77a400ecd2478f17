//! The record of a run: what was asked for, what was judged, and every gap.
//!
//! [`RunRecord::decide`] derives a run's verdict from the ledgers of its checks. It holds only if
//! a check holds, every named one was made, none is violated or undecided, and no gap prevents it.

use super::gap::{Gap, Missing};
use super::verdicts::{CheckVerdict, RunVerdict};
use raftq_common::check::CheckName;
use raftq_common::ledger::{Ledger, Outcome, Source};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The `check` of findings that are about the whole run.
pub const RUN: &str = "run";

/// Why a run without any evidence is undecided.
pub const NOTHING_JUDGED: &str = "nothing was judged";

/// What is known of a run.
#[derive(Debug, Default)]
pub struct RunRecord {
    /// The checks that the user named. Each has to be made.
    pub named: Vec<CheckName>,
    /// The checks that were made, or tried.
    pub checked: Vec<Checked>,
    /// What raftq did not see or did not do.
    pub gaps: Vec<Gap>,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    /// The check.
    pub check: CheckName,
    /// The outcomes of its subjects.
    pub ledger: Ledger,
    /// The evidence, or the reason.
    pub detail: String,
    /// See [`Finding::sources`].
    pub sources: Vec<Source>,
    /// The node that it is about, if it is about one.
    pub node: Option<String>,
    /// The history that it is about, if it is about one.
    pub history: Option<String>,
    /// See [`Finding::doubt`].
    pub doubt: Option<String>,
}

/// The result of one check, or a reason why the run is undecided.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// The name of the check, or `run`.
    pub check: String,
    /// The verdict, `not made` if there was nothing to check.
    pub verdict: CheckVerdict,
    /// The details as text.
    pub detail: String,
    /// The outcomes of the check's subjects, from which the verdict follows.
    #[serde(default, skip_serializing_if = "Ledger::is_empty")]
    pub counts: Ledger,
    /// The sources that have shown a violation. Otherwise those that were complete, and had none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<Source>,
    /// The node that it is about, if it is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The history that it is about, if it is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<String>,
    /// What else in the run has made the check's own result undecided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<String>,
}

/// The verdict that follows from a record.
#[derive(Debug)]
#[non_exhaustive]
pub struct Decided {
    /// The verdict on the whole run.
    pub verdict: RunVerdict,
    /// Why the run does not hold, unless it is violated.
    pub why: Option<String>,
    /// The result of each check, given the gaps.
    pub checks: Vec<Finding>,
    /// The gaps that make the run undecided, as findings of the check `run`.
    pub gaps: Vec<Finding>,
}

impl Checked {
    /// The result of a check, from the outcomes of its subjects.
    #[must_use]
    pub fn new(check: CheckName, ledger: impl Into<Ledger>, detail: impl Into<String>) -> Self {
        let (ledger, detail) = (ledger.into(), detail.into());
        Self { check, ledger, detail, sources: Vec::new(), node: None, history: None, doubt: None }
    }

    /// A check that had nothing to judge.
    #[must_use]
    pub fn not_made(check: CheckName, why: impl Into<String>) -> Self {
        Self::new(check, Ledger::default(), why)
    }

    /// Adds sources of its evidence.
    #[must_use]
    pub fn with_sources(mut self, sources: impl IntoIterator<Item = Source>) -> Self {
        self.sources.extend(sources);
        self.sources.sort_unstable();
        self.sources.dedup();
        self
    }

    /// Its verdict.
    #[must_use]
    pub const fn verdict(&self) -> CheckVerdict {
        self.ledger.verdict()
    }

    /// Makes it undecided: `why` may explain its violation, or hide one.
    pub fn cast_doubt(&mut self, why: &str) {
        match self.verdict() {
            CheckVerdict::Violated => self.ledger = self.ledger.doubted(),
            _ => self.ledger.record(Outcome::Missing),
        }
        // Evidence of several lines may end in a drawing.
        let joint = if self.detail.contains('\n') { "\nBut" } else { ", but" };
        self.detail = format!("{}{joint} {why}", self.detail);
        self.doubt = Some(why.into());
    }
}

impl Finding {
    /// A finding that is not about one of raftq's checks, such as that of a user's test.
    #[must_use]
    pub fn new(
        check: impl Into<String>,
        counts: impl Into<Ledger>,
        detail: impl Into<String>,
    ) -> Self {
        let counts = counts.into();
        Self {
            check: check.into(),
            verdict: counts.verdict(),
            detail: detail.into(),
            counts,
            sources: Vec::new(),
            node: None,
            history: None,
            doubt: None,
        }
    }

    /// Its counts. Files of earlier releases have only the verdict.
    #[must_use]
    pub fn ledger(&self) -> Ledger {
        if self.counts.verdict() == self.verdict { self.counts } else { restored(self.verdict) }
    }
}

impl From<Checked> for Finding {
    fn from(Checked { check, ledger, detail, sources, node, history, doubt }: Checked) -> Self {
        Self { sources, node, history, doubt, ..Self::new(check.word(), ledger, detail) }
    }
}

/// The smallest ledger with a verdict that was read from a file.
fn restored(verdict: CheckVerdict) -> Ledger {
    match verdict {
        CheckVerdict::Holds => Outcome::Passed.into(),
        CheckVerdict::Violated => Outcome::Violated.into(),
        CheckVerdict::Undecided => Outcome::Missing.into(),
        CheckVerdict::NotMade => Ledger::default(),
    }
}

impl RunRecord {
    /// Derives the verdict of an experiment. Without any evidence it is undecided.
    #[must_use]
    pub fn decide(&self) -> Decided {
        self.decide_with(Ledger::default())
    }

    /// Derives the verdict of an attached session, which needs no check. Its faults are its
    /// subject: each one that was not observed is a gap.
    #[must_use]
    pub fn decide_session(&self) -> Decided {
        self.decide_with(Outcome::Passed.into())
    }

    fn decide_with(&self, mut ledger: Ledger) -> Decided {
        let is_tried =
            |check: &&CheckName| self.checked.iter().any(|one| one.check.asked_as() == **check);
        let untried = self.named.iter().filter(|check| !is_tried(check));
        let untried = untried.map(|check| Checked::not_made(*check, ""));
        let checks: Vec<Finding> =
            self.checked.iter().cloned().chain(untried).map(|one| self.finding(one)).collect();
        let preventing = || self.gaps.iter().filter(|gap| gap.missing.prevents_holds());
        ledger += checks.iter().map(Finding::ledger).sum();
        ledger.record_many(Outcome::Missing, preventing().count() as u64);
        let (verdict, why) = match ledger.verdict() {
            CheckVerdict::Holds => (RunVerdict::Holds, None),
            CheckVerdict::Violated => (RunVerdict::Violated, None),
            CheckVerdict::Undecided | CheckVerdict::NotMade => {
                let (verdict, why) = self.obstacle(&checks);
                (verdict, Some(why))
            }
        };
        let gaps = preventing()
            // A violation ends the steps.
            .filter(|gap| gap.missing != Missing::Steps || verdict != RunVerdict::Violated)
            .filter(|gap| !matches!(gap.missing, Missing::Control | Missing::Match))
            .map(|gap| Finding::new(RUN, Outcome::Missing, &gap.cause));
        Decided { verdict, why, gaps: gaps.collect(), checks }
    }

    /// The verdict of a run that neither holds nor is violated, and its main cause.
    fn obstacle(&self, checks: &[Finding]) -> (RunVerdict, String) {
        const BY_PRECEDENCE: [(Missing, RunVerdict); 8] = [
            (Missing::Control, RunVerdict::Failed),
            // These explain a rule that never matched.
            (Missing::Commits, RunVerdict::Undecided),
            (Missing::Members, RunVerdict::Undecided),
            (Missing::Host, RunVerdict::Undecided),
            (Missing::RestOfRun, RunVerdict::Undecided),
            (Missing::Packets, RunVerdict::Undecided),
            (Missing::Healing, RunVerdict::Undecided),
            (Missing::Match, RunVerdict::NeverMatched),
        ];
        for (missing, verdict) in BY_PRECEDENCE {
            if let Some(gap) = self.gaps.iter().find(|gap| gap.missing == missing) {
                return (verdict, gap.cause.clone());
            }
        }
        let gap = self.gaps.iter().find(|gap| gap.missing.prevents_holds());
        let check = checks.iter().find(|finding| finding.verdict == CheckVerdict::Undecided);
        let why = match (gap, check) {
            (Some(gap), _) => gap.cause.clone(),
            (None, Some(Finding { check, detail, .. })) => format!("{check}: {detail}"),
            (None, None) => NOTHING_JUDGED.into(),
        };
        (RunVerdict::Undecided, why)
    }

    /// What a check says, given the gaps and whether it was named.
    fn finding(&self, mut checked: Checked) -> Finding {
        let (check, verdict) = (checked.check, checked.verdict());
        let matters = |gap: &&Gap| match verdict {
            CheckVerdict::Holds => gap.missing.hides(check),
            CheckVerdict::Violated => gap.missing.explains(check),
            CheckVerdict::NotMade | CheckVerdict::Undecided => false,
        };
        if let Some(gap) = self.gaps.iter().find(matters) {
            checked.cast_doubt(&gap.cause);
        } else if verdict == CheckVerdict::NotMade && self.named.contains(&check) {
            let why = &checked.detail;
            let colon = if why.is_empty() { "" } else { ": " };
            checked.detail = format!("it is named in `checks`, and was not made{colon}{why}");
            checked.ledger = checked.ledger.requiring(1);
        }
        checked.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use CheckName::{Durable, Invariants, Linearizable, Recovers};
    use CheckVerdict::{Holds, NotMade, Undecided, Violated};

    fn decided(
        named: &[CheckName],
        checked: &[(CheckName, CheckVerdict)],
        gaps: &[Missing],
    ) -> (RunVerdict, Vec<CheckVerdict>) {
        let checked =
            checked.iter().map(|(check, verdict)| Checked::new(*check, restored(*verdict), "x"));
        let gaps = gaps.iter().map(|missing| Gap::new(*missing, "why", (1.0, 2.0)));
        let record =
            RunRecord { named: named.to_vec(), checked: checked.collect(), gaps: gaps.collect() };
        let decided = record.decide();
        (decided.verdict, decided.checks.iter().map(|finding| finding.verdict).collect())
    }

    /// Every kind of gap, from the schema, so that a new kind cannot be forgotten here.
    fn all_gaps() -> Vec<Missing> {
        let schema = serde_json::json!(schemars::schema_for!(Missing));
        let kinds = schema["oneOf"].as_array().expect("a list of kinds").iter();
        kinds.map(|kind| serde_json::from_value(kind["const"].clone()).expect("a kind")).collect()
    }

    #[test]
    fn only_a_session_needs_no_check() {
        assert_eq!(decided(&[], &[], &[]).0, RunVerdict::Undecided);
        assert_eq!(decided(&[], &[(Durable, NotMade)], &[]).0, RunVerdict::Undecided);
        assert_eq!(RunRecord::default().decide_session().verdict, RunVerdict::Holds);
    }

    #[test]
    fn no_run_holds_with_a_gap() {
        let checked = [(Linearizable, Holds), (Invariants, Holds)];
        assert_eq!(decided(&[], &checked, &[]).0, RunVerdict::Holds);
        assert!(all_gaps().len() > 10);
        for missing in all_gaps().into_iter().filter(|it| *it != Missing::Data) {
            assert_ne!(decided(&[], &checked, &[missing]).0, RunVerdict::Holds, "{missing:?}");
        }
    }

    #[test]
    fn missing_messages_matter_only_to_checks_of_messages() {
        let run = decided(&[], &[(Linearizable, Holds)], &[Missing::Messages]);
        assert_eq!(run, (RunVerdict::Holds, vec![Holds]));
        let run = decided(&[], &[(Linearizable, Holds), (Invariants, Holds)], &[Missing::Messages]);
        assert_eq!(run, (RunVerdict::Undecided, vec![Holds, Undecided]));
    }

    #[test]
    fn no_gap_hides_a_violation_of_safety() {
        for missing in all_gaps().into_iter().filter(|it| *it != Missing::Data) {
            let run = decided(&[Recovers], &[(Linearizable, Violated)], &[missing]);
            assert_eq!(run.0, RunVerdict::Violated, "{missing:?}");
        }
    }

    #[test]
    fn a_fault_that_was_not_undone_explains_a_slow_recovery() {
        let run = decided(&[], &[(Recovers, Violated)], &[Missing::Healing]);
        assert_eq!(run, (RunVerdict::Undecided, vec![Undecided]));
        assert_eq!(
            decided(&[], &[(Recovers, Violated)], &[Missing::Fault]).0,
            RunVerdict::Violated
        );
    }

    #[test]
    fn data_that_raftq_has_destroyed_explains_a_violation_and_hides_none() {
        let run = |verdict| decided(&[], &[(Durable, verdict)], &[Missing::Data]).0;
        assert_eq!([Violated, Holds].map(run), [RunVerdict::Undecided, RunVerdict::Holds]);
    }

    #[test]
    fn a_named_check_that_was_not_made_is_undecided() {
        let checked = [(Recovers, Holds), (Durable, NotMade)];
        assert_eq!(decided(&[Recovers], &checked, &[]), (RunVerdict::Holds, vec![Holds, NotMade]));
        let run = decided(&[Durable, Invariants], &checked, &[]);
        assert_eq!(run, (RunVerdict::Undecided, vec![Holds, Undecided, Undecided]));
    }
}
