//! Writes the rules of one site as text for `iptables-restore`: they queue peer traffic, and
//! nothing else.
//!
//! If addresses identify the nodes, a packet is peer traffic if a node sent it to a node of this
//! site and either port is a peer port. Three short chains check the three in turn, so that other
//! traffic leaves after the first. Nodes that share a stack dial from any local address, so one end
//! must be a node's endpoint. A client's traffic to a client port matches neither. What raftq sends
//! itself (`inject.rs`) is peer traffic, too, and returns by its mark. This file only makes the
//! text; `iptables.rs` installs it.
//!
//! The chains can also queue only the packets of some links ([`selection`]). Most others then pass
//! after a comparison or two. On a shared stack the same rules also take what other nodes and
//! clients send to the receivers of these links, because only the owner of a socket distinguishes
//! them.

use crate::net::topology::{Family, Hook, Site, ips};
use crate::packets::inject::MARK;
use raftq_core::packet::{Endpoint, LinkId, NodeId};
use raftq_core::rules::table::Node;
use raftq_core::rules::table::affected::Links;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::IpAddr;

/// The prefix of the names of raftq's chains; the run id follows.
pub(crate) const CHAIN: &str = "RAFTQ-";

/// What a site's rules are made from.
#[derive(Clone, Copy, Debug)]
pub struct Spec<'a> {
    /// Where they are installed.
    pub site: &'a Site,
    /// All nodes of the cluster.
    pub nodes: &'a [Node],
    /// Name of the chain, unique to this run.
    pub chain: &'a str,
    /// Number of the queue.
    pub queue: u16,
}

/// The text of a restore, and what is in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Input for one `iptables-restore --noflush`.
    pub text: String,
    /// The chains that it creates; the base chain jumps to the first.
    pub chains: Vec<String>,
    /// The rules of base chains that jump to it, without `-A`.
    pub jumps: Vec<String>,
}

/// A rule that passes packets to another chain, by their addresses.
#[derive(Clone, Debug)]
pub struct Jump {
    /// The source, if it matters.
    pub from: Option<IpAddr>,
    /// The destination, if it matters.
    pub to: Option<IpAddr>,
    /// The other chain.
    pub chain: String,
}

/// The name of a chain that has only such rules, and these.
pub type Jumps = (String, Vec<Jump>);

impl Jump {
    fn text(&self) -> String {
        let part =
            |flag, ip: Option<IpAddr>| ip.map_or(String::new(), |ip| format!("{flag} {ip} "));
        format!("{}{}-j {}", part("-s", self.from), part("-d", self.to), self.chain)
    }
}

/// The base chain of a hook.
fn base_chain(hook: Hook) -> &'static str {
    match hook {
        Hook::Input => "INPUT",
        Hook::Bridge => "PREROUTING",
    }
}

/// The base chains whose other rules may hide peer packets from a site.
pub(crate) fn base_chains(site: &Site) -> Vec<&'static str> {
    [base_chain(site.hook)].into_iter().chain(site.queues_leaving.then_some("OUTPUT")).collect()
}

/// The rules of base chains that lead to ours.
fn jumps(spec: &Spec<'_>, family: Family) -> Vec<String> {
    let mut jumps: Vec<_> =
        base_chains(spec.site).iter().map(|it| format!("{it} -j {}", spec.chain)).collect();
    // Packets for a published port of the host get the address of their node only after PREROUTING.
    if spec.site.translates && family == Family::V4 {
        jumps.push(format!("FORWARD -m conntrack --ctstate DNAT -j {}", spec.chain));
    }
    jumps
}

/// The rules of one family; `None` if the site's nodes have no endpoint in it. With `links`, only
/// their packets are queued, as far as the rules can distinguish links.
#[must_use]
pub fn script(spec: &Spec<'_>, family: Family, links: Option<&Links>) -> Option<Script> {
    if !spec.site.families.contains(&family) {
        return None;
    }
    let chains =
        if spec.site.shared { shared(spec, family, links) } else { apart(spec, family, links) };
    let mut text = String::from("*mangle\n");
    // `-N` fails if the chain exists; `:CHAIN` would empty another program's chain.
    for (name, _) in &chains {
        let _ = writeln!(text, "-N {name}");
    }
    for (name, rules) in &chains {
        for rule in rules {
            let _ = writeln!(text, "-A {name} {rule}");
        }
    }
    let jumps = jumps(spec, family);
    for jump in &jumps {
        let _ = writeln!(text, "-A {jump}");
    }
    text.push_str("COMMIT\n");
    Some(Script { text, chains: chains.into_iter().map(|(n, _)| n).collect(), jumps })
}

/// Input for one `iptables-restore --noflush` that changes the rules of [`script`] to those for
/// these links, in one step. `None` if there are none. `connects` adds the jumps from the base
/// chains.
#[must_use]
pub fn selection(spec: &Spec<'_>, family: Family, links: &Links, connects: bool) -> Option<String> {
    if !spec.site.families.contains(&family) {
        return None;
    }
    let mut text = String::from("*mangle\n");
    let chains = if spec.site.shared {
        shared(spec, family, Some(links))
    } else {
        let mut chains = apart(spec, family, Some(links));
        // The last chain is the same for all links.
        chains.pop();
        chains
    };
    for (name, rules) in &chains {
        let _ = writeln!(text, "-F {name}");
        for rule in rules {
            let _ = writeln!(text, "-A {name} {rule}");
        }
    }
    for jump in jumps(spec, family).iter().filter(|_| connects) {
        let _ = writeln!(text, "-A {jump}");
    }
    Some(text + "COMMIT\n")
}

/// The most pairs of addresses that packets are compared with.
const PAIRS_MAX: usize = 64;

/// The addresses of links to nodes of this site, each with its sender's first. `None` if there are
/// too many.
fn pairs(spec: &Spec<'_>, family: Family, links: &Links) -> Option<Vec<(IpAddr, IpAddr)>> {
    let of = |node: usize| addresses([&spec.nodes[node]].into_iter(), family);
    let ends = links.iter().map(|link: LinkId| link.ends(links.nodes()));
    let ends = ends.filter(|(_, to)| spec.site.local.contains(to));
    let mut pairs = Vec::new();
    for (from, to) in ends {
        let to = of(usize::from(to.0));
        let both =
            sources(spec, from, family).into_iter().flat_map(|a| to.iter().map(move |b| (a, *b)));
        pairs.extend(both);
        if pairs.len() > PAIRS_MAX {
            return None;
        }
    }
    Some(pairs)
}

/// The addresses from which the packets of a node arrive: its own, and those that lead to it.
fn sources(spec: &Spec<'_>, id: NodeId, family: Family) -> BTreeSet<IpAddr> {
    let node = &spec.nodes[usize::from(id.0)];
    // A node without endpoints has left its address to another program.
    let dialled = spec.site.dialled.iter().filter(|it| it.node == id && !node.endpoints.is_empty());
    let all = ips(node).chain(dialled.map(|it| it.dialled.socket_addr().ip()));
    all.filter(|ip| Family::of(*ip) == family).collect()
}

type Chain = (String, Vec<String>);

/// For nodes with addresses of their own: the source is a node, the destination is a node of this
/// site, and either port is a peer port.
fn apart(spec: &Spec<'_>, family: Family, links: Option<&Links>) -> Vec<Chain> {
    let ends =
        endpoints(spec.nodes.iter(), family).chain(spec.site.dialled.iter().map(|it| it.dialled));
    let ports: BTreeSet<u16> = ends.map(|e| e.port).collect();
    let by_port = ports.iter().flat_map(|p| {
        let queue = queue(spec);
        ["tcp --dport", "tcp --sport", "udp --dport", "udp --sport"]
            .map(|m| format!("-p {m} {p} {queue}"))
    });
    let by_port = own(spec).into_iter().chain(by_port).collect();
    let text = |(name, jumps): Jumps| (name, jumps.iter().map(Jump::text).collect());
    let [source, destination] = by_address(spec, family, links).map(text);
    vec![source, destination, (format!("{}-P", spec.chain), by_port)]
}

/// The chains that select links, for nodes with addresses of their own.
#[must_use]
pub fn by_address(spec: &Spec<'_>, family: Family, links: Option<&Links>) -> [Jumps; 2] {
    let [source, destination, port] = ["", "-D", "-P"].map(|end| format!("{}{end}", spec.chain));
    // A node whose address is not known may have any.
    let known = |ip: Option<IpAddr>| ip.filter(|ip| !ip.is_unspecified());
    let jump = |from, to, to_chain: &str| Jump {
        from: known(from),
        to: known(to),
        chain: to_chain.into(),
    };
    // With too many pairs to compare packets with each, a few packets are queued in vain.
    if let Some(pairs) = links.filter(|l| !l.is_all()).and_then(|l| pairs(spec, family, l)) {
        let pairs = pairs.into_iter().map(|(a, b)| jump(Some(a), Some(b), &port)).collect();
        return [(source, pairs), (destination, Vec::new())];
    }
    // A node's packets to itself are no peer traffic; on a bridge they do not pass anyway.
    let senders = (0..spec.nodes.len()).map(NodeId::at).filter(|id| spec.site.local != [*id]);
    let senders =
        senders.flat_map(|id| sources(spec, id, family)).collect::<BTreeSet<_>>().into_iter();
    let own = addresses(local(spec), family);
    let others = addresses(spec.nodes.iter(), family);
    let others = others.iter().filter(|it| spec.site.queues_leaving && !own.contains(it));
    let leaving = others.flat_map(|b| own.iter().map(|a| jump(Some(*a), Some(*b), &port)));
    let receivers = own.iter().copied();
    [
        (source, senders.map(|a| jump(Some(a), None, &destination)).chain(leaving).collect()),
        (destination, receivers.map(|a| jump(None, Some(a), &port)).collect()),
    ]
}

/// For nodes that share a stack: the destination is an endpoint of this site's nodes, or the source
/// is an endpoint of any node, which answers. With `links`, only for their receivers and senders.
fn shared(spec: &Spec<'_>, family: Family, links: Option<&Links>) -> Vec<Chain> {
    let arriving: Option<Vec<_>> = links.map(|links| {
        let ends = links.iter().map(|link: LinkId| link.ends(links.nodes()));
        ends.filter(|(_, to)| spec.site.local.contains(to)).collect()
    });
    let is_end = |node: usize, end: fn(&(NodeId, NodeId)) -> NodeId| {
        let is_of = |ends: &Vec<_>| ends.iter().any(|ends| end(ends) == NodeId::at(node));
        arriving.as_ref().is_none_or(is_of)
    };
    let nodes = spec.nodes.iter().enumerate();
    let receivers = nodes
        .clone()
        .filter(|(i, _)| spec.site.local.contains(&NodeId::at(*i)) && is_end(*i, |(_, to)| *to));
    let senders = nodes.filter(|(i, _)| is_end(*i, |(from, _)| *from));
    let to = endpoints(receivers.map(|(_, node)| node), family).map(|e| (e, "-d", "--dport"));
    let from = endpoints(senders.map(|(_, node)| node), family).map(|e| (e, "-s", "--sport"));
    let rules = to.chain(from).flat_map(|(e, address, port)| {
        let queue = queue(spec);
        let addr = e.socket_addr().ip();
        ["tcp", "udp"].map(|p| format!("{address} {addr} -p {p} {port} {} {queue}", e.port))
    });
    let rules: Vec<String> = rules.collect();
    let own = own(spec).filter(|_| !rules.is_empty());
    vec![(spec.chain.to_owned(), own.into_iter().chain(rules).collect())]
}

/// The rule that lets raftq's own packets pass. Behind a bridge they never reach our chain.
fn own(spec: &Spec<'_>) -> Option<String> {
    let comes = spec.site.hook == Hook::Input;
    comes.then(|| format!("-m mark --mark {MARK:#x} -j RETURN"))
}

/// The target that queues a packet. With bypass, packets pass while no process reads the queue.
fn queue(spec: &Spec<'_>) -> String {
    format!("-j NFQUEUE --queue-num {} --queue-bypass", spec.queue)
}

fn local<'a>(spec: &Spec<'a>) -> impl Iterator<Item = &'a Node> {
    let nodes = spec.nodes;
    spec.site.local.iter().map(move |id| &nodes[usize::from(id.0)])
}

fn endpoints<'a>(
    nodes: impl Iterator<Item = &'a Node>,
    family: Family,
) -> impl Iterator<Item = Endpoint> {
    let all = nodes.flat_map(|node| node.endpoints.iter().copied());
    all.filter(move |e| Family::of(e.socket_addr().ip()) == family)
}

fn addresses<'a>(nodes: impl Iterator<Item = &'a Node>, family: Family) -> BTreeSet<IpAddr> {
    nodes.flat_map(ips).filter(|ip| Family::of(*ip) == family).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::netns::NetNs;
    use raftq_core::rules::table::Place;

    fn node(name: &str, endpoints: &[&str]) -> Node {
        let endpoint = |text: &&str| Endpoint::new(text.parse().expect("an endpoint"));
        let endpoints = endpoints.iter().map(endpoint).collect();
        Node { name: name.into(), endpoints, place: Place::Unsaid }
    }

    fn site(local: &[u16], hook: Hook) -> Site {
        Site {
            ns: NetNs::current().expect("/proc is mounted"),
            hook,
            local: local.iter().map(|i| NodeId(*i)).collect(),
            shared: local.len() > 1 && hook == Hook::Input,
            families: vec![Family::V4],
            translates: hook == Hook::Bridge,
            is_part: false,
            queues_leaving: false,
            dialled: Vec::new(),
        }
    }

    fn text(site: &Site, nodes: &[Node]) -> String {
        let spec = Spec { site, nodes, chain: "C", queue: 9 };
        assert_eq!(script(&spec, Family::V6, None), None);
        script(&spec, Family::V4, None).expect("the site has IPv4").text
    }

    #[test]
    fn a_node_of_its_own_queues_what_the_others_send_it() {
        let nodes = [node("a", &["10.0.0.1:1"]), node("b", &["10.0.0.2:1", "10.0.0.9:1"])];
        let expected = "\
*mangle
-N C
-N C-D
-N C-P
-A C -s 10.0.0.2 -j C-D
-A C -s 10.0.0.9 -j C-D
-A C-D -d 10.0.0.1 -j C-P
-A C-P -m mark --mark 0x2071 -j RETURN
-A C-P -p tcp --dport 1 -j NFQUEUE --queue-num 9 --queue-bypass
-A C-P -p tcp --sport 1 -j NFQUEUE --queue-num 9 --queue-bypass
-A C-P -p udp --dport 1 -j NFQUEUE --queue-num 9 --queue-bypass
-A C-P -p udp --sport 1 -j NFQUEUE --queue-num 9 --queue-bypass
-A INPUT -j C
COMMIT
";
        assert_eq!(text(&site(&[0], Hook::Input), &nodes), expected);
    }

    #[test]
    fn a_bridge_takes_every_pair() {
        let nodes = [node("a", &["10.0.0.1:1"]), node("b", &["10.0.0.2:2"])];
        let text = text(&site(&[0, 1], Hook::Bridge), &nodes);
        assert!(text.contains("-A C -s 10.0.0.1 -j C-D\n-A C -s 10.0.0.2 -j C-D\n"), "{text}");
        assert!(text.contains("-A C-D -d 10.0.0.1 -j C-P\n"), "{text}");
        assert!(text.contains("-A PREROUTING -j C\n"), "{text}");
        assert!(text.contains("-A FORWARD -m conntrack --ctstate DNAT -j C\n"), "{text}");
        assert!(!text.contains("mark"), "{text}");
    }

    #[test]
    fn a_selection_compares_packets_with_the_pairs_of_its_links() {
        let nodes = ["a", "b", "c"].map(|name| match name {
            "a" => node(name, &["10.0.0.1:1"]),
            "b" => node(name, &["10.0.0.2:1"]),
            _ => node(name, &["10.0.0.3:1", "10.0.0.9:1"]),
        });
        let select = |site: &Site, links: &Links| {
            let spec = Spec { site, nodes: &nodes, chain: "C", queue: 9 };
            selection(&spec, Family::V4, links, false)
        };
        let mut links = Links::none(3);
        let own = site(&[0], Hook::Input);
        let none = "*mangle\n-F C\n-F C-D\nCOMMIT\n";
        assert_eq!(select(&own, &links).as_deref(), Some(none));
        // From a to b, and from c to a.
        links.add([LinkId(1), LinkId(6)]);
        let one = "*mangle\n-F C\n-A C -s 10.0.0.3 -d 10.0.0.1 -j C-P\n\
                   -A C -s 10.0.0.9 -d 10.0.0.1 -j C-P\n-F C-D\nCOMMIT\n";
        assert_eq!(select(&own, &links).as_deref(), Some(one));
        assert_eq!(select(&site(&[2], Hook::Input), &links).as_deref(), Some(none));
        let all = select(&own, &Links::all(3)).expect("such rules can be selected");
        assert!(all.contains("-F C\n-A C -s 10.0.0.2 -j C-D\n"), "{all}");
    }

    #[test]
    fn a_selection_on_a_shared_stack_is_by_receiver_and_by_sender() {
        let nodes = ["1", "2", "3"].map(|port| node(port, &[&format!("127.0.0.1:{port}")]));
        let site = site(&[0, 1, 2], Hook::Input);
        let spec = Spec { site: &site, nodes: &nodes, chain: "C", queue: 9 };
        let select =
            |links: &Links| selection(&spec, Family::V4, links, false).expect("there are rules");
        let mut links = Links::none(3);
        assert_eq!(select(&links), "*mangle\n-F C\nCOMMIT\n");
        // From the first node to the second.
        links.add([LinkId(1)]);
        let text = select(&links);
        assert!(
            text.starts_with("*mangle\n-F C\n-A C -m mark --mark 0x2071 -j RETURN\n"),
            "{text}"
        );
        assert!(text.contains("-A C -d 127.0.0.1 -p tcp --dport 2 -j NFQUEUE"), "{text}");
        assert!(text.contains("-A C -s 127.0.0.1 -p tcp --sport 1 -j NFQUEUE"), "{text}");
        assert_eq!(text.matches("NFQUEUE").count(), 4, "TCP and UDP: {text}");
        assert_eq!(select(&Links::all(3)).matches("NFQUEUE").count(), 12);
    }

    #[test]
    fn a_shared_stack_asks_only_for_one_endpoint() {
        let nodes = [node("a", &["127.0.0.1:1"]), node("b", &["127.0.0.1:2"])];
        let text = text(&site(&[0, 1], Hook::Input), &nodes);
        assert!(text.contains("-N C\n-A C -m mark --mark 0x2071 -j RETURN\n"), "{text}");
        assert!(text.contains("-A C -d 127.0.0.1 -p tcp --dport 2 -j NFQUEUE"), "{text}");
        assert!(text.contains("-A C -s 127.0.0.1 -p udp --sport 1 -j NFQUEUE"), "{text}");
    }
}
