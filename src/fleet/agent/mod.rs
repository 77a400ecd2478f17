//! `raftq agent`: waits on a host for controllers, and takes part in one run at a time.
//!
//! If the controller or the server is out of reach for too long, the agent leaves the run: the
//! rules are removed, paused processes continue, and nodes of an experiment are ended.
//!
//! ```text
//! joined.rs       the requests of one run
//! uplink.rs       its connection to the controller: pings, orders, news
//! led.rs          an ordinary attached raftq (`control/`) that follows these orders
//! experiment.rs   the node and the clients of `raftq run`
//! ```

mod experiment;
mod joined;
mod led;
mod uplink;

use super::messages::{Asked, FIND, Find, Part, Present, Request, decode, encode, trouble};
use super::{host_name, lock};
use crate::control::status;
use crate::datapath::mailbox::{self, Post};
use crate::kernel::poll::{self, Poller};
use crate::kernel::signals::{Signals, Wish};
use crate::kernel::trouble::Trouble;
use crate::kernel::{clock, doctor, record, topology};
use crate::time::Nanos;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use joined::Joined;
use raftq_bus::{Access, Bus, Received, Reply};
use serde::Serialize;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// What an agent prints when it is ready.
pub(super) const READY: &str = "serves the fleet";

/// How often it is checked whether the controller is there.
const LOOK: Nanos = Nanos::from_millis(100);

/// How long to wait before the server is tried again.
const AGAIN: Nanos = Nanos::from_secs(1);

/// The most bytes of a file in one answer. A server takes a megabyte by default.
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
    /// Refuse `raftq run` and rules with `command`, which start programs as root
    #[arg(long)]
    attach_only: bool,
}

/// What the handlers of messages leave to the main thread.
enum Task {
    Find(Find),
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
    current: Current,
}

/// Serves controllers until a signal comes.
pub fn serve(access: &Access, options: &Options) -> Result<(), Trouble> {
    doctor::privileged()?;
    let unable = |e: io::Error| trouble(format!("cannot wait ({e})"));
    let signals = Signals::block().map_err(unable)?;
    let name = options.name.clone().unwrap_or_else(host_name);
    let Some(bus) = connect(access, &name, &signals) else { return Ok(()) };
    if bus.is_open_to_all() {
        let may = if options.attach_only { "end processes" } else { "run programs as root" };
        say(&format!("warning: the server needs no login: all who reach it can {may} here"));
    }
    let id = record::new_run_id().map_err(unable)?;
    let agent = Agent { id, name, options, bus: Arc::new(bus), current: Current::default() };
    let (tasks, inbox) = mailbox::post(1_024).map_err(unable)?;
    agent.listen(tasks).map_err(trouble)?;
    say(&format!("{} {READY} at {access}", agent.name));
    let mut poller = Poller::new().map_err(unable)?;
    poller.add(signals.as_fd()).map_err(unable)?;
    poller.add(inbox.bell.as_fd()).map_err(unable)?;
    loop {
        poller.wait(LOOK).map_err(unable)?;
        if std::iter::from_fn(|| signals.next()).any(|wish| wish == Wish::End) {
            agent.leave("the agent exits");
            return Ok(());
        }
        let silent = lock(&agent.current).as_ref().and_then(|run| run.uplink.overdue(clock::now()));
        if let Some(seconds) = silent.map(Nanos::as_secs_f64) {
            agent.leave(&format!("its controller was out of reach for {seconds:.1} s"));
        }
        inbox.open();
        while let Some((task, reply)) = inbox.take() {
            agent.work(task, reply);
        }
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
        let until = clock::now() + AGAIN;
        while clock::now() < until {
            if signals.next() == Some(Wish::End) {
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
        self.bus.listen(&format!("agent.{}", self.id), move |message| {
            if let Err(trouble) = route(&message, &post, &current) {
                answer::<()>(message.reply(), &Err(trouble));
            }
        })?;
        let current = Arc::clone(&self.current);
        self.bus.listen("run.*", move |message| {
            if let Some(run) = joined(&current, message.subject.trim_start_matches("run.")) {
                run.uplink.receive(&message);
            }
        })?;
        // Last, because after this it may be asked anything.
        self.bus.listen(FIND, move |message| match decode(&message.body) {
            Ok(find) => drop(tasks.send((Task::Find(find), message.reply()))),
            Err(why) => log::warn!("{why}"),
        })
    }

    fn work(&self, task: Task, reply: Option<Reply>) {
        match task {
            Task::Find(find) => {
                if let Some(reply) = reply {
                    reply.send(encode(&self.present(&find)));
                }
            }
            Task::Join(run, patience) => {
                self.leave("another controller has taken over");
                say(&format!("joining run {run}"));
                let joined =
                    Joined::new(&self.bus, &self.id, run, patience, self.options.attach_only);
                let folder = joined
                    .map(|joined| lock(&self.current).insert(Arc::new(joined)).folder().to_owned());
                answer(reply, &folder.map_err(trouble));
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

    fn present(&self, find: &Find) -> Present {
        let nodes = match topology::look_for(&find.nodes) {
            Ok(found) => found.into_iter().map(|one| one.map_err(|e| e.cause)).collect(),
            Err(e) => vec![Err(e.to_string()); find.nodes.len()],
        };
        Present {
            agent: self.id.clone(),
            host: self.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            address: self.options.address.or_else(|| self.bus.own_address()),
            nodes,
        }
    }
}

/// Passes a request on to the main thread or to its run.
fn route(message: &Received, tasks: &Tasks, current: &Current) -> Result<(), Trouble> {
    let Request { run, asked } = decode(&message.body)?;
    let task = match asked {
        Asked::Join(patience) => Task::Join(run, patience),
        Asked::Leave => Task::Leave(run),
        asked => return joined(current, &run).ok_or_else(left)?.handle(asked, message.reply()),
    };
    tasks.send((task, message.reply())).map_err(|_| trouble("its agent has too many requests"))
}

fn joined(current: &Current, run: &str) -> Option<Arc<Joined>> {
    lock(current).clone().filter(|joined| joined.uplink.run == run)
}

fn left() -> Trouble {
    Trouble::new("its agent has left this run", "see the log of `raftq agent` there")
}

fn answer<T: Serialize>(reply: Option<Reply>, result: &Result<T, Trouble>) {
    if let Some(reply) = reply {
        reply.send(encode(result));
    }
}

/// Reads a part of a file.
fn part(path: &Path, from: u64) -> Result<Part, Trouble> {
    let read = || -> io::Result<Part> {
        let file = File::open(path)?;
        let mut bytes = vec![0; PART];
        let len = file.read_at(&mut bytes, from)?;
        Ok(Part { size: file.metadata()?.len(), base64: BASE64_STANDARD.encode(&bytes[..len]) })
    };
    read().map_err(|e| trouble(format!("cannot read {} ({e})", path.display())))
}

fn say(line: &str) {
    status::put(&format!("raftq agent: {line}\n"));
}
