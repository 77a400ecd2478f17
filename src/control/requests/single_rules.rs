//! Adds and removes single rules, while all others stay as they are.
//!
//! A new rule is appended to the table and switched on. A removed one is switched off and hidden.
//! So no index changes, no rule is bound to a role again, and the result has the counts of all.

use super::{invalid, refused};
use crate::control::active_rules::ActiveRules;
use crate::control::api::Created;
use crate::control::context::Context;
use crate::control::evidence::{EVIDENCE_MAX, EVIDENCE_POLL};
use crate::kernel::control_socket::http::Response;
use crate::kernel::poll;
use crate::nemesis::discovered::cluster_of;
use crate::rules::table::{Action, CLIENTS, RANDOM_RULES_MAX};
use crate::rules::{Source, Table};
use crate::time::Nanos;
use raftq_common::Error;
use raftq_common::number::to_u16;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The keys of a rule that would make it start later.
const TIMES: [&str; 4] = ["at", "in", "every", "times"];

/// What clients have done to the rules of the file.
#[derive(Default)]
pub(super) struct SingleRules {
    added: Vec<Added>,
    /// The names of the rules that are hidden.
    removed: BTreeSet<String>,
}

struct Added {
    /// Its name in the table, which no removed rule has.
    name: String,
    written: Map<String, Value>,
    /// The call whose connection it ends with.
    held_by: Option<u64>,
    /// When it was first added, on the rules' clock.
    at: Nanos,
}

impl SingleRules {
    pub(super) fn hide(&mut self, name: String) {
        self.removed.insert(name);
    }

    /// Forgets the added rules. If a loaded rule has the name of one that ends with a connection,
    /// it has taken over that rule's switch, and so it ends with the connection too.
    pub(super) fn replace_by(&mut self, table: &Table) {
        let removed = std::mem::take(&mut self.removed);
        self.added.retain(|it| {
            it.held_by.is_some() && has(table, &it.name) && !removed.contains(&it.name)
        });
        self.added.iter_mut().for_each(|it| it.written.clear());
    }

    /// The rule that ends with the connection of this call.
    pub(super) fn held_by(&self, call: u64) -> Option<String> {
        self.added.iter().find(|added| added.held_by == Some(call)).map(|added| added.name.clone())
    }

    pub(super) fn is_removed(&self, name: &str) -> bool {
        self.removed.contains(name)
    }

    fn has_rule_on_clients(&self) -> bool {
        self.added.iter().any(|it| !self.is_removed(&it.name) && names_clients(&it.written))
    }

    /// The name in the table of the rule that a client means.
    pub(super) fn meant(&self, name: String) -> String {
        let is_meant = |it: &&Added| it.written.get("name").is_some_and(|own| *own == *name);
        let mut present = self.added.iter().filter(|it| !self.is_removed(&it.name));
        present.find(is_meant).map_or(name, |added| added.name.clone())
    }
}

fn has(table: &Table, name: &str) -> bool {
    table.rules.iter().any(|it| it.name == name) || table.faults.iter().any(|it| it.name == name)
}

fn names_clients(rule: &Map<String, Value>) -> bool {
    fn has_word(value: &Value) -> bool {
        value.as_str().is_some_and(|word| word.eq_ignore_ascii_case(CLIENTS))
            || value.as_array().is_some_and(|all| all.iter().any(has_word))
    }
    ["from", "to", "between"].iter().filter_map(|key| rule.get(*key)).any(has_word)
}

impl SingleRules {
    /// Puts the rule of call `id` into the table, or shows it again. Returns its name there.
    pub(super) fn add(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        id: u64,
        Created { fields: written, is_held }: Created,
    ) -> Result<String, Box<Response>> {
        let follows_event = written.contains_key("on");
        if let Some(key) = TIMES.iter().find(|key| written.contains_key(**key) && !follows_event) {
            let why = format!("a single rule starts at once, so it has no `{key}`");
            return Err(Response::error(400, &why, "PUT /v1/rules loads rules with times").into());
        }
        cx.attached.check_senders().map_err(|error| refused(&error))?;
        if names_clients(&written) {
            self.find_client_ports(cx).map_err(|error| refused(&error))?;
        }
        let wish = written.get("name").and_then(Value::as_str).map(str::to_owned);
        if let Some(name) = wish.clone().map(|name| self.meant(name))
            && has(rules.nemesis.file(), &name)
            && !self.is_removed(&name)
        {
            let why = format!("there is a rule `{name}` already");
            return Err(Response::error(409, &why, "remove it first, or leave `name` out").into());
        }
        // A test that repeats a fault does not fill the table.
        let is_same = |it: &Added| it.written == written && self.is_removed(&it.name);
        let i = self.added.iter().position(is_same).unwrap_or(self.added.len());
        if i == self.added.len() {
            let name = Self::append(cx, rules, &written, wish.as_deref())?;
            self.added.push(Added { name, written, held_by: None, at: cx.t() });
        }
        self.added[i].held_by = is_held.then_some(id);
        self.removed.remove(&self.added[i].name);
        Ok(self.added[i].name.clone())
    }

    /// Compiles a rule, and appends it to the table. Returns its name there.
    fn append(
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        written: &Map<String, Value>,
        wish: Option<&str>,
    ) -> Result<String, Box<Response>> {
        let file = Arc::clone(rules.nemesis.file());
        let first = wish.map_or_else(|| described(written), str::to_owned);
        let numbered = (2..).map(|n| format!("{first} ({n})"));
        let name = std::iter::once(first.clone()).chain(numbered).find(|name| !has(&file, name));
        let (name, mut rule) = (name.expect("there are enough numbers"), written.clone());
        if wish.is_some() || !rule.contains_key("name") {
            rule.insert("name".into(), name.clone().into());
        }
        if !rule.contains_key("on") {
            rule.insert("at".into(), "switch".into());
        }
        let text = format!("rules:\n  - {}\n{}", json!(rule), cluster_of(&file));
        let compiled = (cx.run.load)(Source::new("the rule", text).without_files());
        let own = compiled.map_err(|report| invalid(&report))?.table;
        let appended = joined(&file, &own).and_then(|all| rules.append(cx, &own, &all));
        appended.map(|()| name).map_err(|error| refused(&error).into())
    }

    /// Lets rules act on the ports that the nodes have opened for clients by now.
    fn find_client_ports(&self, cx: &mut Context<'_>) -> Result<(), Error> {
        let is_late = self.has_rule_on_clients();
        for (at, node) in cx.attached.find_client_ports()?.into_iter().filter(|_| is_late) {
            let (name, at) = (cx.name(node), at.socket_addr());
            cx.passed_unseen(format!(
                "{name} has opened {at} during a rule on `clients`, which did not act there; let \
                 the node start before the rule"
            ));
        }
        Ok(())
    }

    /// Records a gap if rules on the clients have missed a port.
    pub(super) fn check_client_ports(&self, cx: &mut Context<'_>) {
        if self.has_rule_on_clients()
            && let Err(error) = self.find_client_ports(cx)
        {
            cx.passed_unseen(error.to_string());
        }
    }

    /// Whether a rule that has to act was added so recently that its first packet may still come.
    pub(super) fn awaits_packet(
        &self,
        cx: &Context<'_>,
        rules: &ActiveRules<'_>,
        name: &str,
    ) -> bool {
        let is_recent = |it: &Added| it.name == name && cx.t() < it.at + EVIDENCE_MAX;
        let mut counted = cx.attached.table.rules.iter().zip(&cx.attached.counters.rules);
        self.added.iter().any(is_recent)
            && rules.names(&cx.attached.table).any(|active| active == name)
            && counted.any(|(rule, counts)| {
                let is_required = !rule.optional && rule.trigger().is_none();
                rule.name == name && is_required && counts.acted.get() == 0
            })
    }

    /// At the end: waits until the rules that were just added have met a packet.
    pub(super) fn await_packets(&self, cx: &Context<'_>, rules: &ActiveRules<'_>) {
        while rules.names(&cx.attached.table).any(|name| self.awaits_packet(cx, rules, name)) {
            poll::pause(EVIDENCE_POLL);
        }
    }
}

/// A name for a rule that has none, such as `cut between n1 and rest`.
fn described(rule: &Map<String, Value>) -> String {
    fn words(value: &Value, joint: &str) -> String {
        match value {
            Value::String(word) => word.clone(),
            Value::Array(all) => {
                all.iter().map(|one| words(one, ",")).collect::<Vec<_>>().join(joint)
            }
            Value::Object(map) => map.keys().next().cloned().unwrap_or_default(),
            _ => String::new(),
        }
    }
    let mut name = rule.get("do").map_or("rule".to_owned(), |action| words(action, ","));
    for (key, lead, joint) in [
        ("node", " ", ","),
        ("from", " from ", ","),
        ("to", " to ", ","),
        ("between", " between ", " and "),
    ] {
        name.extend(rule.get(key).map(|nodes| lead.to_owned() + &words(nodes, joint)));
    }
    // There has to be room for a number.
    name.truncate(name.char_indices().map(|(i, _)| i).find(|i| *i >= 52).unwrap_or(name.len()));
    name.trim().to_owned()
}

/// The table with the one rule of another.
fn joined(file: &Table, own: &Table) -> Result<Table, Error> {
    let hint = "PUT /v1/rules replaces all rules";
    // No other limit of a table is lower.
    if file.rules.len() + file.faults.len() >= RANDOM_RULES_MAX {
        let why = format!("there are {RANDOM_RULES_MAX} rules, including the removed ones");
        return Err(Error::with_hint(why, hint));
    }
    let mut all = file.clone();
    if all.patterns.is_empty() {
        all.patterns.clone_from(&own.patterns);
    } else if !all.patterns.starts_with(&own.patterns) {
        return Err(Error::with_hint("other rules have a different `contains`", hint));
    }
    all.faults.extend(own.faults.iter().cloned());
    for mut rule in own.rules.iter().cloned() {
        for action in &mut rule.actions {
            if let Action::Trigger(trigger) = action {
                trigger.fault += to_u16(file.faults.len());
            }
        }
        all.rules.push(rule);
    }
    Ok(all)
}
