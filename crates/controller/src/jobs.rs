//! Orders the jobs of faults, and records their results.

use super::activation::{Activation, Cause, State};
use super::binding::{choice, each};
use super::job::{Failure, Job, JobResult, Overlap, ends_node};
use super::record::RuleId;
use super::{Controller, Effect, Reach};
use raftq_common::time::Nanos;
use raftq_core::rules::host_faults::{self, HostAction};
use raftq_core::rules::table::{Fault, ProcessAction};
use raftq_results::facts::Fact;
use raftq_results::gap::{Gap, Missing};

/// The most failed jobs of a rule that are kept, beside one for each kind of gap.
const FAILURES_MAX: usize = 100;

impl Controller {
    /// Whether jobs are under way. Their results should be looked for often.
    #[must_use]
    pub fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    pub(super) fn jobs_of(&self, id: RuleId) -> impl Iterator<Item = &Job> {
        self.jobs.iter().filter(move |job| self.records.slots[job.fault] == id)
    }

    /// Has the fault of an activation done to its nodes, or undone.
    pub(super) fn order_jobs(&mut self, id: RuleId, serial: u32, undo: bool) {
        let name = self.name_for_nodes(id);
        let record = &mut self.records[id];
        let activation = record.activation(serial);
        let has_end = activation.cause == Cause::Step || activation.is_finite();
        let rule = activation.injected_as.get_or_insert(name).clone();
        let Activation { nodes, via, .. } = *activation;
        let Fault { action, ref host, optional, .. } = *record.fault();
        let seed = choice(&rule, self.file.seed, record.totals.faults);
        let by_runtime = self.setup.reach == Reach::Containers
            && (ends_node(action) || action == ProcessAction::Start);
        let keeps_down = by_runtime && has_end && action.undone_by().is_some();
        let job = |node: usize| {
            let (rule, seed) = (rule.clone(), choice(&self.file.nodes[node].name, seed, 0));
            let host =
                host.clone().map(|fault| host_faults::Activation { rule, fault, seed, optional });
            let fault = record.slot.into();
            Job {
                fault,
                activation: serial,
                action,
                host,
                node,
                undo,
                via,
                by_runtime,
                keeps_down,
                overlap: Overlap::None,
            }
        };
        let mut jobs: Vec<Job> = each(nodes).map(job).collect();
        for job in &mut jobs {
            self.fit_job(id, job);
        }
        // A node that is back by another action than the end of its crash is not isolated any more.
        if jobs.iter().any(Job::revives) {
            for other in self.records.slots.clone() {
                for serial in self.records[other].serials(|it| it.isolated & nodes != 0) {
                    self.end_isolation(other, serial, nodes);
                }
            }
        }
        self.jobs.extend(jobs.iter().cloned());
        self.effects.push(Effect::Jobs(jobs));
    }

    /// The name of a rule, with a number if a fault that a load has renamed is still known by it.
    fn name_for_nodes(&self, id: RuleId) -> String {
        let own = self.records[id].name();
        let others = self.records.slots.iter().filter(|other| **other != id);
        let faults = others.flat_map(|other| self.records[*other].faults());
        let used: Vec<&String> = faults.filter_map(|fault| fault.injected_as.as_ref()).collect();
        let numbered = (2..used.len() + 2).map(|number| format!("{own} ({number})"));
        let mut names = std::iter::once(own.to_owned()).chain(numbered);
        names.find(|name| !used.contains(&name)).expect("there are enough numbers")
    }

    pub(super) fn job_done(&mut self, job: &Job, result: JobResult, loss: Option<String>) {
        let Some(at) = self.jobs.iter().position(|open| open == job) else { return };
        self.jobs.remove(at);
        let (id, serial, t) = (self.records.slots[job.fault], job.activation, self.t);
        let node = self.node_name(job.node).to_owned();
        let failed = matches!(result, Err(Failure::Failed(_) | Failure::Left(_)));
        // A request that a node refuses has reached it.
        let missed = matches!(result, Err(Failure::Missed(_))) && job.via.is_none();
        let (is_done, what) = (result.is_ok(), described(job, &node, &result));
        let disk = result.as_ref().ok().and_then(|success| success.disk.as_deref().cloned());
        let is_last = self.jobs_of(id).all(|other| other.activation != serial || other.undo);
        let record = &mut self.records[id];
        record.totals.has_acted |= is_done && !job.undo;
        record.totals.injections += u64::from(!job.undo);
        record.totals.misses += u64::from(missed);
        if !failed && (job.undo || job.action.undone_by().is_none()) {
            record.totals.healed = Some(t);
        }
        let activation = record.activation(serial);
        activation.has_acted |= is_done;
        if is_last && !job.undo {
            came_into_force(activation, job, t);
        }
        match result {
            // Of several requests one is enough: a correct leader accepts one change at a time.
            Err(Failure::Missed(_)) if job.via.is_some() && (activation.has_acted || !is_last) => {}
            Err(Failure::Missed(why)) => {
                activation.flaw.get_or_insert(format!("missed {node}: {why}"));
            }
            Err(Failure::Failed(why)) => self.note_failure(id, job, &why, false),
            Err(Failure::Left(why)) => self.note_failure(id, job, &why, true),
            Ok(success) => {
                if let Some(why) = success.lapsed_pause {
                    self.note_lapsed_pause(job.node, &why);
                }
                self.note_ended_early(id, job);
            }
        }
        if !is_done {
            self.release(id, job);
        }
        if let Some(loss) = loss.filter(|_| !failed && !job.undo && ends_node(job.action)) {
            self.note_loss(id, &node, &loss);
        }
        let fact =
            Fact::Done { action: job.action.name().into(), undo: job.undo, failed, missed, disk };
        self.note_of_fault(id, serial, &what, vec![node], fact);
        // A node that crashed is isolated until it is started again. So is one that the kubelet may
        // start earlier.
        let stays_down = (job.action.takes_host_down() || job.keeps_down) && !job.undo && is_done;
        if !stays_down {
            self.end_isolation(id, serial, 1 << job.node);
        }
        self.settle_fault(id, serial);
    }

    /// Records a failed job. With `halts`, its fault may still be in force.
    fn note_failure(&mut self, id: RuleId, job: &Job, why: &str, halts: bool) {
        self.is_halted |= halts;
        let how = match (&job.host, job.undo) {
            (Some(_), _) => "failed on",
            (None, true) => "could not be undone on",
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
        let then =
            if halts { "; it may still be in force, so no further fault begins" } else { "" };
        let (rule, node) = (self.records[id].name(), self.node_name(job.node));
        let gap = self.gap_now(missing, format!("`{rule}` {how} {node}: {why}{then}"));
        self.fail_requests(id, &format!("`{rule}` has failed on {node}: {why}"));
        let failures = &mut self.records[id].failures;
        if failures.len() < FAILURES_MAX || failures.iter().all(|it| it.missing != missing) {
            failures.push(gap);
        }
    }

    /// Records the first loss of data that the end of a node has caused.
    fn note_loss(&mut self, id: RuleId, node: &str, loss: &str) {
        if self.run_gaps.iter().all(|gap| gap.missing != Missing::Data) {
            let rule = self.records[id].name();
            let cause = format!("`{rule}` has destroyed the data of {node}: {loss}");
            self.run_gaps.push(self.gap_now(Missing::Data, cause));
        }
    }

    pub(super) fn gap_now(&self, missing: Missing, cause: impl Into<String>) -> Gap {
        Gap::new(missing, cause, (self.t.as_secs_f64(), self.t.as_secs_f64()))
    }
}

/// The last job that injects a fault has finished at `t`.
fn came_into_force(activation: &mut Activation, job: &Job, t: Nanos) {
    activation.since = Some(t);
    if activation.state == State::Injecting {
        activation.state = State::Active;
    }
    // An isolated node is out already, and a slow action takes its time by design.
    if !job.action.silences() && !job.is_slow() {
        activation.began = t;
    }
}

/// The result of a job, for people.
fn described(job: &Job, node: &str, result: &JobResult) -> String {
    let undone = job.action.undone_by().unwrap_or("undone");
    let is_kept = matches!(job.overlap, Overlap::StaysDown | Overlap::StaysPaused);
    let state = if job.overlap == Overlap::StaysDown { "down" } else { "paused" };
    let name = job.action.name();
    let settings = job.host.as_ref().and_then(|host| host.fault.get().shown());
    // The text of a command can be long, and the line of its rule has shown it.
    let settings = settings.filter(|_| name != "command").map_or_default(|it| format!(" ({it})"));
    let done = format!("{name}{settings} done");
    match (result.as_ref().map(|success| &success.remark), job.undo) {
        (Err(Failure::Missed(why)), _) if job.via.is_some() => why.clone(),
        (Err(Failure::Missed(why) | Failure::Failed(why) | Failure::Left(why)), _) => {
            format!("{node}: {why}")
        }
        (Ok(_), true) if job.overlap == Overlap::ThenPause => {
            format!("{node} {undone}, and paused")
        }
        (Ok(_), true) if is_kept => format!("{node} stays {state} for another fault"),
        (Ok(_), false) if is_kept => format!("{node} {done}: it was {state} already"),
        (Ok(Some(remark)), _) if job.via.is_some() => remark.clone(),
        (Ok(Some(remark)), true) if job.host.is_some() || job.by_runtime => {
            format!("{node} {undone}: {remark}")
        }
        (Ok(_), true) => format!("{node} {undone}"),
        (Ok(Some(remark)), false) => format!("{node} {done}: {remark}"),
        (Ok(None), false) => format!("{node} {done}"),
    }
}
