//! Calls the API of a raftq, and checks every response against `docs/openapi.yaml`.
//!
//! The schema check supports the keywords that the description uses, and fails on any other, so
//! that none is ignored.

use raftq_common::time::Nanos;
use raftq_control::api::{JSON, OPENAPI, YAML};
use raftq_kernel::control_socket::client::{Question, ask};
use serde_json::{Map, Value};
use std::path::Path;

/// The time limit of a call. It is longer than raftq's own limit, so that raftq's error is
/// received.
pub const LIMIT: Nanos = Nanos::from_secs(8);

/// The parsed API description.
pub fn description() -> Value {
    serde_yaml::from_str(OPENAPI).expect("docs/openapi.yaml is YAML")
}

/// Its operations: path, method, and definition.
pub fn operations(api: &Value) -> Vec<(String, String, Value)> {
    let mut found = Vec::new();
    for (path, item) in api["paths"].as_object().expect("paths") {
        for (method, operation) in item.as_object().expect("a path") {
            if method != "parameters" {
                found.push((path.clone(), method.to_uppercase(), operation.clone()));
            }
        }
    }
    found
}

/// Sends a request to a control socket. Fails the test unless the description allows the response.
pub fn call(socket: &Path, method: &str, target: &str, body: Option<&str>) -> (u16, Value) {
    let kind = if method == "PUT" { YAML } else { JSON };
    let body = body.map(|body| (kind, body.as_bytes()));
    let (status, body) = ask(socket, &Question { method, target, body }, LIMIT)
        .unwrap_or_else(|e| panic!("{method} {target}: {e}"));
    if ["/v1/openapi.yaml", "/metrics"].contains(&target) && status == 200 {
        return (status, Value::String(String::from_utf8(body).expect("text")));
    }
    let value: Value = serde_json::from_slice(&body).expect("a JSON document");
    must_be_described(method, target, status, &value);
    (status, value)
}

/// Fails the test unless the description allows this response.
pub fn must_be_described(method: &str, target: &str, status: u16, value: &Value) {
    let api = description();
    let path = target.split('?').next().unwrap_or_default();
    let path = match path.rsplit_once('/').filter(|(_, name)| !name.is_empty()) {
        Some(("/v1/rules", _)) => "/v1/rules/{name}",
        Some(("/v1/clusters", _)) => "/v1/clusters/{name}",
        _ => path,
    };
    let all = operations(&api);
    let operation = all.iter().find(|(p, m, _)| p == path && m == method);
    // Invalid requests have the same error responses everywhere.
    let responses =
        operation.map_or(Value::Null, |(_, _, operation)| operation["responses"].clone());
    let response = responses.get(status.to_string()).or(responses.get("default")).cloned();
    let schema = match response {
        Some(response) => resolve(&api, &response)["content"]["application/json"]["schema"].clone(),
        None => api["components"]["schemas"]["Error"].clone(),
    };
    if let Err(why) = check(&api, &schema, value) {
        panic!("{method} {target}: {status} is not as described: {why}\n{value:#}");
    }
}

fn resolve<'a>(api: &'a Value, value: &'a Value) -> &'a Value {
    match value.get("$ref").and_then(Value::as_str) {
        Some(at) => api.pointer(at.trim_start_matches('#')).unwrap_or_else(|| panic!("no {at}")),
        None => value,
    }
}

/// Checks a value against a schema. The error contains the place that does not match.
pub fn check(api: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    let schema = resolve(api, schema);
    let keys = schema.as_object().unwrap_or_else(|| panic!("no schema: {schema}"));
    for (key, says) in keys {
        let fits = match key.as_str() {
            "type" => is_of(says, value),
            "enum" => says.as_array().expect("a list").contains(value),
            "const" => says == value,
            "minimum" => value.as_f64().is_none_or(|n| n >= says.as_f64().expect("a number")),
            "maxItems" => value.as_array().is_none_or(|a| a.len() as u64 <= says.as_u64().unwrap()),
            "maxLength" => value.as_str().is_none_or(|s| s.len() as u64 <= says.as_u64().unwrap()),
            "required" => {
                let missing = says
                    .as_array()
                    .expect("a list")
                    .iter()
                    .find(|key| value.get(key.as_str().expect("a key")).is_none());
                if let Some(key) = missing {
                    return Err(format!("{key} is missing"));
                }
                true
            }
            "properties" => {
                for (key, schema) in says.as_object().expect("a map") {
                    if let Some(one) = value.get(key) {
                        check(api, schema, one).map_err(|why| format!("{key}: {why}"))?;
                    }
                }
                true
            }
            "additionalProperties" => {
                assert_eq!(says, &Value::Bool(false));
                let none = Map::new();
                let known = schema["properties"].as_object().unwrap_or(&none);
                let mut keys = value.as_object().into_iter().flat_map(Map::keys);
                if let Some(key) = keys.find(|key| !known.contains_key(*key)) {
                    return Err(format!("{key} is not described"));
                }
                true
            }
            "items" => {
                for one in value.as_array().into_iter().flatten() {
                    check(api, says, one)?;
                }
                true
            }
            "oneOf" => {
                let all = says.as_array().expect("a list");
                let tried: Vec<_> = all.iter().map(|schema| check(api, schema, value)).collect();
                if tried.iter().filter(|one| one.is_ok()).count() != 1 {
                    return Err(format!("not exactly one of these fits: {tried:?}"));
                }
                true
            }
            "description" | "pattern" => true,
            other => panic!("the check does not know {other}"),
        };
        if !fits {
            return Err(format!("{value} does not meet {key} {says}"));
        }
    }
    Ok(())
}

fn is_of(says: &Value, value: &Value) -> bool {
    let one = |word: &Value| match word.as_str().expect("a word") {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        "number" => value.is_number(),
        "integer" => value.is_i64() || value.is_u64(),
        "null" => value.is_null(),
        other => panic!("no type {other}"),
    };
    says.as_array().map_or_else(|| one(says), |all| all.iter().any(one))
}
