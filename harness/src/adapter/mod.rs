//! Adapters: how raftq talks to one Raft implementation. Each is a file in `adapters/`, which this
//! module reads and executes.
//!
//! An adapter defines how to start a node, how to find the leader, how to make each request, and
//! what each response means. `adapters/README.md` describes the format. If the adapter does not
//! define what a response means, the result is unknown: this module never guesses or
//! repeats a request.
//!
//! ```text
//! file      the contents of an adapter file; texts: its templates, expressions and durations
//! tree      the YAML text with the position of every value
//! variant   named changes that are merged into the file
//! extends   a file that changes a shipped adapter
//! releases  versions of a system that its adapter does not list
//! check     reports all errors of a file at once
//! find      finds adapters and binaries
//! trust     whether another user controls a file that was found
//! workdir   the working directory of nodes, commands and drivers
//! get       downloads binaries; package: where from
//! image     the container image that nodes are started from
//! layout    where nodes can run; ports: one of their ports
//! launch    the command line of a node; data_places: where it keeps its data
//! settings  the values that a run can choose; portable: the adapter for another host
//! steps     requests after the start of a node, and the values that they keep
//! secret    passwords and tokens, from the environment or a file, which are never shown
//! log       the output of programs that may print secrets
//! tls       certificates for https
//! template  fills in names, keys and values, and evaluates expressions about responses
//! following connections that follow a node to a new address
//! url       parses the URLs of nodes
//! request   how a request is written; transport: how it is made; request_id: its unique id
//! protos    the methods and types of gRPC
//! response  what a request returned, and what that means
//! unmatched counts responses that match no entry of the file
//! lookups   the fields that an expression looks up; paths: those that were never found
//! preflight shows before any fault that requests have their effect
//! session   the requests of one client to one node; down: the nodes that get none
//! status    what a node reports about itself, or shows by taking a write
//! binary    chooses the binary of a node; version: its path and version
//! admin     requests about the cluster itself: its members, its leader, its snapshots
//! connect   the user's credentials; login: requests with them; access: whether nodes take them
//! members   finds the members of a running cluster
//! running   clients of such a cluster: a prefix for their keys, and nodes that move
//! ```

mod access;
mod admin;
mod binary;
mod build;
mod cache;
mod check;
mod connect;
mod data_places;
mod down;
mod extends;
mod file;
mod find;
mod following;
mod get;
mod image;
mod launch;
mod layout;
mod log;
mod login;
mod lookups;
mod members;
mod package;
mod paths;
mod portable;
mod ports;
mod preflight;
mod program_code;
mod protos;
mod releases;
mod request;
mod request_id;
mod response;
mod running;
mod secret;
mod session;
mod settings;
mod status;
mod steps;
mod template;
mod texts;
mod tls;
mod transport;
mod tree;
mod trust;
mod unmatched;
mod url;
mod variant;
mod version;
mod workdir;

use crate::error::Context as _;
use crate::system::{Extra, Failure, Isolation, NodeStatus, Operation, Promise, Session};
use crate::{Error, Result};
use file::AdapterFile;
use raftq_common::host_fault::{DiskPlan, FileSystem};
use raftq_core::rules::host_faults::{HostFault, Needs};
use raftq_core::wire::Protocol;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use template::Templates;
use ureq::tls::TlsConfig;
use workdir::WorkDir;

pub use admin::{Joining, Subject};
pub use binary::{given_program, keeps_program};
pub use check::schema;
pub use connect::{Settings, find_names_by};
pub(crate) use data_places::FreshPlace;
pub use file::Admin;
pub(crate) use find::raftq;
pub use find::{in_full, of_scenario, shipped, variants_of};
pub use launch::NodeLaunch;
pub(crate) use log::CleanLog;
pub use members::{Member, Resolve, gives_up_tls, is_same_place, place_at};
pub use paths::{Explains, NotFound};
pub use portable::Portable;
pub use preflight::{EarlierData, Preflight};
pub use program_code::is_script;
pub use protos::Protos;
pub(crate) use request_id::REPEATED_ID;
pub use running::{FAILOVER_WITHIN, Harm, HealthReport, Inspector, ListedMember};
pub use secret::Secrets;
pub use settings::ChosenSettings;
pub use status::LeaderSource;
pub use tls::tls_builder;
pub use unmatched::Unmatched;
pub use version::Program;

/// The location of one node of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePlace {
    /// The node's name; n1 is the first node.
    pub name: String,
    /// The node's IP address.
    pub address: IpAddr,
    /// Its ports, by the names in the adapter. `peer` and `client` always exist.
    pub ports: BTreeMap<String, u16>,
    /// Its data directory. Empty in a cluster that raftq did not start.
    pub data: PathBuf,
    /// The namespace it runs in; by default the owner's namespace.
    pub netns: Option<PathBuf>,
    /// The URL that the node itself reports to clients, such as `https://n1.example:2379`. It
    /// replaces the URL in the adapter. Only set in a cluster that raftq did not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

impl NodePlace {
    /// Whether raftq starts the node.
    pub(crate) fn is_ours(&self) -> bool {
        !self.data.as_os_str().is_empty()
    }
}

/// The variant with frequent snapshots.
pub const SMALL_LOG: &str = "small-log";

/// The adapter of one Raft implementation, loaded and checked. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Adapter {
    inner: Arc<Inner>,
    extra: Vec<String>,
    settings: ChosenSettings,
    disk: Option<DiskPlan>,
    /// Whether the files of a node are followed even without a disk.
    watches_files: bool,
    logs: Option<PathBuf>,
    key_log: Option<String>,
    /// Where its programs run; by default in raftq's own working directory.
    workdir: Option<Arc<WorkDir>>,
    /// The same with one more variant, which upgraded nodes are started with.
    upgrade: Option<Arc<Inner>>,
    /// What is put before every key in a running cluster.
    prefix: String,
    /// That of the file, unless it was replaced.
    protocol: Option<Protocol>,
}

#[derive(Debug)]
struct Inner {
    source: Portable,
    file: AdapterFile,
    templates: Templates,
    tls: TlsConfig,
    secrets: Arc<Secrets>,
    connection: connect::Lazy,
    drivers: Mutex<transport::Drivers>,
    /// The directory of the file.
    folder: PathBuf,
    protos: Option<Protos>,
    /// Without them, the methods that nodes have reported, by the names that requests use.
    reflected: Mutex<BTreeMap<String, (String, prost_reflect::MethodDescriptor)>>,
    unmatched: unmatched::Counted,
    progress: steps::Progress,
    down: down::DownNodes,
    /// The present address of each node of a running cluster that has moved, by name.
    moved: Mutex<BTreeMap<String, Option<IpAddr>>>,
    /// The image of the nodes, once it was needed.
    image: OnceLock<Result<image::Image>>,
    /// The binaries that were found to be the release that the file names.
    checked: Mutex<BTreeSet<PathBuf>>,
}

/// Queries the state of one node, over its own connection.
pub trait Watch: Send {
    /// Returns the state that the node reports.
    fn status(&mut self, limit: Duration) -> Result<NodeStatus, Failure>;

    /// Whether the node acknowledges a write, and if not, why. It fails if the node is not reached.
    fn takes_write(&mut self, limit: Duration) -> Result<(bool, String), Failure>;
}

impl Adapter {
    /// Loads an adapter by name (`etcd`), with variants (`etcd:serializable`), or from a file.
    pub fn load(what: &str) -> Result<Self> {
        let (text, origin, variants) = find::text(what)?;
        Self::read(&text, &origin, what, &variants)
    }

    fn read(text: &str, origin: &Path, name: &str, variants: &[&str]) -> Result<Self> {
        let mut templates = Templates::new();
        let checked = check::read(text, &origin.display().to_string(), variants, &templates)?;
        let directory = std::path::absolute(origin.parent().unwrap_or(Path::new("")).join("."));
        let directory = directory.unwrap_or_default();
        let secrets = Secrets::read(&checked.file.secrets, &directory).map_err(|wrong| {
            let lines = wrong.iter().map(|(name, why)| checked.wrong(&["secrets", name], why));
            Error::new(lines.collect::<Vec<_>>().join("\n"))
        })?;
        let tls = checked.file.tls.config(&directory);
        let tls = tls.map_err(|(key, why)| Error::new(checked.wrong(&["tls", key], &why)))?;
        templates.know(&secrets, &directory, &checked.file.connect.options);
        [text].into_iter().chain(checked.file.extended_text()).for_each(find::check_programs);
        let inner = Inner {
            source: Portable {
                name: name.to_owned(),
                text: text.to_owned(),
                origin: std::path::absolute(origin).unwrap_or_default(),
                variants: variants.iter().map(ToString::to_string).collect(),
                program: None,
                extra: Vec::new(),
                settings: ChosenSettings::new(),
                disk: None,
                watches_files: false,
                upgrade: None,
            },
            protos: checked.file.proto.compile(&directory).map_err(Error::new)?,
            reflected: Mutex::default(),
            folder: directory,
            file: checked.file,
            templates,
            tls,
            secrets: Arc::new(secrets),
            connection: Arc::default(),
            drivers: Mutex::default(),
            unmatched: unmatched::Counted::default(),
            progress: steps::Progress::default(),
            down: down::DownNodes::default(),
            moved: Mutex::default(),
            image: OnceLock::new(),
            checked: Mutex::default(),
        };
        Ok(Self::plain(inner))
    }

    fn plain(inner: Inner) -> Self {
        let inner = Arc::new(inner);
        Self {
            protocol: inner.file.protocol,
            inner,
            extra: Vec::new(),
            settings: ChosenSettings::new(),
            disk: None,
            watches_files: false,
            logs: None,
            key_log: None,
            workdir: None,
            upgrade: None,
            prefix: String::new(),
        }
    }

    /// Copies the adapter for another run. Files are not read again, and the count of unmatched
    /// answers starts at zero.
    #[must_use]
    pub fn again(&self) -> Self {
        Self::plain(self.inner.unused_copy()).with_protocol(self.protocol)
    }

    /// Adds arguments to the command line of every node.
    #[must_use]
    pub fn with_extra(mut self, args: &[String]) -> Self {
        self.extra.extend_from_slice(args);
        self
    }

    /// Sets the variant that upgraded nodes are started with.
    pub fn with_upgrade(mut self, variant: Option<&str>) -> Result<Self> {
        if let Some(variant) = variant {
            let mut source = self.inner.source.clone();
            source.name = format!("{}:{variant}", source.name);
            source.variants.push(variant.to_owned());
            let had_own = source.program.take_if(|_| self.chooses_binary(variant)).is_some();
            let upgraded = source.load()?.inner;
            if upgraded.file.node == self.inner.file.node && !had_own {
                return Err(Error::new(format!(
                    "an upgrade to `{variant}` changes nothing in the nodes of {}",
                    self.name()
                )));
            }
            self.upgrade = Some(upgraded);
        }
        Ok(self)
    }

    /// Whether nodes can be upgraded.
    #[must_use]
    pub fn has_upgrade(&self) -> bool {
        self.upgrade.is_some()
    }

    /// Whether the adapter defines this request.
    #[must_use]
    pub fn has(&self, extra: Extra) -> bool {
        self.inner.file.extras.contains_key(&extra)
    }

    /// Whether raftq itself reads the events of a watch from the node, as they come.
    #[must_use]
    pub fn streams_watches(&self) -> bool {
        let watch = self.inner.file.extras.get(&Extra::Watch);
        watch.is_some_and(|it| it.request.ask.way() == request::Way::Http)
    }

    /// What the system promises for transactions, if the adapter says so.
    #[must_use]
    pub fn isolation(&self) -> Option<Isolation> {
        self.inner.file.isolation
    }

    /// Gives each node a disk of its own, if `asked`, the adapter or one of these faults needs it.
    #[must_use]
    pub fn with_disk(mut self, asked: Option<FileSystem>, faults: &[HostFault]) -> Self {
        let needs = || faults.iter().map(|fault| fault.get().properties().needs);
        let needed = needs().any(|needs| needs != Needs::Nothing).then(FileSystem::default);
        let layer = needs().any(|needs| needs == Needs::Layer);
        self.disk = asked.or(self.inner.file.node.disk).or(needed).map(|kind| DiskPlan {
            kind,
            layer,
            sync_after_start: false,
        });
        self
    }

    /// Sets whether such a disk is synced after the first start of its node.
    #[must_use]
    pub fn with_sync_after_start(self, sync_after_start: bool) -> Self {
        Self { disk: self.disk.map(|plan| DiskPlan { sync_after_start, ..plan }), ..self }
    }

    /// The disk of each node, if it has its own.
    #[must_use]
    pub fn disk(&self) -> Option<DiskPlan> {
        self.disk
    }

    /// Sets the directory for the logs of drivers. Without it, their logs are discarded.
    #[must_use]
    pub fn with_logs(mut self, directory: &Path) -> Self {
        self.logs = Some(directory.to_owned());
        self
    }

    /// Gives nodes, commands and drivers a temporary working directory. The files that they create
    /// there are copied to `keep_in` in the end, unless they may contain secrets.
    pub fn with_workdir(mut self, keep_in: &Path) -> Result<Self> {
        // A directory that was removed has no path, and can get no files.
        let Ok(own) = std::env::current_dir() else { return Ok(self) };
        let keep_in = self.inner.file.secrets.is_empty().then(|| keep_in.to_owned());
        self.workdir = Some(Arc::new(WorkDir::new(&own, keep_in)?));
        Ok(self)
    }

    /// The adapter's name, with the chosen variants.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.inner.source.name
    }

    /// How long a cluster may take from its start until it has a known leader.
    #[must_use]
    pub fn start_within(&self) -> Duration {
        self.inner.file.node.start_within.0
    }

    /// How long the system needs to accept writes again after all faults are healed; zero if the
    /// adapter does not define it.
    #[must_use]
    pub fn recovers_within(&self) -> Duration {
        self.inner.file.node.recovers_within.map_or(Duration::ZERO, |length| length.0)
    }

    /// The Raft protocol between its nodes, if raftq can read it.
    #[must_use]
    pub fn protocol(&self) -> Option<Protocol> {
        self.protocol
    }

    /// Replaces the protocol.
    #[must_use]
    pub fn with_protocol(self, protocol: Option<Protocol>) -> Self {
        Self { protocol, ..self }
    }

    /// The services in its `.proto` files, if it has any.
    #[must_use]
    pub fn protos(&self) -> Option<&Protos> {
        self.inner.protos.as_ref()
    }

    /// Whether its nodes use TLS between them.
    #[must_use]
    pub fn has_peer_tls(&self) -> bool {
        self.inner.file.peer_tls
    }

    /// Sets `SSLKEYLOGFILE` for every node.
    #[must_use]
    pub fn with_key_log(self, path: Option<String>) -> Self {
        Self { key_log: path, ..self }
    }

    /// The names of the adapter's variants.
    pub fn variants(&self) -> impl Iterator<Item = &str> {
        self.inner.file.variants.keys().map(String::as_str)
    }

    /// The operations that the system supports, and what it promises for each.
    #[must_use]
    pub fn promises(&self) -> BTreeMap<Operation, Promise> {
        self.inner
            .file
            .operations
            .iter()
            .map(|(operation, call)| (*operation, call.promise))
            .collect()
    }

    /// Whether the operation, or an entry of its `answers`, has the promise `stale`.
    #[must_use]
    pub fn may_be_stale(&self, operation: Operation) -> bool {
        self.inner.file.operations.get(&operation).is_some_and(|it| {
            let own = it.call.request.answers.iter().filter_map(|entry| entry.promise);
            own.chain([it.promise]).any(|promise| promise == Promise::Stale)
        })
    }

    /// Whether a read shows the data of the called node, if that responds to it at all.
    #[must_use]
    pub fn reads_locally(&self) -> bool {
        self.has(Extra::LocalRead) || self.promises().get(&Operation::Read) == Some(&Promise::Stale)
    }

    /// The responses to clients so far that match no entry of the file.
    #[must_use]
    pub fn unmatched(&self) -> Vec<Unmatched> {
        self.inner.unmatched.all()
    }

    /// The secrets, which must not be shown.
    #[must_use]
    pub fn secrets(&self) -> &Arc<Secrets> {
        &self.inner.secrets
    }

    /// Removes secrets from the directory of a run. Call this after the nodes have ended. It ends
    /// idle drivers first.
    pub fn erase_secrets(&self, directory: &Path) -> Result<()> {
        *self.inner.drivers.lock().unwrap_or_else(PoisonError::into_inner) =
            transport::Drivers::default();
        self.inner.secrets.erase_in(directory)
    }

    /// Creates a client's connection to node `i`. The first request opens it, on the thread of that
    /// request.
    pub fn session(&self, nodes: &[NodePlace], i: usize) -> Result<Box<dyn Session>> {
        if nodes[i].is_ours() {
            return Ok(Box::new(session::NodeSession::new(self, nodes, i)?));
        }
        Ok(Box::new(following::Following::new(self, nodes, i, session::NodeSession::new)?))
    }

    /// Creates a connection to node `i` for queries of its state.
    pub fn watch(&self, nodes: &[NodePlace], i: usize) -> Result<Box<dyn Watch>> {
        Ok(Box::new(following::Following::new(self, nodes, i, steps::StatusWatch::new)?))
    }
}

impl Inner {
    /// A copy without the state of a run.
    fn unused_copy(&self) -> Self {
        Self {
            source: self.source.clone(),
            file: self.file.clone(),
            folder: self.folder.clone(),
            protos: self.protos.clone(),
            reflected: Mutex::default(),
            templates: self.templates.again(),
            tls: self.tls.clone(),
            secrets: Arc::clone(&self.secrets),
            connection: Arc::clone(&self.connection),
            drivers: Mutex::default(),
            unmatched: unmatched::Counted::default(),
            progress: steps::Progress::default(),
            down: down::DownNodes::default(),
            moved: Mutex::default(),
            image: OnceLock::new(),
            checked: Mutex::default(),
        }
    }

    /// The image that nodes are started from, if there is one.
    fn image(&self) -> Result<Option<&image::Image>> {
        let Some(name) = &self.file.node.image else { return Ok(None) };
        let get = || image::Image::get(name).context(|| format!("the image {name}"));
        self.image.get_or_init(get).as_ref().map(Some).map_err(Error::clone)
    }

    /// Fills in a template that does not depend on a request.
    fn fill(&self, text: &str, fields: &minijinja::Value) -> Result<String> {
        let filled = self.templates.fill(text, fields)?;
        self.secrets.learn(text, &filled);
        Ok(filled)
    }
}

/// The fields of a node that templates can use.
fn about(nodes: &[NodePlace], i: usize) -> minijinja::Value {
    let node = &nodes[i];
    let at = |name| node.ports.get(name).map(|port| format!("{}:{port}", bracketed(node.address)));
    minijinja::context! {
        name => node.name,
        index => i + 1,
        address => bracketed(node.address),
        ports => node.ports,
        peer => at("peer"),
        client => at("client"),
        data => node.data.display().to_string(),
    }
}

/// An address as written in URLs: IPv6 in brackets.
fn bracketed(address: IpAddr) -> String {
    match address {
        IpAddr::V4(v4) => v4.to_string(),
        IpAddr::V6(v6) => format!("[{v6}]"),
    }
}

/// `node`, `nodes` and `peers` for the templates of node `i`.
fn cluster_fields(nodes: &[NodePlace], i: usize) -> minijinja::Value {
    let all: Vec<_> = (0..nodes.len()).map(|i| about(nodes, i)).collect();
    let peers = [&all[..i], &all[i + 1..]].concat();
    minijinja::context! { node => all[i], nodes => all, peers }
}

#[cfg(test)]
mod tests;
