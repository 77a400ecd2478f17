//! The directory of a node: its identity, its snapshot, its log.

use crate::wal::{Replayed, Wal, sync_directory};
use protobuf::Message as _;
use raft::eraftpb::Snapshot;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// An open directory.
#[derive(Debug)]
pub(crate) struct Disk {
    directory: PathBuf,
    /// The node that the directory belongs to.
    pub(crate) identity: Identity,
    /// The log.
    pub(crate) wal: Wal,
    /// False only with a deliberate bug.
    pub(crate) syncs_snapshots: bool,
}

/// The node that a directory belongs to. Two members on one directory, or a member of another
/// cluster, would break promises that were made to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// The name of the cluster.
    pub(crate) cluster: String,
    /// The name of the node.
    pub(crate) name: String,
    /// A number that no other directory has.
    #[serde(rename = "folder")]
    pub(crate) directory: u64,
    /// The id of the member; `None` until the node is one.
    pub(crate) id: Option<u64>,
}

/// What a directory contained when it was opened.
#[derive(Debug, Default)]
pub(crate) struct Found {
    /// The last snapshot; empty if there is none.
    pub(crate) snapshot: Snapshot,
    /// The log after the snapshot.
    pub(crate) log: Replayed,
    /// Whether the directory was empty.
    pub(crate) is_new: bool,
}

impl Disk {
    /// Opens the directory of this node. Creates it if needed, with `number` as its identity.
    pub(crate) fn open(
        directory: &Path,
        cluster: &str,
        name: &str,
        number: u64,
    ) -> io::Result<(Self, Found)> {
        let named =
            |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", directory.display()));
        fs::create_dir_all(directory).map_err(named)?;
        let wanted =
            Identity { cluster: cluster.into(), name: name.into(), directory: number, id: None };
        let (identity, is_new) = identify(&directory.join("identity"), wanted)?;
        let snapshot = read_snapshot(&directory.join("snapshot"))?;
        let (wal, mut log) = Wal::open(&directory.join("wal"))?;
        let covered = snapshot.get_metadata().index;
        log.entries.retain(|entry| entry.index > covered);
        Ok((
            Self { directory: directory.to_owned(), identity, wal, syncs_snapshots: true },
            Found { snapshot, log, is_new },
        ))
    }

    /// Replaces the snapshot atomically.
    pub(crate) fn save_snapshot(&self, snapshot: &Snapshot) -> io::Result<()> {
        let body = snapshot.write_to_bytes()?;
        let mut bytes = crc32fast::hash(&body).to_le_bytes().to_vec();
        bytes.extend(body);
        replace(&self.directory.join("snapshot"), &bytes, self.syncs_snapshots)
    }

    /// Stores the id under which the node is a member from now on.
    pub(crate) fn save_id(&mut self, id: u64) -> io::Result<()> {
        self.identity.id = Some(id);
        self.identity.save(&self.directory.join("identity"))
    }
}

impl Identity {
    fn save(&self, path: &Path) -> io::Result<()> {
        replace(path, &serde_json::to_vec(self)?, true)
    }
}

/// Returns the identity in the file, or stores the wanted one; and whether it is new.
fn identify(path: &Path, wanted: Identity) -> io::Result<(Identity, bool)> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            return wanted.save(path).map(|()| (wanted, true));
        }
        Err(e) => return Err(e),
    };
    let found: Identity = serde_json::from_slice(&bytes)
        .map_err(|e| io::Error::other(format!("{} is damaged: {e}", path.display())))?;
    if (&found.cluster, &found.name) == (&wanted.cluster, &wanted.name) {
        return Ok((found, false));
    }
    Err(io::Error::other(format!(
        "{} belongs to {} of cluster {}, not to {} of cluster {}; give each node its own --data \
         directory",
        path.display(),
        found.name,
        found.cluster,
        wanted.name,
        wanted.cluster,
    )))
}

fn read_snapshot(path: &Path) -> io::Result<Snapshot> {
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Snapshot::default()),
        Err(e) => return Err(e),
    };
    let damaged = || io::Error::other(format!("{} is damaged", path.display()));
    let (crc, body) = bytes.split_first_chunk::<4>().ok_or_else(damaged)?;
    if crc32fast::hash(body) != u32::from_le_bytes(*crc) {
        return Err(damaged());
    }
    Snapshot::parse_from_bytes(body).map_err(|_| damaged())
}

fn replace(path: &Path, bytes: &[u8], syncs: bool) -> io::Result<()> {
    let part = path.with_extension("part");
    let mut file = fs::File::create(&part)?;
    file.write_all(bytes)?;
    if syncs {
        file.sync_all()?;
    }
    fs::rename(&part, path)?;
    sync_directory(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_of_another_member_is_refused() {
        let directory = tempfile::tempdir().expect("a directory");
        let (mut disk, found) =
            Disk::open(directory.path(), "c", "n1", 7).expect("a new directory");
        assert!(found.is_new && disk.identity.id.is_none());
        disk.save_id(4).expect("an id");
        let (disk, found) = Disk::open(directory.path(), "c", "n1", 8).expect("the same again");
        assert!(!found.is_new);
        assert_eq!((disk.identity.id, disk.identity.directory), (Some(4), 7));
        let message = Disk::open(directory.path(), "c", "n2", 9).expect_err("another").to_string();
        assert!(
            message.contains("belongs to n1 of cluster c, not to n2 of cluster c"),
            "{message}"
        );
    }

    #[test]
    fn a_snapshot_comes_back_and_a_damaged_one_is_an_error() {
        let directory = tempfile::tempdir().expect("a directory");
        let (disk, _) = Disk::open(directory.path(), "c", "n", 1).expect("a directory");
        let mut snapshot = Snapshot { data: b"{}".to_vec().into(), ..Snapshot::default() };
        snapshot.mut_metadata().index = 7;
        disk.save_snapshot(&snapshot).expect("a snapshot");
        let (_, found) = Disk::open(directory.path(), "c", "n", 1).expect("a directory");
        assert_eq!(found.snapshot, snapshot);
        let path = directory.path().join("snapshot");
        let mut bytes = fs::read(&path).expect("the file");
        *bytes.last_mut().expect("a byte") ^= 1;
        fs::write(&path, bytes).expect("the file");
        assert!(
            Disk::open(directory.path(), "c", "n", 1)
                .expect_err("it")
                .to_string()
                .contains("damaged")
        );
    }
}
