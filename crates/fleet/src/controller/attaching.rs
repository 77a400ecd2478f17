//! Has all hosts attach, and starts the rules' clock on them at the same time.

use super::Fleet;
use super::host::Host;
use super::hosts::{Agents, Wiring};
use super::link::{ACT, ANSWER, ask_each};
use crate::clock_offset::Exchange;
use crate::messages::{
    Attach, AttachedThere, Capture, RequestBody, TABLE, Versioned, encode, error,
};
use crate::self_check::check;
use crate::signed::digest;
use crate::wire::Merged;
use raftq_attach::attached::Attached;
use raftq_attach::closed_connections::{Ends, REPORTED_MAX};
use raftq_attach::{Options, remote_hosts};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_core::engine::Prepared;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_datapath::arrived::Arrived;
use raftq_datapath::capture::Pcap;
use raftq_datapath::{mailbox, monitor};
use raftq_kernel::poll;
use raftq_kernel::process::sched::Urgency;
use std::fs::{File, OpenOptions};
use std::sync::Arc;

/// How often the clock of each host is read before the start.
const READINGS: usize = 12;

/// The least time between the order to start the rules' clock and its start.
const AHEAD: Nanos = Nanos::from_millis(100);

/// How long agents may take to detach, in addition to the time that they may be silent.
const DETACH: Nanos = Nanos::from_secs(10);

impl Fleet {
    /// Has all agents attach to their nodes. Called once.
    pub fn attach(&self, table: Arc<Table>, options: &Options<'_>) -> Result<Attached, Error> {
        check(&table, &self.settings.access, Some(self.bus.is_clustered()))?;
        let (mut hosts, closed) = self.hosts(&table)?;
        let capture = options.pcap.map(open).transpose()?;
        let first = Versioned { run: self.run.clone(), version: 0, table: Table::clone(&table) };
        let first = encode(&first);
        let signed = digest(&first);
        self.bucket.put(TABLE, first).map_err(error)?;
        let there =
            attach_all(&mut hosts, &Options { closed: &closed, ..options.clone() }, signed)?;
        let described =
            |host: &Host| format!("{} on {}", host.nodes(&table).join(" and "), host.link.host);
        let reason = hosts.iter().map(described).collect::<Vec<_>>().join(", ");
        let prepared = Prepared::new(Arc::clone(&table), None, |_| false);
        let counters = Arc::clone(prepared.counters());
        let arrived = Arc::new(Arrived::new(table.links()));
        let (orders, orders_in) = mailbox::post(8_192).map_err(error)?;
        let (reports_out, reports) = mailbox::post(65_536).map_err(error)?;
        let followed = monitor::follow(&table, options.wire).map_err(|e| {
            Error::with_hint(
                format!("cannot log Raft messages ({e})"),
                "name another file with --wire",
            )
        })?;
        // Not earlier: memory for the channels above can take seconds in a virtual machine.
        let (start, warnings) = start_clocks(&mut hosts)?;
        // A host that begins to observe late misses nothing: the nodes start after it.
        let warnings = if options.observes { Vec::new() } else { warnings };
        self.capture.set(capture.map(|(file, max)| (file, max, start + clock::since_1970())));
        let followed = followed.inspect(|(message_reader, ..)| message_reader.start(start));
        let (to, watcher) = followed.map(|(_, to, watcher)| (to, watcher)).unzip();
        let wiring = Wiring {
            bus: Arc::clone(&self.bus),
            signer: Arc::clone(&self.signer),
            bucket: self.bucket.clone(),
            run: self.run.clone(),
            timeout: self.settings.timeout,
            orders: orders_in,
            incoming: self.incoming.take().expect("a fleet is attached once"),
            reports: reports_out,
            messages: to.and_then(|to| Merged::new(&table, hosts.len(), to)),
            arrived: Arc::clone(&arrived),
            live: self.live.clone(),
            origin: start,
            start,
            detached: Arc::clone(&self.detached),
        };
        let agents = Agents::new(wiring, hosts, prepared);
        let thread = std::thread::Builder::new().name("raftq-fleet".into());
        let thread = thread.spawn(move || agents.run()).map_err(error)?;
        let all_urgent = there.iter().all(|there| there.is_urgent);
        let mut attached = Attached::to_others(remote_hosts::Remote {
            table,
            counters,
            arrived,
            reason,
            urgency: if all_urgent { Urgency::Fifo } else { Urgency::Ordinary },
            flavour: there.first().expect("a cluster has nodes").flavour,
            start,
            warnings,
            queues_all: there.iter().find_map(|there| there.queues_all.clone()),
            live: self.live.clone(),
            timeout: self.settings.timeout + DETACH,
            orders,
            reports,
            watcher,
            thread,
        })?;
        if options.observes {
            attached.observe_from(start)?;
        }
        Ok(attached)
    }

    /// The hosts of the nodes. Those of an experiment have joined already, one for each node.
    fn hosts(&self, table: &Table) -> Result<(Vec<Host>, Vec<Ends>), Error> {
        let mut closed = Vec::new();
        let nodes = (0..table.nodes.len()).map(NodeId::at);
        let mut locals: Vec<_> = nodes.clone().map(|node| vec![node]).collect();
        if self.joined.borrow().is_empty() {
            let placed = self.find(table)?;
            self.join(placed.iter().map(|place| &place.agent))?;
            closed.extend(placed.iter().flat_map(|it| it.agent.closed.iter().take(REPORTED_MAX)));
            locals = placed.into_iter().map(|place| place.local).collect();
        }
        let links = self.joined.borrow().clone().into_iter();
        let hosts: Vec<Host> =
            links.zip(locals).map(|(link, local)| Host::new(link, local)).collect();
        let homes = nodes.filter_map(|node| hosts.iter().find(|host| host.local.contains(&node)));
        self.agents.get_or_init(|| homes.map(|host| host.link.clone()).collect());
        Ok((hosts, closed))
    }
}

/// Opens the file for captured packets. What is in it stays until there are new ones.
fn open(Pcap { path, max, .. }: Pcap<'_>) -> Result<(File, u64), Error> {
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path);
    file.map(|file| (file, max)).map_err(|e| {
        Error::with_hint(
            format!("cannot write {} ({e})", path.display()),
            "name another file with --pcap",
        )
    })
}

fn attach_all(
    hosts: &mut [Host],
    options: &Options<'_>,
    table: [u8; 32],
) -> Result<Vec<AttachedThere>, Error> {
    let capture = |Pcap { all, max, title, .. }| Capture { all, max, title: title.to_owned() };
    let attach = |host: &Host| Attach {
        table,
        local: host.local.clone(),
        closed: options.closed.to_vec(),
        urgent: options.urgent,
        inline: options.inline.is_some(),
        observes: options.observes,
        flavour: options.flavour,
        capture: options.pcap.map(capture),
    };
    let asked = hosts.iter().map(|host| (&host.link, RequestBody::Attach(Box::new(attach(host)))));
    let all: Vec<AttachedThere> = ask_each(asked, ACT)?.into_iter().map(|(one, _)| one).collect();
    for (host, there) in hosts.iter_mut().zip(&all) {
        log::info!("{}: {}", host.link.host, there.reason);
        host.since_1970 = there.since_1970;
    }
    Ok(all)
}

/// Returns at the start, with its time, and with warnings about hosts that were late.
fn start_clocks(hosts: &mut [Host]) -> Result<(Nanos, Vec<String>), Error> {
    let mut slowest = Nanos::ZERO;
    for _ in 0..READINGS {
        let asked = clock::now_ns();
        let answers = ask_each(hosts.iter().map(|host| (&host.link, RequestBody::Time)), ANSWER)?;
        for (host, (there, came)) in hosts.iter_mut().zip(answers) {
            host.offsets.add(&Exchange { here: (asked, came), there });
            slowest = slowest.max(came.saturating_sub(asked));
        }
    }
    let now = clock::now_ns();
    let start = now + AHEAD + slowest;
    for host in hosts.iter_mut() {
        let offset = host.offsets.at(now).expect("its clock was read");
        host.starts.insert(Nanos::ZERO, offset.there(start));
        host.heard = start;
    }
    let asked = hosts.iter().map(|host| (&host.link, RequestBody::Start(host.started())));
    let answers = hosts.iter().zip(ask_each::<Nanos>(asked, ANSWER)?);
    let warnings =
        answers.filter(|(host, (came, _))| *came > host.started()).map(|(host, (came, _))| {
            let late = came.saturating_sub(host.started()).as_secs_f64() * 1e3;
            format!("{}: started its rules {late:.1} ms late", host.link.host)
        });
    poll::pause(start.saturating_sub(clock::now_ns()));
    Ok((start, warnings.collect()))
}
