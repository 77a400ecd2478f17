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
    /// When the last successful request was sent.
    pub(super) succeeded: Option<Duration>,
    /// Whether raftq may not make the request. It is not repeated then: it would fill an audit log.
    pub(super) is_denied: bool,
}

/// The threads that ask. They end soon after this is dropped.
#[derive(Debug)]
pub(super) struct Polling<T> {
    all: Vec<Arc<Mutex<Polled<T>>>>,
    _alive: Sender<()>,
}

impl<T: Clone + Send + Sync + 'static> Polling<T> {
    /// Each node has a thread, so that one that hangs does not hide the others.
    pub(super) fn start(found: &Found, every: Duration, ask: Request<T>) -> Result<Self, Error> {
        let (mut all, (alive, dropped)) = (Vec::new(), bounded(0));
        for (node, mut inspector) in found.inspectors()? {
            let polled = Arc::new(Mutex::new(Polled {
                node,
                last: None,
                succeeded: None,
                is_denied: false,
            }));
            all.push(Arc::clone(&polled));
            let dropped = dropped.clone();
            let thread =
                std::thread::Builder::new().name("raftq-polling".into()).spawn(move || {
                    leave_signals_to_others();
                    loop {
                        let (at, result) = (now(), ask(&mut inspector, CALL));
                        let mut own = polled.lock().unwrap_or_else(PoisonError::into_inner);
                        let idle = if result.is_ok() { since(at) * IDLE_FACTOR } else { every };
                        own.succeeded = result.is_ok().then_some(at).or(own.succeeded);
                        own.is_denied = own.succeeded.is_none() && inspector.was_denied();
                        own.last = Some(result.map(Arc::new));
                        let is_denied = own.is_denied;
                        drop(own);
                        let pause = idle.clamp(every, every * IDLE_FACTOR);
                        if is_denied
                            || dropped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout)
                        {
                            return;
                        }
                    }
                });
            thread.map_err(|e| Error::new(format!("cannot start a thread ({e})")))?;
        }
        Ok(Self { all, _alive: alive })
    }

    pub(super) fn responses(&self) -> Vec<Polled<T>> {
        self.all
            .iter()
            .map(|it| it.lock().unwrap_or_else(PoisonError::into_inner).clone())
            .collect()
    }
}
