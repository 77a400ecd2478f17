//! Waiting for several descriptors with nanosecond timeouts and no allocation.
//!
//! An epoll set: a wait costs the same for one queue or fifty, and half of what a `ppoll`
//! with a timeout costs, since neither wait queues nor a timer have to be set up each time.

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use raftq_common::virtual_time;
use raftq_core::time::Nanos;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::time::Duration;

/// A set of descriptors to wait for.
///
/// The caller keeps each descriptor open as long as the poller lives.
#[derive(Debug)]
pub struct Poller {
    epoll: Epoll,
    events: Vec<EpollEvent>,
    ready: Vec<bool>,
}

impl Poller {
    /// An empty set.
    pub fn new() -> io::Result<Self> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        Ok(Self { epoll, events: Vec::new(), ready: Vec::new() })
    }

    /// Adds a descriptor; returns its index.
    pub fn add(&mut self, fd: BorrowedFd<'_>) -> io::Result<usize> {
        let index = self.ready.len();
        self.epoll.add(fd, EpollEvent::new(EpollFlags::EPOLLIN, index as u64))?;
        self.ready.push(false);
        self.events.push(EpollEvent::empty());
        Ok(index)
    }

    /// Waits until a descriptor is readable, broken or closed, or the time is over; returns how
    /// many are ready. [`Nanos::MAX`] waits for ever. A signal ends the wait early.
    pub fn wait(&mut self, timeout: Nanos) -> io::Result<usize> {
        self.ready.fill(false);
        let is_ready = || wait(&self.epoll, &mut self.events, Nanos::ZERO).is_ok_and(|n| n > 0);
        let timeout = if virtual_time::wait(timeout, is_ready) { Nanos::ZERO } else { timeout };
        let count = match wait(&self.epoll, &mut self.events, timeout) {
            Ok(count) => count,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => 0,
            Err(e) => return Err(e),
        };
        for event in self.events.iter().take(count) {
            self.ready[event.data() as usize] = true;
        }
        Ok(count)
    }

    /// Whether the descriptor with that index was readable after the last wait.
    #[must_use]
    pub fn is_ready(&self, index: usize) -> bool {
        self.ready[index]
    }
}

/// A timer whose descriptor becomes readable at regular intervals.
#[derive(Debug)]
pub struct Pulse(TimerFd);

impl Pulse {
    /// Starts a timer that fires once every `period`.
    pub fn every(period: Nanos) -> io::Result<Self> {
        let flags = TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK;
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, flags)?;
        let period = Duration::from_nanos(period.0).into();
        timer.set(Expiration::Interval(period), TimerSetTimeFlags::empty())?;
        Ok(Self(timer))
    }

    /// Makes the descriptor unreadable until the timer fires again.
    pub fn hush(&self) {
        // Fails only if the timer has not fired, and then the descriptor is not readable anyway.
        let _ = self.0.wait();
    }
}

impl AsFd for Pulse {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

#[expect(unsafe_code, reason = "nix waits in milliseconds only")]
fn wait(epoll: &Epoll, events: &mut [EpollEvent], timeout: Nanos) -> io::Result<usize> {
    let fd: RawFd = epoll.0.as_raw_fd();
    let spec = timespec(timeout);
    let spec = if timeout == Nanos::MAX { std::ptr::null() } else { &raw const spec };
    let room = i32::try_from(events.len()).unwrap_or(i32::MAX);
    let events: *mut libc::epoll_event = events.as_mut_ptr().cast();
    let (number, mask) = (libc::SYS_epoll_pwait2, std::ptr::null::<libc::sigset_t>());
    // Called by number: glibc has a function for it only since 2.35, and musl has none.
    // SAFETY: `EpollEvent` is a transparent `epoll_event`, and `events` points to `room` of them;
    // the timespec, if there is one, lives through the call; the mask is null and has size 0.
    let count = unsafe { libc::syscall(number, fd, events, room, spec, mask, 0_usize) };
    if let Ok(count) = usize::try_from(count) {
        return Ok(count);
    }
    let error = io::Error::last_os_error();
    if error.raw_os_error() != Some(libc::ENOSYS) {
        return Err(error);
    }
    // Kernels before 5.11 have no such call: wait for the epoll descriptor, then read its events.
    let mut set = libc::pollfd { fd, events: libc::POLLIN, revents: 0 };
    // SAFETY: one pollfd; the timespec as above.
    if unsafe { libc::ppoll(&raw mut set, 1, spec, std::ptr::null()) } < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: as for epoll_pwait2.
    let count = unsafe { libc::epoll_wait(fd, events, room, 0) };
    usize::try_from(count).map_err(|_| io::Error::last_os_error())
}

/// Sleeps, for callers that can miss nothing meanwhile; a signal ends it early.
#[expect(unsafe_code, reason = "a poll of nothing, with a timeout in nanoseconds")]
pub fn pause(time: Nanos) {
    if virtual_time::wait(time, || false) {
        return;
    }
    let spec = timespec(time);
    // SAFETY: no descriptors, no mask; the timespec lives through the call.
    unsafe { libc::ppoll(std::ptr::null_mut(), 0, &raw const spec, std::ptr::null()) };
}

fn timespec(time: Nanos) -> libc::timespec {
    libc::timespec {
        tv_sec: (time.0 / 1_000_000_000).cast_signed(),
        tv_nsec: (time.0 % 1_000_000_000).cast_signed(),
    }
}
