//! Moves that change the members. `heal` brings back those that were removed, without their data.

use super::super::fault::Fault;
use super::super::script::Script;
use super::super::step::{Action, Event, Nodes, Packets, Step};

fn allow(script: &mut Script<'_>) {
    // What an earlier move has changed is unknown until the cluster is healed.
    let is_first = !script.used.contains(&Fault::Replace);
    script.require(script.profile.nodes > 2 && is_first);
}

/// A leader that has just lost its majority is asked to remove two nodes, and may accept one.
pub(super) fn remove_during_cut(script: &mut Script<'_>) {
    allow(script);
    let leader = script.name(Nodes::Leader);
    let mut side = vec![leader];
    side.extend((1..script.tolerated_failures()).map(|_| script.name(Nodes::ONE)));
    let nodes = script.name(Nodes::Random(2));
    let cut = script.isolate(Nodes::from_iter(side));
    script.step(Step::on(nodes, Action::Remove).via(leader));
    // A leader that wrongly commits by itself must not end the cut before it has a rival.
    script.wait_for(Event::LeaderElected);
    script.wait_for(Event::Commit);
    script.let_clients_observe();
    script.end([cut]);
    // The leader learns that its change is void, and may be needed at once.
    if script.chance(0.4) {
        script.pause(0.3, 0.6);
        script.change_leader();
    }
}

/// A node is removed, also the leader itself, and is not stopped.
pub(super) fn let_removed_run(script: &mut Script<'_>) {
    allow(script);
    if script.chance(0.3) {
        let rule = script.isolation(Nodes::Leader);
        script.until(rule, Event::LeaderElected);
    }
    let node = script.pick(&[Nodes::Leader, Nodes::FOLLOWER]);
    script.step(Step::on(node, Action::Remove).via(Nodes::Leader));
    script.pause(0.0, 0.3);
    let rule = script.isolation(Nodes::Minority);
    script.until_elected(rule);
}

/// A node is replaced by an empty one, while the cluster is undisturbed or changes its leader.
pub(super) fn replace(script: &mut Script<'_>) {
    if script.allows(Fault::Delay) && script.chance(0.4) {
        return replace_slowly(script);
    }
    allow(script);
    let node = script.pick(&[Nodes::Leader, Nodes::FOLLOWER, Nodes::FOLLOWER, Nodes::FOLLOWER]);
    script.step(Step::on(node, Action::Replace));
    if script.chance(0.3) {
        script.pause(0.0, 0.5);
        let rule = script.isolation(Nodes::Leader);
        script.until_elected(rule);
    }
}

/// The new node is behind a slow link, so the leader goes on, and may compact, while it joins.
pub(super) fn replace_slowly(script: &mut Script<'_>) {
    allow(script);
    let node = script.name(Nodes::FOLLOWER);
    let delay = script.delay(Packets::default().sent_to(node), 0.2, 0.3);
    let slow = script.begin(delay);
    script.step(Step::on(node, Action::Replace));
    script.let_clients_observe();
    script.end([slow]);
}
