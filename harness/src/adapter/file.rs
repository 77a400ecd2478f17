//! The types of an adapter file, as described in `adapters/README.md`.
//!
//! `adapters/schema.json` is generated from these types, and `check.rs` checks a file against that
//! schema before the file is converted to them.

mod admin;
mod running;

pub use admin::Admin;
pub(super) use running::{ConfigurationFields, FreeSpaceFields, RestartRisk, RunningFields};

use super::connect::ConnectFields;
use super::ports::Port;
use super::protos::Files;
use super::request::RequestSpec;
use super::secret::SecretFields;
use super::texts::{DurationText, Expression, Template};
use super::tls::TlsFields;
use crate::system::{Extra, Isolation, Operation, Promise};
use raftq_common::host_fault::FileSystem;
use raftq_common::keyword::Keyword;
use raftq_core::wire::Protocol;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::time::Duration;

/// An adapter file.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct AdapterFile {
    /// A description in one sentence.
    #[serde(default, rename = "about")]
    pub(super) _about: String,
    /// A shipped adapter, such as `etcd` or `etcd:v3.7`. The other keys then change that one, as a
    /// variant does.
    pub(super) extends: Option<String>,
    /// The Raft protocol between the nodes, if raftq can read it: a name, or a description.
    pub(super) protocol: Option<Protocol>,
    /// Whether the nodes use TLS between them. raftq then gets the secrets of their sessions, by
    /// `SSLKEYLOGFILE` and by probes in Go binaries.
    #[serde(default)]
    pub(super) peer_tls: bool,
    /// The program that is started for each node.
    pub(super) node: NodeFields,
    /// The URL that the paths of HTTP calls are appended to. Default: the port `client`.
    pub(super) base: Option<Template>,
    /// The `.proto` files of gRPC, relative to this file. Without them a node is asked for its
    /// types, by reflection.
    #[serde(default)]
    pub(super) proto: Files,
    /// Whether a redirect to one of the nodes is followed, with the same method and body.
    #[serde(default)]
    pub(super) follow_redirects: bool,
    /// Headers of every HTTP call.
    #[serde(default)]
    pub(super) headers: BTreeMap<String, Template>,
    /// Certificates for `https://`.
    #[serde(default)]
    pub(super) tls: TlsFields,
    /// Secrets, which are never shown. Templates use them as `{{ secret.NAME }}`.
    #[serde(default)]
    pub(super) secrets: BTreeMap<String, SecretFields>,
    /// How the system takes credentials.
    #[serde(default)]
    pub(super) connect: ConnectFields,
    /// A program that makes calls for which neither HTTP nor a command is enough.
    pub(super) driver: Option<DriverFields>,
    /// Requests after the start of a node, in this order. Each is repeated until it is `done`.
    #[serde(default)]
    pub(super) steps: Vec<Step>,
    /// A request that is repeated through each node until it succeeds. Only then is a node accepted
    /// as the leader.
    pub(super) prepare: Option<PlainRequest>,
    /// How to read the state of a node. Without it, the wire or writes show the leader.
    pub(super) status: Option<StatusFields>,
    /// How to read the list of all members from any one of them.
    pub(super) members: Option<MembersFields>,
    /// What differs in a cluster that raftq did not start.
    #[serde(default)]
    pub(super) running: RunningFields,
    /// The requests that clients can make.
    #[serde(default)]
    #[schemars(extend("propertyNames" = {
        "enum": ["read", "write", "cas", "create", "remove", "list"]
    }))]
    pub(super) operations: BTreeMap<Operation, OperationSpec>,
    /// Requests for transactions, watches, locks, queues, ids, and the comparison of replicas.
    #[serde(default)]
    #[schemars(extend("propertyNames" = { "enum": [
        "txn", "local_read", "local_list", "digest", "change", "read_at", "compact_at", "watch",
        "grant", "lock", "renew", "revoke", "enqueue", "dequeue", "next_id"
    ] }))]
    pub(super) extras: BTreeMap<Extra, ClientRequest>,
    /// What the system promises for `txn`. Default: strict-serializable.
    pub(super) isolation: Option<Isolation>,
    /// Calls about the cluster itself.
    #[serde(default)]
    #[schemars(extend("propertyNames" = { "enum": [
        "add", "remove", "transfer", "compact", "defragment", "add_learner", "promote", "demote"
    ] }))]
    pub(super) admin: BTreeMap<Admin, AdminRequest>,
    /// Further calls of the system, by name, such as a backup. A hunt makes them at any time, so
    /// none may change the clients' data or end a node.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, AdminRequest>")]
    pub(super) calls: BTreeMap<Keyword, AdminRequest>,
    /// Settings of the system, by name. A hunt draws their values, and `cluster.settings` of a
    /// scenario chooses them.
    #[serde(default)]
    pub(super) settings: BTreeMap<String, SettingFields>,
    /// Named variants, each with its changes to the keys above.
    #[serde(default)]
    pub(super) variants: BTreeMap<String, Map<String, Value>>,
}

/// A setting of the system. If a run chooses it, the templates of `node` have `settings.NAME`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct SettingFields {
    /// The numbers, texts or booleans that a hunt draws. The system has to keep its promises with
    /// each, in any combination with those of other settings.
    #[schemars(extend("items" = { "type": ["string", "number", "boolean"] }))]
    pub(super) values: Vec<Value>,
    /// Additional arguments of each node, with `{{ value }}`.
    #[serde(default)]
    pub(super) args: Vec<Template>,
    /// Additional environment variables, with `{{ value }}`.
    #[serde(default)]
    pub(super) env: BTreeMap<String, Template>,
}

/// The program that is started for each node.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
pub(super) struct NodeFields {
    /// The container image that has the program. It needs docker or podman.
    pub(super) image: Option<String>,
    /// The program: a path, or a name in `PATH`. With an `image`, by default its entry point.
    #[serde(default)]
    pub(super) program: Template,
    /// Where `raftq get` downloads the program, as package URLs of the types `deb`, `pypi`, `conda`
    /// and `generic`; it builds those of `golang` and `maven`.
    /// The first that exists counts. Its place is the path in
    /// `tool("DIRECTORY/PATH")`.
    #[serde(default)]
    pub(super) packages: Vec<String>,
    /// Its arguments.
    #[serde(default)]
    pub(super) args: Vec<Template>,
    /// Additional arguments, set by a variant.
    #[serde(default)]
    pub(super) more_args: Vec<Template>,
    /// Additional arguments of a node that is added to a running cluster.
    #[serde(default)]
    pub(super) join_args: Vec<Template>,
    /// Arguments with which the program prints its version and exits. The version is stored in the
    /// result of a run.
    #[serde(default)]
    pub(super) version_args: Vec<String>,
    /// The oldest version that the adapter works with, such as `"3.4"`. Needs `version_args`.
    pub(super) min_version: Option<String>,
    /// The release that the program has to be, such as `"3.5"` or `"3.5.16"`. Any other is refused.
    /// Needs `version_args`.
    pub(super) version: Option<String>,
    /// Environment variables, in addition to those of raftq.
    #[serde(default)]
    pub(super) env: BTreeMap<String, Template>,
    /// Files that are written into the data directory before each start, by name.
    #[serde(default)]
    pub(super) files: BTreeMap<String, Template>,
    /// Commands that run to their end before each start, such as one that creates a database.
    #[serde(default)]
    pub(super) before: Vec<NodeCommand>,
    /// Further programs of the node. They start, pause and end with it.
    #[serde(default)]
    pub(super) sidecars: Vec<NodeCommand>,
    /// Gives each node a `/tmp` of its own, which is empty at each start.
    #[serde(default)]
    pub(super) private_tmp: bool,
    /// Gives each node a file system of its own for its data directory.
    pub(super) disk: Option<FileSystem>,
    /// Files outside its data directory that it changes, and that have none of its data, such as
    /// `"cache/*"`. A `*` matches any part of the path.
    #[serde(default)]
    pub(super) not_data: Vec<String>,
    /// Its ports by name. `client` is by default the same as `peer`.
    #[schemars(extend("required" = ["peer"]))]
    pub(super) ports: BTreeMap<String, Port>,
    /// Whether the nodes reach each other only on localhost. By default that is so if each has a
    /// `peer` port of its own.
    pub(super) localhost: Option<bool>,
    /// The numbers of nodes that a cluster can have. By default any, or that of a list of ports.
    #[serde(default)]
    #[schemars(length(min = 1))]
    pub(super) sizes: Vec<u8>,
    /// The names of the ports besides `peer` at which nodes reach each other. Rules apply to these,
    /// too.
    #[serde(default)]
    pub(super) peer_ports: Vec<String>,
    /// Starts the other nodes of a new cluster only when the first one leads.
    #[serde(default)]
    pub(super) first_starts_alone: bool,
    /// The longest time until all nodes follow one leader.
    #[serde(default = "twenty_seconds")]
    pub(super) start_within: DurationText,
    /// How long the system itself needs to accept writes again after all faults have ended. A
    /// scenario with a shorter limit waits this long.
    pub(super) recovers_within: Option<DurationText>,
}

/// A command that runs where the node runs, with its environment and its log.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
pub(super) struct NodeCommand {
    /// The program and its arguments.
    #[schemars(length(min = 1))]
    pub(super) command: Vec<Template>,
    /// Runs it only if this is true, such as `node.index == 1`.
    #[serde(rename = "if")]
    pub(super) condition: Option<Expression>,
    /// Runs it only if this file does not exist.
    pub(super) creates: Option<Template>,
}

/// A request after the start of a node.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct Step {
    /// Its name in errors.
    pub(super) name: String,
    /// When it is made.
    #[serde(default)]
    pub(super) run: Occasion,
    /// Makes it only if this is true, such as `node.index > 1`.
    #[serde(rename = "if")]
    pub(super) condition: Option<Expression>,
    /// The request.
    #[serde(flatten)]
    pub(super) request: PlainRequest,
    /// Values from its response, which templates then have as `kept.NAME`.
    #[serde(default)]
    pub(super) keep: BTreeMap<String, Expression>,
    /// How long one attempt may take.
    #[serde(default = "twenty_seconds")]
    pub(super) timeout: DurationText,
}

/// When a step is made.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum Occasion {
    /// Once for the cluster, through its first node. The other nodes run, but their steps wait.
    Once,
    /// Through each node, after it was started without data.
    FirstStart,
    /// Through each node, after each of its starts.
    #[default]
    EachStart,
}

/// A program that reads and writes JSON lines on its standard input and output.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct DriverFields {
    /// The program: a path, or a name in `PATH`.
    pub(super) program: Template,
    /// Its arguments.
    #[serde(default)]
    pub(super) args: Vec<Template>,
    /// Environment variables, in addition to those of raftq.
    #[serde(default)]
    pub(super) env: BTreeMap<String, Template>,
    /// Whether one process serves all sessions with a node, with concurrent calls.
    #[serde(default)]
    pub(super) shared: bool,
    /// Whether the program has neither logins nor TLS. raftq then rejects the user's credentials.
    #[serde(default)]
    pub(super) anonymous: bool,
    /// Options that are sent to the program in addition to the nodes.
    #[serde(default)]
    pub(super) options: Map<String, Value>,
}

/// A request, and what its responses mean.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct PlainRequest {
    /// The request.
    #[serde(flatten)]
    pub(super) ask: RequestSpec,
    /// What the responses mean. A driver may report that itself.
    #[serde(default)]
    pub(super) answers: Vec<ResponseRule>,
}

/// A request of a client, and what its responses mean.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct ClientRequest {
    /// A request before this one, such as a read of the version for a compare-and-set. If it is
    /// `done`, templates have its response as `first`. It must change nothing that is judged.
    pub(super) first: Option<PlainRequest>,
    /// The request.
    #[serde(flatten)]
    pub(super) request: PlainRequest,
}

/// How to read the state of a node: a request, and expressions on its response.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct StatusFields {
    /// The request.
    #[serde(flatten)]
    pub(super) ask: RequestSpec,
    /// Whether the node considers itself the leader. By default, whether `leader` is `member`.
    pub(super) leads: Option<Expression>,
    /// The ID of the leader that the node follows, which can be the node itself.
    pub(super) leader: Option<Expression>,
    /// The node's own ID as a member.
    pub(super) member: Option<Expression>,
    /// The node's term.
    pub(super) term: Option<Expression>,
    /// The node's commit index. In a running cluster it shows a member that is behind.
    pub(super) index: Option<Expression>,
    /// How long a response may take, for systems whose status waits for unreachable peers.
    #[serde(default = "half_a_second")]
    pub(super) timeout: DurationText,
}

/// One operation: a request, what the system promises for it, and what the responses mean.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct OperationSpec {
    /// What the system promises for the operation.
    pub(super) promise: Promise,
    /// The request.
    #[serde(flatten)]
    pub(super) call: ClientRequest,
}

/// How to find the members of a running cluster: a request, an expression for the list of members,
/// and expressions on each `member`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct MembersFields {
    /// The request.
    #[serde(flatten)]
    pub(super) ask: RequestSpec,
    /// The list of members, from the `body` of the response.
    pub(super) list: Expression,
    /// The name of a member.
    pub(super) name: Expression,
    /// The ID of a member, as nodes report it for `member` and `leader` of `status`. Without it,
    /// raftq does not know which member responds at a URL.
    pub(super) id: Option<Expression>,
    /// Where peers reach the member: an address, or a list of them.
    pub(super) peer: Expression,
    /// Where clients reach the member.
    pub(super) client: Expression,
    /// Whether the member has a vote. Default: true.
    pub(super) votes: Option<Expression>,
}

/// A request about the cluster itself. The system promises nothing for it.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct AdminRequest {
    /// The node that receives the request.
    #[serde(default)]
    pub(super) at: AskedNode,
    /// For `remove`: the node is stopped before the request, and not after it.
    #[serde(default)]
    pub(super) stop_first: bool,
    /// For `add` and `add_learner`: the empty node is started before the request, and not after it.
    #[serde(default)]
    pub(super) start_first: bool,
    /// For `add` and `add_learner`: the shortest time until the same node is added again, up to
    /// 5 s.
    pub(super) again_after: Option<DurationText>,
    /// The request.
    #[serde(flatten)]
    pub(super) ask: RequestSpec,
    /// What the responses mean, as words. A driver may report that itself.
    #[serde(default)]
    pub(super) answers: Vec<ResponseRule>,
}

/// What a response means if the condition is true. The first entry that matches counts.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[schemars(extend("oneOf" = [
    { "required": ["is"] }, { "required": ["value"] }, { "required": ["listing"] },
    { "required": ["data"] }
]))]
pub(super) struct ResponseRule {
    /// The condition for this entry. Without it, the entry always matches.
    pub(super) when: Option<Expression>,
    /// The meaning of a response without data.
    pub(super) is: Option<Word>,
    /// The value that was read, or none if the key is absent.
    pub(super) value: Option<Expression>,
    /// The listing: a list of maps with `key` and `value`.
    pub(super) listing: Option<Expression>,
    /// The `key` and `value` of each `item` of a listing whose items have another form.
    pub(super) item: Option<ItemFields>,
    /// The result of `txn`, `change` or `watch`, as a template that gives JSON.
    pub(super) data: Option<Template>,
    /// What the system promises for this response, if that differs from the promise for the
    /// operation.
    pub(super) promise: Option<Promise>,
}

/// Expressions on one `item` of a listing.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(super) struct ItemFields {
    /// Its full key.
    pub(super) key: Expression,
    /// Its value.
    pub(super) value: Option<Expression>,
}

/// The meaning of a response without data. `done`: the request took effect. `refused`: its
/// condition was not met. `not done`: it had no effect and never will. `unknown`: it may or may not
/// have taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Word {
    Done,
    Refused,
    #[serde(rename = "not done")]
    NotDone,
    Unknown,
}

fn half_a_second() -> DurationText {
    DurationText(Duration::from_millis(500))
}

fn twenty_seconds() -> DurationText {
    DurationText(Duration::from_secs(20))
}

impl AdapterFile {
    /// Those of `admin` and of `calls`.
    pub(super) fn admin_requests(&self) -> impl Iterator<Item = (Admin, &AdminRequest)> {
        let own = self.calls.iter().map(|(name, call)| (Admin::Call(*name), call));
        self.admin.iter().map(|(what, call)| (*what, call)).chain(own)
    }

    /// Every request of the file, with the path of keys to it. Items of lists count from 1.
    pub(super) fn asks(&self) -> Vec<(Vec<String>, &RequestSpec)> {
        let path = |keys: &[&str]| keys.iter().map(ToString::to_string).collect::<Vec<_>>();
        let operations =
            self.operations.iter().map(|(it, own)| ("operations", it.word(), &own.call));
        let extras = self.extras.iter().map(|(it, call)| ("extras", it.word(), call));
        let mut all: Vec<_> = self.status.iter().map(|it| (path(&["status"]), &it.ask)).collect();
        all.extend(self.members.iter().map(|it| (path(&["members"]), &it.ask)));
        all.extend(self.connect.login.iter().map(|it| (path(&["connect", "login"]), &it.ask)));
        for (section, word, call) in operations.chain(extras) {
            all.push((path(&[section, word]), &call.request.ask));
            all.extend(call.first.iter().map(|it| (path(&[section, word, "first"]), &it.ask)));
        }
        all.extend(self.admin_requests().map(|(it, call)| (path(&it.place()), &call.ask)));
        all.extend(self.prepare.iter().map(|prepare| (path(&["prepare"]), &prepare.ask)));
        let steps = self.steps.iter().zip(1_usize..);
        all.extend(steps.map(|(step, n)| (path(&["steps", &n.to_string()]), &step.request.ask)));
        let RunningFields {
            status,
            public_status,
            public_members,
            store,
            stays_down,
            loses_data,
            configuration,
            free_space,
            quorum,
            health,
            ..
        } = &self.running;
        let [comes_back, keeps_data] =
            [stays_down, loses_data].map(|it| Some(&it.as_ref()?.unless.as_ref()?.ask));
        let single = [
            (path(&["running", "status"]), status.as_ref().map(|it| &it.ask)),
            (path(&["running", "public_status"]), public_status.as_ref().map(|it| &it.ask)),
            (path(&["running", "public_members"]), public_members.as_ref().map(|it| &it.ask)),
            (path(&["running", "store", "status"]), store.status.as_ref().map(|it| &it.ask)),
            (path(&["running", "store", "cleanup"]), store.cleanup.as_ref().map(|it| &it.ask)),
            (path(&["running", "stays_down", "unless"]), comes_back),
            (path(&["running", "loses_data", "unless"]), keeps_data),
            (path(&["running", "configuration"]), configuration.as_ref().map(|it| &it.ask)),
            (path(&["running", "free_space"]), free_space.as_ref().map(|it| &it.ask)),
            (
                path(&["running", "store", "free_space"]),
                store.free_space.as_ref().map(|it| &it.ask),
            ),
            (path(&["running", "quorum"]), quorum.as_ref().map(|it| &it.ask)),
            (path(&["running", "health"]), health.as_ref().map(|it| &it.ask)),
        ];
        all.extend(single.into_iter().filter_map(|(path, ask)| Some((path, ask?))));
        for (step, n) in store.setup.iter().zip(1_usize..) {
            all.push((path(&["running", "store", "setup", &n.to_string()]), &step.request.ask));
        }
        all
    }

    /// How the state of a node is read: of one that raftq has started or not, and by the clients of
    /// an experiment with a prefix or not.
    pub(super) fn status_of(&self, is_ours: bool, has_prefix: bool) -> Option<&StatusFields> {
        let of_store = self.running.store.status.as_ref().filter(|_| has_prefix);
        let running = of_store.or(self.running.status.as_ref()).filter(|_| !is_ours);
        running.or(self.status.as_ref())
    }
}

/// The node that receives the request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum AskedNode {
    /// The current leader.
    #[default]
    Leader,
    /// The node that the request is about.
    Target,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_people_type_them() {
        let parse = |text: &str| serde_json::from_value::<DurationText>(text.into()).ok();
        for (text, ms) in [
            ("20s", 20_000),
            ("500ms", 500),
            ("20 S", 20_000),
            (" 1.5 min ", 90_000),
            ("1h", 3_600_000),
            ("20ms", 20),
            (".5s", 500),
            ("2.s", 2_000),
            ("1m30s", 90_000),
            ("0.50000000000000000000001s", 500),
            ("9000h", 32_400_000_000),
        ] {
            assert_eq!(parse(text), Some(DurationText(Duration::from_millis(ms))), "{text}");
        }
        for text in
            ["", "20", "s", "5M", "-1s", "1.2.3s", "1e3s", "5 years", "99999999999999999999h"]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
