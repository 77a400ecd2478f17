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
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{RaftMetrics, ReadPolicy};
use serde::Serialize;
use serde_json::{from_slice, json};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use crate::admin::Admin;
use crate::append::AppendResponse;
use crate::id::Id;
use crate::kv::Command;
use crate::network::{RECEIVER, SnapshotRequest};
use crate::store::Machine;
use crate::{Error, Raft, Types, join};

/// A leader that is cut off from the majority can keep a request waiting without end.
const TIMEOUT: Duration = Duration::from_secs(5);

type Response = Result<hyper::Response<Full<Bytes>>, Error>;

#[derive(Clone, Copy)]
pub(crate) enum Port {
    Peer,
    Client,
}

pub(crate) struct Server {
    pub(crate) id: Id,
    pub(crate) raft: Raft,
    pub(crate) machine: Machine,
    pub(crate) peers: BTreeMap<u64, SocketAddr>,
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

fn ok(body: &impl Serialize) -> Response {
    respond(StatusCode::OK, body)
}

fn fail(status: StatusCode, error: impl std::fmt::Display) -> Response {
    respond(status, &json!({ "error": error.to_string() }))
}

impl Server {
    pub(crate) fn metrics(&self) -> RaftMetrics<Types> {
        self.raft.metrics().borrow_watched().clone()
    }

    async fn route(self: &Arc<Self>, port: Port, request: Request<Incoming>) -> Response {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let call = (head.method.as_str(), head.uri.path());
        let is_receiver = |id| id == self.id.to_string().as_str();
        let response = match port {
            Port::Client => self.client(call, &body).await,
            Port::Peer if head.headers.get(RECEIVER).is_some_and(is_receiver) => {
                self.peer(call, &body).await
            }
            Port::Peer => fail(StatusCode::GONE, format!("this node has the ID {}", self.id)),
        };
        response.or_else(|error| fail(StatusCode::BAD_REQUEST, error))
    }

    async fn peer(&self, call: (&str, &str), body: &[u8]) -> Response {
        match call {
            ("POST", "/vote") => ok(&self.raft.vote(from_slice(body)?).await),
            ("POST", "/append") => {
                ok(&self.raft.append_entries(from_slice(body)?).await.map(AppendResponse::from))
            }
            ("POST", "/transfer") => ok(&self.raft.handle_transfer_leader(from_slice(body)?).await),
            ("POST", "/snapshot") => {
                let SnapshotRequest { vote, snapshot } = from_slice(body)?;
                let result = self.raft.install_full_snapshot(vote, snapshot.into_raft()).await;
                // `accepted` is for the description, which cannot compare with the request.
                ok(&result.map(|it| json!({ "vote": it.vote, "accepted": it.vote == vote })))
            }
            _ => fail(StatusCode::NOT_FOUND, "no such method and path"),
        }
    }

    async fn client(self: &Arc<Self>, call: (&str, &str), body: &[u8]) -> Response {
        match call {
            ("POST", "/kv") => match from_slice(body)? {
                read @ (Command::Read { .. } | Command::List { .. }) => self.read(read).await,
                change => self.write(change).await,
            },
            ("POST", "/local") => match from_slice(body)? {
                read @ (Command::Read { .. } | Command::List { .. }) => ok(&self.machine.run(read)),
                _ => fail(StatusCode::BAD_REQUEST, "/local only reads; send changes to /kv"),
            },
            ("POST", "/admin") => self.clone().administer(from_slice(body)?).await,
            ("POST", "/id") => ok(&join::current_id(self, from_slice(body)?).await),
            ("GET", "/digest") => ok(&json!({ "value": self.machine.digest() })),
            ("GET", "/members") => self.members(),
            ("GET", "/status") => self.status(),
            _ => fail(StatusCode::NOT_FOUND, "no such method and path"),
        }
    }

    fn status(&self) -> Response {
        let RaftMetrics { current_leader, current_term: term, state, .. } = self.metrics();
        let leader = current_leader.map(|id| id.node);
        ok(&json!({ "id": self.id.node, "leader": leader, "term": term, "state": state }))
    }

    /// The last configuration in this node's log, which need not be committed.
    fn members(&self) -> Response {
        let members = self.metrics().membership_config;
        let list = members.nodes().map(|(id, _)| {
            let (peer, client) = (self.peers.get(&id.node), self.clients.get(&id.node));
            let votes = members.voter_ids().any(|voter| voter == *id);
            json!({ "id": id.node, "peer": peer, "client": client, "votes": votes })
        });
        ok(&json!({ "members": list.collect::<Vec<_>>() }))
    }

    async fn administer(self: Arc<Self>, request: Admin) -> Response {
        if request != Admin::Compact && !self.metrics().state.is_leader() {
            return fail(StatusCode::SERVICE_UNAVAILABLE, "this node is not the leader");
        }
        // In its own task, so that a client that disconnects does not leave a joint configuration.
        let task = tokio::spawn(async move { timeout(TIMEOUT, request.run(&self)).await? });
        match task.await.unwrap_or_else(|panic| Err(panic.into())) {
            Ok(()) => ok(&json!({ "done": true })),
            Err(error) => fail(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }

    async fn read(&self, command: Command) -> Response {
        // A read changes nothing, so it is safe to retry after any failure.
        match timeout(TIMEOUT, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
            Ok(Ok(_)) => ok(&self.machine.run(command)),
            Ok(Err(error)) => self.redirect(error.forward_to_leader().and_then(|to| to.leader_id)),
            Err(_) => self.redirect(None),
        }
    }

    async fn write(&self, command: Command) -> Response {
        match timeout(TIMEOUT, self.raft.client_write(command)).await {
            Ok(Ok(applied)) => ok(&applied.data),
            // Only this variant means that nothing was appended. `forward_to_leader()` also
            // matches `LogEntryDiscarded`, and another node can still commit such an entry.
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))) => {
                self.redirect(to.leader_id)
            }
            Ok(Err(error)) => fail(StatusCode::INTERNAL_SERVER_ERROR, error),
            Err(error) => fail(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }

    fn redirect(&self, leader: Option<Id>) -> Response {
        // After a restart, the saved vote can name this node though it no longer leads.
        let other = leader.filter(|id| id.node != self.id.node);
        let Some(address) = other.and_then(|id| self.clients.get(&id.node)) else {
            return fail(StatusCode::SERVICE_UNAVAILABLE, "no leader is available");
        };
        let mut response = fail(StatusCode::TEMPORARY_REDIRECT, "this node is not the leader")?;
        response.headers_mut().insert(LOCATION, format!("http://{address}/kv").parse()?);
        Ok(response)
    }
}
