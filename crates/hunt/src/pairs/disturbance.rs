//! The faults that a node meets in a situation. A correct system survives each of them.

use super::evidence::Evidence;
use super::situation::{Scene, Situation};
use crate::calls;
use crate::fault::Fault;
use crate::script::Script;
use crate::step::{Action, Event, Nodes, Packets, Step, Wait};
use raftq_common::keyword::Keyword;
use raftq_core::rules::table::steps::LoadChange;

/// After a cut of so many milliseconds, TCP on Linux is silent for five more seconds.
const LONG_CUT_MS: u64 = 7_000;

/// The percentages of the writes that fail. Only if some succeed does a node go on after an error.
const FAILING_WRITES: [u8; 3] = [20, 20, 100];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disturbance {
    /// The situation takes its course, and its file operations are traced.
    Trace,
    Kill,
    PowerFailure,
    FailedWrite,
    TornWrite,
    FailedSync,
    FullDisk,
    Stop,
    Pause,
    Cut,
    CutWithLeader,
    OneWay,
    LongCut,
    Reset,
    Loss,
    Delay,
    SlowLink,
    NewLeader,
    Transfer,
    Compact,
    Defragment,
    /// The node has fallen behind, and receives a snapshot. Only for a call that is held.
    Snapshot,
    Call(Keyword),
}

impl Disturbance {
    const IN_SITUATIONS: [Self; 21] = [
        Self::Trace,
        Self::Kill,
        Self::PowerFailure,
        Self::FailedWrite,
        Self::TornWrite,
        Self::FailedSync,
        Self::FullDisk,
        Self::Stop,
        Self::Pause,
        Self::Cut,
        Self::CutWithLeader,
        Self::OneWay,
        Self::LongCut,
        Self::Reset,
        Self::Loss,
        Self::Delay,
        Self::SlowLink,
        Self::NewLeader,
        Self::Transfer,
        Self::Compact,
        Self::Defragment,
    ];

    /// The faults at a file point.
    pub(crate) const AT_POINTS: [Self; 8] = [
        Self::Kill,
        Self::PowerFailure,
        Self::FailedWrite,
        Self::TornWrite,
        Self::NewLeader,
        Self::Compact,
        Self::Defragment,
        Self::Snapshot,
    ];

    /// The faults in a situation, for an adapter with these calls.
    pub(crate) fn all(calls: impl IntoIterator<Item = Keyword>) -> impl Iterator<Item = Self> {
        Self::IN_SITUATIONS.into_iter().chain(calls.into_iter().map(Self::Call))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Trace => "trace",
            Self::Kill => "kill",
            Self::PowerFailure => "power failure",
            Self::FailedWrite => "failed write",
            Self::TornWrite => "torn write",
            Self::FailedSync => "failed sync",
            Self::FullDisk => "full disk",
            Self::Stop => "stop",
            Self::Pause => "pause",
            Self::Cut => "cut",
            Self::CutWithLeader => "cut with the leader",
            Self::OneWay => "one-way cut",
            Self::LongCut => "long cut",
            Self::Reset => "reset",
            Self::Loss => "loss",
            Self::Delay => "delay",
            Self::SlowLink => "slow link",
            Self::NewLeader => "new leader",
            Self::Transfer => "transfer",
            Self::Compact => "compact",
            Self::Defragment => "defragment",
            Self::Snapshot => "snapshot",
            Self::Call(call) => calls::label(call),
        }
    }

    /// Whether it ends the node at once.
    pub(crate) const fn is_crash(self) -> bool {
        matches!(self, Self::Kill | Self::PowerFailure | Self::TornWrite)
    }

    /// Whether it makes the node rewrite its files, which it may be doing already.
    pub(crate) const fn is_procedure(self) -> bool {
        matches!(self, Self::Compact | Self::Defragment | Self::Snapshot)
    }

    /// Lets a scene begin, and adds the steps of the fault. Returns what shows that it has acted.
    pub(super) fn meet(self, script: &mut Script<'_>, scene: &mut Scene) -> Evidence {
        let on_disk = match self {
            Self::Trace | Self::FailedWrite | Self::FailedSync | Self::FullDisk => {
                Some(self.step(script, scene.node, None))
            }
            // Whatever the node promises meanwhile is lost.
            Self::PowerFailure if script.allows(Fault::HangingDisk) => {
                Some(Step::on(scene.node, Action::HangDisk))
            }
            _ => None,
        };
        let Some(on_disk) = on_disk else {
            scene.enter(script);
            return self.act(script, scene);
        };
        script.require(self != Self::Trace || scene.messages.is_none());
        let is_early = self == Self::Trace || scene.situation.is_call();
        if !is_early {
            scene.enter(script);
        }
        let disk = script.begin(on_disk.optional());
        let name = script.last_name();
        if is_early {
            script.pause(0.0, 0.0);
            scene.enter(script);
        }
        let evidence = match self {
            Self::Trace if scene.situation == Situation::Election => {
                script.may_wait_for_leader();
                Evidence::Traced(name)
            }
            Self::Trace => {
                script.wait_until_done();
                if scene.situation == Situation::Restart && script.profile.nodes > 1 {
                    script.wait_for(Packets::larger_than(0).sent_by(scene.node));
                }
                script.wait_for(Event::Commit);
                // Some of a follower's work comes only every few seconds.
                let elections = if scene.situation == Situation::Follower { 6.0 } else { 1.5 };
                script.pause_for_work(elections, elections);
                Evidence::Traced(name)
            }
            Self::PowerFailure => {
                script.pause(0.1, 0.4);
                self.act(script, scene)
            }
            _ => {
                outlive_error(script, scene, self == Self::FailedSync);
                Evidence::Affected(name)
            }
        };
        script.end([disk]);
        evidence
    }

    /// The steps of a fault that needs nothing before. A node that it ends stays down.
    pub(super) fn act(self, script: &mut Script<'_>, scene: &mut Scene) -> Evidence {
        if self == Self::NewLeader || self == Self::Transfer {
            // An election is under way already.
            script.require(scene.cause.is_none());
        }
        // A learner may refuse all requests, and raftq makes one call at a time.
        let is_busy = scene.situation == Situation::Learner || scene.situation.is_call();
        script.require(!is_busy || !(self.is_procedure() || matches!(self, Self::Call(_))));
        let step = self.step(script, scene.node, scene.messages.clone());
        let fault = script.begin(step.optional());
        let mut evidence = Evidence::Acted(script.last_name());
        if self.is_crash() || self == Self::Stop {
            script.pause(0.05, 0.05);
            scene.holding_back.push(fault);
            return evidence;
        }
        script.require(script.profile.nodes > 2);
        match self {
            Self::NewLeader | Self::Transfer => {
                script.is_starting = false;
                script.wait_for(Event::LeaderElected);
                evidence = Evidence::Came(script.last_name());
                script.let_clients_observe();
            }
            Self::LongCut => {
                script.step(Step { wait: Some(Wait::For(LONG_CUT_MS)), ..Step::default() });
            }
            Self::Delay | Self::SlowLink => script.pause(3.0, 5.0),
            Self::Reset | Self::Compact | Self::Defragment | Self::Call(_) => {
                script.pause(0.3, 0.6);
            }
            _ => {
                script.end(scene.cause.take());
                script.is_starting = false;
                script.wait_for(Event::Commit);
                script.pause(1.2, 2.0);
            }
        }
        script.end([fault]);
        if self == Self::LongCut {
            script.end(scene.cause.take());
            script.wait_for_restart();
        }
        evidence
    }

    pub(super) fn step(
        self,
        script: &mut Script<'_>,
        node: Nodes,
        messages: Option<Packets>,
    ) -> Step {
        let links = Packets::between(node, Nodes::Rest);
        let action = match self {
            Self::Trace => Action::TraceDisk,
            Self::FailedWrite => Action::FailWrites(script.pick(&FAILING_WRITES)),
            Self::FailedSync => Action::FailSyncs,
            Self::FullDisk => Action::FillDisk,
            Self::Kill => Action::Kill,
            Self::PowerFailure => Action::PowerFailure,
            Self::TornWrite => {
                script.uses(Fault::PowerFailure);
                Action::TornPowerFailure
            }
            Self::Stop => Action::Stop,
            Self::Pause => Action::Pause,
            Self::Cut | Self::Snapshot => Action::Cut,
            Self::LongCut => {
                script.uses(Fault::Cut);
                Action::Drop
            }
            Self::Reset => Action::Reset,
            Self::Loss => Action::Loss(25),
            Self::Compact => Action::Compact,
            Self::Defragment => Action::Defragment,
            Self::Call(call) => Action::Call(call),
            Self::CutWithLeader => {
                let side = Nodes::from_iter([node, script.name(Nodes::Leader)]);
                return Step::on(side, Action::Cut);
            }
            Self::OneWay => {
                let side = script.pick(&[Packets::sent_by, Packets::sent_to]);
                let rule = Step::rule(side(Packets::default(), node), Action::Cut);
                return rule.part_of(Fault::OneWay);
            }
            // Around the timeout of an election.
            Self::Delay => return script.delay(messages.unwrap_or(links), 0.5, 1.3),
            Self::SlowLink => return script.delay(links, 0.05, 0.25),
            Self::NewLeader => return Step::on(Nodes::Leader, Action::Cut),
            Self::Transfer => {
                return Step::on(Nodes::FOLLOWER, Action::Transfer).via(Nodes::Leader);
            }
        };
        Step::on(node, action)
    }
}

/// A node runs on with a failing disk, at times through an election. Then it is ended, since a
/// correct one may stay out of service. What a sync has failed to write is lost with the power.
pub(super) fn outlive_error(script: &mut Script<'_>, scene: &mut Scene, is_of_sync: bool) {
    if script.allows(Fault::Burst) && script.chance(0.7) {
        // An error then meets several requests that are under way.
        script.resume_load();
        script.lasting(Step::on_load(LoadChange::Burst), 0.5, 1.0);
    } else {
        script.pause(0.5, 1.0);
    }
    let can_elect = scene.cause.is_none() && script.profile.nodes > 2 && script.allows(Fault::Cut);
    if can_elect && script.chance(0.3) {
        script.until_elected(Step::on(Nodes::Leader, Action::Cut));
    }
    after_error(is_of_sync).act(script, scene);
}

/// The fault that ends a node after an error of its disk.
pub(super) const fn after_error(is_of_sync: bool) -> Disturbance {
    if is_of_sync { Disturbance::PowerFailure } else { Disturbance::Kill }
}
