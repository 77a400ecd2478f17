//! The thread that reads round-trip times from the kernel, about once a second. It starts with the
//! first request for them, and ends when there was none for a while.

use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_core::rules::table::Node;
use raftq_kernel::net::round_trips::{RoundTrip, Stacks};
use raftq_kernel::net::topology::Plan;
use raftq_kernel::process::capabilities::{self, limit_thread};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// How often the kernel is asked.
const EVERY: Duration = Duration::from_secs(1);

/// How long it continues without requests.
const ALONE: Nanos = Nanos::from_secs(10);

/// How often missing network stacks are searched again.
const SEARCH_EVERY: Nanos = Nanos::from_secs(10);

/// The last measurement, and why it is incomplete, if it is.
#[derive(Clone, Debug, Default)]
pub struct Measurement {
    /// Round trips by sender and receiver.
    pub trips: Vec<RoundTrip>,
    /// Why some are missing.
    pub error: Option<String>,
}

/// The main thread's handle of the measuring thread. Dropping it ends the thread.
#[derive(Debug, Default)]
pub struct RoundTrips {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    looked: Mutex<Measurement>,
    /// Time of the last request, ns.
    wanted: AtomicU64,
    end: AtomicBool,
}

impl RoundTrips {
    /// Returns the last measurement, and starts the thread if it does not run.
    pub fn look(&mut self, nodes: &[Node], plan: &Plan) -> Measurement {
        self.shared.wanted.store(clock::now_ns().0, Ordering::Release);
        if self.thread.as_ref().is_none_or(JoinHandle::is_finished) {
            let (shared, nodes, plan) = (Arc::clone(&self.shared), nodes.to_vec(), plan.clone());
            let thread = std::thread::Builder::new().name("raftq-trips".into());
            let look = move || {
                limit_thread(capabilities::ROUND_TRIPS, None);
                shared.keep_looking(&nodes, &plan);
            };
            match thread.spawn(look) {
                Ok(thread) => self.thread = Some(thread),
                Err(e) => self.shared.put(Measurement {
                    error: Some(format!("cannot start a thread for round trips ({e})")),
                    ..Measurement::default()
                }),
            }
        }
        self.shared.looked.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for RoundTrips {
    fn drop(&mut self) {
        self.shared.end.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn keep_looking(&self, nodes: &[Node], plan: &Plan) {
        let (mut stacks, mut errors) = Stacks::open(nodes, plan);
        let mut next_search = clock::now_ns() + SEARCH_EVERY;
        while !self.end.load(Ordering::Acquire) {
            let now = clock::now_ns();
            if now.saturating_sub(Nanos(self.wanted.load(Ordering::Acquire))) > ALONE {
                break;
            }
            if !errors.is_empty() && now >= next_search {
                (stacks, errors) = Stacks::open(nodes, plan);
                next_search = now + SEARCH_EVERY;
            }
            let error = errors.first().map(ToString::to_string);
            self.put(match stacks.look() {
                Ok(trips) => Measurement { trips, error },
                Err(e) => Measurement { trips: Vec::new(), error: error.or(Some(e.to_string())) },
            });
            std::thread::park_timeout(EVERY);
        }
        // Removes the measurement, which is no longer updated.
        self.put(Measurement::default());
    }

    fn put(&self, looked: Measurement) {
        *self.looked.lock().unwrap_or_else(PoisonError::into_inner) = looked;
    }
}
