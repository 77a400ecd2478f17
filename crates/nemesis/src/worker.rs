//! The threads that act on nodes, since that may be slow. The main thread hands over jobs and reads
//! their results later.
//!
//! Each node has a lane, whose jobs are done in order, and a second one for commands. Actions that
//! wait for the cluster share another lane: they may wait for a node that has to be resumed.

use super::host::{Host, Jobs};
use crossbeam_channel::{Receiver, Sender, TryRecvError, unbounded};
use raftq_common::Error;
use raftq_controller::job::{Failure, Job, JobResult};
use raftq_kernel::process::capabilities::limit_thread;
use raftq_kernel::recovery::record;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

/// The lanes. Dropping this gives up what is under way, and returns when no job acts any more.
pub(super) struct Worker {
    lanes: Vec<(Sender<Task>, JoinHandle<()>)>,
    shared: Arc<Shared>,
    results: Sender<(Job, JobResult)>,
    done: Receiver<(Job, JobResult)>,
    /// Each is disconnected when a container is back, or has failed to come back.
    returning: Vec<Receiver<()>>,
}

struct Shared {
    host: Arc<Host>,
    perform: Box<dyn Fn(&Job) -> JobResult + Send + Sync>,
    is_over: AtomicBool,
    /// Whether an undo has failed.
    is_halted: AtomicBool,
}

struct Task {
    job: Job,
    /// It waits until these are disconnected.
    after: Vec<Receiver<()>>,
    _until_done: Sender<()>,
}

impl Host {
    /// Starts the threads that do jobs on so many nodes.
    pub fn worker(self: &Arc<Self>, nodes: usize) -> Result<Box<dyn Jobs>, Error> {
        if let Some(simulated) = &self.simulated {
            return Ok(simulated.worker());
        }
        let host = Arc::clone(self);
        match Worker::start(self, nodes, move |job| job.carry_out(|part| host.perform(part))) {
            Ok(worker) => Ok(Box::new(worker)),
            Err(e) => Err(Error::new(format!("cannot start a thread for faults ({e})"))),
        }
    }
}

impl Worker {
    /// Starts the threads for so many nodes.
    pub(super) fn start(
        host: &Arc<Host>,
        nodes: usize,
        perform: impl Fn(&Job) -> JobResult + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let (results, done) = unbounded();
        let (is_over, is_halted) = Default::default();
        let (host, perform) = (Arc::clone(host), Box::new(perform));
        let shared = Arc::new(Shared { host, perform, is_over, is_halted });
        let lane = |name: &str| {
            let ((sender, tasks), shared, results) =
                (unbounded(), Arc::clone(&shared), results.clone());
            let thread = std::thread::Builder::new().name(name.into());
            Ok((sender, thread.spawn(move || shared.work(&tasks, &results))?))
        };
        let of_nodes = std::iter::repeat_n("raftq-faults", 2 * nodes);
        let names = ["raftq-requests", "raftq-slow"].into_iter().chain(of_nodes);
        let lanes = names.map(lane).collect::<io::Result<_>>()?;
        Ok(Self { lanes, shared, results, done, returning: Vec::new() })
    }
}

impl Jobs for Worker {
    fn order(&mut self, jobs: &[Job]) {
        self.returning.retain(|it| it.try_recv() == Err(TryRecvError::Empty));
        let earlier = self.returning.clone();
        for job in jobs {
            let (until_done, done) = unbounded();
            self.returning.extend((job.by_runtime && job.restores()).then_some(done));
            let after = if job.heals() { Vec::new() } else { earlier.clone() };
            let task = Task { job: job.clone(), after, _until_done: until_done };
            if self.lanes[job.lane()].0.send(task).is_err() {
                let _ = self
                    .results
                    .send((job.clone(), Err(Failure::Failed("its thread has ended".into()))));
            }
        }
    }

    fn done(&mut self) -> Option<(Job, JobResult)> {
        self.done.try_recv().ok()
    }
}

impl Shared {
    fn work(&self, tasks: &Receiver<Task>, results: &Sender<(Job, JobResult)>) {
        if let Some(needed) = self.host.capabilities() {
            limit_thread(needed, Some(&record::directory()));
        }
        for task in tasks {
            task.after.iter().flatten().for_each(drop);
            if self.is_over.load(Ordering::SeqCst) {
                continue;
            }
            let result = if self.is_halted.load(Ordering::SeqCst) && !task.job.heals() {
                Err(Failure::Failed("an earlier fault could not be undone".into()))
            } else {
                // The run waits for the result of each job.
                catch_unwind(AssertUnwindSafe(|| (self.perform)(&task.job)))
                    .unwrap_or_else(|_| Err(Failure::Left("its thread panicked".into())))
            };
            self.is_halted.fetch_or(matches!(result, Err(Failure::Left(_))), Ordering::SeqCst);
            let _ = results.send((task.job, result));
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // Queued jobs are not started, and the current ones end soon.
        self.shared.is_over.store(true, Ordering::SeqCst);
        self.shared.host.give_up();
        for (tasks, thread) in self.lanes.drain(..) {
            drop(tasks);
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_common::clock::wait_for;
    use raftq_controller::job::Success;
    use raftq_core::rules::table::ProcessAction::{
        self, Kill, Pause, Replace, Resume, Start, Transfer,
    };
    use std::time::Duration;

    const LIMIT: Duration = Duration::from_secs(10);

    /// A worker, the actions that it begins, and the results for which the action `stuck` waits.
    fn worker(stuck: ProcessAction) -> (Worker, Receiver<ProcessAction>, Sender<JobResult>) {
        let ((begun, seen), (release, released)) = (unbounded(), unbounded());
        let perform = move |job: &Job| {
            begun.send(job.action).expect("the test listens");
            let done = Ok(Success::default());
            if job.action == stuck { released.recv().unwrap_or(done) } else { done }
        };
        (Worker::start(&Arc::default(), 2, perform).expect("threads"), seen, release)
    }

    fn job(action: ProcessAction) -> Job {
        let (via, host, undo, by_runtime, keeps_down, overlap) = Default::default();
        Job {
            fault: 0,
            activation: 0,
            action,
            node: 0,
            via,
            host,
            undo,
            by_runtime,
            keeps_down,
            overlap,
        }
    }

    #[test]
    fn faults_that_wait_for_the_cluster_delay_no_others_and_end_with_the_run() {
        let (mut worker, seen, release) = worker(Replace);
        worker.order(&[job(Replace)]);
        assert_eq!(seen.recv_timeout(LIMIT), Ok(Replace));
        // Never started: it is queued after the first.
        worker.order(&[job(Transfer)]);
        worker.order(&[job(Resume)]);
        assert_eq!(seen.recv_timeout(LIMIT), Ok(Resume));
        let shared = Arc::clone(&worker.shared);
        let dropping = std::thread::spawn(move || drop(worker));
        let is_over = || shared.is_over.load(Ordering::SeqCst).then_some(());
        wait_for("the end", LIMIT, Duration::from_millis(1), is_over).expect("it is dropped");
        assert!(!dropping.is_finished(), "a job still acts on the cluster");
        drop(release);
        dropping.join().expect("no panic");
        assert_eq!(Arc::strong_count(&shared), 1);
        assert!(seen.try_recv().is_err(), "the transfer was not begun");
    }

    #[test]
    fn a_slow_node_delays_no_other() {
        let (mut worker, seen, _release) = worker(Pause);
        worker.order(&[job(Pause)]);
        assert_eq!(seen.recv_timeout(LIMIT), Ok(Pause));
        worker.order(&[Job { node: 1, ..job(Kill) }]);
        assert_eq!(seen.recv_timeout(LIMIT), Ok(Kill));
    }

    #[test]
    fn a_kill_through_a_runtime_does_not_overtake_a_resume() {
        let (mut worker, seen, _release) = worker(Replace);
        worker.order(&vec![job(Resume); 5_000]);
        worker.order(&[Job { by_runtime: true, ..job(Kill) }]);
        assert_eq!(seen.iter().position(|action| action == Kill), Some(5_000));
    }

    #[test]
    fn a_fault_waits_for_a_container_and_is_not_begun_if_that_stays_down() {
        let (mut worker, seen, release) = worker(Start);
        worker.order(&[Job { by_runtime: true, ..job(Start) }]);
        worker.order(&[Job { node: 1, ..job(Kill) }, Job { node: 1, ..job(Resume) }]);
        assert_eq!(seen.recv_timeout(LIMIT), Ok(Start));
        release.send(Err(Failure::Left("no such container".into()))).expect("it waits");
        assert_eq!(seen.recv_timeout(LIMIT), Ok(Resume));
    }

    #[test]
    fn every_action_is_slow_that_waits_for_the_cluster() {
        let slow = |action: &ProcessAction| job(*action).is_slow();
        let slow: Vec<&str> =
            ProcessAction::ALL.iter().filter(|one| slow(one)).map(|one| one.name()).collect();
        let expected = [
            "stop",
            "rolling restart",
            "replace",
            "add",
            "remove",
            "transfer",
            "compact",
            "defragment",
            "add learner",
            "promote",
            "upgrade",
            "downgrade",
        ];
        assert_eq!(slow, expected);
    }
}
