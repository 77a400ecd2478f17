//! The clients of an experiment as a side of links. They are in the table only if needed, because
//! their packets then have to be queued.

use super::compiled::Compiled;
use super::groups::SetArg;
use crate::rules::file::{Group, NodeSet, RuleFile};
use crate::rules::table::{CLIENTS, Node};
use crate::yaml::diagnostic::{Diagnostic, Sink};

/// The clients of an experiment.
#[derive(Clone, Debug)]
pub struct Clients {
    /// Their addresses and their namespace.
    pub node: Node,
    /// Whether they are in the table even if no rule names them.
    pub always: bool,
}

/// Whether a rule, a group or an argument names the clients.
pub(crate) fn are_named(file: &mut RuleFile, args: &[SetArg]) -> bool {
    let has = |set: &NodeSet| set.names.iter().any(|name| name.value == CLIENTS);
    file.sets().into_iter().any(|set| has(set))
        || file.groups.iter().any(|(_, group)| matches!(group, Group::Nodes(set) if has(set)))
        || args.iter().flat_map(|arg| &arg.nodes).any(|name| name == CLIENTS)
}

/// Refuses rules that need a node where their packets come from clients, and rules about Raft
/// messages on links of clients.
pub(crate) fn check(compiled: &[Compiled<'_>], nodes: &[Node], sink: &mut Sink) {
    if nodes.last().is_none_or(|node| node.name != CLIENTS) {
        return;
    }
    for Compiled { entry, reach, rule } in compiled {
        let ends: Vec<_> = reach.links(nodes.len()).iter().map(|it| it.ends(nodes.len())).collect();
        let is_client = |node: crate::packet::NodeId| usize::from(node.0) + 1 == nodes.len();
        let client_sends = ends.iter().any(|(from, _)| is_client(*from));
        let wrong = if client_sends && rule.trigger().is_some() && entry.node.is_none() {
            Diagnostic::error("this fault would act on the sender of a packet, which is a client")
                .help("add `node: leader`, or a name")
        } else if rule.filter.message.is_some()
            && !ends.is_empty()
            && ends.iter().all(|(from, to)| is_client(*from) || is_client(*to))
        {
            Diagnostic::error("clients neither send nor receive Raft messages")
                .help("use conditions on packets, such as `contains`")
        } else {
            continue;
        };
        sink.push(wrong.at(entry.span).rule(rule.name.as_str()));
    }
}
