//! Checks the nodes of a cluster and their addresses.

use crate::packet::{Endpoint, NODES_MAX};
use crate::rules::file::{At, Cluster, NodeFields, NodeSet};
use crate::rules::locator::{Deployment, Located, Locator, Wanted};
use crate::rules::model::names::unfit_name;
use crate::rules::table::{Node, NodeBits, Place};
use crate::rules::values::address;
use crate::wire::Protocol;
use crate::wire::protocol::UsualPorts;
use crate::yaml::diagnostic::{Diagnostic, Sink, Span, nearest, quote};
use crate::yaml::validate::is_word;
use std::collections::HashMap;

/// Reads the nodes of a cluster. A node with a mistake keeps its name, so that rules that name it
/// are not reported as well. `None` if there are no nodes, or too many.
pub(crate) fn nodes(
    cluster: &Cluster,
    locator: Option<&dyn Locator>,
    sink: &mut Sink,
) -> Option<Vec<Node>> {
    let finder = Finder { cluster, locator };
    if let Some((deployment, span)) = deployment(cluster) {
        let nodes = finder.all(deployment);
        return nodes.map_err(|wrong| sink.push(wrong.at(span).field("cluster"))).ok();
    }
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
        sink.push(too_many(cluster.nodes.len()).at(first_over.span).field("cluster.nodes"));
        return None;
    }
    let mut seen: HashMap<Endpoint, (Span, &str)> = HashMap::new();
    let mut nodes = Vec::with_capacity(cluster.nodes.len());
    for (name, entry) in &cluster.nodes {
        let place = entry.fields.as_ref().map_or(Place::Unsaid, place);
        let mut node = Node { name: name.value.clone(), endpoints: Vec::new(), place };
        let field = format!("cluster.nodes.{}", name.value);
        let Some(fields) = &entry.fields else {
            nodes.push(node);
            continue;
        };
        let usual = fields.at.is_empty().then_some((None, name.span));
        for (text, span) in fields.at.iter().map(|at| (Some(&*at.value), at.span)).chain(usual) {
            let found = finder.endpoints(text, &mut node.place);
            let found = found.map_err(|wrong| sink.push(wrong.at(span).field(field.clone())));
            for endpoint in found.unwrap_or_default() {
                if let Some((first, other)) = seen.get(&endpoint).filter(|_| endpoint.is_known()) {
                    let written = text.filter(|text| address::read(text).is_ok());
                    let at = written.map_or(endpoint.socket_addr().to_string(), str::to_owned);
                    let message = format!("{at} is an address of {} already", quote(other));
                    let help = "each address and port belongs to one node";
                    let clash = Diagnostic::error(message).at(span).first(*first);
                    sink.push(clash.field(field.clone()).help(help));
                    break;
                }
                seen.insert(endpoint, (span, &name.value));
                node.endpoints.push(endpoint);
            }
        }
        nodes.push(node);
    }
    Some(nodes)
}

/// Whether a section leaves its nodes to the command line.
pub(crate) fn has_no_nodes(cluster: &Cluster) -> bool {
    cluster.nodes.is_empty()
        && deployment(cluster).is_none()
        && (cluster.optional.is_some() || cluster.learners.is_some())
}

/// The nodes of `cluster.optional`.
pub(crate) fn optional(cluster: &Cluster, nodes: &[Node], sink: &mut Sink) -> NodeBits {
    named(cluster.optional.as_ref(), "cluster.optional", nodes, sink)
}

/// The nodes of `cluster.learners`.
pub(crate) fn learners(cluster: &Cluster, nodes: &[Node], sink: &mut Sink) -> NodeBits {
    const FIELD: &str = "cluster.learners";
    let learners = named(cluster.learners.as_ref(), FIELD, nodes, sink);
    if learners.count_ones() as usize >= nodes.len() {
        let wrong = Diagnostic::error("no node is left that votes").at(cluster.span);
        sink.push(wrong.field(FIELD).help("name only the nodes without a vote"));
    }
    learners
}

fn named(set: Option<&NodeSet>, field: &'static str, nodes: &[Node], sink: &mut Sink) -> NodeBits {
    let mut bits = 0;
    let known = || nodes.iter().map(|node| node.name.as_str());
    for At { value: name, span } in set.iter().flat_map(|set| &set.names) {
        match known().position(|known| known == name) {
            Some(node) => bits |= 1 << node,
            None if is_word(name, "any") => bits = NodeBits::MAX,
            None => sink.push(
                Diagnostic::error(format!("there is no node {}", quote(name)))
                    .at(*span)
                    .field(field)
                    .nearest(nearest(name, known())),
            ),
        }
    }
    bits
}

fn too_many(count: usize) -> Diagnostic {
    Diagnostic::error(format!("the cluster has {count} nodes; the limit is {NODES_MAX}"))
}

fn deployment(cluster: &Cluster) -> Option<(Deployment, Span)> {
    let namespace = cluster.namespace.as_ref().map(|it| it.value.clone());
    Some(match (&cluster.compose, &cluster.statefulset, &cluster.selector) {
        (Some(it), ..) => (Deployment::Compose(it.value.clone()), it.span),
        (_, Some(it), _) => {
            (Deployment::StatefulSet { name: it.value.clone(), namespace }, it.span)
        }
        (.., Some(it)) => (Deployment::Selector { labels: it.value.clone(), namespace }, it.span),
        _ => return None,
    })
}

/// Finds the endpoints of nodes.
struct Finder<'a> {
    cluster: &'a Cluster,
    locator: Option<&'a dyn Locator>,
}

impl Finder<'_> {
    fn locate(&self, wanted: &Wanted) -> Result<Vec<Located>, Diagnostic> {
        let locator = self.locator.ok_or_else(|| {
            Diagnostic::error("names are looked up only in a running cluster")
                .help("write the address and the port of each node, such as 10.77.0.1:2380")
        })?;
        locator.locate(wanted).map_err(|e| match e.hint.as_str() {
            "" => Diagnostic::error(e.message),
            hint => Diagnostic::error(e.message).help(hint),
        })
    }

    /// The peer port of nodes that name none.
    fn port(&self) -> Result<u16, Diagnostic> {
        let written = self.cluster.port.and_then(|port| u16::try_from(port.value).ok());
        let usual = || Some(self.cluster.protocol?.value.usual_ports?.peers);
        written.or_else(usual).ok_or_else(|| {
            Diagnostic::error("the port at which the nodes reach each other is not known")
                .help("add `port:` to `cluster`")
        })
    }

    fn all(&self, deployment: Deployment) -> Result<Vec<Node>, Diagnostic> {
        let port = self.port()?;
        let all = self.locate(&Wanted::All(deployment, port))?;
        if all.len() > NODES_MAX {
            return Err(too_many(all.len()));
        }
        let node = |Located { name, addresses, place }| match unfit_name(&name) {
            Some(why) => {
                let wrong = format!("{} cannot be the name of a node: {why}", quote(&name));
                Err(Diagnostic::error(wrong).help("give the nodes other names, in `nodes`"))
            }
            None => Ok(Node { name, endpoints: Endpoint::all(&addresses, [port]), place }),
        };
        all.into_iter().map(node).collect()
    }

    /// What one text of `at` means, or a missing `at`. A lookup makes `place` more exact.
    fn endpoints(
        &self,
        text: Option<&str>,
        place: &mut Place,
    ) -> Result<Vec<Endpoint>, Diagnostic> {
        let host = text.and_then(address::host_and_port).filter(|_| self.locator.is_some());
        let port = text.and_then(|text| text.trim().parse().ok()).filter(|port| *port > 0);
        let (wanted, port) = match (&*place, port.or(host.map(|it| it.1)), host, text) {
            (Place::Container(name), Some(port), ..) => (Wanted::Container(name.clone()), port),
            (Place::Container(name), .., None) => (Wanted::Container(name.clone()), self.port()?),
            (Place::Unit(name), port, None, _) if port.is_some() || text.is_none() => {
                let port = port.map_or_else(|| self.port(), Ok)?;
                (Wanted::Unit(name.clone(), port), port)
            }
            (_, _, Some((host, port)), _) => (Wanted::Host(host.to_owned(), port), port),
            _ => return address::read(text.unwrap_or_default()).map(|endpoint| vec![endpoint]),
        };
        let found = self.locate(&wanted)?.swap_remove(0);
        if matches!(place, Place::Unsaid | Place::Container(_)) {
            *place = found.place;
        }
        Ok(Endpoint::all(&found.addresses, [port]))
    }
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
    } else if let Some(container) =
        [&fields.container, &fields.service, &fields.pod].into_iter().flatten().next()
    {
        Place::Container(text(container))
    } else if let Some(unit) = &fields.unit {
        Place::Unit(text(unit))
    } else {
        Place::Unsaid
    }
}
