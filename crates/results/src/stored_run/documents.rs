//! Reads the files that are written whole: `summary.json`, `run.json` and `junit.xml`.
//!
//! The errors are written for users, and suggest what to do.

use super::StoredRun;
use crate::commands::quoted;
use crate::directory::{EVENTS, JUNIT, RECIPE, RULES, SCENARIO, SEED, SUMMARY, is_plain};
use crate::facts::Fact;
use crate::recipe::{self, Recipe};
use crate::timeline::Timeline;
use crate::verdict_stored::{Summary, VERSION};
use clap::ValueEnum;
use quick_junit::{Report, TestSuite};
use raftq_core::rules::SetArg;
use raftq_scenario::{Replacements, TopologyWord};
use serde::Deserialize;
use std::io;

const NAME_A_RUN: &str = "help: name a directory that `raftq run` has made, such as runs/*";

/// The fields that distinguish a summary of this version from other files.
#[derive(Deserialize)]
struct Head {
    version: Option<u32>,
    verdict: Option<serde::de::IgnoredAny>,
}

impl StoredRun<'_> {
    /// The summary of `raftq run`.
    pub fn summary(&self) -> Result<Summary, String> {
        let path = self.path(SUMMARY);
        let at = path.display();
        let text = self.required(SUMMARY, |run| {
            format!(
                ": the run did not finish, or it is not the directory of a run\n  help: raftq \
                 check {run}/history*.jsonl judges the operations made until then"
            )
        })?;
        let run = self.directory.to_string_lossy();
        let again = format!("help: run it again: raftq replay {}", quoted(&run));
        let head: Head = serde_json::from_str(&text).map_err(|e| {
            let why =
                if e.is_eof() { "it ends too early, as if cut off" } else { "it is not JSON" };
            format!("{at}: {why} ({e})\n  {again}")
        })?;
        match head {
            Head { version: Some(VERSION), .. } => {}
            Head { version: Some(other), .. } => {
                return Err(format!(
                    "{at}: version {other} of the format; this raftq reads {VERSION}\n  help: read \
                     it with the raftq that wrote it, or {}",
                    again.trim_start_matches("help: ")
                ));
            }
            Head { version: None, verdict: Some(_) } => {
                return Err(format!(
                    "{at}: it has no version, since an older raftq made it\n  {again}"
                ));
            }
            Head { version: None, verdict: None } => {
                return Err(format!(
                    "{at}: this is not the summary of a run\n  help: name a directory that `raftq \
                     run` has made, such as runs/*"
                ));
            }
        }
        let mut summary: Summary = serde_json::from_str(&text)
            .map_err(|e| format!("{at}: this was not written by raftq ({e})\n  {again}"))?;
        self.require_own(&summary.timeline)?;
        // Up to release 0.4.0, only a note says that.
        summary.is_in_memory |=
            summary.notes.iter().any(|note| note.starts_with("no node has written a file"));
        summary.directory = self.directory.display().to_string();
        Ok(summary)
    }

    /// Fails if the summary with this timeline was copied in from another run.
    pub fn require_own(&self, timeline: &Timeline) -> Result<(), String> {
        let claimed = &timeline.started;
        match self.facts().next().map(|first| first.fact) {
            Some(Fact::Run { started, .. }) if !claimed.is_empty() && *claimed != started => {
                Err(format!(
                    "{}: it is of another run than {EVENTS}\n  help: copy the whole directory of \
                     one run",
                    self.path(SUMMARY).display()
                ))
            }
            _ => Ok(()),
        }
    }

    /// The text of the summary, which is that of a run or of an attached session.
    pub fn summary_text(&self) -> io::Result<String> {
        self.text(SUMMARY)
    }

    /// The verdict in a summary of any version.
    #[must_use]
    pub fn verdict(&self) -> Option<String> {
        let summary: serde_json::Value = serde_json::from_str(&self.summary_text().ok()?).ok()?;
        summary["verdict"].as_str().map(str::to_owned)
    }

    /// The seed as it was written; empty if it cannot be read.
    #[must_use]
    pub fn seed(&self) -> String {
        self.text(SEED).unwrap_or_default().trim().to_owned()
    }

    /// The suites of `junit.xml`, unless the file is missing or cannot be read.
    #[must_use]
    pub fn test_suites(&self) -> Option<Vec<TestSuite>> {
        let text = self.text(JUNIT).ok()?;
        Report::deserialize_from_str(&text).ok().map(|report| report.test_suites)
    }

    /// What is needed to repeat the run.
    pub fn recipe(&self) -> Result<Recipe, String> {
        let text = self.required(RECIPE, |run| {
            if !self.has(SCENARIO) {
                return format!(": it is not the directory of a run\n  {NAME_A_RUN}");
            }
            format!(
                ": the file was removed or not copied, or an older raftq made the run\n  help: \
                 copy the whole directory, or run it by hand: raftq run {run}/{SCENARIO} --seed \
                 $(cat {run}/{SEED}), with the arguments of that run"
            )
        })?;
        let path = self.path(RECIPE);
        let recipe: Recipe = serde_json::from_str(&text)
            .map_err(|e| format!("{}: it does not describe a run ({e})", path.display()))?;
        if recipe.raftq_run != recipe::VERSION {
            return Err(format!(
                "{}: version {} of the format, made by raftq {}; this raftq reads {}",
                path.display(),
                recipe.raftq_run,
                recipe.raftq,
                recipe::VERSION
            ));
        }
        Ok(recipe)
    }

    /// The replacements that turn the scenario's text into that of the run again.
    pub fn replacements(&self, recipe: &Recipe) -> Result<Replacements, String> {
        let wrong =
            |what: &str, why: String| format!("{}: `{what}`: {why}", self.path(RECIPE).display());
        let topology = recipe.topology.as_ref().map(|word| TopologyWord::from_str(word, false));
        let sets = recipe.sets.iter().map(|set| SetArg::parse(set));
        if !is_plain(&recipe.scenario) {
            let why = "it would name a directory elsewhere; use a name without `/`";
            return Err(wrong("scenario", why.to_owned()));
        }
        let rules = self.path(RULES);
        Ok(Replacements {
            adapter: recipe.adapter.clone(),
            program: recipe.program.clone(),
            nodes: recipe.nodes,
            topology: topology.transpose().map_err(|why| wrong("topology", why))?,
            seed: Some(recipe.seed),
            args: recipe.args.clone(),
            sets: sets.collect::<Result<_, _>>().map_err(|why| wrong("sets", why))?,
            name: Some(recipe.scenario.clone()),
            rules: rules.is_file().then_some(rules),
            names: Vec::new(),
        })
    }

    /// The text of a file that has to exist. If it does not, `explain` continues the message; it
    /// gets the directory, quoted for a shell.
    fn required(&self, name: &str, explain: impl FnOnce(&str) -> String) -> Result<String, String> {
        self.text(name).map_err(|e| {
            let at = self.directory.display();
            let why = match e.kind() {
                io::ErrorKind::NotFound if self.directory.exists() => {
                    let more = explain(&quoted(&self.directory.to_string_lossy()));
                    return format!("{at}: it has no {name}{more}");
                }
                io::ErrorKind::NotFound => super::NO_DIRECTORY,
                io::ErrorKind::NotADirectory => super::IS_FILE,
                _ => &format!("cannot read {name} ({e})"),
            };
            format!("{at}: {why}\n  {NAME_A_RUN}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::path::Path;

    fn refused(text: Option<&str>) -> String {
        let directory = tempfile::tempdir().expect("a directory");
        if let Some(text) = text {
            fs::write(directory.path().join(SUMMARY), text).expect("a file");
        }
        let why = StoredRun::at(directory.path()).summary().expect_err("it is none");
        assert!(why.contains(&directory.path().display().to_string()), "no place: {why}");
        assert!(why.contains("\n  help: "), "no way out: {why}");
        why
    }

    #[test]
    fn what_is_no_summary_is_refused_with_the_place_and_a_hint() {
        assert!(refused(None).contains("did not finish"));
        assert!(refused(Some("")).contains("cut off"));
        assert!(refused(Some("{ \"version\": 1,")).contains("cut off"));
        assert!(refused(Some("verdict: holds")).contains("not JSON"));
        assert!(refused(Some("{}")).contains("not the summary of a run"));
        assert!(refused(Some("{ \"verdict\": \"holds\" }")).contains("older raftq"));
        let newer = refused(Some("{ \"version\": 2, \"verdict\": \"holds\" }"));
        assert!(newer.contains("version 2") && newer.contains("reads 1"), "{newer}");
        let message = refused(Some("{ \"version\": 1, \"verdict\": \"holds\" }"));
        assert!(message.contains("missing field `scenario`"), "{message}");
        let missing =
            StoredRun::at(Path::new("/no/such/run")).summary().expect_err("nothing is there");
        assert!(missing.contains("no such directory"), "{missing}");
        let file = StoredRun::at(Path::new("/etc/hostname")).summary().expect_err("a file");
        assert!(file.contains("this is a file"), "{file}");
    }
}
