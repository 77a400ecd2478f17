//! The verdict loop: one thread for all queues of a cluster, their timers and the orders to it.
//!
//! A round reads orders if there are any, releases packets that are due, fetches a batch from every
//! readable queue, judges each packet to completion and hands all answers to the kernel. Nothing in
//! a round waits, allocates or locks. Between rounds the loop sleeps until a packet, a due time or
//! an order comes. Just before a due time it spins, within a budget.
//!
//! The clock is read after a batch was fetched, and everything that is due by then is done before
//! the batch is judged. So a packet is judged by the rules of its own time, and a delayed packet
//! never leaves early. A time from before the fetch could be earlier than the moment when a packet
//! was sent, by as long as the thread was kept from running.
//!
//! Packets that have to be requeued as single segments (`engine/divert.rs`) are in a lane's second
//! queue as soon as their answer is sent. All of them are judged before a first queue is read
//! again, so nothing overtakes them.

pub use super::lanes::Lane;
use super::lanes::Lanes;
use super::mailbox::{KnownConnections, Order, Post, Relocation, Report};
use super::packet_path::{PacketPath, Releaser, send_rst};
use super::priority::{Change, Priority};
use super::remote_reports::RemoteReports;
use super::spin::{STRETCH, SpinBudget};
use super::wiring::Wiring;
use crate::capture::Tracer;
use raftq_common::clock;
use raftq_common::number::to_u16;
use raftq_common::time::Nanos;
use raftq_core::engine::flows::FlowKey;
use raftq_core::engine::held::HELD_MAX;
use raftq_core::engine::stored_packets::StoredPackets;
use raftq_core::engine::{Engine, Question, Token};
use raftq_core::packet::{LinkId, Proto};
use raftq_kernel::packets::inject::Injected;
use raftq_kernel::poll::{self, Poller, Pulse};
use raftq_kernel::process::sched::{self, Urgency};
use raftq_kernel::queue::{Faults, Packet, PacketQueue, PacketVerdict};
use std::io;
use std::os::fd::AsFd;

/// Largest age of the heartbeat while the loop works normally.
const PULSE: Nanos = Nanos::from_millis(100);

/// What the pollers wait for, by index: the bell of the orders, the pulse, and from there the
/// queues.
const RUNG: usize = 0;
const PULSED: usize = 1;
const QUEUES: usize = 2;

/// How soon answers for which the kernel had no memory are sent again.
const AGAIN: Nanos = Nanos::from_millis(1);

/// The longest time to empty the queues at the end.
const EMPTYING: Nanos = Nanos::from_secs(1);

/// The loop and all it owns.
#[derive(Debug)]
pub struct VerdictLoop<Q> {
    lanes: Lanes<Q>,
    engine: Engine,
    wiring: Wiring,
    /// The tracer of `wiring` while packets are only observed, since those are not recorded.
    idle_tracer: Option<Tracer>,
    parcels: StoredPackets,
    /// Polls the bell of the orders, the pulse, and the queues in the order of their numbers.
    poller: Poller,
    /// Polls only the bell and the pulse, while no packets are read.
    idle: Poller,
    pulse: Pulse,
    spin: SpinBudget,
    /// When the last round began.
    now: Nanos,
    /// Held packets that left in this round: link and due time.
    left: Vec<(LinkId, Nanos)>,
    /// Whether packets are read. On a shared network stack they wait in the kernel until the
    /// existing connections are known.
    reading: bool,
    /// Whether the kernel has no memory for answers. Until it has, no packets are judged.
    stuck: bool,
    stopping: bool,
}

/// The results of a loop that has ended.
#[derive(Debug)]
pub struct LoopResults {
    /// Its engine, with counters and lateness.
    pub engine: Engine,
    /// The errors of its queues, added up.
    pub faults: Faults,
    /// Counts of raftq's own packets.
    pub injected: Injected,
    /// What loops on other hosts reported.
    pub elsewhere: RemoteReports,
}

impl<Q: PacketQueue> VerdictLoop<Q> {
    /// Creates a loop for these queues. With `read_early`, packets pass before the clock starts,
    /// otherwise they wait.
    pub fn new(
        lanes: Vec<Lane<Q>>,
        mut engine: Engine,
        wiring: Wiring,
        read_early: bool,
    ) -> io::Result<Self> {
        let mut lanes = Lanes::new(lanes);
        lanes.report_neighbours(wiring.injectors.learns() && engine.needs().injects);
        engine.has_second_queues(lanes.have_seconds());
        let pulse = Pulse::every(PULSE)?;
        let (mut poller, mut idle) = (Poller::new()?, Poller::new()?);
        for poller in [&mut poller, &mut idle] {
            poller.add(wiring.orders.bell.as_fd())?;
            poller.add(pulse.as_fd())?;
        }
        for queue in lanes.queues() {
            poller.add(queue.fd())?;
        }
        // In one round no more can leave than are held.
        let left = Vec::with_capacity(lanes.queues().count() * HELD_MAX);
        Ok(Self {
            lanes,
            engine,
            wiring,
            idle_tracer: None,
            parcels: StoredPackets::new(),
            poller,
            idle,
            pulse,
            spin: SpinBudget::default(),
            now: Nanos::ZERO,
            left,
            reading: read_early,
            stuck: false,
            stopping: false,
        })
    }

    /// Runs until [`Order::Stop`]. `urgent` requests real-time scheduling, and `granted` is called
    /// with the scheduling that the loop got.
    pub fn run(mut self, urgent: bool, granted: impl FnOnce(Urgency)) -> io::Result<LoopResults> {
        // The decoder of a new connection is allocated on this thread.
        raftq_kernel::process::heap::reserve_for_this_thread();
        self.wiring.heartbeat.belongs_here();
        let urgency = if urgent {
            sched::become_urgent()
        } else {
            sched::exact_timers();
            Urgency::Ordinary
        };
        granted(urgency);
        let mut priority = Priority::new(urgency == Urgency::Fifo);
        let mut more = false;
        while !self.stopping {
            let mut sleeps = None;
            if more {
                // A flood in one queue must not starve the others, so all are polled again.
                self.poller.wait(Nanos::ZERO)?;
            } else {
                let now = clock::now_ns();
                self.wiring.heartbeat.sleeps(now);
                self.sleep()?;
                sleeps = Some(now);
            }
            more = self.round(sleeps)?;
            let totals = &self.engine.counters().totals;
            let holds = totals.held.get() > 0;
            match priority.look(self.now, totals.packets.get(), holds) {
                None => {}
                Some(Change::ToOrdinary) => sched::become_ordinary(),
                Some(Change::ToRealTime) if sched::become_urgent() == Urgency::Fifo => {}
                Some(Change::ToRealTime) => priority = Priority::new(false),
            }
        }
        let faults = self.lanes.queues().map(Q::faults).fold(Faults::default(), |sum, f| Faults {
            refused: sum.refused + f.refused,
            garbled: sum.garbled + f.garbled,
        });
        Ok(LoopResults {
            engine: self.engine,
            faults,
            injected: self.wiring.injectors.counts(),
            elsewhere: RemoteReports::default(),
        })
    }

    /// Runs one round, after a sleep that began at `slept`. Returns whether some queue had a full
    /// batch, so that there may be more.
    fn round(&mut self, slept: Option<Nanos>) -> io::Result<bool> {
        let now = clock::now_ns();
        self.now = now;
        self.wiring.heartbeat.beat(now);
        let waited = if self.reading && !self.stuck { &self.poller } else { &self.idle };
        let slept = slept.map_or(Nanos::ZERO, |since| now.saturating_sub(since));
        let pulsed = waited.is_ready(PULSED);
        if pulsed {
            self.pulse.hush();
        }
        // After raftq was stopped, the signal ends the sleep, and not the pulse.
        if pulsed || slept > PULSE {
            self.wiring.heartbeat.is_well(now, slept);
        }
        // The bell may ring after its order was read, and then has to be silenced, too.
        if self.wiring.orders.may_have() || waited.is_ready(RUNG) {
            self.read_mail(now)?;
        }
        if std::mem::take(&mut self.stuck) {
            self.lanes.flush()?;
            if self.lanes.have_unsent() {
                self.stuck = true;
                return Ok(false);
            }
        }
        self.report_silences()?;
        self.let_out(now)?;
        let more = self.reading && self.take_in()?;
        self.report_silences()?;
        self.report_transitions();
        self.lanes.flush()?;
        self.stuck = self.lanes.have_unsent();
        if !self.left.is_empty() {
            let now = clock::now_ns();
            for (link, due) in self.left.drain(..) {
                self.engine.left(link, due, now);
            }
        }
        Ok(more && !self.stuck)
    }

    /// Judges a batch of every readable queue, and everything in the second queues.
    fn take_in(&mut self) -> io::Result<bool> {
        // Segments of packets that waited for their sender. They have to be judged before later
        // packets.
        if self.segments_wait() && !self.take_in_segments()? {
            return Ok(false);
        }
        let mut more = false;
        for i in 0..self.lanes.len() {
            if self.poller.is_ready(QUEUES + i) {
                more |= self.process_queue(i)? == raftq_kernel::queue::nfqueue::BATCH;
            }
        }
        if self.engine.has_diverted() {
            self.take_in_segments()?;
        }
        Ok(more)
    }

    /// Judges a batch of one queue. Returns the number of packets.
    fn process_queue(&mut self, queue: usize) -> io::Result<usize> {
        let got = self.lanes.queue(queue)?.fetch()?;
        if got == 0 {
            return Ok(0);
        }
        let now = clock::now_ns();
        self.wiring.heartbeat.beat(now);
        self.report_silences()?;
        self.let_out(now)?;
        let Self { lanes, engine, wiring, parcels, .. } = self;
        let (lane, first) = (lanes.info(queue), queue < lanes.len());
        let mut path = PacketPath { engine, parcels, wiring, now, lane, first };
        lanes.queue(queue)?.process(&mut path)?;
        Ok(got)
    }

    /// Whether the second queues have to be read: packets were sent there, or arrive late because
    /// the kernel had no memory before.
    fn segments_wait(&self) -> bool {
        let seconds = QUEUES + self.lanes.len()..QUEUES + self.lanes.queues().count();
        self.engine.has_diverted() || seconds.into_iter().any(|i| self.poller.is_ready(i))
    }

    /// Judges everything in the second queues, and in between does what is due, because one round
    /// of bulk traffic is thousands of segments. Returns false if the kernel had no memory for the
    /// answers, so that segments may be missing.
    fn take_in_segments(&mut self) -> io::Result<bool> {
        loop {
            self.lanes.flush()?;
            let sent = !self.lanes.have_unsent();
            let mut got = 0;
            for i in self.lanes.len()..self.lanes.queues().count() {
                got += self.process_queue(i)?;
            }
            if got == 0 {
                if sent {
                    self.engine.segments_are_in();
                }
                return Ok(sent);
            }
        }
    }

    /// Reports nodes that are silent by now, so that faults can be applied to them. Drops packets
    /// that are held for a host that crashes, or for a connection that was reset.
    fn report_silences(&mut self) -> io::Result<()> {
        if !self.engine.has_unreported_silence() && !self.engine.has_orphans() {
            return Ok(());
        }
        self.let_go(clock::now_ns(), |engine, reports, out| {
            engine.drop_orphans(out);
            let send_report = |silenced| reports.send(Report::Silenced(silenced)).is_ok();
            engine.report_silences(send_report, out);
        })
    }

    /// Reports the changes that messages have shown since the last call.
    fn report_transitions(&mut self) {
        if self.engine.has_unreported_transitions() {
            let reports = &self.wiring.reports;
            self.engine.report_transitions(|seen| reports.send(Report::Transition(seen)).is_ok());
        }
        let reports = &self.wiring.reports;
        self.engine.report_breakpoint(|reached| reports.send(Report::Reached(reached)).is_ok());
    }

    /// Starts and ends rules, and releases packets that are due.
    fn let_out(&mut self, now: Nanos) -> io::Result<()> {
        // An event is reported before the rules that it has started.
        self.report_transitions();
        self.let_go(now, |engine, reports, out| {
            let mut unreported = 0;
            let send_report = |edge| {
                unreported += u64::from(reports.send(Report::Edge(edge)).is_err());
            };
            engine.advance(now, send_report, out);
            engine.counters().totals.unreported.add(unreported);
            // Packets of connections that a healed cut resets must not leave before the RSTs.
            engine.drop_orphans(out);
            engine.release(now, out);
        })?;
        self.send_resets(now)
    }

    /// Sends RSTs to the ends of connections whose packets a cut has dropped, and drops what is
    /// held of them.
    fn send_resets(&mut self, now: Nanos) -> io::Result<()> {
        if self.engine.has_resets() {
            // A RST must not overtake data that was released before it.
            self.lanes.flush()?;
            let Wiring { injectors, tracer, .. } = &mut self.wiring;
            self.engine.take_resets(|rst| send_rst(injectors, tracer, now, rst));
            self.report_silences()?;
        }
        Ok(())
    }

    /// Runs `work`, in which the engine releases packets that were kept.
    #[inline]
    fn let_go(
        &mut self,
        now: Nanos,
        work: impl FnOnce(&mut Engine, &Post<Report>, &mut Releaser<'_, Q>),
    ) -> io::Result<()> {
        let Self { lanes, engine, wiring, parcels, left, .. } = self;
        let Wiring { tracer, injectors, reports, heartbeat, message_reader, .. } = wiring;
        let (count, result) = (0, Ok(()));
        let mut out = Releaser {
            lanes,
            parcels,
            tracer,
            injectors,
            message_reader,
            left,
            now,
            heartbeat,
            count,
            result,
        };
        work(engine, reports, &mut out);
        out.result
    }

    fn read_mail(&mut self, now: Nanos) -> io::Result<()> {
        self.wiring.orders.open();
        while let Some(order) = self.wiring.orders.take() {
            self.wiring.heartbeat.beat(clock::now_ns());
            match order {
                Order::Start(known, since) => {
                    // While raftq's rules were out, new connections may have taken known ports.
                    self.engine.forget_diallers();
                    self.know(now, known);
                    let start = since.unwrap_or(now);
                    let has_run = self.engine.has_started();
                    self.engine.start(start);
                    self.wiring.tracer = self.wiring.tracer.take().or(self.idle_tracer.take());
                    if let Some(tracer) = &self.wiring.tracer {
                        tracer.start(start);
                    }
                    if let Some(message_reader) = &mut self.wiring.message_reader {
                        message_reader.start(start);
                        if has_run {
                            message_reader.reader().mark_gap(now, true);
                        }
                    }
                    self.reading = true;
                    self.send_report(Report::Started(now));
                }
                Order::CorrectStart(start) => {
                    if self.engine.has_started() {
                        self.engine.start(start);
                    }
                    if let Some(message_reader) = &self.wiring.message_reader {
                        message_reader.start(start);
                    }
                }
                Order::ForgetDiallers => self.engine.forget_diallers(),
                Order::Know(known) => self.know(now, known),
                Order::Adopt(plan) => {
                    // Rules that have ended by now have to end under the former table.
                    self.let_out(now)?;
                    self.adopt(plan, now);
                }
                Order::Answered(Question { flow, generation, .. }, answer) => {
                    self.let_go(now, |engine, _, out| {
                        engine.answered(now, flow, generation, answer, out);
                    })?;
                }
                Order::Listen(listening) => {
                    let (message_reader, leaders) = *listening;
                    self.wiring.message_reader = Some(message_reader);
                    self.engine.know_leaders(leaders);
                }
                Order::Relocate(relocation) => self.relocate(*relocation),
                Order::QueueAll(_) | Order::StartAfter(_) => {}
                Order::Called(event, node) => self.engine.called(now, event, node),
                Order::AllWiped => self.engine.all_wiped(),
                Order::Hear(seen) => self.engine.hear(now, &seen),
                Order::Silence(fault, nodes, drops_held) => {
                    if !self.engine.silence(now, fault, nodes, drops_held) {
                        log::error!(
                            "a fault was left out: nothing receives reports of silent nodes any \
                             more"
                        );
                    }
                    self.report_silences()?;
                }
                Order::EndSilence(fault, node) => {
                    let at = self.engine.end_silence(now, node);
                    self.send_report(Report::SilenceOver(fault, node, at));
                }
                Order::Observe => {
                    self.drain(now)?;
                    self.engine.observe();
                    let idle = self.wiring.tracer.take_if(|it| !it.is_survey);
                    self.idle_tracer = idle.or(self.idle_tracer.take());
                    self.send_report(Report::Drained(now));
                }
                Order::Drain => {
                    self.drain(now)?;
                    self.send_report(Report::Drained(now));
                }
                Order::Stop => self.stop(now)?,
            }
        }
        Ok(())
    }

    fn relocate(&mut self, Relocation { identity, translations, site, endpoints }: Relocation) {
        self.engine.relocate(identity);
        self.wiring.translations = translations;
        if let Some(site) = site {
            self.wiring.injectors.relocate(site, endpoints.iter().map(|end| end.addr));
        }
        if let Some(message_reader) = &mut self.wiring.message_reader {
            message_reader.reader().add_peers(&endpoints);
        }
    }

    fn know(&mut self, now: Nanos, connections: KnownConnections) {
        for (dialler, peer, answer) in connections.all {
            let key = FlowKey::of(dialler, peer, Proto::Tcp).0;
            self.engine.know_flow(now, connections.at, key, answer);
        }
    }

    fn adopt(&mut self, plan: Box<raftq_core::engine::Prepared>, now: Nanos) {
        let former = self.engine.adopt(plan, now);
        let injects = self.engine.needs().injects;
        self.lanes.report_neighbours(self.wiring.injectors.learns() && injects);
        if let Some(tracer) = &mut self.wiring.tracer {
            tracer.next_table();
        }
        let active = self.engine.active_rules();
        self.send_report(Report::Adopted(now, active, former));
    }

    fn drain(&mut self, now: Nanos) -> io::Result<()> {
        self.engine.heal_cuts();
        self.send_resets(now)?;
        self.let_go(now, |engine, _, out| engine.drain(out))?;
        self.send_resets(now)?;
        self.reading = true;
        Ok(())
    }

    /// Empties the queues. The firewall rules are removed by now, so no new packets come. If they
    /// could not be removed, new packets pass once the queues are closed.
    fn stop(&mut self, now: Nanos) -> io::Result<()> {
        self.drain(now)?;
        let limit = now + EMPTYING;
        // Packets in a second queue came before those in the first.
        let seconds = self.lanes.len()..self.lanes.queues().count();
        for i in seconds.chain(0..self.lanes.len()) {
            let tracer = &mut self.wiring.tracer;
            let mut pass = |packet: &Packet<'_>| {
                let token = Token { queue: to_u16(i), id: packet.id };
                if let Some(tracer) = tracer {
                    tracer.passed(now, token, packet);
                }
                PacketVerdict::Accept
            };
            self.lanes.flush()?;
            while self.lanes.queue(i)?.receive(&mut pass)? > 0 && clock::now_ns() < limit {
                self.lanes.flush()?;
            }
        }
        self.engine.segments_are_in();
        self.lanes.flush()?;
        while self.lanes.have_unsent() {
            if clock::now_ns() > limit {
                return Err(io::Error::other(
                    "the kernel had no memory for the last verdicts: held packets are lost",
                ));
            }
            poll::pause(AGAIN);
            self.lanes.flush()?;
        }
        if let Some(message_reader) = &mut self.wiring.message_reader {
            message_reader.finish(now);
        }
        self.wiring.heartbeat.beat(now);
        self.stopping = true;
        Ok(())
    }

    /// Sends a report to the main thread. Reports for which there is no room are lost, and counted.
    fn send_report(&self, report: Report) {
        let lost = self.wiring.reports.send(report).is_err();
        self.engine.counters().totals.unreported.add(u64::from(lost));
    }

    /// Waits for a packet, an order or the next due time.
    fn sleep(&mut self) -> io::Result<()> {
        if self.stuck {
            self.idle.wait(AGAIN)?;
            return Ok(());
        }
        if !self.reading {
            self.idle.wait(Nanos::MAX)?;
            return Ok(());
        }
        let Some(due) = self.engine.poll_at() else {
            self.poller.wait(Nanos::MAX)?;
            return Ok(());
        };
        let now = clock::now_ns();
        let rest = due.saturating_sub(now);
        if rest > STRETCH {
            let early = rest.saturating_sub(STRETCH);
            self.poller.wait(early)?;
            return Ok(());
        }
        if !self.spin.allows(now) {
            self.poller.wait(rest)?;
            return Ok(());
        }
        // Packets that come meanwhile end the spinning.
        while self.poller.wait(Nanos::ZERO)? == 0 && clock::now_ns() < due {}
        let end = clock::now_ns();
        self.spin.spend(end, end.saturating_sub(now));
        Ok(())
    }
}
