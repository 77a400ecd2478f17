//! The requests of one client to one node, by any transport.

use super::file::{ClientRequest, PlainRequest, ResponseRule};
use super::request::{RequestSpec, Way};
use super::response::{Interpretation, RawResponse, Unusable, mismatch};
use super::transport::{self, Arguments, Call, Destination, Transport};
use super::{Adapter, Inner, NodePlace, bracketed, cluster_fields, request_id, url};
use crate::clients::slow_watches;
use crate::clock::Deadline;
use crate::system::{Extra, Failure, Promise, Request, Response, Session};
use crate::{Error, Result};
use minijinja::value::merge_maps;
use minijinja::{Value, context};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// A session with one node.
#[derive(Debug)]
pub(super) struct NodeSession {
    pub(super) adapter: Arc<Inner>,
    pub(super) node: Destination,
    /// The nodes, for templates.
    cluster: Value,
    /// The node that an `admin` call is about.
    target: Value,
    pub(super) transports: BTreeMap<Way, Box<dyn Transport>>,
    /// Whether the last request was sent.
    pub(super) was_sent: bool,
    /// The error for the user, if a running node did not accept raftq for the last request.
    pub(super) refusal: Option<Error>,
    /// Whether the last request has failed for want of a login or of a permission.
    pub(super) was_denied: bool,
    /// Whether `running.public_status` has given the last status.
    pub(super) uses_public_status: bool,
    /// The nodes that may give a token for this one.
    pub(super) issuers: Option<Arc<Issuers>>,
    /// What the system promises for the last response, if the response has its own promise.
    promise: Option<Promise>,
}

/// The other nodes of a cluster, for a node that gives no token itself.
#[derive(Debug)]
pub(super) struct Issuers {
    pub(super) adapter: Adapter,
    pub(super) nodes: Vec<NodePlace>,
    pub(super) own: usize,
}

impl Issuers {
    /// `None` if the adapter does not use them.
    fn of(adapter: &Adapter, nodes: &[NodePlace], own: usize) -> Option<Arc<Self>> {
        let login = adapter.inner.file.connect.login.as_ref()?;
        let are_used = login.elsewhere.is_some() && !nodes[own].is_ours();
        are_used.then(|| Arc::new(Self { adapter: adapter.clone(), nodes: nodes.to_vec(), own }))
    }
}

impl NodeSession {
    pub(super) fn new(adapter: &Adapter, nodes: &[NodePlace], i: usize) -> Result<Self> {
        let nodes: Vec<_> = nodes.iter().map(|node| adapter.with_all_ports(node)).collect();
        let (place, inner, cluster) = (&nodes[i], &adapter.inner, cluster_fields(&nodes, i));
        let socket = SocketAddr::new(place.address, place.ports["client"]);
        let base = inner.file.base.as_ref().map(|base| inner.templates.fill(&base.0, &cluster));
        let mut base = base.transpose()?.unwrap_or_else(|| format!("http://{socket}"));
        let connection = (!place.is_ours()).then(|| adapter.connection()).transpose()?;
        if let Some(url) = &place.url {
            base = url::moved(&base, &socket.to_string(), url);
        } else if connection.as_ref().is_some_and(|it| it.uses_tls) {
            base = url::moved(&base, &socket.to_string(), &format!("https://{socket}"));
        }
        let host = place.url.as_deref().and_then(|url| url::Endpoint::parse(url).ok());
        let followed = nodes.iter().filter(|_| inner.file.follow_redirects);
        let node = Destination {
            adapter: Arc::clone(inner),
            name: place.name.clone(),
            base,
            socket,
            alias: host.map(|it| it.host.into()),
            redirects_to: followed.flat_map(authorities).collect(),
            logs: adapter.logs.clone(),
            directory: adapter.directory(),
            connection,
            nodes: nodes.iter().map(|node| (node.address, node.name.clone())).collect(),
        };
        Ok(Self {
            adapter: Arc::clone(inner),
            node,
            cluster,
            target: Value::UNDEFINED,
            transports: BTreeMap::new(),
            was_sent: false,
            refusal: None,
            was_denied: false,
            uses_public_status: false,
            issuers: Issuers::of(adapter, &nodes, i),
            promise: None,
        })
    }

    /// Sets the node that the requests are about.
    pub(super) fn about(mut self, target: Value) -> Self {
        self.target = target;
        self
    }

    /// Makes a request and interprets its response. Also returns the fields of that response.
    pub(super) fn asked(
        &mut self,
        name: &str,
        ask: &RequestSpec,
        answers: &[ResponseRule],
        arguments: &Arguments<'_>,
        limit: Duration,
    ) -> Result<(Response, Value), Failure> {
        let fields = self.fields(arguments);
        let interpretation = self.ask(ask, arguments, &fields, limit).and_then(|raw| {
            let interpretation = raw.interpret(name, answers, &fields, &self.adapter.templates);
            interpretation
                .map(|interpretation| (interpretation.answer, raw.context(&fields)))
                .map_err(|unusable| raw.failure(unusable))
        });
        interpretation.map_err(|failure| self.hidden(failure))
    }

    /// Makes a client's request. Answers that the adapter does not fit are counted.
    pub(super) fn request(
        &mut self,
        request: &Request,
        limit: Duration,
    ) -> Result<Interpretation, Failure> {
        let (adapter, deadline) = (Arc::clone(&self.adapter), Deadline::after(limit));
        let word = request.word();
        let Some(ClientRequest { first, request: PlainRequest { ask, answers } }) =
            adapter.offered(request)
        else {
            return Err(Failure::NotDone("the adapter does not offer this operation".into()));
        };
        let arguments = arguments(request);
        let mut fields = self.fields(&arguments);
        if let Some(first) = first {
            // Whatever became of it, the operation itself was not sent.
            let not_done = |(Failure::NotDone(why) | Failure::Unknown(why))| Failure::NotDone(why);
            let raw = self.ask(&first.ask, &arguments, &fields, limit).map_err(not_done)?;
            let word = format!("{word}.first");
            match raw.interpret(&word, &first.answers, &fields, &adapter.templates) {
                Ok(Interpretation { answer: Response::Done, .. }) if deadline.passed() => {
                    return Err(Failure::NotDone("timeout".into()));
                }
                Ok(Interpretation { answer: Response::Done, .. }) => {}
                Ok(interpretation) => return Ok(interpretation),
                Err(unusable) => {
                    if let Unusable::Unfit(cause) = &unusable {
                        adapter.unmatched.add(&word, &raw, cause.as_deref(), &adapter.secrets);
                    }
                    return Err(not_done(raw.failure(unusable)));
                }
            }
            fields = context! { first => raw.context(&context! {}), ..self.fields(&arguments) };
        }
        let limit = if first.is_some() { deadline.left() } else { limit };
        let interpret = |raw: RawResponse| {
            let interpretation = raw.interpret(word, answers, &fields, &adapter.templates);
            let count = |cause: Option<&str>| {
                adapter.unmatched.add(word, &raw, cause, &adapter.secrets);
            };
            match &interpretation {
                Ok(interpretation) => {
                    if let Some(cause) = mismatch(request, &interpretation.answer) {
                        count(Some(&cause));
                    }
                }
                Err(Unusable::Unfit(cause)) => count(cause.as_deref()),
                Err(Unusable::Failed(_)) => {}
            }
            interpretation.map_err(|unusable| raw.failure(unusable))
        };
        let interpretation = match request {
            Request::Extra(Extra::Watch, asked) => {
                let (transport, node) = self.transport(ask)?;
                let call = Call { node, spec: ask, arguments: &arguments, fields: &fields, limit };
                let lines = transport.stream(&call)?;
                slow_watches::pause(asked)?;
                events(lines.map(interpret), asked["until"].as_u64())?
            }
            _ => interpret(self.ask(ask, &arguments, &fields, limit)?)?,
        };
        let shows = |text: &str| adapter.secrets.is_in(text);
        let shows_secret = match &interpretation.answer {
            Response::Value(Some(value)) => shows(value),
            Response::Listing(pairs) => pairs.iter().any(|(key, value)| shows(key) || shows(value)),
            Response::Data(data) => shows(&data.to_string()),
            _ => false,
        };
        // A user's password may be any word, such as `test`, and raftq never writes it to a key.
        if shows_secret && !adapter.file.secrets.is_empty() {
            // A value is recorded unchanged or not at all: the checkers would treat a modified
            // value as real.
            return Err(Failure::Unknown(
                "the response contains a secret, so it was not recorded".into(),
            ));
        }
        Ok(interpretation)
    }

    /// Removes secrets from an error.
    pub(super) fn hidden(&self, failure: Failure) -> Failure {
        match failure {
            Failure::NotDone(why) => Failure::NotDone(self.adapter.secrets.hide(&why)),
            Failure::Unknown(why) => Failure::Unknown(self.adapter.secrets.hide(&why)),
        }
    }

    /// Sends a request once, as it is. `ask` adds the credentials.
    pub(super) fn send(
        &mut self,
        ask: &RequestSpec,
        arguments: &Arguments<'_>,
        fields: &Value,
        limit: Duration,
    ) -> Result<RawResponse, Failure> {
        self.was_sent = false;
        let (transport, node) = self.transport(ask)?;
        let raw = transport.call(&Call { node, spec: ask, arguments, fields, limit });
        self.was_sent = !matches!(raw, Err(Failure::NotDone(_)));
        raw
    }

    fn transport(
        &mut self,
        ask: &RequestSpec,
    ) -> Result<(&mut dyn Transport, &Destination), Failure> {
        self.adapter.down.check(&self.node.name)?;
        let open = || transport::open(ask.way(), &self.node);
        Ok((&mut **self.transports.entry(ask.way()).or_insert_with(open), &self.node))
    }

    /// The fields that templates can use.
    pub(super) fn fields(&self, arguments: &Arguments<'_>) -> Value {
        let asked: Value =
            arguments.iter().map(|(name, value)| (*name, Value::from_serialize(value))).collect();
        let kept = self.adapter.progress.kept();
        let (request_id, request_number) = request_id::next(self.node.connection.is_none());
        let rest = merge_maps([asked, self.cluster.clone()]);
        context! { target => self.target, kept, request_id, request_number, ..rest }
    }
}

impl Inner {
    fn offered(&self, request: &Request) -> Option<&ClientRequest> {
        match request {
            Request::Extra(extra, _) => self.file.extras.get(extra),
            _ => Some(&self.file.operations.get(&request.operation()?)?.call),
        }
    }
}

impl Session for NodeSession {
    fn call(&mut self, request: &Request, limit: Duration) -> Result<Response, Failure> {
        let interpretation = self.request(request, limit).map_err(|failure| self.hidden(failure));
        self.promise =
            interpretation.as_ref().ok().and_then(|interpretation| interpretation.promise);
        let result = interpretation.map(|interpretation| interpretation.answer);
        if let Some(connection) = &self.node.connection
            && request.operation().is_some_and(|_| !request.only_reads())
            && (result.is_ok() || self.refusal.is_some())
        {
            let mut writes = connection.writes.lock().unwrap_or_else(PoisonError::into_inner);
            writes.insert(self.node.name.clone(), self.refusal.take());
        }
        if self.adapter.offered(request).is_some() {
            self.adapter.templates.paths.attempted(request.word(), result.as_ref());
        }
        result
    }

    fn promise(&self) -> Option<Promise> {
        self.promise
    }
}

/// Each `HOST:PORT` by which a URL may name a node.
fn authorities(node: &NodePlace) -> Vec<String> {
    let local = (node.address == std::net::Ipv4Addr::LOCALHOST).then(|| "localhost".to_owned());
    let hosts = local.into_iter().chain([bracketed(node.address)]);
    hosts.flat_map(|host| node.ports.values().map(move |port| format!("{host}:{port}"))).collect()
}

/// Joins the events in the lines of a watch, up to the revision `until` or the first failure.
fn events(
    lines: impl Iterator<Item = Result<Interpretation, Failure>>,
    until: Option<u64>,
) -> Result<Interpretation, Failure> {
    let mut all = Vec::new();
    for line in lines {
        match line.map(|interpretation| interpretation.answer) {
            Ok(Response::Data(serde_json::Value::Array(more))) => all.extend(more),
            Ok(_) => return Err(Failure::Unknown("`data` of a watch has to be a list".into())),
            Err(failure) if all.is_empty() => return Err(failure),
            Err(_) => break,
        }
        if until.is_some() && all.last().and_then(|event| event[0].as_u64()) >= until {
            break;
        }
    }
    Ok(Interpretation { answer: Response::Data(all.into()), promise: None })
}

fn arguments(request: &Request) -> Vec<(&str, serde_json::Value)> {
    let texts = match request {
        Request::Extra(_, asked) => {
            let named = asked.as_object().into_iter().flatten();
            return named.map(|(name, value)| (name.as_str(), value.clone())).collect();
        }
        Request::Read { key } | Request::Remove { key } => vec![("key", key)],
        Request::Write { key, value } | Request::Create { key, value } => {
            vec![("key", key), ("value", value)]
        }
        Request::Cas { key, from, to } => vec![("key", key), ("from", from), ("to", to)],
        Request::List { prefix } => vec![("prefix", prefix)],
    };
    texts.into_iter().map(|(name, text)| (name, json!(text))).collect()
}
