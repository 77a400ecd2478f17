//! The verdict loop with real queues: it is fair, keeps the order, never blocks, and allocates
//! nothing while it processes packets.

mod memory;
mod orders;
mod packets;
mod segments;
mod short;

use raftq_common::clock;
use raftq_common::time::Nanos;
use raftq_core::engine::counters::Counters;
use raftq_core::engine::{Engine, Limits, Prepared, Question};
use raftq_core::rules::{self, Table};
use raftq_datapath::capture::Tracer;
use raftq_datapath::mailbox::{self, Inbox, KnownConnections, Order, Post, Report};
use raftq_datapath::monitor::MessageReader;
use raftq_datapath::verdict_loop::{Lane, LoopResults, VerdictLoop};
use raftq_datapath::wiring::Wiring;
use raftq_kernel::packets::inject::Injectors;
use raftq_kernel::poll::Poller;
use raftq_kernel::process::heartbeat::Heartbeat;
use raftq_kernel::queue::QueueOptions;
use raftq_kernel::queue::nfq_crate::NfqCrateQueue;
use raftq_kernel::queue::nfqueue::NfQueue;
use raftq_testkit::queue::{self, LIMIT, Lab, QUEUE, Tested, until};
use raftq_testkit_core::allocator;
use std::io;
use std::net::UdpSocket;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::thread::JoinHandle;

/// Peer addresses; packets from n1 arrive in the second queue, those from n2 in the first.
const N1: &str = "127.0.0.1:7001";
const N2: &str = "127.0.0.2:7002";

/// A table for two nodes.
fn table(rules: &str) -> Arc<Table> {
    let nodes = format!("cluster: {{ nodes: {{ n1: \"{N1}\", n2: \"{N2}\" }} }}\n");
    compiled(&format!("{nodes}rules:\n{rules}"))
}

fn compiled(text: &str) -> Arc<Table> {
    let compiled = rules::compile("test.yaml", text, &[]);
    Arc::new(compiled.unwrap_or_else(|report| panic!("{report:?}\n{text}")).table)
}

/// The settings of a loop.
struct Setup {
    table: Arc<Table>,
    /// Whether both nodes share a network stack, so that the loop has to ask for the sender.
    shared: bool,
    /// The capacity of the channels for reports and questions.
    reports: usize,
    questions: usize,
    tracer: Option<Tracer>,
    message_reader: Option<MessageReader>,
}

impl Setup {
    fn new(table: &Arc<Table>) -> Self {
        let table = Arc::clone(table);
        Self {
            table,
            shared: false,
            reports: 1_024,
            questions: 1_024,
            tracer: None,
            message_reader: None,
        }
    }
}

/// Two queues, and a loop that has not been started yet.
struct Ready<Q> {
    lanes: Vec<Lane<Q>>,
}

/// A loop that runs on its own thread.
struct Running {
    orders: Post<Order>,
    reports: Inbox<Report>,
    questions: Inbox<Question>,
    counters: Arc<Counters>,
    heartbeat: Arc<Heartbeat>,
    table: Arc<Table>,
    shared: bool,
    calls: &'static AtomicU64,
    thread: JoinHandle<io::Result<LoopResults>>,
}

impl<Q: Tested> Ready<Q> {
    /// Queues the packets to the two nodes of [`table`].
    fn new(lab: &Lab) -> Self {
        lab.queue("-p udp --dport 7002", QUEUE);
        lab.queue("-p udp --dport 7001", QUEUE + 1);
        let open = |number| {
            let queue = lab.inside(|| Q::bind(QueueOptions::new(number, true)));
            let queue = queue.expect("no other program is bound");
            Lane { queue, second: None, mtu: 1_500 }
        };
        Self { lanes: vec![open(QUEUE), open(QUEUE + 1)] }
    }

    /// The same for TCP, with a second queue each, as an attached raftq has it.
    fn in_pairs(lab: &Lab) -> Self {
        lab.queue("-p tcp --dport 7002", QUEUE);
        lab.queue("-p tcp --dport 7001", QUEUE + 1);
        let bind = |options| lab.inside(|| Q::bind(options)).expect("no other program is bound");
        let open = |number: u16| {
            let behind = number + 2;
            let second = Some(bind(QueueOptions::of_segments(behind)));
            let queue = bind(QueueOptions::new(number, true).before(Some(behind)));
            Lane { queue, second, mtu: 1_500 }
        };
        Self { lanes: vec![open(QUEUE), open(QUEUE + 1)] }
    }

    fn run(self, setup: Setup) -> Running {
        let Setup { table, shared, .. } = setup;
        let prepared = Prepared::new(Arc::clone(&table), None, |_| shared);
        let counters = Arc::clone(prepared.counters());
        let engine = Engine::new(prepared, Limits::for_queues(self.lanes.len() * 2));
        let (orders, orders_in) = mailbox::post(1_024).expect("descriptors are left");
        let (reports_out, reports) = mailbox::post(setup.reports).expect("descriptors are left");
        let (ask, questions) = mailbox::post(setup.questions).expect("descriptors are left");
        let heartbeat = Arc::new(Heartbeat::new().expect("memory is left"));
        let wiring = Wiring {
            translations: raftq_kernel::net::translations::Translations::default(),
            orders: orders_in,
            reports: reports_out,
            questions: ask,
            tracer: setup.tracer,
            message_reader: setup.message_reader,
            injectors: Injectors::none(),
            heartbeat: Arc::clone(&heartbeat),
        };
        let lanes = self.lanes;
        let calls = allocator::counter();
        let thread = std::thread::spawn(move || {
            allocator::watch_this_thread(calls);
            VerdictLoop::new(lanes, engine, wiring, false)?.run(false, |_| ())
        });
        Running { orders, reports, questions, counters, heartbeat, table, shared, calls, thread }
    }

    /// The same, and starts the clock of the rules.
    fn start(self, setup: Setup) -> Running {
        let running = self.run(setup);
        running.give_order(Order::Start(KnownConnections::default(), None));
        running.await_report(|report| matches!(report, Report::Started(_)));
        running
    }
}

impl Running {
    fn give_order(&self, order: Order) {
        self.orders.send(order).unwrap_or_else(|order| panic!("nobody takes {order:?}"));
    }

    /// Puts a table in force, which continues the counts of the former one.
    fn adopt(&mut self, table: &Arc<Table>) {
        let shared = self.shared;
        let prepared = Prepared::new(Arc::clone(table), Some(&self.table), |_| shared);
        self.counters = Arc::clone(prepared.counters());
        self.table = Arc::clone(table);
        self.give_order(Order::Adopt(prepared));
    }

    fn await_adopted(&self) {
        self.await_report(|report| matches!(report, Report::Adopted(..)));
    }

    /// Waits for a certain report, and ignores others.
    fn await_report(&self, wanted: impl Fn(&Report) -> bool) -> Report {
        let mut poller = Poller::new().expect("polling works");
        poller.add(self.reports.bell.as_fd()).expect("polling works");
        let limit = clock::now_ns() + LIMIT;
        loop {
            self.reports.open();
            while let Some(report) = self.reports.take() {
                if wanted(&report) {
                    return report;
                }
            }
            assert!(clock::now_ns() < limit && !self.thread.is_finished(), "the loop says nothing");
            poller.wait(Nanos::from_millis(50)).expect("polling works");
        }
    }

    /// Waits until all verdicts so far are sent: each round ends with sending verdicts, and the
    /// next one begins with reading orders. This also deactivates the rules.
    fn settle(&self) {
        self.give_order(Order::Drain);
        self.await_report(|report| matches!(report, Report::Drained(_)));
    }

    fn stop(self) -> LoopResults {
        self.give_order(Order::Stop);
        let thread = self.thread;
        until("the loop ends", || thread.is_finished());
        thread.join().expect("the loop did not panic").expect("the loop did not fail")
    }
}

/// Opens sockets at both nodes' addresses.
fn peers(lab: &Lab) -> (UdpSocket, UdpSocket) {
    (lab.udp(N1), lab.udp(N2))
}

macro_rules! both {
    ($($suite:ident::$test:ident),* $(,)?) => {
        mod ours { $(#[test] fn $test() { super::$suite::$test::<super::NfQueue>(); })* }
        mod twin { $(#[test] fn $test() { super::$suite::$test::<super::NfqCrateQueue>(); })* }
    };
}

both! {
    packets::a_flood_in_one_queue_leaves_the_other_its_turn,
    packets::a_sender_that_cannot_be_found_is_given_up_after_a_while,
    packets::the_sender_that_is_named_is_judged_at_once,
    packets::what_is_held_stays_until_it_is_due,
    packets::a_box_of_reports_that_is_full_stops_nothing,
    orders::tables_change_while_packets_flow,
    orders::a_table_acts_from_its_acknowledgement_on,
    orders::draining_lets_everything_out_in_order,
    orders::stopping_empties_the_queues,
    orders::stopping_does_not_wait_for_a_flood_to_end,
    orders::mail_wakes_a_loop_without_packets,
    orders::an_event_is_reported_before_the_rule_that_it_starts,
}
