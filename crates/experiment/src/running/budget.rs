//! The limit of the bytes that raftq writes to a running cluster.
//!
//! Removing a key does not free its space: etcd keeps each revision until a compaction, and takes
//! no more writes above its quota. So every write counts, also in a series of runs.

use raftq_common::Error;
use raftq_harness::system::{Extra, Failure, Request};
use raftq_results::directory::WRITTEN;
use raftq_results::stored_run::StoredRun;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The default limit of one run, in bytes.
pub const RUN_MAX: u64 = 16_000_000;

/// The same for all runs of a hunt or of `--repeat`: about an eighth of etcd's default quota.
pub const SERIES_MAX: u64 = 256_000_000;

/// What a write counts besides its key and value, for the prefix and the store's own fields.
const OVERHEAD: u64 = 64;

/// raftq writes at most one part in so many of the free space. A store needs more than the
/// bytes of a write, the removal of keys takes space too, and the user goes on writing.
const FREE_SHARE: u64 = 5;

/// With less space, in bytes, raftq writes nothing.
const FREE_MIN: u64 = 1_000_000;

/// The free space that is assumed for disks that raftq cannot see.
const FREE_ASSUMED: u64 = 5_000_000;

/// How etcd, NATS and the kernel report a lack of space.
const FULL: [&str; 6] = [
    "resource limits exceeded",
    "space exceeded",
    "maximum bytes exceeded",
    "insufficient storage",
    "no space left",
    "disk quota exceeded",
];

/// The limit, and what was written so far.
#[derive(Debug)]
pub struct WriteBudget {
    counts: Mutex<Counts>,
    /// Whether the user has set the limit.
    is_given: bool,
}

#[derive(Debug, Default)]
struct Counts {
    max: u64,
    /// Whether the space in the cluster has lowered the limit.
    is_lowered: bool,
    /// The bytes of the runs that have ended, and of the largest of them.
    earlier: u64,
    largest: u64,
    usage: Usage,
}

/// What one run has written.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Usage {
    bytes: u64,
    /// Whether the cluster has reported that it is out of space.
    is_full: bool,
    /// The least free space that it has found, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    free_space: Option<u64>,
}

impl WriteBudget {
    /// With the limit that the user has `given`, in bytes, or else the `usual` one.
    #[must_use]
    pub fn new(given: Option<u64>, usual: u64) -> Self {
        let counts = Counts { max: given.unwrap_or(usual), ..Counts::default() };
        Self { counts: Mutex::new(counts), is_given: given.is_some() }
    }

    /// As [`WriteBudget::fit`]. Returns a warning if the free space is not known.
    pub(super) fn fit_to_disks(&self, free_space: Option<u64>) -> Result<Option<String>, Error> {
        if let Some(bytes) = free_space {
            return self.fit(bytes).map(|()| None);
        }
        if !self.is_given {
            let mut counts = self.counts();
            counts.max = counts.max.min(FREE_ASSUMED / FREE_SHARE);
        }
        Ok(Some(format!(
            "raftq does not see the disks of the nodes, and writes at most {self}; --write-max \
             sets another limit"
        )))
    }

    /// Lowers the limit for a cluster with so many free bytes, or refuses that cluster.
    pub(super) fn fit(&self, free_space: u64) -> Result<(), Error> {
        if free_space < FREE_MIN {
            return Err(Error::with_hint(
                format!(
                    "the cluster has space for only {} kB, so raftq writes nothing",
                    free_space / 1_000
                ),
                "free some space, or raise its quota; `raftq cut` needs none",
            ));
        }
        self.counts().fit(free_space);
        Ok(())
    }

    /// The limit, and how to raise it.
    fn explained(&self) -> String {
        let how = if self.counts().is_lowered {
            "the cluster has little free space"
        } else {
            "--write-max sets another"
        };
        format!("limit of {self}; {how}")
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The bytes that may still be written.
    #[must_use]
    pub fn left(&self) -> u64 {
        let counts = self.counts();
        counts.max.saturating_sub(counts.earlier).saturating_sub(counts.usage.bytes)
    }

    /// Why nothing more is written, if that is so.
    #[must_use]
    pub fn exhausted(&self) -> Option<String> {
        if self.counts().usage.is_full {
            return Some(
                "the cluster is out of space, so raftq stopped writing; free some (etcd: etcdctl \
                 compaction, defrag and alarm disarm), and lower --write-max"
                    .into(),
            );
        }
        let why = || format!("raftq stopped writing at its {}", self.explained());
        (self.left() == 0).then(why)
    }

    /// Why a series has to end, if another run might not fit.
    #[must_use]
    pub fn ends_series(&self) -> Option<String> {
        let needed = self.counts().largest.saturating_mul(2);
        let why = || format!("another run might exceed the {}", self.explained());
        self.exhausted().or_else(|| (self.left() < needed).then(why))
    }

    /// Counts a request before it is sent, or refuses it.
    pub(super) fn admit(&self, request: &Request) -> Result<(), Failure> {
        let Some(bytes) = size(request) else { return Ok(()) };
        let Counts { max, earlier, usage, .. } = &mut *self.counts();
        if usage.is_full || earlier.saturating_add(usage.bytes) >= *max {
            return Err(Failure::NotDone("raftq has stopped writing".into()));
        }
        usage.bytes += bytes;
        Ok(())
    }

    /// Notices a cluster that is out of space.
    pub(super) fn see(&self, (Failure::NotDone(why) | Failure::Unknown(why)): &Failure) {
        let why = why.to_lowercase();
        self.counts().usage.is_full |= FULL.iter().any(|words| why.contains(words));
    }

    /// Ends a run of this process, and records its bytes in its directory.
    pub fn end_run(&self, directory: &Path) {
        let mut counts = self.counts();
        if counts.usage.bytes > 0 {
            // Without the file, a hunt estimates them.
            let text = serde_json::to_string(&counts.usage).unwrap_or_default() + "\n";
            let _ = std::fs::write(directory.join(WRITTEN), text);
        }
        counts.end_run();
    }

    /// Counts a run of another raftq. One that was killed counts like the largest so far.
    pub fn add_run(&self, directory: &Path) {
        let text = StoredRun::at(directory).text(WRITTEN).unwrap_or_default();
        let mut counts = self.counts();
        let estimate = Usage { bytes: counts.largest, ..Usage::default() };
        counts.usage = serde_json::from_str(&text).unwrap_or(estimate);
        counts.usage.free_space.into_iter().for_each(|bytes| counts.fit(bytes));
        counts.end_run();
    }
}

impl std::fmt::Display for WriteBudget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} MB", self.counts().max as f64 / 1e6)
    }
}

impl Counts {
    fn fit(&mut self, free_space: u64) {
        let fitting = self.earlier.saturating_add(free_space / FREE_SHARE) / 1_000 * 1_000;
        self.is_lowered |= fitting < self.max;
        self.max = self.max.min(fitting);
        self.usage.free_space = self.usage.free_space.into_iter().chain([free_space]).min();
    }

    fn end_run(&mut self) {
        let bytes = std::mem::take(&mut self.usage.bytes);
        (self.earlier, self.largest) =
            (self.earlier.saturating_add(bytes), self.largest.max(bytes));
    }
}

/// The bytes that a request may add to the store. `None` for a read.
pub(super) fn size(request: &Request) -> Option<u64> {
    let bytes = match request {
        _ if request.only_reads() => return None,
        Request::Read { .. }
        | Request::List { .. }
        | Request::Extra(Extra::LocalRead | Extra::LocalList, _) => return None,
        Request::Write { key, value }
        | Request::Create { key, value }
        | Request::Cas { key, to: value, .. } => key.len() + value.len(),
        Request::Remove { key } => key.len(),
        Request::Extra(_, arguments) => arguments.to_string().len(),
    };
    Some(bytes as u64 + OVERHEAD)
}
