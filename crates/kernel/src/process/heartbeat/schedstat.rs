//! Reads how long a thread has run and waited (`/proc/PID/schedstat`), without allocating.

use nix::unistd::Pid;
use raftq_core::time::Nanos;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The kernel's scheduling statistics of one thread of this process.
#[derive(Debug)]
pub(super) struct Account {
    pub(super) thread: Pid,
    stat: File,
    schedstat: File,
}

/// The statistics at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Times {
    /// How long it has run.
    pub(super) ran: Nanos,
    /// How long it was ready to run and had no CPU; a wait is added when it is over.
    pub(super) waited: Nanos,
    /// Whether it runs or is ready to run now.
    pub(super) is_ready: bool,
}

impl Account {
    pub(super) fn of(thread: Pid) -> io::Result<Self> {
        let open = |name| File::open(format!("/proc/self/task/{thread}/{name}"));
        Ok(Self { thread, stat: open("stat")?, schedstat: open("schedstat")? })
    }

    /// The statistics now; an error if the thread has ended.
    pub(super) fn read(&self) -> io::Result<Times> {
        let (mut stat, mut schedstat) = ([0; 128], [0; 128]);
        self.stat.read_at(&mut stat, 0)?;
        self.schedstat.read_at(&mut schedstat, 0)?;
        // The state follows the name, which ends with the last parenthesis.
        let state = stat.rsplit(|byte| *byte == b')').next().and_then(|rest| rest.get(1));
        let numbers = schedstat.split(|byte| !byte.is_ascii_digit());
        let mut numbers = numbers.map(|digits| {
            digits.iter().fold(0_u64, |sum, digit| sum * 10 + u64::from(digit - b'0'))
        });
        let mut next = || numbers.next().unwrap_or_default();
        let (ran, waited) = (Nanos(next()), Nanos(next()));
        Ok(Times { ran, waited, is_ready: state == Some(&b'R') })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::clock::wait_for;
    use std::time::Duration;

    #[test]
    fn the_account_of_a_thread_grows_while_it_runs_and_not_while_it_sleeps() {
        let (sender, receiver) = std::sync::mpsc::channel();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let thread = std::thread::spawn(move || {
            let account = Account::of(nix::unistd::gettid()).expect("the kernel keeps accounts");
            while account.read().expect("it lives").ran < Nanos::from_millis(20) {}
            sender.send(account).expect("the test waits");
            ended.recv().expect_err("nothing is sent");
        });
        let account = receiver.recv().expect("it runs");
        while account.read().expect("it lives").is_ready {
            std::thread::yield_now();
        }
        let asleep = account.read().expect("it lives");
        assert!(asleep.ran >= Nanos::from_millis(20), "{asleep:?}");
        assert_eq!(account.read().expect("it lives"), asleep);
        drop(end);
        thread.join().expect("it ends");
        // The kernel wakes a thread that joins before it removes the one that has ended.
        let (limit, step) = (Duration::from_secs(10), Duration::from_millis(1));
        wait_for("its removal", limit, step, || account.read().err()).expect("it is gone");
    }
}
