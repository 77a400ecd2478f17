//! How an adapter file says that a request is made.

use super::texts::Template;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// How a request is made.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[schemars(extend("oneOf" = [
    { "required": ["get"] }, { "required": ["put"] }, { "required": ["post"] },
    { "required": ["delete"] }, { "required": ["send"] }, { "required": ["command"] },
    { "required": ["driver"] }, { "required": ["grpc"] }, { "required": ["resp"] }
]))]
pub(super) struct RequestSpec {
    /// The path of an HTTP GET.
    pub(super) get: Option<Template>,
    /// The path of an HTTP PUT.
    pub(super) put: Option<Template>,
    /// The path of an HTTP POST.
    pub(super) post: Option<Template>,
    /// The path of an HTTP DELETE.
    pub(super) delete: Option<Template>,
    /// A method of gRPC, as `package.Service/Method` or the end of that.
    pub(super) grpc: Option<String>,
    /// The body of HTTP, or the message of gRPC as JSON. A map or a list is sent as JSON.
    pub(super) body: Option<Body>,
    /// Headers of HTTP or gRPC. They replace those of the file that have the same name.
    #[serde(default)]
    pub(super) headers: BTreeMap<String, Template>,
    /// A line to send over a new connection. The response is one line, or one JSON value.
    pub(super) send: Option<Body>,
    /// A command in the protocol of Redis, and its arguments.
    #[schemars(length(min = 1))]
    pub(super) resp: Option<Vec<Template>>,
    /// Where `send`, `resp` or `grpc` connects: `ADDRESS:PORT`, or for the first two the path of a
    /// Unix socket. Default: the node's port `client`.
    pub(super) socket: Option<Template>,
    /// A program and its arguments, run once for each request.
    #[schemars(length(min = 1))]
    pub(super) command: Option<Vec<Template>>,
    /// The standard input of the program.
    pub(super) stdin: Option<Template>,
    /// The name of the request in the driver: the `op` of its line.
    pub(super) driver: Option<String>,
}

/// The transport of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Way {
    Http,
    Grpc,
    Resp,
    Line,
    Command,
    Driver,
}

/// A template, or a map or a list that is sent as JSON, and whose texts are templates.
#[derive(Debug, Clone, Deserialize)]
#[serde(transparent)]
pub(super) struct Body(pub(super) serde_json::Value);

impl JsonSchema for Body {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Body".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": ["string", "object", "array"], "format": "templates" })
    }
}

impl RequestSpec {
    pub(super) fn way(&self) -> Way {
        match self {
            Self { grpc: Some(_), .. } => Way::Grpc,
            Self { resp: Some(_), .. } => Way::Resp,
            Self { send: Some(_), .. } => Way::Line,
            Self { command: Some(_), .. } => Way::Command,
            Self { driver: Some(_), .. } => Way::Driver,
            _ => Way::Http,
        }
    }

    /// Method and path of an HTTP request.
    pub(super) fn line(&self) -> Option<(&'static str, &Template)> {
        let all = [
            ("GET", &self.get),
            ("PUT", &self.put),
            ("POST", &self.post),
            ("DELETE", &self.delete),
        ];
        all.into_iter().find_map(|(method, path)| Some((method, path.as_ref()?)))
    }
}
