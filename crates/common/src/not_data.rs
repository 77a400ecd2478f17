//! The files outside a node's data directory that have none of its data.

use std::path::Path;
use wildmatch::WildMatch;

/// What programs and their runtimes leave for the next start, or unpack at each one.
const ALWAYS: [&str; 7] =
    ["*.pid", "*/pid", "*.lock", "*.lck", "*.so", "*/hsperfdata_*", "*/__pycache__/*"];

/// The patterns of an adapter's `node.not_data`, and raftq's own.
#[derive(Clone, Debug)]
pub struct NotData(Vec<WildMatch>);

impl NotData {
    /// A relative pattern matches the end of a path.
    pub fn new<'p>(patterns: impl IntoIterator<Item = &'p str>) -> Self {
        let compile = |pattern: &str| {
            let before = if pattern.starts_with(['/', '*']) { "" } else { "*/" };
            let after = if pattern.ends_with('/') { "*" } else { "" };
            WildMatch::new(&format!("{before}{}{after}", pattern.trim_start_matches("./")))
        };
        Self(ALWAYS.into_iter().chain(patterns).map(compile).collect())
    }

    /// Whether this path is listed, or is a directory whose contents are.
    #[must_use]
    pub fn has(&self, path: &Path) -> bool {
        self.matches(path) || self.has_all_below(path)
    }

    /// Whether everything below this directory is listed.
    #[must_use]
    pub fn has_all_below(&self, directory: &Path) -> bool {
        // Only a `*` matches a name that no file can have.
        self.matches(&directory.join("\0\0"))
    }

    fn matches(&self, path: &Path) -> bool {
        let path = path.to_string_lossy();
        self.0.iter().any(|pattern| pattern.matches(&path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_listed_with_its_contents_but_not_for_some_of_them() {
        let listed = NotData::new(["./app.conf", "cache/*", "old/", "/srv/*.tmp"]);
        for path in ["/a/app.conf", "/a/cache", "/a/cache/b/c", "/old/a", "/srv/a.tmp", "/n1.pid"] {
            assert!(listed.has(path.as_ref()), "{path}");
        }
        for path in ["/a/my-app.conf", "/a/caches", "/a", "/srv", "/a/srv/a.tmp", "/"] {
            assert!(!listed.has(path.as_ref()), "{path}");
        }
        assert!(["*", "/*", "/"].iter().all(|it| NotData::new([*it]).has_all_below("/".as_ref())));
    }
}
