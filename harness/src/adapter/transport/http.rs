//! Makes one HTTP call over a kept connection, and reports whether a failed call was certainly not
//! sent.
//!
//! Each request is made once: no retry, no proxy, and a redirect only to a node, if the adapter
//! asks for that. A response with any status counts as a response.

use super::{Call, Destination, Parts, RESPONSE_MAX, Transport};
use crate::adapter::Inner;
use crate::adapter::connect::{ByName, Refusal, address_of};
use crate::adapter::response::RawResponse;
use crate::clock::Deadline;
use crate::system::Failure;
use std::cell::RefCell;
use std::io::{BufRead, BufReader, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use ureq::config::Config;
use ureq::http::header::{CONTENT_TYPE, LOCATION};
use ureq::http::request::Builder;
use ureq::http::uri::Authority;
use ureq::http::{HeaderMap, HeaderValue, Response, Uri};
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::NextTimeout;
use ureq::{AsSendBody, Body};

/// A watch ends after this many bytes.
const STREAM_MAX_BYTES: u64 = 256 << 20;

/// The most redirects that one request follows.
const REDIRECTS_MAX: usize = 3;

/// The error for a running node whose response does not begin as one of HTTP/1.1.
pub(in crate::adapter) const OTHER_PROTOCOL: &str =
    "this port has no HTTP/1.1, perhaps only gRPC: pass the port for HTTP with --client-port";

/// An HTTP call to make.
#[derive(Debug, Clone)]
struct HttpRequest<'c> {
    method: &'c str,
    url: String,
    headers: HeaderMap,
    body: Option<String>,
}

impl HttpRequest<'_> {
    fn of(call: &Call<'_>) -> Result<Self, Failure> {
        let (method, path) = call.spec.line().expect("checked when it was read");
        let is_whole = path.0.starts_with("http://") || path.0.starts_with("https://");
        let url = format!("{}{}", if is_whole { "" } else { &call.node.base }, call.fill(path)?);
        Ok(Self { method, url, headers: call.headers()?, body: call.body()? })
    }
}

/// A connection to one node, opened by its first request.
#[derive(Debug)]
pub(super) struct Connection {
    agent: ureq::Agent,
    refusal: RefCell<Option<Refusal>>,
    /// Whether raftq did not start the node.
    is_running: bool,
    /// The hosts and ports to which a redirect is followed. No other place gets its secrets.
    redirects_to: Vec<String>,
    /// The address and the name of each node.
    nodes: Vec<(IpAddr, String)>,
    adapter: Arc<Inner>,
}

/// Resolves only host names. ureq's own resolver starts a thread for each request, also to an
/// address, and the changes of the address space that come with it can block the verdict loop.
#[derive(Debug)]
struct AddressFirst(Option<Pinned>);

/// A host and port as they are written in a URL, and the address that is used for them.
type Pinned = (String, SocketAddr);

impl Resolver for AddressFirst {
    fn resolve(
        &self,
        uri: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let pinned = |host: &str| self.0.as_ref().filter(|it| it.0 == host).map(|it| it.1);
        let host = uri.authority().map(Authority::as_str);
        let Some(address) = host.and_then(|host| pinned(host).or(host.parse().ok())) else {
            return DefaultResolver::default().resolve(uri, config, timeout);
        };
        let mut addresses = self.empty();
        addresses.push(address);
        Ok(addresses)
    }
}

impl Transport for Connection {
    fn call(&mut self, call: &Call<'_>) -> Result<RawResponse, Failure> {
        let (head, body) = self.open(HttpRequest::of(call)?, call.limit)?.into_parts();
        let text = body.into_with_config().limit(RESPONSE_MAX as u64).read_to_string();
        let response = RawResponse::http(head.status.as_u16(), text.map_err(super::unknown)?);
        Ok(response.with_headers(head.headers))
    }

    /// Returns each whole line of the response, until it ends or the time is over.
    fn stream(&mut self, call: &Call<'_>) -> Result<Parts, Failure> {
        let answer = self.open(HttpRequest::of(call)?, call.limit)?;
        let status = answer.status().as_u16();
        let body = answer.into_body().into_with_config().limit(STREAM_MAX_BYTES).reader();
        let lines = BufReader::new(body).lines().map_while(Result::ok);
        let filled = lines.filter(|text| !text.is_empty());
        Ok(Box::new(filled.map(move |text| RawResponse::http(status, text))))
    }

    fn refusal(&mut self) -> Option<Refusal> {
        self.refusal.take()
    }
}

impl Connection {
    pub(super) fn new(node: &Destination) -> Self {
        let pinned = node.alias.clone().map(|host| (host, node.socket));
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .max_redirects_will_error(false)
            .proxy(None)
            .max_idle_connections(1)
            .max_idle_connections_per_host(1)
            // A client opens a new connection after each failure, and both buffers are zeroed.
            .input_buffer_size(32 << 10)
            .output_buffer_size(32 << 10)
            .tls_config(node.connection.as_ref().map_or(&node.adapter.tls, |it| &it.tls).clone())
            .build();
        let connector = ByName { connection: node.connection.clone(), nodes: node.nodes.clone() };
        let agent = ureq::Agent::with_parts(config, connector, AddressFirst(pinned));
        let (redirects_to, nodes) = (node.redirects_to.clone(), node.nodes.clone());
        let is_running = node.connection.is_some();
        let adapter = Arc::clone(&node.adapter);
        Self { agent, refusal: RefCell::default(), is_running, redirects_to, nodes, adapter }
    }

    fn open(&self, mut asked: HttpRequest<'_>, limit: Duration) -> Result<Response<Body>, Failure> {
        let deadline = Deadline::after(limit);
        for _ in (0..REDIRECTS_MAX).take_while(|_| !self.redirects_to.is_empty()) {
            let response = self.open_once(asked.clone(), deadline.left())?;
            match self.redirect(&asked.url, &response) {
                Some(url) if !deadline.passed() => asked.url = url,
                _ => return Ok(response),
            }
        }
        self.open_once(asked, deadline.left())
    }

    /// Where a response sends its request, if that is a node. 303 is none: its request was made.
    fn redirect(&self, from: &str, response: &Response<Body>) -> Option<String> {
        let location = response.headers().get(LOCATION)?.to_str().ok()?;
        let (from, to): (Uri, Uri) = (from.parse().ok()?, location.parse().ok()?);
        let (scheme, host) = (from.scheme()?, to.authority().or(from.authority())?);
        let is_followed = matches!(response.status().as_u16(), 301 | 302 | 307 | 308)
            && to.scheme().is_none_or(|own| own == scheme);
        let host = is_followed.then(|| self.node_at(host))??;
        Some(format!("{scheme}://{host}{}", to.path_and_query()?))
    }

    /// Where to call a host and port, if they are those of a node. This host may not resolve a name
    /// such as `vault1` or `vault-0.vault-internal`, so its first label counts.
    fn node_at(&self, host: &Authority) -> Option<String> {
        let is_node =
            |at: &str| self.redirects_to.iter().any(|node| node == at) && !self.is_down(at);
        if is_node(host.as_str()) {
            return Some(host.to_string());
        }
        let (label, port) = (host.host().split('.').next()?, host.port_u16()?);
        let address = address_of(label, &self.nodes)?;
        Some(SocketAddr::new(address, port).to_string()).filter(|it| is_node(it))
    }

    fn is_down(&self, at: &str) -> bool {
        let Ok(at) = at.parse::<SocketAddr>() else { return false };
        let mut nodes = self.nodes.iter();
        nodes.any(|(address, name)| *address == at.ip() && self.adapter.down.check(name).is_err())
    }

    fn open_once(
        &self,
        asked: HttpRequest<'_>,
        limit: Duration,
    ) -> Result<Response<Body>, Failure> {
        let HttpRequest { method, url, mut headers, body } = asked;
        if body.is_some() && !headers.contains_key(CONTENT_TYPE) {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        let mut request = ureq::http::Request::builder().method(method).uri(&url);
        if let Some(own) = request.headers_mut() {
            *own = headers;
        }
        match body {
            Some(body) => self.send(request, body, limit),
            // Otherwise it would be sent in chunks, which small servers do not read.
            None if matches!(method, "POST" | "PUT") => self.send(request, "", limit),
            None => self.send(request, (), limit),
        }
    }

    fn send(
        &self,
        request: Builder,
        body: impl AsSendBody,
        limit: Duration,
    ) -> Result<Response<Body>, Failure> {
        let request = request.body(body).map_err(|e| Failure::NotDone(e.to_string()))?;
        let request = self.agent.configure_request(request).timeout_global(Some(limit)).build();
        self.agent.run(request).map_err(|error| {
            self.refusal.replace(Refusal::of_http(&error));
            // The library has this cause only as text.
            if self.is_running && error.to_string().contains("invalid HTTP version") {
                return Failure::Unknown(OTHER_PROTOCOL.into());
            }
            silent(&error)
        })
    }
}

fn silent(error: &ureq::Error) -> Failure {
    let why = match refused_certificate(error) {
        Some(why) => {
            format!("the certificate of the node was rejected ({why}): see `tls` in the adapter")
        }
        None => match error {
            ureq::Error::Timeout(ureq::Timeout::Connect) => "timeout while connecting".into(),
            ureq::Error::Timeout(_) => "timeout without a response".into(),
            _ => error.to_string(),
        },
    };
    if surely_not_sent(error) { Failure::NotDone(why) } else { Failure::Unknown(why) }
}

/// Why a server's certificate was refused. This happens before a request is sent.
fn refused_certificate(error: &ureq::Error) -> Option<String> {
    let Refusal::Certificate(why) = Refusal::of_http(error)? else { return None };
    Some(why)
}

/// Whether the error certainly happened before the first byte of a request was sent.
fn surely_not_sent(error: &ureq::Error) -> bool {
    match error {
        _ if refused_certificate(error).is_some() => true,
        ureq::Error::Io(cause) => matches!(
            cause.kind(),
            ErrorKind::ConnectionRefused
                | ErrorKind::HostUnreachable
                | ErrorKind::NetworkUnreachable
                | ErrorKind::AddrNotAvailable
        ),
        ureq::Error::ConnectionFailed | ureq::Error::HostNotFound | ureq::Error::BadUri(_) => true,
        ureq::Error::Timeout(stage) => matches!(stage, ureq::Timeout::Connect),
        _ => false,
    }
}
