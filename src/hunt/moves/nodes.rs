//! Moves that act on processes and hosts.

use super::super::script::{FIRST_START, Script};
use super::super::target_messages;
use super::audits;
use serde_json::json;

pub(super) fn end_some(script: &mut Script<'_>) {
    let fault = script.any_of(&["kill", "crash", "stop", "power_failure"]);
    let node = script.pick(&["leader", "minority", "random"]);
    if audits::is_possible(script) && script.chance(0.5) {
        let node = &script.name(node).into();
        script.lasting(json!({ "node": node, "do": fault }), 0.0, 0.0);
        let deaf = audits::deafen(script, node);
        script.is_starting = true;
        return audits::listen(script, node, deaf);
    }
    script.lasting(json!({ "node": node, "do": fault }), 0.1, 1.5);
    // It may still be reading its log.
    if script.allows("stop") && script.chance(0.2) {
        script.pause(0.1, 0.5);
        script.lasting(json!({ "node": "random", "do": "stop" }), 0.1, 0.1);
    }
}

/// All nodes end at once, and some may come back later than the others.
pub(super) fn end_all(script: &mut Script<'_>) {
    let is_slow = script.stage.nodes > 2 && script.allows("cut") && script.chance(0.5);
    let away = is_slow.then(|| script.isolate("minority"));
    script.restart(&"any".into());
    script.wait_for_next_leader();
    script.end(away);
}

pub(super) fn end_after_write(script: &mut Script<'_>) {
    script.uses("kill_after_write");
    script.wait_for("write_answered");
    script.uses("kill");
    let fault =
        if script.allows("power_failure") && script.chance(0.5) { "power_failure" } else { "kill" };
    script.lasting(json!({ "node": "any", "do": fault }), 0.05, 0.05);
    script.wait_for_restart();
}

/// Nodes end right after their n-th sync or rename, while they store entries, a vote or a snapshot.
pub(super) fn end_at_disk(script: &mut Script<'_>) {
    let (after, most) = script.pick(&[("sync", 8), ("sync", 3), ("rename", 2)]);
    let hang = json!({ "disk": { "hang": { "after": after, "count": script.rng.u8(1..=most) } } });
    let (cause, can_cut) = (script.rng.u8(0..3), script.stage.nodes > 2 && script.allows("cut"));
    let nodes = match cause {
        0 if can_cut => target_messages::leave_behind(script, |_| ()),
        _ => {
            let nodes = script.pick(&["leader", "random", "majority", "any"]);
            script.name(nodes)
        }
    };
    let hanging =
        script.begin("hanging_disk", json!({ "node": nodes, "do": hang, "optional": true }));
    if cause == 1 && can_cut {
        let rule = script.isolation("leader");
        script.lasting(rule, 1.0, 1.5);
    } else {
        script.pause(0.4, 1.0);
    }
    let fault = script.any_of(&["kill", "power_failure"]);
    let down = script.begin(fault, json!({ "node": nodes, "do": fault }));
    script.pause(0.1, 0.1);
    script.end([hanging, down]);
    script.wait_for_restart();
}

/// A node may be killed at any instant. With many writes, it is often in the middle of one. Only
/// the last kill may hit the leader, since writes stop until the next election.
pub(super) fn kill_often(script: &mut Script<'_>) {
    script.uses("kill_often");
    script.uses("kill");
    for left in (0..script.rng.u8(4..8)).rev() {
        let node = if left > 0 && script.stage.nodes > 2 { "random 1 followers" } else { "random" };
        let node = script.name(node);
        script.lasting(json!({ "node": node, "do": "kill" }), 0.05, 0.05);
        if script.stage.kinds.is_some() && left > 0 && script.stage.nodes > 2 {
            // It is killed again as soon as it stores entries.
            script.is_starting = true;
            script.wait_for(json!({ "from": node, "message": "append_answer", "granted": true }));
            script.pause(0.0, 0.1);
        } else {
            script.pause(0.5, 1.0);
        }
    }
}

/// The power fails before the kernel has written what the nodes have set up in their first start.
pub(super) fn end_after_first_start(script: &mut Script<'_>) {
    script.uses(FIRST_START);
    script.uses("power_failure");
    script.lasting(json!({ "node": "any", "do": "power_failure" }), 0.05, 0.05);
    script.wait_for_restart();
}

/// The leader goes on as if nothing had happened, and may not hear of its successor at once.
pub(super) fn pause_leader(script: &mut Script<'_>) {
    let leader = script.name("leader");
    let paused = script.begin("pause", json!({ "node": leader, "do": "pause" }));
    script.wait_for("commit");
    script.linger();
    script.end([paused]);
    if script.allows("cut") && script.chance(0.5) {
        let rule = script.isolation(leader);
        script.lasting(rule, 0.3, 0.6);
    }
}

/// A wall clock jumps. Raft's safety does not depend on it, but that of a lease may.
pub(super) fn change_clock(script: &mut Script<'_>) {
    let (node, jump) =
        (script.pick(&["leader", "leader", "any"]), script.pick(&["-1h", "-1h", "+1h"]));
    let can_cut = script.stage.nodes > 2 && script.allows("cut");
    let cut = can_cut.then(|| script.isolate("leader"));
    let clock = script.begin("clock", json!({ "node": node, "do": { "clock": { "jump": jump } } }));
    script.wait_for("commit");
    script.pause(0.3, 0.8);
    script.end(cut.into_iter().chain([clock]));
}

/// Syncs fail, and then the power does.
pub(super) fn fail_syncs(script: &mut Script<'_>) {
    let nodes = script.pick(&["any", "any", "leader", "majority"]);
    fail_syncs_of(script, nodes);
}

pub(super) fn fail_syncs_of(script: &mut Script<'_>, nodes: &str) {
    let nodes = script.name(nodes);
    let fault = json!({ "node": nodes, "do": { "disk": { "error": "sync" } }, "optional": true });
    let failing = script.begin("failed_sync", fault);
    script.pause(0.3, 0.6);
    let down = script.begin("power_failure", json!({ "node": nodes, "do": "power_failure" }));
    script.pause(0.1, 0.1);
    script.end([failing, down]);
    script.wait_for_restart();
}

pub(super) fn slow_host(script: &mut Script<'_>) {
    let fault = script.any_of(&["slow_disk", "hanging_disk", "cpu"]);
    let (node, action) = match fault {
        "slow_disk" => (&["any", "leader"], json!({ "disk": { "slow": script.time(0.02, 0.1) } })),
        "hanging_disk" => (&["leader", "random"], json!({ "disk": "hang" })),
        _ => (&["leader", "random"], json!({ "cpu": "1%" })),
    };
    let node = script.pick(node);
    let slow = script.begin(fault, json!({ "node": node, "do": action, "optional": true }));
    script.pause(0.5, 2.0);
    // What was acknowledged meanwhile has to be stored.
    if fault == "slow_disk" && script.allows("power_failure") && script.chance(0.5) {
        script.lasting(json!({ "node": "any", "do": "power_failure" }), 0.1, 0.1);
    }
    script.end([slow]);
}

/// Leadership is transferred, also to a node that lags, or is away, or by a leader that is lost.
pub(super) fn hand_over(script: &mut Script<'_>) {
    script.require(script.stage.nodes > 2);
    let (leader, heir) = (script.name("leader"), script.name("random"));
    if script.allows("cut") && script.chance(0.55) {
        let cut = script.isolate(heir.as_str());
        script.pause(0.1, 0.4);
        if script.chance(0.5) {
            target_messages::hand_over(script, &heir);
            script.pause(0.2, 0.2);
            script.wait_for("commit");
            return script.end([cut]);
        }
        script.end([cut]);
    }
    target_messages::hand_over(script, &heir);
    script.wait_for(if script.stage.kinds.is_some() { "election_started" } else { "term_change" });
    if script.allows("cut") && script.chance(0.6) {
        let away = if script.chance(0.6) { leader } else { heir };
        let cut = script.isolate(away);
        script.wait_for("commit");
        script.linger();
        script.end([cut]);
    }
}

/// A node ends while it rewrites its files.
pub(super) fn tidy(script: &mut Script<'_>) {
    let (action, node) = (script.any_of(&["compact", "defragment"]), script.name("random"));
    script.step(json!({ "node": node, "do": action }));
    script.pause(0.0, 0.2);
    if !audits::perhaps(script, &node, 0.4) && script.allows("kill") {
        script.restart(&node.into());
    }
}

/// Two releases run side by side for a while.
pub(super) fn upgrade(script: &mut Script<'_>) {
    script.uses("upgrade");
    let node = script.pick(&["leader", "random", "any"]);
    script.step(json!({ "node": node, "do": "upgrade" }));
}
