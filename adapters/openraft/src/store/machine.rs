//! The state machine. It starts from the snapshot, and Raft applies the later entries again.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::sync::{Arc, Mutex};

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, StoredMembership};

use super::snapshot::{Builder, SnapshotFile};
use super::{Directory, Snapshot, lock};
use crate::Types;
use crate::kv::{Command, Keys, Reply};

#[derive(Clone)]
pub(crate) struct Machine {
    state: Arc<Mutex<Snapshot>>,
    file: SnapshotFile,
}

impl Machine {
    pub(crate) async fn open(directory: Directory) -> io::Result<Self> {
        let file = SnapshotFile::open(directory)?;
        Ok(Self { state: Arc::new(Mutex::new(file.latest().await.unwrap_or_default())), file })
    }

    pub(crate) fn run(&self, command: Command) -> Reply {
        command.run(&mut lock(&self.state).keys)
    }

    /// The last applied entry, and the members at that entry.
    pub(crate) fn applied(&self) -> SnapshotMetaOf<Types> {
        lock(&self.state).meta.clone()
    }

    /// A hash of the keys and values. It is comparable between nodes that run the same binary.
    pub(crate) fn digest(&self) -> String {
        let mut hasher = DefaultHasher::new();
        lock(&self.state).keys.hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Keys;
    type SnapshotBuilder = Builder;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let applied = self.applied();
        Ok((applied.last_log_id, applied.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut state = lock(&self.state);
            let reply = match entry.payload {
                EntryPayload::Blank => Reply::default(),
                EntryPayload::Normal(command) => command.run(&mut state.keys),
                EntryPayload::Membership(members) => {
                    state.meta.last_membership = StoredMembership::new(Some(entry.log_id), members);
                    Reply::default()
                }
            };
            state.meta.last_log_id = Some(entry.log_id);
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { file: self.file.clone(), snapshot: lock(&self.state).clone() }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        keys: Keys,
    ) -> io::Result<()> {
        let snapshot = Snapshot { meta: meta.clone(), keys };
        self.file.save(&snapshot).await?;
        *lock(&self.state) = snapshot;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Keys>>> {
        Ok(self.file.latest().await.map(Snapshot::into_raft))
    }
}
