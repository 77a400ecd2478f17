//! The main thread's part in disturbing a cluster: binds rules that depend on roles to the current
//! leader, and orders actions on processes.
//!
//! A rule that depends on roles is parked, which means never active, until its time comes. Then its
//! links are found from the leader at that moment, and a table with them is put into force. They
//! stay bound until the rule ends. While there is no leader the rule waits, and that is reported.
//!
//! Before an action on a process its node is silenced: no packet to or from it passes. The silence
//! starts because a packet triggered the fault or because it was ordered. The job is handed over
//! only after the verdict loop has reported it. The silence ends once a killed process is reaped, a
//! paused one has stopped, or a crashed one was started again. Packets that came meanwhile were
//! dropped. Packets that were held before are still delivered, except after a crash.

pub mod allowed_faults;
pub mod binding;
mod by_name;
pub mod calls;
pub(crate) mod cluster_host;
pub mod discovered;
pub mod foreign;
pub mod host;
mod job;
mod jobs;
pub mod permission;
mod proof;
mod reload;
pub mod schedule;
mod steps;
pub mod switches;
mod worker;

use crate::datapath::mailbox::Order;
use crate::engine::Silenced;
use crate::nemesis::host::Host;
use crate::nemesis::schedule::{Due, Schedule, Scheduled};
use crate::packet::{LinkId, NodeId};
use crate::results::facts::Fact;
use crate::results::gap::Gap;
use crate::results::obligations::Obligations;
use crate::rules::Table;
use crate::rules::table::binding::Draws;
use crate::rules::table::steps::Step;
use crate::rules::table::{Fault, NodeBits};
use crate::time::Nanos;
use allowed_faults::Reach;
use raftq_common::{Error, clock};
use raftq_harness::number::to_u16;
use std::sync::Arc;
use worker::Worker;

pub use crate::results::event::{Happened, ON_WIRE};
pub use by_name::{State, SwitchResult};

/// How often a rule or fault that waits for a leader is tried again.
const AGAIN: Nanos = Nanos::from_millis(20);

/// After this time, all fresh reports of nodes are newer than a message.
const REPORTED_WITHIN: Nanos = Nanos::from_secs(2);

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
struct UnderWay {
    /// Whether it is triggered by a packet and not by a time.
    by_packet: bool,
    /// Whether a run continues until that packet comes.
    awaited: bool,
    /// Whether the silence was ordered and is not in force yet, so that nothing was done so far.
    awaits_silence: bool,
    /// For people: the leader that determined the nodes, and how it is known. Else empty.
    source: String,
    /// The nodes that it was done to, until it is undone.
    victims: Vec<usize>,
    /// How often it was done.
    times: u64,
    /// The nodes that are silent because of it.
    silent: Vec<usize>,
    /// Whether a client has switched it on by name.
    by_name: bool,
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
pub struct Disturb<'a> {
    schedule: Schedule,
    hosted: Option<&'a Hosted>,
    worker: Option<Worker>,
    names: Vec<String>,
    /// Names of the rules, in the file's order.
    rules: Vec<String>,
    seed: u64,
    faults: Vec<Fault>,
    /// The state of each fault.
    under_way: Vec<UnderWay>,
    /// Orders that are to be sent to the verdict loop.
    orders: Vec<Order>,
    happened: Vec<Happened>,
    /// When a process that had been disturbed was last seen to run again.
    undone: Option<Nanos>,
    failures: Vec<Gap>,
    waiting: Vec<Scheduled>,
    /// What a client has switched off: it does not start when its time comes.
    held_off: Vec<Scheduled>,
    next_look: Nanos,
    /// The leader and its term, as read on the wire.
    seen: Option<(usize, u64)>,
    draws: Draws,
    /// From when the nodes' reports may overrule `seen`, on the host's clock.
    seen_until: Nanos,
    /// Whether the file names a Raft group. The nodes may report on another one.
    has_group: bool,
    obligations: Obligations,
    /// The rules that were bound for the next table.
    bound: Vec<usize>,
    /// Whether an undo has failed.
    is_halted: bool,
}

/// The leader, and how it is known.
#[derive(Clone, Copy, Debug)]
struct Leads {
    node: usize,
    /// Its term, if it was read on the wire. `None` if the nodes were asked.
    seen: Option<u64>,
}

impl<'a> Disturb<'a> {
    /// For a table. Refuses one that needs more of the cluster than raftq can ask or do.
    pub fn new(table: &Table, hosted: Option<&'a Hosted>) -> Result<Self, Error> {
        let mut disturb = Self::idle(table, hosted)?;
        disturb.hire()?;
        Ok(disturb)
    }

    /// Starts the threads that act on processes, if there are faults to do.
    fn hire(&mut self) -> Result<(), Error> {
        let acting = |hosted: &&Hosted| hosted.reach != Reach::Nothing;
        if let Some(hosted) = self.hosted.filter(acting)
            && !self.faults.is_empty()
            && self.worker.is_none()
        {
            let host = Arc::clone(&hosted.host);
            let worker =
                Worker::start(&hosted.host, self.names.len(), move |job| host.perform(job));
            let worker = worker
                .map_err(|e| Error::new(format!("cannot start a thread for faults ({e})")))?;
            self.worker = Some(worker);
        }
        Ok(())
    }

    /// The same as [`Disturb::new`], without the threads.
    fn idle(table: &Table, hosted: Option<&'a Hosted>) -> Result<Self, Error> {
        let schedule = Schedule::new(table);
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
        let is_heard = table.protocol.is_some();
        let is_known = is_heard || hosted.is_some_and(|hosted| hosted.host.knows_leader());
        if !is_known && (schedule.needs_roles() || table.steps.all.iter().any(Step::needs_leader)) {
            return Err(Error::with_hint(
                "raftq cannot find out which node is the leader",
                "set the protocol of its nodes: `protocol: etcd` in `cluster`; or let raftq ask \
                 them: --adapter NAME --attach http://HOST:PORT; or use a group, and set its node: \
                 --set victim=NODE",
            ));
        }
        Ok(Self {
            schedule,
            hosted,
            worker: None,
            names: table.nodes.iter().map(|node| node.name.clone()).collect(),
            rules: table.rules.iter().map(|rule| rule.name.clone()).collect(),
            seed: table.seed,
            faults: table.faults.clone(),
            under_way: (0..table.faults.len()).map(|i| UnderWay::new(table, i)).collect(),
            orders: Vec::new(),
            happened: Vec::new(),
            undone: None,
            failures: Vec::new(),
            waiting: Vec::new(),
            held_off: Vec::new(),
            next_look: Nanos::ZERO,
            seen: None,
            draws: Draws::default(),
            seen_until: Nanos::ZERO,
            has_group: table.group.is_some(),
            obligations: proof::declared(table, 0).collect(),
            bound: Vec::new(),
            is_halted: false,
        })
    }

    /// Whether there is anything to do at all.
    #[must_use]
    pub fn is_meant(&self) -> bool {
        self.schedule.needs_roles() || !self.faults.is_empty()
    }

    /// Whether something has still to start, to end, or to be done.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        let working = !self.jobs().is_empty();
        let open = |(i, one): (usize, &UnderWay)| {
            one.awaits_silence || (one.awaited && !self.schedule.has_started(Scheduled::Fault(i)))
        };
        self.schedule.is_busy() || working || self.under_way.iter().enumerate().any(open)
    }

    /// Whether a rule or fault waits for a leader.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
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
        soon.or(self.schedule.poll_at().map(|at| at.max(self.next_look)))
    }

    /// Does what is due at `t`; `former` is the last table ordered. Returns a table that has to
    /// come into force, if there is one. [`Disturb::orders`] has all other orders for the verdict
    /// loop.
    pub fn work(&mut self, t: Nanos, former: &Table) -> Option<Table> {
        self.receive(t);
        let mut table: Option<Table> = None;
        let due = self.schedule.due(t);
        if due.is_empty() {
            return table;
        }
        // Everything that becomes active at the same moment is bound to the same leader.
        let leader = self.leader();
        for due in due {
            match due {
                // The fault is not done yet, so it cannot be undone.
                Due::End(Scheduled::Fault(i)) if self.is_being_done(i) => {}
                Due::End(what) => self.end(t, what),
                Due::Start(what, _) if self.is_held_off(what) => self.schedule.passed(what, t),
                Due::Start(what, _) if self.has_to_wait(what) => self.schedule.waits(what, t),
                Due::Start(what, n) => {
                    let next = self.start(t, what, n, leader, table.as_ref().unwrap_or(former));
                    table = next.or(table);
                }
            }
        }
        table
    }

    /// Whether something that is due would overtake a fault, or an undo that may yet fail.
    fn has_to_wait(&self, what: Scheduled) -> bool {
        let is_early = match what {
            Scheduled::Rule(_) => false,
            Scheduled::Fault(i) => {
                (!self.faults[i].action.silences() && self.awaits_silence())
                    || self.jobs().iter().any(|job| job.by_runtime && job.undo)
            }
        };
        is_early || self.is_halted || self.schedule.would_overtake(what)
    }

    /// A message showed a new leader.
    pub fn leader_seen(&mut self, node: NodeId, term: u64) {
        self.seen = Some((usize::from(node.0), term));
        self.seen_until = clock::now_ns() + REPORTED_WITHIN;
    }

    /// The leader as read on the wire. The nodes are asked if there is none, or if it has since
    /// reported that it follows in another term, as after a loss of all data.
    fn leader(&self) -> Option<Leads> {
        let seen = self.seen.map(|(node, term)| Leads { node, seen: Some(term) });
        let Some(Hosted { host, .. }) = self.hosted else { return seen };
        let is_former = |it: &Leads| {
            let report = || host.reports().get(it.node).copied().flatten();
            !self.has_group
                && clock::now_ns() > self.seen_until
                && report()
                    .is_some_and(|own| !own.leads && own.term.is_some() && own.term != it.seen)
        };
        let asked = || host.leader().map(|node| Leads { node, seen: None });
        seen.filter(|it| !is_former(it)).or_else(asked).or(seen)
    }

    fn start(
        &mut self,
        t: Nanos,
        what: Scheduled,
        n: u64,
        leader: Option<Leads>,
        table: &Table,
    ) -> Option<Table> {
        let (name, dynamic) = match what {
            Scheduled::Rule(i) => (self.rules[i].clone(), true),
            Scheduled::Fault(i) => (self.faults[i].name.clone(), self.faults[i].words.is_some()),
        };
        if dynamic && leader.is_none() {
            self.next_look = t + AGAIN;
            self.schedule.waits(what, t);
            if !self.waiting.contains(&what) {
                self.waiting.push(what);
                self.note(t, &name, "waits for a leader", Vec::new());
            }
            return None;
        }
        // Without words, the leader determines nothing.
        let node = leader.map_or(NodeId(0), |leader| NodeId::at(leader.node));
        let (choice, all) = (self.choice(&name, n), self.names.len());
        self.waiting.retain(|waiting| *waiting != what);
        let window = self.schedule.started(what, t);
        match what {
            Scheduled::Rule(i) => {
                let bound = table.rules[i].bind(node, choice, all, &mut self.draws);
                let table = binding::bound(table, i, bound, window);
                let who = self.who(&table.rules[i].links);
                let by = leader.map_or(String::new(), |leader| self.source(leader));
                let what = binding::shown(&who, &by);
                self.note_fact(t, &name, &what, who, Fact::Bound { by: plain(&by) });
                self.bound.push(i);
                Some(table)
            }
            Scheduled::Fault(i) => {
                let nodes = self.faults[i].bind(node, choice, all, &mut self.draws);
                let by = leader.filter(|_| dynamic);
                self.under_way[i].source = by.map_or(String::new(), |leader| self.source(leader));
                self.inject(t, i, &nodes);
                None
            }
        }
    }

    /// The number that selects among nodes when a rule or fault becomes active for the `n`-th time.
    fn choice(&self, name: &str, n: u64) -> u64 {
        binding::choice(name, self.seed, n)
    }

    /// Does a fault whose time has come. If it needs a silence, that is ordered first.
    fn inject(&mut self, t: Nanos, i: usize, nodes: &[NodeId]) {
        let action = self.faults[i].action;
        let nodes: Vec<usize> = nodes.iter().map(|node| usize::from(node.0)).collect();
        if action.silences() {
            self.under_way[i].awaits_silence = true;
            let bits = nodes.iter().fold(0, |bits: NodeBits, node| bits | 1 << node);
            self.orders.push(Order::Silence(to_u16(i), bits, action.takes_host_down()));
        } else {
            self.do_to(t, i, nodes, None);
        }
    }

    /// Nodes are silent: now the fault is done to them.
    pub fn silenced(&mut self, silenced: &Silenced) {
        let (t, i) = (silenced.at, usize::from(silenced.fault));
        let is_in = |node: &usize| silenced.nodes & (1 << node) != 0;
        let nodes: Vec<usize> = (0..self.names.len()).filter(is_in).collect();
        self.under_way[i].awaits_silence = false;
        self.under_way[i].silent.extend(&nodes);
        if silenced.by.is_some() && self.schedule.is_active(Scheduled::Fault(i)) {
            let name = self.faults[i].name.clone();
            self.note(t, &name, "triggered again before it was undone: ignored", Vec::new());
            return nodes.into_iter().for_each(|node| self.end_silence(i, node));
        }
        if silenced.by.is_some() {
            self.schedule.started(Scheduled::Fault(i), t);
        }
        self.do_to(t, i, nodes, silenced.by);
    }

    fn do_to(&mut self, t: Nanos, i: usize, nodes: Vec<usize>, by: Option<LinkId>) {
        let nodes = self.spare_majority(t, i, nodes);
        self.began(t, i, nodes.is_empty());
        let fault = self.faults[i].clone();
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
        let source = &self.under_way[i].source;
        let what = format!("{} {}{source}{by}", fault.does(), names.join(", "));
        let fact = Fact::Ordered { action: fault.action.name().into(), undo: false };
        self.note_fact(t, &fault.name, &what, names, fact);
        self.under_way[i].times += 1;
        self.order(i, &nodes, false);
        if fault.action.undone_by().is_some() && self.under_way[i].via.is_none() {
            self.under_way[i].victims = nodes;
        } else {
            self.under_way[i].by_name = false;
            self.schedule.ended(Scheduled::Fault(i));
        }
    }

    fn end(&mut self, t: Nanos, what: Scheduled) {
        self.schedule.ended(what);
        // A rule ends by itself, in the verdict loop.
        let Scheduled::Fault(i) = what else { return };
        let fault = self.faults[i].clone();
        self.under_way[i].by_name = false;
        let victims = std::mem::take(&mut self.under_way[i].victims);
        let names: Vec<String> = victims.iter().map(|&node| self.names[node].clone()).collect();
        if let Some(undone) = fault.action.undone_by() {
            let what = format!("over, {undone}: {}", names.join(", "));
            let fact = Fact::Ordered { action: fault.action.name().into(), undo: true };
            self.note_fact(t, &fault.name, &what, names, fact);
            self.order(i, &victims, true);
        }
    }

    fn end_silence(&mut self, fault: usize, node: usize) {
        let silent = &mut self.under_way[fault].silent;
        if let Some(at) = silent.iter().position(|&one| one == node) {
            silent.swap_remove(at);
            self.orders.push(Order::EndSilence(to_u16(fault), NodeId::at(node)));
        }
    }

    /// The verdict loop has ended the silence of a node, as far as this fault is concerned.
    pub fn silence_over(&mut self, fault: u16, node: NodeId, at: Nanos) {
        let rule = self.faults[usize::from(fault)].name.clone();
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
        for i in 0..self.faults.len() {
            if self.faults[i].action.impairs_host() && !self.under_way[i].victims.is_empty() {
                self.end(t, Scheduled::Fault(i));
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

    /// When the last disturbed process ran again.
    #[must_use]
    pub fn undone(&self) -> Option<Nanos> {
        self.undone
    }

    /// The names of the faults that were done and are not undone yet.
    pub fn active(&self) -> impl Iterator<Item = String> {
        let faults = self.faults.iter().zip(&self.under_way);
        faults.filter(|(_, it)| !it.victims.is_empty()).map(|(fault, _)| fault.name.clone())
    }

    /// Each fault, and the indices of the nodes that it was done to and not undone yet.
    pub fn victims(&self) -> impl Iterator<Item = (&Fault, &[usize])> {
        let faults = self.faults.iter().zip(&self.under_way);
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
    fn source(&self, leader: Leads) -> String {
        let name = &self.names[leader.node];
        match leader.seen {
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

impl UnderWay {
    fn new(table: &Table, fault: usize) -> Self {
        let rule = table.rule_that_triggers(fault);
        let awaited = rule.is_some_and(|rule| !rule.optional);
        let of_step = fault >= table.own_faults().len();
        let is_waived = table.faults[fault].optional || (of_step && table.steps.are_optional);
        Self { by_packet: rule.is_some(), awaited, of_step, is_waived, ..Self::default() }
    }
}

/// A table with only this fault.
#[cfg(test)]
fn table_of(fault: Fault) -> Table {
    let text = "cluster: { nodes: { a: 10.0.0.1:1, b: 10.0.0.2:1 } }\nrules: []\n";
    let compiled = crate::rules::compile("one fault", text, &[]).expect("it is valid");
    Table { faults: vec![fault], ..compiled.table }
}
