//! One HTTP/2 connection for gRPC. It runs on the thread of its session, and only during a call.

use super::{RESPONSE_MAX, not_sent, unknown};
use crate::clock::Deadline;
use crate::number::to_u32;
use crate::system::Failure;
use bytes::Bytes;
use h2::client::SendRequest;
use http::{HeaderMap, HeaderValue, Request};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// The flag for compression and the length before each message.
const PREFIX: usize = 5;

#[derive(Debug)]
pub(super) struct Channel {
    sender: SendRequest<Bytes>,
    runtime: Runtime,
    to: SocketAddr,
    origin: String,
}

/// The response to a call.
#[derive(Debug)]
pub(super) struct Reply {
    /// The status of gRPC; 0 is OK.
    pub(super) status: usize,
    /// Its headers and trailers.
    pub(super) headers: HeaderMap,
    bytes: Vec<u8>,
}

impl Reply {
    /// Its only message.
    pub(super) fn message(&self) -> Result<&[u8], &'static str> {
        match self.bytes.split_first_chunk::<PREFIX>() {
            Some(([0, len @ ..], rest)) if u32::from_be_bytes(*len) as usize == rest.len() => {
                Ok(rest)
            }
            _ => Err("the response is not one uncompressed message"),
        }
    }
}

impl Channel {
    pub(super) fn connect(
        to: SocketAddr,
        tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
        deadline: Deadline,
    ) -> Result<Self, Failure> {
        let runtime = Builder::new_current_thread().enable_all().max_io_events_per_tick(4).build();
        let runtime = runtime.map_err(not_sent)?;
        let origin = format!("{}://{to}", if tls.is_some() { "https" } else { "http" });
        let connect = async {
            let stream = TcpStream::connect(to).await?;
            stream.set_nodelay(true)?;
            match tls {
                Some((config, name)) => {
                    handshake(TlsConnector::from(config).connect(name, stream).await?).await
                }
                None => handshake(stream).await,
            }
        };
        let sender = runtime.block_on(async { timeout(deadline.left(), Box::pin(connect)).await? });
        let sender = sender.map_err(|e| not_sent(format!("{to}: {e}")))?;
        Ok(Self { sender, runtime, to, origin })
    }

    /// Whether it leads to this address, and the node has not closed it since the last call.
    pub(super) fn is_open_to(&mut self, to: SocketAddr) -> bool {
        let Self { runtime, sender, .. } = self;
        let is_ready = async {
            // The first turn polls the socket, and the second lets the connection read it.
            tokio::task::yield_now().await;
            tokio::task::yield_now().await;
            std::future::poll_fn(|it| sender.poll_ready(it).map_err(drop).into()).await
        };
        let state: std::task::Poll<_> = runtime.block_on(is_ready);
        self.to == to && state == Ok(()).into()
    }

    /// Sends one message, and reads the whole response.
    pub(super) fn call(
        &mut self,
        path: &str,
        mut headers: HeaderMap,
        message: &[u8],
        deadline: Deadline,
    ) -> Result<Reply, Failure> {
        headers.insert("content-type", HeaderValue::from_static("application/grpc"));
        headers.insert("te", HeaderValue::from_static("trailers"));
        let mut request =
            Request::post([&self.origin, path].concat()).body(()).map_err(not_sent)?;
        *request.headers_mut() = headers;
        let (response, mut stream) = self.sender.send_request(request, false).map_err(not_sent)?;
        let framed = [&[0][..], &to_u32(message.len()).to_be_bytes(), message].concat();
        let exchange = async {
            stream.send_data(framed.into(), true)?;
            let (mut head, mut body) = response.await?.into_parts();
            let mut bytes = Vec::new();
            while !body.is_end_stream()
                && let Some(part) = body.data().await.transpose()?
            {
                bytes.extend_from_slice(&part);
                body.flow_control().release_capacity(part.len())?;
                if bytes.len() > RESPONSE_MAX {
                    return Err("the response is larger than 16 MiB".into());
                }
            }
            if !head.headers.contains_key("grpc-status") {
                head.headers.extend(body.trailers().await?.unwrap_or_default());
            }
            let status = head.headers.get("grpc-status").and_then(|it| it.to_str().ok());
            let status = status.ok_or_else(|| format!("HTTP {}, and no gRPC", head.status))?;
            Ok::<_, Box<dyn Error>>(Reply { status: status.parse()?, headers: head.headers, bytes })
        };
        let reply = self.runtime.block_on(async { timeout(deadline.left(), exchange).await });
        reply.map_err(|_| unknown("timeout"))?.map_err(unknown)
    }
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<Bytes>, Box<dyn Error>> {
    let (sender, connection) = h2::client::handshake(stream).await?;
    tokio::spawn(connection);
    Ok(sender.ready().await?)
}
