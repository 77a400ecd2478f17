//! Waits in the background until the members of a cluster are back, for the step `heal`.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

/// Such a wait. Dropping it gives up.
pub trait Healer {
    /// `None` while it waits, then why the steps should not go on, if so. It gives up soon once the
    /// steps are stopped.
    fn result(&mut self, is_stopped: bool) -> Option<Result<(), String>>;
}

/// A cluster whose clients raftq does not drive is not waited for.
pub(super) struct WithoutClients;

impl Healer for WithoutClients {
    fn result(&mut self, _: bool) -> Option<Result<(), String>> {
        Some(Ok(()))
    }
}

/// The thread that waits.
pub(super) struct HealerThread {
    thread: Option<io::Result<JoinHandle<Result<(), String>>>>,
    stop: Arc<AtomicBool>,
}

impl HealerThread {
    pub(super) fn start(
        is_stopped: bool,
        heal: impl FnOnce(&AtomicBool) -> Result<(), String> + Send + 'static,
    ) -> Self {
        let stop = Arc::new(AtomicBool::new(is_stopped));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::Builder::new().name("raftq-heal".into());
        Self { thread: Some(thread.spawn(move || heal(&stopped))), stop }
    }
}

impl Healer for HealerThread {
    fn result(&mut self, is_stopped: bool) -> Option<Result<(), String>> {
        self.stop.store(is_stopped, Ordering::Relaxed);
        Some(match self.thread.take_if(|it| it.as_ref().map_or(true, JoinHandle::is_finished))? {
            Ok(thread) => thread.join().unwrap_or_else(|_| Err("a thread panicked".into())),
            Err(e) => Err(format!("cannot start a thread ({e})")),
        })
    }
}

impl Drop for HealerThread {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(Ok(thread)) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
