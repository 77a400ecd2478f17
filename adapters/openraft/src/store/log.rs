//! Stores the vote and the log for Raft. Each change is durable before Raft can read it.

use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{LogState, RaftLogReader};
use tokio::task::block_in_place;

use super::log_file::{Content, LogFile};
use super::{Directory, lock};
use crate::Types;

pub(crate) struct Log {
    directory: Directory,
    file: LogFile,
    cache: Cache,
}

impl Log {
    pub(crate) fn open(directory: Directory) -> io::Result<Self> {
        let vote = directory.load("vote")?;
        let (file, log) = LogFile::open(&directory)?;
        Ok(Self { directory, file, cache: Cache(Arc::new(Mutex::new(Saved { vote, log }))) })
    }

    fn rewrite(&mut self, change: impl FnOnce(&mut Content)) -> io::Result<()> {
        let mut log = lock(&self.cache.0).log.clone();
        change(&mut log);
        self.file = block_in_place(|| LogFile::replace(&self.directory, &log))?;
        lock(&self.cache.0).log = log;
        Ok(())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Cache;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = &lock(&self.cache.0).log;
        let last_log_id = log.entries.last().map(|entry| entry.log_id).or(log.purged);
        Ok(LogState { last_purged_log_id: log.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Cache {
        self.cache.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.directory.save("vote", vote)?;
        lock(&self.cache.0).vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>>,
    {
        let entries: Vec<_> = entries.into_iter().collect();
        block_in_place(|| self.file.append(&entries))?;
        lock(&self.cache.0).log.entries.extend(entries);
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let end = last.map_or(0, |id| id.index + 1);
        self.rewrite(|log| log.entries.retain(|entry| entry.log_id.index < end))
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.rewrite(|log| {
            log.purged = Some(last);
            log.entries.retain(|entry| entry.log_id.index > last.index);
        })
    }
}

/// A copy of the files in memory, so that replication does not wait for the disk.
#[derive(Clone)]
pub(crate) struct Cache(Arc<Mutex<Saved>>);

struct Saved {
    vote: Option<VoteOf<Types>>,
    log: Content,
}

impl RaftLogReader<Types> for Cache {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64>,
    {
        let entries = &lock(&self.0).log.entries;
        let start = (range.start_bound().cloned(), std::ops::Bound::Unbounded);
        let first = entries.partition_point(|entry| !start.contains(&entry.log_id.index));
        let rest = entries[first..].iter();
        Ok(rest.take_while(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(lock(&self.0).vote)
    }
}
