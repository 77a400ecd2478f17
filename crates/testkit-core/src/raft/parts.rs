//! The parts of a simulated cluster, and a record of what it really did.

use raftq_core::time::Nanos;
use raftq_core::wire::{Entry, Invariant, Message, Position};
use std::collections::{HashMap, HashSet, VecDeque};

/// A bug that is simulated on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    ForgetVote,
    ForgetTerm,
    VoteForBehind,
    /// One member less than a majority elects and commits.
    SmallQuorum,
    LoseTail,
    /// A leader commits by the number of copies of earlier terms' entries.
    CountOldTerms,
    /// Some entries are sent with other data.
    AlterEntries,
    /// A leader that was just deposed sends one more entry, which it gives its successor's term.
    AppendWhenDeposed,
    /// Sometimes a node is started without its data, which Raft does not allow.
    Wipe,
    /// A follower accepts appends of earlier terms.
    AcceptOldLeader,
    /// A follower does not compare the term of the previous entry.
    SkipMatch,
    /// A follower removes the entries after those of each append.
    AlwaysTruncate,
    /// A leader does not go back after a refusal.
    IgnoreRefusals,
    /// A leader changes the members before its last change is committed.
    OverlapChanges,
    /// The copies of learners count.
    CountLearners,
    /// A joint consensus needs no majority of the old voters.
    IgnoreOutgoing,
    /// After a change of the members, one voter less than a majority elects and commits.
    SmallQuorumAfterChange,
}

/// How correct systems differ, in their messages or in what they do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Look {
    /// Heartbeats contain no commit index.
    BareBeats,
    /// An append's commit index is cut to what the append covers.
    CutCommit,
    /// A granted vote contains the term that its voter had before it. Used only if no message is
    /// omitted or reordered, since the observer finds out from the requests which one is answered.
    OldVoteTerm,
    /// A response to an append contains the term of the log's last entry.
    LogTerm,
    /// Answers do not contain their sender.
    Nameless,
    /// A response comes on the connection of its request, and has the end of its sender's log.
    Calls,
    /// The protocol comes from a description, which shows no changes of members. With `Calls`,
    /// responses have no index.
    Described,
    /// raftq makes the changes of members, and announces them.
    Announced,
    /// Half of the messages are calls of several threads, and overtake each other in their sender.
    Pooled,
    /// Requests overtake other messages in their sender.
    OvertakingRequests,
    /// Responses overtake other messages in their sender.
    OvertakingResponses,
    /// Followers fetch entries.
    Fetching,
    /// A restart loses a term in which the node has promised nothing.
    LateTerm,
    /// A restart loses the vote of a candidate in such a term.
    LateOwnVote,
    /// A restarted node that has voted for itself is a candidate again.
    ResumedCandidacy,
    /// A pre-vote has its sender's term.
    PresentPreVote,
    /// A response to an append has the term of the last entry, even if that is lower.
    EntryTerm,
    /// A response has the term from before its request.
    OldResponseTerm,
    /// Snapshots and their responses are of the kind `other`.
    HiddenSnapshots,
    /// Followers send snapshots to each other.
    FollowerSnapshots,
    /// One node gets entries without content, and never stands.
    Witness,
    /// A leader writes its voters again.
    RepeatedVoters,
    /// Some requests get no response.
    Unanswered,
    /// An acknowledgement has no index, or the next one.
    AnyIndex,
    /// A refusal has an index at which to try again.
    RefusalHint,
    /// An append without entries is always accepted.
    UncomparedEmpty,
    /// Some responses to appends look like those to heartbeats.
    AlikeResponses,
    /// An acknowledgement has the end that its sender's log had before the append.
    EarlierEnd,
}

/// What the cluster really did, to judge alarms by.
#[derive(Debug, Default)]
pub struct Truth {
    pub leaders: HashMap<u64, HashSet<usize>>,
    /// By node, how often it lost its data, and term.
    pub votes: HashMap<(usize, u32, u64), HashSet<usize>>,
    /// Nodes that came back with their data but in a lower term.
    pub came_back_lower: HashSet<usize>,
    pub sent: HashMap<Position, HashSet<u64>>,
    /// Terms of entries in a leader's own log, by leader, its term, and index.
    pub own: HashMap<(usize, u64, u64), HashSet<u64>>,
    /// Logs up to what their leader declared committed, by its term.
    pub committed: HashMap<u64, Vec<Vec<Entry>>>,
    /// Logs with which leaders were elected, by term.
    pub elected: HashMap<u64, Vec<Vec<Entry>>>,
    /// Terms whose leader raised its commit to an earlier term's entry.
    pub counted_old: HashSet<u64>,
    /// The rules that a node has broken.
    pub broken: HashSet<(usize, Invariant)>,
    /// When a message was seen that breaks a rule.
    pub illegal: Vec<(Nanos, Invariant)>,
    /// The last entry of its term that each node was seen to acknowledge.
    pub(super) acknowledged: HashMap<usize, Position>,
}

/// The bit in the hash of an entry that changes the members. The lowest three bytes are the
/// voters, the outgoing voters and the learners.
pub(super) const MEMBERS: u64 = 1 << 60;

/// Splitmix64: small, and the same on every platform.
pub struct Dice(pub u64);

impl Dice {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub fn below(&mut self, n: u64) -> u64 {
        self.next() % n
    }

    pub fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) up: bool,
    pub(super) life: u32,
    pub(super) term: u64,
    pub(super) vote: Option<usize>,
    /// The term and the vote that even asynchronous storage has stored.
    pub(super) stored: (u64, Option<usize>),
    pub(super) log: Vec<Entry>,
    /// Up to this index the log is a snapshot, and cannot be sent as entries.
    pub(super) base: u64,
    pub(super) commit: u64,
    /// How far it has applied its log, if configurations take effect only then.
    pub(super) applied: Option<u64>,
    /// The configuration of an empty log.
    pub(super) founders: u64,
    pub(super) role: Role,
    pub(super) votes: HashSet<usize>,
    pub(super) next: Vec<u64>,
    pub(super) matched: Vec<u64>,
}

impl Node {
    pub(super) fn last(&self) -> Position {
        self.log.last().map_or(Position { index: 0, term: 0 }, |entry| entry.at)
    }

    /// The index and the hash of the last entry up to an index that changes the members.
    pub(super) fn configuration(&self, end: u64) -> (u64, u64) {
        let change = self.log.iter().rfind(|it| it.hash & MEMBERS != 0 && it.at.index <= end);
        change.map_or((0, self.founders), |entry| (entry.at.index, entry.hash))
    }

    /// The voters, the outgoing voters and the learners of the configuration that it uses.
    pub(super) fn sets(&self) -> [u64; 3] {
        let (_, hash) = self.configuration(self.applied.unwrap_or(u64::MAX));
        [0, 8, 16].map(|shift| hash >> shift & 0xff)
    }

    pub(super) fn has_voter(&self, node: usize) -> bool {
        let [voters, outgoing, _] = self.sets();
        (voters | outgoing) >> node & 1 == 1
    }

    pub(super) fn apply(&mut self) {
        self.applied = self.applied.and(Some(self.commit));
    }

    pub(super) fn at(&self, index: u64) -> Position {
        let entry = index.checked_sub(1).and_then(|i| self.log.get(i as usize));
        entry.map_or(Position { index, term: 0 }, |entry| entry.at)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Packet {
    pub(super) message: Message,
    pub(super) entries: Vec<Entry>,
    /// The entries that a snapshot contains.
    pub(super) state: Vec<Entry>,
    /// The message as the observer sees it.
    pub(super) shown: Message,
    /// The connection on which it is answered or answers, with [`Look::Calls`].
    pub(super) call: Option<u64>,
    /// The rule that its sender breaks with it.
    pub(super) illegal: Option<Invariant>,
    /// The new entry that it acknowledges.
    pub(super) acknowledged: Option<Position>,
}

impl Packet {
    pub(super) const fn of(message: Message, shown: Message) -> Self {
        Self {
            message,
            entries: Vec::new(),
            state: Vec::new(),
            shown,
            call: None,
            illegal: None,
            acknowledged: None,
        }
    }
}

pub(super) struct Flow {
    pub(super) id: u64,
    pub(super) opened: Option<Nanos>,
    pub(super) ends: (usize, usize),
    pub(super) lane: u64,
    pub(super) is_open: bool,
    pub(super) queue: VecDeque<Packet>,
    /// What was seen, and is held by raftq.
    pub(super) held: Vec<Packet>,
    /// When the last event of the connection is reported.
    pub(super) delivered: u64,
}
