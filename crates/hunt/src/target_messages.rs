//! The messages that faults aim at, and how each of them is provoked.
//!
//! Without a protocol an aim is a packet with data, on a link and at a time where such a message is
//! likely.

use super::attempts::SNAPSHOT;
use super::fault::Fault;
use super::script::{ActiveStep, Script};
use super::step::{Action, Nodes, Packets, Step};
use raftq_core::wire::Kind;

/// A message that a fault aims at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageTarget {
    Of(Kind),
    /// A response that refuses entries.
    Refusal,
    /// Whatever is sent for a read.
    Read,
}

/// An episode that has stopped at a message, which `sender` sends to `receiver`.
pub(super) struct Stopped {
    /// The conditions that the message meets.
    pub(super) such: Packets,
    /// The fault that has provoked it, if it is still in force.
    pub(super) cause: Option<ActiveStep>,
}

/// Without a protocol, a packet with more bytes than this is taken for a snapshot.
const LARGE: u32 = 1000;

impl MessageTarget {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let kinds = Kind::ALL.into_iter().filter(|kind| *kind != Kind::Other);
        kinds.map(Self::Of).chain([Self::Refusal, Self::Read])
    }

    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Of(kind) => kind.word(),
            Self::Refusal => "refusal",
            Self::Read => "read",
        }
    }

    pub(super) const fn kind(self) -> Option<Kind> {
        if let Self::Of(kind) = self { Some(kind) } else { None }
    }

    /// Its packets. `None` if the cluster sends no such message.
    pub(super) fn conditions(self, script: &Script<'_>) -> Option<Packets> {
        use Kind::{
            Append, AppendResponse, Other, Snapshot, TimeoutNow, VoteRequest, VoteResponse,
        };
        let has = |kind| script.profile.kinds.as_ref().is_some_and(|all| all.contains(&kind));
        let is_usual = |kind| matches!(kind, VoteRequest | VoteResponse | Append | AppendResponse);
        Some(match (self, &script.profile.kinds) {
            (Self::Of(Snapshot), _) if !has(Snapshot) => Packets::larger_than(LARGE),
            (Self::Of(kind), None) if is_usual(kind) => Packets::larger_than(0),
            (_, None) => return None,
            (Self::Of(Append), _) => Packets { has_entries: true, ..Packets::messages(&[Append]) },
            (Self::Of(kind @ (VoteResponse | AppendResponse)), _) => {
                Packets::messages(&[kind]).granted(true)
            }
            (Self::Of(kind), _) if has(kind) || is_usual(kind) || kind == TimeoutNow => {
                Packets::messages(&[kind])
            }
            (Self::Refusal, _) => Packets::messages(&[AppendResponse]).granted(false),
            (Self::Read, _) if has(Kind::Heartbeat) && has(Other) => {
                Packets { is_for_read: true, ..Packets::default() }
            }
            (Self::Of(_) | Self::Read, _) => return None,
        })
    }

    /// Adds the steps that provoke the message, and the one that waits for it.
    pub(super) fn stop_at(self, script: &mut Script<'_>) -> Stopped {
        let kills = script.chance(0.4);
        self.stop_after(script, kills)
    }

    /// The same. If it takes an election, the leader is killed for that, or else cut off.
    pub(super) fn stop_after(self, script: &mut Script<'_>, kills: bool) -> Stopped {
        script.resume_load();
        let such = self.conditions(script);
        script.require(such.is_some() && script.profile.nodes > 1);
        let (such, is_blind) = (such.unwrap_or_default(), script.profile.kinds.is_none());
        let (mut until, mut cause, mut nth) = (such.clone(), None, 1);
        match self {
            Self::Of(
                kind @ (Kind::VoteRequest
                | Kind::VoteResponse
                | Kind::PreVoteRequest
                | Kind::PreVoteResponse),
            ) => {
                let leader = script.name(Nodes::Leader);
                // Followers have nothing to say to each other until an election begins.
                let others = script.name(Nodes::Rest);
                until.between = Some([others, others]);
                if is_blind && kind == Kind::VoteResponse {
                    nth = script.profile.nodes.saturating_sub(2) + 1;
                }
                cause = Some(depose(script, leader, kills));
            }
            Self::Of(Kind::Snapshot | Kind::SnapshotResponse) => {
                let behind = leave_behind(script, |_| ());
                let is_request = self == Self::Of(Kind::Snapshot);
                until = if is_request { until.sent_to(behind) } else { until.sent_by(behind) };
            }
            // A new leader takes all logs to be as long as its own.
            Self::Refusal if script.tolerated_failures() < 2 && script.allows(Fault::Kill) => {
                let away = script.isolate(Nodes::FOLLOWER);
                script.pause(0.1, 0.3);
                script.lasting(Step::on(Nodes::Leader, Action::Kill), 0.05, 0.05);
                script.end([away]);
                script.is_starting = true;
            }
            Self::Refusal => {
                let rule = script.isolation(Nodes::FOLLOWER);
                script.lasting(rule, 0.2, 0.5);
                cause = Some(script.isolate(Nodes::Leader));
            }
            Self::Of(Kind::TimeoutNow) => hand_over(script, Nodes::FOLLOWER),
            Self::Of(kind) => {
                let side = if kind.is_leaders() { Packets::sent_by } else { Packets::sent_to };
                until = side(until, Nodes::Leader);
                nth = script.rng.u64(1..6);
            }
            Self::Read => nth = script.rng.u64(1..6),
        }
        until.every_nth = (nth > 1).then_some(nth);
        script.wait_for(until);
        Stopped { such, cause }
    }
}

/// Takes the leader away, so that the others elect one.
pub(super) fn depose(script: &mut Script<'_>, leader: Nodes, kills: bool) -> ActiveStep {
    if script.allows(Fault::Cut) && !(kills && script.allows(Fault::Kill)) {
        return script.isolate(leader);
    }
    script.begin(Step::on(leader, Action::Kill))
}

/// Cuts a follower off until the leader's log no longer has what it needs, and then does something
/// else before it returns. Returns its name.
pub(super) fn leave_behind(script: &mut Script<'_>, meanwhile: fn(&mut Script<'_>)) -> Nodes {
    let behind = script.name(Nodes::FOLLOWER);
    let cut = script.isolate(behind);
    let stretch = f64::from(script.profile.stretch(SNAPSHOT).max(1));
    if script.allows(Fault::Compact) {
        script.pause(0.4 * stretch, 0.6 * stretch);
        script.compact(Nodes::Leader);
        script.pause(0.05, 0.05);
    } else {
        script.pause(1.5 * stretch, 3.0 * stretch);
    }
    meanwhile(script);
    script.end([cut]);
    behind
}

/// Asks the leader to hand over to a node.
pub(super) fn hand_over(script: &mut Script<'_>, to: Nodes) {
    script.step(Step::on(to, Action::Transfer).via(Nodes::Leader));
}
