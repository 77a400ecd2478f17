//! The situations that raftq can bring about and observe.

use super::evidence::Evidence;
use crate::calls;
use crate::fault::Fault;
use crate::script::{ActiveStep, Script};
use crate::step::{Action, Event, Nodes, Packets, Step};
use crate::target_messages::{MessageTarget, depose, hand_over};
use raftq_common::keyword::Keyword;
use raftq_core::wire::Kind;

/// For how many elections a node is away before it needs a snapshot.
const AWAY_ELECTIONS: f64 = 8.0;

/// How slow a procedure is made: the time of a file operation, and the bandwidths of a link.
const SLOW_DISK_MS: std::ops::Range<u64> = 3..15;
const SLOW_LINK_MBITS: [u8; 2] = [2, 8];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Situation {
    Follower,
    Leader,
    Restart,
    Compaction,
    Defragmentation,
    Election,
    Transfer,
    CatchUp,
    DeposedLeader,
    SnapshotReceiver,
    SnapshotSender,
    Learner,
    MemberChange,
    Watch,
    Lease,
    Message(MessageTarget),
    Call(Keyword),
}

/// A node that is ready to enter a situation, or is in it.
pub(super) struct Scene {
    pub(super) situation: Situation,
    pub(super) node: Nodes,
    /// The messages that the situation is about, if it is about some.
    pub(super) messages: Option<Packets>,
    /// The faults whose end lets it begin.
    pub(super) holding_back: Vec<ActiveStep>,
    /// The fault that has caused it, and is still in force.
    pub(super) cause: Option<ActiveStep>,
    /// The fault that makes it last longer.
    slowed_by: Option<ActiveStep>,
    /// What shows it, once it has begun.
    pub(super) evidence: Option<Evidence>,
}

impl Situation {
    /// Those of an adapter with these calls. Those that take the least time come first.
    pub(crate) fn all(calls: impl IntoIterator<Item = Keyword>) -> impl Iterator<Item = Self> {
        let states = [
            Self::Follower,
            Self::Leader,
            Self::Restart,
            Self::Compaction,
            Self::Defragmentation,
            Self::Election,
            Self::Transfer,
            Self::CatchUp,
            Self::DeposedLeader,
            Self::SnapshotReceiver,
            Self::SnapshotSender,
            Self::Learner,
            Self::MemberChange,
            Self::Watch,
            Self::Lease,
        ];
        let messages = MessageTarget::all().filter(|it| *it != MessageTarget::Of(Kind::Snapshot));
        states
            .into_iter()
            .chain(messages.map(Self::Message))
            .chain(calls.into_iter().map(Self::Call))
    }

    /// Those that have one of these names, in the same order.
    pub(crate) fn named<'n>(names: impl IntoIterator<Item = &'n str>) -> Vec<Self> {
        let names = Vec::from_iter(names);
        let all = Self::all(names.iter().copied().filter_map(calls::labelled));
        all.filter(|it| names.contains(&it.name())).collect()
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Follower => "a follower",
            Self::Leader => "a leader",
            Self::Restart => "a restart",
            Self::Compaction => "a compaction",
            Self::Defragmentation => "a defragmentation",
            Self::Election => "an election",
            Self::Transfer => "a transfer",
            Self::CatchUp => "a node that catches up",
            Self::DeposedLeader => "a deposed leader",
            Self::SnapshotReceiver => "the receiver of a snapshot",
            Self::SnapshotSender => "the sender of a snapshot",
            Self::Learner => "a learner",
            Self::MemberChange => "a change of members",
            Self::Watch => "an open watch",
            Self::Lease => "a lease",
            Self::Message(target) => target.word(),
            Self::Call(call) => calls::label(call),
        }
    }

    /// The name of the planner's goal for the faults in it.
    pub(crate) fn goal(self) -> String {
        format!("faults at {}", self.name())
    }

    /// The message without which it has not come.
    pub(crate) const fn message(self) -> Option<Kind> {
        match self {
            Self::SnapshotReceiver | Self::SnapshotSender => Some(Kind::Snapshot),
            Self::Message(target) => target.kind(),
            _ => None,
        }
    }

    /// Its share of the episodes. Messages also have moves of their own, watches and leases occur
    /// in the other situations too, calls are also faults, and two voters survive no fault.
    pub(crate) const fn weight(self, nodes: u64) -> f64 {
        match self {
            Self::Message(_) | Self::Watch | Self::Lease => 0.15,
            Self::Learner | Self::MemberChange if nodes < 4 => 0.01,
            Self::Call(_) => 0.5,
            // Their pairs are the quickest, since one episode has several. Most faults in
            // production meet one of them, too.
            Self::Follower | Self::Leader => 5.0,
            Self::Learner => 2.0,
            _ => 1.0,
        }
    }

    /// How many faults follow each other in an episode. Only some situations outlast a fault, and
    /// one that takes long to bring about is used for more.
    pub(crate) const fn faults_at_once(self) -> usize {
        match self {
            Self::Learner => 11,
            Self::Follower | Self::Leader => 7,
            Self::Watch | Self::Lease => 4,
            _ => 1,
        }
    }

    /// Whether a node enters it again when it is restarted in it.
    pub(crate) const fn resumes(self) -> bool {
        use Situation::{Compaction, Defragmentation, Follower, Restart, SnapshotReceiver};
        matches!(self, Follower | Restart | Compaction | Defragmentation | SnapshotReceiver)
            || matches!(self, Self::Call(_))
    }

    /// Whether its file operations are traced before any other pair.
    pub(crate) const fn is_traced_first(self) -> bool {
        self.resumes() || self.stores_vote()
    }

    /// Whether its node stores a term and a vote. Its file points are then its own, even in a file
    /// that followers write, and a crash at one of them calls for an audit.
    pub(crate) const fn stores_vote(self) -> bool {
        matches!(self, Self::Election)
    }

    /// Whether a node can be brought into it whatever its role is.
    pub(crate) const fn fits_any_node(self) -> bool {
        use Situation::{CatchUp, Compaction, Defragmentation, Election, Restart};
        use Situation::{SnapshotReceiver, Transfer};
        matches!(
            self,
            Restart
                | Compaction
                | Defragmentation
                | Election
                | Transfer
                | CatchUp
                | SnapshotReceiver
        )
    }

    /// Whether it is a procedure that replaces the files of its node.
    pub(crate) const fn rewrites(self) -> bool {
        matches!(self, Self::Compaction | Self::Defragmentation | Self::SnapshotReceiver)
    }

    /// Whether it lasts as long as a call, which may be very short.
    pub(super) const fn is_call(self) -> bool {
        matches!(
            self,
            Self::Compaction | Self::Defragmentation | Self::MemberChange | Self::Call(_)
        )
    }

    /// Adds the steps that come before it.
    pub(super) fn prepare(self, script: &mut Script<'_>) -> Scene {
        self.prepare_at(script, None)
    }

    /// The same, for a node that has a name already if the situation [`Self::fits_any_node`].
    pub(super) fn prepare_at(self, script: &mut Script<'_>, given: Option<Nodes>) -> Scene {
        let (messages, holding_back, cause, slowed_by, evidence) = Default::default();
        let (situation, node) = (self, Nodes::ONE);
        let mut scene =
            Scene { situation, node, messages, holding_back, cause, slowed_by, evidence };
        let role = match self {
            Self::Restart | Self::Compaction | Self::Defragmentation | Self::Watch => Nodes::ONE,
            Self::Call(call) if script.profile.calls.get(&call) == Some(&true) => Nodes::ONE,
            Self::Leader
            | Self::DeposedLeader
            | Self::MemberChange
            | Self::Lease
            | Self::Call(_) => Nodes::Leader,
            Self::Transfer => script.pick(&[Nodes::Leader, Nodes::FOLLOWER]),
            Self::Message(target) => {
                let stopped = target.stop_at(script);
                (scene.messages, scene.cause) = (Some(stopped.such), stopped.cause);
                scene.evidence = Some(Evidence::Came(script.last_name()));
                script.pick(&[Nodes::Sender, Nodes::Receiver])
            }
            _ => Nodes::FOLLOWER,
        };
        script.require(script.profile.nodes > 2 || role == Nodes::ONE || self == Self::Leader);
        let node = given.unwrap_or_else(|| script.name(role));
        // A later name of the same step could not be that of this node.
        if scene.messages.is_none() {
            script.pause(0.0, 0.0);
        }
        scene.node = node;
        match self {
            Self::Restart => scene.holding_back.push(script.begin(Step::on(node, Action::Kill))),
            Self::Election => {
                scene.cause = Some(depose(script, Nodes::Leader, false));
                // The last entries are written meanwhile, so that later writes are the election's.
                script.pause(0.05, 0.05);
            }
            Self::CatchUp => {
                scene.holding_back.push(script.isolate(node));
                script.pause(0.3, 0.8);
            }
            Self::DeposedLeader => {
                scene.holding_back.push(script.isolate(node));
                script.wait_for(Event::Commit);
            }
            Self::SnapshotReceiver | Self::SnapshotSender => {
                scene.holding_back.push(isolate_past_compaction(script, node));
                if self == Self::SnapshotSender {
                    scene.node = script.name(Nodes::Leader);
                }
            }
            Self::Watch => script.require(script.profile.workloads.contains("watch")),
            Self::Lease => script.require(script.profile.workloads.contains("lock")),
            Self::Learner => scene.evidence = Some(take_vote(script, node)),
            _ => {}
        }
        scene
    }
}

/// The steps after which a follower has been sent a snapshot.
pub(crate) fn send_snapshot(script: &mut Script<'_>) {
    Situation::SnapshotReceiver.prepare(script).enter(script);
}

/// Cuts a node off, and lets the others drop the entries that it misses. Returns the cut.
pub(super) fn isolate_past_compaction(script: &mut Script<'_>, away: Nodes) -> ActiveStep {
    let cut = script.isolate(away);
    script.name(away);
    let others = script.name(Nodes::Rest);
    if script.allows(Fault::Compact) {
        script.pause_for_work(AWAY_ELECTIONS / 4.0, AWAY_ELECTIONS / 4.0);
        script.compact(others);
        return cut;
    }
    script.pause_for_work(AWAY_ELECTIONS, AWAY_ELECTIONS);
    // Entries behind a snapshot may be kept for followers, but only in memory.
    if script.allows(Fault::Kill) {
        script.lasting(Step::on(others, Action::Kill), 0.05, 0.05);
        script.wait_for_restart();
    }
    cut
}

/// The packets with a kind of message.
pub(super) fn packets(script: &Script<'_>, kind: Kind) -> Packets {
    MessageTarget::Of(kind).conditions(script).unwrap_or_default()
}

/// Brings a node back as a learner.
fn take_vote(script: &mut Script<'_>, node: Nodes) -> Evidence {
    let removed = script.begin(Step::on(node, Action::Remove));
    script.step(Step::on(node, Action::AddLearner));
    let evidence = Evidence::Acted(script.last_name());
    script.wait_until_done();
    script.end([removed]);
    script.wait_until_done();
    evidence
}

impl Scene {
    /// At times slows down the disk or the links that a procedure needs. It otherwise takes
    /// milliseconds, so that a fault meets only its first moment, or comes too late.
    pub(super) fn maybe_slow_down(&mut self, script: &mut Script<'_>) {
        use Situation::{CatchUp, Compaction, Defragmentation, Restart};
        use Situation::{SnapshotReceiver, SnapshotSender};
        let disk = Action::SlowDisk(script.rng.u64(SLOW_DISK_MS));
        let links = Action::LimitRate(script.pick(&SLOW_LINK_MBITS));
        let (action, share) = match self.situation {
            Compaction | Defragmentation | Situation::Call(_) => (disk, 0.8),
            Restart => (disk, 0.4),
            CatchUp | SnapshotReceiver | SnapshotSender => (script.any_of(&[disk, links]), 0.4),
            _ => return,
        };
        if script.allows(action.into()) && script.chance(share) {
            self.slowed_by = Some(script.begin(Step::on(self.node, action).optional()));
            script.pause(0.0, 0.0);
        }
    }

    /// Lets the situation begin, or begin again.
    pub(super) fn begin(&mut self, script: &mut Script<'_>) {
        script.end(self.holding_back.drain(..));
        match self.situation {
            Situation::Compaction => script.step(Step::on(self.node, Action::Compact)),
            Situation::Defragmentation => script.step(Step::on(self.node, Action::Defragment)),
            Situation::Call(call) => script.step(Step::on(self.node, Action::Call(call))),
            Situation::MemberChange => script.step(Step::on(Nodes::FOLLOWER, Action::Replace)),
            Situation::Transfer => hand_over(script, Nodes::FOLLOWER),
            _ => {}
        }
        if self.situation.is_call() {
            self.evidence = Some(Evidence::UnderWay(script.last_name()));
        }
    }

    /// Lets it begin, and waits until it shows.
    pub(super) fn enter(&mut self, script: &mut Script<'_>) {
        self.begin(script);
        script.is_starting |= !matches!(self.situation, Situation::Message(_));
        match self.situation {
            Situation::Follower | Situation::Leader | Situation::Watch | Situation::Lease => {
                script.wait_for(Event::Commit);
            }
            Situation::Restart => script.wait_until_done(),
            Situation::Election | Situation::Transfer => script.wait_for(Event::TermChange),
            Situation::CatchUp | Situation::DeposedLeader => {
                script.wait_for(packets(script, Kind::Append).sent_to(self.node));
            }
            Situation::SnapshotReceiver => {
                script.wait_for(packets(script, Kind::Snapshot).sent_to(self.node));
            }
            Situation::SnapshotSender => {
                script.wait_for(packets(script, Kind::Snapshot).sent_by(self.node));
            }
            _ if self.slowed_by.is_some() => return script.pause_for_work(0.0, 0.2),
            _ => return,
        }
        self.evidence = Some(Evidence::Came(script.last_name()));
        if self.slowed_by.is_some() {
            script.pause_for_work(0.0, 1.0);
        } else if script.chance(0.6) {
            // Otherwise the fault meets the very packet, and the node has not begun its work.
            script.pause(0.0, 0.1);
        }
    }

    /// Prepares the next fault of a situation that lasts. The last one may have changed the roles.
    pub(super) fn renew(&mut self, script: &mut Script<'_>) {
        script.wait_until_done();
        script.wait_for_restart();
        script.let_clients_observe();
        if self.situation != Situation::Learner {
            *self = self.situation.prepare(script);
        }
    }

    /// Adds the steps that come after it.
    pub(super) fn finish(self, script: &mut Script<'_>) {
        script.end(self.slowed_by.into_iter().chain(self.holding_back).chain(self.cause));
        if self.situation == Situation::Learner {
            script.wait_until_done();
            script.step(Step::on(self.node, Action::Promote));
        }
    }
}
