//! Builds a small Go module or Maven project whose dependency is the system under test.
//!
//! The sources are copied into an empty directory, and built there. The result has a digest of
//! them beside it, by which a build of other sources is recognized.

mod class_archive;
mod go;
mod maven;
mod sources;

use super::cache::make;
use super::version::numbers;
use crate::error::Context as _;
use crate::{Error, Result};
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub(super) use sources::Sources;

/// The file beside a built binary that has the digest of its sources.
const DIGEST: &str = "sources.sha256";

/// The file beside it that lists the other files that it needs, one path in a line.
const NEEDED: &str = "needed.txt";

/// The variables with which a tool may fail although it is installed.
const SETTINGS: [&str; 5] =
    ["JAVA_HOME", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "MAVEN_OPTS", "GOROOT"];

/// The most lines of a failed build that are shown.
const LINES_MAX: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Tool {
    Go,
    Maven,
}

/// A project, and the release of the system that it has to depend on.
pub(super) struct Project<'t> {
    pub(super) tool: Tool,
    /// The path of a Go module, or Maven's `GROUP/ARTIFACT`.
    pub(super) dependency: &'t str,
    pub(super) version: &'t str,
    pub(super) sources: Sources,
    /// Whether the sources fix each dependency. Otherwise the tool chooses them.
    pub(super) is_locked: bool,
}

impl Project<'_> {
    /// Builds it in `directory`, so that the binary is at `program` in the subdirectory `root`.
    pub(super) fn build(&self, directory: &Path, program: &str) -> Result<()> {
        let (work, binary) = (directory.join("project"), directory.join("root").join(program));
        let failed = || format!("cannot write into {}", directory.display());
        // Whatever the umask is, no other user may change the sources or the result.
        DirBuilder::new().mode(0o700).create(&work).context(failed)?;
        make(binary.parent().unwrap_or(directory))?;
        self.sources.write(&work)?;
        match self.tool {
            Tool::Go => go::build(self, &work, &binary)?,
            Tool::Maven => maven::build(self, &work, &binary)?,
        }
        fs::write(binary.with_file_name(DIGEST), self.digest()).context(failed)?;
        run(Command::new("chmod").args(["-R", "go-w"]).arg(directory.join("root"))).map(drop)
    }

    /// Differs between projects whose builds may differ.
    pub(super) fn digest(&self) -> String {
        format!("{}@{} {}\n", self.dependency, self.version, self.sources.digest())
    }
}

/// The digest of the project that a binary is from, if raftq has built it.
pub(super) fn digest_of(binary: &Path) -> Option<String> {
    fs::read_to_string(binary.with_file_name(DIGEST)).ok()
}

/// A file that a built binary needs, and that is gone.
pub(super) fn missing_file(binary: &Path) -> Option<PathBuf> {
    let needed = fs::read_to_string(binary.with_file_name(NEEDED)).ok()?;
    needed.lines().map(|path| binary.with_file_name(path)).find(|path| !path.exists())
}

/// Checks that `command` runs, and prints a version of at least `least`.
fn require(what: &str, least: &str, command: &mut Command) -> Result<()> {
    let program = command.get_program().to_string_lossy().into_owned();
    let is_set =
        |name: &&str| name.starts_with("GO") == (what == "Go") && std::env::var_os(name).is_some();
    let set = SETTINGS.into_iter().filter(is_set).collect::<Vec<_>>().join(" and ");
    let check = if set.is_empty() { set } else { format!("check {set}, or ") };
    let refusal = |why: &str| {
        Error::new(format!(
            "the build needs {what} {least} or later, but {why}; {check}install it, and put it \
             first in the PATH"
        ))
    };
    let output = run(command).map_err(|e| refusal(&e.to_string()))?;
    match version(&output) {
        Some(found) if is_older(found, least) => Err(refusal(&format!("{program} is {found}"))),
        // If the output has an unknown form, the build itself shows whether the tool suffices.
        _ => Ok(()),
    }
}

/// The version in what `go version`, `java -version`, `javac -version` or `mvn --version` print.
fn version(output: &str) -> Option<&str> {
    let before = ["go version go", " version \"", "javac ", "Apache Maven "];
    let rest = before.iter().find_map(|before| output.split_once(before))?.1;
    rest.split(|c: char| !c.is_ascii_digit() && c != '.').next().filter(|it| !it.is_empty())
}

fn is_older(found: &str, least: &str) -> bool {
    // Java's versions may have no dot.
    numbers(&format!("{found}.0")) < numbers(&format!("{least}.0"))
}

/// Runs a tool, and returns all that it printed. Its error has the first lines of that.
fn run(command: &mut Command) -> Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.context(|| format!("`{program}` cannot be started"))?;
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() {
        return Ok(said);
    }
    let lines = said.lines().filter(|line| !line.starts_with("go: downloading "));
    let lines: Vec<_> = lines.take(LINES_MAX).map(|line| crate::text::shown(line.trim())).collect();
    Err(Error::new(format!("`{program}` has failed:\n  {}", lines.join("\n  "))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_is_incomplete_without_a_jar_or_its_java() {
        let directory = tempfile::tempdir().expect("a directory");
        let [binary, jar, java] = ["server", "a.jar", "java"].map(|it| directory.path().join(it));
        let needed = format!("a.jar\n{}", java.display());
        fs::write(binary.with_file_name(NEEDED), needed).expect("written");
        for file in [jar, java] {
            assert_eq!(missing_file(&binary).as_ref(), Some(&file));
            fs::write(file, "").expect("written");
        }
        assert_eq!(missing_file(&binary), None);
    }

    #[test]
    fn the_versions_of_tools_are_read_and_compared() {
        for (output, least, is_too_old) in [
            ("go version go1.19.8 linux/amd64", "1.26", true),
            ("go version go1.26.0 linux/amd64", "1.26", false),
            ("go version go1.26 linux/amd64", "1.26.0", false),
            ("openjdk version \"1.8.0_402\"", "17", true),
            ("Picked up JAVA_TOOL_OPTIONS: -Xmx1g\nopenjdk version \"21\" 2023-09-19", "17", false),
            ("javac 11.0.22", "17", true),
            ("\u{1b}[1mApache Maven 3.10.0\u{1b}[m\nJava version: 17.0.15", "3.6.3", false),
        ] {
            assert_eq!(version(output).map(|it| is_older(it, least)), Some(is_too_old), "{output}");
        }
    }
}
