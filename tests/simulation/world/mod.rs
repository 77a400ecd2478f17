//! Everything around the main thread of raftq. It runs while that thread waits.
//!
//! ```text
//! seams.rs      starts the real control plane in this world
//! datapath.rs   the real engine, behind late orders and reports
//! nodes.rs      three nodes, their leader, and the jobs on them
//! commits.rs    whether they commit
//! ```

mod commits;
mod datapath;
mod nodes;
mod seams;

pub(crate) use seams::{HEALING, run};

use crate::flow;
use crate::history::{History, NEVER, Reply, Sent, ms, nanos};
use crate::script::{Input, Ms, NODES, Script};
use commits::Commits;
use datapath::Datapath;
use nodes::Nodes;
use raftq_common::time::Nanos;
use raftq_control::api::serve::Call;
use raftq_control::api::{Command, Created, Switch};
use raftq_core::packet::NodeId;
use raftq_core::rules::table::Event;
use raftq_core::wire::Kind;
use raftq_datapath::mailbox::{Inbox, Order, Post};
use raftq_kernel::control_socket::http::Response;
use raftq_kernel::control_socket::listener::Visitor;
use raftq_kernel::process::signals::SignalRequest;
use raftq_nemesis::host::Host;
use serde_json::Value;
use std::collections::VecDeque;
use std::sync::Weak;
use std::time::Duration;

/// The start of the rules, on the host's clock.
const START: Nanos = Nanos::from_secs(1_000);

const HEARTBEAT: Ms = 230;

/// How long after the last input the user presses Ctrl-C.
const PATIENCE: Ms = 45_000;

/// A main thread that keeps polling sleeps at least this long, which saves most of its rounds.
const SLEEP_MIN: Ms = 12;

struct World {
    script: Script,
    inputs: VecDeque<(Ms, Input)>,
    now: Ms,
    history: History,
    datapath: Option<Datapath>,
    nodes: Nodes,
    commits: Commits,
    /// What SIGHUP reads.
    file: Value,
    next_heartbeat: Ms,
    starved_until: Ms,
    /// While raftq is stopped, no packet is queued, and inputs and elections wait.
    is_stopped: bool,
    /// Whether the main thread was sent something since it began to wait.
    has_mail: bool,
    /// How many short waits in a row have ended without mail.
    polls: u32,
    host: Weak<Host>,
    signals: Post<SignalRequest>,
    calls: Post<Call>,
    responses: Inbox<(u64, Response)>,
}

impl World {
    fn new(
        script: &Script,
        signals: Post<SignalRequest>,
        calls: Post<Call>,
        responses: Inbox<(u64, Response)>,
    ) -> Self {
        let mut inputs = VecDeque::from(script.inputs.clone());
        inputs.push_back((inputs.back().map_or(0, |last| last.0) + PATIENCE, Input::Interrupt));
        let nodes = Nodes::new(script);
        let (margin, leaders) = (25 + 6 * script.lag, vec![(-NEVER, nodes.leader)]);
        Self {
            script: script.clone(),
            inputs,
            now: 0,
            history: History { margin, jitter: 1, leaders, ..History::default() },
            datapath: None,
            nodes,
            commits: Commits::default(),
            file: script.file.clone(),
            next_heartbeat: 1,
            starved_until: 0,
            is_stopped: false,
            has_mail: false,
            polls: 0,
            host: Weak::new(),
            signals,
            calls,
            responses,
        }
    }

    /// Runs until this time, or until the main thread has mail. Returns the time then.
    fn advance(&mut self, until: Nanos) -> Nanos {
        self.read_responses();
        let Some(datapath) = self.datapath.as_mut() else {
            // raftq waits for a real thread to end.
            std::thread::park_timeout(Duration::from_micros(100));
            return until;
        };
        datapath.take_orders(self.now);
        let limit = self.script.inputs.last().map_or(0, |last| last.0) + 4 * PATIENCE;
        assert!(self.now < limit || std::thread::panicking(), "raftq does not end after Ctrl-C");
        let until = ms(until - START);
        self.polls =
            if until < self.now + SLEEP_MIN && !self.has_mail { self.polls + 1 } else { 0 };
        let until = if self.polls > 3 { self.now + SLEEP_MIN } else { until };
        self.has_mail = false;
        while self.datapath.is_some() {
            let until = if self.has_mail { self.now } else { until }.max(self.starved_until);
            let next = self.next_time().max(self.now);
            self.now = next.min(until);
            if next > until {
                break;
            }
            self.step();
        }
        START + nanos(self.now)
    }

    fn next_time(&self) -> Ms {
        let input = self.inputs.front().map_or(NEVER, |input| input.0).min(self.nodes.election_at);
        let datapath = self.datapath.as_ref().map_or(NEVER, Datapath::next_time);
        let next = datapath.min(self.nodes.next_time()).min(self.next_heartbeat);
        if self.is_stopped { next } else { next.min(input) }
    }

    fn step(&mut self) {
        let now = self.now;
        while let Some(order) = self.datapath.as_mut().and_then(|it| it.next_order(now)) {
            self.obey(order);
        }
        self.nodes.step(now, &mut self.history);
        if !self.is_stopped {
            if let Some(node) = self.nodes.candidate(now) {
                self.elect(node);
            }
            if let Some((_, input)) = self.inputs.pop_front_if(|input| input.0 <= now) {
                self.apply(input);
            }
        }
        if self.next_heartbeat <= now {
            self.next_heartbeat = now + HEARTBEAT;
            if self.script.is_asked {
                self.commits.begin_round(now, &mut self.history);
            }
            self.send_heartbeats();
        }
        if let Some(datapath) = &mut self.datapath {
            datapath.round(now, &mut self.history);
            self.has_mail |= datapath.deliver_reports(now);
        }
    }

    fn obey(&mut self, order: Order) {
        let is_idle = self.next_heartbeat > self.now + HEARTBEAT;
        let is_busy = self.script.is_busy && !is_idle && matches!(order, Order::Adopt(_));
        if is_busy {
            self.send_heartbeats();
        }
        if matches!(order, Order::Drain | Order::Observe) {
            self.nodes.resume_foreign();
        }
        let datapath = self.datapath.take().expect("it has given the order");
        self.datapath = datapath.obey(self.now, order, &mut self.history);
        if is_busy {
            self.send_heartbeats();
        }
    }

    fn apply(&mut self, input: Input) {
        let (now, id) = (self.now, self.history.inputs.len() as u64 + 1);
        self.history.inputs.push(Sent { at: now, input: input.clone(), replies: Vec::new() });
        self.has_mail = true;
        let call = |command: Command| {
            let until = START + nanos(now + 5_000) + command.patience();
            let _ =
                self.calls.send(Call { id, by: Visitor::User { uid: 0, pid: 1 }, command, until });
        };
        let signal = |request| self.signals.send(request).expect("there is room");
        match input {
            Input::Switch(to, name, lasts) => {
                call(Command::Switch(name, Switch { to, lasts: lasts.map(nanos) }));
            }
            Input::Load(file) => call(Command::Load("rules".into(), flow::rule_file(&file))),
            Input::Add(rule) => {
                let fields = rule.as_object().expect("a rule").clone();
                call(Command::Add(Created { fields, is_held: false }));
            }
            Input::Remove(name) => call(Command::Remove(name)),
            Input::List => {
                [Command::List(None), Command::Status, Command::Verdict].into_iter().for_each(call);
            }
            Input::Hangup(file) => {
                self.file = file;
                signal(SignalRequest::Reload);
            }
            Input::Interrupt => signal(SignalRequest::End),
            Input::Suspend(_) => signal(SignalRequest::Stop),
            Input::Elect(node) => self.elect(node),
            Input::Snapshot(node) => self.send(node, (node + 1) % NODES, Kind::Snapshot),
            Input::Client(word, node) => {
                let all = [
                    Event::WriteCalled,
                    Event::WriteAnswered,
                    Event::ReadCalled,
                    Event::ReadAnswered,
                    Event::DiskHeld,
                ];
                let event = all.into_iter().find(|it| it.word() == word).expect("an event");
                if let Some(calls) = self.host.upgrade().as_deref().and_then(Host::calls) {
                    calls.report(event, NodeId::at(node));
                }
            }
            Input::Idle(lasts) => self.next_heartbeat = self.next_heartbeat.max(now + lasts),
            Input::Starve(lasts) => self.starved_until = self.starved_until.max(now + lasts),
            Input::Unsteady(lasts) => self.nodes.steady_from = now + lasts,
            Input::Damage(damage, node, lasts) => {
                self.commits.damages.push((damage, node, now, now + lasts));
            }
            Input::Slow(node, lasts) => self.nodes.all[node].next_job_takes = lasts,
            Input::Fail(node) => self.nodes.all[node].next_job_fails = true,
        }
    }

    fn read_responses(&mut self) {
        while let Some((id, response)) = self.responses.take() {
            let text = String::from_utf8_lossy(&response.body).into_owned();
            let reply = Reply { at: self.now, is_ok: response.status == 200, text };
            self.history.inputs[id as usize - 1].replies.push(reply);
        }
    }

    /// All four events of an election come in the same millisecond.
    fn elect(&mut self, node: usize) {
        if self.nodes.elect(node) {
            self.history.leaders.push((self.now, Some(node)));
            self.send(node, (node + 1) % NODES, Kind::VoteRequest);
            self.send(node, (node + 1) % NODES, Kind::Append);
        }
    }

    fn send_heartbeats(&mut self) {
        for from in 0..NODES {
            let leads = self.nodes.leader == Some(from);
            let kind = if leads { Kind::Heartbeat } else { Kind::HeartbeatResponse };
            (1..NODES).for_each(|n| self.send(from, (from + n) % NODES, kind));
        }
    }

    fn send(&mut self, from: usize, to: usize, kind: Kind) {
        let may_send = kind != Kind::Snapshot || self.nodes.leader == Some(from);
        if let Some(datapath) = &mut self.datapath
            && may_send
            && self.nodes.is_up(from)
            && !self.is_stopped
        {
            datapath.send(self.now, (from, to), kind, self.nodes.term, &mut self.history);
        }
    }

    /// raftq stops for Ctrl-Z. Returns for how long.
    fn stop(&mut self) -> Ms {
        let length =
            |sent: &Sent| if let Input::Suspend(it) = sent.input { Some(it) } else { None };
        let length = self.history.inputs.iter().rev().find_map(length).expect("Ctrl-Z was pressed");
        self.history.stops.push((self.now, self.now + length));
        self.nodes.note_faults(self.now, true, &mut self.history);
        self.is_stopped = true;
        let resumed = self.now + length + 3 * self.history.margin;
        let shift = self.inputs.front().map_or(0, |next| (resumed - next.0).max(0));
        self.inputs.iter_mut().for_each(|input| input.0 += shift);
        self.nodes.election_at = self.nodes.election_at.max(resumed);
        length
    }
}
