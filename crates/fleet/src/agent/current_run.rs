//! The run that an agent takes part in: carries out its requests, and removes what it has made.

use super::experiment::Experiment;
use super::hunting::{Hunting, Worker, default_jobs};
use super::limits::Allowed;
use super::uplink::{Inboxes, Uplink};
use super::{answer, busy, invalid, left, part, remote_session};
use crate::messages::{Attach, RequestBody, error};
use crate::{lock, validate};
use raftq_bus::{Bus, PublicKey, Reply};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_harness::owner::{Scratch, clean_scratch};
use raftq_nemesis::foreign::Foreign;
use raftq_results::directory::PCAP;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

/// The most requests that are carried out at a time.
const REQUESTS_MAX: usize = 16_384;

pub(super) struct Joined {
    pub(super) uplink: Uplink,
    /// Locked for as long as raftq is attached, and empty afterwards.
    attachment: Mutex<Option<Inboxes>>,
    processes: Arc<Foreign>,
    experiment: OnceLock<Experiment>,
    hunting: Mutex<Option<Arc<Hunting>>>,
    bus: Arc<Bus>,
    /// The key that jobs of a hunt have to be signed with.
    key: Option<PublicKey>,
    /// Captured packets, and the data and the log of a node.
    directory: Scratch,
}

impl Joined {
    pub(super) fn new(
        bus: &Arc<Bus>,
        agent: &str,
        run: String,
        timeout: Nanos,
        allowed: Allowed,
        key: Option<PublicKey>,
    ) -> io::Result<Self> {
        for removed in clean_scratch() {
            log::info!("removed {removed} of a raftq that was killed");
        }
        let directory = Scratch::new("rqagent").map_err(io::Error::other)?;
        fs::set_permissions(directory.path(), Permissions::from_mode(0o700))?;
        let (uplink, inboxes) = Uplink::new(bus, agent, run, timeout, allowed)?;
        Ok(Self {
            uplink,
            attachment: Mutex::new(Some(inboxes)),
            processes: Arc::default(),
            experiment: OnceLock::new(),
            hunting: Mutex::default(),
            bus: Arc::clone(bus),
            key,
            directory,
        })
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Carries out a request without waiting: all but those about the clock get a thread.
    pub(super) fn handle(
        self: Arc<Self>,
        asked: RequestBody,
        reply: Option<Reply>,
    ) -> Result<(), Error> {
        if matches!(asked, RequestBody::Time | RequestBody::Start(_)) {
            return self.carry_out(asked, reply);
        }
        // Each thread has a reference.
        if Arc::strong_count(&self) > REQUESTS_MAX {
            return Err(busy());
        }
        let work = move || {
            if let Err(error) = self.carry_out(asked, reply.clone()) {
                answer::<()>(reply, &Err(error));
            }
        };
        let thread = std::thread::Builder::new().name("raftq-request".into()).spawn(work);
        thread.map(drop).map_err(|e| error(format!("cannot start a thread ({e})")))
    }

    fn carry_out(&self, asked: RequestBody, reply: Option<Reply>) -> Result<(), Error> {
        match asked {
            RequestBody::Find { .. } | RequestBody::Join { .. } | RequestBody::Leave => {
                unreachable!("the main thread handles these")
            }
            RequestBody::Time => answer(reply, &Ok(clock::now_ns())),
            RequestBody::Start(at) => {
                self.uplink.start(at);
                answer(reply, &Ok(clock::now_ns()));
            }
            RequestBody::Repeat(number) => self.uplink.repeat(number),
            RequestBody::Attach(attach) => self.attach(&attach, reply)?,
            RequestBody::Node(node, request) => {
                self.uplink.has_here(node)?;
                answer(reply, &self.processes.serve(node, &request).map_err(error));
            }
            RequestBody::Capture(from) => answer(reply, &part(&self.directory().join(PCAP), from)),
            RequestBody::Prepare { adapter, places, node } => {
                let is_own = places[node].data.starts_with(self.directory());
                validate::must(is_own, "the directory of the node").map_err(invalid)?;
                places[node].check_unbound()?;
                places[node].check_unforwarded()?;
                let adapter = adapter.load().map_err(error)?;
                self.experiment
                    .get_or_init(|| Experiment::new(adapter, places, node, self.directory()));
                answer(reply, &Ok(()));
            }
            RequestBody::Experiment(step) => {
                self.experiment.get().ok_or_else(left)?.step(step, reply)?;
            }
            RequestBody::Hunt { jobs } => answer(reply, &self.hunt(jobs)),
            RequestBody::Finished => answer(reply, &Ok(self.hunting()?.finished())),
            RequestBody::Fetch { number, file, from } => {
                answer(reply, &self.hunting()?.fetch(number, &file, from));
            }
            RequestBody::Forget(number) => {
                answer(reply, &self.hunting().map(|it| it.forget(number)));
            }
        }
        Ok(())
    }

    /// Begins to take runs of a hunt, and returns how many at a time.
    fn hunt(&self, jobs: Option<u8>) -> Result<usize, Error> {
        let mut hunting = lock(&self.hunting);
        // After `leave` there is no directory.
        if hunting.is_some() || !self.directory().is_dir() {
            return Err(left());
        }
        let jobs = jobs.map_or_else(default_jobs, usize::from);
        let (key, subject) = (self.key.clone(), format!("work.{}", self.uplink.run));
        let (queue, directory) = (self.bus.queue()?, self.directory().to_owned());
        *hunting = Some(Arc::new(Hunting::start(Worker { queue, key, subject, jobs, directory })?));
        Ok(jobs)
    }

    fn hunting(&self) -> Result<Arc<Hunting>, Error> {
        lock(&self.hunting).clone().ok_or_else(left)
    }

    /// Attaches, and returns after detaching.
    fn attach(&self, attach: &Attach, reply: Option<Reply>) -> Result<(), Error> {
        let mut attachment = lock(&self.attachment);
        let inboxes = attachment.take().ok_or_else(left)?;
        let (host, pcap) = (Arc::clone(&self.processes), self.directory().join(PCAP));
        remote_session::run(&self.uplink, inboxes, attach, host, &pcap, reply)
    }

    /// Returns when the rules are removed, paused processes run, and started ones have ended.
    pub(super) fn leave(&self) {
        self.processes.give_up();
        self.uplink.end();
        lock(&self.attachment).take();
        self.processes.close();
        if let Some(experiment) = self.experiment.get() {
            experiment.end();
        }
        let hunting = lock(&self.hunting);
        hunting.iter().for_each(|it| it.end());
        // A client's call may keep the rest for a while.
        let _ = fs::remove_dir_all(self.directory());
    }
}
