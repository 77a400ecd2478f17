//! Finds rules of other programs that affect ours, or that ours affect.
//!
//! Our jump is the last rule: one before it that ends the chain hides packets from raftq. A packet
//! that raftq accepts leaves the chain: rules after the jump and the chain's policy do not see it.
//! Both are reported, never changed. Reads `iptables-save`; a rule is assumed to match a peer
//! packet unless its words clearly exclude it. Next: `bypass_check.rs`, which repeats the check for
//! as long as raftq is attached.

use super::chains::{CHAIN, Spec, base_chains};
use super::iptables::Flavour;
use super::restore;
use crate::net::topology::{Family, ips};
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

/// Targets after which a packet leaves the table's hook.
const ENDS: [&str; 6] = ["ACCEPT", "DROP", "REJECT", "QUEUE", "NFQUEUE", "TPROXY"];
/// A node may dial from ports from here up.
const EPHEMERAL: u16 = 32_768;

/// One sentence for each rule that hides packets from raftq or that raftq hides them from.
/// The same before and after our rules are installed.
pub fn warnings(spec: &Spec<'_>, flavour: Flavour) -> io::Result<Vec<String>> {
    let mut all = Vec::new();
    for family in &spec.site.families {
        let save = restore::save(&spec.site.ns, flavour, *family)?;
        all.extend(warnings_in(&save, spec, *family));
    }
    Ok(all)
}

/// The same for one family, from a save that was already read.
pub(crate) fn warnings_in(save: &str, spec: &Spec<'_>, family: Family) -> Vec<String> {
    let peers = Peers::of(spec, family);
    let found =
        base_chains(spec.site).into_iter().flat_map(|it| beside(save, it, spec.chain, &peers));
    let place = match family {
        Family::V4 => format!("iptables of {}", spec.site.ns),
        Family::V6 => format!("ip6tables of {}", spec.site.ns),
    };
    found.map(|sentence| format!("{place}: {sentence}")).collect()
}

/// What peer packets look like in one family.
#[derive(Clone, Debug)]
pub(crate) struct Peers {
    addrs: BTreeSet<IpAddr>,
    ports: BTreeSet<u16>,
    endpoints: BTreeSet<SocketAddr>,
    shared: bool,
}

impl Peers {
    pub(crate) fn of(spec: &Spec<'_>, family: Family) -> Self {
        let addrs = spec.nodes.iter().flat_map(ips).filter(|ip| Family::of(*ip) == family);
        let endpoints = spec.nodes.iter().flat_map(|node| &node.endpoints);
        let endpoints: BTreeSet<_> = endpoints.map(|end| end.socket_addr()).collect();
        let ports = endpoints.iter().map(SocketAddr::port).collect();
        Self { addrs: addrs.collect(), ports, endpoints, shared: spec.site.shared }
    }
}

/// A rule before ours that can end the chain for peer packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EarlierRule {
    /// As `iptables-save` prints it, without `-A CHAIN`.
    pub(crate) rule: String,
    /// How many packets have ended there, if the save has counts.
    pub(crate) packets: u64,
}

/// The rules in a save that can hide peer packets from ours.
pub(crate) fn takers(save: &str, base: &str, ours: &str, peers: &Peers) -> Vec<EarlierRule> {
    let table: Vec<&str> = restore::table(save, "mangle").collect();
    let rules = rules(&table, base);
    let before = rules.iter().take_while(|rule| !rule.leads_to(ours));
    let taker = |rule: &Rule<'_>| {
        let packets = taken(&table, rule, peers, 0)?;
        Some(EarlierRule { rule: rule.words.join(" "), packets })
    };
    before.filter_map(taker).collect()
}

/// One sentence for each such rule in a save.
fn beside(save: &str, base: &str, ours: &str, peers: &Peers) -> Vec<String> {
    let table: Vec<&str> = restore::table(save, "mangle").collect();
    let before = takers(save, base, ours, peers).into_iter().map(|EarlierRule { rule, .. }| {
        format!(
            "the rule `{rule}` comes before raftq's and can end the chain: raftq does not see the \
             packets that it takes; make it more specific, or remove it"
        )
    });
    let mut found: Vec<String> = before.collect();
    let rules = rules(&table, base);
    let behind = rules.iter().skip_while(|rule| !rule.leads_to(ours)).skip(1);
    let is_hidden = |rule: &&Rule<'_>| match target(&rule.words) {
        Some((_, name)) if name.starts_with(CHAIN) => {
            name != ours && taken(&table, rule, peers, 0).is_some()
        }
        _ => !rule.leads_to(ours) && could_match(&rule.words, peers),
    };
    for rule in behind.filter(is_hidden) {
        found.push(format!(
            "the rule `{}` comes after raftq's and does not see peer packets while raftq is \
             attached",
            rule.words.join(" ")
        ));
    }
    let policy = format!(":{base} DROP");
    if table.iter().any(|line| line.starts_with(&policy)) {
        found.push(format!(
            "the policy of {base} is DROP: peer packets pass it while raftq accepts them"
        ));
    }
    found
}

/// One rule of a save.
struct Rule<'a> {
    /// Without `-A CHAIN`.
    words: Vec<&'a str>,
    packets: u64,
}

impl Rule<'_> {
    fn leads_to(&self, chain: &str) -> bool {
        target(&self.words).is_some_and(|(_, name)| name == chain)
    }
}

/// The rules of a chain.
fn rules<'a>(table: &[&'a str], chain: &str) -> Vec<Rule<'a>> {
    let rule = |line: &&'a str| {
        let mut words: Vec<_> = line.split_whitespace().collect();
        let packets = words.first().and_then(|word| counted(word));
        let own = usize::from(packets.is_some());
        let is_here = words.get(own) == Some(&"-A") && words.get(own + 1) == Some(&chain);
        is_here.then(|| Rule { words: words.split_off(own + 2), packets: packets.unwrap_or(0) })
    };
    table.iter().filter_map(rule).collect()
}

/// The packets in `[packets:bytes]`.
fn counted(word: &str) -> Option<u64> {
    word.strip_prefix('[')?.split(':').next()?.parse().ok()
}

/// The flag and name of a rule's target.
fn target<'a>(rule: &[&'a str]) -> Option<(&'a str, &'a str)> {
    let mut pairs = rule.windows(2);
    pairs.find(|pair| matches!(pair[0], "-j" | "-g")).map(|pair| (pair[0], pair[1]))
}

/// How many packets a rule has kept from the next one of the base chain; `None` if none of them can
/// be a peer packet.
fn taken(table: &[&str], rule: &Rule<'_>, peers: &Peers, depth: usize) -> Option<u64> {
    if !could_match(&rule.words, peers) {
        return None;
    }
    match target(&rule.words)? {
        // After a goto nothing comes back to the base chain.
        ("-g", _) if depth == 0 => Some(rule.packets),
        (_, "RETURN") => (depth == 0).then_some(rule.packets),
        (_, name) if ENDS.contains(&name) => Some(rule.packets),
        // The kernel refuses loops; the limit is for a save that contains one.
        (_, name) if depth < 16 => {
            let mut inner = rules(table, name);
            if name.starts_with(CHAIN) && peers.shared {
                inner.retain(|rule| !is_for_other_cluster(&rule.words, peers));
            }
            let taken = inner.iter().filter_map(|inner| taken(table, inner, peers, depth + 1));
            taken.reduce(|sum, packets| sum + packets)
        }
        _ => Some(rule.packets),
    }
}

/// Whether a rule of another raftq names one endpoint, and that is none of ours. A node of that
/// cluster listens there, so ours do not dial from it.
fn is_for_other_cluster(rule: &[&str], peers: &Peers) -> bool {
    let value = |flag: &str| rule.windows(2).find(|pair| pair[0] == flag).map(|pair| pair[1]);
    let endpoint = |(address, port)| {
        let address = value(address)?.split('/').next()?.parse().ok()?;
        Some(SocketAddr::new(address, value(port)?.parse().ok()?))
    };
    let named = [("-d", "--dport"), ("-s", "--sport")].into_iter().find_map(endpoint);
    named.is_some_and(|named| !peers.endpoints.contains(&named))
}

/// Whether a peer packet may match: no word of the rule excludes it.
fn could_match(rule: &[&str], peers: &Peers) -> bool {
    let negated = |i: usize| i > 0 && rule[i - 1] == "!";
    rule.windows(2).enumerate().filter(|(i, _)| !negated(*i)).all(|(_, pair)| {
        match (pair[0], pair[1]) {
            ("-p", proto) => matches!(proto, "tcp" | "udp" | "all" | "0" | "6" | "17"),
            // A shared stack dials from any local address, so addresses exclude nothing.
            ("-s" | "-d", net) => peers.shared || peers.addrs.iter().any(|a| within(*a, net)),
            ("-i", "lo") => peers.shared,
            ("--dport" | "--sport" | "--dports" | "--sports" | "--ports", ports) => {
                ports.split(',').any(|range| touches(range, &peers.ports))
            }
            _ => true,
        }
    })
}

/// Whether an address is in a network such as `10.0.0.0/8`; one that cannot be parsed contains all.
fn within(addr: IpAddr, net: &str) -> bool {
    let (base, len) = net.split_once('/').unwrap_or((net, ""));
    let masked = |bits: u128, width: u32| {
        let len: u32 = len.parse().unwrap_or(width);
        bits.checked_shr(width.saturating_sub(len)).unwrap_or(0)
    };
    match (addr, base.parse()) {
        (IpAddr::V4(a), Ok(IpAddr::V4(b))) => {
            masked(u32::from(a).into(), 32) == masked(u32::from(b).into(), 32)
        }
        (IpAddr::V6(a), Ok(IpAddr::V6(b))) => masked(a.to_bits(), 128) == masked(b.to_bits(), 128),
        (_, Ok(_)) => false,
        (_, Err(_)) => true,
    }
}

/// Whether a port or range `a:b` contains a peer port, or one that a node may dial from.
fn touches(range: &str, ports: &BTreeSet<u16>) -> bool {
    let (from, to) = range.split_once(':').unwrap_or((range, range));
    let (Ok(from), Ok(to)) = (from.parse::<u16>(), to.parse::<u16>()) else { return true };
    to >= EPHEMERAL || from <= to && ports.range(from..=to).next().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(shared: bool) -> Peers {
        let addrs = ["10.0.0.1", "10.0.0.2"].map(|a| a.parse().expect("an address"));
        let endpoints = addrs.map(|addr| SocketAddr::new(addr, 2380)).into();
        Peers { addrs: addrs.into(), ports: [2380].into(), endpoints, shared }
    }

    fn found(rules: &str, shared: bool) -> Vec<String> {
        let save = format!("*mangle\n:INPUT ACCEPT [0:0]\n{rules}\nCOMMIT\n");
        beside(&save, "INPUT", "OURS", &peers(shared))
    }

    #[test]
    fn a_rule_that_cannot_match_or_goes_on_is_no_matter() {
        for harmless in [
            "-A INPUT -p icmp -j ACCEPT",
            "-A INPUT -p tcp -m tcp --dport 22 -j ACCEPT",
            "-A INPUT -p tcp -m multiport --dports 22,80:90 -j DROP",
            "-A INPUT -s 192.168.0.0/16 -j DROP",
            "-A INPUT -i lo -j ACCEPT",
            "-A INPUT -p tcp -j MARK --set-xmark 0x1/0xffffffff",
            "-A INPUT -j USER\n-A USER -p tcp -m tcp --dport 22 -j ACCEPT\n-A USER -j RETURN",
            "-A OUTPUT -j DROP",
        ] {
            assert_eq!(found(harmless, false), [""; 0], "{harmless}");
        }
    }

    #[test]
    fn a_rule_that_takes_peer_packets_before_ours_is_reported() {
        for harmful in [
            "-A INPUT -j ACCEPT",
            "-A INPUT -p tcp -m tcp --dport 2379:2380 -j ACCEPT",
            "-A INPUT -p tcp -m tcp --sport 1024:65535 -j DROP",
            "-A INPUT -s 10.0.0.0/8 -j DROP",
            "-A INPUT ! -s 192.168.0.0/16 -j DROP",
            "-A INPUT ! -p icmp -j NFQUEUE --queue-num 0",
            "-A INPUT -j USER\n-A USER -j MORE\n-A MORE -d 10.0.0.2/32 -j ACCEPT",
            "-A INPUT -g USER",
            "-A INPUT -p tcp -j RETURN",
        ] {
            let found = found(harmful, false);
            assert!(found.len() == 1 && found[0].contains("before raftq's"), "{harmful} {found:?}");
        }
        assert_eq!(found("-A INPUT -i lo -j ACCEPT", true).len(), 1, "loopback peers come by lo");
    }

    #[test]
    fn another_raftq_on_a_shared_stack_matters_only_with_one_of_our_endpoints() {
        let (other, ours) = ("-A INPUT -j RAFTQ-1", "-A INPUT -j OURS");
        for (words, matters) in [
            ("-d 10.0.0.9/32 -p tcp -m tcp --dport 2380", false),
            ("-s 10.0.0.1/32 -p tcp -m tcp --sport 40000", false),
            ("-d 10.0.0.2/32 -p tcp -m tcp --dport 2380", true),
            ("-p tcp -m tcp --dport 2380", true),
        ] {
            for (first, second) in [(other, ours), (ours, other)] {
                let rules = format!("{first}\n{second}\n-A RAFTQ-1 {words} -j NFQUEUE");
                assert_eq!(found(&rules, true).len(), usize::from(matters), "{rules}");
            }
        }
    }

    #[test]
    fn what_a_rule_before_ours_has_taken_is_counted_where_packets_end() {
        let save = "*mangle\n:INPUT ACCEPT [0:0]\n:USER - [0:0]\n\
                    [9:90] -A INPUT -j USER\n[7:70] -A INPUT -j OURS\n[6:60] -A INPUT -j DROP\n\
                    [2:20] -A USER -p tcp -j ACCEPT\n[1:10] -A USER -p udp -j DROP\n\
                    [5:50] -A USER -p icmp -j DROP\nCOMMIT\n";
        let expected = EarlierRule { rule: "-j USER".into(), packets: 3 };
        assert_eq!(takers(save, "INPUT", "OURS", &peers(false)), [expected]);
    }

    #[test]
    fn rules_behind_ours_and_the_policy_are_hidden_from() {
        let found = found("-A INPUT -j OURS\n-A INPUT -p tcp -j LOG", false);
        assert!(found.len() == 1 && found[0].contains("after raftq's"), "{found:?}");
        let save = "*mangle\n:INPUT DROP [0:0]\nCOMMIT\n";
        let found = beside(save, "INPUT", "OURS", &peers(false));
        assert!(found.len() == 1 && found[0].contains("policy"), "{found:?}");
    }
}
