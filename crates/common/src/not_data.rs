//! The files outside a node's data directory that have none of its data.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use wildmatch::WildMatch;

/// What programs and their runtimes write at each start. A lock file may be a marker, too.
const ALWAYS: &str = "*.pid pid *.so hsperfdata_* __pycache__/*";

/// The names of logs, also after they have rotated.
const LOGS: [&str; 5] = ["*.log", "*.log.*", "*.log-*", "*.out", "*.err"];

/// A file is text if so many of its first bytes have no zero.
const SAMPLE: u64 = 8192;

/// The patterns of an adapter's `node.not_data`, and raftq's own.
#[derive(Clone, Debug)]
pub struct NotData(Vec<WildMatch>);

impl NotData {
    /// The data directory is listed, too.
    #[must_use]
    pub fn new(patterns: &[String], data: &Path) -> Self {
        let data = format!("{}/*", data.canonicalize().as_deref().unwrap_or(data).display());
        Self::listing(patterns).with([data.as_str()])
    }

    /// Without the data directory.
    #[must_use]
    pub fn listing(patterns: &[String]) -> Self {
        let own = patterns.iter().map(String::as_str).filter(|it| !is_for_all_logs(it));
        Self(Vec::new()).with(ALWAYS.split(' ').chain(own))
    }

    /// Adds patterns. A relative one matches the end of a path.
    #[must_use]
    pub fn with<'p>(mut self, patterns: impl IntoIterator<Item = &'p str>) -> Self {
        let compile = |pattern: &str| {
            let before = if pattern.starts_with(['/', '*']) { "" } else { "*/" };
            let after = if pattern.ends_with('/') { "*" } else { "" };
            WildMatch::new(&format!("{before}{}{after}", pattern.trim_start_matches("./")))
        };
        self.0.extend(patterns.into_iter().map(compile));
        self
    }

    /// Whether this path is listed, or is a directory whose contents are.
    #[must_use]
    pub fn has(&self, path: &Path) -> bool {
        self.matches(path) || self.has_all_below(path)
    }

    /// Whether every file is listed.
    #[must_use]
    pub fn has_all(&self) -> bool {
        self.has_all_below("/".as_ref())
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

/// Whether a pattern such as `*.log` says no more than that logs have no data. It lists nothing,
/// since it would also match the write-ahead logs of most stores.
#[must_use]
pub fn is_for_all_logs(pattern: &str) -> bool {
    let name = pattern.trim_start_matches(['*', '/']).trim_end_matches('*');
    pattern.starts_with('*') && LOGS.iter().any(|log| log.trim_matches('*') == name)
}

/// Whether a file has the name of a log. It is data all the same if its node reads it.
#[must_use]
pub fn is_named_like_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    LOGS.iter().any(|pattern| WildMatch::new(pattern).matches(&name))
}

/// Whether this file, which was just opened, is text, too. Many stores call their files logs.
#[must_use]
pub fn is_text_log(path: &Path, file: &File) -> bool {
    let mut first = Vec::new();
    is_named_like_log(path)
        && file.take(SAMPLE).read_to_end(&mut first).is_ok()
        && !first.contains(&0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_listed_with_its_contents_but_not_for_some_of_them() {
        let own = || NotData::new(&[], "/data/n1".as_ref());
        assert!(own().has("/data/n1/wal".as_ref()) && !own().has("/data/n10/wal".as_ref()));
        let listed = own().with(["./app.conf", "cache/*", "old/", "/srv/*.tmp"]);
        for path in ["/a/app.conf", "/a/cache", "/a/cache/b/c", "/old/a", "/srv/a.tmp", "/n1.pid"] {
            assert!(listed.has(path.as_ref()), "{path}");
        }
        for path in ["/a/my-app.conf", "/a/caches", "/a", "/srv", "/a/srv/a.tmp", "/"] {
            assert!(!listed.has(path.as_ref()), "{path}");
        }
        assert!(["*", "/*", "/"].iter().all(|it| own().with([*it]).has_all()));
    }

    #[test]
    fn a_pattern_for_all_logs_lists_none() {
        let lists = |pattern: &str| NotData::listing(&[pattern.into()]).has("/wal/n1.log".as_ref());
        assert_eq!(["*.log", "**/*.log", "*.log*"].map(lists), [false; 3]);
        assert_eq!(["n*.log", "wal/*.log", "*"].map(lists), [true; 3]);
    }
}
