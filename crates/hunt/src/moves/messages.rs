//! Moves that aim at a message: it comes late, it is held, or a node ends just before or after it.

use super::super::fault::Fault;
use super::super::script::{ActiveStep, Script};
use super::super::step::{Action, Event, Nodes, Packets, Step};
use super::super::target_messages::{MessageTarget, Stopped, hand_over};
use super::{Move, audits};
use raftq_core::wire::Kind;

/// The first word of a move, its share of the effort, and its steps.
type TargetedMove = (&'static str, f64, fn(&mut Script<'_>, MessageTarget));

/// The moves for one message.
pub(super) fn targeting(target: MessageTarget) -> Vec<Move> {
    use Kind::{Append, AppendResponse, HeartbeatResponse, Snapshot, VoteResponse};
    // Messages that change logs or decide elections get more of the effort.
    let matters = matches!(
        target,
        MessageTarget::Of(Append | AppendResponse | HeartbeatResponse | Snapshot | VoteResponse)
    );
    let weight = if matters { 1.0 } else { 0.25 };
    let is_request =
        matches!(target, MessageTarget::Of(kind) if kind.is_leaders() || kind.response().is_some());
    // An old request misleads a receiver that has gone on, and an old response one that has not.
    let (late, held) = if is_request { (3.0, 0.3) } else { (1.0, 4.0) };
    let all: [TargetedMove; 3] =
        [("late", late, come_late), ("hold", held, hold), ("crash at", 1.5, crash)];
    let one = |(name, share, write): TargetedMove| Move {
        needs_snapshot: matches!(target, MessageTarget::Of(Snapshot | Kind::SnapshotResponse)),
        message: target.kind(),
        write: Box::new(move |script| write(script, target)),
        ..Move::new(&format!("{name} {}", target.word()), weight * share, |_| ())
    };
    all.map(one).into()
}

/// Keeps the message from its receiver, while its sender goes on with a new connection.
pub(super) fn make_late(script: &mut Script<'_>, stopped: &Stopped) -> ActiveStep {
    let only = Packets { first: Some(1), ..stopped.such.clone() };
    script.begin(Step::rule(only.sent_by(Nodes::Sender).sent_to(Nodes::Receiver), Action::Late))
}

/// What happens while a message is late.
#[derive(Clone, Copy)]
pub(super) enum Meanwhile {
    Appends,
    /// The message is then about entries that are no longer in its receiver's log.
    Compaction,
    NextLeader,
    /// The first leader comes back, in a later term.
    LeaderReturns,
}

/// The message arrives after newer ones, in the same term or a later one.
fn come_late(script: &mut Script<'_>, target: MessageTarget) {
    use Meanwhile::{Appends, Compaction, LeaderReturns, NextLeader};
    let meanwhile =
        script.pick(&[Appends, Appends, Appends, Compaction, NextLeader, LeaderReturns]);
    come_after(script, target, meanwhile);
}

fn come_after(script: &mut Script<'_>, target: MessageTarget, meanwhile: Meanwhile) {
    let stopped = target.stop_at(script);
    let receiver = script.name(Nodes::Receiver);
    let leader = script.name(Nodes::Leader);
    let late = make_late(script, &stopped);
    script.wait_for(Event::Commit);
    script.end(stopped.cause);
    match meanwhile {
        Meanwhile::NextLeader => script.change_leader(),
        Meanwhile::LeaderReturns => {
            script.change_leader();
            if script.allows(Fault::Transfer) {
                script.pause(0.3, 0.5);
                hand_over(script, leader);
                script.wait_for(Event::LeaderElected);
            } else {
                script.change_leader();
            }
        }
        Meanwhile::Compaction if script.allows(Fault::Compact) => {
            script.pause(0.4, 1.0);
            script.compact(receiver);
        }
        Meanwhile::Appends | Meanwhile::Compaction => script.pause(0.4, 1.0),
    }
    script.end([late]);
    // Otherwise the leader may repair the damage before it shows.
    let is_to_follower = matches!(target, MessageTarget::Of(kind) if kind.is_leaders());
    if !(is_to_follower && audits::maybe_audit(script, receiver, 0.7)) {
        if script.chance(0.3) { script.change_leader() } else { script.pause(0.1, 0.2) }
    }
}

pub(super) fn late(script: &mut Script<'_>, kind: Kind, meanwhile: Meanwhile) {
    come_after(script, MessageTarget::Of(kind), meanwhile);
}

/// The receiver is cut off, and gets such messages of the past when the others have gone on.
pub(super) fn hold(script: &mut Script<'_>, target: MessageTarget) {
    let stopped = target.stop_at(script);
    let receiver = script.name(Nodes::Receiver);
    let mut such = stopped.such.clone();
    if script.profile.kinds.is_none() {
        (such.first, such.is_established) = (Some(script.profile.nodes - 1), true);
    }
    let held = script.begin(Step::rule(such.sent_to(receiver), Action::Hold));
    // A majority of several nodes has not responded yet.
    if script.tolerated_failures() > 1 || script.chance(0.2) {
        script.pause(0.01, 0.02);
    }
    script.end(stopped.cause);
    let cut = script.isolate(receiver);
    let is_vote = target == MessageTarget::Of(Kind::VoteResponse);
    if is_vote || script.chance(0.2) {
        // A vote comes in its candidate's next term, before that gives the connection up.
        let (least, most) = if is_vote { (1.4, 1.7) } else { (0.05, 0.25) };
        script.pause(least, most);
        script.end([held]);
        script.wait_for(Event::Commit);
    } else {
        script.wait_for(Event::Commit);
        script.pause(0.3, 0.9);
        script.end([held]);
        script.pause(0.1, 0.2);
    }
    script.end([cut]);
}

/// One end restarts just before or after the message, and the other one may be away then.
fn crash(script: &mut Script<'_>, target: MessageTarget) {
    if matches!(target, MessageTarget::Of(Kind::VoteRequest | Kind::VoteResponse)) {
        script.uses(Fault::SplitVote);
    }
    let stopped = target.stop_at(script);
    // A response promises that something is stored, and a request is about to be.
    let is_request =
        matches!(target, MessageTarget::Of(kind) if kind.is_leaders() || kind.response().is_some());
    let hits_sender = script.chance(if is_request { 0.3 } else { 0.8 });
    let ends = if hits_sender {
        [Nodes::Sender, Nodes::Receiver]
    } else {
        [Nodes::Receiver, Nodes::Sender]
    };
    let [victim, other] = ends.map(|end| script.name(end));
    // Without a pause the message is lost, and no node relies on its promise.
    if script.chance(0.7) {
        script.pause(0.0, 0.01);
    }
    script.end(stopped.cause);
    if audits::is_possible(script) && script.chance(0.3) {
        let leader_hold = audits::hold_leader_messages(script, victim);
        script.restart(victim);
        return audits::listen(script, victim, leader_hold);
    }
    let away = script.chance(0.7).then(|| script.isolate(other));
    let victims = if script.chance(0.2) { Nodes::Any } else { victim };
    script.restart(victims);
    script.wait_for_restart();
    script.end(away);
}

pub(super) const RESTART_VOTER: &str = "restart the voters of a candidate";

/// A candidate reaches as few nodes as it needs. These restart when they have voted, and the others
/// may then ask them in the same term.
pub(super) fn restart_voter(script: &mut Script<'_>) {
    let kills = script.chance(0.6);
    restart_voter_after(script, kills);
}

/// An old leader that was killed stands in the candidate's term. One that was only cut off still
/// leads in the term before.
pub(super) fn restart_voter_after(script: &mut Script<'_>, kills: bool) {
    script.uses(Fault::SplitVote);
    let stopped = MessageTarget::Of(Kind::VoteRequest).stop_after(script, kills);
    // A name that is given here is not drawn.
    let (_, candidate) = (script.name(Nodes::Leader), script.name(Nodes::Sender));
    let (first, voters) = script.side(Nodes::Receiver);
    let others = script.name(Nodes::Rest);
    let unasked = script.begin(Step::rule(Packets::between(candidate, others), Action::Cut));
    let mut vote = Packets::larger_than(0);
    if script.profile.kinds.is_some() {
        vote = Packets::messages(&[Kind::VoteResponse]).granted(true);
    }
    vote.every_nth = (voters != first).then(|| script.tolerated_failures());
    script.wait_for(vote.sent_to(candidate));
    // The candidate wins, if it gets these votes, but no other node learns of that.
    let won = script.begin(Step::rule(Packets::default().sent_by(candidate), Action::Cut));
    script.end(stopped.cause);
    script.pause(0.01, 0.01);
    let away = script.isolate(candidate);
    // The voters are back before the old leader stands, but their own timers end later.
    script.restart_after(voters, if kills && script.tolerated_failures() < 2 { 0.5 } else { 0.05 });
    script.wait_for_restart();
    script.end([unasked, won, away]);
}
