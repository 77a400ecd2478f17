//! Sends Raft's requests to peers over HTTP.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use openraft::errors::{RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use openraft::{AnyError, BasicNode, RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::append::Sent;
use crate::id::Id;
use crate::kv::Keys;
use crate::store::Snapshot;
use crate::{Error, Types};

/// Openraft suggests less than one heartbeat for an append, which a slow fsync can exceed.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The header with the ID of the receiver. Its address may belong to a later generation by now.
pub(crate) const RECEIVER: &str = "raft-to";

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotRequest {
    pub(crate) vote: VoteOf<Types>,
    pub(crate) snapshot: Snapshot,
}

/// The peer address of each node.
pub(crate) struct Network(pub(crate) BTreeMap<u64, SocketAddr>);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: Id, _: &BasicNode) -> Peer {
        Peer { address: self.0.get(&target.node).copied(), id: Some(target), idle: None }
    }
}

pub(crate) struct Peer {
    address: Option<SocketAddr>,
    id: Option<Id>,
    idle: Option<SendRequest<Full<Bytes>>>,
}

fn unreachable(error: impl std::fmt::Display) -> Unreachable<Types> {
    Unreachable::new(&AnyError::error(error.to_string()))
}

impl Peer {
    /// Whichever node listens at this address.
    pub(crate) fn at(address: SocketAddr) -> Self {
        Self { address: Some(address), id: None, idle: None }
    }

    async fn post(&mut self, path: &str, body: Vec<u8>) -> Result<Bytes, Error> {
        let address = self.address.ok_or("the node is not in --members")?;
        // Taken out while in use, so that an error or a cancelled request drops the connection.
        let mut sender = if let Some(sender) = self.idle.take().filter(|s| !s.is_closed()) {
            sender
        } else {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let (sender, connection) = handshake(TokioIo::new(stream)).await?;
            tokio::spawn(connection);
            sender
        };
        let request = Request::post(path)
            .header(HOST, address.to_string())
            .header(RECEIVER, self.id.map_or_default(String::from))
            .header(CONTENT_TYPE, "application/json")
            .body(Full::from(body))?;
        sender.ready().await?;
        let body = sender.send_request(request).await?.into_body().collect().await?.to_bytes();
        self.idle = Some(sender);
        Ok(body)
    }

    pub(crate) async fn request<T>(
        &mut self,
        path: &str,
        request: impl Serialize,
    ) -> Result<T, Error>
    where
        T: DeserializeOwned,
    {
        let body = serde_json::to_vec(&request)?;
        let body = timeout(TIMEOUT, self.post(path, body)).await??;
        Ok(serde_json::from_slice(&body)?)
    }

    async fn call<T>(&mut self, path: &str, request: impl Serialize) -> Result<T, Error>
    where
        T: DeserializeOwned,
    {
        Ok(self.request::<Result<T, RaftError<Types>>>(path, request).await??)
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Keys;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let sent = Sent::of(&request);
        let response = self.call("/append", request).await.map_err(unreachable)?;
        Ok(sent.result(&response).ok_or_else(|| unreachable("a conflict with no entry"))?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.call("/vote", request).await.map_err(unreachable)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Keys>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let snapshot = Snapshot { meta: snapshot.meta, keys: snapshot.snapshot };
        let call = self.call("/snapshot", SnapshotRequest { vote, snapshot });
        tokio::select! {
            response = call => Ok(response.map_err(unreachable)?),
            closed = cancel => Err(closed.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        Ok(self.call("/transfer", request).await.map_err(unreachable)?)
    }
}
