//! Takes runs of a hunt from the work queue, and makes each as a `raftq run` on this host.

use super::{left, part, say};
use crate::messages::{Finished, Pace, Part, Work, decode, error};
use crate::{lock, signed, validate};
use nix::sys::signal::Signal;
use raftq_bus::{Job, PublicKey, Queue};
use raftq_common::Error;
use raftq_common::clock::{Deadline, pause};
use raftq_harness::process::{Launch, Process};
use raftq_results::directory::REPORT;
use std::collections::{BTreeMap, HashSet};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// The longest time between two looks at the runs, and between two signs of life to the queue.
const LOOK: Duration = Duration::from_millis(250);

/// How long a run may take to clean up.
const CLEANING: Duration = Duration::from_secs(15);

/// The runs that have ended, until the controller has fetched them.
type Ended = Arc<Mutex<BTreeMap<u64, (Finished, Job)>>>;

/// This host's part in a hunt.
pub(super) struct Hunting {
    directory: PathBuf,
    ended: Ended,
    stop: Arc<AtomicBool>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// What the thread owns.
pub(super) struct Worker {
    pub(super) queue: Queue,
    pub(super) key: Option<PublicKey>,
    /// The subject of this hunt's jobs.
    pub(super) subject: String,
    pub(super) jobs: usize,
    pub(super) directory: PathBuf,
}

struct Running {
    number: u64,
    job: Job,
    process: Process,
    deadline: Deadline,
}

impl Hunting {
    pub(super) fn start(worker: Worker) -> Result<Self, Error> {
        let (ended, stop) = (Ended::default(), Arc::new(AtomicBool::new(false)));
        let (directory, shared) =
            (worker.directory.clone(), (Arc::clone(&ended), Arc::clone(&stop)));
        let thread = std::thread::Builder::new().name("raftq-hunt".into());
        let thread = thread.spawn(move || worker.work(&shared.0, &shared.1)).map_err(error)?;
        Ok(Self { directory, ended, stop, thread: Mutex::new(Some(thread)) })
    }

    pub(super) fn finished(&self) -> Vec<Finished> {
        lock(&self.ended).values().map(|(finished, _)| finished.clone()).collect()
    }

    pub(super) fn fetch(&self, number: u64, file: &str, from: u64) -> Result<Part, Error> {
        let is_listed = |it: &(Finished, Job)| it.0.files.iter().any(|name| name == file);
        if !lock(&self.ended).get(&number).is_some_and(is_listed) {
            return Err(left());
        }
        part(&self.directory.join(format!("{number}/run/{file}")), from)
    }

    pub(super) fn forget(&self, number: u64) {
        let forgotten = lock(&self.ended).remove(&number);
        if let Some((_, job)) = forgotten {
            job.finish();
            let _ = fs::remove_dir_all(self.directory.join(number.to_string()));
        }
    }

    /// Returns when all runs have ended.
    pub(super) fn end(&self) {
        self.stop.store(true, Ordering::Relaxed);
        let thread = lock(&self.thread).take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            log::error!("the thread of the hunt panicked");
        }
    }
}

impl Worker {
    fn work(&self, ended: &Ended, stop: &AtomicBool) {
        let (mut running, mut taken) = (Vec::<Running>::new(), HashSet::new());
        while !stop.load(Ordering::Relaxed) {
            let is_over =
                |run: &mut Running| run.process.ended().is_some() || run.deadline.passed();
            for run in running.extract_if(.., is_over) {
                let (finished, job) = self.finish(run);
                lock(ended).insert(finished.number, (finished, job));
            }
            for run in &running {
                run.job.keep();
            }
            lock(ended).values().for_each(|(_, job)| job.keep());
            match (running.len() < self.jobs).then(|| self.queue.take(LOOK)) {
                Some(Ok(Some(job))) => match self.begin(job, &mut taken) {
                    Ok(run) => running.extend(run),
                    Err(why) => say(&format!("warning: a run of the hunt was not made: {why}")),
                },
                Some(Ok(None)) => {}
                // If the server stays away, so does the controller, and the agent leaves.
                Some(Err(_)) | None => pause(LOOK),
            }
        }
        for run in &running {
            let _ = run.process.signal(Signal::SIGTERM);
        }
        for run in running {
            self.finish(run);
        }
    }

    /// Starts a job that the controller has signed for this hunt, unless it was started before.
    fn begin(&self, job: Job, taken: &mut HashSet<u64>) -> Result<Option<Running>, Error> {
        let opened = signed::open(self.key.as_ref(), &self.subject, job.body());
        let Some((_, body)) = opened.filter(|_| job.subject() == self.subject) else {
            job.finish();
            return Err(error("the controller has not signed it for this hunt"));
        };
        let Work { number, scenario, timeout, pace } = decode(body)?;
        if !taken.insert(number) {
            return Ok(None);
        }
        let directory = self.directory.join(number.to_string());
        let file = directory.join("scenario.yaml");
        fs::create_dir(&directory).and_then(|()| fs::write(&file, scenario)).map_err(error)?;
        let process = Process::spawn(launch(&file, &directory, pace)?)?;
        say(&format!("making run {number} of the hunt"));
        Ok(Some(Running { number, job, process, deadline: Deadline::after(timeout) }))
    }

    /// Ends a run, if it has not ended.
    fn finish(&self, Running { number, job, mut process, .. }: Running) -> (Finished, Job) {
        let code = process.ended().and_then(|status| status.code());
        let _ = process.signal(Signal::SIGTERM);
        if process.wait(CLEANING).is_err() {
            let _ = process.kill();
            let _ = raftq_harness::clean();
        }
        let run = self.directory.join(format!("{number}/run"));
        let listed = |inside: &'static str| {
            let all = run.join(inside).read_dir().into_iter().flatten().flatten();
            let plain = all.filter(|it| it.file_type().is_ok_and(|kind| kind.is_file()));
            plain.map(move |it| format!("{inside}{}", it.file_name().to_string_lossy()))
        };
        let is_wanted = |name: &String| name != REPORT && validate::file_of_run(name).is_ok();
        let files = listed("").chain(listed("nodes/")).filter(is_wanted).collect();
        (Finished { number, code, errors: process.stderr(), files }, job)
    }
}

/// The process that runs a scenario, into `run` in a directory.
pub fn launch(scenario: &Path, directory: &Path, pace: Option<Pace>) -> Result<Launch, Error> {
    let mut args: Vec<OsString> =
        ["run", "--quiet", "--capture=none", "--out"].map(Into::into).into();
    args.extend([directory.join("run").into(), scenario.into()]);
    if let Some(Pace { episodes_for, poll_every }) = pace {
        args.push(format!("--episodes-for={}ms", episodes_for.as_millis().max(1)).into());
        args.push(format!("--poll-every={}ms", poll_every.as_millis().max(1)).into());
    }
    let program =
        std::env::current_exe().map_err(|e| error(format!("cannot find raftq itself: {e}")))?;
    Ok(Launch {
        name: "raftq run".into(),
        program,
        args,
        env: Vec::new(),
        netns: None,
        stdout: "/dev/null".into(),
        stderr: directory.join("errors"),
        ended_by: Signal::SIGTERM,
    })
}

/// How many clusters a host runs at a time, unless the user says otherwise.
#[must_use]
pub fn default_jobs() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(16)
}
