//! Faults that overlap on the process of one node.
//!
//! A node is down while any fault keeps it down, and otherwise paused while any fault keeps it
//! paused. Each activation has its own jobs, times and events all the same. A job's [`Overlap`]
//! says what is left to do for it; the jobs of a node are done in order.
//!
//! ```text
//! pause   |-------------------------|
//! kill         |-------|
//! kill             |--------|
//! node    paused down . . . . paused  up
//! ```

use super::activation::{Activation, State};
use super::binding::each;
use super::faults::stops_process;
use super::job::{Job, Overlap};
use super::record::RuleId;
use super::{Controller, Effect, Reach};
use raftq_common::time::Nanos;
use raftq_core::rules::table::{NodeBits, ProcessAction};

/// Two faults that end within this time end together.
const TOGETHER: Nanos = Nanos::from_millis(100);

/// What a fault makes of a process until it is undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outage {
    Paused,
    Down,
}

impl Outage {
    pub(super) fn of(action: ProcessAction) -> Option<Self> {
        if stops_process(action) || action.takes_host_down() {
            return Some(Self::Down);
        }
        (action == ProcessAction::Pause).then_some(Self::Paused)
    }
}

impl Controller {
    /// The nodes that faults keep in this state, once all jobs so far are done.
    pub(super) fn kept(&self, outage: Outage) -> NodeBits {
        let faults = self.records.open().filter_map(|(record, fault)| {
            fault.keeps.filter(|_| Outage::of(record.fault().action) == Some(outage))
        });
        faults.fold(0, |all, nodes| all | nodes)
    }

    /// Fits a job that is about to be ordered to the other faults of its node.
    pub(super) fn fit_job(&mut self, id: RuleId, job: &mut Job) {
        let node: NodeBits = 1 << job.node;
        self.release(id, job);
        let mut outages = [Outage::Down, Outage::Paused].into_iter();
        let by_others = outages.find(|outage| self.kept(*outage) & node != 0);
        let own = Outage::of(job.action);
        let starts = (job.undo && own == Some(Outage::Down)) || job.action == ProcessAction::Start;
        let ends_process = (own == Some(Outage::Down) && !job.undo)
            || (self.ends(job, Outage::Paused) && job.action != ProcessAction::Resume);
        job.overlap = match by_others.filter(|others| own.is_some_and(|own| own <= *others)) {
            // The disk of a node that is down still has something to lose.
            Some(_) if job.action == ProcessAction::POWER_FAILURE && !job.undo => Overlap::None,
            Some(Outage::Down) => Overlap::StaysDown,
            Some(Outage::Paused) => Overlap::StaysPaused,
            None if starts && self.kept(Outage::Paused) & node != 0 && self.is_running() => {
                Overlap::ThenPause
            }
            None if by_others == Some(Outage::Paused) && ends_process => Overlap::EndsPause,
            None => Overlap::None,
        };
        for other in self.records.slots.clone() {
            let action = self.records[other].fault().action;
            let is_ended = Outage::of(action).is_some_and(|outage| self.ends(job, outage));
            let is_added_back = action == ProcessAction::Remove && job.adds_member();
            for fault in &mut self.records[other].open {
                fault.keeps = fault.keeps.map(|nodes| if is_ended { nodes & !node } else { nodes });
                if is_added_back {
                    fault.keeps = Some(fault.keeps.unwrap_or(fault.nodes) & !node);
                }
                fault.deferred &= if job.overlap == Overlap::ThenPause { !node } else { !0 };
            }
        }
        if by_others == Some(Outage::Down) {
            self.note_void_kill(id, job);
        }
        if self.keeps_out(job) {
            let fault = self.records[id].activation(job.activation);
            *fault.keeps.get_or_insert(0) |= node;
            if own == Some(Outage::Paused) && job.overlap == Overlap::StaysDown {
                fault.deferred |= node;
            }
        }
    }

    /// Records it if a kill has to wait for a `stop`, which lets the process end by itself.
    fn note_void_kill(&mut self, id: RuleId, job: &Job) {
        let stops = |other: &Job| {
            let acts = !other.undo && other.overlap != Overlap::StaysDown;
            acts && other.action == ProcessAction::Stop && other.node == job.node
        };
        let is_kill = job.action == ProcessAction::Kill || job.action.takes_host_down();
        if is_kill && !job.undo && self.jobs.iter().any(stops) {
            let flaw = format!("missed {}: a `stop` was still ending it", self.node_name(job.node));
            self.records[id].activation(job.activation).flaw.get_or_insert(flaw);
        }
    }

    /// The activation of a job no longer keeps that job's node down or paused.
    pub(super) fn release(&mut self, id: RuleId, job: &Job) {
        if let Some(nodes) = &mut self.records[id].activation(job.activation).keeps {
            *nodes &= !(1 << job.node);
        }
    }

    /// Whether the node of a job stays down or paused until raftq undoes that.
    fn keeps_out(&self, job: &Job) -> bool {
        let has_no_supervisor = self.setup.reach == Reach::Everything || job.keeps_down;
        let outage = Outage::of(job.action).filter(|_| !job.undo);
        outage.is_some_and(|outage| outage == Outage::Paused || has_no_supervisor)
    }

    /// Whether a job takes its node out of a state, whichever faults keep it there.
    fn ends(&self, job: &Job, outage: Outage) -> bool {
        use ProcessAction::{Downgrade, Remove, Replace, Restart, Resume, Roll, Upgrade, Wipe};
        if job.undo || job.via.is_some() || job.overlap == Overlap::StaysDown {
            return false;
        }
        let restarts = matches!(job.action, Restart | Wipe | Roll | Upgrade | Downgrade | Replace);
        let is_left_to_supervisor = stops_process(job.action) && !self.keeps_out(job);
        match outage {
            Outage::Down => restarts || job.revives(),
            Outage::Paused => {
                restarts || is_left_to_supervisor || matches!(job.action, Resume | Remove)
            }
        }
    }

    /// Records that the pauses of a node have not lasted.
    pub(super) fn note_lapsed_pause(&mut self, node: usize, why: &str) {
        let flaw = format!("missed {}: {why}", self.node_name(node));
        for id in self.records.slots.clone() {
            let is_pause = self.records[id].fault().action == ProcessAction::Pause;
            let is_hit = |fault: &&mut Activation| is_pause && fault.nodes & 1 << node != 0;
            for fault in self.records[id].open.iter_mut().filter(is_hit) {
                fault.flaw.get_or_insert_with(|| flaw.clone());
            }
        }
    }

    /// Records the faults of other rules that a finished job has ended.
    pub(super) fn note_ended_early(&mut self, id: RuleId, job: &Job) {
        let (by, name) = (self.records[id].name().to_owned(), self.node_name(job.node).to_owned());
        // A kill without `for` keeps no container down, so the end of another one starts it.
        let starts = job.undo
            && stops_process(job.action)
            && job.overlap != Overlap::StaysDown
            && self.is_running()
            && !self.has_nothing_after(self.t + TOGETHER);
        for other in self.records.slots.clone().into_iter().filter(|other| *other != id) {
            let Some(outage) = Outage::of(self.records[other].fault().action) else { continue };
            let is_ended = self.ends(job, outage);
            let is_hit = |fault: &&mut Activation| {
                fault.state == State::Active
                    && fault.nodes & 1 << job.node != 0
                    && (is_ended || (starts && fault.keeps.is_none()))
            };
            for fault in self.records[other].open.iter_mut().filter(is_hit) {
                let rule = fault.injected_as.clone().unwrap_or_default();
                self.effects.push(Effect::EndedEarly { rule, node: name.clone() });
                // A rule such as `resume` is the usual end of a fault without `for`.
                if (starts || fault.is_finite()) && fault.ends() > self.t + TOGETHER {
                    let flaw = format!("ended early on {name}, with `{by}`, which overlaps it");
                    fault.flaw.get_or_insert(flaw);
                }
            }
        }
    }

    /// Records it if a pause ends whose node was down from its start until now.
    pub(super) fn note_deferred(&mut self, id: RuleId, serial: u32) {
        let fault = self.records[id].activation(serial);
        if let Some(node) = each(fault.deferred).next() {
            let name = &self.file.nodes[node].name;
            fault.flaw.get_or_insert(format!("never paused {name}, which was down all that time"));
        }
    }
}
