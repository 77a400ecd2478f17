//! `summary.json` of an attached session, which `raftq --rules FILE --out DIR` writes.

use super::directory::SUMMARY;
use super::outcome::Outcome;
use super::run_record::Finding;
use super::timeline::Timeline;
use super::verdicts::{CheckVerdict, RunVerdict};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::{fs, io};

/// The version of the format. Its key distinguishes such a file from that of `raftq run`.
pub const VERSION: u32 = 1;

/// The summary of a session.
#[derive(Debug, Serialize, Deserialize)]
pub struct SessionSummary {
    /// [`VERSION`].
    pub raftq_session: u32,
    /// The rule file's name without its ending.
    pub rules: String,
    /// The adapter by which the cluster was asked, if it was.
    pub adapter: Option<String>,
    /// The overall verdict.
    pub verdict: RunVerdict,
    /// Whether any check was made. If not, `holds` says only that the rules did what they say.
    #[serde(default)]
    pub checked: bool,
    /// The exit code of the process.
    pub exit_code: u8,
    /// Results for Raft's invariants, if the wire was read, and for the downtime.
    pub findings: Vec<Finding>,
    /// The clocks of the session.
    pub timeline: Timeline,
    /// What rules did to packets.
    pub network: Outcome,
}

impl SessionSummary {
    /// Summarizes the outcome of a session.
    #[must_use]
    pub fn new(rules: &str, adapter: Option<String>, timeline: Timeline, network: Outcome) -> Self {
        let verdict = RunVerdict::of(network.exit_code).unwrap_or(RunVerdict::Failed);
        Self {
            raftq_session: VERSION,
            rules: rules.to_owned(),
            adapter,
            verdict,
            checked: has_check(&network.findings),
            exit_code: network.exit_code,
            findings: network.findings.clone(),
            timeline,
            network,
        }
    }

    /// Whether a text is the summary of a session, and not that of a run.
    #[must_use]
    pub fn is_one(text: &str) -> bool {
        #[derive(Deserialize)]
        struct Mark {
            #[serde(rename = "raftq_session")]
            _version: u32,
        }
        serde_json::from_str::<Mark>(text).is_ok()
    }

    /// Reads a summary. The error is one line.
    pub fn read(text: &str) -> Result<Self, String> {
        let read: Self = serde_json::from_str(text).map_err(|e| e.to_string())?;
        if read.raftq_session == VERSION {
            // Earlier releases do not have that field.
            Ok(Self { checked: has_check(&read.findings), ..read })
        } else {
            Err(format!("version {} of the format; this raftq reads {VERSION}", read.raftq_session))
        }
    }

    /// Writes the summary into a directory.
    pub fn write(&self, directory: &Path) -> io::Result<()> {
        let text = serde_json::to_string_pretty(self).unwrap_or_default() + "\n";
        fs::write(directory.join(SUMMARY), text)
    }
}

fn has_check(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.verdict != CheckVerdict::NotMade)
}
