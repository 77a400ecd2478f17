//! `run.json`: what is needed to repeat a run, in addition to the texts in its directory.
//!
//! The scenario, its rules and this file are enough, even if the directory was moved. The adapter
//! is named, not copied: it describes the system, not the run.

use super::capture::CaptureWord;
use super::commands;
use super::directory::is_plain;
use crate::rules::SetArg;
use crate::scenario::{Replacements, Scenario, TopologyWord};
use clap::ValueEnum;
use raftq_harness::adapter::in_full;
use raftq_harness::input;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

/// The name of the file in a run's directory.
pub const RECIPE: &str = "run.json";

/// The file with the scenario in a run's directory.
const SCENARIO: &str = "scenario.yaml";

/// The file with its rules, if they are separate.
pub(crate) const RULES: &str = "rules.yaml";

/// The version of the format. Other versions are refused.
const VERSION: u32 = 1;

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

    /// Reads the recipe from a run's directory. The error is written for users, and suggests what
    /// to do.
    pub fn read(directory: &Path) -> Result<Self, String> {
        let at = directory.display();
        let path = directory.join(RECIPE);
        let text = input::document(&path).map_err(|e| {
            let why = match e.kind() {
                io::ErrorKind::NotFound if !directory.exists() => {
                    "there is no such directory".to_owned()
                }
                io::ErrorKind::NotADirectory => {
                    "this is a file, not the directory of a run".to_owned()
                }
                io::ErrorKind::NotFound if directory.join(SCENARIO).is_file() => {
                    let run = commands::quoted(&directory.to_string_lossy()).into_owned();
                    return format!(
                        "{at}: it has no {RECIPE}, since an older raftq made it\n  help: run it by \
                         hand: raftq run {run}/{SCENARIO} --seed $(cat {run}/seed), with the \
                         arguments of that run"
                    );
                }
                io::ErrorKind::NotFound => {
                    format!("it has no {RECIPE}: it is not the directory of a run")
                }
                _ => format!("cannot read {RECIPE} ({e})"),
            };
            format!(
                "{at}: {why}\n  help: name a directory that `raftq run` has made, such as runs/*"
            )
        })?;
        let recipe: Self = serde_json::from_str(&text)
            .map_err(|e| format!("{}: it does not describe a run ({e})", path.display()))?;
        if recipe.raftq_run != VERSION {
            return Err(format!(
                "{}: version {} of the format, made by raftq {}; this raftq reads {VERSION}",
                path.display(),
                recipe.raftq_run,
                recipe.raftq
            ));
        }
        Ok(recipe)
    }

    /// The scenario's file in a run's directory.
    #[must_use]
    pub fn scenario_file(directory: &Path) -> PathBuf {
        directory.join(SCENARIO)
    }

    /// The replacements that turn the scenario's text into that of the run again.
    pub fn replacements(&self, directory: &Path) -> Result<Replacements, String> {
        let wrong = |what: &str, why: String| {
            format!("{}: `{what}`: {why}", directory.join(RECIPE).display())
        };
        let topology = self.topology.as_ref().map(|word| TopologyWord::from_str(word, false));
        let sets = self.sets.iter().map(|set| SetArg::parse(set));
        if !is_plain(&self.scenario) {
            let why = "it would name a directory elsewhere; use a name without `/`";
            return Err(wrong("scenario", why.to_owned()));
        }
        let rules = directory.join(RULES);
        Ok(Replacements {
            adapter: self.adapter.clone(),
            nodes: self.nodes,
            topology: topology.transpose().map_err(|why| wrong("topology", why))?,
            seed: Some(self.seed),
            args: self.args.clone(),
            sets: sets.collect::<Result<_, _>>().map_err(|why| wrong("sets", why))?,
            name: Some(self.scenario.clone()),
            rules: rules.is_file().then_some(rules),
            names: Vec::new(),
        })
    }
}
