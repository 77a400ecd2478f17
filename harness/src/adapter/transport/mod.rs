//! The ways in which a request reaches a node. Each sends it once, and returns the response as it
//! is; `response.rs` decides what that means.
//!
//! ```text
//! http     HTTP/1.1 over a kept connection
//! grpc     unary calls; channel: their connection; reflection: the types that a server reports
//! resp     the protocol of Redis over a kept connection
//! line     one line over a new connection
//! command  one run of a program
//! driver   a program that makes requests; driver_process: one process of it
//! ```

mod channel;
pub(super) mod command;
mod driver;
mod driver_process;
mod grpc;
mod http;
mod line;
mod reflection;
mod resp;

use super::Inner;
use super::connect::{Connection, Refusal};
use super::request::{Body, RequestSpec, Way};
use super::request_id;
use super::response::RawResponse;
use super::texts::Template;
use crate::system::Failure;
use minijinja::Value;
use std::fmt::{Debug, Display};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(super) use self::http::OTHER_PROTOCOL;
pub(super) use driver::Drivers;

/// The size limit of a response. A port that sends more belongs to another program.
const RESPONSE_MAX: usize = 16 << 20;

/// The arguments of a request, by name.
pub(super) type Arguments<'a> = [(&'a str, serde_json::Value)];

/// The parts of a response that arrive over time.
pub(super) type Parts = Box<dyn Iterator<Item = RawResponse>>;

/// Sends the requests of one session to one node.
pub(super) trait Transport: Send + Debug {
    /// Makes a request. The failure is `NotDone` only if nothing was sent.
    fn call(&mut self, call: &Call<'_>) -> Result<RawResponse, Failure>;

    /// The same for a watch.
    fn stream(&mut self, call: &Call<'_>) -> Result<Parts, Failure> {
        Ok(Box::new(std::iter::once(self.call(call)?)))
    }

    /// Takes the refusal that has failed the last request before it had a response.
    fn refusal(&mut self) -> Option<Refusal> {
        None
    }
}

/// A transport without a connection yet.
pub(super) fn open(way: Way, node: &Destination) -> Box<dyn Transport> {
    match way {
        Way::Http => Box::new(http::Connection::new(node)),
        Way::Grpc => Box::<grpc::Grpc>::default(),
        Way::Resp => Box::<resp::Resp>::default(),
        Way::Line => Box::new(line::Line),
        Way::Command => Box::new(command::Run),
        Way::Driver => Box::new(driver::DriverCalls::new(node)),
    }
}

/// The node that gets the requests of a session.
#[derive(Debug, Clone)]
pub(super) struct Destination {
    pub(super) adapter: Arc<Inner>,
    pub(super) name: String,
    /// The URL before the paths of HTTP.
    pub(super) base: String,
    /// Its port `client`.
    pub(super) socket: SocketAddr,
    /// The host and port in `base` that stand for `socket`, if this host may not know that name.
    pub(super) alias: Option<String>,
    /// The hosts and ports to which a redirect is followed.
    pub(super) redirects_to: Vec<String>,
    /// The directory for the logs of drivers.
    pub(super) logs: Option<PathBuf>,
    /// The working directory of commands and drivers.
    pub(super) directory: Option<PathBuf>,
    /// The user's settings, if raftq did not start the node.
    pub(super) connection: Option<Arc<Connection>>,
    /// The address and the name of each node, for their certificates.
    pub(super) nodes: Vec<(IpAddr, String)>,
}

/// One request.
pub(super) struct Call<'a> {
    pub(super) node: &'a Destination,
    pub(super) spec: &'a RequestSpec,
    pub(super) arguments: &'a Arguments<'a>,
    /// What its templates can use.
    pub(super) fields: &'a Value,
    pub(super) limit: Duration,
}

impl Call<'_> {
    fn fill(&self, text: &Template) -> Result<String, Failure> {
        self.node.adapter.templates.fill(&text.0, self.fields).map_err(not_sent)
    }

    fn words(&self, words: Option<&Vec<Template>>) -> Result<Vec<String>, Failure> {
        words.into_iter().flatten().map(|word| self.fill(word)).collect()
    }

    fn body(&self) -> Result<Option<String>, Failure> {
        self.spec.body.as_ref().map(|body| self.render(body)).transpose()
    }

    fn render(&self, Body(body): &Body) -> Result<String, Failure> {
        let mut filled = body.clone();
        let mut open = vec![&mut filled];
        while let Some(value) = open.pop() {
            match value {
                serde_json::Value::String(text) if request_id::is_number(text) => {
                    let number = self.fill(&Template(std::mem::take(text)))?;
                    *value = number.parse().map_err(not_sent)?;
                }
                serde_json::Value::String(text) => {
                    *text = self.fill(&Template(std::mem::take(text)))?;
                }
                serde_json::Value::Array(all) => open.extend(all),
                serde_json::Value::Object(all) => open.extend(all.values_mut()),
                _ => {}
            }
        }
        Ok(if let serde_json::Value::String(text) = filled { text } else { filled.to_string() })
    }

    fn headers(&self) -> Result<::http::HeaderMap, Failure> {
        self.node.adapter.headers(&self.spec.headers, self.fields).map_err(not_sent)
    }

    /// Where it is sent, unless it has a URL.
    fn socket(&self) -> Result<String, Failure> {
        let own = self.spec.socket.as_ref().map(|it| self.fill(it));
        own.unwrap_or_else(|| Ok(self.node.socket.to_string()))
    }
}

fn not_sent(why: impl Display) -> Failure {
    Failure::NotDone(why.to_string())
}

fn unknown(why: impl Display) -> Failure {
    Failure::Unknown(why.to_string())
}
