//! One HTTP/2 connection for gRPC. It runs on the thread of its session, and only during a call.

use super::{RESPONSE_MAX, not_sent, unknown};
use crate::clock::Deadline;
use crate::number::to_u32;
use crate::system::Failure;
use bytes::Bytes;
use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use h2::client::SendRequest;
use http::{HeaderMap, HeaderValue, Request};
use percent_encoding::percent_decode;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::borrow::Cow;
use std::error::Error;
use std::io::Read;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// The flag for compression and the length before each message.
const PREFIX: usize = 5;

const TOO_LARGE: &str = "the response is larger than 16 MiB";

/// The names of the status codes, by their numbers.
const CODES: &str = "OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND \
    ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE \
    UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED";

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
    /// The name of its status.
    pub(super) fn code(&self) -> &'static str {
        CODES.split(' ').nth(self.status).unwrap_or("UNKNOWN")
    }

    /// The text that comes with its status.
    pub(super) fn error(&self) -> String {
        percent_decode(self.header("grpc-message")).decode_utf8_lossy().into_owned()
    }

    /// Its only message. Some servers compress it, although raftq does not ask for that.
    pub(super) fn message(&self) -> Result<Cow<'_, [u8]>, String> {
        match self.bytes.split_first_chunk::<PREFIX>() {
            Some(([flag @ (0 | 1), len @ ..], rest))
                if u32::from_be_bytes(*len) as usize == rest.len() =>
            {
                if *flag == 0 {
                    Ok(rest.into())
                } else {
                    self.decompress(rest).map(Cow::Owned)
                }
            }
            _ => Err("the response is not one message".into()),
        }
    }

    fn decompress(&self, bytes: &[u8]) -> Result<Vec<u8>, String> {
        let decoder: &mut dyn Read = match self.header("grpc-encoding") {
            b"gzip" => &mut MultiGzDecoder::new(bytes),
            b"deflate" => &mut ZlibDecoder::new(bytes),
            other => {
                let name = other.escape_ascii();
                return Err(format!("the response is compressed by `{name}`; use gzip or deflate"));
            }
        };
        let mut plain = Vec::new();
        let len = decoder.take(RESPONSE_MAX as u64 + 1).read_to_end(&mut plain);
        let len = len.map_err(|e| format!("the response cannot be decompressed: {e}"))?;
        if len > RESPONSE_MAX { Err(TOO_LARGE.into()) } else { Ok(plain) }
    }

    fn header(&self, name: &str) -> &[u8] {
        self.headers.get(name).map_or(&[], HeaderValue::as_bytes)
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
                    return Err(TOO_LARGE.into());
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

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Compression, bufread::GzEncoder};

    fn message(encoding: &'static str, packed: &[u8]) -> Result<Vec<u8>, String> {
        let mut headers = HeaderMap::new();
        headers.insert("grpc-encoding", HeaderValue::from_static(encoding));
        let bytes = [&[1][..], &to_u32(packed.len()).to_be_bytes(), packed].concat();
        Reply { status: 0, headers, bytes }.message().map(Cow::into_owned)
    }

    #[test]
    fn a_compressed_message_has_to_be_whole_and_within_the_limit() {
        let (plain, mut packed) = (vec![7; RESPONSE_MAX / 16], Vec::new());
        GzEncoder::new(&*plain, Compression::fast()).read_to_end(&mut packed).expect("in memory");
        assert_eq!(message("gzip", &packed), Ok(plain));
        assert_eq!(message("gzip", &packed.repeat(17)), Err(TOO_LARGE.into()));
        assert!(message("gzip", &packed[..packed.len() / 2]).is_err());
        assert!(message("zstd", &packed).is_err_and(|why| why.contains("`zstd`")));
    }
}
