//! A running total that the driver can request: one line on stdin, one line on stdout.

use crate::clock::now_ns;
use std::io::{BufRead, Write, stdin, stdout};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;

/// A counter: one thread adds, and the answering thread reads.
#[derive(Clone, Default)]
pub(crate) struct Meter {
    count: Arc<AtomicU64>,
}

impl Meter {
    /// Starts to answer requests, and prints `ready`. Each response includes `lost`, the datagrams
    /// that the socket itself dropped: a measurement with such losses does not show what the queue
    /// does.
    pub(crate) fn start(lost: impl Fn() -> u64 + Send + 'static) -> Self {
        let meter = Self::default();
        let shown = meter.clone();
        thread::spawn(move || shown.answer(&lost));
        println!("ready");
        meter
    }

    /// Adds to the total.
    pub(crate) fn add(&self, more: u64) {
        self.count.fetch_add(more, Relaxed);
    }

    fn answer(&self, lost: &dyn Fn() -> u64) {
        for line in stdin().lock().lines() {
            if line.is_err() {
                break;
            }
            let reply = format!("{} {} {}\n", self.count.load(Relaxed), now_ns(), lost());
            if stdout().write_all(reply.as_bytes()).and_then(|()| stdout().flush()).is_err() {
                break;
            }
        }
    }
}
