//! What a stored run shows of one check or invariant. Hunts and `retest` ask this.

use super::gap::{Gap, Missing};
use super::run_record::Finding;
use super::verdict_stored::Summary;
use super::verdicts::{CheckVerdict, RunVerdict};
use super::wire_outcome::InvariantOutcome;
use raftq_common::check::CheckName;
use raftq_common::ledger::{Ledger, Outcome, Source};

/// The evidence of a run for one check or invariant.
#[derive(Clone, Debug, Default)]
pub struct Claim {
    /// It holds only if the run could have shown a violation, and has not.
    pub ledger: Ledger,
    /// Why it does not hold.
    pub why: String,
}

/// A violation of safety that something unseen could explain.
#[derive(Clone, Debug)]
pub struct Suspect {
    /// The invariant, or else the check.
    pub name: String,
    /// The check.
    pub check: String,
    /// What was seen, and what is missing.
    pub detail: String,
}

impl Summary {
    /// What the run shows of a check or an invariant, by the sources that it `needs`. Without any,
    /// the whole check has to be made.
    #[must_use]
    pub fn judge(&self, name: &str, needs: &[Source]) -> Claim {
        let invariant = self.invariant(name);
        let mut claim = match invariant {
            Some(invariant) => Claim {
                ledger: invariant.ledger(),
                why: invariant.why.as_deref().unwrap_or_default().into(),
            },
            None => self.of_check(name, needs),
        };
        if claim.ledger.verdict() == CheckVerdict::Holds
            && let Some(why) = self.obstacle(invariant.is_some())
        {
            claim.ledger.record(Outcome::Missing);
            claim.why = why;
        }
        claim
    }

    /// The sources that have shown the violation of a check or an invariant.
    #[must_use]
    pub fn sources_of(&self, name: &str) -> Vec<Source> {
        if self.invariant(name).is_some() {
            return vec![Source::Messages];
        }
        let violated = self.findings_of(name).find(|found| found.verdict == CheckVerdict::Violated);
        violated.map_or_default(|finding| finding.sources.clone())
    }

    /// The doubts about safety. A busy host explains none of them.
    #[must_use]
    pub fn suspects(&self) -> Vec<Suspect> {
        let mut all = Vec::new();
        if let Some(wire) = &self.network.wire {
            let is_suspect = |one: &&InvariantOutcome| {
                one.verdict == CheckVerdict::Undecided
                    && (one.counts.suspect > 0 || one.counts.is_empty())
            };
            for open in wire.invariants.iter().filter(is_suspect) {
                let warning = wire.warnings.iter().find(|alarm| alarm.invariant == open.invariant);
                let why = open.why.as_deref().unwrap_or_default();
                let detail = warning.map(|warning| format!("{} ({why})", warning.said));
                // Only the first warnings are kept, and earlier releases have no counts.
                let detail = detail.or((open.counts.suspect > 0).then(|| why.into()));
                all.extend(detail.map(|detail| Suspect {
                    name: open.invariant.word().into(),
                    check: CheckName::Invariants.word().into(),
                    detail,
                }));
            }
        }
        for Finding { check, verdict, counts, detail, .. } in &self.findings {
            let name = serde_json::from_value(check.as_str().into());
            if *verdict == CheckVerdict::Undecided
                && counts.suspect > 0
                && !name.is_ok_and(CheckName::is_about_time)
                && all.iter().all(|known| known.check != *check)
            {
                all.push(Suspect {
                    name: check.clone(),
                    check: check.clone(),
                    detail: detail.clone(),
                });
            }
        }
        all
    }

    fn of_check(&self, name: &str, needs: &[Source]) -> Claim {
        let mut claim = Claim::default();
        for finding in self.findings_of(name) {
            let unused = needs.iter().find(|source| !finding.sources.contains(source));
            claim.ledger += finding.ledger();
            match (finding.verdict, unused) {
                (CheckVerdict::Holds, None) => {}
                // The part of the check that matters was made.
                (CheckVerdict::NotMade, None) if !needs.is_empty() => {
                    claim.ledger.record(Outcome::Passed);
                }
                (CheckVerdict::Holds, Some(source)) => {
                    claim.ledger.record(Outcome::Missing);
                    claim.why = format!("`{name}` was checked without `{}`", source.word());
                }
                _ => claim.why.clone_from(&finding.detail),
            }
        }
        let is_enough = |check: &CheckName| match check {
            CheckName::Processes | CheckName::Data => true,
            // Without messages, only the nodes' reports of their terms were checked.
            _ => needs == [Source::Status],
        };
        if self.also_checked.iter().any(|check| is_named(check.word(), name) && is_enough(check)) {
            claim.ledger.record(Outcome::Passed);
        }
        if claim.ledger.verdict() == CheckVerdict::NotMade && claim.why.is_empty() {
            claim.why = format!("`{name}` was not checked");
        }
        claim
    }

    /// Why a pass in this run proves nothing. The run's verdict may be about something else.
    fn obstacle(&self, needs_messages: bool) -> Option<String> {
        let matters = |gap: &&Gap| match gap.missing {
            // A violation ends the steps.
            Missing::Steps => self.verdict != RunVerdict::Violated,
            other => other.prevents_holds() || needs_messages && other.hides(CheckName::Invariants),
        };
        let gap = self.gaps.iter().chain(&self.network.gaps).find(matters);
        let unread = || self.network.wire.as_ref().filter(|_| needs_messages)?.gap();
        gap.map(|gap| gap.cause.clone()).or_else(unread)
    }

    fn invariant(&self, name: &str) -> Option<&InvariantOutcome> {
        let all = &self.network.wire.as_ref()?.invariants;
        all.iter().find(|outcome| is_named(outcome.invariant.word(), name))
    }

    fn findings_of(&self, name: &str) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| is_named(&finding.check, name))
    }
}

/// Whether a name such as `stale-reads` or `processes:main.go:7` is that of this check.
fn is_named(check: &str, name: &str) -> bool {
    let name = name.split(':').next().unwrap_or_default().trim();
    check.replace(' ', "-").eq_ignore_ascii_case(&name.replace(' ', "-"))
}
