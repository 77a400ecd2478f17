//! The thread that traces the processes of a node while a clock is wrong.
//!
//! It patches each new program before its first instruction, and stops each thread at each system
//! call: any of them may be the first that waits until a time of the wrong clock. Only Go programs
//! are watched less closely (`go.rs`).

use super::calls::{Call, Kind, renew_wait};
use super::correct::Corrector;
use super::findings::{Finding, Findings};
use super::patch::{Memory, Plan};
use super::shift::{MONOTONIC, Skews, real};
use super::{go, timers};
use crossbeam_channel::{Receiver, Sender, TryRecvError, bounded};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use raftq_common::clock::{Deadline, pause};
use raftq_common::error::{Context, Result};
use raftq_common::process::Stat;
use raftq_kernel::process::ptrace::{self, Position, Stop};
use std::collections::{BTreeSet, HashMap};
use std::os::fd::AsFd;
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fs, io};

/// How long threads may take to stop. One that takes longer waits in the kernel, as for its disk.
const STOP_MAX: Duration = Duration::from_millis(300);

type Order = (Skews, Vec<u32>, Sender<Result<Findings>>);

/// Dropping it sets all clocks right.
pub(super) struct Tracing(Option<(Sender<Order>, JoinHandle<()>)>);

impl Tracing {
    pub(super) fn start(mark: u32) -> Result<Self> {
        let start = || -> io::Result<Self> {
            let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
            let tracer = Tracer {
                plan: Plan::new(mark)?,
                signals: SignalFd::with_flags(&SigSet::from(Signal::SIGCHLD), flags)?,
                corrector: Corrector::default(),
                threads: HashMap::new(),
                processes: HashMap::new(),
                go: BTreeSet::new(),
                is_leaving: false,
            };
            let (orders, taken) = bounded(1);
            let thread = std::thread::Builder::new().name("tracer".into());
            Ok(Self(Some((orders, thread.spawn(move || tracer.run(&taken))?))))
        };
        start().context(|| "its clock cannot be changed".into())
    }

    /// Applies these faults, also to these further processes. Returns what was noticed since the
    /// last call.
    pub(super) fn apply(&self, skews: &Skews, processes: &[u32]) -> Result<Findings> {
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
    corrector: Corrector,
    threads: HashMap<u32, Thread>,
    /// Those that are patched.
    processes: HashMap<u32, Memory>,
    /// Those of them that are Go programs.
    go: BTreeSet<u32>,
    is_leaving: bool,
}

struct Thread {
    process: u32,
    /// How many more of its system calls are watched, in a Go program.
    calls: u64,
    /// Whether its last system call was not watched.
    is_new: bool,
    /// The call that it is about to enter. That is corrected only when the thread is resumed,
    /// because the clocks may change until then.
    entry: Option<Position>,
    call: Option<Call>,
    stopped: Option<Stop>,
}

impl Tracer {
    fn run(mut self, orders: &Receiver<Order>) {
        let mut next_look = Deadline::after(go::EVERY);
        loop {
            if next_look.passed() {
                self.find_waits();
                next_look = Deadline::after(go::EVERY);
            }
            match orders.try_recv() {
                Ok((skews, processes, done)) => drop(done.send(self.adopt(skews, &processes))),
                Err(TryRecvError::Empty) => self.shift(),
                Err(TryRecvError::Disconnected) => break,
            }
            self.resume_all();
            self.wait();
        }
        (self.corrector.skews, self.is_leaving) = (Skews::default(), true);
        self.shift();
        self.stop_all();
        for memory in self.processes.values() {
            // Here and below, an error means that it has just ended.
            let _ = memory.restore(&self.plan);
        }
        for (id, thread) in &self.threads {
            let _ = thread.stopped.map(|stop| ptrace::detach(*id, stop));
        }
    }

    fn adopt(&mut self, skews: Skews, processes: &[u32]) -> Result<Findings> {
        for &pid in processes {
            self.seize(pid).context(|| format!("process {pid} cannot be traced"))?;
        }
        self.stop_all();
        self.corrector.skews = skews;
        self.shift();
        let all: BTreeSet<u32> = self.threads.values().map(|thread| thread.process).collect();
        for pid in all {
            if !self.processes.contains_key(&pid) {
                match self.patch(pid) {
                    Err(e) if processes.contains(&pid) => return Err(e),
                    patched => self.note(patched),
                }
            }
            let found = timers::out_of_reach(pid, &self.corrector.skews, self.go.contains(&pid));
            self.corrector.findings.extend(found);
        }
        self.threads.values_mut().for_each(|thread| thread.calls = thread.calls.max(go::CALLS));
        Ok(std::mem::take(&mut self.corrector.findings))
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
            calls: go::CALLS,
            is_new: true,
            entry: None,
            call: None,
            stopped: None,
        })
    }

    fn patch(&mut self, pid: u32) -> Result<()> {
        let shifts = self.corrector.shifts;
        match Memory::of(pid).and_then(|it| it.patch(&self.plan, shifts).map(|()| it)) {
            Ok(memory) => self.insert(pid, memory),
            Err(e) if lives(pid) => {
                return Err(e).context(|| format!("process {pid} has the right time"));
            }
            Err(_) => {}
        }
        Ok(())
    }

    fn insert(&mut self, pid: u32, memory: Memory) {
        self.processes.insert(pid, memory);
        self.go.extend(go::is_go(pid).then_some(pid));
    }

    /// Watches the threads of Go programs that wait until a time, and makes them wait again.
    fn find_waits(&mut self) {
        for (id, thread) in self.threads.iter_mut().filter(|(_, thread)| thread.calls == 0) {
            let Some(memory) = self.processes.get(&thread.process) else { continue };
            let call = go::waiting(*id).and_then(|at| Call::of(&at, *id, memory));
            if call.is_some_and(|call| call.waits_for().is_some()) {
                thread.calls = u64::MAX;
                let _ = ptrace::interrupt(*id);
            }
        }
    }

    fn note(&mut self, patched: Result<()>) {
        self.corrector.findings.extend(patched.err().map(|e| Finding::Missed(e.to_string())));
    }

    /// Sets the clocks. Threads that wait for a time of a changed clock begin their call again.
    fn shift(&mut self) {
        let shifts = self.corrector.skews.at(real());
        let former = std::mem::replace(&mut self.corrector.shifts, shifts);
        if former == shifts {
            return;
        }
        self.processes.retain(|_, memory| memory.set(&self.plan, shifts).is_ok());
        for (id, thread) in &self.threads {
            let clock = thread.call.as_ref().and_then(Call::waits_for);
            if clock.is_some_and(|clock| former[clock] != shifts[clock]) {
                let _ = ptrace::interrupt(*id);
            }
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
            crate::freezer::while_thawed(|| pause(Duration::from_micros(200)));
        }
    }

    fn resume_all(&mut self) {
        for (id, thread) in &mut self.threads {
            let Some(stop) = thread.stopped.take() else { continue };
            if let Some(mut at) = thread.entry.take()
                && let Some(memory) = self.processes.get(&thread.process)
            {
                if std::mem::take(&mut thread.is_new) {
                    renew_wait(*id, &mut at, memory);
                }
                thread.call = Call::of(&at, *id, memory);
                if self.go.contains(&thread.process) {
                    thread.calls = thread.calls.saturating_sub(1);
                    self.corrector
                        .findings
                        .extend((thread.calls == 0).then_some(Finding::Unwatched));
                }
                if let Some(call) = &mut thread.call {
                    if !matches!(call.kind, Kind::Patched(_) | Kind::ReadsOther(..)) {
                        thread.calls = u64::MAX;
                    }
                    self.corrector.enter(call, thread.process, &memory.file);
                }
            }
            thread.is_new |= thread.calls == 0;
            let _ = ptrace::resume(*id, stop, thread.calls > 0);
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
                    self.forget(id);
                    continue;
                }
                Stop::Exec(former) => {
                    self.threads.retain(|other, _| ![id, former].contains(other));
                    self.forget(id);
                    let patched = self.patch(id);
                    self.note(patched);
                }
                Stop::Spawned(child) if lives(child) => self.inherit(id, child),
                Stop::Call => drop(self.call(id)),
                Stop::Spawned(_) | Stop::Signal(_) | Stop::Paused | Stop::Idle => {}
            }
            self.thread(id).stopped = Some(stop);
        }
    }

    /// The memory of this process is gone.
    fn forget(&mut self, pid: u32) {
        self.processes.remove(&pid);
        self.go.remove(&pid);
        self.corrector.forget(pid);
    }

    /// A forked process has a copy of its parent's vDSO.
    fn inherit(&mut self, parent: u32, child: u32) {
        let (parent, child) = (self.thread(parent).process, self.thread(child).process);
        if self.processes.contains_key(&parent)
            && !self.processes.contains_key(&child)
            && let Ok(memory) = Memory::of(child)
            && memory.set(&self.plan, self.corrector.shifts).is_ok()
        {
            self.insert(child, memory);
        }
    }

    fn call(&mut self, id: u32) -> io::Result<()> {
        let at = ptrace::position(id)?;
        let thread = self.thread(id);
        if at.is_entry() {
            thread.entry = Some(at);
            return Ok(());
        }
        let (pid, Some(call)) = (thread.process, thread.call.take()) else { return Ok(()) };
        let Some(memory) = self.processes.get(&pid) else { return Ok(()) };
        let result = self.corrector.leave(&call, pid, &memory.file, at.number)?;
        // When raftq leaves, the monotonic clock goes back. A wait is not made longer by that.
        let is_kept = self.is_leaving && call.waits_for() == Some(MONOTONIC);
        if result == at.number || is_kept { Ok(()) } else { ptrace::set_result(id, result) }
    }
}

fn lives(id: u32) -> bool {
    Stat::of(id).is_some_and(|stat| stat.lives() && !stat.is_ending())
}

/// Whether a thread is on a CPU, or waits for one.
fn runs(id: u32) -> bool {
    raftq_common::process::read(id, "status").is_some_and(|it| it.contains("\nState:\tR"))
}
