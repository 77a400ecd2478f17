//! Requests to the main thread while raftq runs: switching rules by name, loading other rules, and
//! the state of the run. Each gets its response once it is in force, with the time from which
//! packets are judged by it. If that takes too long, `api/serve.rs` responds instead.

mod single_rules;
mod waits;

use super::active_rules::ActiveRules;
use super::api::round_trips::RoundTrips;
use super::api::serve::{Call, Server};
use super::api::{Command, Created, Switch, To};
use super::context::Context;
use super::event_log::of_raftq;
use super::status;
use super::views::{View, live_snapshot, metric_values};
use raftq_common::time::Nanos;
use raftq_common::{Error, clock};
use raftq_controller::{Confirmation, Input, Record, Request};
use raftq_core::rules::{Report, Source, Table, nearest};
use raftq_kernel::control_socket::http::Response;
use raftq_kernel::control_socket::listener::Visitor;
use raftq_nemesis::Happened;
use raftq_results::facts::Fact;
use serde_json::{Value, json};
use single_rules::SingleRules;
use std::collections::HashMap;
use std::os::fd::{AsFd, BorrowedFd};
use waits::Waits;

/// Used instead of a rule's name for what is done to all rules.
const RULES: &str = "rules";

/// The id of a call that needs no response.
const NO_CALL: u64 = 0;

/// The clients of the API, and what they wait for.
#[derive(Default)]
pub(super) struct Requests {
    /// `None` if raftq has no control socket.
    server: Option<Server>,
    single: SingleRules,
    waits: Waits,
    /// The changes that the controller has not replied to, by their numbers. One without a caller
    /// comes from SIGHUP.
    pending: HashMap<u64, (Option<Caller>, Change)>,
    last_number: u64,
    trips: RoundTrips,
}

/// A call, and who has made it.
#[derive(Clone, Copy, Debug)]
struct Caller {
    id: u64,
    by: Visitor,
    /// The number of the last event before it. The client may wait for those that it causes.
    event: u64,
}

#[derive(Debug)]
enum Change {
    /// A rule was switched, added or removed.
    Switched(String, To),
    /// A file was loaded, with so many rules and these warnings.
    Loaded(String, usize, Value),
}

impl Requests {
    pub(super) fn new(server: Option<Server>) -> Self {
        Self { server, ..Self::default() }
    }

    /// Readable when there may be a request.
    pub(super) fn bell(&self) -> Option<BorrowedFd<'_>> {
        self.server.as_ref().map(|server| server.calls.bell.as_fd())
    }

    /// Executes the requests that have come since the last call, and SIGHUP.
    pub(super) fn execute(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        wants_reload: &mut bool,
    ) {
        self.server.iter().for_each(|server| server.calls.open());
        self.send_replies(cx, rules);
        while cx.has_started() && rules.controller.takes_requests() {
            if std::mem::take(wants_reload) {
                self.reload(cx, rules);
            } else {
                let Some(call) = self.server.as_ref().and_then(|it| it.calls.take()) else { break };
                // A request that has timed out must not take effect after its response.
                if clock::now_ns() < call.until {
                    let id = call.id;
                    if let Some(response) = self.dispatch(cx, rules, call) {
                        self.respond(id, response);
                    }
                }
            }
            self.send_replies(cx, rules);
        }
        for (id, response) in self.waits.over(cx, rules) {
            self.respond(id, response);
        }
    }

    /// Returns the response, unless that has to wait.
    fn dispatch(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        Call { id, by, command, .. }: Call,
    ) -> Option<Response> {
        let (caller, view) = (Caller { id, by, event: cx.events.number }, View::new(cx, rules));
        let json = |document: Value| Some(Response::json(200, &document));
        match command {
            Command::List(None) => json(view.list()),
            Command::List(Some(name)) => {
                let rule = view.list_one(&self.single.meant(rules, name.clone()));
                rule.map_or_else(|| Some(unknown(cx, rules, &name)), json)
            }
            Command::Status => json(view.status()),
            Command::Verdict => json(view.verdict_so_far()),
            Command::Watch(from) => Some(live_snapshot::snapshot(view, &mut self.trips, from)),
            Command::Metrics(format) => {
                let body = metric_values::measure(view).document(format).into_bytes();
                Some(Response { status: 200, kind: format.kind(), body, allow: None })
            }
            Command::Switch(name, switch) => self.switch(cx, rules, caller, name, Some(switch)),
            Command::Add(rule) => self.add(cx, rules, caller, rule),
            Command::Remove(name) => self.switch(cx, rules, caller, name, None),
            Command::Closed(call) => {
                let name = self.single.held_by(rules, call)?;
                self.switch(cx, rules, Caller { id: NO_CALL, ..caller }, name, None).and(None)
            }
            Command::Load(name, text) => {
                // raftq runs as root, and would read files for any user who may call the API.
                let source = Source::new(&name, text).without_files();
                let compiled = match (cx.run.load)(source, rules.controller.random_groups().clone())
                {
                    Ok(compiled) => compiled,
                    Err(report) => return Some(invalid(&report)),
                };
                let change =
                    Change::Loaded(name, compiled.table.own_count(), compiled.warnings.json());
                self.load(cx, rules, Some(caller), &compiled.table, change)
                    .err()
                    .map(|it| refused(&it))
            }
            Command::Wait(awaited, within) => self.waits.wait_for(cx, rules, id, awaited, within),
            Command::Attach(_) | Command::Tested(..) | Command::Detach(_) => Some(Response::error(
                409,
                "this raftq has its cluster already",
                "clusters are set at the address in RAFTQ_URL, under `raftq exec`",
            )),
        }
    }

    fn respond(&self, id: u64, response: Response) {
        if let Some(server) = self.server.as_ref().filter(|_| id != NO_CALL) {
            server.answer(id, response);
        }
    }

    /// Returns the number under which the controller will reply to a change.
    fn expect(&mut self, caller: Option<Caller>, change: Change) -> u64 {
        self.last_number += 1;
        self.pending.insert(self.last_number, (caller, change));
        self.last_number
    }

    /// Switches a rule. Without a switch, removes it.
    fn switch(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Caller,
        name: String,
        switch: Option<Switch>,
    ) -> Option<Response> {
        let name = self.single.meant(rules, name);
        if !rules.controller.rule(&name).is_some_and(Record::is_switchable) {
            return Some(unknown(cx, rules, &name));
        }
        if switch.is_none() {
            self.single.check_client_ports(cx, rules);
        }
        let request =
            switch.map_or(Request::Remove(&name), |it| Request::Switch(&name, it.to, it.lasts));
        let change = Change::Switched(name.clone(), switch.map_or(To::Off, |it| it.to));
        rules.handle(cx, Input::Request(self.expect(Some(caller), change), request));
        None
    }

    fn add(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Caller,
        rule: Created,
    ) -> Option<Response> {
        let to = if rule.fields.contains_key("on") { To::Auto } else { To::On };
        let (name, table) = match self.single.compile(cx, rules, caller.id, rule) {
            Ok(compiled) => compiled,
            Err(refusal) => return Some(*refusal),
        };
        let number = self.expect(Some(caller), Change::Switched(name, to));
        rules.handle(cx, Input::Request(number, Request::Add(&table)));
        None
    }

    fn load(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        caller: Option<Caller>,
        table: &Table,
        change: Change,
    ) -> Result<(), Error> {
        cx.attached.check_cluster(table)?;
        rules.controller.admit(table).map_err(|it| Error::with_hint(it.why, it.hint))?;
        rules.admit(cx, table)?;
        self.single.keep_held(rules);
        rules.handle(cx, Input::Request(self.expect(caller, change), Request::Load(table)));
        self.single.keep_held(rules);
        Ok(())
    }

    /// SIGHUP: reads the rule file again.
    fn reload(&mut self, cx: &mut Context<'_>, rules: &mut ActiveRules<'_>) {
        let why = match (cx.run.reload)(rules.controller.random_groups().clone()) {
            Ok(compiled) => {
                if !compiled.warnings.is_empty() {
                    cx.status.show(&compiled.warnings.render(status::color()));
                }
                if compiled.table.probe != cx.attached.table.probe {
                    cx.warn("`probe` has changed; raftq keeps the one it began with".into());
                }
                let change = Change::Loaded(String::new(), compiled.table.own_count(), Value::Null);
                let Err(error) = self.load(cx, rules, None, &compiled.table, change) else {
                    return;
                };
                error.to_string()
            }
            Err(report) => {
                cx.status.show(&report.render(status::color()));
                "the file has errors".into()
            }
        };
        cx.warn(format!("the rules were not read again, and the old ones stay active: {why}"));
    }

    /// Reports the changes that have come into force, and responds to their clients.
    pub(super) fn send_replies(&mut self, cx: &mut Context<'_>, rules: &mut ActiveRules<'_>) {
        for (number, reply) in rules.replies.drain(..) {
            let Some((caller, change)) = self.pending.remove(&number) else { continue };
            reply.iter().flat_map(|it| &it.passed).for_each(|passed| cx.warn(passed.clone()));
            match (caller, reply, change) {
                (Some(caller), Ok(it), change) => {
                    self.respond(caller.id, confirm(cx, caller, change, &it));
                }
                (Some(caller), Err(it), _) => {
                    self.respond(caller.id, Response::error(409, &it.why, it.hint));
                }
                (None, Ok(it), Change::Loaded(_, rules, _)) => {
                    let what = format!("loaded {rules} rules");
                    cx.say(it.since, &what);
                    cx.events.show(&of_raftq(it.since, &what), false);
                }
                // A failed job has been reported as an event.
                (None, ..) => {}
            }
        }
    }

    /// Checks that the rules which clients have added could act, and closes the control socket.
    pub(super) fn finish(self, cx: &mut Context<'_>, rules: &ActiveRules<'_>) {
        self.single.check_client_ports(cx, rules);
    }
}

/// Reports a change that is in force, and returns the response to it.
fn confirm(
    cx: &mut Context<'_>,
    Caller { by, event, .. }: Caller,
    change: Change,
    done: &Confirmation,
) -> Response {
    let (rule, what, mut document) = match change {
        Change::Switched(name, to) => {
            let until = done.until.filter(|_| to == To::On).map(Nanos::as_secs_f64);
            let lasts = until.map_or(String::new(), |until| format!(" until {until:.3} s"));
            let what = format!("switched {}{lasts} by {by}", to.word());
            (name.clone(), what, json!({ "rule": name, "switched": to, "until_s": until }))
        }
        Change::Loaded(file, rules, warnings) => {
            let what = format!("replaced by {file}, {rules} rules, by {by}");
            let document = json!({ "rules": rules, "warnings": warnings, "passed": done.passed });
            (RULES.to_owned(), what, document)
        }
    };
    cx.report(&Happened::rule(done.since, &rule, &what).with(Some(Fact::Switched)));
    document["in_force_s"] = done.since.as_secs_f64().into();
    document["in_force_ns"] = done.since.0.into();
    document["by"] = by.to_string().into();
    document["event"] = event.into();
    Response::json(200, &document)
}

fn unknown(cx: &Context<'_>, rules: &ActiveRules<'_>, name: &str) -> Response {
    let names: Vec<&str> = rules.controller.switchable().map(Record::name).collect();
    let hint = match nearest(name, names.iter().copied()) {
        _ if !cx.attached.table.steps.is_empty() && names.is_empty() => {
            "there are only steps, which cannot be switched".into()
        }
        Some(near) => format!("did you mean `{near}`?"),
        None if names.is_empty() => "there are no rules; PUT /v1/rules loads some".into(),
        None => "GET /v1/rules lists them".into(),
    };
    Response::error(404, &format!("there is no rule `{name}`"), &hint)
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
