//! Finds adapters and the programs of their systems.
//!
//! Adapters are searched in `$RAFTQ_ADAPTERS`, in `adapters/` of the working directory and its
//! parents, in the same folders of raftq's own program, and last among those compiled in. Programs
//! are searched in `.tools/` next to such a folder, where `make setup` unpacks programs without
//! installing them, then in the user's cache, where `raftq get` does, and then in the PATH.

use super::wrong;
use crate::error::Context;
use crate::text::decode;
use crate::{Error, Result, input};
use std::fs;
use std::path::{Path, PathBuf};

/// The largest adapter file that is read.
const ADAPTER_MAX: u64 = 4 << 20;

/// The adapters that come with raftq, by name. Used if their folder is not found. These files are
/// links to the project's, since a package contains only its own folder.
const SHIPPED: &[(&str, &str)] = &[
    ("embedded", include_str!("../../adapters/embedded.yaml")),
    ("etcd", include_str!("../../adapters/etcd.yaml")),
    ("hashicorp", include_str!("../../adapters/hashicorp.yaml")),
    ("nats", include_str!("../../adapters/nats.yaml")),
    ("pysyncobj", include_str!("../../adapters/pysyncobj.yaml")),
];

/// The names of the adapters that come with raftq.
pub fn shipped() -> impl Iterator<Item = &'static str> {
    SHIPPED.iter().map(|(name, _)| *name)
}

/// Finds an adapter: its text, where it is from, and the requested variants.
pub(super) fn text(what: &str) -> Result<(String, PathBuf, Vec<&str>)> {
    let (name, variants) = split(what);
    if is_file(name) {
        let path = PathBuf::from(name);
        return Ok((read(&path)?, path, variants));
    }
    for folder in folders() {
        let path = folder.join(name).join("adapter.yaml");
        if path.is_file() {
            return Ok((read(&path)?, path, variants));
        }
    }
    match SHIPPED.iter().find(|(shipped, _)| *shipped == name) {
        Some((_, text)) => {
            Ok(((*text).to_owned(), format!("the shipped adapter {name}").into(), variants))
        }
        None => Err(unknown(name)),
    }
}

fn read(path: &Path) -> Result<String> {
    let failed = || format!("the adapter {}", path.display());
    decode(input::read(path, ADAPTER_MAX).context(failed)?).context(failed)
}

/// Splits `NAME:VARIANT:VARIANT` into its parts. The name may be a path that contains colons.
fn split(what: &str) -> (&str, Vec<&str>) {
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

fn is_file(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| {
        ["yaml", "yml"].iter().any(|known| ending.eq_ignore_ascii_case(known))
    })
}

/// Makes the name of an adapter independent of the working directory: a file gets its full path,
/// and keeps its variants.
#[must_use]
pub fn in_full(what: &str) -> String {
    let (name, variants) = split(what);
    match fs::canonicalize(name) {
        Ok(path) if path.is_file() => {
            let path = path.display().to_string();
            std::iter::once(path.as_str()).chain(variants).collect::<Vec<_>>().join(":")
        }
        _ => what.to_owned(),
    }
}

fn unknown(name: &str) -> Error {
    let mut known: Vec<String> = shipped().map(str::to_owned).collect();
    for folder in folders() {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let with_file = entries.filter(|e| e.path().join("adapter.yaml").is_file());
        known.extend(with_file.filter_map(|e| e.file_name().into_string().ok()));
    }
    known.sort();
    known.dedup();
    wrong(format!(
        "unknown adapter `{name}`; there are {}, and `raftq new adapter` writes one to start from",
        known.join(", ")
    ))
}

fn folders() -> Vec<PathBuf> {
    if let Some(folder) = std::env::var_os("RAFTQ_ADAPTERS") {
        return vec![folder.into()];
    }
    bases().into_iter().map(|base| base.join("adapters")).filter(|f| f.is_dir()).collect()
}

/// The folders that may contain adapters/ and .tools/.
fn bases() -> Vec<PathBuf> {
    let here = std::env::current_dir().unwrap_or_default();
    let program = std::env::current_exe().unwrap_or_default();
    let all = here.ancestors().chain(program.ancestors().skip(1));
    all.map(Path::to_owned).collect()
}

/// The path of raftq's own program. Tests set another one.
pub(crate) fn raftq() -> String {
    let own = std::env::var_os("RAFTQ_PROGRAM").map(PathBuf::from);
    let own = own.or_else(|| std::env::current_exe().ok()).unwrap_or_else(|| "raftq".into());
    own.display().to_string()
}

/// Finds a program in the folder of raftq's own program, where both are built. If it is not there,
/// returns its name, to be found in the PATH.
pub(super) fn beside(name: &str) -> String {
    let own = PathBuf::from(raftq());
    // Cargo puts test programs one folder deeper.
    let folders = own.ancestors().skip(1).take(2);
    let found = folders.map(|folder| folder.join(name)).find(|file| file.is_file());
    found.map_or_else(|| name.to_owned(), |file| file.display().to_string())
}

/// The folder in which `raftq get` puts programs.
pub(super) fn cache() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let folder = set("XDG_CACHE_HOME").or_else(|| Some(set("HOME")?.join(".cache")))?;
    Some(folder.join("raftq"))
}

/// That of the user who called sudo: `raftq get` needs no root, but `raftq run` does.
fn cache_before_sudo() -> Option<PathBuf> {
    let name = std::env::var("SUDO_USER").ok()?;
    // Not by the C library, which loads plugins for it: a static program has none.
    let users = fs::read_to_string("/etc/passwd").ok()?;
    let mut fields = users.lines().map(|line| line.split(':'));
    let home = fields.find_map(|mut user| user.next().filter(|own| *own == name).and(user.nth(4)));
    Some(PathBuf::from(home?).join(".cache/raftq"))
}

/// Finds a program that was unpacked without being installed, such as `etcd/usr/bin/etcd`. If it
/// does not exist, returns the last part of the name, to be found in the PATH.
pub(super) fn tool(name: &str) -> String {
    let folders = bases().into_iter().map(|base| base.join(".tools"));
    let ours = folders.chain(cache()).chain(cache_before_sudo()).map(|folder| folder.join(name));
    let last = name.rsplit('/').next().unwrap_or(name);
    ours.filter(|file| file.is_file())
        .map(|file| file.display().to_string())
        .next()
        .unwrap_or_else(|| last.to_owned())
}

/// Finds the path of a program. A name without a slash is searched in the PATH.
pub(super) fn program(name: &str) -> Result<PathBuf> {
    let path = PathBuf::from(name);
    if name.contains('/') {
        return if path.is_file() {
            Ok(path)
        } else {
            Err(wrong(format!("the adapter names the program {name}, which does not exist")))
        };
    }
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let mut found = std::env::split_paths(&folders).map(|folder| folder.join(name));
    found
        .find(|file| file.is_file())
        .ok_or_else(|| wrong(format!("program `{name}` not found beside raftq or in the PATH")))
}
