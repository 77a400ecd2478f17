//! Agent mode: raftq gets its rule tables and commands from a controller on another host, and
//! sends reports back. It has no schedule of its own, and ends when it is asked to.

use super::active_rules::ActiveRules;
use super::context::Context;
use super::node_restarts::moved_elsewhere;
use super::signal_requests::SignalRequests;
use raftq_attach::attached::{Attached, Detached};
use raftq_attach::outcome::Circumstances;
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_datapath::mailbox::{Order, Report};
use raftq_kernel::poll::Poller;
use raftq_kernel::process::signals::SignalRequest;
use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

/// The raftq on another host that decides.
pub trait Controller {
    /// Readable when there may be a command.
    fn bell(&self) -> BorrowedFd<'_>;
    /// The next command.
    fn command(&self) -> Option<Command>;
    /// raftq is attached, and waits for [`Command::Start`].
    fn attached(&self, to: &Attached);

    /// raftq was asked to end before the rules' clock has started.
    fn cancelled(&self);
    /// The verdict loop has reported something.
    fn report(&self, report: &Report, by: &Attached);
    /// A node of this host has these addresses now; none while it is absent.
    fn moved(&self, node: NodeId, addresses: &[IpAddr], by: &Attached);
    /// Called at least ten times a second.
    fn renew(&self, attached: &Attached);
    /// Something happened that people should know.
    fn warn(&self, what: &str);
    /// raftq has detached.
    fn ended(&self, run: &Circumstances, detached: &Detached);
}

/// What the controller wants.
#[derive(Debug)]
pub enum Command {
    /// Start the rules' clock at this time, or begin to observe then. Later, correct that time.
    Start(Nanos),
    /// Start the rules' clock so long after the time of [`Command::Start`].
    StartAfter(Nanos),
    /// Put a table into force.
    Adopt(Arc<Table>),
    /// A node has these addresses now.
    Moved(NodeId, Vec<IpAddr>),
    /// An order to the verdict loop.
    Order(Order),
}

/// Waits for the start of the rules' clock, and `observes` until then. Returns what else has come
/// meanwhile, or `None` if the run was ended before.
pub(super) fn start_with(
    controller: &dyn Controller,
    attached: &mut Attached,
    signal_requests: &SignalRequests<'_>,
    observes: bool,
) -> Result<Option<Vec<Command>>, Error> {
    controller.attached(attached);
    let unable = |e: io::Error| Error::new(format!("cannot wait ({e})"));
    let mut poller = Poller::new().map_err(unable)?;
    poller.add(controller.bell()).map_err(unable)?;
    poller.add(signal_requests.as_fd()).map_err(unable)?;
    let (mut origin, mut lead, mut early) = (None, (!observes).then_some(Nanos::ZERO), Vec::new());
    loop {
        while let Some(signal_request) = signal_requests.next() {
            if signal_request == SignalRequest::End {
                controller.cancelled();
                return Ok(None);
            }
        }
        while let Some(command) = controller.command() {
            match command {
                Command::Start(at) => {
                    origin = Some(at);
                    if observes {
                        attached.observe_from(at)?;
                    }
                }
                Command::StartAfter(after) => {
                    lead = Some(after);
                    let late = clock::now_ns().saturating_sub(attached.start + after);
                    if late > Nanos::ZERO {
                        let ms = late.as_secs_f64() * 1e3;
                        let what = format!("started its rules {ms:.1} ms late");
                        attached.warnings.push(what);
                    }
                }
                other => early.push(other),
            }
        }
        let start = origin.zip(lead).map(|(origin, lead): (Nanos, _)| origin + lead);
        let left = start.map(|at| at.saturating_sub(clock::now_ns()));
        if let (Some(at), Some(Nanos::ZERO)) = (start, left) {
            if observes {
                attached.start_rules_after(lead)?;
            } else {
                attached.start_clock_at(at)?;
            }
            return Ok(Some(early));
        }
        poller.wait(left.unwrap_or(Nanos::from_secs(1))).map_err(unable)?;
    }
}

/// Executes the commands of the controller, first those that came `early`.
pub(super) fn execute_commands(
    cx: &mut Context<'_>,
    rules: &mut ActiveRules<'_>,
    early: Vec<Command>,
) -> Result<(), Error> {
    let Some(controller) = cx.run.controller else { return Ok(()) };
    for command in early.into_iter().chain(std::iter::from_fn(|| controller.command())) {
        match command {
            Command::Start(at) => cx.attached.correct_clock(at + cx.attached.lead)?,
            Command::StartAfter(_) => {}
            Command::Adopt(table) => rules.follow(cx, table)?,
            Command::Moved(node, addresses) => moved_elsewhere(cx, rules, node, &addresses)?,
            Command::Order(Order::QueueAll(until)) => rules.selecting.select_all(until),
            Command::Order(Order::Observe) => {
                cx.attached.stop_counting(clock::now_ns());
                cx.attached.order(Order::Observe)?;
            }
            Command::Order(Order::AllWiped) => cx.attached.all_wiped()?,
            Command::Order(order) => cx.attached.order(order)?,
        }
    }
    controller.renew(&cx.attached);
    Ok(())
}
