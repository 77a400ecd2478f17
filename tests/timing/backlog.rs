//! raftq is ended while many packets wait in its queue: each of them still gets its verdict.

use raftq_testkit::network::{Family, Net, Raftq, Shape};
use std::net::UdpSocket;

/// They are sent faster than they are judged. The rest takes longer than removing the rules.
const SENT: u64 = 10_000;

#[test]
fn packets_that_wait_at_the_end_are_not_dropped_with_the_chains() {
    let net = Net::new(Shape::Namespaces, 2);
    let bind = |i| net.node(i).inside(|| UdpSocket::bind(net.peer(i, Family::V4)));
    let [sender, _receiver] = [0, 1].map(|i| bind(i).expect("a namespace").expect("a socket"));
    let to = net.peer(1, Family::V4);
    let args = ["--json", "--inline", "--no-realtime", "--iptables", "nft"];
    // Each packet is compared with all of these, which makes the loop slow.
    let rule = |size| format!("{{ where: {{ size: {size} }}, do: drop, optional: true }}");
    let rules: Vec<String> = (1_000..1_200).map(rule).collect();
    let raftq = Raftq::attach(&net, &format!("rules: [{}]\n", rules.join(", ")), &args);
    for _ in 0..SENT {
        sender.send_to(b"late", to).expect("it is sent");
    }
    let ending = raftq.interrupt();
    ending.must_be_clean(0);
    assert_eq!(ending.total("packets"), SENT, "{ending}");
}
