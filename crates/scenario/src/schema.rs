//! The JSON schema of scenario files, for editors and `docs/keys.md`.

use super::file::{DISKS, TopologyWord, check_words};
use crate::find::OPERATIONS;
use raftq_common::ledger::Source;
use raftq_common::time::Nanos;
use raftq_core::rules::values::scalar;
use raftq_core::wire::Guarantees;
use raftq_core::yaml::word::all_words;
use raftq_harness::cluster::MemberState;
use raftq_harness::system::Operation;
use raftq_harness::workloads::{self, Setting, Unit};
use serde_json::{Map, Value, json};

/// A key of a map, and the schema of its value.
type Key = (String, Value);

/// The schema as pretty JSON, ending with a newline. It refers to the schema of rule files.
#[must_use]
pub fn schema() -> String {
    let loads = json!({ "oneOf": [load(), { "type": "array", "items": load(), "minItems": 1 }] });
    let keys = [
        key("about", &typed("string"), "A description in one sentence."),
        key("find", &find(), "The bug that this scenario shows, for `raftq retest`."),
        key("cluster", &cluster(), "The system under test, and its nodes."),
        key("seed", &whole(0), "The seed of all random decisions. Default: 0."),
        key(
            "load",
            &loads,
            "What the clients do. Several loads run at the same time. Required if the adapter has \
             more than one operation.",
        ),
        key(
            "warm_up",
            &duration(),
            "How long the clients run before the rules' clock starts. Default: `1s`.",
        ),
        key(
            "lasts",
            &duration(),
            "The length of the fault phase, at most `24h`. Default: until the last rule and step \
             have ended. If there are no steps and a rule has no end, also until 10 s after the \
             last rule has first started.",
        ),
        key(
            "settle",
            &duration(),
            "How long the clients continue after healing and the first successful write. Default: \
             `3s`.",
        ),
    ];
    let mut schema = object(keys.into_iter().chain(fault_keys()).chain(check_keys()));
    schema["$schema"] = json!("http://json-schema.org/draft-07/schema#");
    schema["title"] = json!("raftq scenario");
    schema["required"] = json!(["cluster"]);
    serde_json::to_string_pretty(&schema).unwrap_or_default() + "\n"
}

fn fault_keys() -> Vec<Key> {
    vec![
        key(
            "rules",
            &json!({ "oneOf": [typed("string"), of_rule_file("rules")] }),
            "The rules, or the path of a rule file relative to the scenario. With a path, \
             `groups`, `nodes`, `phases`, `steps`, `rounds`, `optional_steps`, `short_waits` and \
             `require_steady_state` belong in that file. Default: no rules.",
        ),
        key(
            "groups",
            &of_rule_file("groups"),
            "Names for sets of nodes. `--set NAME=NODE,...` sets or replaces a value.",
        ),
        key(
            "nodes",
            &of_rule_file("nodes"),
            "Names for nodes that are drawn once. The same as `groups`.",
        ),
        key(
            "phases",
            &of_rule_file("phases"),
            "Consecutive periods of time. A rule is assigned to one of them with `in`.",
        ),
        key(
            "steps",
            &of_rule_file("steps"),
            "Rules and faults that begin and end one after the other, as events happen.",
        ),
        key("rounds", &whole(1), "How often the steps are taken. Default: 1."),
        key(
            "optional_steps",
            &typed("boolean"),
            "Whether it is enough that one of the steps acts. Default: each has to.",
        ),
        key(
            "short_waits",
            &typed("boolean"),
            "Whether a wait ends as soon as the nodes that its event needs are down. Default: \
             `false`.",
        ),
        key(
            "require_steady_state",
            &typed("boolean"),
            "Whether raftq refuses to take the majority from a degraded running cluster, and lets \
             each fault wait until the members are back. Default: it only warns.",
        ),
    ]
}

fn find() -> Value {
    let (text, list) = (typed("string"), json!({ "type": "array", "items": typed("string") }));
    let texts = json!({ "oneOf": [text, list] });
    let some_of = |words: &[&str]| {
        let word = json!({ "enum": words });
        json!({ "oneOf": [word, { "type": "array", "items": word }] })
    };
    let mut schema = object([
        key("name", &text, "Its name in a hunt. Default: the name of the file."),
        key("violates", &texts, "The invariants or checks whose violation shows the bug."),
        key("says", &text, "Words that the violation has to contain."),
        key(
            "trigger",
            &texts,
            "What has to happen in a round for it to be a trial: `STEP acted` for a fault, and \
             `STEP came` for a wait. Default: each run in which the faults act is a trial.",
        ),
        key("failed", &text, "How many trials have shown the bug, such as `3 of 5`."),
        key("host", &text, "Where that was measured. Elsewhere a fix needs more trials."),
        key("checksum", &text, "Of the scenario that had this rate. An edited one proves no fix."),
        key(
            "evidence",
            &some_of(&Source::ALL.map(Source::word)),
            "The sources that have shown the bug; a trial needs them. Default: the whole check.",
        ),
        key(
            "variants",
            &texts,
            "The variants of the adapter that a fix needs. Default: those in `cluster` that choose \
             no binary.",
        ),
        key("mix", &texts, "The kinds of operations that the load has to keep, however rare."),
        key(
            "operations",
            &texts,
            "The kinds of operations that have to succeed in a trial, such as `read`.",
        ),
        key(
            "promised",
            &some_of(&OPERATIONS.map(Operation::word)),
            "The operations that the adapter has to promise as linearizable in a trial.",
        ),
        key(
            "guarantees",
            &some_of(Guarantees::WORDS),
            "The guarantees that the violation rests on. The protocol of a trial needs them.",
        ),
        key(
            "quorums",
            &json!({ "type": "object" }),
            "The `quorums` of the protocol when the bug was seen. A trial needs the same.",
        ),
    ]);
    schema["required"] = json!(["violates"]);
    schema
}

fn check_keys() -> Vec<Key> {
    let words: Vec<_> = check_words().map(|(word, _)| word).collect();
    let situations: Vec<_> = crate::situation::Situation::words().map(|(word, _)| word).collect();
    let situation = json!({ "enum": situations });
    let (with_progress, with_elections) = (object([progress()]), object([elections()]));
    let check = json!({ "anyOf": [{ "enum": words }, with_progress, with_elections] });
    vec![
        key(
            "checks",
            &json!({ "type": "array", "items": check }),
            "The checks to run. A named check that cannot be made is undecided. Default: \
             `default`, which is all that apply except `available`, `progress` and `elections`.",
        ),
        key(
            "require",
            &json!({ "anyOf": [situation, { "type": "array", "items": situation }] }),
            "What has to happen after the rules have started, or the run is undecided: an \
             `election` is won, or a message such as a `snapshot` reaches a node.",
        ),
        key(
            "recovers_within",
            &duration(),
            "The longest time from healing to the first successful write. Turns on the check \
             `recovers`. Default: `10s`, or the adapter's value if that is longer.",
        ),
        key(
            "available_within",
            &duration(),
            "The longest time without a successful write, at least `100ms`. Turns on the check \
             `available`. Default: five times the 90th percentile of the intervals between writes \
             in the warm-up, and at least `250ms`.",
        ),
        key(
            "probe",
            &of_rule_file("probe"),
            "A request that shows whether your application works. raftq reports its downtime. \
             Default: the probe of the rule file, if any.",
        ),
        progress(),
        elections(),
    ]
}

fn progress() -> Key {
    let about = "The longest time without such a write, at least `100ms`. Default: `3s`.";
    key(
        "progress",
        &object([key("within", &duration(), about)]),
        "Turns on the check that a connected majority accepts writes in a partition or outage.",
    )
}

fn elections() -> Key {
    let limits = object([
        key(
            "at_most",
            &whole(0),
            "How many elections may be won, also by the same node. Default: 0, or no limit if \
             `term_growth` is set.",
        ),
        key("term_growth", &whole(0), "By how much the highest term may grow. Default: no limit."),
        key(
            "from",
            &json!({ "oneOf": [duration(), { "const": "healing" }] }),
            "When counting starts: a time on the rules' clock, or `healing`. Default: `0s`.",
        ),
    ]);
    key("elections", &limits, "Turns on the check that limits new leaders and terms.")
}

fn cluster() -> Value {
    let mut cluster = object([
        key(
            "adapter",
            &typed("string"),
            "The system: the name of an adapter, such as `etcd`, or the path of its file.",
        ),
        key(
            "variant",
            &typed("string"),
            "A variant of the adapter, such as `v3.5`. Default: none.",
        ),
        key(
            "program",
            &typed("string"),
            "The binary of the nodes, such as `./bin/etcd`. Default: the adapter's.",
        ),
        key("nodes", &whole(1), "The number of nodes, at most 30. Default: 3."),
        key(
            "upgrade_to",
            &typed("string"),
            "The variant with which `upgrade` restarts nodes. `upgrade` and `downgrade` need it.",
        ),
        key(
            "group",
            &typed("string"),
            "With several Raft groups, the one whose roles and events the rules mean, as in a \
             rule file. Default: the first group whose name does not start with `_`.",
        ),
        key(
            "optional",
            &json!({ "type": ["string", "array"], "items": typed("string") }),
            "The nodes whose packets need not be seen. Default: none.",
        ),
        key(
            "protocol",
            &json!({ "type": ["string", "object"] }),
            "The Raft protocol of the nodes: a name, or a description. Default: the adapter's.",
        ),
        key(
            "default_protocol",
            &typed("string"),
            "A file with a description, which is read only if the adapter has no `protocol`.",
        ),
        key(
            "topology",
            &json!({ "enum": all_words::<TopologyWord>() }),
            "`namespaces`: each node has a network namespace behind a bridge. `loopback`: all \
             share 127.0.0.1. `127`: each has its own loopback address. Default: `namespaces`.",
        ),
        key(
            "disk",
            &json!({ "enum": DISKS.map(|(word, _)| word) }),
            "Gives each node a file system of its own. `own` is an ext4 on which a power failure \
             also loses names whose directory was not synced. `ext4` has the option \
             `noauto_da_alloc`, and `ext4_defaults` has not. Default: the adapter's, or else \
             `own` if a rule needs a disk.",
        ),
        key(
            "sync_after_start",
            &typed("boolean"),
            "Whether a node's own disk is synced after its first start, so that a power failure \
             keeps the files of that start. Default: `false`.",
        ),
        key(
            "args",
            &json!({ "type": "array", "items": typed("string") }),
            "Additional arguments for each node. Default: none.",
        ),
        key(
            "settings",
            &json!({
                "type": "object",
                "additionalProperties": { "type": ["string", "number", "boolean"] },
            }),
            "Values for the `settings` that the adapter lists. Default: none.",
        ),
        key(
            "members",
            &json!({
                "type": "object",
                "additionalProperties": {
                    "enum": MemberState::ALL.map(MemberState::word),
                },
            }),
            "The nodes that lose their vote before the clients start, such as `n4: learner`. \
             Default: none.",
        ),
    ]);
    cluster["required"] = json!(["adapter"]);
    cluster
}

fn load() -> Value {
    let names: Vec<_> = workloads::ALL.iter().map(|workload| workload.name()).collect();
    let mut keys = vec![
        key(
            "workload",
            &json!({ "enum": names }),
            "The operations of the clients, and their check.",
        ),
        key("clients", &whole(1), "The number of clients, at most 5000 in all loads. Default: 5."),
        key("rate", &whole(1), "Operations per second of all its clients. Default: unlimited."),
        key("keys", &whole(1), "How many keys are in use at a time. Default: 5."),
        key(
            "per_key",
            &whole(1),
            "After how many operations a key is replaced by a new one. Operations that certainly \
             failed do not count. Default: 200.",
        ),
        key(
            "skew",
            &json!({ "type": "number", "minimum": 0 }),
            "The Zipf exponent for picking a key, from 0 (uniform) to 5. Default: 0.",
        ),
        key(
            "mix",
            &json!({ "type": "object", "additionalProperties": whole(0) }),
            "The weight of each operation, such as `{ read: 9, write: 1 }`. Default: the \
             workload's weights.",
        ),
        key(
            "value_size",
            &json!({ "type": ["string", "integer"], "examples": ["64KiB"] }),
            "Pads every value to this size, at most `8MiB`. Default: no padding.",
        ),
        key("think", &duration(), "The pause between two operations of a client. Default: `0s`."),
        key("timeout", &duration(), "The timeout of an operation. Default: `1s`."),
        key(
            "sticky",
            &json!({ "enum": [true, false, "half"] }),
            "Whether a client stays with its node after a failure. `half`: clients move to a node \
             at which an operation has just succeeded, but after a timeout half of them stay. \
             Default: `false`.",
        ),
    ];
    for workload in workloads::ALL.iter().map(|workload| workload.description()) {
        keys.extend(workload.settings.iter().map(|setting| setting_key(workload.name, setting)));
    }
    let mut load = object(keys);
    load["required"] = json!(["workload"]);
    load
}

fn setting_key(workload: &str, setting: &Setting) -> Key {
    let (value, default) = match setting.unit {
        Unit::Count(_) => (whole(1), setting.default.to_string()),
        Unit::Duration => (duration(), format!("`{}`", scalar::show(Nanos(setting.default)))),
    };
    let about = format!("{} Only for `{workload}`. Default: {default}.", setting.about);
    key(setting.key, &value, &about)
}

fn key(name: &str, value: &Value, about: &str) -> Key {
    let mut value = value.clone();
    value["description"] = about.into();
    (name.to_owned(), value)
}

fn object(keys: impl IntoIterator<Item = Key>) -> Value {
    let properties: Map<String, Value> = keys.into_iter().collect();
    json!({ "type": "object", "additionalProperties": false, "properties": properties })
}

/// Refers to a key of rule files. Without `allOf`, draft 7 would ignore a description next to it.
fn of_rule_file(name: &str) -> Value {
    json!({ "allOf": [{ "$ref": format!("../../rules/schema.json#/properties/{name}") }] })
}

fn typed(name: &str) -> Value {
    json!({ "type": name })
}

fn whole(least: u32) -> Value {
    json!({ "type": "integer", "minimum": least })
}

fn duration() -> Value {
    json!({ "type": "string", "pattern": "^[0-9]", "examples": ["10s", "500ms"] })
}
