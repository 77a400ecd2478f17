//! The clusters that seem to run on this host: containers and pods with the program and the peer
//! port of a shipped adapter. No request is sent to any of them.

use super::kubernetes::Pod;
use super::names;
use crate::kernel::net::container::{Container, Runtime};
use crate::rules::locator::Deployment;
use crate::rules::table::Place;
use raftq_common::Error;
use raftq_harness::adapter::{self, Adapter};
use serde_json::{Map, Value, json};
use std::cell::LazyCell;
use std::collections::BTreeMap;

/// Programs whose name does not begin with that of their adapter.
const PROGRAMS: [(&str, &str); 3] =
    [("raftq", "embedded"), ("weed", "seaweedfs"), ("beam", "rabbitmq")];

/// A cluster that was seen.
#[derive(Clone, Debug)]
pub struct Seen {
    /// The adapter that fits it.
    pub adapter: &'static str,
    /// Its peer port.
    pub port: u16,
    /// Its Compose project or `StatefulSet`, if it has one.
    pub deployment: Option<Deployment>,
    containers: Vec<Container>,
}

/// The shipped adapter for one of these programs or images.
fn adapter_of<'a>(programs: impl IntoIterator<Item = &'a String>) -> Option<&'static str> {
    let all: Vec<_> = adapter::shipped().map(|name| (name, name)).chain(PROGRAMS).collect();
    let fits = |program: &String| all.iter().find(|(start, _)| program.starts_with(start));
    programs.into_iter().find_map(fits).map(|(_, adapter)| *adapter)
}

fn deployment(one: &Container) -> Option<Deployment> {
    if let Some(service) = &one.service {
        return Some(Deployment::Compose(service.project.clone()));
    }
    let (namespace, pod) =
        one.name.split_once('/').filter(|_| one.runtime == Runtime::Kubernetes)?;
    let (name, _) = pod.rsplit_once('-').filter(|(_, number)| number.parse::<u16>().is_ok())?;
    Some(Deployment::StatefulSet { name: name.into(), namespace: Some(namespace.into()) })
}

/// Whether the current directory belongs to a Compose project. No other cluster is taken then.
#[must_use]
pub fn is_in_project() -> bool {
    names::of_this_directory().is_some()
}

/// The clusters of the current directory's Compose project; without a project, all clusters.
#[must_use]
pub fn all() -> Vec<Seen> {
    among(names::of_this_directory().unwrap_or_else(Container::all))
}

/// Outside of a project: where a program of this host listens at etcd's port for clients.
#[must_use]
pub fn etcd() -> Option<std::net::SocketAddr> {
    crate::kernel::net::listeners::at_port(2379).filter(|_| !is_in_project())
}

fn among(containers: Vec<Container>) -> Vec<Seen> {
    let port = |name| Adapter::load(name).ok().map(|adapter| adapter.ports()["peer"]);
    let ports = adapter::shipped().map(|name| (name, LazyCell::new(move || port(name))));
    let (ports, mut all) = (ports.collect::<BTreeMap<_, _>>(), Vec::<Seen>::new());
    for one in containers.into_iter().filter(Container::has_own_network) {
        let Some(adapter) = adapter_of(&one.programs()) else { continue };
        let Some(port) = ports[adapter].filter(|port| one.ports().contains(port)) else { continue };
        let deployment = deployment(&one);
        match all.iter_mut().find(|it| (it.adapter, &it.deployment) == (adapter, &deployment)) {
            Some(seen) => seen.containers.push(one),
            None => all.push(Seen { adapter, port, deployment, containers: vec![one] }),
        }
    }
    all
}

/// The shipped adapter that fits a Compose project or some pods, if one does.
pub fn adapter_for(deployment: &Deployment) -> Result<Option<&'static str>, Error> {
    Ok(match deployment {
        Deployment::Compose(name) => among(names::project(name)?).first().map(|seen| seen.adapter),
        _ => adapter_of(Pod::all(deployment)?.iter().flat_map(|pod| &pod.programs)),
    })
}

impl Seen {
    /// Its nodes, as they are written in `cluster`.
    #[must_use]
    pub fn nodes(&self) -> Map<String, Value> {
        let key =
            if self.containers[0].runtime == Runtime::Kubernetes { "pod" } else { "container" };
        let named = names::named_apart(&self.containers).into_iter();
        let node = |place| match place {
            Place::Container(name) => json!({ key: name, "at": self.port }),
            _ => Value::Null,
        };
        named.map(|one| (one.name, node(one.place))).collect()
    }

    /// The options that name it on a command line.
    #[must_use]
    pub fn options(&self) -> String {
        match &self.deployment {
            Some(Deployment::Compose(project)) => format!("--compose {project}"),
            Some(Deployment::StatefulSet { name, namespace: Some(namespace) }) => {
                format!("--statefulset {name} --namespace {namespace}")
            }
            _ => {
                let client = Adapter::load(self.adapter).map_or(0, |it| it.ports()["client"]);
                let first = self.containers[0].addresses().into_iter().next();
                let at = first.map(|ip| std::net::SocketAddr::new(ip, client).to_string());
                format!("--adapter {} --attach http://{}", self.adapter, at.unwrap_or_default())
            }
        }
    }
}

impl std::fmt::Display for Seen {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (adapter, count) = (self.adapter, self.containers.len());
        let place = self.deployment.as_ref().map_or("containers".into(), ToString::to_string);
        let text = format!("{count} nodes of {adapter} in {place}");
        f.write_str(&raftq_harness::text::shown(&text))
    }
}
