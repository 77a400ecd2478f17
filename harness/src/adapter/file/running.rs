//! The section `running` of an adapter file.

use super::{MembersFields, PlainRequest, StatusFields, Step};
use crate::adapter::request::RequestSpec;
use crate::adapter::texts::{DurationText, Expression, Template};
use schemars::JsonSchema;
use serde::Deserialize;

/// What differs in a cluster that raftq did not start.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub(in crate::adapter) struct RunningFields {
    /// Replaces `status`.
    pub(in crate::adapter) status: Option<StatusFields>,
    /// Replaces the status at a node that denies it, or at which raftq cannot log in. It has to
    /// report the same IDs.
    pub(in crate::adapter) public_status: Option<StatusFields>,
    /// Replaces `members` at a node without TLS that denies it. The request has no credentials, and
    /// its list has to contain the ID that the node reports in `public_status`.
    pub(in crate::adapter) public_members: Option<MembersFields>,
    /// The Raft group that this status is about, if the system has several.
    pub(in crate::adapter) group: Option<String>,
    /// Where an experiment keeps its keys.
    #[serde(default)]
    pub(in crate::adapter) store: StoreFields,
    /// For a system whose nodes may need their operator after a restart.
    pub(in crate::adapter) stays_down: Option<RestartRisk>,
    /// For a system whose nodes may keep data only in memory.
    pub(in crate::adapter) loses_data: Option<RestartRisk>,
    /// Whether no data expires by a node's clock. Otherwise a hunt changes clocks only with
    /// `--disposable`.
    #[serde(default)]
    pub(in crate::adapter) survives_clocks: bool,
    /// How to read who votes. Default: by `members`.
    pub(in crate::adapter) configuration: Option<ConfigurationFields>,
    /// How to read the space that a node has left.
    pub(in crate::adapter) free_space: Option<FreeSpaceFields>,
    /// A request that writes nothing, and is `done` only if a quorum has confirmed the leader.
    pub(in crate::adapter) quorum: Option<PlainRequest>,
    /// How to read what the cluster itself finds wrong, such as alarms.
    pub(in crate::adapter) health: Option<HealthFields>,
    /// The longest time without a commit in a failover. After it, raftq ends its faults.
    /// Default: 30s.
    pub(in crate::adapter) failover_within: Option<DurationText>,
    /// A new leader may give a learner its vote within this time. raftq waits for that at the end.
    pub(in crate::adapter) promotes_within: Option<DurationText>,
    /// What a partition can do to the data of clients, as a sentence for `--dry-run`.
    pub(in crate::adapter) lasting_effects: Option<String>,
}

/// What a node finds wrong with its cluster: a request, and a template on its response.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(in crate::adapter) struct HealthFields {
    /// The request.
    #[serde(flatten)]
    pub(in crate::adapter) ask: RequestSpec,
    /// A line for each problem, with the same words as long as it lasts. With any problem, the
    /// cluster can spare no member.
    pub(in crate::adapter) problems: Template,
    /// For a system with many Raft groups: a line with the name of each that the node is in.
    pub(in crate::adapter) groups: Option<Template>,
    /// The same for those that it leads. A group that no node leads does not commit.
    pub(in crate::adapter) led_groups: Option<Template>,
}

/// The cluster's own list of members, also of those that are down: a request, an expression for the
/// list, and expressions on each `member`.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(in crate::adapter) struct ConfigurationFields {
    /// The request.
    #[serde(flatten)]
    pub(in crate::adapter) ask: RequestSpec,
    /// The list of members. If it is empty, another node is asked.
    pub(in crate::adapter) list: Expression,
    /// The name of a member.
    pub(in crate::adapter) name: Expression,
    /// The ID of a member, as its node reports it for `member` of `status`.
    pub(in crate::adapter) id: Option<Expression>,
    /// Where peers reach the member. It identifies a member without an `id`.
    pub(in crate::adapter) peer: Option<Expression>,
    /// Whether the member has a vote. Default: true.
    pub(in crate::adapter) votes: Option<Expression>,
    /// Whether the leader hears from the member, if its own status does not show that.
    /// Default: true.
    pub(in crate::adapter) healthy: Option<Expression>,
}

/// The space that a node has left: a request, and an expression on its response.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(in crate::adapter) struct FreeSpaceFields {
    /// The request.
    #[serde(flatten)]
    pub(in crate::adapter) ask: RequestSpec,
    /// The bytes that the node can still store.
    pub(in crate::adapter) bytes: Expression,
}

/// Where an experiment keeps its keys, such as a bucket or a mount.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
pub(in crate::adapter) struct StoreFields {
    /// Steps that find or create it. Each is made once, through any node, and has to be safe to
    /// repeat. A value that is kept as `group` names its Raft group.
    #[serde(default)]
    pub(in crate::adapter) setup: Vec<Step>,
    /// Replaces `status` during an experiment.
    pub(in crate::adapter) status: Option<StatusFields>,
    /// How to read the space that is left there, if it has a limit of its own.
    pub(in crate::adapter) free_space: Option<FreeSpaceFields>,
    /// Deletes what `setup` has created. It has to be `refused` while any key is there.
    pub(in crate::adapter) cleanup: Option<PlainRequest>,
}

/// Why the restart of a node may do lasting harm.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
pub(in crate::adapter) struct RestartRisk {
    /// The reason, for the user.
    pub(in crate::adapter) because: String,
    /// A request that is `done` if that does not apply to this node.
    pub(in crate::adapter) unless: Option<PlainRequest>,
}
