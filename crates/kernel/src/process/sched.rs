//! Gives the threads that packets wait for the most urgent scheduling that the host allows, and
//! reports which that is.

use nix::errno::Errno;
use nix::libc;

/// What the host granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// `SCHED_FIFO`, priority 2 or 1.
    Fifo,
    /// The ordinary scheduler at nice -20.
    Nice,
    /// Nothing; verdicts compete with everything else on the machine.
    Ordinary,
}

impl Urgency {
    /// The name to print, such as `"SCHED_FIFO"`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fifo => "SCHED_FIFO",
            Self::Nice => "nice -20",
            Self::Ordinary => "ordinary scheduling",
        }
    }
}

/// Makes the calling thread as urgent as possible, and its timers exact.
///
/// Children that this thread might start do not inherit it (`SCHED_RESET_ON_FORK`).
#[must_use]
pub fn become_urgent() -> Urgency {
    exact_timers();
    if become_fifo(2) { Urgency::Fifo } else { become_nice() }
}

/// Takes the real-time priority of the calling thread away again. With `SCHED_BATCH` it does not
/// interrupt other tasks when it wakes up, so more packets wait for it each time.
#[expect(unsafe_code, reason = "nix has no per-thread scheduling")]
pub fn become_ordinary() {
    let param = libc::sched_param { sched_priority: 0 };
    let policy = libc::SCHED_BATCH | libc::SCHED_RESET_ON_FORK;
    // SAFETY: pid 0 is the calling thread; param lives on this frame.
    let result = unsafe { libc::sched_setscheduler(0, policy, &raw const param) };
    debug_assert_eq!(Errno::result(result).map(drop), Ok(()), "less is always allowed");
}

/// Schedules the calling thread before all others except the urgent one, if the host allows that:
/// for work that takes milliseconds and that packets wait for. If the kernel groups tasks by
/// session (sched(7), autogroup), a nice value has an effect only within the session.
#[must_use]
pub fn become_preferred() -> Urgency {
    if become_fifo(1) { Urgency::Fifo } else { become_nice() }
}

/// The same for a thread that forks. During a fork, every page fault of the verdict loop waits for
/// this thread. It gets no nice value, which its children would inherit.
pub fn prefer_forks() {
    become_fifo(1);
}

#[expect(unsafe_code, reason = "nix has no per-thread scheduling")]
fn become_fifo(priority: i32) -> bool {
    let policy = libc::SCHED_FIFO | libc::SCHED_RESET_ON_FORK;
    let param = libc::sched_param { sched_priority: priority };
    // SAFETY: pid 0 is the calling thread; param lives on this frame.
    unsafe { libc::sched_setscheduler(0, policy, &raw const param) == 0 }
}

#[expect(unsafe_code, reason = "nix has no per-thread scheduling")]
fn become_nice() -> Urgency {
    // SAFETY: plain integers; 0 names the calling thread.
    if unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, -20) } == 0 {
        return Urgency::Nice;
    }
    Urgency::Ordinary
}

/// Sets the calling thread's timer slack to 1 ns; the default lets timers be 50 us late.
#[expect(unsafe_code, reason = "nix has no timer slack")]
pub fn exact_timers() {
    // SAFETY: an integer option of prctl; it cannot fail with this value.
    let result = unsafe { libc::prctl(libc::PR_SET_TIMERSLACK, 1) };
    debug_assert_eq!(Errno::result(result).map(drop), Ok(()), "1 ns is a valid timer slack");
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Priority and policy of the calling thread: fields 40 and 41 of `/proc/PID/stat`, the first
    /// after the name being field 3.
    fn granted() -> Vec<i32> {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").expect("a thread has one");
        let (_, fields) = stat.rsplit_once(')').expect("a name");
        let fields = fields.split_whitespace().skip(40 - 3).take(2);
        fields.map(|field| field.parse().expect("a number")).collect()
    }

    #[test]
    #[ignore = "needs root; make test runs it"]
    fn live_a_search_is_urgent_and_the_loop_more_so() {
        let on_a_thread = |become_so: fn() -> Urgency| {
            let thread = std::thread::spawn(move || (become_so(), granted()));
            thread.join().expect("it ends")
        };
        for (become_so, priority) in
            [(become_urgent as fn() -> Urgency, 2), (become_preferred as fn() -> Urgency, 1)]
        {
            let (urgency, granted) = on_a_thread(become_so);
            assert_eq!(urgency, Urgency::Fifo);
            assert_eq!(granted, [priority, libc::SCHED_FIFO]);
        }
    }
}
