//! Watches for Ctrl-C while the main thread waits for something else.

use raftq_common::Error;
use raftq_common::time::Nanos;
use raftq_control::signal_requests::print_refusal;
use raftq_kernel::poll;
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A thread that watches for Ctrl-C while the main thread waits for something else, and then
/// interrupts the waits of the harness. The fault phase reads signals itself.
pub struct Listening {
    stop: Arc<AtomicBool>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Listening {
    /// Starts to read the signals, with the meanings that they have in `phase`.
    pub fn start(signals: &Arc<Signals>, phase: SignalPhase) -> Result<Self, Error> {
        let stop = Arc::new(AtomicBool::new(false));
        let (signals, stopped) = (Arc::clone(signals), Arc::clone(&stop));
        let listen = move || {
            while !stopped.load(Ordering::Relaxed) {
                if signals.next(phase, print_refusal) == Some(SignalRequest::End) {
                    raftq_common::clock::interrupt_waits();
                }
                poll::pause(Nanos::from_millis(20));
            }
        };
        let thread = std::thread::Builder::new().name("raftq-signals".into()).spawn(listen);
        let thread = thread.map_err(|e| Error::new(format!("no thread: {e}")))?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
