//! Chooses the binary that a node runs: the user's own, or that of the adapter. It has to be the
//! release that the adapter names.

use super::version::parts;
use super::{Adapter, Inner, Program, find, in_full, releases};
use crate::text::shown;
use crate::{Error, Result};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

/// The full path of the binary that the user has typed. A name without a slash is searched in the
/// PATH. Symbolic links stay, since a later build may change them.
pub fn given_program(typed: &str) -> Result<String> {
    let (here, found) = (Path::new(typed), find::program(typed).ok());
    let is_elsewhere = |found: &PathBuf| found.canonicalize().ok() != here.canonicalize().ok();
    let path = match found {
        Some(found) if here.is_file() && is_elsewhere(&found) => {
            Err(format!("write ./{typed} for the file here, or {}", found.display()))
        }
        Some(found) => Ok(found),
        None if here.is_file() => Ok(here.to_owned()),
        None if here.is_dir() => Err("it is a directory; name the binary in it".to_owned()),
        None if typed.contains('/') => Err("there is no such file".to_owned()),
        None => Err("there is no such file, here or in the PATH".to_owned()),
    };
    let path = path.map_err(Error::input)?;
    if !path.metadata().is_ok_and(|it| it.permissions().mode() & 0o111 != 0) {
        return Err(Error::input("it is not executable; name a binary, or a script with `#!`"));
    }
    if has_windows_line_ends(&path) {
        return Err(Error::input(
            "its `#!` line ends with CRLF; save it with the line ends of Unix",
        ));
    }
    Ok(std::path::absolute(&path).unwrap_or(path).display().to_string())
}

/// Linux would take the carriage return for a part of the interpreter's name.
fn has_windows_line_ends(script: &Path) -> bool {
    let mut head = [0; 256];
    let read = std::fs::File::open(script).and_then(|mut file| file.read(&mut head));
    let line = head[..read.unwrap_or(0)].split(|byte| *byte == b'\n').next().unwrap_or_default();
    line.starts_with(b"#!") && line.ends_with(b"\r")
}

/// Whether a file's own binary still applies if its adapter is replaced by `used`. That is so
/// unless `used` starts another system, or has a further variant with a binary.
#[must_use]
pub fn keeps_program(written: &str, used: &str) -> bool {
    let ((own, own_variants), (name, variants)) = (find::split(written), find::split(used));
    let mut further = variants.into_iter().filter(|it| !own_variants.contains(it));
    // A file that extends a shipped adapter, and does not name a binary, starts the same one.
    let starts = |name| {
        let file = &Adapter::load(name).ok()?.inner.file;
        let system = file.extended().map_or_else(|| in_full(name), str::to_owned);
        Some((system, file.node.program.0.clone()))
    };
    (in_full(own) == in_full(name) || starts(own).is_some_and(|it| Some(it) == starts(name)))
        && !Adapter::load(used).is_ok_and(|it| further.any(|name| it.chooses_binary(name)))
}

impl Adapter {
    /// Lets the nodes run this binary in place of the adapter's.
    pub fn with_program(self, program: Option<&str>) -> Result<Self> {
        let Some(program) = program else { return Ok(self) };
        if self.inner.file.node.image.is_some() {
            return Err(Error::input_with_hint(
                format!("the adapter {} starts an image, and no binary of this host", self.name()),
                "change `node.image`, or leave out --program",
            ));
        }
        let mut inner = self.inner.unused_copy();
        inner.source.program = Some(program.to_owned());
        Ok(Self { inner: Arc::new(inner), ..self })
    }

    /// Whether a variant names another binary, such as that of another release.
    #[must_use]
    pub fn chooses_binary(&self, variant: &str) -> bool {
        let all = &self.inner.file.variants;
        let change = all.get(variant).or_else(|| all.get(&format!("v{variant}")));
        let Some(change) = change else { return releases::version_in(variant).is_some() };
        change.get("node").is_some_and(|node| node.get("program").is_some())
    }

    /// The binary of a node for which the adapter has this name.
    pub(super) fn node_binary(&self, name: &str) -> Result<PathBuf> {
        let Some(given) = &self.inner.source.program else {
            let advise = |why| format!("{why}; {}", self.advice());
            let binary = self.inner.program(name).map_err(|missing| {
                Error::new(advise(missing) + "; --program PATH tests a build of your own")
            })?;
            self.check_build(&binary).map_err(|stale| Error::new(advise(stale)))?;
            let other = "name a binary of that release, or the adapter without one";
            let is_own = self.inner.file.extended().is_some() && !self.is_packaged();
            return self.check_release(binary, &if is_own { other.into() } else { self.advice() });
        };
        let binary = find::program(given).map_err(|_| {
            let why = format!("the program {} does not exist", shown(given));
            Error::input_with_hint(why, "build it, or name another one with --program")
        })?;
        self.check_release(binary, "name the adapter without a release, or with that of the binary")
    }

    /// Refuses a binary that is another release than `node.version`. Each binary is asked once.
    fn check_release(&self, binary: PathBuf, advice: &str) -> Result<PathBuf> {
        let mut checked = self.inner.checked.lock().unwrap_or_else(PoisonError::into_inner);
        if self.inner.file.node.version.is_some() && !checked.contains(&binary) {
            if let Some(why) = self.other_release(&self.program_at(&binary)) {
                return Err(Error::input(format!("{}: {why}; {advice}", binary.display())));
            }
            checked.insert(binary.clone());
        }
        Ok(binary)
    }

    /// Says so if a binary is not known to be the release of `node.version`.
    pub(super) fn other_release(&self, program: &Program) -> Option<String> {
        let named = self.inner.file.node.version.as_ref()?;
        let needs = format!("the adapter {} needs release {named}", self.name());
        let Some(version) = &program.version else {
            return Some(format!("it has printed no version, and {needs}"));
        };
        let is_named = parts(version).zip(parts(named)).is_some_and(|(is, of)| is.starts_with(&of));
        (!is_named).then(|| format!("it is `{version}`, but {needs}"))
    }
}

impl Inner {
    /// Finds a program. A relative path starts at the working directory, or at the directory of the
    /// adapter file if it exists only there. The user's binary also replaces that of the nodes in
    /// commands, sidecars and drivers.
    pub(super) fn program(&self, name: &str) -> Result<PathBuf> {
        let of_nodes = || self.fill(&self.file.node.program.0, &minijinja::context! {});
        if let Some(given) = &self.source.program
            && of_nodes().is_ok_and(|own| own == name)
        {
            return find::program(given);
        }
        let own = self.source.origin.parent().map(|directory| directory.join(name));
        let own = own.filter(|path| name.contains('/') && path.is_file());
        find::program(name).or_else(|missing| own.ok_or(missing))
    }
}
