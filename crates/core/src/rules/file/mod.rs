//! A rule file as it was written: the types of the grammar and of its JSON schema.
//!
//! Nothing here is checked against anything else: names may be unknown and times impossible.
//! `parse.rs` creates these values, `compile/` interprets them. Editors show the docs of the
//! fields as descriptions, so they are written for users.

pub(super) mod earlier_hunts;
pub(crate) mod parse;
pub(super) mod probe;
pub(super) mod protocol;
pub(crate) mod schema;
pub(crate) mod steps;
pub(crate) mod top_level;

use super::actions::{Actions, Written};
use super::conditions::Where;
use super::model::probe::Probe;
use super::table::{Event, Unattributed};
use super::values::schema_forms::forms;
use crate::time::Nanos;
use crate::wire::Protocol;
use crate::yaml::diagnostic::Span;
use crate::yaml::word::words;
use schemars::{JsonSchema, json_schema};

pub(super) use super::values::{At, Named, NodeSet, Range, Times};

/// A rule table for raftq: which links of a Raft cluster are disturbed, how, and when.
///
/// Rules are applied in the order of the file. Delays add up. `accept` and `drop` end the
/// processing of a packet. A packet that reaches the end of the rules is accepted.
#[derive(Clone, Debug, Default, JsonSchema)]
#[schemars(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are keys of the file")]
pub(super) struct RuleFile {
    /// The nodes of the cluster. Can be left out if they are given with `--cluster FILE`.
    pub(super) cluster: Option<Cluster>,
    /// Whether the key is missing, as opposed to present with an invalid value.
    #[schemars(skip)]
    pub(super) has_no_cluster: bool,
    /// Names for sets of nodes. A group without a value is set on the command line with
    /// `--set NAME=NODE,...`, which also replaces the value of any other group.
    #[schemars(with = "Option<std::collections::BTreeMap<String, GroupSchema>>")]
    pub(super) groups: Named<Group>,
    /// Names for nodes that are drawn once, such as `bridge: random 1 of followers`. The same as
    /// `groups`.
    #[schemars(rename = "nodes", with = "Option<std::collections::BTreeMap<String, GroupSchema>>")]
    pub(super) _nodes: (),
    /// The seed of all random decisions. Default: 0.
    #[schemars(with = "Option<u64>")]
    pub(super) seed: Option<At<u64>>,
    /// Consecutive periods of time. A rule is assigned to one of them with `in`.
    #[schemars(with = "Option<Vec<PhaseEntry>>")]
    pub(super) phases: Vec<PhaseEntry>,
    /// The rules, applied in this order.
    #[schemars(with = "Option<Vec<RuleEntry>>")]
    pub(super) rules: Vec<RuleEntry>,
    /// Rules and faults that begin and end one after the other, as events happen.
    #[schemars(with = "Option<Vec<steps::StepEntry>>")]
    pub(super) steps: Vec<steps::StepEntry>,
    /// How often the steps are taken. Default: 1.
    #[schemars(with = "Option<u32>", range(min = 1))]
    pub(super) rounds: Option<At<u32>>,
    /// Whether it is enough that one of the steps acts. Default: each has to.
    #[schemars(with = "Option<bool>")]
    pub(super) optional_steps: bool,
    /// Whether a wait ends as soon as the nodes that its event needs are down. Default: `false`.
    #[schemars(with = "Option<bool>")]
    pub(super) short_waits: bool,
    /// Whether raftq refuses to take the majority from a degraded cluster, and lets each fault wait
    /// until the members are back. Default: it only warns.
    #[schemars(with = "Option<bool>")]
    pub(super) require_steady_state: bool,
    /// A request that shows whether your application works. raftq reports its downtime.
    pub(super) probe: Option<Probe>,
}

/// A period of time.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(super) struct PhaseEntry {
    /// Where it begins.
    #[schemars(skip)]
    pub(super) span: Span,
    /// The name of the phase. It must be unique.
    #[schemars(with = "String", required)]
    pub(super) name: Option<At<String>>,
    /// The duration of the phase.
    #[schemars(with = "Range", required)]
    pub(super) r#for: Option<At<Range>>,
    /// When the phase starts, counted from the moment the rules came into force. Default: at the
    /// end of the previous phase.
    #[schemars(with = "Option<Range>")]
    pub(super) at: Option<At<Range>>,
    /// How long before the end of the previous phase this one starts. Default: `0s`.
    #[schemars(with = "Option<Nanos>")]
    pub(super) overlap: Option<At<Nanos>>,
}

/// The value of a group.
#[derive(Clone, Debug)]
pub(super) enum Group {
    /// These nodes and groups.
    Nodes(NodeSet),
    /// Has to be set on the command line.
    Asked,
    /// Invalid, and already reported.
    Broken,
}

/// The nodes of the cluster, and settings for all of their traffic.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(super) struct Cluster {
    /// Where the section begins.
    #[schemars(skip)]
    pub(super) span: Span,
    /// The nodes by name, each with its container, or the addresses at which its peers reach it.
    #[schemars(with = "Option<std::collections::BTreeMap<String, NodeEntry>>")]
    pub(super) nodes: Named<NodeEntry>,
    /// Instead of `nodes`: the containers of this Compose project that listen at `port`.
    #[schemars(with = "Option<String>")]
    pub(super) compose: Option<At<String>>,
    /// Instead of `nodes`: the pods of this `StatefulSet`.
    #[schemars(with = "Option<String>")]
    pub(super) statefulset: Option<At<String>>,
    /// Instead of `nodes`: the pods with these labels, such as `app=etcd`.
    #[schemars(with = "Option<String>")]
    pub(super) selector: Option<At<String>>,
    /// The Kubernetes namespace of `statefulset` or `selector`. Default: that of kubectl's context.
    #[schemars(with = "Option<String>")]
    pub(super) namespace: Option<At<String>>,
    /// The peer port of nodes that have no `at`. Default: the usual one of the `protocol`.
    #[schemars(with = "Option<u16>", range(min = 1))]
    pub(super) port: Option<At<u64>>,
    /// The nodes that may be down or idle. Packets of all others have to be seen.
    pub(super) optional: Option<NodeSet>,
    /// The nodes that have no vote. Default: those that the cluster lists without one, if raftq can
    /// ask it.
    pub(super) learners: Option<NodeSet>,
    /// The highest number of packets per second on the cluster's links. Default: 20000. Delays are
    /// checked against it, because at most 61440 packets are held at a time.
    #[schemars(with = "Option<u32>", range(min = 1))]
    pub(super) max_rate: Option<At<u32>>,
    /// What happens to a packet whose sender is unknown. Default: `accept`.
    #[schemars(with = "Option<Unattributed>")]
    pub(super) unattributed: Option<At<Unattributed>>,
    /// The Raft protocol of the nodes: a name, or a description. With it, rules can use messages
    /// and events, which are read on the wire. Default: nothing is read.
    #[schemars(with = "Option<Protocol>")]
    pub(super) protocol: Option<At<Protocol>>,
    /// Whether the key is missing, as opposed to present with an invalid value.
    #[schemars(skip)]
    pub(super) has_no_protocol: bool,
    /// With several Raft groups, the one whose leader is meant by `leader`, such as `_meta_`.
    /// `S-R3F-*` means the first group seen whose name starts with `S-R3F-`. Default: the first
    /// group whose name does not start with `_`.
    #[schemars(with = "Option<String>")]
    pub(super) group: Option<At<String>>,
}

/// A node with its peer addresses, and where to find its network stack.
#[derive(Clone, Debug, Default, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(super) struct NodeFields {
    /// Addresses or host names except `localhost`, with ports. With a container, ports are enough.
    #[schemars(with = "Option<Addresses>")]
    pub(super) at: Vec<At<String>>,
    /// The network namespace of the node: its name in `ip netns`, or a path.
    #[schemars(with = "Option<String>")]
    pub(super) netns: Option<At<String>>,
    /// The ID of a process in the network namespace of the node.
    #[schemars(with = "Option<u32>", range(min = 1))]
    pub(super) pid: Option<At<u32>>,
    /// The container of the node, by name or ID.
    #[schemars(with = "Option<String>")]
    pub(super) container: Option<At<String>>,
    /// The Compose service of the node: `NAME` or `PROJECT/NAME`.
    #[schemars(with = "Option<String>")]
    pub(super) service: Option<At<String>>,
    /// The pod of the node: `NAME` or `NAMESPACE/NAME`.
    #[schemars(with = "Option<String>")]
    pub(super) pod: Option<At<String>>,
    /// The systemd service of the node, such as `etcd.service`.
    #[schemars(with = "Option<String>")]
    pub(super) unit: Option<At<String>>,
}

/// A node's fields; the short forms fill only `at`.
#[derive(Clone, Debug)]
pub(super) struct NodeEntry {
    /// `None` if invalid and already reported.
    pub(super) fields: Option<NodeFields>,
}

/// One rule: which links and packets it applies to, what it does, and when.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub(super) struct RuleEntry {
    /// Where the rule begins.
    #[schemars(skip)]
    pub(super) span: Span,
    /// Whether the rule has an error that was already reported.
    #[schemars(skip)]
    pub(super) broken: bool,
    /// The name of the rule in all output. It must be unique. Default: `rule N`.
    #[schemars(with = "Option<String>")]
    pub(super) name: Option<At<String>>,
    /// The senders. Default: `any`.
    pub(super) from: Option<NodeSet>,
    /// The receivers. Default: `any`.
    pub(super) to: Option<NodeSet>,
    /// Two sets of nodes, for both directions between them. Replaces `from` and `to`.
    #[schemars(with = "Option<(NodeSet, NodeSet)>")]
    pub(super) between: Option<Between>,
    /// The nodes on which an action such as `kill` or `remove` is performed. With `from`, `to`,
    /// `between` or `where`, the first matching packet triggers the action, and the default is the
    /// sender of that packet.
    pub(super) node: Option<NodeSet>,
    /// Which packets on those links. Default: all.
    pub(super) r#where: Option<Where>,
    /// One action, or a list of actions in order.
    #[schemars(with = "Actions", required)]
    pub(super) r#do: Vec<At<Written>>,
    /// The phase of the rule. The times of the rule count from the start of the phase, and the rule
    /// is cut short at its end. A node fault that is slow to take effect may outlast the phase by
    /// as long. Without `at` the rule starts with the phase. Without `for` it lasts until the phase
    /// ends.
    #[schemars(with = "Option<String>")]
    pub(super) r#in: Option<At<String>>,
    /// When the rule becomes active, counted from the moment the rules came into force, or from the
    /// start of its phase. Default: `0s`. `switch`: only when the rule is switched on by name, as
    /// with `raftq rules on`, and then for the duration in `for`.
    #[schemars(with = "Option<Start>")]
    pub(super) at: Option<At<Range>>,
    /// The event that makes the rule active, instead of a time. `leader_elected`: the first message
    /// of a new leader. `term_change`: a message in a higher term than all before.
    /// `election_started`: the first vote request in a term. `first_entry`: the first entry that a
    /// new leader sends. The rule already applies to the packet with the event, unless `after` is
    /// set. `leader` then means the node of the event, and `candidate` the node that requests
    /// votes. Both stay the same until the rule ends. These need `cluster.protocol`. In an
    /// experiment, clients cause `write_called`, `write_answered`, `read_called` and
    /// `read_answered`; a fault without `node` then hits the node that was called. `disk_held`: a
    /// node waits in a file operation that a rule holds; a fault without `node` hits that node.
    #[schemars(with = "Option<Event>")]
    pub(super) on: Option<At<Event>>,
    /// How long after the event the rule becomes active. Default: `0s`.
    #[schemars(with = "Option<Nanos>")]
    pub(super) after: Option<At<Nanos>>,
    /// How long the rule stays active. Default: until the end. What the rule does to processes is
    /// undone after this time.
    #[schemars(with = "Option<Range>")]
    pub(super) r#for: Option<At<Range>>,
    /// The time from one activation to the next, for a rule that repeats. Needs `for`.
    #[schemars(with = "Option<Range>")]
    pub(super) every: Option<At<Range>>,
    /// The number of activations. Default: `unlimited` with `every`, 1 with `on`.
    #[schemars(with = "Option<Times>")]
    pub(super) times: Option<At<Times>>,
    /// Whether the rule may end without having matched a packet. For a rule with `node`: whether it
    /// is skipped if the system does not support its action. Default: `false`.
    #[schemars(with = "Option<bool>")]
    pub(super) optional: Option<At<bool>>,
}

impl RuleEntry {
    /// A rule without any key.
    pub(super) fn empty(span: Span) -> Self {
        Self {
            span,
            broken: false,
            name: None,
            from: None,
            to: None,
            between: None,
            node: None,
            r#where: None,
            r#do: Vec::new(),
            r#in: None,
            at: None,
            on: None,
            after: None,
            r#for: None,
            every: None,
            times: None,
            optional: None,
        }
    }

    /// All its sets of nodes.
    pub(super) fn sets(&mut self) -> impl Iterator<Item = &mut NodeSet> {
        let sides = self.between.iter_mut().flat_map(|between| &mut between.sides);
        [&mut self.from, &mut self.to, &mut self.node].into_iter().flatten().chain(sides)
    }
}

impl RuleFile {
    /// The sets of nodes in all rules and steps.
    pub(super) fn sets(&mut self) -> Vec<&mut NodeSet> {
        let mut all: Vec<_> = self.rules.iter_mut().flat_map(RuleEntry::sets).collect();
        for step in &mut self.steps {
            all.extend(step.rule.sets().chain(&mut step.via));
            all.extend(step.names.iter_mut().map(|(_, set)| set));
            if let Some(At { value: steps::Awaited::Packet(rule), .. }) = &mut step.until {
                all.extend(rule.sets());
            }
        }
        all
    }
}

/// The values of `at`, for the schema only: [`Window::SWITCH`] represents the word `switch`.
///
/// [`Window::SWITCH`]: super::table::Window::SWITCH
pub(super) struct Start;

/// The word for a rule that is inactive until it is switched on.
pub(super) const SWITCH: &str = "switch";

/// The two sides of `between`.
#[derive(Clone, Debug)]
pub(super) struct Between {
    pub(super) sides: [NodeSet; 2],
    pub(super) span: Span,
}

words!(Unattributed: "accept" => Accept, "drop" => Drop);

/// Represents the forms of a group's value in the schema.
struct GroupSchema;

/// Represents one or more addresses in the schema.
struct Addresses;

forms!(Start, "Start", |generator| json_schema!({
    "description": "A time, or `switch`: the rule is active only when it is switched on by name.",
    "anyOf": [generator.subschema_for::<Range>(), { "const": SWITCH }],
}));
forms!(NodeEntry, "Node", |generator| json_schema!({
    "description": "The peer addresses of a node, such as 10.77.0.1:2380 or \"[fd00::1]:2380\".",
    "anyOf": [generator.subschema_for::<Addresses>(), generator.subschema_for::<NodeFields>()],
}));
forms!(GroupSchema, "Group", |generator| json_schema!({
    "anyOf": [
        generator.subschema_for::<NodeSet>(),
        { "type": "null", "description": "Set on the command line with --set." },
    ],
}));
forms!(Addresses, "Addresses", |_generator| json_schema!({
    "anyOf": [
        { "type": ["string", "integer"] },
        { "type": "array", "items": { "type": ["string", "integer"] }, "minItems": 1 },
    ],
}));
