//! Checks the nodes of a cluster and their addresses.

use crate::packet::{Endpoint, NODES_MAX};
use crate::rules::file::{At, Cluster, NodeFields};
use crate::rules::table::{Node, Place};
use crate::rules::values::address;
use crate::wire::Protocol;
use crate::wire::protocol::UsualPorts;
use crate::yaml::diagnostic::{Diagnostic, Sink, Span, quote};
use std::collections::HashMap;

/// Reads the nodes of a cluster. A node with a mistake keeps its name, so that rules that name it
/// are not reported as well. `None` if there are no nodes, or too many.
pub(crate) fn nodes(cluster: &Cluster, sink: &mut Sink) -> Option<Vec<Node>> {
    if cluster.nodes.is_empty() {
        // Also reached if `nodes` had the wrong shape, which was reported already.
        sink.push(
            Diagnostic::error("the cluster has no nodes")
                .at(cluster.span)
                .field("cluster.nodes")
                .help("write `nodes: { n1: 10.77.0.1:2380, n2: 10.77.0.2:2380 }`"),
        );
        return None;
    }
    if let Some((first_over, _)) = cluster.nodes.get(NODES_MAX) {
        let count = cluster.nodes.len();
        let message = format!("the cluster has {count} nodes; the limit is {NODES_MAX}");
        sink.push(Diagnostic::error(message).at(first_over.span).field("cluster.nodes"));
        return None;
    }
    let mut seen: HashMap<Endpoint, (Span, &str)> = HashMap::new();
    let mut nodes = Vec::with_capacity(cluster.nodes.len());
    for (name, entry) in &cluster.nodes {
        let mut endpoints = Vec::new();
        for at in entry.fields.iter().flat_map(|fields| &fields.at) {
            let endpoint = match address::read(&at.value) {
                Ok(endpoint) => endpoint,
                Err(wrong) => {
                    sink.push(wrong.at(at.span).field(format!("cluster.nodes.{}", name.value)));
                    continue;
                }
            };
            if let Some((first, other)) = seen.get(&endpoint) {
                let message = format!("{} is an address of {} already", at.value, quote(other));
                let help = "each address and port belongs to one node";
                let field = format!("cluster.nodes.{}", name.value);
                let clash = Diagnostic::error(message).at(at.span).first(*first);
                sink.push(clash.field(field).help(help));
                continue;
            }
            seen.insert(endpoint, (at.span, &name.value));
            endpoints.push(endpoint);
        }
        let place = entry.fields.as_ref().map_or(Place::Unsaid, place);
        nodes.push(Node { name: name.value.clone(), endpoints, place });
    }
    Some(nodes)
}

/// Warns of addresses with the port for clients, on which no Raft messages are sent.
pub(crate) fn warn_of_client_ports(cluster: &Cluster, protocol: Protocol, sink: &mut Sink) {
    let Some(UsualPorts { clients, peers }) = protocol.usual_ports else { return };
    for (name, entry) in &cluster.nodes {
        for at in entry.fields.iter().flat_map(|fields| &fields.at) {
            if address::read(&at.value).is_ok_and(|endpoint| endpoint.port == clients) {
                let wrong =
                    format!("{clients} is the port at which {protocol} usually serves clients");
                let help =
                    format!("use the port at which the nodes reach each other: usually {peers}");
                let warning = Diagnostic::warning(wrong).at(at.span).help(help);
                sink.push(warning.field(format!("cluster.nodes.{}", name.value)));
            }
        }
    }
}

fn place(fields: &NodeFields) -> Place {
    let text = |at: &At<String>| at.value.clone();
    if let Some(netns) = &fields.netns {
        Place::Netns(text(netns))
    } else if let Some(pid) = fields.pid {
        Place::Pid(pid.value)
    } else if let Some(container) = &fields.container {
        Place::Container(text(container))
    } else {
        Place::Unsaid
    }
}
