//! An agent's connection to the controller of a run: answers pings, takes orders, sends news.

use super::limits::Allowed;
use super::{invalid, say};
use crate::messages::{ControllerCommand, Pong, StatusReport, ToAll, ToController, encode, error};
use crate::retransmit::Sent;
use crate::{lock, validate};
use raftq_bus::{Bus, Reply};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_control::remote::Command;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_datapath::mailbox::{self, Inbox, Order, Post};
use raftq_kernel::process::signals::SignalRequest;
use std::io;
use std::sync::{Arc, Mutex, OnceLock};

/// Where the attached raftq gets commands, and the wish to end.
pub(super) type Inboxes = (Inbox<Command>, Inbox<SignalRequest>);

pub(super) struct Uplink {
    pub(super) bus: Arc<Bus>,
    pub(super) agent: String,
    pub(super) run: String,
    timeout: Nanos,
    allowed: Allowed,
    /// The number of nodes, and those of this host. Set when raftq attaches.
    nodes: OnceLock<(usize, Vec<NodeId>)>,
    /// Why an order was refused, which ends the run on this host.
    pub(super) refusal: OnceLock<Error>,
    commands: Post<Command>,
    signal_requests: Post<SignalRequest>,
    /// The thread of the NATS client needs this, so it is never held while a message is sent.
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When the controller was last heard of.
    heard: Nanos,
    started: Nanos,
    orders: u64,
    wants_trips: bool,
    sent: Sent,
}

impl Uplink {
    pub(super) fn new(
        bus: &Arc<Bus>,
        agent: &str,
        run: String,
        timeout: Nanos,
        allowed: Allowed,
    ) -> io::Result<(Self, Inboxes)> {
        let (commands, commands_in) = mailbox::post(8_192)?;
        let (signal_requests, wishes_in) = mailbox::post(16)?;
        let state = Mutex::new(State { heard: clock::now_ns(), ..State::default() });
        let (bus, agent) = (Arc::clone(bus), agent.to_owned());
        let (nodes, refusal) = (OnceLock::new(), OnceLock::new());
        let uplink = Self {
            bus,
            agent,
            run,
            timeout,
            allowed,
            nodes,
            refusal,
            commands,
            signal_requests,
            state,
        };
        Ok((uplink, (commands_in, wishes_in)))
    }

    /// Checks the first table and the nodes of this host. Later orders are checked against them.
    pub(super) fn begin(&self, table: &Table, local: &[NodeId]) -> Result<(), Error> {
        let count = table.nodes.len();
        validate::table(table).map_err(invalid)?;
        validate::must(!local.is_empty(), "the list of its nodes").map_err(invalid)?;
        local.iter().try_for_each(|id| validate::node(*id, count)).map_err(invalid)?;
        self.allowed.table(table)?;
        self.nodes.get_or_init(|| (count, local.to_vec()));
        Ok(())
    }

    /// Fails unless this is a node of this host.
    pub(super) fn has_here(&self, node: usize) -> Result<(), Error> {
        let (_, local) = self.nodes.get().ok_or_else(|| error("raftq is not attached"))?;
        validate::must(local.iter().any(|id| usize::from(id.0) == node), "the node")
            .map_err(invalid)
    }

    /// How long the controller has been silent, if that is too long.
    pub(super) fn overdue(&self, now: Nanos) -> Option<Nanos> {
        Some(now.saturating_sub(lock(&self.state).heard)).filter(|silent| *silent > self.timeout)
    }

    /// Whether a live view shows round trips.
    pub(super) fn wants_trips(&self) -> bool {
        lock(&self.state).wants_trips
    }

    /// Handles a message to all agents of the run.
    pub(super) fn receive(&self, message: ToAll, came: Nanos, reply: Option<Reply>) {
        let mut state = lock(&self.state);
        state.heard = came;
        match message {
            ToAll::Ping { sent, wants_trips } => {
                state.wants_trips = wants_trips;
                let State { started, orders, .. } = *state;
                let pong = Pong { sent, came, started, orders, said: state.sent.count() };
                if let Some(reply) = reply {
                    reply.send(encode(&(&self.agent, ToController::Pong(pong))));
                }
            }
            ToAll::Order(number, order) => {
                state.orders += u64::from(number == state.orders && self.pass_on(order));
            }
        }
    }

    /// Returns false if it is too early for the order, or there is no room. Then it comes again.
    fn pass_on(&self, order: ControllerCommand) -> bool {
        let Some((count, _)) = self.nodes.get() else { return false };
        let checked = validate::order(&order, *count).map_err(invalid);
        if let Err(why) = checked.and_then(|()| self.allowed.order(&order)) {
            self.refusal.get_or_init(|| {
                say(&format!("refused an order, and detaches: {}", why.message));
                why
            });
            self.end();
            return true;
        }
        let order = match order {
            ControllerCommand::Silence { except: Some(by), .. }
            | ControllerCommand::Hear { by: Some(by), .. }
                if by == self.agent =>
            {
                return true;
            }
            ControllerCommand::EndSilence { only: Some(only), .. } if only != self.agent => {
                return true;
            }
            ControllerCommand::End => {
                self.end();
                return true;
            }
            ControllerCommand::Adopt(table) => {
                return self.commands.send(Command::Adopt(table.into())).is_ok();
            }
            ControllerCommand::StartAfter(lead) => {
                return self.commands.send(Command::StartAfter(lead)).is_ok();
            }
            ControllerCommand::Moved(node, addresses) => {
                return self.commands.send(Command::Moved(node, addresses)).is_ok();
            }
            ControllerCommand::Observe => Order::Observe,
            ControllerCommand::Silence { fault, nodes, drops_held, .. } => {
                Order::Silence(fault, nodes, drops_held)
            }
            ControllerCommand::EndSilence { fault, node, .. } => Order::EndSilence(fault, node),
            ControllerCommand::Called(event, node) => Order::Called(event, node),
            ControllerCommand::AllWiped => Order::AllWiped,
            ControllerCommand::QueueAll(until) => Order::QueueAll(until),
            ControllerCommand::Hear { seen, .. } => Order::Hear(seen),
        };
        self.commands.send(Command::Order(order)).is_ok()
    }

    /// Starts the rules' clock at this time, or corrects its start.
    pub(super) fn start(&self, at: Nanos) {
        if self.commands.send(Command::Start(at)).is_ok() {
            lock(&self.state).started = at;
        }
    }

    /// Makes the attached raftq detach.
    pub(super) fn end(&self) {
        let _ = self.signal_requests.send(SignalRequest::End);
    }

    /// Sends news. `said` gets their number. Only one thread calls this.
    pub(super) fn send(&self, said: impl FnOnce(u64) -> StatusReport) {
        let number = lock(&self.state).sent.count();
        let message = encode(&(&self.agent, ToController::StatusReport(Box::new(said(number)))));
        self.bus.send(&format!("control.{}", self.run), message.clone());
        lock(&self.state).sent.keep(&message);
    }

    /// Sends the news from this number on again. If that is not possible, the run cannot go on.
    pub(super) fn repeat(&self, number: u64) {
        let Some(messages) = lock(&self.state).sent.since(number) else { return self.end() };
        for message in messages {
            self.bus.send(&format!("control.{}", self.run), message);
        }
    }
}
