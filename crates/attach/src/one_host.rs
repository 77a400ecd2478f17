//! What raftq can do on the host of one member, without a fleet: faults of that member, and rules
//! on its links.
//!
//! Packets to the other members are queued as they leave. They can only be dropped there, since
//! holding them would throttle the sender's socket. Messages are not checked, because those between
//! the others are not seen.

use raftq_common::Error;
use raftq_core::packet::{LinkId, NodeId};
use raftq_core::rules::Table;
use raftq_core::rules::table::binding::Draws;
use raftq_core::rules::table::{Action, Place, Rule, Window};
use raftq_kernel::net::links;
use raftq_kernel::net::netns::NetNs;
use raftq_kernel::net::topology::{ips, look_for};

/// How many draws of random nodes are tried for each rule.
const DRAWS: u64 = 32;

/// The member that has an address of this host, if all others are on other hosts.
#[must_use]
pub fn own_node(table: &Table) -> Option<NodeId> {
    let (nodes, here) = (&table.nodes, links::reachable(&NetNs::current().ok()?));
    let are_hosts = nodes.iter().all(|it| {
        matches!(it.place, Place::Unsaid | Place::Unit(_)) && !ips(it).any(|ip| ip.is_loopback())
    });
    let own = nodes.iter().position(|it| ips(it).all(|ip| here.contains(&ip)));
    let own = own.filter(|_| are_hosts && nodes.len() > 1)?;
    let found = look_for(nodes).ok()?;
    found.iter().enumerate().all(|(i, it)| it.is_ok() == (i == own)).then(|| NodeId::at(own))
}

/// Refuses a file that needs more than this host, while that node leads.
pub fn check(table: &Table, own: NodeId, leader: Option<NodeId>) -> Result<(), Error> {
    let refuse = |name: &str, why: &str| Err(refusal(table, own, name, why));
    if let Some(step) = table.steps.all.first() {
        return refuse(&step.name, "is a step");
    }
    for rule in &table.rules {
        if rule.on.is_some()
            || rule.sides.is_some()
            || rule.filter.message.is_some()
            || rule.trigger().is_some()
        {
            return refuse(&rule.name, "waits for a message or a packet");
        }
        let Some(leader) = leader.or(rule.words.is_none().then_some(own)) else {
            return refuse(&rule.name, "has a role, and no node was asked who leads");
        };
        for draw in 0..DRAWS {
            check_links(
                table,
                own,
                rule,
                &rule.bind(leader, draw, table, &mut Draws::default()).links,
            )?;
        }
    }
    let foreign = table.faults.iter().find(|it| it.words.is_some() || it.nodes != [own]);
    foreign.map_or(Ok(()), |fault| refuse(&fault.name, "may act on another node"))
}

/// The same for a table whose roles are bound: the leader may have changed since.
pub(crate) fn check_bound(table: &Table, own: NodeId) -> Result<(), Error> {
    let mut rules = table.rules.iter().filter(|rule| rule.window != Window::NEVER);
    rules.try_for_each(|rule| check_links(table, own, rule, &rule.links))
}

fn check_links(table: &Table, own: NodeId, rule: &Rule, links: &[LinkId]) -> Result<(), Error> {
    let only_drops = rule
        .actions
        .iter()
        .all(|it| matches!(it, Action::Accept | Action::Drop(_) | Action::Lose(_)));
    let name = |node: NodeId| &table.nodes[usize::from(node.0)].name;
    for (from, to) in links.iter().map(|link| link.ends(table.nodes.len())) {
        let why = match (from == own, to == own) {
            (false, false) => format!("needs the link from {} to {}", name(from), name(to)),
            (true, _) if !only_drops => format!("does more than drop packets to {}", name(to)),
            _ => continue,
        };
        return Err(refusal(table, own, &rule.name, &why));
    }
    Ok(())
}

fn refusal(table: &Table, own: NodeId, rule: &str, why: &str) -> Error {
    let own = &table.nodes[usize::from(own.0)].name;
    Error::with_hint(
        format!("`{rule}` {why}, but only {own} is on this host"),
        format!("name {own} in the rule, or as the node of `raftq cut`"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_links_of_the_own_node_can_be_disturbed() {
        let cluster = "{ protocol: etcd, nodes: { n1: 1.0.0.1:1, n2: 1.0.0.2:1, n3: 1.0.0.3:1 } }";
        for (rule, leader, is_possible) in [
            ("between: [n1, rest], do: cut", None, true),
            ("to: n1, do: { delay: 5ms }", None, true),
            ("node: n1, do: pause", None, true),
            ("between: [leader, rest], do: drop", Some(0), true),
            ("between: [leader, rest], do: drop", Some(1), false),
            ("between: [leader, rest], do: drop", None, false),
            ("between: [random, rest], do: drop", Some(0), false),
            ("from: n1, do: { delay: 5ms }", None, false),
            ("do: drop", None, false),
            ("on: leader_elected, to: n1, do: drop, for: 1s", None, false),
            ("node: leader, do: pause", Some(0), false),
        ] {
            let text = format!("{{ cluster: {cluster}, rules: [{{ {rule} }}] }}");
            let table = raftq_core::rules::compile("rules", &text, &[]).expect(rule).table;
            let checked = check(&table, NodeId(0), leader.map(NodeId));
            assert_eq!(checked.is_ok(), is_possible, "{rule}: {checked:?}");
        }
    }
}
