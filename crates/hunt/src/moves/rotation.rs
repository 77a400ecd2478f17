//! The move in which one minority after the other is away, and each returns as the next one leaves.
//!
//! The cluster has only just a majority all the time. So each node is needed as soon as it is back,
//! with whatever it has missed, and a mistake in one copy is not hidden by another one. Each turn
//! shows what the last one has done, and prepares the next.

use super::super::fault::Fault;
use super::super::script::{ActiveStep, Script};
use super::super::step::{Action, Event, Nodes, Step};
use super::super::target_messages::MessageTarget;
use super::{links, messages};
use raftq_core::wire::Kind;

/// A minority that is away.
struct AbsentMinority {
    nodes: Nodes,
    fault: ActiveStep,
    is_down: bool,
}

pub(super) fn rotate(script: &mut Script<'_>) {
    script.require(script.profile.nodes > 2);
    let (mut away, mut late, mut has_deposed) = (None::<AbsentMinority>, None, true);
    for _ in 0..script.rng.u8(3..=4) {
        let deposes = script.chance(if has_deposed { 0.55 } else { 0.9 });
        let nodes = choose(script, away.as_ref(), deposes);
        if let Some(AbsentMinority { fault, is_down, .. }) = away.take() {
            script.end([fault]);
            script.is_starting |= is_down;
        }
        away = Some(leave(script, nodes));
        if deposes {
            elect(script);
        }
        let has_committed = replicate(script);
        script.end(late.take());
        has_deposed = deposes;
        match script.rng.u8(0..20) {
            0..4 if has_committed && script.allows(Fault::Late) => {
                late = Some(keep_message(script));
                // It arrives just as its sender may be lost, or in the next turn.
                let is_now = script.chance(0.7);
                script.end(late.take_if(|_| is_now));
                has_deposed &= !is_now;
            }
            4..8 if script.allows(Fault::Compact) => compact(script),
            8..11 if script.allows(Fault::Kill) => {
                let nodes = script.pick(&[Nodes::Followers, Nodes::Followers, Nodes::Any]);
                script.restart(nodes);
                has_deposed = false;
            }
            _ => {}
        }
    }
    script.end(late);
    script.wait_for(Event::Commit);
    script.end(away.map(|it| it.fault));
}

/// Names the next minority, mostly among the nodes that were there.
fn choose(script: &mut Script<'_>, last: Option<&AbsentMinority>, deposes: bool) -> Nodes {
    let leader = script.name(Nodes::Leader);
    if let Some(last) = last.filter(|_| script.tolerated_failures() < 2 || script.chance(0.7)) {
        // Nodes that have a name are not drawn.
        script.name(last.nodes);
    }
    let drawn = script.tolerated_failures().saturating_sub(deposes.into());
    let drawn = (drawn > 0).then(|| script.name(Nodes::Random(drawn)));
    deposes.then_some(leader).into_iter().chain(drawn).collect()
}

fn leave(script: &mut Script<'_>, nodes: Nodes) -> AbsentMinority {
    use Action::{Cut, Hold, Kill, Pause, PowerFailure};
    let action = script.any_of(&[Cut, Cut, Cut, Cut, Cut, Cut, Hold, Pause, Kill, PowerFailure]);
    let is_down = matches!(action, Kill | PowerFailure);
    AbsentMinority { nodes, fault: script.begin(Step::on(nodes, action)), is_down }
}

/// Waits for the next leader. If that gets no writes, the old one has the longer log.
fn elect(script: &mut Script<'_>) {
    if script.is_idle() && script.chance(0.6) {
        script.resume_load();
    }
    if !script.is_idle() && script.allows(Fault::Idle) && script.chance(0.3) {
        script.pause(0.0, 0.4);
        script.go_idle();
    }
    script.wait_for(Event::LeaderElected);
}

/// Lets the leader send nothing, a little, or enough. Returns whether clients have seen a commit.
fn replicate(script: &mut Script<'_>) -> bool {
    match script.rng.u8(0..10) {
        0..3 => links::let_leader_send_some(script),
        _ if script.is_idle() => script.pause(0.1, 0.5),
        _ => {
            script.wait_for(Event::Commit);
            script.pause(0.0, 0.3);
            return true;
        }
    }
    false
}

/// Keeps a message back until newer ones have had their effect.
fn keep_message(script: &mut Script<'_>) -> ActiveStep {
    let kind = script.pick(&[Kind::Append, Kind::Append, Kind::AppendResponse]);
    let stopped = MessageTarget::Of(kind).stop_at(script);
    let late = messages::make_late(script, &stopped);
    script.wait_for(Event::Commit);
    late
}

/// The next minority then needs a snapshot. Without writes, nodes have no entries after theirs.
fn compact(script: &mut Script<'_>) {
    if script.allows(Fault::Idle) && script.chance(0.4) {
        script.go_idle();
        script.pause(0.3, 0.3);
    }
    script.step(Step::on(Nodes::Any, Action::Compact));
    script.pause(0.05, 0.05);
}
