//! Attaching: opens the queues, starts the guardian and the verdict loop, and puts the rules in
//! last. All of it is undone in the reverse order, however raftq ends (`attached/`).

#![cfg_attr(not(test), warn(clippy::cast_possible_truncation))]

pub mod attached;
pub mod closed_connections;
pub mod fallback_ports;
pub mod gaps;
pub mod guardian;
pub mod node_locations;
pub mod node_starts;
pub mod one_host;
pub mod one_process;
pub mod outcome;
pub mod peer_sockets;
pub mod peer_traffic;
mod queues;
pub mod remote_hosts;
pub mod selecting;
pub mod tls;
pub mod unlisted_members;

use crate::attached::Attached;
use attached::address_changes::Following;
use queues::{Opened, Opening, open_queues};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_core::engine::{Engine, Limits, Prepared};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_core::wire::tls::Secrets;
use raftq_datapath::capture::{self, Names, Pcap};
use raftq_datapath::monitor::{self, MessageReader, Watcher};
use raftq_datapath::verdict_loop::VerdictLoop;
use raftq_datapath::wiring::Wiring;
use raftq_datapath::{copies, mailbox, socket_lookup};
use raftq_kernel::doctor;
use raftq_kernel::firewall::bypass_check::BypassCheck;
use raftq_kernel::firewall::chains::Spec;
use raftq_kernel::firewall::iptables;
use raftq_kernel::firewall::restore::Flavour;
use raftq_kernel::net::links;
use raftq_kernel::net::topology::{self, Hook, Plan};
use raftq_kernel::net::translations::{self, Translations};
use raftq_kernel::packets::inject::Injectors;
use raftq_kernel::process::capabilities::{self, limit_thread};
use raftq_kernel::process::heartbeat::Heartbeat;
use raftq_kernel::process::sched::Urgency;
use raftq_kernel::queue::PacketQueue;
use raftq_kernel::queue::losses::Losses;
use raftq_kernel::queue::nfq_crate::NfqCrateQueue;
use raftq_kernel::queue::nfqueue::NfQueue;
use raftq_kernel::recovery::paused::Paused;
use raftq_kernel::recovery::record::{self, Record};
use raftq_kernel::recovery::{clean, orphans};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The implementation of the packet queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueKind {
    /// raftq's own netlink socket.
    Raw,
    /// The `nfq` crate.
    Nfq,
}

/// How to attach.
#[derive(Clone, Debug)]
pub struct Options<'a> {
    /// The implementation of the packet queue.
    pub queue: QueueKind,
    /// Whether to ask for real-time scheduling.
    pub urgent: bool,
    /// The flavour of iptables; by default the host's own.
    pub flavour: Option<Flavour>,
    /// The file for a line about every packet.
    pub trace: Option<&'a Path>,
    /// The file for disturbed packets, or all packets, with their bytes.
    pub pcap: Option<Pcap<'a>>,
    /// The file for every Raft message, if the cluster names a protocol.
    pub wire: Option<monitor::Copy<'a>>,
    /// Why all packets have to be queued, if they have to.
    pub inline: Option<&'static str>,
    /// The nodes of this host, if others are on other hosts.
    pub local: Option<&'a [NodeId]>,
    /// The only node of this host, if there is no fleet for the others (`one_host.rs`).
    pub alone: Option<NodeId>,
    /// The connections that were closed on other hosts, and may still retransmit.
    pub closed: &'a [closed_connections::Ends],
    /// Whether packets are only observed until [`Attached::start_rules`].
    pub observes: bool,
    /// The secrets with which TLS between the nodes is read. It needs `inline`.
    pub secrets: Option<Arc<dyn Secrets>>,
}

/// Attaches to the cluster of this table.
pub fn attach(table: Arc<Table>, options: &Options<'_>) -> Result<Attached, Error> {
    let whole = table.protocol.is_some() || options.pcap.is_some_and(|pcap| pcap.all);
    match options.queue {
        QueueKind::Raw => {
            let opening = Opening { open: NfQueue::open, gso: true, whole, has_second: true };
            attach_with(table, options, opening)
        }
        QueueKind::Nfq => {
            // The `nfq` crate can neither have a second queue nor change its settings later.
            let gso = !table.needs_segments();
            let whole = whole || table.needs().bytes;
            let opening = Opening { open: NfqCrateQueue::open, gso, whole, has_second: false };
            attach_with(table, options, opening)
        }
    }
}

fn attach_with<Q: PacketQueue + Send + 'static>(
    table: Arc<Table>,
    options: &Options<'_>,
    opening: Opening<Q>,
) -> Result<Attached, Error> {
    doctor::privileged()?;
    // The remains of a killed raftq would be in the way.
    let cleaned = clean::clean()?;
    for run in &cleaned.cleaned {
        log::info!("cleaned up after raftq pid {}, which no longer runs", run.pid);
    }
    let mut warnings = cleaned.failed;
    let mut plan = match (options.local, options.alone) {
        (Some(local), _) => topology::plan_part(&table.nodes, local)?,
        (None, Some(own)) => topology::plan_alone(&table.nodes, own)?,
        (None, None) => topology::plan(&table.nodes)?,
    };
    // Elsewhere packets are queued before their source is translated.
    let dialled = translations::find(&table.nodes);
    for site in plan.sites.iter_mut().filter(|it| it.hook == Hook::Input && !it.shared) {
        site.dialled.clone_from(&dialled);
    }
    let flavour = options.flavour.map_or_else(Flavour::found, Ok)?;
    let lock = record::lock()?;
    if let Some(other) = record::conflict(&table.nodes, &plan) {
        return Err(other.refusal());
    }
    // Old rules would queue packets a second time, under a number that is free now.
    for site in &plan.sites {
        let old = orphans::remove(&site.ns);
        for run in &old.runs {
            log::info!("removed old rules of run {run} in {}, which had no record", site.ns);
        }
        warnings.extend(old.failed);
    }
    let opened = open_queues(&table, &plan, opening)?;
    let mut record = Record::new(&table.nodes, &plan)?;
    // The queues that rules point at come first.
    record.queues = [opened.numbers.as_slice(), &opened.seconds].concat();
    let chain = record.chain();
    let others = record::installed();
    let (mut prepared, mut standing) = (Vec::new(), Vec::new());
    for (site, &queue) in plan.sites.iter().zip(&opened.numbers) {
        let spec = Spec { site, nodes: &table.nodes, chain: &chain, queue };
        for ready in iptables::prepare(&spec, flavour)? {
            let (state, sentences) = BypassCheck::new(&spec, &ready.installed);
            standing.push(state);
            warnings.extend(sentences);
            prepared.push(ready);
        }
    }
    record.intend(&mut prepared, &others);
    let heartbeat = Arc::new(Heartbeat::new().map_err(|e| no_memory(&e))?);
    let mut attached = start_loop(table, options, plan, flavour, opened, record, heartbeat)?;
    attached.warnings.append(&mut warnings);
    attached.standing = standing;
    attached.keep_guarded()?;
    attached.translate()?;
    attached.select_first(&mut prepared, options);
    attached.install(&prepared, &lock)?;
    drop(lock);
    match (options.local, options.observes) {
        // Another host sets the time.
        (Some(_), _) => {}
        (None, true) => attached.observe_from(clock::now_ns())?,
        (None, false) => attached.start_clock()?,
    }
    Ok(attached)
}

fn start_loop<Q: PacketQueue + Send + 'static>(
    table: Arc<Table>,
    options: &Options<'_>,
    plan: Plan,
    flavour: Flavour,
    opened: Opened<Q>,
    record: Record,
    heartbeat: Arc<Heartbeat>,
) -> Result<Attached, Error> {
    let failed = |e: io::Error| Error::new(format!("cannot start the verdict loop ({e})"));
    let shared = socket_lookup::shared_nodes(&plan);
    let prepared = Prepared::new(Arc::clone(&table), None, |node| shared.contains(&node));
    let counters = Arc::clone(prepared.counters());
    let engine = Engine::new(prepared, Limits::for_queues(opened.losses.len()));
    let (orders, orders_in) = mailbox::post(8_192).map_err(failed)?;
    let (reports_out, reports) = mailbox::post(65_536).map_err(failed)?;
    let (questions, questions_in) = mailbox::post(8_192).map_err(failed)?;
    let places = selecting::places(&table, &plan, options);
    let (trace, names) = open_trace(options, &table, places.is_ok())?.unzip();
    let (tracer, writer, of_copies) = trace.map_or((None, None, None), |opened| {
        (Some(opened.tracer), Some(opened.writer), opened.of_copies)
    });
    let (mut message_reader, watcher) = open_watch(options, &table, &plan)?.unzip();
    if let Some(reader) = message_reader.as_mut().filter(|_| places.is_ok()) {
        reader.start_program(&table)?;
    }
    if let (Some(reader), Some(secrets)) = (&mut message_reader, &options.secrets) {
        reader.reader().decrypt(Arc::clone(secrets));
    }
    let (copies, queues_all) = match places {
        Ok(places) => {
            let stacks = (shared.as_slice(), socket_lookup::open_stacks(&table, &plan, false)?);
            let readers = (message_reader.take(), of_copies);
            let elsewhere = plan.elsewhere(table.nodes.len());
            let reports = reports_out.clone();
            let copies = copies::start(places, &table, elsewhere, stacks, readers, reports);
            (Some(copies.map_err(failed)?), selecting::all_needed(&table, &plan, options))
        }
        Err(why) => (None, Some(why)),
    };
    let (injectors, no_injection) = open_injectors(&table, &plan)?;
    let exits = |site| injectors.exits(site);
    let (following, warnings) = Following::new(&table.nodes, &plan, opened.reopens, exits);
    let wiring = Wiring {
        orders: orders_in,
        reports: reports_out,
        questions,
        tracer,
        message_reader,
        injectors,
        translations: Translations::default(),
        heartbeat: Arc::clone(&heartbeat),
    };
    let by_name = copies.is_none() && one_process::names_senders(&table);
    let stacks = (!shared.is_empty()).then(|| socket_lookup::open_stacks(&table, &plan, by_name));
    let ask = |stacks| socket_lookup::start(stacks, questions_in, orders.clone(), options.urgent);
    let asker = stacks.transpose()?.map(ask).transpose().map_err(failed)?;
    let (urgent, (sender, receiver)) = (options.urgent, crossbeam_channel::bounded(1));
    let thread = std::thread::Builder::new()
        .name("raftq-loop".into())
        .spawn(move || {
            let looped = VerdictLoop::new(opened.lanes, engine, wiring, shared.is_empty())?;
            looped.run(urgent, |urgency| {
                let _ = sender.send(urgency);
                limit_thread(capabilities::VERDICTS, None);
            })
        })
        .map_err(failed)?;
    let devices = plan.sites.iter().map(|site| links::devices(&site.ns).unwrap_or_default());
    let devices = devices.collect();
    let paused = Arc::new(Paused::new(&record.run_id));
    Ok(Attached {
        table,
        counters,
        plan,
        urgency: receiver.recv().unwrap_or(Urgency::Ordinary),
        flavour,
        reports,
        warnings,
        start: Nanos::ZERO,
        lead: Nanos::ZERO,
        early: Vec::new(),
        queue: options.queue,
        no_injection,
        orders,
        heartbeat,
        record,
        guardian: None,
        standing: Vec::new(),
        in_place: false,
        complete: false,
        paused,
        losses: opened.losses,
        lost_before: Losses::default(),
        following,
        devices,
        names,
        writer,
        watcher,
        queues_all,
        selected: None,
        listens: false,
        arrived: copies.as_ref().map(|copies| Arc::clone(&copies.arrived)),
        copies,
        elsewhere: None,
        timeout: attached::ANSWER,
        thread: Some(thread),
        _asker: asker,
    })
}

/// Also returns why there are none, if the table can do without them.
fn open_injectors(table: &Table, plan: &Plan) -> Result<(Injectors, Option<Error>), Error> {
    match Injectors::open(&table.nodes, plan) {
        Ok(injectors) => Ok((injectors, None)),
        Err(error) if table.needs().injects => Err(error),
        Err(error) => Ok((Injectors::none(), Some(error))),
    }
}

/// Opens the files for packets, if any are requested.
fn open_trace(
    options: &Options<'_>,
    table: &Arc<Table>,
    reads_copies: bool,
) -> Result<Option<(capture::Opened, Names)>, Error> {
    let copies = reads_copies && options.pcap.is_some_and(|pcap| pcap.all);
    let asked = capture::CaptureOptions { lines: options.trace, pcap: options.pcap, copies };
    if asked.lines.is_none() && asked.pcap.is_none() {
        return Ok(None);
    }
    let names = Names::new(Arc::clone(table));
    let opened = capture::open(&asked, names.clone()).map_err(|(path, e)| {
        let option = if Some(path.as_path()) == options.trace { "--trace" } else { "--pcap" };
        Error::with_hint(
            format!("cannot write {} ({e})", path.display()),
            format!("name another file with {option}"),
        )
    })?;
    Ok(Some((opened, names)))
}

fn open_watch(
    options: &Options<'_>,
    table: &Table,
    plan: &Plan,
) -> Result<Option<(MessageReader, Watcher)>, Error> {
    let copy = options.wire;
    let mut opened = monitor::open(table, copy).map_err(|e| {
        let shown = match copy {
            Some(monitor::Copy::File(path, _)) => path,
            _ => Path::new("what is said on the wire"),
        };
        let shown = shown.display();
        Error::with_hint(
            format!("cannot read Raft messages in {shown} ({e})"),
            "name another file with --wire",
        )
    })?;
    if let Some((reader, _)) = &mut opened {
        for ends in closed_connections::find(plan, &table.nodes, options.closed) {
            reader.reader().ignore_closed(ends);
        }
    }
    Ok(opened)
}

fn no_memory(e: &io::Error) -> Error {
    Error::new(format!("cannot allocate shared memory ({e})"))
}
