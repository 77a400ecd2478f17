//! Steps that make a node show its state, before its leader can repair it. A vote request has the
//! node's term and the end of its log, and a vote says whose log the voter takes for as new.

use super::super::fault::Fault;
use super::super::script::{ActiveStep, Script};
use super::super::step::{Action, Event, Nodes, Packets, Step};
use super::super::target_messages::{hand_over, leave_behind};
use raftq_core::wire::Kind;

fn vote_requests() -> Packets {
    Packets::messages(&[Kind::VoteRequest, Kind::PreVoteRequest])
}

fn hold(script: &mut Script<'_>, packets: Packets) -> ActiveStep {
    script.begin(Step::rule(packets, Action::Hold).part_of(Fault::Audit))
}

/// Whether the cluster's messages can show the state of a node.
pub(in super::super) fn is_possible(script: &Script<'_>) -> bool {
    script.profile.kinds.is_some() && script.profile.nodes > 1 && script.allows(Fault::Audit)
}

/// Keeps nodes from hearing any leader. They can still connect, and ask.
pub(in super::super) fn hold_leader_messages(script: &mut Script<'_>, nodes: Nodes) -> ActiveStep {
    script.require(is_possible(script));
    let of_leaders = Packets::messages(&[Kind::Append, Kind::Heartbeat, Kind::Snapshot]);
    hold(script, of_leaders.sent_to(nodes))
}

/// Waits until one of these nodes asks for votes, and lets them hear again.
pub(in super::super) fn listen(script: &mut Script<'_>, nodes: Nodes, leader_hold: ActiveStep) {
    script.wait_for(vote_requests().sent_by(nodes));
    // The others respond meanwhile.
    script.pause(0.02, 0.02);
    script.end([leader_hold]);
}

/// Lets a node show what it has, what it has stored, or what it does as a leader.
pub(in super::super) fn audit(script: &mut Script<'_>, node: Nodes) {
    let leader_hold = hold_leader_messages(script, node);
    match script.rng.u8(0..3) {
        0 if script.allows(Fault::Kill) => script.restart(node),
        1 if script.profile.nodes > 2 && script.allows(Fault::Cut) => {
            return elect(script, node, leader_hold);
        }
        _ => {}
    }
    listen(script, node, leader_hold);
}

/// The same in some episodes, where that is possible. Returns whether it was done.
pub(super) fn maybe_audit(script: &mut Script<'_>, node: Nodes, share: f64) -> bool {
    let is_done = is_possible(script) && script.chance(share);
    if is_done {
        audit(script, node);
    }
    is_done
}

/// Lets nodes that start with the next step show what they have stored.
pub(in super::super) fn at_start(script: &mut Script<'_>, nodes: Nodes) {
    let leader_hold = hold_leader_messages(script, nodes);
    script.is_starting = true;
    listen(script, nodes, leader_hold);
}

/// In some episodes, audits the nodes that the last move brings back, whatever it has done to them.
pub(in super::super) fn after_any_move(script: &mut Script<'_>) {
    // A node that is no member, or a learner, never asks for votes.
    let is_useless = [Fault::Audit, Fault::Replace].iter().any(|it| script.used.contains(it));
    let Some((nodes, restarts)) = script.returning().filter(|_| !is_useless) else { return };
    if !is_possible(script) || script.profile.nodes < 3 || !script.chance(0.35) {
        return;
    }
    if restarts {
        at_start(script, nodes);
    } else {
        // What goes wrong is how they take in what they have missed.
        script.resume_load();
        await_acceptance(script, nodes);
        audit(script, nodes);
    }
}

/// Takes the leader away, and lets only this node ask for votes. If it wins, the clients read from
/// it.
fn elect(script: &mut Script<'_>, node: Nodes, leader_hold: ActiveStep) {
    script.name(node);
    let others = script.name(Nodes::Rest);
    let (only, cut) =
        (hold(script, vote_requests().sent_by(others)), script.isolate(Nodes::Leader));
    script.end([leader_hold]);
    script.may_wait_for_leader();
    script.end([only]);
    script.wait_for(Event::Commit);
    script.let_clients_observe();
    script.end([cut]);
}

/// Waits until a node has accepted something from its leader.
fn await_acceptance(script: &mut Script<'_>, node: Nodes) {
    if script.profile.kinds.is_none() {
        return script.pause(0.3, 0.6);
    }
    let responses = Packets::messages(&[Kind::AppendResponse, Kind::SnapshotResponse]);
    script.is_starting = true;
    script.wait_for(responses.sent_by(node).granted(true));
    script.is_starting = false;
}

/// Ends the present leader's term without the nodes that are away.
fn next_term(script: &mut Script<'_>) {
    let fault = script.any_of(&[Action::Kill, Action::Pause]);
    let step = Step::on(Nodes::Leader, fault);
    if fault == Action::Pause {
        script.lasting(step, 1.0, 1.2);
    } else {
        script.lasting(step, 0.05, 0.05);
    }
    script.wait_for_restart();
}

/// A leader is cut off with entries of its own, and returns one or two leaders later. It then
/// learns its term from an append, and the first entries that it is sent do not fit.
pub(super) fn return_later(script: &mut Script<'_>) {
    let old = script.name(Nodes::Leader);
    let cut = script.isolate(old);
    script.wait_for(Event::Commit);
    if script.chance(0.7) {
        script.let_clients_observe();
        next_term(script);
    }
    script.end([cut]);
    await_acceptance(script, old);
    if !maybe_audit(script, old, 0.8) {
        script.let_clients_observe();
    }
}

/// A follower needs a snapshot, and gets it from a later leader than the one that has made it.
pub(super) fn catch_up_later(script: &mut Script<'_>) {
    let behind = leave_behind(script, |script| {
        if script.allows(Fault::Compact) {
            script.step(Step::on(Nodes::Followers, Action::Compact).optional());
        }
        next_term(script);
    });
    if script.profile.kinds.as_ref().is_some_and(|all| all.contains(&Kind::Snapshot)) {
        script.is_starting = true;
        script.wait_for(Packets::messages(&[Kind::Snapshot]).sent_to(behind));
    }
    await_acceptance(script, behind);
    if !maybe_audit(script, behind, 0.5) {
        script.let_clients_observe();
    }
}

/// A follower misses entries, and is the only one that may ask for votes.
pub(super) fn only_stale_candidate(script: &mut Script<'_>) {
    let behind = script.name(Nodes::FOLLOWER);
    let leader_hold = hold_leader_messages(script, behind);
    script.pause(0.05, 0.3);
    if script.allows(Fault::Compact) && script.chance(0.5) {
        script.go_idle();
        script.pause(0.1, 0.1);
        script.step(Step::on(Nodes::Followers, Action::Compact));
    }
    elect(script, behind, leader_hold);
}

/// A follower shows the end of a log that has no entry after its snapshot.
pub(super) fn after_compaction(script: &mut Script<'_>) {
    script.uses(Fault::Idle);
    script.go_idle();
    script.pause(0.4, 0.4);
    let node = script.name(Nodes::FOLLOWER);
    let leader_hold = hold_leader_messages(script, node);
    script.compact(node);
    if script.allows(Fault::Kill) && script.chance(0.3) {
        script.restart(node);
    }
    listen(script, node, leader_hold);
    script.resume_load();
}

/// A voter shows that it keeps its vote when it follows the winner: a rival of the same term asks
/// it then. It has refused the winner's first entries, so the rival's log is new enough.
pub(super) fn ask_voter_again(script: &mut Script<'_>) {
    script.require(script.profile.nodes > 3);
    script.uses(Fault::Idle);
    let [leader, rival, voter, winner] =
        [Nodes::Leader, Nodes::ONE, Nodes::ONE, Nodes::ONE].map(|nodes| script.name(nodes));
    script.go_idle();
    script.pause(0.2, 0.2);
    let (request, alone) =
        (hold(script, vote_requests().sent_by(rival)), hold_leader_messages(script, rival));
    script.wait_for(vote_requests().sent_by(rival));
    let behind = hold(script, Packets::messages(&[Kind::Append]).sent_by(leader).sent_to(voter));
    script.resume_load();
    script.pause(0.15, 0.15);
    hand_over(script, winner);
    script.wait_for(Packets::messages(&[Kind::AppendResponse]).sent_by(voter).sent_to(winner));
    let leader_hold = hold_leader_messages(script, voter);
    script.end([request]);
    script.pause(0.1, 0.1);
    script.end([alone, behind, leader_hold]);
}

/// Each of three nodes has to lead in turn, since the only other one that it reaches is behind.
pub(super) fn each_leads(script: &mut Script<'_>) {
    script.require(script.profile.nodes == 3);
    let mut away = script.isolate(Nodes::FOLLOWER);
    for _ in 0..3 {
        script.pause(0.2, 0.2);
        script.end([away]);
        away = script.isolate(Nodes::Leader);
        script.wait_for(Event::Commit);
    }
    script.end([away]);
}

/// Any follower shows its state.
pub(super) fn any_follower(script: &mut Script<'_>) {
    let node = script.name(Nodes::FOLLOWER);
    audit(script, node);
}
