//! Finds which binary a cluster runs: the same adapter can find a different release on another
//! host.

use super::program_code::Stamp;
use super::response::RawResponse;
use super::transport::command;
use super::{Adapter, Joining, NodePlace, cluster_fields, shipped};
use crate::text::shown;
use crate::{Error, Result};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long a binary may take to print its version.
const LIMIT: Duration = Duration::from_secs(5);

/// The most characters of a version.
const VERSION_MAX: usize = 100;

/// The binary of a cluster's nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Program {
    /// The path of the binary.
    pub path: String,
    /// The first line of its version output, if the adapter defines `version_args`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The files that its arguments name, such as a script, and those with the code of its process.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// The script or the other binary that it runs, if it is an interpreter or a wrapper.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs: Option<String>,
    /// The length and the time of `path` and `runs`, as they were when the nodes had started.
    #[serde(skip)]
    pub stamps: Vec<(PathBuf, Stamp)>,
}

impl Program {
    /// Its path and its version, for a terminal.
    #[must_use]
    pub fn text(&self) -> String {
        let version = self.version.as_ref().map_or_default(|version| format!(" ({version})"));
        let runs = self.runs.as_ref().map_or_default(|runs| format!(", which runs {runs}"));
        shown(&format!("{}{version}{runs}", self.path)).into_owned()
    }
}

impl Adapter {
    /// The binary that these nodes run, with its version.
    pub fn program(&self, nodes: &[NodePlace]) -> Result<Program> {
        if let Some((image, name)) = self.inner.image()?.zip(self.inner.file.node.image.clone()) {
            let version = Some(format!("image {}", &image.id[..12]));
            return Ok(Program { path: name, version, ..Program::default() });
        }
        let launch = self.launch(nodes, 0, &Joining::new(nodes.len()))?;
        let named = launch.args.iter().filter_map(|arg| std::fs::canonicalize(arg).ok());
        let files = named.filter(|it| it.is_file()).map(|it| it.display().to_string()).collect();
        let path = std::path::absolute(&launch.program).unwrap_or(launch.program);
        Ok(Program { files, ..self.program_at(&path) })
    }

    /// Fails if the binary of the driver is missing, and no node can report its status without it.
    pub(crate) fn check_driver(&self, nodes: &[NodePlace]) -> Result<()> {
        let inner = &self.inner;
        let is_needed = inner.file.status.as_ref().is_some_and(|it| it.ask.driver.is_some());
        let driver = inner.file.driver.as_ref().filter(|_| is_needed && !nodes.is_empty());
        let name = driver.and_then(|it| inner.fill(&it.program.0, &cluster_fields(nodes, 0)).ok());
        let Some(Err(missing)) = name.map(|name| inner.program(&name)) else { return Ok(()) };
        let name = inner.file.extended().or_else(|| self.name().split(':').next());
        let advice = if shipped().any(|it| name == Some(it)) {
            "`make install` or `make build` in the source directory of raftq builds this driver"
        } else {
            "install this driver, or write its path into `driver.program`"
        };
        Err(Error::new(format!("{missing}; {advice}")))
    }

    /// Asks the binary at this path for its version.
    pub(super) fn program_at(&self, path: &Path) -> Program {
        let (args, directory) = (&self.inner.file.node.version_args, self.directory());
        // Its environment may be where it finds its libraries.
        let env = self.inner.file.node.env.iter().filter(|(name, _)| *name == "LD_LIBRARY_PATH");
        let fill = |text: &str| self.inner.fill(text, &minijinja::context! {}).ok();
        let mut command = std::process::Command::new(path);
        command.args(args).envs(env.filter_map(|(name, it)| Some((name, fill(&it.0)?))));
        let run = || command::run(command, None, directory.as_deref(), LIMIT);
        let raw = (!args.is_empty()).then(run).and_then(std::result::Result::ok);
        Program {
            path: path.display().to_string(),
            version: raw.as_ref().and_then(version),
            ..Program::default()
        }
    }

    /// If the binary is older than the adapter's `min_version`, says so, with a way out.
    #[must_use]
    pub fn too_old(&self, program: &Program) -> Option<String> {
        let (file, version) = (&self.inner.file, program.version.as_ref()?);
        let least = file.node.min_version.as_ref()?;
        if numbers(version)? >= numbers(least)? {
            return None;
        }
        let source = &self.inner.source;
        let has_packages = |change: &serde_json::Map<_, serde_json::Value>| {
            change.get("node").is_some_and(|node| node["packages"].is_array())
        };
        let mut others = file.variants.iter().filter(|(name, _)| !source.variants.contains(name));
        let advice = match others.find(|(_, change)| has_packages(change)) {
            Some((variant, _)) => {
                let other = format!("{}:{variant}", source.name);
                format!("use the adapter {other} instead: `raftq get {other}` downloads its binary")
            }
            None => "install a newer one".to_owned(),
        };
        Some(format!(
            "it is too old ({version}), since the adapter needs {least} or later; {advice}"
        ))
    }
}

/// The parts of the first number with a dot in a text, such as `etcd Version: 3.3.25`.
pub(super) fn parts(text: &str) -> Option<Vec<u64>> {
    let words = text.split(|c: char| !c.is_ascii_digit() && c != '.');
    let word = words.map(|word| word.trim_matches('.')).find(|word| word.contains('.'))?;
    word.split('.').map(|part| part.parse().ok()).collect()
}

/// The same without zeros at the end.
pub(super) fn numbers(text: &str) -> Option<Vec<u64>> {
    let mut parts = parts(text)?;
    while parts.pop_if(|part| *part == 0).is_some() {}
    Some(parts)
}

/// The first line of output, if the binary succeeded.
fn version(raw: &RawResponse) -> Option<String> {
    let RawResponse { is_success: true, text: stdout, error: stderr, .. } = raw else {
        return None;
    };
    let line = stdout.lines().chain(stderr.lines()).find(|line| !line.trim().is_empty())?;
    Some(shown(line.trim()).chars().take(VERSION_MAX).collect())
}
