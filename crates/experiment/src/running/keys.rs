//! The keys of an experiment in a running cluster.
//!
//! Each run has a prefix of its own below [`PREFIX`], so that a late write of an earlier run cannot
//! change its keys. It removes them when it ends. If it is killed, `raftq clean` does that by a
//! record, and so does the next run in that cluster.
//!
//! A system may need a place for them, such as a bucket. All runs share it, and the last one
//! deletes it: the adapter's `cleanup` is refused while any key is there.

use super::budget::WriteBudget;
use super::clients::Hurry;
use super::late_writes::LateWrites;
use super::{Running, Wanted};
use raftq_common::Error;
use raftq_common::clock::{Deadline, interrupted, pause};
use raftq_common::error::Context as _;
use raftq_common::exit_codes::BAD_INPUT;
use raftq_control::status;
use raftq_discover::pinned::Pinned;
use raftq_harness::adapter::{Adapter, NodePlace, Settings, in_full};
use raftq_kernel::recovery::undo::Recorded;
use raftq_nemesis::discovered::target::Target;
use raftq_nemesis::permission::FaultFlags;
use serde::{Deserialize, Serialize};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// What all keys of raftq begin with.
pub const PREFIX: &str = "raftq-test/";

/// The words of the warning about keys that were not removed.
pub const ARE_LEFT: &str = "are left in the cluster";

/// How long the cluster may leave a request without a response. It may still elect a leader.
const PATIENCE: Duration = Duration::from_secs(30);

/// How long the first requests are repeated. The cluster has a leader by then.
const FIRST_MAX: Duration = Duration::from_secs(20);

/// How long removing them may take in all, once raftq has to end.
const ENDING_MAX: Duration = Duration::from_secs(10);

/// raftq looks for its keys again when no late write is expected, but not before this time.
/// It does that at most so often.
const LATE_WRITES: Duration = Duration::from_secs(1);
const LATE_ROUNDS_MAX: usize = 5;

/// How long `raftq clean` waits for all keys to be removed.
const CLEANING_MAX: Duration = Duration::from_secs(300);

/// The keys of one run, as a record has them.
#[derive(Debug, Serialize, Deserialize)]
pub struct Left {
    target: Target,
    adapter: String,
    prefix: String,
    #[serde(default)]
    pinned: Pinned,
    /// How to connect, without passwords and tokens.
    #[serde(default)]
    connect: Option<Settings>,
}

impl Left {
    /// Whether the run had any settings to connect.
    #[must_use]
    pub fn needs_credentials(&self) -> bool {
        self.connect.is_some()
    }

    /// Records them for `raftq clean`.
    pub fn record(&self) -> Result<Recorded, Error> {
        let left = serde_json::to_string(self).unwrap_or_default();
        let words = vec!["/proc/self/exe".into(), "remove-keys".into(), left];
        Recorded::until_run("keys", words, CLEANING_MAX)
    }

    /// Removes them, and returns how many there were.
    pub fn remove(&self) -> Result<usize, Error> {
        if !self.prefix.starts_with(PREFIX) {
            return Err(Error::input(format!("raftq removes only keys under `{PREFIX}`")));
        }
        let budget = Arc::new(WriteBudget::new(None, 0));
        let wanted = Wanted { budget, target: self.target.clone(), allows: FaultFlags::default() };
        let (adapter, deadline) = (Adapter::load(&self.adapter)?, Deadline::after(PATIENCE));
        self.pinned.restore();
        self.connect.iter().for_each(Settings::restore);
        // A container that the killed raftq had stopped has only just been started.
        let exists = || self.target.adapter().is_ok();
        let running = loop {
            match Running::find(&wanted, &adapter) {
                Err(error) if !deadline.passed() && error.code != BAD_INPUT && exists() => {
                    pause(Duration::from_millis(200));
                }
                found => break found?,
            }
        };
        let adapter = running.adapter.with_prefix(&self.prefix);
        adapter.set_up_store(&running.places)?;
        remove_all(&adapter, &running.places, PATIENCE, &|| false, || false)
    }
}

/// Removes the keys under the adapter's prefix and their place, and returns how many there were.
/// It looks for late writes after each `wait`.
fn remove_all(
    adapter: &Adapter,
    places: &[NodePlace],
    timeout: Duration,
    gives_up: &(dyn Fn() -> bool + Sync),
    wait: impl Fn() -> bool,
) -> Result<usize, Error> {
    let remove = || adapter.remove_keys(places, timeout, gives_up, &is_of_a_run);
    let count = remove_until_none_returns(remove, wait)?;
    adapter.clean_up_store(places, timeout, gives_up).map(|()| count)
}

/// Removes keys, and again after each `wait` until none has come back. Returns how many there were.
fn remove_until_none_returns(
    mut remove: impl FnMut() -> Result<usize, Error>,
    wait: impl Fn() -> bool,
) -> Result<usize, Error> {
    let mut count = remove()?;
    for _ in (0..LATE_ROUNDS_MAX).take_while(|_| wait()) {
        match remove()? {
            0 => break,
            late => count += late,
        }
    }
    Ok(count)
}

/// Whether a key is below the prefix of some run. Any other key below [`PREFIX`] is the user's.
fn is_of_a_run(key: &str) -> bool {
    let id = key.strip_prefix(PREFIX).and_then(|rest| rest.split_once('/'));
    id.is_some_and(|(id, _)| id.len() == 8 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Removes the keys when it is dropped.
pub(crate) struct Keys {
    /// The adapter with their prefix.
    pub(crate) adapter: Adapter,
    prefix: String,
    places: Vec<NodePlace>,
    hurry: Hurry,
    late: LateWrites,
    /// `None` until a key may have been written, and once they are removed.
    record: Option<Result<Recorded, Error>>,
}

impl Keys {
    pub(crate) fn new(running: &Running) -> Self {
        let prefix = format!("{PREFIX}{:08x}/", fastrand::u32(..));
        let adapter = running.adapter.clone().with_prefix(&prefix);
        Self {
            adapter,
            prefix,
            places: running.places.clone(),
            hurry: running.hurry.clone(),
            late: running.late.clone(),
            record: None,
        }
    }

    /// Finds or creates their place. This comes before attaching, which needs its Raft group.
    pub(crate) fn set_up(&mut self, running: &Running) -> Result<(), Error> {
        if let Err(error) = self.adapter.set_up_store(&self.places) {
            // An earlier step may have created it.
            let _ = self.adapter.clean_up_store(&self.places, Duration::ZERO, &|| false);
            return Err(error);
        }
        // With a key in it, the cleanup of another run leaves it alone.
        if self.adapter.creates_store() { self.write_first(running) } else { Ok(()) }
    }

    /// Removes the keys of earlier runs, and writes the first one. raftq has to be attached, since
    /// only that shows that no other run is under way.
    pub(crate) fn begin(&mut self, running: &Running) -> Result<usize, Error> {
        let all = running.adapter.clone().with_prefix(PREFIX);
        let is_earlier = |key: &str| is_of_a_run(key) && !key.starts_with(&self.prefix);
        let timeout = FIRST_MAX.min(all.start_within());
        let earlier = all.remove_keys(&self.places, timeout, &interrupted, &is_earlier);
        let earlier = earlier.context(|| format!("cannot use keys under `{PREFIX}`"))?;
        if self.record.is_none() {
            self.write_first(running)?;
        }
        Ok(earlier)
    }

    fn write_first(&mut self, running: &Running) -> Result<(), Error> {
        let (target, prefix) = (running.wanted.target.clone(), self.prefix.clone());
        let left = Left {
            target,
            adapter: in_full(self.adapter.name()),
            prefix,
            pinned: Pinned::without_members(),
            connect: self.adapter.public_settings(),
        };
        // Without root there is no record.
        self.record = Some(left.record());
        self.adapter.check_prefix(&self.places, FIRST_MAX.min(self.adapter.start_within()))
    }

    /// Returns how many there were.
    pub(crate) fn remove(&mut self) -> Result<usize, Error> {
        let Some(record) = self.record.take() else { return Ok(0) };
        let patience = PATIENCE.max(self.adapter.recovers_within());
        let end = OnceLock::new();
        let gives_up =
            || self.hurry.has_begun() && end.get_or_init(|| Deadline::after(ENDING_MAX)).passed();
        let wait = || {
            let (least, goes_on) = (Deadline::after(LATE_WRITES), !self.hurry.has_begun());
            while !self.hurry.has_begun() && (!least.passed() || self.late.may_come()) {
                pause(LATE_WRITES / 10);
            }
            goes_on
        };
        remove_all(&self.adapter, &self.places, patience, &gives_up, wait).map_err(|error| {
            record.into_iter().for_each(Recorded::leave);
            Error::with_hint(
                format!("keys under `{}` {ARE_LEFT}: {error}", self.prefix),
                "`raftq clean` or the next run removes them",
            )
        })
    }
}

impl Drop for Keys {
    fn drop(&mut self) {
        // No thread reads signals any more.
        self.hurry.begin();
        if let Err(error) = self.remove() {
            status::put(&format!("raftq: warning: {error}\n"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_writes_are_removed_too_unless_raftq_has_to_end() {
        let removed = |may_wait| {
            let mut found = [14, 6, 1, 0, 9].into_iter();
            remove_until_none_returns(|| Ok(found.next().expect("a round")), || may_wait)
        };
        assert_eq!([true, false].map(removed), [Ok(21), Ok(14)]);
    }
}
