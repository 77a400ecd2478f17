//! The steps of an episode in which one situation meets some faults.

use super::attempt::Attempt;
use super::disturbance::{Disturbance, after_error, outlive_error};
use super::evidence::Evidence;
use super::file_points::row_of;
use super::situation::{Scene, Situation, isolate_past_compaction, packets};
use crate::fault::Fault;
use crate::moves::audits;
use crate::script::{ActiveStep, Script};
use crate::step::{Action, Event, FileAction, Nodes, Step};
use crate::target_messages::MessageTarget;
use raftq_common::file_operations::FilePoint;
use raftq_common::host_fault::Operation;
use raftq_core::wire::Kind;

/// How many points a sweep may come upon, beside those that it aims at.
const UNPLANNED_MAX: usize = 20;

/// What an episode does in its situation.
#[derive(Clone, Debug)]
pub(crate) enum Aim {
    /// One fault after the other.
    Faults(Vec<Disturbance>),
    /// One fault while the node is held at a file point.
    AtPoint(Disturbance, FilePoint),
    /// One error at each of these points, while the node is restarted again and again.
    Errors(Vec<FilePoint>),
    /// A crash at each point that the node reaches, also in its recoveries.
    Sweep { fault: Disturbance, expected: Vec<FilePoint>, except: Vec<FilePoint> },
}

impl Aim {
    /// One fault at one file point.
    pub(crate) fn at(fault: Disturbance, point: FilePoint) -> Self {
        match fault {
            Disturbance::FailedWrite => Self::Errors(vec![point]),
            _ => Self::AtPoint(fault, point),
        }
    }

    /// Whether the node may lose its term or its vote. A leader would hide that loss.
    pub(super) fn endangers_vote(&self, situation: Situation) -> bool {
        situation.stores_vote() && matches!(self, Self::AtPoint(it, _) if it.is_crash())
    }

    /// Whether two procedures work on the files of the node. Only a start reads the result.
    pub(super) fn has_overlap(&self, situation: Situation) -> bool {
        match self {
            Self::Faults(all) => situation.rewrites() && all.iter().any(|it| it.is_procedure()),
            Self::AtPoint(fault, _) => fault.is_procedure(),
            Self::Errors(_) | Self::Sweep { .. } => false,
        }
    }
}

/// Adds the steps of the episode with this index.
pub(crate) fn write(
    script: &mut Script<'_>,
    episode: usize,
    situation: Situation,
    aim: Aim,
) -> Vec<Attempt> {
    let mut scene = situation.prepare(script);
    let needs_restart = aim.has_overlap(situation) || script.chance(0.2);
    let needs_audit = aim.endangers_vote(situation) && audits::is_possible(script);
    let attempts = apply(script, episode, &mut scene, aim);
    let (node, is_down) = (scene.node, !scene.holding_back.is_empty());
    scene.finish(script);
    if needs_audit {
        audits::at_start(script, node);
    } else if !is_down && script.allows(Fault::Kill) && needs_restart {
        restart_and_compare(script, node);
    } else if !situation.is_call() {
        audits::after_any_move(script);
    }
    // Faults end in the order of this step: those of the disk before the node starts.
    script.pause(0.0, 0.0);
    attempts
}

/// Adds the steps of the faults in a scene that is prepared.
pub(super) fn apply(
    script: &mut Script<'_>,
    episode: usize,
    scene: &mut Scene,
    aim: Aim,
) -> Vec<Attempt> {
    let situation = scene.situation;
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
    match aim {
        Aim::Faults(faults) => {
            if faults != [Disturbance::Trace] {
                scene.maybe_slow_down(script);
            }
            let meet = |(i, fault): (usize, Disturbance)| {
                if i > 0 {
                    script.end(scene.holding_back.drain(..));
                    scene.renew(script);
                }
                let acted = fault.meet(script, scene);
                attempt(fault, None, (scene.evidence.clone().unwrap_or(acted.clone()), acted))
            };
            faults.into_iter().enumerate().map(meet).collect()
        }
        Aim::AtPoint(fault, point) => {
            vec![attempt(fault, Some(&point), at_point(script, scene, &point, fault))]
        }
        Aim::Errors(points) => {
            let shown_by = fail_each(script, scene, &points).into_iter();
            let fault = Disturbance::FailedWrite;
            let attempt = |(it, by): (_, Evidence)| attempt(fault, Some(it), (by.clone(), by));
            points.iter().zip(shown_by).map(attempt).collect()
        }
        Aim::Sweep { fault, expected, except } => {
            let step = sweep(script, scene, fault, expected.len() + UNPLANNED_MAX, except);
            let ended = |it: &FilePoint| Evidence::EndedAt(step.clone(), it.clone());
            expected.iter().map(|it| attempt(fault, Some(it), (ended(it), ended(it)))).collect()
        }
    }
}

/// Shows what a node has stored, and whether it catches up before a write can repair it.
pub(super) fn restart_and_compare(script: &mut Script<'_>, node: Nodes) {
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

/// Lets each of these operations fail once. Returns what shows that for each.
fn fail_each(script: &mut Script<'_>, scene: &mut Scene, points: &[FilePoint]) -> Vec<Evidence> {
    script.uses(Fault::FilePoint);
    script.require(points.iter().all(|it| !it.is_after));
    let has_sync = points.iter().any(|it| it.file.operation == Operation::Sync);
    let fail = |it: &FilePoint| {
        let rule = script.begin(Step::on_file(scene.node, &it.file, FileAction::Fail));
        (rule, Evidence::Affected(script.last_name()))
    };
    let (rules, shown_by): (Vec<_>, Vec<_>) = points.iter().map(fail).unzip();
    script.pause(0.0, 0.0);
    scene.begin(script);
    // An error may end the procedure or the process, so the later points need another start.
    for _ in 1..points.len() {
        script.pause_for_work(1.0, 1.5);
        let end = after_error(has_sync).step(script, scene.node, None).optional();
        script.lasting(end, 0.0, 0.0);
    }
    script.pause_for_work(2.0, 2.0);
    outlive_error(script, scene, has_sync);
    script.end(rules);
    shown_by
}

/// Returns what shows the point, and what shows the fault.
fn at_point(
    script: &mut Script<'_>,
    scene: &mut Scene,
    FilePoint { file, is_after }: &FilePoint,
    fault: Disturbance,
) -> (Evidence, Evidence) {
    let away =
        (fault == Disturbance::Snapshot).then(|| isolate_past_compaction(script, scene.node));
    let action = if *is_after { FileAction::HoldAfter } else { FileAction::HoldBefore };
    let disk = script.begin(Step::on_file(scene.node, file, action));
    let held = Evidence::Held(script.last_name(), file.clone());
    script.pause(0.0, 0.0);
    scene.begin(script);
    script.is_starting = true;
    script.wait_for(Event::DiskHeld);
    // Its other threads go on.
    script.pause_for_work(0.02, 0.3);
    let (acted, audit) = match away {
        Some(cut) => receive_snapshot(script, scene, cut),
        None => (fault.act(script, scene), None),
    };
    script.end([disk]);
    if let Some(audit) = audit {
        audits::listen(script, scene.node, audit);
    }
    (held, acted)
}

/// Ends the cut of a node that is behind. Returns what shows its snapshot, and at times the audit
/// that keeps the next entries from it.
fn receive_snapshot(
    script: &mut Script<'_>,
    scene: &Scene,
    cut: ActiveStep,
) -> (Evidence, Option<ActiveStep>) {
    // Only a call makes a node that is cut off work on its files.
    script.require(scene.situation.is_call());
    script.end([cut]);
    let response = MessageTarget::Of(Kind::SnapshotResponse).conditions(script);
    if let Some(response) = response.filter(|_| audits::is_possible(script) && script.chance(0.7)) {
        script.wait_for(response.granted(true).sent_by(scene.node));
        let came = Evidence::Came(script.last_name());
        return (came, Some(audits::hold_leader_messages(script, scene.node)));
    }
    script.wait_for(packets(script, Kind::Snapshot).sent_to(scene.node));
    let came = Evidence::Came(script.last_name());
    // A node with a later term refuses the first one.
    script.pause_for_work(2.0, 2.0);
    (came, None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::editable_scenario::EditableScenario;
    use crate::script::ClusterProfile;
    use crate::survivable::Harm;
    use crate::{blame, step, yaml};
    use raftq_common::file_operations::FileOperation;
    use serde_json::json;

    #[test]
    fn every_pair_is_a_valid_scenario_from_which_shrink_reads_the_same_faults() {
        let point =
            FilePoint { file: FileOperation::new(Operation::Rename, "$a/1"), is_after: false };
        let (expected, except) = (vec![point.clone()], vec![point.clone()]);
        let errors = Aim::Errors(vec![point.clone(); 3]);
        let sweep = Aim::Sweep { fault: Disturbance::TornWrite, expected, except };
        let call = raftq_common::keyword::Keyword::new("backup");
        let aims = |at: Situation| {
            let faults = move |it| Aim::Faults(vec![it; at.faults_at_once().min(2)]);
            let at_point = Disturbance::AT_POINTS.map(|it| Aim::at(it, point.clone()));
            Disturbance::all([call])
                .map(faults)
                .chain(at_point)
                .chain([sweep.clone(), errors.clone()])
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
                calls: [(call, has_protocol)].into(),
                faults: Fault::all().filter(|it| *it != Fault::Progress).collect(),
            };
            for (at, aim) in Situation::all([call]).flat_map(|at| aims(at).map(move |it| (at, it)))
            {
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
