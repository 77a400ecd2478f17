//! Every peer packet is queued exactly once, and clients' packets never: counted in every topology,
//! with both flavours and both families. No process reads the queues, so packets pass by
//! `--queue-bypass`, and only the rules' counters show them.

use raftq_core::rules::table::{Node, Place};
use raftq_kernel::firewall::chains::Spec;
use raftq_kernel::firewall::iptables::{self, Flavour, Installed};
use raftq_kernel::net::topology::{self, Family, Plan, Topology};
use raftq_testkit::sites::{FLAVOURS, Lab, Star, at, node, send, send_to};

const CHAIN: &str = "RAFTQ-test";
const FAMILIES: [Family; 2] = [Family::V4, Family::V6];

/// The installed rules of a plan; removed on drop.
struct Attached(Vec<Installed>);

impl Attached {
    fn new(plan: &Plan, nodes: &[Node], flavour: Flavour) -> Self {
        let mut all = Vec::new();
        for site in &plan.sites {
            let spec = Spec { site, nodes, chain: CHAIN, queue: 4242 };
            all.extend(iptables::prepare(&spec, flavour).expect("prepared"));
        }
        iptables::install_all(&all).expect("installed");
        Self(all.into_iter().map(|p| p.installed).collect())
    }
}

impl Drop for Attached {
    fn drop(&mut self) {
        for removal in iptables::remove_all(&self.0) {
            removal.expect("removed");
        }
    }
}

fn star_nodes(star: &Star, family: Family, named: bool) -> Vec<Node> {
    let place = |lab: &Lab| if named { Place::Netns(lab.name.clone()) } else { Place::Unsaid };
    let make = |(i, lab): (usize, &Lab)| {
        node(&format!("n{}", i + 1), &[&at(family, i + 1, 2380)], place(lab))
    };
    star.nodes.iter().enumerate().map(make).collect()
}

/// The number of hits of the queue rules, over the hub and all nodes.
fn queued(star: &Star) -> u64 {
    star.nodes.iter().chain([&star.hub]).map(|lab| lab.queued(CHAIN)).sum()
}

/// Sends packets between peers in both directions of every pair, and also between clients and other
/// ports.
fn exercise(star: &Star, family: Family) -> u64 {
    let [a, b, c] = star.nodes.as_slice() else { panic!("three nodes") };
    let peer = |lab: &Lab, i| lab.udp(&at(family, i, 2380));
    let (pa, pb, pc) = (peer(a, 1), peer(b, 2), peer(c, 3));
    send(&pa, &pb, 10);
    send(&pb, &pc, 7);
    // A client uses any port; its responses come from the peer port.
    let dialler = a.udp(&at(family, 1, 0));
    send(&dialler, &pc, 5);
    send(&pc, &dialler, 5);
    // None of these packets is between peers.
    let client_port = b.udp(&at(family, 2, 2379));
    send(&dialler, &client_port, 11);
    send(&client_port, &dialler, 11);
    let outsider = star.hub.udp(&at(family, 254, 0).replace("::254", "::fe"));
    send(&outsider, &pb, 13);
    send(&pb, &outsider, 13);
    27
}

#[test]
fn nodes_in_named_namespaces_and_nodes_behind_a_bridge() {
    let star = Star::new(3);
    for (flavour, family) in FLAVOURS.into_iter().flat_map(|it| FAMILIES.map(|of| (it, of))) {
        for (topology, sites) in [(Topology::Namespaces, 3), (Topology::Bridge, 1)] {
            let nodes = star_nodes(&star, family, topology == Topology::Namespaces);
            let plan = star.hub.ns.enter(|| topology::plan(&nodes)).expect("entering");
            let plan = plan.expect("a plan");
            assert_eq!((plan.topology, plan.sites.len()), (topology, sites), "{}", plan.reason);
            let _attached = Attached::new(&plan, &nodes, flavour);
            let expected = exercise(&star, family);
            assert_eq!(queued(&star), expected, "{topology:?} {flavour} {family:?}");
        }
    }
}

#[test]
fn a_socket_that_listens_on_every_address_is_reached_all_the_same() {
    let lab = Lab::new("any");
    let nodes = [
        node("n1", &["127.0.0.1:2381"], Place::Unsaid),
        node("n2", &["127.0.0.1:2382"], Place::Unsaid),
    ];
    let plan = lab.ns.enter(|| topology::plan(&nodes)).expect("entering").expect("a plan");
    let _attached = Attached::new(&plan, &nodes, Flavour::Nft);
    let (wide, dialler) = (lab.udp("0.0.0.0:2381"), lab.udp("127.0.0.1:0"));
    send_to(&dialler, &wide, "127.0.0.1:2381".parse().expect("an address"), 4);
    assert_eq!(lab.queued(CHAIN), 4);
}

/// The queue rules are in the last chain. Many other rules jump to it, which must not hide that it
/// is empty.
#[test]
fn an_emptied_last_chain_is_noticed() {
    let star = Star::new(3);
    for flavour in FLAVOURS {
        let apart = topology::plan(&star_nodes(&star, Family::V4, true)).expect("a plan");
        let bare = star_nodes(&star, Family::V4, false);
        let bridge = star.hub.ns.enter(|| topology::plan(&bare)).expect("entering");
        for plan in [apart, bridge.expect("a plan")] {
            let attached = Attached::new(&plan, &bare, flavour);
            let stand = || attached.0.iter().map(|i| i.is_installed().expect("asked"));
            assert!(stand().all(|is_installed| is_installed), "{flavour} {}", plan.reason);
            for installed in &attached.0 {
                let last = installed.chains.last().expect("chains");
                let flush = format!("iptables-{flavour} -t mangle -F {last}");
                star.nodes.iter().chain([&star.hub]).for_each(|lab| {
                    if lab.ns.id() == installed.ns.id {
                        lab.run(&flush);
                    }
                });
            }
            assert!(stand().all(|is_installed| !is_installed), "{flavour} {}", plan.reason);
        }
    }
}
