//! Builds a Go module. Go itself checks each dependency against `go.sum`.

use super::{Project, require, run};
use crate::{Error, Result};
use std::path::Path;
use std::process::Command;

/// The first Go that changes neither `go.mod` nor `go.sum` in a build.
const OLDEST: &str = "1.16";

pub(super) fn build(project: &Project<'_>, work: &Path, binary: &Path) -> Result<()> {
    let go = || {
        let mut go = Command::new("go");
        go.current_dir(work).envs([("GOWORK", "off"), ("GO111MODULE", "on")]);
        // The binary runs here, whatever else the user builds for.
        go.env("GOOS", "linux").env_remove("GOARCH");
        go.env("CGO_ENABLED", std::env::var_os("CGO_ENABLED").unwrap_or_else(|| "0".into()));
        go
    };
    if project.is_locked {
        // In the module, a Go that is allowed to download a later one answers as that one.
        require("Go", &oldest_go(project)?, go().arg("version"))?;
    } else {
        // The dependencies of another release would be mixed with those of this one.
        for file in ["go.mod", "go.sum"] {
            let _ = std::fs::remove_file(work.join(file));
        }
        require("Go", OLDEST, go().arg("version"))?;
        run(go().args(["mod", "init", "server"]))?;
        let wanted = format!("{}@{}", project.dependency, project.version);
        run(go().args(["get", &wanted]))?;
        // With both, it fails if another import needs a later release.
        run(go().args(["get", ".", &wanted]))?;
    }
    let options = ["build", "-mod=readonly", "-trimpath", "-ldflags=-s -w", "-o"];
    run(go().args(options).arg(binary)).map(drop)
}

/// The Go that `go.mod` needs. Fails if that has another release than the package.
fn oldest_go(Project { dependency, version, sources, .. }: &Project<'_>) -> Result<String> {
    let module = sources.text("go.mod")?;
    let lines = || module.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    if !lines().any(|words| words.windows(2).any(|pair| pair == [*dependency, *version])) {
        return Err(Error::new(format!(
            "go.mod does not require {dependency} {version}, which node.packages names; write the \
             same version into both"
        )));
    }
    let least = lines().find_map(|words| words.strip_prefix(&["go"])?.first().copied());
    Ok(least.unwrap_or(OLDEST).to_owned())
}
