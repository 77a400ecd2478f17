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

    /// Whether a request from `since` on has succeeded, and each node that has ever responded has
    /// had one. The others are asked at once. Does not wait.
    pub(super) fn refresh(&self, since: Duration) -> bool {
        let all = self.responses();
        let is_stale = |it: &Polled<T>| it.asked < since;
        for (_, waker) in all.iter().zip(&self.wakers).filter(|it| is_stale(it.0)) {
            // It fails only if the thread has been woken already, or has ended.
            let _ = waker.try_send(());
        }
        all.iter().any(|it| it.succeeded >= Some(since))
            && !all.iter().any(|it| it.succeeded.is_some() && is_stale(it))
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
