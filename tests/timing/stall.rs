//! Measures how long the machine stands still, so that this time is not charged to raftq.

use raftq_common::clock::now;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

const SLEEP: Duration = Duration::from_millis(10);

/// Runs `work`. Also returns the longest time by which a sleeping thread woke up late meanwhile.
pub(crate) fn watched<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let (working, ended) = mpsc::channel::<()>();
    let mut last = now();
    let sleeper = std::thread::spawn(move || {
        let (mut longest, mut goes_on) = (Duration::ZERO, true);
        while goes_on {
            goes_on = ended.recv_timeout(SLEEP) == Err(RecvTimeoutError::Timeout);
            let woken = now();
            longest = longest.max(woken.saturating_sub(last + SLEEP));
            last = woken;
        }
        longest
    });
    let result = work();
    drop(working);
    (result, sleeper.join().expect("it only sleeps"))
}
