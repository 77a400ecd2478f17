//! Another program holds the lock of iptables for longer than raftq's iptables call waits for it:
//! raftq tries again, and does not report that its rules were removed.

use raftq_testkit::network;
use raftq_testkit::network::{Net, Raftq, Shape};
use std::fs::File;
use std::time::Duration;

/// `iptables-restore` waits for 5 s.
const HELD: Duration = Duration::from_secs(8);

#[test]
fn at_the_end_of_a_run() {
    let net = Net::new(Shape::Namespaces, 3);
    let args = ["--json", "--iptables", "legacy"];
    let raftq = Raftq::attach(&net, network::NOTHING, &args);
    let lock = File::create("/run/xtables.lock").expect("a file");
    lock.lock().expect("nobody else has it");
    let ending = std::thread::scope(|scope| {
        scope.spawn(|| {
            raftq_common::clock::pause(HELD);
            drop(lock);
        });
        raftq.interrupt()
    });
    ending.must_be_clean(0);
    assert_eq!(ending.json["warnings"].as_array().map(Vec::len), Some(0), "{ending}");
}
