//! Reads the final state of all keys, after all faults are healed.

use super::plan::{Sessions, nanos};
use super::writer::Recorder;
use crate::clock::{Deadline, interrupted, now, pause};
use crate::error::Context;
use crate::history::{Event, Kind};
use crate::netns::enter;
use crate::system::Promise;
use crate::workloads::{Call, Keys, Workload};
use crate::{Error, Result};
use std::path::Path;
use std::time::Duration;

/// The time limit of one read, if the timeout of the load is shorter.
pub(super) const READ_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// The pause after all nodes have failed to answer a read.
const STEP: Duration = Duration::from_millis(50);

/// Where the reads are made, and how they are recorded.
#[derive(Debug, Clone, Copy)]
pub struct From<'a> {
    /// The namespace in which the reads run.
    pub netns: Option<&'a Path>,
    /// The nodes' names.
    pub nodes: &'a [String],
    /// The start of the run's clock.
    pub epoch: Duration,
    /// The timeout of the load's calls.
    pub timeout: Duration,
}

/// Reads every key that was ever used, through each node in turn. A read that is not answered is
/// repeated through the next node. Returns whether a response was marked as stale, or an error if
/// some were not answered within `limit`.
pub fn read_back(
    workload: &'static dyn Workload,
    keys: &Keys,
    sessions: &Sessions,
    recorder: &Recorder,
    from: From<'_>,
    process: u64,
    limit: Duration,
) -> Result<bool> {
    let calls = workload.final_calls(keys);
    let (total, deadline) = (calls.len(), Deadline::after(limit));
    let read = || {
        from.netns.map_or(Ok(()), enter)?;
        let mut reader = Reader {
            workload,
            sessions,
            recorder,
            from,
            deadline,
            process,
            open: Vec::new(),
            was_stale: false,
        };
        let mut answered = 0;
        for (i, call) in calls.iter().enumerate() {
            answered += u64::from(reader.until_answered(call, i)?);
        }
        Ok::<_, crate::Error>((answered, reader.was_stale))
    };
    // Uses its own thread, because a thread cannot leave the namespace that it enters.
    let (answered, was_stale) = std::thread::scope(|scope| scope.spawn(read).join())
        .map_err(|_| Error::new("the final reads panicked"))??;
    if answered < total as u64 {
        return Err(Error::new(format!(
            "only {answered} of {total} final reads were answered within {limit:?}"
        )));
    }
    Ok(was_stale)
}

struct Reader<'a> {
    workload: &'static dyn Workload,
    sessions: &'a Sessions,
    recorder: &'a Recorder,
    from: From<'a>,
    deadline: Deadline,
    process: u64,
    open: Vec<Option<Box<dyn crate::system::Session>>>,
    was_stale: bool,
}

impl Reader<'_> {
    fn until_answered(&mut self, call: &Call, first: usize) -> Result<bool> {
        let nodes = self.from.nodes.len().max(1);
        self.open.resize_with(nodes, || None);
        for attempt in 0.. {
            if self.deadline.passed() || interrupted() {
                return Ok(false);
            }
            let node = (first + attempt) % nodes;
            if self.once(call, node)? {
                return Ok(true);
            }
            self.open[node] = None;
            if (attempt + 1) % nodes == 0 {
                pause(STEP);
            }
        }
        Ok(false)
    }

    fn once(&mut self, call: &Call, node: usize) -> Result<bool> {
        if self.open[node].is_none() {
            // If no session can be created, the node counts as not answering, and others are tried.
            let Ok(session) = (self.sessions)(node) else { return Ok(false) };
            self.open[node] = Some(session);
        }
        let session = self.open[node].as_deref_mut().expect("opened just now");
        let stamp = || nanos(now().saturating_sub(self.from.epoch));
        let line = Event {
            t: stamp(),
            process: self.process,
            client: None,
            kind: Kind::Invoke,
            f: call.f,
            key: Some(call.key.clone()),
            value: call.value.clone(),
            done: true,
            is_final: true,
            node: self.from.nodes.get(node).cloned(),
            error: None,
            promise: None,
        };
        let written = self.recorder.put(line.clone());
        let limit = self.from.timeout.max(READ_TIMEOUT_MIN).min(self.deadline.left());
        let outcome = self.workload.perform(session, call, limit);
        let answered = outcome.kind == Kind::Ok;
        self.was_stale |= outcome.promise == Some(Promise::Stale);
        let end = Event {
            t: stamp(),
            kind: outcome.kind,
            value: outcome.value,
            done: outcome.done,
            error: outcome.error,
            promise: outcome.promise,
            ..line
        };
        let written = self.recorder.put(end) && written;
        let lost = || "the history cannot be written any more".to_owned();
        written.then_some(()).ok_or("no writer").context(lost)?;
        Ok(answered)
    }
}
