//! The files of a project: beside the adapter file, or compiled in as the shipped adapters are.

use crate::adapter::cache::{make, sha256};
use crate::adapter::find::Origin;
use crate::adapter::trust::Trust;
use crate::error::Context as _;
use crate::{Error, Result, input};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

/// The most files and directories of one source. It also ends a loop of symbolic links.
const ENTRIES_MAX: usize = 2000;

/// The largest file that is read.
const FILE_MAX: u64 = 4 << 20;

macro_rules! compiled_in {
    ($($path:literal,)*) => {
        &[$(($path, include_str!(concat!("../../../adapters/", $path)))),*]
    };
}

/// The sources of the shipped adapters. Their directories are links to the project's.
const SHIPPED: &[(&str, &str)] = compiled_in![
    "etcd/main.go",
    "etcd/v3.6/go.mod",
    "etcd/v3.6/go.sum",
    "etcd/v3.7/go.mod",
    "etcd/v3.7/go.sum",
    "hashicorp/http.go",
    "hashicorp/main.go",
    "hashicorp/store.go",
    "hashicorp/v1.7/bolt.go",
    "hashicorp/v1.7/go.mod",
    "hashicorp/v1.7/go.sum",
    "kafka/server/jars.sha256",
    "kafka/server/pom.xml",
    "nats/v2.15.3/go.mod",
    "nats/v2.15.3/go.sum",
    "nats/v2.15.3/main.go",
    "ratis/server/jars.sha256",
    "ratis/server/pom.xml",
    "ratis/server/src/main/java/raftq/kv/Disk.java",
    "ratis/server/src/main/java/raftq/kv/Http.java",
    "ratis/server/src/main/java/raftq/kv/Keys.java",
    "ratis/server/src/main/java/raftq/kv/Operation.java",
    "ratis/server/src/main/java/raftq/kv/Replica.java",
    "ratis/server/src/main/java/raftq/kv/Settings.java",
    "ratis/server/src/main/java/raftq/ratis/KeysMachine.java",
    "ratis/server/src/main/java/raftq/ratis/Main.java",
    "ratis/server/src/main/java/raftq/ratis/RatisReplica.java",
    "sofajraft/server/jars.sha256",
    "sofajraft/server/pom.xml",
    "sofajraft/server/src/main/java/raftq/kv/Disk.java",
    "sofajraft/server/src/main/java/raftq/kv/Http.java",
    "sofajraft/server/src/main/java/raftq/kv/Keys.java",
    "sofajraft/server/src/main/java/raftq/kv/Operation.java",
    "sofajraft/server/src/main/java/raftq/kv/Replica.java",
    "sofajraft/server/src/main/java/raftq/kv/Settings.java",
    "sofajraft/server/src/main/java/raftq/sofajraft/Completion.java",
    "sofajraft/server/src/main/java/raftq/sofajraft/JraftReplica.java",
    "sofajraft/server/src/main/java/raftq/sofajraft/KeysMachine.java",
    "sofajraft/server/src/main/java/raftq/sofajraft/Main.java",
];

/// The contents of files, by their paths.
type Files = BTreeMap<PathBuf, Vec<u8>>;

/// The files of a project.
pub(in crate::adapter) struct Sources(Files);

impl Sources {
    /// Reads a list that is separated by commas. Each of its files, and the contents of each of
    /// its directories, go into the top directory of the project.
    pub(in crate::adapter) fn read(origin: &Origin<'_>, list: &str) -> Result<Self> {
        let mut all = Files::new();
        for name in list.split(',') {
            let (top, files) = match origin {
                Origin::CompiledIn(adapter) => {
                    let top = Path::new(adapter).join(name);
                    let files = SHIPPED.iter().filter(|it| Path::new(it.0).starts_with(&top));
                    let files = files.map(|&(path, text)| (path.into(), text.into())).collect();
                    (top, files)
                }
                Origin::Directory(directory, trust) => {
                    (directory.join(name), walk(directory, name, trust.as_ref())?)
                }
            };
            for (path, bytes) in files {
                let base = top.parent().filter(|_| path == top).unwrap_or(&top);
                all.insert(path.strip_prefix(base).unwrap_or(&path).to_owned(), bytes);
            }
        }
        Ok(Self(all))
    }

    pub(super) fn text(&self, name: &str) -> Result<Cow<'_, str>> {
        let text = self.0.get(Path::new(name)).map(|bytes| String::from_utf8_lossy(bytes));
        text.ok_or_else(|| {
            Error::new(format!(
                "`sources` in node.packages has no {name}; add it, or its directory"
            ))
        })
    }

    pub(super) fn digest(&self) -> String {
        let parts = self.0.iter().flat_map(|(path, bytes)| [path.as_os_str().as_bytes(), bytes]);
        sha256(parts.map(sha256).collect::<String>().as_bytes())
    }

    pub(super) fn write(&self, directory: &Path) -> Result<()> {
        self.0.iter().try_for_each(|(path, bytes)| {
            let path = directory.join(path);
            make(path.parent().unwrap_or(directory))?;
            fs::write(&path, bytes).context(|| format!("cannot write {}", path.display()))
        })
    }
}

/// Reads the file `name`, or all below that directory except hidden files and Maven's output.
fn walk(directory: &Path, name: &str, trust: Option<&Trust>) -> Result<Files> {
    let top = directory.join(name);
    let (mut open, mut files) = (vec![top.clone()], Files::new());
    for _ in 0..=ENTRIES_MAX {
        let Some(path) = open.pop() else { return Ok(files) };
        let failed = || format!("the source {} of node.packages", path.display());
        if let Some(trust) = trust {
            trust.check(directory, &path).map_err(Error::new).context(failed)?;
        }
        if !path.is_dir() {
            let bytes = input::read(&path, FILE_MAX).context(failed)?;
            files.insert(path, bytes);
            continue;
        }
        for entry in fs::read_dir(&path).context(failed)? {
            let entry = entry.context(failed)?;
            if !entry.file_name().as_bytes().starts_with(b".") && entry.path() != top.join("target")
            {
                open.push(entry.path());
            }
        }
    }
    Err(Error::new(format!(
        "{} has more than {ENTRIES_MAX} files; name only what the build needs in node.packages",
        top.display()
    )))
}
