//! Moves that cut and delay links.

use super::super::fault::Fault;
use super::super::script::Script;
use super::super::step::{Action, Event, Nodes, Packets, Step};
use super::super::target_messages::{MessageTarget, hand_over, leave_behind};
use raftq_core::wire::Kind;

/// Separates nodes from the others in any way.
fn separation(script: &mut Script<'_>, nodes: Nodes) -> Step {
    script.require(script.profile.nodes > 2);
    let fault = script.any_of(&[Action::Cut, Action::Cut, Action::Hold, Action::Reject]);
    Step::on(nodes, fault)
}

pub(super) fn cut_off_leader(script: &mut Script<'_>) {
    let (_, side) = script.side(Nodes::Leader);
    let rule = separation(script, side);
    let cut = script.begin(rule);
    script.wait_for(Event::Commit);
    script.let_clients_observe();
    script.end([cut]);
}

pub(super) fn cut_off_followers(script: &mut Script<'_>) {
    let (_, side) = script.side(Nodes::FOLLOWER);
    let rule = separation(script, side);
    script.lasting(rule, 0.3, 1.5);
}

/// A cluster with an even number of nodes is split, so that no side has a majority.
pub(super) fn split_in_halves(script: &mut Script<'_>) {
    script.require(script.profile.nodes.is_multiple_of(2));
    let mut half = vec![script.name(Nodes::Leader)];
    half.extend((1..script.profile.nodes / 2).map(|_| script.name(Nodes::ONE)));
    let fault = script.any_of(&[Action::Cut, Action::Hold]);
    script.until_elected(Step::on(Nodes::from_iter(half), fault));
}

/// Cuts the links between some nodes, which both reach the others.
fn bridge(one: Nodes, other: Nodes) -> Step {
    Step::rule(Packets::between(one, other), Action::Cut).part_of(Fault::Bridge)
}

/// Any set of links.
pub(super) fn cut_some(script: &mut Script<'_>) {
    script.require(script.profile.nodes > 2);
    let mut all = vec![script.name(Nodes::Leader)];
    all.extend((1..script.profile.nodes.min(7)).map(|_| script.name(Nodes::ONE)));
    let mut cuts = Vec::new();
    for (i, one) in all.iter().enumerate() {
        let others: Nodes = all[i + 1..].iter().copied().filter(|_| script.chance(0.5)).collect();
        if let Some(others) = others.without(*one) {
            cuts.push(script.begin(bridge(*one, others)));
        }
    }
    script.require(!cuts.is_empty());
    script.may_wait_for_leader();
    script.let_clients_observe();
    script.end(cuts);
}

/// A deposed leader reaches some nodes again, but not its successor.
pub(super) fn heal_some(script: &mut Script<'_>) {
    let old = script.name(Nodes::Leader);
    let rule = script.isolation(old);
    script.until(rule, Event::Commit);
    let away = if script.profile.nodes > 3 && script.chance(0.3) {
        Nodes::Minority
    } else {
        Nodes::Leader
    };
    script.lasting(bridge(old, away), 0.6, 1.5);
}

/// Nodes that have lost the leader hear each other late: a minority, or all of them.
pub(super) fn slow_election(script: &mut Script<'_>) {
    let (cut, slow) = if script.tolerated_failures() > 1 {
        let few = script.name(Nodes::RandomFollowers(script.tolerated_failures()));
        (script.isolate(few), few)
    } else {
        (script.isolate(Nodes::Leader), Nodes::Any)
    };
    let delay = script.delay(Packets::between(slow, slow), 0.08, 0.3);
    script.lasting(delay, 1.8, 3.0);
    script.end([cut]);
}

/// Leaders follow each other, and each reaches few nodes or none.
pub(super) fn each_new_leader(script: &mut Script<'_>) {
    script.uses(Fault::NewLeader);
    // Nodes report late that they lead. So their messages are made later still, and then dropped.
    let is_blind = script.profile.kinds.is_none();
    let delay = script.delay(Packets::default(), 0.15, 0.15);
    let slow = (is_blind && script.allows(Fault::Delay)).then(|| script.begin(delay));
    let mut former = None;
    for _ in 0..script.rng.u8(2..=4) {
        let (_, side) = script.side(Nodes::Leader);
        let mut rule = script.isolation(side);
        if slow.is_some() {
            rule = Step::on(side, Action::DropAndReset);
        }
        script.end(former.take());
        former = Some(script.begin(rule));
        script.wait_for(Event::LeaderElected);
        match script.rng.u8(0..4) {
            0 if is_blind => script.pause(0.1, 0.6),
            0 => let_leader_send_some(script),
            _ => {}
        }
    }
    script.wait_for(Event::Commit);
    script.end(former.into_iter().chain(slow));
}

/// Waits until the leader has sent a few packets.
pub(super) fn let_leader_send_some(script: &mut Script<'_>) {
    let every_nth = Some(script.rng.u8(2..8).into());
    script.wait_for(Packets { every_nth, ..Packets::larger_than(0).sent_by(Nodes::Leader) });
}

/// A deposed leader is elected again, with whatever it remembers, and loses its majority again.
pub(super) fn leader_returns(script: &mut Script<'_>) {
    let is_answered_late = script.chance(0.5);
    leader_returns_with(script, is_answered_late);
}

/// If it is answered late, the responses of its first term arrive in its second one.
pub(super) fn leader_returns_with(script: &mut Script<'_>, is_answered_late: bool) {
    let (leader, side) = script.side(Nodes::Leader);
    let cut = script.isolate(side);
    let followers = side.without(leader).filter(|_| is_answered_late && script.allows(Fault::Hold));
    let responses = MessageTarget::Of(Kind::AppendResponse).conditions(script);
    let held = followers.zip(responses).map(|(followers, responses)| {
        script.begin(Step::rule(responses.sent_by(followers).sent_to(leader), Action::Hold))
    });
    // Its log is then longer than that of its successor.
    if script.allows(Fault::Idle) && script.chance(0.7) {
        script.pause(0.4, 0.4);
        script.go_idle();
    }
    script.wait_for(Event::LeaderElected);
    script.end([cut]);
    // Those that were on its side still have its entries.
    let away = side.without(leader).map(|others| script.isolate(others));
    hand_over(script, leader);
    script.wait_for(Event::LeaderElected);
    // The names of one step are of different nodes.
    script.name(side);
    let mut second = vec![leader];
    second.extend((script.tolerated_failures() > 1).then(|| script.name(Nodes::ONE)));
    script.resume_load();
    let cut = script.isolate(Nodes::from_iter(second));
    script.end(held);
    script.pause(0.1, 0.3);
    script.end(away);
    script.wait_for(Event::Commit);
    script.let_clients_observe();
    script.end([cut]);
}

/// A fault stays, and the majority has to go on without the nodes that it has hit.
pub(super) fn expect_progress(script: &mut Script<'_>) {
    // The majority may need a node that has to catch up first.
    if script.allows(Fault::Cut) && script.chance(0.5) {
        leave_behind(script, |_| ());
    }
    let action = script.any_of(&[Action::Cut, Action::Kill, Action::Pause, Action::Crash]);
    script.until(Step::on(Nodes::Minority, action), Event::Commit);
    script.require(script.expects_progress());
}
