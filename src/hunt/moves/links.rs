//! Moves that cut and delay links.

use super::super::script::Script;
use super::super::target_messages::{hand_over, leave_behind};
use serde_json::{Value, json};

/// Separates nodes from the others in any way.
fn separation(script: &mut Script<'_>, nodes: &Value) -> (&'static str, Value) {
    script.require(script.stage.nodes > 2);
    let fault = script.any_of(&["cut", "cut", "hold", "reject"]);
    (fault, json!({ "between": [nodes, "rest"], "do": fault }))
}

pub(super) fn cut_off_leader(script: &mut Script<'_>) {
    let (_, side) = script.side("leader");
    let (fault, rule) = separation(script, &side);
    let cut = script.begin(fault, rule);
    script.wait_for("commit");
    script.linger();
    script.end([cut]);
}

pub(super) fn cut_off_followers(script: &mut Script<'_>) {
    let (_, side) = script.side("random follower");
    let (_, rule) = separation(script, &side);
    script.lasting(rule, 0.3, 1.5);
}

/// A cluster with an even number of nodes is split, so that no side has a majority.
pub(super) fn split_in_halves(script: &mut Script<'_>) {
    script.require(script.stage.nodes.is_multiple_of(2));
    let mut half = vec![script.name("leader")];
    half.extend((1..script.stage.nodes / 2).map(|_| script.name("random")));
    let fault = script.any_of(&["cut", "hold"]);
    script.until_elected(fault, json!({ "between": [half, "rest"], "do": fault }), 1.5);
}

/// Any set of links.
pub(super) fn cut_some(script: &mut Script<'_>) {
    script.require(script.stage.nodes > 2);
    let mut all = vec![script.name("leader")];
    all.extend((1..script.stage.nodes.min(7)).map(|_| script.name("random")));
    let mut cuts = Vec::new();
    for (i, one) in all.iter().enumerate() {
        let others: Vec<_> = all[i + 1..].iter().filter(|_| script.chance(0.5)).collect();
        if !others.is_empty() {
            cuts.push(script.begin("bridge", json!({ "between": [one, others], "do": "cut" })));
        }
    }
    script.require(!cuts.is_empty());
    script.may_wait_for("leader_elected", 1.5);
    script.linger();
    script.end(cuts);
}

pub(super) fn one_way(script: &mut Script<'_>) {
    script.require(script.stage.nodes > 2);
    let (side, node) = (script.pick(&["from", "to"]), script.pick(&["leader", "leader", "random"]));
    script.until_elected("one_way", json!({ side: node, "do": "cut" }), 1.5);
}

/// A deposed leader reaches some nodes again, but not its successor.
pub(super) fn heal_some(script: &mut Script<'_>) {
    let old = script.name("leader");
    let rule = script.isolation(old.as_str());
    script.until(rule, "commit");
    script.uses("bridge");
    let away = if script.stage.nodes > 3 && script.chance(0.3) { "minority" } else { "leader" };
    script.lasting(json!({ "between": [old, away], "do": "cut" }), 0.6, 1.5);
}

pub(super) fn lose_packets(script: &mut Script<'_>) {
    script.require(script.stage.nodes > 2);
    script.uses("loss");
    let node = script.pick(&["leader", "random"]);
    script.lasting(json!({ "between": [node, "rest"], "do": { "loss": "25%" } }), 1.0, 2.5);
}

/// Nodes that have lost the leader hear each other late: a minority, or all of them.
pub(super) fn slow_election(script: &mut Script<'_>) {
    let (cut, slow) = if script.spare() > 1 {
        let few = script.name(format!("random {} followers", script.spare()));
        (script.isolate(few.as_str()), few)
    } else {
        (script.isolate("leader"), "any".to_owned())
    };
    script.uses("delay");
    let delay = script.time(0.08, 0.3);
    script.lasting(json!({ "between": [slow, slow], "do": { "delay": delay } }), 1.8, 3.0);
    script.end([cut]);
}

/// Leaders follow each other, and each reaches few nodes or none.
pub(super) fn each_new_leader(script: &mut Script<'_>) {
    script.uses("new_leader");
    // Nodes report late that they lead. So their messages are made later still, and then dropped.
    let is_blind = script.stage.kinds.is_none();
    let delay = json!({ "do": { "delay": script.time(0.15, 0.15) } });
    let slow = (is_blind && script.allows("delay")).then(|| script.begin("delay", delay));
    let mut former = None;
    for _ in 0..script.rng.u8(2..=4) {
        let (_, side) = script.side("leader");
        let mut rule = script.isolation(side);
        if slow.is_some() {
            rule["do"] = json!({ "drop": { "heal": "reset" } });
        }
        script.end(former.take());
        former = Some(script.begin("cut", rule));
        script.wait_for("leader_elected");
        match script.rng.u8(0..4) {
            0 if is_blind => script.pause(0.1, 0.6),
            0 => {
                let nth = script.rng.u8(2..8);
                script.wait_for(json!({ "from": "leader", "payload": ">0", "every_nth": nth }));
            }
            _ => {}
        }
    }
    script.wait_for("commit");
    script.end(former.into_iter().chain(slow));
}

/// A deposed leader is elected again, with whatever it remembers, and loses its majority again.
pub(super) fn leader_returns(script: &mut Script<'_>) {
    let (leader, side) = script.side("leader");
    let cut = script.isolate(side.clone());
    // Its log is then longer than that of its successor.
    if script.allows("idle") && script.chance(0.7) {
        script.pause(0.4, 0.4);
        script.go_idle();
    }
    script.wait_for("leader_elected");
    script.end([cut]);
    // Those that were on its side still have its entries.
    let away = side.get(1).map(|others| script.isolate(others.clone()));
    hand_over(script, &leader);
    script.wait_for("leader_elected");
    // The names of one step are of different nodes.
    script.name(side);
    let mut second = vec![leader];
    second.extend((script.spare() > 1).then(|| script.name("random")));
    script.wake();
    let cut = script.isolate(second);
    script.pause(0.1, 0.3);
    script.end(away);
    script.wait_for("commit");
    script.linger();
    script.end([cut]);
}

/// A fault stays, and the majority has to go on without the nodes that it has hit.
pub(super) fn expect_progress(script: &mut Script<'_>) {
    script.require(script.can_expect());
    // The majority may need a node that has to catch up first.
    if script.allows("cut") && script.chance(0.5) {
        leave_behind(script, |_| ());
    }
    let step = match script.any_of(&["cut", "kill", "pause", "crash"]) {
        "cut" => script.isolation("minority"),
        fault => json!({ "node": "minority", "do": fault }),
    };
    script.expect(step);
}
