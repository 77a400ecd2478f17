//! Requests to the main thread while raftq runs: switching rules by name, loading other rules, and
//! the state of the run. Each gets its response once it is in force, with the time from which
//! packets are judged by it. If that takes too long, `serve.rs` responds instead.

use super::{Control, live_snapshot};
use crate::attach::attached::{Attached, Pending};
use crate::control::api::serve::{Call, Server};
use crate::control::api::{Command, Switch, To};
use crate::control::status::Status;
use crate::engine::{Prepared, Silenced};
use crate::kernel::control_socket::http::Response;
use crate::kernel::control_socket::listener::{ControlListener, Visitor};
use crate::nemesis::binding::parked;
use crate::nemesis::switches::{Switched, Switches, Unable, bind};
use crate::nemesis::{Disturb, Happened, SwitchResult};
use crate::results::facts::Fact;
use crate::results::gap::{Gap, Missing};
use crate::rules::table::Rule;
use crate::rules::table::binding::Bound;
use crate::rules::{Report, Source, Table, nearest};
use crate::time::Nanos;
use raftq_common::{Error, clock};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::Arc;

/// Used instead of a rule's name for what is done to all rules.
const RULES: &str = "rules";

/// The rules in force, and tables that are not in force yet.
pub(super) struct Tables<'a> {
    /// Tables that were ordered and not yet reported as adopted, in order.
    pub(super) pending: VecDeque<PendingTable<'a>>,
    /// The rules of the file, and which of them were switched.
    pub(super) switches: Switches,
    /// Clients that wait for the silence of a fault that they have switched on.
    silences: Vec<Silence>,
}

impl Tables<'_> {
    pub(super) fn new(table: Arc<Table>) -> Self {
        Self { pending: VecDeque::new(), switches: Switches::new(table), silences: Vec::new() }
    }
}

/// A table that was ordered and is not in force yet.
pub(super) struct PendingTable<'a> {
    pub(super) pending: Pending,
    why: TableCause<'a>,
}

/// Why a table comes into force.
pub(super) enum TableCause<'a> {
    /// Rules were bound to roles.
    Bound,
    /// The file was read again.
    Reread,
    /// A client has switched a rule.
    Asked(PendingRequest),
    /// A client has loaded it. `Disturb` is the main thread's part of it, and the time is its end.
    Loaded(PendingRequest, Box<Disturb<'a>>, Option<Nanos>),
}

/// A request whose client waits for the response.
#[derive(Debug)]
pub(super) struct PendingRequest {
    id: u64,
    by: Visitor,
    deed: SwitchRequest,
}

#[derive(Debug)]
enum SwitchRequest {
    Switched(String, To, Option<Nanos>),
    Loaded(String, Value),
}

/// A client that waits until the nodes of a fault are silent.
struct Silence {
    fault: usize,
    asked: PendingRequest,
}

/// Starts the API. If there is no control socket, raftq warns and continues. A loopback address
/// that was asked for is required, and open by now.
pub(super) fn serve(
    attached: &mut Attached,
    loopback: Option<ControlListener>,
    status: &mut Status,
) -> Result<Option<Server>, Error> {
    let mut doors = Vec::new();
    let has_switch = attached.table.rules.iter().any(|rule| rule.window.by_switch())
        || attached.table.faults.iter().any(|fault| fault.window.by_switch());
    match ControlListener::own(attached.run_id()) {
        Ok(own) => doors.push(own),
        // A user without root, as with Kubernetes, misses it only for a switch.
        Err(_) if !nix::unistd::geteuid().is_root() && !has_switch => {}
        Err(e) => attached.warnings.push(format!(
            "there is no control socket, so `raftq rules` cannot reach this run ({e})"
        )),
    }
    if let Some(door) = loopback {
        status.say(&format!("the API is at {door}"));
        if door.token().is_none() {
            status.say("any user of this host can switch rules there; see --listen-token");
        }
        doors.push(door);
    }
    if doors.is_empty() { Ok(None) } else { Server::start(doors).map(Some) }
}

impl<'a> Control<'a> {
    /// Carries out the requests that have come since the last call.
    pub(super) fn answer_calls(&mut self) -> Result<(), Error> {
        let Some(server) = &self.server else { return Ok(()) };
        server.calls.open();
        self.go_on_removing()?;
        // While loaded rules are not in force yet, requests wait: they are about those rules.
        while !self.is_replaced()
            && let Some(call) = self.server.as_ref().and_then(|server| server.calls.take())
        {
            // A request that has timed out must not take effect after its response.
            if clock::now_ns() < call.until {
                let id = call.id;
                if let Some(answer) = self.carry_out(call)? {
                    self.answer(id, answer);
                }
            }
        }
        Ok(())
    }

    /// Carries out a request. Returns the response, or `None` if that has to wait.
    fn carry_out(&mut self, call: Call) -> Result<Option<Response>, Error> {
        let Call { id, by, command, .. } = call;
        Ok(match command {
            Command::List(None) => Some(Response::json(200, &self.list())),
            Command::List(Some(name)) | Command::Switch(name, _)
                if self.single.is_removed(&self.single.meant(name.clone())) =>
            {
                Some(self.unknown(&name))
            }
            Command::List(Some(name)) => {
                Some(match self.list_one(&self.single.meant(name.clone())) {
                    Some(rule) => Response::json(200, &rule),
                    None => self.unknown(&name),
                })
            }
            Command::Status => Some(Response::json(200, &self.how_it_goes())),
            Command::Watch(from) => Some(self.look(from)),
            Command::Metrics(format) => {
                let body = self.measure().document(format).into_bytes();
                Some(Response { status: 200, kind: format.kind(), body, allow: None })
            }
            Command::Switch(name, switch) => {
                self.switch(id, by, self.single.meant(name), switch)?
            }
            Command::Add(rule) => self.add(id, by, rule)?,
            Command::Remove(name) => self.remove(id, by, self.single.meant(name))?,
            Command::Closed(call) => self.closed(call, by).map(|()| None)?,
            Command::Wait(awaited, within) => self.wait_for(id, awaited, within),
            Command::Verdict => Some(Response::json(200, &self.verdict_so_far())),
            Command::Attach(_) | Command::Tested(..) | Command::Detach(_) => Some(Response::error(
                409,
                "this raftq has its cluster already",
                "clusters are set at the address in RAFTQ_URL, under `raftq exec`",
            )),
            Command::Load(name, text) => self.load(id, by, name, text),
        })
    }

    pub(super) fn answer(&self, id: u64, answer: Response) {
        if let Some(server) = &self.server {
            server.answer(id, answer);
        }
    }

    /// The time on the rules' clock.
    pub(super) fn t(&self) -> Nanos {
        clock::now_ns().saturating_sub(self.attached.start)
    }

    pub(super) fn switch(
        &mut self,
        id: u64,
        by: Visitor,
        name: String,
        switch: Switch,
    ) -> Result<Option<Response>, Error> {
        let t = self.t();
        let refused = |(why, hint): Unable| Response::error(409, &why, hint);
        let rule =
            self.tables.switches.file().own_rules().iter().position(|rule| rule.name == name);
        if let Some(i) = rule {
            return Ok(match self.switched(t, i, switch) {
                Ok(to) => {
                    let until = match to {
                        Some(Switched::On(until, _)) => until,
                        _ => None,
                    };
                    self.tables.switches.set(&name, to);
                    let deed = SwitchRequest::Switched(name, switch.to, until);
                    self.order_table(TableCause::Asked(PendingRequest { id, by, deed }))?;
                    None
                }
                Err(unable) => Some(refused(unable)),
            });
        }
        let fault = self.disturb.faults().find(|(_, fault)| fault.name == name);
        let Some((i, lasts)) = fault.map(|(i, fault)| (i, fault.window.lasts)) else {
            return Ok(Some(self.unknown(&name)));
        };
        let done = self.disturb.switch(t, i, switch.to, switch.lasts);
        let lasts = switch.lasts.or(lasts).filter(|_| switch.to == To::On);
        let deed = SwitchRequest::Switched(name, switch.to, lasts.map(|lasts| t + lasts));
        let asked = PendingRequest { id, by, deed };
        match done {
            Ok(SwitchResult::Now) => self.report_done(t, asked),
            Ok(SwitchResult::OnceSilent(fault)) => {
                self.tables.silences.push(Silence { fault, asked });
            }
            Err(unable) => return Ok(Some(refused(unable))),
        }
        Ok(None)
    }

    /// Switches a rule for `disturb`, and returns its state for the table; `None` for `auto`.
    fn switched(&mut self, t: Nanos, i: usize, switch: Switch) -> Result<Option<Switched>, Unable> {
        let file = Arc::clone(self.tables.switches.file());
        let rule = &file.rules[i];
        let to = match switch.to {
            To::Auto => None,
            To::Off => {
                if let Some(trigger) = rule.trigger() {
                    self.disturb.undo(t, usize::from(trigger.fault))?;
                }
                Some(Switched::Off)
            }
            To::On => {
                let bound = bound(&file, i, &mut self.disturb, t)?;
                // A trigger is armed until it is switched off; its `for` belongs to the fault.
                let own = match (rule.on, rule.trigger()) {
                    (_, Some(_)) => None,
                    (Some(on), None) => on.lasts,
                    (None, None) => self.file_lasts(i),
                };
                let lasts = switch.lasts.or(own);
                Some(Switched::On(lasts.map(|lasts| t + lasts), bound))
            }
        };
        self.disturb.hold_off(i, switch.to == To::Off);
        Ok(to)
    }

    /// How long an activation of a rule lasts according to the file.
    fn file_lasts(&self, i: usize) -> Option<Nanos> {
        let rule = &self.tables.switches.file().rules[i];
        if rule.words.is_some() { self.disturb.lasts_of_rule(i) } else { rule.window.lasts }
    }

    pub(super) fn unknown(&self, name: &str) -> Response {
        let file = self.tables.switches.file();
        let rules = file.own_rules().iter().map(|rule| rule.name.as_str());
        let all = rules.chain(self.disturb.faults().map(|(_, fault)| fault.name.as_str()));
        let names: Vec<&str> = all.filter(|name| !self.single.is_removed(name)).collect();
        let hint = match nearest(name, names.iter().copied()) {
            Some(near) => format!("did you mean `{near}`?"),
            None if names.is_empty() => "there are no rules; PUT /v1/rules loads some".into(),
            None => "GET /v1/rules lists them".into(),
        };
        Response::error(404, &format!("there is no rule `{name}`"), &hint)
    }

    fn load(&mut self, id: u64, by: Visitor, name: String, text: String) -> Option<Response> {
        // raftq runs as root, and would read files for any user who may call the API.
        let source = Source::new(&name, text).without_files();
        let compiled = match (self.run.load)(source) {
            Ok(compiled) => compiled,
            Err(report) => return Some(Self::invalid(&report)),
        };
        let deed = SwitchRequest::Loaded(name, compiled.warnings.json());
        match self.replace_rules(compiled.table, PendingRequest { id, by, deed }) {
            Ok(()) => None,
            Err(error) => Some(Response::error(409, &error.message, &error.hint)),
        }
    }

    /// The response to rules with errors.
    pub(super) fn invalid(report: &Report) -> Response {
        let errors = report.errors().count();
        let value = json!({
            "error": format!("the rules have {errors} errors; the old ones stay active"),
            "way_out": "correct them: each error has its position and a suggestion",
            "diagnostics": report.json(),
            "text": report.render(false),
        });
        Response::json(422, &value)
    }

    /// The response to a removal that changes nothing.
    pub(super) fn switched_now(&self, name: &str, by: Visitor) -> Value {
        merged(
            json!({ "rule": name, "switched": To::Off, "until_s": null }),
            self.since(self.t(), by),
        )
    }

    fn since(&self, t: Nanos, by: Visitor) -> Value {
        let (by, event) = (by.to_string(), self.waits.number);
        json!({ "in_force_s": t.as_secs_f64(), "in_force_ns": t.0, "by": by, "event": event })
    }

    /// Replaces the rules after the file was read again.
    pub(super) fn reread(&mut self, table: Table) -> Result<(), Error> {
        self.refuse_steps(&table)?;
        let is_bound = |rule: &Rule| rule.words.is_some();
        let bound = |table: &Table| !table.faults.is_empty() || table.rules.iter().any(is_bound);
        if self.disturb.is_meant() || bound(&table) {
            return Err(Error::with_hint(
                "rules that depend on roles, or act on processes, are bound",
                "load them by `raftq rules load FILE`",
            ));
        }
        let former = self.tables.switches.clone();
        self.tables.switches.replace(Arc::new(table));
        self.order_table(TableCause::Reread).inspect_err(|_| self.tables.switches = former)
    }

    /// Replaces the rules in force by rules that a client has loaded.
    fn replace_rules(&mut self, table: Table, asked: PendingRequest) -> Result<(), Error> {
        self.refuse_steps(&table)?;
        let (run, t) = (self.run, self.t());
        let mut next = self.disturb.successor(&table, &self.tables.switches, t)?;
        let end = run.end_of(&table);
        let mut switches = self.tables.switches.clone();
        switches.replace(Arc::new(parked(table)));
        rebind(&mut switches, &mut next, t)
            .map_err(|(why, hint)| Error::with_hint(format!("{why} (it is switched on)"), hint))?;
        let former = std::mem::replace(&mut self.tables.switches, switches);
        let ordered = self.order_table(TableCause::Loaded(asked, Box::new(next), end));
        ordered.inspect_err(|_| self.tables.switches = former)
    }

    pub(super) fn refuse_steps(&self, table: &Table) -> Result<(), Error> {
        if table.steps.is_empty() && self.sequence.is_done() {
            return Ok(());
        }
        Err(Error::with_hint("steps are not replaced while raftq runs", "start another raftq"))
    }

    /// Whether loaded rules are not in force yet. Until they are, nothing is started.
    pub(super) fn is_replaced(&self) -> bool {
        self.tables.pending.iter().any(|ordered| matches!(ordered.why, TableCause::Loaded(..)))
    }

    /// Orders the table that results from the file and the switches.
    pub(super) fn order_table(&mut self, why: TableCause<'a>) -> Result<(), Error> {
        let table = self.tables.switches.table();
        self.select_for(&table);
        let former =
            self.tables.pending.back().map_or(&self.attached.table, |last| &last.pending.table);
        let pending = self.attached.adopt(table, former)?;
        self.tables.pending.push_back(PendingTable { pending, why });
        Ok(())
    }

    /// The first table in `pending` is in force since `at`.
    pub(super) fn adopted(&mut self, at: Nanos, active: Vec<u16>, former: &Prepared) {
        let ordered = self.tables.pending.pop_front();
        let why = ordered.map(|PendingTable { pending, why }| {
            self.attached.take_over(pending);
            why
        });
        let table = &self.attached.table;
        let t = at.saturating_sub(self.attached.start);
        for rule in self.status.report_removed(t, former, table) {
            let cause = format!(
                "the cut `{rule}`, which was removed from the file, leaked: packets of unknown \
                 senders passed it"
            );
            self.end.gaps.push(Gap::new(Missing::Packets, &cause, (0.0, t.as_secs_f64())));
            self.end.warnings.push(cause);
        }
        if matches!(why, Some(TableCause::Loaded(..) | TableCause::Reread)) {
            self.judge_replaced_rules(former);
        }
        let start = self.attached.start;
        let why = match why {
            Some(TableCause::Loaded(asked, next, end)) => {
                self.disturb.succeed(*next);
                self.single.clear();
                // An experiment ends by its phases.
                if self.run.beside.is_none() {
                    self.end.written = end.map(|end| start + end);
                }
                Some(TableCause::Asked(asked))
            }
            Some(TableCause::Reread) => {
                self.single.clear();
                self.end.written =
                    self.run.end_of(self.tables.switches.file()).map(|end| start + end);
                Some(TableCause::Reread)
            }
            why => why,
        };
        let table = Arc::clone(&self.attached.table);
        for rule in self.status.active_rules(former.table()) {
            self.look.absences.active(rule, table.nodes.len(), at);
        }
        let is_rule = |i: &u16| !table.rules[usize::from(*i)].is_breakpoint();
        let (rules, breakpoints): (Vec<_>, Vec<_>) = active.into_iter().partition(is_rule);
        self.status.now_active(rules);
        for rule in breakpoints.into_iter().map(|i| &table.rules[usize::from(i)]) {
            self.status.say(&format!("{:8.3}s  {}", t.as_secs_f64(), rule.name));
        }
        for happened in self.activations.adopted(t, former.table(), former.counters(), &table) {
            self.announce(&happened);
        }
        let active = self.status.active(&table).map(str::to_owned).collect();
        self.healing.adopted(at, active);
        let rules = table.rules.len();
        self.end_by_rules();
        match why {
            Some(TableCause::Asked(asked)) => self.report_done(t, asked),
            // The rules that were bound are reported by name.
            Some(TableCause::Bound | TableCause::Loaded(..)) | None => {}
            Some(TableCause::Reread) => {
                let what = format!("loaded {rules} rules");
                self.status.say(&format!("{:8.3}s  {what}", t.as_secs_f64()));
                self.reported.recent.note(&live_snapshot::of_raftq(t, &what));
            }
        }
    }

    /// Sets the end of the run to that of its last rule, including those that were switched on. A
    /// rule that was switched off may be switched on again, so it does not make the run shorter.
    fn end_by_rules(&mut self) {
        let start = self.attached.start;
        self.end.at = self.end.written;
        // An experiment ends by its phases, and a run whose time was given ends after that time.
        if self.run.lasts.is_some() || self.run.beside.is_some() {
            return;
        }
        self.end.at = match (self.end.written, self.tables.switches.end()) {
            (Some(_), Some(Nanos::MAX)) | (None, _) => None,
            (Some(until), Some(end)) => Some(until.max(start + end)),
            (until, None) => until,
        };
    }

    /// Nodes are silent: responds to the client that has switched their fault on.
    pub(super) fn answer_silence(&mut self, silenced: &Silenced) {
        let ours = |silence: &Silence| {
            silence.fault == usize::from(silenced.fault) && silenced.by.is_none()
        };
        if let Some(i) = self.tables.silences.iter().position(ours) {
            let Silence { asked, .. } = self.tables.silences.swap_remove(i);
            self.report_done(silenced.at, asked);
        }
    }

    /// Reports that a request is in force since `t`, and responds to its client.
    fn report_done(&mut self, t: Nanos, asked: PendingRequest) {
        let PendingRequest { id, by, deed } = asked;
        let since = self.since(t, by);
        let (rule, what, answer) = match deed {
            SwitchRequest::Switched(name, to, until) => {
                let lasts = until
                    .map_or(String::new(), |until| format!(" until {:.3} s", until.as_secs_f64()));
                let what = format!("switched {}{lasts} by {by}", to.word());
                let until = until.map(Nanos::as_secs_f64);
                (name.clone(), what, json!({ "rule": name, "switched": to, "until_s": until }))
            }
            SwitchRequest::Loaded(file, warnings) => {
                let rules = self.attached.table.rules.len();
                let what = format!("replaced by {file}, {rules} rules, by {by}");
                (RULES.to_owned(), what, json!({ "rules": rules, "warnings": warnings }))
            }
        };
        let happened = Happened::rule(t, &rule, &what).with(Some(Fact::Switched));
        self.status.say(&format!("{:8.3}s  {happened}", t.as_secs_f64()));
        self.announce(&happened);
        self.answer_when_done(id, Response::json(200, &merged(answer, since)));
    }
}

/// The links and actions of a rule that is switched on, if the file alone does not determine them.
fn bound(
    file: &Table,
    i: usize,
    disturb: &mut Disturb<'_>,
    t: Nanos,
) -> Result<Option<Bound>, Unable> {
    if file.rules[i].words.is_some() {
        return disturb.bind_now(t, file, i).map(Some);
    }
    bind(&file.rules[i], file.nodes.len(), disturb.leads().map(|(node, _)| node))
}

/// Binds switched rules again: in another file a rule of the same name may be about other nodes.
fn rebind(switches: &mut Switches, disturb: &mut Disturb<'_>, t: Nanos) -> Result<(), Unable> {
    let file = Arc::clone(switches.file());
    for (i, rule) in file.rules.iter().enumerate() {
        match switches.of(&rule.name) {
            Some(Switched::Off) => disturb.hold_off(i, true),
            Some(&Switched::On(until, _)) => {
                let bound = bound(&file, i, disturb, t)?;
                switches.set(&rule.name, Some(Switched::On(until, bound)));
            }
            None => {}
        }
    }
    Ok(())
}

fn merged(mut one: Value, other: Value) -> Value {
    if let (Value::Object(one), Value::Object(other)) = (&mut one, other) {
        one.extend(other);
    }
    one
}
