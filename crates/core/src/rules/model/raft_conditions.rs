//! Conditions of rules on Raft: the messages that a rule matches, the event that activates it, and
//! node sets that are known only then. Part of the compiled table.

use crate::packet::NodeId;
use crate::time::Nanos;
use crate::wire::{Groups, Kind};
use crate::yaml::word::words;
use serde::{Deserialize, Serialize};

pub use crate::membership::NodeBits;

/// The conditions of `where` on a message; each `None` matches everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MessageFilter {
    /// The kinds: bit `i` is set for the kind with the number `i`.
    pub kinds: u16,
    /// Its term; a message without a term is outside of all bounds.
    pub term: Option<Bounds>,
    /// How many entries it contains.
    pub entries: Option<Bounds>,
    /// The role of its sender, as far as the messages up to this one show it.
    pub from_role: Option<Role>,
    /// Whether it grants a vote or accepts entries. A message that is no response does neither.
    pub granted: Option<bool>,
    /// Whether it is sent for a read.
    pub for_read: Option<bool>,
    /// Its group.
    pub group: Option<Groups>,
}

impl MessageFilter {
    /// Every message.
    pub const ANY: Self = Self {
        kinds: (1 << Kind::ALL.len()) - 1,
        term: None,
        entries: None,
        from_role: None,
        granted: None,
        for_read: None,
        group: None,
    };

    /// Whether it matches messages of this kind.
    #[must_use]
    pub const fn has(&self, kind: Kind) -> bool {
        self.kinds & (1 << kind as u8) != 0
    }

    /// The kinds, in the order of [`Kind::ALL`].
    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        Kind::ALL.into_iter().filter(|kind| self.has(*kind))
    }
}

/// A range of numbers, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Bounds {
    /// The smallest.
    pub least: u64,
    /// The largest.
    pub most: u64,
}

impl Bounds {
    /// Whether a number is within the range.
    #[must_use]
    pub const fn has(self, number: u64) -> bool {
        self.least <= number && number <= self.most
    }
}

/// The role of a node in its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Role {
    /// It leads the highest term that is known.
    Leader,
    /// It is neither leader nor candidate.
    Follower,
    /// It requests votes.
    Candidate,
}

/// An event that a message shows, or that a client causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// A node leads a term that began while raftq was watching: its first message as leader.
    LeaderElected,
    /// The sender of a message adopted a term higher than all before.
    TermChange,
    /// A node requests votes in a term for the first time.
    ElectionStarted,
    /// A new leader sends its first entry.
    FirstEntry,
    /// A client of an experiment is about to send a change.
    WriteCalled,
    /// Such a call was answered.
    WriteAnswered,
    /// A client is about to send a read.
    ReadCalled,
    /// Such a call was answered.
    ReadAnswered,
    /// A node waits in a file operation that `disk: { hold: ... }` has stopped.
    DiskHeld,
}

impl Event {
    /// Those that messages show.
    pub const ALL: [Self; 4] =
        [Self::LeaderElected, Self::TermChange, Self::ElectionStarted, Self::FirstEntry];

    /// Whether a client or a disk causes it, so that no message shows it.
    #[must_use]
    pub fn is_of_harness(self) -> bool {
        !Self::ALL.contains(&self)
    }

    /// Its word in rules and in output.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::LeaderElected => "leader_elected",
            Self::TermChange => "term_change",
            Self::ElectionStarted => "election_started",
            Self::FirstEntry => "first_entry",
            Self::WriteCalled => "write_called",
            Self::WriteAnswered => "write_answered",
            Self::ReadCalled => "read_called",
            Self::ReadAnswered => "read_answered",
            Self::DiskHeld => "disk_held",
        }
    }
}

/// The event that makes a rule active, instead of a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct On {
    /// The event.
    pub event: Event,
    /// How long after the event. With 0, the rule already applies to the packet that showed it.
    pub after: Nanos,
    /// How long each activation lasts; `None`: until the end.
    pub lasts: Option<Nanos>,
    /// Number of activations; `None`: unlimited.
    pub times: Option<u32>,
    /// Whether the rule triggers its fault when it becomes active, without waiting for a packet.
    pub fires: bool,
}

/// A word for nodes that are known only while raftq runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoleWord {
    /// The leader.
    Leader,
    /// All except the leader.
    Followers,
    /// The node that has just requested votes.
    Candidate,
    /// The leader with as many other nodes as still form no majority.
    Minority,
    /// All except the minority.
    Majority,
    /// This many nodes.
    Random(u32),
    /// This many nodes that are not the leader.
    RandomFollowers(u32),
    /// The leader at any time: this word follows elections while its rule is active.
    CurrentLeader,
}

/// Determines which nodes are chosen where there is a choice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pick {
    /// The same number gives the same order of the nodes.
    pub choice: u64,
    /// The hash of the name of its random group, or 0.
    pub group: u64,
    /// The places in that order that belong to the group. Without any, the first ones are chosen.
    pub places: NodeBits,
    /// The nodes that other groups have already, perhaps from the time of another leader.
    pub taken: NodeBits,
}

/// A word for nodes that are known only while raftq runs, in a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenWord {
    /// The word.
    pub word: RoleWord,
    /// How to choose if the word is the value of a group: the same for all rules. `None`: each
    /// activation of the rule chooses again.
    pub pick: Option<Pick>,
}

/// One side of a rule whose nodes are known only while raftq runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSet {
    /// Nodes that are given by name.
    pub named: NodeBits,
    /// Words for further nodes.
    pub words: Vec<OpenWord>,
    /// Whether all nodes that are not on the other side belong to it, too.
    pub rest: bool,
    /// The clients, if they are in the table. Only their name means them, and no other word.
    pub clients: NodeBits,
}

/// The sides of a rule whose nodes are known only while raftq runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSides {
    /// The senders, or the first side of `between`.
    pub from: OpenSet,
    /// The receivers, or the second side.
    pub to: OpenSet,
    /// Whether the rule applies to both directions.
    pub both: bool,
    /// The nodes of the fault that the rule triggers, if any.
    pub node: OpenSet,
}

/// The nodes that the words of [`OpenSides`] mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResolvedSides {
    /// `leader`: the one of the event that made the rule active.
    pub leader: Option<NodeId>,
    /// `candidate`.
    pub candidate: Option<NodeId>,
    /// `current leader`.
    pub current: Option<NodeId>,
    /// Determines which nodes are chosen where there is a choice.
    pub choice: u64,
    /// The nodes that do not count for `minority` and `majority`.
    pub learners: NodeBits,
    /// The nodes that no word means.
    pub left_out: NodeBits,
}

/// The senders and receivers that result from [`OpenSides`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Masks {
    /// The senders.
    pub from: NodeBits,
    /// The receivers.
    pub to: NodeBits,
    /// Whether the opposite direction is included.
    pub both: bool,
}

impl Masks {
    /// Whether it covers packets from one node to another.
    #[must_use]
    pub const fn cover(self, from: NodeId, to: NodeId) -> bool {
        let (a, b): (NodeBits, NodeBits) = (1 << from.0, 1 << to.0);
        (self.from & a != 0 && self.to & b != 0)
            || (self.both && self.from & b != 0 && self.to & a != 0)
    }

    /// Whether it covers no link at all.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.from == 0 || self.to == 0 || (self.from == self.to && self.from.is_power_of_two())
    }
}

impl OpenSet {
    /// Whether its nodes depend on which node leads.
    #[must_use]
    pub fn needs_leader(&self) -> bool {
        self.words.iter().any(|open| !matches!(open.word, RoleWord::Random(_)))
    }
}

impl OpenSides {
    /// Whether some of its nodes are known only while raftq runs.
    #[must_use]
    pub fn is_open(&self) -> bool {
        [&self.from, &self.to, &self.node].into_iter().any(|set| !set.words.is_empty())
    }

    /// Whether some of its nodes depend on which node leads.
    #[must_use]
    pub fn needs_leader(&self) -> bool {
        [&self.from, &self.to, &self.node].into_iter().any(OpenSet::needs_leader)
    }

    /// Whether it has a group of random followers whose nodes are not picked yet.
    #[must_use]
    pub fn has_groups(&self) -> bool {
        let mut words = [&self.from, &self.to, &self.node].into_iter().flat_map(|set| &set.words);
        words.any(|open| open.is_group())
    }

    /// Whether its nodes change with the current leader.
    #[must_use]
    pub fn follows(&self) -> bool {
        let is_current = |open: &OpenWord| open.word == RoleWord::CurrentLeader;
        let current = |set: &OpenSet| set.words.iter().any(is_current);
        current(&self.from) || current(&self.to)
    }

    /// The nodes of both sides, taken from `all`.
    #[must_use]
    pub fn masks(&self, meant: &ResolvedSides, all: NodeBits) -> Masks {
        let [mut from, mut to] = [&self.from, &self.to].map(|set| set.bits(meant, all));
        let all = all & !self.from.clients;
        // If the other side is empty, `rest` would be all nodes.
        if self.from.rest && to != 0 {
            from |= all & !to;
        }
        if self.to.rest && from != 0 {
            to |= all & !from;
        }
        Masks { from, to, both: self.both }
    }
}

words!(Role: "leader" => Leader, "follower" => Follower, "candidate" => Candidate);
words!(Event: "leader_elected" => LeaderElected, "term_change" => TermChange,
    "election_started" => ElectionStarted, "first_entry" => FirstEntry,
    "write_called" => WriteCalled, "write_answered" => WriteAnswered,
    "read_called" => ReadCalled, "read_answered" => ReadAnswered, "disk_held" => DiskHeld);
