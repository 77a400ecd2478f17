//! Builds a Maven project into `lib/`, `classes/`, and a script that starts Java with both.
//!
//! Maven has no lock file, so raftq checks each jar against the project's `jars.sha256`.

use super::{NEEDED, Project, class_archive, require, run};
use crate::adapter::cache::sha256;
use crate::adapter::find;
use crate::error::Context as _;
use crate::{Error, Result};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

const CHECKSUMS: &str = "jars.sha256";
const COPY: &str = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies";

/// What that plugin needs.
const OLDEST_MAVEN: &str = "3.6.3";
const OLDEST_JAVA: &str = "1.8";

pub(super) fn build(project: &Project<'_>, work: &Path, launcher: &Path) -> Result<()> {
    let pom = project.sources.text("pom.xml")?;
    let (least, java, has_code) = (oldest_java(&pom), of_jdk("java"), work.join("src").is_dir());
    require("Java", least, Command::new(&java).arg("-version"))?;
    if has_code {
        require("a JDK of Java", least, Command::new(of_jdk("javac")).arg("-version"))?;
    }
    let maven = || {
        let mut maven = Command::new("mvn");
        maven.current_dir(work).arg("--batch-mode");
        maven.arg(format!("-Dsystem.version={}", project.version));
        maven
    };
    require("Maven", OLDEST_MAVEN, maven().arg("--version"))?;
    run(maven().args(["--quiet", COPY, "-DincludeScope=runtime", "-DoutputDirectory=target/lib"]))?;
    // Before the compiler, which may run code of the jars.
    let jars = verify(project, &work.join("target/lib"))?;
    let keep = |name: &str| {
        let moved = fs::rename(work.join("target").join(name), launcher.with_file_name(name));
        moved.context(|| format!("target/{name} of the Maven project"))
    };
    keep("lib")?;
    if has_code {
        run(maven().args(["--quiet", "compile"]))?;
        keep("classes")?;
    }
    let needed = format!("{}\nlib/{}\n", java.display(), jars.join("\nlib/"));
    let directory = launcher.parent().unwrap_or(work);
    let has_archive = class_archive::write(directory, &jars, &java, &of_jdk("jar")).is_some();
    fs::write(launcher, script(&java, has_archive.then_some(&jars)))
        .and_then(|()| fs::write(launcher.with_file_name(NEEDED), needed))
        .and_then(|()| fs::set_permissions(launcher, Permissions::from_mode(0o755)))
        .context(|| format!("cannot write {}", launcher.display()))
}

/// Starts Java by its path, since sudo has another PATH. With an archive, its jars come first.
fn script(java: &Path, archived: Option<&[String]>) -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let options = archived.map_or_else(
        || r#"-cp "$here/classes:$here/lib/*""#.to_owned(),
        |jars| {
            let path = jars.iter().map(|jar| format!(r#""$here"/lib/{}:"#, quoted(jar)));
            let (archive, path) = (class_archive::FILE, Vec::from_iter(path).concat());
            // Java accepts jars that have moved only if all entries begin with their directory.
            format!(r#"-XX:SharedArchiveFile="$here"/{archive} -cp {path}"$here"/lib/../classes"#)
        },
    );
    let java = quoted(&java.to_string_lossy());
    format!("#!/bin/sh\nhere=${{0%/*}}\nexec {java} {options} \"$@\"\n")
}

fn oldest_java(pom: &str) -> &str {
    let rest = pom.split_once("<maven.compiler.release>").map(|it| it.1);
    let release = rest.and_then(|rest| rest.split('<').next()).map(str::trim);
    // Java 8 calls itself 1.8.
    release.filter(|it| it.parse::<u32>().is_ok_and(|number| number > 8)).unwrap_or(OLDEST_JAVA)
}

/// A binary of the Java that Maven chooses.
fn of_jdk(name: &str) -> PathBuf {
    let home = std::env::var_os("JAVA_HOME").filter(|home| !home.is_empty());
    let path = home.map(|home| Path::new(&home).join("bin").join(name));
    let path = path.or_else(|| find::program(name).ok());
    path.and_then(|path| std::path::absolute(path).ok()).unwrap_or_else(|| name.into())
}

/// Checks that the named release is among the jars in `lib`, and that each has a known checksum.
/// Returns their names.
fn verify(project: &Project<'_>, lib: &Path) -> Result<Vec<String>> {
    let Project { dependency, version, sources, .. } = project;
    let artifact = dependency.rsplit('/').next().unwrap_or(dependency);
    if !lib.join(format!("{artifact}-{version}.jar")).is_file() {
        return Err(Error::new(format!(
            "pom.xml does not depend on {artifact} {version}, which node.packages names; write \
             its version there as ${{system.version}}"
        )));
    }
    let (known, mut unknown) = (sources.text(CHECKSUMS).unwrap_or_default(), Vec::new());
    let failed = || format!("cannot read {}", lib.display());
    let mut jars = Vec::new();
    for entry in fs::read_dir(lib).context(failed)? {
        let entry = entry.context(failed)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let sum = sha256(&fs::read(entry.path()).context(failed)?);
        let is_known = known.lines().any(|line| line.split_whitespace().eq([&sum, &name]));
        if is_known || !project.is_locked {
            jars.push(name);
        } else {
            unknown.push((name, sum));
        }
    }
    if unknown.is_empty() {
        jars.sort();
        return Ok(jars);
    }
    unknown.sort();
    let lines: Vec<_> = unknown.iter().map(|(name, sum)| format!("{sum}  {name}")).collect();
    Err(Error::new(format!(
        "these jars are not used, since their checksums are not in {CHECKSUMS} beside pom.xml. If \
         you have changed the dependencies, add these lines; otherwise check Maven's mirror and \
         its local repository:\n{}",
        lines.join("\n")
    )))
}
