//! The steps of an episode in which one situation meets some faults.

use super::disturbance::{Disturbance, outlive_error};
use super::evidence::{Attempt, Evidence};
use super::file_points::Point;
use super::situation::{Scene, Situation};
use crate::fault::Fault;
use crate::moves::audits;
use crate::script::Script;
use crate::step::{Action, Event, FileAction, Step};
use raftq_common::host_fault::Operation;

/// A fault, and the file point that it waits for, if any.
pub(super) type Aim = (Disturbance, Option<Point>);

/// Adds the steps of the episode with this index.
pub(super) fn write(
    script: &mut Script<'_>,
    episode: usize,
    situation: Situation,
    aims: &[Aim],
) -> Vec<Attempt> {
    let mut scene = situation.prepare(script);
    script.stretch = 1;
    let mut attempts = Vec::new();
    for (fault, point) in aims {
        let (situation_shown_by, fault_shown_by) = if let Some(point) = point {
            at_point(script, &mut scene, point, *fault)
        } else {
            if !attempts.is_empty() {
                script.end(scene.holding_back.drain(..));
                scene.renew(script);
            }
            let acted = fault.meet(script, &mut scene);
            (scene.evidence.clone().unwrap_or_else(|| acted.clone()), acted)
        };
        attempts.push(Attempt {
            situation: situation.name().into(),
            point: point.as_ref().map(|it| it.name(situation)),
            fault: fault.name().into(),
            episode,
            situation_shown_by,
            fault_shown_by,
        });
    }
    let (node, is_down) = (scene.node, !scene.holding_back.is_empty());
    scene.finish(script);
    if !is_down && script.allows(Fault::Kill) && script.chance(0.2) {
        // The comparison of the nodes then shows what this one has stored.
        script.wait_until_done();
        script.wait_for_restart();
        script.let_clients_observe();
        script.lasting(Step::on(node, Action::Kill), 0.05, 0.05);
    } else if !situation.is_call() {
        audits::after_any_move(script);
    }
    // Faults end in the order of this step: those of the disk before the node starts.
    script.pause(0.0, 0.0);
    attempts
}

/// Returns what shows the point, and what shows the fault.
fn at_point(
    script: &mut Script<'_>,
    scene: &mut Scene,
    Point { file, is_after }: &Point,
    fault: Disturbance,
) -> (Evidence, Evidence) {
    script.uses(Fault::FilePoint);
    let action = match (fault, is_after) {
        (Disturbance::FailedWrite, _) => FileAction::Fail,
        (_, true) => FileAction::HoldAfter,
        (_, false) => FileAction::HoldBefore,
    };
    let disk = script.begin(Step::on_file(scene.node, file, action));
    let name = script.last_name();
    script.pause(0.0, 0.0);
    scene.begin(script);
    let shown_by = if action == FileAction::Fail {
        script.require(!is_after);
        script.pause(2.0, 2.0);
        outlive_error(script, scene, file.operation == Operation::Sync);
        (Evidence::Affected(name.clone()), Evidence::Affected(name))
    } else {
        script.is_starting = true;
        script.wait_for(Event::DiskHeld);
        // Its other threads go on.
        script.pause(0.02, 0.3);
        (Evidence::Held(name, file.clone()), fault.act(script, scene))
    };
    script.end([disk]);
    shown_by
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::editable_scenario::EditableScenario;
    use crate::script::ClusterProfile;
    use crate::survivable::Harm;
    use crate::{blame, step, yaml};
    use raftq_common::file_operations::FileOperation;
    use raftq_core::wire::Kind;
    use serde_json::json;

    #[test]
    fn every_pair_is_a_valid_scenario_from_which_shrink_reads_the_same_faults() {
        let point = Point { file: FileOperation::new(Operation::Rename, "$a/1"), is_after: false };
        let at_point = Disturbance::AT_POINTS.map(|it| (it, Some(point.clone())));
        let aims: Vec<_> = Disturbance::all().map(|it| (it, None)).chain(at_point).collect();
        let mut count = 0;
        for (nodes, has_protocol) in [(1, true), (3, false), (4, true)] {
            let profile = ClusterProfile {
                nodes,
                election_ms: 400,
                is_measured: true,
                stretches: [].into(),
                recovery_ms: 10_000,
                kinds: has_protocol.then(|| Kind::ALL.into()),
                background: Harm::None,
                faults: Fault::all().filter(|it| *it != Fault::Progress).collect(),
            };
            for (at, aim) in Situation::all().flat_map(|at| aims.iter().map(move |it| (at, it))) {
                let mut script = Script::new(&profile, 0, count);
                write(&mut script, 0, at, &vec![aim.clone(); at.faults_at_once().min(2)]);
                let planned = blame::family(&script.used);
                let Some(steps) = script.finish() else { continue };
                let scenario = json!({
                    "cluster": { "adapter": "etcd", "nodes": nodes, "sync_after_start": true },
                    "load": { "workload": "set" },
                    "steps": step::episode(&steps).collect::<Vec<_>>(),
                });
                yaml::load(&scenario).unwrap_or_else(|it| panic!("{}", it.render(false)));
                let read = EditableScenario::read(&scenario).expect("a scenario");
                assert_eq!(blame::family(&blame::of_scenario(&read)), planned, "{at:?} {aim:?}");
                count += 1;
            }
        }
        assert!(count > 1_000, "{count}");
    }
}
