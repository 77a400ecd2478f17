//! Moves that act on processes and hosts.

use super::super::fault::Fault;
use super::super::script::Script;
use super::super::step::{Action, Event, Nodes, Packets, Step};
use super::super::target_messages;
use super::audits;
use raftq_core::wire::Kind;

pub(super) fn end_some(script: &mut Script<'_>) {
    let fault = script.any_of(&[Action::Kill, Action::Crash, Action::Stop, Action::PowerFailure]);
    let node = script.pick(&[Nodes::Leader, Nodes::Minority, Nodes::ONE]);
    if audits::is_possible(script) && script.chance(0.5) {
        let node = script.name(node);
        script.lasting(Step::on(node, fault), 0.0, 0.0);
        let leader_hold = audits::hold_leader_messages(script, node);
        script.is_starting = true;
        return audits::listen(script, node, leader_hold);
    }
    script.lasting(Step::on(node, fault), 0.1, 1.5);
    // It may still be reading its log.
    if script.allows(Fault::Stop) && script.chance(0.2) {
        script.pause(0.1, 0.5);
        script.lasting(Step::on(Nodes::ONE, Action::Stop), 0.1, 0.1);
    }
}

/// All nodes end at once, and some may come back later than the others.
pub(super) fn end_all(script: &mut Script<'_>) {
    let is_slow = script.profile.nodes > 2 && script.allows(Fault::Cut) && script.chance(0.5);
    let away = is_slow.then(|| script.isolate(Nodes::Minority));
    script.restart(Nodes::Any);
    script.wait_for_next_leader();
    script.end(away);
}

pub(super) fn end_after_write(script: &mut Script<'_>) {
    script.uses(Fault::KillAfterWrite);
    script.wait_for(Event::WriteAnswered);
    script.uses(Fault::Kill);
    let fault = if script.allows(Fault::PowerFailure) && script.chance(0.5) {
        Action::PowerFailure
    } else {
        Action::Kill
    };
    script.lasting(Step::on(Nodes::Any, fault), 0.05, 0.05);
    script.wait_for_restart();
}

/// A node may be killed at any instant. With many writes, it is often in the middle of one. Only
/// the last kill may hit the leader, since writes stop until the next election.
pub(super) fn kill_often(script: &mut Script<'_>) {
    script.uses(Fault::KillOften);
    for left in (0..script.rng.u8(4..8)).rev() {
        let node = if left > 0 && script.profile.nodes > 2 { Nodes::FOLLOWER } else { Nodes::ONE };
        let node = script.name(node);
        script.lasting(Step::on(node, Action::Kill), 0.05, 0.05);
        if script.profile.kinds.is_some() && left > 0 && script.profile.nodes > 2 {
            // It is killed again as soon as it stores entries.
            script.is_starting = true;
            script.wait_for(Packets::messages(&[Kind::AppendResponse]).sent_by(node).granted(true));
            script.pause(0.0, 0.1);
        } else {
            script.pause(0.5, 1.0);
        }
    }
}

/// The power fails before the kernel has written what the nodes have set up in their first start.
pub(super) fn end_after_first_start(script: &mut Script<'_>) {
    script.uses(Fault::FirstStart);
    script.lasting(Step::on(Nodes::Any, Action::PowerFailure), 0.05, 0.05);
    script.wait_for_restart();
}

/// The leader goes on as if nothing had happened, and may not hear of its successor at once.
pub(super) fn pause_leader(script: &mut Script<'_>) {
    let leader = script.name(Nodes::Leader);
    let paused = script.begin(Step::on(leader, Action::Pause));
    script.wait_for(Event::Commit);
    script.let_clients_observe();
    script.end([paused]);
    if script.allows(Fault::Cut) && script.chance(0.5) {
        let rule = script.isolation(leader);
        script.lasting(rule, 0.3, 0.6);
    }
}

/// A wall clock jumps. Raft's safety does not depend on it, but that of a lease may.
pub(super) fn change_clock(script: &mut Script<'_>) {
    let (node, jump) =
        (script.pick(&[Nodes::Leader, Nodes::Leader, Nodes::Any]), script.pick(&[-1, -1, 1]));
    let can_cut = script.profile.nodes > 2 && script.allows(Fault::Cut);
    let cut = can_cut.then(|| script.isolate(Nodes::Leader));
    let clock = script.begin(Step::on(node, Action::JumpClock(jump)));
    script.wait_for(Event::Commit);
    script.pause(0.3, 0.8);
    script.end(cut.into_iter().chain([clock]));
}

/// Syncs fail, and then the power does.
pub(super) fn fail_syncs(script: &mut Script<'_>) {
    let nodes = script.pick(&[Nodes::Any, Nodes::Any, Nodes::Leader, Nodes::Majority]);
    fail_syncs_of(script, nodes);
}

pub(super) fn fail_syncs_of(script: &mut Script<'_>, nodes: Nodes) {
    let nodes = script.name(nodes);
    let fault = Step::on(nodes, Action::FailSyncs).optional();
    let failing = script.begin(fault);
    script.pause(0.3, 0.6);
    let down = script.begin(Step::on(nodes, Action::PowerFailure));
    script.pause(0.1, 0.1);
    script.end([failing, down]);
    script.wait_for_restart();
}

pub(super) fn slow_host(script: &mut Script<'_>) {
    let fault = script.any_of(&[Fault::SlowDisk, Fault::HangingDisk, Fault::Cpu]);
    let (node, action) = match fault {
        Fault::SlowDisk => (&[Nodes::Any, Nodes::Leader], Action::SlowDisk(script.time(0.02, 0.1))),
        Fault::HangingDisk => (&[Nodes::Leader, Nodes::ONE], Action::HangDisk),
        _ => (&[Nodes::Leader, Nodes::ONE], Action::LimitCpu(1)),
    };
    let node = script.pick(node);
    let slow = script.begin(Step::on(node, action).optional());
    script.pause(0.5, 2.0);
    // What was acknowledged meanwhile has to be stored.
    if fault == Fault::SlowDisk && script.allows(Fault::PowerFailure) && script.chance(0.5) {
        script.lasting(Step::on(Nodes::Any, Action::PowerFailure), 0.1, 0.1);
    }
    script.end([slow]);
}

/// Leadership is transferred, also to a node that lags, and then one of the two is lost.
pub(super) fn hand_over(script: &mut Script<'_>) {
    let lost = script.pick(&[
        IsolatedNode::Neither,
        IsolatedNode::OldLeader,
        IsolatedNode::OldLeader,
        IsolatedNode::Successor,
    ]);
    let lags = script.chance(0.4);
    hand_over_and_lose(script, lags, lost);
}

/// The node that is cut off during a transfer.
#[derive(Clone, Copy)]
pub(super) enum IsolatedNode {
    Neither,
    OldLeader,
    Successor,
}

pub(super) fn hand_over_and_lose(script: &mut Script<'_>, lags: bool, lost: IsolatedNode) {
    script.require(script.profile.nodes > 2);
    let [old, heir] = [Nodes::Leader, Nodes::ONE].map(|nodes| script.name(nodes));
    if lags && script.allows(Fault::Cut) {
        let rule = script.isolation(heir);
        script.lasting(rule, 0.1, 0.4);
    }
    target_messages::hand_over(script, heir);
    if script.profile.kinds.is_some() {
        // A cut applies to this very request, so the old leader does not learn of the next term.
        script.wait_for(Packets::messages(&[Kind::VoteRequest]).sent_by(heir));
    } else {
        script.wait_for(Event::TermChange);
    }
    let lost = match lost {
        IsolatedNode::Neither => None,
        IsolatedNode::OldLeader => Some(old),
        IsolatedNode::Successor => Some(heir),
    };
    if let Some(lost) = lost.filter(|_| script.allows(Fault::Cut)) {
        let cut = script.isolate(lost);
        script.wait_for(Event::Commit);
        script.let_clients_observe();
        script.end([cut]);
    }
}

pub(super) const TO_ABSENT: &str = "hand over to a node that is away";

/// The leader has to give the transfer up, and take writes again.
pub(super) fn hand_over_to_absent(script: &mut Script<'_>) {
    let heir = script.name(Nodes::FOLLOWER);
    let cut = script.isolate(heir);
    script.pause(0.1, 0.4);
    target_messages::hand_over(script, heir);
    script.pause(0.2, 0.2);
    script.wait_for(Event::Commit);
    script.end([cut]);
}

/// Two releases run side by side for a while.
pub(super) fn upgrade(script: &mut Script<'_>) {
    let node = script.pick(&[Nodes::Leader, Nodes::ONE, Nodes::Any]);
    script.step(Step::on(node, Action::Upgrade));
}
