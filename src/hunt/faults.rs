//! The faults that a hunt combines. A correct system survives each of them, so lost and damaged
//! disks are not among them.

use super::yaml::millis;
use raftq_harness::adapter::{Adapter, Admin};
use serde_json::{Value, json};

/// Stands for a list of nodes.
pub(super) const OTHERS: &str = "all but n1";

const ONE: &[&str] = &["leader", "n1"];
const SOME: &[&str] = &["leader", "n1", "minority"];
const MANY: &[&str] = &["any", "leader", OTHERS, "random 1 followers"];

/// What a fault needs.
#[derive(Clone, Copy)]
enum Needs {
    Nothing,
    Protocol,
    Root,
    Calls(&'static [Admin]),
}

pub(super) struct Fault {
    pub(super) name: &'static str,
    pub(super) is_of_network: bool,
    /// The nodes that it may hit; the first is tried first.
    pub(super) targets: &'static [&'static str],
    needs: Needs,
    /// Its rules for these nodes, start and length.
    rules: fn(&Value, u64, u64) -> Value,
}

const fn network(
    name: &'static str,
    needs: Needs,
    targets: &'static [&'static str],
    rules: fn(&Value, u64, u64) -> Value,
) -> Fault {
    Fault { name, is_of_network: true, targets, needs, rules }
}

const fn node(
    name: &'static str,
    needs: Needs,
    targets: &'static [&'static str],
    rules: fn(&Value, u64, u64) -> Value,
) -> Fault {
    Fault { is_of_network: false, ..network(name, needs, targets, rules) }
}

fn around(nodes: &Value, action: &Value) -> Value {
    json!([{ "between": [nodes, "rest"], "do": action }])
}

fn lasting(nodes: &Value, action: &Value) -> Value {
    json!([{ "node": nodes, "do": action }])
}

fn once(nodes: &Value, action: &str) -> Value {
    json!([{ "node": nodes, "do": action, "for": null }])
}

/// A rule gets the start and the length of its fault, unless it has its own or follows an event.
/// Those at the top are tried first.
pub(super) static ALL: [Fault; 23] = [
    network("cut", Needs::Nothing, SOME, |it, _, _| around(it, &json!("drop"))),
    network("reject", Needs::Nothing, SOME, |it, _, _| around(it, &json!("reject"))),
    network("split_vote", Needs::Protocol, &["leader"], split_vote),
    network(
        "one_way",
        Needs::Nothing,
        SOME,
        |it, _, _| json!([{ "to": it, "do": { "drop": { "what": "data" } } }]),
    ),
    network(
        "bridge",
        Needs::Nothing,
        &["leader"],
        |it, _, _| json!([{ "between": [it, "random 1 followers"], "do": "drop" }]),
    ),
    network("delay", Needs::Nothing, SOME, |it, _, length| {
        around(it, &json!({ "delay": millis(length / 10) }))
    }),
    network("loss", Needs::Nothing, SOME, |it, _, _| around(it, &json!({ "loss": "25%" }))),
    network("new_leader", Needs::Protocol, &["leader"], |it, _, length| {
        json!([
            { "between": [it, "rest"], "do": "reject", "for": millis(length * 2 / 3) },
            { "on": "first_entry", "between": ["leader", "rest"], "do": "drop" },
        ])
    }),
    node("kill", Needs::Nothing, MANY, |it, _, _| lasting(it, &json!("kill"))),
    node("power_failure", Needs::Root, MANY, |it, _, _| lasting(it, &json!("power_failure"))),
    node("clock", Needs::Root, MANY, |it, at, _| {
        let jump = if at % 300 == 200 { "+1h" } else { "-1h" };
        lasting(it, &json!({ "clock": { "jump": jump } }))
    }),
    node("pause", Needs::Nothing, SOME, |it, _, _| lasting(it, &json!("pause"))),
    node("failed_sync", Needs::Root, &["any", "n1"], |it, at, length| {
        let (half, later) = (millis(length / 2 + 100), millis(at + length / 2));
        json!([
            { "node": it, "do": { "disk": { "error": "sync" } }, "optional": true },
            { "node": it, "do": "power_failure", "at": later, "for": half },
        ])
    }),
    node("crash", Needs::Nothing, MANY, |it, _, _| lasting(it, &json!("crash"))),
    node("kill_after_write", Needs::Nothing, &["any"], |it, _, length| {
        let down = millis(length / 2);
        json!([{ "on": "write_answered", "node": it, "do": "kill", "for": down }])
    }),
    node("kill_often", Needs::Nothing, &["random 1 followers", "n1"], |it, _, length| {
        let times = length.div_ceil(1000);
        json!([{ "node": it, "do": "kill", "for": "100ms", "every": "1s", "times": times }])
    }),
    node(
        "slow_disk",
        Needs::Root,
        MANY,
        |it, _, _| json!([{ "node": it, "do": { "disk": { "slow": "50ms" } }, "optional": true }]),
    ),
    node(
        "hanging_disk",
        Needs::Root,
        ONE,
        |it, _, _| json!([{ "node": it, "do": { "disk": "hang" }, "optional": true }]),
    ),
    node("cpu", Needs::Root, ONE, |it, _, _| lasting(it, &json!({ "cpu": "1%" }))),
    node("transfer", Needs::Calls(&[Admin::Transfer]), &["n1"], |it, _, _| once(it, "transfer")),
    node("compact", Needs::Calls(&[Admin::Compact]), ONE, |it, _, _| once(it, "compact")),
    node("defragment", Needs::Calls(&[Admin::Defragment]), ONE, |it, _, _| once(it, "defragment")),
    node(LAST, Needs::Calls(&[Admin::Remove, Admin::Add]), ONE, |it, _, _| once(it, "replace")),
];

/// No fault may follow this one: a change of members that is half done needs an operator.
pub(super) const LAST: &str = "replace";

/// A voter restarts just after it has voted, and its candidate is cut off. The former leader comes
/// back when it has stepped down, and may ask for a vote in the same term.
fn split_vote(leader: &Value, _: u64, length: u64) -> Value {
    let (on, half, most) = ("election_started", millis(length / 2), millis(length * 4 / 5));
    let vote = json!({ "message": "vote_answer", "granted": true });
    let request = json!({ "message": "vote_request", "first": 1 });
    json!([
        { "on": on, "where": vote, "do": "kill", "for": "20ms" },
        {
            "on": on, "from": "candidate", "to": "followers", "where": request,
            "do": "accept", "for": half,
        },
        { "on": on, "between": ["candidate", "rest"], "do": "drop", "for": most },
        { "on": on, "after": millis(length / 5), "do": "accept", "for": half },
        { "between": [leader, "rest"], "do": "drop" },
    ])
}

/// The names of all faults.
#[must_use]
pub fn names() -> Vec<&'static str> {
    ALL.iter().map(|fault| fault.name).collect()
}

impl Fault {
    pub(super) fn is_possible(&self, adapter: &Adapter, is_root: bool) -> bool {
        match self.needs {
            Needs::Nothing => true,
            Needs::Protocol => adapter.protocol().is_some(),
            Needs::Root => is_root,
            Needs::Calls(calls) => calls.iter().all(|call| adapter.offers(*call)),
        }
    }

    /// Adds its rules to a scenario. Times are in milliseconds.
    pub(super) fn add(&self, scenario: &mut Value, target: &str, at: u64, length: u64) {
        let nodes = match scenario["cluster"]["nodes"].as_u64() {
            Some(nodes @ 2..) if target == OTHERS => (2..=nodes).map(|i| format!("n{i}")).collect(),
            Some(1) => json!("n1"),
            _ => json!(target),
        };
        let Value::Array(rules) = (self.rules)(&nodes, at, length) else { return };
        let phase = format!("{} at {at}", self.name);
        if rules.iter().any(|rule| rule.get("on").is_some()) {
            let times = json!({ "name": phase, "at": millis(at), "for": millis(length) });
            push(&mut scenario["phases"], times);
        }
        for mut rule in rules {
            let number = scenario["rules"].as_array().map_or(0, Vec::len) + 1;
            rule["name"] = format!("{} {number}", self.name).into();
            let more = match rule.get("on") {
                Some(_) => [("in", json!(phase)), ("optional", json!(true))],
                None => [("at", millis(at)), ("for", millis(length))],
            };
            for (key, value) in more {
                rule[key] = rule.get(key).cloned().unwrap_or(value);
            }
            push(&mut scenario["rules"], rule);
        }
    }
}

fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(all) => all.push(item),
        _ => *list = json!([item]),
    }
}
