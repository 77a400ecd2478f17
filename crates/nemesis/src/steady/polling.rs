//! Repeats one request at each node of a running cluster, and keeps the last responses.

use crate::discovered::Found;
use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_common::Error;
use raftq_common::clock::{now, since};
use raftq_harness::adapter::Inspector;
use raftq_harness::process::leave_signals_to_others;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The time limit of one request.
const CALL: Duration = Duration::from_secs(2);

/// After a success, the pause is at least so many times its length, since it may be costly.
const IDLE_FACTOR: u32 = 4;

/// A request with its time limit.
pub(super) type Request<T> = fn(&mut Inspector, Duration) -> Result<T, String>;

/// What one node has responded.
#[derive(Clone, Debug)]
pub(super) struct Polled<T> {
    /// The node, if only one has that URL.
    pub(super) node: Option<usize>,
    /// The last response; `None` before the first one.
    pub(super) last: Option<Result<Arc<T>, String>>,
    /// When its request was sent.
    asked: Duration,
    /// When the last successful request was sent.
    pub(super) succeeded: Option<Duration>,
    /// Whether raftq may not make the request. It is not repeated then: it would fill an audit log.
    pub(super) is_denied: bool,
}

/// The threads that ask. They end soon after this is dropped.
#[derive(Debug)]
pub(super) struct Polling<T> {
    all: Vec<Arc<Mutex<Polled<T>>>>,
    /// Each ends a pause of its thread.
    wakers: Vec<Sender<()>>,
}

impl<T: Clone + Send + Sync + 'static> Polling<T> {
    /// Each node has a thread, so that one that hangs does not hide the others.
    pub(super) fn start(found: &Found, every: Duration, ask: Request<T>) -> Result<Self, Error> {
        let (mut all, mut wakers) = (Vec::new(), Vec::new());
        for (node, mut inspector) in found.inspectors()? {
            let polled = Arc::new(Mutex::new(Polled {
                node,
                last: None,
                asked: Duration::ZERO,
                succeeded: None,
                is_denied: false,
            }));
            all.push(Arc::clone(&polled));
            let (waker, woken) = bounded(1);
            wakers.push(waker);
            let thread =
                std::thread::Builder::new().name("raftq-polling".into()).spawn(move || {
                    leave_signals_to_others();
                    loop {
                        let (at, result) = (now(), ask(&mut inspector, CALL));
                        let mut own = polled.lock().unwrap_or_else(PoisonError::into_inner);
                        let idle = if result.is_ok() { since(at) * IDLE_FACTOR } else { every };
                        own.succeeded = result.is_ok().then_some(at).or(own.succeeded);
                        own.is_denied = own.succeeded.is_none() && inspector.was_denied();
                        (own.last, own.asked) = (Some(result.map(Arc::new)), at);
                        let is_denied = own.is_denied;
                        drop(own);
                        let pause = idle.clamp(every, every * IDLE_FACTOR);
                        if is_denied
                            || woken.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected)
                        {
                            return;
                        }
                    }
                });
            thread.map_err(|e| Error::new(format!("cannot start a thread ({e})")))?;
        }
        Ok(Self { all, wakers })
    }

    /// How many nodes have ever responded with a success.
    pub(super) fn successes(&self) -> usize {
        self.responses().iter().filter(|it| it.succeeded.is_some()).count()
    }

    /// Whether the responses are complete from `since` on, as [`are_complete`] says. The nodes that
    /// have had no request since then are asked at once. Does not wait.
    pub(super) fn refresh(&self, since: Duration, successes: usize) -> bool {
        let all = self.responses();
        for (_, waker) in all.iter().zip(&self.wakers).filter(|it| it.0.asked < since) {
            // It fails only if the thread has been woken already, or has ended.
            let _ = waker.try_send(());
        }
        are_complete(&all, since, successes)
    }

    /// Why the last request of some node has failed.
    pub(super) fn error(&self) -> Option<String> {
        self.responses().into_iter().find_map(|it| it.last?.err())
    }

    pub(super) fn responses(&self) -> Vec<Polled<T>> {
        self.all
            .iter()
            .map(|it| it.lock().unwrap_or_else(PoisonError::into_inner).clone())
            .collect()
    }
}

/// Whether so many requests from `since` on have succeeded, and each node that has ever responded
/// has had one. Not each of those has to succeed: in some systems only the leader responds.
fn are_complete<T>(all: &[Polled<T>], since: Duration, successes: usize) -> bool {
    all.iter().filter(|it| it.succeeded >= Some(since)).count() >= successes
        && all.iter().all(|it| it.succeeded.is_none() || it.asked >= since)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_many_nodes_have_to_respond_as_before() {
        let node = |(asked, succeeded): (u64, Option<u64>)| Polled::<()> {
            node: None,
            last: None,
            asked: Duration::from_secs(asked),
            succeeded: succeeded.map(Duration::from_secs),
            is_denied: false,
        };
        let (fresh, failing, stale, never) = ((6, Some(6)), (6, Some(1)), (1, Some(1)), (6, None));
        for (nodes, before, expected) in [
            ([fresh, fresh, fresh], 3, true),
            ([fresh, fresh, failing], 3, false),
            ([fresh, fresh, never], 2, true),
            ([fresh, failing, never], 1, true),
            ([fresh, stale, never], 1, false),
        ] {
            let found = are_complete(&nodes.map(node), Duration::from_secs(5), before);
            assert_eq!(found, expected, "{nodes:?}");
        }
    }
}
