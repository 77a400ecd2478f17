//! Threads of clients that stop together.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};

thread_local! {
    /// The flag of the group to which this thread belongs.
    static STOP: OnceCell<Arc<AtomicBool>> = const { OnceCell::new() };
}

#[derive(Default)]
pub(super) struct Threads {
    stop: Arc<AtomicBool>,
    handles: Vec<JoinHandle<()>>,
}

impl Threads {
    pub(super) fn spawn(
        &mut self,
        thread: Builder,
        work: impl FnOnce() + Send + 'static,
    ) -> std::io::Result<()> {
        let stop = Arc::clone(&self.stop);
        self.handles.push(thread.spawn(move || {
            STOP.with(|own| _ = own.set(stop));
            work();
        })?);
        Ok(())
    }

    /// Asks all to stop, wakes those that are parked, and waits for them.
    pub(super) fn join(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for handle in &self.handles {
            handle.thread().unpark();
        }
        for handle in self.handles.drain(..) {
            let _ = handle.join();
        }
    }
}

/// Whether this thread was asked to stop. A call that lasts by design, such as a watch, ends then.
pub(crate) fn is_stopping() -> bool {
    STOP.with(|own| own.get().is_some_and(|stop| stop.load(Ordering::Relaxed)))
}
