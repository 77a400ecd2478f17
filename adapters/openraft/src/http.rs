//! Answers HTTP requests from peers and clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, LOCATION};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use serde::Serialize;
use serde_json::{from_slice, json};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use crate::store::{Command, Machine};
use crate::{Error, Raft};

/// A leader that is cut off from the majority can keep a request waiting without end.
const TIMEOUT: Duration = Duration::from_secs(5);

type Response = Result<hyper::Response<Full<Bytes>>, Error>;

#[derive(Clone, Copy)]
pub(crate) enum Port {
    Peer,
    Client,
}

pub(crate) struct Server {
    pub(crate) id: u64,
    pub(crate) raft: Raft,
    pub(crate) machine: Machine,
    pub(crate) clients: BTreeMap<u64, SocketAddr>,
}

pub(crate) async fn serve(listener: TcpListener, port: Port, server: Arc<Server>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Do not spin while the process is out of file descriptors.
            sleep(Duration::from_millis(50)).await;
            continue;
        };
        let server = server.clone();
        tokio::spawn(async move {
            stream.set_nodelay(true)?;
            let service = service_fn(|request| server.route(port, request));
            http1::Builder::new().serve_connection(TokioIo::new(stream), service).await?;
            Ok::<(), Error>(())
        });
    }
}

fn respond(status: StatusCode, body: &impl Serialize) -> Response {
    let head = hyper::Response::builder().status(status).header(CONTENT_TYPE, "application/json");
    Ok(head.body(serde_json::to_vec(body)?.into())?)
}

fn fail(status: StatusCode, error: impl std::fmt::Display) -> Response {
    respond(status, &json!({ "error": error.to_string() }))
}

impl Server {
    async fn route(&self, port: Port, request: Request<Incoming>) -> Response {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        match (port, head.method.as_str(), head.uri.path()) {
            (Port::Peer, "POST", "/vote") => match from_slice(&body) {
                Ok(request) => respond(StatusCode::OK, &self.raft.vote(request).await),
                Err(error) => fail(StatusCode::BAD_REQUEST, error),
            },
            (Port::Peer, "POST", "/append") => match from_slice(&body) {
                Ok(request) => respond(StatusCode::OK, &self.raft.append_entries(request).await),
                Err(error) => fail(StatusCode::BAD_REQUEST, error),
            },
            (Port::Client, "POST", "/kv") => match from_slice(&body) {
                Ok(read @ (Command::Read { .. } | Command::List { .. })) => self.read(read).await,
                Ok(change) => self.write(change).await,
                Err(error) => fail(StatusCode::BAD_REQUEST, error),
            },
            (Port::Client, "GET", "/status") => self.status(),
            _ => fail(StatusCode::NOT_FOUND, "no such method and path"),
        }
    }

    fn status(&self) -> Response {
        let now = self.raft.metrics().borrow_watched().clone();
        let (leader, term, state) = (now.current_leader, now.current_term, now.state);
        let status = json!({ "id": self.id, "leader": leader, "term": term, "state": state });
        respond(StatusCode::OK, &status)
    }

    async fn read(&self, command: Command) -> Response {
        // A read changes nothing, so it is safe to retry after any failure.
        match timeout(TIMEOUT, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
            Ok(Ok(_)) => respond(StatusCode::OK, &self.machine.run(command)),
            Ok(Err(error)) => self.redirect(error.forward_to_leader().and_then(|to| to.leader_id)),
            Err(_) => self.redirect(None),
        }
    }

    async fn write(&self, command: Command) -> Response {
        match timeout(TIMEOUT, self.raft.client_write(command)).await {
            Ok(Ok(applied)) => respond(StatusCode::OK, &applied.data),
            // Only this variant means that nothing was appended. `forward_to_leader()` also
            // matches `LogEntryDiscarded`, and another node can still commit such an entry.
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))) => {
                self.redirect(to.leader_id)
            }
            Ok(Err(error)) => fail(StatusCode::INTERNAL_SERVER_ERROR, error),
            Err(error) => fail(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }

    fn redirect(&self, leader: Option<u64>) -> Response {
        // After a restart, the saved vote can name this node though it no longer leads.
        let Some(address) = leader.filter(|id| *id != self.id).and_then(|id| self.clients.get(&id))
        else {
            return fail(StatusCode::SERVICE_UNAVAILABLE, "no leader is available");
        };
        let mut response = fail(StatusCode::TEMPORARY_REDIRECT, "this node is not the leader")?;
        response.headers_mut().insert(LOCATION, format!("http://{address}/kv").parse()?);
        Ok(response)
    }
}
