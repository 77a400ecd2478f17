//! `repeat.json`: the combined results of the runs of one scenario.

use super::outcome::{BAD_INPUT, ENVIRONMENT, HOLDS, NEVER_MATCHED, UNDECIDED, VIOLATED};
use super::verdicts::RunVerdict;
use crate::statistics::Rate;
use raftq_harness::{input, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;

/// The name of the file in the directory of all runs.
pub const REPEAT: &str = "repeat.json";

/// The version of the format. It changes if a field is removed, or gets another meaning.
pub const VERSION: u32 = 1;

/// The schema of `repeat.json` as pretty JSON, ending with a newline.
#[must_use]
pub fn schema() -> String {
    schema::text(&schema::of_output::<Repeat>("raftq repetition"))
}

/// The runs of one scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Repeat {
    /// The version of this format.
    pub version: u32,
    /// The version of raftq that made the runs.
    pub raftq: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The name of the adapter, with its variants.
    pub adapter: String,
    /// The number of nodes.
    pub nodes: u32,
    /// Arguments of every node, in addition to those of the adapter.
    pub args: Vec<String>,
    /// The seed of the first run. The seeds of the others are derived from it.
    pub seed: u64,
    /// The requested number of runs.
    pub asked: u32,
    /// The runs that were made, in order.
    pub runs: Vec<One>,
    /// The number of runs with each result.
    pub counts: Counts,
    /// How often a check was violated, among the runs with a definite result.
    pub violated: Rate,
    /// How often the result was undecided, among the runs that finished.
    pub undecided: Rate,
    /// Whether the user interrupted it.
    pub interrupted: bool,
    /// Why fewer runs were made than requested.
    pub stopped: Option<String>,
    /// The exit code of the process: violated if any run is, otherwise the reason why there is no
    /// definite result.
    pub exit_code: u8,
}

/// The field that distinguishes a file of this version from others.
#[derive(Deserialize)]
struct Head {
    version: u32,
}

/// One run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct One {
    /// The directory of the run, next to this file.
    #[serde(rename = "folder")]
    pub directory: String,
    /// The seed of the run.
    pub seed: u64,
    /// Whether the run has a verdict, and a `summary.json`.
    pub judged: bool,
    /// The verdict.
    pub verdict: Option<RunVerdict>,
    /// The exit code of the run.
    pub exit_code: u8,
    /// Checks that were violated.
    pub violated: Vec<String>,
    /// Checks that were undecided.
    pub undecided: Vec<String>,
    /// The reason, if the run has no verdict or is undecided.
    pub why: Option<String>,
    /// Whether the user interrupted it.
    pub interrupted: bool,
    /// The duration in seconds.
    pub seconds: f64,
}

/// The number of runs with each result. Each run is counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    /// All checks hold.
    pub holds: u64,
    /// A check was violated.
    pub violated: u64,
    /// The result is undecided.
    pub undecided: u64,
    /// A rule never matched.
    pub never_matched: u64,
    /// A problem of the host.
    pub failed: u64,
    /// The user interrupted the run.
    pub cut_short: u64,
}

impl Repeat {
    /// Whether a directory has a `repeat.json`.
    #[must_use]
    pub fn is_there(directory: &Path) -> bool {
        directory.join(REPEAT).is_file()
    }

    /// The text of the file.
    #[must_use]
    pub fn json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    /// Writes the file into the directory of all runs. A reader never finds an incomplete file.
    pub fn write(&self, directory: &Path) -> Result<(), String> {
        let (path, new) = (directory.join(REPEAT), directory.join(".repeat.json"));
        let written = fs::write(&new, self.json()).and_then(|()| fs::rename(&new, &path));
        written.map_err(|e| format!("{}: {e}", path.display()))
    }

    /// Reads the file. The error is written for users, and suggests what to do.
    pub fn read(directory: &Path) -> Result<Self, String> {
        let path = directory.join(REPEAT);
        let at = path.display();
        let help = "help: name the runs' own directories";
        let text =
            input::document(&path).map_err(|e| format!("{at}: cannot read it ({e})\n  {help}"))?;
        let head: Head = serde_json::from_str(&text)
            .map_err(|e| format!("{at}: this was not written by raftq ({e})\n  {help}"))?;
        if head.version != VERSION {
            return Err(format!(
                "{at}: version {} of the format; this raftq reads {VERSION}\n  {help}",
                head.version
            ));
        }
        serde_json::from_str(&text)
            .map_err(|e| format!("{at}: this was not written by raftq ({e})\n  {help}"))
    }

    /// Adds a run. One that the user ended before its time counts only if it was violated: any
    /// other result of it is no evidence about the cluster.
    pub fn add(&mut self, one: One) {
        let cut_short = one.is_cut_short();
        let count = match one.verdict {
            _ if cut_short => &mut self.counts.cut_short,
            Some(RunVerdict::Holds) => &mut self.counts.holds,
            Some(RunVerdict::Violated) => &mut self.counts.violated,
            Some(RunVerdict::Undecided) => &mut self.counts.undecided,
            Some(RunVerdict::NeverMatched) => &mut self.counts.never_matched,
            Some(RunVerdict::Failed) | None => &mut self.counts.failed,
        };
        *count += 1;
        let Counts { holds, violated, undecided, never_matched, .. } = self.counts;
        // An undecided run may have been wrong, so it must not count as one that holds.
        self.violated = Rate::new(violated, violated + holds);
        self.undecided = Rate::new(undecided, violated + holds + undecided + never_matched);
        let code = if cut_short { UNDECIDED } else { one.exit_code };
        self.exit_code = severer(self.exit_code, code);
        self.runs.push(one);
    }
}

impl One {
    /// The result of the run, in a few words.
    #[must_use]
    pub fn describe(&self) -> String {
        if self.is_cut_short() {
            return "interrupted".to_owned();
        }
        let word = self.verdict.map_or("failed", RunVerdict::word);
        let about = match self.verdict {
            Some(RunVerdict::Violated) => self.violated.join(", "),
            Some(RunVerdict::Undecided) if !self.undecided.is_empty() => self.undecided.join(", "),
            Some(RunVerdict::Holds) => String::new(),
            // Reasons may have several lines. All of them were printed when the run ended.
            _ => self.why.as_deref().and_then(|why| why.lines().next()).unwrap_or("").to_owned(),
        };
        if about.is_empty() { word.to_owned() } else { format!("{word}: {about}") }
    }

    /// Whether it has no result for the cluster because the user ended it.
    #[must_use]
    pub fn is_cut_short(&self) -> bool {
        self.interrupted && self.verdict != Some(RunVerdict::Violated)
    }
}

/// The more severe of two exit codes: a violation first, then whatever prevents an overall answer.
#[must_use]
pub fn severer(one: u8, other: u8) -> u8 {
    let order = [HOLDS, NEVER_MATCHED, UNDECIDED, ENVIRONMENT, BAD_INPUT, VIOLATED];
    let rank = |code: u8| order.iter().position(|known| *known == code);
    if rank(other) > rank(one) { other } else { one }
}
