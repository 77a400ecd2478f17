//! The containers and pods of this host, with their names, without a client of their runtime.
//!
//! The parent of a container's first process is its monitor. `containerd-shim` works in a directory
//! next to the OCI bundle, and `conmon` has the bundle among its arguments. The bundle has the name
//! of a pod, and leads to Docker's own file about the container. That takes microseconds, also
//! while the runtime is too busy to respond.

use super::cgroups;
use super::proxies::{args_of, behind, name_of};
use crate::net::links;
use crate::net::listeners::{Sockets, holders};
use crate::net::netns::{self, NetNs};
use raftq_common::input;
use raftq_common::process::Stat;
use raftq_core::packet::Endpoint;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The largest file about a container that is read.
const FILE_MAX: u64 = 4 << 20;

/// The annotations or labels with the namespace and the name of a pod: containerd's, and those of
/// other runtimes.
const POD: [[&str; 2]; 2] = [
    ["io.kubernetes.cri.sandbox-namespace", "io.kubernetes.cri.sandbox-name"],
    ["io.kubernetes.pod.namespace", "io.kubernetes.pod.name"],
];

/// What runs a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runtime {
    /// This client can stop and start it.
    Client(&'static str),
    /// The kubelet.
    Kubernetes,
}

/// The Compose service of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// The name of the project.
    pub project: String,
    /// The name of the service.
    pub name: String,
    /// The directory of the project.
    pub directory: PathBuf,
}

/// A running container, or all containers of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// Its name, which a successor has, too. For a pod it is `NAMESPACE/NAME`.
    pub name: String,
    /// Its full id.
    pub id: String,
    /// Its first process.
    pub pid: u32,
    /// The user of its monitor. Any user can start a container with any name.
    pub owner: u32,
    /// What runs it.
    pub runtime: Runtime,
    /// Its service, if Compose has created it.
    pub service: Option<Service>,
    /// Whether its runtime removes or replaces it when it ends, as after `--rm`.
    pub is_removed_at_exit: bool,
}

impl Container {
    /// All that run, by name.
    #[must_use]
    pub fn all() -> Vec<Self> {
        let mut members = cgroups::members();
        members.sort();
        members.dedup_by(|later, first| later.id == first.id);
        members.sort_by_key(|member| member.start_time);
        let mut all = BTreeMap::new();
        for one in members.into_iter().filter_map(|member| describe(member.id, member.pid)) {
            let network = netns::id_at(&netns::path_of_pid(one.pid));
            all.entry((one.name.clone(), one.owner, network)).or_insert(one);
        }
        all.into_values().collect()
    }

    /// Those that a user means by this name. Full names come before those of services and pods.
    #[must_use]
    pub fn named(name: &str) -> Vec<Self> {
        let all = Self::all().into_iter();
        let (exact, others): (Vec<_>, Vec<_>) = all.partition(|one| one.name == name);
        let is_meant = |one: &Self| {
            let service = one.service.as_ref();
            service.is_some_and(|it| name == format!("{}/{}", it.project, it.name))
                || one.short_name() == name
        };
        if exact.is_empty() { others.into_iter().filter(is_meant).collect() } else { exact }
    }

    /// The name of its service, or of the pod without the namespace.
    #[must_use]
    pub fn short_name(&self) -> &str {
        let own = self.name.rsplit('/').next().unwrap_or_default();
        self.service.as_ref().map_or(own, |service| &service.name)
    }

    /// Its network namespace, unless it has ended.
    #[must_use]
    pub fn network(&self) -> Option<NetNs> {
        let kind = if self.runtime == Runtime::Kubernetes { "pod" } else { "container" };
        Some(NetNs::of_pid(self.pid).ok()?.labelled(format!("{kind} {}", self.name)))
    }

    /// Whether it has a network of its own, and not that of the host.
    #[must_use]
    pub fn has_own_network(&self) -> bool {
        let [own, host] = [self.pid, 1].map(|pid| netns::id_at(&netns::path_of_pid(pid)));
        own != host && self.network().is_some_and(|network| !network.is_current())
    }

    /// The addresses at which others reach it.
    #[must_use]
    pub fn addresses(&self) -> Vec<IpAddr> {
        self.network().as_ref().map_or_default(links::reachable)
    }

    /// The TCP ports at which it listens for others.
    #[must_use]
    pub fn ports(&self) -> BTreeSet<u16> {
        self.sockets().and_then(|mut sockets| sockets.public_ports().ok()).unwrap_or_default()
    }

    /// The own and the other end of each TCP connection that it has accepted.
    #[must_use]
    pub fn accepted(&self) -> Vec<(SocketAddr, SocketAddr)> {
        self.sockets().and_then(|mut sockets| sockets.accepted().ok()).unwrap_or_default()
    }

    /// Whether a socket of its network listens at this address.
    #[must_use]
    pub fn listens_at(&self, at: SocketAddr) -> bool {
        !self.listeners(&[Endpoint::new(at)]).is_empty()
    }

    /// Whether the process that listens at a port is its own. Other containers may be in the same
    /// network.
    #[must_use]
    pub fn owns_port(&self, port: u16) -> bool {
        let own = cgroups::members().into_iter().filter(|member| member.id == self.id);
        let inodes = self.listeners(&Endpoint::all(&self.addresses(), [port]));
        !holders(&inodes, own.map(|it| it.pid)).is_empty()
    }

    fn listeners(&self, ends: &[Endpoint]) -> BTreeSet<u32> {
        self.sockets().and_then(|mut sockets| sockets.listening_at(ends).ok()).unwrap_or_default()
    }

    fn sockets(&self) -> Option<Sockets> {
        Sockets::open(&self.network()?).ok()
    }

    /// The names of the programs in its network namespace.
    #[must_use]
    pub fn programs(&self) -> BTreeSet<String> {
        self.processes().filter_map(name_of).collect()
    }

    /// The ID and the arguments of each process there.
    #[must_use]
    pub fn command_lines(&self) -> Vec<(u32, Vec<String>)> {
        self.processes().map(|pid| (pid, args_of(pid))).collect()
    }

    fn processes(&self) -> impl Iterator<Item = u32> {
        let network = |pid: u32| netns::id_at(&netns::path_of_pid(pid));
        let own = network(self.pid);
        raftq_common::process::all().filter(move |pid| network(*pid) == own)
    }

    /// A file in its file system.
    pub(super) fn file(&self, path: &str) -> Option<Vec<u8>> {
        // The first container of a pod may be only a placeholder, without the files of the others.
        let network = |pid: u32| netns::id_at(&netns::path_of_pid(pid));
        let is_with = |pid: &u32| self.has_own_network() && network(*pid) == network(self.pid);
        let newest = cgroups::members().into_iter().filter(|member| is_with(&member.pid));
        let pid = newest.max_by_key(|member| member.start_time).map_or(self.pid, |it| it.pid);
        read(&Path::new(&format!("/proc/{pid}/root")).join(path))
    }
}

fn read(path: &Path) -> Option<Vec<u8>> {
    // Opening a device can have effects.
    path.is_file().then(|| input::read(path, FILE_MAX).ok()).flatten()
}

fn json(path: &Path) -> Option<Value> {
    serde_json::from_slice(&read(path)?).ok()
}

fn describe(id: String, pid: u32) -> Option<Container> {
    let monitor = Stat::of(pid)?.parent;
    let directory = PathBuf::from(format!("/proc/{monitor}"));
    let owner = directory.metadata().ok()?.uid();
    let there = |path: &Path| directory.join("root").join(path.strip_prefix("/").unwrap_or(path));
    let args = args_of(monitor);
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let is_conmon = name_of(monitor)? == "conmon";
    let bundle = if is_conmon {
        there(Path::new(&behind(&args, "-b")?))
    } else {
        directory.join("cwd/..").join(&id)
    };
    let spec = json(&bundle.join("config.json")).unwrap_or_default();
    // Docker mounts files from the container's directory, or from that of another container.
    let mounts = spec["mounts"].as_array().into_iter().flatten();
    let homes = mounts.filter_map(|mount| Path::new(mount["source"].as_str()?).parent()?.parent());
    let homes = homes.filter(|home| home.ends_with("containers"));
    let of_docker =
        |file: &str| homes.clone().find_map(|home| json(&there(home).join(&id).join(file)));
    let docker = of_docker("config.v2.json").unwrap_or_default();
    let is_set = |key: &&str| {
        spec["annotations"][*key].as_str().is_some_and(|it| it.eq_ignore_ascii_case("true"))
    };
    let is_removed_at_exit = of_docker("hostconfig.json")
        .is_some_and(|it| it["AutoRemove"] == true)
        || docker["Config"]["Labels"]["com.docker.swarm.task.id"].is_string()
        || ["io.podman.annotations.autoremove", "nerdctl/auto-remove"].iter().any(is_set);
    let podman = behind(&args, "-n").filter(|_| is_conmon);
    let (name, runtime, service) = names(&spec, &docker, podman)?;
    Some(Container { name, id, pid, owner, runtime, service, is_removed_at_exit })
}

fn names(
    spec: &Value,
    docker: &Value,
    podman: Option<String>,
) -> Option<(String, Runtime, Option<Service>)> {
    let label =
        |key: &str| docker["Config"]["Labels"][key].as_str().or(spec["annotations"][key].as_str());
    let pod = POD.iter().find_map(|[space, name]| Some((label(space)?, label(name)?)));
    let own = docker["Name"].as_str().map(|name| name.trim_start_matches('/'));
    let (name, runtime) = match (pod, own, podman) {
        (Some((space, name)), ..) => (format!("{space}/{name}"), Runtime::Kubernetes),
        (_, Some(name), _) => (name.to_owned(), Runtime::Client("docker")),
        (.., Some(name)) => (name, Runtime::Client("podman")),
        _ => (label("nerdctl/name")?.to_owned(), Runtime::Client("nerdctl")),
    };
    let compose = |key: &str| label(&format!("com.docker.compose.{key}"));
    // `compose run` starts a container that is no instance of its service.
    let service = compose("service").filter(|_| compose("oneoff") != Some("True"));
    let service = compose("project").zip(service);
    let service = service
        .filter(|(project, name)| super::is_name(&format!("{project}/{name}")))
        .map(|(project, name)| Service {
            project: project.into(),
            name: name.into(),
            directory: compose("project.working_dir").unwrap_or_default().into(),
        });
    super::is_name(&name).then_some((name, runtime, service))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_pod_has_the_same_name_with_each_runtime() {
        let pod = Some(("db/etcd-0".to_owned(), Runtime::Kubernetes, None));
        for [space, name] in POD {
            let labels = json!({ space: "db", name: "etcd-0" });
            let conmon = Some("k8s_etcd".to_owned());
            assert_eq!(names(&json!({ "annotations": labels }), &Value::Null, conmon), pod);
            let docker = json!({ "Name": "/k8s_etcd", "Config": { "Labels": labels } });
            assert_eq!(names(&Value::Null, &docker, None), pod);
        }
    }

    #[test]
    fn a_name_that_no_runtime_allows_is_left_out() {
        assert!(names(&Value::Null, &json!({ "Name": "/a" }), None).is_some());
        for name in ["--help", "a\u{1b}[2J", ""] {
            assert_eq!(names(&Value::Null, &json!({ "Name": name }), None), None, "{name:?}");
        }
    }
}
