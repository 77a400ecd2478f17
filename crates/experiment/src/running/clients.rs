//! The sessions of clients in a running cluster: they keep to the budget of bytes, and do not delay
//! the end of raftq.
//!
//! raftq cannot kill the nodes to end an operation that has no response. So operations with a long
//! timeout are made by a second thread, which is left behind.

use super::budget::{WriteBudget, size};
use super::late_writes::LateWrites;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use raftq_common::clock::{Deadline, interrupted};
use raftq_harness::clients::Sessions;
use raftq_harness::system::{Failure, Promise, Request, Response, Session};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long an operation may take when raftq has to end.
const GRACE: Duration = Duration::from_secs(2);
const STEP: Duration = Duration::from_millis(100);

/// The stack size of a second thread, in bytes.
const STACK: usize = 512 << 10;

type Outcome = Result<Response, Failure>;

/// Whether the run has to end early.
#[derive(Clone, Debug, Default)]
pub(super) struct Hurry(Arc<AtomicBool>);

impl Hurry {
    pub(super) fn begin(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_begun(&self) -> bool {
        self.0.load(Ordering::Relaxed) || interrupted()
    }
}

pub(super) fn limited(
    sessions: Sessions,
    budget: Arc<WriteBudget>,
    hurry: Hurry,
    late: LateWrites,
) -> Sessions {
    Arc::new(move |node| {
        let (budget, hurry, late) = (Arc::clone(&budget), hurry.clone(), late.clone());
        Ok(Box::new(Limited { session: Some(sessions(node)?), worker: None, budget, hurry, late }))
    })
}

struct Limited {
    /// `None` once it was left behind with its operation.
    session: Option<Box<dyn Session>>,
    worker: Option<Worker>,
    budget: Arc<WriteBudget>,
    hurry: Hurry,
    late: LateWrites,
}

/// A thread that borrows the session for one operation at a time. It ends when this is dropped.
struct Worker {
    requests: Sender<(Box<dyn Session>, Request, Duration)>,
    outcomes: Receiver<(Box<dyn Session>, Outcome)>,
}

impl Worker {
    fn start() -> Option<Self> {
        let ((requests, jobs), (done, outcomes)) = (bounded(1), bounded(1));
        let worker = Self { requests, outcomes };
        let work = move || {
            for (mut session, request, limit) in jobs {
                let outcome = session.call(&request, limit);
                let _ = done.send((session, outcome));
            }
        };
        let thread = std::thread::Builder::new().name("operation".into()).stack_size(STACK);
        thread.spawn(work).ok().map(|_| worker)
    }
}

impl Limited {
    fn send(&mut self, request: &Request, limit: Duration) -> Outcome {
        const ENDING: &str = "raftq had to end";
        let session = self.session.take().ok_or_else(|| Failure::NotDone(ENDING.into()))?;
        if limit > GRACE && self.worker.is_none() {
            self.worker = Worker::start();
        }
        let Some(worker) = &self.worker else {
            return self.session.insert(session).call(request, limit);
        };
        let grace = Deadline::after(GRACE);
        // A worker that is gone shows below.
        let _ = worker.requests.send((session, request.clone(), limit));
        loop {
            match worker.outcomes.recv_timeout(STEP) {
                Ok((session, outcome)) => {
                    self.session = Some(session);
                    return outcome;
                }
                Err(RecvTimeoutError::Timeout) if !(grace.passed() && self.hurry.has_begun()) => {}
                Err(_) => return Err(Failure::Unknown(ENDING.into())),
            }
        }
    }
}

impl Session for Limited {
    fn call(&mut self, request: &Request, limit: Duration) -> Outcome {
        self.budget.admit(request)?;
        self.send(request, limit).inspect_err(|failure| {
            self.budget.see(failure);
            if matches!(failure, Failure::Unknown(_)) && size(request).is_some() {
                self.late.expect_one();
            }
        })
    }

    fn promise(&self) -> Option<Promise> {
        self.session.as_ref()?.promise()
    }
}
