//! Data of the user that expires after 50 minutes, so that a clock's jump of an hour would end it.

use super::Case;
use crate::running::{ask_nats, until};
use serde_json::{Value, json};
use std::process::Command;

/// The response to a request: a subject of NATS, or the method and path of HTTP.
pub(super) fn ask(case: &Case, request: &str, body: &Value) -> Value {
    let (at, body) = (&case.cluster.places()[0], body.as_object().map(|_| body.to_string()));
    let once = || {
        let Some((method, path)) = request.split_once(' ') else {
            let response = ask_nats(&at.address.to_string(), request, body.as_deref()?);
            return (response.is_object() && response["error"].is_null()).then_some(response);
        };
        let mut curl = Command::new("curl");
        curl.args(["-sfLm5", "--noproxy", "*", "-HX-Vault-Token: the-users-token", "-X", method]);
        curl.args(body.iter().flat_map(|body| ["-d", body]));
        curl.arg(format!("http://{}:{}{path}", at.address, at.ports["client"]));
        serde_json::from_slice(&curl.output().expect("curl").stdout).ok()
    };
    case.cluster.clients().inside(|| until(request, once)).expect("a namespace")
}

pub(super) fn create(case: &Case) {
    let (request, body) = match case.system {
        "etcd" => ("POST /v3/lease/grant", json!({ "ID": 7, "TTL": 3_000 })),
        "consul" => ("PUT /v1/session/create", json!({ "TTL": "25m", "Checks": [] })),
        "vault" => ("POST /v1/auth/token/create", json!({ "id": "brief", "ttl": "50m" })),
        "nomad" => ("PUT /v1/var/brief?lock-acquire", json!({ "Lock": { "TTL": "25m" } })),
        _ => {
            let stream = json!({ "name": "BRIEF", "max_age": 3_000_000_000_000_u64 });
            ask(case, "$JS.API.STREAM.CREATE.BRIEF", &stream);
            ("BRIEF", json!({}))
        }
    };
    ask(case, request, &body);
}

pub(super) fn is_there(case: &Case) -> bool {
    let (request, body, field) = match case.system {
        "etcd" => ("POST /v3/lease/timetolive", json!({ "ID": 7 }), "/grantedTTL"),
        "consul" => ("GET /v1/session/list", Value::Null, "/0/ID"),
        "vault" => ("POST /v1/auth/token/lookup", json!({ "token": "brief" }), "/data/ttl"),
        "nomad" => ("GET /v1/var/brief", Value::Null, "/Lock/TTL"),
        _ => ("$JS.API.STREAM.INFO.BRIEF", json!({}), "/state/messages"),
    };
    ask(case, request, &body).pointer(field).is_some_and(|it| *it != 0)
}
