//! Whether the nodes of a running cluster accept raftq as a client. If not, raftq reports that at
//! once, instead of waiting for them or blaming the cluster.

use super::connect::Refusal;
use super::paths::{Explains, NotFound};
use super::request::{RequestSpec, Way};
use super::response::RawResponse;
use super::session::NodeSession;
use super::transport::OTHER_PROTOCOL;
use super::{Adapter, NodePlace};
use crate::clock::Deadline;
use crate::system::{Failure, Request};
use crate::{Error, Result};
use minijinja::Value;
use raftq_common::exit_codes::BAD_INPUT;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a node may take to show that it refuses raftq. It may also be down.
const STATUS_MAX: Duration = Duration::from_secs(2);

/// The same for a request that may need a login.
const LIST_MAX: Duration = Duration::from_secs(5);

impl Adapter {
    /// Fails if a node refuses to report its status.
    pub fn check_status_access(&self, nodes: &[NodePlace]) -> Result<()> {
        let Some(status) = self.inner.file.status_of(false, false) else { return Ok(()) };
        self.check_each(nodes, |session| {
            let _ = session.ask_first(&status.ask, &session.fields(&[]), STATUS_MAX);
            let refusal = session.refusal.take();
            let is_public = session.was_denied && session.public_status(STATUS_MAX).is_ok();
            session.refusal = refusal.filter(|_| !is_public);
        })
    }

    /// Fails if a node refuses to list the keys with this prefix.
    pub fn check_key_access(&self, nodes: &[NodePlace], prefix: &str) -> Result<()> {
        let list = Request::List { prefix: prefix.to_owned() };
        self.check_each(nodes, |session| drop(session.request(&list, LIST_MAX)))
    }

    fn check_each(&self, nodes: &[NodePlace], ask: impl Fn(&mut NodeSession) + Sync) -> Result<()> {
        let check = |i| {
            let mut session = NodeSession::new(self, nodes, i)?;
            ask(&mut session);
            session.refusal.map_or(Ok(()), Err)
        };
        std::thread::scope(|scope| {
            let check = &check;
            let threads: Vec<_> = (0..nodes.len()).map(|i| scope.spawn(move || check(i))).collect();
            threads.into_iter().try_for_each(|one| one.join().expect("requests do not panic"))
        })
    }

    /// Whether an error in finding a cluster may be only that raftq cannot ask its nodes.
    #[must_use]
    pub fn cannot_ask(&self, error: &Error) -> bool {
        let was_answered =
            self.connection().is_ok_and(|it| it.was_answered.load(Ordering::Relaxed));
        error.code == BAD_INPUT || !was_answered
    }

    /// For each node that has taken or refused a write, the error if it has refused the last one.
    fn last_writes(&self) -> Vec<Option<Error>> {
        let Some(Ok(connection)) = self.inner.connection.get() else { return Vec::new() };
        connection.writes.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }

    /// The error, if most nodes refuse raftq's writes.
    pub(super) fn refusal_of_most(&self) -> Option<Error> {
        let all = self.last_writes();
        let is_most = all.iter().flatten().count() * 2 > all.len();
        all.into_iter().flatten().next().filter(|_| is_most)
    }

    /// A node that has stopped accepting raftq seems to have failed, or to have lost its keys.
    pub(super) fn lost_access(&self) -> Option<NotFound> {
        let cause = self.last_writes().into_iter().flatten().next()?.to_string();
        let explains = Explains { data: true, nodes: true };
        Some(NotFound { path: "connect".into(), cause, is_needed: false, explains })
    }
}

impl NodeSession {
    /// Makes the first request to a node. If it fails, finds out whether TLS or gRPC is the cause.
    pub(super) fn ask_first(
        &mut self,
        ask: &RequestSpec,
        fields: &Value,
        limit: Duration,
    ) -> Result<RawResponse, Failure> {
        let deadline = Deadline::after(limit);
        let raw = self.ask(ask, &[], fields, limit);
        let is_garbled = match &raw {
            Ok(raw) => !raw.is_success && raw.body.is_none(),
            Err(failure) => matches!(failure, Failure::Unknown(_)) && !deadline.passed(),
        };
        if is_garbled && self.refusal.is_none() && ask.way() == Way::Http {
            let at = self.node.socket;
            let refusal = match (self.node.base.starts_with("https:"), uses_tls(at), &raw) {
                (false, true, _) => Refusal::NeedsTls,
                (true, false, _) if uses_http(at) => Refusal::NoTls,
                // In TLS 1.3 the node may close the connection before raftq reads its alert.
                (true, true, Err(Failure::Unknown(why))) => Refusal::ClientCertificate(why.clone()),
                // Such a server may reset the connection before raftq reads a response.
                (false, false, Err(_)) if uses_http2(at) && !uses_http(at) => {
                    return Err(Failure::Unknown(OTHER_PROTOCOL.into()));
                }
                _ => return raw,
            };
            self.refuse(&refusal);
        }
        raw
    }
}

/// Whether a server responds to a handshake with a certificate, or with an alert.
fn uses_tls(at: SocketAddr) -> bool {
    let config = ureq::Agent::config_builder().tls_config(super::tls_builder().build());
    let config = config.proxy(None).timeout_global(Some(STATUS_MAX)).build();
    let response = config.new_agent().head(format!("https://{at}/")).call();
    response.is_err_and(|error| Refusal::of_http(&error).is_some())
}

fn uses_http(at: SocketAddr) -> bool {
    response_start(at, b"HEAD / HTTP/1.0\r\n\r\n") == Some(*b"HTTP/")
}

/// Whether a server responds to the preface of HTTP/2 with its settings (RFC 9113, 3.4).
fn uses_http2(at: SocketAddr) -> bool {
    matches!(response_start(at, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), Some([0, _, _, 4, 0]))
}

fn response_start(at: SocketAddr, request: &[u8]) -> Option<[u8; 5]> {
    let mut start = [0; 5];
    let asked = TcpStream::connect_timeout(&at, STATUS_MAX).and_then(|mut stream| {
        stream.set_read_timeout(Some(STATUS_MAX))?;
        stream.write_all(request)?;
        stream.read_exact(&mut start)
    });
    asked.is_ok().then_some(start)
}
