//! An attached raftq that follows a controller on another host, and reports to it.

use super::answer;
use super::uplink::{Inboxes, Uplink};
use crate::counters::Counted;
use crate::messages::{
    Attach, AttachedThere, Capture, EndedThere, HostEvent, StatusReport, TABLE, Versioned, decode,
    error,
};
use crate::signed::digest;
use crate::wire::pack;
use raftq_attach::attached::address_changes::RESTART;
use raftq_attach::attached::{Attached, Detached};
use raftq_attach::outcome::Circumstances;
use raftq_attach::{Options, QueueKind};
use raftq_bus::Reply;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::Run;
use raftq_control::api::round_trips::RoundTrips;
use raftq_control::remote::{Command, Controller};
use raftq_control::signal_requests::Embedding;
use raftq_controller::Reach;
use raftq_core::engine::Silenced;
use raftq_core::packet::NodeId;
use raftq_core::rules::{Report as RuleReport, Table};
use raftq_datapath::capture::Pcap;
use raftq_datapath::mailbox::{Inbox, Report};
use raftq_datapath::monitor::{self, SendPart};
use raftq_kernel::process::sched::Urgency;
use raftq_kernel::queue::losses::Losses;
use raftq_nemesis::Hosted;
use raftq_nemesis::foreign::Foreign;
use raftq_nemesis::host::Host;
use raftq_nemesis::permission::FaultFlags;
use raftq_results::gap::{Gap, Missing};
use std::cell::RefCell;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// How often counters are sent, if they have changed.
const COUNT: Nanos = Nanos::from_millis(250);

/// The most starts and ends of rules, and warnings, that are sent in a second.
const EVENTS_MAX: u64 = 2_000;

struct AgentSession<'a> {
    uplink: &'a Uplink,
    local: &'a [NodeId],
    commands: Inbox<Command>,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    /// Whether it was ended before its start. The host is then lost, and has not failed.
    is_cancelled: bool,
    /// Where to report whether attaching has succeeded.
    reply: Option<Reply>,
    /// The version of the table in force.
    version: u64,
    news: Vec<(u64, HostEvent)>,
    /// A second of the clock, and the events in it.
    second: (u64, u64),
    dropped: u64,
    /// What was counted last, and when.
    counted: Counted,
    looked: Nanos,
    losses: Losses,
    trips: RoundTrips,
}

/// Attaches, and returns after detaching.
pub(super) fn run(
    uplink: &Uplink,
    (commands, signal_requests): Inboxes,
    attach: &Attach,
    nodes: Arc<Foreign>,
    path: &Path,
    reply: Option<Reply>,
) -> Result<(), Error> {
    let table = first_table(uplink, attach)?;
    uplink.begin(&table, &attach.local)?;
    let state = RefCell::new(State { reply, ..State::default() });
    let led = AgentSession { uplink, local: &attach.local, commands, state };
    let nothing = || Err(RuleReport::default());
    let send = sends_messages(uplink);
    let pcap = attach.capture.as_ref().map(|Capture { all, max, title }| Pcap {
        is_survey: false,
        path,
        all: *all,
        max: *max,
        title,
    });
    let host = Arc::new(Host::unguarded(nodes, None, FaultFlags::default(), &[]));
    let run = Run {
        options: Options {
            queue: QueueKind::Raw,
            urgent: attach.urgent,
            flavour: attach.flavour,
            trace: None,
            pcap,
            wire: table.protocol.map(|_| monitor::Copy::Host(&send)),
            inline: attach.inline.then_some("--inline"),
            local: Some(&attach.local),
            alone: None,
            closed: &attach.closed,
            observes: attach.observes,
            secrets: None,
        },
        lasts: None,
        quiet: true,
        reload: Box::new(|_| nothing()),
        load: Box::new(|_, _| nothing()),
        listen: None,
        host: Some(Hosted { host, reach: Reach::Nothing }),
        record: None,
        failovers: None,
        on_event: None,
        beside: None,
        behind: Some(Embedding { signal_requests, ready: Box::new(|_| ()) }),
        attach: None,
        controller: Some(&led),
    };
    raftq_control::run(table, &run).map(drop).inspect_err(|error| {
        let has_failed = !led.state.borrow().is_cancelled;
        let errors = Vec::from_iter(has_failed.then(|| error.to_string()));
        led.note(HostEvent::Ended(Box::new(EndedThere { errors, ..EndedThere::default() })));
        led.send(None);
    })
}

/// Every client of the server can write to the bucket, so the signed request says what has to be
/// there.
fn first_table(uplink: &Uplink, attach: &Attach) -> Result<Table, Error> {
    let stored = uplink.bus.bucket().and_then(|bucket| bucket.get(TABLE)).map_err(error)?;
    let stored = stored.filter(|entry| digest(&entry.value) == attach.table).ok_or_else(|| {
        error("the rules on the NATS server are not those that the controller has signed")
    })?;
    Ok(decode::<Versioned>(&stored.value)?.table)
}

/// Sends the Raft messages that were read here.
fn sends_messages(uplink: &Uplink) -> SendPart {
    let (bus, to) = (Arc::clone(&uplink.bus), format!("wire.{}.{}", uplink.run, uplink.agent));
    let lines = AtomicU64::new(0);
    Arc::new(move |until, part: &[u8]| {
        let more = part.split_inclusive(|byte| *byte == b'\n').count();
        let before = lines.fetch_add(more as u64, Ordering::Relaxed);
        bus.send(&to, pack(until, before, part));
    })
}

impl AgentSession<'_> {
    fn note(&self, news: HostEvent) {
        let state = &mut *self.state.borrow_mut();
        if matches!(news, HostEvent::Edge(_) | HostEvent::Warning(_)) {
            let second = clock::now_ns().0 / 1_000_000_000;
            state.second = (second, if second == state.second.0 { state.second.1 + 1 } else { 1 });
            if state.second.1 > EVENTS_MAX {
                state.dropped += 1;
                return;
            }
        }
        state.news.push((state.version, news));
    }

    /// Sends the news and the counters.
    fn send(&self, attached: Option<&Attached>) {
        let state = &mut *self.state.borrow_mut();
        let State { version, losses, .. } = *state;
        let dropped = Some(std::mem::take(&mut state.dropped)).filter(|n| *n > 0);
        let dropped = dropped.map(|n| (version, HostEvent::Dropped(n)));
        let news = dropped.into_iter().chain(state.news.drain(..)).collect();
        let watched = attached.filter(|_| self.uplink.wants_trips());
        let trips = watched.map(|to| state.trips.look(to.nodes(), &to.plan).trips);
        let mut trips = trips.unwrap_or_default();
        trips.retain(|trip| self.local.contains(&trip.from));
        let counted = state.counted.clone();
        self.uplink.send(|number| StatusReport { number, news, version, counted, losses, trips });
    }
}

impl Controller for AgentSession<'_> {
    fn bell(&self) -> BorrowedFd<'_> {
        self.commands.bell.as_fd()
    }

    fn command(&self) -> Option<Command> {
        self.commands.open();
        self.commands.take()
    }

    fn attached(&self, to: &Attached) {
        let there = AttachedThere {
            reason: to.plan.reason.clone(),
            is_urgent: to.urgency == Urgency::Fifo,
            flavour: to.flavour,
            queues_all: to.queues_all.clone(),
            since_1970: clock::since_1970(),
        };
        answer(self.state.borrow_mut().reply.take(), &Ok(there));
    }

    fn cancelled(&self) {
        self.state.borrow_mut().is_cancelled = true;
    }

    fn report(&self, report: &Report, by: &Attached) {
        self.note(match report {
            // A node has ended by itself, which the attached raftq handles alone.
            Report::Silenced(Silenced { fault: RESTART, .. })
            | Report::SilenceOver(RESTART, ..)
            | Report::Started(_)
            | Report::Warned(_)
            | Report::Unseen(_)
            | Report::Lost(..)
            | Report::Moved(..)
            | Report::Noted(..) => return,
            Report::Drained(_) => HostEvent::Observes,
            Report::Edge(edge) => HostEvent::Edge(*edge),
            Report::Transition(seen) => HostEvent::Transition(*seen),
            Report::Reached(reached) => HostEvent::Reached(*reached),
            Report::Silenced(silenced) => HostEvent::Silenced(*silenced),
            Report::SilenceOver(fault, node, at) => HostEvent::SilenceOver(*fault, *node, *at),
            Report::Adopted(at, active, _) => {
                self.state.borrow_mut().version += 1;
                HostEvent::Adopted { at: at.saturating_sub(by.start), active: active.clone() }
            }
        });
    }

    fn moved(&self, node: NodeId, addresses: &[IpAddr], by: &Attached) {
        self.note(HostEvent::Moved(node, addresses.to_vec()));
        self.send(Some(by));
    }

    fn renew(&self, attached: &Attached) {
        let now = clock::now_ns();
        let mut state = self.state.borrow_mut();
        let (has_news, is_due) = (!state.news.is_empty(), now >= state.looked + COUNT);
        if !has_news && !is_due {
            return;
        }
        if is_due {
            (state.looked, state.losses) = (now, attached.losses());
        }
        let counted = Counted::of(&attached.counters, attached.arrived().as_deref());
        let is_new = std::mem::replace(&mut state.counted, counted) != state.counted;
        drop(state);
        if has_news || is_new {
            self.send(Some(attached));
        }
    }

    fn warn(&self, what: &str) {
        self.note(HostEvent::Warning(what.to_owned()));
    }

    fn ended(&self, run: &Circumstances, detached: &Detached) {
        for warning in run.warnings.iter().skip(run.printed) {
            self.warn(warning);
        }
        let broken = run.broken.then(|| "the verdict loop ended early".to_owned());
        let stall = run.stuck.clone().map(|why| Gap::new(Missing::Packets, why, run.attached_s));
        let ended = &detached.ended;
        let there = EndedThere {
            captured: detached.captured.clone(),
            refused: ended.faults.refused,
            garbled: ended.faults.garbled,
            injected: ended.injected.sent,
            not_injected: ended.injected.failed,
            device_gone: detached.device_gone,
            rules_removed: detached.rules_removed,
            gaps: run.gaps.iter().cloned().chain(stall).collect(),
            errors: detached
                .errors
                .iter()
                .cloned()
                .chain(broken.filter(|_| run.stuck.is_none()))
                .chain(self.uplink.refusal.get().map(Error::to_string))
                .collect(),
            lateness: ended.engine.lateness().recorded(),
        };
        self.note(HostEvent::Ended(Box::new(there)));
        self.state.borrow_mut().counted = Counted::of(&run.counters, run.arrived.as_deref());
        self.state.borrow_mut().losses = detached.losses;
        self.send(None);
    }
}
