//! Finds adapters and the binaries of their systems.
//!
//! Adapters are searched in `$RAFTQ_ADAPTERS`, in `adapters/` of the working directory and its
//! parents, in the same directories of raftq's own binary, and last among those compiled in.
//! Programs are searched in `.tools/` next to such a directory, where `make setup` unpacks programs
//! without installing them, then in the user's cache, where `raftq get` does, and then in the PATH.
//!
//! A file that was found by searching is skipped with a warning if another user controls it
//! (`trust.rs`). Paths that the user has given, also in `$RAFTQ_ADAPTERS` and the PATH, are not
//! checked.

use super::trust::{self, Trust};
use crate::error::Context;
use crate::text::decode;
use crate::{Error, Result, input};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The largest adapter file that is read.
const ADAPTER_MAX: u64 = 4 << 20;

/// The most programs of one adapter that are checked when it is loaded.
const PROGRAMS_MAX: usize = 64;

/// An adapter that is compiled in has these words and its name in place of a path.
const COMPILED_IN: &str = "the shipped adapter ";

/// The adapters that come with raftq, by name. Used if their directory is not found. These files
/// are links to the project's, or copies, since a package contains only its own directory.
const SHIPPED: &[(&str, &str)] = &[
    ("consul", include_str!("../../adapters/consul.yaml")),
    ("embedded", include_str!("../../adapters/embedded.yaml")),
    ("etcd", include_str!("../../adapters/etcd.yaml")),
    ("hashicorp", include_str!("../../adapters/hashicorp.yaml")),
    ("kafka", include_str!("../../adapters/kafka.yaml")),
    ("nats", include_str!("../../adapters/nats.yaml")),
    ("nomad", include_str!("../../adapters/nomad.yaml")),
    ("openraft", include_str!("../../adapters/openraft.yaml")),
    ("ovsdb", include_str!("../../adapters/ovsdb.yaml")),
    ("pysyncobj", include_str!("../../adapters/pysyncobj.yaml")),
    ("rabbitmq", include_str!("../../adapters/rabbitmq.yaml")),
    ("ratis", include_str!("../../adapters/ratis.yaml")),
    ("seaweedfs", include_str!("../../adapters/seaweedfs.yaml")),
    ("sofajraft", include_str!("../../adapters/sofajraft.yaml")),
    ("vault", include_str!("../../adapters/vault.yaml")),
];

/// The names of the adapters that come with raftq.
pub fn shipped() -> impl Iterator<Item = &'static str> {
    SHIPPED.iter().map(|(name, _)| *name)
}

/// The text of the shipped adapter with this name.
pub(super) fn shipped_text(name: &str) -> Option<&'static str> {
    SHIPPED.iter().find(|(shipped, _)| *shipped == name).map(|(_, text)| *text)
}

pub(super) fn is_shipped(text: &str) -> bool {
    SHIPPED.iter().any(|(_, shipped)| *shipped == text)
}

/// Finds an adapter: its text, where it is from, and the requested variants.
pub(super) fn text(what: &str) -> Result<(String, PathBuf, Vec<&str>)> {
    let (name, variants) = split(what);
    if is_file(name) {
        let path = PathBuf::from(name);
        return Ok((read(&path)?, path, variants));
    }
    let found = directories().iter().find_map(|directory| directory.take(&file_of(name)));
    if let Some(path) = found {
        return Ok((read(&path)?, path, variants));
    }
    let text = shipped_text(name).ok_or_else(|| unknown(name))?;
    Ok((text.to_owned(), format!("{COMPILED_IN}{name}").into(), variants))
}

/// Where the sources of an adapter are.
pub(super) enum Origin<'t> {
    /// With the name of the adapter.
    CompiledIn(&'t str),
    /// With the users whose files may be used, if the adapter was found by searching.
    Directory(&'t Path, Option<Trust>),
}

/// Where the sources are that the adapter `what` names, which [`text`] has found at `file`.
pub(super) fn sources<'t>(what: &'t str, file: &'t Path) -> Origin<'t> {
    let name = split(what).0;
    if file.ends_with(format!("{COMPILED_IN}{name}")) {
        return Origin::CompiledIn(name);
    }
    let searched = directories().into_iter().find(|it| it.path.join(file_of(name)) == file);
    Origin::Directory(file.parent().unwrap_or(file), searched.and_then(|it| it.trust))
}

fn file_of(adapter: &str) -> PathBuf {
    Path::new(adapter).join("adapter.yaml")
}

fn read(path: &Path) -> Result<String> {
    let failed = || format!("the adapter {}", path.display());
    decode(input::read(path, ADAPTER_MAX).context(failed)?).context(failed)
}

/// Splits `NAME:VARIANT:VARIANT` into its parts. The name may be a path that contains colons.
pub(super) fn split(what: &str) -> (&str, Vec<&str>) {
    if is_file(what) {
        return (what, Vec::new());
    }
    // Files from Windows may be named ADAPTER.YAML.
    let small = what.to_ascii_lowercase();
    let endings = [".yaml:", ".yml:"].into_iter();
    let file = endings.filter_map(|ending| Some(small.find(ending)? + ending.len() - 1)).min();
    match file.or_else(|| what.find(':')) {
        Some(end) => (&what[..end], what[end + 1..].split(':').collect()),
        None => (what, Vec::new()),
    }
}

/// The variants in `NAME:VARIANT:VARIANT`.
#[must_use]
pub fn variants_of(what: &str) -> Vec<&str> {
    split(what).1
}

fn is_file(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| {
        ["yaml", "yml"].iter().any(|known| ending.eq_ignore_ascii_case(known))
    })
}

/// Makes the name of an adapter independent of the working directory: a file gets its full path,
/// and keeps its variants.
#[must_use]
pub fn in_full(what: &str) -> String {
    in_directory(what, Path::new("")).unwrap_or_else(|| what.to_owned())
}

/// The adapter that a scenario file names. A relative path starts at the working directory, or at
/// the scenario's directory if the file exists only there.
#[must_use]
pub fn of_scenario(what: &str, scenario: &Path) -> String {
    let directory = scenario.parent().filter(|_| !Path::new(split(what).0).exists());
    directory.and_then(|directory| in_directory(what, directory)).unwrap_or_else(|| what.to_owned())
}

/// The full path and the variants, if `what` names an adapter file that exists from `directory`.
fn in_directory(what: &str, directory: &Path) -> Option<String> {
    let (name, variants) = split(what);
    let path = fs::canonicalize(directory.join(name)).ok();
    let path = path.filter(|path| is_file(name) && path.is_file())?.display().to_string();
    Some(std::iter::once(path.as_str()).chain(variants).collect::<Vec<_>>().join(":"))
}

fn unknown(name: &str) -> Error {
    let mut known: Vec<String> = shipped().map(str::to_owned).collect();
    for directory in directories() {
        let entries = fs::read_dir(&directory.path).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        known.extend(
            names.filter(|name| directory.look(&file_of(name)).is_some_and(|it| it.1.is_ok())),
        );
    }
    known.sort();
    known.dedup();
    Error::new(format!(
        "unknown adapter `{name}`; there are {}, and `raftq new adapter` writes one to start from",
        known.join(", ")
    ))
}

/// A directory that is searched.
struct Searched {
    path: PathBuf,
    /// Whose files may be used; `None` if the user has named the directory.
    trust: Option<Trust>,
    /// Whether it is there for raftq alone. Otherwise it may be a sticky one, such as `/tmp`.
    is_dedicated: bool,
}

/// Whether a file may be used, or why not.
type Verdict = Result<(), String>;

impl Searched {
    fn new(path: PathBuf, trust: &Trust) -> Self {
        Self { path, trust: Some(trust.clone()), is_dedicated: true }
    }

    /// The path of a file in it, if that exists and may be used. Warns once of one that is skipped.
    fn take(&self, name: &Path) -> Option<PathBuf> {
        static REPORTED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
        let (file, verdict) = self.look(name)?;
        let Err(why) = verdict else { return Some(file) };
        if REPORTED.lock().unwrap_or_else(PoisonError::into_inner).insert(file.clone()) {
            let _ = writeln!(
                io::stderr(),
                "raftq: warning: skipped {}: {why}; if you trust this file, name it by its path",
                trust::name(&file)
            );
        }
        None
    }

    /// The path of a file in it and its verdict, if it exists.
    fn look(&self, name: &Path) -> Option<(PathBuf, Verdict)> {
        static EARLIER: Mutex<BTreeMap<PathBuf, Verdict>> = Mutex::new(BTreeMap::new());
        let file = Some(self.path.join(name)).filter(|file| file.is_file())?;
        let Some(trust) = &self.trust else { return Some((file, Ok(()))) };
        let check = || trust.check(if self.is_dedicated { &self.path } else { &file }, &file);
        let mut earlier = EARLIER.lock().unwrap_or_else(PoisonError::into_inner);
        // An experiment without root enters a user namespace, in which root looks like any other
        // user. There the verdict from before counts.
        let known = earlier.get(&file).filter(|_| !trust.sees_owners()).cloned();
        let verdict = known.unwrap_or_else(check);
        if trust.sees_owners() || verdict.is_ok() {
            earlier.insert(file.clone(), verdict.clone());
        }
        Some((file, verdict))
    }
}

/// Checks the binaries that the text of an adapter names, while their real owners are visible.
pub(super) fn check_programs(text: &str) {
    for (function, directories) in [("tool", tools()), ("beside", own_directories())] {
        for name in arguments(text, function).take(PROGRAMS_MAX) {
            for directory in &directories {
                directory.look(Path::new(name));
            }
        }
    }
}

/// The texts in all calls such as `function("TEXT")`.
pub(super) fn arguments<'t>(text: &'t str, function: &'t str) -> impl Iterator<Item = &'t str> {
    text.split(function).skip(1).filter_map(|rest| {
        // In a YAML string, quotes may be escaped or doubled.
        let is_quote = |c| ['"', '\'', '\\'].contains(&c);
        let rest = rest.strip_prefix('(')?.trim_start().strip_prefix(is_quote)?;
        Some(rest.trim_start_matches(is_quote).split_once(is_quote)?.0)
    })
}

fn directories() -> Vec<Searched> {
    match std::env::var_os("RAFTQ_ADAPTERS") {
        Some(path) => vec![Searched { path: path.into(), trust: None, is_dedicated: true }],
        None => in_bases("adapters"),
    }
}

/// The directories with this name in and above the working directory and that of raftq's binary.
/// For the latter, the owner of the binary is trusted: that user decides what runs in any case.
fn in_bases(name: &str) -> Vec<Searched> {
    let here = std::env::current_dir().unwrap_or_default();
    let program = std::env::current_exe().unwrap_or_default();
    let trust = Trust::of_process();
    let with_owner = trust.clone().with_owner_of(&program);
    let is_shared = |base: &Path| program.starts_with(base);
    let of_program = program.ancestors().skip(1).filter(|base| !here.starts_with(base));
    let searched = |base: &Path| {
        Searched::new(base.join(name), if is_shared(base) { &with_owner } else { &trust })
    };
    here.ancestors().chain(of_program).filter(|base| base.is_absolute()).map(searched).collect()
}

/// The path of raftq's own binary. Tests set another one.
pub(crate) fn raftq() -> String {
    let own = std::env::var_os("RAFTQ_PROGRAM").map(PathBuf::from);
    let own = own.or_else(|| std::env::current_exe().ok()).unwrap_or_else(|| "raftq".into());
    own.display().to_string()
}

/// Finds a binary in the directory of raftq's own binary, where both are built. If it is not
/// there, returns its name, to be found in the PATH.
pub(super) fn beside(name: &str) -> String {
    let found = own_directories().iter().find_map(|directory| directory.take(Path::new(name)));
    found.map_or_else(|| name.to_owned(), |file| file.display().to_string())
}

fn own_directories() -> Vec<Searched> {
    let own = std::path::absolute(raftq()).unwrap_or_default();
    let trust = Trust::of_process().with_owner_of(&own);
    let searched =
        |path: &Path| Searched { is_dedicated: false, ..Searched::new(path.into(), &trust) };
    // Cargo puts test programs into `build/PACKAGE/HASH/out` there.
    let build = own.ancestors().nth(4).filter(|path| path.ends_with("build"));
    own.parent().into_iter().chain(build.and_then(Path::parent)).map(searched).collect()
}

/// The directory in which `raftq get` puts programs.
pub(super) fn cache() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let directory = set("XDG_CACHE_HOME").or_else(|| Some(set("HOME")?.join(".cache")))?;
    Some(directory.join("raftq"))
}

/// The directories of binaries that are not installed. The last is the cache of the user who called
/// sudo: `raftq get` needs no root, but `raftq run` does.
fn tools() -> Vec<Searched> {
    let before_sudo = trust::sudo_user().map(|user| user.home.join(".cache/raftq"));
    let (mut all, trust) = (in_bases(".tools"), Trust::of_process());
    all.extend(cache().into_iter().chain(before_sudo).map(|path| Searched::new(path, &trust)));
    all
}

/// Finds a binary that was unpacked without being installed, such as `etcd/usr/bin/etcd`. If it
/// does not exist, returns the last part of the name, to be found in the PATH.
pub(super) fn tool(name: &str) -> String {
    let found = tools().iter().find_map(|directory| directory.take(Path::new(name)));
    let last = || name.rsplit('/').next().unwrap_or(name).to_owned();
    found.map_or_else(last, |file| file.display().to_string())
}

/// Finds the path of a binary. A name without a slash is searched in the PATH.
pub(super) fn program(name: &str) -> Result<PathBuf> {
    let path = PathBuf::from(name);
    if name.contains('/') {
        return if path.is_file() {
            Ok(path)
        } else {
            Err(Error::new(format!("the adapter names the binary {name}, which does not exist")))
        };
    }
    let directories = std::env::var_os("PATH").unwrap_or_default();
    let mut found = std::env::split_paths(&directories).map(|directory| directory.join(name));
    found.find(|file| file.is_file()).ok_or_else(|| {
        Error::new(format!("the binary `{name}` was not found beside raftq or in the PATH"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_adapters_in_the_binary_are_those_of_the_project() {
        for (name, text) in SHIPPED {
            let path = format!("{}/../adapters/{name}/adapter.yaml", env!("CARGO_MANIFEST_DIR"));
            let own = std::fs::read_to_string(&path).expect("the project's file");
            assert!(own == *text, "copy {path} to harness/adapters/{name}.yaml");
        }
    }
}
