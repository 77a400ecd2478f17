//! The probe with systems that response immediately, late or never, or that refuse.

use super::*;
use crate::clock::{pause, wait_for};
use crate::system::Failure;
use std::sync::atomic::AtomicU64;

const LIMIT: Duration = Duration::from_secs(20);

type Answered = Result<Response, Failure>;

/// How a system answers a write that has the given time limit.
type Manner = fn(Duration) -> Answered;

struct Stub {
    manner: Manner,
    calls: Arc<AtomicU64>,
}

impl Session for Stub {
    fn call(&mut self, _: &Request, limit: Duration) -> Answered {
        self.calls.fetch_add(1, Ordering::Relaxed);
        (self.manner)(limit)
    }
}

/// A probe of one node, with counters of its operations and its connections.
fn probe(manner: Manner) -> (Probe, Arc<AtomicU64>, Arc<AtomicU64>) {
    let (calls, opened) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let (counted, made) = (Arc::clone(&calls), Arc::clone(&opened));
    let sessions: Sessions = Arc::new(move |_| {
        made.fetch_add(1, Ordering::Relaxed);
        Ok(Box::new(Stub { manner, calls: Arc::clone(&counted) }))
    });
    let probe = Probe::start(1, &sessions, None, now(), Gate::default()).expect("it starts");
    probe.faults_begin(|_, _| 0);
    (probe, calls, opened)
}

/// Waits until the probe has made `calls` calls, and returns what it measured.
fn after(calls: u64, (probe, made, _): (Probe, Arc<AtomicU64>, Arc<AtomicU64>)) -> Availability {
    let enough = || (made.load(Ordering::Relaxed) >= calls).then_some(());
    wait_for("calls of the probe", LIMIT, Duration::from_millis(5), enough).expect("they come");
    probe.finish((0, 0), None, |_, _| 0)
}

/// Checks that the probe sent its writes on time: up to one every 50 ms, or one every 200 ms while
/// six are unanswered. The lower limit allows for a busy machine. A probe that waited for responses
/// would send only one per second.
fn sent_on_time(seen: &Availability) {
    let last = seen.samples.last().expect("samples").sent;
    let due = last / nanos(EVERY) + 1;
    assert!(seen.tried + seen.unsent <= due + 2, "{due} were due: {seen:?}");
    assert!(seen.tried >= due / 8, "{due} were due: {seen:?}");
}

#[test]
fn answers_that_are_late_hold_up_no_later_write() {
    let late = |limit: Duration| {
        pause(limit.saturating_sub(Duration::from_millis(20)));
        Ok(Response::Done)
    };
    let seen = after(20, probe(late));
    sent_on_time(&seen);
    assert_eq!(seen.succeeded, seen.tried);
}

#[test]
fn a_system_that_never_answers_is_asked_on_time_and_was_never_available() {
    let never = |limit: Duration| {
        pause(limit);
        Err(Failure::Unknown("no response".into()))
    };
    let seen = after(20, probe(never));
    sent_on_time(&seen);
    assert_eq!(seen.succeeded, 0);
    let [window] = seen.unavailable.as_slice() else { panic!("{:?}", seen.unavailable) };
    assert!(!window.ended && window.from == seen.samples[0].sent, "{seen:?}");
}

#[test]
fn a_system_that_refuses_at_once_is_not_asked_faster() {
    let seen = after(10, probe(|_| Err(Failure::NotDone("refused".into()))));
    sent_on_time(&seen);
    assert_eq!((seen.succeeded, seen.unavailable.len()), (0, 1), "{seen:?}");
}

#[test]
fn calls_that_take_too_long_are_limited_and_reported() {
    let stuck = |limit: Duration| {
        pause(limit * 3);
        Err(Failure::Unknown("no response".into()))
    };
    let seen = after(WORKERS_MAX as u64 + 1, probe(stuck));
    assert!(seen.unsent > 0, "{seen:?}");
}

/// A system that handles one write at a time.
struct Queue(Arc<Mutex<()>>);
impl Session for Queue {
    fn call(&mut self, _: &Request, _: Duration) -> Answered {
        let _turn = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pause(Duration::from_millis(100));
        Ok(Response::Done)
    }
}

/// If the probe sent more writes than the system can handle, their responses would take longer and
/// longer.
#[test]
fn a_slow_system_is_measured_before_the_faults_and_not_flooded() {
    let turn = Arc::new(Mutex::new(()));
    let opened = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&opened);
    let sessions: Sessions = Arc::new(move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
        Ok(Box::new(Queue(Arc::clone(&turn))))
    });
    let probe = Probe::start(3, &sessions, None, now(), Gate::default()).expect("it starts");
    let writes = |n| move |probe: &Probe| (probe.succeeded() >= n).then_some(());
    let step = Duration::from_millis(5);
    wait_for("writes", LIMIT, step, || writes(10)(&probe)).expect("they come");
    probe.faults_begin(|_, _| 0);
    wait_for("more writes", LIMIT, step, || writes(30)(&probe)).expect("they come");
    let seen = probe.finish((0, u64::MAX), None, |_, _| 0);
    // One connection for each pending write, to three nodes.
    assert!(opened.load(Ordering::Relaxed) <= 12, "{opened:?} connections");
    assert!(seen.limit.undisturbed.median_ns >= 100_000_000, "{seen:?}");
}

#[test]
fn at_rest_one_connection_a_node_is_enough() {
    let (probe, calls, opened) = probe(|_| Ok(Response::Done));
    let seen = after(20, (probe, calls, Arc::clone(&opened)));
    sent_on_time(&seen);
    // If a worker is slightly late to wait for its next write, another one is started and stays.
    assert!(opened.load(Ordering::Relaxed) <= 3, "{opened:?} connections");
}

#[test]
fn a_write_sent_before_a_moment_does_not_count_as_success_behind_it() {
    let late = |_| {
        pause(Duration::from_millis(200));
        Ok(Response::Done)
    };
    let epoch = now();
    let sessions: Sessions =
        Arc::new(move |_| Ok(Box::new(Stub { manner: late, calls: Arc::default() })));
    let probe = Probe::start(1, &sessions, None, epoch, Gate::default()).expect("it starts");
    probe.faults_begin(|_, _| 0);
    let all = || probe.first_success_since(0);
    let step = Duration::from_millis(5);
    let first = wait_for("a success", LIMIT, step, all).expect("it comes");
    // Writes that are pending now will be acknowledged after `first`.
    let since = || probe.first_success_since(first);
    let second = wait_for("a later success", LIMIT, step, since).expect("it comes");
    assert!(second >= first + 200_000_000, "sent at {first} or later, known at {second}");
}

#[test]
fn a_write_of_a_client_is_a_commit_and_a_removal_is_none() {
    let (probe, ..) = probe(|_| Err(Failure::Unknown("no response".into())));
    let sessions: Sessions =
        Arc::new(|_| Ok(Box::new(Stub { manner: |_| Ok(Response::Done), calls: Arc::default() })));
    let mut client = probe.observe(&sessions)(0).expect("a session");
    client.call(&Request::Remove { key: "k".into() }, LIMIT).expect("done");
    assert_eq!(probe.first_success_since(0), None);
    client.call(&Request::Write { key: "k".into(), value: "1".into() }, LIMIT).expect("done");
    assert!(probe.first_success_since(0).is_some());
}
