//! Measures when the machine stands still, so that this time is not charged to raftq. A busy host
//! takes each virtual CPU away on its own, and many times a second.

use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use raftq_common::clock::now;
use std::ops::Range;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

const SLEEP: Duration = Duration::from_millis(2);

/// A thread may wake up so late because it waits for its turn.
const LATE_MAX: Duration = Duration::from_millis(4);

/// The times at which some CPU did not run a thread that was due. They do not overlap.
#[derive(Debug)]
pub(crate) struct Stalls(Vec<Range<Duration>>);

impl Stalls {
    fn merged(mut all: Vec<Range<Duration>>) -> Self {
        all.sort_by_key(|stall| stall.start);
        all.dedup_by(|next, last| {
            let overlaps = next.start <= last.end;
            if overlaps {
                last.end = last.end.max(next.end);
            }
            overlaps
        });
        Self(all)
    }

    pub(crate) fn longest(&self) -> Duration {
        self.0.iter().map(|it| it.end.saturating_sub(it.start)).max().unwrap_or_default()
    }

    /// The part of `span` in which the machine ran.
    pub(crate) fn running(&self, Range { start, end }: Range<Duration>) -> Duration {
        let stalled = self.0.iter().map(|it| it.end.min(end).saturating_sub(it.start.max(start)));
        end.saturating_sub(start).saturating_sub(stalled.sum())
    }
}

/// Runs `work`, beside a sleeping thread on each CPU.
pub(crate) fn watched<T>(work: impl FnOnce() -> T) -> (T, Stalls) {
    let allowed = sched_getaffinity(Pid::from_raw(0)).expect("its CPUs");
    let cpus = (0..CpuSet::count()).filter(|cpu| allowed.is_set(*cpu) == Ok(true));
    let start = |cpu| {
        let ((working, ended), since) = (mpsc::channel(), now());
        (working, std::thread::spawn(move || sleep_on(cpu, since, &ended)))
    };
    let (working, sleepers): (Vec<_>, Vec<_>) = cpus.map(start).unzip();
    let result = work();
    drop(working);
    let all = sleepers.into_iter().flat_map(|it| it.join().expect("it only sleeps"));
    (result, Stalls::merged(all.collect()))
}

fn sleep_on(cpu: usize, mut last: Duration, ended: &Receiver<()>) -> Vec<Range<Duration>> {
    let mut only = CpuSet::new();
    only.set(cpu).and_then(|()| sched_setaffinity(Pid::from_raw(0), &only)).expect("it is allowed");
    let (mut stalls, mut goes_on) = (Vec::new(), true);
    while goes_on {
        goes_on = ended.recv_timeout(SLEEP) == Err(RecvTimeoutError::Timeout);
        let (due, woken) = (last + SLEEP, now());
        if woken > due + LATE_MAX {
            stalls.push(due..woken);
        }
        last = woken;
    }
    stalls
}

#[test]
fn stalls_of_several_cpus_count_once_and_only_within_the_span() {
    let ms = Duration::from_millis;
    let stalls = [(50, 70), (0, 20), (10, 30), (55, 60)].map(|(start, end)| ms(start)..ms(end));
    let stalls = Stalls::merged(stalls.into());
    assert_eq!((stalls.longest(), stalls.running(ms(20)..ms(100))), (ms(30), ms(50)));
}
