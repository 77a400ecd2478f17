//! The compiled rule table: what a rule file means. No names are looked up after this.
//!
//! A [`Table`] is immutable and was checked, so its users can rely on it. Nodes and rules are
//! indexes into its vectors, in the order of the file. How rules are applied to packets is not
//! defined here: `engine/` lays out the table for that.

pub mod affected;
pub mod binding;
mod continuity;
pub mod steps;
pub(crate) mod window;

use super::actions::host_faults::HostFault;
pub use super::actions::process_action::ProcessAction;
pub use super::actions::{
    Action, COPIES_MAX, Corrupt, Delay, Describe, Dropped, Duplicate, Hold, LossModel, Mark, Needs,
    Order, Part, Per, Probability, Properties, Rate, Reject, Reorder, RuleNames, Slot, State,
    Trigger, Until,
};
pub use super::conditions::packet::{Dialled, Flags, PacketConditions};
pub use super::conditions::{Filter, FlowAge};
pub use super::model::distribution::DistTable;
pub use super::model::names::CLIENTS;
pub use super::model::pattern::{PATTERN_MAX, PATTERNS_MAX, Pattern};
use super::model::probe::Probe;
pub use super::model::raft_conditions::{
    Bounds, Event, Masks, MessageFilter, NodeBits, On, OpenSet, OpenSides, OpenWord, Pick,
    ResolvedSides, Role, RoleWord,
};
pub use super::model::random::{ALWAYS, Distribution, Loss};
use crate::membership::Membership;
use crate::packet::{Endpoint, LinkId, NodeId};
use crate::time::Nanos;
use crate::wire::Protocol;
pub use continuity::Continuity;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
pub use window::{Activation, Draws, Phase, Window};

/// Limit of packets that are held in one queue; longer delays are refused. The kernel keeps at most
/// 65,536 in total. The rest lets packets without a delay pass while the limit is reached.
pub const HELD_MAX: u32 = 65_536 - 4_096;

/// Limit of rules in a table.
pub const RULES_MAX: usize = 20_000;

/// Limit of rules with a chance or a jitter: the engine keeps a counter for each of them, for every
/// flow and direction.
pub const RANDOM_RULES_MAX: usize = 1_024;

/// Limit of rules by which packets trigger faults: the engine has room for this many that were
/// triggered and not reported yet.
pub const TRIGGERS_MAX: usize = 1_024;

/// Limit of links that all rules of a table may have together, which limits its memory.
pub const RULE_LINKS_MAX: usize = 128 << 20;

/// A whole rule file, compiled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Table {
    /// The cluster's nodes; a [`NodeId`] indexes this. If rules apply to the clients of an
    /// experiment, these come last, with the ports that they call as endpoints.
    pub nodes: Vec<Node>,
    /// The nodes whose packets need not be seen.
    #[serde(default)]
    pub optional_nodes: NodeBits,
    /// The nodes that have no vote.
    #[serde(default)]
    pub learners: NodeBits,
    /// The nodes that were removed before the first fault. No word means them.
    #[serde(default)]
    pub removed: NodeBits,
    /// The number of voters that are none of the nodes, because they are down.
    #[serde(default)]
    pub absent_voters: u32,
    /// Whether its faults need a running cluster to be in its steady state.
    #[serde(default)]
    pub requires_steady_state: bool,
    /// Seed of every random decision.
    pub seed: u64,
    /// Packets per second for which the delays were checked.
    pub max_rate: u32,
    /// What happens to a packet whose sender stays unknown.
    pub unattributed: Unattributed,
    /// The protocol by which its Raft messages are read, if they are.
    #[serde(serialize_with = "crate::wire::described::serialize_whole")]
    pub protocol: Option<Protocol>,
    /// The group whose leader is meant by `leader`, if one connection carries several.
    pub group: Option<String>,
    /// The patterns that payloads are searched for.
    pub patterns: Vec<Pattern>,
    /// The rules in file order.
    pub rules: Vec<Rule>,
    /// What is done to processes, in file order.
    pub faults: Vec<Fault>,
    /// The tables that delays are drawn from; [`Distribution::Table`] indexes this.
    pub distributions: Vec<DistTable>,
    /// The phases that rules are in, in file order.
    pub phases: Vec<Phase>,
    /// What is done one after the other.
    #[serde(default)]
    pub steps: steps::Steps,
    /// For the name of each rule with `at` or `in`, the range from which its start was drawn.
    #[serde(default)]
    pub stated_starts: BTreeMap<String, (Nanos, Nanos)>,
    /// The groups whose nodes are picked at random.
    #[serde(default)]
    pub random_groups: RandomGroups,
    /// The user's probe. It is never sent to another host.
    #[serde(skip)]
    pub probe: Option<Probe>,
}

/// The random groups of a file, by their names.
pub type RandomGroups = BTreeMap<String, RandomGroup>;

/// A group such as `random 2` or `random follower`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RandomGroup {
    /// Its definition.
    pub word: RoleWord,
    /// Which nodes it gets.
    pub pick: Pick,
}

/// One member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Its name in the file, unique.
    pub name: String,
    /// Its peer endpoints, at least one; unique over all nodes.
    pub endpoints: Vec<Endpoint>,
    /// How to find the node's network stack.
    pub place: Place,
}

impl Node {
    /// Whether its address is known.
    #[must_use]
    pub fn is_located(&self) -> bool {
        self.endpoints.iter().all(|end| end.is_known())
    }

    /// Gives it these addresses, with the ports that it has. Without any it may be anywhere.
    pub fn move_to(&mut self, addresses: &[IpAddr]) {
        let ports: BTreeSet<u16> = self.endpoints.iter().map(|end| end.port).collect();
        let anywhere = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
        self.endpoints =
            Endpoint::all(if addresses.is_empty() { &anywhere } else { addresses }, ports);
    }

    /// The name of its container or pod, if it is given by one.
    #[must_use]
    pub fn container(&self) -> Option<&str> {
        match &self.place {
            Place::Container(name) => Some(name),
            _ => None,
        }
    }

    /// The name of its systemd unit, if it is given by one.
    #[must_use]
    pub fn unit(&self) -> Option<&str> {
        match &self.place {
            Place::Unit(name) => Some(name),
            _ => None,
        }
    }

    /// Whether it is given by a name under which a runtime can start it again.
    #[must_use]
    pub fn has_runtime(&self) -> bool {
        matches!(self.place, Place::Container(_) | Place::Unit(_))
    }
}

/// How the network namespace of a node is named.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    /// Not specified: found by its address.
    Unsaid,
    /// A named namespace, as `ip netns` lists them, or a path to one.
    Netns(String),
    /// The namespace of a process.
    Pid(u32),
    /// The namespace of a container, a Compose service or a pod, by name or id.
    Container(String),
    /// A service of systemd. Its namespace is found by its address.
    Unit(String),
}

/// What to do with packets whose sender cannot be found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unattributed {
    /// Let them pass, and count them.
    #[default]
    Accept,
    /// Drop them, and count them.
    Drop,
}

/// One rule: where it applies, when, and what it does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rule {
    /// Its name, unique in the table.
    pub name: String,
    /// How it continues a rule of the former table.
    #[serde(default)]
    pub continuity: Continuity,
    /// The ordered pairs it applies to: sorted, unique, never from a node to itself.
    pub links: Vec<LinkId>,
    /// The conditions on packets of those links.
    pub filter: Filter,
    /// The actions, in order; not empty, and nothing follows an `Accept` or `Drop` of packets.
    pub actions: Vec<Action>,
    /// When it is active; for a rule that follows an event, when events count: `at` to `until`.
    pub window: Window,
    /// The event that makes it active, instead of a time.
    pub on: Option<On>,
    /// Its sides, if they are known only while raftq runs. Then `links` are all possible links, and
    /// the engine finds out which of them are meant.
    pub sides: Option<OpenSides>,
    /// Whether its drop spares packets that are already held when it starts.
    pub keeps_held: bool,
    /// Whether connections of which it dropped packets are reset when it ends.
    pub heals_by_reset: bool,
    /// Whether it may end without ever having acted.
    pub optional: bool,
    /// Its sides, if words such as `leader` determine its nodes each time that it becomes active.
    /// Then `links` are only an example, and [`Rule::bind`] finds the real ones.
    pub words: Option<OpenSides>,
}

/// An action on the processes of nodes, at a time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Its name, unique in the table among rules and faults.
    pub name: String,
    /// The action.
    pub action: ProcessAction,
    /// Its settings, if it is a fault of the host.
    pub host: Option<HostFault>,
    /// The nodes; an example if there are `words`.
    pub nodes: Vec<NodeId>,
    /// When; at the end of each activation it is undone.
    pub window: Window,
    /// Words such as `leader`, if they determine the nodes each time that it is performed.
    pub words: Option<OpenSet>,
    /// Whether it may be left out: if the system does not support it, or if its time never comes.
    pub optional: bool,
}

impl Fault {
    /// Its action with the settings, for people.
    #[must_use]
    pub fn does(&self) -> String {
        let settings = match self.action {
            ProcessAction::Call(name) => Some(name.to_string()),
            _ => self.host.as_ref().and_then(|fault| fault.get().shown()),
        };
        self.action.name().to_owned() + &settings.map_or(String::new(), |it| format!(" ({it})"))
    }
}

impl Rule {
    /// Whether it draws random numbers.
    #[must_use]
    pub fn is_random(&self) -> bool {
        self.filter.chance.is_some() || self.actions.iter().any(|a| a.properties().is_random)
    }

    /// The trigger, if the rule triggers a fault.
    #[must_use]
    pub fn trigger(&self) -> Option<&Trigger> {
        self.actions.iter().find_map(|action| match action {
            Action::Trigger(trigger) => Some(trigger),
            _ => None,
        })
    }

    /// Whether it only marks what a step waits for.
    #[must_use]
    pub fn is_breakpoint(&self) -> bool {
        self.actions == [Action::Breakpoint]
    }

    /// Whether it ends the walk for every packet that it matches.
    #[must_use]
    pub fn ends(&self) -> bool {
        self.actions.last().is_some_and(|a| a.properties().ends)
    }
}

impl Rule {
    /// What it requires of packets.
    #[must_use]
    pub fn needs(&self) -> Needs {
        let filter = &self.filter;
        let narrow = &filter.narrow;
        let cuts = filter.chance.is_some()
            || filter.message.is_some()
            || filter.first.is_some()
            || filter.every_nth.is_some()
            || narrow.size.is_some()
            || narrow.payload.is_some()
            || narrow.offset.is_some()
            || narrow.flags.is_some()
            || narrow.pattern.is_some();
        let own =
            Needs { segments: cuts, bytes: narrow.pattern.is_some(), injects: self.heals_by_reset };
        self.actions.iter().fold(own, |all, a| all.or(a.properties().needs))
    }
}

impl Table {
    /// Who votes before the first fault.
    #[must_use]
    pub fn membership(&self) -> Membership {
        let members = (0..self.members().len()).fold(0, |all, node| all | 1 << node);
        let quorums = self.protocol.and_then(|it| it.quirks.quorums);
        Membership {
            absent: self.absent_voters,
            quorums,
            ..Membership::of(members & !self.learners & !self.removed)
        }
    }

    /// The nodes to which this action cannot be done.
    #[must_use]
    pub fn immune_to(&self, action: ProcessAction) -> NodeBits {
        self.removed | if action == ProcessAction::Transfer { self.learners } else { 0 }
    }

    /// The names of these nodes.
    #[must_use]
    pub fn names(&self, nodes: NodeBits) -> Vec<&str> {
        let meant = self.nodes.iter().enumerate().filter(|(i, _)| nodes & (1 << i) != 0);
        meant.map(|(_, node)| node.name.as_str()).collect()
    }

    /// The nodes without the clients.
    #[must_use]
    pub fn members(&self) -> &[Node] {
        &self.nodes[..self.nodes.len() - usize::from(self.clients().is_some())]
    }

    /// The id and the address of the clients, if rules apply to them.
    #[must_use]
    pub fn clients(&self) -> Option<(NodeId, u128)> {
        let clients = self.nodes.last().filter(|node| node.name == CLIENTS)?;
        Some((NodeId::at(self.nodes.len() - 1), clients.endpoints.first()?.addr))
    }

    /// The node with this name.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<NodeId> {
        self.nodes.iter().position(|n| n.name == name).map(NodeId::at)
    }

    /// Number of link ids, self-links included: `nodes * nodes`.
    #[must_use]
    pub fn links(&self) -> usize {
        self.nodes.len() * self.nodes.len()
    }

    /// The rule whose packet triggers a fault; `None` for a fault that is triggered by its time.
    #[must_use]
    pub fn rule_that_triggers(&self, fault: usize) -> Option<&Rule> {
        let does = |rule: &&Rule| rule.trigger().is_some_and(|t| usize::from(t.fault) == fault);
        self.rules.iter().find(does)
    }

    /// `"n1 -> n2"`, for output.
    #[must_use]
    pub fn link_name(&self, link: LinkId) -> String {
        let (from, to) = link.ends(self.nodes.len());
        let name = |id: NodeId| &self.nodes[usize::from(id.0)].name;
        if from == to {
            return name(from).clone();
        }
        format!("{} -> {}", name(from), name(to))
    }

    /// Whether some rule requires the messages of [`Table::protocol`].
    #[must_use]
    pub fn needs_messages(&self) -> bool {
        let follows = |rule: &Rule| rule.sides.as_ref().is_some_and(OpenSides::follows);
        let needs_messages = |rule: &Rule| {
            rule.filter.message.is_some() || rule.on.is_some_and(|on| !on.event.is_of_harness())
        };
        self.rules.iter().any(|rule| needs_messages(rule) || follows(rule))
            || self
                .steps
                .wait_for(|it| matches!(it, steps::Wait::Event(_, on) if !on.is_of_harness()))
    }

    /// Whether a program decodes the messages, so that the verdict loop cannot.
    #[must_use]
    pub fn has_decoder_program(&self) -> bool {
        self.protocol.is_some_and(|it| it.quirks.has_program)
    }

    /// The rules that belong to no step.
    #[must_use]
    pub fn own_rules(&self) -> &[Rule] {
        &self.rules[..self.rules.len().saturating_sub(self.steps.rules)]
    }

    /// The faults that belong to no step.
    #[must_use]
    pub fn own_faults(&self) -> &[Fault] {
        &self.faults[..self.faults.len().saturating_sub(self.steps.faults)]
    }

    /// The number of rules that belong to no step, including those that are only a fault of nodes.
    #[must_use]
    pub fn own_count(&self) -> usize {
        let timed = (0..self.own_faults().len()).filter(|i| self.rule_that_triggers(*i).is_none());
        self.own_rules().len() + timed.count()
    }

    /// What the rules together require of packets.
    #[must_use]
    pub fn needs(&self) -> Needs {
        self.rules.iter().fold(Needs::default(), |all, rule| all.or(rule.needs()))
    }

    /// Whether some rule needs single wire segments or all bytes of a packet. If packets cannot
    /// come again through a second queue, all packets have to come like that.
    #[must_use]
    pub fn needs_segments(&self) -> bool {
        let Needs { segments, bytes, .. } = self.needs();
        segments || bytes
    }
}
