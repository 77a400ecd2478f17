//! The episodes with which a hunt begins. They test what every Raft has to get right, which drawn
//! moves take several times as long to do.

use super::super::script::Script;
use super::{Move, messages, nodes};
use serde_json::json;

/// The moves of the first episodes of a hunt's n-th run, from 0.
pub(in super::super) fn of_run(run: u64) -> Vec<Move> {
    match run {
        0 => vec![
            Move::new("depose the leader", 0.0, depose),
            Move::new("lose all that is not synced", 0.0, lose_unsynced),
            Move::new(messages::RESTART_VOTER, 0.0, |it| messages::restart_voter_after(it, true)),
            Move::new("let a node stand that is behind", 0.0, stand_behind),
            Move::new(messages::RESTART_VOTER, 0.0, |it| messages::restart_voter_after(it, false)),
        ],
        // This run has the most writes.
        1 => (0..2).map(|_| Move::new("kill often", 0.0, nodes::kill_often)).collect(),
        _ => Vec::new(),
    }
}

/// A deposed leader must not respond, whatever its clock says.
fn depose(script: &mut Script<'_>) {
    let cut = script.isolate("leader");
    let jump = json!({ "node": "leader", "do": { "clock": { "jump": "-1h" } } });
    let clock = script.allows("clock").then(|| script.begin("clock", jump));
    script.wait_for("commit");
    script.pause(0.6, 0.6);
    script.end(clock.into_iter().chain([cut]));
}

/// What was acknowledged is stored.
fn lose_unsynced(script: &mut Script<'_>) {
    if script.allows("failed_sync") && script.allows("power_failure") {
        return nodes::fail_syncs_of(script, "any");
    }
    nodes::restart(script, &"any".into());
    script.wait_for_restart();
}

/// A node that has missed writes must not lead, also if its term is from before a restart.
fn stand_behind(script: &mut Script<'_>) {
    if script.allows("pause") {
        script.until(json!({ "node": "leader", "do": "pause" }), "commit");
        script.pause(0.3, 0.3);
    }
    let (behind, others) = (script.name("random"), script.name("rest"));
    let cut = script.isolate(behind);
    script.uses("kill");
    script.lasting(json!({ "node": "any", "do": "kill" }), 0.05, 0.05);
    script.wait_for_restart();
    script.pause(0.4, 0.4);
    script.end([cut]);
    script.lasting(json!({ "node": others, "do": "kill" }), 0.3, 0.3);
    script.wait_for_restart();
}
