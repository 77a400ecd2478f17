//! Framings: they find the frames in the bytes of a connection, and pass them to an interpreter.
//!
//! ```text
//! stream.rs       values of JSON or msgpack, one after the other
//! length.rs       a header with a length
//! http.rs         HTTP/1.1
//! grpc.rs         gRPC over HTTP/2; hpack.rs: its compressed headers
//! go_rpc.rs       Go's net/rpc; gob.rs: its values
//! resp.rs         the protocol of Redis
//! datagram.rs     UDP
//! program.rs      what a decoder program finds
//! compression.rs  compressed bodies; buffer.rs: bodies that arrive in pieces
//! ```

mod buffer;
mod compression;
mod datagram;
mod go_rpc;
mod gob;
mod grpc;
mod hpack;
mod http;
mod length;
pub mod program;
mod resp;
mod stream;

use super::value::Format;
use crate::wire::balance::{TLS, is_tls};
use crate::wire::decoder::{Connection, Decoder, Emit, Shared, Way};
pub(super) use length::Preamble;
pub use length::{Layout, Layouts};

/// How much is read of a frame that is too large to be kept.
const FRONT: usize = 64 << 10;

/// How the frames of a protocol are found.
#[derive(Debug)]
pub enum Framing {
    /// Values of this format, one after the other.
    Stream(Format),
    /// A header with a length.
    Length(Box<Layouts>),
    /// The bodies of HTTP/1.1.
    Http,
    /// The messages of gRPC.
    Grpc,
    /// The arguments and results of Go's net/rpc.
    GoRpc,
    /// Values of gob, one after the other.
    Gob,
    /// Values in the protocol of Redis.
    Resp,
    /// The datagrams of UDP.
    Udp,
    /// What the program with these arguments finds.
    Program(Vec<String>),
}

impl Framing {
    /// The decoder of a connection.
    pub fn decoder(
        &'static self,
        connection: &Connection,
        interpreter: impl Interpreter + 'static,
    ) -> Box<dyn Decoder> {
        match self {
            Self::Stream(format) => Box::new(stream::Stream::new(*format, connection, interpreter)),
            Self::Length(layouts) => {
                Box::new(length::Length::new(layouts, connection, interpreter))
            }
            Self::GoRpc => Box::new(go_rpc::GoRpc::new(true, connection, interpreter)),
            Self::Gob => Box::new(go_rpc::GoRpc::new(false, connection, interpreter)),
            Self::Resp => Box::new(resp::Resp::new(connection, interpreter)),
            Self::Udp => Box::new(datagram::Datagrams::new(connection, interpreter)),
            Self::Program(_) => Box::new(program::ByProgram::new(None, connection, interpreter)),
            Self::Http => Box::new(http::Http::new(interpreter)),
            Self::Grpc => Box::new(grpc::Grpc::new(connection, interpreter)),
        }
    }
}

/// How a frame counts where responses are paired with requests by their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// It is the next request or response.
    Next,
    /// It is no response, and gets none.
    Outside,
    /// It replaces an unknown number of responses.
    Lost,
}

/// One frame.
#[derive(Clone, Copy, Debug)]
pub struct Frame<'a> {
    /// Its direction.
    pub way: Way,
    /// Whether it is a response of HTTP or gRPC, or else comes from the end that was dialled.
    pub is_response: bool,
    /// Its path, as [`Interpreter::call`] has numbered it; 0 in a framing without paths.
    pub call: usize,
    /// What it has in common with its request or response, in HTTP and gRPC.
    pub exchange: Option<u64>,
    /// How it counts for `id: $order`.
    pub order: Order,
    /// Its header and its body.
    pub bytes: &'a [u8],
    /// The length of the header.
    pub header: usize,
    /// Whether its end is not in `bytes`.
    pub is_cut: bool,
    /// How many bytes are not there, if that is known.
    pub missing: usize,
}

impl<'a> Frame<'a> {
    /// A whole frame without a header or a path.
    pub(super) const fn plain(way: Way, is_response: bool, bytes: &'a [u8]) -> Self {
        Self {
            way,
            is_response,
            call: 0,
            exchange: None,
            order: Order::Next,
            bytes,
            header: 0,
            is_cut: false,
            missing: 0,
        }
    }
}

/// Gives the frames of one connection their meaning.
pub trait Interpreter: Send + std::fmt::Debug {
    /// A number for a path of HTTP or gRPC; `None` if its frames are to be skipped.
    fn call(&mut self, path: &[u8], shared: &mut Shared) -> Option<usize>;

    /// Reads a frame. Returns how many bytes after it belong to it, although its length does not
    /// count them; `None` if its body is invalid.
    fn read(&mut self, frame: &Frame<'_>, shared: &mut Shared, emit: Emit<'_>) -> Option<u64>;

    /// The same for bytes that may be no frame at all: nothing is reported, and the result is
    /// `None` unless they are certainly a message.
    fn recognize(&mut self, frame: &Frame<'_>) -> Option<u64>;

    /// Whether such bytes are a valid frame that is declared not to be Raft.
    fn is_other(&mut self, _frame: &Frame<'_>) -> bool {
        false
    }
}
