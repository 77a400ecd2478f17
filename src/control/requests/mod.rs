//! Requests to the main thread while raftq runs: switching rules by name, loading other rules, and
//! the state of the run. Each gets its response once it is in force, with the time from which
//! packets are judged by it. If that takes too long, `api/serve.rs` responds instead.

mod single_rules;
mod waits;

use super::active_rules::{ActiveRules, Adopted, RuleSource, Ticket};
use super::api::round_trips::RoundTrips;
use super::api::serve::{Call, Server};
use super::api::{Command, Created, Switch, To};
use super::context::Context;
use super::views::{View, live_snapshot, metric_values};
use crate::engine::Silenced;
use crate::kernel::control_socket::http::Response;
use crate::kernel::control_socket::listener::Visitor;
use crate::nemesis::Happened;
use crate::nemesis::activation::Target;
use crate::results::facts::Fact;
use crate::rules::{Report, Source, nearest};
use crate::time::Nanos;
use raftq_common::{Error, clock};
use serde_json::{Value, json};
use single_rules::SingleRules;
use std::os::fd::{AsFd, BorrowedFd};
use waits::{NO_CALL, Waits};

/// Used instead of a rule's name for what is done to all rules.
const RULES: &str = "rules";

/// The clients of the API, and what they wait for.
#[derive(Default)]
pub(super) struct Requests {
    /// `None` if raftq has no control socket.
    server: Option<Server>,
    single: SingleRules,
    waits: Waits,
    /// Changes that are not in force yet.
    pending: Vec<(Until, Caller, Change)>,
    /// Rules whose removal has to wait.
    removing: Vec<(Caller, String)>,
    trips: RoundTrips,
}

/// A call, and who has made it.
#[derive(Clone, Copy, Debug)]
struct Caller {
    id: u64,
    by: Visitor,
}

/// What puts a change into force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    /// The verdict loop adopts this table.
    Adopted(Ticket),
    /// The nodes of the fault with this index are isolated.
    Isolated(usize),
}

#[derive(Debug)]
enum Change {
    /// A rule was switched, and ends at this time.
    Switched(String, To, Option<Nanos>),
    /// A file was loaded, with these warnings.
    Loaded(String, Value),
}

/// The response to a request; `None` if that has to wait.
type Reply = Result<Option<Response>, Error>;

impl Requests {
    pub(super) fn new(server: Option<Server>) -> Self {
        Self { server, ..Self::default() }
    }

    /// Readable when there may be a request.
    pub(super) fn bell(&self) -> Option<BorrowedFd<'_>> {
        self.server.as_ref().map(|server| server.calls.bell.as_fd())
    }

    /// Executes the requests that have come since the last call, in a run that ends at `end`.
    pub(super) fn execute(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        end: Option<Nanos>,
    ) -> Result<(), Error> {
        let Some(server) = &self.server else { return Ok(()) };
        server.calls.open();
        // While loaded rules are not in force yet, requests wait: they are about those rules.
        if !rules.is_being_replaced() {
            for (caller, name) in std::mem::take(&mut self.removing) {
                let response = self.remove(cx, rules, caller, name)?;
                self.respond(caller.id, response);
            }
        }
        while !rules.is_being_replaced()
            && let Some(call) = self.server.as_ref().and_then(|server| server.calls.take())
        {
            // A request that has timed out must not take effect after its response.
            if clock::now_ns() < call.until {
                let id = call.id;
                let response = self.dispatch(cx, rules, call, end)?;
                self.respond(id, response);
            }
        }
        Ok(())
    }

    fn dispatch(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        Call { id, by, command, .. }: Call,
        end: Option<Nanos>,
    ) -> Reply {
        let (caller, view) = (Caller { id, by }, View::new(cx, rules));
        let json = |document: Value| Response::json(200, &document);
        Ok(Some(match command {
            Command::List(None) => json(view.list(|name| self.single.is_removed(name))),
            Command::List(Some(name)) | Command::Switch(name, _)
                if self.single.is_removed(&self.single.meant(name.clone())) =>
            {
                self.unknown(rules, &name)
            }
            Command::List(Some(name)) => {
                let rule = view.list_one(&self.single.meant(name.clone()));
                rule.map_or_else(|| self.unknown(rules, &name), json)
            }
            Command::Status => json(view.status(end)),
            Command::Verdict => json(view.verdict_so_far()),
            Command::Watch(from) => live_snapshot::snapshot(view, &mut self.trips, from, end),
            Command::Metrics(format) => {
                let body = metric_values::measure(view).document(format).into_bytes();
                Response { status: 200, kind: format.kind(), body, allow: None }
            }
            Command::Switch(name, switch) => {
                return self.switch(cx, rules, caller, self.single.meant(name), switch);
            }
            Command::Add(rule) => return self.add(cx, rules, caller, rule),
            Command::Remove(name) => {
                return self.remove(cx, rules, caller, self.single.meant(name));
            }
            Command::Closed(call) => {
                let Some(name) = self.single.held_by(call) else { return Ok(None) };
                return self.remove(cx, rules, Caller { id: NO_CALL, by }, name).map(|_| None);
            }
            Command::Load(name, text) => return Ok(self.load(cx, rules, caller, name, text)),
            Command::Wait(awaited, within) => {
                return Ok(self.waits.wait_for(cx, rules, id, awaited, within));
            }
            Command::Attach(_) | Command::Tested(..) | Command::Detach(_) => Response::error(
                409,
                "this raftq has its cluster already",
                "clusters are set at the address in RAFTQ_URL, under `raftq exec`",
            ),
        }))
    }

    fn respond(&self, id: u64, response: Option<Response>) {
        if let Some((server, response)) = self.server.as_ref().zip(response) {
            server.answer(id, response);
        }
    }

    fn switch(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Caller,
        name: String,
        Switch { to, lasts }: Switch,
    ) -> Reply {
        let Some(target) = rules.nemesis.find(&name) else {
            return Ok(Some(self.unknown(rules, &name)));
        };
        let t = cx.t();
        let change = match rules.nemesis.switch(t, target, to, lasts) {
            Ok(until) => Change::Switched(name, to, until),
            Err((why, hint)) => return Ok(Some(Response::error(409, &why, hint))),
        };
        match target {
            Target::Rule(i) => {
                if to == To::On
                    && let Some(inactive) = rules.nemesis.rules().table_to_rearm(i)
                {
                    rules.order(cx, inactive)?;
                }
                self.pending.push((Until::Adopted(rules.apply(cx)?), caller, change));
            }
            Target::Fault(i) if rules.nemesis.is_isolating(i) => {
                self.pending.push((Until::Isolated(i), caller, change));
            }
            Target::Fault(_) => self.confirm(cx, t, caller, change),
        }
        Ok(None)
    }

    /// Switches a single rule. If it is about a process, the response waits until that is done.
    fn switch_single(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Caller,
        name: &str,
        to: To,
    ) -> Reply {
        if matches!(rules.nemesis.find(name), Some(Target::Fault(_))) {
            self.waits.wait_for_fault(caller.id, name);
        }
        let refusal = self.switch(cx, rules, caller, name.into(), Switch { to, lasts: None })?;
        if refusal.is_some() {
            self.waits.forget(caller.id);
        }
        Ok(refusal)
    }

    fn add(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Caller,
        rule: Created,
    ) -> Reply {
        let to = if rule.fields.contains_key("on") { To::Auto } else { To::On };
        let name = match self.single.add(cx, rules, caller.id, rule) {
            Ok(name) => name,
            Err(refusal) => return Ok(Some(*refusal)),
        };
        let refusal = self.switch_single(cx, rules, caller, &name, to)?;
        if refusal.is_some() {
            self.single.hide(name);
        }
        Ok(refusal)
    }

    fn remove(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Caller,
        name: String,
    ) -> Reply {
        if self.single.is_removed(&name) || rules.nemesis.find(&name).is_none() {
            return Ok(Some(self.unknown(rules, &name)));
        }
        let fault = rules.nemesis.file().faults.iter().position(|fault| fault.name == name);
        let is_beginning = fault.is_some_and(|fault| rules.nemesis.is_isolating(fault));
        if is_beginning || self.single.awaits_packet(cx, rules, &name) {
            self.removing.push((caller, name));
            return Ok(None);
        }
        self.single.check_client_ports(cx);
        let refusal = self.switch_single(cx, rules, caller, &name, To::Off)?;
        let off = json!({ "rule": name, "switched": To::Off, "until_s": null });
        self.single.hide(name);
        // A process that has been killed stays so.
        Ok(refusal.map(|_| confirmation(cx, cx.t(), caller.by, off)))
    }

    fn load(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Caller,
        name: String,
        text: String,
    ) -> Option<Response> {
        // raftq runs as root, and would read files for any user who may call the API.
        let compiled = match (cx.run.load)(Source::new(&name, text).without_files()) {
            Ok(compiled) => compiled,
            Err(report) => return Some(invalid(&report)),
        };
        let ticket = match rules.replace(cx, &compiled.table, RuleSource::Client) {
            Ok(ticket) => ticket,
            Err(error) => return Some(refused(&error)),
        };
        let change = Change::Loaded(name, compiled.warnings.json());
        self.pending.push((Until::Adopted(ticket), caller, change));
        None
    }

    fn unknown(&self, rules: &ActiveRules<'_>, name: &str) -> Response {
        let own = rules.nemesis.file().own_rules().iter().map(|rule| rule.name.as_str());
        let all = own.chain(rules.nemesis.faults().map(|(_, fault)| fault.name.as_str()));
        let names: Vec<&str> = all.filter(|name| !self.single.is_removed(name)).collect();
        let hint = match nearest(name, names.iter().copied()) {
            _ if !rules.nemesis.file().steps.is_empty() && names.is_empty() => {
                "there are only steps, which cannot be switched".into()
            }
            Some(near) => format!("did you mean `{near}`?"),
            None if names.is_empty() => "there are no rules; PUT /v1/rules loads some".into(),
            None => "GET /v1/rules lists them".into(),
        };
        Response::error(404, &format!("there is no rule `{name}`"), &hint)
    }

    /// A table has come into force.
    pub(super) fn adopted(&mut self, cx: &mut Context<'_>, table: &Adopted) {
        if table.replaced.is_some() {
            self.single.replace_by(&cx.attached.table);
        }
        self.confirm_pending(cx, table.t, Until::Adopted(table.ticket));
    }

    /// The nodes of a fault are isolated.
    pub(super) fn isolated(&mut self, cx: &mut Context<'_>, nodes: &Silenced) {
        if nodes.by.is_none() {
            self.confirm_pending(cx, nodes.at, Until::Isolated(usize::from(nodes.fault)));
        }
    }

    fn confirm_pending(&mut self, cx: &mut Context<'_>, t: Nanos, until: Until) {
        if let Some(i) = self.pending.iter().position(|pending| pending.0 == until) {
            let (_, caller, change) = self.pending.remove(i);
            self.confirm(cx, t, caller, change);
        }
    }

    /// Reports that a change is in force since `t`, and responds to its client.
    fn confirm(&mut self, cx: &mut Context<'_>, t: Nanos, Caller { id, by }: Caller, of: Change) {
        let (rule, what, document) = match of {
            Change::Switched(name, to, until) => {
                let until = until.map(Nanos::as_secs_f64);
                let lasts = until.map_or(String::new(), |until| format!(" until {until:.3} s"));
                let what = format!("switched {}{lasts} by {by}", to.word());
                (name.clone(), what, json!({ "rule": name, "switched": to, "until_s": until }))
            }
            Change::Loaded(file, warnings) => {
                let rules = cx.attached.table.own_count();
                let what = format!("replaced by {file}, {rules} rules, by {by}");
                (RULES.to_owned(), what, json!({ "rules": rules, "warnings": warnings }))
            }
        };
        cx.report(&Happened::rule(t, &rule, &what).with(Some(Fact::Switched)));
        let response = self.waits.hold(id, confirmation(cx, t, by, document));
        self.respond(id, response);
    }

    /// Responds to the clients whose wait is over.
    pub(super) fn end_waits(&mut self, cx: &mut Context<'_>, rules: &ActiveRules<'_>) {
        for (id, response) in self.waits.over(cx, rules) {
            self.respond(id, Some(response));
        }
    }

    /// Checks that the rules which clients have added could act, and closes the control socket.
    pub(super) fn finish(self, cx: &mut Context<'_>, rules: &ActiveRules<'_>) {
        self.single.await_packets(cx, rules);
        self.single.check_client_ports(cx);
    }
}

/// The response to a change that is in force since `t`.
fn confirmation(cx: &Context<'_>, t: Nanos, by: Visitor, mut document: Value) -> Response {
    document["in_force_s"] = t.as_secs_f64().into();
    document["in_force_ns"] = t.0.into();
    document["by"] = by.to_string().into();
    document["event"] = cx.events.number.into();
    Response::json(200, &document)
}

fn refused(error: &Error) -> Response {
    Response::error(409, &error.message, &error.hint)
}

/// The response to rules with errors.
fn invalid(report: &Report) -> Response {
    let errors = report.errors().count();
    let value = json!({
        "error": format!("the rules have {errors} errors; the old ones stay active"),
        "way_out": "correct them: each error has its position and a suggestion",
        "diagnostics": report.json(),
        "text": report.render(false),
    });
    Response::json(422, &value)
}
