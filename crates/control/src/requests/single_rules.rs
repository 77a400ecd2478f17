//! The single rules that clients add: names and compiles them, and knows their connections.

use super::{invalid, refused};
use crate::active_rules::ActiveRules;
use crate::api::Created;
use crate::context::Context;
use raftq_common::Error;
use raftq_controller::Record;
use raftq_core::rules::table::CLIENTS;
use raftq_core::rules::{Source, Table};
use raftq_kernel::control_socket::http::Response;
use raftq_nemesis::discovered::cluster_of;
use serde_json::{Map, Value, json};

/// The keys of a rule that would make it start later.
const TIMES: [&str; 4] = ["at", "in", "every", "times"];

/// The rules that clients have added.
#[derive(Default)]
pub(super) struct SingleRules {
    added: Vec<Added>,
}

struct Added {
    /// Its name in the table, which no other rule has, not even a removed one.
    name: String,
    written: Map<String, Value>,
    /// The call whose connection it ends with.
    held_by: Option<u64>,
}

fn is_in_force(rules: &ActiveRules<'_>, name: &str) -> bool {
    rules.controller.rule(name).is_some_and(Record::is_switchable)
}

fn names_clients(rule: &Map<String, Value>) -> bool {
    fn has_word(value: &Value) -> bool {
        value.as_str().is_some_and(|word| word.eq_ignore_ascii_case(CLIENTS))
            || value.as_array().is_some_and(|all| all.iter().any(has_word))
    }
    ["from", "to", "between"].iter().filter_map(|key| rule.get(*key)).any(has_word)
}

impl SingleRules {
    /// Around a load: forgets the added rules. If a loaded rule has the name of one that ends with
    /// a connection, it takes over that rule's switch, and so it ends with the connection too.
    pub(super) fn keep_held(&mut self, rules: &ActiveRules<'_>) {
        self.added.retain(|it| it.held_by.is_some() && is_in_force(rules, &it.name));
        self.added.iter_mut().for_each(|it| it.written.clear());
    }

    /// The first rule in force that is like this.
    fn find(&self, rules: &ActiveRules<'_>, is: impl Fn(&Added) -> bool) -> Option<String> {
        let added = self.added.iter().find(|it| is(it) && is_in_force(rules, &it.name))?;
        Some(added.name.clone())
    }

    /// The rule that ends with the connection of this call.
    pub(super) fn held_by(&self, rules: &ActiveRules<'_>, call: u64) -> Option<String> {
        self.find(rules, |it| it.held_by == Some(call))
    }

    /// The name in the table of the rule that a client means.
    pub(super) fn meant(&self, rules: &ActiveRules<'_>, name: String) -> String {
        self.find(rules, |it| it.written.get("name").is_some_and(|own| *own == *name))
            .unwrap_or(name)
    }

    fn has_rule_on_clients(&self, rules: &ActiveRules<'_>) -> bool {
        self.find(rules, |it| names_clients(&it.written)).is_some()
    }

    /// Compiles the rule of call `id`. Returns its name, and a table that has only this rule.
    pub(super) fn compile(
        &mut self,
        cx: &mut Context<'_>,
        rules: &mut ActiveRules<'_>,
        id: u64,
        Created { fields: written, is_held }: Created,
    ) -> Result<(String, Table), Box<Response>> {
        let follows_event = written.contains_key("on");
        if let Some(key) = TIMES.iter().find(|key| written.contains_key(**key) && !follows_event) {
            let why = format!("a single rule starts at once, so it has no `{key}`");
            return Err(Response::error(400, &why, "PUT /v1/rules loads rules with times").into());
        }
        cx.attached.check_senders().map_err(|error| refused(&error))?;
        if names_clients(&written) {
            self.find_client_ports(cx, rules).map_err(|error| refused(&error))?;
        }
        let (name, mut rule) = (self.name_for(rules, &written)?, written.clone());
        // A name that is no text is left for the compiler to judge.
        if rule.get("name").is_none_or(Value::is_string) {
            rule.insert("name".into(), name.into());
        }
        if !follows_event {
            rule.insert("at".into(), "switch".into());
        }
        let text = format!("rules:\n  - {}\n{}", json!(rule), cluster_of(&cx.attached.table));
        let source = Source::new("the rule", text).without_files();
        let compiled = (cx.run.load)(source, rules.controller.random_groups().clone());
        let table = compiled.map_err(|report| invalid(&report))?.table;
        rules.admit(cx, &table).map_err(|error| refused(&error))?;
        let name = table.rules.first().map_or_else(|| &table.faults[0].name, |it| &it.name).clone();
        self.added.retain(|it| it.name != name);
        self.added.push(Added { name: name.clone(), written, held_by: is_held.then_some(id) });
        Ok((name, table))
    }

    fn name_for(
        &self,
        rules: &ActiveRules<'_>,
        written: &Map<String, Value>,
    ) -> Result<String, Box<Response>> {
        let wish = written.get("name").and_then(Value::as_str).map(str::to_owned);
        if let Some(name) = wish.clone().map(|name| self.meant(rules, name))
            && is_in_force(rules, &name)
        {
            let why = format!("there is a rule `{name}` already");
            return Err(Response::error(409, &why, "remove it first, or leave `name` out").into());
        }
        // A test that repeats a fault does not fill the table.
        let is_same = |it: &&Added| it.written == *written && !is_in_force(rules, &it.name);
        if let Some(removed) = self.added.iter().find(is_same) {
            return Ok(removed.name.clone());
        }
        let first = wish.unwrap_or_else(|| described(written));
        let mut names =
            std::iter::once(first.clone()).chain((2..).map(|n| format!("{first} ({n})")));
        Ok(names
            .find(|name| rules.controller.rule(name).is_none())
            .expect("there are enough numbers"))
    }

    /// Lets rules act on the ports that the nodes have opened for clients by now.
    fn find_client_ports(
        &self,
        cx: &mut Context<'_>,
        rules: &ActiveRules<'_>,
    ) -> Result<(), Error> {
        let is_late = self.has_rule_on_clients(rules);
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
    pub(super) fn check_client_ports(&self, cx: &mut Context<'_>, rules: &ActiveRules<'_>) {
        if self.has_rule_on_clients(rules)
            && let Err(error) = self.find_client_ports(cx, rules)
        {
            cx.passed_unseen(error.to_string());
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
