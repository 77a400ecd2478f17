//! Clients that wait for a leader or an event, and the verdict so far.

use super::Control;
use super::api::{Awaited, Switch, To};
use crate::kernel::control_socket::http::Response;
use crate::kernel::control_socket::listener::Visitor;
use crate::nemesis::Happened;
use crate::results::facts::Fact;
use crate::time::Nanos;
use raftq_common::{Error, clock};
use serde_json::{Value, json};
use std::collections::VecDeque;

/// How many of the latest events, and of the first violations, are kept.
const EVENTS_MAX: usize = 1_000;
const VIOLATIONS_MAX: usize = 20;

/// The id of a call that needs no response.
pub(super) const NO_CALL: u64 = 0;

#[derive(Default)]
pub(super) struct Waits {
    /// The number of the latest event, from 1.
    pub(super) number: u64,
    events: VecDeque<Value>,
    violations: Vec<String>,
    /// Each call, and when it gets a response at the latest.
    waiting: Vec<(u64, Awaited, Nanos)>,
    faults: Vec<FaultCall>,
}

/// A call that has added or removed a fault of a process. Its response waits until that is done.
struct FaultCall {
    id: u64,
    rule: String,
    /// Why it could not be done.
    failure: Option<String>,
    response: Option<Response>,
}

impl Waits {
    /// Takes in an event of one of the kinds of [`super::api::EVENTS`].
    pub(super) fn note_as(&mut self, kind: &str, Happened { t, rule, what, nodes, .. }: &Happened) {
        self.number += 1;
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        let (n, t_s) = (self.number, t.as_secs_f64());
        self.events.push_back(
            json!({ "n": n, "t_s": t_s, "kind": kind, "rule": rule, "what": what, "nodes": nodes }),
        );
    }

    /// The same if its fact shows the kind.
    pub(super) fn note(&mut self, happened: &Happened) {
        let kind = match happened.fact {
            Some(Fact::Active { .. }) => "rule_started",
            Some(Fact::Ended { .. }) => "rule_ended",
            Some(Fact::Done { failed: false, .. }) => "fault_done",
            Some(Fact::Done { failed: true, .. }) => {
                for call in self.faults.iter_mut().filter(|call| call.rule == happened.rule) {
                    call.failure = Some(format!("`{}` has failed on {}", call.rule, happened.what));
                }
                return;
            }
            Some(Fact::Violated { .. }) => "violation",
            _ => return,
        };
        if kind == "violation" && self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(happened.what.clone());
        }
        self.note_as(kind, happened);
    }
}

impl Control<'_> {
    /// Returns a refusal if raftq cannot see what the client waits for.
    pub(super) fn wait_for(
        &mut self,
        id: u64,
        awaited: Awaited,
        within: Nanos,
    ) -> Option<Response> {
        let table = &self.attached.table;
        let unseen = |what: &str, hint| {
            Some(Response::error(409, &format!("raftq cannot see {what}"), hint))
        };
        let awaited = match awaited {
            Awaited::Leader(_) if table.protocol.is_none() && !self.disturb.can_ask() => {
                return unseen("who leads", "give the cluster a `protocol`, or an adapter");
            }
            Awaited::Leader(Some(name)) if table.nodes.iter().all(|node| node.name != name) => {
                let why = format!("there is no node `{name}`");
                return Some(Response::error(404, &why, "GET /v1/status lists them"));
            }
            Awaited::Event(Some("election_started" | "leader_elected" | "violation"), _)
                if table.protocol.is_none() =>
            {
                return unseen("Raft messages", "give the cluster a `protocol`");
            }
            Awaited::Event(kind, None) => Awaited::Event(kind, Some(self.waits.number)),
            awaited => awaited,
        };
        self.waits.waiting.push((id, awaited, clock::now_ns() + within));
        None
    }

    /// Switches a single rule. If it is about a process, the response waits until that is done.
    pub(super) fn switch_and_wait(
        &mut self,
        id: u64,
        by: Visitor,
        rule: &str,
        to: To,
    ) -> Result<Option<Response>, Error> {
        if id != NO_CALL && self.disturb.faults().any(|(_, fault)| fault.name == rule) {
            let call = FaultCall { id, rule: rule.to_owned(), failure: None, response: None };
            self.waits.faults.push(call);
        }
        let refusal = self.switch(id, by, rule.to_owned(), Switch { to, lasts: None })?;
        self.waits.faults.retain(|call| call.id != id || refusal.is_none());
        Ok(refusal)
    }

    pub(super) fn answer_when_done(&mut self, id: u64, response: Response) {
        match self.waits.faults.iter_mut().find(|call| call.id == id) {
            Some(call) => call.response = Some(response),
            None => self.answer(id, response),
        }
    }

    /// Responds to the clients whose wait is over.
    pub(super) fn end_waits(&mut self) {
        let is_done = |call: &mut FaultCall| call.response.is_some() && self.disturb.is_idle();
        let done: Vec<_> = self.waits.faults.extract_if(.., is_done).collect();
        for FaultCall { id, failure, response, .. } in done {
            let hint = "the result is undecided; see docs/attach.md for process faults";
            let failure = failure.map(|why| Response::error(409, &why, hint));
            failure.or(response).into_iter().for_each(|response| self.answer(id, response));
        }
        let (now, mut waiting) = (clock::now_ns(), std::mem::take(&mut self.waits.waiting));
        waiting.retain(|(id, awaited, until)| {
            let (has_come, response) = self.state_of(awaited);
            let is_over = has_come || now >= *until;
            if is_over {
                // Messages of indistinguishable nodes are not read.
                let check = || self.attached.check_senders().err();
                let response = match if has_come { None } else { check() } {
                    Some(error) => Response::error(409, &error.message, &error.hint),
                    None => Response::json(200, &response),
                };
                self.answer(*id, response);
            }
            !is_over
        });
        self.waits.waiting = waiting;
    }

    fn state_of(&self, awaited: &Awaited) -> (bool, Value) {
        match awaited {
            Awaited::Leader(other_than) => {
                let named = self.leads().map(|(node, term)| (self.name(node), term));
                let leader = named.filter(|(name, _)| other_than.as_deref() != Some(name));
                let leader = leader.map(|(node, term)| json!({ "node": node, "term": term }));
                (leader.is_some(), json!({ "leader": leader }))
            }
            Awaited::Event(kind, after) => {
                let fits = |it: &&Value| {
                    it["n"].as_u64() > *after && kind.is_none_or(|kind| it["kind"] == kind)
                };
                let events: Vec<&Value> = self.waits.events.iter().filter(fits).collect();
                (!events.is_empty(), json!({ "events": events }))
            }
        }
    }

    /// It never says "holds": how much of the wire was readable is known only at the end.
    pub(super) fn verdict_so_far(&self) -> Value {
        let (counters, losses) = (&self.attached.counters, self.attached.losses());
        let leaks = counters.rules.iter().map(|rule| rule.leaked.get()).sum::<u64>();
        let missed =
            self.attached.tally().map_or(0, crate::datapath::monitor::counts::Tally::missed);
        let counted = [
            (
                losses.queue_dropped + losses.user_dropped + counters.totals.overflow.get(),
                "packets were lost",
            ),
            (
                leaks + counters.totals.silence_leaked.get(),
                "packets of unknown senders passed a cut",
            ),
            (missed, "messages were not checked"),
        ];
        let counted = counted.iter().filter(|(n, _)| *n > 0).map(|(n, what)| format!("{n} {what}"));
        let known =
            self.end.gaps.iter().chain(self.disturb.failures()).map(|gap| gap.cause.clone());
        let unread = self.has_no_messages().then(|| "no Raft message was read".to_owned());
        let gaps: Vec<String> = known.chain(counted).chain(unread).collect();
        let verdict = match (self.waits.violations.is_empty(), gaps.is_empty()) {
            (false, _) => "violated",
            (true, false) => "undecided",
            (true, true) => "no violation",
        };
        json!({ "verdict": verdict, "violations": self.waits.violations, "gaps": gaps })
    }
}
