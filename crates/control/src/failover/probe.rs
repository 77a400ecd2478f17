//! The user's probe: one thread that calls the application as one of its clients would.
//!
//! It sends one request at a time. The application is down from the start of a request until the
//! next success, so a request that hangs counts until it has timed out.

use super::request::{Caller, Failure, forwarding, public_name};
use raftq_common::text::shown;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_core::rules::{Probe, ProbeTarget};
use raftq_harness::netns;
use raftq_harness::process::leave_signals_to_others;
use raftq_kernel::process::capabilities::{NONE, limit_thread};
use raftq_results::failover::{Application, Outage};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{Builder, JoinHandle, park_timeout};
use std::time::Duration;

/// The most outages that are listed. The longest of all is known anyway.
const OUTAGES_MAX: usize = 10_000;

/// A success is an outage, too, if it takes this much longer than three times the first one.
const SLOW: Nanos = Nanos::from_millis(250);

/// How much longer than one timeout raftq waits for the first success.
const FIRST_WITHIN: Nanos = Nanos::from_secs(1);

/// What the probe has seen. Times are on the host's clock.
#[derive(Debug, Default)]
struct Seen {
    /// From this length a wait is an outage. Known after the first success.
    slow: Option<Nanos>,
    /// The start of the first request after the last success, and whether one has failed since.
    waiting: Option<(Nanos, bool)>,
    /// When the last successful request was sent.
    succeeded: Nanos,
    /// When the last request has ended, unless another one is under way.
    idle: Option<Nanos>,
    /// Whether the last response was a redirect.
    is_redirected: bool,
    counts: Counts,
}

#[derive(Debug, Default)]
struct Counts {
    requests: u64,
    failed: u64,
    last_error: Option<String>,
    longest: Nanos,
    longest_pause: Nanos,
    outages: Vec<(Nanos, Nanos)>,
}

/// A running probe. Dropping it stops the probe.
#[derive(Debug)]
pub(super) struct Prober {
    probe: Probe,
    seen: Arc<Mutex<Seen>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Prober {
    /// Starts it in a network namespace, and waits for its first success.
    pub(super) fn start(probe: &Probe, netns: Option<&Path>) -> Result<Self, Error> {
        let (seen, stop) = (Arc::<Mutex<Seen>>::default(), Arc::<AtomicBool>::default());
        let (own, netns) = (probe.clone(), netns.map(Path::to_owned));
        let (shared, ends) = (Arc::clone(&seen), Arc::clone(&stop));
        let thread = Builder::new().name("raftq-probe".into()).spawn(move || {
            leave_signals_to_others();
            match netns.as_deref().map_or(Ok(()), netns::enter) {
                Ok(()) => keep_calling(&own, &shared, &ends),
                Err(error) => lock(&shared).counts.last_error = Some(error.to_string()),
            }
        });
        let thread = thread.map_err(|e| Error::new(format!("cannot start the probe ({e})")))?;
        let started = Self { probe: probe.clone(), seen, stop, thread: Some(thread) };
        let (limit, pause) = (probe.timeout + FIRST_WITHIN, Duration::from_millis(10));
        let has_succeeded = || {
            let seen = lock(&started.seen);
            (seen.slow.is_some() || seen.is_redirected).then_some(seen.slow.is_some())
        };
        match clock::wait_for("the probe", limit.into(), pause, has_succeeded) {
            Ok(true) => Ok(started),
            Err(error) if error.is_interruption() => Err(error),
            Ok(false) | Err(_) => Err(started.never_succeeded()),
        }
    }

    fn never_succeeded(&self) -> Error {
        let seen = lock(&self.seen);
        let why = seen.counts.last_error.clone().unwrap_or("no response".into());
        let forwarding = forwarding(&self.probe.target);
        let hint = match self.probe.target {
            ProbeTarget::Url(_) if seen.is_redirected => {
                "a redirect does not show that the application works; give a URL that responds \
                 with 2xx, or the command `curl -fsSL URL`"
            }
            ProbeTarget::Url(_) => {
                forwarding.as_deref().unwrap_or("start the application, or correct the URL")
            }
            ProbeTarget::Command(_) => {
                "start the application, or correct the command; a URL begins with http://"
            }
        };
        let name = public_name(&self.probe.target);
        let message = format!("the probe {name} fails before any fault ({why})");
        Error::with_hint(shown(&message), hint)
    }

    /// Forgets what happened before the rules.
    pub(super) fn reset(&self) {
        let (now, mut seen) = (clock::now_ns(), lock(&self.seen));
        seen.counts = Counts::default();
        seen.waiting = seen.waiting.map(|(_, has_failed)| (now, has_failed));
        seen.idle = seen.idle.and(Some(now));
    }

    /// Whether a request has succeeded that was sent at this time or later.
    pub(super) fn has_succeeded_since(&self, at: Nanos) -> bool {
        lock(&self.seen).succeeded >= at
    }

    /// Whether an outage is under way.
    pub(super) fn is_down(&self) -> bool {
        lock(&self.seen).is_down(clock::now_ns())
    }

    /// Whether the application has been down for longer than its limit.
    pub(super) fn has_passed_limit(&self) -> bool {
        let (now, seen) = (clock::now_ns(), lock(&self.seen));
        let waited = seen.waiting.map_or(Nanos::ZERO, |(since, _)| now.saturating_sub(since));
        self.limit().is_some_and(|limit| waited.max(seen.counts.longest) > limit)
    }

    /// The limit of the downtime.
    pub(super) fn limit(&self) -> Option<Nanos> {
        self.probe.max_downtime
    }

    /// Stops it. The rules' clock has begun at `start`.
    pub(super) fn finish(self, start: Nanos) -> Application {
        let (now, mut seen) = (clock::now_ns(), lock(&self.seen));
        let is_down = seen.end_wait(now);
        seen.end_pause(now);
        let Counts { requests, failed, last_error, longest, longest_pause, outages } =
            std::mem::take(&mut seen.counts);
        let outage = |(from, to): (Nanos, Nanos)| Outage {
            from_s: from.seconds_since(start),
            to_s: to.seconds_since(start),
            ended: !is_down || to < now,
        };
        Application {
            probe: public_name(&self.probe.target),
            timeout_s: self.probe.timeout.as_secs_f64(),
            requests,
            failed,
            last_error,
            downtime_s: longest.as_secs_f64(),
            max_downtime_s: self.limit().map(Nanos::as_secs_f64),
            is_down,
            unobserved_s: longest_pause.as_secs_f64(),
            outages: outages.into_iter().map(outage).collect(),
            unrecovered: Vec::new(),
        }
    }
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let Some(thread) = self.thread.take() else { return };
        thread.thread().unpark();
        // A command has to be killed. An HTTP request ends by itself, which may take long.
        if matches!(self.probe.target, ProbeTarget::Command(_)) {
            let _ = thread.join();
        }
    }
}

impl Seen {
    fn is_down(&self, now: Nanos) -> bool {
        self.waiting.is_some_and(|(since, has_failed)| {
            has_failed || self.slow.is_some_and(|slow| now.saturating_sub(since) > slow)
        })
    }

    fn end_pause(&mut self, now: Nanos) {
        let pause = self.idle.take().map_or(Nanos::ZERO, |since| now.saturating_sub(since));
        self.counts.longest_pause = self.counts.longest_pause.max(pause);
    }

    /// Returns whether the wait was an outage.
    fn end_wait(&mut self, now: Nanos) -> bool {
        let is_outage = self.is_down(now);
        let Some((since, _)) = self.waiting.take() else { return false };
        let (counts, took) = (&mut self.counts, now.saturating_sub(since));
        counts.longest = counts.longest.max(took);
        if is_outage && counts.outages.len() < OUTAGES_MAX {
            counts.outages.push((since, now));
        }
        is_outage
    }
}

fn keep_calling(probe: &Probe, seen: &Mutex<Seen>, stop: &AtomicBool) {
    if matches!(probe.target, ProbeTarget::Url(_)) {
        limit_thread(NONE, None);
    }
    let caller = Caller::new(&probe.target, probe.timeout.into());
    while !stop.load(Ordering::Relaxed) {
        let sent = clock::now_ns();
        let mut before = lock(seen);
        before.end_pause(sent);
        let (since, _) = *before.waiting.get_or_insert((sent, false));
        drop(before);
        let result = caller.call(stop);
        let (mut after, now) = (lock(seen), clock::now_ns());
        after.counts.requests += 1;
        after.idle = Some(now);
        after.is_redirected = matches!(result, Err(Failure::Redirect(_)));
        if let Err(Failure::Redirect(why) | Failure::Other(why)) = result {
            after.counts.failed += 1;
            (after.counts.last_error, after.waiting) = (Some(why), Some((since, true)));
        } else {
            let slow = Nanos(3 * now.saturating_sub(sent).0) + SLOW;
            after.slow.get_or_insert(slow.min(probe.max_downtime.unwrap_or(Nanos::MAX)));
            after.succeeded = sent;
            after.end_wait(now);
        }
        drop(after);
        park_timeout(probe.every.into());
    }
}

fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    /// Probes a server that sends responses with these heads, and then no more.
    fn probing(heads: Vec<String>) -> Result<Prober, Error> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}/orders", listener.local_addr().expect("an address"));
        let server = listener.try_clone().expect("a second handle");
        std::thread::spawn(move || {
            for head in heads {
                let (mut stream, _) = server.accept().expect("a connection");
                let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
                assert!(lines.any(|line| line.is_empty()));
                let response = format!("HTTP/1.1 {head}\r\nContent-Length: 0\r\n\r\n");
                stream.write_all(response.as_bytes()).expect("the probe reads");
            }
        });
        let timeout = Nanos::from_secs(600);
        Prober::start(&Probe { timeout, ..Probe::new(ProbeTarget::Url(url)) }, None)
    }

    #[test]
    fn a_first_redirect_is_refused_at_once_with_its_location_and_without_secrets() {
        for (location, expected) in [
            ("/orders/", "/orders/"),
            ("/login?next=http://app&token=secret", "/login (shortened)"),
            ("//me:secret@localhost/in;jsessionid=secret", "//localhost/in (shortened)"),
        ] {
            let head = format!("308 Permanent Redirect\r\nLocation: {location}");
            let error = probing(vec![head]).expect_err("a redirect").to_string();
            assert!(error.contains(&format!("(status 308, a redirect to {expected})")), "{error}");
            assert!(error.contains("2xx") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_later_redirect_is_a_failure() {
        let heads = ["200 OK", "302 Found\r\nLocation: /sorry", "200 OK"];
        let prober = probing(heads.map(str::to_owned).into()).expect("a success");
        let successes = || {
            let counts = &lock(&prober.seen).counts;
            (counts.requests >= 3).then_some(counts.requests - counts.failed)
        };
        let (limit, pause) = (Duration::from_secs(100), Duration::from_millis(10));
        assert_eq!(clock::wait_for("three requests", limit, pause, successes), Ok(2));
    }
}
