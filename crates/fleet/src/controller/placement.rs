//! Finds out which node is on which host.

use crate::messages::Present;
use raftq_common::Error;
use raftq_core::packet::NodeId;
use raftq_core::rules::Table;
use raftq_kernel::net::topology::ips;
use std::net::IpAddr;

/// A host with nodes.
#[derive(Clone, Debug)]
pub(super) struct Placed {
    pub(super) agent: Present,
    pub(super) local: Vec<NodeId>,
}

/// Picks a host, with its address, for each node.
pub(super) fn for_nodes(
    present: Vec<Present>,
    needed: usize,
) -> Result<Vec<(Present, IpAddr)>, Error> {
    if present.len() < needed {
        return Err(Error::with_hint(
            format!("{needed} nodes need as many hosts, and agents run on {}", present.len()),
            "start more agents, or use fewer --nodes",
        ));
    }
    let with_address = |one: Present| match one.address {
        Some(address) if needed == 1 || !address.is_loopback() => Ok((one, address)),
        _ => Err(Error::with_hint(
            format!("{}: it is not known how other hosts reach this one", one.host),
            "start its agent with --address",
        )),
    };
    present.into_iter().take(needed).map(with_address).collect()
}

pub(super) fn same_version(present: &[Present]) -> Result<(), Error> {
    let version = env!("CARGO_PKG_VERSION");
    let other = present.iter().find(|one| one.version != version);
    other.map_or(Ok(()), |other| {
        Err(Error::with_hint(
            format!("{} has raftq {}, and this is {version}", other.host, other.version),
            "install the same version on all hosts",
        ))
    })
}

/// Gives each node to the host that has it.
pub(super) fn assign(table: &Table, present: &[Present]) -> Result<Vec<Placed>, Error> {
    let place = |one: &Present| Placed { agent: one.clone(), local: Vec::new() };
    let mut placed: Vec<Placed> = present.iter().map(place).collect();
    for (i, node) in table.nodes.iter().enumerate() {
        let near = |one: &Present| one.nodes.get(i).and_then(|found| found.as_ref().ok().copied());
        let best = present.iter().filter_map(near).max();
        let on: Vec<usize> =
            (0..present.len()).filter(|&at| best.is_some() && near(&present[at]) == best).collect();
        match on.as_slice() {
            [only] => placed[*only].local.push(NodeId::at(i)),
            [] => return Err(missing(&node.name, i, present)),
            [a, b, ..] => {
                return Err(Error::with_hint(
                    format!(
                        "node {}: {} and {} both have its address {}",
                        node.name,
                        present[*a].host,
                        present[*b].host,
                        node.endpoints[0].socket_addr().ip()
                    ),
                    "use addresses that are unique in the whole cluster; a host name may resolve \
                     to a loopback address here",
                ));
            }
        }
    }
    placed.retain(|place| !place.local.is_empty());
    placed.sort_by_key(|place| place.local[0]);
    if placed.len() > 1 {
        reachable(table, &placed)?;
    }
    Ok(placed)
}

fn missing(name: &str, i: usize, present: &[Present]) -> Error {
    let why = |one: &Present| {
        let why = one.nodes.get(i).and_then(|found| found.as_ref().err());
        format!("{}: {}", one.host, why.map_or("no response", String::as_str))
    };
    let all: Vec<String> = present.iter().map(why).collect();
    Error::with_hint(
        format!("node {name} is on none of the {} hosts with an agent", present.len()),
        all.join("; "),
    )
}

/// Refuses addresses by which other hosts cannot reach a node, or cannot distinguish it.
fn reachable(table: &Table, placed: &[Placed]) -> Result<(), Error> {
    let node = |id: &NodeId| &table.nodes[usize::from(id.0)];
    for place in placed {
        for id in &place.local {
            let one = node(id);
            if ips(one).any(|ip| ip.is_loopback()) {
                return Err(Error::with_hint(
                    format!(
                        "node {} has a loopback address, which other hosts cannot reach",
                        one.name
                    ),
                    "give the address at which its peers reach it",
                ));
            }
            let same = |other: &&NodeId| {
                *other != id && ips(node(other)).any(|ip| ips(one).any(|o| o == ip))
            };
            if let Some(other) = place.local.iter().find(same) {
                return Err(Error::with_hint(
                    format!(
                        "nodes {} and {} have the same address on {}: other hosts cannot see which \
                         of them has sent a packet",
                        one.name,
                        node(other).name,
                        place.agent.host
                    ),
                    "give each node an address of its own",
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftq_kernel::net::topology::Nearness;

    fn table(nodes: &str) -> Table {
        let text = format!("cluster: {{ nodes: {{ {nodes} }} }}\nrules: []\n");
        raftq_core::rules::compile("rules", &text, &[]).expect("it is right").table
    }

    fn present(host: &str, nodes: &[Result<Nearness, &str>]) -> Present {
        Present {
            agent: format!("id-{host}"),
            host: host.into(),
            version: env!("CARGO_PKG_VERSION").into(),
            address: None,
            challenge: String::new(),
            controller: None,
            programs: true,
            nodes: nodes.iter().map(|one| one.map_err(str::to_owned)).collect(),
            closed: Vec::new(),
        }
    }

    const HERE: Result<Nearness, &str> = Ok(Nearness::Here);
    const BEHIND: Result<Nearness, &str> = Ok(Nearness::Behind);
    const NO: Result<Nearness, &str> = Err("not here");

    #[test]
    fn a_host_with_the_address_is_preferred_to_one_with_a_bridge_to_it() {
        let table = table("a: 10.0.0.1:1, b: 10.0.0.2:1, c: 10.0.0.3:1");
        let all = [present("h1", &[HERE, BEHIND, BEHIND]), present("h2", &[NO, HERE, NO])];
        let placed = assign(&table, &all).expect("each node has a host");
        let found: Vec<_> =
            placed.iter().map(|p| (p.agent.host.as_str(), p.local.clone())).collect();
        let ids = |ids: &[u16]| ids.iter().map(|id| NodeId(*id)).collect::<Vec<_>>();
        assert_eq!(found, [("h1", ids(&[0, 2])), ("h2", ids(&[1]))]);
    }

    #[test]
    fn what_cannot_work_is_refused_with_its_cause() {
        let refused = |nodes: &str, all: &[Present]| {
            assign(&table(nodes), all).expect_err("it cannot work").to_string()
        };
        let two = "a: 10.0.0.1:1, b: 10.0.0.2:1";
        let said = refused(two, &[present("h1", &[HERE, NO])]);
        assert!(said.contains("node b is on none") && said.contains("h1: not here"), "{said}");
        let said = refused(two, &[present("h1", &[HERE, HERE]), present("h2", &[HERE, NO])]);
        assert!(said.contains("node a: h1 and h2 both have its address"), "{said}");
        let shared = "a: 10.0.0.1:1, b: 10.0.0.1:2, c: 10.0.0.3:1";
        let said =
            refused(shared, &[present("h1", &[HERE, HERE, NO]), present("h2", &[NO, NO, HERE])]);
        assert!(said.contains("a and b have the same address on h1"), "{said}");
        let own = "a: 127.0.0.1:1, b: 10.0.0.3:1";
        let said = refused(own, &[present("h1", &[HERE, NO]), present("h2", &[NO, HERE])]);
        assert!(said.contains("loopback"), "{said}");
        let old = Present { version: "0.0.1".into(), ..present("h1", &[HERE, HERE]) };
        assert!(
            same_version(&[old]).expect_err("it is older").message.contains("h1 has raftq 0.0.1")
        );
    }
}
