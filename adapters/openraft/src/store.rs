//! Stores a node's state: the vote and the log on disk, the keys in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{EntryPayload, LogState, RaftLogReader, RaftSnapshotBuilder, StoredMembership};
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;

use crate::Types;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "lowercase")]
pub(crate) enum Command {
    Read { key: String },
    List { key: String },
    Write { key: String, value: String },
    Create { key: String, value: String },
    Cas { key: String, value: String, expect: Option<String> },
    Remove { key: String, expect: Option<String> },
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Reply {
    done: bool,
    /// The value of the key before the command ran.
    value: Option<String>,
    keys: Vec<Pair>,
}

#[derive(Serialize, Deserialize)]
struct Pair {
    key: String,
    value: String,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("another thread panicked while it held the lock")
}

fn no_snapshots() -> io::Error {
    io::Error::other("this server makes no snapshots and keeps its whole log")
}

/// A copy of the files in memory, so that replication does not wait for the disk.
#[derive(Clone)]
pub(crate) struct Cache(Arc<Mutex<Saved>>);

struct Saved {
    vote: Option<VoteOf<Types>>,
    /// Nothing is purged, so an entry's position is its log index.
    entries: Vec<EntryOf<Types>>,
}

impl RaftLogReader<Types> for Cache {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64>,
    {
        let entries = &lock(&self.0).entries;
        let start = (range.start_bound().cloned(), std::ops::Bound::Unbounded);
        let first = entries.partition_point(|entry| !start.contains(&entry.log_id.index));
        let rest = entries[first..].iter();
        Ok(rest.take_while(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(lock(&self.0).vote)
    }
}

/// The file `vote`, and the file `log` with one line of JSON for each entry.
pub(crate) struct Log {
    dir: PathBuf,
    file: File,
    /// Where each line ends, so that truncation does not rewrite the file.
    ends: Vec<u64>,
    cache: Cache,
}

impl Log {
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let dir = dir.canonicalize()?;
        let vote = match fs::read(dir.join("vote")) {
            Ok(bytes) => Some(serde_json::from_slice(&bytes)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let file = File::options().create(true).append(true).open(dir.join("log"))?;
        let (mut entries, mut ends, mut end) = (Vec::new(), Vec::new(), 0);
        let bytes = fs::read(dir.join("log"))?;
        // A line with no newline was never acknowledged. Any other damage is an error.
        for line in bytes.split_inclusive(|byte| *byte == b'\n').filter(|l| l.ends_with(b"\n")) {
            entries.push(serde_json::from_slice(line)?);
            end += line.len() as u64;
            ends.push(end);
        }
        file.set_len(end)?;
        // The last process may have died before its fsync, and Raft takes all of this as durable.
        file.sync_all()?;
        for path in dir.ancestors().take(2) {
            File::open(path)?.sync_all()?;
        }
        Ok(Self { dir, file, ends, cache: Cache(Arc::new(Mutex::new(Saved { vote, entries }))) })
    }

    fn end(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Cache;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let last_log_id = lock(&self.cache.0).entries.last().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Cache {
        self.cache.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        block_in_place(|| {
            // A rename is atomic, so a crash leaves either the old vote or the new one.
            let temporary = self.dir.join("vote.tmp");
            let mut file = File::create(&temporary)?;
            file.write_all(&serde_json::to_vec(vote)?)?;
            file.sync_all()?;
            fs::rename(temporary, self.dir.join("vote"))?;
            File::open(&self.dir)?.sync_all()
        })?;
        lock(&self.cache.0).vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>>,
    {
        let entries: Vec<_> = entries.into_iter().collect();
        let (start, mut bytes) = (self.end(), Vec::new());
        for entry in &entries {
            serde_json::to_writer(&mut bytes, entry)?;
            bytes.push(b'\n');
            self.ends.push(start + bytes.len() as u64);
        }
        block_in_place(|| self.file.write_all(&bytes).and_then(|()| self.file.sync_data()))?;
        lock(&self.cache.0).entries.extend(entries);
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let keep = last.map_or(0, |id| id.index as usize + 1);
        self.ends.truncate(keep);
        lock(&self.cache.0).entries.truncate(keep);
        block_in_place(|| self.file.set_len(self.end()).and_then(|()| self.file.sync_all()))
    }

    async fn purge(&mut self, _: LogIdOf<Types>) -> io::Result<()> {
        Err(no_snapshots())
    }
}

/// The state machine. It starts empty, and Raft applies the log again after a restart.
#[derive(Clone, Default)]
pub(crate) struct Machine(Arc<Mutex<Applied>>);

#[derive(Default)]
struct Applied {
    last: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
    keys: BTreeMap<String, String>,
}

impl Machine {
    pub(crate) fn run(&self, command: Command) -> Reply {
        let keys = &mut lock(&self.0).keys;
        let (done, key, new) = match command {
            Command::Read { key } => {
                return Reply { done: true, value: keys.get(&key).cloned(), keys: Vec::new() };
            }
            Command::List { key: prefix } => {
                let found = keys.range(prefix.clone()..).take_while(|p| p.0.starts_with(&prefix));
                let pairs = found.map(|(k, v)| Pair { key: k.clone(), value: v.clone() });
                return Reply { done: true, value: None, keys: pairs.collect() };
            }
            Command::Write { key, value } => (true, key, Some(value)),
            Command::Create { key, value } => (!keys.contains_key(&key), key, Some(value)),
            Command::Cas { key, value, expect } => {
                (keys.get(&key) == expect.as_ref(), key, Some(value))
            }
            Command::Remove { key, expect } => {
                (keys.get(&key).is_some_and(|old| expect.is_none_or(|e| e == *old)), key, None)
            }
        };
        let value = match (done, new) {
            (false, _) => keys.get(&key).cloned(),
            (true, Some(new)) => keys.insert(key, new),
            (true, None) => keys.remove(&key),
        };
        Reply { done, value, keys: Vec::new() }
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let applied = lock(&self.0);
        Ok((applied.last, applied.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let reply = match entry.payload {
                EntryPayload::Blank => Reply::default(),
                EntryPayload::Normal(command) => self.run(command),
                EntryPayload::Membership(members) => {
                    lock(&self.0).membership = StoredMembership::new(Some(entry.log_id), members);
                    Reply::default()
                }
            };
            lock(&self.0).last = Some(entry.log_id);
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, (): ()) -> io::Result<()> {
        Err(no_snapshots())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        Ok(None)
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        Err(no_snapshots())
    }
}
