//! Attaching to a healthy cluster under write load, with no active rule, and detaching again cause
//! no election. `RAFTQ_ATTACHES=50` does it fifty times.

use nix::sys::signal::Signal;
use raftq_common::clock::now;
use raftq_testkit::shutdown;
use raftq_testkit::shutdown::load::Load;
use raftq_testkit::shutdown::{Lab, Raftq, SOON};

/// Never active: it waits to be switched on.
const IDLE: &str = "\
rules:
  - { name: idle, between: [any, any], do: drop, at: switch, optional: true }
";

fn attaches() -> usize {
    match std::env::var("RAFTQ_ATTACHES") {
        Ok(text) => text.parse().expect("RAFTQ_ATTACHES is a number"),
        Err(_) => 8,
    }
}

#[test]
fn no_election() {
    let lab = Lab::with_etcd();
    let etcd = lab.etcd();
    let rules = lab.write("rules.yaml", &(etcd.yaml() + IDLE));
    let load = Load::start(etcd);
    load.await_write(now(), SOON);
    let leader = etcd.leader();
    let before = etcd.term(leader);
    for n in 1..=attaches() {
        let mut raftq = Raftq::attach(&lab, &rules);
        load.await_write(now(), SOON);
        raftq.signal(Signal::SIGINT);
        assert_eq!(raftq.exit_code(), Some(0), "{}", raftq.process.log_tail());
        load.await_write(now(), SOON);
        assert_eq!(etcd.term(leader), before, "an election in the {n}th round");
    }
    let slowest = load.take().iter().map(shutdown::load::Write::took).max().expect("writes");
    println!("{} rounds without an election, slowest write {slowest:?}", attaches());
    lab.await_nothing_left();
}
