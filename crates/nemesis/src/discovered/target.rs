//! A running cluster as a command line names it.

use super::Found;
use raftq_common::Error;
use raftq_common::exit_codes::BAD_INPUT;
use raftq_core::rules::locator::Deployment;
use raftq_core::rules::table::Node;
use raftq_core::rules::{Inputs, Source, Table};
use raftq_discover::names::{Names, count_in_project, likely_client_port, owns_port};
use raftq_discover::survey::{self, Seen};
use raftq_harness::adapter::{Adapter, NodePlace, place_at, shipped};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::net::SocketAddr;
use std::sync::Arc;

/// How its nodes are found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Target {
    /// Its Compose project or its pods.
    pub deployment: Option<Deployment>,
    /// Or its nodes, as they are written in `cluster`.
    pub nodes: Map<String, Value>,
    /// URLs at which a node lists the members.
    pub urls: Vec<String>,
    /// The peer port, if it is not the adapter's.
    pub port: Option<u16>,
    /// Whether the nodes are on the hosts of a fleet.
    pub is_remote: bool,
}

impl Target {
    /// Whether containers or pods are named.
    #[must_use]
    pub fn is_named(&self) -> bool {
        self.deployment.is_some() || !self.nodes.is_empty()
    }

    /// The shipped adapter that fits its programs.
    pub fn adapter(&self) -> Result<Option<&'static str>, Error> {
        self.deployment.as_ref().map_or(Ok(None), survey::adapter_for)
    }

    /// Its containers or pods, as a cluster file.
    pub fn cluster(&self, adapter: Option<&Adapter>) -> Result<Source, Error> {
        let port = self.port.or(adapter.map(|it| it.ports()["peer"])).ok_or_else(|| {
            let hint =
                "give the port at which its nodes reach each other with --port, or --adapter";
            Error::input_with_hint("no shipped adapter fits the programs of this cluster", hint)
        })?;
        let mut cluster = match &self.deployment {
            None => json!({ "nodes": self.nodes }),
            Some(Deployment::Compose(project)) => json!({ "compose": project }),
            Some(Deployment::StatefulSet { name, namespace }) => {
                json!({ "statefulset": name, "namespace": namespace })
            }
            Some(Deployment::Selector { labels, namespace }) => {
                json!({ "selector": labels, "namespace": namespace })
            }
        };
        cluster["port"] = port.into();
        cluster.as_object_mut().into_iter().for_each(|all| all.retain(|_, it| !it.is_null()));
        Ok(Source::new("the command line", json!({ "cluster": cluster }).to_string()))
    }

    /// The same with a list of nodes, if they are not simply those with the adapter's peer port.
    fn with_nodes(&self, adapter: &Adapter) -> Result<Self, Error> {
        let usual = adapter.ports()["peer"];
        let listing = |nodes| Ok(Self { deployment: None, nodes, ..self.clone() });
        if !self.is_named() && self.urls.len() > 1 && adapter.check_members(&[]).is_err() {
            let node = |(url, n): (&String, usize)| {
                let at = SocketAddr::new(place_at(url, url, None)?.address, usual);
                Ok((format!("n{n}"), at.to_string().into()))
            };
            return listing(self.urls.iter().zip(1..).map(node).collect::<Result<_, Error>>()?);
        }
        let name = adapter.name().split(':').next().filter(|it| shipped().any(|own| own == *it));
        let (Some(Deployment::Compose(project)), None, Some(name)) =
            (&self.deployment, self.port, name)
        else {
            return Ok(self.clone());
        };
        let all = survey::of_project(project)?;
        let has_port = |seen: &&Seen| seen.ports.contains(&usual);
        match (all.iter().find(|seen| seen.fits(name)), all.iter().find(has_port)) {
            // A proxy may listen at the peer port, too.
            (Some(seen), _) if seen.ports != vec![usual; count_in_project(project, usual)] => {
                listing(seen.nodes())
            }
            (None, Some(other)) => Err(Error::input_with_hint(
                format!("the adapter {name} does not fit: there are {other}"),
                format!("use the adapter {}", other.adapter),
            )),
            _ => Ok(self.clone()),
        }
    }

    /// Finds the nodes, and begins to ask them who leads.
    pub fn find(&self, adapter: &Adapter, names: &Arc<Names>) -> Result<Found, Error> {
        let target = self.with_nodes(adapter)?;
        if !target.is_named() {
            adapter.check_members(&[]).map_err(|e| {
                let hint = "give --attach once for each node, or name them with --compose";
                Error::input_with_hint(e.to_string(), hint)
            })?;
            adapter.check_members(&self.urls).map_err(|e| Error::input(e.to_string()))?;
            return Found::ask(adapter, &self.urls, None, names);
        }
        let table = target.table(adapter, names)?;
        adopt_port(adapter, &table.nodes);
        let mut urls = self.urls.clone();
        // The members show whether the peers use TLS, and whether one of them was not found.
        if urls.is_empty() && adapter.check_members(&[]).is_ok() {
            for node in &table.nodes {
                let usual = adapter.ports()["client"];
                let client = [usual].into_iter().chain(likely_client_port(node, usual));
                let at = names.client_address(node, &client.collect::<Vec<_>>())?;
                at.iter().try_for_each(|at| check_owner(adapter, node, *at))?;
                urls.extend(at.map(|at| format!("{}://{at}", adapter.scheme())));
            }
            if urls.is_empty() {
                return Err(Error::with_hint(
                    format!("no node listens for clients at port {}", adapter.ports()["client"]),
                    "pass --client-port with the port inside the container, not a published one",
                ));
            }
            super::ask_members(adapter, &urls, &table.nodes, names).map_err(|error| {
                let hint = "start all members, and check --client-port and the certificates";
                if error.code == BAD_INPUT { error } else { Error::with_hint(error.message, hint) }
            })?;
        }
        let found = Found::ask(adapter, &urls, Some(&table), names)?;
        if found.is_listed() {
            return Ok(found);
        }
        Err(Error::with_hint(
            format!("not all members of the cluster were found: it has {}", found.names()),
            "start the others",
        ))
    }

    fn table(&self, adapter: &Adapter, names: &Arc<Names>) -> Result<Table, Error> {
        let inputs = Inputs {
            cluster: Some(self.cluster(Some(adapter))?),
            locator: Some(Arc::<Names>::clone(names)),
            ..Inputs::without_rules(None, &[])?
        };
        let compiled = inputs.compile().map_err(|report| {
            let first = report.errors().next().cloned();
            first.map_or(Error::new(""), |it| {
                Error::with_hint(it.message, it.help.unwrap_or_default())
            })
        })?;
        // An adapter without members has to be believed.
        let protocol = adapter.protocol().filter(|_| !adapter.has_peer_tls());
        let protocol = protocol.filter(|_| adapter.check_members(&[]).is_err());
        Ok(Table { protocol, ..compiled.table })
    }
}

/// Takes the port in a variable such as `CONSUL_HTTP_ADDR` for that of all nodes, if their own
/// processes listen there. Otherwise it is a published port, or that of a proxy.
pub(super) fn adopt_port(adapter: &Adapter, nodes: &[Node]) -> bool {
    adapter.adopt_port_if(|port| {
        nodes.iter().filter_map(|node| owns_port(node, port)).min() == Some(true)
    })
}

/// Refuses to send credentials to another program than the node, unless the user named the port.
pub(super) fn check_owner(adapter: &Adapter, node: &Node, at: SocketAddr) -> Result<(), Error> {
    if adapter.guesses_port_for_secrets() && owns_port(node, at.port()) == Some(false) {
        return Err(Error::input_with_hint(
            format!("another program than {} listens at {at}, and gets no credentials", node.name),
            format!("if it is the node's proxy, pass --client-port {}", at.port()),
        ));
    }
    Ok(())
}

/// The same for a node outside of containers. A port in one of the user's `urls` counts as named.
pub(super) fn check_unnamed(
    adapter: &Adapter,
    urls: &[String],
    node: &Node,
    place: &NodePlace,
) -> Result<(), Error> {
    let port = place.ports["client"];
    let has_port =
        |url: &String| place_at(url, url, None).is_ok_and(|it| it.ports["client"] == port);
    if urls.iter().any(has_port) {
        return Ok(());
    }
    check_owner(adapter, node, (place.address, port).into())
}
