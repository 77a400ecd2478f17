//! The real engine in the place of the verdict loop. Orders and reports are late, but in order.

use super::START;
use crate::history::{History, NEVER, Packet, ms, nanos};
use crate::script::{Ms, NODES, Script};
use raftq_attach::attached::Attached;
use raftq_attach::remote_hosts::Remote;
use raftq_common::time::Nanos;
use raftq_core::engine::counters::{Count, Counters, RuleCounts};
use raftq_core::engine::{Changes, Content, Engine, Limits, Prepared, Release, Token, Verdict};
use raftq_core::packet::PacketView;
use raftq_core::rules::Table;
use raftq_core::wire::{Kind, Message, Position};
use raftq_datapath::arrived::Arrived;
use raftq_datapath::mailbox::{Inbox, Order, Post, Report, post};
use raftq_datapath::remote_reports::Live;
use raftq_datapath::verdict_loop::LoopResults;
use raftq_kernel::firewall::restore::Flavour;
use raftq_kernel::process::sched::Urgency;
use raftq_testkit_core::engine::packet::Build;
use std::collections::VecDeque;
use std::sync::{Arc, mpsc};

/// How often an agent sends its counters, if it has nothing else to report.
const COUNT_EVERY: Ms = 250;

pub(super) struct Datapath {
    engine: Engine,
    /// The table that it has adopted last.
    table: Arc<Table>,
    orders: Inbox<Order>,
    reports: Post<Report>,
    late_orders: VecDeque<(Ms, Order)>,
    late_reports: VecDeque<(Ms, Option<Report>, Option<Counts>)>,
    lag: Ms,
    random: fastrand::Rng,
    /// In a fleet: the controller's own copy of the table, whose counters follow the reports.
    remote: Option<Box<Prepared>>,
    next_count: Ms,
    /// A packet of each link.
    views: Vec<PacketView>,
    results: mpsc::Sender<Engine>,
}

/// Numbers on their way into these counters.
struct Counts(Arc<Counters>, Vec<u64>);

impl Datapath {
    pub(super) fn attach(script: &Script, table: Arc<Table>) -> (Self, Attached) {
        let prepare = || Prepared::new(Arc::clone(&table), None, |_| false);
        let mut engine = Engine::new(prepare(), Limits { queues: 1, held: 8_192, flows: 256 });
        engine.start(START);
        let remote = script.is_fleet.then(prepare);
        let (orders_in, orders) = post(256).expect("a channel");
        let (reports, reports_out) = post(1_024).expect("a channel");
        let (results, ended) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let engine = ended.recv().map_err(std::io::Error::other)?;
            let (faults, injected, elsewhere) = Default::default();
            Ok(LoopResults { engine, faults, injected, elsewhere })
        });
        let attached = Remote {
            counters: Arc::clone(remote.as_ref().map_or(engine.counters(), |it| it.counters())),
            arrived: Arc::new(Arrived::new(table.links())),
            table: Arc::clone(&table),
            reason: "simulated".into(),
            urgency: Urgency::Ordinary,
            flavour: Flavour::Nft,
            start: START,
            warnings: Vec::new(),
            queues_all: Some("simulated".into()),
            live: Live::default(),
            // Long enough for the real thread to end on a busy host.
            timeout: Nanos::from_secs(600),
            orders: orders_in,
            reports: reports_out,
            watcher: None,
            thread,
        };
        let datapath = Self {
            engine,
            table,
            orders,
            reports,
            late_orders: VecDeque::new(),
            late_reports: VecDeque::new(),
            lag: script.lag,
            random: fastrand::Rng::with_seed(0),
            remote,
            next_count: if script.is_fleet { COUNT_EVERY } else { NEVER },
            views: (0..NODES * NODES).map(view).collect(),
            results,
        };
        (datapath, Attached::simulated(attached, script.is_fleet).expect("it needs no privileges"))
    }

    pub(super) fn next_time(&self) -> Ms {
        let engine = self.engine.poll_at().map_or(NEVER, |at| ms(at.saturating_sub(START)));
        let order = self.late_orders.front().map_or(NEVER, |it| it.0);
        let report = self.late_reports.front().map_or(NEVER, |it| it.0);
        engine.min(order).min(report).min(self.next_count)
    }

    pub(super) fn active_rules(&self) -> Vec<String> {
        let name = |rule: u16| self.table.rules[usize::from(rule)].name.clone();
        self.engine.active_rules().into_iter().map(name).collect()
    }

    pub(super) fn take_orders(&mut self, now: Ms) {
        while let Some(order) = self.orders.take() {
            self.late_orders.push_back((now + self.random.i64(0..=self.lag), order));
        }
    }

    pub(super) fn next_order(&mut self, now: Ms) -> Option<Order> {
        self.late_orders.front().filter(|it| it.0 <= now)?;
        self.late_orders.pop_front().map(|it| it.1)
    }

    /// As `read_mail` of the verdict loop. Returns `None` when the loop has ended.
    pub(super) fn obey(mut self, t: Ms, order: Order, history: &mut History) -> Option<Self> {
        let now = START + nanos(t);
        match order {
            Order::Start(_, since) => {
                self.engine.start(since.unwrap_or(now));
                self.report(t, Some(Report::Started(now)));
            }
            Order::Adopt(plan) => {
                self.round(t, history);
                self.report(t, None);
                let former = self.adopt(plan, now);
                self.report(t, Some(Report::Adopted(now, self.engine.active_rules(), former)));
            }
            Order::Called(event, node) => self.engine.called(now, event, node),
            Order::Hear(seen) => self.engine.hear(now, &seen),
            Order::Silence(fault, nodes, drops_held) => {
                assert!(self.engine.silence(now, fault, nodes, drops_held), "too many silences");
                self.round(t, history);
            }
            Order::EndSilence(fault, node) => {
                let at = self.engine.end_silence(now, node);
                self.report(t, Some(Report::SilenceOver(fault, node, at)));
            }
            Order::Observe | Order::Drain => {
                if self.engine.has_started() {
                    history.end = t;
                }
                self.engine.heal_cuts();
                self.engine.drain(&mut outlet(t, history));
                self.report(t, Some(Report::Drained(now)));
            }
            Order::Stop => {
                self.results.send(self.engine).expect("the thread waits");
                return None;
            }
            Order::QueueAll(_) => {}
            other => panic!("the simulation does not know the order {other:?}"),
        }
        Some(self)
    }

    fn adopt(&mut self, plan: Box<Prepared>, now: Nanos) -> Box<Prepared> {
        self.table = Arc::clone(plan.table());
        let Some(former) = &mut self.remote else { return self.engine.adopt(plan, now) };
        let table = Arc::new(Table::clone(plan.table()));
        self.engine.adopt(Prepared::new(table, Some(former.table()), |_| false), now);
        std::mem::replace(former, plan)
    }

    /// Does what is due, in the order of the verdict loop.
    pub(super) fn round(&mut self, t: Ms, history: &mut History) {
        let (now, engine, out) = (START + nanos(t), &mut self.engine, &mut outlet(t, history));
        let mut reports = Vec::new();
        let mut report = |report| {
            reports.push(report);
            true
        };
        engine.report_silences(|it| report(Report::Silenced(it)), out);
        engine.report_transitions(|it| report(Report::Transition(it)));
        engine.report_breakpoint(|it| report(Report::Reached(it)));
        engine.advance(now, |it| _ = report(Report::Edge(it)), out);
        engine.drop_orphans(out);
        engine.release(now, out);
        engine.take_resets(|_| {});
        engine.report_silences(|it| report(Report::Silenced(it)), out);
        engine.report_breakpoint(|it| report(Report::Reached(it)));
        // A fleet leaves these out.
        reports.retain(|it| {
            self.remote.is_none() || !matches!(it, Report::Edge(edge) if edge.by_adoption)
        });
        for report in reports {
            self.report(t, Some(report));
        }
        if self.next_count <= t {
            self.next_count = t + COUNT_EVERY;
            self.report(t, None);
        }
    }

    fn report(&mut self, now: Ms, report: Option<Report>) {
        let numbers = || each(self.engine.counters()).map(Count::get).collect();
        let counts = self.remote.as_ref().map(|it| Counts(Arc::clone(it.counters()), numbers()));
        self.late_reports.push_back((now + self.random.i64(0..=self.lag), report, counts));
    }

    /// Returns whether there were any.
    pub(super) fn deliver_reports(&mut self, now: Ms) -> bool {
        let due = self.late_reports.iter().take_while(|it| it.0 <= now).count();
        let has_reports = self.late_reports.iter().take(due).any(|it| it.1.is_some());
        for (_, report, counts) in self.late_reports.drain(..due) {
            if let Some(Counts(counters, numbers)) = counts {
                each(&counters).zip(numbers).for_each(|(count, number)| count.set(number));
            }
            if let Some(report) = report {
                self.reports.send(report).expect("there is room");
            }
        }
        has_reports
    }

    pub(super) fn send(
        &mut self,
        t: Ms,
        (from, to): (usize, usize),
        kind: Kind,
        term: u64,
        history: &mut History,
    ) {
        let now = START + nanos(t);
        if self.engine.poll_at().is_some_and(|due| due <= now) {
            self.round(t, history);
        }
        let (id, mut view) = (history.packets.len() as u32, self.views[from * NODES + to]);
        view.src.port = 10_000 + id as u16;
        let mut message = Message { term: Some(term), ..Message::new(kind) };
        if kind == Kind::Append {
            (message.entries, message.previous) = (1, Some(Position { index: term, term }));
        }
        let content = Content { payload: b"ping", messages: &[message], entries: &[] };
        let verdict = self.engine.decide_with(now, &view, &content).verdict;
        if let Verdict::Hold(keep) = verdict {
            let held = self.engine.hold(Token { queue: 0, id }, keep, Changes::default());
            held.expect("there is room");
        }
        let arrived = matches!(verdict, Verdict::Accept).then_some(t);
        history.packets.push(Packet { sent: t, from, to, kind, arrived, is_timed: true });
    }
}

fn view(link: usize) -> PacketView {
    let [from, to] = [link / NODES, link % NODES].map(|node| format!("10.0.0.{}:7000", node + 1));
    let bytes = Build::udp(&from, &to, 4).bytes();
    PacketView::parse(&bytes, bytes.len() as u32, 0).expect("a datagram")
}

fn outlet(now: Ms, history: &mut History) -> impl FnMut(Release) {
    move |it| history.packets[it.token.id as usize].arrived = (!it.drop).then_some(now)
}

fn each(counters: &Counters) -> impl Iterator<Item = &Count> {
    let rules = counters.rules.iter().flat_map(RuleCounts::each);
    let links = counters.links.iter().map(|it| &it.packets);
    rules.chain(links).chain([&counters.totals.packets, &counters.totals.held])
}
