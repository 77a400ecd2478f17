//! The raftq that a person runs: finds the agents, has them attach, and takes the place of the
//! verdict loop for everything above.
//!
//! ```text
//! owner.rs           one controller at a time
//! discovery.rs       finds the agents
//! placement.rs       which node is on which host
//! link.rs            requests to one agent
//! attaching.rs       attaches all hosts, and starts their clocks together
//! hosts/             the thread that speaks to the agents from then on (host.rs: one of them)
//! merged_rules.rs    rules that are active on several hosts, as one
//! machine.rs         nodes of an experiment
//! clients.rs         its clients
//! hunting.rs         the runs of a hunt
//! captures.rs        captured packets of all hosts (progress_bar.rs: a progress bar)
//! ```

mod attaching;
mod captures;
mod clients;
mod discovery;
mod host;
mod hosts;
pub mod hunting;
mod link;
mod machine;
mod merged_rules;
mod owner;
mod placement;
mod progress_bar;

use super::messages::{CONTROLLER, Present, RequestBody, ToAll, decode, encode, error};
use super::signed::{Signer, new_id};
use super::validate;
use host::Host;
use hosts::Incoming;
use link::{ACT, ANSWER, Link, ask_each};
use raftq_attach::outcome::uncaptured;
use raftq_bus::{Access, Bucket, Bus};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_datapath::mailbox::{self, Inbox};
use raftq_datapath::remote_reports::Live;
use raftq_harness::adapter::{Adapter, NodePlace};
use raftq_harness::clients::Sessions;
use raftq_harness::cluster::{self, Cluster, Machine};
use raftq_kernel::poll;
use raftq_nemesis::foreign::Foreign;
use raftq_results::outcome::Outcome;
use std::cell::{Cell, RefCell};
use std::fs::File;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// The longest time between two pings.
const PING: Nanos = Nanos::from_millis(500);

/// How long round trips are measured after a live view has asked for them.
const WATCHED: Nanos = Nanos::from_secs(10);

/// How to control a fleet.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Its server.
    pub access: Access,
    /// After this long out of reach, a host removes its rules.
    pub timeout: Nanos,
    /// Whether the clients of an experiment call from the hosts.
    pub spreads_clients: bool,
}

/// The control of a fleet, for one run. Dropping it makes the agents leave that run.
pub struct Fleet {
    settings: Settings,
    bucket: Bucket,
    /// The revision of the entry that makes this raftq the controller.
    claim: u64,
    run: String,
    signer: Arc<Signer>,
    incoming: Cell<Option<Inbox<(String, Incoming)>>>,
    live: Live,
    joined: RefCell<Vec<Link>>,
    /// The agent of each node, once raftq is attached.
    agents: Arc<OnceLock<Vec<Link>>>,
    /// The file for captured packets, its largest size, and the time of day of the common start.
    capture: Cell<Option<(File, u64, Nanos)>>,
    detached: Arc<OnceLock<Vec<Host>>>,
    bus: Arc<Bus>,
}

impl Fleet {
    /// Connects to the fleet's server, and becomes the fleet's only controller.
    pub fn connect(settings: Settings) -> Result<Self, Error> {
        let run = new_id().map_err(error)?;
        let signer = Arc::new(Signer::new(settings.access.signer().map_err(error)?));
        let bus = Bus::connect(&settings.access, "raftq").map_err(|e| {
            Error::with_hint(e.to_string(), "check --fleet and the login, and that the server runs")
        })?;
        let bucket = bus.bucket().map_err(error)?;
        let incoming = listen(&bus, &run)?;
        let claim = owner::claim(&bus, &bucket, &run)?;
        let live = Live::default();
        let gauges = live.clone();
        let period = PING.min(Nanos(settings.timeout.0 / 6)).into();
        let (own, to) = (Arc::clone(&signer), format!("run.{run}"));
        bus.send_every(period, &format!("run.{run}"), &format!("control.{run}"), move || {
            let wants_trips =
                gauges.lock().watched.is_some_and(|at| clock::now_ns() < at + WATCHED);
            own.seal(&to, &encode(&ToAll::Ping { sent: clock::now_ns(), wants_trips }))
        });
        Ok(Self {
            settings,
            bucket,
            claim,
            run,
            signer,
            incoming: Cell::new(Some(incoming)),
            live,
            joined: RefCell::default(),
            agents: Arc::default(),
            capture: Cell::default(),
            detached: Arc::default(),
            bus: Arc::new(bus),
        })
    }

    /// The nodes of a running cluster, on whatever host they are.
    pub fn foreign(&self) -> Foreign {
        let agents = Arc::clone(&self.agents);
        Foreign::remote(move |node, request| {
            let agent = &agents.get().ok_or("raftq is not attached")?[node];
            agent.ask(RequestBody::Node(node, request), ACT).map_err(|e| e.to_string())
        })
    }

    /// Prepares a cluster with one node on each of the first hosts, in the order of their names.
    pub fn prepare(
        &self,
        adapter: &Adapter,
        options: &cluster::Options,
    ) -> raftq_common::Result<Cluster> {
        let present = self.greet(options.nodes)?;
        let hosts = placement::for_nodes(present, options.nodes)?;
        let directories = self.join(hosts.iter().map(|(agent, _)| agent))?;
        for ((agent, _), directory) in hosts.iter().zip(&directories) {
            validate::directory(directory).map_err(|_| {
                let (host, directory) = (&agent.host, directory.display());
                let hint = "give its agent a TMPDIR without spaces or special characters";
                Error::with_hint(format!("{host}: {directory} cannot be used for a node"), hint)
            })?;
        }
        let homes =
            hosts.iter().zip(directories).map(|((_, ip), directory)| (*ip, directory.join("data")));
        let machine = |places: &[NodePlace], node: usize| {
            let link = self.joined.borrow()[node].clone();
            let portable = Box::new(adapter.portable());
            link.ask::<()>(
                RequestBody::Prepare { adapter: portable, places: places.to_vec(), node },
                ACT,
            )?;
            let remote = machine::Remote::new(link, adapter.clone(), places[node].name.clone())?;
            Ok(Box::new(remote) as Box<dyn Machine>)
        };
        Cluster::prepare_on(homes.collect(), &machine, adapter, options)
    }

    /// Connections for the clients of that cluster, if they are to call from its hosts.
    pub fn sessions(&self, cluster: &Cluster) -> Option<Sessions> {
        self.settings
            .spreads_clients
            .then(|| clients::sessions(self.joined.borrow().clone(), cluster))
    }

    /// Asks each agent whether it still takes part. Returns why the first one does not.
    pub fn lost(&self) -> Option<String> {
        let limit = clock::now_ns() + self.settings.timeout;
        let joined = self.joined.borrow();
        for link in joined.iter() {
            while !link.is_lost()
                && let Err(error) = link.ask::<Nanos>(RequestBody::Time, ANSWER)
            {
                if clock::now_ns() > limit {
                    let _ = link.lost.set(format!("a host was lost: {error}"));
                }
                poll::pause(Nanos::from_millis(100));
            }
        }
        joined.iter().find_map(|link| link.lost.get().cloned())
    }

    /// After detaching, fetches the packets that the hosts have captured.
    pub fn collect(&self, outcome: &mut Outcome) {
        if let (Some((file, max, start)), Some(hosts)) = (self.capture.take(), self.detached.get())
        {
            let lead = hosts.first().map_or(Nanos::ZERO, |host| host.lead);
            let captured = captures::collect(hosts, &file, max, start + lead);
            outcome.warnings.extend(uncaptured(&captured));
            outcome.capture = Some(captured);
        }
    }

    /// Has these agents join the run. Returns their directories.
    fn join<'a>(&self, agents: impl Iterator<Item = &'a Present>) -> Result<Vec<PathBuf>, Error> {
        let agents: Vec<&Present> = agents.collect();
        self.warn_of_missing_keys(&agents);
        let mut joined = self.joined.borrow_mut();
        *joined = agents.iter().map(|agent| self.link(agent)).collect();
        let timeout = self.settings.timeout;
        let join =
            |agent: &&Present| RequestBody::Join { challenge: agent.challenge.clone(), timeout };
        let asked = joined.iter().zip(agents.iter().map(join));
        Ok(ask_each(asked, ACT)?.into_iter().map(|(directory, _)| directory).collect())
    }

    fn link(&self, agent: &Present) -> Link {
        Link {
            bus: Arc::clone(&self.bus),
            signer: Arc::clone(&self.signer),
            run: self.run.clone(),
            agent: agent.agent.clone(),
            host: agent.host.clone(),
            lost: Arc::default(),
        }
    }
}

impl Drop for Fleet {
    /// If a step fails, agents leave by their time limit, and the next controller finds this one
    /// gone.
    fn drop(&mut self) {
        let reached = self.joined.get_mut().iter().filter(|link| !link.is_lost());
        if let Err(e) = ask_each::<()>(reached.map(|link| (link, RequestBody::Leave)), ANSWER) {
            log::info!("{e}");
        }
        if let Err(e) = self.bucket.remove(CONTROLLER, self.claim) {
            log::info!("{e}");
        }
    }
}

/// Subscribes to what agents send. What finds no room is noticed by its number.
fn listen(bus: &Bus, run: &str) -> Result<Inbox<(String, Incoming)>, Error> {
    let (post, incoming) = mailbox::post(16_384).map_err(error)?;
    let of_wire = post.clone();
    let control = bus.listen(&format!("control.{run}"), move |message| {
        let came = clock::now_ns();
        // Another raftq asks whether this one is still there.
        if let Some(reply) = message.reply() {
            return reply.send(Vec::new());
        }
        match decode(&message.body) {
            Ok((agent, message)) => drop(post.send((agent, Incoming::Message(message, came)))),
            // The server's response to a ping that no agent has got.
            Err(_) if message.body.is_empty() => {}
            Err(why) => log::warn!("{why}"),
        }
    });
    let wire = bus.listen(&format!("wire.{run}.*"), move |part| {
        let agent = part.subject.rsplit('.').next().unwrap_or_default().to_owned();
        let _ = of_wire.send((agent, Incoming::Wire(part.body)));
    });
    control.and(wire).map(|()| incoming).map_err(error)
}
