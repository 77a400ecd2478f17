//! `raftq agent`: waits on a host for controllers, and takes part in one run at a time.
//!
//! If the controller or the server is out of reach for too long, the agent leaves the run: the
//! rules are removed, paused processes continue, and nodes of an experiment are ended.
//!
//! ```text
//! admission.rs       lets only signed messages in, and each only once (replays.rs)
//! limits.rs          the limits that the host sets
//! current_run.rs     the requests of one run
//! uplink.rs          its connection to the controller: pings, orders, news
//! remote_session.rs  an ordinary attached raftq (`control/`) that follows these orders
//! experiment.rs      the node and the clients of `raftq run`
//! hunting.rs         whole runs of `raftq hunt`
//! ```

mod admission;
mod current_run;
mod experiment;
pub mod hunting;
mod limits;
mod remote_session;
mod replays;
mod uplink;

pub use limits::Allowed;

use super::messages::{Found, HELLO, Part, Present, Request, RequestBody, encode, error};
use super::{NO_LOGIN, host_name, lock, no_key, signed, validate};
use admission::Gate;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use current_run::Joined;
use raftq_attach::closed_connections::{self, Ends};
use raftq_bus::{Access, Bus, PublicKey, Received, Reply};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::status;
use raftq_core::rules::table::Node;
use raftq_datapath::mailbox::{self, Post};
use raftq_kernel::doctor;
use raftq_kernel::net::topology;
use raftq_kernel::poll::{self, Poller};
use raftq_kernel::process::signals::{SignalPhase, SignalRequest, Signals};
use raftq_kernel::recovery::clean;
use serde::Serialize;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// What an agent prints when it is ready.
pub(super) const READY: &str = "serves the fleet";

/// How often it is checked whether the controller is there.
const LOOK: Nanos = Nanos::from_millis(100);

/// How long to wait before the server is tried again.
const AGAIN: Nanos = Nanos::from_secs(1);

/// The most bytes of a file in one response. A server takes a megabyte by default.
const PART: usize = 256 << 10;

/// The options of an agent.
#[derive(Clone, Debug, clap::Args)]
#[group(id = "agent")]
pub struct Options {
    /// The name of this host in results [default: its host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The address by which nodes on other hosts reach this one, for experiments [default: the one
    /// that the NATS server sees]
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// Follow only orders that are signed by the controller whose public key is in this file;
    /// `raftq fleet keys` creates it
    #[arg(long, value_name = "FILE")]
    controller_key: Option<PathBuf>,
    #[command(flatten)]
    allowed: Allowed,
}

impl Options {
    /// Reads the controller's key, if there is one.
    pub fn key(&self) -> raftq_common::Result<Option<PublicKey>> {
        self.controller_key.as_deref().map(PublicKey::read).transpose()
    }
}

/// What the handlers of messages leave to the main thread.
enum Task {
    Hello,
    Find(Vec<Node>),
    Join(String, Nanos),
    Leave(String),
}

type Tasks = Post<(Task, Option<Reply>)>;

/// The run that handlers pass messages on to.
type Current = Arc<Mutex<Option<Arc<Joined>>>>;

struct Agent<'a> {
    id: String,
    name: String,
    options: &'a Options,
    bus: Arc<Bus>,
    gate: Arc<Gate>,
    current: Current,
}

/// Serves controllers until a signal comes.
pub fn serve(access: &Access, options: &Options, key: Option<PublicKey>) -> Result<(), Error> {
    doctor::privileged()?;
    let unable = |e: io::Error| error(format!("cannot wait ({e})"));
    let signals = Signals::block().map_err(unable)?;
    let name = options.name.clone().unwrap_or_else(host_name);
    clean_up();
    let Some(bus) = connect(access, &name, &signals) else { return Ok(()) };
    let is_open = bus.is_open_to_all(access);
    if is_open {
        say(&format!("warning: {NO_LOGIN}"));
    }
    match &key {
        Some(key) => say(&format!("follows only the controller with the key {key}")),
        None => say(&format!("warning: {}", no_key(is_open, options.allowed.programs()))),
    }
    let id = signed::new_id().map_err(unable)?;
    let (bus, gate) = (Arc::new(bus), Arc::new(Gate::new(key)));
    let agent = Agent { id, name, options, bus, gate, current: Current::default() };
    let (tasks, inbox) = mailbox::post(1_024).map_err(unable)?;
    agent.listen(tasks).map_err(error)?;
    say(&format!("{} {READY} at {access}", agent.name));
    let mut poller = Poller::new().map_err(unable)?;
    poller.add(signals.as_fd()).map_err(unable)?;
    poller.add(inbox.bell.as_fd()).map_err(unable)?;
    loop {
        poller.wait(LOOK).map_err(unable)?;
        if signals.next(SignalPhase::Agent, say) == Some(SignalRequest::End) {
            agent.leave("the agent exits");
            return Ok(());
        }
        let silent =
            lock(&agent.current).as_ref().and_then(|run| run.uplink.overdue(clock::now_ns()));
        if let Some(seconds) = silent.map(Nanos::as_secs_f64) {
            agent.leave(&format!("its controller was out of reach for {seconds:.1} s"));
        }
        inbox.open();
        while let Some((task, reply)) = inbox.take() {
            agent.work(task, reply);
        }
    }
}

/// Does what `raftq clean` does: a former agent may have been killed with all its helpers. An agent
/// that cannot remove something still serves.
fn clean_up() {
    match clean::clean_all() {
        Ok(report) => report.to_string().lines().for_each(|line| say(&format!("clean: {line}"))),
        Err(error) => say(&format!("warning: cannot clean: {error}")),
    }
    match raftq_harness::clean() {
        Ok(left) => left.iter().for_each(|what| say(&format!("clean: removed {what}"))),
        Err(e) => say(&format!("warning: cannot clean: {e}")),
    }
}

/// Connects as soon as the server is there. `None` if a signal came first.
fn connect(access: &Access, name: &str, signals: &Signals) -> Option<Bus> {
    let mut said = String::new();
    loop {
        let opened = Bus::connect(access, &format!("raftq agent {name}"));
        match opened {
            Ok(opened) => return Some(opened),
            Err(e) if e.to_string() != said => {
                said = e.to_string();
                say(&format!("{said}; trying again"));
            }
            Err(_) => {}
        }
        let until = clock::now_ns() + AGAIN;
        while clock::now_ns() < until {
            if signals.next(SignalPhase::Agent, say) == Some(SignalRequest::End) {
                return None;
            }
            poll::pause(LOOK);
        }
    }
}

impl Agent<'_> {
    /// Starts to handle messages.
    fn listen(&self, tasks: Tasks) -> raftq_common::Result<()> {
        let (post, current) = (tasks.clone(), Arc::clone(&self.current));
        let (gate, allowed) = (Arc::clone(&self.gate), self.options.allowed.clone());
        self.bus.listen(&format!("agent.{}", self.id), move |message| {
            let request = admit(&gate, &allowed, &message);
            if let Err(error) = request.and_then(|it| route(it, message.reply(), &post, &current)) {
                answer::<()>(message.reply(), &Err(error));
            }
        })?;
        let (gate, current) = (Arc::clone(&self.gate), Arc::clone(&self.current));
        self.bus.listen("run.*", move |message| {
            let came = clock::now_ns();
            if let Some(run) = joined(&current, message.subject.trim_start_matches("run."))
                // After this host was frozen, the messages that have waited are too old.
                && run.uplink.overdue(came).is_none()
                && let Ok(to_all) = gate.to_all(&run.uplink.run, &message)
            {
                run.uplink.receive(to_all, came, message.reply());
            }
        })?;
        // Last, because after this it may be asked anything.
        self.bus.listen(HELLO, move |message| drop(tasks.send((Task::Hello, message.reply()))))
    }

    fn work(&self, task: Task, reply: Option<Reply>) {
        match task {
            Task::Hello => match (self.present(), reply) {
                (Ok(present), Some(reply)) => reply.send(encode(&present)),
                (Ok(_), None) => {}
                (Err(e), _) => log::warn!("cannot create a challenge ({e})"),
            },
            Task::Find(nodes) => answer(reply, &look_for(&nodes)),
            Task::Join(run, timeout) => {
                self.leave("another controller has taken over");
                say(&format!("joining run {run}"));
                let allowed = self.options.allowed.clone();
                let joined =
                    Joined::new(&self.bus, &self.id, run, timeout, allowed, self.gate.key.clone());
                let directory = joined.map(|joined| {
                    lock(&self.current).insert(Arc::new(joined)).directory().to_owned()
                });
                answer(reply, &directory.map_err(error));
            }
            Task::Leave(run) => {
                if joined(&self.current, &run).is_some() {
                    self.leave("its controller has ended it");
                }
                answer(reply, &Ok(()));
            }
        }
    }

    /// Leaves the run, if there is one. Returns when everything of it is removed.
    fn leave(&self, why: &str) {
        let Some(joined) = lock(&self.current).take() else { return };
        joined.leave();
        say(&format!("left run {}, because {why}", joined.uplink.run));
    }

    fn present(&self) -> io::Result<Present> {
        Ok(Present {
            agent: self.id.clone(),
            host: self.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            address: self.options.address.or_else(|| self.bus.own_address()),
            challenge: self.gate.challenge()?,
            controller: self.gate.key.as_ref().map(PublicKey::to_string),
            programs: self.options.allowed.programs(),
            nodes: Found::new(),
            closed: Vec::new(),
        })
    }
}

fn look_for(nodes: &[Node]) -> Result<(Found, Vec<Ends>), Error> {
    let found = topology::look_for(nodes)?.into_iter().map(|one| one.map_err(|e| e.message));
    Ok((found.collect(), closed_connections::towards(nodes)))
}

/// Reads a request that is signed, new, valid and allowed.
fn admit(gate: &Gate, allowed: &Allowed, message: &Received) -> Result<Request, Error> {
    let request = gate.request(message)?;
    let checked = validate::request(&request.asked).map_err(invalid);
    checked.and_then(|()| allowed.request(&request.asked)).inspect_err(|why| {
        gate.refuse(&why.message);
    })?;
    Ok(request)
}

/// Passes a request on to the main thread or to its run.
fn route(
    Request { run, asked }: Request,
    reply: Option<Reply>,
    tasks: &Tasks,
    current: &Current,
) -> Result<(), Error> {
    let task = match asked {
        RequestBody::Find { nodes, .. } => Task::Find(nodes),
        RequestBody::Join { timeout, .. } => Task::Join(run, timeout),
        RequestBody::Leave => Task::Leave(run),
        asked => return joined(current, &run).ok_or_else(left)?.handle(asked, reply),
    };
    tasks.send((task, reply)).map_err(|_| busy())
}

fn busy() -> Error {
    error("its agent has too many requests")
}

/// The refusal of a value that `validate.rs` has named.
fn invalid(what: impl std::fmt::Display) -> Error {
    error(format!("its agent finds that {what} is not valid"))
}

fn joined(current: &Current, run: &str) -> Option<Arc<Joined>> {
    lock(current).clone().filter(|joined| joined.uplink.run == run)
}

fn left() -> Error {
    Error::with_hint("its agent has left this run", "see the log of `raftq agent` there")
}

fn answer<T: Serialize>(reply: Option<Reply>, result: &Result<T, Error>) {
    if let Some(reply) = reply {
        reply.send(encode(result));
    }
}

/// Reads a part of a file.
fn part(path: &Path, from: u64) -> Result<Part, Error> {
    let read = || -> io::Result<Part> {
        let file = File::open(path)?;
        let mut bytes = vec![0; PART];
        let len = file.read_at(&mut bytes, from)?;
        Ok(Part { size: file.metadata()?.len(), base64: BASE64_STANDARD.encode(&bytes[..len]) })
    };
    read().map_err(|e| error(format!("cannot read {} ({e})", path.display())))
}

fn say(line: &str) {
    status::put(&format!("raftq agent: {line}\n"));
}
