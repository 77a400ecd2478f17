//! Moves that change what the clients send.

use super::super::script::Script;
use super::super::step::{Action, Event, Nodes, Step};
use super::links;
use raftq_core::rules::table::steps::LoadChange;

/// A leader that is cut off gets a long tail of entries, which it has to drop when it returns.
pub(super) fn burst_at_cut_leader(script: &mut Script<'_>) {
    script.resume_load();
    let (leader, side) = script.side(Nodes::Leader);
    let cut = script.isolate(side);
    script.lasting(Step::on_load(LoadChange::Burst), 0.5, 1.5);
    script.wait_for(Event::Commit);
    script.end([cut]);
    if script.allows(Action::Kill.into()) && script.chance(0.4) {
        script.pause(0.0, 0.5);
        script.restart(leader);
    }
}

/// The leader changes while nothing is written. No new entry then corrects what a read returns.
pub(super) fn only_reads(script: &mut Script<'_>) {
    script.resume_load();
    let reads = script.begin(Step::on_load(LoadChange::Reads));
    if script.profile.nodes > 2 && script.chance(0.6) {
        let rule = script.isolation(Nodes::Minority);
        script.until_elected(rule);
    } else {
        let nodes = script.pick(&[Nodes::Leader, Nodes::Any]);
        script.restart(nodes);
        script.pause(2.0, 3.0);
    }
    script.let_clients_observe();
    script.end([reads]);
}

/// The leader changes while nothing is read. Some systems catch up only for a read.
pub(super) fn only_writes(script: &mut Script<'_>) {
    script.resume_load();
    let writes = script.begin(Step::on_load(LoadChange::Writes));
    links::cut_off_leader(script);
    script.end([writes]);
}
