//! Requests and responses over TCP, one at a time, in the newest version that both sides know.

use crate::line::Failure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiVersionsRequest, RequestHeader, ResponseHeader, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

/// The most bytes of a response. Read as a length, the start of a TLS alert is more.
const RESPONSE_MAX: u32 = 64 << 20;

/// A connection to a listener of a controller.
pub(crate) struct Connection {
    stream: TcpStream,
    correlation_id: i32,
    /// The newest version that the node takes, by API key.
    versions: BTreeMap<i16, i16>,
}

impl Connection {
    pub(crate) fn open(address: &str, timeout: Duration) -> Result<Self, Failure> {
        let address = address.parse().map_err(Failure::not_done)?;
        let stream = TcpStream::connect_timeout(&address, timeout).map_err(Failure::not_done)?;
        stream.set_nodelay(true).map_err(Failure::not_done)?;
        let versions = [(ApiVersionsRequest::KEY, 0)].into();
        let mut connection = Self { stream, correlation_id: 0, versions };
        connection.set_timeout(timeout)?;
        let offer = connection.call(&ApiVersionsRequest::default());
        let keys = offer.map_err(Failure::before_sending)?.api_keys;
        connection.versions = keys.iter().map(|it| (it.api_key, it.max_version)).collect();
        Ok(connection)
    }

    /// Whether the listener needs a login. Any other one rejects the handshake, and stays open.
    pub(crate) fn uses_sasl(&mut self) -> Result<bool, Failure> {
        if !self.versions.contains_key(&SaslHandshakeRequest::KEY) {
            return Ok(false);
        }
        let handshake = SaslHandshakeRequest::default().with_mechanism("PLAIN".into());
        let response = self.call(&handshake).map_err(Failure::before_sending)?;
        Ok(response.error_code != ResponseError::IllegalSaslState.code())
    }

    /// Limits each read and write. raftq itself limits a whole call.
    pub(crate) fn set_timeout(&self, timeout: Duration) -> Result<(), Failure> {
        self.stream.set_read_timeout(Some(timeout)).map_err(Failure::not_done)?;
        self.stream.set_write_timeout(Some(timeout)).map_err(Failure::not_done)
    }

    /// Whether neither side has closed it.
    pub(crate) fn is_open(&self) -> bool {
        let next = self.stream.set_nonblocking(true).and_then(|()| self.stream.peek(&mut [0]));
        next.is_err_and(|e| e.kind() == ErrorKind::WouldBlock)
            && self.stream.set_nonblocking(false).is_ok()
    }

    /// Sends a request once. Closes the connection unless its response comes.
    pub(crate) fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Failure> {
        let newest = self.versions.get(&R::KEY).ok_or_else(|| {
            Failure::not_done(format!(
                "API key {} is not offered: raftq needs a controller of Kafka 3.7 or newer",
                R::KEY
            ))
        })?;
        let version = R::VERSIONS.max.min(*newest);
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let frame = self.encode(request, version).map_err(Failure::not_done)?;
        self.exchange::<R>(&frame, version).map_err(|error| {
            let _ = self.stream.shutdown(Shutdown::Both);
            match error.downcast_ref().map(io::Error::kind) {
                Some(ErrorKind::WouldBlock) => Failure::unknown("no response in time"),
                Some(ErrorKind::UnexpectedEof) => Failure::unknown("the connection was closed"),
                _ => Failure::unknown(error),
            }
        })
    }

    fn encode<R: Request>(&self, request: &R, version: i16) -> Result<Vec<u8>, Box<dyn Error>> {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some("raftq".into()));
        let mut message = Vec::new();
        header.encode(&mut message, R::header_version(version))?;
        request.encode(&mut message, version)?;
        Ok([&i32::try_from(message.len())?.to_be_bytes()[..], &message].concat())
    }

    fn exchange<R: Request>(
        &mut self,
        frame: &[u8],
        version: i16,
    ) -> Result<R::Response, Box<dyn Error>> {
        self.stream.write_all(frame)?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        if length > RESPONSE_MAX {
            return Err("the response is not that of a PLAINTEXT listener of Kafka".into());
        }
        let mut message = vec![0; length as usize];
        self.stream.read_exact(&mut message)?;
        let mut rest = &message[..];
        let header = ResponseHeader::decode(&mut rest, R::Response::header_version(version))?;
        if header.correlation_id != self.correlation_id {
            return Err("the response belongs to another request".into());
        }
        Ok(R::Response::decode(&mut rest, version)?)
    }
}

/// Every error of Kafka leaves the outcome unknown. That includes `NOT_CONTROLLER`, which a leader
/// that steps down gives to writes that are in its log.
pub(crate) fn check(code: i16, message: Option<&StrBytes>) -> Result<(), Failure> {
    let Some(error) = ResponseError::try_from_code(code) else { return Ok(()) };
    Err(Failure::Unknown(match message.filter(|it| !it.is_empty()) {
        Some(message) => format!("{error}: {message}"),
        None => error.to_string(),
    }))
}

/// The failure for a response without a part that was asked for.
pub(crate) fn incomplete() -> Failure {
    Failure::unknown("the response is incomplete")
}
