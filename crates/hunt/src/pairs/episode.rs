//! The steps of an episode in which one situation meets some faults.

use super::attempt::Attempt;
use super::disturbance::{Disturbance, outlive_error};
use super::evidence::Evidence;
use super::file_points::row_of;
use super::situation::{Scene, Situation};
use crate::fault::Fault;
use crate::moves::audits;
use crate::script::Script;
use crate::step::{Action, Event, FileAction, Nodes, Step};
use raftq_common::file_operations::FilePoint;
use raftq_common::host_fault::Operation;

/// How many points a sweep may come upon, beside those that it aims at.
const UNPLANNED_MAX: usize = 20;

/// What an episode does in its situation.
#[derive(Clone, Debug)]
pub(super) enum Aim {
    /// One fault after the other.
    Faults(Vec<Disturbance>),
    /// One fault at one file point.
    AtPoint(Disturbance, FilePoint),
    /// A crash at each point that the node reaches, also in its recoveries.
    Sweep { fault: Disturbance, expected: Vec<FilePoint>, except: Vec<FilePoint> },
}

/// Adds the steps of the episode with this index.
pub(super) fn write(
    script: &mut Script<'_>,
    episode: usize,
    situation: Situation,
    aim: Aim,
) -> Vec<Attempt> {
    let mut scene = situation.prepare(script);
    script.stretch = 1;
    let attempt =
        |fault: Disturbance, point: Option<&FilePoint>, shown_by: (Evidence, Evidence)| Attempt {
            situation: situation.name().into(),
            point: point.map(|it| row_of(it, situation.name())),
            fault: fault.name().into(),
            episode,
            situation_shown_by: shown_by.0,
            fault_shown_by: shown_by.1,
        };
    let attempts = match aim {
        Aim::Faults(faults) => {
            let meet = |(i, fault): (usize, Disturbance)| {
                if i > 0 {
                    script.end(scene.holding_back.drain(..));
                    scene.renew(script);
                }
                let acted = fault.meet(script, &mut scene);
                attempt(fault, None, (scene.evidence.clone().unwrap_or(acted.clone()), acted))
            };
            faults.into_iter().enumerate().map(meet).collect()
        }
        Aim::AtPoint(fault, point) => {
            vec![attempt(fault, Some(&point), at_point(script, &mut scene, &point, fault))]
        }
        Aim::Sweep { fault, expected, except } => {
            let step = sweep(script, &mut scene, fault, expected.len() + UNPLANNED_MAX, except);
            let ended = |it: &FilePoint| Evidence::EndedAt(step.clone(), it.clone());
            expected.iter().map(|it| attempt(fault, Some(it), (ended(it), ended(it)))).collect()
        }
    };
    let (node, is_down) = (scene.node, !scene.holding_back.is_empty());
    scene.finish(script);
    if !is_down && script.allows(Fault::Kill) && script.chance(0.2) {
        restart_and_compare(script, node);
    } else if !situation.is_call() {
        audits::after_any_move(script);
    }
    // Faults end in the order of this step: those of the disk before the node starts.
    script.pause(0.0, 0.0);
    attempts
}

/// Shows what a node has stored, and whether it catches up before a write can repair it.
fn restart_and_compare(script: &mut Script<'_>, node: Nodes) {
    script.wait_until_done();
    script.wait_for_restart();
    script.let_clients_observe();
    let restart = |it: &mut Script<'_>| it.lasting(Step::on(node, Action::Kill), 0.05, 0.05);
    script.go_idle();
    if !script.is_idle() {
        return restart(script);
    }
    script.pause_for_work(0.2, 0.2);
    script.compare();
    restart(script);
    script.compare();
}

/// Ends a node at up to so many points. Returns the name of the step that holds it.
fn sweep(
    script: &mut Script<'_>,
    scene: &mut Scene,
    fault: Disturbance,
    count: usize,
    except: Vec<FilePoint>,
) -> String {
    let hold = script.begin(Step::on_each_point(scene.node, except));
    let name = script.last_name();
    script.pause(0.0, 0.0);
    scene.begin(script);
    script.is_starting = true;
    // After a wait in vain there is no `sender`, so all further steps on it are skipped.
    let on_sender = |action| Step::on(Nodes::Sender, action).optional();
    for i in 0..count {
        let meanwhile = if i == 0 { Step::default() } else { on_sender(Action::TraceDisk) };
        script.until(meanwhile, Event::DiskHeld);
        // Its other threads go on.
        script.pause_for_work(0.0, 0.05);
        let crash = fault.step(script, Nodes::Sender, None).optional();
        script.lasting(crash, 0.0, 0.0);
    }
    script.end([hold]);
    name
}

/// Returns what shows the point, and what shows the fault.
fn at_point(
    script: &mut Script<'_>,
    scene: &mut Scene,
    FilePoint { file, is_after }: &FilePoint,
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
        script.pause_for_work(2.0, 2.0);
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
        let point =
            FilePoint { file: FileOperation::new(Operation::Rename, "$a/1"), is_after: false };
        let (expected, except) = (vec![point.clone()], vec![point.clone()]);
        let sweep = Aim::Sweep { fault: Disturbance::TornWrite, expected, except };
        let aims = |at: Situation| {
            let faults = move |it| Aim::Faults(vec![it; at.faults_at_once().min(2)]);
            let at_point = Disturbance::AT_POINTS.map(|it| Aim::AtPoint(it, point.clone()));
            Disturbance::all().map(faults).chain(at_point).chain([sweep.clone()])
        };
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
                workloads: ["watch", "lock"].map(String::from).into(),
                faults: Fault::all().filter(|it| *it != Fault::Progress).collect(),
            };
            for (at, aim) in Situation::all().flat_map(|at| aims(at).map(move |it| (at, it))) {
                let mut script = Script::new(&profile, 0, count);
                write(&mut script, 0, at, aim.clone());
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
