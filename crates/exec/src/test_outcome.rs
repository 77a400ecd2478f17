//! The outcomes of the tests that have used a cluster.
//!
//! A failed test gets the faults and leaders of its time, and becomes a finding in the report.

use raftq_common::ledger;
use raftq_common::text::shown;
use raftq_common::time::Nanos;
use raftq_control::status;
use raftq_report::REPORT;
use raftq_results::event::ON_WIRE;
use raftq_results::facts::{Fact, ReportedRole};
use raftq_results::session_summary::SessionSummary;
use raftq_results::stored_run::{Recorded, StoredRun};
use raftq_results::verdict_stored::Finding;
use raftq_results::verdicts::RunVerdict;
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The most events that a failed test gets: the latest ones.
const EVENTS_MAX: usize = 30;

/// The `check` of a finding about a test.
const TEST: &str = "test";

/// What a client reports of one test.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Test {
    #[serde(rename = "test")]
    name: String,
    outcome: Outcome,
    #[serde(default)]
    message: String,
}

/// Of several tests, the greatest counts for their cluster.
#[derive(Clone, Copy, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Skipped,
    Passed,
    Failed,
}

/// The tests of one cluster.
#[derive(Clone)]
pub(super) struct Tests {
    directory: PathBuf,
    outcome: Option<Outcome>,
    /// The failures that are not in the report yet.
    unmarked: Vec<String>,
    /// The bytes of `events.jsonl` that belong to earlier tests.
    read: u64,
    /// The latest event about a leader in those bytes.
    leader: Option<String>,
}

impl Tests {
    pub(super) fn new(directory: &Path) -> Self {
        let directory = directory.to_owned();
        Self { directory, outcome: None, unmarked: Vec::new(), read: 0, leader: None }
    }

    pub(super) fn are_skipped(&self) -> bool {
        self.outcome == Some(Outcome::Skipped)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.outcome == Some(Outcome::Failed)
    }

    /// Records a test, and returns the response: what has happened since the one before.
    pub(super) fn add(&mut self, Test { name, outcome, message }: Test) -> Value {
        self.outcome = self.outcome.max(Some(outcome));
        if outcome == Outcome::Failed {
            let colon = if message.is_empty() { "" } else { ": " };
            self.unmarked.push(format!("{name} failed{colon}{message}"));
        }
        let mut events = self.new_events().unwrap_or_default();
        let earlier = events.len().saturating_sub(EVENTS_MAX);
        if earlier > 0 {
            events.drain(..earlier);
            events.insert(0, format!("{earlier} earlier events are in the report"));
        }
        json!({ "events": events, "report": self.directory.join(REPORT) })
    }

    /// The faults and elections since the last call, after the leader of that time.
    fn new_events(&mut self) -> io::Result<Vec<String>> {
        let events = StoredRun::at(&self.directory).events_since(&mut self.read)?;
        let mut lines = Vec::from_iter(self.leader.clone());
        for Recorded { t_ns, rule, what, fact, .. } in events {
            let at = Nanos(t_ns).as_secs_f64();
            let line = |text: &str| format!("{at:7.3} s  {}", shown(text));
            let leads = matches!(fact, Some(Fact::Role { role: ReportedRole::Leader, .. }));
            match fact {
                Some(Fact::Active { .. } | Fact::Ended { .. } | Fact::Done { .. }) => {
                    lines.push(line(&format!("{rule}: {what}")));
                }
                Some(Fact::Violated { .. }) => lines.push(line(&what)),
                _ if leads || rule == ON_WIRE => {
                    lines.push(self.leader.insert(line(&what)).clone());
                }
                _ => {}
            }
        }
        Ok(lines)
    }

    /// Adds the failed tests to the report. The raftq of the cluster has to have ended.
    pub(super) fn mark_report(&mut self) {
        let failures = std::mem::take(&mut self.unmarked);
        if !failures.is_empty() {
            self.amend(ledger::Outcome::Violated, RunVerdict::Violated, failures);
        }
    }

    /// The command has failed with this code. If no test has reported, it may be due to this one.
    pub(super) fn mark_unknown(&self, code: u8) {
        if self.outcome.is_none() {
            let why = format!(
                "the test command failed with exit code {code}, and the test of this cluster has \
                 not reported its outcome"
            );
            self.amend(ledger::Outcome::Missing, RunVerdict::Undecided, vec![why]);
        }
    }

    fn amend(&self, outcome: ledger::Outcome, of_run: RunVerdict, details: Vec<String>) {
        let text = StoredRun::at(&self.directory).summary_text().unwrap_or_default();
        // Without a summary no report says that anything holds.
        let Ok(mut summary) = SessionSummary::read(&text) else { return };
        let finding = |detail| Finding::new(TEST, outcome, detail);
        summary.findings.extend(details.into_iter().map(finding));
        summary.verdict = summary.verdict.or_worse(of_run);
        summary.exit_code = summary.verdict.exit_code();
        let page = |()| {
            let story = raftq_report::read_story(&self.directory).map_err(|e| e.to_string())?;
            raftq_report::write(&story, &self.directory, None).map_err(|e| e.to_string())
        };
        if let Err(why) = summary.write(&self.directory).map_err(|e| e.to_string()).and_then(page) {
            let _ = fs::remove_file(self.directory.join(REPORT));
            status::put(&format!("raftq exec: cannot add a test to its report: {why}\n"));
        }
    }
}
