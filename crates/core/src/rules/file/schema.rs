//! The JSON schema of rule files, for editors, generated from the types in `file.rs`.
//!
//! `rules/schema.json` is this text; a test compares them, and another compares the schema's
//! keys with those that the parser knows.

use super::RuleFile;
use raftq_common::schema;

/// The schema as pretty JSON, ending with a newline.
#[must_use]
pub fn schema() -> String {
    schema::text(&schema::of::<RuleFile>("raftq rules"))
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;
    use crate::rules::file::{probe, steps};
    use crate::rules::values::scalar;
    use crate::rules::{actions, conditions};
    use serde_json::{Value, json};
    use std::collections::BTreeSet;

    #[test]
    fn the_checked_in_schema_is_this_one() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../rules/schema.json");
        let stored = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            stored == schema(),
            "rules/schema.json is out of date: cargo run -- lint --schema > rules/schema.json"
        );
    }

    /// Every object of the schema that lists its keys, as `(keys, required keys)`.
    fn objects(value: &Value, found: &mut BTreeSet<Vec<String>>) {
        if let Some(Value::Object(properties)) = value.get("properties") {
            assert_eq!(value.get("additionalProperties"), Some(&json!(false)), "{value}");
            found.insert(properties.keys().cloned().collect());
        }
        match value {
            Value::Object(fields) => fields.values().for_each(|value| objects(value, found)),
            Value::Array(items) => items.iter().for_each(|value| objects(value, found)),
            _ => {}
        }
    }

    #[test]
    fn the_parser_knows_the_same_keys() {
        let schema: Value = serde_json::from_str(&schema()).expect("the schema is JSON");
        let mut found = BTreeSet::new();
        objects(&schema, &mut found);
        let sorted = |keys: &[&str]| {
            let mut keys: Vec<String> = keys.iter().map(|key| (*key).to_owned()).collect();
            keys.sort();
            keys
        };
        let until = [steps::SIDES, conditions::KEYS].concat();
        let known = [
            parse::FILE_KEYS,
            parse::CLUSTER_KEYS,
            parse::NODE_KEYS,
            parse::RULE_KEYS,
            parse::PHASE_KEYS,
            conditions::KEYS,
            conditions::packet::CONTAINS_KEYS,
            &["leader"],
            steps::KEYS,
            probe::KEYS,
            &until,
        ];
        let known = known.into_iter().map(<[_]>::to_vec).chain(actions::tests::keys());
        assert_eq!(found, known.map(|keys| sorted(&keys)).collect());
    }

    /// Editors accept the same texts as raftq.
    #[test]
    fn units_are_described_as_they_are_read() {
        let schema: Value = serde_json::from_str(&schema()).expect("the schema is JSON");
        let fits = |name: &str, text: &str| {
            let one = json!({
                "$schema": schema["$schema"],
                "$ref": format!("#/definitions/{name}"),
                "definitions": schema["definitions"],
            });
            jsonschema::is_valid(&one, &json!(text))
        };
        for text in [
            "10s",
            "5S",
            "20 ms",
            "20MS",
            "1m30s",
            "1 min 30 sec",
            "5 minutes",
            "3µs",
            "2 Hours",
            "1hr",
            "7 nanoseconds",
            "1.5 h",
            "10",
            "5 years",
            "1,5s",
            "-1s",
            "5M",
            "s",
            "ten s",
        ] {
            assert_eq!(fits("Duration", text), scalar::duration(text).is_ok(), "{text}");
        }
        for text in ["10%", "0.5 %", " 10 % ", "10", "10 percent", "-1%"] {
            assert_eq!(fits("Chance", text), scalar::percentage(text).is_ok(), "{text}");
        }
        for text in ["100mbit", "1 Gbit/s", "5 KIBIT", "100mbps", "100", "1mbitps"] {
            assert_eq!(fits("Bits", text), scalar::bits(text).is_ok(), "{text}");
        }
        for text in ["64KiB", "1MB", "16k", "64Ki", "1 gb", "12", "5 tb", "x"] {
            assert_eq!(fits("Size", text), scalar::size(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn only_a_group_may_be_null() {
        let text = schema();
        assert_eq!(text.matches("\"null\"").count(), 1, "an `Option` leaked a null: {text}");
    }
}
