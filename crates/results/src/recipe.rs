//! `run.json`: what is needed to repeat a run, in addition to the texts in its directory.
//!
//! The scenario, its rules and this file are enough, even if the directory was moved. The adapter
//! is named, not copied: it describes the system, not the run.

use super::capture::CaptureWord;
use super::commands;
use clap::ValueEnum;
use raftq_core::rules::SetArg;
use raftq_harness::adapter::in_full;
use raftq_scenario::{Replacements, Scenario};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The version of the format. Other versions are refused.
pub(super) const VERSION: u32 = 1;

/// What is needed to repeat a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recipe {
    /// The version of this format, which also distinguishes such a file from others.
    pub raftq_run: u32,
    /// The version of raftq that made the run.
    pub raftq: String,
    /// The scenario's name.
    pub scenario: String,
    /// Seed of everything random: decisions, times, choices among nodes, clients' operations.
    pub seed: u64,
    /// `--adapter`, if it replaced the scenario's, or the file that was found next to the scenario.
    /// A file is given by its full path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adapter: Option<String>,
    /// The binary of `--program`, or of the scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// `--nodes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<u32>,
    /// `--topology`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology: Option<String>,
    /// `--node-arg`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    /// `--set`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sets: Vec<String>,
    /// Whether a trace of all packets was written.
    #[serde(default)]
    pub trace: bool,
    /// Which packets were captured.
    #[serde(default)]
    pub capture: CaptureWord,
    /// The directory of the run that this one repeats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeats: Option<String>,
    /// Whether the run was made without sudo.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_sudo: bool,
    /// How the cluster was named, if it ran already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<RunningOptions>,
}

/// The options that name a running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningOptions {
    /// The working directory, to which they may refer.
    pub directory: String,
    /// The words of the command line.
    pub words: Vec<String>,
}

impl Recipe {
    /// The recipe for a scenario, with the replacements of the command line.
    #[must_use]
    pub fn new(scenario: &Scenario, replace: &Replacements, trace: bool) -> Self {
        let topology = replace.topology.and_then(|topology| topology.to_possible_value());
        let found = Path::new(&scenario.adapter).is_absolute().then(|| scenario.adapter.clone());
        Self {
            raftq_run: VERSION,
            raftq: env!("CARGO_PKG_VERSION").to_owned(),
            scenario: scenario.name.clone(),
            seed: scenario.seed,
            adapter: replace.adapter.as_deref().map(in_full).or(found),
            program: scenario.program.clone(),
            nodes: replace.nodes,
            topology: topology.map(|value| value.get_name().to_owned()),
            args: replace.args.clone(),
            sets: replace.sets.iter().map(SetArg::to_string).collect(),
            trace,
            capture: CaptureWord::default(),
            repeats: None,
            without_sudo: !commands::is_under_sudo(),
            running: None,
        }
    }

    /// The command that repeats the run in this directory.
    #[must_use]
    pub fn command(&self, run: &Path) -> String {
        let sudo = if self.without_sudo { "" } else { "sudo " };
        let Some(RunningOptions { directory, words }) = &self.running else {
            return format!("{sudo}{}", commands::raftq(&["replay", &run.to_string_lossy()]));
        };
        let run = std::path::absolute(run).unwrap_or_else(|_| run.to_owned());
        let words = [&["replay".to_owned(), run.display().to_string()], words.as_slice()].concat();
        format!("cd {} && {sudo}{}", commands::quoted(directory), commands::raftq(&words))
    }

    /// The text of the file.
    #[must_use]
    pub fn text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }
}
