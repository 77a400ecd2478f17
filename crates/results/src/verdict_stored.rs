//! `summary.json`: written at the end of a run, and read by other commands.
//!
//! Its schema is `docs/summary.schema.json`, generated from the types. Readers should ignore fields
//! that they do not know: fields are added without a new version.

use super::event::Happened;
use super::gap::{Gap, Missing};
use super::outcome::Outcome;
use super::run_record::RUN;
use super::timeline::Timeline;
use super::verdicts::RunVerdict;
use raftq_common::check::CheckName;
use raftq_common::keyword::Keyword;
use raftq_common::{ledger, schema};
use raftq_harness::adapter::{Program, Unmatched};
use raftq_harness::check::Judgement;
use raftq_harness::clients::{Counts, Limit, Window};
use raftq_harness::cluster::Panic;
use raftq_harness::starvation::Starved;
use raftq_harness::system::{Operation, Promise};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

pub use super::directory::SUMMARY;
pub use super::run_record::Finding;

/// The version of the format. It changes if a field is removed, or gets another meaning.
pub const VERSION: u32 = 1;

/// Why a run that the user ended is undecided.
pub const CUT_SHORT: &str = "the run was interrupted";

/// The most actions on nodes that the summary lists; `events.jsonl` has them all.
pub const HAPPENED_MAX: usize = 200;

/// The schema of `summary.json` as pretty JSON, ending with a newline.
#[must_use]
pub fn schema() -> String {
    schema::text(&schema::of_output::<Summary>("raftq summary"))
}

/// How long the cluster needed to accept writes again.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Recovery {
    /// When nothing was disturbed any more, in nanoseconds since the start of the run: the last
    /// rule had ended, or a table that accepts everything was in force, and every process ran.
    pub healed_ns: u64,
    /// How long the load was paused from then on. The other durations do not include this one.
    #[serde(default, skip_serializing_if = "raftq_common::number::is_zero")]
    pub paused_ns: u64,
    /// The time from `healed_ns` to the acknowledgement of a write that was sent after it.
    pub after_ns: Option<u64>,
    /// The longest allowed time.
    pub limit_ns: u64,
    /// How long raftq waited for such a write, if there was none. Longer than the limit if the host
    /// was short of CPU time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited_ns: Option<u64>,
    /// From when until when raftq waited in vain for writes to go on succeeding, after the first
    /// one did, in nanoseconds since the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsteady_ns: Option<(u64, u64)>,
}

/// The result of a run.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Summary {
    /// The version of this format.
    pub version: u32,
    /// The name of the scenario.
    pub scenario: String,
    /// The name of the adapter, with its variants.
    pub adapter: String,
    /// The program that the nodes ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<Program>,
    /// The number of nodes.
    pub nodes: u32,
    /// The seed of all random decisions.
    pub seed: u64,
    /// Arguments of every node, in addition to those of the adapter.
    pub args: Vec<String>,
    /// What the system promises for each operation.
    pub promises: BTreeMap<Operation, Promise>,
    /// The verdict on the whole run.
    pub verdict: RunVerdict,
    /// The exit code of the run.
    pub exit_code: u8,
    /// The result of each check.
    pub findings: Vec<Finding>,
    /// Checks that were made, but are in `findings` only if they are violated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_checked: Vec<CheckName>,
    /// The name of the find for which a hunt or `shrink` has kept this run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub find: Option<String>,
    /// The checks that the scenario names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named: Vec<CheckName>,
    /// What raftq did not see or did not do in the whole run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// The clocks and phases of the run.
    #[serde(default)]
    pub timeline: Timeline,
    /// The start and end of the fault phase, in nanoseconds since the start of the run.
    pub faults_ns: (u64, u64),
    /// The recovery after all faults had ended.
    pub recovery: Option<Recovery>,
    /// Periods without a successful write.
    pub unavailable: Vec<Window>,
    /// The longest time without a successful write that `available` allows, and the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub availability_limit: Option<Limit>,
    /// How short of CPU time the host was in the fault phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<Starved>,
    /// Writes of the probe: the number sent, and acknowledged.
    pub probed: (u64, u64),
    /// Scheduled writes of the probe that could not be sent.
    pub unprobed: u64,
    /// Actions on roles and processes, in order.
    pub done: Vec<Happened>,
    /// The results of the clients' operations, by workload.
    pub calls: Vec<(Keyword, Counts)>,
    /// Responses to clients that match no entry of the adapter's `answers`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<Unmatched>,
    /// What helps to understand the result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Whether no node has written a file.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub is_in_memory: bool,
    /// For each node, the panic that ended it, or else another one in its log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub panics: Vec<Panic>,
    /// What rules did to packets.
    pub network: Outcome,
    /// The checks of each history, with their evidence.
    pub histories: Vec<(String, Judgement)>,
    /// The run directory, for the printed result.
    #[serde(skip)]
    #[serde(rename = "folder")]
    pub directory: String,
}

impl Summary {
    /// The alarm that the find of this run is named after, or else the first one.
    #[must_use]
    pub fn main_alarm(&self) -> Option<&crate::wire_outcome::AlarmOutcome> {
        let (all, name) = (&self.network.wire.as_ref()?.alarms, self.kept_for());
        all.iter().find(|it| Some(it.invariant.word()) == name).or(all.first())
    }

    /// The name of its find, without the fault.
    #[must_use]
    pub fn kept_for(&self) -> Option<&str> {
        self.find.as_ref()?.split(' ').next()
    }

    /// The text of the file.
    #[must_use]
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// Writes `summary.json` into the run's directory.
    pub fn write(&self, directory: &Path) -> raftq_common::Result<()> {
        let path = directory.join(SUMMARY);
        fs::write(&path, self.json())
            .map_err(|e| raftq_common::Error::new(format!("{}: {e}", path.display())))
    }

    /// Notes that a file could not be written. The run has then failed, unless it is violated.
    pub fn unwritten(&mut self, file: &str, why: &str) {
        let detail = format!("{file} could not be written: {why}");
        self.findings.push(Finding::new(RUN, ledger::Outcome::Missing, detail));
        self.verdict = self.verdict.or_worse(RunVerdict::Failed);
        self.exit_code = self.verdict.exit_code();
    }

    /// Whether the user ended the run early.
    #[must_use]
    pub fn was_interrupted(&self) -> bool {
        if self.gaps.is_empty() {
            // The first release has no gaps.
            return self.findings.iter().any(|finding| finding.detail == CUT_SHORT);
        }
        self.gaps.iter().any(|gap| gap.missing == Missing::RestOfRun)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_in_schema_is_this_one() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/summary.schema.json");
        let stored = fs::read_to_string(path).unwrap_or_default();
        assert!(
            stored == schema(),
            "docs/summary.schema.json is out of date: cargo run -- lint --summary-schema > \
             docs/summary.schema.json"
        );
    }
}
