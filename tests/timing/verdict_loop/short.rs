//! The kernel has no memory for verdicts for a while.

use super::queue::{Lab, arrived, send, until};
use super::{N2, Ready, Setup, Tested, peers, table};
use raftq_kernel::queue::nfqueue::NfQueue;
use raftq_kernel::queue::{Faults, LateVerdict, PacketHandler, PacketQueue, QueueOptions};
use std::io;
use std::os::fd::BorrowedFd;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether the kernel currently has no memory.
static SHORT: AtomicBool = AtomicBool::new(false);

/// A queue that cannot send its verdicts meanwhile, as with ENOBUFS.
struct Short(NfQueue);

impl Tested for Short {
    fn bind(options: QueueOptions) -> io::Result<Self> {
        NfQueue::open(options).map(Self)
    }
}

impl PacketQueue for Short {
    fn fd(&self) -> BorrowedFd<'_> {
        self.0.fd()
    }

    fn fetch(&mut self) -> io::Result<usize> {
        self.0.fetch()
    }

    fn process(&mut self, handler: &mut impl PacketHandler) -> io::Result<()> {
        self.0.process(handler)
    }

    fn answer(&mut self, id: u32, answer: LateVerdict<'_>) -> io::Result<()> {
        self.0.answer(id, answer)
    }

    fn flush(&mut self) -> io::Result<()> {
        if SHORT.load(Ordering::Relaxed) { Ok(()) } else { self.0.flush() }
    }

    fn has_unsent(&self) -> bool {
        self.0.has_unsent()
    }

    fn report_neighbours(&mut self, wanted: bool) {
        self.0.report_neighbours(wanted);
    }

    fn faults(&self) -> Faults {
        self.0.faults()
    }
}

#[test]
fn a_loop_whose_answers_are_not_taken_makes_no_more_and_lives() {
    let lab = Lab::new();
    let rules = "  - { name: pass, between: [n1, n2], do: accept }\n";
    let running = Ready::<Short>::new(&lab).start(Setup::new(&table(rules)));
    let (a, b) = peers(&lab);
    SHORT.store(true, Ordering::Relaxed);
    send(&a, N2, 0..5_000, 64);
    let mut beat = running.heartbeat.last_beat();
    for _ in 0..5 {
        until("its heart beats", || running.heartbeat.last_beat() > beat);
        beat = running.heartbeat.last_beat();
    }
    let judged = running.counters.totals.packets.get();
    assert!((1..=64).contains(&judged), "{judged} packets were judged");
    SHORT.store(false, Ordering::Relaxed);
    let mut all = Vec::new();
    until("all have arrived", || {
        all.extend(arrived(&b));
        all.len() == 5_000
    });
    assert!(all.is_sorted());
    assert_eq!(running.stop().faults.refused, 0);
}
