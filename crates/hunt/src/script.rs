//! Writes the steps of episodes.
//!
//! Times are multiples of how long an election takes. Nodes get names when the episode has reached
//! them, so no step names a node of the cluster.

use super::attempts::Stretches;
use super::calls::Calls;
use super::fault::Fault;
use super::step::{Action, Effect, Event, Nodes, Packets, Step, Wait};
use super::survivable::{Harm, survives};
use fastrand::Rng;
use raftq_common::check::CheckName;
use raftq_core::rules::table::steps::LoadChange;
use raftq_core::wire::Kind;
use std::collections::BTreeSet;

/// How many elections a step waits for an effect.
const TIMEOUT_ELECTIONS: f64 = 3.5;

/// In a wait for a node's own work, an election counts as so many milliseconds at most.
const WORK_MAX_MS: f64 = 1000.0;

/// What episodes have to know of a cluster.
#[derive(Clone, Debug)]
pub(super) struct ClusterProfile {
    /// The number of voters.
    pub(super) nodes: u64,
    /// From the loss of a leader to the next one, in milliseconds.
    pub(super) election_ms: u64,
    /// Whether that was measured. Otherwise waits get more time.
    pub(super) is_measured: bool,
    /// The situations that need more time, or cannot be reached.
    pub(super) stretches: Stretches,
    /// How long the system may take to recover, in milliseconds.
    pub(super) recovery_ms: u64,
    /// The kinds of messages that the nodes send; `None` without a protocol.
    pub(super) kinds: Option<BTreeSet<Kind>>,
    /// The harm of the rules that are active beside the episodes.
    pub(super) background: Harm,
    /// The workloads that its clients can have.
    pub(super) workloads: BTreeSet<String>,
    pub(super) calls: Calls,
    /// The faults that are possible and wanted.
    pub(super) faults: BTreeSet<Fault>,
}

impl ClusterProfile {
    /// By how much the times are multiplied that lead to a situation.
    pub(super) fn stretch(&self, situation: &str) -> u8 {
        self.stretches.get(situation).copied().unwrap_or(1)
    }
}

/// The steps so far.
pub(super) struct Script<'s> {
    pub(super) profile: &'s ClusterProfile,
    pub(super) rng: Rng,
    /// By how much the times of the present move are multiplied.
    pub(super) stretch: u8,
    /// The faults so far.
    pub(super) used: BTreeSet<Fault>,
    steps: Vec<Step>,
    /// What goes into the next step: the ends of earlier ones, and names.
    ends: Vec<String>,
    names: Vec<(Nodes, Nodes)>,
    /// The number of the first step in its scenario, from 0.
    first: usize,
    named: u32,
    /// The step that pauses the load, if one is in force.
    idle: Option<ActiveStep>,
    /// Whether a node may still be starting.
    pub(super) is_starting: bool,
    /// Whether it has only faults of the profile.
    is_possible: bool,
}

/// A step whose rule or fault is in force until it is ended.
#[must_use]
pub(super) struct ActiveStep(String);

impl<'s> Script<'s> {
    pub(super) fn new(profile: &'s ClusterProfile, first: usize, seed: u64) -> Self {
        Self {
            profile,
            rng: Rng::with_seed(seed),
            stretch: 1,
            used: BTreeSet::new(),
            steps: Vec::new(),
            ends: Vec::new(),
            names: Vec::new(),
            first,
            named: 0,
            idle: None,
            is_starting: false,
            is_possible: true,
        }
    }

    /// The steps. `None` if the cluster does not allow them.
    pub(super) fn finish(self) -> Option<Vec<Step>> {
        self.is_possible.then_some(self.steps)
    }

    pub(super) fn chance(&mut self, share: f64) -> bool {
        self.rng.f64() < share
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.usize(..all.len())]
    }

    pub(super) fn allows(&self, fault: Fault) -> bool {
        self.profile.faults.contains(&fault)
    }

    /// Notes that the episode needs this fault. Each step does that for its own.
    pub(super) fn uses(&mut self, fault: Fault) {
        self.used.insert(fault);
        self.is_possible &= self.allows(fault);
    }

    pub(super) fn require(&mut self, condition: bool) {
        self.is_possible &= condition;
    }

    /// One of these faults or actions that is allowed, if any is.
    pub(super) fn any_of<T: Copy + Into<Fault>>(&mut self, all: &[T]) -> T {
        let allowed: Vec<T> = all.iter().copied().filter(|it| self.allows((*it).into())).collect();
        if allowed.is_empty() { all[0] } else { self.pick(&allowed) }
    }

    /// A time between so many elections, in milliseconds, rounded to two digits.
    pub(super) fn time(&mut self, least: f64, most: f64) -> u64 {
        let elections = (least + self.rng.f64() * (most - least)) * f64::from(self.stretch);
        let ms = std::time::Duration::from_millis(self.profile.election_ms).mul_f64(elections);
        let ms = u64::try_from(ms.as_millis()).unwrap_or(u64::MAX).max(1);
        let unit = 10_u64.pow(ms.ilog10().saturating_sub(1));
        ms / unit * unit
    }

    /// Adds a step.
    pub(super) fn step(&mut self, step: Step) {
        step.fault.into_iter().for_each(|fault| self.uses(fault));
        let (ends, names) = (std::mem::take(&mut self.ends), std::mem::take(&mut self.names));
        self.steps.push(Step { ends, names, ..step });
    }

    /// What the events of a run call the last step.
    pub(super) fn last_name(&self) -> String {
        let own = self.steps.last().and_then(|step| step.name.clone());
        own.unwrap_or_else(|| format!("step {}", self.first + self.steps.len()))
    }

    /// Waits until all actions on nodes are carried out, such as a change of members.
    pub(super) fn wait_until_done(&mut self) {
        let wait = Some(Wait::Until(Event::Done, 4 * self.profile.recovery_ms));
        self.step(Step { wait, ..Step::default() });
    }

    /// Compares the nodes, without a write.
    pub(super) fn compare(&mut self) {
        self.step(Step { wait: Some(Wait::Compared), ..Step::default() });
    }

    /// Waits for a node's own work, which takes no longer because its elections are slow.
    pub(super) fn pause_for_work(&mut self, least: f64, most: f64) {
        let scale = (WORK_MAX_MS / self.profile.election_ms as f64).min(1.0);
        self.pause(least * scale, most * scale);
    }

    /// Lets the last step wait.
    fn set_wait(&mut self, wait: Wait) {
        if let Some(last) = self.steps.last_mut() {
            last.wait = Some(wait);
        }
    }

    /// Adds a step that is in force until it is ended.
    pub(super) fn begin(&mut self, step: Step) -> ActiveStep {
        let fault = step.fault.map_or_default(|fault| fault.to_string());
        let name = format!("{fault} {}", self.first + self.steps.len() + 1);
        self.step(Step { name: Some(name.clone()), ..step });
        ActiveStep(name)
    }

    pub(super) fn end(&mut self, open: impl IntoIterator<Item = ActiveStep>) {
        self.ends.extend(open.into_iter().map(|ActiveStep(name)| name));
    }

    /// The named nodes whose fault ends with the next step, and whether they start again.
    pub(super) fn returning(&self) -> Option<(Nodes, bool)> {
        let is_ended = |step: &&Step| step.name.as_ref().is_some_and(|it| self.ends.contains(it));
        let lasting = self.steps.last().filter(|step| step.wait.is_some());
        let mut ending = lasting.into_iter().chain(self.steps.iter().rev().filter(is_ended));
        ending
            .find_map(|step| match step.effect.as_ref()? {
                Effect::OnPackets(Packets { between: Some([nodes, Nodes::Rest]), .. }, _)
                | Effect::OnNodes(nodes, Action::Pause) => Some((*nodes, false)),
                Effect::OnNodes(nodes, Action::Kill | Action::Crash | Action::PowerFailure) => {
                    Some((*nodes, true))
                }
                _ => None,
            })
            .filter(|(nodes, _)| matches!(nodes, Nodes::Named(_)))
    }

    /// Pauses the load, if that is allowed. Logs then stay as short as they are, and heartbeats
    /// come before entries.
    pub(super) fn go_idle(&mut self) {
        if self.allows(Fault::Idle) && self.idle.is_none() {
            self.idle = Some(self.begin(Step::on_load(LoadChange::Pause)));
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.idle.is_some()
    }

    /// Lets the load go on. Each wait for a client does that.
    pub(super) fn resume_load(&mut self) {
        let idle = self.idle.take();
        self.end(idle);
    }

    /// Adds a step that ends with an event. A commit has to come wherever a correct system makes
    /// progress.
    pub(super) fn until(&mut self, step: Step, event: impl Into<Event>) {
        let ClusterProfile { nodes, election_ms, recovery_ms, is_measured, .. } = *self.profile;
        let is_slow = self.is_starting || !is_measured;
        let limit =
            if is_slow { recovery_ms / 2 } else { self.time(TIMEOUT_ELECTIONS, TIMEOUT_ELECTIONS) };
        let event = event.into();
        let is_commit = matches!(event, Event::Commit);
        if is_commit || matches!(event, Event::WriteAnswered) {
            self.is_starting = false;
            self.resume_load();
        }
        self.require(nodes > 1 || is_commit);
        self.step(step);
        self.set_wait(if is_commit && self.expects_progress() {
            Wait::Expect((30 * election_ms).clamp(2 * recovery_ms, 4 * recovery_ms))
        } else {
            Wait::Until(event, limit)
        });
    }

    /// Whether the last step has a fault in force, in spite of which a write has to succeed.
    pub(super) fn expects_progress(&self) -> bool {
        let harm = Harm::during_last(&self.steps, self.profile.nodes);
        self.allows(Fault::Progress)
            && harm != Harm::None
            && survives(CheckName::Progress.word(), harm.max(self.profile.background))
    }

    /// Ends nodes abruptly, and starts them again at once.
    pub(super) fn restart(&mut self, nodes: Nodes) {
        self.restart_after(nodes, 0.05);
    }

    /// The same after so many elections.
    pub(super) fn restart_after(&mut self, nodes: Nodes, down: f64) {
        let action = self.any_of(&[Action::Kill, Action::PowerFailure, Action::PowerFailure]);
        self.lasting(Step::on(nodes, action), down, down);
        self.is_starting = true;
    }

    /// Compacts the logs of nodes, and waits for that. Other faults skip a node that compacts.
    pub(super) fn compact(&mut self, nodes: Nodes) {
        self.lasting(Step::on(nodes, Action::Compact), 0.0, 0.0);
    }

    /// Waits for a commit that may need a node which is still starting.
    pub(super) fn wait_for_restart(&mut self) {
        self.is_starting = true;
        self.wait_for(Event::Commit);
    }

    /// The same, at times over slow links. Clients then meet a leader that has no commit yet.
    pub(super) fn wait_for_next_leader(&mut self) {
        let delay = self.delay(Packets::default(), 0.04, 0.1);
        let is_slow = self.profile.nodes > 1 && self.allows(Fault::Delay) && self.chance(0.4);
        let slow = is_slow.then(|| self.begin(delay));
        self.wait_for_restart();
        self.end(slow);
    }

    /// The rule that delays packets by between so many elections.
    pub(super) fn delay(&mut self, packets: Packets, least: f64, most: f64) -> Step {
        Step::rule(packets, Action::Delay(self.time(least, most)))
    }

    pub(super) fn wait_for(&mut self, event: impl Into<Event>) {
        self.until(Step::default(), event);
    }

    /// Waits for a new leader, which need not come.
    pub(super) fn may_wait_for_leader(&mut self) {
        let wait = Some(Wait::Until(Event::LeaderElected, self.time(1.5, 1.5)));
        self.step(Step { wait, ..Step::default().optional() });
    }

    /// Keeps a rule in force until clients have met a new leader, if one comes.
    pub(super) fn until_elected(&mut self, rule: Step) {
        let open = self.begin(rule);
        self.may_wait_for_leader();
        self.let_clients_observe();
        self.end([open]);
    }

    /// Adds a step that lasts between so many elections.
    pub(super) fn lasting(&mut self, step: Step, least: f64, most: f64) {
        let wait = Some(Wait::For(self.time(least, most)));
        self.step(Step { wait, ..step });
    }

    pub(super) fn pause(&mut self, least: f64, most: f64) {
        self.lasting(Step::default(), least, most);
    }

    /// Gives nodes a name, from the next step on. Nodes that are drawn, and `rest`, are none of
    /// those that were named for that step before.
    pub(super) fn name(&mut self, nodes: Nodes) -> Nodes {
        self.require(self.named < u64::BITS);
        let name = Nodes::Named(1_u64.wrapping_shl(self.named));
        self.named += 1;
        self.names.push((name, nodes));
        name
    }

    /// The most nodes that a cluster can do without.
    pub(super) fn tolerated_failures(&self) -> u64 {
        (self.profile.nodes - 1) / 2
    }

    /// Names a node, and often as many others as still make no majority. Returns the node, and all.
    pub(super) fn side(&mut self, node: Nodes) -> (Nodes, Nodes) {
        let one = self.name(node);
        if self.tolerated_failures() < 2 || self.chance(0.3) {
            return (one, one);
        }
        let others = self.name(match node {
            Nodes::Leader | Nodes::Sender | Nodes::Receiver => {
                Nodes::Random(self.tolerated_failures() - 1)
            }
            _ => Nodes::RandomFollowers(self.tolerated_failures() - 1),
        });
        (one, Nodes::from_iter([one, others]))
    }

    /// The rule that cuts nodes off from the others. No move does that to a majority.
    pub(super) fn isolation(&mut self, nodes: Nodes) -> Step {
        self.require(self.profile.nodes > 2);
        Step::on(nodes, Action::Cut)
    }

    pub(super) fn isolate(&mut self, nodes: Nodes) -> ActiveStep {
        let rule = self.isolation(nodes);
        self.begin(rule)
    }

    /// Cuts the leader off until the others have committed something.
    pub(super) fn change_leader(&mut self) {
        let rule = self.isolation(Nodes::Minority);
        self.until(rule, Event::Commit);
    }

    /// Lets the clients see what has happened.
    pub(super) fn let_clients_observe(&mut self) {
        self.pause(0.15, 0.5);
    }
}
