//! Hands faults over to the threads that do them, and records their results.

use super::Nemesis;
use super::activation::{Target, binding};
use super::allowed_faults::{Reach, may_end_node};
use super::job::{Failure, Job, JobResult, ends_node};
use crate::kernel::poll;
use crate::packet::NodeId;
use crate::results::facts::Fact;
use crate::results::gap::{Gap, Missing};
use crate::rules::host_faults::{Activation, HostAction};
use crate::rules::table::{Fault, ProcessAction};
use crate::time::Nanos;
use raftq_common::clock;

/// The longest that the end of a run waits for ordered jobs.
const SETTLING: Nanos = Nanos::from_secs(10);

impl Nemesis<'_> {
    /// Has the fault with index `i` done to these nodes, or undone.
    pub(super) fn order(&mut self, i: usize, nodes: &[usize], undo: bool) {
        use ProcessAction::{Crash, Kill, Restart, Start, Stop};
        let Fault { name, action, host, optional, .. } = self.fault(i);
        let choice = binding::choice(name, self.file().seed, self.states[i].times);
        let (of_step, via) = (self.states[i].of_step, self.states[i].via);
        let by_runtime = self.hosted.is_some_and(|hosted| hosted.reach == Reach::Containers)
            && matches!(action, Kill | Crash | Stop | Start | Restart);
        let has_end = of_step || self.rules.schedule().ends(Target::Fault(i)).is_some();
        let keeps_down = by_runtime && has_end && action.undone_by().is_some();
        let job = |&node: &usize| {
            let (rule, seed) = (name.clone(), binding::choice(&self.names[node], choice, 0));
            let host =
                host.clone().map(|fault| Activation { rule, fault, seed, optional: *optional });
            Job { fault: i, action: *action, host, node, undo, via, by_runtime, keeps_down }
        };
        let jobs: Vec<Job> = nodes.iter().map(job).collect();
        // A node that is back by another action than the end of its crash is not isolated any more.
        for job in jobs.iter().filter(|job| job.revives()) {
            (0..self.file().faults.len()).for_each(|fault| self.end_isolation(fault, job.node));
        }
        if let Some(worker) = &mut self.worker {
            worker.order(&jobs);
        }
    }

    /// The jobs that are under way.
    pub(super) fn jobs(&self) -> &[Job] {
        self.worker.as_ref().map_or(&[], |it| it.open())
    }

    /// Those of these nodes that a fault may end, if only a minority may be down at a time.
    pub(super) fn spare_majority(
        &mut self,
        t: Nanos,
        i: usize,
        mut nodes: Vec<usize>,
    ) -> Vec<usize> {
        let is_limited = self.hosted.is_some_and(|it| it.host.allows.ends_only_minority());
        if !is_limited || !may_end_node(self.fault(i)) {
            return nodes;
        }
        let down: usize = self.victims().filter(|it| may_end_node(it.0)).map(|it| it.1.len()).sum();
        let most = ((self.names.len() - 1) / 2).saturating_sub(down);
        for node in nodes.split_off(most.min(nodes.len())) {
            let what = format!("spares {}: only a minority may be down", self.names[node]);
            self.note(t, &self.fault(i).name.clone(), &what, Vec::new());
            self.end_isolation(i, node);
        }
        nodes
    }

    /// Reads the results of jobs, and ends each isolation that only had to last until then.
    pub(super) fn receive(&mut self, t: Nanos) {
        while let Some((job, result)) = self.worker.as_mut().and_then(|it| it.done()) {
            // A node that crashed is isolated until it is started again. So is one that the
            // kubelet may start earlier.
            let is_down = job.action.takes_host_down() || job.keeps_down;
            let lasts = is_down && !job.undo && result.is_ok();
            let done = result.is_ok();
            if !job.undo && !self.is_being_done(job.fault) {
                // An isolated node is out already, and a slow action takes its time by design.
                if !job.action.silences() && !job.is_slow() {
                    self.check_window(t, Target::Fault(job.fault));
                }
                self.rules.in_force(t, Target::Fault(job.fault));
            }
            self.note_done(t, &job, result);
            if done {
                self.forget_leader(&job);
            }
            if !lasts {
                self.end_isolation(job.fault, job.node);
            }
        }
    }

    /// A node whose process is gone does not lead any more.
    fn forget_leader(&mut self, job: &Job) {
        use ProcessAction::{Defragment, Pause, Resume, Start, Transfer};
        let goes_on = matches!(job.action, Pause | Resume | Start | Transfer | Defragment)
            || job.undo
            || job.via.is_some()
            || job.action.impairs_host();
        if !goes_on {
            self.leadership.forget(NodeId::at(job.node));
        }
    }

    fn note_done(&mut self, t: Nanos, job: &Job, result: JobResult) {
        let rule = self.fault(job.fault).name.clone();
        let node = self.names[job.node].clone();
        let undone = job.action.undone_by().unwrap_or("undone");
        let what = match (&result, job.undo) {
            (Err(Failure::Missed(why)), _) if job.via.is_some() => why.clone(),
            (Err(Failure::Missed(why) | Failure::Failed(why) | Failure::Left(why)), _) => {
                format!("{node}: {why}")
            }
            (Ok(Some(remark)), _) if job.via.is_some() => remark.clone(),
            (Ok(Some(remark)), true) if job.host.is_some() || job.by_runtime => {
                format!("{node} {undone}: {remark}")
            }
            (Ok(_), true) => format!("{node} {undone}"),
            (Ok(Some(remark)), false) => format!("{node} {} done: {remark}", job.action.name()),
            (Ok(None), false) => format!("{node} {} done", job.action.name()),
        };
        let failed = matches!(result, Err(Failure::Failed(_) | Failure::Left(_)));
        if !failed && (job.undo || job.action.undone_by().is_none()) {
            self.undone = Some(t);
        }
        if !failed && !job.undo && ends_node(job.action) {
            self.note_loss(t, job);
        }
        // Of several requests one is enough: a correct leader accepts one change at a time.
        self.states[job.fault].has_acted |= result.is_ok();
        let is_open = self.jobs().iter().any(|other| other.fault == job.fault);
        let is_excused = job.via.is_some() && (self.states[job.fault].has_acted || is_open);
        // A failure is a gap of its own, which `optional` does not waive.
        let seen = match &result {
            Err(Failure::Missed(why)) if !is_excused => Err(format!("missed {node}: {why}")),
            _ => Ok(()),
        };
        self.observe(Target::Fault(job.fault), seen);
        let halts = matches!(result, Err(Failure::Left(_)));
        self.is_halted |= halts;
        if let Err(Failure::Failed(why) | Failure::Left(why)) = result {
            let how = match (&job.host, job.undo) {
                (Some(_), _) => "failed on",
                (None, true) => "was not undone on",
                (None, false) => "was not done to",
            };
            // A clock fault also fails if it has left a wait of the program uncorrected, and a disk
            // fault fails at its end if it has met no operation.
            let is_left = match job.action {
                ProcessAction::Host(HostAction::Clock) => true,
                ProcessAction::Host(HostAction::Disk | HostAction::Damage) => false,
                _ => job.undo || halts,
            };
            let missing = if is_left { Missing::Healing } else { Missing::Fault };
            let then = if halts { "; it is not undone, so no further fault begins" } else { "" };
            let (cause, at) = (format!("`{rule}` {how} {node}: {why}{then}"), t.as_secs_f64());
            self.failures.push(Gap::new(missing, cause, (at, at)));
        }
        let fact = Fact::Done { action: job.action.name().into(), undo: job.undo, failed };
        self.note_fact(t, &rule, &what, vec![node], fact);
    }

    /// Records the first loss of data that the end of a node has caused.
    fn note_loss(&mut self, t: Nanos, job: &Job) {
        let loss = self.hosted.and_then(|it| it.host.foreign.as_ref()?.known_loss(job.node));
        if let Some(loss) =
            loss.filter(|_| self.failures.iter().all(|it| it.missing != Missing::Data))
        {
            let (rule, node, at) =
                (&self.fault(job.fault).name, &self.names[job.node], t.as_secs_f64());
            let cause = format!("`{rule}` has destroyed the data of {node}: {loss}");
            self.failures.push(Gap::new(Missing::Data, cause, (at, at)));
        }
    }

    pub(super) fn wait_for_jobs(&mut self, t: Nanos) {
        let limit = clock::now_ns() + SETTLING;
        while clock::now_ns() < limit {
            while let Some((job, result)) = self.worker.as_mut().and_then(|it| it.done()) {
                self.note_done(t, &job, result);
            }
            if self.jobs().is_empty() {
                return;
            }
            poll::pause(Nanos::from_millis(1));
        }
        let (cause, at) = ("a fault was not finished at the end of the run", t.as_secs_f64());
        self.failures.push(Gap::new(Missing::Healing, cause, (at, at + SETTLING.as_secs_f64())));
    }
}
