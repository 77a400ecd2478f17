//! Moves that change the members. `heal` brings back those that were removed, without their data.

use super::super::script::Script;
use serde_json::json;

fn allow(script: &mut Script<'_>) {
    script.uses("replace");
    // What an earlier move has changed is unknown until the cluster is healed.
    let is_first = !std::mem::replace(&mut script.has_changed_members, true);
    script.require(script.stage.nodes > 2 && is_first);
}

/// A leader that has just lost its majority is asked to remove two nodes, and may accept one.
pub(super) fn remove_during_cut(script: &mut Script<'_>) {
    allow(script);
    let leader = script.name("leader");
    let mut side = vec![leader.clone()];
    side.extend((1..script.spare()).map(|_| script.name("random")));
    let nodes = script.name("random 2");
    let cut = script.isolate(side);
    script.step(json!({ "node": nodes, "do": "remove", "via": leader }));
    script.wait_for("commit");
    script.linger();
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
        let rule = script.isolation("leader");
        script.until(rule, "leader_elected");
    }
    let node = script.pick(&["leader", "random follower"]);
    script.step(json!({ "node": node, "do": "remove", "via": "leader" }));
    script.pause(0.0, 0.3);
    let rule = script.isolation("minority");
    script.until_elected("cut", rule, 1.5);
}

/// A node is replaced by an empty one, while the cluster is undisturbed or changes its leader.
pub(super) fn replace(script: &mut Script<'_>) {
    allow(script);
    let node = script.pick(&["leader", "random follower", "random follower", "random follower"]);
    script.step(json!({ "node": node, "do": "replace" }));
    if script.chance(0.3) {
        script.pause(0.0, 0.5);
        let rule = script.isolation("leader");
        script.until_elected("cut", rule, 1.5);
    }
}

/// A node comes back without a vote, and gets it while another one is cut off.
pub(super) fn add_learner(script: &mut Script<'_>) {
    allow(script);
    script.uses("learner");
    let node = script.name("random follower");
    for action in ["remove", "add learner", "promote"] {
        script.step(json!({ "node": node, "do": action }));
    }
    script.pause(0.0, 2.0);
    let away = script.pick(&["leader", "random"]);
    let rule = script.isolation(away);
    script.until_elected("cut", rule, 1.5);
}
