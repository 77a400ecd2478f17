//! Keeps the latest snapshot, in the file `snapshot` and in memory.

use std::io;
use std::sync::Arc;

use openraft::RaftSnapshotBuilder;
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::Directory;
use crate::Types;
use crate::kv::Keys;

const NAME: &str = "snapshot";

/// The whole state after some entry.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) meta: SnapshotMetaOf<Types>,
    pub(crate) keys: Keys,
}

impl Snapshot {
    pub(crate) fn into_raft(self) -> SnapshotOf<Types, Keys> {
        SnapshotOf::<Types, Keys> { meta: self.meta, snapshot: self.keys }
    }
}

#[derive(Clone)]
pub(super) struct SnapshotFile {
    directory: Directory,
    latest: Arc<Mutex<Option<Snapshot>>>,
}

impl SnapshotFile {
    pub(super) fn open(directory: Directory) -> io::Result<Self> {
        Ok(Self { latest: Arc::new(Mutex::new(directory.load(NAME)?)), directory })
    }

    pub(super) async fn latest(&self) -> Option<Snapshot> {
        self.latest.lock().await.clone()
    }

    pub(super) async fn save(&self, new: &Snapshot) -> io::Result<()> {
        let mut latest = self.latest.lock().await;
        // A builder has its own task, and can finish after a later snapshot was installed.
        if latest.as_ref().is_none_or(|old| old.meta.last_log_id < new.meta.last_log_id) {
            self.directory.save(NAME, new)?;
            *latest = Some(new.clone());
        }
        Ok(())
    }
}

/// A copy of the state, which is saved while the state machine continues.
pub(crate) struct Builder {
    pub(super) file: SnapshotFile,
    pub(super) snapshot: Snapshot,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Keys;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Keys>> {
        self.file.save(&self.snapshot).await?;
        Ok(self.snapshot.clone().into_raft())
    }
}
