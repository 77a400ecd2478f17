//! Checks that the generator knows all keys, actions and events of `rules/schema.json`.

use crate::flow::{items, parse, rule_file};
use crate::vocabulary::{CLIENT_EVENTS, CLUSTER_EVENTS, CONDITIONS, NODE_ACTIONS, PACKET_ACTIONS};
use serde_json::Value;
use std::collections::BTreeSet;

/// Two have no effect on when a rule acts, and `../steady.rs` generates scripts with the third.
const LEFT_OUT: [&str; 3] = ["cluster", "probe", "require_steady_state"];

/// The keys and words that a schema allows, without those of nested maps.
fn allowed(schema: &Value) -> BTreeSet<String> {
    let own = ["properties", "enum", "const"].into_iter().flat_map(|key| used(&schema[key]));
    own.chain(items(&schema["anyOf"]).iter().flat_map(allowed)).collect()
}

/// The keys and words of a value, without those of nested maps.
fn used(value: &Value) -> BTreeSet<String> {
    match value {
        Value::Object(map) => map.keys().cloned().collect(),
        Value::String(word) => [word.clone()].into(),
        _ => items(value).iter().flat_map(used).collect(),
    }
}

#[test]
fn the_generator_knows_the_whole_schema() {
    let schema: Value =
        serde_json::from_str(include_str!("../../../rules/schema.json")).expect("JSON");
    let file = |seed| parse(&rule_file(&super::script(seed).file));
    let files: Vec<Value> = (0..1_000).map(file).collect();
    let under = |key: &str| files.iter().map(|file| file[key].clone()).collect::<Value>();
    let actions = PACKET_ACTIONS.iter().map(|it| it.0).chain(NODE_ACTIONS.iter().map(|it| it.0));
    let of = |name: &str| &schema["definitions"][name];
    for (schema, generated) in [
        (&schema, files.iter().cloned().chain(LEFT_OUT.map(Value::from)).collect()),
        (of("RuleEntry"), under("rules")),
        (of("Step"), under("steps")),
        (of("PhaseEntry"), under("phases")),
        (of("Action"), actions.map(parse).collect()),
        (of("Where"), CONDITIONS.iter().map(|it| parse(it.0)).collect()),
        (
            &of("RuleEntry")["properties"]["on"],
            [&CLUSTER_EVENTS[..], &CLIENT_EVENTS].concat().into(),
        ),
    ] {
        assert_eq!(allowed(schema), used(&generated), "extend the generator and the model");
    }
}
