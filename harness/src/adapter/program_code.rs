//! The files with the code that a node runs, and whether they were replaced meanwhile.

use super::Program;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The most files of a node's processes that are noted.
const FILES_MAX: usize = 16;

/// The times of files are coarse.
const MARGIN: Duration = Duration::from_millis(50);

/// The length of a file, and the time of its last change.
pub(crate) type Stamp = (u64, SystemTime);

/// Whether a file has code for an interpreter or a JVM, by its extension.
#[must_use]
pub fn is_script(path: &Path) -> bool {
    const SCRIPTS: [&str; 9] = ["py", "js", "mjs", "cjs", "ts", "rb", "exs", "lua", "jar"];
    SCRIPTS.iter().any(|it| path.extension().is_some_and(|own| own == *it))
}

fn stamp(path: &Path) -> Option<Stamp> {
    let file = fs::metadata(path).ok()?;
    Some((file.len(), file.modified().ok()?))
}

/// The memory that a process uses, in pages, and its files: its binary, and then its scripts.
fn code_of(pid: u32) -> Option<(u64, Vec<PathBuf>)> {
    let of = |name| PathBuf::from(format!("/proc/{pid}/{name}"));
    let pages = fs::read_to_string(of("statm")).ok()?.split(' ').nth(1)?.parse().ok()?;
    let args = String::from_utf8_lossy(&fs::read(of("cmdline")).ok()?).into_owned();
    // A class path has several files in one argument.
    let scripts = args.split(['\0', ':']).map(Path::new).filter(|arg| is_script(arg));
    let scripts = scripts.filter_map(|script| of("cwd").join(script).canonicalize().ok());
    Some((pages, [of("exe").canonicalize().ok()?].into_iter().chain(scripts).collect()))
}

impl Program {
    /// Adds what the processes of a node run, since the binary may only be a wrapper or an
    /// interpreter. Their cluster has this `age`.
    pub(crate) fn seen_in(mut self, pids: &[u32], age: Duration) -> Self {
        let raftq = std::env::current_exe().ok();
        let all = pids.iter().copied().filter_map(code_of);
        // The others are usually shells and tools.
        let largest = all.filter(|(_, files)| files.first() != raftq.as_ref()).max();
        let files = largest.map_or_default(|(_, files)| files);
        let named = Path::new(&self.path).canonicalize().ok();
        let main = if files.len() == 2 { files.last() } else { files.first() };
        self.runs =
            main.filter(|it| Some(*it) != named.as_ref()).map(|it| it.display().to_string());
        for file in files.iter().filter(|it| Some(*it) != named.as_ref()).take(FILES_MAX) {
            let file = file.display().to_string();
            if !self.files.contains(&file) {
                self.files.push(file);
            }
        }
        self.stamps = Vec::from_iter(self.builds(age).map(|(path, stamp)| (path.into(), stamp)));
        self
    }

    /// The binary and what it runs, unless they are younger than a run of this `age`. The run
    /// itself may write such files at each start of a node.
    pub fn builds(&self, age: Duration) -> impl Iterator<Item = (&Path, Stamp)> {
        let paths = [&self.path].into_iter().chain(&self.runs).map(Path::new);
        let stamps = paths.filter_map(|path| Some((path, stamp(path)?)));
        stamps
            .filter(move |(_, (_, changed))| changed.elapsed().is_ok_and(|own| own > age + MARGIN))
    }

    /// A file that was replaced since the nodes first ran it.
    #[must_use]
    pub fn replaced(&self) -> Option<String> {
        let mut all = self.stamps.iter();
        let (path, _) = all.find(|(path, was)| stamp(path).is_some_and(|is| is != *was))?;
        Some(path.display().to_string())
    }
}
