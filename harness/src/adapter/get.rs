//! Downloads or builds the binary of an adapter into the user's cache, where raftq finds it.
//!
//! Nothing is installed: an installed server would start, on the ports that nodes use.

use super::cache::make;
use super::find::Origin;
use super::package::Package;
use super::trust::Trust;
use super::{Adapter, build, find};
use crate::error::Context as _;
use crate::{Error, Result};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

const STALE: &str = "it was built from other sources than the adapter has now";

impl Adapter {
    /// Whether [`Adapter::get`] can download the binary.
    pub(super) fn is_packaged(&self) -> bool {
        !self.inner.file.node.packages.is_empty()
    }

    fn packages(&self) -> impl Iterator<Item = Package<'_>> {
        self.inner.file.node.packages.iter().filter_map(|url| Package::parse(url))
    }

    fn sources(&self) -> Origin<'_> {
        let file = &self.inner.file;
        // Another release of a shipped package has the same sources.
        let is_in = |url: &str, text: &str| match url.strip_suffix("&locked=false") {
            Some(url) => url.split_once('?').is_some_and(|(_, sources)| text.contains(sources)),
            None => text.contains(url) || !url.contains("sources="),
        };
        let has_all = |text: &str| file.node.packages.iter().all(|url| is_in(url, text));
        match file.extended() {
            Some(name) if file.extended_text().is_some_and(has_all) => Origin::CompiledIn(name),
            _ => find::sources(self.name(), &self.inner.source.origin),
        }
    }

    /// Why a binary that raftq has built has to be built again.
    fn why_stale(&self, binary: &Path) -> Result<Option<String>> {
        let Some(built) = build::digest_of(binary) else { return Ok(None) };
        if let Some(file) = build::missing_file(binary) {
            return Ok(Some(format!("it needs {}, which is gone", file.display())));
        }
        let mut digests = Vec::new();
        for package in self.packages() {
            digests.extend(package.project(&self.sources())?.map(|it| it.digest()));
        }
        Ok((!digests.is_empty() && !digests.contains(&built)).then(|| STALE.to_owned()))
    }

    /// Refuses a stale build at its first start. A later edit must not keep a node from restarting.
    pub(super) fn check_build(&self, binary: &Path) -> Result<()> {
        static STARTED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
        let mut started = STARTED.lock().unwrap_or_else(PoisonError::into_inner);
        // The agents of a fleet get the adapter without its sources.
        if !started.contains(binary)
            && let Ok(Some(why)) = self.why_stale(binary)
        {
            return Err(Error::new(format!("{}: {why}", binary.display())));
        }
        started.insert(binary.to_owned());
        Ok(())
    }

    /// Downloads or builds the binary of the nodes, unless it is there. `report` gets each package
    /// before its download. Returns the binary's path.
    pub fn get(&self, report: impl Fn(&str)) -> Result<PathBuf> {
        let (name, node) = (self.name(), &self.inner.file.node);
        if let Some(image) = self.inner.image()? {
            return Ok(image.root.clone());
        }
        let fill = || self.inner.fill(&node.program.0, &minijinja::context! {});
        let found = fill().and_then(|program| self.inner.program(&program)).ok();
        let wrong_version = |path: &Path| {
            node.min_version.as_ref().or(node.version.as_ref())?;
            let program = self.program_at(path);
            self.other_release(&program).or_else(|| self.too_old(&program))
        };
        let mut failed = Vec::new();
        if let Some(found) = found {
            let stale = self.why_stale(&found)?;
            let Some(why) = stale.or_else(|| wrong_version(&found)) else { return Ok(found) };
            failed.push(format!("{}: {why}", found.display()));
            // A download would not be used, or there is none.
            if !self.is_packaged() || found.iter().any(|part| part == ".tools") {
                return Err(Error::new(failed.concat()));
            }
        }
        let path = tool(&node.program.0).and_then(|path| path.split_once('/'));
        let Some((directory, program)) = path.filter(|_| self.is_packaged()) else {
            return Err(Error::new(format!(
                "the adapter {name} names no package of its binary: {}",
                self.advice()
            )));
        };
        let cache =
            find::cache().ok_or_else(|| Error::new("neither HOME nor XDG_CACHE_HOME is set"))?;
        make(&cache)?;
        Trust::of_process().check(&cache, &cache).map_err(|why| {
            Error::new(format!(
                "another user could replace what is downloaded: {why}; XDG_CACHE_HOME chooses \
                 another cache"
            ))
        })?;
        let half = PartialDirectory(cache.join(format!("{directory}.half")));
        for package in self.packages() {
            let verb = if package.is_built() { "building" } else { "downloading" };
            let trust = if package.is_pinned() { "" } else { "; the adapter has no checksum" };
            report(&format!("{name}: {verb} {} into {}{trust}", package.shown(), cache.display()));
            let unpacked =
                half.begin().and_then(|()| package.unpack(&self.sources(), &half.0, program));
            let new = half.0.join("root").join(program);
            match unpacked {
                Ok(()) if new.is_file() => {
                    if let Some(why) = wrong_version(&new) {
                        failed.push(format!("{}: {why}", package.shown()));
                        continue;
                    }
                    let to = cache.join(directory);
                    let moved = || format!("cannot write {}", to.display());
                    // What is there has no usable binary.
                    let _ = fs::remove_dir_all(&to);
                    fs::rename(half.0.join("root"), &to).context(moved)?;
                    return Ok(to.join(program));
                }
                Ok(()) => failed.push(format!("{} has no {program}", package.shown())),
                Err(e) => failed.push(e.to_string()),
            }
        }
        Err(Error::new(failed.join("\n")))
    }

    /// How a user gets the binary.
    pub(super) fn advice(&self) -> String {
        let name = self.name();
        let (plain, variants) = find::split(name);
        if self.packages().any(Package::is_built) {
            format!("`raftq get {name}` builds it")
        } else if self.is_packaged() {
            format!("`raftq get {name}` downloads it")
        } else if find::shipped_text(plain).is_none() {
            "install it, or write its path into the adapter".to_owned()
        } else if let Some(variant) = variants.into_iter().rfind(|it| self.chooses_binary(it)) {
            format!(
                "only a make target of raftq provides it, which the comment on `{variant}` in \
                 adapters/{plain}/adapter.yaml names"
            )
        } else {
            "`make setup build` in the source directory of raftq builds it".to_owned()
        }
    }
}

/// The path in `tool("DIRECTORY/PATH")`.
pub(super) fn tool(template: &str) -> Option<&str> {
    find::arguments(template, "tool").next()
}

/// A directory for what is not complete yet, removed on drop.
struct PartialDirectory(PathBuf);

impl PartialDirectory {
    /// Makes it empty. An interrupted download may have left files.
    fn begin(&self) -> Result<()> {
        let _ = fs::remove_dir_all(&self.0);
        make(&self.0)
    }
}

impl Drop for PartialDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn the_sources_in_the_binary_are_those_of_the_project() {
        let mut compared = 0;
        for name in find::shipped() {
            let plain = Adapter::load(name).expect("a shipped adapter");
            let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../adapters").join(name);
            let variants = plain.variants().map(|variant| format!("{name}:{variant}"));
            for what in variants.chain([name.to_owned()]) {
                let adapter = Adapter::load(&what).expect("a shipped variant");
                for package in adapter.packages().filter(|it| it.is_built()) {
                    let [inside, own] =
                        [Origin::CompiledIn(name), Origin::Directory(&directory, None)].map(
                            |origin| package.project(&origin).expect(&what).map(|it| it.digest()),
                        );
                    assert_eq!(inside, own, "list the sources of {what} in build/sources.rs");
                    compared += 1;
                }
            }
        }
        assert!(compared >= 3, "{compared}");
    }

    /// A variant that changes the binary, and keeps the packages of the plain adapter, would get
    /// another release than it names.
    #[test]
    fn variants_with_their_own_program_have_their_own_packages() {
        for name in find::shipped() {
            let plain = Adapter::load(name).expect("a shipped adapter");
            let mut places = BTreeMap::new();
            let variants = plain.variants().map(|variant| format!("{name}:{variant}"));
            for what in variants.chain([name.to_owned()]) {
                let adapter = Adapter::load(&what).expect("a shipped variant");
                let node = &adapter.inner.file.node;
                if !node.packages.is_empty() {
                    let place = tool(&node.program.0).expect("checked").to_owned();
                    let known = places.entry(node.packages.clone()).or_insert(place.clone());
                    assert_eq!(*known, place, "{what}");
                    // No project is built without `go.sum` or `jars.sha256`.
                    let pins = [":deb/", "checksum=", "sources="];
                    let is_pinned = |url: &String| pins.iter().any(|pin| url.contains(pin));
                    assert!(node.packages.iter().all(is_pinned), "{what}");
                }
            }
        }
    }
}
