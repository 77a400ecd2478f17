//! A thread that repeats a step.

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use raftq_common::error::{Context, Result};
use std::thread::JoinHandle;
use std::time::Duration;

/// Dropping it ends the thread.
pub(crate) struct Repeated(Option<(Sender<()>, JoinHandle<()>)>);

impl Repeated {
    /// Takes the first step after `delay`. Each returns the time until the next one, if any.
    pub(crate) fn start(
        delay: Duration,
        step: impl FnMut() -> Option<Duration> + Send + 'static,
    ) -> Result<Self> {
        let (ending, ended) = bounded(0);
        let work = move || {
            let mut delays = std::iter::once(delay).chain(std::iter::from_fn(step));
            delays.all(|delay| ended.recv_timeout(delay) == Err(RecvTimeoutError::Timeout));
        };
        let thread = std::thread::Builder::new().name("repeated".into()).spawn(work);
        Ok(Self(Some((ending, thread.context(|| "a thread".into())?))))
    }
}

impl Drop for Repeated {
    fn drop(&mut self) {
        if let Some((ending, thread)) = self.0.take() {
            drop(ending);
            let _ = thread.join();
        }
    }
}
