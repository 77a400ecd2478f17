//! Three nodes, their leader, and the jobs on them. They run no Raft: a leader stays until its
//! process ends, or the script elects another one.

use crate::history::{History, JobEnd, JobRecord, NEVER, Process};
use crate::script::{Mode, Ms, NODES, Script};
use raftq_controller::job::{Failure, Job, JobResult, Success};
use raftq_core::rules::table::ProcessAction as Action;
use raftq_nemesis::host::RoleReport;
use std::collections::VecDeque;

/// How long the cluster is without a leader after its process has ended.
const ELECTION: Ms = 1_130;

/// When a supervisor starts a process again that raftq did not start.
const SUPERVISOR: Ms = 710;

pub(super) struct Nodes {
    pub(super) all: [Node; NODES],
    pub(super) leader: Option<usize>,
    pub(super) term: u64,
    pub(super) election_at: Ms,
    pub(super) steady_from: Ms,
    pub(super) results: VecDeque<(Job, JobResult)>,
    mode: Mode,
    /// When each job is done, and its index in the history.
    running: Vec<(Ms, usize, Job)>,
}

#[derive(Default)]
pub(super) struct Node {
    state: State,
    /// The rule and the action of each fault of its host.
    host_faults: Vec<(String, &'static str)>,
    pub(super) next_job_takes: Ms,
    pub(super) next_job_fails: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Up,
    Paused,
    /// Until raftq starts it.
    Down,
    /// Until its supervisor starts it, at this time.
    Exited(Ms),
    Removed,
}

impl Nodes {
    pub(super) fn new(script: &Script) -> Self {
        let (all, results, running) = Default::default();
        let leader = (!script.is_leaderless).then_some(0);
        Self {
            all,
            leader,
            term: 1,
            election_at: NEVER,
            steady_from: -NEVER,
            results,
            mode: script.mode,
            running,
        }
    }

    pub(super) fn is_up(&self, node: usize) -> bool {
        matches!(self.all[node].state, State::Up)
    }

    pub(super) fn reports(&self) -> Vec<Option<RoleReport>> {
        let report = |node| RoleReport { leads: self.leader == Some(node), term: Some(self.term) };
        (0..NODES).map(|node| self.is_up(node).then(|| report(node))).collect()
    }

    /// The node whose election timeout has passed.
    pub(super) fn candidate(&mut self, now: Ms) -> Option<usize> {
        if self.election_at > now {
            return None;
        }
        self.election_at = now + ELECTION;
        (0..NODES).map(|n| (self.term as usize + n) % NODES).find(|node| self.is_up(*node))
    }

    /// Returns false if the node does not run, or is about to end.
    pub(super) fn elect(&mut self, node: usize) -> bool {
        let can_lead = self.is_up(node) && self.running.iter().all(|it| it.2.node != node);
        if can_lead {
            (self.leader, self.term, self.election_at) = (Some(node), self.term + 1, NEVER);
        }
        can_lead
    }

    pub(super) fn order(
        &mut self,
        now: Ms,
        job: &Job,
        active_rules: Vec<String>,
        history: &mut History,
    ) {
        let is_before = |other: &Job| {
            other.lane() == job.lane() || (other.by_runtime && other.restores() && !job.heals())
        };
        let begins = self.running.iter().filter(|it| is_before(&it.2)).map(|it| it.0).max();
        let takes = 2 + std::mem::take(&mut self.all[job.node].next_job_takes);
        let done = begins.unwrap_or(now) + takes;
        self.running.push((done, history.jobs.len(), job.clone()));
        let (action, &Job { node, undo, keeps_down, .. }) = (job.action.name(), job);
        history.jobs.push(JobRecord {
            action,
            node,
            undo,
            keeps_down,
            ordered: now,
            done,
            active_rules,
            ..JobRecord::default()
        });
    }

    pub(super) fn next_time(&self) -> Ms {
        self.running.iter().map(|it| it.0).min().unwrap_or(NEVER)
    }

    pub(super) fn step(&mut self, now: Ms, history: &mut History) {
        for node in &mut self.all {
            if matches!(node.state, State::Exited(until) if until <= now) {
                node.state = State::Up;
            }
        }
        while let Some(i) = self.running.iter().position(|it| it.0 <= now) {
            let (_, record, job) = self.running.remove(i);
            let result = job.carry_out(|part| match self.perform(now, part, history) {
                Ok(()) => Ok(Success::default()),
                Err(why) if part.undo => Err(Failure::Left(why.into())),
                Err(why) => Err(Failure::Failed(why.into())),
            });
            history.jobs[record].result = match result {
                Ok(_) => JobEnd::Done,
                Err(Failure::Left(_)) => JobEnd::Left,
                Err(_) => JobEnd::Failed,
            };
            history.jobs[record].leaves = Some(match self.all[job.node].state {
                State::Up => Process::Runs,
                State::Paused => Process::Paused,
                State::Down | State::Exited(_) | State::Removed => Process::Down,
            });
            self.results.push_back((job, result));
        }
    }

    fn perform(&mut self, now: Ms, job: &Job, history: &mut History) -> Result<(), &'static str> {
        let node = &mut self.all[job.node];
        if std::mem::take(&mut node.next_job_fails) {
            return Err("the script says so");
        }
        if let Some(fault) = job.host.as_ref().filter(|_| job.action.impairs_host()) {
            node.host_faults.retain(|it| it.0 != fault.rule);
            node.host_faults.extend((!job.undo).then(|| (fault.rule.clone(), job.action.name())));
            return Ok(());
        }
        let (state, has_process) = (node.state, matches!(node.state, State::Up | State::Paused));
        let ends_process;
        (node.state, ends_process) = match (job.action, job.undo) {
            _ if job.via.is_some() => (state, false),
            (Action::Pause, true) | (Action::Resume, _) => {
                (if has_process { State::Up } else { state }, false)
            }
            (_, true) if matches!(self.mode, Mode::Signals | Mode::Exec) => {
                panic!("raftq starts a process that it cannot start")
            }
            (_, true) | (Action::Start | Action::Add | Action::AddLearner, _) => {
                (if has_process { state } else { State::Up }, false)
            }
            (Action::Pause, _) if has_process => (State::Paused, false),
            (Action::Pause, _) => return Err("it has no process"),
            (Action::Kill | Action::Crash | Action::Stop | Action::Host(_), _) => {
                let stays_down = self.mode == Mode::Run || job.keeps_down || state == State::Down;
                (if stays_down { State::Down } else { State::Exited(now + SUPERVISOR) }, true)
            }
            (Action::Remove, _) => (State::Removed, true),
            (Action::Transfer | Action::Promote, _) => (state, false),
            (action, _) if action.is_maintenance() => (state, false),
            _ => (State::Up, true),
        };
        if ends_process && self.leader == Some(job.node) {
            (self.leader, self.election_at) = (None, now + ELECTION);
            history.leaders.push((now, None));
        }
        Ok(())
    }

    /// When raftq releases a cluster that it did not start, it resumes the nodes without a job.
    pub(super) fn resume_foreign(&mut self) {
        for node in &mut self.all {
            if node.state == State::Paused && self.mode != Mode::Run {
                node.state = State::Up;
            }
        }
    }

    /// Records the faults of hosts that are in force, and perhaps those of processes. At the end
    /// these are left to the experiment's healing, or to the runtime.
    pub(super) fn note_faults(&self, now: Ms, of_processes: bool, history: &mut History) {
        for (i, node) in self.all.iter().enumerate() {
            history.left.extend(node.host_faults.iter().map(|it| (now, i, it.1.into())));
            if of_processes && matches!(node.state, State::Paused | State::Down) {
                history.left.push((now, i, format!("{:?}", node.state).to_lowercase()));
            }
        }
    }
}
