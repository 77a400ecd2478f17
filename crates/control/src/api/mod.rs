//! The API: parses requests into commands and refuses invalid ones. It is described in
//! `docs/openapi.yaml`, and a test compares the two.
//!
//! Nothing here waits or changes anything: the main thread carries out the commands
//! (`control/requests/`).

pub mod metrics;
pub mod round_trips;
pub mod serve;
use crate::api::metrics::Format;
use percent_encoding::percent_decode_str;
pub use raftq_api::{JSON, To, YAML};
use raftq_common::time::Nanos;
use raftq_core::rules;
use raftq_kernel::control_socket::http::{Request, Response};
use raftq_kernel::control_socket::listener::{Token, Visitor};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The description of the API.
pub const OPENAPI: &str = include_str!("openapi.yaml");

/// The paths of the API, as the description has them, and the methods of each.
pub const PATHS: [(&str, &str); 11] = [
    ("/v1/clusters", "POST"),
    ("/v1/clusters/{name}", "DELETE, POST"),
    ("/v1/rules", "GET, POST, PUT"),
    ("/v1/rules/{name}", "DELETE, GET, POST"),
    ("/v1/leader", "GET"),
    ("/v1/events", "GET"),
    ("/v1/verdict", "GET"),
    ("/v1/status", "GET"),
    ("/v1/watch", "GET"),
    ("/v1/openapi.yaml", "GET"),
    ("/metrics", "GET"),
];

/// A request to the main thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Lists all rules, or only the one with this name.
    List(Option<String>),
    /// Returns the state of the run.
    Status,
    /// Returns everything that a live view shows, with rules from this index on.
    Watch(usize),
    /// Returns the metrics for Prometheus.
    Metrics(Format),
    /// Switches a rule.
    Switch(String, Switch),
    /// Replaces the rules in force: the name of the new rule file in error messages, and its text.
    Load(String, String),
    /// Adds one rule.
    Add(Created),
    /// Removes the rule with this name.
    Remove(String),
    /// Responds when something has happened, or after this time.
    Wait(Awaited, Nanos),
    /// Returns what is known of the result so far.
    Verdict,
    /// Under `raftq exec`: attaches to a cluster.
    Attach(Created),
    /// Takes the outcome of a test that has used the cluster with this name.
    Tested(String, Map<String, Value>),
    /// Detaches from the cluster with this name, and returns its result.
    Detach(String),
    /// The client of this call, which has kept its connection open, is gone.
    Closed(u64),
}

/// The body of a request that creates a rule or a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// Its keys and values.
    pub fields: Map<String, Value>,
    /// Whether it ends with the client's connection.
    pub is_held: bool,
}

/// What a client waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// A leader, other than the node with this name.
    Leader(Option<String>),
    /// An event of this kind, after the one with this number or from now on.
    Event(Option<&'static str>, Option<u64>),
}

/// The kinds of events.
pub const EVENTS: [&str; 6] =
    ["election_started", "leader_elected", "rule_started", "rule_ended", "fault_done", "violation"];

/// The longest that a client can wait.
const WAIT_MAX: Nanos = Nanos::from_secs(600);

/// How long attaching and detaching may take, with the report.
const ATTACHING: Nanos = Nanos::from_secs(120);

/// How long a fault of a process may take, such as a `stop` that needs SIGKILL in the end.
const FAULT: Nanos = Nanos::from_secs(25);

impl Command {
    /// How much longer than other requests it may take.
    #[must_use]
    pub fn patience(&self) -> Nanos {
        match self {
            Self::Wait(_, within) => *within,
            Self::Attach(_) | Self::Tested(..) | Self::Detach(_) => ATTACHING,
            Self::Add(_) | Self::Remove(_) => FAULT,
            _ => Nanos::ZERO,
        }
    }

    /// Whether the connection stays open after the response.
    #[must_use]
    pub fn is_held(&self) -> bool {
        matches!(self, Self::Add(it) | Self::Attach(it) if it.is_held)
    }
}

/// How a rule is switched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Switch {
    /// The new state.
    pub to: To,
    /// How long the rule stays on. `None`: as long as the file specifies.
    pub lasts: Option<Nanos>,
}

/// How a request is handled.
#[derive(Debug)]
pub enum Routed {
    /// The response is already known.
    Response(Response),
    /// The main thread has to carry this out and respond.
    Command(Command),
}

/// The body of a request that switches a rule.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    switch: To,
    #[serde(default, rename = "for")]
    lasts: Option<String>,
}

/// Parses a request. If there is a token, every request needs it.
#[must_use]
pub fn route(request: &Request, by: &Visitor, token: Option<Token>) -> Routed {
    match from_here(request, by)
        .and_then(|()| has_token(request, token))
        .and_then(|()| command(request))
    {
        Ok(Some(command)) => Routed::Command(command),
        Ok(None) => Routed::Response(Response {
            status: 200,
            kind: YAML,
            body: OPENAPI.as_bytes().to_vec(),
            allow: None,
        }),
        Err(answer) => Routed::Response(*answer),
    }
}

type Refused = Box<Response>;

#[expect(clippy::unnecessary_box_returns, reason = "it is the small half of a result")]
fn refuse(status: u16, error: &str, hint: &str) -> Refused {
    Box::new(Response::error(status, error, hint))
}

/// The command; `None` if the request is for the description of the API.
fn command(request: &Request) -> Result<Option<Command>, Refused> {
    let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
    let (parent, name) = path.rsplit_once('/').filter(|(_, name)| !name.is_empty()).unzip();
    let template = match parent {
        Some("/v1/rules") => "/v1/rules/{name}",
        Some("/v1/clusters") => "/v1/clusters/{name}",
        _ => path,
    };
    let Some((_, methods)) = PATHS.iter().find(|(known, _)| *known == template) else {
        let known = PATHS.map(|(path, _)| path).join(", ");
        let why = format!("there is nothing at {path}");
        return Err(refuse(404, &why, &format!("the paths are: {known}")));
    };
    match (template, request.method.as_str()) {
        ("/v1/openapi.yaml", "GET") => Ok(None),
        ("/v1/status", "GET") => Ok(Some(Command::Status)),
        ("/v1/watch", "GET") => watch(query).map(Some),
        ("/metrics", "GET") => {
            Ok(Some(Command::Metrics(Format::accepted(request.header("accept")))))
        }
        ("/v1/rules", "GET") => Ok(Some(Command::List(None))),
        ("/v1/rules", "PUT") => load(request, query).map(Some),
        ("/v1/rules/{name}", "GET") => Ok(Some(Command::List(Some(decoded(name)?)))),
        ("/v1/rules/{name}", "POST") => {
            let (name, switch) = (decoded(name)?, switch(request)?);
            Ok(Some(Command::Switch(name, switch)))
        }
        ("/v1/rules", "POST") => Ok(Some(Command::Add(created(request, query)?))),
        ("/v1/rules/{name}", "DELETE") => Ok(Some(Command::Remove(decoded(name)?))),
        ("/v1/clusters", "POST") => Ok(Some(Command::Attach(created(request, query)?))),
        ("/v1/clusters/{name}", "DELETE") => Ok(Some(Command::Detach(decoded(name)?))),
        ("/v1/clusters/{name}", "POST") => {
            Ok(Some(Command::Tested(decoded(name)?, created(request, query)?.fields)))
        }
        ("/v1/verdict", "GET") => Ok(Some(Command::Verdict)),
        ("/v1/leader", "GET") => {
            let [other_than, within] = parameters(query, ["other_than", "within"])?;
            wait(Awaited::Leader(other_than), within.as_deref()).map(Some)
        }
        ("/v1/events", "GET") => events(query).map(Some),
        (_, method) => {
            let why = format!("{method} is not allowed for {path}");
            let hint = format!("use {methods}");
            let answer = Response { allow: Some(methods), ..Response::error(405, &why, &hint) };
            Err(Box::new(answer))
        }
    }
}

/// Refuses requests from web pages, which must not switch rules, even if their own host name
/// resolves to this address (DNS rebinding). A browser sends the called name as `Host` and the
/// page's origin as `Origin`.
fn from_here(request: &Request, by: &Visitor) -> Result<(), Refused> {
    let Visitor::Address { at, .. } = by else { return Ok(()) };
    let ours = [at.to_string(), format!("localhost:{}", at.port())];
    let is_ours = |host: &str| ours.iter().any(|one| one.eq_ignore_ascii_case(host));
    let hint = format!("send requests to http://{at}, and not from a web page");
    match request.header("host") {
        Some(host) if is_ours(host) => {}
        Some(host) => {
            return Err(refuse(403, &format!("this host is not `{host}`"), &hint));
        }
        None => return Err(refuse(400, "the request has no Host header", &hint)),
    }
    match request.header("origin") {
        Some(origin) if !origin.strip_prefix("http://").is_some_and(is_ours) => Err(refuse(
            403,
            &format!("requests from the web page `{origin}` are not allowed"),
            &hint,
        )),
        _ => Ok(()),
    }
}

/// Checks `Authorization: Bearer TOKEN` (RFC 6750).
fn has_token(request: &Request, token: Option<Token>) -> Result<(), Refused> {
    let Some(token) = token else { return Ok(()) };
    let hint = "send `Authorization: Bearer TOKEN` with the token in the file of --listen-token";
    let Some(sent) = request.header("authorization") else {
        return Err(refuse(401, "this raftq requires a token", hint));
    };
    match sent.split_once(' ') {
        Some((scheme, sent)) if scheme.eq_ignore_ascii_case("bearer") && token.is(sent.trim()) => {
            Ok(())
        }
        _ => Err(refuse(401, "wrong token", hint)),
    }
}

fn decoded(name: Option<&str>) -> Result<String, Refused> {
    text(name.unwrap_or_default()).ok_or_else(|| {
        refuse(400, "the rule's name is not UTF-8", "encode it as in /v1/rules/slow%20down")
    })
}

fn text(encoded: &str) -> Option<String> {
    percent_decode_str(encoded).decode_utf8().ok().map(String::from)
}

/// Refuses a body that is not of this type. This includes every body that a web form can send.
fn is(request: &Request, kind: &str) -> Result<(), Refused> {
    let said = request.header("content-type").unwrap_or_default();
    let essence = said.split(';').next().unwrap_or_default().trim();
    if essence.eq_ignore_ascii_case(kind) {
        return Ok(());
    }
    let why = if said.is_empty() {
        "the request has no Content-Type".to_owned()
    } else {
        format!("a body of type `{said}` is not accepted here")
    };
    Err(refuse(415, &why, &format!("send Content-Type: {kind}")))
}

fn switch(request: &Request) -> Result<Switch, Refused> {
    is(request, JSON)?;
    let example = r#"such as { "switch": "on", "for": "5s" }"#;
    let written: Written = serde_json::from_slice(&request.body)
        .map_err(|e| refuse(400, &format!("the body cannot be read: {e}"), example))?;
    let Some(lasts) = written.lasts else {
        return Ok(Switch { to: written.switch, lasts: None });
    };
    if written.switch != To::On {
        let why = format!("`for` can only be used with `on`, not with `{}`", written.switch.word());
        return Err(refuse(400, &why, "leave `for` out"));
    }
    match rules::duration(&lasts) {
        Ok(lasts) if lasts >= Nanos::from_millis(1) => {
            Ok(Switch { to: written.switch, lasts: Some(lasts) })
        }
        Ok(_) => Err(refuse(400, &format!("`for` is {lasts}"), "write at least 1ms")),
        Err(why) => Err(refuse(400, &format!("invalid duration in `for`: {why}"), example)),
    }
}

/// The values of these parameters. Any other is refused.
fn parameters<const N: usize>(
    query: &str,
    names: [&str; N],
) -> Result<[Option<String>; N], Refused> {
    let mut values = [const { None }; N];
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let value = text(value).filter(|value| !value.chars().any(char::is_control));
        let Some((i, value)) = names.iter().position(|name| *name == key).zip(value) else {
            let hint = format!("the parameters are: {}", names.join(", "));
            return Err(refuse(400, &format!("unknown parameter `{pair}`"), &hint));
        };
        values[i] = Some(value);
    }
    Ok(values)
}

fn number<T: std::str::FromStr>(name: &str, text: Option<String>) -> Result<Option<T>, Refused> {
    let wrong = || refuse(400, &format!("`{name}` is not a number"), "count from 0");
    text.map(|text| text.parse().map_err(|_| wrong())).transpose()
}

fn watch(query: &str) -> Result<Command, Refused> {
    let [from] = parameters(query, ["rules_from"])?;
    Ok(Command::Watch(number("rules_from", from)?.unwrap_or(0)))
}

fn wait(awaited: Awaited, within: Option<&str>) -> Result<Command, Refused> {
    match within.map_or(Ok(Nanos::ZERO), rules::duration) {
        Ok(within) if within <= WAIT_MAX => Ok(Command::Wait(awaited, within)),
        Ok(_) => Err(refuse(400, "`within` is longer than 10m", "ask again after that time")),
        Err(why) => Err(refuse(400, &format!("invalid `within`: {why}"), "such as within=10s")),
    }
}

fn events(query: &str) -> Result<Command, Refused> {
    let [kind, after, within] = parameters(query, ["kind", "after", "within"])?;
    let known = |kind: String| {
        let hint = format!("the kinds are: {}", EVENTS.join(", "));
        let unknown = || refuse(400, &format!("there is no event `{kind}`"), &hint);
        EVENTS.into_iter().find(|it| *it == kind).ok_or_else(unknown)
    };
    wait(Awaited::Event(kind.map(known).transpose()?, number("after", after)?), within.as_deref())
}

fn created(request: &Request, query: &str) -> Result<Created, Refused> {
    is(request, JSON)?;
    let [until] = parameters(query, ["until"])?;
    if until.as_deref().is_some_and(|until| until != "close") {
        return Err(refuse(400, "`until` has only one value", "write until=close"));
    }
    let fields = serde_json::from_slice(&request.body).map_err(|e| {
        refuse(400, &format!("the body cannot be read: {e}"), "send one JSON object")
    })?;
    Ok(Created { fields, is_held: until.is_some() })
}

fn load(request: &Request, query: &str) -> Result<Command, Refused> {
    is(request, YAML)?;
    let [name] = parameters(query, ["name"])?;
    let name = name.unwrap_or_else(|| "the rules that were sent".to_owned());
    match raftq_common::text::decode(request.body.clone()) {
        Ok(text) => Ok(Command::Load(name, text)),
        Err(e) => Err(refuse(400, &format!("the rules are not text: {e}"), "save them as UTF-8")),
    }
}

#[cfg(test)]
mod tests;
