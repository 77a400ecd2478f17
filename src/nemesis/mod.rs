//! The nemesis: starts and ends rules for the current leader, and injects and heals faults of
//! nodes. `activation/` decides what starts, and on which nodes.
//!
//! Before an action on a process its node is isolated: no packet to or from it passes. That begins
//! because a packet triggered the fault or because it was ordered. The job is handed over only
//! after the verdict loop has reported it. The isolation ends once a killed process is reaped, a
//! paused one has stopped, or a crashed one was started again. Packets that came meanwhile were
//! dropped. Packets that were held before are still delivered, except after a crash.

pub mod activation;
pub mod allowed_faults;
pub mod calls;
pub(crate) mod cluster_host;
pub mod discovered;
pub mod foreign;
pub mod healer;
pub mod host;
pub mod job;
mod jobs;
mod leadership;
pub mod permission;
mod proof;
mod reload;
mod steps;
mod switching;
mod worker;

use crate::datapath::mailbox::Order;
use crate::engine::Silenced;
use crate::nemesis::host::Host;
use crate::packet::{LinkId, NodeId};
use crate::results::facts::Fact;
use crate::results::gap::Gap;
use crate::results::obligations::Obligations;
use crate::rules::Table;
use crate::rules::table::steps::Step;
use crate::rules::table::{Fault, NodeBits};
use crate::time::Nanos;
use activation::{Activator, Due, End, Leader, NotStarted, Start, Target, binding};
use allowed_faults::Reach;
use job::Jobs;
use leadership::Leadership;
use raftq_common::Error;
use raftq_harness::number::to_u16;
use std::sync::Arc;

pub use crate::results::event::{Happened, ON_WIRE};

/// How often a rule or fault that waits for a leader is tried again.
const AGAIN: Nanos = Nanos::from_millis(20);

/// A cluster that raftq can ask and act on.
pub struct Hosted {
    /// The cluster.
    pub host: Arc<Host>,
    /// What raftq may do to its processes.
    pub reach: Reach,
}

/// The state of one fault, from its trigger until it is undone.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
struct FaultState {
    /// Whether it is triggered by a packet and not by a time.
    by_packet: bool,
    /// Whether a run continues until that packet comes.
    awaited: bool,
    /// Whether the isolation was ordered and is not in force yet, so that nothing was done so far.
    awaits_isolation: bool,
    /// For people: the leader that determined the nodes, and how it is known. Else empty.
    source: String,
    /// The nodes that it was done to, until it is undone.
    victims: Vec<usize>,
    /// How often it was done.
    times: u64,
    /// The nodes that are isolated because of it.
    isolated: Vec<usize>,
    /// Whether a client has switched it on by name.
    is_switched_on: bool,
    /// Whether it belongs to a step, which may never come.
    of_step: bool,
    /// Whether it need not act.
    is_waived: bool,
    /// Whether it was done to any node.
    has_acted: bool,
    /// The nodes that a step has ordered it for, until the step ends it.
    ordered: NodeBits,
    /// The node that is only asked for it.
    via: Option<usize>,
}

/// What has to be done to the cluster, and what was done.
pub struct Nemesis<'a> {
    rules: Activator,
    hosted: Option<&'a Hosted>,
    worker: Option<Box<dyn Jobs>>,
    /// The names of the nodes.
    names: Vec<String>,
    /// The state of each fault.
    states: Vec<FaultState>,
    leadership: Leadership,
    /// Orders that are to be sent to the verdict loop.
    orders: Vec<Order>,
    happened: Vec<Happened>,
    /// When a process was last seen to run again after a fault.
    undone: Option<Nanos>,
    failures: Vec<Gap>,
    /// When to try again what waits for a leader.
    retry_at: Nanos,
    obligations: Obligations,
    /// The rules that the schedule has started for the next table.
    bound: Vec<usize>,
    /// Whether an undo has failed.
    is_halted: bool,
}

impl<'a> Nemesis<'a> {
    /// For a table. Refuses one that needs more of the cluster than raftq can ask or do.
    pub fn new(table: &Table, hosted: Option<&'a Hosted>) -> Result<Self, Error> {
        let mut nemesis = Self::idle(table, hosted)?;
        nemesis.spawn_worker()?;
        Ok(nemesis)
    }

    /// Starts the threads that act on processes, if there are faults to do.
    fn spawn_worker(&mut self) -> Result<(), Error> {
        let acting = |hosted: &&Hosted| hosted.reach != Reach::Nothing;
        if let Some(hosted) = self.hosted.filter(acting)
            && !self.file().faults.is_empty()
            && self.worker.is_none()
        {
            self.worker = Some(hosted.host.worker(self.names.len())?);
        }
        Ok(())
    }

    /// The same as [`Nemesis::new`], without the threads.
    fn idle(table: &Table, hosted: Option<&'a Hosted>) -> Result<Self, Error> {
        hosted.map_or(Reach::Nothing, |hosted| hosted.reach).check(&table.faults)?;
        if let Some(Hosted { host, .. }) = hosted
            && let Some(foreign) = &host.foreign
        {
            let known = (&**foreign, host.found.as_deref());
            allowed_faults::check_reversible(table, table.members(), known, host.allows)?;
        }
        let follows_client =
            table.rules.iter().find(|rule| rule.on.is_some_and(|on| on.event.is_of_client()));
        if let Some(rule) =
            follows_client.filter(|_| hosted.and_then(|it| it.host.calls()).is_none())
        {
            return Err(Error::with_hint(
                format!("the rule `{}` waits for a client, and raftq sees only its own", rule.name),
                "write a scenario, and let `raftq run` drive the clients",
            ));
        }
        let can_ask = hosted.is_some_and(|hosted| hosted.host.knows_leader());
        let rules = Activator::new(table, can_ask);
        let needs_leader =
            rules.schedule().needs_roles() || table.steps.all.iter().any(Step::needs_leader);
        if needs_leader && !can_ask && table.protocol.is_none() {
            return Err(Error::with_hint(
                "raftq cannot find out which node is the leader",
                "set the protocol of its nodes: `protocol: etcd` in `cluster`; or let raftq ask \
                 them: --adapter NAME --attach http://HOST:PORT; or use a group, and set its node: \
                 --set victim=NODE",
            ));
        }
        Ok(Self {
            rules,
            hosted,
            worker: None,
            names: table.nodes.iter().map(|node| node.name.clone()).collect(),
            states: (0..table.faults.len()).map(|i| FaultState::new(table, i)).collect(),
            leadership: Leadership::default(),
            orders: Vec::new(),
            happened: Vec::new(),
            undone: None,
            failures: Vec::new(),
            retry_at: Nanos::ZERO,
            obligations: proof::declared(table, 0).collect(),
            bound: Vec::new(),
            is_halted: false,
        })
    }

    /// The rules, and which of them have started.
    #[must_use]
    pub fn rules(&self) -> &Activator {
        &self.rules
    }

    /// The table without switches.
    #[must_use]
    pub fn file(&self) -> &Arc<Table> {
        self.rules.file()
    }

    /// The table that has to come into force.
    pub fn take_table(&mut self) -> Arc<Table> {
        self.rules.take_table()
    }

    fn fault(&self, i: usize) -> &Fault {
        &self.file().faults[i]
    }

    /// Whether something has still to start, to end, or to be done.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        let working = !self.jobs().is_empty();
        let open = |(i, one): (usize, &FaultState)| {
            one.awaits_isolation
                || (one.awaited && !self.rules.schedule().has_started(Target::Fault(i)))
        };
        self.rules.schedule().is_busy() || working || self.states.iter().enumerate().any(open)
    }

    /// Whether the nodes can be asked who leads.
    #[must_use]
    pub fn can_ask(&self) -> bool {
        self.hosted.is_some_and(|hosted| hosted.host.knows_leader())
    }

    /// When to look again, on the rules' clock.
    #[must_use]
    pub fn poll_at(&self) -> Option<Nanos> {
        let working = !self.jobs().is_empty();
        // The result of a job is to be reported soon.
        let soon = working.then_some(Nanos::ZERO);
        soon.or(self.rules.schedule().poll_at().map(|at| at.max(self.retry_at)))
    }

    /// Does what is due at `t`. That may change the table, and leave [`Nemesis::orders`] for the
    /// verdict loop.
    pub fn work(&mut self, t: Nanos) {
        self.receive(t);
        let due = self.rules.schedule().due(t);
        if due.is_empty() {
            return;
        }
        // Everything that becomes active at the same moment is bound to the same leader.
        let leader = self.leader();
        for due in due {
            match due {
                // The fault is not done yet, so it cannot be undone.
                Due::End(Target::Fault(i)) if self.is_being_done(i) => {}
                Due::End(target) => self.end(t, target),
                Due::Start(target, n) => self.start_due(t, target, n, leader),
            }
        }
    }

    fn start_due(&mut self, t: Nanos, target: Target, n: u64, leader: Option<Leader>) {
        if self.rules.skip_if_off(t, target) {
            return;
        }
        if self.has_to_wait(target) {
            return self.rules.postpone(t, target);
        }
        match (self.start(t, target, Start::Schedule(n), leader), target) {
            (Ok(()), Target::Rule(i)) => self.bound.push(i),
            (Ok(()), Target::Fault(_)) => {}
            (Err(why), _) => {
                self.retry_at = t + AGAIN;
                if why == (NotStarted::NoLeader { is_new: true }) {
                    let name = self.rules.name(target).to_owned();
                    self.note(t, &name, "waits for a leader", Vec::new());
                }
            }
        }
    }

    /// Whether something that is due would overtake a fault, or an undo that may yet fail.
    fn has_to_wait(&self, what: Target) -> bool {
        let is_early = match what {
            Target::Rule(_) => false,
            Target::Fault(i) => {
                (!self.fault(i).action.silences() && self.awaits_isolation())
                    || self.jobs().iter().any(|job| job.by_runtime && job.undo)
            }
        };
        is_early || self.is_halted || self.rules.schedule().would_overtake(what)
    }

    /// A message showed a new leader.
    pub fn leader_seen(&mut self, node: NodeId, term: u64) {
        self.leadership.elected(node, term);
    }

    /// The leader, as far as it is known.
    #[must_use]
    pub fn leader(&self) -> Option<Leader> {
        let host = self.hosted.map(|hosted| &*hosted.host);
        self.leadership.leader(host, self.file().group.is_some())
    }

    /// Activates a rule or injects a fault, and reports its nodes.
    fn start(
        &mut self,
        t: Nanos,
        target: Target,
        why: Start,
        leader: Option<Leader>,
    ) -> Result<(), NotStarted> {
        let is_switch = matches!(why, Start::Switch(_));
        let started = self.rules.activate(t, target, why, leader)?;
        let by = self.source(started.leader);
        if let Target::Fault(i) = target {
            (self.states[i].source, self.states[i].is_switched_on) = (by, is_switch);
            self.inject(t, i, &started.nodes);
        } else if let Some(links) = started.links {
            let (name, who) = (self.rules.name(target).to_owned(), self.who(&links));
            let what = binding::shown(&who, &by);
            self.note_fact(t, &name, &what, who, Fact::Bound { by: plain(&by) });
        }
        Ok(())
    }

    /// The same for a cause that brings the nodes or links with it.
    fn start_on_known_nodes(&mut self, t: Nanos, target: Target, why: Start) {
        self.start(t, target, why, None).expect("it needs no leader");
    }

    /// Does a fault that has started. If it needs an isolation, that is ordered first.
    fn inject(&mut self, t: Nanos, i: usize, nodes: &[NodeId]) {
        let action = self.fault(i).action;
        let nodes: Vec<usize> = nodes.iter().map(|node| usize::from(node.0)).collect();
        if action.silences() {
            self.states[i].awaits_isolation = true;
            let bits = nodes.iter().fold(0, |bits: NodeBits, node| bits | 1 << node);
            self.orders.push(Order::Silence(to_u16(i), bits, action.takes_host_down()));
        } else {
            self.do_to(t, i, nodes, None);
        }
    }

    /// Nodes are isolated: now the fault is done to them.
    pub fn isolated(&mut self, silenced: &Silenced) {
        let (t, i) = (silenced.at, usize::from(silenced.fault));
        let is_in = |node: &usize| silenced.nodes & (1 << node) != 0;
        let nodes: Vec<usize> = (0..self.names.len()).filter(is_in).collect();
        self.states[i].awaits_isolation = false;
        self.states[i].isolated.extend(&nodes);
        if silenced.by.is_some() && !self.rules.trigger(silenced) {
            let name = self.fault(i).name.clone();
            self.note(t, &name, "triggered again before it was undone: ignored", Vec::new());
            return nodes.into_iter().for_each(|node| self.end_isolation(i, node));
        }
        if self.can_undo(i) {
            self.rules.end_with_switch(i);
        }
        self.do_to(t, i, nodes, silenced.by);
    }

    fn do_to(&mut self, t: Nanos, i: usize, nodes: Vec<usize>, by: Option<LinkId>) {
        let nodes = self.spare_majority(t, i, nodes);
        self.began(t, i, nodes.is_empty());
        let fault = self.fault(i).clone();
        let names: Vec<String> = nodes.iter().map(|&node| self.names[node].clone()).collect();
        let by = by.map_or(String::new(), |link| {
            match link.ends(self.names.len()) {
                // An event that no packet between two known nodes has shown.
                (from, to) if from == to => {
                    format!(", triggered at {}", self.names[usize::from(to.0)])
                }
                _ => format!(", triggered by a packet {}", self.who(&[link]).concat()),
            }
        });
        let source = &self.states[i].source;
        let what = format!("{} {}{source}{by}", fault.does(), names.join(", "));
        let fact = Fact::Ordered { action: fault.action.name().into(), undo: false };
        self.note_fact(t, &fault.name, &what, names, fact);
        self.states[i].times += 1;
        self.order(i, &nodes, false);
        if fault.action.undone_by().is_some() && self.states[i].via.is_none() {
            self.states[i].victims = nodes;
        } else {
            self.states[i].is_switched_on = false;
            self.rules.deactivate(Target::Fault(i), End::Over);
        }
    }

    fn end(&mut self, t: Nanos, what: Target) {
        self.rules.deactivate(what, End::Over);
        let Target::Fault(i) = what else { return };
        let fault = self.fault(i).clone();
        self.states[i].is_switched_on = false;
        let victims = std::mem::take(&mut self.states[i].victims);
        let names: Vec<String> = victims.iter().map(|&node| self.names[node].clone()).collect();
        if let Some(undone) = fault.action.undone_by() {
            let what = format!("over, {undone}: {}", names.join(", "));
            let fact = Fact::Ordered { action: fault.action.name().into(), undo: true };
            self.note_fact(t, &fault.name, &what, names, fact);
            self.note_overlaps(t, i, &victims);
            self.order(i, &victims, true);
        }
    }

    fn end_isolation(&mut self, fault: usize, node: usize) {
        let isolated = &mut self.states[fault].isolated;
        if let Some(at) = isolated.iter().position(|&one| one == node) {
            isolated.swap_remove(at);
            self.orders.push(Order::EndSilence(to_u16(fault), NodeId::at(node)));
        }
    }

    /// The verdict loop has ended the isolation of a node, as far as this fault is concerned.
    pub fn isolation_over(&mut self, fault: u16, node: NodeId, at: Nanos) {
        let rule = self.fault(usize::from(fault)).name.clone();
        let node = self.names[usize::from(node.0)].clone();
        let what = format!("the isolation of {node} is over");
        self.note_fact(at, &rule, &what, vec![node], Fact::IsolationEnded);
    }

    /// Returns the orders for the verdict loop.
    pub fn orders(&mut self) -> Vec<Order> {
        std::mem::take(&mut self.orders)
    }

    /// At the end of the run, at `t`: waits a while for ordered jobs, and records which faults were
    /// never done.
    pub fn settle(&mut self, t: Nanos) {
        self.note_cut_short(t);
        for i in 0..self.file().faults.len() {
            if self.fault(i).action.impairs_host() && !self.states[i].victims.is_empty() {
                self.end(t, Target::Fault(i));
            }
        }
        self.wait_for_jobs(t);
        self.close_obligations(t);
    }

    /// Whether an undo has failed. The rules have to end then, so that no further fault begins.
    #[must_use]
    pub fn is_halted(&self) -> bool {
        self.is_halted
    }

    /// What happened since the last call.
    pub fn happened(&mut self) -> Vec<Happened> {
        std::mem::take(&mut self.happened)
    }

    /// When a process last ran again after a fault.
    #[must_use]
    pub fn undone(&self) -> Option<Nanos> {
        self.undone
    }

    /// The names of the faults that were done and are not undone yet.
    pub fn active(&self) -> impl Iterator<Item = String> {
        let faults = self.file().faults.iter().zip(&self.states);
        faults.filter(|(_, it)| !it.victims.is_empty()).map(|(fault, _)| fault.name.clone())
    }

    /// Each fault, and the indices of the nodes that it was done to and not undone yet.
    pub fn victims(&self) -> impl Iterator<Item = (&Fault, &[usize])> {
        let faults = self.file().faults.iter().zip(&self.states);
        faults.map(|(fault, it)| (fault, it.victims.as_slice()))
    }

    /// What could not be done, or never was.
    #[must_use]
    pub fn failures(&self) -> &[Gap] {
        &self.failures
    }

    fn note(&mut self, t: Nanos, rule: &str, what: &str, nodes: Vec<String>) {
        let (rule, what) = (rule.to_owned(), what.to_owned());
        self.happened.push(Happened { t, rule, what, nodes, fact: None });
    }

    /// The same, with a fact for machines.
    fn note_fact(&mut self, t: Nanos, rule: &str, what: &str, nodes: Vec<String>, fact: Fact) {
        self.note(t, rule, what, nodes);
        self.happened.last_mut().expect("it was just put there").fact = Some(fact);
    }

    /// The leader and how it is known, for people.
    fn source(&self, leader: Option<Leader>) -> String {
        let Some(Leader { node, term }) = leader else { return String::new() };
        let name = &self.names[usize::from(node.0)];
        match term {
            Some(term) => format!(" ({name} leads in term {term}, as heard on the wire)"),
            None => format!(" ({name} leads, as the nodes report)"),
        }
    }

    /// The links of a rule, for people.
    fn who(&self, links: &[LinkId]) -> Vec<String> {
        binding::who(&self.names, links)
    }
}

/// Removes the brackets that the text of `source` has within a sentence.
fn plain(by: &str) -> String {
    by.trim().trim_start_matches('(').trim_end_matches(')').to_owned()
}

impl FaultState {
    fn new(table: &Table, fault: usize) -> Self {
        let rule = table.rule_that_triggers(fault);
        let awaited = rule.is_some_and(|rule| !rule.optional);
        let of_step = fault >= table.own_faults().len();
        let is_waived = table.faults[fault].optional || (of_step && table.steps.are_optional);
        Self { by_packet: rule.is_some(), awaited, of_step, is_waived, ..Self::default() }
    }
}
