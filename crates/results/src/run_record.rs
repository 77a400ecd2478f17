//! The record of a run: what was asked for, what was judged, and every gap.
//!
//! [`RunRecord::decide`] is the only source of a run's verdict. A run holds only if every named
//! check was made, no check is violated or undecided, and no gap prevents it.

use super::gap::{Gap, Missing};
use super::verdicts::{CheckVerdict, RunVerdict};
use raftq_common::check::CheckName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The `check` of findings that are about the whole run.
pub const RUN: &str = "run";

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
    /// Its verdict.
    pub verdict: CheckVerdict,
    /// The evidence, or the reason.
    pub detail: String,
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
    /// The result of a check, from its verdict and its detail.
    #[must_use]
    pub fn new(check: CheckName, (verdict, detail): (CheckVerdict, impl Into<String>)) -> Self {
        Self { check, verdict, detail: detail.into() }
    }
}

impl RunRecord {
    /// Derives the verdict.
    #[must_use]
    pub fn decide(&self) -> Decided {
        let is_tried =
            |check: &&CheckName| self.checked.iter().any(|one| one.check.asked_as() == **check);
        let untried = self.named.iter().filter(|check| !is_tried(check));
        let untried = untried.map(|check| Checked::new(*check, (CheckVerdict::NotMade, "")));
        let checks: Vec<Finding> =
            self.checked.iter().cloned().chain(untried).map(|one| self.finding(one)).collect();
        let first = |missing| self.gaps.iter().find(|gap| gap.missing == missing);
        let gap = |missing, verdict| Some((verdict, Some(first(missing)?.cause.clone())));
        let check = |verdict| checks.iter().find(|finding| finding.verdict == verdict);
        let preventing = || self.gaps.iter().filter(|gap| gap.missing.prevents_holds());
        let undecided = || {
            let of_check = |one: &Finding| format!("{}: {}", one.check, one.detail);
            let why = preventing().next().map(|gap| gap.cause.clone());
            let why = why.or_else(|| check(CheckVerdict::Undecided).map(of_check))?;
            Some((RunVerdict::Undecided, Some(why)))
        };
        let (verdict, why) = check(CheckVerdict::Violated)
            .map(|_| (RunVerdict::Violated, None))
            .or_else(|| gap(Missing::Control, RunVerdict::Failed))
            // These explain a rule that never matched.
            .or_else(|| gap(Missing::Members, RunVerdict::Undecided))
            .or_else(|| gap(Missing::Host, RunVerdict::Undecided))
            .or_else(|| gap(Missing::RestOfRun, RunVerdict::Undecided))
            .or_else(|| gap(Missing::Packets, RunVerdict::Undecided))
            .or_else(|| gap(Missing::Healing, RunVerdict::Undecided))
            .or_else(|| gap(Missing::Match, RunVerdict::NeverMatched))
            .or_else(undecided)
            .unwrap_or((RunVerdict::Holds, None));
        let gaps = preventing()
            // A violation ends the steps.
            .filter(|gap| gap.missing != Missing::Steps || verdict != RunVerdict::Violated)
            .filter(|gap| !matches!(gap.missing, Missing::Control | Missing::Match))
            .map(|gap| Finding {
                check: RUN.into(),
                verdict: CheckVerdict::Undecided,
                detail: gap.cause.clone(),
            });
        Decided { verdict, why, gaps: gaps.collect(), checks }
    }

    /// What a check says, given the gaps and whether it was named.
    fn finding(&self, Checked { check, verdict, detail }: Checked) -> Finding {
        let gap = |matters: fn(Missing, CheckName) -> bool| {
            let gap = self.gaps.iter().find(|gap| matters(gap.missing, check))?;
            Some(format!("{detail}, but {}", gap.cause))
        };
        let doubt = match verdict {
            CheckVerdict::Holds => gap(Missing::hides),
            CheckVerdict::Violated => gap(Missing::explains),
            CheckVerdict::NotMade if self.named.contains(&check) => {
                let colon = if detail.is_empty() { "" } else { ": " };
                Some(format!("it is named in `checks`, and was not made{colon}{detail}"))
            }
            CheckVerdict::NotMade | CheckVerdict::Undecided => None,
        };
        let verdict = if doubt.is_some() { CheckVerdict::Undecided } else { verdict };
        Finding { check: check.word().into(), verdict, detail: doubt.unwrap_or(detail) }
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
        let checked = checked.iter().map(|(check, verdict)| Checked::new(*check, (*verdict, "x")));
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
