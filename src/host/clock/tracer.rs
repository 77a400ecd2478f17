//! The thread that traces the processes of a node while a clock is wrong.
//!
//! It patches each new program before its first instruction. It also looks at the first system
//! calls of each thread. If one of them involves a wrong clock, all further calls of that thread
//! are looked at, which makes them slow.

use super::calls::Call;
use super::patch::{Memory, Plan};
use super::shift::{Shift, Skews, real};
use crossbeam_channel::{Receiver, Sender, TryRecvError, bounded};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use raftq_common::clock::{Deadline, pause};
use raftq_common::error::{Context, Error, Result};
use raftq_common::process::Stat;
use raftq_kernel::ptrace::{self, Stop};
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io;
use std::os::fd::AsFd;
use std::thread::JoinHandle;
use std::time::Duration;

/// How many system calls of each thread are looked at.
const CALLS: u64 = 1_000;

/// How long threads may take to stop. One that takes longer waits in the kernel, as for its disk.
const STOP_MAX: Duration = Duration::from_millis(300);

type Order = (Skews, Vec<u32>, Sender<Result<Option<String>>>);

/// Dropping it sets all clocks right.
pub(super) struct Tracing(Option<(Sender<Order>, JoinHandle<()>)>);

impl Tracing {
    pub(super) fn start() -> Result<Self> {
        let start = || -> io::Result<Self> {
            let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
            let tracer = Tracer {
                plan: Plan::new()?,
                signals: SignalFd::with_flags(&SigSet::from(Signal::SIGCHLD), flags)?,
                shifts: Default::default(),
                threads: HashMap::new(),
                processes: HashMap::new(),
                caught: BTreeSet::new(),
                failure: None,
            };
            let (orders, taken) = bounded(1);
            let thread = std::thread::Builder::new().name("tracer".into());
            Ok(Self(Some((orders, thread.spawn(move || tracer.run(&taken))?))))
        };
        start().context(|| "its clock cannot be changed".into())
    }

    /// Applies these faults, also to these further processes. Returns what was noticed so far.
    pub(super) fn apply(&self, skews: &Skews, processes: &[u32]) -> Result<Option<String>> {
        let (done, result) = bounded(1);
        let (orders, _) = self.0.as_ref().expect("only dropping takes it");
        let _ = orders.send((skews.clone(), processes.to_vec(), done));
        result.recv().context(|| "the tracing thread has ended".into())?
    }
}

impl Drop for Tracing {
    fn drop(&mut self) {
        if let Some((orders, thread)) = self.0.take() {
            drop(orders);
            let _ = thread.join();
        }
    }
}

struct Tracer {
    plan: Plan,
    signals: SignalFd,
    shifts: [Shift; 2],
    threads: HashMap<u32, Thread>,
    /// Those that are patched.
    processes: HashMap<u32, Memory>,
    /// The system calls that were corrected.
    caught: BTreeSet<&'static str>,
    /// Why a program has seen the right time.
    failure: Option<String>,
}

struct Thread {
    process: u32,
    /// How many more of its system calls are looked at.
    calls: u64,
    call: Option<Call>,
    stopped: Option<Stop>,
}

impl Tracer {
    fn run(mut self, orders: &Receiver<Order>) {
        let mut skews = Skews::default();
        loop {
            match orders.try_recv() {
                Ok((new, processes, done)) => {
                    skews = new;
                    let _ = done.send(self.adopt(&skews, &processes));
                }
                Err(TryRecvError::Empty) => self.shift(skews.at(real())),
                Err(TryRecvError::Disconnected) => break,
            }
            self.resume_all();
            self.wait();
        }
        self.shift(Default::default());
        self.stop_all();
        for memory in self.processes.values() {
            // Here and below, an error means that it has just ended.
            let _ = memory.restore(&self.plan);
        }
        for (id, thread) in &self.threads {
            let _ = thread.stopped.map(|stop| ptrace::detach(*id, stop));
        }
    }

    fn adopt(&mut self, skews: &Skews, processes: &[u32]) -> Result<Option<String>> {
        for &pid in processes {
            self.seize(pid).context(|| format!("process {pid} cannot be traced"))?;
        }
        self.stop_all();
        self.shift(skews.at(real()));
        let all: BTreeSet<u32> = self.threads.values().map(|thread| thread.process).collect();
        for pid in all {
            if !self.processes.contains_key(&pid) {
                self.patch(pid);
            }
        }
        self.threads.values_mut().for_each(|thread| thread.calls = thread.calls.max(CALLS));
        if let Some(why) = self.failure.take() {
            return Err(Error::new(why));
        }
        let caught = self.caught.iter().copied().collect::<Vec<_>>().join(", ");
        Ok((!caught.is_empty()).then(|| {
            format!("its system calls were slower, because raftq had to correct {caught}")
        }))
    }

    /// Traces all threads of a process, also those that it starts meanwhile.
    fn seize(&mut self, pid: u32) -> io::Result<()> {
        let mut tried = BTreeSet::new();
        loop {
            let tasks = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
            let ids = tasks.filter_map(|task| task.file_name().to_str()?.parse().ok());
            let new: Vec<u32> = ids.filter(|id| tried.insert(*id)).collect();
            if new.is_empty() {
                return Ok(());
            }
            for id in new {
                // Only a thread that is traced already can be interrupted.
                match ptrace::seize(id).or_else(|e| ptrace::interrupt(id).or(Err(e))) {
                    Ok(()) => _ = self.thread(id),
                    Err(e) if lives(id) => return Err(e),
                    Err(_) => {}
                }
            }
        }
    }

    fn thread(&mut self, id: u32) -> &mut Thread {
        self.threads.entry(id).or_insert_with(|| Thread {
            process: crate::status(id, "Tgid:").map_or(id, |pid| pid as u32),
            calls: CALLS,
            call: None,
            stopped: None,
        })
    }

    fn patch(&mut self, pid: u32) {
        match Memory::of(pid).and_then(|it| it.patch(&self.plan, self.shifts).map(|()| it)) {
            Ok(memory) => drop(self.processes.insert(pid, memory)),
            Err(e) if lives(pid) => {
                self.failure = Some(format!("process {pid} has the right time: {e}"));
            }
            Err(_) => {}
        }
    }

    fn shift(&mut self, shifts: [Shift; 2]) {
        if std::mem::replace(&mut self.shifts, shifts) != shifts {
            self.processes.retain(|_, memory| memory.set(&self.plan, shifts).is_ok());
        }
    }

    /// Stops all threads, at places where the clock functions can be changed.
    fn stop_all(&mut self) {
        loop {
            self.threads
                .retain(|id, thread| thread.stopped.is_some() || ptrace::interrupt(*id).is_ok());
            let deadline = Deadline::after(STOP_MAX);
            while self
                .threads
                .iter()
                .any(|(id, it)| it.stopped.is_none() && (!deadline.passed() || runs(*id)))
            {
                self.wait();
            }
            let is_in_the_way = |id: &u32| {
                ptrace::position(*id).is_ok_and(|at| {
                    Memory::of(*id).is_ok_and(|it| it.is_in_the_way(&self.plan, at.instruction))
                })
            };
            let Some(id) = self.threads.keys().copied().find(is_in_the_way) else { return };
            // Also one that is paused has to make this step.
            let stop = self.thread(id).stopped.take().filter(|stop| *stop != Stop::Paused);
            let _ = ptrace::resume(id, stop.unwrap_or(Stop::Idle), true);
            pause(Duration::from_micros(200));
        }
    }

    fn resume_all(&mut self) {
        for (id, thread) in &mut self.threads {
            let _ = thread.stopped.take().map(|stop| ptrace::resume(*id, stop, thread.calls > 0));
        }
    }

    /// Waits up to a millisecond for threads to stop, and handles why they did.
    fn wait(&mut self) {
        let _ = poll(&mut [PollFd::new(self.signals.as_fd(), PollFlags::POLLIN)], 1_u8);
        let _ = self.signals.read_signal();
        while let Some((id, stop)) = ptrace::next() {
            match stop {
                Stop::Gone => {
                    self.threads.remove(&id);
                    self.processes.remove(&id);
                    continue;
                }
                Stop::Exec(former) => {
                    self.threads.retain(|other, _| ![id, former].contains(other));
                    self.processes.remove(&id);
                    self.patch(id);
                }
                Stop::Spawned(child) if lives(child) => self.inherit(id, child),
                Stop::Call => drop(self.call(id)),
                Stop::Spawned(_) | Stop::Signal(_) | Stop::Paused | Stop::Idle => {}
            }
            self.thread(id).stopped = Some(stop);
        }
    }

    /// A forked process has a copy of its parent's vDSO.
    fn inherit(&mut self, parent: u32, child: u32) {
        let (parent, child) = (self.thread(parent).process, self.thread(child).process);
        if self.processes.contains_key(&parent)
            && !self.processes.contains_key(&child)
            && let Ok(memory) = Memory::of(child)
            && memory.set(&self.plan, self.shifts).is_ok()
        {
            self.processes.insert(child, memory);
        }
    }

    fn call(&mut self, id: u32) -> io::Result<()> {
        let at = ptrace::position(id)?;
        let Some(thread) = self.threads.get_mut(&id) else { return Ok(()) };
        let Some(memory) = self.processes.get(&thread.process) else { return Ok(()) };
        if !at.is_entry() {
            let call = thread.call.take();
            return call
                .map_or(Ok(()), |it| it.leave(&memory.file, self.shifts[it.clock], at.number));
        }
        thread.calls = thread.calls.saturating_sub(1);
        let call = Call::of(&at).filter(|_| !memory.vdso.contains(&at.instruction));
        let Some(call) = call.filter(|call| !self.shifts[call.clock].is_right()) else {
            return Ok(());
        };
        if call.is_missed() {
            self.failure =
                Some(format!("it uses the system call {}, which sees the right time", call.name));
            return Ok(());
        }
        self.caught.insert(call.name);
        thread.calls = u64::MAX;
        let shift = self.shifts[call.clock];
        thread.call.insert(call).enter(&memory.file, shift)
    }
}

fn lives(id: u32) -> bool {
    Stat::of(id).is_some_and(|stat| stat.lives() && !stat.is_ending())
}

/// Whether a thread is on a processor, or waits for one.
fn runs(id: u32) -> bool {
    fs::read_to_string(format!("/proc/{id}/status")).is_ok_and(|it| it.contains("\nState:\tR"))
}
